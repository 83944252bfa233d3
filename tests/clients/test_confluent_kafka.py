"""Every AdminClient and Consumer method of confluent-kafka (librdkafka) that kqd serves, under both group protocols."""
import contextlib
import os
import re
import subprocess

import pytest
from calls import RECORDS, WAIT_SECONDS, create_filled, eventually, values
from confluent_kafka import (
    OFFSET_BEGINNING,
    OFFSET_END,
    OFFSET_INVALID,
    TIMESTAMP_CREATE_TIME,
    Consumer,
    ConsumerGroupState,
    ConsumerGroupTopicPartitions,
    ConsumerGroupType,
    ElectionType,
    IsolationLevel,
    KafkaError,
    KafkaException,
    TopicCollection,
    TopicPartition,
)
from confluent_kafka.admin import (
    AdminClient,
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    ConfigSource,
    NewPartitions,
    NewTopic,
    OffsetSpec,
)

from broker import BIN, free_port

PROTOCOLS = ["classic", "consumer"]


@pytest.fixture(scope="module")
def admin(broker):
    return AdminClient({"bootstrap.servers": broker.bootstrap})


@pytest.fixture
def filled(broker, topic):
    return create_filled(broker, topic)


@pytest.fixture(params=PROTOCOLS)
def protocol(request):
    return request.param


def new_consumer(bootstrap, group, protocol, settings=None):
    defaults = {"bootstrap.servers": bootstrap, "group.id": group, "group.protocol": protocol, "client.id": "calls",
                "enable.auto.commit": False, "auto.offset.reset": "earliest", "fetch.wait.max.ms": 20}
    if protocol == "classic":
        defaults["heartbeat.interval.ms"] = 100
    return Consumer(defaults | (settings or {}))


@pytest.fixture
def connect(broker, topic, protocol):
    """connect(settings) returns a consumer in the group that is named like the test's topic."""
    with contextlib.ExitStack() as stack:
        def connect(settings=None):
            consumer = new_consumer(broker.bootstrap, topic, protocol, settings)
            stack.callback(consumer.close)
            return consumer
        yield connect


def result(futures):
    """The result of a call that returns one future, or a dict with one future."""
    (future,) = futures.values() if isinstance(futures, dict) else [futures]
    return future.result(WAIT_SECONDS)


def error_of(futures):
    with pytest.raises(KafkaException) as failure:
        result(futures)
    return failure.value.args[0].name()


def read(consumer, count):
    messages = []

    def poll():
        while len(messages) < count and (message := consumer.poll(0.02)) is not None:
            assert message.error() is None
            messages.append(message)
        return len(messages)
    eventually(poll, count)
    return messages


def read_values(consumer, count):
    return [message.value() for message in read(consumer, count)]


def offsets(partitions):
    assert [p.error for p in partitions] == [None] * len(partitions)
    return {p.partition: p.offset for p in partitions}


def both_partitions(topic):
    return [TopicPartition(topic, 0), TopicPartition(topic, 1)]


def assigned(consumer):
    """Polls once, so that a rebalance can proceed, and returns the assignment. Discards the polled records."""
    for message in consumer.consume(100, 0.02):
        assert message.error() is None
    return {(p.topic, p.partition) for p in consumer.assignment()}


def join(consumer, topic):
    consumer.subscribe([topic])
    eventually(lambda: assigned(consumer), {(topic, 0), (topic, 1)})
    return consumer


def partition_count(admin, topic):
    metadata = admin.list_topics(timeout=WAIT_SECONDS).topics.get(topic)
    return metadata and len(metadata.partitions)


def configs(admin, kind, name):
    return result(admin.describe_configs([ConfigResource(kind, name)]))


def alter(admin, kind, name, operation, key, value, **options):
    entry = ConfigEntry(key, value, incremental_operation=AlterConfigOpType[operation])
    return admin.incremental_alter_configs([ConfigResource(kind, name, incremental_configs=[entry])], **options)


def group_offsets(admin, group, partitions=None, **options):
    request = ConsumerGroupTopicPartitions(group, partitions)
    return result(admin.list_consumer_group_offsets([request], **options)).topic_partitions


def describe_group(admin, group, **options):
    return result(admin.describe_consumer_groups([group], **options))


def extend_session_timeout(admin, group):
    """Keeps a session expiry from passing for a leave. The classic protocol's default already exceeds the hang guard."""
    result(alter(admin, "group", group, "SET", "consumer.session.timeout.ms", "60000"))
    eventually(lambda: configs(admin, "group", group)["consumer.session.timeout.ms"].value, "60000")


def names(operations):
    return {operation.name for operation in operations}


# AdminClient


def test_describe_cluster_and_cluster_id(admin, broker):
    cluster = result(admin.describe_cluster(include_authorized_operations=True))
    assert [(n.id, n.host, n.port, n.rack) for n in cluster.nodes] == [(1, broker.host, broker.port, None)]
    assert cluster.controller.id == 1
    assert re.fullmatch(r"[\w-]{22}", cluster.cluster_id)
    assert admin.cluster_id(timeout=WAIT_SECONDS) == cluster.cluster_id
    assert names(cluster.authorized_operations) == {
        "CREATE", "ALTER", "DESCRIBE", "CLUSTER_ACTION", "DESCRIBE_CONFIGS", "ALTER_CONFIGS", "IDEMPOTENT_WRITE"}


@pytest.mark.parametrize("all_topics", [True, False], ids=["all", "one"])
def test_admin_list_topics(admin, broker, filled, all_topics):
    metadata = admin.list_topics(timeout=WAIT_SECONDS) if all_topics else admin.list_topics(filled, timeout=WAIT_SECONDS)
    assert [(b.id, b.host, b.port) for b in metadata.brokers.values()] == [(1, broker.host, broker.port)]
    assert metadata.controller_id == 1
    partitions = metadata.topics[filled].partitions
    assert {n: (p.leader, p.replicas, p.isrs, p.error) for n, p in partitions.items()} == dict.fromkeys([0, 1], (1, [1], [1], None))
    assert all_topics or list(metadata.topics) == [filled]


def test_list_topics_returns_exactly_the_existing_topics(own_broker):
    admin = AdminClient({"bootstrap.servers": own_broker().bootstrap})
    assert admin.list_topics(timeout=WAIT_SECONDS).topics == {}
    expected = dict.fromkeys("abcdefghijklmnopqrst", 3)
    for future in admin.create_topics([NewTopic(name, count) for name, count in expected.items()]).values():
        result(future)
    eventually(lambda: {name: len(t.partitions) for name, t in admin.list_topics(timeout=WAIT_SECONDS).topics.items()}, expected)


def test_create_topics(admin, topic):
    result(admin.create_topics([NewTopic(topic, 5, 1)], validate_only=True))
    result(admin.create_topics([NewTopic(topic, 3, 1, config={"retention.ms": "60000"})]))
    result(admin.create_topics([NewTopic(f"{topic}-assigned", 2, replica_assignment=[[1], [1]])]))
    eventually(lambda: (partition_count(admin, topic), partition_count(admin, f"{topic}-assigned")), (3, 2))
    assert configs(admin, "topic", topic)["retention.ms"].value == "60000"
    assert error_of(admin.create_topics([NewTopic(topic, 1)])) == "TOPIC_ALREADY_EXISTS"
    assert error_of(admin.create_topics([NewTopic("a b", 1)])) == "TOPIC_EXCEPTION"
    assert error_of(admin.create_topics([NewTopic(f"{topic}-bad", 1, 2)])) == "INVALID_REPLICATION_FACTOR"
    assert error_of(admin.create_topics([NewTopic(f"{topic}-bad", 1, replica_assignment=[[7]])])) == "INVALID_REPLICA_ASSIGNMENT"
    assert error_of(admin.create_topics([NewTopic(f"{topic}-bad", 1, config={"no.such": "1"})])) == "INVALID_CONFIG"


def test_create_partitions(admin, filled):
    result(admin.create_partitions([NewPartitions(filled, 9)], validate_only=True))
    result(admin.create_partitions([NewPartitions(filled, 3)]))
    result(admin.create_partitions([NewPartitions(filled, 4, replica_assignment=[[1]])]))
    eventually(lambda: partition_count(admin, filled), 4)
    assert error_of(admin.create_partitions([NewPartitions(filled, 4)])) == "INVALID_PARTITIONS"
    assert error_of(admin.create_partitions([NewPartitions(f"{filled}-missing", 4)])) == "UNKNOWN_TOPIC_OR_PART"


def test_describe_topics(admin, broker, filled):
    description = result(admin.describe_topics(TopicCollection([filled]), include_authorized_operations=True))
    assert (description.name, description.is_internal) == (filled, False)
    assert description.topic_id.get_most_significant_bits() != 0
    partitions = [(p.id, p.leader.port, [n.id for n in p.replicas], [n.id for n in p.isr]) for p in description.partitions]
    assert sorted(partitions) == [(0, broker.port, [1], [1]), (1, broker.port, [1], [1])]
    assert names(description.authorized_operations) == {
        "READ", "WRITE", "CREATE", "DELETE", "ALTER", "DESCRIBE", "DESCRIBE_CONFIGS", "ALTER_CONFIGS"}
    assert error_of(admin.describe_topics(TopicCollection([f"{filled}-missing"]))) == "UNKNOWN_TOPIC_OR_PART"


def test_delete_topics(admin, filled):
    result(admin.delete_topics([filled]))
    eventually(lambda: partition_count(admin, filled), None)
    assert error_of(admin.delete_topics([filled])) == "UNKNOWN_TOPIC_OR_PART"


def test_describe_configs(admin, broker, filled):
    entries = configs(admin, "topic", filled)
    retention, segment = entries["retention.ms"], entries["segment.bytes"]
    assert (retention.value, ConfigSource(retention.source), retention.is_default) == ("-1", ConfigSource.DYNAMIC_TOPIC_CONFIG, False)
    assert (segment.value, ConfigSource(segment.source), segment.is_default) == ("1073741824", ConfigSource.DEFAULT_CONFIG, True)
    assert list(segment.synonyms) == ["log.segment.bytes"]
    dirs = configs(admin, "broker", "1")["log.dirs"]
    assert (dirs.value, ConfigSource(dirs.source), dirs.is_read_only) == (str(broker.data), ConfigSource.STATIC_BROKER_CONFIG, True)
    assert error_of(admin.describe_configs([ConfigResource("topic", f"{filled}-missing")])) == "UNKNOWN_TOPIC_OR_PART"


@pytest.mark.filterwarnings("ignore:alter_configs has been deprecated")
def test_alter_configs_replaces_all_overrides(admin, topic):
    def overrides():
        return {name: entry.value for name, entry in configs(admin, "topic", topic).items()
                if ConfigSource(entry.source) == ConfigSource.DYNAMIC_TOPIC_CONFIG}
    result(admin.create_topics([NewTopic(topic, 1, config={"retention.ms": "60000"})]))
    eventually(lambda: partition_count(admin, topic), 1)
    result(admin.alter_configs([ConfigResource("topic", topic, {"max.message.bytes": "5000"})]))
    eventually(overrides, {"max.message.bytes": "5000"})
    assert error_of(admin.alter_configs([ConfigResource("topic", topic, {"retention.ms": "soon"})])) == "INVALID_CONFIG"


def test_incremental_alter_configs(admin, filled):
    result(alter(admin, "topic", filled, "SET", "retention.ms", "5", validate_only=True))
    for operation, value, expected in [("APPEND", "compact", "delete,compact"), ("SUBTRACT", "delete", "compact"),
                                       ("SET", "compact,delete", "compact,delete"), ("DELETE", None, "delete")]:
        result(alter(admin, "topic", filled, operation, "cleanup.policy", value))
        eventually(lambda: configs(admin, "topic", filled)["cleanup.policy"].value, expected)
    assert configs(admin, "topic", filled)["retention.ms"].value == "-1"
    assert error_of(alter(admin, "topic", filled, "APPEND", "retention.ms", "1")) == "INVALID_CONFIG"


def test_group_configs(admin, topic):
    key = "consumer.session.timeout.ms"
    result(alter(admin, "group", topic, "SET", key, "7000"))
    eventually(lambda: configs(admin, "group", topic)[key].value, "7000")
    assert ConfigSource(configs(admin, "group", topic)[key].source) == ConfigSource.GROUP_CONFIG
    assert error_of(alter(admin, "group", topic, "SET", key, "1")) == "INVALID_CONFIG"
    result(alter(admin, "group", topic, "DELETE", key, None))
    eventually(lambda: configs(admin, "group", topic)[key].value, "6000")


@pytest.mark.parametrize("isolation", IsolationLevel, ids=lambda level: level.name.lower())
def test_list_offsets(admin, filled, isolation):
    def lookup(spec):
        info = result(admin.list_offsets({TopicPartition(filled, 1): spec}, isolation_level=isolation))
        return info.offset, info.timestamp
    assert lookup(OffsetSpec.earliest()) == (0, -1)
    assert lookup(OffsetSpec.latest()) == (10, -1)
    assert lookup(OffsetSpec.max_timestamp()) == (9, 1090)
    assert lookup(OffsetSpec.for_timestamp(1031)) == (4, 1040)
    assert lookup(OffsetSpec.for_timestamp(1091)) == (-1, -1)


@pytest.mark.parametrize("options", [{}, {"operation_timeout": 0}], ids=["default", "operation_timeout=0"])
def test_delete_records(admin, filled, options):
    def delete(offset):
        return admin.delete_records([TopicPartition(filled, 0, offset)], **options)
    assert result(delete(4)).low_watermark == 4
    assert result(admin.list_offsets({TopicPartition(filled, 0): OffsetSpec.earliest()})).offset == 4
    assert error_of(delete(RECORDS + 1)) == "OFFSET_OUT_OF_RANGE"
    assert result(delete(OFFSET_END)).low_watermark == RECORDS


@pytest.mark.parametrize("election", ElectionType, ids=lambda election: election.name.lower())
def test_elect_leaders(admin, filled, election):
    outcomes = result(admin.elect_leaders(election, [TopicPartition(filled, 0), TopicPartition(filled, 7)]))
    assert {p.partition: error.name() for p, error in outcomes.items()} == {0: "ELECTION_NOT_NEEDED", 7: "UNKNOWN_TOPIC_OR_PART"}
    # An election for all partitions omits those that do not need one.
    assert result(admin.elect_leaders(election)) == {}


def test_list_consumer_groups(admin, connect, filled, protocol):
    def listed(**filters):
        groups = result(admin.list_consumer_groups(**filters))
        assert groups.errors == []
        return [(g.state, g.type, g.is_simple_consumer_group) for g in groups.valid if g.group_id == filled]
    join(connect(), filled)
    own = ConsumerGroupType[protocol.upper()]
    stable = [(ConsumerGroupState.STABLE, own, False)]
    eventually(listed, stable)
    assert listed(states={ConsumerGroupState.STABLE}, types={own}) == stable
    assert listed(states={ConsumerGroupState.EMPTY}) == []
    assert listed(types={ConsumerGroupType.CLASSIC, ConsumerGroupType.CONSUMER} - {own}) == []


@pytest.mark.filterwarnings("ignore:list_groups")
@pytest.mark.parametrize("protocol", ["classic"])
def test_list_groups(admin, connect, filled):
    consumer = join(connect(), filled)
    (group,) = admin.list_groups(filled, timeout=WAIT_SECONDS)
    assert (group.id, group.error, group.state, group.protocol_type, group.protocol) == (filled, None, "Stable", "consumer", "range")
    assert [(m.id, m.client_id, m.client_host) for m in group.members] == [(consumer.memberid(), "calls", "/127.0.0.1")]


def test_describe_consumer_groups(admin, connect, filled, protocol):
    consumer = join(connect({"group.instance.id": "static"}), filled)
    eventually(lambda: describe_group(admin, filled).state, ConsumerGroupState.STABLE)
    group = describe_group(admin, filled, include_authorized_operations=True)
    assert (group.type.name.lower(), group.coordinator.id, group.is_simple_consumer_group) == (protocol, 1, False)
    assert group.partition_assignor == {"classic": "range", "consumer": "uniform"}[protocol]
    assert names(group.authorized_operations) == {"READ", "DELETE", "DESCRIBE", "DESCRIBE_CONFIGS", "ALTER_CONFIGS"}
    (member,) = group.members
    assert (member.member_id, member.group_instance_id, member.client_id, member.host) == (consumer.memberid(), "static", "calls", "/127.0.0.1")
    assert set(member.assignment.topic_partitions) == set(both_partitions(filled))
    if protocol == "consumer":
        assert set(member.target_assignment.topic_partitions) == set(both_partitions(filled))
    assert describe_group(admin, f"{filled}-missing").state == ConsumerGroupState.DEAD


def test_alter_and_list_consumer_group_offsets(admin, filled):
    request = ConsumerGroupTopicPartitions(filled, [TopicPartition(filled, 0, 3, "note", 0)])
    assert offsets(result(admin.alter_consumer_group_offsets([request])).topic_partitions) == {0: 3}
    assert [(p.topic, p.partition, p.offset, p.metadata, p.leader_epoch) for p in group_offsets(admin, filled)] == [(filled, 0, 3, "note", 0)]
    assert offsets(group_offsets(admin, filled, both_partitions(filled), require_stable=True)) == {0: 3, 1: OFFSET_INVALID}
    assert describe_group(admin, filled).is_simple_consumer_group


def test_delete_consumer_groups(admin, connect, filled):
    consumer = join(connect(), filled)
    consumer.commit(offsets=[TopicPartition(filled, 0, 3)], asynchronous=False)
    assert error_of(admin.delete_consumer_groups([filled])) == "NON_EMPTY_GROUP"
    consumer.close()
    eventually(lambda: describe_group(admin, filled).state, ConsumerGroupState.EMPTY)
    result(admin.delete_consumer_groups([filled]))
    assert group_offsets(admin, filled) == []
    assert error_of(admin.delete_consumer_groups([filled])) == "GROUP_ID_NOT_FOUND"


@pytest.mark.parametrize("client_class", [AdminClient, Consumer], ids=["admin", "consumer"])
def test_sasl_on_a_plaintext_listener_fails_authentication(broker, topic, client_class):
    errors = []
    settings = {"bootstrap.servers": broker.bootstrap, "security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN",
                "sasl.username": "alice", "sasl.password": "first", "error_cb": errors.append}
    client = client_class(settings | ({"group.id": topic} if client_class is Consumer else {}))
    try:
        client.set_sasl_credentials("alice", "second")
        eventually(lambda: (client.poll(0.02), bool(errors))[1], True)
        # The first error must be the broker's response. A timeout or a closed connection would not name the cause.
        assert errors[0].code() == KafkaError._AUTHENTICATION, errors
        assert "SASL PLAIN mechanism handshake failed: Broker: Request not valid in current SASL state" in errors[0].str()
    finally:
        if client_class is Consumer:
            client.close()


# Consumer


def test_subscribe_poll_and_unsubscribe(admin, connect, filled):
    events = []

    def record(name):
        return lambda _, partitions: events.append((name, sorted(p.partition for p in partitions)))
    extend_session_timeout(admin, filled)
    consumer = connect()
    consumer.subscribe([filled], on_assign=record("assign"), on_revoke=record("revoke"), on_lost=record("lost"))
    messages = [(m.partition(), m.offset(), m.key(), m.value(), m.timestamp(), m.leader_epoch()) for m in read(consumer, 2 * RECORDS)]
    assert sorted(messages) == [(p, n, b"k%d" % n, value, (TIMESTAMP_CREATE_TIME, 1000 + 10 * n), 0)
                                for p in (0, 1) for n, value in enumerate(values(p))]
    # The metadata is opaque, but contains the group id and the member id.
    metadata = consumer.consumer_group_metadata()
    assert filled.encode() in metadata and consumer.memberid().encode() in metadata
    consumer.unsubscribe()
    eventually(lambda: assigned(consumer), set())
    assert events == [("assign", [0, 1]), ("revoke", [0, 1])]
    eventually(lambda: describe_group(admin, filled).state, ConsumerGroupState.EMPTY)


def test_close_hands_partitions_to_the_other_member(admin, connect, filled):
    extend_session_timeout(admin, filled)
    first, second = join(connect(), filled), connect()
    second.subscribe([filled])
    eventually(lambda: sorted([sorted(assigned(first)), sorted(assigned(second))]), [[(filled, 0)], [(filled, 1)]])
    first.close()
    eventually(lambda: assigned(second), {(filled, 0), (filled, 1)})


def test_pattern_subscription_follows_new_topics(broker, connect, topic):
    """Under the consumer protocol this takes 10 s, the broker's minimum interval between evaluations of a pattern."""
    first, second = f"{topic}-in-a", f"{topic}-in-b"
    create_filled(broker, first)
    create_filled(broker, f"{topic}-out")
    consumer = connect({"topic.metadata.refresh.interval.ms": 200, "metadata.max.age.ms": 60000})
    consumer.subscribe([f"^{topic}-in-.*"])
    assert {m.topic() for m in read(consumer, 2 * RECORDS)} == {first}
    create_filled(broker, second)
    eventually(lambda: assigned(consumer), {(name, p) for name in (first, second) for p in (0, 1)})


@pytest.mark.parametrize("protocol", ["consumer"])
def test_pattern_with_word_classes(broker, connect):
    """The broker evaluates the pattern as RE2 (KIP-848), and the whole topic name must match."""
    for name in ["t.eu.orders.v1", "t.eu.orders", "t.eu.orders.v1.retry", "t.eu.order-lines.v1"]:
        create_filled(broker, name)
    consumer = connect()
    consumer.subscribe([r"^t\.\w+\.\w+\.\w+"])
    assert {m.topic() for m in read(consumer, 2 * RECORDS)} == {"t.eu.orders.v1"}
    assert assigned(consumer) == {("t.eu.orders.v1", 0), ("t.eu.orders.v1", 1)}


def test_assign_consume_and_unassign(connect, filled):
    consumer, messages = connect(), []
    consumer.assign([TopicPartition(filled, 1, 6)])
    assert consumer.assignment() == [TopicPartition(filled, 1)]

    def consume():
        messages.extend(consumer.consume(4, 0.1))
        return [m.value() for m in messages]
    eventually(consume, values(1, 6))
    assert offsets(consumer.position([TopicPartition(filled, 1)])) == {1: RECORDS}
    consumer.unassign()
    assert consumer.assignment() == []


def test_incremental_assign_and_unassign(connect, filled):
    consumer = connect()
    consumer.incremental_assign([TopicPartition(filled, 0, OFFSET_BEGINNING)])
    assert read_values(consumer, RECORDS) == values(0)
    consumer.incremental_assign([TopicPartition(filled, 1, 8)])
    assert read_values(consumer, 2) == values(1, 8)
    consumer.incremental_unassign([TopicPartition(filled, 0)])
    assert consumer.assignment() == [TopicPartition(filled, 1)]


def test_seek_pause_and_resume(connect, filled):
    consumer = connect()
    consumer.assign([TopicPartition(filled, p, 0) for p in (0, 1)])
    read(consumer, 2 * RECORDS)
    consumer.pause([TopicPartition(filled, 0)])
    consumer.seek(TopicPartition(filled, 0, 7))
    consumer.seek(TopicPartition(filled, 1, 2))
    assert read_values(consumer, 8) == values(1, 2)
    consumer.resume([TopicPartition(filled, 0)])
    assert read_values(consumer, 3) == values(0, 7)


def test_commit_committed_and_store_offsets(connect, filled):
    def committed():
        return offsets(consumer.committed(both_partitions(filled), WAIT_SECONDS))
    callbacks = []
    consumer = connect({"enable.auto.offset.store": False, "on_commit": lambda error, done: callbacks.append((error, offsets(done)))})
    consumer.subscribe([filled])
    messages = {m.value(): m for m in read(consumer, 2 * RECORDS)}
    assert committed() == {0: OFFSET_INVALID, 1: OFFSET_INVALID}
    consumer.commit(offsets=[TopicPartition(filled, 0, 1)], asynchronous=True)
    eventually(lambda: (consumer.poll(0.02), callbacks), (None, [(None, {0: 1})]))
    assert offsets(consumer.commit(messages[b"1-2"], asynchronous=False)) == {1: 3}
    assert committed() == {0: 1, 1: 3}
    consumer.store_offsets(messages[b"0-6"])
    consumer.store_offsets(offsets=[TopicPartition(filled, 1, 8, "note")])
    consumer.commit(asynchronous=False)
    assert committed() == {0: 7, 1: 8}
    assert consumer.committed([TopicPartition(filled, 1)], WAIT_SECONDS)[0].metadata == "note"
    consumer.close()
    successor = connect()
    successor.subscribe([filled])
    assert sorted(read_values(successor, 5)) == values(0, 7) + values(1, 8)


def test_watermarks_and_offsets_for_times(admin, connect, filled):
    result(admin.delete_records([TopicPartition(filled, 0, 2)]))
    consumer = connect()
    assert consumer.get_watermark_offsets(TopicPartition(filled, 0), WAIT_SECONDS) == (2, RECORDS)
    times = [TopicPartition(filled, 0, 1031), TopicPartition(filled, 1, 1091)]
    assert offsets(consumer.offsets_for_times(times, WAIT_SECONDS)) == {0: 4, 1: OFFSET_END}
    # Cached watermarks come from Fetch responses.
    consumer.assign([TopicPartition(filled, 1, 0)])
    read(consumer, RECORDS)
    assert consumer.get_watermark_offsets(TopicPartition(filled, 1), cached=True) == (0, RECORDS)


def test_consumer_list_topics_and_cluster_id(admin, connect, filled):
    consumer, missing = connect(), f"{filled}-missing"
    assert sorted(consumer.list_topics(timeout=WAIT_SECONDS).topics[filled].partitions) == [0, 1]
    assert list(consumer.list_topics(filled, timeout=WAIT_SECONDS).topics) == [filled]
    assert consumer.list_topics(missing, timeout=WAIT_SECONDS).topics[missing].error.name() == "UNKNOWN_TOPIC_OR_PART"
    assert consumer.cluster_id(timeout=WAIT_SECONDS) == result(admin.describe_cluster()).cluster_id


# kq playground


@pytest.fixture
def playground(tmp_path):
    """The address of a running `kq playground`. It starts kqd whichever broker the other tests use."""
    port, log = free_port(), tmp_path / "playground.log"
    environment = {"PATH": os.environ["PATH"], "KQ_CONFIG_HOME": str(tmp_path / "config"), "TMPDIR": str(tmp_path)}
    with open(log, "wb") as out:
        process = subprocess.Popen([BIN / "kq", "playground", "--port", str(port)], env=environment,
                                   stdin=subprocess.DEVNULL, stdout=out, stderr=out)
    try:
        eventually(lambda: "Ctrl-C" in log.read_text() or process.poll() is not None, True)
        assert process.poll() is None, log.read_text()
        yield f"127.0.0.1:{port}"
    finally:
        process.terminate()
        process.wait(WAIT_SECONDS)


def test_playground_lists_topics_and_serves_pattern_subscriptions(playground):
    admin = AdminClient({"bootstrap.servers": playground})
    assert partition_count(admin, "demo") == 3
    for protocol in PROTOCOLS:
        with contextlib.closing(new_consumer(playground, protocol, protocol)) as consumer:
            consumer.subscribe(["^de.*"])
            eventually(lambda consumer=consumer: assigned(consumer), {("demo", p) for p in range(3)})
            assert len(consumer.list_topics(timeout=WAIT_SECONDS).topics["demo"].partitions) == 3
