"""The image with the variables and volumes of compose files for other images."""
import re

import pytest
from image import REPOSITORY
from workload import assert_works, certificates, consume, metadata, produce

from engine import eventually, http

BITNAMI = {
    "KAFKA_CFG_NODE_ID": "0", "KAFKA_CFG_PROCESS_ROLES": "controller,broker",
    "KAFKA_CFG_CONTROLLER_QUORUM_VOTERS": "0@node1:9093", "KAFKA_CFG_CONTROLLER_LISTENER_NAMES": "CONTROLLER",
    "KAFKA_CFG_LISTENERS": "PLAINTEXT://:9092,CONTROLLER://:9093", "KAFKA_CFG_ADVERTISED_LISTENERS": "PLAINTEXT://:9092",
    "KAFKA_KRAFT_CLUSTER_ID": "local-cluster", "ALLOW_PLAINTEXT_LISTENER": "yes", "KAFKA_ENABLE_KRAFT": "yes",
}


def test_without_variables_it_serves_on_9092_and_stops_cleanly(engine):
    broker = engine.start(ports={9092: 9092}).wait_for()
    assert_works("localhost:9092")
    assert broker.execute(*engine.image.healthcheck) == "ready\n"
    for script in ["/opt/kafka/bin/kafka-topics.sh", "/opt/bitnami/kafka/bin/kafka-topics.sh", "kafka-topics"]:
        assert "orders" in broker.execute(script, "--bootstrap-server", "localhost:9092", "--list")
    run_class = ["sh", "/usr/bin/kafka-run-class", "kafka.tools.GetOffsetShell"]
    assert "orders:0:" in broker.execute(*run_class, "--broker-list", "localhost:9092")
    assert broker.stop() == 0
    assert "pid 1\n" in broker.log() and "stopped cleanly" in broker.log() and " WARN " not in broker.log()
    data = broker.volumes["/var/lib/kafka/data"]
    assert (data / "orders-0").is_dir() and not list(data.rglob("server.log"))


def test_the_image_has_every_script(engine):
    source = (engine.image.root / "opt/kafka/bin").iterdir()
    names = re.findall(r'"(kafka-[a-z-]+\.sh)",', (REPOSITORY / "cli/src/fleet/release/scripts.rs").read_text())
    assert sorted(path.name for path in source if path.suffix == ".sh") == sorted(set(names))


def test_confluent_with_zookeeper_and_only_advertised_listeners(engine, zookeeper):
    broker = engine.start({
        "KAFKA_BROKER_ID": "1", "KAFKA_ZOOKEEPER_CONNECT": f"{zookeeper}/confluent",
        "KAFKA_ADVERTISED_LISTENERS": "INSIDE://node1:19092,OUTSIDE://127.0.0.1:29092",
        "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "INSIDE:PLAINTEXT,OUTSIDE:PLAINTEXT",
        "KAFKA_INTER_BROKER_LISTENER_NAME": "INSIDE", "KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR": "1",
        "KAFKA_JMX_PORT": "9999", "KAFKA_PORT": "tcp://10.0.0.1:9092",
    }, ports={29092: 29092}).wait_for()
    assert_works("127.0.0.1:29092")
    assert metadata("node1:19092").brokers[1].host == "node1"
    assert (broker.volumes["/var/lib/kafka/data"] / "orders-0").is_dir()


def test_wurstmeister_creates_topics_and_keeps_its_data_and_id(engine, zookeeper):
    env = {"HOSTNAME_COMMAND": "echo dockerhost", "KAFKA_ZOOKEEPER_CONNECT": f"{zookeeper}/wurstmeister",
           "KAFKA_CREATE_TOPICS": "orders:1:1,prices:3:1:compact,copied:1:2"}
    options = {"volumes": {"/kafka": engine.volume("/kafka")}, "ports": {9092: 9092}}
    first = engine.start(env, **options).wait_for("cannot create copied")
    assert_works("dockerhost:9092")
    cluster = metadata("dockerhost:9092")
    assert len(cluster.topics["prices"].partitions) == 3 and "copied" not in cluster.topics
    assert "cleanup.policy=compact" in first.execute("kafka-topics.sh", "--bootstrap-server=node1:9092", "--describe")
    assert first.stop() == 0
    # The recreated container has another hostname and address. A second broker gets an ID of its own.
    engine.start(env, hostname="node2", **options).wait_for()
    assert metadata("dockerhost:9092").brokers.keys() == cluster.brokers.keys()
    assert (options["volumes"]["/kafka"] / "kafka-logs-node1/orders-0").is_dir()
    engine.start({**env, "KAFKA_LISTENERS": "PLAINTEXT://:9092", "HOSTNAME_COMMAND": "hostname",
                  "KAFKA_ADVERTISED_LISTENERS": "PLAINTEXT://_{HOSTNAME_COMMAND}:9092"}, hostname="node3").wait_for()
    eventually("the topic with two replicas exists", lambda: "copied" in metadata("node3:9092").topics)


def test_too_few_brokers_for_the_internal_topics_show_in_readiness_and_health(engine, zookeeper):
    def start(node):
        env = {"KAFKA_BROKER_ID": node, "KAFKA_ZOOKEEPER_CONNECT": f"{zookeeper}/few", "KAFKA_HTTP_LISTENER": ":9000",
               "KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR": "2", "KAFKA_ADVERTISED_LISTENERS": f"PLAINTEXT://node{node}:29092"}
        return engine.start(env, hostname=f"node{node}").wait_for()
    broker, reason = start("1"), "offsets.topic.replication.factor is 2, but the number of brokers is 1"
    assert reason in broker.execute(*engine.image.healthcheck, code=1)
    assert reason in broker.execute("kq", "cluster", "health", "-b", "node1:29092", code=10)
    status, body = http("http://node1:9000/healthz")
    assert status == 200 and reason in body
    start("2")
    eventually("the first broker is ready", lambda: http("http://node1:9000/readyz") == (200, "ready\n"))


def test_bitnami_keeps_its_data_on_the_volume(engine):
    volumes = {"/bitnami": engine.volume("/bitnami")}
    first = engine.start(BITNAMI, volumes=volumes).wait_for()
    produce("node1:9092", ["kept"])
    assert first.stop() == 0 and " WARN " not in first.log()
    engine.start(BITNAMI, volumes=volumes).wait_for()
    assert metadata("node1:9092").cluster_id == "local-cluster"
    assert consume("node1:9092", 1) == ["kept"]
    assert (volumes["/bitnami"] / "kafka/data/orders-0").is_dir()


def test_bitnami_with_users_and_certificates(engine, tmp_path):
    files, secret = certificates(tmp_path, "node1"), "p\\a&s'$s"
    names = {"kafka.keystore.key": "tls.key", "kafka.keystore.pem": "tls.crt", "kafka.truststore.pem": "ca.crt"}
    volumes = {"/opt/kafka/config/certs": engine.volume(files={name: files[key] for name, key in names.items()}),
               "/run/secrets": engine.volume(files={"passwords": f"first,{secret}\r\n"})}
    broker = engine.start({
        **BITNAMI, "KAFKA_CFG_LISTENERS": "CLIENT://:9092,CONTROLLER://:9093,INSIDE://:9094",
        "KAFKA_CFG_ADVERTISED_LISTENERS": "", "KAFKA_CFG_INTER_BROKER_LISTENER_NAME": "INSIDE",
        "KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP": "CLIENT:SASL_SSL,CONTROLLER:SASL_PLAINTEXT,INSIDE:PLAINTEXT",
        "KAFKA_CLIENT_USERS": "alice,bob", "KAFKA_CLIENT_PASSWORDS_FILE": "/run/secrets/passwords", "KAFKA_TLS_TYPE": "PEM",
        "KAFKA_CONTROLLER_PASSWORD": "voters",
    }, volumes=volumes).wait_for()
    for mechanism in ["PLAIN", "SCRAM-SHA-512"]:
        login = {"security.protocol": "SASL_SSL", "ssl.ca.pem": files["ca.crt"], "sasl.mechanism": mechanism,
                 "sasl.username": "bob", "sasl.password": secret}
        produce("node1:9092", [mechanism], login)
    refusal = broker.execute("kq", "topic", "list", "-b", "node1:9092", "-Xsecurity.protocol=SASL_SSL",
                             "-Xssl.ca.location=/opt/kafka/config/certs/kafka.truststore.pem", "-Xsasl.mechanism=PLAIN",
                             "-Xsasl.username=user", "-Xsasl.password=bitnami", code=6)
    assert "password" in refusal and secret not in broker.log()


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_a_mounted_file_comes_before_the_defaults(engine, encoding):
    text = "listeners = PLAINTEXT://:7000\r\n#log.dirs=/no\r\nlog.dirs=/var/lib/kafka/data/own\r\nnode.id=4"
    volumes = {"/mnt/shared/config": engine.volume(files={"server.properties": text.encode(encoding)})}
    broker = engine.start({"CLUSTER_ID": "MkU3OEVBNTcwNTJENDM2Qk", "KAFKA_NODE_ID": "5"}, volumes=volumes).wait_for()
    cluster = metadata("node1:7000")
    assert (cluster.cluster_id, list(cluster.brokers)) == ("MkU3OEVBNTcwNTJENDM2Qk", [5])
    assert (broker.volumes["/var/lib/kafka/data"] / "own/meta.properties").exists()


@pytest.mark.parametrize(("files", "requests", "cleaner"), [
    ({"memory.max": "268435456\n"}, 32 << 20, 16 << 20),
    ({"memory/memory.limit_in_bytes": "2147483648\n"}, 256 << 20, 128 << 20),
    ({"memory.max": "max\n", "memory/memory.limit_in_bytes": "9223372036854771712\n"}, 1 << 30, 128 << 20),
])
def test_buffers_follow_the_memory_limit(engine, files, requests, cleaner):
    broker = engine.start(volumes={"/sys/fs/cgroup": engine.volume(files=files)}).wait_for()
    assert f"queued.max.request.bytes={requests} log.cleaner.dedupe.buffer.size={cleaner}\n" in broker.log()


@pytest.mark.parametrize(("env", "message"), [
    ({"KAFKA_CREATE_TOPICS": "orders:three"}, "KAFKA_CREATE_TOPICS: orders:three does not have the form"),
    ({"KAFKA_CFG_NUM_PARTITIONS": "x"}, "KAFKA_CFG_NUM_PARTITIONS: Invalid value x"),
    ({"HOSTNAME_COMMAND": "docker info"}, "HOSTNAME_COMMAND failed"),
    ({"KAFKA_CFG_LISTENERS": "SASL_PLAINTEXT://:9092", "KAFKA_CLIENT_USERS": "a,b"}, "KAFKA_CLIENT_USERS has 2 entries"),
    ({"KAFKA_CFG_ZOOKEEPER_CONNECT": "localhost:2181", "KAFKA_ZOOKEEPER_PROTOCOL": "SASL", "KAFKA_ZOOKEEPER_USER": "kq"},
     "hint: set KAFKA_ZOOKEEPER_PASSWORD"),
])
def test_a_bad_variable_is_named(engine, env, message):
    assert engine.start(env).wait_for(message).process.wait() == 2
