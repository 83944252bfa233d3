"""kqd and ZooKeeper processes on loopback. Each start of a node names its binaries, so versions can be mixed."""

import os
import random
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Self, TypeVar

sys.path.append(str(Path(__file__).parents[2] / "clients"))
from server import Process, Server

CURRENT = Path(os.environ.get("KQ_BIN", Path(__file__).parents[3] / "target/ci")).resolve()
LAYOUTS = ("single", "raft", "zookeeper")
# Three brokers, and a dedicated controller with this ID. Only scenarios use this layout.
DEDICATED, CONTROLLER_ID = "dedicated", 4
TIMEOUT_S = 60
ZOOKEEPER_SCRIPT = Path(__file__).resolve().parents[2] / "support/zookeeper.sh"
# A fixture's metadata holds the addresses of its voters and brokers, and kqd connects to them at startup. Fixtures
# therefore always run on the same ports, of a loopback address that no other test uses. Do not change these.
FIXTURE_HOST = "127.75.81.1"
FIXTURE_LOCK_PORT = 11900
FIXTURE_PORTS = range(11901, 11910)

T = TypeVar("T")


def eventually(goal: str, attempt: Callable[[], T]) -> T:
    """Repeats `attempt` until it returns a true value. Failed assertions and socket errors count as false."""
    deadline = time.monotonic() + TIMEOUT_S
    while True:
        cause = None
        try:
            if result := attempt():
                return result
        except (AssertionError, OSError) as error:
            cause = error
        if time.monotonic() > deadline:
            raise AssertionError(f"not within {TIMEOUT_S} s: {goal}") from cause
        time.sleep(0.05)


def is_free(host: str, port: int) -> bool:
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind((host, port))
        except OSError:
            return False
        return True


def free_ports(count: int) -> list[int]:
    """Ports of 127.0.0.1 below the ephemeral range, so that no outgoing connection takes one during a restart."""
    return [port for port in random.sample(range(12000, 32768), 20 * count) if is_free("127.0.0.1", port)][:count]


class ZooKeeper(Process):
    start_timeout_s = stop_timeout_s = TIMEOUT_S

    def __init__(self, directory: Path) -> None:
        super().__init__(directory, "zookeeper")
        (self.port,) = free_ports(1)

    def command(self) -> list[str]:
        return [str(ZOOKEEPER_SCRIPT), ".", f"clientPort={self.port}", "clientPortAddress=127.0.0.1"]

    def answers(self) -> bool:
        with socket.create_connection(("127.0.0.1", self.port), 0.3) as connection:
            connection.sendall(b"srvr")
            return b"Mode:" in connection.makefile("rb").read()


class Node(Server):
    start_timeout_s = stop_timeout_s = TIMEOUT_S

    def __init__(self, directory: Path, node_id: int, host: str, port: int, settings: dict[str, str]) -> None:
        super().__init__(CURRENT, directory, settings, f"node-{node_id}")
        self.id, self.host, self.port = node_id, host, port
        self.sasl_port: int | None = None


class Cluster:
    """One of LAYOUTS or DEDICATED, with all persistent state below `directory`/data.

    `ports` has six entries, and three more for SASL listeners if `settings` enables a mechanism.
    """

    def __init__(self, layout: str, directory: Path, host: str, ports: list[int], settings: dict[str, str]) -> None:
        ids = [1] if layout == "single" else [1, 2, 3]
        self.data = directory / "data"
        self.zookeeper = ZooKeeper(directory) if layout == "zookeeper" else None
        # The IDs of the nodes that `start` leaves down.
        self.held_back: set[int] = set()
        self.controller: Node | None = None
        quorum = {"controller.listener.names": "CONTROLLER", "controller.quorum.voters": f"{CONTROLLER_ID}@{host}:{ports[3]}"}
        if layout == DEDICATED:
            own = {
                "node.id": str(CONTROLLER_ID),
                "process.roles": "controller",
                "log.dirs": "data/controller",
                "listeners": f"CONTROLLER://{host}:{ports[3]}",
                "http.listener": "",
                "min.insync.replicas": "2",
            }
            self.controller = Node(directory, CONTROLLER_ID, host, ports[3], own | quorum | settings)
        self.nodes: dict[int, Node] = {}
        for node_id in ids:
            client, internal = ports[node_id - 1], ports[node_id + 2]
            own = {
                "node.id": str(node_id),
                "log.dirs": f"data/node-{node_id}a,data/node-{node_id}b",
                "listeners": f"PLAINTEXT://{host}:{client}",
                "http.listener": "",
                "auto.create.topics.enable": "false",
                "min.insync.replicas": str(min(2, len(ids))),
                "offsets.topic.replication.factor": str(len(ids)),
                "offsets.topic.num.partitions": "3",
                "group.initial.rebalance.delay.ms": "0",
            }
            if layout == "raft":
                own["listeners"] += f",CONTROLLER://{host}:{internal}"
                own["controller.listener.names"] = "CONTROLLER"
                own["controller.quorum.voters"] = ",".join(f"{n}@{host}:{ports[n + 2]}" for n in ids)
            if self.controller:
                own |= quorum | {"process.roles": "broker"}
            if self.zookeeper:
                own["listeners"] += f",INTERNAL://{host}:{internal}"
                own["listener.security.protocol.map"] = "PLAINTEXT:PLAINTEXT,INTERNAL:PLAINTEXT"
                own["inter.broker.listener.name"] = "INTERNAL"
                own["zookeeper.connect"] = f"127.0.0.1:{self.zookeeper.port}/kq"
                own["zookeeper.session.timeout.ms"] = "3000"
                own["zookeeper.connection.timeout.ms"] = "20000"
            node = self.nodes[node_id] = Node(directory, node_id, host, client, own | settings)
            if "sasl.enabled.mechanisms" in settings:
                node.sasl_port = ports[node_id + 5]
                node.settings["listeners"] += f",SASL://{host}:{node.sasl_port}"
                node.settings["listener.security.protocol.map"] = (
                    "PLAINTEXT:PLAINTEXT,INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL:SASL_PLAINTEXT"
                )

    @property
    def bootstrap(self) -> str:
        return ",".join(f"{node.host}:{node.port}" for node in self.running())

    def running(self) -> list[Node]:
        return [node for node in self.nodes.values() if node.process]

    def all_nodes(self) -> list[Node]:
        """The brokers, and the dedicated controller if there is one."""
        return [*self.nodes.values(), *filter(None, [self.controller])]

    def start(self, binaries: Path) -> None:
        """Starts every process that is not running or held back, and waits until those nodes accept clients."""
        if self.zookeeper and not self.zookeeper.process:
            self.zookeeper.start()
        for node in self.all_nodes():
            if not node.process and node.id not in self.held_back:
                node.binaries = binaries
                node.launch()
        for node in self.running():
            node.wait_ready()

    def stop(self) -> None:
        """Shuts the nodes down cleanly. ZooKeeper or a dedicated controller keeps running."""
        for node in self.running():
            assert node.stop() == 0, f"{node.name} did not shut down cleanly"

    def errors(self) -> list[str]:
        lines = (f"{node.name}: {line}" for node in self.all_nodes() for line in node.lines())
        return [line for line in lines if " ERROR " in line or "panicked" in line]

    def __enter__(self) -> Self:
        return self

    def __exit__(self, failure: type[BaseException] | None, *_: object) -> None:
        for process in [*self.all_nodes(), *filter(None, [self.zookeeper])]:
            with suppress(subprocess.TimeoutExpired):
                process.kill()
            if failure:
                print(f"---- last output of {process.name}", *process.lines()[-25:], sep="\n")


@contextmanager
def fixture_ports() -> Iterator[list[int]]:
    """Reserves the fixtures' addresses. Concurrent runs take turns; nothing starts while a port is in use."""
    with socket.socket() as lock:
        eventually(
            f"another run of these tests releases {FIXTURE_HOST}:{FIXTURE_LOCK_PORT}",
            lambda: lock.bind((FIXTURE_HOST, FIXTURE_LOCK_PORT)) is None,
        )
        if taken := [port for port in FIXTURE_PORTS if not is_free(FIXTURE_HOST, port)]:
            raise RuntimeError(f"the fixtures need the ports {taken} of {FIXTURE_HOST}, which are in use (hint: ss -ltnp)")
        yield list(FIXTURE_PORTS)


@contextmanager
def fixture_cluster(layout: str, directory: Path, settings: dict[str, str]) -> Iterator[Cluster]:
    """A cluster on the fixtures' addresses."""
    with fixture_ports() as ports, Cluster(layout, directory, FIXTURE_HOST, ports, settings) as cluster:
        yield cluster
