"""The load of the `syncs` row of `kq bench compare`: syncs.py BOOTSTRAP PARTITIONS SECONDS.

Repeats each operation for SECONDS, and prints its median duration in seconds as JSON.
"""

import itertools
import json
import random
import statistics
import sys
import threading
import time
from collections.abc import Callable

from confluent_kafka import Consumer, Producer, TopicPartition

BOOTSTRAP, PARTITIONS, SECONDS = sys.argv[1], int(sys.argv[2]), float(sys.argv[3])
TIMEOUT, WARM_UP_RUNS, RUNS_MIN, BACKGROUND_INTERVAL = 120, 2, 3, 0.003
COMMON = {"bootstrap.servers": BOOTSTRAP, "socket.nagle.disable": True, "log_level": 3}


def require_delivery(error: object, _: object) -> None:
    if error is not None:
        raise RuntimeError(f"a record was not delivered: {error}")


PRODUCER = {**COMMON, "linger.ms": 0, "on_delivery": require_delivery}
writer = Producer({**PRODUCER, "enable.idempotence": True})
transactional = Producer({**PRODUCER, "transactional.id": "syncs"})
consumer = Consumer({**COMMON, "group.id": "syncs", "enable.auto.commit": False})
offsets = itertools.count(1)


def median_seconds(operation: Callable[[], None], pause: float) -> float:
    """The pauses vary, so that the operations do not fall into step with the brokers' rounds."""
    durations: list[float] = []
    end = time.monotonic() + SECONDS
    while len(durations) < WARM_UP_RUNS + RUNS_MIN or time.monotonic() < end:
        time.sleep(pause * random.uniform(1, 2))
        began = time.monotonic()
        operation()
        durations.append(time.monotonic() - began)
    return statistics.median(durations[WARM_UP_RUNS:])


def write() -> None:
    writer.produce("measured", b"x", partition=0)
    if writer.flush(TIMEOUT):
        raise TimeoutError("a write was not acknowledged")


def commit() -> None:
    consumer.commit(offsets=[TopicPartition("background", 1, next(offsets))], asynchronous=False)


def begin(partitions: int) -> None:
    transactional.begin_transaction()
    for partition in range(partitions):
        transactional.produce("measured", b"x", partition=partition)
    position = TopicPartition("background", 0, next(offsets))
    transactional.send_offsets_to_transaction([position], consumer.consumer_group_metadata(), TIMEOUT)
    transactional.flush(TIMEOUT)


def transaction(partitions: int = 3) -> None:
    begin(partitions)
    transactional.commit_transaction(TIMEOUT)


def abort_and_write() -> None:
    begin(PARTITIONS)
    transactional.abort_transaction(TIMEOUT)
    for _ in range(3):
        write()


def keep_busy(stop: threading.Event) -> None:
    producer = Producer({**COMMON, "linger.ms": 1})
    for partition in itertools.cycle(range(PARTITIONS)):
        producer.produce("background", bytes(200), partition=partition)
        producer.poll(0)
        if stop.wait(BACKGROUND_INTERVAL):
            return


def main() -> None:
    # A partition's first writes also sync its new files.
    transactional.init_transactions(TIMEOUT)
    transaction(PARTITIONS)
    for partition in range(PARTITIONS):
        writer.produce("background", b"x", partition=partition)
    writer.flush(TIMEOUT)
    time.sleep(SECONDS)
    medians = {"idle_write": median_seconds(write, 0.1)}
    stop = threading.Event()
    background = threading.Thread(target=keep_busy, args=(stop,))
    background.start()
    try:
        time.sleep(SECONDS)
        medians["write"] = median_seconds(write, 0.02)
        medians["commit"] = median_seconds(commit, 0.02)
        medians["transaction"] = median_seconds(transaction, 0)
        medians["abort"] = median_seconds(abort_and_write, 0.1)
    finally:
        stop.set()
        background.join()
    print(json.dumps(medians))


if __name__ == "__main__":
    main()
