"""The logins that the image makes of Bitnami's variables, and its refusal of Bitnami's default password."""
import re
import signal
import socket
import struct

import pytest
from workload import metadata, produce

NODE = {
    "KAFKA_CFG_NODE_ID": "1", "KAFKA_CFG_PROCESS_ROLES": "controller,broker", "KAFKA_CFG_OFFSETS_TOPIC_NUM_PARTITIONS": "1",
    "KAFKA_CFG_CONTROLLER_QUORUM_VOTERS": "1@node1:9093", "KAFKA_CFG_CONTROLLER_LISTENER_NAMES": "CONTROLLER",
    "KAFKA_CFG_LISTENERS": "CLIENT://:9092,CONTROLLER://:9093,INSIDE://:9094", "KAFKA_CFG_INTER_BROKER_LISTENER_NAME": "INSIDE",
    "KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP": "CLIENT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT,INSIDE:SASL_PLAINTEXT",
}
BROKER = {"KAFKA_CFG_NODE_ID": "2", "KAFKA_CFG_PROCESS_ROLES": "broker", "KAFKA_CFG_LISTENERS": "CLIENT://:9092,INSIDE://:9094"}
CONTROLLER = {"KAFKA_CFG_PROCESS_ROLES": "controller", "KAFKA_CFG_LISTENERS": "CONTROLLER://:9093"}
STANDALONE = {"KAFKA_CFG_LISTENERS": "SASL_PLAINTEXT://:9092"}
ALICE = {"KAFKA_CLIENT_USERS": "alice", "KAFKA_CLIENT_PASSWORDS": "hers"}
NODE_PASSWORDS = {"KAFKA_INTER_BROKER_PASSWORD": "brokers", "KAFKA_CONTROLLER_PASSWORD": "voters"}
OWN_JAAS = 'org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="hers";'
DATA = "/var/lib/kafka/data"


def accepts(container, port, user, password):
    """Whether a PLAIN login succeeds. Unlike a client library, this works with a controller too, and does not retry."""
    def call(api, version, body):
        request = struct.pack(">hhih", api, version, 0, 0) + body
        stream.write(struct.pack(">i", len(request)) + request)
        stream.flush()
        response = stream.read(struct.unpack(">i", stream.read(4))[0])
        return struct.unpack_from(">h", response, 4)[0]

    sasl_handshake, sasl_authenticate, authentication_failed = 17, 36, 58
    token = f"\0{user}\0{password}".encode()
    with socket.create_connection((container.address, port), timeout=10) as connection, connection.makefile("rwb") as stream:
        assert call(sasl_handshake, 1, b"\0\5PLAIN") == 0
        return {0: True, authentication_failed: False}[call(sasl_authenticate, 0, struct.pack(">i", len(token)) + token)]


def login(user, password, mechanism="SCRAM-SHA-512"):
    return {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": mechanism, "sasl.username": user, "sasl.password": password}


def scram_users(container):
    options = [f"-X{key}={value}" for key, value in login("alice", "hers", "PLAIN").items()]
    lines = container.execute("kq", "user", "list", "-b", f"{container.hostname}:9092", "-o", "tsv", *options).splitlines()
    return {line.split("\t")[0] for line in lines}


def refusal(container):
    """The reason, and the variables that the hint asks for."""
    assert container.wait_for("is refused").process.wait() == 2
    reason, names = re.search(r"refused for (.*) \(hint: set your own in (.*?);", container.log()).groups()
    return reason, [name.removeprefix("KAFKA_") for name in names.split(" and ")]


@pytest.mark.parametrize(("env", "names"), [
    (STANDALONE, ["CLIENT_PASSWORDS"]),
    ({**STANDALONE, "KAFKA_CLIENT_USERS": "alice"}, ["CLIENT_PASSWORDS"]),
    ({**STANDALONE, "KAFKA_CLIENT_USERS": "alice,bob", "KAFKA_CLIENT_PASSWORDS": "hers,bitnami"}, ["CLIENT_PASSWORDS"]),
    ({**STANDALONE, "KAFKA_CFG_SASL_ENABLED_MECHANISMS": "SCRAM-SHA-256"}, ["CLIENT_PASSWORDS"]),
    ({**STANDALONE, **ALICE, "KAFKA_CFG_ZOOKEEPER_CONNECT": "localhost:2181"}, ["INTER_BROKER_PASSWORD"]),
    (NODE, ["CLIENT_PASSWORDS", "INTER_BROKER_PASSWORD", "CONTROLLER_PASSWORD"]),
    ({**NODE, **BROKER, **ALICE}, ["INTER_BROKER_PASSWORD", "CONTROLLER_PASSWORD"]),
    ({**NODE, **CONTROLLER}, ["CONTROLLER_PASSWORD"]),
])
def test_a_new_node_refuses_default_passwords(engine, env, names):
    assert refusal(engine.start(env)) == (f"a new node, and {DATA} has no data", names)


def test_a_formatted_directory_is_still_new(engine):
    script = f"echo log.dirs={DATA} >/tmp/p; echo node.id=1 >>/tmp/p; kafka-storage format -t shop -c /tmp/p && start-kafka.sh"
    container = engine.start(STANDALONE, command=["sh", "-c", script], writable=True)
    assert refusal(container) == (f"a new node, and {DATA} has no data", ["CLIENT_PASSWORDS"])


@pytest.mark.parametrize(("env", "files", "stored"), [
    (ALICE, {}, {"alice"}),
    ({"KAFKA_CFG_LISTENER_NAME_SASL__PLAINTEXT_PLAIN_SASL_JAAS_CONFIG": OWN_JAAS}, {}, set()),
    ({}, {"kafka_jaas.conf": f"KafkaServer {{ {OWN_JAAS} }};"}, set()),
], ids=["variables", "setting", "file"])
def test_no_default_login_is_added_beside_the_users_own(engine, env, files, stored):
    broker = engine.start({**STANDALONE, **env}, volumes={"/opt/kafka/config": engine.volume(files=files)}).wait_for()
    assert (accepts(broker, 9092, "user", "bitnami"), scram_users(broker)) == (False, stored)


def test_a_cluster_with_its_own_passwords_never_falls_back_to_the_default(engine):
    env = {**NODE, **ALICE, **NODE_PASSWORDS, "KAFKA_CFG_SASL_MECHANISM_INTER_BROKER_PROTOCOL": "SCRAM-SHA-512",
           "KAFKA_CFG_DEFAULT_REPLICATION_FACTOR": "2", "KAFKA_CFG_MIN_INSYNC_REPLICAS": "2"}
    # As with a bind mount, the data directory does not exist yet.
    volumes = {"/bitnami": engine.volume()}
    first = engine.start(env, volumes=volumes).wait_for()
    engine.start({**env, **BROKER}, hostname="node2").wait_for()
    produce("node2:9092", ["replicated"], login("alice", "hers"))
    assert metadata("node2:9094", login("user", "brokers")).topics["orders"].partitions[0].isrs in ([1, 2], [2, 1])
    assert [accepts(first, 9093, "controller_user", password) for password in ["voters", "bitnami"]] == [True, False]
    first.stop(signal.SIGKILL)
    # Compose passes an empty value for a variable that its .env file lacks.
    assert refusal(engine.start({**env, "KAFKA_CLIENT_PASSWORDS": ""}, volumes=volumes)) == (
        "a node that has run without it, as /bitnami/kafka/data/.no-default-passwords records", ["CLIENT_PASSWORDS"])


def test_a_node_with_data_keeps_only_the_default_logins_that_its_cluster_needs(engine):
    env = {**NODE, **ALICE, "KAFKA_CFG_DEFAULT_REPLICATION_FACTOR": "2", "KAFKA_CFG_MIN_INSYNC_REPLICAS": "2"}
    joining = {**env, "ALLOW_DEFAULT_PASSWORDS": "yes"}
    volumes = {DATA: engine.volume(DATA)}
    engine.start(joining, volumes=volumes).wait_for().stop(signal.SIGKILL)
    # The image of release 0.8.0 wrote no such file.
    (volumes[DATA] / ".no-default-passwords").unlink()
    first = engine.start(env, volumes=volumes).wait_for()
    engine.start({**joining, **BROKER}, hostname="node2").wait_for()
    produce("node2:9092", ["replicated"], login("alice", "hers"))
    assert [accepts(first, port, "user", "bitnami") for port in [9092, 9093, 9094]] == [False, False, True]
    assert [accepts(first, port, "controller_user", "bitnami") for port in [9092, 9093, 9094]] == [False, True, False]
    assert re.findall(r"default password \(hint: set KAFKA_(\w+)", first.log()) == ["INTER_BROKER_PASSWORD", "CONTROLLER_PASSWORD"]


def test_a_node_with_data_keeps_the_default_login_of_clients_that_have_no_other(engine):
    volumes = {DATA: engine.volume(DATA)}
    assert engine.start({**STANDALONE, "ALLOW_DEFAULT_PASSWORDS": "yes"}, volumes=volumes).wait_for().stop() == 0
    (volumes[DATA] / ".no-default-passwords").unlink()
    broker = engine.start(STANDALONE, volumes=volumes).wait_for()
    assert accepts(broker, 9092, "user", "bitnami")
    assert list(metadata("node1:9092", login("user", "bitnami")).brokers) == [1]
