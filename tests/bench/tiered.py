"""Benchmarks of tiered storage on a local S3 server. Each row compares kqd with a peer in the same run.

Usage: python3 tests/bench/tiered.py BIN_DIR [ROW...] [--scale FACTOR], after `tests/run clients` has installed SeaweedFS.
"""
import argparse
import concurrent.futures
import contextlib
import json
import os
import pathlib
import re
import socket
import statistics
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).parents[1] / "clients"))
CACHE = pathlib.Path(os.environ.get("XDG_CACHE_HOME", pathlib.Path.home() / ".cache")) / "kq-tests"
CACHE = pathlib.Path(os.environ.get("KQ_CACHE", CACHE))
os.environ.setdefault("KQ_WEED", str(CACHE / "seaweedfs/bin/weed"))
os.environ.setdefault("KAFKA_JARS", "")
os.environ.setdefault("KQD_CORES", str(len(os.sched_getaffinity(0))))

import raw
from cluster import Cluster
from s3 import Proxy, S3Server

import broker

MIB, GIB = 1 << 20, 1 << 30
SEGMENT_BYTES = 128 * MIB
EARLIEST_LOCAL, LATEST = -4, -1
SETTINGS = {
    "log.flush.interval.messages": 2**63 - 1,
    "log.segment.bytes": SEGMENT_BYTES,
    "log.segment.delete.delay.ms": 250,
    "log.remote.backup.enable": "false",
    "remote.log.manager.task.interval.ms": 200,
}
TIER = "--set=remote.storage.enable=true"


def kq(target, *args):
    command = [broker.BIN / "kq", *map(str, args), "-b", target.bootstrap, "-o", "json", "-q"]
    result = subprocess.run(command, capture_output=True, check=False, env={"HOME": "/nonexistent"})
    if result.returncode:
        sys.exit(f"{command}: {result.stdout.decode()} {result.stderr.decode()}")
    return json.loads(result.stdout)["data"]


def fill(target, topic, size):
    """Writes with the load of the row `16k-16`."""
    kq(target, "bench", "produce", "-t", topic, "--num-records", size // 1024, "--record-size", 1024,
       "--records-per-batch", 16, "--connections", 16)


def wait_until(holds, pause_s=0.05):
    deadline = time.monotonic() + 1800
    while not holds():
        if time.monotonic() > deadline:
            sys.exit("no result within 30 minutes")
        time.sleep(pause_s)


def offset(node, topic, which, partition=0):
    with raw.Conn(node) as connection:
        return raw.list_offsets(connection, topic, which, 9, partition)[2]


def offload(node, topic, partitions=1):
    """Starts to move all records to the bucket. Returns a function that says whether that is done."""
    ends = [offset(node, topic, LATEST, partition) for partition in range(partitions)]
    kq(node, "topic", "alter", topic, TIER, "--set=local.retention.ms=1")
    return lambda: all(offset(node, topic, EARLIEST_LOCAL, partition) == end for partition, end in enumerate(ends))


def cpu_seconds(node):
    fields = pathlib.Path(f"/proc/{node.process.pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def report(measure, value, peer, peer_value, unit, target):
    print(f"  {measure}: {value:.2f} {unit}; {peer}: {peer_value:.2f} {unit}; ratio {value / peer_value:.2f} ({target})",
          flush=True)


def single_broker(directory, store, settings=None):
    return contextlib.closing(broker.Broker("kqd", directory, SETTINGS | store.settings("bench") | (settings or {})))


def upload(directory, s3, scale):
    size = int(GIB * scale)
    with single_broker(directory, s3) as node:
        kq(node.start(), "topic", "create", "first", "second", "paced", "--wait")
        before = cpu_seconds(node)
        fill(node, "first", size)
        received = cpu_seconds(node)
        wait_until(offload(node, "first"))
        uploaded = cpu_seconds(node)
        report("CPU to upload", (uploaded - received) * GIB / size, "to receive", (received - before) * GIB / size,
               "s/GB", "at most 1")

        def p99():
            return kq(node, "bench", "produce", "-t", "paced", "--record-size", 1024, "--records-per-batch", 1,
                      "--connections", 16, "--in-flight", 64, "--throughput", 2000, "--duration", "1s")["p99_ms"]
        fill(node, "second", size)
        os.sync()
        alone = [p99() for _ in range(5)]
        is_done, during = offload(node, "second"), []
        while (latest := p99()) and not is_done():
            during.append(latest)
        if not during:
            sys.exit("the upload took less than one run of the producer: raise --scale")
        report(f"open-loop p99 in {len(during)} runs during uploads", statistics.median(during), "without",
               statistics.median(alone), "ms", "at most 1.5")


def download(store, sizes):
    """Reads the objects as the AWS CLI does by default: ten requests of 8 MiB at a time. Returns MB/s."""
    def read_part(part):
        key, start = part
        with store.request("GET", key, headers={"range": f"bytes={start}-{start + 8 * MIB - 1}"}) as response:
            return len(response.read())
    began = time.monotonic()
    with concurrent.futures.ThreadPoolExecutor(10) as pool:
        total = sum(pool.map(read_part, [(key, at) for key, size in sizes.items() for at in range(0, size, 8 * MIB)]))
    return total / MIB / (time.monotonic() - began)


def read(directory, s3, scale):
    with contextlib.closing(Proxy(s3)) as proxy, single_broker(directory, proxy) as node:
        kq(node.start(), "topic", "create", "old", "--wait")
        fill(node, "old", int(GIB * scale))
        wait_until(offload(node, "old"))
        os.sync()
        proxy.delay_s = 0.05
        sizes = s3.sizes("bench/topics")
        before = download(proxy, sizes)
        consumed = kq(node, "bench", "consume", "-t", "old")["mb_per_sec"]
        report("one consumer", consumed, "parallel download", (before + download(proxy, sizes)) / 2, "MB/s", "at least 0.7")


class CountingProxy(Proxy):
    """Records the size of each piece of a response."""

    def __init__(self, server):
        self.received = []
        super().__init__(server)

    def forward_responses(self, server, client):
        with contextlib.suppress(OSError):
            while data := server.recv(MIB):
                self.received.append(len(data))
                client.sendall(data)
        with contextlib.suppress(OSError):
            client.shutdown(socket.SHUT_RDWR)


def wide(directory, s3, scale):
    """Replays more partitions than the cache has slots."""
    partitions, cache = 100, {"remote.log.cache.bytes": 256 * MIB}
    with contextlib.closing(CountingProxy(s3)) as proxy, single_broker(directory, proxy, cache) as node:
        kq(node.start(), "topic", "create", "wide", "-p", partitions, "--wait")
        fill(node, "wide", int(2 * GIB * scale))
        wait_until(offload(node, "wide", partitions))
        proxy.received.clear()
        kq(node, "bench", "consume", "-t", "wide")
        report(f"downloaded to replay {partitions} partitions", sum(proxy.received) / MIB, "stored",
               sum(s3.sizes("bench/topics").values()) / MIB, "MiB", "at most 1.5")


def replica(directory, s3, scale):
    with contextlib.closing(Cluster("kqd", directory, SETTINGS | s3.settings("bench"))) as cluster:
        leader = cluster.start().seats[1]

        def move(*replicas):
            os.sync()
            began = time.monotonic()
            kq(leader, "topic", "move", "large", "-p", f"0:{','.join(map(str, replicas))}", "-y")
            wait_until(lambda: cluster.partitions("large")[0][2] == list(replicas), 0.01)
            return time.monotonic() - began
        kq(leader, "topic", "create", "large", "--replica-assignment", 1, "--wait")
        size = int(10 * GIB * scale)
        fill(leader, "large", size)
        whole = move(1, 2)
        move(1)
        kq(leader, "topic", "alter", "large", TIER, f"--set=local.retention.bytes={SEGMENT_BYTES}")
        wait_until(lambda: sum(1 for _ in (leader.data / "large-0").glob("*.log")) <= 2)
        report("in sync without tiering", whole, "with", move(1, 3), "s", "at least 10")


def segments(directory, s3, scale):
    partitions = 10

    def restart(node):
        """The time until every partition serves its first record, and the peak memory."""
        def serves():
            with contextlib.suppress(OSError, raw.Closed), raw.Conn(node) as connection:
                responses = (raw.fetch(connection, [("many", p, 0, 1)], wait=500) for p in range(partitions))
                return all(response["partitions"][0]["records"] for response in responses)
            return False
        node.stop()
        began = time.monotonic()
        node.launch()
        wait_until(serves, 0.002)
        took_ms = (time.monotonic() - began) * 1000
        return took_ms, int(re.search(r"VmHWM:\s*(\d+)", pathlib.Path(f"/proc/{node.process.pid}/status").read_text())[1]) / 1024

    with single_broker(directory, s3) as node:
        # Each batch fills a segment.
        kq(node.start(), "topic", "create", "many", "-p", partitions, "-c", "internal.segment.bytes=200", "--wait")
        step, results = int(10_000 * scale), []
        for steps in range(1, 11):
            kq(node, "bench", "produce", "-t", "many", "--num-records", step, "--records-per-batch", 1)
            wait_until(offload(node, "many", partitions))
            if steps in (1, 10):
                count = sum(log["remote_segments"] for log in kq(node, "topic", "describe", "many")["remote"])
                results.append((f"{count:,} segments", *map(statistics.median, zip(*(restart(node) for _ in range(5))))))
        (few, few_ms, few_mib), (many, many_ms, many_mib) = results
        report(f"start with {many}", many_ms, few, few_ms, "ms", "at most 12")
        report(f"memory with {many}", many_mib, few, few_mib, "MiB", "at most 12")


ROWS = {"upload": upload, "read": read, "wide": wide, "replica": replica, "segments": segments}


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("bin_dir", type=pathlib.Path, help="the directory with kq and kqd")
    parser.add_argument("rows", nargs="*", metavar="row", help=f"{', '.join(ROWS)} (default: all)")
    parser.add_argument("--scale", type=float, default=1.0, help="multiplies the sizes, for a quick check")
    args = parser.parse_args()
    if unknown := set(args.rows) - set(ROWS):
        parser.error(f"no row is named {min(unknown)}")
    broker.BIN = args.bin_dir.resolve()
    for name in args.rows or ROWS:
        print(name, flush=True)
        with tempfile.TemporaryDirectory(prefix="kq-tiered-") as directory:
            # A real store is on other machines, so it must not take the producer's or the broker's turn on a core.
            server = S3Server(pathlib.Path(directory, "s3"), niceness=19 if name == "upload" else 0)
            with contextlib.closing(server):
                ROWS[name](pathlib.Path(directory, "kqd"), server.wait_ready(), args.scale)


if __name__ == "__main__":
    main()
