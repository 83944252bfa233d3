"""Partitions with commit sets whose three brokers have crashed, and which have no leader until two logs are compared.

The first broker has lost the last committed batch of each partition. It has been back alone, and has then stopped cleanly.
"""

import os
import signal
import time
from typing import Any

import commit_sets
import write_ahead
from commit_sets import PARTITIONS, TOPIC
from generate import FOREVER_MS, PAST_MS, Workload
from nodes import Node, eventually
from services import ServiceCluster

SESSION_TIMEOUT_S = 4
# Neither a checkpoint nor the write-ahead log may show the first broker that it has lost records.
SETTINGS = commit_sets.METRICS_SETTINGS | {
    "broker.session.timeout.ms": str(SESSION_TIMEOUT_S * 1000),
    "log.flush.offset.checkpoint.interval.ms": "3600000",
    "replica.high.watermark.checkpoint.interval.ms": FOREVER_MS,
    "log.write.ahead.max.bytes": "0",
}
NO_LEADER = -1
LOST_TEXT = "not synced by the first broker"


def leaders(cluster: ServiceCluster) -> set[int]:
    return {partition["leader"] for partition in cluster.client.topics()[TOPIC]["partitions"]}


def check_stays_leaderless(cluster: ServiceCluster) -> None:
    """The controller waits half a session timeout for brokers that are down, so this watches for twice as long."""
    eventually("the partitions have no leader", lambda: leaders(cluster) == {NO_LEADER})

    deadline = time.monotonic() + SESSION_TIMEOUT_S
    while time.monotonic() < deadline:
        assert leaders(cluster) == {NO_LEADER}
        time.sleep(0.1)
    assert commit_sets.count(cluster.first) == PARTITIONS


def crash_brokers(cluster: ServiceCluster) -> None:
    # A leader that outlived a follower would drop its commit set.
    for node in cluster.running():
        assert node.process
        node.process.send_signal(signal.SIGSTOP)

    # The first broker is fenced last, so that it stays eligible and only the commit set keeps it from leading.
    for node in reversed(cluster.running()):
        node.kill()
        if cluster.controller:
            wait_fenced(cluster.controller, node)


def wait_fenced(controller: Node, broker: Node) -> None:
    """No broker can answer a client, so this reads the controller's log messages."""
    message = f"broker fenced broker={broker.id} "
    eventually(f"broker {broker.id} is fenced", lambda: any(message in line for line in controller.lines()))


def write(cluster: ServiceCluster) -> dict[str, Any]:
    work = Workload(cluster)
    work.create(TOPIC, PARTITIONS, {})
    commit_sets.wait_count(cluster, PARTITIONS)
    for partition in range(PARTITIONS):
        work.write(TOPIC, partition, [[PAST_MS, None, "on all disks", []]])

    sizes = {path: path.stat().st_size for path in cluster.data.glob(f"node-1?/{TOPIC}-*/*.log")}
    for partition in range(PARTITIONS):
        work.write(TOPIC, partition, [[PAST_MS, None, LOST_TEXT, []]])
    crash_brokers(cluster)

    # The page cache survives a kill, so the unsynced batches are cut off here.
    for path, size in sizes.items():
        os.truncate(path, size)
    holders = sorted(path.relative_to(cluster.data).parts[0][:-1] for path in write_ahead.files_with(cluster.data, LOST_TEXT))
    assert holders == ["node-2"] * PARTITIONS + ["node-3"] * PARTITIONS, holders

    if cluster.zookeeper:
        # The sessions of the crashed brokers must expire first.
        time.sleep(SESSION_TIMEOUT_S)
    cluster.first.start()
    check_stays_leaderless(cluster)
    assert "log_incomplete" not in cluster.health()

    cluster.stop()
    if cluster.controller:
        assert cluster.controller.stop() == 0
    if cluster.zookeeper:
        cluster.zookeeper.stop()
    return {"logs": work.logs[TOPIC]}
