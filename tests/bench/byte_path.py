"""Counts the system calls, context switches and page faults of one bulk Produce request on a leader and on a follower.

Usage: python3 byte_path.py BIN_DIR, as root, with perf and openssl installed.
Three brokers run on their defaults with KQD_CORES=8, first in plaintext and then with TLS on their client listener, which
replication uses too. The requests have acks=all, and are sent one at a time.
"""

import contextlib
import importlib
import os
import socket
import ssl
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from types import SimpleNamespace
from typing import Any

sys.path.insert(0, str(Path(__file__).parents[1] / "clients"))
raw = importlib.import_module("raw")
server = importlib.import_module("server")

NODES = (1, 2, 3)
TOPIC = "bulk"
# The number of batches in a request, and of 1 KB records in each batch.
REQUESTS = {"ten batches of 16 KB": (10, 16), "one batch of 250 KB": (1, 250)}
PARTITIONS = 10
# The write-ahead log reaches its full size during the warm-up.
WARM_UP_REQUESTS = 800
COUNTED_REQUESTS = 500
PRODUCE_VERSION = 3
EVENTS = {
    "raw_syscalls:sys_enter": "system calls",
    "context-switches": "context switches",
    "page-faults": "page faults",
}
PERF_START_SECONDS = 0.3


def free_port() -> int:
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        return int(unused.getsockname()[1])


def tls_settings(directory: Path) -> dict[str, str]:
    key = directory / "key.pem"
    certificate = directory / "certificate.pem"
    request = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=broker"]
    request += ["-addext", "subjectAltName=IP:127.0.0.1", "-keyout", str(key), "-out", str(certificate)]
    subprocess.run(request, check=True, capture_output=True)
    key.write_text(key.read_text() + certificate.read_text())
    return {
        "ssl.keystore.type": "PEM",
        "ssl.keystore.location": str(key),
        "ssl.truststore.type": "PEM",
        "ssl.truststore.location": str(certificate),
    }


def start_cluster(binaries: Path, protocol: str, stack: contextlib.ExitStack) -> tuple[list[Any], Any]:
    """Returns the brokers, and a connection to the first, which leads every partition of the topic."""
    directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
    security = tls_settings(directory) if protocol == "SSL" else {}
    ports = {node: {name: free_port() for name in ("DATA", "PLAINTEXT", "CONTROLLER")} for node in NODES}
    brokers = []
    for node in NODES:
        settings = {
            "node.id": node,
            "controller.quorum.voters": ",".join(f"{id}@127.0.0.1:{ports[id]['CONTROLLER']}" for id in NODES),
            "listeners": ",".join(f"{name}://127.0.0.1:{port}" for name, port in ports[node].items()),
            "listener.security.protocol.map": f"DATA:{protocol},PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
            "inter.broker.listener.name": "DATA",
            "log.dirs": "data",
            "min.insync.replicas": 2,
        }
        broker = server.Server(binaries, directory / str(node), settings | security)
        broker.environment["KQD_CORES"] = "8"
        stack.callback(broker.close)
        broker.launch()
        brokers.append(broker)
    for broker in brokers:
        broker.wait_ready()

    create = [str(binaries / "kq"), "topic", "create", TOPIC, "--wait", "--quiet"]
    create += ["--replica-assignment", ",".join(["1:2:3"] * PARTITIONS), "-b", f"127.0.0.1:{ports[1]['PLAINTEXT']}"]
    subprocess.run(create, check=True, stdout=subprocess.DEVNULL)
    connection = stack.enter_context(raw.Conn(SimpleNamespace(host="127.0.0.1", port=ports[1]["DATA"])))
    if security:
        context = ssl.create_default_context(cafile=security["ssl.truststore.location"])
        connection.s = context.wrap_socket(connection.s, server_hostname="127.0.0.1")
    return brokers, connection


def produce(connection: Any, batches: int, batch: bytes, requests: int) -> None:
    body = raw.body(raw.PRODUCE, PRODUCE_VERSION).str(None).i16(-1).i32(20_000).i32(1).str(TOPIC)
    body.array(range(batches), lambda partition: body.i32(partition).bytes(batch))
    for _ in range(requests):
        response = connection.call(raw.PRODUCE, PRODUCE_VERSION, body.b)
        response.length()
        response.str()
        for _ in range(response.length()):
            partition = response.i32()
            if error := response.i16():
                sys.exit(f"the write to partition {partition} failed with error code {error}")
            # The base offset and the append time.
            response.take(16)


def start_counting(pid: int) -> subprocess.Popen[str]:
    """The counters run until the input is closed."""
    command = ["perf", "stat", "-x", ",", "-e", ",".join(EVENTS), "-p", str(pid), "--", "cat"]
    return subprocess.Popen(command, stdin=subprocess.PIPE, stderr=subprocess.PIPE, text=True)


def describe(perf_output: str) -> str:
    lines = (line.split(",") for line in perf_output.splitlines())
    counts = {fields[2]: int(fields[0]) for fields in lines if len(fields) > 2}
    return ", ".join(f"{counts[event] / COUNTED_REQUESTS:.1f} {name}" for event, name in EVENTS.items())


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    for protocol in ("PLAINTEXT", "SSL"):
        with contextlib.ExitStack() as stack:
            brokers, connection = start_cluster(Path(sys.argv[1]), protocol, stack)
            for name, (batches, records) in REQUESTS.items():
                batch = raw.batch([(None, os.urandom(1000))] * records)
                produce(connection, batches, batch, WARM_UP_REQUESTS)
                counters = [start_counting(broker.process.pid) for broker in brokers[:2]]
                time.sleep(PERF_START_SECONDS)
                produce(connection, batches, batch, COUNTED_REQUESTS)
                for role, counter in zip(("leader", "follower"), counters, strict=True):
                    print(f"{protocol}, {name}, {role}: {describe(counter.communicate()[1])}", flush=True)


if __name__ == "__main__":
    main()
