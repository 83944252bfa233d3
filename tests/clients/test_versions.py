"""The APIs, versions and feature levels of Kafka 4.4, and the versions that Kafka 4 removed."""
import random
import time

import pytest
import raw
from calls import eventually
from conftest import KIND
from messages import call, error_codes
from scripts import drop_in, kafka_tool

from broker import Broker

INIT_PRODUCER_ID = 22
ILLEGAL_GENERATION, UNSUPPORTED_VERSION, INVALID_REQUEST, GROUP_ID_NOT_FOUND = 22, 35, 42, 69
UNKNOWN_TOPIC_ID, STALE_MEMBER_EPOCH, REBOOTSTRAP_REQUIRED, CONTROLLER_ID_NOT_REGISTERED = 100, 113, 129, 136

removed = pytest.mark.skipif(KIND != "kqd", reason="Kafka 4 removed this version")


@pytest.fixture
def conn(broker):
    with raw.Conn(broker) as connection:
        yield connection


def join(conn, group, topic):
    return call(conn, "ConsumerGroupHeartbeat", GroupId=group, MemberId="m", RebalanceTimeoutMs=60000,
                SubscribedTopicNames=[topic], TopicPartitions=[])


def wait_for_coordinator(conn, group):
    eventually(lambda: error_codes(call(conn, "FindCoordinator", CoordinatorKeys=[group])), [0])
    eventually(lambda: error_codes(call(conn, "OffsetFetch", Groups=[{"GroupId": group}])), [0])


def test_a_client_of_another_cluster_or_node_must_rebootstrap(conn):
    cluster = call(conn, "DescribeCluster")["ClusterId"]
    for cluster_id, node_id, expected in [
        (None, -1, 0), (cluster, 1, 0), (cluster, 2, REBOOTSTRAP_REQUIRED), ("other", 1, REBOOTSTRAP_REQUIRED),
        (None, 1, INVALID_REQUEST), (cluster, -1, INVALID_REQUEST),
    ]:
        response = call(conn, "ApiVersions", 5, ClientSoftwareName="a", ClientSoftwareVersion="1", ClusterId=cluster_id,
                        NodeId=node_id)
        assert (response["ErrorCode"], bool(response["ApiKeys"])) == (expected, expected == 0), (cluster_id, node_id)


def test_transactional_offsets_by_topic_id(conn, topic):
    topic_id = raw.create(conn, topic)[1]
    wait_for_coordinator(conn, topic)
    producer = {}

    def init():
        call(conn, "FindCoordinator", KeyType=1, CoordinatorKeys=[topic])
        producer.update(call(conn, "InitProducerId", TransactionalId=topic, TransactionTimeoutMs=60000))
        return producer["ErrorCode"]
    eventually(init, 0)
    txn = {"TransactionalId": topic, "ProducerId": producer["ProducerId"], "ProducerEpoch": producer["ProducerEpoch"]}

    def commit(version, epoch, ids=(topic_id,)):
        topics = [{"Name": topic, "TopicId": one, "Partitions": [{"CommittedOffset": 7}]} for one in ids]
        response = call(conn, "TxnOffsetCommit", version, **txn, GroupId=topic, MemberId="m",
                        GenerationIdOrMemberEpoch=epoch, Topics=topics)
        codes = {entry.get("TopicId", topic_id): error_codes(entry)[0] for entry in response["Topics"]}
        return [codes[one] for one in ids]

    assert commit(5, 1) + commit(6, 1) == [ILLEGAL_GENERATION, GROUP_ID_NOT_FOUND]
    epoch = join(conn, topic, topic)["MemberEpoch"]
    assert commit(5, epoch + 1) + commit(6, epoch + 1) == [ILLEGAL_GENERATION, STALE_MEMBER_EPOCH]
    assert commit(6, epoch, (random.randbytes(16), topic_id)) == [UNKNOWN_TOPIC_ID, 0]
    assert call(conn, "EndTxn", **txn, Committed=True)["ErrorCode"] == 0

    def committed():
        response = call(conn, "OffsetFetch", 7, GroupId=topic, Topics=[{"Name": topic, "PartitionIndexes": [0]}])
        return response["Topics"][0]["Partitions"][0]["CommittedOffset"]
    eventually(committed, 7)


def test_deleting_groups_in_v3(conn, topic):
    wait_for_coordinator(conn, topic)
    results = call(conn, "DeleteGroups", 3, GroupsNames=[topic])["Results"]
    assert results == [{"GroupId": topic, "ErrorCode": GROUP_ID_NOT_FOUND, "ErrorMessage": None}]


def test_the_active_controller_is_not_unregistered(conn):
    codes = [call(conn, "UnregisterController", ControllerId=node)["ErrorCode"] for node in (1, 9)]
    assert codes == [INVALID_REQUEST, 0 if KIND == "kqd" else CONTROLLER_ID_NOT_REGISTERED]


def test_an_unstable_version_is_listed_once_it_is_enabled(conn, own_broker):
    def newest(connection):
        return {api["ApiKey"]: api["MaxVersion"] for api in call(connection, "ApiVersions", 0)["ApiKeys"]}

    with raw.Conn(own_broker({"unstable.api.versions.enable": "true"})) as unstable:
        assert newest(unstable).items() - newest(conn).items() == {(INIT_PRODUCER_ID, 6)}


def test_formatted_levels_apply_once(tmp_path, jvm):
    broker = Broker(KIND, tmp_path / "formatted")
    storage = drop_in if KIND == "kqd" else kafka_tool
    done = storage("storage", "format", "-t", broker.cluster_id, "-c", broker.config, "--release-version", "4.1",
                   "--feature", "group.version=0")
    assert "with metadata.version 4.1-IV1." in done.stdout, done

    def levels():
        with raw.Conn(broker) as conn:
            finalized = raw.finalized_features(conn)
        return [finalized.get(f"{name}.version", 0) for name in ("metadata", "group", "share", "streams", "transaction")]

    try:
        broker.start()
        assert levels() == [27, 0, 0, 0, 2]
        with raw.Conn(broker) as conn:
            assert join(conn, "g", "t")["ErrorCode"] == UNSUPPORTED_VERSION
        jvm.run("org.apache.kafka.tools.FeatureCommand", "--bootstrap-server", broker.bootstrap, "upgrade",
                "--release-version", "4.4").ok()
        broker.stop()
        broker.start()
        eventually(levels, [33, 1, 2, 1, 2])
    finally:
        broker.close()


@removed
def test_list_offsets_0_lists_the_offset_and_the_log_start(conn, topic):
    def offsets(*queries):
        partitions = [{"Timestamp": timestamp, "MaxNumOffsets": count} for timestamp, count in queries]
        response = call(conn, "ListOffsets", 0, ReplicaId=-1, Topics=[{"Name": topic, "Partitions": partitions}])
        return [one["ErrorCode"] or one["OldStyleOffsets"] for one in response["Topics"][0]["Partitions"]]

    raw.create(conn, topic)
    eventually(lambda: offsets((-1, 5)), [[0]])
    now = int(time.time() * 1000)
    for at in range(3):
        raw.produce(conn, topic, raw.batch([(None, b"x")], ts=now + at))
    assert offsets((-1, 1), (-2, 1), (-1, 5), (-2, 5), (-1, 0), (-1, -1)) == [[3], [0], [3, 0], [0], [], []]
    assert [offsets((now + at, 5))[0] for at in (-9, 1, 9)] == [[0], [1, 0], [3, 0]]

    # Without timestamps, a rewind must not skip to the end.
    topic += "-untimed"
    raw.create(conn, topic)
    eventually(lambda: offsets((-1, 5)), [[0]])
    raw.produce(conn, topic, raw.batch([(None, b"x")], ts=-1))
    assert offsets((-1, 1), (-2, 1)) == [[1], [0]]
    assert offsets((now, 1)) == [[0]]


@removed
def test_offset_commit_1_is_stored(conn, topic):
    raw.create(conn, topic)
    wait_for_coordinator(conn, topic)
    partitions = [{"CommittedOffset": 7, "CommitTimestamp": 1, "CommittedMetadata": "m"}]
    response = call(conn, "OffsetCommit", 1, GroupId=topic, Topics=[{"Name": topic, "Partitions": partitions}])
    assert error_codes(response) == [0]
    response = call(conn, "OffsetFetch", 1, GroupId=topic, Topics=[{"Name": topic, "PartitionIndexes": [0]}])
    stored = response["Topics"][0]["Partitions"][0]
    assert (stored["CommittedOffset"], stored["Metadata"]) == (7, "m")


@removed
def test_describe_configs_0_marks_only_overrides(own_broker):
    with raw.Conn(own_broker({"message.max.bytes": "500000"})) as conn:
        raw.create(conn, "t", configs={"retention.ms": "5000"})
        response = call(conn, "DescribeConfigs", 0, Resources=[{"ResourceType": 2, "ResourceName": "t"}])
    assert [config["Name"] for config in response["Results"][0]["Configs"] if not config["IsDefault"]] == ["retention.ms"]


@pytest.mark.parametrize("api", ["OffsetCommit", "OffsetFetch"])
def test_offsets_in_zookeeper_are_refused(conn, api):
    with pytest.raises(raw.Closed):
        call(conn, api, 0, GroupId="g")
