"""Bytes that kqd sends for each byte that a share group with key order consumes, with librdkafka's default batches.

Usage: python share_bytes.py BIN_DIR, with confluent-kafka and `ss` installed and kq in BIN_DIR.
"""

import os
import random
import re
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable

from confluent_kafka import AcknowledgeType, Producer, ShareConsumer

RECORDS, VALUE_BYTES, SECONDS_MAX = 20_000, 200, 120
ZIPF_WEIGHTS = [1 / rank for rank in range(1, 10_001)]
# The name, the keys of all records, the number of deliveries of each record, and the target.
ROWS: list[tuple[str, Callable[[], list[int]], int, int]] = [
    ("10,000 uniform keys", lambda: random.choices(range(10_000), k=RECORDS), 1, 2),
    ("100 keys", lambda: random.choices(range(100), k=RECORDS), 1, 2),
    ("Zipf", lambda: random.choices(range(10_000), ZIPF_WEIGHTS, k=RECORDS), 1, 5),
    ("All five deliveries", lambda: random.choices(range(10_000), k=RECORDS // 10), 5, 25),
]


def bytes_sent(port: int) -> int:
    """What the kernel has sent on the broker's open connections."""
    listing = subprocess.check_output(["ss", "-tinH", f"sport = :{port}"], text=True)
    return sum(map(int, re.findall(r"bytes_acked:(\d+)", listing)))


def measure(kq: Callable[..., None], port: int, name: str, keys: list[int], deliveries: int) -> tuple[float, float]:
    """Returns the ratio of the bytes, and the records per second."""
    config = {"bootstrap.servers": f"127.0.0.1:{port}", "log_level": 0}
    kq("topic", "create", name, "-p", "1", "--wait")
    kq("config", "set", "group", name, "share.ordering=key", "share.auto.offset.reset=earliest")
    producer = Producer(config)
    for key in keys:
        producer.produce(name, os.urandom(VALUE_BYTES), f"key{key}")
    if producer.flush(60):
        sys.exit("the records were not written")
    del producer
    accepted, consumed, began, deadline = 0, 0, None, time.monotonic() + SECONDS_MAX
    with ShareConsumer(config | {"group.id": name, "share.acknowledgement.mode": "explicit"}) as consumer:
        consumer.subscribe([name])
        while accepted < len(keys):
            if time.monotonic() > deadline:
                sys.exit(f"{accepted} of {len(keys)} records were accepted in {SECONDS_MAX} s")
            for record in consumer.poll(0.2):
                began, is_last = began or time.monotonic(), record.delivery_count() == deliveries
                consumer.acknowledge(record, AcknowledgeType.ACCEPT if is_last else AcknowledgeType.RELEASE)
                accepted += is_last
                consumed += is_last * (len(record.key()) + len(record.value()))
            consumer.commit_sync(10)
        return bytes_sent(port) / consumed, accepted / (time.monotonic() - (began or 0))


def main() -> None:
    random.seed(1)
    with socket.create_server(("127.0.0.1", 0)) as probe:
        program, port = os.path.join(sys.argv[1], "kq"), probe.getsockname()[1]
    with tempfile.TemporaryDirectory() as home:
        env = os.environ | {"HOME": home, "XDG_CONFIG_HOME": home, "XDG_STATE_HOME": home}

        def kq(*args: str) -> None:
            subprocess.run([program, *args, "-q", "-b", f"127.0.0.1:{port}"], env=env, check=True, stdout=subprocess.DEVNULL)

        playground = subprocess.Popen([program, "playground", "--port", str(port)], env=env, stdin=subprocess.DEVNULL,
                                      stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        try:
            time.sleep(2)
            for index, (name, keys, deliveries, target) in enumerate(ROWS):
                ratio, rate = measure(kq, port, f"row{index}", keys(), deliveries)
                print(f"{name}: {ratio:.2f} bytes sent per byte consumed (target {target}), {rate:.0f} records/s")
        finally:
            playground.terminate()
            playground.wait()


if __name__ == "__main__":
    main()
