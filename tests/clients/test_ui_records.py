"""The records and schemas of `kq ui`, over plain HTTP. A browser runs only for KQ_UI_SCREENSHOTS."""
import base64
import contextlib
import csv
import html
import io
import json
import os
import re
import struct
import time
import urllib.parse
import uuid

import pytest
from clients import kq
from confluent_kafka import Consumer, Producer, TopicPartition
from console import HTTP, MARKUP, SCREENSHOTS, chromium, fetch, running, until
from registry import RegistryBroker, avro_record

from broker import BIN, free_port

CUSTOMER = {"name": "customer", "type": "string"}
NOTE = {"name": "note", "type": "string", "default": "", "doc": MARKUP}


def texts(page, pattern):
    """The text of the pattern's group in each match."""
    return [html.unescape(re.sub("<[^>]*>", "", found)).strip() for found in re.findall(pattern, page, re.DOTALL)]


class Console:
    def __init__(self, root, browser):
        self.root, self.browser = root, browser

    def url(self, page, query):
        return f"{self.root}{page}?{urllib.parse.urlencode(query)}"

    def get(self, page, status=200, capture=None, **query):
        actual, text = fetch(self.url(page, query))
        assert actual == status and "<b id=injected" not in text, text
        if capture and self.browser:
            self.browser.open(page, **query).capture(capture)
        return text

    def previews(self, topic, part="value", **query):
        page = self.get("records", name=topic, **{"from": "oldest"} | query)
        return texts(page, f'<span class="preview {part}">(.*?)</span>')

    def export(self, topic, **query):
        """The file's name and its text."""
        with HTTP.open(self.url("records-export", {"name": topic, "from": "oldest"} | query), timeout=60) as response:
            return response.headers.get_filename(), response.read().decode("utf-8-sig")

    def produce(self, topic, **fields):
        return self.post("record-produce", name=topic, **fields)

    def post(self, action, **fields):
        origin = {"Origin": "http://" + urllib.parse.urlsplit(self.root).netloc}
        return fetch(self.root + action, urllib.parse.urlencode(fields).encode(), origin)


@contextlib.contextmanager
def started(broker, *flags):
    env = {**os.environ, "KQ_CONFIG_HOME": str(broker.dir / "ui")}
    with (running([BIN / "kq", "ui", "-b", broker.bootstrap, *flags], r"(http://\S+)", env) as (_, root),
          chromium(root) if SCREENSHOTS else contextlib.nullcontext() as browser):
        yield Console(root, browser)


def write(broker, topic, records):
    producer = Producer({"bootstrap.servers": broker.bootstrap, "enable.idempotence": True})
    # This creates the topic sooner than the first record would.
    producer.list_topics(topic, 60)
    for record in records:
        producer.produce(topic, **record)
    assert producer.flush(60) == 0


@pytest.fixture(scope="module")
def plain(broker):
    """A console without a registry."""
    with started(broker) as console:
        yield console


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    """Has the topic `orders`: an order in each of two versions, text, and a value that names an unknown schema."""
    with contextlib.closing(RegistryBroker(tmp_path_factory.mktemp("ui-records"))) as server:
        server.start().kq("topic", "create", "orders", "-p", "1")
        for fields, order in (([], {"total": 5, "customer": "ann"}),
                              ([NOTE], {"total": 500, "customer": "bob", "note": MARKUP})):
            schema = avro_record("Order", "total", CUSTOMER, *fields)
            until(lambda schema=schema: server.registry.register("orders-value", schema) < 10)
            server.kq("produce", "orders", stdin=json.dumps(order) + "\n")
        write(server, "orders", [{"value": "text"}, {"value": b"\0\0\0\0\x63\xff"}])
        yield server


@pytest.fixture(scope="module")
def console(server):
    with started(server, "--registry", server.registry.url) as console:
        yield console


def test_records_are_decoded_and_filtered_through_the_registry(console, server):
    first, second, text, unknown = console.previews("orders", capture="records-decoded")
    assert json.loads(first) == {"total": 5, "customer": "ann"} and json.loads(second)["note"] == MARKUP
    assert (text, unknown) == ("text", "00 00 00 00 63 ff")
    for query, expected in (("v.total>5", [second]), ("v.total>=5 && v.customer=ann", [first]), ('"bob"', [second]),
                            (" v.total>=5&&v.customer='ann'", [first]), ("v.missing=1", [])):
        assert console.previews("orders", q=query) == expected
    assert console.previews("orders", value_as="hex")[0] == "00 00 00 00 01 0a 06 61 6e 6e"
    record = {"name": "orders", "partition": 0}
    assert 'href="schema?id=2"' in console.get("record", capture="record-decoded", offset=1, **record)
    assert "Not decoded" in console.get("record", capture="record-undecoded", offset=3, **record)
    consumed = server.kq("consume", "orders", "--from-beginning", "-e", "--output", "json", "--grep", "v.total>5")
    assert console.export("orders", format="jsonl", q="v.total>5") == ("orders.jsonl", consumed)
    for query in ({"q": "v.total~("}, {"q": "v.total=5 || v.total=500"}, {"key_as": MARKUP}):
        console.get("records", 400, name="orders", **query)


def test_the_form_encodes_with_the_topics_schema(console, server):
    server.kq("topic", "create", "counts", "-p", "1")
    server.registry.register("counts-value", avro_record("Count", "n"))
    status, page = console.produce("counts", encoding="schema", value='{"n": "many"}')
    assert status == 400 and "does not fit counts-value@1" in page
    assert console.produce("counts", encoding="schema", key="k", value='{"n": 3}')[0] == 200
    assert server.decoded("counts") == [("k", {"n": 3})]


def test_numbers_that_look_like_ids_do_not_stop_the_values(console, server):
    value = b"\0\0\0\0\1\x0a\x06ann"
    write(server, "times", [{"key": struct.pack(">q", (1000 + n) << 24), "value": value} for n in range(30)])
    assert "choose another decoder for the key" in console.get("records", name="times")
    assert console.previews("times") == ['{"total":5,"customer":"ann"}'] * 30
    assert "not decoded" not in console.get("records", name="times", key_as="int64").lower()


def test_a_lost_registry_leaves_the_bytes(server):
    with started(server, "--registry", f"http://127.0.0.1:{free_port()}") as console:
        page = console.get("records", capture="records-no-registry", name="orders")
        assert "cannot reach the schema registry" in page
        assert len(console.previews("orders")) == 4
        console.get("records-export", 503, name="orders", format="csv")
        console.get("schemas", 503)
        assert len(console.export("orders", format="jsonl", value_as="hex")[1].splitlines()) == 4


def test_schemas(console, server, plain):
    reference = {"name": "Order", "subject": "orders-value", "version": 1}
    body = {"schema": avro_record("Refund", {"name": "order", "type": "Order"}), "references": [reference]}
    assert "id" in server.registry.call("POST", f"/subjects/{urllib.parse.quote(MARKUP, safe='')}/versions", body)
    assert {MARKUP, "orders-value"} <= set(texts(console.get("schemas", capture="schemas"), '"name">(.*?)</td>'))
    assert texts(console.get("schemas", q="ORD"), '"name">(.*?)</td>') == ["orders-value"]
    page = console.get("schema", capture="schema-references", subject=MARKUP)
    assert texts(page, "<h1>(.*?)</h1>") == [MARKUP] and "orders-value@1" in page and "BACKWARD" in page
    for query, fields in (({"subject": "orders-value"}, 3), ({"subject": "orders-value", "version": 1}, 2),
                          ({"id": 2}, 3)):
        page = console.get("schema", capture="schema-id" if "id" in query else "schema", **query)
        assert len(json.loads(texts(page, "<pre.*?>(.*?)</pre>")[0])["fields"]) == fields
    assert "orders-value@2" in page
    page = console.get("schema-diff", capture="schema-diff", subject="orders-value")
    printed = server.kq("schema", "diff", "orders-value").splitlines()[2:]
    assert texts(page, "<ins>(.*?)</ins>") == [line for line in printed if line.startswith("+")] != []
    assert "only one version" in console.get("schema-diff", subject=MARKUP)
    server.kq("schema", "delete", MARKUP, "-y")
    assert "soft-deleted" in console.get("schema", subject=MARKUP)
    assert MARKUP not in html.unescape(console.get("schemas"))
    assert MARKUP in html.unescape(console.get("schemas", deleted="on"))
    for status, query in ((404, {"subject": "none"}), (404, {"id": 99}), (400, {"id": MARKUP})):
        console.get("schema", status, **query)
    assert "No schema registry is known" in plain.get("schemas", capture="schemas-none")


def test_registering_and_setting_compatibility(console):
    def register(field, **more):
        schema = avro_record("F", field)
        return console.post("schema-register", subject="form", format="AVRO", definition=schema, **more)

    console.get("schema-new", capture="schema-new")
    assert register("a", references="no separator")[0] == 400
    assert register("a")[0] == 200
    assert console.post("schema-compatibility", subject="form", level="NONE", confirm="other")[0] == 400
    order = {"name": "order", "type": "Order"}
    assert register(order, references="Order=orders-value")[0] == 422
    assert console.post("schema-compatibility", subject="form", level="NONE", confirm="form")[0] == 200
    assert register(order, references="Order=orders-value")[0] == 200
    assert "Order=orders-value@2" in console.get("schema-new", capture="schema-new-version", subject="form")


def test_a_sample_of_the_chosen_message_can_be_produced(console, server):
    server.kq("topic", "create", "shapes", "-p", "1")
    assert "has neither" in console.get("record-sample", name="shapes")
    definition = 'syntax = "proto3"; package p; message A { int32 a = 1; } message B { string b = 1; }'
    assert console.post("schema-register", subject="shapes-value", format="PROTOBUF", definition=definition)[0] == 200
    page = console.get("record-sample", capture="record-sample", name="shapes", value_message="p.B")
    assert texts(page, "<option.*?>(.*?)</option>") == ["p.A", "p.B"] and 'name="value_message" value="p.B"' in page
    [sample] = texts(page, '<textarea name="value".*?>(.*?)</textarea>')
    status, page = console.produce("shapes", encoding="schema", value=sample, value_message="p.B")
    assert status == 200 and "Protobuf, " in page
    assert console.previews("shapes", value_as="hex")[0].split()[5:7] == ["02", "02"]
    console.get("record-sample", 400, name="shapes", value_message="p.C")


def test_numbers_keep_their_digits(console, server):
    server.kq("topic", "create", "digits", "-p", "1")
    schema = '{"type":"object"}'
    assert console.post("schema-register", subject="digits-value", format="JSON", definition=schema)[0] == 200
    number = "0.10000000000000000001"
    value = f'{{"n":{number}}}'
    assert "JSON Schema, " in console.produce("digits", encoding="schema", value=value)[1]
    assert console.previews("digits", q="v.n>0.1") == [value] and console.previews("digits", q="v.n=0.1") == []
    assert all(number in console.export("digits", format=kind)[1] for kind in ("jsonl", "csv"))


def test_sending_again_and_deleting_records(console, server):
    headers = [("h", b"\xff\r\n"), ("h", None), ("empty", b"")] * 40
    records = [(b"", b"\0\0\0\0\1\x0a\x06ann", headers), (None, b"\xff\r\n" * 9000, headers), (b"k", None, headers)]
    server.kq("topic", "create", "again", "-p", "1")
    write(server, "again", [{"key": key, "value": value, "headers": headers} for key, value, _ in records])
    where = {"name": "again", "partition": 0}
    assert [console.post("record-resend", offset=n, **where)[0] for n in (0, 1, 2, 99)] == [200, 200, 200, 404]
    with contextlib.closing(Consumer({"bootstrap.servers": server.bootstrap, "group.id": "again"})) as consumer:
        consumer.assign([TopicPartition("again", 0, 0)])
        read = [(it.key(), it.value(), it.headers()) for it in consumer.consume(6, 60)]
    assert len(read) == 6 and read[:3] == read[3:]
    assert "topic-trim" in console.get("topic", capture="topic-trim", name="again")
    assert console.post("topic-trim", before="end", confirm="other", **where)[0] == 400
    for bound, left in (({"before": "time", "at": "-1h"}, 6), ({"before": "offset", "at": 2}, 4),
                        ({"before": "end"}, 0)):
        assert console.post("topic-trim", confirm="again", **bound, **where)[0] == 200
        assert len(console.previews("again")) == left
    assert console.post("record-resend", offset=0, **where)[0] == 404


def test_changes_need_the_origin_and_a_writable_console(console, server):
    with started(server, "--registry", server.registry.url, "--read-only") as read_only:
        for action in ("schema-register", "schema-compatibility", "record-resend", "topic-trim"):
            assert read_only.post(action)[0] == 403 and fetch(console.root + action, b"")[0] == 403
        for page in ("schema", "schema-new", "record", "record-sample", "topic"):
            text = read_only.get(page, name="orders", subject="orders-value", partition=0, offset=0)
            assert 'method="post"' not in text


def test_failed_logins_are_limited(broker):
    password = "a long password"
    env = {**os.environ, "KQ_CONFIG_HOME": str(broker.dir / "ui"), "KQ_UI_PASSWORD": password}
    with running([BIN / "kq", "ui", "-b", broker.bootstrap, "--login", "ops"], r"(http://\S+)", env) as (_, root):
        def log_in(text):
            credentials = base64.b64encode(f"ops:{text}".encode()).decode()
            return fetch(root + "style.css", headers={"Authorization": f"Basic {credentials}"})[0]

        assert [fetch(root)[0] for _ in range(11)] == [401] * 11 and log_in(password) == 200
        assert [log_in("wrong") for _ in range(11)] == [401] * 10 + [429] and log_in(password) == 429


def test_decoders_and_export(plain, broker, topic):
    identifier = uuid.UUID(int=7)
    values = ["=1+1", "\x1b[1m\u202e\u200f", identifier.bytes, None]
    write(broker, topic, [{"key": struct.pack(">q", n - 1), "value": value} for n, value in enumerate(values)])
    assert plain.previews(topic)[:2] == ["=1+1", r"\u{1b}[1m\u{202e}\u{200f}"]
    assert plain.previews(topic, "key", key_as="int64", q="k:^-") == ["-1"]
    decoders = {"key_as": "int64", "value_as": "uuid"}
    assert plain.previews(topic, capture="records-decoders", **decoders)[2] == str(identifier)
    name, text = plain.export(topic, format="csv", **decoders)
    cells = [(row["key"], row["value"]) for row in csv.DictReader(io.StringIO(text))]
    assert name == f"{topic}.csv" and cells == [("-1", "'=1+1"), ("0", values[1]), ("1", str(identifier)), ("2", "")]
    assert plain.export(topic, format="csv", cursor="0.1")[0] == f"{topic}-partial.csv"


def test_a_key_is_found_in_every_partition(plain, broker, topic):
    def consume(*flags):
        result = kq(broker, "consume", topic, *flags)
        assert result.returncode == 0, result.stderr
        return result.stdout.decode().split()

    assert kq(broker, "topic", "create", topic, "-p", "3", "--wait").returncode == 0
    now = int(time.time() * 1000)
    # Offsets decide within a partition, although "b" has the latest timestamp.
    placed = [(2, "o-1", "a", 9), (0, "o-1", "b", 1), (0, "o-1", "c", 5), (1, "o-1", "d", 7), (1, "o-10", "e", 0)]
    write(broker, topic, [{"partition": partition, "key": key, "value": value, "timestamp": now - age}
                          for partition, key, value, age in placed])
    assert sorted(consume("--key", "o-1")) == sorted(plain.previews(topic, with_key="o-1")) == ["a", "b", "c", "d"]
    assert consume("--key", "o-1", "--last") == plain.previews(topic, with_key="o-1", last="on") == ["c"]
    assert consume("--key", "o", "--last") == plain.previews(topic, with_key="o", last="on") == []
    assert "Partitions 0, 1, 2 have this key" in plain.get("records", name=topic, with_key="o-1", last="on")
    assert plain.export(topic, format="csv", with_key="o-1", last="on")[0] == f"{topic}.csv"
    plain.get("records", 400, name=topic, last="on")
    assert "write 2027-01-04" in plain.get("records", 400, name=topic, at="20270104")
    assert kq(broker, "consume", topic, "--key", "o-1", "-g", topic).returncode == 2


def test_an_incomplete_export_says_so(plain, broker, topic):
    write(broker, topic, [{"value": "a"}] * 10_001)
    name, text = plain.export(topic, format="jsonl")
    offsets = [json.loads(line)["offset"] for line in text.splitlines()]
    # A slow machine may reach the limit on time first.
    assert name == f"{topic}-partial.jsonl" and offsets == list(range(len(offsets))) and 50 <= len(offsets) <= 10_000


def test_a_page_stays_in_proportion_to_its_records(plain, broker, topic):
    numbers = ",".join("1" * 4000)
    values = [f"[{numbers}]", "[" * 20 + numbers + "]" * 20, json.dumps([""] * 2000), "\x1b" * 8000, b"\xff" * 8000]
    write(broker, topic, [{"value": value} for value in values] + [{"headers": [("h", f"[{numbers[:71]}]")] * 100}])
    for offset in range(len(values) + 1):
        assert len(plain.get("record", name=topic, partition=0, offset=offset)) < 10 * 8000


def test_records_of_transactions_are_marked(plain, broker, topic):
    def begin(producer, value):
        producer.begin_transaction()
        producer.produce(topic, value, key="k")
        assert producer.flush(60) == 0
        return producer

    def marks(**query):
        rows = re.findall(r'<details class="record.*?</summary>', plain.get("records", name=topic, **query), re.DOTALL)
        return [texts(row, '<span class="(?:preview value|badge).*?>(.*?)</span>') for row in reversed(rows)]

    write(broker, topic, [{"value": "a"}])
    first, second = (Producer({"bootstrap.servers": broker.bootstrap, "transactional.id": f"{topic}-{n}"})
                     for n in range(2))
    first.init_transactions(60)
    second.init_transactions(60)
    begin(first, "b").abort_transaction(60)
    begin(first, "c").commit_transaction(60)
    begin(first, "d")
    begin(second, "e").commit_transaction(60)
    decided = [["a"], ["b", "aborted"], ["c"]]
    until(lambda: marks() == [*decided, ["d", "uncommitted"], ["e", "unstable"]])
    assert marks(capture="records-transactions", q="v:[bd]") == [["b", "aborted"], ["d", "uncommitted"]]
    assert ">aborted<" in plain.get("record", name=topic, partition=0, offset=1)
    assert "the result may change" in plain.get("records", name=topic, with_key="k", last="on")
    assert plain.previews(topic, with_key="k", last="on") == ["c"]
    exported = [json.loads(line).get("transaction") for line in plain.export(topic, format="jsonl")[1].splitlines()]
    assert exported == [None, "aborted", None, "uncommitted", "unstable"]
    with started(broker, "-X", "isolation.level=read_committed") as committed:
        assert committed.previews(topic) == ["a", "c"]
    first.abort_transaction(60)
    until(lambda: marks() == [*decided, ["d", "aborted"], ["e"]])
