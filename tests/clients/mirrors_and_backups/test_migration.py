"""The runbooks for a migration and for a standby, with their commands as the page has them, and the move of a Kafka
Streams application."""
import collections
import contextlib
import pathlib
import re
import subprocess
import time

import pytest
import raw
from clients import BIN
from cluster import Cluster
from conftest import KIND
from mirroring import (
    FAST_SYNC,
    SMALL,
    YEAR_MS,
    await_copy,
    await_problem,
    commit,
    committed,
    fill,
    plain_zookeeper,
    producer,
    read,
    run,
    send,
    status,
    transactional,
    until,
    use_zookeeper,
    values,
)
from test_apps import Reader, application, lines_of

from broker import Broker

pytestmark = pytest.mark.skipif(KIND != "kqd", reason="Kafka has no mirrors")

RUNBOOKS = pathlib.Path(__file__).parents[3] / "docs/mirrors.md"
# The new cluster checks retention often, and its defaults would refuse, alter or delete the records.
NEW_SETTINGS = SMALL | {
    "log.retention.check.interval.ms": "50",
    "log.retention.ms": "1000",
    "log.message.timestamp.type": "LogAppendTime",
    "log.message.timestamp.before.max.ms": "60000",
}
OLD_CONFIGS = {
    "retention.ms": str(2 * YEAR_MS),
    "max.message.bytes": "4000000",
    "message.timestamp.after.max.ms": str(2 * YEAR_MS),
}


def steps(heading, replacements):
    """The section's code blocks, with the example's names replaced."""
    section = RUNBOOKS.read_text().split(f"## {heading}\n")[1].split("\n## ")[0]
    for example, actual in replacements.items():
        section = section.replace(example, actual)
    return re.findall(r"```sh\n(.*?)```", section, re.DOTALL)


def follow(directory, step, code=0):
    environment = {"HOME": str(directory), "PATH": f"{BIN.resolve()}:/usr/bin:/bin"}
    result = subprocess.run(["bash", "-e", "-o", "pipefail", "-c", step], cwd=directory, env=environment,
                            stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=120, check=False)
    assert result.returncode == code, f"{step}\n{result.stdout}\n{result.stderr}"
    return result.stdout + result.stderr


def test_the_migration_runbook(both, own_broker, topic, tmp_path):
    old, new, now = both[1], own_broker(NEW_SETTINGS), int(time.time() * 1000)
    with raw.Conn(old) as connection:
        raw.create(connection, topic, 3, OLD_CONFIGS | {"flush.messages": "1"})
    send(producer(old), topic, [{"partition": 0, "value": "a year old", "timestamp": now - YEAR_MS},
                                {"partition": 2, "value": "x" * 3_000_000, "timestamp": now + YEAR_MS}])
    fill(old, topic)
    commit(old, topic, topic, 2, leader_epoch=50, metadata="note")
    # Other tests share the old cluster.
    source = f"{old.bootstrap} --topics {topic} --groups {topic} {' '.join(FAST_SYNC)}"
    preview, create, verify, promote, delete = steps(
        "Migrate from Apache Kafka", {"OLD:9092": source, "NEW:9092": new.bootstrap})

    assert re.search(rf"{topic} +3 +1 +37 +30\d{{5}} +flush.messages", follow(tmp_path, preview))
    assert run(new, "mirror", "list")["data"] == []
    follow(tmp_path, create)
    await_copy(old, new, topic)
    assert follow(tmp_path, verify).count(" equal") == 3
    until("the offset is copied", lambda: committed(new, topic, topic), lambda found: found == (2, None, "note"))
    assert "still mirrored" in follow(tmp_path, delete, code=1)

    # The operator has overlooked a producer.
    writer = transactional(old, topic)
    send(writer, topic, values("last"))
    assert "transaction" in follow(tmp_path, promote, code=1)
    with raw.Conn(new) as connection:
        assert raw.produce(connection, topic, raw.batch([(None, b"too early")]))["error"] == 44
    writer.commit_transaction(60)
    until("the marker is written", lambda: any(row[4] == b"last" for row in read(old, topic)))
    commit(old, topic, topic, 5)
    follow(tmp_path, promote)
    assert committed(new, topic, topic)[0] == 5
    await_copy(old, new, topic)
    end = status(new, "old")["partitions"][0]["source_end"]
    assert send(producer(new), topic, values("first")) == [end]
    assert follow(tmp_path, verify).count(" equal") == 3
    follow(tmp_path, delete)
    with raw.Conn(new) as connection:
        _, configs = raw.describe_configs(connection, 2, topic)
    assert {name: configs[name]["value"] for name in OLD_CONFIGS} == OLD_CONFIGS


def test_a_streams_application_continues_with_exact_counts(both, own_broker, tmp_path):
    old, new = both[1], own_broker(SMALL)
    source, sink = "streams-plaintext-input", "streams-wordcount-output"
    with raw.Conn(old) as connection:
        assert raw.create(connection, source, 2)[0] == raw.create(connection, sink, 1)[0] == 0
    run(new, "mirror", "create", "old", "--from", old.bootstrap, "--topics", "streams-.*", *FAST_SYNC)
    words = []

    def feed(cluster):
        lines = lines_of(len(words), 200)
        send(producer(cluster), source, [{"value": line, "partition": i % 2} for i, line in enumerate(lines)])
        words.extend(" ".join(lines).split())

    def count(cluster):
        """Runs the application without local state, until it has counted every word."""
        properties, reader = tmp_path / "streams.properties", Reader(cluster, sink)
        properties.write_text(f"bootstrap.servers={cluster.bootstrap}\nstate.dir={tmp_path}/state-{cluster.port}\n"
                              "processing.guarantee=exactly_once_v2\nconsumer.heartbeat.interval.ms=300\n")
        main = "org.apache.kafka.streams.examples.wordcount.WordCountDemo"
        with contextlib.closing(reader.consumer), application(tmp_path, "wordcount", main, properties) as wait:
            wait(lambda: len(reader.read()) >= len(words), "all words are counted")
        return reader.rows

    feed(old)
    count(old)
    # These are written to the old cluster, and processed on the new one.
    feed(old)
    assert len({row["topic"] for row in run(new, "mirror", "promote", "old", "-y")["data"]}) == 4
    feed(new)
    # The demo has no cache, so it emits each word's counts one by one.
    counts = collections.defaultdict(list)
    for word, number in count(new):
        counts[word.decode()].append(int.from_bytes(number, "big"))
    assert counts == {word: list(range(1, total + 1)) for word, total in collections.Counter(words).items()}


@pytest.fixture(params=["raft", "zookeeper"])
def standby(request, tmp_path):
    settings = SMALL | {"default.replication.factor": 3, "broker.session.timeout.ms": 3000}
    with contextlib.ExitStack() as stack:
        cluster = Cluster("kqd", tmp_path / "standby", settings)
        if request.param == "zookeeper":
            address = stack.enter_context(plain_zookeeper(tmp_path / "zookeeper"))
            for seat in cluster.seats.values():
                use_zookeeper(seat, address)
        yield stack.enter_context(contextlib.closing(cluster)).start()


def test_the_standby_runbook(standby, tmp_path):
    with contextlib.closing(Broker("kqd", tmp_path / "primary", SMALL)) as primary:
        create, failover, catch_up, failback, switch = steps("Keep a standby cluster", {
            "--from PRIMARY:9092": f"--from {primary.bootstrap} {' '.join(FAST_SYNC)}",
            "PRIMARY:9092": primary.bootstrap, "STANDBY:9092": standby.bootstrap})
        run(primary.start(), "topic", "create", "orders", "-p", 3, "--wait")
        fill(primary, "orders", ["none"])
        follow(tmp_path, create)
        await_copy(primary, standby, "orders")

        # The copy continues after the controller of the standby is killed, and the primary too.
        controller = next(row["id"] for row in run(standby, "broker", "list")["data"] if row["controller"])
        standby.seats[controller].kill()
        primary.kill()
        writer = transactional(primary.start(), "unfinished")
        send(writer, "orders", values("unfinished"))
        del writer
        commit(primary, "billing", "orders", 2)
        standby.wait_for(lambda: all(leader not in (-1, controller) for leader, _, _ in
                                     standby.partitions("orders").values()), "new leaders are elected")
        standby.seats[controller].start()
        await_copy(primary, standby, "orders")
        until("the offset is copied", lambda: committed(standby, "billing", "orders")[0] == 2)

        # The primary takes one more record, and is lost before that is copied.
        run(standby, "mirror", "pause", "primary")
        until("the mirror has paused", lambda: status(standby, "primary")["topics"][0]["state"] == "paused")
        # A fetch that is in flight could still bring the record.
        primary.kill()
        send(producer(primary.start()), "orders", values("missing", partition=1))
        primary.kill()
        run(standby, "mirror", "resume", "primary")
        assert primary.bootstrap in await_problem(standby, "primary", "delayed")["reason"]
        follow(tmp_path, failover)
        send(producer(standby), "orders", values("on the standby"))
        expected = read(standby, "orders")
        assert {b"on the standby", b"unfinished", b"missing"} & {row[4] for row in expected} == {b"on the standby"}

        primary.start()
        # The failback would wait for the transaction's timeout.
        transactional(primary, "unfinished")
        follow(tmp_path, catch_up)
        assert [row[4] for row in read(standby, "orders.unreplicated")] == [b"missing"]
        follow(tmp_path, failback)
        assert read(primary, "orders") == expected and committed(primary, "billing", "orders")[0] == 2
        send(producer(primary), "orders", values("back"))
        assert len(read(primary, "orders")) == len(expected) + 1
        follow(tmp_path, switch)
        send(producer(standby), "orders", values("rehearsed"))
        follow(tmp_path, failback)
        assert len(read(primary, "orders")) == len(expected) + 2
