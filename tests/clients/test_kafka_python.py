"""Every KafkaAdminClient and KafkaConsumer method of kafka-python that kqd serves (classic group protocol only)."""
import contextlib
import itertools
import re
import uuid

import pytest
from calls import RECORDS, WAIT_SECONDS, create_filled, eventually, values
from kafka import (
    ConsumerRebalanceListener,
    KafkaAdminClient,
    KafkaConsumer,
    KafkaProducer,
    OffsetAndMetadata,
    TopicPartition,
    errors,
)
from kafka.admin import (
    AlterConfigOp,
    ConfigResource,
    MemberToRemove,
    NewPartitions,
    NewTopic,
    OffsetSpec,
    OffsetTimestamp,
    UpdateFeatureType,
)
from kafka.protocol.admin import ElectionType
from kafka.protocol.api_key import ApiKey
from kafka.structs import TopicPartitionReplica

WAIT_MS = WAIT_SECONDS * 1000


@pytest.fixture(scope="module")
def admin(broker):
    with contextlib.closing(KafkaAdminClient(bootstrap_servers=broker.bootstrap)) as admin:
        yield admin


@pytest.fixture
def filled(broker, topic):
    return create_filled(broker, topic)


@pytest.fixture
def partitions(filled):
    return [TopicPartition(filled, 0), TopicPartition(filled, 1)]


@pytest.fixture
def connect(broker, topic):
    """connect(**settings) returns a consumer in the group that is named like the test's topic."""
    defaults = {"bootstrap_servers": broker.bootstrap, "group_id": topic, "client_id": "calls", "enable_auto_commit": False,
                "auto_offset_reset": "earliest", "fetch_max_wait_ms": 20, "heartbeat_interval_ms": 100, "consumer_timeout_ms": WAIT_MS}
    with contextlib.ExitStack() as stack:
        yield lambda **settings: stack.enter_context(KafkaConsumer(**defaults | settings))


def read_values(consumer, count):
    return [record.value for record in itertools.islice(consumer, count)]


def join(consumer, topic):
    consumer.subscribe([topic])
    assert sorted(read_values(consumer, 2 * RECORDS)) == values(0) + values(1)
    return consumer


def partition_count(admin, topic):
    return len(admin.describe_topics([topic])[0]["partitions"])


def overrides(admin, topic):
    return {name: entry["value"] for name, entry in admin.describe_configs([ConfigResource("topic", topic)])["topic"][topic].items()}


def group_offsets(admin, group):
    return {tp.partition: committed.offset for tp, committed in admin.list_group_offsets(group)[group].items()}


def describe_group(admin, group):
    return admin.describe_groups([group])[group]


def pick(mapping, *keys):
    return tuple(mapping[key] for key in keys)


# KafkaAdminClient


def test_describe_cluster(admin, broker):
    cluster = admin.describe_cluster()
    assert cluster["brokers"] == [{"broker_id": 1, "host": broker.host, "port": broker.port, "rack": None, "is_fenced": False}]
    assert cluster["controller_id"] == 1
    assert re.fullmatch(r"[\w-]{22}", cluster["cluster_id"])


def test_api_versions(admin):
    """The method raises ValueError if the broker advertises an API key that Kafka does not define."""
    versions = admin.api_versions()
    assert pick(versions, ApiKey.Produce, ApiKey.Fetch, ApiKey.Metadata) == ((0, 13), (4, 18), (0, 13))


def test_get_broker_version_data(admin):
    data = admin.get_broker_version_data(1)
    assert data.broker_version == (4, 3)
    assert data.api_versions[ApiKey.ApiVersions] == (0, 5)


@pytest.mark.parametrize("to_controller", [False, True], ids=["broker", "controller"])
def test_describe_features(admin, to_controller):
    feature = admin.describe_features(to_controller)["group.version"]
    assert pick(feature, "supported", "finalized") == ((0, 1), (1, 1))
    assert feature["finalized_epoch"] >= 0


def test_update_features(admin):
    assert admin.update_features({"group.version": 1}) == {"group.version": "OK"}
    for update in [{"group.version": 9}, {"no.such.version": 1}, {"group.version": (UpdateFeatureType.UPGRADE, 0)}]:
        with pytest.raises(errors.InvalidUpdateVersionError):
            admin.update_features(update, validate_only=True)


def test_update_features_validates_a_downgrade(admin):
    downgrade = {"group.version": (UpdateFeatureType.SAFE_DOWNGRADE, 0)}
    assert admin.update_features(downgrade, validate_only=True) == {"group.version": "OK"}
    assert admin.describe_features()["group.version"]["finalized"] == (1, 1)


def test_describe_metadata_quorum(admin):
    (topic,) = admin.describe_metadata_quorum()["topics"]
    (quorum,) = topic["partitions"]
    assert topic["topic_name"] == "__cluster_metadata"
    assert pick(quorum, "error", "leader_id", "observers") == (None, 1, [])
    (voter,) = quorum["current_voters"]
    assert voter["replica_id"] == 1
    assert voter["log_end_offset"] >= quorum["high_watermark"] > 0


def test_create_list_and_wait_for_topics(admin, topic):
    admin.create_topics([topic], validate_only=True)
    (created,) = admin.create_topics({topic: {"num_partitions": 3, "configs": {"retention.ms": "60000"}}})["topics"]
    assert pick(created, "name", "error_code", "num_partitions", "replication_factor") == (topic, 0, 3, 1)
    assert pick(created["configs"]["retention.ms"], "value", "config_source") == ("60000", "DYNAMIC_TOPIC_CONFIG")
    admin.create_topics([NewTopic(f"{topic}-assigned", replica_assignments={0: [1], 1: [1]})])
    admin.wait_for_topics([topic, f"{topic}-assigned"], WAIT_MS)
    assert {topic, f"{topic}-assigned"} <= set(admin.list_topics())
    assert (partition_count(admin, topic), partition_count(admin, f"{topic}-assigned")) == (3, 2)
    with pytest.raises(errors.TopicAlreadyExistsError):
        admin.create_topics([topic])


def test_describe_topics(admin, filled):
    (description,) = admin.describe_topics([filled])
    assert pick(description, "name", "error_code", "is_internal") == (filled, 0, False)
    fields = "partition_index", "leader_id", "leader_epoch", "replica_nodes", "isr_nodes", "offline_replicas"
    assert sorted(pick(p, *fields) for p in description["partitions"]) == [(n, 1, 0, [1], [1], []) for n in (0, 1)]
    assert admin.describe_topics([uuid.UUID(description["topic_id"])]) == [description]
    assert description in admin.describe_topics()
    assert admin.describe_topics([f"{filled}-missing"])[0]["error_code"] == errors.UnknownTopicOrPartitionError.errno


def test_describe_topic_partitions_in_pages(admin, filled):
    def page(cursor):
        response = admin.describe_topic_partitions([filled], response_partition_limit=1, cursor=cursor)
        (topic,) = response["topics"]
        return [pick(p, "partition_index", "leader_id", "isr_nodes") for p in topic["partitions"]], response["next_cursor"]
    cursor = {"topic_name": filled, "partition_index": 1}
    assert page(None) == ([(0, 1, [1])], cursor)
    assert page(cursor) == ([(1, 1, [1])], None)


@pytest.mark.parametrize("by", ["name", "id"])
def test_delete_topics(admin, filled, by):
    key = filled if by == "name" else uuid.UUID(admin.describe_topics([filled])[0]["topic_id"])
    assert [pick(t, "name", "error_code") for t in admin.delete_topics([key])["topics"]] == [(filled, 0)]
    eventually(lambda: filled in admin.list_topics(), False)
    with pytest.raises(errors.UnknownTopicOrPartitionError if by == "name" else errors.UnknownTopicIdError):
        admin.delete_topics([key])


def test_create_partitions(admin, filled):
    admin.create_partitions({filled: NewPartitions(9)}, validate_only=True)
    admin.create_partitions({filled: NewPartitions(3)})
    admin.create_partitions({filled: {"count": 4, "assignments": [[1]]}})
    eventually(lambda: partition_count(admin, filled), 4)
    with pytest.raises(errors.InvalidPartitionsError):
        admin.create_partitions({filled: NewPartitions(2)})


def test_create_partitions_from_a_count(admin, filled):
    admin.create_partitions({filled: 3})
    eventually(lambda: partition_count(admin, filled), 3)


def test_describe_configs(admin, broker, filled):
    assert overrides(admin, filled) == {"retention.ms": "-1"}
    resources = [ConfigResource("topic", filled, ["segment.bytes"]), ConfigResource("broker", "1", ["log.dirs"])]
    described = admin.describe_configs(resources, include_synonyms=True, config_filter="all")
    (segment,), (dirs,) = described["topic"][filled].values(), described["broker"]["1"].values()
    assert pick(segment, "value", "config_source", "config_type") == ("1073741824", "DEFAULT_CONFIG", "INT")
    assert segment["synonyms"] == [{"name": "log.segment.bytes", "value": "1073741824", "source": "DEFAULT_CONFIG"}]
    assert pick(dirs, "value", "config_source", "read_only") == (str(broker.data), "STATIC_BROKER_CONFIG", True)


@pytest.mark.parametrize("incremental", [True, False], ids=["incremental", "legacy"])
def test_alter_and_reset_configs(admin, filled, incremental):
    def resource(configs):
        return [ConfigResource("topic", filled, configs)]
    ok = {"topic": {filled: "OK"}}
    assert admin.alter_configs(resource({"flush.ms": "5"}), validate_only=True, incremental=incremental) == ok
    policy = (AlterConfigOp.APPEND, "compact") if incremental else "delete,compact"
    assert admin.alter_configs(resource({"max.message.bytes": "5000", "cleanup.policy": policy}), incremental=incremental) == ok
    eventually(lambda: overrides(admin, filled), {"retention.ms": "-1", "max.message.bytes": "5000", "cleanup.policy": "delete,compact"})
    assert "InvalidConfigurationError" in admin.alter_configs(resource({"flush.ms": "soon"}), incremental=incremental)["topic"][filled]
    assert admin.reset_configs(resource(["cleanup.policy"]), incremental=incremental) == ok
    eventually(lambda: overrides(admin, filled), {"retention.ms": "-1", "max.message.bytes": "5000"})
    assert admin.reset_configs(resource([]), incremental=incremental) == ok
    eventually(lambda: overrides(admin, filled), {})


def test_list_config_resources(admin, filled):
    assert admin.list_config_resources(["broker"]) == {"broker": ["1"]}
    assert filled in admin.list_config_resources(["topic"])["topic"]
    assert admin.alter_configs([ConfigResource("group", filled, {"consumer.session.timeout.ms": "7000"})]) == {"group": {filled: "OK"}}
    eventually(lambda: filled in admin.list_config_resources(["group"]).get("group", []), True)


def test_list_partition_offsets(admin, partitions):
    def lookup(spec, **options):
        return tuple(admin.list_partition_offsets({partitions[0]: spec}, **options)[partitions[0]])
    assert lookup(OffsetSpec.EARLIEST) == (0, -1, 0)
    assert lookup(OffsetSpec.LATEST) == (10, -1, 0)
    assert lookup(OffsetSpec.LATEST, isolation_level="read_committed") == (10, -1, 0)
    assert lookup(OffsetSpec.MAX_TIMESTAMP) == (9, 1090, 0)
    assert lookup(OffsetTimestamp(1031)) == (4, 1040, 0)
    assert lookup(OffsetTimestamp(1091)) == (-1, -1, None)


def test_delete_records(admin, partitions):
    deleted = admin.delete_records({partitions[0]: 4, partitions[1]: -1})
    assert [deleted[tp]["low_watermark"] for tp in partitions] == [4, RECORDS]
    assert admin.list_partition_offsets({partitions[0]: OffsetSpec.EARLIEST})[partitions[0]].offset == 4
    with pytest.raises(errors.OffsetOutOfRangeError):
        admin.delete_records({partitions[0]: RECORDS + 1})


def test_describe_producers(admin, broker, filled, partitions):
    with contextlib.closing(KafkaProducer(bootstrap_servers=broker.bootstrap, enable_idempotence=True)) as producer:
        for n in range(3):
            producer.send(filled, b"value", partition=0, timestamp_ms=2000 + n).get(WAIT_SECONDS)
    states = admin.describe_producers(partitions)
    (state,) = states[partitions[0]].active_producers
    assert state.producer_id >= 0
    assert (state.producer_epoch, state.last_sequence, state.last_timestamp, state.current_transaction_start_offset) == (0, 2, 2002, -1)
    assert states[partitions[1]].active_producers == []


def test_elect_leaders(admin, filled):
    response = admin.elect_leaders(ElectionType.PREFERRED, {filled: [0, 7]}, raise_errors=False)
    (topic,) = response.replica_election_results
    assert {p.partition_id: errors.for_code(p.error_code) for p in topic.partition_result} == {
        0: errors.ElectionNotNeededError, 7: errors.UnknownTopicOrPartitionError}


def test_alter_and_list_partition_reassignments(admin, filled, partitions):
    first, second = partitions
    missing = TopicPartition(filled, 7)
    assert admin.alter_partition_reassignments({first: [1], second: [9], missing: [1]}) == {
        first: None, second: errors.InvalidReplicationAssignmentError, missing: errors.UnknownTopicOrPartitionError}
    assert admin.alter_partition_reassignments({first: None}) == {first: errors.NoReassignmentInProgressError}
    assert admin.list_partition_reassignments(partitions) == {}
    assert admin.list_partition_reassignments() == {}


def test_describe_and_alter_log_dirs(admin, broker, filled):
    (response,) = admin.describe_log_dirs({filled: [1]})
    (log_dir,) = response["log_dirs"]
    assert (response["broker"], log_dir["error_code"], log_dir["log_dir"]) == (1, 0, str(broker.data))
    assert log_dir["total_bytes"] >= log_dir["usable_bytes"] > 0
    # 61 bytes of batch header, 12 for each record, and one more for the three timestamp deltas above 63.
    replica = {"partition_index": 1, "partition_size": 61 + 12 * RECORDS + 3, "offset_lag": 0, "is_future_key": False}
    assert log_dir["topics"] == [{"name": filled, "partitions": [replica]}]
    first, second = (TopicPartitionReplica(filled, n, 1) for n in (0, 1))
    assert admin.alter_replica_log_dirs({first: str(broker.data), second: str(broker.dir / "missing")}) == {
        first: errors.NoError, second: errors.LogDirNotFoundError}


def test_list_and_describe_groups(admin, connect, filled):
    def listed(**filters):
        return [group for group in admin.list_groups(**filters) if group["group_id"] == filled]
    consumer = join(connect(), filled)
    listing = {"group_id": filled, "protocol_type": "consumer", "group_state": "Stable", "group_type": "classic"}
    assert listed() == listed(states_filter=["stable"], types_filter=["classic"]) == [listing]
    assert listed(states_filter=["empty"]) == listed(types_filter=["consumer"]) == []
    group = describe_group(admin, filled)
    assert pick(group, "error", "group_state", "protocol_type", "protocol_data") == (None, "Stable", "consumer", "range")
    (member,) = group["members"]
    assert pick(member, "member_id", "client_id", "client_host") == (consumer.group_metadata().member_id, "calls", "/127.0.0.1")
    assert member["member_metadata"]["topics"] == [filled]
    assert member["member_assignment"]["assigned_partitions"] == [{"topic": filled, "partitions": [0, 1]}]
    missing = describe_group(admin, f"{filled}-missing")
    assert missing["group_state"] == "Dead" and "GroupIdNotFoundError" in missing["error"]


def test_alter_list_reset_and_delete_group_offsets(admin, connect, filled, partitions):
    first, second = partitions
    # Unlike the admin client, the consumer retries until the coordinator has loaded the group's partition.
    assert connect().committed(first) is None
    missing = TopicPartition(filled, 7)
    offset = OffsetAndMetadata(3, "note", 0)
    assert admin.alter_group_offsets(filled, {first: offset, missing: offset}) == {
        first: errors.NoError, missing: errors.UnknownTopicOrPartitionError}
    assert admin.list_group_offsets({filled: partitions}) == {filled: {first: offset, second: OffsetAndMetadata(-1, "", -1)}}
    assert admin.reset_group_offsets(filled, {first: OffsetTimestamp(1051), second: OffsetSpec.LATEST}) == {
        first: {"error": errors.NoError, "offset": 6}, second: {"error": errors.NoError, "offset": RECORDS}}
    assert group_offsets(admin, filled) == {0: 6, 1: RECORDS}
    assert admin.delete_group_offsets(filled, [first]) == {first: errors.NoError}
    assert group_offsets(admin, filled) == {1: RECORDS}


def test_a_group_is_protected_until_it_is_empty(admin, connect, filled, partitions):
    first = partitions[0]
    consumer = join(connect(), filled)
    consumer.commit()
    assert admin.alter_group_offsets(filled, {first: OffsetAndMetadata(3, "", -1)}) == {first: errors.UnknownMemberIdError}
    assert admin.delete_group_offsets(filled, [first]) == {first: errors.GroupSubscribedToTopicError}
    assert admin.delete_groups([filled]) == {filled: "NonEmptyGroupError"}
    consumer.close()
    eventually(lambda: describe_group(admin, filled)["group_state"], "Empty")
    assert admin.delete_groups([filled]) == {filled: "OK"}
    assert group_offsets(admin, filled) == {}
    assert admin.delete_groups([filled]) == {filled: "GroupIdNotFoundError"}


def test_remove_group_members(admin, connect, filled):
    # A static member stays in the group when it closes (KIP-345).
    join(connect(group_instance_id="static"), filled).close()
    assert [member["group_instance_id"] for member in describe_group(admin, filled)["members"]] == ["static"]
    members = [MemberToRemove(group_instance_id="static", reason="test"), MemberToRemove(group_instance_id="missing")]
    assert admin.remove_group_members(filled, members) == {"static": errors.NoError, "missing": errors.UnknownMemberIdError}
    eventually(lambda: pick(describe_group(admin, filled), "group_state", "members"), ("Empty", []))


# KafkaConsumer


def test_bootstrap_topics_and_partitions_for_topic(connect, filled):
    consumer = connect()
    consumer.bootstrap(WAIT_MS, refresh=True)
    # The method returns True only while a bootstrap is in progress.
    assert not consumer.bootstrap_connected()
    assert filled in consumer.topics()
    assert consumer.partitions_for_topic(filled) == {0, 1}
    assert consumer.partitions_for_topic(f"{filled}-missing") == set()


def test_subscribe_and_unsubscribe(admin, connect, filled, partitions):
    assignments = []

    class Listener(ConsumerRebalanceListener):
        def on_partitions_assigned(self, assigned):
            assignments.append(set(assigned))

        def on_partitions_revoked(self, revoked):
            pass
    consumer = connect()
    consumer.subscribe([filled], listener=Listener())
    records = [(r.partition, r.offset, r.key, r.value, r.timestamp, r.leader_epoch) for r in itertools.islice(consumer, 2 * RECORDS)]
    assert sorted(records) == [(p, n, b"k%d" % n, value, 1000 + 10 * n, 0) for p in (0, 1) for n, value in enumerate(values(p))]
    assert consumer.subscription() == {filled}
    assert assignments[-1] == consumer.assignment() == set(partitions)
    metadata = consumer.group_metadata()
    assert (metadata.group_id, metadata.group_instance_id) == (filled, None)
    assert metadata.generation_id >= 1 and metadata.member_id.startswith("calls-")
    consumer.unsubscribe()
    assert consumer.assignment() == set()
    eventually(lambda: describe_group(admin, filled)["group_state"], "Empty")


def test_pattern_subscription(broker, connect, topic):
    first, second = f"{topic}-in-a", f"{topic}-in-b"
    create_filled(broker, first)
    create_filled(broker, f"{topic}-out")
    consumer = connect(metadata_max_age_ms=200)
    consumer.subscribe(pattern=f"^{topic}-in-.*")
    assert [record.topic for record in itertools.islice(consumer, 2 * RECORDS)] == [first] * 2 * RECORDS
    create_filled(broker, second)
    assert second in (record.topic for record in consumer)
    assert consumer.subscription() == {first, second}


def test_assign_poll_position_highwater_and_metrics(connect, partitions):
    consumer, tp = connect(), partitions[1]
    consumer.assign([tp])
    assert consumer.assignment() == {tp}
    assert [record.value for record in consumer.poll(WAIT_MS, max_records=4)[tp]] == values(1)[:4]
    assert (consumer.position(tp, WAIT_MS), consumer.highwater(tp)) == (4, RECORDS)
    assert read_values(consumer, 6) == values(1, 4)
    assert consumer.metrics()["consumer-fetch-manager-metrics"]["records-consumed-rate"] > 0


def test_seek(connect, partitions):
    consumer, tp = connect(), partitions[0]
    consumer.assign([tp])
    consumer.seek(tp, 7)
    assert read_values(consumer, 3) == values(0, 7)
    consumer.seek_to_beginning(tp)
    assert consumer.position(tp, WAIT_MS) == 0
    consumer.seek_to_end(tp)
    assert consumer.position(tp, WAIT_MS) == RECORDS


def test_seek_out_of_range(connect, partitions):
    consumer, tp = connect(auto_offset_reset="none"), partitions[0]
    consumer.assign([tp])
    consumer.seek(tp, RECORDS + 1)
    with pytest.raises(errors.OffsetOutOfRangeError):
        consumer.poll(WAIT_MS)


def test_pause_and_resume(connect, partitions):
    consumer = connect()
    consumer.assign(partitions)
    consumer.pause(partitions[0])
    assert consumer.paused() == {partitions[0]}
    assert read_values(consumer, RECORDS) == values(1)
    consumer.resume(partitions[0])
    assert consumer.paused() == set()
    assert read_values(consumer, RECORDS) == values(0)


def test_commit_and_committed(connect, filled, partitions):
    first, second = partitions
    consumer = join(connect(), filled)
    assert consumer.committed(first) is None
    consumer.commit()
    assert [consumer.committed(tp) for tp in partitions] == [RECORDS, RECORDS]
    consumer.commit({first: OffsetAndMetadata(7, "note", 0)})
    assert consumer.committed(first, metadata=True) == OffsetAndMetadata(7, "note", 0)
    callbacks = []

    def on_commit(offsets, outcome):
        assert not isinstance(outcome, Exception)
        callbacks.append(offsets[second].offset)
    consumer.commit_async({second: OffsetAndMetadata(8, "", -1)}, on_commit)
    eventually(lambda: (consumer.poll(20), callbacks), ({}, [8]))
    consumer.close()
    successor = connect()
    successor.subscribe([filled])
    assert sorted(read_values(successor, 5)) == values(0, 7) + values(1, 8)


def test_close_commits_with_auto_commit(admin, connect, filled):
    join(connect(enable_auto_commit=True), filled).close()
    assert group_offsets(admin, filled) == {0: RECORDS, 1: RECORDS}


def test_beginning_end_and_time_offsets(admin, connect, partitions):
    first, second = partitions
    admin.delete_records({first: 2})
    consumer = connect()
    assert consumer.beginning_offsets(partitions) == {first: 2, second: 0}
    assert consumer.end_offsets(partitions) == {first: RECORDS, second: RECORDS}
    assert consumer.offsets_for_times({first: 1031, second: 1091}) == {first: (4, 1040, 0), second: None}
