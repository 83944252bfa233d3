"""The ways in which tutorials and Kafka's system tests start the scripts, format nodes and form a quorum."""
import os
import shutil
import socket
import subprocess

import pytest
from calls import eventually
from conftest import KIND
from scripts import MAIN_CLASSES, drop_in, script_path
from server import Server

from broker import BIN, free_port, new_cluster_id

pytestmark = pytest.mark.skipif(KIND != "kqd", reason="tests kq's scripts and kqd's directories")


@pytest.fixture
def node(tmp_path):
    """Makes a node of a quorum whose controllers listen on `ports`. Its ID is the index of its own port."""
    made = []

    def make(node_id, ports, settings=None):
        made.append(Server(BIN, tmp_path / f"node{node_id}", {
            "node.id": node_id,
            "process.roles": "controller",
            "listeners": f"CONTROLLER://127.0.0.1:{ports[node_id]}",
            "controller.quorum.bootstrap.servers": ",".join(f"127.0.0.1:{port}" for port in ports),
            "log.dirs": tmp_path / f"node{node_id}/data",
            "http.listener": "",
            **(settings or {}),
        }))
        return made[-1]
    yield make
    for server in made:
        server.close()


def format_node(server, cluster_id, *flags, code=0):
    done = drop_in("storage", "format", "-t", cluster_id, "-c", server.config, *flags)
    assert done.returncode == code, done.stderr
    return done.stderr


def voters(port):
    done = drop_in("metadata-quorum", "--bootstrap-controller", f"127.0.0.1:{port}", "describe", "--status")
    return done.stdout.partition("CurrentVoters:")[2].partition("\n")[0]


def test_a_script_runs_under_any_shell_and_through_a_link(tmp_path):
    script = script_path("storage")
    link = tmp_path / "another name"
    link.symlink_to(script)
    environment = {"PATH": f"{script.parent}:{os.environ['PATH']}"}
    for command, directory in [
        (["sh", script], tmp_path),
        (["sh", script.name], script.parent),
        (["sh", link.name], tmp_path),
        (["bash", script.name], tmp_path),
        ([link], tmp_path),
    ]:
        done = subprocess.run([*command, "info", "-c", "no such *"], cwd=directory, env=environment,
                              capture_output=True, text=True, check=False)
        assert done.returncode == 1 and done.stderr.startswith("cannot read no such *:"), (command, done.stderr)


def test_run_class_knows_the_current_classes():
    for script, main in MAIN_CLASSES.items():
        assert f"Usage: {script}" in drop_in("run-class", main, "--help").stderr


def test_run_class_runs_the_command_lines_of_old_releases(broker, topic):
    created = drop_in("run-class", "kafka.admin.TopicCommand", "--bootstrap-server", broker.bootstrap, "--create",
                      "--topic", topic)
    assert created.returncode == 0, created.stderr
    where = ["--broker-list", broker.bootstrap, "--topic", topic]
    assert drop_in("run-class", "kafka.tools.ConsoleProducer", *where, input="a\nb\n").returncode == 0
    offsets = drop_in("run-class", "kafka.tools.GetOffsetShell", *where, "--time", -1, "--offsets", 1, "--max-wait-ms", 9)
    assert offsets.stdout == f"{topic}:0:2\n", offsets.stderr


@pytest.mark.parametrize("mechanism", ["PLAIN", "SCRAM-SHA-512", "GSSAPI", "OAUTHBEARER"])
def test_format_needs_no_jaas_file(node, monkeypatch, mechanism):
    server = node(0, [9093], {
        "process.roles": "broker",
        "listeners": "SASL_PLAINTEXT://127.0.0.1:9092",
        "listener.security.protocol.map": "SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
        "sasl.enabled.mechanisms": mechanism,
        "sasl.mechanism.inter.broker.protocol": mechanism,
        "sasl.oauthbearer.jwks.endpoint.url": "https://idp.invalid/keys",
        "sasl.oauthbearer.token.endpoint.url": "https://idp.invalid/token",
        "sasl.oauthbearer.expected.issuer": "idp",
        "sasl.oauthbearer.expected.audience": "kafka",
    })
    cluster_id = new_cluster_id()
    for options in ["", "-Djava.security.auth.login.config=missing.conf"]:
        monkeypatch.setenv("KAFKA_OPTS", options)
        assert format_node(server, cluster_id, "--ignore-formatted") == ""
        assert cluster_id in drop_in("storage", "info", "-c", server.config).stdout

    server.settings["num.partitions"] = "many"
    server.write_config()
    [problem] = format_node(server, cluster_id, code=1).splitlines()
    assert "num.partitions" in problem


def test_the_standalone_node_forms_a_quorum_that_lists_all_controllers(node):
    ports = [free_port() for _ in range(3)]
    nodes = [node(node_id, ports, {"controller.quorum.auto.join.enable": "true"}) for node_id in range(3)]
    cluster_id = new_cluster_id()
    first = nodes[0]
    format_node(first, cluster_id, "--standalone")
    first.start()
    for other in nodes[1:]:
        format_node(other, cluster_id, "--no-initial-controllers")
        other.start()
    eventually(lambda: voters(ports[0]).count("CONTROLLER://"), 3)

    # Start scripts format before every start.
    assert first.stop() == 0
    format_node(first, cluster_id, "--standalone", "--ignore-formatted")
    first.start()
    eventually(lambda: voters(ports[0]).count("CONTROLLER://"), 3)

    assert first.stop() == 0
    shutil.rmtree(first.dir / "data")
    first.start()
    eventually(lambda: voters(ports[0]).count("CONTROLLER://"), 3)


def test_standalone_never_replaces_the_metadata_of_a_cluster(node, tmp_path):
    server = node(0, [9093, 9094], {"log.dirs": f"{tmp_path}/a,{tmp_path}/b"})
    cluster_id = new_cluster_id()
    format_node(server, cluster_id, "--standalone")
    for name in "ab":
        (tmp_path / name / "meta.properties").unlink()
    assert "has a metadata log" in format_node(server, cluster_id, "--standalone", code=1)

    format_node(server, cluster_id)
    shutil.rmtree(tmp_path / "a")
    assert "--standalone has no effect" in format_node(server, cluster_id, "--standalone", "--ignore-formatted")
    assert not list(tmp_path.glob("*/__cluster_metadata-0"))


@pytest.mark.parametrize("settings", [
    {"process.roles": "broker", "listeners": "PLAINTEXT://127.0.0.1:9092"},
    {"controller.quorum.voters": "0@127.0.0.1:9093,1@127.0.0.1:9094"},
])
def test_standalone_is_refused_for_a_broker_and_for_static_voters(node, settings):
    server = node(0, [9093, 9094], settings)
    assert format_node(server, new_cluster_id(), "--standalone", code=1).startswith("--standalone")
    assert not (server.dir / "data").exists()


def test_a_controller_without_advertised_listeners_advertises_the_hostname(node):
    port = free_port()
    address = f"{socket.gethostname()}:{port}"
    server = node(0, [port], {
        "listeners": f"CONTROLLER://:{port}",
        "controller.quorum.bootstrap.servers": address,
    })
    format_node(server, new_cluster_id(), "--standalone")
    server.start()
    eventually(lambda: f"CONTROLLER://{address}" in voters(port), True)
