"""The performance test scripts and kafka-dump-log.sh against Apache Kafka's tools, with measured figures masked."""
import gzip
import re
import struct
import time

import pytest
import raw
from scripts import drop_in, kafka_tool

PRODUCER, CONSUMER, DUMP = "producer-perf-test", "consumer-perf-test", "dump-log"
RUNNERS = (drop_in, kafka_tool)
# Kafka's tool prints a line at each interval, which a busy machine could reach.
NO_REPORTS = ("--reporting-interval", 600_000)


def create(broker, topic, partitions=1, configs=None):
    with raw.Conn(broker) as c:
        assert raw.create(c, topic, partitions, configs)[0] == 0


def fill(broker, topic, count):
    """Creates a topic of compressed records with 1,024 bytes of key and value each."""
    create(broker, topic)
    records = raw.batch([(b"k" * 24, b"v" * 1000)] * count, attributes=1, compress=gzip.compress)
    with raw.Conn(broker) as c:
        assert raw.produce(c, topic, records)["error"] == 0


def values(broker, topic, count):
    done = drop_in("console-consumer", "--bootstrap-server", broker.bootstrap, "--topic", topic, "--partition", 0,
                   "--from-beginning", "--max-messages", count, "--timeout-ms", 30_000)
    return done.stdout.splitlines()


def mask_producer(text):
    """Keeps the numbers of records and of decimal places."""
    return re.sub(r"\d+(\.\d+)?(?= (?:records/sec|MB/sec|ms ))", lambda n: "#" * len(n[1] or "."), text)


def mask_consumer(text):
    """Keeps the totals, and the shape of the times and rates."""
    def mask(line):
        fields = line.split(", ")
        if len(fields) != 10 or not line[0].isdigit():
            return line
        times = [re.sub(r"\d", "#", field) for field in fields[:2]]
        figures = [re.sub(r"\d", "#", re.sub(r"^\d+", "N", field)) for field in fields[3:4] + fields[5:]]
        return ", ".join([*times, fields[2], fields[4], *figures])
    return "\n".join(map(mask, text.split("\n")))


def same(name, *args, mask=str, code=0):
    """Runs both implementations with the same arguments, and returns kq's stdout."""
    ours, reference = (run(name, *args) for run in RUNNERS)
    detail = f"{args}\n{ours.stderr}\n{reference.stderr[-2000:]}"
    assert (ours.returncode, reference.returncode) == (code, code), detail
    assert mask(ours.stdout) == mask(reference.stdout), detail
    return ours.stdout


def test_producer_takes_old_options_and_creates_the_topic(broker, topic, tmp_path):
    config = tmp_path / "producer.properties"
    config.write_text("compression.type=lz4\n")
    out = same(PRODUCER, "--topic", topic, "--num-records", 500, "--record-size", 100, "--throughput", -1, *NO_REPORTS,
               "--warmup-records", 7, "--producer.config", config,
               "--producer-props", f"bootstrap.servers={broker.bootstrap}", "batch.size=4096", mask=mask_producer)
    assert "\n500 records sent, " in out and "\n493 steady state records sent, " in out
    assert [len(value) for value in values(broker, topic, 1000)] == [100] * 1000


def test_producer_payloads(broker, topic, tmp_path):
    common = ["--bootstrap-server", broker.bootstrap, "--num-records", 30, "--throughput", -1, *NO_REPORTS]
    create(broker, topic)
    same(PRODUCER, *common, "--topic", topic, "--payload-monotonic", "--command-property", "acks=1", "batch.size=200",
         mask=mask_producer)
    assert values(broker, topic, 60) == [str(n) for n in range(30)] * 2

    payloads = tmp_path / "payloads"
    payloads.write_text("a,bb,ccc")
    create(broker, f"{topic}-file")
    same(PRODUCER, *common, "--topic", f"{topic}-file", "--payload-file", payloads, "--payload-delimiter", ",",
         mask=mask_producer)
    assert set(values(broker, f"{topic}-file", 30)) == {"a", "bb", "ccc"}


def test_throttled_producer_reports_each_interval(broker, topic):
    create(broker, topic)
    shapes = []
    # Kafka's tool does not throttle within its first millisecond, in which a warm JVM can send 20 records.
    for run, count in ((drop_in, 20), (kafka_tool, 20_000)):
        started = time.monotonic()
        done = run(PRODUCER, "--bootstrap-server", broker.bootstrap, "--topic", topic, "--num-records", count,
                   "--record-size", 10, "--throughput", 2 * count, "--reporting-interval", 100)
        # kq's 20 records would fit in one batch.
        assert done.returncode == 0 and time.monotonic() - started > 0.4, done.stderr
        shapes.append({re.sub(r"^\d+", "N", line) for line in mask_producer(done.stdout).splitlines()})
    assert shapes[0] == shapes[1] and len(shapes[0]) == 2


def test_rejected_records_do_not_change_the_exit_code(broker, topic):
    create(broker, topic, configs={"max.message.bytes": "1000"})
    for run in RUNNERS:
        done = run(PRODUCER, "--bootstrap-server", broker.bootstrap, "--topic", topic, "--num-records", 1,
                   "--record-size", 2000, "--throughput", -1, *NO_REPORTS)
        assert (done.returncode, done.stdout[:15]) == (0, "0 records sent,"), done.stderr
        assert re.search("MESSAGE_TOO_LARGE|RecordTooLargeException", done.stderr)


def test_producer_refuses_transactions(broker, topic):
    for option in ("--transactional-id=t", "--transaction-duration-ms=5", "--command-property=transactional.id=t"):
        done = drop_in(PRODUCER, "--bootstrap-server", broker.bootstrap, "--topic", topic, "--num-records", 1,
                       "--record-size", 1, "--throughput", -1, option)
        assert (done.returncode, done.stdout) == (1, "") and "does not support transactions" in done.stderr


def test_consumer_counts_uncompressed_keys_and_values(broker, topic, tmp_path):
    fill(broker, topic, 256)
    config = tmp_path / "consumer.properties"
    config.write_text("fetch.max.wait.ms=50\n")
    out = same(CONSUMER, "--bootstrap-server", broker.bootstrap, "--topic", topic, "--messages", 256,
               "--consumer.config", config, "--timeout", 60_000, mask=mask_consumer)
    assert out.splitlines()[-1].split(", ")[2:5:2] == ["0.2500", "256"]
    same(CONSUMER, "--bootstrap-server", broker.bootstrap, "--include", f"{topic}|none", "--num-records", 256,
         "--command-config", config, "--timeout", 60_000, "--hide-header", "--date-format", "yy'T'HH:mm",
         mask=mask_consumer)


def test_consumer_resumes_from_its_group(broker, topic):
    fill(broker, topic, 10)
    common = ["--topic", topic, "--group", topic, "--command-property", "fetch.max.wait.ms=50"]
    old = ["--broker-list", broker.bootstrap, "--threads", 1, "--new-consumer", "--fetch-size", 100, "--messages", 4]
    first = drop_in(CONSUMER, *common, *old, "--timeout", 60_000)
    assert first.returncode == 0 and first.stdout.splitlines()[-1].split(", ")[4] == "4", first.stderr
    rest = kafka_tool(CONSUMER, *common, "--bootstrap-server", broker.bootstrap, "--num-records", 1,
                      "--timeout", 60_000)
    assert rest.stdout.splitlines()[-1].split(", ")[4] == "6", rest.stderr


def test_consumer_warns_after_the_timeout(broker, topic):
    fill(broker, topic, 10)
    out = same(CONSUMER, "--bootstrap-server", broker.bootstrap, "--topic", topic, "--num-records", 1, "--from-latest",
               "--timeout", 500, "--command-property", "fetch.max.wait.ms=50", mask=mask_consumer)
    assert "WARNING: Exiting before" in out


def test_consumer_prints_detailed_statistics(broker, topic):
    fill(broker, topic, 1)
    out = same(CONSUMER, "--bootstrap-server", broker.bootstrap, "--topic", topic, "--num-records", 1,
               "--show-detailed-stats", "--reporting-interval", 1, "--timeout", 60_000,
               # The broker holds the fetch, so that the record arrives after the first interval.
               "--command-property", "fetch.min.bytes=100000", "--command-property", "fetch.max.wait.ms=50",
               mask=mask_consumer)
    assert out.startswith("time, threadId, ") and out.count("\n") == 2


@pytest.mark.parametrize("name, line", [
    (PRODUCER, "--topic t --num-records 1 --throughput -1"),
    (PRODUCER, "--topic t --num-records 1 --throughput -1 --record-size 1 --payload-monotonic"),
    (PRODUCER, "--topic t --num-records 0 --throughput -1 --record-size 1"),
    (PRODUCER, "--topic t --num-records 5 --throughput -1 --record-size 1 --warmup-records 5"),
    (CONSUMER, "--topic t"),
    (CONSUMER, "--topic t --include t --num-records 1"),
    (CONSUMER, "--topic t --messages 1 --num-records 1"),
])
def test_usage_errors(broker, name, line):
    assert same(name, "--bootstrap-server", broker.bootstrap, *line.split(), code=1) == ""


def test_dump_log(tmp_path):
    first, second = (raw.batch([(b"key", b"value-%d" % n), (None, None)], ts=1000 + n) for n in range(2))
    log, index = (tmp_path / f"{0:020}.{suffix}" for suffix in ("log", "index"))
    log.write_bytes(first + struct.pack(">q", 2) + second[8:])
    index.write_bytes(struct.pack(">ii", 3, len(first)))
    assert "payload: value-1" in same(DUMP, "--files", f"{log},{index}", "--print-data-log")
    same(DUMP, "-files", log, "-deep-iteration", "--max-bytes", len(first))
    same(DUMP, "--files", index, "--index-sanity-check")
    same(DUMP, "--print-data-log", code=1)

    index.write_bytes(struct.pack(">ii", 9, len(first)))
    for run in RUNNERS:
        done = run(DUMP, "--files", index, "--verify-index-only")
        assert done.returncode == 0 and "Index offset: 9, log offset: 3" in done.stderr
    missing = drop_in(DUMP, "--files", tmp_path / f"{7:020}.log")
    assert missing.returncode == 1 and "cannot be read" in missing.stderr
