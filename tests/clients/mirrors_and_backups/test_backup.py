"""Restore points, damage in the bucket, and what must never delete its records."""
import contextlib
import pathlib
import shutil
import tempfile
import threading
import time

import backups
import clients
import pytest
from backups import (
    COMPACTED,
    TIERED,
    await_backup,
    committed,
    consume,
    create,
    data,
    kq,
    produce,
    store,
    until,
)
from cluster import Cluster
from confluent_kafka import Consumer, Producer, TopicPartition
from conftest import KIND

from broker import Broker

pytestmark = pytest.mark.skipif(KIND != "kqd", reason="Kafka has no backups")
bucket, start = backups.bucket, backups.start
ON_DEMAND = {"remote_log_backup_max_age_ms": "600000"}


def values(target, topic, isolation="read_committed"):
    return sorted(int(line.rpartition(":")[2]) for line in consume(target, topic, isolation))


def segments(bucket):
    return sorted(bucket.glob("topics/*/0/[0-9]*.segment"))


def fill(target, topic, count, flags=""):
    """Uploads `count` segments of ten records each."""
    for first in range(0, 10 * count, 10):
        produce(target, topic, (f"k{n}:{n}" for n in range(first, first + 10)), flags)
        kq(target, "backup now")


def lose(broker, bucket):
    """Stops a cluster, and saves the wait for its heartbeat."""
    broker.kill()
    for heartbeat in bucket.glob("backups/*/heartbeat"):
        heartbeat.unlink()


def run_job(target, outputs, stop):
    """Writes each number to all outputs, in one transaction with its input offset."""
    producer = Producer({"bootstrap.servers": target.bootstrap, "transactional.id": "job", "linger.ms": 0})
    with contextlib.closing(Consumer({"bootstrap.servers": target.bootstrap, "group.id": "job"})) as consumer:
        producer.init_transactions(60)
        for n in range(5000):
            producer.begin_transaction()
            for topic in outputs:
                producer.produce(topic, key=str(n), value=str(n))
            producer.send_offsets_to_transaction([TopicPartition("input", 0, n + 1)], consumer.consumer_group_metadata(), 60)
            producer.commit_transaction(60)
            if stop.is_set():
                return


def test_each_point_of_a_running_job_has_whole_transactions_and_their_offsets(bucket, start, tmp_path):
    outputs, stop = {"tiered": TIERED, "plain": {}, "compacted": COMPACTED}, threading.Event()
    with contextlib.closing(Cluster("kqd", tmp_path / "old", store(bucket, **ON_DEMAND))) as old:
        old.start()
        create(old, "input", {}, "-p 1")
        produce(old, "input", (f"k:{n}" for n in range(5000)))
        for topic, configs in outputs.items():
            create(old, topic, configs, "-p 3 -r 3")
        job = threading.Thread(target=run_job, args=(old, outputs, stop))
        job.start()
        try:
            for _ in range(3):
                goal = len(values(old, "plain")) + 5
                until(lambda goal=goal: len(values(old, "plain")) > goal, "the job advances")
                kq(old, "backup now")
            goal = len(values(old, "plain")) + 5
            until(lambda: len(values(old, "plain")) > goal, "the job passes the point")
        finally:
            stop.set()
            job.join()
        kq(old, "backup now")
        total = len(values(old, "plain"))

    positions = []
    for flags in "--copy", "--copy --latest", "":
        # Without its newest point, the bucket has records beyond the last one, as after a crash.
        max(bucket.glob("backups/*/points/*.complete")).unlink()
        copy = shutil.copytree(bucket, tmp_path / f"copy-{len(positions)}", ignore=shutil.ignore_patterns("heartbeat"))
        new = start(store(copy))
        kq(new, f"restore --all -y {flags}")
        positions.append(committed(new, "job")["input", 0])
        for topic in outputs:
            assert values(new, topic) == list(range(total if "--latest" in flags else positions[-1])), (topic, flags)
        assert values(new, "tiered", "read_uncommitted") == list(range(total))
    assert total > positions[0] > positions[1] > positions[2] > 0
    produce(new, "tiered", ["k:9999"], "--transactional-id job")
    kq(new, "backup now")
    kq(new, "restore tiered --as again -y")
    assert values(new, "again") == values(new, "tiered") == [*range(positions[-1]), 9999]


def test_an_open_transaction_is_named_as_the_obstacle(start, bucket):
    broker = start(store(bucket))
    create(broker, "orders", {})
    producer = Producer({"bootstrap.servers": broker.bootstrap, "transactional.id": "slow"})
    producer.init_transactions(30)
    producer.begin_transaction()
    producer.produce("orders", "1")
    producer.flush(30)
    until(lambda: b"orders-0 waits for an open transaction" in clients.kq(broker, "cluster", "health").stderr, "health fails")
    assert "open transaction" in kq(broker, "backup now --timeout 1s", code=124)
    producer.commit_transaction(30)
    kq(broker, "backup now")
    assert data(broker, "backup status")["topics"] == [{"topic": "orders", "backed_up": True, "missing_offsets": 0}]


@pytest.fixture
def broker_with_space(bucket):
    """A broker holds nothing back on a file system that is 85 % full, as this machine's disk may be."""
    with (
        tempfile.TemporaryDirectory(dir="/dev/shm") as directory,
        contextlib.closing(Broker("kqd", pathlib.Path(directory), store(bucket, **ON_DEMAND))) as broker,
    ):
        yield broker.start()


def test_a_repartition_topic_keeps_what_the_last_point_reads_again(broker_with_space, start, bucket):
    broker = broker_with_space
    create(broker, "app-repartition", {})
    fill(broker, "app-repartition", 1)
    then = int(time.time() * 1000)
    kq(broker, "topic trim app-repartition --to 8 -y")
    assert len(values(broker, "app-repartition")) == 10
    kq(broker, "backup now")

    def trim_again():
        """The leader learns a moment later that the point is complete. Kafka Streams repeats its request too."""
        kq(broker, "topic trim app-repartition --to 9 -y")
        return len(values(broker, "app-repartition")) < 10

    until(trim_again, "the earlier trim takes effect")
    assert values(broker, "app-repartition") == [8, 9]
    await_backup(broker, **{"app-repartition": 2})
    plan = clients.kq(start(store(bucket)), "restore", "--all", "--until", str(then), "-y")
    assert "8 offset(s) that it had then were deleted" in plan.stderr.decode()


@pytest.mark.parametrize("configs", [{}, {"remote.storage.enable": "true"}])
def test_damage_costs_only_its_offsets(start, bucket, configs):
    old = start(store(bucket, **ON_DEMAND))
    create(old, "orders", configs)
    fill(old, "orders", 5)
    kq(old, "backup verify --deep")
    _, flipped, _, missing, _ = segments(bucket)
    content = bytearray(flipped.read_bytes())
    content[70] ^= 1
    flipped.write_bytes(content)
    kq(old, "backup verify")
    assert flipped.name in kq(old, "backup verify --deep", code=10)
    assert "offsets 10 to 19" in kq(old, "cluster health", code=10)
    missing.unlink()
    assert missing.name in kq(old, "backup verify", code=10)
    lose(old, bucket)
    if configs:
        missing.with_name("manifest").unlink()

    new, kept = start(store(bucket, remote_log_delete_grace_ms="0")), set(segments(bucket))
    output = kq(new, "restore --all -y", code=1)
    assert "orders-0, offsets 10 to 19" in output and "orders-0, offsets 30 to 39" in output
    assert values(new, "orders") == [*range(10), *range(20, 30), *range(40, 50)]
    assert "a restore is unfinished" in kq(new, "cluster health", code=10)
    kq(new, "backup now")
    assert "has not finished" in kq(new, "backup verify", code=10)
    kq(new, "restore --all -y --accept-gaps")
    kq(new, "cluster health --exit-when-healthy")
    time.sleep(0.5)
    assert kept <= set(segments(bucket)), "a source with gaps is never deleted"


def test_lost_objects_are_uploaded_again(start, bucket):
    broker = start(store(bucket))
    create(broker, "orders", {})
    fill(broker, "orders", 3)
    for lost in segments(bucket)[1], *bucket.glob("topics/*/0/manifest"), *bucket.glob("backups/*/metadata"):
        lost.unlink()
    until(lambda: clients.kq(broker, "backup", "verify", "--deep").returncode == 0, "the backup is whole")
    until(lambda: list(bucket.glob("backups/*/metadata")), "the metadata is back")
    segments(bucket)[0].write_bytes(b"damaged")
    kq(broker, "backup verify --deep", code=10)
    until(lambda: clients.kq(broker, "backup", "verify", "--deep").returncode == 0, "the damage is repaired")
    (bucket / "topics").rename(bucket / "gone")
    until(lambda: clients.kq(broker, "backup", "verify", "--deep").returncode == 0, "all objects are back")
    kq(broker, "restore orders --as again -y")
    assert values(broker, "again") == list(range(30))


def test_a_partition_without_any_object_is_a_gap(start, bucket):
    old = start(store(bucket, **ON_DEMAND))
    create(old, "orders", {})
    fill(old, "orders", 2)
    shutil.rmtree(bucket / "topics")
    kq(old, "backup verify", code=10)
    assert "may not bring back all records" in kq(old, "topic delete orders", code=2)
    lose(old, bucket)
    assert "not restored: orders-0, offsets 0 to 19" in kq(start(store(bucket)), "restore --all -y", code=1)


def test_a_deletion_uploads_first_and_retention_waits_after_the_restore(start, bucket):
    broker = start(store(bucket, **ON_DEMAND))
    create(broker, "orders", {"remote.storage.enable": "true"})
    produce(broker, "orders", ["k:1"])
    kq(broker, "group seek billing --to 1 --topic orders -y")
    kq(broker, "topic delete orders -y")
    kq(broker, "restore orders -y")
    assert committed(broker, "billing") == {("orders", 0): 1}
    kq(broker, "config set topic orders retention.ms=1 --allow-data-loss")
    time.sleep(1)
    assert values(broker, "orders") == [1]
    kq(broker, "config set cluster remote.log.delete.grace.ms=0")
    until(lambda: not segments(bucket), "retention applies")


def test_a_former_cluster_of_the_same_id_deletes_nothing(start, bucket, tmp_path):
    settings = store(bucket, remote_log_delete_grace_ms="0")
    old = start(settings)
    create(old, "orders", TIERED)
    fill(old, "orders", 1)
    lose(old, bucket)
    with contextlib.closing(Broker("kqd", tmp_path / "new", settings, cluster_id=old.cluster_id).start()) as new:
        kq(new, "restore --all -y")
        old.start()
        kq(old, "topic delete orders -y --timeout 3s")
        await_backup(old, orders=None)
        time.sleep(1)
        assert values(new, "orders") == list(range(10))


def test_an_empty_store_is_used_only_after_a_reset(start, bucket):
    broker = start(store(bucket))
    create(broker, "orders", {})
    fill(broker, "orders", 1)
    broker.kill()
    shutil.rmtree(bucket)
    bucket.mkdir()
    broker.start()
    until(lambda: b"lacks this cluster's backup" in clients.kq(broker, "cluster", "health").stderr, "health fails")
    until(lambda: "lacks this cluster's backup" in kq(broker, "topic describe orders -o json"), "the topic shows it")
    log = data(broker, "topic describe orders")["remote"][0]
    assert (log["local_bytes"], log["remote_bytes"]) == (None, None)
    for command in (["restore", "--list"], ["backup", "verify"]):
        assert b"lacks this cluster's backup" in clients.kq(broker, *command).stderr
    kq(broker, "backup now --timeout 1s", code=124)
    assert not list(bucket.glob("[bt]*"))
    kq(broker, "backup reset -y")
    kq(broker, "backup now")
    await_backup(broker, orders=10)


def test_outdated_metadata_takes_the_settings_and_topics_of_the_bucket(start, bucket, tmp_path):
    broker = start(store(bucket, remote_log_delete_grace_ms="0"))
    create(broker, "early", TIERED | {"retention.ms": "3600000"})
    kq(broker, "backup now")
    broker.kill()
    shutil.copytree(broker.data, tmp_path / "stale")
    broker.start()
    kq(broker, "config set topic early retention.ms=-1")
    kq(broker, "topic alter early --partitions 2")
    fill(broker, "early", 1, "--partition 1")
    create(broker, "late", TIERED)
    fill(broker, "late", 1)
    broker.kill()
    shutil.rmtree(broker.data)
    shutil.copytree(tmp_path / "stale", broker.data)
    broker.start()
    kq(broker, "backup now")
    assert "3600000" not in kq(broker, "config get topic early retention.ms")
    kq(broker, "restore late -y")
    assert values(broker, "late") == list(range(10))
    until(lambda: "topic early has 1 partition(s), but the bucket has 2" in broker.tail(200), "the broker logs the loss")
    kq(broker, "restore early --as whole -y")
    assert values(broker, "whole") == list(range(10))


def test_a_replaced_value_leaves_the_bucket_only_after_a_point_without_it(start, bucket):
    def is_stored():
        with contextlib.suppress(FileNotFoundError):
            return any(b"former-value" in segment.read_bytes() for segment in segments(bucket))
        return True

    broker = start(store(bucket, remote_log_delete_grace_ms="0"))
    create(broker, "state", COMPACTED)
    create(broker, "other", {})
    produce(broker, "state", ["k:former-value"], "--transactional-id t")
    kq(broker, "backup now")
    # No point completes while this transaction is open.
    blocker = Producer({"bootstrap.servers": broker.bootstrap, "transactional.id": "open"})
    blocker.init_transactions()
    blocker.begin_transaction()
    blocker.produce("other", b"v")
    blocker.flush()
    time.sleep(0.5)
    for _ in range(3):
        produce(broker, "state", ["k:" + "x" * 600], "--transactional-id t")
    # As a new leader, it knows nothing of the last point.
    broker.kill()
    broker.start()
    until(lambda: "former-value" not in "".join(consume(broker, "state")), "the value is compacted away")
    time.sleep(1)
    assert is_stored()
    blocker.abort_transaction()
    until(lambda: not is_stored(), "the value has left the bucket")
