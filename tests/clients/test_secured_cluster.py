"""A cluster whose nodes authenticate to each other, with each metadata backend. Admin requests go to every node, so
that at least two of three are forwarded. Apache Kafka 4 has no ZooKeeper mode."""
import confluent_kafka
import denials
import messages
import pytest
import raw
import secured
import stores
import zookeeper
from secured import TIMEOUT_S, Login, LoginRefused, password
from secured_clients import librdkafka_settings
from secured_cluster import MECHANISM, SecuredCluster, login

TOPIC_AUTHORIZATION_FAILED, SASL_AUTHENTICATION_FAILED = 29, 58
# Each node leads one partition.
REPLICAS = [[1, 2, 3], [2, 3, 1], [3, 1, 2]]


@pytest.fixture(scope="module", params=["raft", "zookeeper"])
def cluster(request, kind, tmp_path_factory):
    if (kind, request.param) == ("kafka", "zookeeper"):
        pytest.skip("Kafka 4 has no ZooKeeper mode")
    cluster = SecuredCluster(kind, tmp_path_factory.mktemp(request.param), request.param)
    try:
        with cluster.start().nodes[0].connect() as admin:
            for resource_type in (secured.TOPIC, secured.GROUP, secured.TRANSACTIONAL_ID):
                admin.allow("alice", resource_type, "alice.", pattern=secured.PREFIXED)
            admin.allow("limited", secured.TOPIC, "alice.", secured.WRITE, secured.PREFIXED)
            quota = {"Entity": [{"EntityType": "user", "EntityName": "limited"}],
                     "Ops": [{"Key": "producer_byte_rate", "Value": 100}]}
            admin.ok("AlterClientQuotas", Entries=[quota])
            for user in ("alice", "limited", "nobody"):
                admin.create_user(user, MECHANISM)
        cluster.eventually("every node knows the users", lambda: all(can_log_in(cluster, "nobody")))
        yield cluster
    finally:
        cluster.close()


def can_log_in(cluster, user):
    """One answer for each node."""
    def attempt(node):
        try:
            with node.connect(login(user)):
                return True
        except LoginRefused as refusal:
            assert refusal.args[0] == SASL_AUTHENTICATION_FAILED
            return False
    return [attempt(node) for node in cluster.nodes]


def new_topic(cluster, name, replicas=REPLICAS):
    with cluster.nodes[0].connect() as admin:
        admin.create_topic(name, replicas)
    for partition, (leader, *_) in enumerate(replicas):
        with cluster.nodes[leader - 1].connect() as admin:
            cluster.eventually(f"{name}-{partition} has a leader", lambda admin=admin, partition=partition: (
                raw.list_offsets(admin, name, -1, partition=partition)[0] == 0))
    return name


def produce(connection, topic, value, partition=0):
    data = {"Name": topic, "PartitionData": [{"Index": partition, "Records": raw.batch([(None, value)])}]}
    return connection.request("Produce", 9, Acks=-1, TimeoutMs=TIMEOUT_S * 500, TopicData=[data])


def test_records_reach_every_replica(cluster):
    topic = new_topic(cluster, "alice.replicated")
    for partition, leader in enumerate(cluster.nodes):
        with leader.connect(login("alice")) as alice:
            assert messages.error_codes(produce(alice, topic, b"replicated value", partition)) == [0]
        for node in cluster.nodes:
            segment = node.data / f"{topic}-{partition}" / f"{0:020}.log"
            cluster.eventually(f"{segment} has the record", lambda file=segment: b"replicated" in file.read_bytes())


def test_a_forwarded_request_is_authorized_as_the_client(cluster):
    for index, node in enumerate(cluster.nodes):
        names = [f"alice.created-{index}", f"other.created-{index}"]
        with node.connect(login("alice")) as alice:
            topics = [{"Name": name, "NumPartitions": 1, "ReplicationFactor": 1} for name in names]
            results = alice.request("CreateTopics", Topics=topics)["Topics"]
        assert {result["Name"]: result["ErrorCode"] for result in results} == {
            names[0]: 0, names[1]: TOPIC_AUTHORIZATION_FAILED}
    if node.kind == "kqd":
        for line in ['denied principal="User:alice" host=127.0.0.1 api=CreateTopics',
                     'change principal="User:alice" host=127.0.0.1 api=CreateTopics']:
            cluster.eventually(f"the audit log has {line}",
                               lambda line=line: any(line in node.log() for node in cluster.nodes))


def test_every_node_refuses_a_principal_without_rights(cluster):
    with cluster.nodes[0].connect() as admin:
        topic_id = admin.create_topic(denials.TOPIC)
    table = denials.rows(topic_id)
    internal = [row._replace(on_broker=row.on_controller) for row in table
                if row.on_broker == denials.CLOSED and row.on_controller != denials.CLOSED]
    for node in cluster.nodes:
        with node.connect() as admin:
            cluster.eventually("the node knows the topic", lambda admin=admin: admin.ok(
                "Metadata", Topics=[{"Name": denials.TOPIC}], AllowAutoTopicCreation=False))
        differences = denials.differences(node, login("nobody"), table)
        if cluster.zookeeper:
            differences += denials.differences(node, login("nobody", "INTERNAL"), internal)
        else:
            differences += denials.differences(node, Login("CONTROLLER", ca="ca", certificate="client"), internal)
        assert not differences, "\n".join([node.dir.name, *differences])


def test_a_transaction_commits_and_another_aborts(cluster):
    topic = new_topic(cluster, "alice.transactional")
    settings = librdkafka_settings(login("alice")) | {
        "bootstrap.servers": cluster.nodes[0].address(login("alice")), "retry.backoff.ms": 20}
    producer = confluent_kafka.Producer(settings | {"transactional.id": "alice.producer"})
    consumer = confluent_kafka.Consumer(settings | {
        "group.id": "alice.group", "isolation.level": "read_committed", "enable.auto.commit": False,
        "fetch.wait.max.ms": 10})
    try:
        producer.list_topics(topic, TIMEOUT_S)
        producer.init_transactions(TIMEOUT_S)
        for value, end in [(b"aborted", producer.abort_transaction), (b"committed", producer.commit_transaction)]:
            producer.begin_transaction()
            for partition in range(3):
                producer.produce(topic, value, partition=partition)
            assert producer.flush(TIMEOUT_S) == 0
            offsets = [confluent_kafka.TopicPartition(topic, 0, len(value))]
            producer.send_offsets_to_transaction(offsets, consumer.consumer_group_metadata(), TIMEOUT_S)
            end(TIMEOUT_S)
        consumer.assign([confluent_kafka.TopicPartition(topic, partition, 0) for partition in range(3)])
        records = sorted((record.partition(), record.value()) for record in consumer.consume(3, TIMEOUT_S))
        assert records == [(partition, b"committed") for partition in range(3)]
        assert consumer.committed(offsets, TIMEOUT_S)[0].offset == len(b"committed")
    finally:
        consumer.close()


def test_a_quota_throttles_only_its_user(cluster):
    topic = new_topic(cluster, "alice.throttled", REPLICAS[:1])
    with cluster.nodes[0].connect(login("limited")) as limited, cluster.nodes[0].connect(login("alice")) as alice:
        # At 100 bytes per second, this takes several minutes.
        response = produce(limited, topic, bytes(30_000))
        assert messages.error_codes(response) == [0] and response["ThrottleTimeMs"] > 60_000, response
        limited.send(raw.API_VERSIONS, 0, b"")
        response = produce(alice, topic, bytes(30_000))
        assert messages.error_codes(response) == [0] and response["ThrottleTimeMs"] == 0, response
        limited.s.settimeout(0.2)
        with pytest.raises(TimeoutError):
            limited.recv()


def test_a_restart_keeps_acls_users_and_quotas(cluster):
    def state(node):
        with node.connect() as admin:
            resources = admin.ok("DescribeAcls", **denials.ANY_ACL)["Resources"]
            users = admin.ok("DescribeUserScramCredentials", Users=None)["Results"]
            return (sorted((r["ResourceType"], acl["Principal"]) for r in resources for acl in r["Acls"]),
                    sorted(user["User"] for user in users), admin.ok("DescribeClientQuotas")["Entries"])

    with cluster.nodes[1].connect() as admin:
        admin.ok("AlterUserScramCredentials", Deletions=[{"Name": "temporary", "Mechanism": 2}])
    cluster.eventually("the initial user is deleted", lambda: not any(can_log_in(cluster, "temporary")))
    acls, users, quotas = before = state(cluster.nodes[0])
    assert (len(acls), users, len(quotas)) == (4, ["admin", "alice", "limited", "nobody", "node"], 1)
    cluster.restart()
    topic = new_topic(cluster, "alice.restarted", REPLICAS[:1])
    assert [state(node) for node in cluster.nodes] == [before] * 3
    for user, error in [("alice", 0), ("nobody", TOPIC_AUTHORIZATION_FAILED)]:
        with cluster.nodes[0].connect(login(user)) as connection:
            assert messages.error_codes(produce(connection, topic, b"after the restart")) == [error]


def test_only_the_nodes_can_read_the_metadata(cluster):
    if cluster.zookeeper:
        with zookeeper.Session(cluster.zookeeper) as admin, zookeeper.Session(cluster.zookeeper) as stranger:
            admin.become_super_user()
            identities = {path: admin.identities(path) for path in admin.tree("/kq")}
            assert {"/kq/controller", "/kq/brokers/ids/1", "/kq/cluster/id"} <= set(identities)
            assert identities == dict.fromkeys(identities, frozenset({"sasl:kafka", f"x509:{stores.NODE_NAME}"}))
            assert {stranger.read_error(path) for path in identities} == {zookeeper.NO_AUTH}
    elif cluster.nodes[0].kind == "kqd":
        assert {(node.data / "__cluster_metadata-0").stat().st_mode & 0o777 for node in cluster.nodes} == {0o700}
    else:
        pytest.skip("Kafka leaves the mode of its metadata directory to the umask")


def test_no_node_logs_a_secret(cluster):
    secrets = [stores.STORE_PASSWORD, *map(password, ("node", "admin", "temporary", "alice", "kafka"))]
    lines = [line for node in cluster.nodes for line in node.log().splitlines()]
    assert [line[:300] for line in lines if any(secret in line for secret in secrets) or "panicked" in line] == []
