"""Three brokers that stopped cleanly while their partitions had commit sets. One topic has chosen that all replicas sync."""

import re
import urllib.request
from typing import Any

from generate import PAST_MS, Workload
from nodes import TIMEOUT_S, Node, eventually
from services import HOST, ServiceCluster

METRICS_SETTINGS = {"http.listener": f"{HOST}:0"}
# The brokers stop after their controller, and must not wait for it.
SETTINGS = METRICS_SETTINGS | {"controlled.shutdown.enable": "false", "broker.session.timeout.ms": "30000"}
TOPIC, PARTITIONS = "orders", 3
SYNCED_TOPIC = "ledger"
ALL_BUT_ONE, ALL = "all-but-one", "all"


def count(node: Node) -> int:
    """The number of partitions that have a commit set in the node's metadata."""
    address = re.search(r" http=(?:http://)?(\S+)", node.ready_line() or "")
    assert address, f"{node.name} is not ready"
    with urllib.request.urlopen(f"http://{address[1]}/metrics", timeout=TIMEOUT_S) as response:
        metrics = response.read().decode()

    (value,) = re.findall(r"^kqd_commit_sets (\d+)$", metrics, re.MULTILINE)
    return int(value)


def wait_count(cluster: ServiceCluster, partitions: int) -> None:
    eventually(f"{partitions} partitions have a commit set", lambda: all(count(node) == partitions for node in cluster.running()))


def rule(cluster: ServiceCluster, topic: str) -> str:
    """The commit rule that applies to the topic."""
    (described,) = cluster.kq(f"topic describe {topic}")["summary"]
    return described["flush_replicas"]


def write(cluster: ServiceCluster) -> dict[str, Any]:
    work = Workload(cluster)
    work.create(TOPIC, PARTITIONS, {})
    work.create(SYNCED_TOPIC, 1, {"flush.replicas": ALL})
    wait_count(cluster, PARTITIONS)
    for topic, logs in work.logs.items():
        for partition in range(len(logs)):
            work.write(topic, partition, [[PAST_MS, None, "before the upgrade", []]])

    state = work.client.state()
    assert {name: topic["logs"] for name, topic in state["topics"].items()} == work.logs

    # A controller would remove the first broker that stops from the ISRs, and their leaders would then drop the commit sets.
    assert cluster.controller
    assert cluster.controller.stop() == 0
    wait_count(cluster, PARTITIONS)
    cluster.stop()
    return {"state": state}
