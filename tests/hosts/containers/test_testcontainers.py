"""The steps with which Testcontainers' Kafka modules start a broker: a command that waits for a script, which they copy
in once they know the published port."""
import socket

import pytest
from workload import assert_works, metadata

from engine import eventually

SCRIPT = "/tmp/start.sh"
CONFLUENT = "/etc/confluent/docker"
COMMON = {
    "KAFKA_LISTENERS": "PLAINTEXT://0.0.0.0:9093,BROKER://0.0.0.0:9092", "KAFKA_INTER_BROKER_LISTENER_NAME": "BROKER",
    "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "BROKER:PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
    "KAFKA_BROKER_ID": "1", "KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR": "1", "KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS": "1",
    "KAFKA_LOG_FLUSH_INTERVAL_MESSAGES": "9223372036854775807", "KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS": "0",
}
KRAFT = {
    **COMMON, "KAFKA_LISTENERS": COMMON["KAFKA_LISTENERS"] + ",CONTROLLER://0.0.0.0:9094", "KAFKA_NODE_ID": "1",
    "KAFKA_PROCESS_ROLES": "broker,controller", "KAFKA_CONTROLLER_LISTENER_NAMES": "CONTROLLER",
    "KAFKA_CONTROLLER_QUORUM_VOTERS": "1@localhost:9094", "CLUSTER_ID": "4L6g3nShT-eMCtK--X86sw",
}
ADVERTISE = "export KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:32768,BROKER://$(hostname -i):9092"
EMPTY_ENSURE = f"echo '' > {CONFLUENT}/ensure"
STEPS = [f". {CONFLUENT}/bash-config", f"{CONFLUENT}/configure", f"{CONFLUENT}/launch"]
ZOOKEEPER = ["echo clientPort=2181 > zookeeper.properties", "zookeeper-server-start zookeeper.properties &",
             "export KAFKA_ZOOKEEPER_CONNECT=localhost:2181"]
RUNNING = "Transitioning from RECOVERY to RUNNING"


def append_format(arguments):
    command = f"kafka-storage format --ignore-formatted {arguments} -c /etc/kafka/kafka.properties"
    return [f"sed -i /KAFKA_ZOOKEEPER_CONNECT/d {CONFLUENT}/configure", f"echo '{command}' >> {CONFLUENT}/configure"]


def start(engine, env, shell, lines):
    command = ["sh", "-c", f"while [ ! -f {SCRIPT} ]; do sleep 0.1; done; {shell} {SCRIPT}"]
    container = engine.start(env, command=command, ports={32768: 9093}, writable=True)
    script = container.volumes["/tmp"] / "new"
    script.write_text("\n".join([ADVERTISE, *lines]))
    script.rename(script.with_name("start.sh"))
    return container


@pytest.mark.parametrize(("env", "shell", "lines", "logged"), [
    pytest.param(KRAFT, "bash", ["/etc/kafka/docker/run"], [RUNNING], id="java"),
    pytest.param(KRAFT, "bash", [f"{CONFLUENT}/run"], [RUNNING], id="java-confluent"),
    pytest.param({**COMMON, "KAFKA_ZOOKEEPER_CONNECT": "localhost:2181"}, "bash",
                 ["echo clientPort=2181 > /tmp/zookeeper.properties", "zookeeper-server-start /tmp/zookeeper.properties &",
                  f"{CONFLUENT}/run"], ["[KafkaServer id=1] started"], id="java-zookeeper"),
    pytest.param({**KRAFT, "CLUSTER_ID": "kraftCluster", "KAFKA_REST_BOOTSTRAP_SERVERS": "PLAINTEXT://0.0.0.0:9093"}, "bash",
                 [*append_format('-t "$(kafka-storage random-uuid)"'), EMPTY_ENSURE, *STEPS], ["Formatting", RUNNING], id="go"),
    pytest.param(COMMON, "sh", [*ZOOKEEPER, *STEPS], ["[KafkaServer id=1] started"], id="python"),
    pytest.param({**KRAFT, "CLUSTER_ID": "MkU3OEVBNTcwNTJENDM2Qk"}, "sh", [*append_format("-t MkU3OEVBNTcwNTJENDM2Qk"), *STEPS],
                 ["Formatting", "Kafka Server started"], id="python-kraft"),
])
def test_a_module_gets_its_log_line_and_a_working_broker(engine, env, shell, lines, logged):
    container = start(engine, env, shell, lines)
    for text in logged:
        container.wait_for(text)
    # The line promises that the port is open.
    socket.create_connection((container.address, 9093)).close()
    assert_works("localhost:32768")
    assert [container.log().count(text) for text in logged] == [1] * len(logged)


def test_node_waits_for_the_port_of_zookeeper_too(engine):
    container = start(engine, COMMON, "bash", [EMPTY_ENSURE, *ZOOKEEPER, f"{CONFLUENT}/run"])

    def is_open(port):
        with socket.socket() as probe:
            return probe.connect_ex((container.address, port)) == 0
    eventually("both ports are open", lambda: is_open(2181) and is_open(9093))
    assert_works("localhost:32768")


def test_node_adds_a_scram_user_with_the_format_command(engine):
    env = {**KRAFT, "KAFKA_SASL_ENABLED_MECHANISMS": "SCRAM-SHA-512",
           "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "BROKER:PLAINTEXT,PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
           "KAFKA_LISTENER_NAME_PLAINTEXT_SCRAM-SHA-512_SASL_JAAS_CONFIG":
               "org.apache.kafka.common.security.scram.ScramLoginModule required;"}
    arguments = f'-t {KRAFT["CLUSTER_ID"]} --add-scram "SCRAM-SHA-512=[name=app,password=secret]"'
    start(engine, env, "bash", [*append_format(arguments), f"{CONFLUENT}/run"]).wait_for()
    login = {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "SCRAM-SHA-512", "sasl.username": "app",
             "sasl.password": "secret"}
    assert metadata("localhost:32768", login).cluster_id == KRAFT["CLUSTER_ID"]
