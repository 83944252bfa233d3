"""Streams groups (KIP-1071): Kafka Streams with `group.protocol=streams`, its rights, and kq's tools."""
import collections
import contextlib
import json
import os
import pathlib
import re
import shutil
import types
from collections.abc import Iterator

import messages
import pytest
import raw
import secured
from clients import kq
from cluster import Cluster
from conftest import KIND
from console import MARKUP, Page, Playground, fetch
from scripts import kafka_tool
from secured import Login, SecuredBroker, plain_jaas
from test_apps import Reader, application, lines_of, produce
from test_exactly_once import EXACTLY_ONCE, INPUT, OUTPUT, WORD_COUNT, WordCount
from test_exactly_once import SETTINGS as CLUSTER_SETTINGS

from broker import Broker

GROUP = "streams-wordcount"
SETTINGS = {
    "offsets.topic.num.partitions": "3",
    "group.streams.heartbeat.interval.ms": "300",
    "group.streams.min.heartbeat.interval.ms": "300",
    "group.streams.assignment.interval.ms": "0",
    "group.streams.initial.rebalance.delay.ms": "0",
    "group.streams.num.standby.replicas": "1",
}
ROLES = ("ActiveTasks", "StandbyTasks", "WarmupTasks")
DESCRIBE = 8
TOPIC_AUTHORIZATION_FAILED, GROUP_AUTHORIZATION_FAILED = 29, 30
MISSING_INTERNAL_TOPICS = 3


@pytest.fixture(scope="module")
def server(kind, tmp_path_factory):
    """A broker whose listener OPEN needs no login, and gives all rights."""
    settings = SETTINGS | {"listener.name.client.plain.sasl.jaas.config": plain_jaas("alice"),
                           "super.users": "User:admin;User:ANONYMOUS", "auto.create.topics.enable": "false",
                           # Members that a test drives are silent while it runs commands.
                           "group.streams.session.timeout.ms": 600_000, "group.streams.max.session.timeout.ms": 600_000}
    protocols = {"CLIENT": "SASL_PLAINTEXT", "OPEN": "PLAINTEXT"}
    with contextlib.closing(SecuredBroker(kind, tmp_path_factory.mktemp("streams"), protocols, settings)) as server:
        server.start()
        server.open = types.SimpleNamespace(host=server.host, port=server.ports["OPEN"], bootstrap=server.address(Login("OPEN")))
        with server.connect() as admin:
            server.eventually("the coordinator has loaded", lambda: admin.ok("FindCoordinator", CoordinatorKeys=[GROUP])
                              and admin.ok("ListGroups"))
        yield server


def instance(directory: pathlib.Path, name: str, bootstrap: str, settings: str, kill: bool = False) -> contextlib.AbstractContextManager:
    properties = directory / f"{name}.properties"
    properties.write_text(f"bootstrap.servers={bootstrap}\ngroup.protocol=streams\nclient.id={name}\n"
                          f"state.dir={directory / name}\n{settings}")
    return application(directory, name, WORD_COUNT, properties, kill=kill)


def describe(brokers: list[Broker], group: str = GROUP) -> tuple[Broker | None, dict]:
    """The coordinator and its description of the group. The description is empty if no broker has one."""
    for broker in brokers:
        with raw.Conn(broker) as conn:
            [found] = messages.call(conn, "StreamsGroupDescribe", GroupIds=[group])["Groups"]
        if not found["ErrorCode"]:
            return broker, found
    return None, {}


def tasks(assignment: dict, role: str) -> list[str]:
    return [f"{ids['SubtopologyId']}_{partition}" for ids in assignment[role] for partition in ids["Partitions"]]


class Member:
    """A member in a process of its own. One subtopology repartitions `source`, and the other has a state store."""

    def __init__(self, conn: raw.Conn, group: str, name: str, source: str, replicas: int = 1) -> None:
        self.conn, self.ids = conn, {"GroupId": group, "MemberId": name}
        self.epoch, self.assignment = 0, {role: [] for role in ROLES}
        repartition, changelog = ({"Name": f"{source}-{use}", "ReplicationFactor": replicas} for use in ("repartition", "changelog"))
        self.join = {"RebalanceTimeoutMs": 600_000, "ProcessId": f"process-{name}", "ClientTags": [], "Topology": {"Subtopologies": [
            {"SubtopologyId": "0", "SourceTopics": [source], "RepartitionSinkTopics": [repartition["Name"]]},
            {"SubtopologyId": "1", "RepartitionSourceTopics": [repartition], "StateChangelogTopics": [changelog]}]}}

    def heartbeat(self) -> dict:
        fields = self.ids | self.assignment | ({} if self.epoch else self.join)
        response = messages.call(self.conn, "StreamsGroupHeartbeat", MemberEpoch=self.epoch, **fields)
        if not response["ErrorCode"]:
            self.epoch = response["MemberEpoch"]
            self.assignment |= {role: response[role] for role in ROLES if response[role] is not None}
        return response

    def status(self, code: int) -> str:
        """Sends a heartbeat, and returns the text of this status."""
        return "".join(status["StatusDetail"] for status in self.heartbeat()["Status"] or [] if status["StatusCode"] == code)

    def leave(self) -> None:
        assert messages.call(self.conn, "StreamsGroupHeartbeat", MemberEpoch=-1, **self.ids)["ErrorCode"] == 0


@contextlib.contextmanager
def stable_group(server: SecuredBroker, group: str, source: str) -> Iterator[list[Member]]:
    """Yields two members with four tasks. Partition 0 of the source has 5 records, and 2 are committed; partition 1 has 1."""
    with server.connect() as conn:
        assert raw.create(conn, source, 2)[0] == 0
        Playground(None, server.open.bootstrap, None).produce(source, [{"value": "v", "partition": p} for p in [0] * 5 + [1]])
        # This commit creates a classic group, which the first member converts.
        server.eventually("an offset is committed", lambda: conn.ok(
            "OffsetCommit", 9, GroupId=group, Topics=[{"Name": source, "Partitions": [{"CommittedOffset": 2}]}]))
        members = [Member(conn, group, name, source) for name in ("first", MARKUP)]

        def is_stable() -> bool:
            assert [member.heartbeat()["ErrorCode"] for member in members] == [0, 0]
            counts = [sum(len(tasks(member.assignment, role)) for member in members) for role in ROLES]
            return counts == [4, 2, 0] and describe([server.open], group)[1]["GroupState"] == "Stable"
        server.eventually("the group is stable", is_stable)
        yield members


def test_counts_are_exact_while_instances_and_the_coordinator_are_killed(kind, tmp_path):
    settings = CLUSTER_SETTINGS | SETTINGS | {
        "group.streams.session.timeout.ms": "6000", "group.streams.min.session.timeout.ms": "6000",
        # A killed instance leaves a transaction open, which holds up its tasks until it times out.
        "transaction.abort.timed.out.transaction.cleanup.interval.ms": "500"}
    with contextlib.ExitStack() as stack:
        cluster = stack.enter_context(contextlib.closing(Cluster(kind, tmp_path, settings))).start()
        words, running = stack.enter_context(contextlib.closing(WordCount(cluster, lines_per_poll=6))), {}
        # With the default of 100 ms, three instances on a busy machine do little but commit.
        properties = EXACTLY_ONCE + "commit.interval.ms=500\n"

        def start(name):
            running[name] = stack.enter_context(contextlib.ExitStack())
            return running[name].enter_context(instance(tmp_path, name, cluster.bootstrap, properties, kill=True))

        def kill(name):
            words.feed()
            running.pop(name).close()

        def is_settled():
            members = (group := describe(cluster.up())[1]).get("Members", [])
            active, standby = (sorted(task for member in members for task in tasks(member["Assignment"], role)) for role in ROLES[:2])
            assert len(active) == len(set(active)), group
            names = sorted(member["ClientId"].split("-")[0] for member in members if member["Assignment"]["ActiveTasks"])
            return names == sorted(running) and group["GroupState"] == "Stable" and (len(active), standby) == (6, ["1_0", "1_1", "1_2"])

        def settle():
            words.catch_up(until)
            until(is_settled, f"{list(running)} have all active and standby tasks")
            words.catch_up(until)

        until, _, _ = map(start, "abc")
        settle()
        # The restarted instance has the process ID of a dead member.
        kill("b")
        start("b")
        settle()
        # The next coordinator must notice that this member is dead.
        kill("c")
        describe(cluster.up())[0].kill()
        settle()
        words.check(until)


def test_at_least_once_with_internal_topics(server, jvm, tmp_path):
    broker, expected = server.open, collections.Counter()
    with raw.Conn(broker) as conn:
        assert [raw.create(conn, INPUT, 2)[0], raw.create(conn, OUTPUT, 1)[0]] == [0, 0]
    reader, settings = Reader(broker, OUTPUT), "commit.interval.ms=200\nnum.stream.threads=2\ntopic.max.message.bytes=123456\n"
    with contextlib.closing(reader.consumer):
        for start in (0, 500):
            lines = lines_of(start, 500)
            produce(broker, INPUT, lines)
            expected.update(word for line in lines for word in line.split())
            with instance(tmp_path, "app", broker.bootstrap, settings) as until:
                until(lambda: {k.decode(): int.from_bytes(v, "big") for k, v in reader.read()} == expected, "the words are counted")
                # Both threads are in one process, so a standby has nowhere to go.
                assert not any(member["Assignment"]["StandbyTasks"] for member in describe([broker])[1]["Members"])
            # The second run restores the counts from the changelog.
            shutil.rmtree(tmp_path / "app")

    internal = {}
    with raw.Conn(broker) as conn:
        for topic in raw.metadata(conn, None)[1]:
            if topic["name"].startswith(f"{GROUP}-KSTREAM"):
                configs = raw.describe_configs(conn, secured.TOPIC, topic["name"])[1]
                values = [configs[name]["value"] for name in ("cleanup.policy", "retention.ms", "max.message.bytes")]
                internal[topic["name"].rsplit("-", 1)[1]] = [len(topic["partitions"]), *values]
    assert internal == {"changelog": [2, "compact", "604800000", "123456"], "repartition": [2, "delete", "-1", "123456"]}

    def tool(*args):
        return jvm.run("org.apache.kafka.tools.streams.StreamsGroupCommand", "--bootstrap-server", broker.bootstrap, *args).ok()
    assert re.search(rf"{GROUP} +Empty", tool("--list", "--state"))
    assert "was successful" in tool("--delete", "--group", GROUP, "--delete-all-internal-topics")
    assert not describe([broker])[1]


def test_rights_on_the_group_and_its_topics(server, topic):
    with server.connect() as admin, server.connect(Login("CLIENT", "PLAIN")) as alice:
        admin.create_topic(topic)
        member = Member(alice, topic, "member", topic)
        assert member.heartbeat()["ErrorCode"] == GROUP_AUTHORIZATION_FAILED

        # ACLs apply in order, so the group's shows that the others have arrived.
        for name in (topic, f"{topic}-repartition"):
            admin.allow("alice", secured.TOPIC, name, DESCRIBE)
        admin.allow("alice", secured.GROUP, topic, secured.READ, secured.PREFIXED)
        server.eventually("only the changelog is denied", lambda: member.heartbeat()["ErrorCode"] == TOPIC_AUTHORIZATION_FAILED)
        assert not describe([server.open], topic)[1]

        admin.allow("alice", secured.TOPIC, f"{topic}-changelog", DESCRIBE)
        server.eventually("creation is denied", lambda: "Unauthorized to CREATE" in member.status(MISSING_INTERNAL_TOPICS))
        assert alice.ok("StreamsGroupDescribe", GroupIds=[topic])["Groups"][0]["GroupState"] == "NotReady"
        assert f"{topic}-" not in str(admin.ok("Metadata", Topics=None))

        admin.allow("alice", secured.TOPIC, f"{topic}-", secured.CREATE, secured.PREFIXED)
        server.eventually("tasks are assigned", lambda: member.heartbeat()["ActiveTasks"])
        assert sorted(tasks(member.assignment, "ActiveTasks")) == ["0_0", "1_0"]

        other = Member(admin, f"{topic}-other", "member", "hidden")
        server.eventually("another group exists", lambda: not other.heartbeat()["ErrorCode"])
        response = alice.request("StreamsGroupDescribe", GroupIds=[f"{topic}-other"])
        assert messages.error_codes(response) == [TOPIC_AUTHORIZATION_FAILED] and "hidden" not in str(response)


def test_a_failed_creation_is_reported_in_the_status(server, topic):
    with server.connect() as admin:
        admin.create_topic(topic)
        member = Member(admin, topic, "member", topic, replicas=3)
        server.eventually("the status has the reason",
                          lambda: re.search("(?i)Creation failed.*replication factor", member.status(MISSING_INTERNAL_TOPICS)))
        assert not member.assignment["ActiveTasks"]


def test_kafka_decodes_the_stored_records(server, topic):
    with stable_group(server, topic, topic):
        files = ",".join(map(str, server.data.glob("__consumer_offsets-*/*.log")))
        dump = kafka_tool("dump-log", "--offsets-decoder", "--files", files).stdout
    records = [map(json.loads, pair) for pair in re.findall(r"key: (\{.*\}) payload: (\{.*\})", dump)]
    stored = {int(key["type"]): value["data"] for key, value in records
              if (key["data"].get("groupId"), key["data"].get("memberId", "first")) == (topic, "first")}
    assert stored[17]["epoch"] == stored[20]["assignmentEpoch"] == stored[22]["memberEpoch"]
    assert (stored[19]["processId"], stored[19]["rebalanceTimeoutMs"]) == ("process-first", 600_000)
    assert stored[21]["standbyTasks"] == stored[22]["standbyTasks"] != []
    assert [ids["partitions"] for ids in stored[21]["activeTasks"]] == [ids["partitions"] for ids in stored[22]["activeTasks"]]
    assert stored[23]["subtopologies"][1]["stateChangelogTopics"][0]["name"] == f"{topic}-changelog"


def test_kq_group(server, topic):
    def rows(*args):
        result = kq(server.open, "group", *args, "-o", "json")
        assert result.returncode == 0, result
        return json.loads(result.stdout)["data"]

    def error(*args):
        result = kq(server.open, "group", *args, "-o", "json")
        assert result.returncode == 1, result
        return (result.stdout + result.stderr).decode()

    with stable_group(server, topic, topic) as members:
        assert topic in [row["group"] for row in rows("list", "--type", "streams", "--state", "stable")]
        assert [(row["type"], row["state"], row["members"]) for row in rows("describe", topic, "--state")] == [("Streams", "Stable", 2)]
        assert [row["partitions"] for row in rows("describe", topic, "--members")] == [2, 2]
        assert [(row["partitions"], row["lag"]) for row in rows("lag") if row["group"] == topic] == [(4, 4)]
        listed = rows("describe", topic, "--tasks")
        assert {(row["task"], row["role"], row["consumer_id"]) for row in listed} == {
            (task, name, member.ids["MemberId"]) for member in members
            for role, name in zip(ROLES, ("active", "standby")) for task in tasks(member.assignment, role)}
        assert [(row["task"], row["lag"]) for row in listed] == [("0_0", 3), ("0_1", 1), ("1_0", 0), ("1_0", None), ("1_1", 0), ("1_1", None)]
        assert "NON_EMPTY_GROUP" in error("seek", topic, "--to", "earliest", "-y")
        for flag in ("--dry-run", "-y"):
            assert "NON_EMPTY_GROUP" in error("delete", topic, flag)
            assert "GROUP_SUBSCRIBED_TO_TOPIC" in error("delete-offsets", topic, "--topic", topic, flag)
        for member in members:
            member.leave()

    rows("seek", topic, "--to", "latest", "--topic", topic, "-y")
    assert [(row["role"], row["lag"]) for row in rows("describe", topic, "--tasks")] == [("unassigned", 0)] * 4
    rows("delete-offsets", topic, "--topic", topic, "-y")
    assert [(row["state"], row["lag"]) for row in rows("lag", topic)] == [("Empty", 6)]
    rows("delete", topic, "-y")
    assert "GROUP_ID_NOT_FOUND" in error("describe", topic)


def test_kq_names_the_topics_that_a_group_waits_for(server, topic):
    with server.connect() as conn:
        member = Member(conn, topic, "member", "absent")
        server.eventually("the member has joined", lambda: not member.heartbeat()["ErrorCode"])
    result = kq(server.open, "group", "describe", topic, "--state", "-o", "table")
    assert b"NotReady" in result.stdout and b"absent, absent-changelog, absent-repartition" in result.stderr, result


def test_console(server, topic, tmp_path):
    client = Playground(None, server.open.bootstrap, {**os.environ, "KQ_CONFIG_HOME": str(tmp_path)})
    with stable_group(server, MARKUP, topic), client.console() as (_, root):
        ((*cells, age),) = Page.get(root, "topic-consumers", name=topic).rows
        assert cells == [MARKUP, "Stable", "Streams", "2", "2", "4", ""] and age[0].isdigit()
        assert any(link.startswith("group?") for link in Page.get(root, "groups", q="injected").attributes("href"))
        assert any(link.startswith("group-tasks?") for link in Page.get(root, "group", name=MARKUP).attributes("href"))
        assert len(Page.get(root, "group-members", name=MARKUP).rows) == 2
        rows = Page.get(root, "group-tasks", name=MARKUP).rows
        assert [row[:4] for row in rows[:2]] == [["0_0", "active", topic, "3"], ["0_1", "active", topic, "1"]]
        assert [row[0] for row in rows if row[1] == "standby"] == ["1_0", "1_1"]


@pytest.mark.skipif(KIND != "kqd", reason="Kafka has other metrics")
def test_metrics(server, topic):
    address = re.search(r"(?m)^http\.listener=(.*)", server.config.read_text())[1]
    expected = {f'kqd_group_members{{group="{topic}"}} 2', f'kqd_group_lag{{group="{topic}",topic="{topic}"}} 4',
                f'kqd_streams_group_tasks{{group="{topic}",state="active"}} 4',
                f'kqd_streams_group_tasks{{group="{topic}",state="standby"}} 2'}

    def has_samples():
        samples = {line.removesuffix(".0") for line in fetch(f"http://{address}/metrics")[1].splitlines() if topic in line}
        assert expected <= samples
        return True
    with stable_group(server, topic, topic):
        server.eventually("the metrics show the group", has_samples)
