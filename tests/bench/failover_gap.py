"""Longest gap between acknowledgements of a default confluent-kafka producer after kill -9 of its leader.

Usage: python failover_gap.py BIN_DIR [RUNS], with confluent-kafka installed and kq in BIN_DIR.
"""

import itertools
import os
import random
import socket
import statistics
import subprocess
import sys
import tempfile
import time

from confluent_kafka import KafkaException, Producer, libversion
from confluent_kafka.admin import AdminClient

TOPIC = "demo"
INTERVAL = 0.002


def free_ports():
    """The first of ten consecutive free ports, below the ephemeral range."""
    while True:
        first = random.randrange(20000, 30000)
        try:
            for port in range(first, first + 10):
                with socket.socket() as probe:
                    probe.bind(("127.0.0.1", port))
            return first
        except OSError:
            pass


def await_leader(servers, playground):
    admin, end = AdminClient({"bootstrap.servers": servers, "log_level": 0}), time.monotonic() + 30
    while time.monotonic() < end and playground.poll() is None:
        try:
            topic = admin.list_topics(timeout=1).topics.get(TOPIC)
            if topic and 0 in topic.partitions and len(topic.partitions[0].isrs) == 3:
                return topic.partitions[0].leader
        except KafkaException:
            pass
        time.sleep(0.1)
    sys.exit("the playground did not get three in-sync replicas")


def measure(kq, servers, playground, env):
    await_leader(servers, playground)
    acks, errors = [], []
    producer = Producer({"bootstrap.servers": servers, "log_level": 0})

    def delivered(error, _message):
        if error:
            errors.append(error)
        else:
            acks.append(time.monotonic())

    def produce_until(is_done):
        end = time.monotonic() + 60
        while not is_done():
            if time.monotonic() > end:
                sys.exit("no steady acknowledgements within 60 s")
            producer.produce(TOPIC, b"x" * 100, partition=0, on_delivery=delivered)
            time.sleep(INTERVAL)
            producer.poll(0)

    leader = await_leader(servers, playground)
    # librdkafka has timers of one second, so the kill must not always fall on the same phase.
    steady = 2 + random.random()
    produce_until(lambda: acks and time.monotonic() > acks[0] + steady)
    began = time.monotonic()
    kill = subprocess.Popen([kq, "playground", "kill", str(leader), "-q"], env=env)
    produce_until(lambda: kill.poll() is not None)
    if kill.returncode:
        sys.exit("kq playground kill failed")
    killed = time.monotonic()
    produce_until(lambda: acks[-1] > killed + 3)
    if producer.flush(10) or errors:
        sys.exit(f"records were not delivered: {errors[:3]}")
    return max(b - a for a, b in itertools.pairwise(acks) if b > began)


def run_once(kq):
    with tempfile.TemporaryDirectory(prefix="gap-") as home:
        # Private directories, so that `kill` can find only this playground.
        names = ["HOME", "TMPDIR", "KQ_CONFIG_HOME", "XDG_RUNTIME_DIR", "XDG_STATE_HOME", "XDG_CONFIG_HOME"]
        env = {"PATH": os.environ["PATH"], **dict.fromkeys(names, home)}
        port = free_ports()
        command = [kq, "playground", "-n", "3", "--port", str(port), "-q"]
        playground = subprocess.Popen(command, env=env, stdout=subprocess.DEVNULL)
        try:
            return measure(kq, ",".join(f"127.0.0.1:{port + n}" for n in range(3)), playground, env)
        finally:
            playground.terminate()
            playground.wait()


if len(sys.argv) < 2:
    sys.exit(__doc__)
gaps = []
for _ in range(int(sys.argv[2]) if len(sys.argv) > 2 else 5):
    gaps.append(run_once(os.path.abspath(os.path.join(sys.argv[1], "kq"))))
    print(f"gap {gaps[-1]:.3f} s", flush=True)
print(f"median {statistics.median(gaps):.3f} s, librdkafka {libversion()[0]}")
