"""kafka-consumer-groups.sh: the drop-in and Kafka's tool print the same bytes and exit with the same code.

Kafka's tool prints groups in hash order, and that order varies between runs for groups in one bucket. The group ids
here fall into different buckets.
"""
import shlex
import socket
import time

import confluent_kafka
import pytest
import raw
from scripts import drop_in, kafka_tool

from broker import Broker

SCRIPT = "kafka-consumer-groups.sh"
WAIT_SECONDS = 60
FIRST_TIMESTAMP_MS = 1_700_000_000_000  # 2023-11-14T22:13:20Z
LONG_TOPIC = "a-topic-whose-name-widens-its-column"
LONG_GROUP = "a group, with a wide id"
TOPICS = {"orders": 3, "events": 12, LONG_TOPIC: 1}
MEMBERS = [
    ("classic", {"group.protocol": "classic", "group.instance.id": "static-1"}),
    ("classic", {"group.protocol": "classic", "client.id": "a-client-id-that-widens-its-column"}),
    ("modern", {"group.protocol": "consumer"}),
    ("mixed", {"group.protocol": "consumer"}),
    ("mixed", {"group.protocol": "classic"}),
]


def consumer(broker, group, extra=None):
    settings = {"bootstrap.servers": broker.bootstrap, "group.id": group, "enable.auto.commit": False, **(extra or {})}
    if settings.get("group.protocol") == "classic":
        settings["heartbeat.interval.ms"] = 100
    return confluent_kafka.Consumer(settings)


def commit(broker, group, *offsets):
    client = consumer(broker, group)
    try:
        client.commit(offsets=[confluent_kafka.TopicPartition(*offset) for offset in offsets], asynchronous=False)
    finally:
        client.close()


def await_assignments(members):
    """Polls until every member has partitions, and the members of each group share all those of `orders`."""
    deadline = time.monotonic() + WAIT_SECONDS
    while True:
        shares = {}
        for group, client in members:
            client.poll(0.01)
            shares.setdefault(group, []).append(len(client.assignment()))
        if all(all(counts) and sum(counts) == TOPICS["orders"] for counts in shares.values()):
            return
        assert time.monotonic() < deadline, shares


@pytest.fixture(scope="module")
def server(tmp_path_factory, kind):
    """A broker of its own, because --list and --all-groups see every group."""
    broker = Broker(kind, tmp_path_factory.mktemp("groups"), {"offsets.topic.num.partitions": 3})
    members = []
    try:
        broker.start()
        with raw.Conn(broker) as connection:
            for name, partitions in TOPICS.items():
                raw.create(connection, name, partitions, {"retention.ms": "-1"})
        producer = confluent_kafka.Producer({"bootstrap.servers": broker.bootstrap})
        for i in range(10):
            producer.produce("orders", b"value", partition=i % 2, timestamp=FIRST_TIMESTAMP_MS + 1000 * i)
        assert producer.flush(WAIT_SECONDS) == 0
        # The second offset is beyond the end of its log, and the first has a leader epoch.
        commit(broker, "idle", ("orders", 0, 2, "", 0), ("orders", 1, 9), ("events", 10, 0))
        commit(broker, LONG_GROUP, (LONG_TOPIC, 0, 0))
        commit(broker, "classic", ("orders", 0, 1), ("events", 2, 0))
        for group, settings in MEMBERS:
            members.append((group, consumer(broker, group, settings)))
            members[-1][1].subscribe(["orders"])
            await_assignments(members)
        yield broker
    finally:
        for _, client in members:
            client.close()
        broker.close()


def check(line, bootstrap=None, before=lambda: None, after=lambda: None):
    """Runs both tools, each between `before` and `after`, whose result is compared too. Returns kq's result."""
    args = [*(["--bootstrap-server", bootstrap] if bootstrap else []), *shlex.split(line)]
    outcomes = []
    for run in (kafka_tool, drop_in):
        before()
        result = run(SCRIPT, *args)
        outcomes.append((result.stdout, result.returncode, after()))
    assert outcomes[1] == outcomes[0], result.stderr
    return result


@pytest.mark.parametrize("line", [
    "--list",
    "--list --state",
    "--list --type --state",
    "--list --state stable,Reconciling --type CONSUMER",
    "--list --state=dead",
    "--describe --group idle",
    "--describe --all-groups",
    "--describe --all-groups --offsets --verbose",
    "--describe --all-groups --members",
    "--describe --all-groups --members --verbose",
    "--describe --all-groups --state",
    "--describe --group modern --group idle --state --verbose --timeout 20000",
])
def test_list_and_describe(server, line):
    result = check(line, server.bootstrap)
    assert result.returncode == 0 and result.stdout and "Error" not in result.stdout


@pytest.mark.parametrize("line", [
    "--group idle --topic events --topic orders --to-earliest",
    "--group idle --topic orders:0,2 --to-latest --dry-run",
    "--group idle --topic orders --to-current",
    "--group idle --topic orders --to-offset 3",
    "--group idle --all-topics --shift-by -3",
    "--group idle --topic orders --to-datetime 2023-11-14T22:13:23.000",
    "--group idle --topic orders:0,1 --to-datetime 2023-11-14T23:13:25.500+01:00",
    "--group idle --topic orders --by-duration PT1H",
    "--group idle --topic orders --by-duration P15000D",
    "--group unknown --all-topics --to-latest",
    "--all-groups --all-topics --to-earliest",
    "--all-groups --all-topics --to-latest --export",
    "--group idle --topic orders --to-latest --export",
])
def test_reset_dry_run(server, line):
    result = check(f"--reset-offsets {line}", server.bootstrap)
    assert result.returncode == 0 and "failed" not in result.stdout


@pytest.mark.parametrize(("groups", "rows", "expected"), [
    ("--group idle", "orders,0,1\norders,1,99\n", "NEW-OFFSET\nidle"),
    (f"--group idle --group '{LONG_GROUP}'", f'idle,orders,0,4\n"{LONG_GROUP}",orders,1,2\n', LONG_GROUP),
    ("--group idle --group unknown", "orders,0,1\n", "No reset plan"),
    ("--group idle", "missing,0,1\n", "could not be found"),
    ("--group idle", "orders,0,-1\n", ""),
])
def test_reset_from_file(server, tmp_path, groups, rows, expected):
    (tmp_path / "offsets.csv").write_text(rows)
    assert expected in check(f"--reset-offsets {groups} --from-file {tmp_path}/offsets.csv", server.bootstrap).stdout


@pytest.mark.parametrize(("line", "remaining"), [
    ("--reset-offsets --group scratch --topic orders --to-latest --execute", 4),
    ("--reset-offsets --group scratch --all-topics --shift-by 2 --execute --export", 3),
    ("--delete-offsets --group scratch --topic events --topic orders:1 --topic missing", 1),
    ("--delete --group scratch", 0),
    ("--delete --group scratch --group classic --group modern --group unknown", 0),
])
def test_changes_have_the_same_effect(server, line, remaining):
    connect = ["--bootstrap-server", server.bootstrap]

    def delete():
        kafka_tool(SCRIPT, *connect, "--delete", "--group", "scratch")

    def prepare():
        delete()
        commit(server, "scratch", ("orders", 0, 1), ("orders", 1, 2), ("events", 10, 0))

    def describe():
        output = kafka_tool(SCRIPT, *connect, "--describe", "--group", "scratch").stdout
        assert output.count("\nscratch ") == remaining, output
        return output

    try:
        check(line, server.bootstrap, prepare, describe)
    finally:
        delete()


@pytest.mark.parametrize("line", [
    "--describe --group unknown",
    "--describe --group idle --group unknown --members",
    "--delete --group mixed",
    "--delete-offsets --group unknown --topic orders:0",
    "--delete-offsets --group classic --topic orders:0 --topic events:5",
    "--delete-offsets --group idle --topic missing:0 --topic orders:9",
    "--delete-offsets --group idle --group classic --topic orders",
    "--reset-offsets --group modern --topic orders --to-latest --execute",
    "--reset-offsets --group idle --topic missing --to-latest",
    "--reset-offsets --group idle --topic missing:0 --to-latest",
    "--reset-offsets --group idle --topic orders:7,8 --to-latest",
    "--reset-offsets --group idle --topic orders --to-offset x",
    "--reset-offsets --group idle --topic orders --to-datetime 2023-11-14",
    "--reset-offsets --group idle --topic orders --to-datetime 2023-11-14T22:13:23",
    "--reset-offsets --group idle --topic orders --by-duration 1h",
    "--reset-offsets --group idle --from-file no-such-file.csv",
    "--list --command-config no-such-file.properties",
    "--list --timeout soon",
])
def test_failures_go_to_stdout_with_exit_code_0(server, line):
    result = check(line, server.bootstrap)
    assert result.returncode == 0 and result.stdout.startswith("\nError: ")


@pytest.mark.parametrize("line", [
    "",
    "--list --describe --all-groups",
    "--list --group idle",
    "--list --members",
    "--list --state sleeping",
    "--list --type share",
    "--describe",
    "--describe --group idle --all-groups",
    "--describe --group idle --members --state",
    "--describe --group idle --state stable",
    "--describe --group idle --topic orders",
    "--delete --group idle --topic orders",
    "--delete-offsets --group idle",
    "--delete-offsets --group idle --topic orders:x",
    "--reset-offsets --group idle --to-latest",
    "--reset-offsets --group idle --topic orders",
    "--reset-offsets --group idle --topic orders --shift-by 1",
    "--reset-offsets --group idle --topic orders --to-latest --to-earliest",
    "--reset-offsets --group idle --topic orders --to-latest --dry-run --execute",
])
def test_usage_errors_exit_with_1(server, line):
    result = check(line, server.bootstrap)
    assert (result.returncode, result.stdout) == (1, "") and result.stderr


@pytest.mark.parametrize("line", ["--list", "--describe --group g", "--delete --group g"])
def test_unreachable_broker(line):
    with socket.socket() as not_listening:
        not_listening.bind(("127.0.0.1", 0))
        result = check(f"{line} --timeout 200", f"127.0.0.1:{not_listening.getsockname()[1]}")
    assert result.stdout.startswith("\nError: ") and "cannot connect" in result.stderr


@pytest.mark.parametrize("pattern", [
    r"orders\..*?", r"(?i)[*+]+\Q**\E{2}", "[a", "(a", "a)", "*a", "a++", "a\\", r"\y", r"(a)\1", "(?=a)",
    "(?<!a)", "[z-a]", "a{2,1}", "a{1001}", r"\p{Foo}", "(?P<n>a)(?P<n>b)", "(?z)a",
])
def test_validate_regex(pattern):
    assert check(f"--validate-regex {shlex.quote(pattern)}").stdout.startswith("The regular expression")


def test_old_options_are_accepted(server):
    expected = kafka_tool(SCRIPT, "--bootstrap-server", server.bootstrap, "--list").stdout
    assert "idle\n" in expected
    assert drop_in(SCRIPT, "--broker-list", server.bootstrap, "--list").stdout == expected
    assert drop_in(SCRIPT, "--new-consumer", "--bootstrap-server", server.bootstrap, "--list").stdout == expected
