"""Transactions on one node, with both protocols: confluent-kafka, the Java client and Kafka's kafka-transactions tool."""
import contextlib

import pytest
import raw
from transactional import PARTITIONS, Confluent, Java, Refused, wait_equal

from broker import Broker

OFFSET_FETCH = 9
UNSTABLE_OFFSET_COMMIT = 88
FENCED = "^(_FENCED|ProducerFencedException|InvalidProducerEpochException)$"


@pytest.fixture(scope="module")
def broker(kind, tmp_path_factory):
    """kqd gets only its addresses, its directory and short group timers. Kafka needs more to run on one node."""
    node = Broker(kind, tmp_path_factory.mktemp("transactions"), {
        "transaction.abort.timed.out.transaction.cleanup.interval.ms": "200",
        "transaction.state.log.num.partitions": "3",
        "offsets.topic.num.partitions": "3",
    })
    if kind == "kqd":
        kept = {name: value for name, value in node.settings.items() if name.startswith(("log.dirs", "http.", "group."))}
        node.settings = {"listeners": f"PLAINTEXT://{node.bootstrap}"} | kept
    with contextlib.closing(node):
        yield node.start()


@pytest.fixture
def topic(topic, broker):
    """A topic that exists. Tests also use its name as their transactional id and group id."""
    create(broker, topic)
    return topic


@pytest.fixture
def java(broker, jvm):
    with contextlib.closing(Java(broker.bootstrap, jvm)) as client:
        yield client


@pytest.fixture
def confluent(broker):
    return Confluent(broker.bootstrap)


@pytest.fixture(params=["confluent", "java"])
def client(request):
    return request.getfixturevalue(request.param)


@pytest.fixture
def tool(broker, jvm):
    """Runs kafka-transactions, and returns the rows of its table as dictionaries."""
    def run(*args):
        out = jvm.run("org.apache.kafka.tools.TransactionsCommand", "--bootstrap-server", broker.bootstrap, *args).ok()
        rows = [[cell.strip() for cell in line.split("\t")] for line in out.splitlines()]
        return [dict(zip(rows[0], row)) for row in rows[1:]]
    return run


def create(broker, topic):
    with raw.Conn(broker) as conn:
        assert raw.create(conn, topic, PARTITIONS)[0] == 0


def begin(producer, topic, *values):
    producer.begin()
    producer.send(topic, *values)
    return producer


def fetch_offset(broker, group, topic, require_stable):
    """The offset and error code of partition 0, from OffsetFetch v7. Clients would hide the error by retrying."""
    w = raw.body(OFFSET_FETCH, 7).str(group).length(1).str(topic).length(1).i32(0).tags().i8(require_stable).tags()
    with raw.Conn(broker) as conn:
        r = conn.call(OFFSET_FETCH, 7, w.b)
    r.i32()
    if r.length() == 0:
        return None  # The coordinator is loading.
    assert (r.str(), r.length(), r.i32()) == (topic, 1, 0)
    offset, _, _, error = r.i64(), r.i32(), r.str(), r.i16()
    return offset, error


def test_read_committed_skips_aborted_and_stops_at_open(client, topic):
    producer = client.producer(topic)
    begin(producer, topic, "a1", "a2", "a3").commit()
    begin(producer, topic, "b1", "b2", "b3").abort()
    begin(producer, topic, "c1", "c2", "c3")
    begin(client.producer(f"{topic}-other"), topic, "d1", "d2", "d3").commit()
    assert client.read(topic, "read_uncommitted") == [letter + digit for letter in "abcd" for digit in "123"]
    assert client.read(topic) == ["a1", "a2", "a3"]
    producer.commit()
    wait_equal(lambda: client.read(topic), [letter + digit for letter in "acd" for digit in "123"])


def test_a_new_producer_fences_the_old_one_and_aborts_its_transaction(client, topic):
    old = begin(client.producer(topic), topic, "old1", "old2", "old3")
    new = client.producer(topic)
    with pytest.raises(Refused, match=FENCED):
        old.commit()
    begin(new, topic, "new1", "new2", "new3").commit()
    wait_equal(lambda: client.read(topic), ["new1", "new2", "new3"])


def test_the_coordinator_aborts_after_the_timeout(client, topic):
    later = client.producer(f"{topic}-later")
    slow = begin(client.producer(topic, 1500), topic, "slow")
    begin(later, topic, "later").commit()
    wait_equal(lambda: client.read(topic), ["later"])
    # Kafka 4.3 answers INVALID_TXN_STATE to the second protocol (KAFKA-20785).
    with pytest.raises(Refused, match=FENCED + "|^InvalidTxnStateException$"):
        slow.commit()
    assert client.read(topic) == ["later"]


def test_a_timeout_above_the_maximum_is_refused(confluent):
    with pytest.raises(Refused, match="INVALID_TRANSACTION_TIMEOUT"):
        confluent.producer("too-long", 900_001)


def test_offsets_are_unstable_until_the_transaction_ends(broker, client, topic):
    producer = client.producer(topic)
    committed = -1
    for offset, commit in [(5, True), (7, False)]:
        producer.begin()
        producer.offset(topic, topic, offset)
        assert fetch_offset(broker, topic, topic, True) == (-1, UNSTABLE_OFFSET_COMMIT)
        assert fetch_offset(broker, topic, topic, False) == (committed, 0)
        if commit:
            producer.commit()
            committed = offset
        else:
            producer.abort()
        wait_equal(lambda: fetch_offset(broker, topic, topic, True), (committed, 0))


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_consume_transform_produce(broker, client, topic, protocol):
    """Each transaction has a new group member, which resumes from the offsets of the last committed one."""
    sink, values = f"{topic}-sink", [f"v{i:02}" for i in range(12)]
    create(broker, sink)
    producer = client.producer(topic)
    begin(producer, topic, *values).commit()
    for count, end in [(5, producer.commit), (4, producer.abort), (7, producer.commit)]:
        producer.begin()
        producer.transform(topic, protocol, topic, sink, count)
        end()
    wait_equal(lambda: client.read(sink), [value.upper() for value in values])


def test_the_tool_lists_and_describes(client, topic, tool):
    producer = client.producer(topic, 50_000)
    begin(producer, topic, "a").commit()
    begin(producer, topic, "b1", "b2")
    (described,) = tool("describe", "--transactional-id", topic)
    assert (described["TransactionState"], described["TransactionTimeoutMs"]) == ("Ongoing", "50000")
    assert sorted(described["TopicPartitions"].split(",")) == [f"{topic}-0", f"{topic}-1"]
    # Only the second protocol raises the epoch with each transaction.
    assert described["ProducerEpoch"] == {"confluent": "0", "java": "1"}[client.name]
    (listed,) = [row for row in tool("list") if row["TransactionalId"] == topic]
    assert (listed["ProducerId"], listed["TransactionState"]) == (described["ProducerId"], "Ongoing")
    (state,) = tool("describe-producers", "--topic", topic, "--partition", 0)
    assert (state["ProducerId"], state["CurrentTransactionStartOffset"]) == (described["ProducerId"], "2")
    assert tool("find-hanging", "--topic", topic, "--max-transaction-timeout", 0) == []
    producer.commit()
    wait_equal(lambda: tool("describe", "--transactional-id", topic)[0]["TransactionState"], "CompleteCommit")


def test_an_operator_ends_open_transactions(confluent, java, topic, tool):
    """By an abort marker for one partition, or by fencing the transactional id."""
    aborted = begin(confluent.producer(f"{topic}-aborted"), topic, "aborted")
    fenced = begin(java.producer(f"{topic}-fenced"), topic, "fenced")
    begin(java.producer(topic), topic, "committed").commit()
    tool("abort", "--topic", topic, "--partition", 0, "--start-offset", 0)
    assert java.read(topic) == []
    java.call("fence", f"{topic}-fenced")
    wait_equal(lambda: java.read(topic), ["committed"])
    with pytest.raises(Refused, match=FENCED):
        fenced.commit()
    aborted.abort()


def test_committed_aborted_and_open_transactions_survive_kill_9(broker, confluent, java, topic):
    producers = {client.name: client.producer(f"{topic}-{client.name}") for client in (confluent, java)}
    for state, offset in [("committed", 1), ("aborted", 2), ("open", 3)]:
        for name, producer in producers.items():
            begin(producer, topic, *[f"{state}-{name}"] * PARTITIONS).offset(f"{topic}-{name}", topic, offset)
            if state != "open":
                (producer.commit if state == "committed" else producer.abort)()
    broker.kill()
    broker.start()

    def values(*states):
        return sorted([f"{state}-{name}" for state in states for name in producers] * PARTITIONS)

    def offsets(require_stable):
        return [fetch_offset(broker, f"{topic}-{name}", topic, require_stable) for name in producers]

    wait_equal(lambda: offsets(True), [(-1, UNSTABLE_OFFSET_COMMIT)] * 2)
    assert offsets(False) == [(1, 0)] * 2
    assert confluent.read(topic) == java.read(topic) == values("committed")
    for producer in producers.values():
        producer.commit()
    wait_equal(lambda: offsets(True), [(3, 0)] * 2)
    wait_equal(lambda: java.read(topic), values("committed", "open"))
