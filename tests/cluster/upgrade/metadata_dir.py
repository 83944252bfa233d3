"""A node whose metadata log is in a directory outside log.dirs."""

from pathlib import Path
from typing import Any

import generate
from generate import Workload
from services import ServiceCluster

SETTING, DIRECTORY = "metadata.log.dir", "data/metadata"
SETTINGS = {SETTING: DIRECTORY}


def metadata_logs(cluster_directory: Path) -> list[str]:
    """The directories that have a metadata log."""
    return [str(log.parent.relative_to(cluster_directory)) for log in cluster_directory.glob("data/*/__cluster_metadata-0")]


def write(cluster: ServiceCluster) -> dict[str, Any]:
    work = Workload(cluster)
    for topic in ("orders", "idempotent"):
        work.create(topic, *generate.TOPICS[topic])
    work.producer = work.client.new_producer()
    work.round()
    work.commit("manual", [["orders", 0, 7, "with metadata"]])
    state = work.client.state()
    assert {name: topic["logs"] for name, topic in state["topics"].items() if topic["logs"]} == work.logs

    cluster.stop()
    assert metadata_logs(cluster.directory) == [DIRECTORY]
    return {"state": state, "retries": work.retries}
