"""Lag in seconds, in `kq group lag` against kqd and Apache Kafka, and in kqd's metrics."""
import contextlib
import re
import time
import urllib.request

import backups
import pytest
from cluster import Cluster
from confluent_kafka import AcknowledgeType, Consumer, TopicPartition
from conftest import KIND
from mirroring import (
    SMALL,
    TIMEOUT_S,
    commit,
    producer,
    run,
    send,
    transactional,
    until,
    values,
)
from test_share import SETTINGS, share_consumer

from broker import free_port

pytestmark = pytest.mark.skipif(KIND != "kqd", reason="these tests start their own Kafka")


class Ages:
    """Timestamps of given ages, and a check that allows for the time that has passed since."""

    def __init__(self):
        self.start = time.time()

    def records(self, *ages_s):
        return [{"value": "v" * 100, "partition": 0, "timestamp": int((self.start - age) * 1000)} for age in ages_s]

    def check(self, found, expected):
        assert expected <= found <= expected + time.time() - self.start + 1


def lag(target, group, *flags, code=0):
    document = run(target, "group", "lag", group, *flags, code=code)
    return document["data"][0] | {"stderr": document["stderr"]}


def scraped(addresses, metric, group):
    """The largest value among the brokers, or None."""
    found = []
    for address in addresses:
        with urllib.request.urlopen(f"http://{address}/metrics", timeout=TIMEOUT_S) as response:
            found += re.findall(rf'(?m)^{metric}{{group="{group}",[^}}]*}} (\S+)', response.read().decode())
    return max(map(float, found), default=None)


@pytest.fixture(params=["kqd", "kafka"])
def target(request, both):
    return both[request.param == "kafka"]


def test_the_age_of_the_first_unprocessed_record(target, topic):
    ages = Ages()
    run(target, "topic", "create", topic, "-p", 1, "-c", "retention.ms=10000000", "--wait")
    # One compressed batch, so that the record must be found inside it.
    send(producer(target, **{"compression.type": "zstd"}), topic, ages.records(9000, 5000, 1000, -600))
    for offset, age in enumerate((9000, 5000, 1000)):
        commit(target, topic, topic, offset)
        row = lag(target, topic)
        ages.check(row["lag_seconds"], age)
        assert row["retention_percent"] == age // 100 and ("may soon miss records" in row["stderr"]) == (age == 9000)
    run(target, "group", "lag", topic, "--max-age", "10m", code=10)
    run(target, "group", "lag", topic, "--max-age", "1h")
    for offset, records in ((3, 1), (4, 0)):
        commit(target, topic, topic, offset)
        row = lag(target, topic, "--by", "partition")
        assert (row["lag"], row["lag_seconds"]) == (records, 0)

    commit(target, topic, topic, 0)
    for start in (2, 4):
        run(target, "topic", "trim", topic, "--to", start, "-y")
        assert "are deleted, or due for deletion" in lag(target, topic)["stderr"]


def test_markers_and_aborted_records_are_no_lag(target, topic):
    ages = Ages()
    run(target, "topic", "create", topic, "-p", 1, "--wait")
    writer = transactional(target, topic)
    send(writer, topic, ages.records(3000))
    writer.commit_transaction(TIMEOUT_S)
    writer.begin_transaction()
    send(writer, topic, ages.records(2000))
    writer.abort_transaction(TIMEOUT_S)
    commit(target, topic, topic, 1)
    assert until("both markers", lambda: lag(target, topic), lambda row: row["lag"] == 3)["lag_seconds"] == 0
    send(producer(target), topic, ages.records(1000))
    ages.check(lag(target, topic)["lag_seconds"], 1000)


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_partitions_without_a_commit(own_broker, protocol):
    ages = Ages()
    address = f"127.0.0.1:{free_port()}"
    broker = own_broker(SMALL | {"http.listener": address, "group.initial.rebalance.delay.ms": 0})
    run(broker, "topic", "create", "orders", "-p", 2, "--wait")
    send(producer(broker), "orders", ages.records(5000))

    def check(age):
        ages.check(lag(broker, "billing")["lag_seconds"], age)
        ages.check(until("the metric", lambda: scraped([address], "kqd_group_lag_seconds", "billing"),
                         lambda found: found is not None and age <= found < age + 300), age)
        assert scraped([address], "kqd_group_lag", "billing") == 1

    settings = {"bootstrap.servers": broker.bootstrap, "group.id": "billing", "group.protocol": protocol,
                "enable.auto.commit": False}
    with contextlib.closing(Consumer(settings)) as consumer:
        consumer.subscribe(["orders"])
        until("the assignment", lambda: consumer.poll(0.1) or consumer.assignment())
        check(5000)
        consumer.commit(offsets=[TopicPartition("orders", 1, 0)], asynchronous=False)
        check(0)
    check(0)


def test_metrics_of_consumer_and_share_groups_on_three_brokers(tmp_path):
    ages, addresses = Ages(), {number: f"127.0.0.1:{free_port()}" for number in (1, 2, 3)}
    with contextlib.closing(Cluster("kqd", tmp_path, SETTINGS | {"http.listener": addresses.get})) as cluster:
        def check(group, age):
            ages.check(lag(cluster, group)["lag_seconds"], age)
            ages.check(until(group, lambda: scraped(addresses.values(), "kqd_group_lag_seconds", group),
                             lambda found: found is not None and age <= found < age + 300), age)

        run(cluster.start(), "topic", "create", "jobs", "-p", 3, "-r", 3, "-c", "retention.ms=10000000", "--wait")
        for partition, age in enumerate((1000, 5000, 3000)):
            send(producer(cluster), "jobs", [ages.records(age)[0] | {"partition": partition}])
        run(cluster, "group", "seek", "billing", "--to", 0, "--topic", "jobs", "-y")
        check("billing", 5000)
        assert 0.5 <= scraped(addresses.values(), "kqd_group_retention_ratio", "billing") < 0.53

        for group, delay_s, age in (("workers", 0, 5000), ("late", 4000, 1000), ("early", 6000, 0)):
            run(cluster, "group", "seek", group, "--share", "--to", 0, "--topic", "jobs", "-y")
            run(cluster, "config", "set", "group", group, f"share.delivery.delay.ms={delay_s * 1000}")
            until(group, lambda group=group: lag(cluster, group)["lag_seconds"], lambda it, age=age: it < age + 300)
            check(group, age)

        # A job that waits for its retry is not due.
        run(cluster, "config", "set", "group", "workers", "share.retry.backoff.ms=600000")
        with share_consumer(cluster, "workers", "jobs", "explicit") as worker:
            partitions = set()

            def work():
                for job in worker.poll(0.1):
                    worker.acknowledge(job, AcknowledgeType.RELEASE if job.partition() == 1 else AcknowledgeType.ACCEPT)
                    partitions.add(job.partition())
                assert not any(worker.commit_sync(TIMEOUT_S).values())
                return len(partitions) == 3
            until("each job is delivered", work)
            waiting = lag(cluster, "workers")
            assert waiting["lag"] == 1 and 50 <= waiting["retention_percent"] < 53
            check("workers", 0)


def test_the_age_of_a_record_in_the_bucket_is_found_without_the_bucket(own_broker, tmp_path):
    ages, address, bucket = Ages(), f"127.0.0.1:{free_port()}", tmp_path / "bucket"
    bucket.mkdir()
    broker = own_broker(SMALL | backups.store(bucket) | {"http.listener": address})
    backups.create(broker, "events", backups.TIERED, "-p 1")
    writer = producer(broker, **{"batch.num.messages": 5})
    send(writer, "events", ages.records(*range(5000, 3000, -10)))
    send(writer, "events", values("last"))
    commit(broker, "billing", "events", 100)
    until("the record is only in the bucket",
          lambda: "is an estimate" in backups.clients.kq(broker, "group", "lag", "billing").stderr.decode())
    bucket.rename(tmp_path / "unmounted")
    ages.check(lag(broker, "billing")["lag_seconds"] + 1, 4000)
    ages.check(until("the metric", lambda: scraped([address], "kqd_group_lag_seconds", "billing")) + 1, 4000)
