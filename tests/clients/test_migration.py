"""The runbook "Migrate from Apache Kafka": its commands, as the page has them, copy a topic from the reference to kqd."""
import pathlib
import re
import subprocess
import time
from contextlib import closing

import pytest
import raw
from clients import BIN, kq
from confluent_kafka import Consumer, Producer, TopicPartition
from conftest import KIND

pytestmark = pytest.mark.skipif(KIND != "kqd", reason="copies from the reference to kqd")

RUNBOOKS = pathlib.Path(__file__).parents[2] / "docs/runbooks.md"
YEAR_MS = 365 * 86_400_000
# The new cluster checks retention often, and its defaults would refuse or alter the records.
NEW_SETTINGS = {
    "log.retention.check.interval.ms": "50",
    "log.message.timestamp.type": "LogAppendTime",
    "log.message.timestamp.before.max.ms": "60000",
}
OLD_CONFIGS = {
    "cleanup.policy": "compact",
    "max.message.bytes": "4000000",
    "message.timestamp.after.max.ms": str(2 * YEAR_MS),
    "delete.retention.ms": str(YEAR_MS),
    "min.compaction.lag.ms": str(10 * YEAR_MS),
}


def steps(old, new, topic):
    """The section's code blocks, with the example's names replaced."""
    section = RUNBOOKS.read_text().split("## Migrate from Apache Kafka\n")[1].split("\n## ")[0]
    for example, actual in [("OLD:9092", old.bootstrap), ("NEW:9092", new.bootstrap), ("orders", topic)]:
        section = section.replace(example, actual)
    return re.findall(r"```sh\n(.*?)```", section, re.DOTALL)


def fill(broker, topic):
    """Commits awkward records and aborts another. Returns the committed ones of each partition."""
    now = int(time.time() * 1000)
    partitions = [
        [(now - YEAR_MS, b"kept", b"a year old", None), (now - YEAR_MS - 1, b"deleted", None, None)],
        [(now - YEAR_MS, b"\xff\0", bytes(range(256)), [("h", b"\xfe"), ("h", None), ("é,", b"")]), (1, b"", b"", None)],
        [(now + YEAR_MS, b"large", b"x" * 3_000_000, None), (now, b'"a,b"\n', b'{"base64": "AA=="}', None)],
    ]
    producer = Producer({"bootstrap.servers": broker.bootstrap, "transactional.id": topic, "message.max.bytes": 4_000_000})
    producer.init_transactions(60)
    producer.begin_transaction()
    producer.produce(topic, b"aborted", b"kept", partition=0)
    assert producer.flush(60) == 0
    producer.abort_transaction(60)
    producer.begin_transaction()
    for partition, records in enumerate(partitions):
        for timestamp, key, value, headers in records:
            producer.produce(topic, value, key, partition=partition, timestamp=timestamp, headers=headers)
    producer.commit_transaction(60)
    assert read(broker, topic) == partitions
    return partitions


def read(broker, topic):
    """The first six committed records."""
    partitions = [[], [], []]
    with closing(Consumer({"bootstrap.servers": broker.bootstrap, "group.id": topic, "enable.auto.commit": False})) as consumer:
        consumer.assign([TopicPartition(topic, partition, 0) for partition in range(3)])
        for message in consumer.consume(6, 30):
            assert not message.error(), message.error()
            partitions[message.partition()].append((message.timestamp()[1], message.key(), message.value(), message.headers()))
    return partitions


def await_retention(broker, topic):
    """Returns once retention has deleted an old record from a new topic with the default retention."""
    with raw.Conn(broker) as connection:
        configs = {"message.timestamp.type": "CreateTime", "message.timestamp.before.max.ms": str(2**63 - 1)}
        raw.create(connection, topic, configs=configs)
        assert raw.produce(connection, topic, raw.batch([(None, b"old")], ts=1))["error"] == 0
        deadline = time.monotonic() + 60
        while raw.list_offsets(connection, topic, -2)[2] != 1:
            assert time.monotonic() < deadline, "retention does not run"
            time.sleep(0.05)


def test_runbook_keeps_every_record(both, own_broker, topic, tmp_path):
    old, new = both[1], own_broker(NEW_SETTINGS)
    with raw.Conn(old) as connection:
        raw.create(connection, topic, 3, OLD_CONFIGS)
    expected = fill(old, topic)

    def run(step):
        environment = {"HOME": str(tmp_path), "PATH": f"{BIN.resolve()}:/usr/bin:/bin"}
        command = ["bash", "-e", "-o", "pipefail", "-c", step]
        return subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True, timeout=120, check=False)

    def follow(*some_steps):
        for step in some_steps:
            result = run(step)
            assert result.returncode == 0, f"{step}\n{result.stdout}\n{result.stderr}"

    save, create, copy, verify, configure, seek = steps(old, new, topic)
    follow(save, create, copy)
    await_retention(new, f"{topic}-during")
    follow(verify, configure, seek)
    await_retention(new, f"{topic}-after")
    assert read(new, topic) == expected
    with raw.Conn(new) as connection:
        _, configs = raw.describe_configs(connection, 2, topic)
    assert {name: configs[name]["value"] for name in OLD_CONFIGS} == OLD_CONFIGS

    # The verification notices a difference.
    assert kq(new, "console-producer", "-t", topic, "-k", "extra", stdin=b"record\n").returncode == 0
    assert run(verify).returncode == 1
