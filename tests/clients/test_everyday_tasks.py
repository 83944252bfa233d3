"""The recipes of docs/tasks.md, with their commands as the page has them.

They run on a secured cluster of one node, which `kq cluster` deploys into a temporary directory without SSH.
"""
import contextlib
import json
import os
import pathlib
import re
import shlex
import shutil
import socket
import socketserver
import subprocess
import threading
import time
import urllib.request

import confluent_kafka
import pytest
from conftest import KIND
from mirroring import until

from broker import BIN, free_port, java

pytestmark = pytest.mark.skipif(KIND != "kqd", reason="kq cluster deploys only kqd")

PAGE = pathlib.Path(__file__).parents[2] / "docs/tasks.md"
WAIT_SECONDS = 120
HOUR_MS = 3_600_000


def blocks(heading, names):
    """The section's code blocks, with the example's names replaced."""
    section = PAGE.read_text().split(f"# {heading}\n")[1].split("\n## ")[0]
    example = re.compile("|".join(map(re.escape, names)))
    found = re.findall(r"```\w+\n(.*?)```", section, re.DOTALL)
    return [example.sub(lambda match: str(names[match[0]]), block) if names else block for block in found]


class Operator:
    """A shell in the directory of cluster.toml, which is also its home directory."""

    def __init__(self, directory):
        self.dir = directory
        self.port = free_port()
        path = [BIN.resolve(), directory / "node/current/bin", os.environ["PATH"]]
        self.environment = {"HOME": str(directory), "TMPDIR": str(directory), "KQ_HOME": str(directory / "releases"),
                            "PATH": os.pathsep.join(map(str, path))}

    def run(self, script, code=0):
        """Returns the standard output, and also the standard error if the script is to fail."""
        result = subprocess.run(["bash", "-e", "-o", "pipefail", "-c", script], cwd=self.dir, env=self.environment,
                                stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=WAIT_SECONDS, check=False)
        assert result.returncode == code, f"{script}\n{result.stdout}\n{result.stderr}"
        return result.stdout + result.stderr if code else result.stdout

    def run_each(self, block):
        """Returns the output of each line."""
        return [self.run(line) for line in block.splitlines()]

    def edit(self, block):
        """Adds the keys of a TOML block to its table in cluster.toml. `id` and `host` only name the node."""
        table, *lines = block.splitlines()
        added = [line for line in lines if not line.startswith(("id =", "host ="))]
        file = self.dir / "cluster.toml"
        before, after = file.read_text().split(f"\n{table}\n")
        file.write_text("\n".join([before, table, *added, after]))


class Application:
    """The user, topic and group of "Connect an application", under names that no other test uses."""

    def __init__(self, operator, name):
        self.operator = operator
        self.user, self.topic, self.group = f"{name}-user", name, f"{name}-group"
        self.names = {"shop": self.user, "orders": self.topic, "billing": self.group}
        operator.run(self.blocks("Connect an application")[0])

    def blocks(self, heading, names=None):
        return blocks(heading, self.names | (names or {}))

    def settings(self):
        return dict(line.split("=", 1) for line in (self.operator.dir / f"{self.user}.conf").read_text().splitlines())

    def produce(self, *records):
        """Writes to partition 0 with librdkafka. Returns the producer, which is still connected."""
        producer, errors = confluent_kafka.Producer(self.settings()), []
        # Otherwise librdkafka looks up the topic only on its next one-second timer.
        producer.list_topics(self.topic, WAIT_SECONDS)
        for record in records:
            producer.produce(self.topic, partition=0, on_delivery=lambda error, _: errors.append(error), **record)
        producer.flush(WAIT_SECONDS)
        assert errors == [None] * len(records)
        return producer

    def read(self, count):
        """The first values of the topic, read with librdkafka."""
        with contextlib.closing(confluent_kafka.Consumer(self.settings() | {"group.id": self.group})) as consumer:
            consumer.assign([confluent_kafka.TopicPartition(self.topic, partition, 0) for partition in range(3)])
            return [message.value() for message in consumer.consume(count, WAIT_SECONDS)]

    def resume(self):
        """Consumes and commits the values that the group has not processed."""
        return self.operator.run(f"kq consume {self.topic} -g {self.group} --from-beginning -e").splitlines()


def hours_ago(hours):
    return int(time.time() * 1000) - hours * HOUR_MS


def has_row(output, *cells):
    """Whether a line has these cells next to each other."""
    return any(f" {' '.join(map(str, cells))} " in f" {' '.join(line.split())} " for line in output.splitlines())


@pytest.fixture(scope="module")
def operator(tmp_path_factory):
    operator = Operator(tmp_path_factory.mktemp("tasks"))
    operator.run("kq cluster init --hosts local --template 1node --secure --dir $PWD/node")
    # As root, the defaults would create a system user and install a systemd unit.
    operator.run("sed -i -e '/^instead_of_root =/d' -e '/^service =/d' cluster.toml")
    operator.edit(f'[global]\nservice = "process"\nport = {operator.port}\ncontroller_port = {free_port()}')
    operator.edit(f"[security]\ninter_broker_port = {free_port()}")
    operator.edit(f'[server]\n"http.listener" = "127.0.0.1:{free_port()}"\n"group.initial.rebalance.delay.ms" = 0\n'
                  '"offsets.topic.num.partitions" = 1\n"transaction.state.log.num.partitions" = 1')
    operator.run("kq dist")
    try:
        operator.run("kq cluster start")
        operator.run(*blocks("Everyday tasks", {}))
        yield operator
    finally:
        operator.run("kq cluster stop --force")
        # The copies of the programs are large.
        shutil.rmtree(operator.dir / "node/releases")


@pytest.fixture
def app(operator, topic):
    return Application(operator, topic)


class Forward(socketserver.BaseRequestHandler):
    def handle(self):
        with contextlib.suppress(OSError), socket.create_connection(self.server.target) as broker:
            responses = threading.Thread(target=self.copy, args=(broker, self.request), daemon=True)
            responses.start()
            self.copy(self.request, broker)
            responses.join()

    @staticmethod
    def copy(source, target):
        with contextlib.suppress(OSError):
            target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := source.recv(1 << 16):
                target.sendall(data)
        with contextlib.suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)


@pytest.fixture(scope="module")
def public_port(operator):
    """A port that is forwarded to the broker. It stays open for later tests, because the broker goes on advertising it."""
    with socketserver.ThreadingTCPServer(("127.0.0.1", free_port()), Forward) as server:
        server.daemon_threads, server.target = True, ("127.0.0.1", operator.port)
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        yield server.server_address[1]
        server.shutdown()


def test_connect_an_application(operator, app):
    _, trial = app.blocks("Connect an application")
    assert f"SCRAM-SHA-512 as {app.user}" in operator.run(trial)
    login = f"--command-config {app.user}.properties"
    operator.run(f"echo hello | kq produce {app.topic} {login}")
    assert operator.run(f"kq consume {app.topic} -g {app.group} --from-beginning -e {login}") == "hello\n"
    app.produce({"value": "from librdkafka"})
    assert sorted(app.read(2)) == [b"from librdkafka", b"hello"]
    denial = operator.run(f"echo x | kq produce other {login}", code=1)
    assert "TOPIC_AUTHORIZATION_FAILED" in denial


def test_rewind_a_group(operator, app):
    rewind, undo = app.blocks("Rewind a group")
    app.produce({"value": "old", "timestamp": hours_ago(2)}, {"value": "recent"})
    assert app.resume() == ["old", "recent"]
    operator.run(rewind)
    operator.run(undo)
    assert app.resume() == []
    operator.run(rewind)
    assert app.resume() == ["recent"]


def test_find_a_record(operator, app):
    old = [{"key": "o-1", "value": '{"total":999,"type":"refund"}', "timestamp": hours_ago(2)}] * 42
    first, refund, last = '{"total":101}', '{"total":5,"type":"refund"}', '{"total":100}'
    app.produce(*old, {"key": "o-17", "value": first}, {"key": "o-170", "value": refund}, {"key": "o-17", "value": last})
    assert [output.splitlines() for output in operator.run_each(*app.blocks("Find a record"))] == [
        [f"Partition:0\tOffset:42\t{first}", f"Partition:0\tOffset:44\t{last}"], [last], [refund], [first], [first]]


def test_send_records_of_10_mb(operator, app):
    raise_limits, send = app.blocks("Send records of 10 MB")
    assert "max.request.size" in operator.run(send, code=1)
    operator.run(raise_limits)
    operator.run(send)
    large = (operator.dir / "large.bin").read_bytes()
    app.produce({"value": large})
    assert [value == large for value in app.read(2)] == [True, True]


def test_add_a_disk(operator, app):
    disk = operator.dir / "data2/kq"
    edit, apply, move = app.blocks("Add a disk", {
        "/var/lib/kq": operator.dir / "node/data", "/data2/kq": disk, "kq1:9092": f"127.0.0.1:{operator.port}",
        "[3, 2, 1]": "[1]", '"any", "any", ': ""})
    app.produce({"value": "kept"})
    operator.edit(edit)
    assert has_row(operator.run(apply), 1, disk, "online", 0)
    operator.run(move)
    until("the replica has moved", (disk / f"{app.topic}-0").is_dir)
    assert app.read(1) == [b"kept"]
    operator.run("kq topic create on-the-new-disk -p 1 --wait")
    until("the new replica is on the new disk", (disk / "on-the-new-disk-0").is_dir)


def test_change_a_setting(operator, app):
    of_topic, edit, apply, override, remove = app.blocks("Change a setting")
    assert has_row(operator.run(of_topic), "retention.ms", 30 * 24 * HOUR_MS, "DYNAMIC_TOPIC_CONFIG")
    operator.edit(edit)
    operator.run(apply)
    assert has_row(operator.run("kq topic create with-defaults"), "with-defaults", 6)
    for step, limit in (override, 11 << 20), (remove, 1048588):
        operator.run(step)
        until("the topic has the cluster's limit", lambda: operator.run(f"kq config get topic {app.topic} max.message.bytes"),
              lambda output, limit=limit: has_row(output, "max.message.bytes", limit))


def test_add_partitions(operator, app):
    operator.run(*app.blocks("Add partitions"))
    until("the topic has 12 partitions", lambda: operator.run("kq topic list"), lambda output: has_row(output, app.topic, 12))


def test_find_why_a_topic_grows(operator, app):
    # `kq client list` shows the producer only while it is connected.
    producer = app.produce({"value": "x" * 100_000, "timestamp": hours_ago(8 * 24)}, {"value": "keeps the segment"})
    sizes, storage, settings, clients = operator.run_each(*app.blocks("Find why a topic grows"))
    assert re.search(rf"^{app.topic} .* 100\d\d\d$", sizes, re.MULTILINE), sizes
    assert "a segment expires only with its newest record" in storage
    assert has_row(settings, "retention.bytes", -1)
    assert has_row(clients, f"User:{app.user}") and "BYTES-IN-S" in clients
    del producer


def test_find_why_a_group_lags(operator, app):
    diagnose, alert = app.blocks("Find why a group lags")
    app.produce({"value": "processed"})
    app.resume()
    operator.run(alert)
    app.produce({"value": "waiting", "timestamp": hours_ago(1)})
    operator.run(f"kq acl add {app.user} --producer --topic {app.topic} --transactional-id left-open")
    producer = confluent_kafka.Producer(app.settings() | {"transactional.id": "left-open"})
    producer.list_topics(app.topic, WAIT_SECONDS)
    producer.init_transactions(WAIT_SECONDS)
    producer.begin_transaction()
    producer.produce(app.topic, "uncommitted", partition=1)
    assert producer.flush(WAIT_SECONDS) == 0

    lag, description, clients, transactions = operator.run_each(diagnose)
    assert re.search(rf"{app.topic} +0 +1 +2 +1 +3\d\d\d$", lag, re.MULTILINE), lag
    assert "a member left" in description
    assert has_row(clients, f"User:{app.user}") and "THROTTLED" in clients
    assert has_row(transactions, "left-open")
    operator.run(alert, code=10)
    producer.abort_transaction(WAIT_SECONDS)


def test_run_kafka_connect(operator, tmp_path):
    rest, sink, log = f"127.0.0.1:{free_port()}", tmp_path / "out.txt", tmp_path / "connect.log"
    # The connectors are on the class path, and the cluster has one broker.
    for_the_test = ["plugin.discovery=service_load", *(f"{topic}.storage.replication.factor=1" for topic in ("config", "offset", "status"))]
    worker_command = shlex.join(java("512m", "org.apache.kafka.connect.cli.ConnectDistributed"))
    grant, configure, start, create = blocks("Run Kafka Connect", {
        "127.0.0.1:8083": rest, "/tmp/": f"{tmp_path}/", "plugin.path=/opt/connect-plugins": "\n".join(for_the_test),
        "connect-distributed.sh": f"exec {worker_command}"})
    operator.run(grant)
    operator.run(configure)
    assert (operator.dir / "worker.properties").stat().st_mode & 0o777 == 0o600

    def is_healthy():
        with contextlib.suppress(OSError), urllib.request.build_opener(urllib.request.ProxyHandler({})).open(
                f"http://{rest}/health", timeout=WAIT_SECONDS) as response:
            return json.load(response)["status"] == "healthy"
        return False

    with log.open("wb") as output:
        worker = subprocess.Popen(["bash", "-c", start], cwd=operator.dir, stdin=subprocess.DEVNULL, stdout=output, stderr=output)
    try:
        until("the worker has started", lambda: worker.poll() is not None or is_healthy())
        assert worker.poll() is None
        operator.run(create)
        until("the line has arrived", lambda: sink.exists() and sink.read_text() == "hello\n")
        assert 'denied principal="User:connect"' not in (operator.dir / "node/logs/server.log").read_text()
    finally:
        worker.kill()
        worker.wait()
        print(log.read_text(errors="replace")[-5000:])


def test_serve_clients_behind_nat(operator, app, public_port):
    public = f"localhost:{public_port}"
    edit, apply, check = app.blocks("Serve clients behind NAT", {"kq1.example.com:19092": public})
    assert "not valid for the hostname localhost" in operator.run(check, code=3)
    operator.edit(edit)
    operator.run(apply)
    assert has_row(operator.run(check), "advertises", public, "Pass")
    assert has_row(operator.run("kq profile list"), public)
    operator.run(f"sed -i 's/^bootstrap.servers=.*/bootstrap.servers={public}/' {app.user}.conf")
    app.produce({"value": "through the public port"})
    assert app.read(1) == [b"through the public port"]
