"""What the bucket holds from before a fail-back or a compaction does not mix with the present log."""

import backups
import pytest
from backups import (
    COMPACTED,
    TIERED,
    committed,
    consume,
    create,
    files_with,
    kq,
    produce,
    store,
    until,
)
from conftest import KIND
from mirroring import run

pytestmark = pytest.mark.skipif(KIND != "kqd", reason="Kafka has no backups")
bucket, start = backups.bucket, backups.start

ON_DEMAND = {"remote.log.backup.max.age.ms": "600000"}


def test_a_restore_uses_no_point_that_a_failback_has_truncated(start, bucket):
    def process(value):
        produce(primary, "orders", [f"k:{value}"] * 5)
        kq(primary, "group seek billing --topic orders --to end -y")
        kq(primary, "backup now")

    def points():
        return set(bucket.glob("backups/*/points/*.complete"))

    primary = start(store(bucket) | ON_DEMAND)
    standby = start({"offsets.topic.num.partitions": "1"})
    create(primary, "orders", {})
    process("early")
    kq(standby, f"mirror create dr --from {primary.bootstrap} -c sync.interval.ms=100")
    until(lambda: "orders" in kq(standby, "topic list"), "the topic is mirrored")
    until(lambda: len(consume(standby, "orders")) == 5, "the records are copied")
    kq(standby, "mirror failover dr -y")
    process("late")
    before = points()

    produce(standby, "orders", ["k:unread"] * 8)
    kq(standby, "mirror failback dr -y")
    until(lambda: points() - before, "the fail-back causes a restore point")
    kq(primary, "backup now")
    records = consume(primary, "orders")
    primary.kill()
    restored = start(store(bucket))
    restore = ("restore", "orders", "--copy")
    assert "has truncated" not in run(restored, *restore, "--dry-run")["stderr"]

    # The cluster is lost after it has uploaded the new records, but before their point is complete.
    for path in points() - before:
        path.unlink()
    assert "has truncated" in run(restored, *restore, "-y")["stderr"]
    assert consume(restored, "orders") == records
    assert committed(restored, "billing") == {("orders", 0): 5}


def test_tiering_brings_back_no_compacted_value(start, bucket):
    retention = {
        "log.initial.task.delay.ms": "0",
        "log.retention.check.interval.ms": "100",
        "log.segment.delete.delay.ms": "0",
    }
    server = start(store(bucket) | retention)
    create(server, "people", COMPACTED)
    produce(server, "people", ["ann:removed"])
    kq(server, "backup now")
    produce(server, "people", ["ann:kept", *(f"k{n}:kept" for n in range(300))])
    until(lambda: len(consume(server, "people")) == 301, "the log is compacted")
    records = consume(server, "people")
    assert files_with("removed", bucket)

    tiered = " ".join(f"{name}={value}" for name, value in TIERED.items())
    kq(server, f"config set topic people cleanup.policy=delete {tiered} --allow-data-loss")
    until(lambda: not files_with("kept", server.data / "people-0"), "the disk is freed")
    assert consume(server, "people") == records
