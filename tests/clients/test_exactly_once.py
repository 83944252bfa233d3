"""Kafka Streams with exactly_once_v2 counts every word once while each broker of a cluster is killed in turn."""
import collections
import contextlib
from collections.abc import Callable

import raw
from cluster import Cluster
from confluent_kafka import Producer
from test_apps import Reader, application, lines_of

INPUT, OUTPUT = "streams-plaintext-input", "streams-wordcount-output"
SETTINGS = {
    "transaction.state.log.replication.factor": "3",
    "transaction.state.log.min.isr": "2",
    "transaction.state.log.num.partitions": "3",
    "min.insync.replicas": "2",
    "broker.session.timeout.ms": "3000",
}
WORD_COUNT = "org.apache.kafka.streams.examples.wordcount.WordCountDemo"
EXACTLY_ONCE = "processing.guarantee=exactly_once_v2\nreplication.factor=3\nretry.backoff.max.ms=200\nreconnect.backoff.max.ms=200\n"
LINES_PER_POLL = 50


class WordCount:
    """Creates the application's topics, writes its input and checks its output. `until` comes from `application`."""

    def __init__(self, cluster: Cluster, lines_per_poll: int = LINES_PER_POLL) -> None:
        with raw.Conn(cluster.seats[1]) as conn:
            # `raw.create` waits for this broker to lead each partition, so the request is built here.
            w = raw.body(raw.CREATE_TOPICS, 7)
            w.array([(INPUT, 3), (OUTPUT, 1)], lambda t: w.str(t[0]).i32(t[1]).i16(3).length(0).length(0).tags())
            conn.call(raw.CREATE_TOPICS, 7, w.i32(20000).i8(0).tags().b)
        for topic in (INPUT, OUTPUT):
            cluster.wait_for(lambda topic=topic: all(cluster.partitions(topic, seat) for seat in cluster.up()), f"{topic} exists")
        self.producer = Producer({"bootstrap.servers": cluster.bootstrap, "enable.idempotence": True, "log_level": 0})
        # librdkafka reads only committed records by default.
        self.reader, self.words, self.lines_per_poll = Reader(cluster, OUTPUT), [], lines_per_poll

    def close(self) -> None:
        self.reader.consumer.close()

    def feed(self) -> None:
        for i, line in enumerate(lines_of(len(self.words), self.lines_per_poll)):
            self.producer.produce(INPUT, line, partition=i % 3)
            self.words.extend(line.split())

    def catch_up(self, until: Callable) -> None:
        """Waits for as many counts as there are words now. Input keeps coming, so that transactions stay open."""
        self.feed()
        target = len(self.words)
        until(lambda: self.feed() or len(self.reader.read()) >= target, f"{target} words are counted")

    def check(self, until: Callable) -> None:
        assert self.producer.flush(60) == 0
        until(lambda: len(self.reader.read()) >= len(self.words), "all words are counted")
        # The demo has no cache, so it emits each word's counts one by one.
        counts = collections.defaultdict(list)
        for word, count in self.reader.rows:
            counts[word.decode()].append(int.from_bytes(count, "big"))
        assert counts == {word: list(range(1, total + 1)) for word, total in collections.Counter(self.words).items()}


def test_word_count_is_exact_while_brokers_are_killed(kind, tmp_path):
    with contextlib.closing(Cluster(kind, tmp_path, SETTINGS)) as cluster:
        cluster.start()
        properties = tmp_path / "streams.properties"
        properties.write_text(
            f"bootstrap.servers={cluster.bootstrap}\nstate.dir={tmp_path}/state\n{EXACTLY_ONCE}consumer.heartbeat.interval.ms=300\n")

        def is_in_sync():
            with raw.Conn(cluster.up()[0]) as conn:
                return all(len(p["isr"]) == 3 for topic in raw.metadata(conn, None)[1] for p in topic["partitions"])

        with contextlib.closing(WordCount(cluster)) as words, application(tmp_path, "wordcount", WORD_COUNT, properties) as until:
            words.catch_up(until)
            for seat in cluster.seats.values():
                words.feed()
                words.producer.flush(60)
                seat.kill()
                words.catch_up(until)
                seat.start()
                cluster.wait_for(is_in_sync, f"broker {seat.number} is back in every ISR")
            words.check(until)
