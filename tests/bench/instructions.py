"""Instructions for one request and for one replicated batch, counted by valgrind's callgrind.

Usage: python3 instructions.py MICRO COUNTS, the executables of the benchmark `micro` and of the test `counts`.
A step lasts from the request's frame to its reply. Storage answers at once, and its own work is not counted.
A batch includes all three nodes with their storage, and the test's client and disks.
"""

import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

WARMUP_STEPS = 1_000
STEPS = 10_000
WARMUP_BATCHES = 100
BATCHES = 2_000


def count(command: list[str], batches: int = 0) -> int:
    """The instructions of a whole run, including its setup."""
    with tempfile.TemporaryDirectory() as directory:
        profile = Path(directory) / "callgrind.out"
        valgrind = ["valgrind", "--quiet", "--tool=callgrind", f"--callgrind-out-file={profile}"]
        env = os.environ | {"KQ_COUNTED_BATCHES": str(batches)}
        status = subprocess.run([*valgrind, *command], env=env, stdout=subprocess.DEVNULL, check=False).returncode
        if status != 0:
            sys.exit(f"{command[0]} failed under valgrind with status {status}")
        total = re.search(rb"^(?:summary|totals): (\d+)", profile.read_bytes(), re.MULTILINE)
    if total is None:
        sys.exit("callgrind's profile has no total")
    return int(total[1])


def main() -> None:
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    if shutil.which("valgrind") is None:
        sys.exit("install valgrind to count instructions")
    micro, counts = sys.argv[1:]
    for request in ("produce", "fetch"):
        short, long = (count([micro, "--steps", request, str(n)]) for n in (WARMUP_STEPS, WARMUP_STEPS + STEPS))
        print(f"{request}: {round((long - short) / STEPS)} instructions per step")
    for load in ("light_load", "full_load"):
        short, long = (count([counts, "--exact", load], n) for n in (WARMUP_BATCHES, WARMUP_BATCHES + BATCHES))
        print(f"{load}: {round((long - short) / BATCHES)} instructions per batch")


if __name__ == "__main__":
    main()
