"""Back-off, delay and key order on three brokers, with unchanged Java and confluent-kafka share consumers.

The clients run side by side, each as a group of its own, so that both see every job.
"""
import collections
import concurrent.futures
import contextlib
import time

import pytest
from cluster import Cluster
from confluent_kafka import AcknowledgeType
from conftest import KIND
from test_share import SETTINGS, TIMEOUT_S, lags, prepare, share_consumer

pytestmark = pytest.mark.skipif(KIND != "kqd", reason="Kafka's share groups do not wait")

CLIENTS = ("java", "confluent")
WAIT_S = 45
# The broker reads its clock once for each turn of its event loop.
CLOCK_SLACK_MS = 50
# librdkafka compresses a batch only if that makes it smaller.
PADDING = " " * 200
# A line of a journal. `confirmed` means that the broker answered the acknowledgement without an error.
Delivery = collections.namedtuple("Delivery", "job attempt written_ms received_ms accepted confirmed")


@pytest.fixture(scope="module")
def cluster(kind, tmp_path_factory):
    with contextlib.closing(Cluster(kind, tmp_path_factory.mktemp("share-waits"), SETTINGS)) as cluster:
        yield cluster.start()


def work(cluster, group, topic, journal, outage, stop):
    """The same worker as `work` in ShareConsumers.java."""
    with share_consumer(cluster, group, topic, "explicit") as consumer, journal.open("a", buffering=1) as out:
        while not stop.exists():
            lines = []
            for message in consumer.poll(0.1):
                assert message.error() is None, message.error()
                job, attempt = message.value().decode().strip(), message.delivery_count()
                fails = outage.exists() or (job.endswith("!") and attempt == 1)
                lines.append(f"{job} {attempt} {message.timestamp()[1]} {int(time.time() * 1000)} {int(not fails)}")
                consumer.acknowledge(message, AcknowledgeType.RELEASE if fails else AcknowledgeType.ACCEPT)
            confirmed = not any(consumer.commit_sync(TIMEOUT_S).values())
            out.writelines(f"{line} {int(confirmed)}\n" for line in lines)


class Queue:
    """A topic with one partition, and the journals of its workers. Their database is down while `outage` exists."""

    def __init__(self, topic, producer, directory):
        self.topic, self.producer, self.workers = topic, producer, []
        self.outage = directory / "outage"
        self.journals = {client: directory / client for client in CLIENTS}
        for journal in self.journals.values():
            journal.touch()

    def submit(self, jobs):
        """A job's key is its first character. One that ends with ! fails on its first attempt."""
        for job in jobs:
            self.producer.produce(self.topic, job + PADDING, key=job[0])
        assert self.producer.flush(TIMEOUT_S) == 0

    def deliveries(self, client, jobs):
        # The last line may be incomplete.
        lines = map(str.split, self.journals[client].read_text().split("\n")[:-1])
        return [Delivery(job, *map(int, numbers)) for job, *numbers in lines if job in jobs]

    def wait_for(self, jobs, holds=lambda delivery: delivery.accepted):
        deadline = time.monotonic() + WAIT_S
        for client in CLIENTS:
            while missing := set(jobs) - {delivery.job for delivery in self.deliveries(client, jobs) if holds(delivery)}:
                for worker in self.workers:
                    assert not worker.done(), worker.result()
                assert time.monotonic() < deadline, f"{client} lacks {missing}: {self.deliveries(client, missing)[-10:]}"
                time.sleep(0.05)


@contextlib.contextmanager
def running_queue(cluster, jvm, topic, directory, codec, settings):
    """Yields once both workers have done a job, so that their startup cannot pass for a wait."""
    groups, stop = {client: f"{topic}-{client}" for client in CLIENTS}, directory / "stop"
    producer = prepare(cluster, jvm, topic, 1, groups.values(), settings, {"message.timestamp.type": "LogAppendTime"}, codec)
    queue = Queue(topic, producer, directory)
    args = {client: (groups[client], topic, queue.journals[client], queue.outage, stop) for client in CLIENTS}
    queue.submit(["ready"])
    with concurrent.futures.ThreadPoolExecutor() as pool:
        try:
            queue.workers.append(pool.submit(lambda: jvm.run("ShareConsumers", "work", cluster.bootstrap, *args["java"]).ok()))
            queue.workers.append(pool.submit(work, cluster, *args["confluent"]))
            queue.wait_for(["ready"])
            yield queue
            cluster.wait_for(lambda: all(lags(cluster, group) == [0] for group in groups.values()), "the lag is 0")
        finally:
            stop.touch()
    for worker in queue.workers:
        worker.result()


def test_each_job_waits_for_the_delay(cluster, jvm, topic, tmp_path):
    delay_ms, jobs = 1000, [f"order{number}" for number in range(20)]
    with running_queue(cluster, jvm, topic, tmp_path, "gzip", [f"share.delivery.delay.ms={delay_ms}"]) as queue:
        # The second half is in the log, but not due, when the first is delivered.
        queue.submit(jobs[:10])
        time.sleep(delay_ms / 2000)
        queue.submit(jobs[10:])
        queue.wait_for(jobs)
    for client in CLIENTS:
        for delivery in queue.deliveries(client, jobs):
            assert delivery.attempt == 1, (client, delivery)
            assert delivery.received_ms - delivery.written_ms >= delay_ms - CLOCK_SLACK_MS, (client, delivery)


def test_a_retry_keeps_the_order_of_its_key(cluster, jvm, topic, tmp_path):
    jobs = ["a0!", "a1", "b0", "c0", "b1!", "a2!", "c1", "b2", "c2", "a3", "b3", "c3"]
    with running_queue(cluster, jvm, topic, tmp_path, "lz4", ["share.ordering=key", "share.retry.backoff.ms=300"]) as queue:
        queue.submit(jobs)
        queue.wait_for(jobs)
    for client in CLIENTS:
        seen = [delivery.job for delivery in queue.deliveries(client, jobs)]
        by_key = [" ".join(job for job in seen if job[0] == key) for key in "abc"]
        assert by_key == ["a0! a0! a1 a2! a2! a3", "b0 b1! b1! b2 b3", "c0 c1 c2 c3"], client
        assert seen.index("c0") < seen.index("a1"), f"{client}: a waiting key held up another: {seen}"


def test_a_database_outage_and_a_killed_leader_lose_no_job(cluster, jvm, topic, tmp_path):
    """The five default attempts span 1 + 2 + 4 + 4 s. The killed broker stays down, so this test is the last."""
    outage_s, backoff_ms, backoff_max_ms = 10, 1000, 4000
    jobs = [f"job{number}" for number in range(200)]
    settings = [f"share.retry.backoff.ms={backoff_ms}", f"share.retry.backoff.max.ms={backoff_max_ms}"]
    with running_queue(cluster, jvm, topic, tmp_path, "zstd", settings) as queue:
        queue.outage.touch()
        repaired_at = time.monotonic() + outage_s
        queue.submit(jobs)
        # The third wait is longer than a failover, so a new leader that forgot it would be early.
        queue.wait_for(jobs, lambda delivery: delivery.attempt >= 3)
        cluster.seats[cluster.partitions(topic)[0][0]].kill()
        time.sleep(max(0, repaired_at - time.monotonic()))
        queue.outage.unlink()
        queue.wait_for(jobs)
    for client in CLIENTS:
        latest = {}
        for delivery in queue.deliveries(client, jobs):
            previous, latest[delivery.job] = latest.get(delivery.job), delivery
            # An attempt whose acknowledgement was lost with the leader may be repeated at once.
            if previous and (previous.confirmed or delivery.attempt > previous.attempt):
                assert not (previous.accepted and previous.confirmed), (client, previous, delivery)
                wait_ms = min(backoff_ms * 2 ** (previous.attempt - 1), backoff_max_ms)
                assert delivery.received_ms - previous.received_ms >= wait_ms - CLOCK_SLACK_MS, (client, previous, delivery)
