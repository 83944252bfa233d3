"""kafka-topics.sh, kafka-configs.sh and kafka-get-offsets.sh against Apache Kafka's tools on the same kqd."""
import re
import shlex
import subprocess

import pytest
import raw
from conftest import KIND
from scripts import drop_in, kafka_tool, script_path
from zookeeper import launch

from broker import Broker, free_port

pytestmark = pytest.mark.skipif(KIND != "kqd", reason="compares kq's scripts with Kafka's tools on kqd")


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    """A broker with a few topics, one of them internal. Tests that add topics delete them again."""
    broker = Broker("kqd", tmp_path_factory.mktemp("scripts-admin"), {"offsets.topic.num.partitions": "2"})
    try:
        with raw.Conn(broker.start()) as conn:
            configs = {"retention.ms": "-1", "cleanup.policy": "compact,delete", "segment.bytes": "2000000",
                       "max.message.bytes": "5000", "min.insync.replicas": "1", "flush.ms": "9000"}
            assert raw.create(conn, "orders", 12, configs)[0] == 0
            assert raw.create(conn, "orders.eu", 2, {"min.insync.replicas": "2"})[0] == 0
            assert raw.create(conn, "first")[0] == 0
            assert raw.create(conn, "second")[0] == 0
            for index, timestamp in enumerate([1000, 3000, 2000]):
                assert raw.produce(conn, "orders", raw.batch([(b"%d" % index, b"v", timestamp)]))["error"] == 0
        # Committing an offset creates the group and __consumer_offsets.
        reset = ["--group", "readers", "--topic", "first", "--reset-offsets", "--to-earliest", "--execute"]
        assert kafka_tool("consumer-groups", "--bootstrap-server", broker.bootstrap, *reset).returncode == 0
        yield broker
    finally:
        broker.close()


def compare(server, script, line, code=0):
    """Runs a command line with both implementations and returns its stdout. A command that changes something has @ in
    the entity's name, which is different for each implementation."""
    outputs = []
    for run, owner in ((kafka_tool, "theirs"), (drop_in, "ours")):
        args = shlex.split(line.replace("@", owner))
        if "--bootstrap-controller" not in args:
            args = ["--bootstrap-server", server.bootstrap, *args]
        done = run(script, *args)
        assert done.returncode == code, f"{owner}: {line}\n{done.stdout}\n{done.stderr[:2000]}"
        assert code == 0 or done.stderr, f"{owner}: {line}"
        stdout = done.stdout
        if "@" in line:
            stdout = re.sub(r"TopicId: \S+", "TopicId:", re.sub(rf"\b{owner}", "@", stdout))
        outputs.append(stdout)
    assert outputs[1] == outputs[0], line
    return outputs[0]


def test_topics_are_listed_and_described(server):
    assert compare(server, "topics", "--list") == "__consumer_offsets\nfirst\norders\norders.eu\nsecond\n"
    topic_id = re.search(r"TopicId: (\S+)", compare(server, "topics", "--describe --topic orders"))[1]
    for line in [
        "--list --exclude-internal",
        "--list --topic 'first, ord.*'",
        "--list --topic missing",
        "-list stray",
        "--describe",
        "--describe --exclude-internal --partition-size-limit-per-response 5",
        f"--describe --topic-id {topic_id}",
        f"--describe --topic-id {topic_id} --topic first --if-exists",
        "--describe --topic-id AAAAAAAAAAAAAAAAAAAAAA --topic first",
        "--describe --topic missing --if-exists",
        "--describe --topics-with-overrides",
        "--describe --under-replicated-partitions",
        "--describe --unavailable-partitions",
        "--describe --under-min-isr-partitions",
        "--describe --at-min-isr-partitions --topic 'orders.*'",
    ]:
        compare(server, "topics", line)


def test_topics_are_created_altered_and_deleted(server):
    create = "--create --topic @ --partitions 2 --replication-factor 1 --config cleanup.policy=compact,delete"
    assert compare(server, "topics", create) == "Created topic @.\n"
    assert "already exists" in compare(server, "topics", create, code=1)
    compare(server, "topics", create + " --if-not-exists")
    assert "WARNING" in compare(server, "topics", "--create --topic @.pinned --replica-assignment 1,1")
    compare(server, "topics", "--alter --topic '@.*' --partitions 3")
    compare(server, "topics", "--alter --topic @ --partitions 5 --replica-assignment 1,1,1,1,1")
    assert "PartitionCount: 5" in compare(server, "topics", "--describe --topic @")
    assert "PartitionCount: 3" in compare(server, "topics", "--describe --topic @.pinned")
    compare(server, "topics", "--delete --topic '@.*'")
    assert compare(server, "topics", "--list --topic '@.*'") == "\n"
    compare(server, "topics", "--delete --topic @ --if-exists")
    compare(server, "topics", "--alter --topic @ --partitions 9 --if-exists")


def test_topic_errors_go_to_the_same_stream(server):
    for line in [
        "--create --topic a/b",
        "--create --topic ''",
        "--create --topic orders_eu",
        "--create --topic a_b --partitions -1",
        "--create --topic new --partitions many",
        "--create --topic new --replication-factor 2",
        "--create --topic new --replication-factor 40000",
        "--create --topic a_b --config retention.mss=1",
        "--create --topic new --config retention.ms=soon",
        "--create --topic new --config retention.ms=",
        "--create --topic new --replica-assignment 1:1",
        "--create --topic new --replica-assignment 1,1:2",
        "--create --topic new --replica-assignment 1,x",
        "--create --topic new --replica-assignment 7",
        "--alter --topic orders --partitions 12",
        "--alter --topic first --partitions 3 --replica-assignment 1",
        "--alter --topic missing --partitions 2",
        "--delete --topic missing",
        "--describe --topic missing",
        "--describe --topic '*'",
        "--describe --topic-id AAAAAAAAAAAAAAAAAAAAAQ",
        "--describe --topic-id zzzz",
        "--describe --topic-id 'z!zz'",
    ]:
        assert "Error while executing topic command : " in compare(server, "topics", line, code=1)
    for line in [
        "",
        "--lst",
        "--list --describe",
        "--delete",
        "--alter --topic first",
        "--list --if-exists",
        "--describe --if-exists",
        "--describe --topics-with-overrides --unavailable-partitions",
        "--create --topic new --partitions 1 --replica-assignment 1",
    ]:
        assert compare(server, "topics", line, code=1) == ""


def test_configs_are_described(server):
    assert "retention.ms=-1 sensitive=false" in compare(server, "configs", "--describe --topic orders")
    for line in [
        "--entity-type topics",
        "--entity-type topics --entity-name orders --all",
        "--entity-type brokers",
        "--entity-type brokers --entity-default",
        "--entity-type groups",
        "--broker 1 --all",
        "--broker-logger 1",
        "--group readers",
        "--group missing --all",
    ]:
        assert compare(server, "configs", "--describe " + line)
    for line in ["--topic missing", "--broker 9", "--broker-logger 9", "--group missing", "--client-metrics missing"]:
        assert "doesn't exist" in compare(server, "configs", "--describe " + line)


def test_configs_are_altered(server, tmp_path):
    file = tmp_path / "topic.properties"
    file.write_text("# A comment.\nflush.messages = 7\ncleanup.policy=delete,compact\n")
    compare(server, "topics", "--create --topic @")
    for entity, change, expected in [
        ("--topic @", "--add-config 'retention.ms = 5000,cleanup.policy=[compact,delete]'", "=compact,delete "),
        ("--topic @", f"--add-config-file {file} --delete-config retention.ms,flush.ms", "flush.messages=7"),
        ("--group @", "--add-config consumer.session.timeout.ms=50000", "timeout.ms=50000"),
        ("--client-metrics @", "--add-config interval.ms=1000", "interval.ms=1000"),
        ("--group @", "--delete-config consumer.session.timeout.ms", "group"),
    ]:
        assert compare(server, "configs", f"--alter {entity} {change}").startswith("Completed updating config for ")
        assert expected in compare(server, "configs", f"--describe {entity}")
    compare(server, "topics", "--delete --topic @")


def test_broker_configs_are_altered(server):
    controller = "--bootstrap-controller " + re.search(r"CONTROLLER://(\S+)", server.config.read_text())[1]
    # There is only one broker, so each implementation sets a config of its own.
    for entity in ["--broker 1", "--entity-type brokers --entity-default", f"{controller} --broker-defaults"]:
        compare(server, "configs", f"--alter {entity} --add-config plugin.@=secret")
        assert "plugin.ours=null sensitive=true" in compare(server, "configs", f"--describe {entity}")
        compare(server, "configs", f"--alter {entity} --delete-config plugin.@")
        assert "plugin" not in compare(server, "configs", f"--describe {entity}")
    compare(server, "configs", "--alter --broker-logger 1 --add-config root=INFO")
    assert "root=INFO" in compare(server, "configs", f"{controller} --describe --broker-logger 1")


def test_config_errors(server, tmp_path):
    for line in [
        "--topic orders",
        "--describe",
        "--describe --entity-type topic",
        "--describe --entity-type topics --entity-default",
        "--describe --entity-type topics --topic orders",
        "--describe --entity-type broker-loggers",
        "--describe --topic orders --broker 1",
        "--describe --topic a/b",
        "--describe --topic missing --all",
        "--describe --broker one",
        "--alter --topic orders",
        "--alter --entity-type topics --add-config flush.ms=1",
        "--alter --topic missing --add-config flush.ms=1",
        "--alter --topic orders --add-config no.such=1",
        "--alter --topic orders --add-config 'no such=1'",
        "--alter --topic orders --add-config cleanup.policy=compact,delete",
        f"--alter --topic orders --add-config-file {tmp_path}/missing",
        "--alter --broker 1 --add-config node.id=2",
        "--alter --broker-logger 1 --add-config missing=INFO",
    ]:
        compare(server, "configs", line, code=1)


def test_get_offsets(server):
    assert "orders:0:3\norders:1:0\norders:10:0\n" in compare(server, "get-offsets", "")
    for time, offset in [("earliest", 0), ("-1", 3), ("max-timestamp", 1), ("earliest-local", 0), ("1500", 1)]:
        assert compare(server, "get-offsets", f"--topic orders --partitions 0 --time {time}") == f"orders:0:{offset}\n"
    for time in ["9000", "latest-tiered", "earliest-pending-upload", "-7"]:
        assert compare(server, "get-offsets", f"--topic orders --time {time}") == ""
    for line in [
        "--exclude-internal-topics",
        "--topic 'orders.*' --partitions 1,11,99",
        "--topic-partitions 'orders:2-4,orders:10-,orders.eu:-1,f.*'",
        "--topic-partitions :1",
    ]:
        assert compare(server, "get-offsets", line)
    for line in [
        "--topic missing",
        "--topic orders --partitions x",
        "--time soon",
        "--topic-partitions orders:x",
        "--topic-partitions orders --topic orders",
    ]:
        assert compare(server, "get-offsets", line, code=1) == ""


def test_an_unreachable_broker_is_reported_after_the_timeout(tmp_path):
    file = tmp_path / "client.properties"
    file.write_text("default.api.timeout.ms=300\n")
    address = f"127.0.0.1:{free_port()}"
    done = drop_in("topics", "--broker-list", address, "--command-config", file, "--list")
    assert done.returncode == 1
    assert done.stdout.startswith("Error while executing topic command : ") and address in done.stdout


def test_a_script_waits_for_a_broker_that_is_starting(tmp_path):
    broker = Broker("kqd", tmp_path)
    command = [script_path("topics"), "--bootstrap-server", broker.bootstrap, "--list"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as script:
        try:
            assert "retrying" in script.stderr.readline()
            broker.start()
            assert (script.stdout.read(), script.wait()) == ("\n", 0)
        finally:
            script.kill()
            broker.close()


@pytest.fixture
def zookeeper(tmp_path):
    """The address of a ZooKeeper server that is starting. kqd and the scripts wait for it."""
    port = free_port()
    settings = {"clientPort": port, "clientPortAddress": "127.0.0.1", "maxSessionTimeout": 18000, "forceSync": "no"}
    with launch(tmp_path / "zookeeper", settings) as process:
        yield f"127.0.0.1:{port}"
        process.kill()


def test_the_forms_of_older_releases(zookeeper, tmp_path):
    broker = Broker("kqd", tmp_path / "broker")
    broker.settings = {"broker.id": 0, "listeners": f"PLAINTEXT://{broker.bootstrap}", "log.dirs": broker.data,
                       "http.listener": f"127.0.0.1:{free_port()}", "zookeeper.connect": f"{zookeeper}/kafka",
                       "zookeeper.connection.timeout.ms": 120000}
    # The first server is down.
    connect = f"127.0.0.1:{free_port()},{zookeeper}/kafka"

    def run(script, line):
        done = drop_in(script, "--zookeeper", connect, *line.split())
        assert done.returncode == 0, done.stderr
        return done.stdout

    try:
        broker.start()
        assert run("topics", "--create --topic first --config flush.ms=5") == "Created topic first.\n"
        alter = "--alter --topic first --config retention.ms=1000 --delete-config flush.ms"
        assert run("topics", alter) == "Updated config for topic first.\n"
        configs = run("configs", "--describe --entity-type topics --entity-name first")
        assert "retention.ms=1000" in configs and "flush.ms" not in configs
        assert run("get-offsets", "--topic first") == "first:0:0\n"
        for wrong in [zookeeper, zookeeper + "/other"]:
            done = drop_in("topics", "--zookeeper", wrong, "--list")
            assert done.returncode == 1 and "chroot" in done.stderr
        broker.stop()
        done = drop_in("topics", "--zookeeper", connect, "--list")
        assert done.returncode == 1 and "no broker is registered" in done.stderr
    finally:
        broker.close()
