"""A broker under test as a real process: kqd, or Apache Kafka as the reference. Both read the same server.properties."""
import base64
import os
import pathlib
import random
import socket
import uuid

import raw
from server import Server

KAFKA_LIB = os.environ["KAFKA_JARS"]
BIN = pathlib.Path(os.environ.get("KQ_BIN", pathlib.Path(__file__).parents[2] / "target/ci"))
HERE = pathlib.Path(__file__).parent
# These processes are short-lived, so start-up dominates: no optimizing compiler, no bytecode verification, and no full
# collections while classes load.
JVM_FLAGS = ["-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData", "-XX:MetaspaceSize=128m",
             "-XX:+UnlockDiagnosticVMOptions", "-XX:-BytecodeVerificationRemote"]
# Log4j's built-in logger writes to stderr, and starts much faster than log4j-core.
LOG_FLAGS = ["-Dlog4j.provider=org.apache.logging.log4j.simple.internal.SimpleProvider",
             "-Dlog4j2.simplelogLevel=WARN", "-Dlog4j2.simplelogShowdatetime=true"]


def java(heap, main, *args, classes=None):
    """The command for a Java process that is at work soon and leaves the processors to others; `heap` as in -Xmx."""
    path = [str(classes)] if classes else []
    jars = "/connect/*" if main.startswith("org.apache.kafka.connect.") else "/*"
    # A broker needs log4j-core for its broker-logger configs, and tests compare what the tools in Jvm write to stderr.
    logging = [f"-Dlog4j2.configurationFile={HERE}/log4j2.properties"] if main in ("kafka.Kafka", "Jvm") else LOG_FLAGS
    return ["java", f"-Xmx{heap}", *JVM_FLAGS, *logging, "-cp", os.pathsep.join([*path, KAFKA_LIB + jars]),
            main, *map(str, args)]


_given = set()
# Not seeded, so that two runs on one machine try different ports.
_port_random = random.Random()
# `kq playground` also listens on the ports that follow the one it is given.
PORTS_BETWEEN_WORKERS = 16


def _worker_ports():
    """Each pytest-xdist worker has its own range, because a port looks free while its server starts or restarts."""
    ports = range(12000, 32768)
    size = len(ports) // int(os.environ.get("PYTEST_XDIST_WORKER_COUNT", "1"))
    worker = int(os.environ.get("PYTEST_XDIST_WORKER", "gw0").removeprefix("gw"))
    first = worker * size
    return ports[first:first + size - PORTS_BETWEEN_WORKERS]


def free_port():
    """One that no outgoing connection takes before a broker has started: those get theirs from 32768 on."""
    while True:
        port = _port_random.choice(_worker_ports())
        if port in _given:
            continue
        _given.add(port)
        with socket.socket() as s:
            try:
                s.bind(("127.0.0.1", port))
            except OSError:
                continue
            return port


def new_cluster_id():
    return base64.urlsafe_b64encode(b"\1" + uuid.uuid4().bytes[1:]).decode().rstrip("=")


def cores(node_id):
    """The KQD_CORES of a node: that of the environment, or else 8 for every other node and 2 for the rest.
    KQ_THREADED_NODES says whether the odd or the even IDs get 8. A single broker has the ID 1."""
    parity = "odd" if node_id % 2 else "even"
    return os.environ.get("KQD_CORES") or ("8" if parity == os.environ.get("KQ_THREADED_NODES", "even") else "2")


class Broker(Server):
    """`kind` is kqd or kafka; `settings` are extra lines of server.properties; `host` is listened on and advertised."""

    heap = "1g"
    kqd_options = ()
    startup_errors = (*Server.startup_errors, raw.Closed)

    def __init__(self, kind, directory, settings=None, host="127.0.0.1", port=None, cluster_id=None):
        self.kind, self.data = kind, pathlib.Path(directory) / "data"
        self.host, self.port = host, port or free_port()
        self.cluster_id = cluster_id or new_cluster_id()
        controller = free_port()
        lines = {
            "process.roles": "broker,controller",
            "node.id": "1",
            "controller.quorum.voters": f"1@127.0.0.1:{controller}",
            "listeners": f"PLAINTEXT://{host}:{self.port},CONTROLLER://127.0.0.1:{controller}",
            "advertised.listeners": f"PLAINTEXT://{host}:{self.port}",
            "controller.listener.names": "CONTROLLER",
            "inter.broker.listener.name": "PLAINTEXT",
            "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
            "log.dirs": str(self.data),
            "offsets.topic.replication.factor": "1",
            "transaction.state.log.replication.factor": "1",
            "transaction.state.log.min.isr": "1",
            "share.coordinator.state.topic.replication.factor": "1",
            "share.coordinator.state.topic.min.isr": "1",
            "group.initial.rebalance.delay.ms": "0",
            # A dead member of the consumer protocol is missed as soon as one of the classic protocol.
            "group.consumer.session.timeout.ms": "6000",
            "group.consumer.min.session.timeout.ms": "6000",
            "group.consumer.heartbeat.interval.ms": "300",
            "group.consumer.min.heartbeat.interval.ms": "300",
            # Who joins has its part at once, however fast one joins after the other (KIP-1263).
            "group.consumer.assignment.interval.ms": "0",
        }
        if kind == "kqd":
            lines["http.listener"] = f"127.0.0.1:{free_port()}"
        lines.update(settings or {})
        super().__init__(BIN, directory, lines)
        self.environment["KQD_CORES"] = cores(int(lines["node.id"]))

    @property
    def bootstrap(self):
        return f"{self.host}:{self.port}"

    def command(self):
        return self.kafka_command() if self.kind == "kafka" else super().command()

    def kafka_command(self):
        """Also formats the storage before the first start."""
        if not self.data.exists():
            from scripts import shared_jvm  # It imports this module.
            shared_jvm().run("kafka.tools.StorageTool", "format", "-t", self.cluster_id, "-c", self.config).ok()
        return java(self.heap, "kafka.Kafka", self.config)

    def answers(self):
        """Whether it lists itself as a broker: Kafka accepts connections before it is unfenced."""
        with raw.Conn(self, 2) as c:
            return len(raw.metadata(c, [])[0]) == 1
