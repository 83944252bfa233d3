"""`kq schema`, and the schema registry in the console producer and consumer, `kq push` and `kq playground`."""
import contextlib
import http.server
import json
import queue
import re
import signal
import subprocess
import threading

import pytest
from registry import Registry, RegistryBroker, avro_record

from broker import BIN, free_port

ORDER = avro_record("Order", "id")
WITH_NOTE = avro_record("Order", "id", {"name": "note", "type": "string", "default": "é"})


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with contextlib.closing(RegistryBroker(tmp_path_factory.mktemp("registry"), standalone=True)) as server:
        yield server.start()


def rows(server, *args, stdin=""):
    return [line.split("\t") for line in server.kq("schema", *args, "-o", "tsv", stdin=stdin).splitlines()]


def test_a_subject_from_registration_to_deletion(server, topic):
    (first,) = rows(server, "register", topic, "-", stdin=ORDER)
    assert first[:2] == [topic, "1"] and rows(server, "register", topic, "-", stdin=ORDER) == [first]
    server.kq("schema", "check", topic, "-", stdin=WITH_NOTE)
    breaking = avro_record("Order", "id", "count")
    assert "Order.count" in server.kq("schema", "check", topic, "-", stdin=breaking, code=3)
    assert "Order.count" in server.kq("schema", "register", topic, "-", stdin=breaking, code=1)
    assert re.search(r'\n\+ +"name": "note",\n', server.kq("schema", "diff", topic, "--file", "-", stdin=WITH_NOTE))
    rows(server, "register", topic, "-", stdin=WITH_NOTE)
    assert server.kq("schema", "diff", topic).startswith(f"--- {topic}@1\n+++ {topic}@2\n")
    assert [row[1] for row in rows(server, "list", topic)] == ["1", "2"]
    assert [row[:2] for row in rows(server, "list", "--prefix", topic)] == [[topic, "2"]]
    assert json.loads(server.kq("schema", "get", topic)) == json.loads(WITH_NOTE)
    assert json.loads(server.kq("schema", "get", "--id", first[2])) == json.loads(ORDER)

    assert rows(server, "config", topic)[0][:2] == [topic, "BACKWARD"]
    (changed,) = rows(server, "config", topic, "--compatibility", "none", "--mode", "readonly")
    assert changed[1::3] == ["NONE", "READONLY"]
    assert "read-only" in server.kq("schema", "delete", topic, "-y", code=1)
    assert rows(server, "config", topic, "--reset")[0][1::3] == ["BACKWARD", "READWRITE"]

    assert rows(server, "delete", topic, "--version", 2, "--dry-run") == [[topic, "2", "would be soft-deleted"]]
    assert rows(server, "delete", topic, "--version", 2, "-y") == [[topic, "2", "soft-deleted"]]
    assert rows(server, "delete", topic, "--permanent", "-y") == [[topic, "1", "erased"], [topic, "2", "erased"]]
    assert "`kq schema list` shows the subjects" in server.kq("schema", "get", topic, code=1)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_schema_files_are_read_as_editors_save_them(server, topic, tmp_path, encoding):
    files = {"a.avsc": json.dumps(json.loads(WITH_NOTE), indent=2, ensure_ascii=False), "a.json": '{\n"title": "é"\n}',
             "a.proto": 'syntax = "proto3";\n// é\nmessage A {}\n'}
    for name, text in files.items():
        (tmp_path / name).write_text(text, encoding, newline="\r\n")
        assert rows(server, "register", f"{topic}-{name}", "-", stdin=text) == \
            rows(server, "register", f"{topic}-{name}", tmp_path / name)
    assert [row[3] for row in rows(server, "list", "--prefix", f"{topic}-")] == ["AVRO", "JSON", "PROTOBUF"]


def test_a_reference_is_pinned_to_the_latest_version(server, topic):
    rows(server, "register", f"{topic}/item", "-", stdin='syntax = "proto3"; message Item {}')
    text = 'syntax = "proto3"; import "item.proto"; message Order { Item item = 1; }'
    assert "item.proto" in server.kq("schema", "register", topic, "-", stdin=text, code=1)
    rows(server, "register", topic, "-", "-r", f"item.proto={topic}/item", stdin=text)
    references = server.registry.get(f"/subjects/{topic}/versions/1")["references"]
    assert references == [{"name": "item.proto", "subject": f"{topic}/item", "version": 1}]


def with_schemas(server, topic):
    server.kq("topic", "create", topic, "-p", 1)
    server.registry.register(f"{topic}-key", '"string"')
    server.registry.register(f"{topic}-value", ORDER)


def test_a_copy_through_json_keeps_the_protobuf_message(server, topic):
    charge, refund = "message Charge { int64 cents = 1; }", "message Refund { int64 cents = 1; }"
    for name, text in [(topic, charge + refund), (f"{topic}-swapped", refund + charge), (f"{topic}-other", charge)]:
        server.kq("schema", "register", f"{name}-value", "-", stdin=f'syntax = "proto3"; {text}')
    server.kq("topic", "create", f"{topic}-copy", "-p", 1, "--wait")
    for message in ("Refund", "Charge"):
        server.kq("produce", f"{topic}-copy", "--value-schema", f"{topic}-value", "--value-message", message,
                  stdin='{"cents": 5}\n')
    read = ("consume", f"{topic}-copy", "--from-beginning", "-e", "--output", "json")
    dump, write = server.kq(*read), ("produce", f"{topic}-copy", "--input", "json", "--value-schema")
    server.kq(*write, f"{topic}-swapped-value", stdin=dump)
    assert "Refund" in server.kq(*write, f"{topic}-other-value", stdin=dump, code=1)
    assert [json.loads(line)["value_message"] for line in server.kq(*read).splitlines()] == ["Refund", "Charge"] * 2


def test_records_are_encoded_and_decoded(server, topic):
    with_schemas(server, topic)
    server.kq("produce", topic, "-f", r"%k %v\n", "-Z", stdin='a {"id": 1}\nb {"id": 2}\nc \n')
    refusal = server.kq("produce", topic, stdin='{"id": "x"}', code=1)
    assert f'record 1 of the input: the value does not fit {topic}-value@1: id: expected int, found "x"' in refusal
    server.kq("produce", topic, "--no-registry", stdin="plain\n\0\0\0\x7f\x7funknown ID\n")
    expected = [("a", {"id": 1}), ("b", {"id": 2}), ("c", None), (None, "plain"), (None, "\0\0\0\x7f\x7funknown ID")]
    assert server.decoded(topic) == expected
    read = ("consume", topic, "--from-beginning")
    assert server.kq(*read, "-e", "--grep", 'v:"id":2', "--print", "key,value") == '"b"\t{"id":2}\n'
    assert server.kq(*read, "-n", 1, "--no-registry").startswith("\0\0\0\0")
    assert server.kq(*read, "-n", 1, "--queue", topic, "--exec", "cat") == '{"id":1}'
    server.kq("produce", topic, "--input", "json", stdin=server.kq(*read, "-n", 3, "--output", "json"))
    assert server.decoded(topic)[5:] == expected[:3]

    nowhere = ("--registry", f"http://127.0.0.1:{free_port()}")
    assert "--no-registry" in server.kq(*read, "-e", *nowhere, code=1)
    assert "cannot reach the schema registry" in server.kq("produce", topic, *nowhere, stdin="x", code=1)


def test_input_keeps_its_digits_and_is_never_taken_for_a_string(server, topic):
    server.kq("topic", "create", topic, "-p", 1)
    server.kq("schema", "register", f"{topic}-value", "-", stdin='{"properties": {"n": {"type": "number"}}}')
    for wrong in ('{"n": "x"}', '{"n": 1'):
        assert "does not fit" in server.kq("produce", topic, stdin=wrong, code=1)
    line = '{"n":12345678901234567890.123456789}\n'
    server.kq("produce", topic, stdin=f"\ufeff{line}\n")
    assert server.kq("consume", topic, "--from-beginning", "-e") == line


def test_push_delivers_json(server, topic):
    received = queue.Queue()

    class Receiver(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            received.put((self.headers["Content-Type"], self.rfile.read(int(self.headers["Content-Length"]))))
            self.send_response(204)
            self.end_headers()

    with_schemas(server, topic)
    server.kq("produce", topic, stdin='{"id": 1}')
    server.kq("produce", topic, "--no-registry", stdin="plain")
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Receiver) as receiver:
        threading.Thread(target=receiver.serve_forever, args=(0.05,), daemon=True).start()
        command = server.kq_command("push", "-t", topic, "-g", topic, "--from-beginning", "--decode",
                                    "--url", f"http://127.0.0.1:{receiver.server_port}")
        with subprocess.Popen(command, env=server.kq_environment) as push:
            try:
                requests = {received.get(timeout=30) for _ in range(2)}
            finally:
                push.kill()
                receiver.shutdown()
    assert requests == {("application/json", b'{"id":1}'), ("application/octet-stream", b"plain")}


def test_the_playground_has_a_registry_in_its_profile(tmp_path):
    environment = {"KQ_CONFIG_HOME": str(tmp_path), "TMPDIR": str(tmp_path)}
    with subprocess.Popen([BIN / "kq", "playground"], stdout=subprocess.PIPE, text=True, env=environment) as playground:
        try:
            line = next(line for line in playground.stdout if "schema registry" in line)
            port = re.fullmatch(r"The schema registry is at http://127\.0\.0\.1:(\d+)\n", line)[1]
            subprocess.run([BIN / "kq", "schema", "register", "demo-value", "-"], input=ORDER, text=True,
                           env=environment, timeout=60, check=True)
            assert Registry(int(port)).get("/subjects") == ["demo-value"]
        finally:
            playground.send_signal(signal.SIGINT)
