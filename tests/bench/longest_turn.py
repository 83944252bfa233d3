"""The longest turn of kqd's event loop at scale, as its CPU time while the controller listener owes a response.

Usage: python3 longest_turn.py BIN_DIR [partitions|groups|joins|producers|connections]... [--scale 0.1]
KAFKA_JARS must name Kafka's jars, which define the messages. Put TMPDIR on a tmpfs, or the setup takes long.
"""

import argparse
import contextlib
import importlib
import json
import os
import resource
import socket
import struct
import subprocess
import sys
import tempfile
import threading
import time
import uuid
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any

parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("bin")
parser.add_argument("rows", nargs="*")
parser.add_argument("--scale", type=float, default=1)
ARGS = parser.parse_args()
os.environ["KQ_BIN"] = str(Path(ARGS.bin).resolve())
os.environ.setdefault("KQD_CORES", "8")
sys.path.insert(0, str(Path(__file__).parents[1] / "clients"))
brokers, messages, raw = map(importlib.import_module, ["broker", "messages", "raw"])

CONTROLLER = SimpleNamespace(host="127.0.0.1", port=brokers.free_port())
PORT = brokers.free_port()
TIMER_MS = "3000"
SETTINGS = {
    "controller.quorum.voters": f"1@127.0.0.1:{CONTROLLER.port}",
    "listeners": f"PLAINTEXT://127.0.0.1:{PORT},CONTROLLER://127.0.0.1:{CONTROLLER.port}",
    "offsets.retention.check.interval.ms": TIMER_MS,
    "log.retention.check.interval.ms": TIMER_MS,
    "producer.id.expiration.check.interval.ms": TIMER_MS,
    "group.initial.rebalance.delay.ms": "3000",
    "group.consumer.session.timeout.ms": "60000",
}
PIPELINED = 200


def scaled(count: int) -> int:
    return max(1, int(count * ARGS.scale))


class Node:
    def __init__(self, broker: Any) -> None:
        self.broker, self.connection = broker, raw.Conn(broker, 600)

    def call(self, api: str, version: int, **fields: Any) -> Any:
        return messages.call(self.connection, api, version, **fields)

    def pipeline(self, frames: Iterable[bytes]) -> None:
        in_flight = 0
        for frame in frames:
            self.connection.send_frame(frame)
            in_flight += 1
            if in_flight > PIPELINED:
                in_flight -= skip_response(self.connection)
        for _ in range(in_flight):
            skip_response(self.connection)

    def burst(self, frames: list[bytes]) -> None:
        """Sends each request on a connection of its own, all at once."""
        with contextlib.ExitStack() as stack:
            crowd = [stack.enter_context(raw.Conn(self.broker, 600)) for _ in frames]
            for client, frame in zip(crowd, frames, strict=True):
                client.send_frame(frame)
            for client in crowd:
                skip_response(client)

    def cpu_ms(self) -> float:
        pid = self.broker.process.pid
        return (
            int(Path(f"/proc/{pid}/task/{pid}/schedstat").read_text().split()[0]) / 1e6
        )

    @contextlib.contextmanager
    def measure(self, name: str) -> Iterator[None]:
        # A process, because a thread would also wait for this interpreter's lock.
        stop, stopper = os.pipe()
        if (child := os.fork()) == 0:
            os.close(stopper)
            done, longest = threading.Thread(target=os.read, args=(stop, 1)), 0.0
            done.start()
            with raw.Conn(CONTROLLER, 600) as bystander:
                while done.is_alive():
                    before = self.cpu_ms()
                    bystander.send_frame(request("ApiVersions", 0))
                    skip_response(bystander)
                    longest = max(longest, self.cpu_ms() - before)
                    time.sleep(0.002)
            print(f"{longest:8.0f} ms  {name}", flush=True)
            os._exit(0)
        try:
            yield
            time.sleep(0.5)
        finally:
            os.close(stopper)
            os.waitpid(child, 0)


def request(api: str, version: int, **fields: Any) -> bytes:
    return bytes(messages.encode_request(api, version, 0, fields))


def skip_response(connection: Any) -> int:
    connection.exactly(int.from_bytes(connection.exactly(4), "big"))
    return 1


def create(node: Node, names: list[str], partitions: int) -> None:
    topics = [
        {"Name": name, "NumPartitions": partitions, "ReplicationFactor": 1}
        for name in names
    ]
    response = node.call("CreateTopics", 7, Topics=topics, timeoutMs=600_000)
    assert not any(messages.error_codes(response)), response


def partitions(node: Node) -> None:
    names = [f"topic-{n}" for n in range(scaled(3000))]
    with node.measure("create 30,000 partitions, 1,000 at a time"):
        for at in range(0, len(names), 100):
            create(node, names[at : at + 100], 10)
    with node.measure("their timers"):
        time.sleep(7)
    with node.measure("200 clients ask for all metadata"):
        node.burst([request("Metadata", 12, Topics=None)] * scaled(200))
    with node.measure("describe the log directories"):
        node.pipeline([request("DescribeLogDirs", 4, Topics=None)])
    with node.measure("delete 1,000 of the partitions"):
        node.call("DeleteTopics", 5, TopicNames=names[:100], TimeoutMs=600_000)
        time.sleep(2)
    with node.measure("delete the others in one request"):
        node.call("DeleteTopics", 5, TopicNames=names[100:], TimeoutMs=600_000)
        time.sleep(10)


def await_coordinator(node: Node) -> None:
    create(node, ["orders"], 100)
    node.call("FindCoordinator", 3, Key="any")
    time.sleep(3)


def groups(node: Node) -> None:
    await_coordinator(node)
    offsets = [
        {"Name": "orders", "Partitions": [{"PartitionIndex": n} for n in range(3)]}
    ]
    names = [f"group-{n}" for n in range(scaled(50_000))]
    with node.measure("50,000 groups commit"):
        node.pipeline(
            request("OffsetCommit", 8, GroupId=name, Topics=offsets) for name in names
        )
    with node.measure("their timers"):
        time.sleep(7)
    with node.measure("list them"):
        assert len(node.call("ListGroups", 4)["Groups"]) == len(names)
    with node.measure("delete the topic that they read"):
        node.call("DeleteTopics", 5, TopicNames=["orders"], TimeoutMs=600_000)
        time.sleep(4)


def joins(node: Node) -> None:
    await_coordinator(node)
    timeouts = {"SessionTimeoutMs": 60_000, "RebalanceTimeoutMs": 60_000}
    protocols = [
        {"Name": "range", "Metadata": b"\0\0\0\0\0\1\0\6orders\xff\xff\xff\xff"}
    ]
    join = request(
        "JoinGroup",
        3,
        GroupId="classic",
        ProtocolType="consumer",
        Protocols=protocols,
        **timeouts,
    )
    with node.measure("2,000 members join a classic group"):
        node.burst([join] * scaled(2000))
    fields = {
        "GroupId": "new",
        "RebalanceTimeoutMs": 60_000,
        "SubscribedTopicNames": ["orders"],
        "TopicPartitions": [],
    }
    ids = [uuid.uuid4().hex for _ in range(scaled(2000))]
    with node.measure("2,000 members join a consumer group"):
        node.burst(
            [
                request("ConsumerGroupHeartbeat", 1, MemberId=member, **fields)
                for member in ids
            ]
        )


def producers(node: Node) -> None:
    create(node, ["orders"], 1)

    def produce(producer: int) -> bytes:
        batch = raw.batch([(None, b"")], producer=(producer, 0, 0))
        return struct.pack(">hhih", 0, 7, 0, 0) + bytes(
            raw.produce_body(7, "orders", batch, acks=1)
        )

    def configure(kind: int, name: str, setting: str, value: str) -> None:
        resource = {
            "ResourceType": kind,
            "ResourceName": name,
            "Configs": [{"Name": setting, "Value": value}],
        }
        assert not any(
            messages.error_codes(
                node.call("IncrementalAlterConfigs", 1, Resources=[resource])
            )
        )

    count = scaled(1_000_000)
    with node.measure("a million producers write to one partition"):
        node.pipeline(map(produce, range(count)))
    assert raw.list_offsets(node.connection, "orders", -1)[2] > count - PIPELINED
    with node.measure("their timers"):
        time.sleep(7)
    with node.measure("a segment rolls"):
        configure(2, "orders", "segment.bytes", str(1 << 20))
        node.pipeline([produce(count)])
        time.sleep(2)
    with node.measure("they expire"):
        configure(4, "", "producer.id.expiration.ms", "1")
        time.sleep(7)


def connections(node: Node) -> None:
    create(node, ["orders"], 1)
    count, batch = scaled(50_000), raw.batch([(None, b"")])
    body = bytes(raw.produce_body(7, "orders", batch, acks=1))
    with contextlib.ExitStack() as stack:
        with node.measure("50,000 clients connect and write"):
            for number in range(count):
                # One source address has too few ports.
                source = (f"127.0.1.{number % 8 + 1}", 0)
                client = socket.create_connection(("127.0.0.1", PORT), 600, source)
                stack.enter_context(client)
                frame = struct.pack(">hhih6s", 0, 7, 0, 6, b"%06d" % number) + body
                client.sendall(struct.pack(">i", len(frame)) + frame)
                assert client.recv(4096)
        command = [brokers.BIN / "kq", "client", "list", "-o", "json"]
        with node.measure("list them"):
            listed = subprocess.check_output([*command, "-b", node.broker.bootstrap])
        assert len(json.loads(listed)["data"]["clients"]) >= count


ROWS: dict[str, Callable[[Node], None]] = {
    row.__name__: row for row in [partitions, groups, joins, producers, connections]
}

resource.setrlimit(
    resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2
)
for row in ARGS.rows or ROWS:
    with tempfile.TemporaryDirectory() as directory, contextlib.closing(
        brokers.Broker("kqd", directory, SETTINGS, port=PORT)
    ) as started:
        ROWS[row](Node(started.start()))
