"""The options of `kq produce` and `kq consume` that guard against slips, or that other tools have."""
import json
import os
import pty
import subprocess

from clients import kq
from mirroring import (
    TIMEOUT_S,
    committed,
    read,
    run,
    send,
    transactional,
    until,
    values,
)

from broker import BIN

PROTO = 'syntax = "proto3"; package shop; import "money.proto"; message Order { Money total = 1; } message Id { int32 id = 1; }'


def output(broker, *args, stdin=b"", code=0):
    result = kq(broker, *map(str, args), stdin=stdin)
    assert result.returncode == code, result.stderr
    return result.stdout.decode(), result.stderr.decode()


def create(broker, topic):
    run(broker, "topic", "create", topic, "-p", 1, "--wait")


def stored(broker, topic):
    return [row[4] for row in read(broker, topic, partitions=1)]


def test_a_value_or_a_whole_document_is_one_record_and_can_be_embedded(broker, topic):
    create(broker, topic)
    document = b'{\n  "total": 1.50,\n  "note": "a \\" b"\n}\n'
    output(broker, "produce", topic, "--value", "two\nlines", "--value", "7")
    output(broker, "produce", topic, "--whole", stdin=document)
    assert stored(broker, topic) == [b"two\nlines", b"7", document]

    printed, _ = output(broker, "consume", topic, "-o", "beginning", "-e", "-o", "json", "--embed-json")
    assert [json.loads(line)["value"] for line in printed.splitlines()] == ["two\nlines", "7", json.loads(document)]
    assert "1.50" in printed


def test_tail_counts_records(broker, topic):
    create(broker, topic)
    for text in ("a", "b", "aborted"):
        writer = transactional(broker, topic)
        send(writer, topic, values(text))
        (writer.abort_transaction if text == "aborted" else writer.commit_transaction)(TIMEOUT_S)
    until("the markers are written", lambda: run(broker, "topic", "offsets", topic)["data"][0]["end"] == 6)
    assert output(broker, "consume", topic, "--tail", 1, "--isolation-level", "read_uncommitted")[0] == "aborted\n"
    assert output(broker, "consume", topic, "--tail", 2)[0] == "a\nb\n"
    assert output(broker, "consume", topic, "--tail", 1, "--grep", "v:^a$")[0] == ""
    assert output(broker, "consume", topic, "--tail", 2, "--grep", " v:'a|b'&&v:b")[0] == "b\n"
    assert "only && joins" in output(broker, "consume", topic, "--grep", "v:a || v:b", code=2)[1]


def test_reading_from_a_group_leaves_it_where_it_is(broker, topic):
    create(broker, topic)
    output(broker, "produce", topic, stdin=b"a\nb\nc\n")
    run(broker, "group", "seek", topic, "--topic", topic, "--to", "1", "-y")
    assert output(broker, "consume", topic, "--from-group", topic, "-e")[0] == "b\nc\n"
    assert committed(broker, topic, topic)[0] == 1
    assert "no committed offset" in output(broker, "consume", topic, "--from-group", f"{topic}-typo", "-e", code=1)[1]


def test_slips_are_pointed_out(broker, topic):
    create(broker, f"{topic}-orders")
    assert f"did you mean {topic}-orders?" in kq(broker, "produce", f"{topic}-ordres", "--value", "a").stderr.decode()
    assert "finds nothing" in output(broker, "consume", f"{topic}-orders", "-e")[1]
    assert "{hex}" in output(broker, "consume", f"{topic}-orders", "-e", "-f", "%v{hex}")[1]
    assert "@1767225600000" in run(broker, "group", "seek", topic, "--to", "@1767225600", code=2)["stderr"]
    for number, meant in [("20270104", "2027-01-04"), ("1799500000000", "@1799500000000")]:
        assert meant in run(broker, "group", "seek", topic, "--topic", f"{topic}-orders", "--to", number, code=2)["stderr"]


def test_protobuf_from_files_survives_a_typo_at_the_prompt(broker, topic, tmp_path):
    create(broker, topic)
    (tmp_path / "shop.proto").write_text(PROTO)
    (tmp_path / "money.proto").write_text('syntax = "proto3"; package shop; message Money { int32 cents = 1; }')
    proto = ["--proto", tmp_path / "shop.proto", "--value-message", "Order"]
    lines = b'{"total":{"cents":7}}\n{"totl":1}\n{"total":{"cents":8}}\n'
    assert "several messages" in output(broker, "produce", topic, *proto[:2], code=2)[1]

    ours, theirs = pty.openpty()
    with subprocess.Popen([BIN / "kq", "produce", topic, "-b", broker.bootstrap, *proto], stdin=theirs, stderr=theirs) as typed:
        os.write(ours, lines + b"\x04")
        assert typed.wait(TIMEOUT_S) == 1
    os.close(ours)
    os.close(theirs)
    assert stored(broker, topic) == [b"\n\x02\x08\x07", b"\n\x02\x08\x08"]

    output(broker, "produce", topic, *proto, stdin=lines, code=1)
    printed, _ = output(broker, "consume", topic, "--from-beginning", "-e", *proto)
    assert [json.loads(line)["total"]["cents"] for line in printed.splitlines()] == [7, 8, 7]

    (tmp_path / "old.proto").write_text('syntax = "proto3"; message Order {}')
    output(broker, "produce", topic, stdin=b"\0\0\0\0\7\0\n")
    _, said = output(broker, "consume", topic, "--from-beginning", "-e", "--proto", tmp_path / "old.proto")
    assert said.count("has field 1 in Order") == 1 and "header of schema ID 7" in said


def test_a_spreadsheets_empty_cells_and_an_empty_file_are_no_records(broker, topic):
    create(broker, topic)
    _, said = output(broker, "produce", topic, "--input", "csv", stdin=b"key,value,\r\na,1,\r\n,,\r\nb,2,\r\n,,\r\n,,\r\n")
    assert "the last 2 row(s)" in said
    assert "the input is empty" in output(broker, "produce", topic, "--whole")[1]
    assert output(broker, "consume", topic, "--from-beginning", "-e", "-f", "%k=%v;")[0] == "a=1;=;b=2;"


def test_a_record_that_the_broker_would_not_read_fails_at_once(own_broker, topic):
    broker = own_broker({"socket.request.max.bytes": 200_000})
    create(broker, topic)
    _, said = output(broker, "produce", topic, stdin=b"first\n" + b"x" * 300_000 + b"\nlast\n", code=1)
    assert "exceeds the socket.request.max.bytes" in said
    assert stored(broker, topic) == [b"first", b"last"]
    assert "max.message.bytes exceeds" in str(run(broker, "doctor", code=None))
