"""Observes a cluster's bucket: the progress of uploads, and the records that only the bucket has."""

import sys
from pathlib import Path
from typing import Any

from cluster_client import connect
from nodes import eventually
from services import ServiceCluster

sys.path.append(str(Path(__file__).parents[2] / "clients"))
import raw

# Special timestamps of ListOffsets.
LATEST, EARLIEST, EARLIEST_LOCAL = -1, -2, -4


def offset_at(cluster: ServiceCluster, topic: str, partition: int, timestamp: int) -> int:
    with connect(cluster.client.leader(topic, partition)) as connection:
        error, _, offset = raw.list_offsets(connection, topic, timestamp, 8, partition)
    assert error == 0, f"ListOffsets of {topic}-{partition} failed with error {error}"
    return offset


def backed_up(cluster: ServiceCluster) -> list[dict[str, Any]]:
    """The topics in the cluster's own backup, including deleted ones."""
    listed = cluster.kq("restore --list")
    own = [backup["backup"] for backup in listed["backups"] if backup["own"]]
    return [row for row in listed["topics"] if row["backup"] in own]


def wait_uploaded(cluster: ServiceCluster) -> None:
    """Waits until the bucket has every record, and the tiered topics have none on disk."""

    def is_uploaded() -> bool:
        rows = {row["topic"]: row for row in backed_up(cluster) if not row["deleted"]}
        assert rows.keys() == {name for name in cluster.client.topics() if not name.startswith("__")}, rows
        for name, row in rows.items():
            start, local_start, end = (
                sum(offset_at(cluster, name, partition, which) for partition in range(row["partitions"]))
                for which in (EARLIEST, EARLIEST_LOCAL, LATEST)
            )
            assert row["offsets"] == end - start, (row, start, end)
            assert row["type"] != "tiered" or local_start == end, (row, local_start, end)
        return True

    eventually("all records are uploaded", is_uploaded)


def segments(bucket: Path, topic_id: str = "*") -> set[Path]:
    return set(bucket.glob(f"topics/{topic_id}/*/*.segment"))


def check_logs(cluster: ServiceCluster, logs: dict[str, list[dict[str, Any]]]) -> None:
    """Compares the records of each topic, and looks up each of their timestamps."""
    for topic, partitions in logs.items():
        for partition, log in enumerate(partitions):
            # A restored copy moves its log start offset after its records have arrived.
            eventually(
                f"{topic}-{partition} starts at {log['start']}",
                lambda t=topic, p=partition, log=log: offset_at(cluster, t, p, EARLIEST) == log["start"],
            )
            assert cluster.client.read(topic, partition) == log, f"{topic}-{partition}"
            for timestamp in {record[1] for record in log["records"]}:
                first = next(record[0] for record in log["records"] if record[1] >= timestamp)
                assert offset_at(cluster, topic, partition, timestamp) == first, f"{topic}-{partition} at {timestamp}"
