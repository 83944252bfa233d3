"""The write-ahead log of a real kqd: it restores what segments lose in a crash, and a clean stop removes it."""
import os
import random
import time

import confluent_kafka
import pytest
import raw
from conftest import KIND

pytestmark = pytest.mark.skipif(KIND != "kqd", reason="Kafka has no write-ahead log")

PARTITIONS = 4


class Load:
    """A new topic, its producer, and the acknowledged values by partition and offset."""

    def __init__(self, broker, topic):
        self.broker, self.topic, self.acked = broker, topic, {}
        with raw.Conn(broker) as c:
            assert raw.create(c, topic, PARTITIONS)[0] == 0
        self.producer = confluent_kafka.Producer({"bootstrap.servers": broker.bootstrap, "enable.idempotence": True})

    def round(self):
        """Writes one record to each partition, and returns the values."""
        values, reports = [random.randbytes(16).hex().encode() for _ in range(PARTITIONS)], []
        for partition, value in enumerate(values):
            self.producer.produce(self.topic, value, partition=partition, on_delivery=lambda *r: reports.append(r))
        assert self.producer.flush(30) == 0
        for error, m in reports:
            assert error is None
            self.acked[m.partition(), m.offset()] = m.value()
        return values

    def warm_up(self):
        """Writes until a whole round is in the write-ahead log."""
        deadline = time.monotonic() + 30
        while True:
            values = self.round()
            stored = b"".join(path.read_bytes() for path in self.broker.data.glob("write-ahead.*[0-9]"))
            if all(value in stored for value in values):
                return self
            assert time.monotonic() < deadline, f"the write-ahead log is not used:\n{self.broker.tail()}"
            time.sleep(0.05)

    def read(self):
        consumer = confluent_kafka.Consumer({"bootstrap.servers": self.broker.bootstrap, "group.id": "none",
                                             "enable.auto.commit": False, "enable.partition.eof": True,
                                             "check.crcs": True, "fetch.wait.max.ms": 10})
        consumer.assign([confluent_kafka.TopicPartition(self.topic, p, 0) for p in range(PARTITIONS)])
        found, ended, deadline = {}, set(), time.monotonic() + 30
        while len(ended) < PARTITIONS:
            assert time.monotonic() < deadline, self.broker.tail()
            for m in consumer.consume(1000, 0.1):
                if m.error():
                    assert m.error().code() == confluent_kafka.KafkaError._PARTITION_EOF, m.error()
                    ended.add(m.partition())
                else:
                    found[m.partition(), m.offset()] = m.value()
        consumer.close()
        return found


def files(broker):
    return list(broker.data.glob("write-ahead*"))


def marks(broker):
    """The lines of meta.properties that make earlier releases refuse the directory."""
    lines = (broker.data / "meta.properties").read_text().splitlines()
    return [line for line in lines if line and "=" not in line and not line.startswith("#")]


def errors(broker):
    logs = [broker.output, *broker.dir.glob("data-logs/server.log*")]
    lines = [line for path in logs for line in path.read_text().splitlines()]
    return [line for line in lines if "write-ahead log" in line and "error" in line.lower()]


def test_lost_segment_tails_are_restored(own_broker, topic):
    b = own_broker()
    load = Load(b, topic).warm_up()
    sizes = {path: path.stat().st_size for path in b.data.glob(f"{topic}-*/*.log")}
    assert len(sizes) == PARTITIONS
    for _ in range(5):
        load.round()
    b.kill()
    assert ["write-ahead log" in line for line in marks(b)] == [True]
    # The first segment ends between two batches, and the others within one.
    for n, (path, size) in enumerate(sizes.items()):
        assert path.stat().st_size > size + 25 * n
        os.truncate(path, size + 25 * n)
    b.start()
    assert load.read() == load.acked
    load.round()
    assert load.read() == load.acked
    assert not errors(b)


def test_a_clean_stop_leaves_no_trace(own_broker, topic):
    b = own_broker()
    load = Load(b, topic).warm_up()
    assert b.stop() == 0
    assert (files(b), marks(b)) == ([], [])
    b.start()
    assert load.read() == load.acked


@pytest.mark.parametrize("damage", ["deleted", "zeroed"])
def test_a_single_broker_refuses_damaged_files_until_they_are_restored(own_broker, topic, damage):
    b = own_broker()
    load = Load(b, topic).warm_up()
    b.kill()
    path = b.data / "write-ahead.0"
    saved = path.read_bytes()
    path.unlink()
    if damage == "zeroed":
        path.write_bytes(bytes(len(saved)))
    b.launch()
    assert b.process.wait(30) == 1
    assert "--accept-lost-logs" in b.output.read_text()
    path.write_bytes(saved)
    b.start()
    assert load.read() == load.acked


def test_a_limit_of_0_replays_it_and_turns_it_off(own_broker, topic):
    b = own_broker()
    load = Load(b, topic).warm_up()
    b.kill()
    for path in b.data.glob(f"{topic}-*/*.log"):
        os.truncate(path, path.stat().st_size - 1)
    b.settings["log.write.ahead.max.bytes"] = 0
    b.start()
    for _ in range(10):
        load.round()
        time.sleep(0.03)
    assert (files(b), marks(b)) == ([], [])
    assert load.read() == load.acked
