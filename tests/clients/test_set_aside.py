"""Records that a broker sets aside instead of deleting, and the commands for them."""

import contextlib
import random
import shutil
import signal

import backups
import messages
import pytest
import raw
from backups import (
    TIERED,
    await_backup,
    create,
    data,
    files_with,
    kq,
    produce,
    store,
    until,
)
from cluster import Cluster
from conftest import KIND
from mirroring import (
    plain_zookeeper,
    producer,
    read,
    run,
    send,
    transactional,
    use_zookeeper,
    values,
)
from secured import CLUSTER, READ, TOPIC, WRITE, Login, SecuredBroker, plain_jaas
from secured_clients import client_properties

from broker import new_cluster_id

pytestmark = pytest.mark.skipif(KIND != "kqd", reason="Kafka sets nothing aside")
bucket, start = backups.bucket, backups.start

DELETE, ALTER, DESCRIBE, DESCRIBE_CONFIGS = 6, 7, 8, 10
RESOURCE_NOT_FOUND = 91
SETTINGS = {
    "broker.session.timeout.ms": "3000",
    "broker.heartbeat.interval.ms": "200",
    "min.insync.replicas": "1",
    "transaction.state.log.num.partitions": "1",
    # It sets the interval of a directory's probes, which also check grace periods.
    "log.dir.stall.timeout.ms": "6000",
}


@pytest.fixture
def trio(tmp_path):
    with contextlib.closing(Cluster("kqd", tmp_path, SETTINGS)) as cluster:
        yield cluster.start()


def listed(target, flags=""):
    return sorted(data(target, f"set-aside list {flags}"), key=lambda row: row["topic"])


def summary(entries):
    fields = "broker", "topic", "partition", "first_offset", "last_offset", "cause"
    return [tuple(entry[field] for field in fields) for entry in entries]


def problems(broker):
    """The kinds of the problems that a broker reports."""
    with raw.Conn(broker) as connection:
        response = messages.call(connection, "DescribeHealth")
    return [problem["Kind"] for problem in response["Problems"]]


def contents(target, topic):
    """The timestamp, key, value and headers of each record of partition 0."""
    return [row[2:] for row in read(target, topic, "read_uncommitted", 1)]


def texts(target, topic):
    return [value.decode() for _, _, value, _ in contents(target, topic)]


def add_unknown_topic(broker, original, name):
    """Copies a log of a stopped broker, under a topic ID that the cluster has never had."""
    copy = shutil.copytree(broker.data / f"{original}-0", broker.data / f"{name}-0")
    (copy / "partition.metadata").write_text(
        f"version: 0\ntopic_id: {new_cluster_id()}\n"
    )
    return copy


def test_an_unclean_election_sets_the_committed_tail_aside(trio):
    former, elected, other = trio.seats.values()
    for topic in "expiring", "orders":
        create(trio, topic, {}, "--replica-assignment 1:2")
        send(producer(trio), topic, values("common"))
    elected.stop()
    for topic in "expiring", "orders":
        trio.wait_isr(topic, [1])
    send(producer(former), "expiring", values("lost-expiring"))
    headers = [("h", b"\xfe"), ("h", None)]
    send(
        producer(former, **{"compression.type": "zstd"}),
        "orders",
        [
            {"key": b"\xff\0", "value": bytes(range(256)), "headers": headers},
            {"key": "deleted", "value": None, "timestamp": 1_700_000_000_000},
        ],
    )
    writer = transactional(former, "writer")
    send(writer, "orders", values("aborted", "aborted"))
    writer.abort_transaction(60)
    writer.begin_transaction()
    send(writer, "orders", values("lost-orders"))
    writer.commit_transaction(60)
    until(
        lambda: len(read(former, "orders", partitions=1)) == 4,
        "both markers are written",
    )
    tail = [row[2:] for row in read(former, "orders", partitions=1)[1:]]
    assert tail[0][1:] == (b"\xff\0", bytes(range(256)), headers)

    former.stop()
    elected.start()
    trio.wait_for(
        lambda: {row[0] for row in trio.brokers(other)} == {2, 3}, "broker 2 is back"
    )
    for topic in "expiring", "orders":
        kq(other, f"topic elect-leaders {topic} -p 0 --type unclean -y")
        trio.wait_isr(topic, [2])
        send(producer(other), topic, values("new"))
    unknown = add_unknown_topic(former, "expiring", "unknown")
    former.start()
    for topic in "expiring", "orders":
        trio.wait_isr(topic, [1, 2])
    until(lambda: len(listed(trio)) == 3, "all three are listed")
    entries = expiring, orders, kept = listed(trio)
    assert summary(entries) == [
        (1, "expiring", 0, 1, 1, "election"),
        (1, "orders", 0, 1, 7, "election"),
        (1, "unknown", 0, 0, 1, "unknown-replica"),
    ]
    assert [entry["expires"] is None for entry in entries] == [False, False, True]
    assert listed(trio, "--topic orders") == [orders]
    assert texts(trio, "orders") == ["common", "new"]
    assert "records_set_aside" in problems(former)
    health = run(trio, "cluster", "health", "--exit-when-healthy", "--timeout", "30s")
    assert "has set aside records of expiring-0" in str(health)

    former.kill()
    former.start()
    trio.wait_isr("orders", [1, 2])
    assert listed(trio) == entries

    create(trio, "recovered", {"retention.ms": "-1"}, "-p 1")
    counts = [{"copied": 3, "aborted": 2, "undecided": 0, "damaged_bytes": 0}]
    assert (
        data(trio, f"set-aside copy {orders['id']} --to recovered --dry-run") == counts
    )
    assert contents(trio, "recovered") == []
    assert data(trio, f"set-aside copy {orders['id']} --to recovered") == counts
    assert contents(trio, "recovered") == tail

    kq(trio, f"set-aside discard {orders['id']}", code=2)
    assert listed(trio) == entries
    kq(trio, f"set-aside discard {orders['id']} -y")
    assert listed(trio) == [expiring, kept]
    assert list(former.data.glob("orders-*")) == [former.data / "orders-0"]
    assert "nothing is set aside" in kq(
        trio, f"set-aside copy {orders['id']} --to recovered", code=1
    )

    kq(trio, "config set cluster log.set.aside.grace.ms=1")
    until(lambda: listed(trio) == [kept], "the grace period has ended")
    assert list(former.data.glob("expiring-*")) == [former.data / "expiring-0"]
    assert len(files_with("lost-expiring", unknown)) == 1
    kq(trio, f"set-aside discard {kept['id']} -y")
    assert not unknown.exists()
    assert "records_set_aside" not in problems(former)


def test_an_ordinary_failover_sets_nothing_aside(trio):
    leader, follower, other = trio.seats.values()
    create(trio, "orders", {}, "--replica-assignment 1:2")
    send(producer(trio), "orders", values("common"))
    uncommitted = [f"uncommitted-{n}" for n in range(10)]
    follower.process.send_signal(signal.SIGSTOP)
    with raw.Conn(leader) as connection:
        # The response to a pending fetch may still take the first ones to the follower.
        for offset, text in enumerate(uncommitted, 1):
            response = raw.produce(
                connection, "orders", raw.batch([(None, text.encode())]), acks=1
            )
            assert (response["error"], response["base"]) == (0, offset)
    until(
        lambda: files_with(uncommitted[-1], leader.data), "the leader has written them"
    )
    leader.kill()
    follower.process.send_signal(signal.SIGCONT)
    trio.wait_isr("orders", [2])
    send(producer(other), "orders", values("new"))
    leader.start()
    trio.wait_isr("orders", [1, 2])

    first, *survivors, last = texts(trio, "orders")
    assert (first, last) == ("common", "new") and uncommitted[-1] not in survivors
    assert listed(trio) == []
    assert list(leader.data.glob("orders-*")) == [leader.data / "orders-0"]
    assert files_with(uncommitted[-1], leader.data / "orders-0") == []


def test_each_command_needs_its_rights_and_deletions_are_audited(tmp_path):
    settings = {
        "listener.name.internal.plain.sasl.jaas.config": plain_jaas("admin", "alice")
    }
    server = SecuredBroker("kqd", tmp_path / "broker", settings=settings)
    for user in "admin", "alice":
        (tmp_path / user).write_text(
            client_properties(Login("INTERNAL", "PLAIN", user))
        )

    def run_as(user, line, **options):
        return run(
            server, *line.split(), "--command-config", tmp_path / user, **options
        )

    def denial(line):
        return run_as("alice", line, code=1)["error"]["code"]

    def allow(*acl):
        with server.connect() as admin:
            admin.allow("alice", *acl)

    def await_audit(*parts):
        def is_logged():
            return any(
                all(part in line for part in parts)
                for line in server.log().splitlines()
            )

        server.eventually(f"the audit log has {parts}", is_logged)

    with contextlib.closing(server):
        server.start()
        run_as("admin", "topic create orders recovered --wait")
        with server.connect() as admin:
            assert (
                raw.produce(admin, "orders", raw.batch([(None, b"secret")]))["error"]
                == 0
            )
        server.stop()
        path = add_unknown_topic(server, "orders", "salaries")
        server.start()
        assert denial("set-aside list") == "CLUSTER_AUTHORIZATION_FAILED"
        allow(CLUSTER, "kafka-cluster", DESCRIBE)
        (entry,) = run_as("alice", "set-aside list")["data"]

        copy = f"set-aside copy {entry['id']} --to recovered"
        allow(TOPIC, "recovered", WRITE)
        allow(TOPIC, "recovered", DESCRIBE_CONFIGS)
        allow(TOPIC, "recovered", READ)
        allow(TOPIC, "salaries", DESCRIBE)
        assert (
            denial(copy) == denial(f"{copy} --dry-run") == "TOPIC_AUTHORIZATION_FAILED"
        )
        with server.connect(Login("INTERNAL", "PLAIN", "alice")) as alice:
            # The right to another topic does not apply to this path.
            response = alice.request(
                "ManageSetAside", Action=1, Topic="recovered", Path=entry["path"]
            )
            assert (response["ErrorCode"], response["Batches"]) == (
                RESOURCE_NOT_FOUND,
                b"",
            )
        allow(TOPIC, "salaries", READ)
        assert run_as("alice", copy)["data"][0]["copied"] == 1

        discard, erase = (
            f"set-aside discard {entry['id']} -y",
            "topic erase salaries -y",
        )
        assert denial(discard) == denial(erase) == "CLUSTER_AUTHORIZATION_FAILED"
        allow(CLUSTER, "kafka-cluster", ALTER)
        assert denial(discard) == denial(erase) == "TOPIC_AUTHORIZATION_FAILED"
        assert run_as("alice", "set-aside list")["data"] == [entry]
        allow(TOPIC, "salaries", DELETE)
        run_as("alice", discard)
        assert not path.exists()
        run_as("alice", erase)

        change = 'audit: change principal="User:alice"'
        await_audit(
            'audit: denied principal="User:alice"',
            'api=ManageSetAside operation=READ resource=TOPIC name="salaries"',
        )
        await_audit(
            change, "api=ManageSetAside denials=0 discard=[", entry["path"][:60]
        )
        await_audit(change, 'api=EraseRecords denials=0 erase=["salaries"]')


@pytest.mark.parametrize("backend", ["raft", "zookeeper"])
def test_a_returning_broker_removes_deleted_and_reassigned_replicas(tmp_path, backend):
    with contextlib.ExitStack() as stack:
        cluster = Cluster("kqd", tmp_path, SETTINGS)
        if backend == "zookeeper":
            address = stack.enter_context(plain_zookeeper(tmp_path / "zookeeper"))
            for seat in cluster.seats.values():
                use_zookeeper(seat, address)
        stack.enter_context(contextlib.closing(cluster)).start()
        other, absent = cluster.seats[1], cluster.seats[3]
        for topic in "deleted", "recreated", "moved", "kept":
            create(cluster, topic, {}, "--replica-assignment 1:3")
            produce(cluster, topic, [f"k:value-{topic}"])
        absent.stop()
        cluster.wait_isr("moved", [1])
        kq(other, "topic delete deleted recreated -y")
        create(other, "recreated", {}, "--replica-assignment 1:3")
        kq(other, "topic move moved -p 0:1,2 --wait -y")
        # Only the metadata's record of an event allows a deletion, not a missing topic.
        add_unknown_topic(absent, "kept", "unknown")
        assert len(files_with("value-", absent.data)) == 5

        absent.start()
        for topic in "recreated", "kept":
            cluster.wait_isr(topic, [1, 3])
        until(lambda: len(listed(cluster)) == 1, "only the unknown topic is listed")
        assert summary(listed(cluster)) == [(3, "unknown", 0, 0, 0, "unknown-replica")]

        def directories():
            return {
                path.name
                for path in absent.data.iterdir()
                if path.is_dir() and not path.name.startswith("__")
            }

        until(
            lambda: directories() == {"kept-0", "recreated-0", "unknown-0"},
            "the directories are removed",
        )
        assert [path.parent.name for path in files_with("value-", absent.data)] == [
            "kept-0",
            "unknown-0",
        ]
        assert texts(cluster, "moved") == ["value-moved"]


def metadata_segment(broker):
    return max(broker.data.glob("__cluster_metadata-0/*.log"))


def damage_and_restart(broker, position):
    """Flips a bit in the metadata. The broker refuses twice, then gets the flag."""
    segment = metadata_segment(broker)
    damaged = bytearray(segment.read_bytes())
    damaged[position] ^= 1
    segment.write_bytes(damaged)
    for _ in range(2):
        broker.output.unlink()
        broker.launch()
        assert broker.process.wait(30) == 1
        assert "--accept-damaged-metadata" in broker.output.read_text()
        assert segment.read_bytes() == damaged

    broker.start("--accept-damaged-metadata")


def test_damage_in_the_newest_metadata_batch_is_no_torn_write(start):
    broker = start({})
    create(broker, "orders", {})
    broker.kill()
    # The kill may interrupt a later write, which no client has seen.
    segment = metadata_segment(broker)
    synced_end = int(segment.with_name(".kq_synced").read_text().split()[0])
    synced = [
        batch
        for batch in raw.batches(segment.read_bytes())
        if batch["last"] < synced_end
    ]
    damage_and_restart(broker, sum(batch["size"] for batch in synced) - 1)
    (entry,) = listed(broker, "--topic __cluster_metadata")
    assert (entry["cause"], entry["first_offset"]) == (
        "damaged-metadata",
        synced[-1]["base"],
    )


def test_a_topic_that_damaged_metadata_has_lost_can_be_copied(start):
    broker = start({})
    for topic in "earlier", "newest":
        create(broker, topic, {})
        produce(broker, topic, [f"k:value-{topic}"])
    broker.kill()
    damage_and_restart(broker, metadata_segment(broker).read_bytes().rindex(b"newest"))
    assert [row["topic"] for row in data(broker, "topic list")] == ["earlier"]
    assert texts(broker, "earlier") == ["value-earlier"]
    entries = metadata, newest = listed(broker)
    assert [
        (entry["topic"], entry["cause"], entry["expires"]) for entry in entries
    ] == [
        ("__cluster_metadata", "damaged-metadata", None),
        ("newest", "unknown-replica", None),
    ]
    create(broker, "newest", {})
    assert "credentials" in kq(
        broker, f"set-aside copy {metadata['id']} --to newest", code=1
    )
    kq(broker, f"set-aside copy {newest['id']} --to newest")
    assert texts(broker, "newest") == ["value-newest"]
    assert broker.stop() == 0
    assert listed(broker.start()) == entries


def test_an_erasure_needs_every_broker_and_leaves_no_copy(bucket, tmp_path):
    marker = random.randbytes(16).hex()
    with contextlib.closing(
        Cluster("kqd", tmp_path, SETTINGS | store(bucket))
    ) as cluster:
        cluster.start()
        other, absent = cluster.seats[1], cluster.seats[3]
        places = [bucket, *(seat.data for seat in cluster.up())]

        def fill(topic, configs, text):
            create(cluster, topic, configs, "-p 2 -r 3")
            produce(cluster, topic, (f"k{n}:{text}" for n in range(100)))
            await_backup(cluster, **{topic: 100})

        # The bucket keeps this first topic of the name for its grace period.
        fill("orders", TIERED, marker)
        kq(cluster, "topic delete orders -y")
        fill("orders", {}, marker)
        fill("kept", {}, "other-value")
        absent.stop()
        # The topic has no such partition, so the broker sets this copy aside.
        shutil.copytree(absent.data / "orders-0", absent.data / "orders-7")
        cluster.wait_isr("orders", [1, 2])

        def copies():
            return files_with(
                marker,
                bucket,
                *(seat.data / "orders-0" for seat in cluster.seats.values()),
            )

        before = copies()
        assert "broker 3 is down" in kq(
            other, "topic erase orders --delete-topic -y", code=1
        )
        assert len(backups.consume(other, "orders")) == 100
        assert copies() == before
        assert (
            len(
                {
                    path.relative_to(bucket).parts[1]
                    for path in files_with(marker, bucket)
                }
            )
            == 2
        )

        absent.start()
        cluster.wait_isr("orders", [1, 2, 3])
        assert [(entry["topic"], entry["partition"]) for entry in listed(cluster)] == [
            ("orders", 7)
        ]

        def planned(kind, flags=""):
            (plan,) = data(cluster, f"topic erase orders --dry-run {flags}")
            assert plan["complete"], plan
            return [item for item in plan["destroys"] if item["kind"] == kind]

        (entry,) = listed(cluster)
        (item,) = planned("set-aside")
        assert item["broker"] == 3 and entry["id"] in item["detail"]
        (earlier_id,) = {item["topic_id"] for item in planned("remote-log")}
        assert earlier_id != entry["topic_id"]
        both = planned("remote-log", "--delete-topic")
        assert sum(it["last_offset"] - it["first_offset"] + 1 for it in both) == 200
        assert len(planned("replica", "--delete-topic")) == 6
        assert listed(cluster) == [entry]

        def is_in_write_ahead_logs():
            produce(cluster, "orders", (f"k{n}:{marker}" for n in range(10)))
            return all(
                any(
                    path.name.startswith("write-ahead")
                    for path in files_with(marker, seat.data)
                )
                for seat in cluster.up()
            )

        until(is_in_write_ahead_logs, "each write-ahead log has the marker")
        assert data(cluster, "topic erase orders --delete-topic -y --timeout 30s") == [
            {"topic": "orders", "exists": False, "brokers": 3, "result": "erased"}
        ]
        assert files_with(marker, *places) == []
        assert listed(cluster) == []
        assert "no backup has a topic orders" in kq(
            cluster, "restore orders -y", code=1
        )
        assert len(backups.consume(cluster, "kept")) == 100
        assert files_with("other-value", bucket)


def test_a_clean_shutdown_file_from_a_disk_snapshot_proves_nothing(trio, tmp_path):
    first = trio.seats[1]
    create(trio, "orders", {"min.insync.replicas": 2}, "--replica-assignment 1:2:3")
    first.stop()
    snapshot = shutil.copytree(first.data, tmp_path / "snapshot")
    first.start()
    trio.wait_isr("orders", [1, 2, 3])
    kq(trio, "topic elect-leaders orders -y")
    send(producer(trio), "orders", values("later"))
    for seat in trio.up():
        seat.process.kill()
    trio.close()
    shutil.rmtree(first.data)
    shutil.copytree(snapshot, first.data)
    trio.start().wait_isr("orders", [1, 2, 3])
    assert texts(trio, "orders") == ["later"] and listed(trio) == []


def test_a_refused_erasure_keeps_what_is_set_aside(start):
    server = start({"delete.topic.enable": "false"})
    create(server, "orders", {})
    produce(server, "orders", ["k:v"])
    server.stop()
    add_unknown_topic(server, "orders", "old").rename(server.data / "orders-1")
    server.start()
    until(lambda: listed(server), "the directory is listed")
    kq(server, "topic erase orders --delete-topic -y", code=1)
    assert [entry["topic"] for entry in listed(server)] == ["orders"]


def test_a_deleted_topic_that_is_put_back_from_a_file_backup_is_kept(trio, tmp_path):
    broker = trio.seats[3]
    create(trio, "deleted", {}, "--replica-assignment 3")
    produce(trio, "deleted", ["k:only-copy"])
    backup = shutil.copytree(broker.data / "deleted-0", tmp_path / "backup")
    kq(trio, "topic delete deleted -y")
    until(lambda: not (broker.data / "deleted-0").exists(), "the log is deleted")
    broker.stop()
    shutil.move(backup, broker.data / "deleted-0")
    broker.start()
    until(lambda: len(listed(trio)) == 1, "the directory is listed")
    broker.stop(signal.SIGKILL)
    broker.start()
    until(lambda: len(listed(trio)) == 1, "the directory is listed after a crash")

    [entry] = listed(trio)
    create(trio, "small", {"retention.bytes": "1"}, "-p 1")
    assert "retention.bytes" in run(trio, "set-aside", "copy", entry["id"], "--to", "small", code=3)["stderr"]
    create(trio, "rescued", {}, "-p 1")
    run(trio, "set-aside", "copy", entry["id"], "--to", "rescued")
    assert texts(trio, "rescued") == ["only-copy"]
