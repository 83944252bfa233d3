"""`kq topic copy`, within kqd and between kqd and Apache Kafka."""
import random
import re
import shlex
import signal
import subprocess
import time

import pytest
from conftest import KIND
from mirroring import fill, producer, ranges, read, run, send, until, values

from broker import BIN

pytestmark = pytest.mark.skipif(KIND != "kqd", reason="it uses both brokers")


def contents(cluster, topic, isolation="read_committed", partitions=3):
    """The records without their offsets."""
    return [(row[0], *row[2:]) for row in read(cluster, topic, isolation, partitions)]


def create(cluster, topic, *flags):
    run(cluster, "topic", "create", topic, "--wait", *flags)


@pytest.mark.parametrize(("origin", "goal"), [(0, 0), (0, 1), (1, 0)], ids=["within", "to-kafka", "from-kafka"])
def test_a_copy_has_the_committed_records_as_they_are(both, topic, origin, goal):
    source, target = both[origin], both[goal]
    create(source, topic, "-p", 3, "-c", "retention.ms=86400000")
    fill(source, topic, codecs=("none", "zstd"))
    command = ["topic", "copy", topic, f"{topic}-copy", "--to", target.bootstrap]
    run(source, *command, "--dry-run")
    assert ranges(target, f"{topic}-copy") is None

    rows = run(source, *command, "-y")["data"]
    assert contents(target, f"{topic}-copy", "read_uncommitted") == contents(source, topic)
    assert sum(row["records"] for row in rows) == len(contents(source, topic))
    assert "is not empty" in run(source, *command, code=2)["stderr"]


@pytest.mark.parametrize(("flags", "code", "reason"), [
    (["-p", 2], 2, "has 2 partition(s)"),
    (["-p", 1, "-c", "cleanup.policy=compact"], 3, "without a key"),
    (["-p", 1, "-c", "message.timestamp.before.max.ms=1000"], 3, "rejects a record of"),
    (["-p", 1, "-c", "retention.ms=1000"], 2, "may delete records at once"),
    (["-p", 1, "-c", "message.timestamp.type=LogAppendTime"], 2, "replaces the timestamps"),
])
def test_nothing_is_written_to_an_unfit_target(broker, topic, flags, code, reason):
    create(broker, topic, "-p", 1)
    create(broker, f"{topic}-copy", *flags)
    send(producer(broker), topic, [{"value": "a", "timestamp": int(time.time() - 60) * 1000}])
    assert reason in run(broker, "topic", "copy", topic, f"{topic}-copy", code=code)["stderr"]
    assert contents(broker, f"{topic}-copy", partitions=1) == []
    assert "onto itself" in run(broker, "topic", "copy", topic, topic, "--to", broker.bootstrap, code=2)["stderr"]


def test_schema_ids_that_cannot_be_compared_need_consent(both, topic):
    kqd, kafka = both
    create(kqd, topic, "-p", 1)
    send(producer(kqd), topic, values(b"\0\0\0\0\7payload"))
    assert "schema IDs" in run(kqd, "topic", "copy", topic, topic, "--to", kafka.bootstrap, code=2)["stderr"]
    assert ranges(kafka, topic) is None


@pytest.mark.parametrize("goal", [0, 1], ids=["within", "to-kafka"])
def test_a_record_that_fits_only_with_its_own_codec_is_copied(both, topic, goal):
    source, target = both[0], both[goal]
    create(source, topic, "-p", 1)
    noise = b"\1" + random.randbytes(1_048_490)
    send(producer(source, **{"compression.type": "gzip"}), topic, values(noise[:800_000].hex()))
    send(producer(source), topic, values(noise))
    send(producer(source), topic, values("last"))
    run(source, "topic", "copy", topic, f"{topic}-copy", "--to", target.bootstrap)
    assert contents(target, f"{topic}-copy", partitions=1) == contents(source, topic, partitions=1)


def test_a_copy_stops_at_the_first_rejected_record(broker, topic):
    create(broker, topic, "-p", 1)
    create(broker, f"{topic}-copy", "-p", 1, "-c", "cleanup.policy=compact")
    records = [{"key": None if number == 900 else str(number), "value": bytes(1000)} for number in range(2000)]
    send(producer(broker), topic, records)
    stopped = run(broker, "topic", "copy", topic, f"{topic}-copy", "-y", code=1)
    copied = stopped["data"][0]["records"]
    assert 0 < copied <= 900 and f"--resume=0:{copied}-2000" in stopped["stderr"]

    run(broker, "topic", "copy", topic, f"{topic}-copy", "-y", f"--resume=0:{copied}-2000", code=1)
    written = contents(broker, f"{topic}-copy", partitions=1)
    assert written == contents(broker, topic, partitions=1)[:copied]
    resumed = run(broker, "topic", "copy", topic, f"{topic}-new", f"--resume=0:{copied}-2000", code=2)
    assert "has no records" in resumed["stderr"]


def test_old_records_after_the_sample_get_a_warning(broker, topic):
    create(broker, topic, "-p", 1, "-c", "retention.ms=-1")
    create(broker, f"{topic}-copy", "-p", 1, "-c", "retention.ms=86400000")
    send(producer(broker), topic, [{"value": "new"}] * 150 + [{"value": "old", "timestamp": 1_600_000_000_000}])
    assert "may delete records at once" in run(broker, "topic", "copy", topic, f"{topic}-copy")["stderr"]


def test_an_interrupted_copy_goes_on_without_a_gap_or_a_repeat(broker, topic):
    create(broker, topic, "-p", 3)
    send(producer(broker), topic, [{"key": str(number), "value": bytes(100)} for number in range(600)])
    command = [BIN / "kq", "topic", "copy", topic, f"{topic}-copy", "-b", broker.bootstrap, "--max-rate", "2K"]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as copy:
        until("the copy has begun", lambda: any(row["end"] for row in ranges(broker, f"{topic}-copy") or []))
        copy.send_signal(signal.SIGTERM)
        printed = copy.stderr.read()
    assert copy.returncode == 130 and "no record is repeated" in printed

    words = shlex.split(re.search("`kq (topic copy .*)`", printed)[1].replace("--max-rate 2K", ""))
    subprocess.run([BIN / "kq", *words], check=True)
    assert contents(broker, f"{topic}-copy") == contents(broker, topic)

    assert "since the interruption" in run(broker, *words[:4], words[-1], code=2)["stderr"]


@pytest.mark.parametrize(("partitioner", "name"), [("consistent", "CRC-32"), ("murmur2", "murmur2"), ("fnv1a", "FNV-1a")])
def test_keys_stay_where_their_producer_puts_them(broker, topic, partitioner, name):
    create(broker, topic, "-p", 3)
    create(broker, f"{topic}-copy", "-p", 5)
    writer = producer(broker, partitioner=partitioner)
    records = [{"key": f"user-{number}", "value": "x"} for number in range(200)]
    send(writer, topic, records)
    assert name in run(broker, "topic", "copy", topic, f"{topic}-copy", "-y")["stderr"]

    send(writer, f"{topic}-copy", records)
    assert len({(row[0], row[2]) for row in contents(broker, f"{topic}-copy", partitions=5)}) == 200


def test_a_copy_that_would_outgrow_its_source_needs_consent(broker, topic):
    create(broker, topic, "-p", 1)
    writer = producer(broker, **{"compression.type": "zstd", "linger.ms": 100})
    send(writer, topic, [{"value": random.randbytes(100).hex()} for _ in range(2000)])
    # The digits take about 230 kB with zstd, and twice that with LZ4.
    run(broker, "config", "set", "topic", topic, "retention.bytes=300000")
    assert "retention.bytes" in run(broker, "topic", "copy", topic, f"{topic}-copy", code=2)["stderr"]
    assert "may delete copied records" in run(broker, "topic", "copy", topic, f"{topic}-copy", "-y")["stderr"]
    assert f"did you mean {topic}?" in run(broker, "topic", "copy", f"{topic}x", "other", code=1)["stderr"]
