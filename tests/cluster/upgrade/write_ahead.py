"""A node after a power failure, whose last acknowledged writes are only in its write-ahead logs."""

import os
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import generate
from generate import PAST_MS, Workload
from nodes import eventually
from services import ServiceCluster

BLOCK_BYTES, BLOCK_HEADER_BYTES = 4096, 28
# A batch's length field ends here, and counts the bytes after it.
BATCH_PREFIX_BYTES = 12
LOST_TEXT = "only in the write-ahead log"


def files(data: Path) -> list[Path]:
    return sorted(data.glob("*/write-ahead.*"))


def files_with(data: Path, text: str) -> set[Path]:
    return {path for path in data.rglob("*") if path.is_file() and text.encode() in path.read_bytes()}


def segment_sizes(data: Path) -> dict[Path, int]:
    """Leaves out the metadata log, which does not use the write-ahead log."""
    return {path: path.stat().st_size for path in data.glob("*/*/*.log") if path.parent.name != "__cluster_metadata-0"}


def batches(tail: bytes) -> Iterator[bytes]:
    while tail:
        end = BATCH_PREFIX_BYTES + int.from_bytes(tail[BATCH_PREFIX_BYTES - 4 : BATCH_PREFIX_BYTES], "big")
        yield tail[:end]
        tail = tail[end:]


def has_tails(data: Path, sizes: dict[Path, int]) -> bool:
    """Whether the write-ahead logs have every batch that was appended since the segments had these sizes."""
    stored = b"".join(path.read_bytes() for path in files(data))
    payloads = b"".join(stored[at + BLOCK_HEADER_BYTES : at + BLOCK_BYTES] for at in range(0, len(stored), BLOCK_BYTES))
    return all(batch in payloads for path, size in sizes.items() for batch in batches(path.read_bytes()[size:]))


def write(cluster: ServiceCluster) -> dict[str, Any]:
    work = Workload(cluster)
    work.create("orders", 3, {})
    work.create("idempotent", *generate.TOPICS["idempotent"])
    work.create("recreated", 1, {})
    work.producer = work.client.new_producer()

    def is_in_use() -> bool:
        sizes = segment_sizes(cluster.data)
        work.round()
        work.commit("manual", [["orders", 0, 1, "overwritten"]])
        return sizes.keys() == segment_sizes(cluster.data).keys() and has_tails(cluster.data, sizes)

    # The first writes of a directory or a partition sync the segments instead.
    eventually("all partitions use the write-ahead log", is_in_use)
    # The replay must skip the appends of the deleted topic, whose directory had the same name.
    cluster.kq("topic delete recreated -y")
    work.create("recreated", 1, {})
    eventually("the new topic uses the write-ahead log", is_in_use)

    sizes = segment_sizes(cluster.data)
    work.round()
    for partition in range(3):
        # This entry takes several blocks.
        work.write("orders", partition, [[PAST_MS, "large", f"{LOST_TEXT} " * 400, []]])
    work.commit("manual", [["orders", 0, 7, LOST_TEXT]])
    state = work.client.state()
    assert {name: topic["logs"] for name, topic in state["topics"].items() if topic["logs"]} == work.logs
    assert state["groups"] == work.groups, state["groups"]

    # The page cache survives a kill, so the unsynced tails are cut off here: between two batches, or within a header.
    cluster.first.kill()
    assert has_tails(cluster.data, sizes)
    grown = [path for path, size in sorted(sizes.items()) if path.stat().st_size > size]
    for number, path in enumerate(grown):
        os.truncate(path, sizes[path] + number % 2 * 25)
    return {"state": state, "retries": work.retries}
