"""Instructions that the core runs for one Produce and one Fetch request, counted by valgrind's callgrind.

Usage: python3 instructions.py MICRO, the executable that `cargo bench --bench micro --no-run` builds.
A step lasts from the request's frame to its reply. Storage answers at once, and its own work is not counted.
"""

import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

WARMUP_STEPS = 1_000
STEPS = 10_000


def count(executable: str, request: str, steps: int) -> int:
    """The instructions of a whole run, including its setup."""
    with tempfile.TemporaryDirectory() as directory:
        profile = Path(directory) / "callgrind.out"
        valgrind = ["valgrind", "--quiet", "--tool=callgrind", f"--callgrind-out-file={profile}"]
        status = subprocess.run([*valgrind, executable, "--steps", request, str(steps)], check=False).returncode
        if status != 0:
            sys.exit(f"{executable} failed under valgrind with status {status}")
        total = re.search(rb"^(?:summary|totals): (\d+)", profile.read_bytes(), re.MULTILINE)
    if total is None:
        sys.exit("callgrind's profile has no total")
    return int(total[1])


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    if shutil.which("valgrind") is None:
        sys.exit("install valgrind to count instructions")
    for request in ("produce", "fetch"):
        short, long = (count(sys.argv[1], request, steps) for steps in (WARMUP_STEPS, WARMUP_STEPS + STEPS))
        print(f"{request}: {round((long - short) / STEPS)} instructions per step")


if __name__ == "__main__":
    main()
