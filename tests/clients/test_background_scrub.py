"""A real kqd finds a flipped bit by itself, and keeps the records after it through a crash."""
import time

import confluent_kafka
import pytest
import raw
from conftest import KIND

pytestmark = pytest.mark.skipif(KIND != "kqd", reason="Kafka has no scrub")


def test_a_damaged_batch_is_neither_served_nor_skipped(own_broker, topic):
    # A replay of the write-ahead log would undo the damage.
    b = own_broker({"log.scrub.interval.ms": "200", "log.write.ahead.max.bytes": "0"})
    with raw.Conn(b) as c:
        assert raw.create(c, topic, 1)[0] == 0
    producer = confluent_kafka.Producer({"bootstrap.servers": b.bootstrap})
    for value in (b"before", b"damaged", b"after"):
        producer.produce(topic, value)
        assert producer.flush(10) == 0
    folder = b.data / f"{topic}-0"
    with open(min(folder.glob("*.log")), "r+b") as segment:
        segment.seek(segment.read().index(b"damaged"))
        segment.write(b"e")
    deadline = time.monotonic() + 10
    while not (folder / ".kq_damage").exists():
        assert time.monotonic() < deadline, b.tail()
        time.sleep(0.05)
    b.kill()
    b.start()
    for offset, value in ((0, b"before"), (2, b"after")):
        consumer = confluent_kafka.Consumer({"bootstrap.servers": b.bootstrap, "group.id": "none",
                                             "enable.auto.commit": False})
        consumer.assign([confluent_kafka.TopicPartition(topic, 0, offset)])
        assert consumer.poll(10).value() == value
        assert all(m.error() for m in consumer.consume(2, 0.5))
        consumer.close()
