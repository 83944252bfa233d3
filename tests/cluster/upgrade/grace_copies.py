"""A backed-up and a tiered topic whose retention was lowered by mistake. Only the bucket has their first records."""

from pathlib import Path
from typing import Any

import bucket
import generate_services
from nodes import eventually
from services import ServiceCluster
from write_ahead import files_with

import mirror

SETTINGS = generate_services.SETTINGS | {"log.initial.task.delay.ms": "0"}
TOPICS = {"backed-up": {}, "tiered": generate_services.TIERED}


def removed_text(topic: str) -> str:
    return f"removed from {topic}"


def objects(directory: Path, topic: str) -> set[Path]:
    """The objects of the topic's grace copy, in the bucket `directory`."""
    return files_with(directory, removed_text(topic))


def write_topic(cluster: ServiceCluster, topic: str) -> list[list[Any]]:
    """Returns the records that the lowered retention has removed."""
    cluster.client.create(topic, 1, TOPICS[topic])
    for _ in range(3):
        mirror.append(cluster, topic, removed_text(topic))
        bucket.wait_uploaded(cluster)
    log = cluster.client.read(topic, 0)
    uploaded = objects(cluster.bucket, topic)

    cluster.kq(f"config set topic {topic} retention.ms=7")
    eventually(f"{topic} is empty", lambda: bucket.offset_at(cluster, topic, 0, bucket.EARLIEST) == log["end"])
    bucket.wait_uploaded(cluster)

    cluster.kq(f"config unset topic {topic} retention.ms")
    mirror.append(cluster, topic, "after the mistake")
    bucket.wait_uploaded(cluster)
    assert uploaded and objects(cluster.bucket, topic) == uploaded
    return log["records"]


def write(cluster: ServiceCluster) -> dict[str, Any]:
    removed = {topic: write_topic(cluster, topic) for topic in TOPICS}
    cluster.kq("backup now")
    state = cluster.client.state()
    cluster.stop()
    for topic in TOPICS:
        assert not files_with(cluster.data, removed_text(topic)), topic
    return {"state": state, "removed": removed}
