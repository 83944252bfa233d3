"""Share groups (KIP-932) on three brokers, with the Java and confluent-kafka share consumers and Kafka's tools."""
import collections
import concurrent.futures
import contextlib
import time

import clients
import pytest
import raw
from cluster import Cluster
from confluent_kafka import AcknowledgeType, Producer, ShareConsumer
from confluent_kafka.admin import AdminClient, NewTopic
from conftest import SOAK

RECORDS = 100_000 if SOAK else 15_000
# The producer stays at most this far ahead of confluent-kafka's consumer, so that the kill interrupts both groups.
AHEAD_RECORDS = RECORDS // 10
TIMEOUT_S = 120
SETTINGS = {
    "share.coordinator.state.topic.replication.factor": "3",
    "share.coordinator.state.topic.min.isr": "2",
    "share.coordinator.state.topic.num.partitions": "3",
    "min.insync.replicas": "2",
    "broker.session.timeout.ms": "3000",
    "group.share.heartbeat.interval.ms": "300",
    "group.share.min.heartbeat.interval.ms": "300",
    "group.share.assignment.interval.ms": "0",
    "group.share.record.lock.duration.ms": "5000",
    "group.share.min.record.lock.duration.ms": "5000",
}
CLIENT = {"log_level": 0, "reconnect.backoff.max.ms": 200}


@pytest.fixture(scope="module")
def cluster(kind, tmp_path_factory):
    with contextlib.closing(Cluster(kind, tmp_path_factory.mktemp("share"), SETTINGS)) as cluster:
        yield cluster.start()


def prepare(cluster, jvm, topic, partitions, groups, group_settings=(), topic_settings=None, codec="none"):
    """Creates the topic and makes the groups start at its first record. Returns a producer."""
    admin = AdminClient(CLIENT | {"bootstrap.servers": cluster.bootstrap})
    for group in groups:
        jvm.run("org.apache.kafka.tools.ConfigCommand", "--bootstrap-server", cluster.bootstrap, "--alter", "--group", group,
                "--add-config", ",".join(["share.auto.offset.reset=earliest", *group_settings])).ok()
    admin.create_topics([NewTopic(topic, partitions, 3, config=topic_settings or {})])[topic].result(TIMEOUT_S)
    cluster.wait_for(lambda: all(cluster.partitions(topic, seat) for seat in cluster.up()), f"{topic} exists")
    producer = Producer(CLIENT | {"bootstrap.servers": cluster.bootstrap, "enable.idempotence": True, "compression.type": codec})
    # Otherwise librdkafka looks up a new topic only on its next one-second timer.
    producer.list_topics(topic, TIMEOUT_S)
    return producer


def fill(cluster, jvm, topic, values):
    """Creates a topic with one partition and these values, for the group of the same name."""
    producer = prepare(cluster, jvm, topic, 1, [topic])
    for value in values:
        producer.produce(topic, value)
    assert producer.flush(TIMEOUT_S) == 0


@contextlib.contextmanager
def share_consumer(cluster, group, topic, mode):
    config = {"bootstrap.servers": cluster.bootstrap, "group.id": group, "share.acknowledgement.mode": mode, "fetch.wait.max.ms": 100}
    with ShareConsumer(CLIENT | config) as consumer:
        consumer.subscribe([topic])
        yield consumer


def lags(cluster, group):
    """The lag of each partition. Only the group's coordinator lists any."""
    found = []
    for broker in cluster.up():
        with raw.Conn(broker) as conn:
            request = raw.body(raw.DESCRIBE_SHARE_GROUP_OFFSETS, 1).length(1).str(group).length(-1).tags().tags()
            r = conn.call(raw.DESCRIBE_SHARE_GROUP_OFFSETS, 1, request.b)
        assert r.i32() == 0 and r.length() == 1 and r.str() == group
        if r.length() == 1:
            r.str(), r.take(16)
            for _ in range(r.length()):
                _partition, _start_offset, _leader_epoch, lag, error, _message = r.i32(), r.i64(), r.i32(), r.i64(), r.i16(), r.str()
                r.tags()
                found.append(None if error else lag)
    return found


@pytest.mark.parametrize("client", ["java", "confluent"])
def test_only_a_released_record_returns_and_only_up_to_the_limit(cluster, jvm, topic, client):
    # librdkafka cannot renew. The Java consumer returns a renewed record again, without a new delivery.
    renewed = ["RENEW"] if client == "java" else []
    expected = ["ACCEPT:1", "REJECT:1", *(f"RELEASE:{count}" for count in range(1, 6)), *["RENEW:1"] * 2 * len(renewed)]
    fill(cluster, jvm, topic, ["ACCEPT", "REJECT", "RELEASE", *renewed])
    if client == "java":
        deliveries = jvm.run("ShareConsumers", "decide", cluster.bootstrap, topic, topic, len(expected)).ok().split()
    else:
        deliveries, deadline = [], time.monotonic() + TIMEOUT_S
        with share_consumer(cluster, topic, topic, "explicit") as consumer:
            while len(deliveries) < len(expected) and time.monotonic() < deadline:
                for message in consumer.poll(0.1):
                    deliveries.append(f"{message.value().decode()}:{message.delivery_count()}")
                    consumer.acknowledge(message, AcknowledgeType[message.value().decode()])
                assert not any(consumer.commit_sync(TIMEOUT_S).values())
    assert sorted(deliveries) == sorted(expected)
    cluster.wait_for(lambda: lags(cluster, topic) == [0], "the lag is 0")


def test_kafka_share_groups_administers_a_group(cluster, jvm, topic):
    def tool(*args):
        main = "org.apache.kafka.tools.consumer.group.ShareGroupCommand"
        return [line.split() for line in jvm.run(main, "--bootstrap-server", cluster.bootstrap, *args).ok().splitlines() if line]

    def describe(*args):
        header, row = tool("--describe", "--group", topic, *args)[-2:]
        return dict(zip(header, row))

    def consume(count):
        main = "org.apache.kafka.tools.consumer.ConsoleShareConsumer"
        return jvm.run(main, "--bootstrap-server", cluster.bootstrap, "--group", topic, "--topic", topic, "--max-messages", count,
                       "--timeout-ms", TIMEOUT_S * 1000).ok().split()

    fill(cluster, jvm, topic, ["a", "b", "c"])
    assert consume(3) == ["a", "b", "c"]
    assert [topic, "Empty"] in tool("--list", "--state")
    cluster.wait_for(lambda: lags(cluster, topic) == [0], "the lag is 0")
    assert (describe()["TOPIC"], describe()["LAG"]) == (topic, "0")
    tool("--reset-offsets", "--group", topic, "--topic", topic, "--to-earliest", "--execute")
    assert (describe()["START-OFFSET"], describe()["LAG"]) == ("0", "3")
    assert consume(3) == ["a", "b", "c"]
    tool("--delete-offsets", "--group", topic, "--topic", topic)
    assert lags(cluster, topic) == []
    tool("--delete", "--group", topic)
    assert [topic] not in tool("--list")


def test_a_missing_command_does_not_use_the_last_attempt(cluster, jvm, topic, tmp_path):
    producer = prepare(cluster, jvm, topic, 1, [topic], ["share.delivery.count.limit=2"])
    producer.produce(topic, "job")
    assert producer.flush(TIMEOUT_S) == 0
    # An existing group gets no dead-letter topic.
    clients.kq(cluster, "group", "seek", topic, "--share", "--topic", topic, "--to", "earliest", "-y")
    calls = tmp_path / "calls"
    handler = f"echo >>{calls}; [ $(wc -l <{calls}) -gt 2 ] || exit 127; cat; kill $PPID"
    worker = ["consume", topic, "--queue", topic, "--timeout-ms", "20000", "--exec", handler]
    assert any(clients.kq(cluster, *worker).stdout == b"job" for _ in range(3))


def test_both_clients_drain_a_topic_while_a_broker_is_killed(cluster, jvm, topic, tmp_path):
    """Each client is a group of its own. The killed broker leads a partition, and stays down, so this test is the last."""
    producer = prepare(cluster, jvm, topic, 3, ["java", "confluent"])
    started, stop = tmp_path / "started", tmp_path / "stop"
    produced, seen, accepted = 0, set(), set()
    deadline = time.monotonic() + TIMEOUT_S

    def is_drained():
        return len(seen) == RECORDS and lags(cluster, "confluent") == lags(cluster, "java") == [0, 0, 0]

    with concurrent.futures.ThreadPoolExecutor() as pool, share_consumer(cluster, "confluent", topic, "implicit") as consumer:
        java = pool.submit(jvm.run, "ShareConsumers", "drain", cluster.bootstrap, "java", topic, started, stop)
        try:
            while not is_drained():
                assert not java.done(), java.result().err[-4000:]
                assert time.monotonic() < deadline, f"saw {len(seen)}; lags {lags(cluster, 'confluent')}, {lags(cluster, 'java')}"
                while produced < min(RECORDS, AHEAD_RECORDS + (len(seen) if started.exists() else 0)):
                    producer.produce(topic, str(produced), partition=produced % 3)
                    produced += 1
                producer.poll(0)
                polled = collections.defaultdict(set)
                for message in consumer.poll(0.1):
                    assert message.error() is None, message.error()
                    polled[message.partition()].add(int(message.value()))
                for numbers in polled.values():
                    assert not numbers & accepted, "delivered after their accept was answered"
                    seen |= numbers
                if len(seen) > RECORDS // 3 and len(cluster.up()) == 3:
                    cluster.seats[cluster.partitions(topic)[0][0]].kill()
                for partition, error in consumer.commit_sync(TIMEOUT_S).items():
                    if error is None:
                        accepted |= polled[partition.partition]
        finally:
            stop.touch()
    assert int(java.result().ok()) == RECORDS
