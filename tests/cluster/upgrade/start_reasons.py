"""Three Raft nodes. The first has advanced two log start offsets for different reasons while their follower was down."""

from typing import Any

from nodes import eventually
from services import ServiceCluster

import mirror

SETTINGS = {"broker.session.timeout.ms": "30000", "min.insync.replicas": "1"}
TRIMMED, EXPIRED = "trimmed", "expired"
FOLLOWER = 3


def stored_reasons(cluster: ServiceCluster) -> dict[str, str]:
    """The first node's reason for each topic."""
    lines = [line.split() for path in cluster.data.glob("node-1?/.kq_start_reasons") for line in path.read_text().splitlines()]
    return {fields[0]: fields[3] for fields in lines if fields[0] in (TRIMMED, EXPIRED)}


def write(cluster: ServiceCluster) -> dict[str, Any]:
    for topic in (TRIMMED, EXPIRED):
        cluster.kq(f"topic create {topic} --replica-assignment 1:{FOLLOWER} --wait")
    cluster.kq(f"config set topic {TRIMMED} retention.ms=-1")
    cluster.client.wait_in_sync()
    for topic in (TRIMMED, EXPIRED):
        mirror.append(cluster, topic, "first")
        mirror.append(cluster, topic, "second")
    untouched = cluster.client.read(EXPIRED, 0)

    cluster.nodes[FOLLOWER].stop()
    cluster.client.wait_in_sync()
    cluster.kq(f"topic trim {TRIMMED} --to 3 -y")
    # The records are an hour old.
    cluster.kq("config set broker 1 log.retention.ms=60000 -y")
    reasons = {TRIMMED: "request", EXPIRED: "own-retention"}
    eventually(f"the stored reasons are {reasons}", lambda: stored_reasons(cluster) == reasons)
    cluster.kq("config unset broker 1 log.retention.ms -y")

    on_leader = {topic: cluster.client.read(topic, 0) for topic in (TRIMMED, EXPIRED)}
    assert [log["start"] for log in on_leader.values()] == [3, 6], on_leader
    cluster.stop()
    return {"on_leader": on_leader, "on_follower": on_leader | {EXPIRED: untouched}}
