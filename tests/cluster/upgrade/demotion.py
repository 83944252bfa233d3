"""Three Raft nodes, of which the operator has demoted the first, with self-healing turned on and paused."""

from typing import Any

from cluster_client import batch
from generate import PAST_MS
from nodes import eventually
from services import ServiceCluster

# The short session of the other fixtures could expire on a loaded machine, which would move leaders too.
SETTINGS = {"broker.session.timeout.ms": "30000"}
TOPIC = "orders"


def create(cluster: ServiceCluster, topic: str) -> None:
    """The preferred leader is the demoted broker."""
    cluster.kq(f"topic create {topic} --replica-assignment 1:2:3 --wait")
    eventually(f"{topic} exists", lambda: topic in cluster.client.topics())
    cluster.client.wait_in_sync()


def marks(cluster: ServiceCluster) -> list[str | None]:
    return [row["demoted"] for row in cluster.kq("broker list")]


def healing(cluster: ServiceCluster) -> dict[str, bool]:
    reply = cluster.features.any_node("HealCluster", 0)
    return {"enabled": reply["IsEnabled"], "paused": reply["IsPaused"]}


def write(cluster: ServiceCluster) -> dict[str, Any]:
    create(cluster, TOPIC)
    cluster.client.produce(TOPIC, 0, batch([[PAST_MS, None, "before the demotion", []]]))
    cluster.kq("config set cluster self.healing.enable=true")
    cluster.kq("cluster heal pause")
    cluster.kq("broker demote 1")
    eventually("broker 2 leads", lambda: cluster.client.leader(TOPIC, 0).id == 2)
    cluster.client.produce(TOPIC, 0, batch([[PAST_MS, None, "after the demotion", []]]))
    log = cluster.client.read(TOPIC, 0)
    assert log["end"] == 2, log
    cluster.stop()
    return {"log": log}
