"""Rolling restarts under transactional clients. The soak prints the longest pause, for Kafka too if KQ_BROKERS has it."""

import contextlib
import itertools
import time
from concurrent.futures import ThreadPoolExecutor
from threading import Event

import pytest
import transactional
from backups import create
from cluster import Cluster
from conftest import KIND, SOAK

pytestmark = pytest.mark.skipif(
    not SOAK, reason="test_availability.py covers the handover in the gate"
)

STATE_LOG = {
    "transaction.state.log.replication.factor": "3",
    "transaction.state.log.num.partitions": "3",
}


def commit_until(stop, client, name):
    """Returns the committed values, and the longest time between two commits."""
    producer, values, times = client.producer(name), [], [time.monotonic()]
    for number in itertools.takewhile(lambda _: not stop.is_set(), itertools.count()):
        batch = [f"{name}-{number}-{part}" for part in "abc"]
        producer.begin()
        producer.send("orders", *batch)
        producer.offset(name, "orders", number)
        producer.commit()
        values += batch
        times.append(time.monotonic())
    return values, max(
        after - before for before, after in itertools.pairwise(times[1:])
    )


@pytest.mark.parametrize(("library", "count"), [("librdkafka", 24), ("java", 1)])
def test_no_transaction_fails_or_hangs(tmp_path, jvm, capsys, library, count):
    with contextlib.closing(Cluster(KIND, tmp_path, STATE_LOG)) as trio:
        create(trio.start(), "orders", {"min.insync.replicas": 2}, "-p 3 -r 3")
        client = transactional.Confluent(trio.bootstrap)
        if library == "java":
            client = transactional.Java(trio.bootstrap, jvm)
        stop = Event()
        with contextlib.closing(client), ThreadPoolExecutor(count) as pool:
            running = [
                pool.submit(commit_until, stop, client, f"writer{n}")
                for n in range(count)
            ]
            try:
                time.sleep(15)
                for seat in trio.seats.values():
                    seat.stop()
                    seat.start()
                    for topic in [
                        "orders",
                        "__consumer_offsets",
                        "__transaction_state",
                    ]:
                        trio.wait_isr(topic, [1, 2, 3])
                    time.sleep(3)
            finally:
                stop.set()
            results = [writer.result() for writer in running]
            committed = sorted(value for values, _ in results for value in values)
            transactional.wait_equal(lambda: client.read("orders"), committed)
    with capsys.disabled():
        pause = max(pause for _, pause in results)
        print(
            f"\n{KIND}, {library}: {len(committed) // 3} transactions, longest pause {pause:.1f} s"
        )
