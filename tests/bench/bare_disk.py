"""The most that a volume sustains when every round of appends to many files is synced before the next one.

Usage: python bare_disk.py DIR [SECONDS], with DIR on the volume. Each row writes for SECONDS (default 2) into new files,
one for each directory, as a broker's segments are. The loop checks nothing, so it marks the limit for a broker.
"""

import ctypes
import os
import sys
import tempfile
import time
from collections.abc import Callable

LIBC = ctypes.CDLL(None, use_errno=True)
FALLOC_FL_KEEP_SIZE, SYNC_FILE_RANGE_WRITE = 1, 2
BLOCK_BYTES, BATCH_BYTES, RESERVED_BYTES, ROW_BYTES_MAX = 4096, 16_100, 8 << 20, 1 << 30
# The files, and the batches in a round. Kafka's producer has five requests in flight, each with one batch for a partition.
SHAPES = [(3, 15), (30, 150), (1, 80), (30, 80), (300, 80)]


def call(result: int) -> None:
    if result != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def sync_each(files: list[int]) -> None:
    """All writes start before the first sync, so that one journal commit can cover them."""
    for file in files:
        call(LIBC.sync_file_range(file, ctypes.c_int64(0), ctypes.c_int64(0), SYNC_FILE_RANGE_WRITE))
    for file in files:
        os.fdatasync(file)


def sync_together(files: list[int]) -> None:
    call(LIBC.syncfs(files[0]))


def device_counters(directory: str) -> tuple[int, int]:
    """The writes and the bytes that the device has completed."""
    device = os.stat(directory).st_dev
    with open(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat") as stat:
        fields = stat.read().split()
    return int(fields[4]), int(fields[6]) * 512


def create(directory: str, count: int, reserves: bool) -> list[int]:
    files = []
    for index in range(count):
        os.mkdir(f"{directory}/{index}")
        files.append(os.open(f"{directory}/{index}/segment", os.O_WRONLY | os.O_CREAT))
        if reserves:
            size = ctypes.c_int64(max(RESERVED_BYTES, ROW_BYTES_MAX // count))
            call(LIBC.fallocate(files[-1], FALLOC_FL_KEEP_SIZE, ctypes.c_int64(0), size))
    sync_together(files)
    return files


def measure(
    parent: str, seconds: float, shape: tuple[int, int], sync: Callable[[list[int]], None], reserves: bool, aligns: bool
) -> str:
    count, batches = shape
    batch = os.urandom(BATCH_BYTES + (-BATCH_BYTES % BLOCK_BYTES if aligns else 0))
    with tempfile.TemporaryDirectory(dir=parent) as directory:
        files = create(directory, count, reserves)
        before, started, rounds = device_counters(directory), time.monotonic(), 0
        while time.monotonic() < started + seconds and rounds * batches * len(batch) < ROW_BYTES_MAX:
            targets = [files[(rounds * batches + index) % count] for index in range(batches)]
            for file in targets:
                os.write(file, batch)
            sync(sorted(set(targets)))
            rounds += 1
        elapsed, after = time.monotonic() - started, device_counters(directory)
        for file in files:
            os.close(file)
    written = rounds * batches * len(batch)
    writes, device_bytes = (new - old for new, old in zip(after, before, strict=True))
    return f"{written / elapsed / 1e6:6.1f} {writes / rounds:13.0f} {device_bytes / written:15.2f}"


def main() -> None:
    if len(sys.argv) not in (2, 3):
        sys.exit(__doc__)
    seconds = float(sys.argv[2]) if len(sys.argv) == 3 else 2
    print("files batches sync      space     batch     MB/s  writes/round  bytes per byte")
    for shape in SHAPES:
        for name, sync in (("fdatasync", sync_each), ("syncfs", sync_together)):
            for reserves, aligns in ((False, False), (True, False), (True, True)):
                result = measure(sys.argv[1], seconds, shape, sync, reserves, aligns)
                method = f"{name:9} {'reserved' if reserves else 'growing':9} {'aligned' if aligns else 'as sent':7}"
                print(f"{shape[0]:5} {shape[1]:7} {method} {result}", flush=True)


if __name__ == "__main__":
    main()
