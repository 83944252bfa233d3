"""Writes the fixtures of a release: generate.py BINARIES NAME.

BINARIES is a directory with the release's kqd. Each layout becomes fixtures/NAME/<layout>.tar.xz, which holds `data/`
(the log directories, and ZooKeeper's) and `expected.json` (the broker settings and the state that clients must see).
It needs the Debian package libfaketime, and Kafka's jars in KAFKA_JARS.

After a release, add its commit to `RELEASES` in `tests/run`, and add a story to `tests/hosts/fleet/upgrade.rs`. If the release
stores something new, add a scenario for it to `generate_scenarios.py` and `test_scenarios.py`. Then generate its fixtures,
which needs Debian's `libfaketime`. Never change the fixtures of an earlier release.

tests/run build upgrade && tests/run rolling-upgrade    # installs the clients and builds the release
cache=~/.cache/kq-tests
for script in generate generate_services generate_scenarios; do
  KAFKA_JARS=$cache/kafka-4.4.0/lib $cache/venv/bin/python tests/cluster/upgrade/$script.py $cache/release-COMMIT COMMIT
done
"""

import argparse
import json
import tarfile
import tempfile
from pathlib import Path
from typing import Any

import features
from cluster_client import Client, Record, Sequence, batch, results
from confluent_kafka import Consumer, TopicPartition
from confluent_kafka.admin import (
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    NewPartitions,
)
from nodes import LAYOUTS, Cluster, eventually, fixture_cluster

FOREVER_MS = str(1000 * 365 * 86_400_000)
# A fixture must read the same on any later date, so nothing in it may expire.
SETTINGS = {
    "log.retention.ms": "-1",
    "offsets.retention.minutes": str(2**31 - 1),
    "log.retention.check.interval.ms": "200",
    "metadata.log.max.record.bytes.between.snapshots": "2000",
    "broker.heartbeat.interval.ms": "300",
    "broker.session.timeout.ms": "4000",
    "auto.leader.rebalance.enable": "false",
    **features.SETTINGS,
}
# An open transaction times out after at most 24 days, so the release runs with a clock that is decades ahead.
CLOCK = {"FAKETIME": "+70y", "FAKETIME_DONT_FAKE_MONOTONIC": "1"}
PAST_MS = 1_700_000_000_000
# producer.id.expiration.ms is at most 24 days, counted from the producer's last timestamp. This is the year 2100.
FUTURE_MS = 4_102_444_800_000
CODECS = range(5)  # none, gzip, snappy, lz4, zstd
CLUSTER_CONFIGS = {"message.max.bytes": "2000000"}
BROKER_CONFIGS = {"log.cleaner.threads": "2"}
# Partition count and configs. A short segment.ms gives several segments without megabytes of records.
TOPICS = {
    "orders": (3, {"segment.ms": "300", "index.interval.bytes": "256"}),
    "compacted": (
        1,
        {
            "cleanup.policy": "compact",
            "segment.ms": "300",
            "min.cleanable.dirty.ratio": "0.01",
            "delete.retention.ms": FOREVER_MS,
        },
    ),
    "trimmed": (2, {"segment.ms": "300"}),
    "idempotent": (1, {"message.timestamp.after.max.ms": FOREVER_MS}),
    "empty.topic_1": (1, {}),
    "deleted": (2, {}),
    "recreated": (1, {}),
}


class Workload:
    """Writes to a cluster, and keeps a model of everything that was acknowledged."""

    def __init__(self, cluster: Cluster) -> None:
        self.client = Client(cluster)
        self.logs: dict[str, list[dict[str, Any]]] = {}
        self.configs: dict[str, dict[str, str]] = {}
        self.groups: dict[str, list[list[Any]]] = {}
        self.retries: list[dict[str, Any]] = []
        self.producer = (-1, -1)
        self.rounds = 0

    def create(self, topic: str, partitions: int, configs: dict[str, str]) -> None:
        self.client.create(topic, partitions, configs)
        self.logs[topic] = [{"start": 0, "end": 0, "records": []} for _ in range(partitions)]
        self.configs[topic] = dict(configs)

    def write(
        self, topic: str, partition: int, records: list[Record], codec: int = 0, sequence: Sequence = (-1, -1, -1)
    ) -> int:
        log = self.logs[topic][partition]
        base = self.client.produce(topic, partition, batch(records, codec, sequence))
        assert base == log["end"], f"{topic}-{partition}: wrote at offset {base}, not {log['end']}"
        log["records"] += [[base + delta, *record] for delta, record in enumerate(records)]
        log["end"] += len(records)
        return base

    def round(self) -> None:
        """Writes every codec to each partition of the plain topics, and two idempotent batches."""
        self.rounds += 1
        now = PAST_MS + self.rounds * 1000
        for topic in sorted(self.logs.keys() - {"compacted", "idempotent", "empty.topic_1"}):
            for partition in range(len(self.logs[topic])):
                for codec in CODECS:
                    label = f"{topic}-{partition} round {self.rounds} codec {codec} "
                    records = [
                        [now, f"key-{codec}", label * 8, [["trace", label], ["trace", ""], ["null", None]]],
                        [now + 2, None, "\x00\xff\x80 binary", []],
                        [now + 1, "", None, []],
                    ]
                    self.write(topic, partition, records, codec)
        for _ in range(2):
            first = self.logs["idempotent"][0]["end"]
            records = [[FUTURE_MS, None, f"sequence {first + n}", []] for n in range(3)]
            sequence = (*self.producer, first)
            offset = self.write("idempotent", 0, records, sequence=sequence)
            self.retries = [*self.retries[-1:], {"sequence": sequence, "records": records, "offset": offset}]

    def compact(self) -> None:
        """Leaves a log with offset gaps and a tombstone. Its keys are unique, so later compactions remove nothing."""
        for version in range(4):
            records = [[PAST_MS + version * 1000, f"key-{n}", f"version {version} " * 8, []] for n in range(version, 12)]
            self.write("compacted", 0, records, version)
        self.write("compacted", 0, [[PAST_MS + 5000, "key-5", None, []]])
        self.write("compacted", 0, [[PAST_MS + 6000, "last", "rolls the segment", []]])
        log = self.logs["compacted"][0]
        log["records"] = sorted({record[2]: record for record in log["records"]}.values())
        eventually("the log is compacted", lambda: self.client.read("compacted", 0) == log)

    def trim(self, partition: int, offset: int) -> None:
        with self.client.admin() as admin:
            results(admin.delete_records([TopicPartition("trimmed", partition, offset)]))
        log = self.logs["trimmed"][partition]
        log["start"], log["records"] = offset, [record for record in log["records"] if record[0] >= offset]

    def configure(self, kind: str, name: str, configs: dict[str, str | None]) -> None:
        """None deletes a config."""
        entries = [
            ConfigEntry(k, v, incremental_operation=AlterConfigOpType.DELETE if v is None else AlterConfigOpType.SET)
            for k, v in configs.items()
        ]
        with self.client.admin() as admin:
            results(admin.incremental_alter_configs([ConfigResource(kind, name, incremental_configs=entries)]))
        if kind == "topic":
            self.configs[name] = {k: v for k, v in (self.configs[name] | configs).items() if v is not None}

    def commit(self, group: str, offsets: list[list[Any]]) -> None:
        self.client.commit(group, offsets)
        self.groups[group] = offsets

    def consume(self, protocol: str) -> None:
        """Joins a group and commits, which also stores the group's own records in the offsets topic."""
        group = f"{protocol}-group"
        settings = {"group.id": group, "group.protocol": protocol, "enable.auto.commit": False}
        consumer = Consumer({"bootstrap.servers": self.client.cluster.bootstrap, **settings})
        try:
            consumer.subscribe(["orders"])
            eventually(f"{group} has an assignment", lambda: consumer.poll(0.05) is None and consumer.assignment())
            consumer.commit(offsets=[TopicPartition("orders", p, 4 + p) for p in range(3)], asynchronous=False)
        finally:
            consumer.close()
        self.groups[group] = [["orders", p, 4 + p, ""] for p in range(3)]

    def delete_and_grow(self) -> None:
        with self.client.admin() as admin:
            results(admin.delete_topics(["deleted", "recreated"]))
            results(admin.delete_consumer_groups(["deleted-group"]))
            results(admin.create_partitions([NewPartitions("orders", 4)]))
        del self.logs["deleted"], self.configs["deleted"], self.groups["deleted-group"]
        self.logs["orders"].append({"start": 0, "end": 0, "records": []})
        self.create("recreated", 2, {"retention.bytes": "1000000000"})

    def verified_state(self) -> dict[str, Any]:
        """The state that the release reports, after a comparison with the model."""
        state = self.client.state()
        topics = {name: topic for name, topic in state["topics"].items() if topic["logs"]}
        assert {name: topic["logs"] for name, topic in topics.items()} == self.logs
        assert {name: topic["configs"] for name, topic in topics.items()} == self.configs
        assert state["groups"] == self.groups, state["groups"]
        assert state["cluster_configs"].items() >= CLUSTER_CONFIGS.items(), state["cluster_configs"]
        assert state["broker_configs"] == BROKER_CONFIGS, state["broker_configs"]
        return state


def populate(cluster: Cluster, binaries: Path) -> dict[str, Any]:
    """Runs the workload and stops the cluster. Returns the contents of expected.json."""
    library = next(Path("/usr/lib").glob("*/faketime/libfaketime.so.1"), None)
    assert library, "the Debian package libfaketime is not installed"
    for node in cluster.nodes.values():
        node.environment |= CLOCK | {"LD_PRELOAD": str(library)}
    cluster.start(binaries)
    work = Workload(cluster)
    stored = features.Features(work.client)
    for topic, (partitions, configs) in TOPICS.items():
        work.create(topic, partitions, configs)
    work.producer = work.client.new_producer()
    work.round()
    work.compact()
    work.configure("broker", "1", dict(BROKER_CONFIGS))
    work.client.set_cluster_configs(CLUSTER_CONFIGS)
    work.configure("topic", "orders", {"max.message.bytes": "500000", "retention.bytes": "999999999"})
    work.commit("manual", [["orders", 0, 1, "overwritten"]])
    work.commit("deleted-group", [["orders", 0, 2, ""]])
    work.consume("classic")
    work.consume("consumer")
    stored.write_first()
    work.round()

    # The restart moves leaders, so the logs have several leader epochs.
    cluster.nodes[1].kill()
    if cluster.running():
        work.client.wait_in_sync()
        work.round()
    cluster.start(binaries)
    work.client.wait_in_sync()
    work.delete_and_grow()
    work.round()
    work.trim(0, 19)  # Inside a batch of the second segment.
    work.trim(1, work.logs["trimmed"][1]["end"])

    # The last of three nodes stays down: its logs need recovery, and it lacks the latest records and metadata.
    if len(cluster.nodes) > 1:
        cluster.nodes[3].kill()
        work.client.wait_in_sync()
    work.round()
    work.configure("topic", "orders", {"max.message.bytes": "600000", "retention.bytes": None})
    work.commit("manual", [["orders", 0, 7, "with metadata"], ["trimmed", 0, 20, ""]])
    feature_state = stored.write_last()
    work.groups[features.CONSUMER_GROUP] = [[features.PAYMENTS, 0, 3, ""]]
    state = eventually("the release returns what was written", work.verified_state)
    cluster.stop()
    if cluster.zookeeper:
        cluster.zookeeper.stop()
    assert not cluster.errors(), cluster.errors()
    return {"settings": SETTINGS, "state": state, "retries": work.retries, "features": feature_state}


def archived(member: tarfile.TarInfo) -> tarfile.TarInfo | None:
    """Leaves out kqd's own log messages and the names of the generating user."""
    if member.name.endswith("-logs"):
        return None
    member.uid, member.gid, member.uname, member.gname, member.mtime = 0, 0, "", "", int(member.mtime)
    return member


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binaries", type=Path, help="directory with the release's kqd")
    parser.add_argument("name", help="the release's tag or commit")
    args = parser.parse_args()
    target = Path(__file__).parent / "fixtures" / args.name
    for layout in LAYOUTS:
        with tempfile.TemporaryDirectory() as temporary:
            directory = Path(temporary)
            with fixture_cluster(layout, directory, SETTINGS) as cluster:
                expected = populate(cluster, args.binaries.resolve())
            (directory / "expected.json").write_text(json.dumps(expected))
            target.mkdir(parents=True, exist_ok=True)
            path = target / f"{layout}.tar.xz"
            with tarfile.open(path, "w:xz") as archive:
                for name in ("expected.json", "data"):
                    archive.add(directory / name, name, filter=archived)
            print(f"{path}: {path.stat().st_size} bytes")


if __name__ == "__main__":
    main()
