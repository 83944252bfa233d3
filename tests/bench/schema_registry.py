"""Measures schema registries.

    schema_registry.py lookups URL [URL…]   lookups by ID per second of any registry, and the ratio to the last one
    schema_registry.py start BIN_DIR        kqd's start time and memory with 10,000 and 100,000 versions, and with
                                            the registry off

`lookups` takes plain HTTP without a login, and registers the subjects kq-bench-N in each registry.
"""

import argparse
import contextlib
import itertools
import json
import pathlib
import re
import selectors
import socket
import statistics
import subprocess
import sys
import tempfile
import time
import urllib.parse
import urllib.request

sys.path.append(str(pathlib.Path(__file__).parents[1] / "clients"))
from server import Server

SCHEMAS = 100
VERSIONS_PER_SUBJECT = 10
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def schema(number):
    fields = [{"name": f"field_{index}", "type": ["null", "string"], "default": None} for index in range(10)]
    return json.dumps({"type": "record", "name": f"Bench{number}", "fields": fields}, separators=(",", ":"))


def call(url, body=None):
    headers = {"Content-Type": "application/vnd.schemaregistry.v1+json"}
    with OPENER.open(urllib.request.Request(url, body and json.dumps(body).encode(), headers), timeout=60) as response:
        return json.load(response)


def register(url):
    return [call(f"{url}/subjects/kq-bench-{n}/versions", {"schema": schema(n)})["id"] for n in range(SCHEMAS)]


def is_complete(response):
    head, separator, body = response.partition(b"\r\n\r\n")
    if not separator:
        return False
    if not head.startswith(b"HTTP/1.1 200"):
        raise SystemExit(f"a lookup failed: {head.decode()}")
    length = re.search(rb"(?i)content-length: *(\d+)", head)
    return len(body) >= int(length[1]) if length else body.endswith(b"0\r\n\r\n")


def lookup_rate(url, ids, connections, seconds):
    """Each connection has one request in flight. Plain sockets keep the client from being the limit."""
    parts = urllib.parse.urlsplit(url)
    lines = (f"GET {parts.path}/schemas/ids/{it} HTTP/1.1\r\nHost: {parts.netloc}\r\n\r\n" for it in ids)
    requests, count = itertools.cycle(line.encode() for line in lines), 0
    with selectors.DefaultSelector() as selector, contextlib.ExitStack() as sockets:
        for _ in range(connections):
            connection = sockets.enter_context(socket.create_connection((parts.hostname, parts.port or 80)))
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            selector.register(connection, selectors.EVENT_READ, bytearray())
            connection.sendall(next(requests))
        start = time.monotonic()
        while (elapsed := time.monotonic() - start) < seconds:
            for key, _ in selector.select(1):
                if not (received := key.fileobj.recv(65536)):
                    raise SystemExit(f"{url} closed a connection")
                key.data.extend(received)
                if is_complete(key.data):
                    count += 1
                    key.data.clear()
                    key.fileobj.sendall(next(requests))
    return count / elapsed


def lookups(args):
    ids = {url: register(url) for url in (url.rstrip("/") for url in args.urls)}
    rates = {url: [] for url in ids}
    # The registries take turns, and the first round only warms them up.
    for _, url in itertools.product(range(args.runs + 1), ids):
        rates[url].append(lookup_rate(url, ids[url], args.connections, args.seconds))
    *_, peer = (statistics.median(runs[1:]) for runs in rates.values())
    for url, (_, *runs) in rates.items():
        rate = statistics.median(runs)
        print(f"{url}: {rate:,.0f} lookups/s ({min(runs):,.0f} to {max(runs):,.0f}), {rate / peer:.1f} x the last")


@contextlib.contextmanager
def broker(programs, directory, registry):
    """Yields the process ID, the broker's address and the registry's URL."""
    server = Server(programs, directory, {
        "listeners": "PLAINTEXT://127.0.0.1:0", "http.listener": "127.0.0.1:0", "log.dirs": f"{directory}/data",
        "schema.registry.listener": "127.0.0.1:0" if registry else None})
    try:
        server.launch("--quiet")
        # The pause is part of the measured start time.
        ready = server.wait_ready(pause_s=0.001).ready_line()
        yield server.process.pid, re.search(r"://(\S+)", ready)[1], ready.partition(" registry=")[2]
    finally:
        server.stop()


def memory_mib(pid):
    return int(re.search(r"VmRSS:\s*(\d+)", pathlib.Path(f"/proc/{pid}/status").read_text())[1]) / 1024


def records(versions):
    """Input for the console producer."""
    for number in range(versions):
        name = {"subject": f"subject-{number // VERSIONS_PER_SUBJECT}", "version": number % VERSIONS_PER_SUBJECT + 1}
        value = name | {"id": number + 1, "schema": schema(number), "deleted": False}
        yield json.dumps({"key": {"keytype": "SCHEMA", **name, "magic": 1}, "value": value}) + "\n"


def measure_start(programs, versions, runs):
    """The median time until the last schema is served, and the median memory at that moment."""
    results = []
    with tempfile.TemporaryDirectory() as directory:
        with broker(programs, directory, registry=False) as (_, address, _):
            kq = ["env", f"KQ_CONFIG_HOME={directory}", programs / "kq", "-b", address]
            subprocess.run([*kq, "topic", "create", "_schemas", "-p", "1", "-c", "cleanup.policy=compact", "-q"],
                           stdout=subprocess.DEVNULL, check=True)
            subprocess.run([*kq, "produce", "_schemas", "--input", "json", "--no-registry", "-q"],
                           input="".join(records(versions)), text=True, check=True)
        for _ in range(runs):
            begin = time.monotonic()
            with broker(programs, directory, registry=True) as (pid, _, url):
                call(f"{url}/schemas/ids/{versions}")
                results.append((time.monotonic() - begin, memory_mib(pid)))
    return [statistics.median(column) for column in zip(*results, strict=True)]


def start(args):
    with tempfile.TemporaryDirectory() as directory, broker(args.programs, directory, registry=False) as (pid, _, _):
        time.sleep(3)
        print(f"registry off: {memory_mib(pid):.1f} MiB when idle")
    small, large = (measure_start(args.programs, versions, args.runs) for versions in (10_000, 100_000))
    for versions, (seconds, memory) in (("10,000", small), ("100,000", large)):
        print(f"{versions} versions: serving after {seconds:.2f} s, with {memory:.1f} MiB")
    print(f"ratio: {large[0] / small[0]:.1f} x the time, {large[1] / small[1]:.1f} x the memory")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    commands = parser.add_subparsers(required=True)
    of_lookups, of_start = commands.add_parser("lookups"), commands.add_parser("start")
    of_lookups.add_argument("urls", nargs="+", metavar="URL")
    of_lookups.add_argument("--connections", type=int, default=16)
    of_lookups.add_argument("--seconds", type=float, default=5)
    of_start.add_argument("programs", type=pathlib.Path, metavar="BIN_DIR")
    for command, run in ((of_lookups, lookups), (of_start, start)):
        command.add_argument("--runs", type=int, default=3)
        command.set_defaults(run=run)
    args = parser.parse_args()
    args.run(args)


if __name__ == "__main__":
    main()
