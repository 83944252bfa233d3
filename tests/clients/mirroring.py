"""What mirroring and other tests share: `kq` with JSON output, topics with awkward records, and older Kafka brokers."""
import contextlib
import itertools
import json
import pathlib
import socket
import time

import zookeeper
from clients import kq
from confluent_kafka import (
    OFFSET_BEGINNING,
    TIMESTAMP_NOT_AVAILABLE,
    Consumer,
    KafkaError,
    KafkaException,
    Producer,
    TopicPartition,
)

from broker import JVM_FLAGS, KAFKA_LIB, Broker, free_port

TIMEOUT_S = 60
YEAR_MS = 365 * 86_400_000
PARTITIONS = 3
FAST_SYNC = ("-c", "sync.interval.ms=100")
SMALL = {"offsets.topic.num.partitions": 3, "transaction.state.log.num.partitions": 3,
         "share.coordinator.state.topic.num.partitions": 3}


def run(broker, *args, code=0, stdin=b""):
    """Runs kq, checks its exit code unless that is None, and returns its JSON document with the key `stderr` added."""
    result = kq(broker, *map(str, args), "-o", "json", stdin=stdin)
    assert code in (None, result.returncode), f"{args}: exit {result.returncode}\n{result.stderr.decode()}"
    return json.loads(result.stdout or "{}") | {"stderr": result.stderr.decode()}


def until(what, observe, holds=bool):
    """Polls `observe` until `holds` accepts its result, and returns that."""
    deadline = time.monotonic() + TIMEOUT_S
    while not holds(result := observe()):
        assert time.monotonic() < deadline, f"not within {TIMEOUT_S} s: {what}; last seen: {result}"
        time.sleep(0.05)
    return result


def status(target, name, *flags):
    document = run(target, "mirror", "status", name, "--partitions", *flags, code=None)
    assert "data" in document, document
    return document["data"]


def await_problem(target, name, severity, *flags):
    """The first problem of that severity."""
    def problems():
        return [problem for problem in status(target, name, *flags)["problems"] if problem["severity"] == severity]
    return until(f"mirror {name} reports a {severity} problem", problems)[0]


def consumer(cluster, group="unused", **settings):
    return contextlib.closing(Consumer({
        "bootstrap.servers": cluster.bootstrap, "group.id": group, "enable.auto.commit": False, "log_level": 0,
        "fetch.wait.max.ms": 10, "retry.backoff.ms": 20} | settings))


def producer(cluster, **settings):
    return Producer({"bootstrap.servers": cluster.bootstrap, "log_level": 0, "max.in.flight": 1,
                     "retry.backoff.ms": 20, "message.max.bytes": 4_000_000} | settings)


def transactional(cluster, transactional_id):
    """A producer with an open transaction."""
    writer = producer(cluster, **{"transactional.id": transactional_id})
    writer.init_transactions(TIMEOUT_S)
    writer.begin_transaction()
    return writer


def send(writer, topic, records):
    """Each record holds the arguments of Producer.produce. Returns the offsets."""
    results = []
    writer.list_topics(topic, TIMEOUT_S)
    for record in records:
        writer.produce(topic, **record, on_delivery=lambda error, message: results.append(error or message.offset()))
    assert writer.flush(TIMEOUT_S) == 0 and all(isinstance(result, int) for result in results), results
    return results


def values(*texts, partition=0):
    return [{"value": text, "partition": partition} for text in texts]


def fill(cluster, topic, codecs=("none", "gzip", "snappy", "lz4", "zstd")):
    """Writes awkward records with each codec, and two overlapping transactions of which one is aborted."""
    now = int(time.time() * 1000)
    for codec in codecs:
        send(producer(cluster, **{"compression.type": codec, "enable.idempotence": codec == "none"}), topic, [
            {"partition": 0, "key": codec, "value": codec * 200, "timestamp": now - 1000},
            {"partition": 0, "key": "deleted", "value": None},
            {"partition": 1, "key": b"\xff\0", "value": bytes(range(256)), "headers": [("h", b"\xfe"), ("h", None)]},
            {"partition": 2, "key": b"", "value": b""}])
    aborted, committed = (transactional(cluster, f"{topic}-{name}") for name in ("aborted", "committed"))
    for writer, text in [(aborted, "aborted"), (committed, "committed"), (aborted, "aborted")]:
        send(writer, topic, [{"partition": index, "key": text, "value": text} for index in range(PARTITIONS)])
    committed.commit_transaction(TIMEOUT_S)
    aborted.abort_transaction(TIMEOUT_S)
    until("the transactions have ended", lambda: [row[4] for row in read(cluster, topic)].count(b"committed") == 3)


def read(cluster, topic, isolation="read_committed", partitions=PARTITIONS):
    """All records as (partition, offset, timestamp, key, value, headers), sorted."""
    rows, ended = [], set()
    with consumer(cluster, **{"isolation.level": isolation, "enable.partition.eof": True}) as reader:
        # Otherwise librdkafka looks up the leaders only on its next timer.
        reader.list_topics(topic, TIMEOUT_S)
        reader.assign([TopicPartition(topic, index, OFFSET_BEGINNING) for index in range(partitions)])
        while len(ended) < partitions:
            message = reader.poll(TIMEOUT_S)
            assert message is not None, f"only the partitions {ended} of {topic} were read to their end"
            if message.error():
                assert message.error().code() == KafkaError._PARTITION_EOF, message.error()
                ended.add(message.partition())
            else:
                # librdkafka reports a missing timestamp by its type in record format 0, and as -1 in format 2.
                kind, time_ms = message.timestamp()
                timestamp = None if kind == TIMESTAMP_NOT_AVAILABLE or time_ms == -1 else (kind, time_ms)
                rows.append((message.partition(), message.offset(), timestamp, message.key(),
                             message.value(), message.headers()))
    return sorted(rows, key=lambda row: row[:2])


def ranges(cluster, topic):
    """The log start and end offset of each partition, or None while the topic is missing."""
    document = run(cluster, "topic", "offsets", topic, code=None)
    return None if "error" in document else document["data"]


def await_copy(source, target, topic, partitions=PARTITIONS):
    """Waits for equal offsets, then compares the records at both isolation levels."""
    until(f"{topic} is copied", lambda: (ranges(source, topic), ranges(target, topic)), lambda both: both[0] == both[1])
    for isolation in ("read_committed", "read_uncommitted"):
        copied, original = (read(cluster, topic, isolation, partitions) for cluster in (target, source))
        for ours, theirs in itertools.zip_longest(copied, original):
            assert ours == theirs, f"{topic}, {isolation}: the copy has {ours!s:.200}, the source {theirs!s:.200}"


def call_coordinator(cluster, group, call):
    """librdkafka gives up early on a coordinator that is still starting."""
    def attempt():
        try:
            with consumer(cluster, group) as member:
                return call(member)
        except KafkaException as error:
            return error
    return until(f"the coordinator of {group} answers", attempt, lambda result: isinstance(result, list))


def commit(cluster, group, topic, offset, **fields):
    call_coordinator(cluster, group, lambda member: member.commit(
        offsets=[TopicPartition(topic, 0, offset, **fields)], asynchronous=False))


def committed(cluster, group, topic):
    """The offset, leader epoch and metadata for partition 0."""
    (found,) = call_coordinator(cluster, group, lambda member: member.committed([TopicPartition(topic, 0)], TIMEOUT_S))
    return found.offset, found.leader_epoch, found.metadata


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


@contextlib.contextmanager
def plain_zookeeper(directory):
    """Yields the address of a server without security."""
    port = free_port()
    process = zookeeper.launch(directory, {"tickTime": 500, "clientPort": port, "clientPortAddress": "127.0.0.1"})
    try:
        until("ZooKeeper listens", lambda: is_listening(port))
        yield f"127.0.0.1:{port}"
    finally:
        process.kill()
        process.wait()


def use_zookeeper(broker, address):
    """Rewrites the broker's configuration, which is for a Raft quorum."""
    raft = ("process.roles", "controller.", "listener.security.")
    broker.settings = {name: value for name, value in broker.settings.items() if not name.startswith(raft)} | {
        "listeners": f"PLAINTEXT://{broker.bootstrap}", "zookeeper.connect": f"{address}/cluster",
        "zookeeper.session.timeout.ms": 3000, "zookeeper.connection.timeout.ms": TIMEOUT_S * 1000}


class OlderKafka(Broker):
    """A release of Apache Kafka with ZooKeeper, whose jars `tests/run` fetches."""

    java_options = ()

    def __init__(self, version, directory, zookeeper_address):
        super().__init__("kafka", directory, SMALL | {"broker.id": 1, "log.cleaner.dedupe.buffer.size": 4_000_000})
        self.jars = pathlib.Path(KAFKA_LIB).parents[1] / f"kafka-{version}/lib"
        use_zookeeper(self, zookeeper_address)
        self.settings["zookeeper.session.timeout.ms"] = 10000

    def kafka_command(self):
        logging = self.dir / "log4j.properties"
        logging.write_text("log4j.rootLogger=WARN,out\nlog4j.appender.out=org.apache.log4j.ConsoleAppender\n"
                           "log4j.appender.out.layout=org.apache.log4j.SimpleLayout\n"
                           "log4j.logger.kafka.request.logger=DEBUG,requests\n"
                           "log4j.additivity.kafka.request.logger=false\n"
                           "log4j.appender.requests=org.apache.log4j.FileAppender\n"
                           "log4j.appender.requests.File=kafka-request.log\n"
                           "log4j.appender.requests.layout=org.apache.log4j.SimpleLayout\n")
        return ["java", "-Xmx512m", *JVM_FLAGS, *self.java_options, f"-Dlog4j.configuration=file:{logging}",
                "-cp", f"{self.jars}/*", "kafka.Kafka", self.config]

    def answers(self):
        return is_listening(self.port) and bool(run(self, "broker", "list", "--timeout", "2s", code=None).get("data"))
