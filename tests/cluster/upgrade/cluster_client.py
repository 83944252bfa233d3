"""Writes to a cluster, and reads back its whole state as JSON values. No code is shared with kq."""

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from confluent_kafka import ConsumerGroupTopicPartitions, KafkaException, TopicPartition
from confluent_kafka.admin import AdminClient
from kafka.record.default_records import DefaultRecordBatchBuilder
from kafka.record.memory_records import MemoryRecords
from nodes import TIMEOUT_S, Cluster, Node, eventually

sys.path.append(str(Path(__file__).parents[2] / "clients"))
import raw

# The topics of features.py begin with this.
FEATURE_PREFIX = "feature."
# Resource types and dynamic config sources of DescribeConfigs.
TOPIC, BROKER = 2, 4
DYNAMIC_TOPIC, DYNAMIC_BROKER, DYNAMIC_DEFAULT = 1, 2, 3

# [timestamp, key, value, [[header name, header value], ...]]. In a log, the offset comes first.
Record = list[Any]
# Producer ID, producer epoch and base sequence.
Sequence = tuple[int, int, int]


def encode(text: str | None) -> bytes | None:
    """Latin-1 maps every byte to one character, so JSON can hold binary data."""
    return None if text is None else text.encode("latin-1")


def decode(data: bytes | None) -> str | None:
    return None if data is None else bytes(data).decode("latin-1")


def batch(records: list[Record], codec: int = 0, sequence: Sequence = (-1, -1, -1)) -> bytes:
    builder = DefaultRecordBatchBuilder(2, codec, False, *sequence, 1 << 20)
    for delta, (timestamp, key, value, headers) in enumerate(records):
        builder.append(delta, timestamp, encode(key), encode(value), [(name, encode(v)) for name, v in headers])
    return bytes(builder.build())


@contextmanager
def connect(node: Node) -> Iterator[raw.Conn]:
    try:
        with raw.Conn(node) as connection:
            yield connection
    except raw.Closed as error:
        raise ConnectionError(f"{node.name} closed the connection") from error


def results(futures: dict[Any, Any]) -> list[Any]:
    """Waits for the futures of an admin request."""
    try:
        return [future.result(TIMEOUT_S) for future in futures.values()]
    except KafkaException as error:
        raise AssertionError(str(error)) from error


class Client:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster

    @contextmanager
    def admin(self) -> Iterator[AdminClient]:
        """A new client for each use, because cached leaders and coordinators delay requests after a restart."""
        # The local variable keeps the client alive until its futures are complete.
        admin = AdminClient({"bootstrap.servers": self.cluster.bootstrap, "log_level": 0})
        yield admin

    def topics(self, node: Node | None = None) -> dict[str, Any]:
        with connect(node or self.cluster.running()[0]) as connection:
            return {topic["name"]: topic for topic in raw.metadata(connection, None)[1]}

    def wait_in_sync(self) -> None:
        """Waits until the running nodes agree on all leaders, and every replica on a running node is in the ISR."""
        running = {node.id for node in self.cluster.running()}

        def in_sync() -> bool:
            views = [self.topics(node) for node in self.cluster.running()]
            for name, topic in views[0].items():
                for p in topic["partitions"]:
                    assert set(p["isr"]) == set(p["replicas"]) & running and p["leader"] in running, f"{name}: {p}"
            return all(view == views[0] for view in views)

        eventually("all replicas are in sync", in_sync)

    def leader(self, topic: str, partition: int) -> Node:
        with connect(self.cluster.running()[0]) as connection:
            (described,) = raw.metadata(connection, [topic])[1]
        leaders = {p["index"]: p["leader"] for p in described["partitions"]}
        assert leaders[partition] in self.cluster.nodes, f"{topic}-{partition} has no leader"
        return self.cluster.nodes[leaders[partition]]

    def create(self, topic: str, partitions: int, configs: dict[str, str] | None = None) -> None:
        with connect(self.cluster.running()[0]) as connection:
            # `raw.create` waits for this one node to lead all partitions, so the request is built here.
            w = raw.body(raw.CREATE_TOPICS, 7).length(1).str(topic).i32(partitions).i16(len(self.cluster.running()))
            w.length(0).array(sorted((configs or {}).items()), lambda c: w.str(c[0]).str(c[1]).tags()).tags()
            reply = connection.call(raw.CREATE_TOPICS, 7, w.i32(20000).i8(0).tags().b)
        _, _, _, _, error, message = reply.i32(), reply.length(), reply.str(), reply.take(16), reply.i16(), reply.str()
        assert error == 0, f"cannot create {topic}: {message}"
        eventually(f"{topic} exists", lambda: topic in self.topics())
        self.wait_in_sync()

    def new_producer(self) -> tuple[int, int]:
        with connect(self.cluster.running()[0]) as connection:
            error, producer_id, epoch = raw.init_producer_id(connection)
        assert error == 0, f"InitProducerId failed with error {error}"
        return producer_id, epoch

    def produce(self, topic: str, partition: int, data: bytes) -> int:
        """Writes one batch with acks=all, and returns its base offset."""

        def attempt() -> dict[str, Any]:
            with connect(self.leader(topic, partition)) as connection:
                reply = raw.produce(connection, topic, data, partition=partition)
            # A new leader may not know its role yet. These errors mean that nothing was appended.
            assert reply["error"] not in (3, 5, 6, 19), reply
            return reply

        reply = eventually(f"{topic}-{partition} accepts a write", attempt)
        assert reply["error"] == 0, f"{topic}-{partition}: {reply}"
        return reply["base"]

    def read(self, topic: str, partition: int) -> dict[str, Any]:
        """The log start offset, the high watermark and all records between them."""

        def attempt() -> dict[str, Any]:
            with connect(self.leader(topic, partition)) as connection:
                bounds = [raw.list_offsets(connection, topic, which, partition=partition) for which in (-2, -1)]
                assert [error for error, _, _ in bounds] == [0, 0], bounds
                (_, _, start), (_, _, end) = bounds
                records, offset = [], start
                while offset < end:
                    (reply,) = raw.fetch(connection, [(topic, partition, offset, 1 << 20)])["partitions"]
                    assert reply["error"] == 0 and reply["records"], f"offset {offset}: {reply}"
                    batches = MemoryRecords(reply["records"])
                    while (found := batches.next_batch()) is not None:
                        assert found.validate_crc()
                        records += [
                            [r.offset, r.timestamp, decode(r.key), decode(r.value), [[n, decode(v)] for n, v in r.headers]]
                            for r in found
                            if r.offset >= offset
                        ]
                        offset = found.base_offset + found.last_offset_delta + 1
            return {"start": start, "end": end, "records": records}

        return eventually(f"{topic}-{partition} is readable", attempt)

    def configs(self, kind: int, name: str, source: int, node: Node) -> dict[str, str]:
        with connect(node) as connection:
            error, rows = raw.describe_configs(connection, kind, name)
        assert error == 0, f"DescribeConfigs of {name!r} failed with error {error}"
        return {key: row["value"] for key, row in rows.items() if row["source"] == source}

    def set_cluster_configs(self, configs: dict[str, str]) -> None:
        """Replaces the dynamic defaults of all brokers. librdkafka cannot address them."""
        w = raw.body(raw.ALTER_CONFIGS, 2).length(1).i8(BROKER).str("")
        w.array(sorted(configs.items()), lambda c: w.str(c[0]).str(c[1]).tags()).tags().i8(0).tags()
        with connect(self.cluster.running()[0]) as connection:
            reply = connection.call(raw.ALTER_CONFIGS, 2, w.b)
        _, _, error, message = reply.i32(), reply.length(), reply.i16(), reply.str()
        assert error == 0, f"cannot set {configs}: {message}"

    def commit(self, group: str, offsets: list[list[Any]]) -> None:
        """`offsets` has rows of topic, partition, offset and metadata."""
        request = ConsumerGroupTopicPartitions(group, [TopicPartition(*row) for row in offsets])

        def attempt() -> bool:
            with self.admin() as admin:
                (reply,) = results(admin.alter_consumer_group_offsets([request]))
            return not any(p.error for p in reply.topic_partitions)

        eventually(f"{group} commits its offsets", attempt)

    def committed(self, group: str) -> list[list[Any]]:
        def attempt() -> Any:
            with self.admin() as admin:
                (reply,) = results(admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions(group)]))
            assert not any(p.error for p in reply.topic_partitions), reply.topic_partitions
            return reply

        reply = eventually(f"the offsets of {group} are loaded", attempt)
        return sorted([p.topic, p.partition, p.offset, p.metadata or ""] for p in reply.topic_partitions)

    def groups(self) -> list[str]:
        def attempt() -> Any:
            with self.admin() as admin:
                (reply,) = results({"": admin.list_consumer_groups()})
            assert not reply.errors, reply.errors
            return reply

        return sorted(group.group_id for group in eventually("all groups are loaded", attempt).valid)

    def topic_state(self, topic: dict[str, Any]) -> dict[str, Any]:
        """`topic` is one of the values of `topics`."""
        name = topic["name"]
        partitions = sorted(topic["partitions"], key=lambda p: p["index"])
        return {
            "id": topic["id"].hex(),
            "replicas": [p["replicas"] for p in partitions],
            "configs": self.configs(TOPIC, name, DYNAMIC_TOPIC, self.cluster.running()[0]),
            # These topics are compared through their coordinators, which may write to them at any time.
            "logs": [self.read(name, p["index"]) for p in partitions if not name.startswith(("_", FEATURE_PREFIX))],
        }

    def state(self) -> dict[str, Any]:
        """Everything that clients can see and that a restart must preserve."""
        self.wait_in_sync()
        first = self.cluster.running()[0]
        topics = {name: self.topic_state(topic) for name, topic in self.topics().items()}
        with self.admin() as admin:
            cluster_id = admin.describe_cluster().result(TIMEOUT_S).cluster_id
        return {
            "cluster_id": cluster_id,
            "topics": topics,
            "cluster_configs": self.configs(BROKER, "", DYNAMIC_DEFAULT, first),
            "broker_configs": self.configs(BROKER, str(first.id), DYNAMIC_BROKER, first),
            "groups": {group: self.committed(group) for group in self.groups()},
        }
