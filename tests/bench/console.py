"""Compares the speed of the console producer and consumer with kcat's, on one broker with lines of 100 bytes.

Usage: python3 tests/bench/console.py BIN_DIR [RECORDS], with kcat installed and an optimized kq in BIN_DIR.
"""

import os
import resource
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import NamedTuple

RECORDS_DEFAULT = 400_000
LINE_BYTES = 100
ROUNDS = 3
# By default, kcat pauses whenever its queue is full, and waits 500 ms at the end. That would flatter kq.
KCAT_NO_WAITS = ["-X", "queued.min.messages=10000000", "-X", "queued.max.messages.kbytes=2000000", "-X", "fetch.wait.max.ms=5"]


class Seconds(NamedTuple):
    elapsed: float
    cpu: float


def children_cpu() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def measure(command: list[str], lines: Path) -> Seconds:
    with lines.open("rb") as stdin:
        cpu_before = children_cpu()
        started = time.monotonic()
        subprocess.run(command, stdin=stdin, stdout=subprocess.DEVNULL, check=True)
        return Seconds(time.monotonic() - started, children_cpu() - cpu_before)


def median(runs: list[Seconds]) -> Seconds:
    return Seconds(statistics.median(run.elapsed for run in runs), statistics.median(run.cpu for run in runs))


def compare(name: str, kq_command: list[str], kcat_command: list[str], lines: Path) -> None:
    """Runs the commands in turns, so that other load on the machine affects both alike."""
    kq_runs = []
    kcat_runs = []
    for _ in range(ROUNDS):
        kq_runs.append(measure(kq_command, lines))
        kcat_runs.append(measure(kcat_command, lines))

    kq = median(kq_runs)
    kcat = median(kcat_runs)
    print(f"{name}: kq {kq.elapsed:.3f} s (CPU {kq.cpu:.3f} s), kcat {kcat.elapsed:.3f} s (CPU {kcat.cpu:.3f} s), "
          f"{kcat.elapsed / kq.elapsed:.2f} times kcat's speed (target 2)", flush=True)


def run_rows(kq: str, address: str, lines: Path) -> None:
    common = ["-q", "-b", address]
    for topic in ["written", "read"]:
        subprocess.run([kq, "topic", "create", topic, "-p", "1", "--wait", *common], check=True, stdout=subprocess.DEVNULL)
    measure([kq, "console-producer", "-t", "read", *common], lines)

    write = ["-t", "written", *common]
    compare("Produce", [kq, "console-producer", *write], ["kcat", "-P", *write], lines)

    read = ["-t", "read", "-e", *common]
    kq_read = [kq, "console-consumer", "--from-beginning", *read]
    kcat_read = ["kcat", "-C", "-o", "beginning", *KCAT_NO_WAITS, *read]
    compare("Consume", kq_read, kcat_read, lines)
    compare("Consume as JSON", [*kq_read, "--output", "json"], [*kcat_read, "-J"], lines)


def wait_for_broker(port: int) -> None:
    for _ in range(200):
        with socket.socket() as probe:
            if probe.connect_ex(("127.0.0.1", port)) == 0:
                return
        time.sleep(0.05)
    sys.exit(f"the broker is not listening on port {port}; run `kq playground` to see why")


def main() -> None:
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    kq = os.path.join(sys.argv[1], "kq")
    records = int(sys.argv[2]) if len(sys.argv) > 2 else RECORDS_DEFAULT
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port = probe.getsockname()[1]

    with tempfile.TemporaryDirectory() as home:
        os.environ.update(HOME=home, XDG_CONFIG_HOME=home, XDG_STATE_HOME=home)
        lines = Path(home, "lines")
        lines.write_text(os.urandom(records * LINE_BYTES // 2).hex("\n", LINE_BYTES // 2) + "\n")

        playground = subprocess.Popen([kq, "playground", "-q", "--port", str(port)], stdin=subprocess.DEVNULL,
                                      stdout=subprocess.DEVNULL)
        try:
            wait_for_broker(port)
            run_rows(kq, f"127.0.0.1:{port}", lines)
        finally:
            playground.terminate()
            playground.wait()


if __name__ == "__main__":
    main()
