"""Three Raft nodes that crashed during a handover. Its successor is in the ISR, but lacks records written with acks=1."""

import signal
from typing import Any

import raw
from cluster_client import batch, connect
from features import call
from generate import PAST_MS
from nodes import eventually
from services import ServiceCluster

import mirror

# The successor must stay in the ISR while it is paused.
SETTINGS = {"broker.session.timeout.ms": "30000", "replica.lag.time.max.ms": "60000"}
TOPIC = "orders"
# The name of the row's field in the metadata log.
SUCCESSOR_FIELD = b"successor:0"


def leader(cluster: ServiceCluster) -> int:
    return cluster.client.leader(TOPIC, 0).id


def records_of_handovers(cluster: ServiceCluster) -> int:
    return sum(path.read_bytes().count(SUCCESSOR_FIELD) for path in cluster.data.glob("node-1?/__cluster_metadata-0/*.log"))


def write(cluster: ServiceCluster) -> dict[str, Any]:
    # Pausing the active controller would delay the handover by an election.
    (controller,) = [row["id"] for row in cluster.kq("broker list") if row["controller"]]
    successor = 2 if controller == 3 else 3
    cluster.kq(f"topic create {TOPIC} --replica-assignment 1:{successor} --wait")
    cluster.client.wait_in_sync()
    mirror.append(cluster, TOPIC, "on both replicas")
    cluster.kq(f"topic move {TOPIC} -p 0:{successor},1 --wait -y")
    log = cluster.client.read(TOPIC, 0)
    assert leader(cluster) == 1

    paused = cluster.nodes[successor].process
    assert paused
    paused.send_signal(signal.SIGSTOP)
    # The first batch still reaches the socket of the successor, as the answer to its waiting fetch.
    for _ in range(3):
        record = [PAST_MS, None, "only on the leader", []]
        with connect(cluster.first) as connection:
            reply = raw.produce(connection, TOPIC, batch([record]), acks=1)
        assert (reply["error"], reply["base"]) == (0, log["end"]), reply
        log["records"].append([log["end"], *record])
        log["end"] += 1

    call(cluster.first, "ElectLeaders", 2, ElectionType=0, TopicPartitions=None, TimeoutMs=10_000)
    eventually("the handover is recorded", lambda: records_of_handovers(cluster) == 1)
    assert leader(cluster) == 1
    for node in [cluster.nodes[successor], *cluster.running()]:
        node.kill()
    assert records_of_handovers(cluster) == 1, "the handover has ended"
    return {"log": log, "successor": successor}
