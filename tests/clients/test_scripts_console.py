"""kafka-console-producer.sh and kafka-console-consumer.sh: kq's scripts against Apache Kafka's tools, on one broker."""
import contextlib
import os
import pty
import re
import select
import signal
import struct
import subprocess
import time

import pytest
import raw
from scripts import drop_in, kafka_tool, script_path

from broker import free_port

PRODUCER, CONSUMER = "console-producer", "console-consumer"
SERIALIZATION = "org.apache.kafka.common.serialization."
FORMATTERS = "org.apache.kafka.tools.consumer."
WAIT_SECONDS = 60


def repeated(option, *values):
    return [word for value in values for word in (option, value)]


def create(broker, topic, records=(), partitions=1):
    with raw.Conn(broker) as c:
        assert raw.create(c, topic, partitions)[0] == 0
        eventually(lambda: raw.list_offsets(c, topic, -1)[0] == 0)
        if records:
            assert raw.produce(c, topic, raw.batch(records))["error"] == 0


def exists(broker, topic):
    with raw.Conn(broker) as c:
        return raw.metadata(c, [topic])[1][0]["error"] == 0


def eventually(holds):
    deadline = time.monotonic() + WAIT_SECONDS
    while not holds():
        assert time.monotonic() < deadline
        time.sleep(0.05)


def outcome(done):
    """The exit code, stdout and the consumer's count of records."""
    return done.returncode, done.stdout, re.findall(r"^Processed a total of (\d+) messages$", done.stderr, re.MULTILINE)


def same(name, *args, input=None):
    """Runs both implementations with the same arguments, and returns kq's result."""
    ours, reference = (run(name, *args, input=input) for run in (drop_in, kafka_tool))
    assert outcome(ours) == outcome(reference), f"{args}\n{ours.stderr}\n{reference.stderr[-2000:]}"
    return ours


@contextlib.contextmanager
def running(name, *args, **streams):
    streams = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE, **streams}
    with subprocess.Popen([script_path(name), *map(str, args)], bufsize=0, **streams) as process:
        try:
            yield process
        finally:
            process.kill()


def read_until(descriptor, expected):
    data = b""
    while expected not in data:
        assert select.select([descriptor], [], [], WAIT_SECONDS)[0], data
        chunk = os.read(descriptor, 4096)
        assert chunk, data
        data += chunk
    return data


@pytest.fixture
def on(broker):
    """on(topic) is the start of a command line."""
    return lambda topic: ["--bootstrap-server", broker.bootstrap, "--topic", topic]


PARSE_ALL = ["parse.key=true", "parse.headers=true"]


@pytest.mark.parametrize("args, text, count, code", [
    ([], "a\r\nb\rc\n\n\u4f60\u597d\tx", 5, 0),
    (repeated("--property", "parse.key=true", r"key.separator=\t"), "k\\tv\tw\n", 1, 0),
    (repeated("--reader-property", *PARSE_ALL, "null.marker=NIL"), "a:1,b:NIL,\tk\tv\nNIL\tNIL\tNIL\n", 2, 0),
    (repeated("--reader-property", *PARSE_ALL, r"headers.separator=\|", "ignore.error=true"), "a:1|b\tv\nw\n", 2, 0),
    (["--reader-property", "parse.key=true"], "k\tv\nno separator\nk\tw\n", 1, 1),
    (["--sync", "--request-required-acks", "-1", "--compression-codec", "--timeout", 0, "--batch-size", 100,
      "--max-partition-memory-bytes", 200, "--message-send-max-retries", 5, "--retry-backoff-ms", 50,
      "--request-timeout-ms", 20000, "--metadata-expiry-ms", 1000, "--max-block-ms", 30000, "--socket-buffer-size", -1,
      "--max-memory-bytes", 1 << 20, "--line-reader", "org.apache.kafka.tools.LineMessageReader",
      *repeated("--producer-property", "send.buffer.bytes=65536", "no.such.setting=1"), "stray"], "a\nb\n", 2, 0),
])
def test_the_producers_write_the_same_records(broker, on, topic, args, text, count, code):
    results = []
    for run in drop_in, kafka_tool:
        name = f"{topic}-{run.__name__}"
        create(broker, name)
        done = run(PRODUCER, *on(name), *args, input=text)
        assert done.returncode == code, done.stderr
        with raw.Conn(broker) as c:
            assert raw.list_offsets(c, name, -1)[2] == count
        fields = repeated("--formatter-property", "print.key=true", "print.headers=true", "key.separator=<>")
        read = drop_in(CONSUMER, *on(name), "--partition", 0, "--from-beginning", "--max-messages", count, *fields)
        results.append((done.stdout, read.stdout))
    assert results[0] == results[1]


def test_the_consumers_print_the_same_text(broker, on, topic, tmp_path):
    create(broker, topic, [(b"k", b"one"), (None, b"\xff\\ \n"), (b"", None)])
    (tmp_path / "formatter").write_text("print.key=true\nkey.separator=\\t-\nnull.literal=file\n")
    (tmp_path / "client").write_text("fetch.min.bytes=1\nexclude.internal.topics=false\n")
    fields = [f"print.{field}=true" for field in ("timestamp", "partition", "offset", "delivery", "epoch", "headers")]
    for args in [
        [],
        repeated("--formatter-property", *fields, "print.key=TRUE", "line.separator=\\n", "null.literal"),
        ["--property", "print.value=false", "--property", "print.offset=true", "--consumer-property", "client.id=c",
         "--consumer.config", tmp_path / "client"],
        ["--formatter-config", tmp_path / "formatter", "--formatter-property", "null.literal=flag"],
        ["--value-deserializer", SERIALIZATION + "BytesDeserializer", "--isolation-level", "read_committed"],
        ["--value-deserializer", SERIALIZATION + "StringDeserializer", "--enable-systest-events", "--timeout-ms", -1],
        ["--formatter", FORMATTERS + "NoOpMessageFormatter"],
    ]:
        done = same(CONSUMER, *on(topic), "--partition", 0, "--offset", "EARLIEST", "--max-messages", 3, *args)
        assert done.returncode == 0


def test_deserializers(broker, on, topic):
    numbers = [1.0, 1e7, -2.5e-4, float("inf")]
    invalid = [(bytes(4), b"short"), (None, None)]
    create(broker, topic, [(struct.pack(">f", n), struct.pack(">d", n)) for n in numbers] + invalid)
    read = [*on(topic), "--partition", 0, "--from-beginning", "--max-messages", 6]
    for key, value, skip in ("Float", "Double", []), ("Integer", "Long", ["--skip-message-on-error"]):
        done = same(CONSUMER, *read, *skip, "--formatter-property", "print.key=true",
                    "--key-deserializer", f"{SERIALIZATION}{key}Deserializer",
                    "--value-deserializer", f"{SERIALIZATION}{value}Deserializer")
        assert done.returncode == (0 if skip else 1)


def test_start_positions_and_the_timeout(broker, on, topic):
    create(broker, topic, [(None, b"%d" % i) for i in range(3)])
    one, idle = ["--max-messages", 1], ["--timeout-ms", 300]
    for args, expected in [
        (["--from-beginning", *one], "0\n"),
        (["--command-property", "auto.offset.reset=by_duration:P1D", *one], "0\n"),
        (["--partition", 0, "--offset", 2, *one], "2\n"),
        (["--partition", 0, "--offset", 99, "--command-property", "auto.offset.reset=earliest", *one], "0\n"),
        (["--partition", 0, "--offset", 99, "--command-property", "auto.offset.reset=none"], ""),
        (["--partition", 7, *idle], ""),
        (["--from-beginning", "--max-messages", 0], ""),
        (idle, ""),
    ]:
        assert outcome(same(CONSUMER, *on(topic), *args))[:2] == (0, expected)
    include = ["--bootstrap-server", broker.bootstrap, "--include", topic.replace("_", "."), "--from-beginning"]
    assert same(CONSUMER, *include, *one).stdout == "0\n"


def test_each_implementation_resumes_from_the_commits_of_the_other(own_broker):
    broker = own_broker({"offsets.topic.num.partitions": "1"})
    create(broker, "t", [(None, b"%d" % i) for i in range(4)])
    read = ["--bootstrap-server", broker.bootstrap, "--from-beginning"]
    for expected, run in enumerate([drop_in, kafka_tool, drop_in]):
        assert run(CONSUMER, *read, "--topic", "t", "--group", "g", "--max-messages", 1).stdout == f"{expected}\n"
    with raw.Conn(broker) as c:
        count = raw.list_offsets(c, "__consumer_offsets", -1)[2]
    read += ["--topic", "__consumer_offsets", "--partition", 0, "--max-messages", count, "--formatter"]
    assert '"offset":3' in same(CONSUMER, *read, FORMATTERS + "OffsetsMessageFormatter").stdout
    for owner in "coordinator.group.GroupMetadataManager", "coordinator.GroupMetadataManager", "server.OffsetManager":
        old = drop_in(CONSUMER, *read, f"kafka.{owner}$OffsetsMessageFormatter")
        assert old.stdout.splitlines()[-1].startswith("[g,t,0]::OffsetAndMetadata(offset=3, leaderEpoch=Optional")


def test_topics_are_created_on_first_use(broker, on, topic):
    for run in drop_in, kafka_tool:
        written = f"{topic}-{run.__name__}"
        assert run(PRODUCER, *on(written), input="").returncode == 0
        off = ["--command-property", "allow.auto.create.topics=false", "--timeout-ms", 300]
        assert run(CONSUMER, *on(written), *off).returncode == 0
        assert not exists(broker, written)
        assert run(PRODUCER, *on(written), input="a\n").returncode == 0
        assert exists(broker, written)
    with running(CONSUMER, *on(topic)):
        eventually(lambda: exists(broker, topic))


def test_mistakes_exit_with_1(on, topic, tmp_path):
    for name, args in [
        (PRODUCER, on(topic)[:2]),
        (PRODUCER, on(topic)[2:]),
        *((PRODUCER, on(topic) + args) for args in [
            ["--no-such-option"],
            ["--compression-codec", "rar"],
            ["--request-required-acks", 2],
            ["--batch-size", "many"],
            ["--property", "a=b", "--reader-property", "a=b"],
            ["--producer.config", tmp_path / "missing"],
            ["--reader-property", "headers.separator=:"],
            ["--reader-property", "null.marker=,"],
            ["--line-reader", "com.example.Reader"],
            ["--command-property", "partitioner.class=com.example.Partitioner"],
            ["--sync", "--command-property", "max.request.size=1"],
        ]),
        (CONSUMER, on(topic)[:2]),
        *((CONSUMER, on(topic) + args) for args in [
            ["--include", "a"],
            ["--offset", 0],
            ["--partition", 0, "--offset", "soon"],
            ["--partition", 0, "--offset", 0, "--from-beginning"],
            ["--partition", 0, "--group", "g"],
            ["--group", "g", "--command-property", "group.id=h"],
            ["--from-beginning", "--command-property", "auto.offset.reset=latest"],
            ["--isolation-level", "serializable"],
            ["--formatter", "com.example.Formatter"],
        ]),
    ]:
        assert same(name, *args, input="a\n").returncode == 1, args


def test_unsupported_classes_and_settings_are_refused_by_name(on, topic):
    for name, option, value in [
        (PRODUCER, "--command-property", "transactional.id=t"),
        (CONSUMER, "--command-property", "interceptor.classes=com.example.Interceptor"),
        (CONSUMER, "--value-deserializer", "com.example.StringDeserializer"),
    ]:
        done = drop_in(name, *on(topic), option, value)
        assert (done.returncode, done.stdout) == (1, "")
        assert value in done.stderr


def test_options_that_kafka_4_removed(broker, topic):
    assert drop_in(PRODUCER, "--broker-list", broker.bootstrap, "--topic", topic, input="a\n").returncode == 0
    done = drop_in(CONSUMER, "--new-consumer", "--bootstrap-server", broker.bootstrap, "--whitelist", topic,
                   "--from-beginning", "--max-messages", 1, "--formatter", "kafka.tools.DefaultMessageFormatter")
    assert outcome(done) == (0, "a\n", ["1"])


def test_the_blacklist_and_formatters_of_kafka_0_11(own_broker):
    broker = own_broker({"offsets.topic.num.partitions": "1"})
    for name in "first", "second", "logs", "logs-kept":
        create(broker, name, [(None, name.encode())])
    read = ["--bootstrap-server", broker.bootstrap, "--from-beginning", "--max-messages", 1]
    for formatter, stdout in ("Default", "logs-kept\n"), ("Logging", "logs-kept\n"), ("NoOp", ""):
        done = drop_in(CONSUMER, *read, "--blacklist", "f.*,second|logs",
                       "--formatter", f"kafka.tools.{formatter}MessageFormatter")
        assert outcome(done) == (0, stdout, ["1"]), done.stderr
    for wrong in ["--blacklist", "("], ["--blacklist", "a", "--topic", "b"], ["--blacklist", "a", "--whitelist", "b"]:
        done = drop_in(CONSUMER, *read, *wrong)
        assert done.returncode == 1 and "--blacklist" in done.stderr


def test_an_undelivered_record_fails_only_kqs_producer(on, topic):
    args = [*on(topic), "--command-property", "max.request.size=200"]
    for run, code in (drop_in, 1), (kafka_tool, 0):
        assert outcome(run(PRODUCER, *args, input="x" * 300 + "\nsmall\n")) == (code, "", [])
    assert drop_in(CONSUMER, *on(topic), "--from-beginning", "--max-messages", 2).stdout == "small\nsmall\n"


def test_a_broker_that_is_down():
    args = ["--bootstrap-server", f"127.0.0.1:{free_port()}", "--topic", "t"]
    assert outcome(same(CONSUMER, *args, "--timeout-ms", 300)) == (0, "", ["0"])
    assert same(PRODUCER, *args, input="").returncode == 0
    assert same(PRODUCER, *args, "--sync", "--max-block-ms", 300, input="a\n").returncode == 1


def test_the_scripts_wait_for_the_topic_and_outlast_a_restart(own_broker):
    broker = own_broker({"auto.create.topics.enable": "false", "offsets.topic.num.partitions": "1"})
    args = ["--bootstrap-server", broker.bootstrap, "--topic", "late"]
    with running(CONSUMER, *args, "--from-beginning") as consumer, running(PRODUCER, *args) as producer:
        read_until(consumer.stderr.fileno(), b"retrying")
        producer.stdin.write(b"before\n")
        create(broker, "late")
        assert read_until(consumer.stdout.fileno(), b"\n") == b"before\n"
        broker.stop()
        broker.start()
        producer.stdin.write(b"after\n")
        assert read_until(consumer.stdout.fileno(), b"\n") == b"after\n"


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_a_terminal_gets_prompts_and_signals_set_the_exit_code(broker, on, topic, number):
    create(broker, topic)
    terminal, device = pty.openpty()
    with contextlib.ExitStack() as stack:
        stack.callback(os.close, terminal)
        stack.callback(os.close, device)
        producer = stack.enter_context(running(PRODUCER, *on(topic), stdin=device, stdout=device))
        consumer = stack.enter_context(running(CONSUMER, *on(topic), "--from-beginning"))
        assert read_until(terminal, b">") == b">"
        os.write(terminal, b"a\n")
        assert read_until(terminal, b">").count(b">") == 1
        assert read_until(consumer.stdout.fileno(), b"\n") == b"a\n"
        groups = drop_in("consumer-groups", "--bootstrap-server", broker.bootstrap, "--list").stdout
        assert re.search(r"^console-consumer-\d+$", groups, re.MULTILINE)
        for process, ending in (producer, b""), (consumer, b"Processed a total of 1 messages\n"):
            process.send_signal(number)
            assert process.wait(WAIT_SECONDS) == 128 + number
            assert process.stderr.read().endswith(ending)
