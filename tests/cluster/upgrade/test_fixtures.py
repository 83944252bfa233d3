"""The current kqd opens the data directories of earlier releases with nothing lost, and keeps working on them."""

import json
import subprocess
from contextlib import closing
from pathlib import Path

import pytest
from cluster_client import Client, batch
from confluent_kafka import Consumer, Producer, TopicPartition
from features import Features
from nodes import CURRENT, LAYOUTS, TIMEOUT_S, fixture_cluster

FIXTURES = Path(__file__).parent / "fixtures"
RELEASES = sorted(path.name for path in FIXTURES.iterdir())
# Later than the compacted and plain records of the fixtures, so that the write rolls their active segments.
NEW_RECORD_MS = 1_700_001_000_000


def closed_segments(data):
    """Modification times of the closed segments of `orders`, on every replica."""
    segments = [path for log in data.glob("*/orders-*") for path in sorted(log.glob("*.log"))[:-1]]
    assert segments
    return {path: path.stat().st_mtime for path in segments}


def check(client, expected):
    found = client.state()
    # Compared in parts first, so that a failure names the partition.
    assert found["topics"].keys() == expected["topics"].keys()
    for name, topic in expected["topics"].items():
        for partition, log in enumerate(topic["logs"]):
            assert found["topics"][name]["logs"][partition] == log, f"{name}-{partition}"
        assert found["topics"][name] == topic, name
    assert found == expected


def check_retries(client, retries):
    """A retried batch gets its original offset only if the producer's state was restored."""
    for retry in retries:
        assert client.produce("idempotent", 0, batch(retry["records"], sequence=retry["sequence"])) == retry["offset"]


def write_more(client, state, retries):
    """Writes to every partition, creates a topic and commits an offset. Updates `state` to match."""

    def append(topic, partition, record, **options):
        log = state["topics"][topic]["logs"][partition]
        assert client.produce(topic, partition, batch([record], **options)) == log["end"]
        log["records"].append([log["end"], *record])
        log["end"] += 1

    # The old producer continues its sequence, and its ID is not given out again.
    last = retries[-1]
    producer_id, epoch, sequence = last["sequence"]
    append("idempotent", 0, last["records"][0], sequence=(producer_id, epoch, sequence + len(last["records"])))
    assert client.new_producer()[0] > producer_id

    # A topic that reuses the name of a deleted one starts empty.
    client.create("deleted", 2)
    state["topics"]["deleted"] = client.topic_state(client.topics()["deleted"])
    assert state["topics"]["deleted"]["logs"] == [{"start": 0, "end": 0, "records": []}] * 2

    for name, topic in state["topics"].items():
        for partition in range(len(topic["logs"])):
            append(name, partition, [NEW_RECORD_MS, "new key", "after the upgrade", []])
    state["groups"]["manual"][0][2:] = [9, "after the upgrade"]
    client.commit("manual", state["groups"]["manual"][:1])


def check_transactions(bootstrap, topic, group, end):
    """Aborts one transaction and commits another, on a partition that ends at `end` and a group that already exist."""
    settings = {"bootstrap.servers": bootstrap, "log_level": 0, "retry.backoff.ms": 20}
    producer = Producer(settings | {"transactional.id": "after-the-upgrade"})
    # Otherwise librdkafka looks up the coordinator and the leader only on its next timers.
    producer.list_topics(topic, TIMEOUT_S)
    producer.init_transactions(TIMEOUT_S)
    with closing(Consumer(settings | {"group.id": group, "enable.auto.commit": False, "fetch.wait.max.ms": 10})) as consumer:
        for value, offset, finish in [("aborted", 1, producer.abort_transaction), ("committed", 2, producer.commit_transaction)]:
            producer.begin_transaction()
            producer.produce(topic, value, "key", partition=0)
            assert producer.flush(TIMEOUT_S) == 0
            offsets = [TopicPartition(topic, 0, offset)]
            producer.send_offsets_to_transaction(offsets, consumer.consumer_group_metadata(), TIMEOUT_S)
            finish(TIMEOUT_S)
        # By default, librdkafka reads only committed records and waits for stable offsets.
        consumer.list_topics(topic, TIMEOUT_S)
        consumer.assign([TopicPartition(topic, 0, end)])
        message = consumer.poll(TIMEOUT_S)
        assert message is not None and (message.offset(), message.value()) == (end + 2, b"committed")
        assert [p.offset for p in consumer.committed([TopicPartition(topic, 0)], TIMEOUT_S)] == [2]


@pytest.mark.parametrize("layout", LAYOUTS)
@pytest.mark.parametrize("release", RELEASES)
def test_opens(release, layout, tmp_path):
    subprocess.run(["tar", "-xf", FIXTURES / release / f"{layout}.tar.xz", "-C", tmp_path], check=True, timeout=TIMEOUT_S)
    expected = json.loads((tmp_path / "expected.json").read_text())
    state, retries = expected["state"], expected["retries"]
    with fixture_cluster(layout, tmp_path, expected["settings"]) as cluster:
        segments = closed_segments(cluster.data)
        client = Client(cluster)
        # The first release has no transactions, share groups or security records.
        features = Features(client) if "features" in expected else None

        def check_all():
            check(client, state)
            check_retries(client, retries)
            if features:
                features.check(expected["features"])

        cluster.start(CURRENT)
        check_all()
        write_more(client, state, retries)
        check(client, state)

        cluster.stop()
        cluster.start(CURRENT)
        check_all()

        for node in cluster.running():
            node.kill()
        cluster.start(CURRENT)
        check_all()

        check_transactions(cluster.bootstrap, "idempotent", "manual", state["topics"]["idempotent"]["logs"][0]["end"])
        if features:
            features.resume(expected["features"])

        # Clients would not notice a replica that discards its log and copies it from the leader again.
        assert closed_segments(cluster.data).items() >= segments.items()
        assert [*cluster.data.glob("*/*-stray"), *cluster.data.glob("*/*-aside")] == []
        assert cluster.errors() == []
