"""A primary and its standby in the middle of a failback. Each stores the other's address, so both use reserved ports."""

from pathlib import Path
from typing import Any

from features import PAYMENTS
from nodes import eventually
from services import ServiceCluster

import mirror

NAME, TOPIC = "primary", "orders"
# The first group has continued on the standby. The second has read the unreplicated records, and has not run since.
MOVED_GROUP, IDLE_GROUP = "moved", "idle"
# The exit code of kq after a timeout.
TIMED_OUT = 124


def clusters(binaries: Path, directory: Path, settings: dict[str, str], ports: list[int]) -> list[ServiceCluster]:
    """The primary and the standby. A single node uses only the first and the seventh of its ports."""
    return [
        ServiceCluster(binaries, directory, settings, None, reserved=ports),
        ServiceCluster(binaries, directory / "standby", settings, None, reserved=ports[1:]),
    ]


def states(cluster: ServiceCluster) -> tuple[str, str]:
    """The state of the mirror, and that of TOPIC in it."""
    status = cluster.kq(f"mirror status {NAME}", (0, mirror.UNHEALTHY))
    return status["mirror"][0]["state"], {row["topic"]: row["state"] for row in status["topics"]}.get(TOPIC, "")


def values(cluster: ServiceCluster, topic: str, partition: int = 0) -> list[str]:
    return [record[3] for record in cluster.client.read(topic, partition)["records"]]


def write_fenced(primary: ServiceCluster, standby: ServiceCluster, mirror_flags: str = "") -> None:
    """Ends after the first step of the failback, when only the primary has its unreplicated records."""
    primary.client.create(TOPIC, 1)
    primary.client.create(PAYMENTS, 2)
    mirror.append(primary, TOPIC, "common")
    primary.features.end(primary.features.begin("common", None), True, 5)
    for group in (MOVED_GROUP, IDLE_GROUP):
        primary.client.commit(group, [[TOPIC, 0, 2, ""]])
    standby.kq(f"mirror create {NAME} --from {primary.bootstrap} -c sync.interval.ms=200 {mirror_flags}")
    for group in (MOVED_GROUP, IDLE_GROUP):
        # The first sync may store a lower offset, because it stops at the end of the copy.
        eventually(f"the offset of {group} is copied", lambda g=group: standby.client.committed(g) == [[TOPIC, 0, 2, ""]])
    mirror.wait_copied(standby, primary, [TOPIC, PAYMENTS])
    eventually("the transaction is copied", lambda: standby.features.read_committed() == [["common"]] * 2)

    standby.stop()
    mirror.append(primary, TOPIC, "unreplicated")
    primary.client.commit(IDLE_GROUP, [[TOPIC, 0, 6, ""]])
    producer = primary.features.begin("unreplicated", None)
    primary.first.kill()
    standby.start(standby.binaries)
    standby.kq(f"mirror failover {NAME} -y")
    mirror.append(standby, TOPIC, "after the failover")
    standby.client.commit(MOVED_GROUP, [[TOPIC, 0, 5, ""]])

    # The open transaction holds the command at the fence, until it gives up.
    primary.start(primary.binaries)
    standby.kq_text(f"mirror failback {NAME} --catch-up -y --timeout 5s", (TIMED_OUT,))
    primary.features.end(producer, True, 5)
    eventually("the primary is fenced", lambda: states(primary) == ("fenced", "fenced"))


def write(primary: ServiceCluster, standby: ServiceCluster, catches_up: bool) -> dict[str, Any]:
    write_fenced(primary, standby)
    if catches_up:
        standby.kq(f"mirror failback {NAME} --catch-up -y")
    primary.stop()
    mirror.append(standby, TOPIC, "during the upgrade")
    standby.stop()
    return {}
