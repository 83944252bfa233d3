"""The CPU time of kqd's event loop for a batch and for a fetch, while the loop has a core of its own.

Usage: python3 loop_ceiling.py BIN_DIR [SECONDS]
Three brokers run on their defaults. The loop of the first has the last core, and every other thread has the rest.
"""

import contextlib
import importlib
import os
import re
import socket
import subprocess
import sys
import tempfile
import time
import urllib.request
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).parents[1] / "clients"))
server = importlib.import_module("server")

NODES = (1, 2, 3)
# Threads start on demand and inherit the loop's core, so they are pinned after this time.
WARM_UP_SECONDS = 2


def free_port() -> int:
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        return int(unused.getsockname()[1])


class Cluster:
    def __init__(self, binaries: Path, stack: contextlib.ExitStack) -> None:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        self.binaries = binaries
        self.clients = {node: free_port() for node in NODES}
        self.http = {node: free_port() for node in NODES}
        controllers = {node: free_port() for node in NODES}
        voters = ",".join(f"{node}@127.0.0.1:{controllers[node]}" for node in NODES)
        self.nodes: list[Any] = []
        for node in NODES:
            settings = {
                "node.id": node,
                "controller.quorum.voters": voters,
                "listeners": f"PLAINTEXT://127.0.0.1:{self.clients[node]},"
                f"CONTROLLER://127.0.0.1:{controllers[node]}",
                "http.listener": f"127.0.0.1:{self.http[node]}",
                "log.dirs": "data",
                "min.insync.replicas": 2,
            }
            process = server.Server(binaries, directory / str(node), settings)
            process.environment["KQD_CORES"] = "8"
            stack.callback(process.close)
            process.launch()
            self.nodes.append(process)
        for process in self.nodes:
            process.wait_ready()
        self.loop: int = self.nodes[0].process.pid

    def pin(self, own_core: int) -> None:
        others = os.sched_getaffinity(0)
        for thread in Path(f"/proc/{self.loop}/task").iterdir():
            is_loop = int(thread.name) == self.loop
            with contextlib.suppress(ProcessLookupError):
                os.sched_setaffinity(int(thread.name), {own_core} if is_loop else others)

    def sample(self, api: str) -> tuple[float, float]:
        """The loop's CPU time in seconds, and the requests of this API that its broker has answered."""
        with urllib.request.urlopen(f"http://127.0.0.1:{self.http[1]}/metrics") as page:
            pattern = rf'^kqd_requests_total{{api="{api}"}} (\S+)'
            found = re.search(pattern, page.read().decode(), re.MULTILINE)
        schedstat = Path(f"/proc/{self.loop}/task/{self.loop}/schedstat").read_text()
        return int(schedstat.split()[0]) / 1e9, float(found[1]) if found else 0.0

    def measure(self, own_core: int, api: str, load: str, seconds: float) -> str:
        command = [str(self.binaries / "kq"), "bench", *load.split(), "--quiet"]
        command += ["--duration", f"{seconds + 2 * WARM_UP_SECONDS}s"]
        command += ["-b", f"127.0.0.1:{self.clients[1]}"]
        with subprocess.Popen(command, stdout=subprocess.DEVNULL) as client:
            time.sleep(WARM_UP_SECONDS)
            self.pin(own_core)
            cpu_before, requests_before = self.sample(api)
            time.sleep(seconds)
            cpu_after, requests_after = self.sample(api)
        if client.returncode != 0:
            sys.exit(f"the load failed: {' '.join(command)}")
        cpu = cpu_after - cpu_before
        requests = requests_after - requests_before
        return (
            f"{1e6 * cpu / requests:.1f} us each, so {requests / cpu:,.0f} a second on a full core "
            f"(measured at {requests / seconds:,.0f} a second)"
        )


def main() -> None:
    if len(sys.argv) not in (2, 3):
        sys.exit(__doc__)
    seconds = float(sys.argv[2]) if len(sys.argv) == 3 else 60.0
    *others, own_core = sorted(os.sched_getaffinity(0))
    if not others:
        sys.exit("this benchmark needs two cores")
    os.sched_setaffinity(0, others)

    produce = "produce --create-topic --partitions 30 --replication-factor 3 --acks all"
    produce += " --record-size 1024 --records-per-batch 1 --connections 16"
    loads = {
        "led batches, 80 in flight": ("Produce", f"{produce} -t few --in-flight 5"),
        "led batches, 1,280 in flight": ("Produce", f"{produce} -t many --in-flight 80"),
        "fetches of one batch from each of 10 partitions": (
            "Fetch",
            "consume -t few --fetch-size 1200 --repeat --connections 3",
        ),
    }
    with contextlib.ExitStack() as stack:
        cluster = Cluster(Path(sys.argv[1]).resolve(), stack)
        for name, (api, load) in loads.items():
            print(f"{name}: {cluster.measure(own_core, api, load, seconds)}", flush=True)


if __name__ == "__main__":
    main()
