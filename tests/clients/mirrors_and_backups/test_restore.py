"""`kq restore`: a lost cluster, a deleted topic and a point in time, with a directory as the remote store."""
import contextlib
import shutil
import time

import backups
import pytest
import raw
from backups import (
    COMPACTED,
    EARLIEST,
    LATEST,
    TIERED,
    await_backup,
    await_text,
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
from cluster import Cluster
from conftest import KIND, SOAK
from zookeeper import launch

from broker import Broker, free_port

pytestmark = pytest.mark.skipif(KIND != "kqd", reason="Kafka has no restore")

bucket, start = backups.bucket, backups.start
NOT_ENOUGH_REPLICAS = 19


@pytest.fixture
def zookeeper(tmp_path):
    port = free_port()
    settings = {"clientPort": port, "clientPortAddress": "127.0.0.1", "maxSessionTimeout": 18000, "forceSync": "no"}
    with launch(tmp_path / "zookeeper", settings) as process:
        yield f"127.0.0.1:{port}"
        process.kill()


def test_a_lost_cluster_is_restored_into_a_smaller_one_on_zookeeper(bucket, zookeeper, tmp_path):
    topics = {"tiered": TIERED, "compacted": COMPACTED, "plain": {"max.message.bytes": "99999"}}
    with contextlib.closing(Cluster("kqd", tmp_path / "old", store(bucket, log_retention_ms="-1"))) as old:
        old.start()
        for topic, configs in topics.items():
            create(old, topic, configs, "-p 2 -r 3")
            # Brokers with the default retention would delete these at once.
            produce(old, topic, (f"k{n}:old" for n in range(300)), "--timestamp 1000000000000")
            produce(old, topic, (f"k{n}:new" for n in range(300, 400)), f"--transactional-id {topic}")
        kq(old, "group seek billing --to 7 --topic tiered --topic plain -y")
        kq(old, "group seek workers --share --to 5 --topic plain -y")
        kq(old, "config set cluster log.flush.interval.ms=12345")
        kq(old, "quota set --user alice producer_byte_rate=4096")
        kq(old, "user create alice --generate")
        kq(old, "backup now")
        records = {topic: consume(old, topic) for topic in topics}

    new = Broker("kqd", tmp_path / "new")
    new.settings = store(bucket) | {
        "broker.id": 0, "listeners": f"PLAINTEXT://{new.bootstrap}", "log.dirs": new.data,
        "http.listener": f"127.0.0.1:{free_port()}", "zookeeper.connect": zookeeper,
        "zookeeper.connection.timeout.ms": 120000, "offsets.topic.replication.factor": 1,
        "share.coordinator.state.topic.replication.factor": 1, "share.coordinator.state.topic.min.isr": 1,
    }
    with contextlib.closing(new.start()):
        assert "-y" in kq(new, "restore --all", code=2)
        kq(new, "restore --all --dry-run")
        assert data(new, "topic list") == []
        # The second command stands for one that is run again after an interruption.
        kq(new, "restore tiered -y")
        restored = data(new, "restore --all -y")
        methods = {topic["topic"]: (topic["method"], topic["replicas"]) for topic in restored["topics"]}
        assert methods == {"tiered": ("in-place", 1), "compacted": ("copy", 1), "plain": ("copy", 1)}
        assert {group["group"]: group["set"] for group in restored["groups"]} == {"billing": 2, "workers": 2}
        assert {topic: consume(new, topic) for topic in topics} == records
        assert committed(new, "billing") == {(topic, n): 7 for topic in ("tiered", "plain") for n in (0, 1)}
        assert set(committed(new, "workers").values()) == {5}
        assert "99999" in kq(new, "config get topic plain")
        assert "-1" in kq(new, "config get topic plain retention.ms")
        assert "12345" in kq(new, "config get cluster")
        assert "alice" in kq(new, "user list") and "4096" in kq(new, "quota list -o json")
        for topic in topics:
            produce(new, topic, ["last:one"])
            assert len(consume(new, topic)) == 401


def test_a_cluster_with_the_same_id_keeps_the_backup_and_survives_damage(bucket, tmp_path):
    settings = store(bucket, **{"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
                                "super.users": "User:ANONYMOUS"})
    with contextlib.closing(Broker("kqd", tmp_path / "old", settings).start()) as old:
        for topic in "good", "bad", "taken":
            create(old, topic, {})
            produce(old, topic, ["a:1", "b:2"])
        kq(old, "acl add alice --producer --topic good")
        await_backup(old, good=2, bad=2, taken=2)
        await_text(bucket, "metadata.spare", "User:alice")
        with raw.Conn(old) as c:
            old_producer = raw.init_producer_id(c)[1]
        bad = next(topic["id"] for topic in data(old, "restore --list")["topics"] if topic["topic"] == "bad")
    next(bucket.glob("backups/*/metadata")).write_bytes(b"damaged")
    shutil.copytree(bucket / "topics" / bad, tmp_path / "intact")
    for segment in (bucket / "topics" / bad / "0").iterdir():
        if not segment.name.startswith((".", "manifest")):
            segment.write_bytes(bytes(byte ^ 1 for byte in segment.read_bytes()))

    with contextlib.closing(Broker("kqd", tmp_path / "new", settings, cluster_id=old.cluster_id).start()) as new:
        create(new, "taken", {})
        assert len(list(bucket.glob("backups/*/metadata"))) == 2, "the new cluster has its own backup"
        with raw.Conn(new) as c:
            assert abs(raw.init_producer_id(c)[1] - old_producer) > 1 << 31
        output = kq(new, "restore --all -y", code=1)
        assert "'taken' already exists" in output and "not restored: bad-0, offsets 0 to 1" in output
        assert len(consume(new, "good")) == 2 and "alice" in kq(new, "acl list")
        kq(new, "topic delete bad -y")
        # A store that fails is no gap: the copy waits for it, also across a restart.
        segments = list((bucket / "topics" / bad / "0").glob("*.segment"))
        for segment in segments:
            segment.unlink()
            segment.symlink_to(segment.name)
        assert "topic bad, partition 0 stays at offset 0 of 2" in kq(new, "restore --all -y --timeout 2s", code=1)
        with raw.Conn(new) as c:
            assert raw.produce(c, "bad", raw.batch([(b"k", b"early")]))["error"] == NOT_ENOUGH_REPLICAS
        new.kill()
        for segment in segments:
            segment.unlink()
        for segment in (tmp_path / "intact" / "0").iterdir():
            if not segment.name.startswith((".", "manifest")):
                shutil.copy(segment, bucket / "topics" / bad / "0")
        new.start()
        kq(new, "topic delete taken -y")
        kq(new, "restore --all -y")
        assert [len(consume(new, topic)) for topic in ("bad", "taken")] == [2, 2]


@pytest.mark.parametrize("configs", [COMPACTED, TIERED])
def test_a_deletion_is_undone_until_its_grace_period_ends(start, bucket, configs):
    broker = start(store(bucket))
    create(broker, "orders", configs)
    produce(broker, "orders", (f"k{n % 7}:{n}" for n in range(500)))
    kq(broker, "group seek billing --to 400 --topic orders -y")
    await_backup(broker, orders=500)
    await_text(bucket, "offsets/*", "billing")
    latest = [line for line in consume(broker, "orders") if int(line.rpartition(":")[2]) >= 493]
    kq(broker, "topic delete orders -y")
    # Another offset makes the coordinator rewrite its object without the deleted offsets.
    create(broker, "other", {"remote.backup.enable": "false"})
    kq(broker, "group seek billing --to 0 --topic other -y")
    await_text(bucket, "metadata", "deleted.at")
    time.sleep(0.3)
    kq(broker, "restore orders -y")
    assert set(latest) <= set(consume(broker, "orders")) and offset(broker, "orders", LATEST) == 500
    assert committed(broker, "billing") == {("orders", 0): 400, ("other", 0): 0}

    (bucket / "topics/unknown").mkdir()
    (bucket / "topics/unknown/object").write_bytes(b"not ours")
    kq(broker, "topic delete orders other -y")
    kq(broker, "config set cluster remote.log.delete.grace.ms=0")
    until(lambda: data(broker, "restore --list")["topics"] == [], "the grace period has ended")
    until(lambda: [path.name for path in bucket.glob("topics/**/[!.]*") if path.is_file()] == ["object"],
          "only the unknown object is left")
    assert "no backup has a topic orders" in kq(broker, "restore orders -y", code=1)


@pytest.mark.parametrize("configs", [TIERED, {}] if SOAK else [TIERED])
def test_until_ends_inside_a_batch_and_aborts_open_transactions(start, bucket, configs):
    broker = start(store(bucket))
    create(broker, "orders", configs)
    then = int(time.time() * 1000) - 60_000
    with raw.Conn(broker) as c:
        producer = (raw.init_producer_id(c)[1], 0, 0)
        first = raw.batch([(b"k", b"v", then + n) for n in range(10)], producer=producer)
        assert raw.produce(c, "orders", first)["error"] == 0
    # Its marker has the current time, so the transaction was open until then.
    produce(broker, "orders", ["in:transaction"], f"--transactional-id t --timestamp {then + 20}")
    kq(broker, "topic trim orders --to 2 -y")
    await_backup(broker, orders=10)
    source = consume(broker, "orders")

    kq(broker, f"restore orders --until {then + 6} --as early -y")
    assert consume(broker, "early") == [line for line in source if int(line.split(",")[1]) <= 6]
    until(lambda: offset(broker, "early", EARLIEST) == 2, "the copy starts where its source did")
    with raw.Conn(broker) as c:
        assert raw.produce(c, "early", first)["base"] == 7, "the source's producer is new to the copy"
    kq(broker, f"restore orders --until {then + 30} --as later -y")
    until(lambda: offset(broker, "later", LATEST) == 12, "the transaction is aborted")
    assert [len(consume(broker, "later", level)) for level in ("read_committed", "read_uncommitted")] == [8, 9]
    assert "--as" in kq(broker, f"restore orders --until {then} -y", code=1)
    assert consume(broker, "orders") == source


def test_a_copy_leaves_a_running_cluster_alone(start, bucket):
    live, drill = start(store(bucket)), start(store(bucket, remote_log_delete_grace_ms="0"))
    create(live, "orders", TIERED)
    produce(live, "orders", (f"k:{n}" for n in range(300)))
    await_backup(live, orders=300)
    await_text(bucket, "metadata", "orders")
    until(lambda: len(list(bucket.glob("backups/*/heartbeat"))) == 2, "both clusters have a heartbeat")
    output = kq(drill, "restore --all -y", code=1)
    assert "is still running" in output and "--copy" in output
    kq(drill, "restore --all --copy -y")
    assert consume(drill, "orders") == consume(live, "orders")
    kq(drill, "backup now")
    listed = {row["own"]: row for row in data(live, "restore --list")["backups"]}
    assert (listed[False]["copy_of"], listed[True]["copy_of"]) == (listed[True]["backup"], None)
    kq(drill, "topic delete orders -y")
    until(lambda: len(data(drill, "restore --list")["topics"]) == 1, "the copy is deleted")
    produce(live, "orders", ["k:last"])
    await_backup(live, orders=301)
    assert len(consume(live, "orders")) == 301


def test_an_offset_beyond_the_backup_becomes_its_end(start, bucket):
    old = start(store(bucket))
    create(old, "orders", {})
    produce(old, "orders", ["a:1", "b:2"])
    await_backup(old, orders=2)
    kq(old, "config set topic orders remote.backup.enable=false")
    produce(old, "orders", ["c:3"])
    kq(old, "group seek billing --to latest --topic orders -y")
    kq(old, "backup now")
    old.kill()
    new = start(store(bucket))
    kq(new, "restore orders -y")
    assert committed(new, "billing") == {("orders", 0): 2}


def test_bad_requests_say_what_to_do(broker, start, bucket):
    assert "remote.log.storage.url" in kq(broker, "restore --list", code=1)
    empty = start(store(bucket))
    assert "no backup of another cluster" in kq(empty, "restore --all -y", code=1)
    assert "no backup nowhere" in kq(empty, "restore --list --from nowhere", code=1)
    assert "exactly one topic" in kq(empty, "restore a b --as c", code=2)
    assert "not a valid time" in kq(empty, "restore a --until yesterday", code=2)
    assert "--list" in kq(empty, "restore", code=2)
