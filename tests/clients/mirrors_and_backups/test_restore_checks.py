"""What `kq restore` checks before it changes anything, and how it treats the backups of test restores."""
import contextlib
import shutil
import time

import backups
import clients
import pytest
from backups import (
    LATEST,
    committed,
    consume,
    create,
    data,
    kq,
    offset,
    produce,
    store,
    until,
)
from confluent_kafka import Consumer
from conftest import KIND

pytestmark = pytest.mark.skipif(KIND != "kqd", reason="Kafka has no restore")
bucket, start = backups.bucket, backups.start


@pytest.fixture
def server(start, bucket):
    """A cluster that uploads only on demand. The bucket has the ten records of its topic `orders`."""
    settings = {"log.dir.stall.timeout.ms": "6000", "group.initial.rebalance.delay.ms": "0"}
    server = start(store(bucket, remote_log_backup_max_age_ms="600000") | settings)
    create(server, "orders", {})
    produce(server, "orders", (f"k:{n}" for n in range(10)))
    kq(server, "backup now")
    return server


def messages(target, line):
    result = clients.kq(target, *line.split())
    assert result.returncode == 0, result
    return result.stderr.decode()


def assert_unchanged(server, topics):
    assert [row["topic"] for row in data(server, "topic list")] == topics
    assert "no restore is unfinished" in messages(server, "restore --abandon --dry-run")


def test_a_restore_leaves_space_for_producers(server):
    kq(server, f"config set cluster log.dir.reserve.bytes={shutil.disk_usage(server.data).free * 7 // 10}")
    for flag in "--dry-run", "-y":
        assert "do not fit" in kq(server, f"restore orders --as again {flag}", code=3)
    assert_unchanged(server, ["orders"])

    assert "stays at offset 0 of 10" in kq(server, "restore orders --as again -y --force --timeout 2s", code=124)
    until(lambda: "the restore continues once it has space" in server.tail(200), "the broker logs the reason")
    records = consume(server, "orders")
    produce(server, "orders", ["k:accepted"])
    kq(server, "config set cluster log.dir.reserve.bytes=0")
    until(lambda: offset(server, "again", LATEST) == 10, "the restore continues")
    assert consume(server, "again") == records


def test_a_running_group_must_stop_first(server):
    kq(server, "group seek billing --to 4 --topic orders -y")
    settings = {"bootstrap.servers": server.bootstrap, "group.id": "billing", "enable.auto.commit": False}
    with contextlib.closing(Consumer(settings)) as consumer:
        consumer.subscribe(["orders"])
        until(lambda: consumer.poll(0.05), "the group reads")
        kq(server, "topic delete orders -y")
        assert "group billing has 1 member(s)" in kq(server, "restore orders -y", code=3)
        assert "group billing has 1 member(s)" in messages(server, "restore orders --dry-run --force")
        assert_unchanged(server, [])
    assert "the last uploaded record is from" in messages(server, "restore orders -y")
    assert committed(server, "billing") == {("orders", 0): 4}
    kq(server, "group seek billing --to 9 --topic orders -y")
    assert "which are 5 offset(s) ahead" in messages(server, "restore orders -y")


def test_a_copy_uploads_first_and_the_plan_names_what_is_missing(server):
    kq(server, "group seek slow --to 1 --topic orders -y")
    kq(server, "topic trim orders --to 3 -y")
    backups.await_backup(server, orders=7)
    produce(server, "orders", ["k:10", "k:11"])
    restore = f"restore orders --until {int(time.time() * 1000)} --as morning"
    assert "2 offset(s) of topic orders are not uploaded yet" in messages(server, f"{restore} --dry-run")
    assert "its first 3 offset(s) were trimmed" in messages(server, f"{restore} -y")
    assert consume(server, "morning") == consume(server, "orders")

    kq(server, "config set topic orders remote.backup.enable=false")
    produce(server, "orders", ["k:12"])
    assert "it will lack 1 offset(s)" in messages(server, "restore orders --as partial -y")
    kq(server, "group seek fast --to latest --topic orders -y")
    kq(server, "topic delete orders -y")
    plan = messages(server, "restore orders --dry-run")
    assert "group slow skips 2 offset(s)" in plan and "group fast has read 1 offset(s)" in plan


def test_a_drill_does_not_get_in_the_way(server, start, bucket):
    drill = start(store(bucket))
    kq(drill, "restore --all --copy -y")
    kq(drill, "backup now")
    produce(server, "orders", ["k:10"])
    kq(server, "backup now")
    assert "earlier copy" in kq(drill, "restore --all --dry-run", code=1)
    assert "lacks 1 newer offset(s)" in messages(drill, "restore --all --copy --dry-run")

    kq(server, "topic delete orders -y")
    kq(server, "restore orders -y")
    assert len(consume(server, "orders")) == 11
    kq(server, "backup now")
    server.kill()

    new = start(store(bucket))
    assert [row["offsets"] for row in data(new, "restore --all --copy --dry-run")["topics"]] == [11]
    produce(drill, "orders", ["k:in-production"])
    kq(drill, "backup now")
    assert "choose one with --from" in kq(new, "restore --all -y", code=2)
