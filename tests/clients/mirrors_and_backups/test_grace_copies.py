"""The bucket keeps the records that a lowered retention removes, for its grace period."""

import backups
import pytest
from backups import (
    EARLIEST,
    await_backup,
    consume,
    create,
    data,
    files_with,
    kq,
    offset,
    produce,
    store,
    until,
)
from conftest import KIND

# The local retention may not exceed the total one.
TIERED = backups.TIERED | {"local.retention.ms": "1"}
pytestmark = pytest.mark.skipif(KIND != "kqd", reason="Kafka has no backups")
bucket, start = backups.bucket, backups.start

COUNT, MARKER = 300, "removed-value"


@pytest.fixture(params=[{}, TIERED], ids=["backed-up", "tiered"])
def configs(request):
    return request.param


@pytest.fixture
def server(start, bucket):
    settings = {
        "log.initial.task.delay.ms": "0",
        "log.retention.check.interval.ms": "100",
        "log.segment.delete.delay.ms": "0",
    }
    return start(store(bucket) | settings)


@pytest.fixture
def removed(server, bucket, configs):
    """The records of the topic `orders`, which `retention.ms=7` has removed."""
    create(server, "orders", configs)
    produce(server, "orders", (f"k{n}:{MARKER}" for n in range(COUNT)))
    await_backup(server, orders=COUNT)
    records, objects = consume(server, "orders"), files_with(MARKER, bucket)
    assert len(records) == COUNT and objects
    kq(server, "config set topic orders retention.ms=7 --allow-data-loss")
    until(lambda: offset(server, "orders", EARLIEST) == COUNT, "the topic is empty")
    until(lambda: not files_with(MARKER, server.data / "orders-0"), "the disk is freed")
    await_backup(server, orders=0)
    assert files_with(MARKER, bucket) == objects
    return records


def planned(server, kind, flags=""):
    """The partition and the offsets of each such copy that an erasure would destroy."""
    (plan,) = data(server, f"topic erase orders --dry-run {flags}")
    assert plan["complete"], plan
    return [
        (item["partition"], item["first_offset"], item["last_offset"])
        for item in plan["destroys"]
        if item["kind"] == kind
    ]


def test_a_restore_brings_them_back_until_the_grace_period_ends(
    server, bucket, removed
):
    kq(server, "config set topic orders retention.ms=7d")
    produce(server, "orders", ["k:later"])
    await_backup(server, orders=1)
    (later,) = consume(server, "orders")
    server.kill()
    server.start()
    objects = files_with(MARKER, bucket)
    kq(server, "restore orders --as recovered -y")
    assert consume(server, "recovered") == sorted([*removed, later])
    assert consume(server, "orders") == [later]

    kq(server, "config set cluster remote.log.delete.grace.ms=1")
    until(lambda: not any(path.exists() for path in objects), "the objects are deleted")
    kq(server, "restore orders --as too-late -y")
    assert consume(server, "too-late") == [later]
    assert consume(server, "recovered") == sorted([*removed, later])


@pytest.mark.usefixtures("removed")
def test_an_erasure_deletes_them_at_once(server, bucket):
    kq(server, "config set topic orders retention.ms=7d")
    produce(server, "orders", ["k:later"])
    await_backup(server, orders=1)
    (later,) = consume(server, "orders")
    objects = files_with(MARKER, bucket)
    assert planned(server, "grace-copy") == [(0, 0, COUNT - 1)]
    assert planned(server, "remote-log") == []
    assert planned(server, "remote-log", "--delete-topic") == [(0, COUNT, COUNT)]
    assert "grace-copy" in kq(server, "topic erase orders --dry-run")
    assert files_with(MARKER, bucket) == objects

    assert data(server, "topic erase orders -y --timeout 30s") == [
        {"topic": "orders", "exists": True, "brokers": 1, "result": "erased"}
    ]
    assert files_with(MARKER, bucket, server.data) == []
    assert planned(server, "grace-copy") == []
    kq(server, "restore orders --as again -y")
    assert consume(server, "again") == consume(server, "orders") == [later]


def test_a_dry_run_reports_objects_that_it_cannot_list(server, bucket):
    create(server, "orders", {})
    produce(server, "orders", [f"k:{MARKER}"])
    await_backup(server, orders=1)
    kq(server, "topic delete orders -y")
    assert planned(server, "remote-log") == [(0, 0, 0)]

    (segment, *_) = files_with(MARKER, bucket)
    segment.with_name("manifest").write_bytes(b"damaged")
    (plan,) = data(server, "topic erase orders --dry-run")
    assert not plan["complete"]
    assert [item["kind"] for item in plan["destroys"]] == ["unknown", "write-ahead-log"]


def test_ordinary_expiry_keeps_nothing(server, bucket, configs):
    create(server, "orders", configs | {"retention.ms": "1000"})

    def is_uploaded():
        # On a busy machine, a record can expire before it is seen in the bucket.
        produce(server, "orders", [f"k:{MARKER}"])
        return files_with(MARKER, bucket)

    until(is_uploaded, "the bucket has a record")
    until(
        lambda: not consume(server, "orders") and not files_with(MARKER, bucket),
        "all records have expired",
    )
    assert "86400000" in kq(server, "config get broker 1 remote.log.delete.grace.ms")


def test_a_mirror_keeps_what_its_source_removes(server, start, bucket):
    source = start({"log.initial.task.delay.ms": "0"})
    create(source, "orders", {})
    produce(source, "orders", (f"k{n}:{MARKER}" for n in range(COUNT)))
    kq(server, f"mirror create primary --from {source.bootstrap}")
    await_backup(server, orders=COUNT)
    records = consume(server, "orders")
    # The mirror sees the same as after a lowered retention: a higher log start offset.
    kq(source, "topic trim orders --to end -y")
    await_backup(server, orders=0)
    kq(server, "restore orders --as recovered -y")
    assert consume(server, "recovered") == records
    kq(server, "topic erase recovered --delete-topic -y")
    kq(server, "topic erase orders -y")
    assert files_with(MARKER, bucket) == []


def test_an_erasure_refuses_a_backup_that_is_switched_off(server, bucket):
    create(server, "orders", {})
    produce(server, "orders", [f"k:{MARKER}"])
    await_backup(server, orders=1)
    kq(server, "config set topic orders remote.backup.enable=false")
    kq(server, "topic trim orders --to end -y")
    kq(server, "topic erase orders --dry-run", code=1)
    kq(server, "config set topic orders remote.log.delete.on.disable=true")
    kq(server, "topic erase orders -y")
    assert files_with(MARKER, bucket, server.data) == []
