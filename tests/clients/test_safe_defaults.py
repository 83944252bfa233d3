"""kq's defaults around transactions, and around groups that have not committed yet."""
import subprocess

import messages
import pytest
import raw
from conftest import KIND
from mirroring import producer, run, send, transactional, until, values

from broker import BIN

pytestmark = pytest.mark.skipif(KIND != "kqd", reason="it tests kq")


def text_of(broker, *args):
    done = subprocess.run([BIN / "kq", *args, "-b", broker.bootstrap], capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout.split(), done.stderr


def write_aborted_and_committed(broker, topic):
    """Returns the producer."""
    run(broker, "topic", "create", topic, "-p", 1, "--wait")
    writer = transactional(broker, topic)
    send(writer, topic, values("aborted"))
    writer.abort_transaction(60)
    writer.begin_transaction()
    send(writer, topic, values("committed"))
    writer.commit_transaction(60)
    return writer


def test_the_consumer_reads_committed_records_and_ends_at_an_open_transaction(broker, topic):
    writer = write_aborted_and_committed(broker, topic)
    writer.begin_transaction()
    send(writer, topic, values("open"))
    for flags in ["--from-beginning", "-e"], ["-o", "0:5", "-e"], ["--from-beginning", "--timeout-ms", "1000"]:
        records, stderr = text_of(broker, "consume", topic, *flags)
        assert records == ["committed"] and "an open transaction holds back the records from offset 4" in stderr
    records, stderr = text_of(broker, "consume", topic, "--from-beginning", "-e", "--isolation-level", "read_uncommitted")
    assert records == ["aborted", "committed", "open"] and "transaction" not in stderr
    writer.abort_transaction(60)


def test_a_new_worker_runs_no_aborted_job(broker, topic):
    write_aborted_and_committed(broker, topic)
    assert text_of(broker, "consume", topic, "--queue", topic, "--from-beginning", "-n", "1", "--exec", "cat")[0] == ["committed"]


def test_a_redrive_keeps_an_aborted_record_for_a_run_with_the_flag(broker, topic):
    write_aborted_and_committed(broker, topic)
    run(broker, "config", "set", "group", topic, "share.isolation.level=read_uncommitted")
    unreadable = ["--value-deserializer", "Long", "--skip-message-on-error", "--timeout-ms", "1500"]
    text_of(broker, "consume", topic, "--queue", topic, "--from-beginning", *unreadable)
    assert len(text_of(broker, "consume", f"dlq.{topic}", "--from-beginning", "-n", "2")[0]) == 2

    def redrive(*flags):
        run(broker, "group", "redrive", topic, "-y", *flags)
        return text_of(broker, "consume", topic, "-o", "4", "-e")[0]

    assert [redrive(), redrive()] == [["committed"]] * 2
    assert [redrive("--include-aborted"), redrive("--include-aborted")] == [["committed", "aborted"]] * 2


def test_a_group_that_rebalances_before_its_first_commit_passes_no_check_of_its_lag(broker, topic):
    run(broker, "topic", "create", topic, "-p", 1, "--wait")
    send(producer(broker), topic, values("waiting"))
    subscription = b"\0\0\0\0\0\1" + len(topic).to_bytes(2, "big") + topic.encode() + b"\0\0\0\0"
    protocols = [{"Name": "range", "Metadata": subscription}]
    join = {"GroupId": topic, "SessionTimeoutMs": 30_000, "MemberId": "", "ProtocolType": "consumer", "Protocols": protocols}
    with raw.Conn(broker) as member:
        until("the member has joined", lambda: messages.call(member, "JoinGroup", 0, **join)["ErrorCode"] == 0)
        checked = run(broker, "group", "lag", topic, "--max-age", "10m", code=1)
        assert checked["data"][0]["lag"] is None and "is unknown" in checked["stderr"]
