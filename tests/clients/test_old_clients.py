"""Real clients that send the request versions which Kafka 4 removed (KIP-896). Their programs are in old/."""
import contextlib
import json
import os
import pathlib
import socket
import subprocess
import urllib.request

import pytest
import raw
from conftest import KIND, SOAK
from messages import call, error_codes
from mirroring import (
    SMALL,
    TIMEOUT_S,
    OlderKafka,
    committed,
    plain_zookeeper,
    producer,
    read,
    send,
    until,
    values,
)
from server import Process

from broker import HERE, JVM_FLAGS, KAFKA_LIB, Broker, free_port

CACHE = pathlib.Path(KAFKA_LIB).parents[1]
PROGRAMS = HERE / "old"
CODECS = ["none", "gzip", "snappy", "lz4"]
OVERRIDE = "retention.ms=3600000"
ANY, TOPIC, READ, ALLOW, PREFIXED = 1, 2, 3, 3, 4

pytestmark = pytest.mark.skipif(KIND == "kafka" and not SOAK, reason="only the soak installs Kafka 3.9")
soak_only = pytest.mark.skipif(not SOAK, reason="runs in the soak")
KAFKA_1_1 = pytest.param("1.1.1", marks=soak_only)


@pytest.fixture(scope="module")
def broker(tmp_path_factory):
    """It has an authorizer. The reference is Kafka 3.9, the last release that serves these clients."""
    directory = tmp_path_factory.mktemp("broker")
    with contextlib.ExitStack() as stack:
        if KIND == "kafka":
            server = OlderKafka("3.9.1", directory, stack.enter_context(plain_zookeeper(directory / "zookeeper")))
            authorizer = "kafka.security.authorizer.AclAuthorizer"
        else:
            server = Broker(KIND, directory, SMALL)
            authorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
        server.settings |= {"authorizer.class.name": authorizer, "super.users": "User:ANONYMOUS",
                            "auto.create.topics.enable": "false"}
        stack.callback(server.close)
        server.start()
        # Old clients give up early on a coordinator that is still starting.
        committed(server, "unused", "unused")
        yield server


@pytest.fixture
def topic(broker, topic):
    """An empty topic with one partition and one override."""
    with raw.Conn(broker) as conn:
        assert raw.create(conn, topic, 1, dict([OVERRIDE.split("=")]))[0] == 0
        until("the topic has a leader", lambda: raw.list_offsets(conn, topic, -1)[0] == 0)
    return topic


def output_lines(*command, **options):
    done = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_S, check=False, **options)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout.splitlines()


def sarama(broker, version, topic, *args):
    return output_lines(CACHE / "sarama/sarama", broker.bootstrap, version, topic, *args)


def old_java(installation):
    return ["java", "-Xmx256m", *JVM_FLAGS, f"-Dlog4j.configuration=file:{PROGRAMS}/log4j.properties",
            "-cp", f"{CACHE}/{installation}/lib/*"]


def old_tool(release, *args, **options):
    return output_lines(*old_java(f"kafka-{release}"), *args, **options)


def partition_counts(broker):
    with raw.Conn(broker) as conn:
        return {entry["name"]: len(entry["partitions"]) for entry in raw.metadata(conn, None)[1]}


def stored(broker, topic):
    """The key and value of each record, as a current client reads them."""
    rows = read(broker, topic, partitions=1)
    assert [row[1] for row in rows] == list(range(len(rows)))
    return [row[3:5] for row in rows]


def without_defaults(lines):
    """Kafka 3.9 never sets `is_default` in DescribeConfigs 0, so its clients take every setting for an override."""
    return [line for line in lines if KIND == "kqd" or "=" not in line or line == OVERRIDE]


def three_records_of_each(codecs):
    return [(codec.encode(), value) for codec in codecs for value in (b"a", b"b", b"c")]


@pytest.mark.parametrize("version", ["0.11.0.0", "2.1.0"])
def test_a_sarama_group_resumes_at_its_commit(broker, topic, version):
    """sarama commits with OffsetCommit 1, and by default does not tell the application if that fails."""
    send(producer(broker), topic, values("a", "b", "c", "d"))
    assert sarama(broker, version, topic, "group", "b") == ["a", "b"]
    assert committed(broker, topic, topic) == (2, None, "sarama")
    assert sarama(broker, version, topic, "group", "d") == ["c", "d"]


@pytest.mark.parametrize(("version", "codecs"), [("0.8.2.0", CODECS[:3]), ("0.10.2.0", CODECS)])
def test_sarama_produces(broker, topic, version, codecs):
    """Produce 0 with format 0, for which sarama has no LZ4, and Produce 2 with format 1."""
    sarama(broker, version, topic, "produce", *codecs)
    assert stored(broker, topic) == three_records_of_each(codecs)


@pytest.mark.parametrize("version", ["0.10.2.0", "0.11.0.0", "1.0.0"])
def test_sarama_administers_a_topic(broker, version):
    """CreateTopics 0 to 2 and DeleteTopics 0 and 1. DescribeConfigs 0 came with 0.11, and DescribeLogDirs 0 with 1.0."""
    topic = f"sarama-{version}"
    expected = {"0.10.2.0": [], "0.11.0.0": [OVERRIDE], "1.0.0": [OVERRIDE, str(broker.data)]}
    assert without_defaults(sarama(broker, version, topic, "admin")) == expected[version]
    until("the topic is deleted", lambda: topic not in partition_counts(broker))


def test_kafka_node_produces_and_finds_the_end_offset(broker, topic):
    """Produce 2 and ListOffsets 0."""
    environment = os.environ | {"NODE_PATH": str(CACHE / "kafka-node/node_modules")}
    assert output_lines("node", PROGRAMS / "kafka_node.cjs", broker.bootstrap, topic, env=environment) == ["6"]
    assert stored(broker, topic) == three_records_of_each(["none", "gzip"])


@pytest.mark.parametrize("release", ["0.11.0.3", KAFKA_1_1])
def test_the_java_admin_client(broker, topic, release):
    """Version 0 of the ACL requests knows only literal names, so it must not delete a prefixed ACL of the same name."""
    name = f"{topic}-acl"
    prefixed = {"ResourceType": TOPIC, "ResourceName": name, "ResourcePatternType": PREFIXED, "Principal": "User:alice",
                "Host": "*", "Operation": READ, "PermissionType": ALLOW}
    with raw.Conn(broker) as conn:
        def pattern_types():
            response = call(conn, "DescribeAcls", ResourceTypeFilter=TOPIC, ResourceNameFilter=name, PatternTypeFilter=ANY,
                            PrincipalFilter=None, HostFilter=None, Operation=ANY, PermissionType=ANY)
            return [resource["PatternType"] for resource in response["Resources"]]

        assert error_codes(call(conn, "CreateAcls", Creations=[prefixed])) == [0]
        lines = old_tool(release, PROGRAMS / "OldAdmin.java", broker.bootstrap, topic)
        assert without_defaults(lines) == [OVERRIDE, f"deleted {name}"]
        until("only the prefixed ACL is left", pattern_types, lambda types: types == [PREFIXED])

    until("the topic is deleted", lambda: topic not in partition_counts(broker))
    assert partition_counts(broker)[f"{topic}-new"] == 2


@pytest.mark.parametrize("release", ["0.11.0.3", KAFKA_1_1])
def test_get_offset_shell(broker, topic, release):
    """ListOffsets 0, which can return several offsets."""
    send(producer(broker), topic, values("a", "b", "c"))
    assert old_tool(release, "kafka.tools.GetOffsetShell", "--broker-list", broker.bootstrap, "--topic", topic,
                    "--time", "-1", "--offsets", "5") == [f"{topic}:0:3,0"]


@soak_only
def test_the_log_dirs_tool(broker, topic):
    """DescribeLogDirs 0."""
    lines = old_tool("1.1.1", "kafka.admin.LogDirsCommand", "--bootstrap-server", broker.bootstrap, "--describe",
                     "--topic-list", topic)
    (directory,) = json.loads(lines[-1])["brokers"][0]["logDirs"]
    assert directory["logDir"] == str(broker.data)
    assert [entry["partition"] for entry in directory["partitions"]] == [f"{topic}-0"]


@soak_only
@pytest.mark.parametrize("release", ["0.11.0.3", "1.1.1"])
def test_the_console_and_group_tools(broker, topic, release):
    """The second record comes from the Scala producer, which sends Produce 2."""
    write = ["kafka.tools.ConsoleProducer", "--broker-list", broker.bootstrap, "--topic", topic, "--sync"]
    old_tool(release, *write, input="java\n")
    old_tool(release, *write, "--old-producer", input="scala\n")
    assert old_tool(release, "kafka.tools.ConsoleConsumer", "--bootstrap-server", broker.bootstrap, "--topic", topic,
                    "--consumer-property", f"group.id={topic}", "--from-beginning", "--max-messages", "2") == ["java", "scala"]

    lines = old_tool(release, "kafka.admin.ConsumerGroupCommand", "--bootstrap-server", broker.bootstrap, "--describe",
                     "--group", topic)
    assert [topic, "0", "2", "2", "0"] in [line.split()[:5] for line in lines]


class Flume(Process):
    """An agent that sends the lines of the files in `spool` to a topic."""

    def __init__(self, directory, broker, topic, codec):
        super().__init__(directory, "flume")
        self.spool = self.dir / "spool"
        self.spool.mkdir()
        (self.dir / "agent.properties").write_text(f"""
            agent.sources=files
            agent.channels=memory
            agent.sinks=kafka
            agent.sources.files.type=spooldir
            agent.sources.files.spoolDir={self.spool}
            agent.sources.files.channels=memory
            agent.channels.memory.type=memory
            agent.sinks.kafka.type=org.apache.flume.sink.kafka.KafkaSink
            agent.sinks.kafka.channel=memory
            agent.sinks.kafka.kafka.bootstrap.servers={broker.bootstrap}
            agent.sinks.kafka.kafka.topic={topic}
            agent.sinks.kafka.kafka.producer.compression.type={codec}
        """)

    def command(self):
        return [*old_java("flume"), "org.apache.flume.node.Application", "--name", "agent", "--conf-file", "agent.properties"]


@soak_only
@pytest.mark.parametrize("codec", CODECS)
def test_the_kafka_sink_of_flume(broker, topic, tmp_path, codec):
    """Produce 1 with format 0, whose LZ4 frames have a wrong header checksum (KIP-57)."""
    lines = [b"line %d" % number for number in range(300)]
    with contextlib.closing(Flume(tmp_path, broker, topic, codec)) as flume, raw.Conn(broker) as conn:
        (flume.spool / "access.log").write_bytes(b"\n".join(lines))
        flume.launch()
        until(f"all lines have arrived (see {flume.output})", lambda: raw.list_offsets(conn, topic, -1)[2] >= len(lines))
    assert stored(broker, topic) == [(None, line) for line in lines]


def zookeeper_serves(address):
    """A server that is still starting may never close the connection."""
    try:
        with socket.create_connection(tuple(address.split(":")), timeout=2) as connection:
            connection.sendall(b"srvr")
            return b"Mode:" in connection.makefile("rb").read()
    except OSError:
        return False


class Burrow(Process):
    """It needs ZooKeeper for its own lock, and exits if its first connection there fails."""

    def __init__(self, directory, broker, zookeeper_address):
        super().__init__(directory, "burrow")
        self.address = f"127.0.0.1:{free_port()}"
        cluster = {"class-name": "kafka", "client-profile": "main", "servers": [broker.bootstrap], "offset-refresh": 1}
        (self.dir / "burrow.json").write_text(json.dumps({
            "zookeeper": {"servers": [zookeeper_address]},
            "client-profile": {"main": {"kafka-version": "2.1.0"}},
            "cluster": {"main": cluster},
            "httpserver": {"main": {"address": self.address}},
        }))

    def command(self):
        return ["Burrow", "-config-dir", self.dir]

    def get(self, path):
        """The JSON document, which is empty until Burrow knows the resource."""
        try:
            with urllib.request.urlopen(f"http://{self.address}/v3/kafka/main{path}", timeout=TIMEOUT_S) as response:
                return json.load(response)
        except OSError:
            return {}

    def answers(self):
        return bool(self.get(""))


@soak_only
def test_burrow_finds_the_end_offset(broker, topic, tmp_path):
    """ListOffsets 0. This Burrow sees no groups, because it cannot decode the commit records of Kafka 4.1 and kqd."""
    send(producer(broker), topic, values("a", "b", "c"))
    with plain_zookeeper(tmp_path / "zookeeper") as address, contextlib.closing(Burrow(tmp_path, broker, address)) as burrow:
        until("ZooKeeper serves", lambda: zookeeper_serves(address))
        burrow.start()
        until("Burrow has the end offset", lambda: burrow.get(f"/topic/{topic}").get("offsets") == [3])
