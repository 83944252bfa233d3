"""A rolling upgrade of three nodes from the release in KQ_RELEASE_BIN, and its rollback, lose no record or offset."""

import os
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from cluster_client import Client
from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition
from nodes import CURRENT, TIMEOUT_S, Cluster, eventually, free_ports

TOPIC, GROUP, PARTITIONS = "load", "readers", 6
# Records that each partition must accept, and the group must commit, before the next step.
PROGRESS_RECORDS = 200


class Load:
    """An idempotent acks=all producer and two committing group members, each on a thread."""

    def __init__(self, bootstrap):
        self.settings = {"bootstrap.servers": bootstrap, "log_level": 0, "reconnect.backoff.max.ms": 500}
        self.acked = [{} for _ in range(PARTITIONS)]  # offset: value
        self.consumed = [{} for _ in range(PARTITIONS)]
        self.committed = [0] * PARTITIONS
        self.failures = []
        self.lock = threading.Lock()
        self.stop_producing, self.stop_consuming = threading.Event(), threading.Event()

    def __enter__(self):
        self.pool = ThreadPoolExecutor(3)
        self.tasks = [self.pool.submit(task) for task in (self.produce, self.consume, self.consume)]
        return self

    def __exit__(self, *_):
        self.stop_producing.set()
        self.stop_consuming.set()
        self.pool.shutdown()
        for task in self.tasks:
            task.result()

    def produce(self):
        def delivered(error, message):
            if error:
                self.failures.append(f"{message.value()} was not delivered: {error}")
            elif message.offset() in self.acked[message.partition()]:
                self.failures.append(f"offset {message.offset()} of partition {message.partition()} was acknowledged twice")
            else:
                self.acked[message.partition()][message.offset()] = message.value().decode()

        settings = {"enable.idempotence": True, "acks": "all", "message.timeout.ms": TIMEOUT_S * 1000}
        producer = Producer(self.settings | settings | {"compression.type": "lz4"})
        sent = 0
        while not self.stop_producing.wait(0.005):
            for partition in range(PARTITIONS):
                producer.produce(TOPIC, f"record {sent}", partition=partition, on_delivery=delivered)
                sent += 1
            producer.poll(0)
        assert producer.flush(TIMEOUT_S) == 0

    def consume(self):
        settings = {"group.id": GROUP, "enable.auto.commit": False, "auto.offset.reset": "earliest"}
        consumer = Consumer(self.settings | settings | {"session.timeout.ms": 10000, "heartbeat.interval.ms": 500})
        try:
            consumer.subscribe([TOPIC])
            while not self.stop_consuming.is_set():
                messages = [message for message in consumer.consume(500, 0.05) if not message.error()]
                positions = {message.partition(): message.offset() + 1 for message in messages}
                with self.lock:
                    for message in messages:
                        partition, offset, value = message.partition(), message.offset(), message.value().decode()
                        if offset < self.committed[partition]:
                            self.failures.append(f"partition {partition} was read at {offset}, below its committed offset")
                        if self.consumed[partition].setdefault(offset, value) != value:
                            self.failures.append(f"offset {offset} of partition {partition} changed its value")
                if positions:
                    self.commit(consumer, positions)
        finally:
            consumer.close()

    def commit(self, consumer, positions):
        offsets = [TopicPartition(TOPIC, partition, offset) for partition, offset in positions.items()]
        try:
            replies = consumer.commit(offsets=offsets, asynchronous=False)
        except KafkaException:
            return  # The coordinator moved or the group is rebalancing. Only acknowledged commits count.
        with self.lock:
            for reply in replies:
                if not reply.error:
                    self.committed[reply.partition] = max(self.committed[reply.partition], reply.offset)

    def wait_committed(self, targets):
        def reached():
            for task in self.tasks:
                if task.done() and task.exception():
                    raise RuntimeError("a client failed") from task.exception()
            return self.failures or all(now >= target for now, target in zip(self.committed, targets))

        eventually(f"the group commits the offsets {targets}", reached)
        assert self.failures == []

    def wait_progress(self):
        self.wait_committed([len(acked) + PROGRESS_RECORDS for acked in self.acked])

    def drain(self):
        self.stop_producing.set()
        self.tasks[0].result()
        self.wait_committed([len(acked) for acked in self.acked])


@pytest.fixture
def release():
    if "KQ_RELEASE_BIN" not in os.environ:
        pytest.fail("KQ_RELEASE_BIN is not set (hint: tests/run rolling-upgrade builds the release and sets it)")
    return Path(os.environ["KQ_RELEASE_BIN"]).resolve()


@pytest.mark.parametrize("layout", ["raft", "zookeeper"])
def test_rolling_upgrade(layout, release, tmp_path):
    settings = {"metadata.log.max.record.bytes.between.snapshots": "2000"}
    with Cluster(layout, tmp_path, "127.0.0.1", free_ports(6), settings) as cluster:
        client = Client(cluster)
        cluster.start(release)
        client.create(TOPIC, PARTITIONS)
        topic_ids, idle_groups = {TOPIC: client.topics()[TOPIC]["id"]}, {}

        def step(name):
            """Checks all earlier steps, then has the current mix of versions write metadata and offsets."""
            client.wait_in_sync()
            load.wait_progress()
            floor = list(load.committed)
            stored = [offset for _, _, offset, _ in client.committed(GROUP)]
            assert len(stored) == PARTITIONS and all(now >= then for now, then in zip(stored, floor))
            assert {group: client.committed(group) for group in idle_groups} == idle_groups
            client.create(name, 1)
            topic_ids[name] = client.topics()[name]["id"]
            # The active group would hide a lost commit with its next one. These groups commit only once, and their
            # names spread them over all partitions of the offsets topic.
            for group in (f"{name}-{n}" for n in range(3)):
                idle_groups[group] = [[TOPIC, partition, offset, group] for partition, offset in enumerate(floor)]
                client.commit(group, idle_groups[group])

        began = time.monotonic()
        with Load(cluster.bootstrap) as load:
            step("before")
            for direction, binaries in (("upgraded", CURRENT), ("rolled-back", release)):
                for node in cluster.nodes.values():
                    assert node.stop() == 0
                    load.wait_progress()
                    cluster.start(binaries)
                    step(f"{direction}-{node.id}")
            load.drain()

        assert load.failures == []
        state = client.state()
        for partition, log in enumerate(state["topics"][TOPIC]["logs"]):
            stored = {offset: value for offset, _, _, value, _ in log["records"]}
            assert stored == load.acked[partition] == load.consumed[partition], f"partition {partition}"
            numbers = [int(value.split()[1]) for value in stored.values()]
            assert numbers == list(range(partition, PARTITIONS * len(numbers), PARTITIONS)), "records out of order"
        assert state["groups"] == idle_groups | {GROUP: [[TOPIC, p, len(acked), ""] for p, acked in enumerate(load.acked)]}
        assert {name: client.topics()[name]["id"] for name in topic_ids} == topic_ids
        assert cluster.errors() == []
        print(f"{layout}: {sum(map(len, load.acked))} records acknowledged in {time.monotonic() - began:.0f} s")
