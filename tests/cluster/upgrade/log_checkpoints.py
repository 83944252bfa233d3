"""A node after a crash. Its log has a checkpoint with a producer's state, and one more batch follows the checkpoint."""

from pathlib import Path
from typing import Any

from generate import FOREVER_MS, FUTURE_MS, Workload
from nodes import eventually
from services import ServiceCluster

# The scrub and the write-ahead log would add reads that depend on timing.
SETTINGS = {
    "log.flush.offset.checkpoint.interval.ms": "100",
    "log.scrub.bytes.per.second": "0",
    "log.write.ahead.max.bytes": "0",
}
TOPIC = "idempotent"
# A log gets a checkpoint when it has grown by 256 KiB.
LARGE_BYTES, LARGE_BATCHES = 300_000, 20
# The position of the offset in .kq_checkpoint.
OFFSET_AT = 10


def has_checkpoint(data: Path, offset: int) -> bool:
    """Whether the checkpoint and the recovery point are both stored at `offset`."""
    (log,) = data.glob(f"*/{TOPIC}-0")
    stored = (log / ".kq_checkpoint").read_bytes()[OFFSET_AT:]
    recovery_points = (log.parent / "recovery-point-offset-checkpoint").read_text()
    return stored.startswith(offset.to_bytes(8, "big")) and f"\n{TOPIC} 0 {offset}\n" in recovery_points


def bytes_read(cluster: ServiceCluster) -> int:
    """The bytes that the node has read since its start, from the page cache too."""
    assert cluster.first.process
    lines = Path(f"/proc/{cluster.first.process.pid}/io").read_text().splitlines()
    return int(dict(line.split(": ") for line in lines)["rchar"])


def write(cluster: ServiceCluster) -> dict[str, Any]:
    work = Workload(cluster)
    work.create(TOPIC, 1, {"segment.ms": FOREVER_MS})
    producer = work.client.new_producer()
    # Only the checkpoint knows this batch after the crash, unless the whole segment is read.
    records = [[FUTURE_MS, None, "before the checkpoint", []]]
    sequence = (*producer, 0)
    retries = [{"sequence": sequence, "records": records, "offset": work.write(TOPIC, 0, records, sequence=sequence)}]

    for _ in range(LARGE_BATCHES):
        work.write(TOPIC, 0, [[FUTURE_MS, None, "x" * LARGE_BYTES, []]])
    eventually("the log has a checkpoint", lambda: has_checkpoint(cluster.data, 1 + LARGE_BATCHES))
    work.write(TOPIC, 0, [[FUTURE_MS, None, "after the checkpoint", []]])
    cluster.first.kill()
    return {"log": work.logs[TOPIC][0], "retries": retries}
