"""Three Raft nodes. The first has set records aside, and the third was down while two of its replicas were removed."""

import shutil
from pathlib import Path
from typing import Any

from cluster_client import batch
from features import PAYMENTS
from generate import CODECS, FOREVER_MS, PAST_MS
from nodes import eventually
from services import ServiceCluster

import mirror

# Neither the date nor a nearly full disk may end the grace period.
KEEP_FOREVER = {"log.set.aside.grace.ms": FOREVER_MS, "log.dir.reserve.bytes": str(4 << 20)}
SETTINGS = KEEP_FOREVER | {"broker.session.timeout.ms": "30000", "min.insync.replicas": "1"}
TOPIC = "orders"
UNKNOWN_TOPIC = "unknown"
# The ID of an entry is derived from its path, which differs in each run.
STABLE_FIELDS = ("broker", "topic", "topic_id", "partition", "first_offset", "last_offset", "size_bytes", "cause", "set_aside", "expires")


def listed(cluster: ServiceCluster) -> dict[str, dict[str, Any]]:
    """The entries by TOPIC-PARTITION."""
    return {f"{row['topic']}-{row['partition']}": row for row in cluster.kq("set-aside list")}


def entries(cluster: ServiceCluster) -> dict[str, dict[str, Any]]:
    return {name: {field: row[field] for field in STABLE_FIELDS} for name, row in listed(cluster).items()}


def wait_causes(cluster: ServiceCluster, causes: dict[str, str]) -> None:
    eventually(f"the entries are {causes}", lambda: {name: row["cause"] for name, row in listed(cluster).items()} == causes)


def recover(cluster: ServiceCluster, name: str) -> list[list[Any]]:
    """Copies an entry into a new topic, and returns the records without their offsets."""
    target = f"recovered-{name}"
    cluster.client.create(target, 1)
    cluster.kq(f"set-aside copy {listed(cluster)[name]['id']} --to {target}")
    return contents(cluster, target)


def contents(cluster: ServiceCluster, topic: str) -> list[list[Any]]:
    return [record[1:] for record in cluster.client.read(topic, 0)["records"]]


def removed_replicas(cluster_directory: Path) -> list[Path]:
    """The directories that the third node may delete, because the metadata records their removal."""
    return [path for topic in ("deleted", "moved") for path in cluster_directory.glob(f"data/node-3?/{topic}-0*")]


def write_tail(cluster: ServiceCluster) -> list[list[Any]]:
    """Writes the records that the election removes, and returns those of TOPIC."""
    tail = []
    for codec in CODECS:
        records = [[PAST_MS + codec, "\x00\xff", f"codec {codec} " * 20, [["trace", "a"], ["null", None]]], [PAST_MS, "deleted", None, []]]
        cluster.client.produce(TOPIC, 0, batch(records, codec))
        tail += records

    features = cluster.features
    features.end(features.begin("aborted", None), False, 5)
    features.end(features.begin("committed", None), True, 5)
    eventually("the markers are written", lambda: features.read_committed() == [["common", "committed"]] * 2)
    return tail


def elect_uncleanly(cluster: ServiceCluster) -> None:
    cluster.expected_errors.append("unclean election: broker 2 is the new leader")
    cluster.first.stop()
    cluster.nodes[2].start()
    for topic, partition in [(TOPIC, 0), (PAYMENTS, 0), (PAYMENTS, 1)]:
        cluster.kq(f"topic elect-leaders {topic} -p {partition} --type unclean -y")
    mirror.append(cluster, TOPIC, "after the election")


def add_unknown_replica(cluster: ServiceCluster) -> None:
    """Copies a log of the stopped first node, under a topic ID that the cluster has never had."""
    (original,) = cluster.data.glob(f"node-1?/{TOPIC}-0")
    copy = shutil.copytree(original, original.with_name(f"{UNKNOWN_TOPIC}-0"))
    (copy / "partition.metadata").write_text("version: 0\ntopic_id: dW5rbm93biB0b3BpYyBJRA\n")


def write(cluster: ServiceCluster) -> dict[str, Any]:
    for topic, replicas in {TOPIC: "1:2", PAYMENTS: "1:2,1:2", "deleted": "1:3", "moved": "1:3"}.items():
        cluster.kq(f"topic create {topic} --replica-assignment {replicas} --wait")
    cluster.client.wait_in_sync()
    for topic in (TOPIC, "deleted", "moved"):
        mirror.append(cluster, topic, "common")
    cluster.features.end(cluster.features.begin("common", None), True, 5)
    eventually("the markers are written", lambda: cluster.features.read_committed() == [["common"]] * 2)

    cluster.nodes[2].stop()
    cluster.client.wait_in_sync()
    tail = write_tail(cluster)
    whole_log = contents(cluster, TOPIC)
    elect_uncleanly(cluster)
    add_unknown_replica(cluster)
    cluster.first.start()
    cluster.client.wait_in_sync()
    truncated = dict.fromkeys([f"{TOPIC}-0", f"{PAYMENTS}-0", f"{PAYMENTS}-1"], "election")
    wait_causes(cluster, truncated | {f"{UNKNOWN_TOPIC}-0": "unknown-replica"})
    stored = entries(cluster)

    cluster.nodes[3].stop()
    cluster.client.wait_in_sync()
    cluster.kq("topic delete deleted -y")
    cluster.kq("topic move moved -p 0:1,2 --wait -y")
    state = cluster.client.state()
    cluster.stop()
    return {"state": state, "entries": stored, "records": {f"{TOPIC}-0": tail, f"{UNKNOWN_TOPIC}-0": whole_log}}
