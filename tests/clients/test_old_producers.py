"""Produce 0 to 2, whose messages of formats 0 and 1 are stored as batches. Kafka 4 refuses these versions."""
import contextlib
import itertools
import random
import time

import confluent_kafka
import pytest
import raw
from conftest import KIND
from kafka import KafkaConsumer, KafkaProducer, TopicPartition
from kafka.record.legacy_records import LegacyRecordBatchBuilder

pytestmark = pytest.mark.skipif(KIND != "kqd", reason="Kafka 4 has removed Produce 0 to 2")

CODECS = [None, "gzip", "snappy", "lz4"]
CORRUPT_MESSAGE, UNKNOWN_TOPIC, MESSAGE_TOO_LARGE, TOPIC_AUTHORIZATION_FAILED, INVALID_TIMESTAMP = 2, 3, 10, 29, 32
RECORDS = [(b"key", None), (None, b""), (b"", b"large " * 20_000), *((b"k%d" % i, b"v%d" % i) for i in range(50))]


@pytest.fixture
def conn(broker):
    with raw.Conn(broker) as conn:
        yield conn


def now_ms():
    return int(time.time() * 1000)


def messages(values, codec=None, magic=1, timestamp=None):
    builder = LegacyRecordBatchBuilder(magic, CODECS.index(codec), 1 << 30)
    for offset, value in enumerate(values):
        builder.append(offset, timestamp, None, value)
    return bytes(builder.build())


def stored_batches(conn, topic):
    return raw.batches(raw.fetch(conn, [(topic, 0, 0, 1 << 20)])["partitions"][0]["records"])


def read(broker, topic, count):
    with KafkaConsumer(bootstrap_servers=broker.bootstrap, auto_offset_reset="earliest", fetch_max_wait_ms=20,
                       consumer_timeout_ms=20_000) as consumer:
        consumer.assign([TopicPartition(topic, 0)])
        return list(itertools.islice(consumer, count))


@pytest.mark.parametrize("codec", CODECS)
@pytest.mark.parametrize("release", [(0, 8, 2), (0, 9), (0, 10, 1)], ids=["v0", "v1", "v2"])
def test_kafka_python_with_a_pinned_version(broker, conn, topic, release, codec):
    raw.create(conn, topic)
    start = now_ms()
    producer = KafkaProducer(bootstrap_servers=broker.bootstrap, api_version=release, compression_type=codec,
                             linger_ms=1000, retries=0)
    with contextlib.closing(producer):
        sent = [producer.send(topic, value, key, timestamp_ms=start - i) for i, (key, value) in enumerate(RECORDS)]
        producer.flush(20)
        assert [future.get(20).offset for future in sent] == list(range(len(RECORDS)))

    expected = [(i, start - i if release >= (0, 10) else -1, *record) for i, record in enumerate(RECORDS)]
    assert [(r.offset, r.timestamp, r.key, r.value) for r in read(broker, topic, len(RECORDS))] == expected
    assert {batch["attributes"] for batch in stored_batches(conn, topic)} == {CODECS.index(codec)}


@pytest.mark.parametrize("codec", ["snappy", "lz4"])
def test_librdkafka_without_version_requests(broker, conn, topic, codec):
    """Its Snappy has no framing, unlike kafka-python's."""
    raw.create(conn, topic)
    producer = confluent_kafka.Producer({"bootstrap.servers": broker.bootstrap, "api.version.request": False,
                                         "broker.version.fallback": "0.9.0", "compression.type": codec})
    producer.list_topics(topic, 20)
    for key, value in RECORDS:
        producer.produce(topic, value, key)
    assert producer.flush(20) == 0

    assert [(r.key, r.value) for r in read(broker, topic, len(RECORDS))] == RECORDS
    assert (CODECS.index(codec), -1) in {(batch["attributes"], batch["max"]) for batch in stored_batches(conn, topic)}


@pytest.mark.parametrize("acks", [0, -1])
def test_requests_keep_their_order_behind_a_conversion(broker, conn, topic, acks):
    raw.create(conn, topic)
    values = [b"%d" % i for i in range(30)]
    for i in range(0, len(values), 3):
        conn.send(raw.PRODUCE, 2, raw.produce_body(2, topic, messages([values[i]], "gzip"), acks))
        conn.send(raw.PRODUCE, 0, raw.produce_body(0, topic, messages([values[i + 1]], magic=0), acks))
        conn.send(raw.PRODUCE, 9, raw.produce_body(9, topic, raw.batch([(None, values[i + 2])]), acks))
    assert [record.value for record in read(broker, topic, len(values))] == values


@pytest.mark.parametrize("codec", [None, "gzip"])
@pytest.mark.parametrize(("configs", "error"), [
    ({"max.message.bytes": "1000"}, MESSAGE_TOO_LARGE),
    ({"cleanup.policy": "compact"}, CORRUPT_MESSAGE),
    ({"message.timestamp.before.max.ms": "1000"}, INVALID_TIMESTAMP),
])
def test_the_rules_of_the_topic_apply(conn, topic, codec, configs, error):
    raw.create(conn, topic, configs=configs)
    records = messages([random.randbytes(600), random.randbytes(600)], codec, timestamp=now_ms() - 60_000)
    assert raw.produce(conn, topic, records, version=2)["error"] == error
    assert stored_batches(conn, topic) == []


@pytest.mark.parametrize("codec", [None, "gzip"])
def test_a_refused_request_appends_nothing(conn, topic, codec):
    good = messages([b"one", b"two"], codec)
    assert raw.produce(conn, topic, good, version=2)["error"] == UNKNOWN_TOPIC

    raw.create(conn, topic)
    for bad in (good[:-1] + b"!", good[:20], b"", None):
        assert raw.produce(conn, topic, bad, version=2)["error"] == CORRUPT_MESSAGE
    assert raw.produce(conn, topic, good, version=3)["error"] != 0
    assert raw.produce(conn, topic, good, version=2)["base"] == 0


def test_acls_apply(own_broker, topic):
    broker = own_broker({"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer"})
    with raw.Conn(broker) as conn:
        for version in range(3):
            assert raw.produce(conn, topic, messages([b"v"], magic=0), version)["error"] == TOPIC_AUTHORIZATION_FAILED


def test_the_topic_sets_the_codec_and_the_append_time(conn, topic):
    raw.create(conn, topic, configs={"compression.type": "lz4", "message.timestamp.type": "LogAppendTime"})
    append_time = raw.produce(conn, topic, messages([b"v"], "gzip", magic=0), version=2)["append_time"]
    assert abs(append_time - now_ms()) < 60_000

    [batch] = stored_batches(conn, topic)
    assert (batch["attributes"], batch["max"]) == (0x08 | CODECS.index("lz4"), append_time)


def test_a_search_by_time_skips_records_without_a_timestamp(conn, topic):
    raw.create(conn, topic, configs={"message.timestamp.before.max.ms": "600000"})
    assert raw.produce(conn, topic, messages([b"v"], magic=0), version=0)["error"] == 0
    assert raw.list_offsets(conn, topic, 0) == (0, -1, -1)

    timestamp = now_ms()
    raw.produce(conn, topic, messages([b"v"], timestamp=timestamp), version=2)
    assert raw.list_offsets(conn, topic, 0) == (0, timestamp, 1)
