"""A node that has run with an old copy of its second log directory. `copies` has that copy unused, and the right directory."""

import shutil
from pathlib import Path
from typing import Any

from generate import PAST_MS, Workload
from nodes import eventually
from services import ServiceCluster

COPIES = "copies"
TOPIC, PARTITIONS = "orders", 4


def second_directory(cluster_directory: Path) -> Path:
    """It has no metadata log."""
    return cluster_directory / "data/node-1b"


def keep_copy(cluster_directory: Path, name: str) -> None:
    shutil.copytree(second_directory(cluster_directory), cluster_directory / COPIES / name)


def mount(cluster_directory: Path, name: str) -> None:
    shutil.rmtree(second_directory(cluster_directory))
    shutil.copytree(cluster_directory / COPIES / name, second_directory(cluster_directory))


def without_leader(cluster: ServiceCluster) -> list[int]:
    return sorted(partition["index"] for partition in cluster.client.topics()[TOPIC]["partitions"] if partition["leader"] < 0)


def wait_outdated(cluster: ServiceCluster, partitions: list[int]) -> None:
    cluster.expected_errors.append("is in an outdated copy")
    eventually("health reports the directory", lambda: "is in an outdated copy" in cluster.health())
    eventually(f"the partitions {partitions} are offline", lambda: without_leader(cluster) == partitions)


def write(cluster: ServiceCluster) -> dict[str, Any]:
    work = Workload(cluster)
    work.create(TOPIC, PARTITIONS, {})
    for name in ("old", "complete"):
        cluster.start(cluster.binaries)
        cluster.client.wait_in_sync()
        for partition in range(PARTITIONS):
            work.write(TOPIC, partition, [[PAST_MS, None, f"in the {name} copy", []]])
        cluster.stop()
        keep_copy(cluster.directory, name)

    partitions = sorted(int(log.name.rsplit("-")[-1]) for log in second_directory(cluster.directory).glob(f"{TOPIC}-*"))
    assert 0 < len(partitions) < PARTITIONS, partitions
    mount(cluster.directory, "old")
    cluster.start(cluster.binaries)
    wait_outdated(cluster, partitions)
    cluster.stop()
    return {"logs": work.logs[TOPIC], "partitions": partitions}
