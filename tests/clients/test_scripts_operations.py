"""The scripts for reassignments, elections, log directories, record deletion, API versions and the metadata quorum,
against Apache Kafka's tools on the same three kqd. A test that changes the cluster runs with each implementation in
turn, restores the state, and compares the two transcripts."""
import json
import re

import pytest
import raw
from cluster import Cluster
from conftest import KIND
from scripts import drop_in, kafka_tool

pytestmark = pytest.mark.skipif(KIND != "kqd", reason="compares kq's scripts with Kafka's tools on kqd")
TOPIC, BROKER = 2, 4
LEADER_RATE = "leader.replication.throttled.rate"
LOG_DIR_RATE = "replica.alter.log.dirs.io.max.bytes.per.second"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    """Each broker has the log directories a and b. Only broker 3 has a rack."""
    directory = tmp_path_factory.mktemp("scripts-operations")
    settings = {"log.dirs": lambda number: f"{directory}/{number}a,{directory}/{number}b"}
    brokers = Cluster("kqd", directory, settings)
    brokers.seats[3].settings["broker.rack"] = "east"
    try:
        yield brokers.start()
    finally:
        brokers.close()


class Tool:
    """Runs one implementation, and keeps a transcript of its output."""

    def __init__(self, cluster, runner):
        self.cluster, self.runner, self.transcript = cluster, runner, []

    def run(self, script, *args, code=0):
        """Returns stdout without adding it to the transcript."""
        connect = [] if "--bootstrap-controller" in args else ["--bootstrap-server", self.cluster.seats[1].bootstrap]
        done = self.runner(script, *connect, *args)
        assert done.returncode == code, f"{done.args}\n{done.stdout[:2000]}\n{done.stderr[:2000]}"
        return done.stdout

    def __call__(self, script, *args, code=0):
        self.transcript.append(self.run(script, *args, code=code))
        return self.transcript[-1]

    def reassign(self, action, plan, *args, code=0):
        return self("reassign-partitions", action, "--reassignment-json-file", plan, *args, code=code)


@pytest.fixture
def ours(cluster):
    return Tool(cluster, drop_in)


@pytest.fixture
def tools(cluster, ours):
    return Tool(cluster, kafka_tool), ours


def assert_same(tools):
    theirs, ours = tools
    assert ours.transcript == theirs.transcript


def write(path, **fields):
    path.write_text(json.dumps(fields))
    return path


def plan_of(path, topic, *replicas, **more):
    partitions = [{"topic": topic, "partition": index, "replicas": ids, **more} for index, ids in enumerate(replicas)]
    return write(path, version=1, partitions=partitions)


def wait_for_replicas(cluster, topic, *replicas):
    def holds(seat):
        found = cluster.partitions(topic, seat)
        return [found[index][1:] for index in sorted(found)] == [(ids, sorted(ids)) for ids in replicas]
    cluster.wait_for(lambda: all(holds(seat) for seat in cluster.up()), f"{topic} is on {replicas}")


def create(tool, topic, *replicas):
    assignment = ",".join(":".join(map(str, ids)) for ids in replicas)
    tool.run("topics", "--create", "--topic", topic, "--replica-assignment", assignment)
    wait_for_replicas(tool.cluster, topic, *replicas)


def produce(cluster, topic, count, value=b"v"):
    """Appends to partition 0, which broker 1 leads."""
    with raw.Conn(cluster.seats[1]) as conn:
        cluster.wait_for(lambda: raw.list_offsets(conn, topic, -1)[0] == 0, f"broker 1 serves {topic}")
        for _ in range(count):
            assert raw.produce(conn, topic, raw.batch([(b"k", value)]))["error"] == 0


def throttles(cluster, topic):
    """The throttle settings of the topic and of broker 1."""
    with raw.Conn(cluster.seats[1]) as conn:
        configs = {**raw.describe_configs(conn, TOPIC, topic)[1], **raw.describe_configs(conn, BROKER, "1")[1]}
    dynamic = {name: config["value"] for name, config in configs.items() if config["source"] in (1, 2)}
    return {name: value for name, value in dynamic.items() if "throttled" in name or name == LOG_DIR_RATE}


def test_api_versions(tools):
    # Kafka's tool prints brokers with the same hash bucket in a random order, and the ports decide the buckets.
    theirs, ours = (sorted(tool("broker-api-versions").split("\n)\n")) for tool in tools)
    assert ours == theirs
    assert sum("\tProduce(0): " in broker for broker in ours) == 3


def test_log_directories(cluster, tools, ours):
    create(ours, "sized", *[[1, 2]] * 14)
    create(ours, "other", [1], [3])
    produce(cluster, "sized", 3)
    cluster.wait_for(lambda: ours.run("log-dirs", "--describe").count('"sized-') == 28, "all logs exist")
    for tool in tools:
        assert '"partition":"other-1"' in tool("log-dirs", "--describe")
        assert "other-" not in tool("log-dirs", "--describe", "--broker-list", "2,1", "--topic-list", "sized,missing")
        tool("log-dirs", "--describe", "--broker-list", "1,9", code=1)
        tool("log-dirs", "--describe", "--broker-list", "x", code=1)
        tool("log-dirs", code=1)
    assert_same(tools)


def test_records_are_deleted(cluster, tools, ours, tmp_path):
    def delete(tool, topic, *offsets, code=0):
        partitions = [{"topic": topic, "partition": index, "offset": offset} for index, offset in offsets]
        file = write(tmp_path / "offsets.json", version=1, partitions=partitions)
        out = tool.run("delete-records", "--offset-json-file", file, code=code)
        # Kafka prints the partitions in a random order.
        return sorted(out.replace(topic, "T").splitlines())

    outputs = []
    for tool, topic in zip(tools, ["trimmed-a", "trimmed-b"]):
        create(ours, topic, [1, 2], [2, 3])
        produce(cluster, topic, 5)
        outputs.append([delete(tool, topic, (0, 2), (1, 7)), delete(tool, topic, (0, 3), (0, 4), code=1),
                        delete(tool, topic, (0, -1))])
        with raw.Conn(cluster.seats[1]) as conn:
            assert raw.list_offsets(conn, topic, -2)[2] == 5
    assert outputs[1] == outputs[0]
    assert "partition: T-0\tlow_watermark: 2" in outputs[1][0]
    assert "UnknownTopicOrPartitionException" in delete(ours, "missing", (0, 1))[-1]


def test_plans_are_generated(tools, ours, tmp_path):
    create(ours, "planned", [1, 2], [2, 1], [1, 2], [2, 1])
    topics = write(tmp_path / "topics.json", version=1, topics=[{"topic": "planned"}])
    ours.cluster.wait_for(lambda: ours.run("log-dirs", "--describe").count('"planned-') == 8, "all logs exist")
    generate = ["reassign-partitions", "--generate", "--topics-to-move-json-file", topics, "--broker-list"]
    outputs = []
    for tool in tools:
        *lines, proposal = tool.run(*generate, "2,3", "--disable-rack-aware").splitlines()
        # Kafka's choice of leaders is random.
        outputs.append([lines, proposal.replace("[3,2]", "[2,3]")])
        assert proposal.count("[3,2]") == proposal.count("[2,3]") == 2
        for brokers in ["2,3", "1", "1,1"]:
            assert tool.run(*generate, brokers, code=1).startswith("Error: ")
    assert outputs[1] == outputs[0]


def test_reassignments_and_elections(cluster, tools, ours, tmp_path):
    create(ours, "moved", [1, 2], [2, 3])
    forth = plan_of(tmp_path / "forth.json", "moved", [2, 1], [3, 2])
    back = plan_of(tmp_path / "back.json", "moved", [1, 2], [2, 3])
    longer = plan_of(tmp_path / "longer.json", "moved", [1, 2, 3])
    elect = ["leader-election", "--election-type"]
    cluster.wait_for(lambda: ours.run("log-dirs", "--describe").count('"moved-') == 4, "all logs exist")
    for tool in tools:
        tool("reassign-partitions", "--list")
        assert "rather than 2,1" in tool.reassign("--verify", forth, "--preserve-throttles")
        tool.reassign("--execute", forth)
        wait_for_replicas(cluster, "moved", [2, 1], [3, 2])
        assert tool.reassign("--verify", forth).count("is completed") == 2
        assert "Successfully" in tool(*elect, "preferred", "--topic", "moved", "--partition", "0")
        cluster.wait_for(lambda: cluster.partitions("moved")[0][0] == 2, "broker 2 leads")
        assert "already elected" in tool(*elect, "PREFERRED", "--path-to-json-file", forth)
        cluster.wait_for(lambda: cluster.partitions("moved")[1][0] == 3, "broker 3 leads")
        tool(*elect, "unclean", "--path-to-json-file", forth, "--admin.config", "/dev/null")
        tool.reassign("--execute", back)
        wait_for_replicas(cluster, "moved", [1, 2], [2, 3])
        assert "Successfully" in tool(*elect, "preferred", "--all-topic-partitions")
        cluster.wait_for(lambda: [cluster.partitions("moved")[index][0] for index in (0, 1)] == [1, 2], "new leaders")
        assert "Error reassigning" in tool.reassign("--execute", longer, "--disallow-replication-factor-change", code=1)
        tool.reassign("--cancel", back)
        error = tool.run(*elect, "preferred", "--topic", "moved", "--partition", "9", code=1)
        assert "partition: moved-9: org.apache.kafka.common.errors.UnknownTopicOrPartitionException: " in error
        for replicas in [[[1, 9]], [[]], [[1, 1]], [[1], [2], [3]]]:
            invalid = plan_of(tmp_path / "invalid.json", "moved", *replicas)
            out = tool.run("reassign-partitions", "--execute", "--reassignment-json-file", invalid, code=1)
            assert out.startswith("Error: ")
        for mistake in [[], ["--list", "--verify"], ["--execute"], ["--list", "--throttle", "1"]]:
            tool("reassign-partitions", *mistake, code=1)
        for mistake in [["preferred"], ["preferred", "--topic", "moved"], ["other", "--all-topic-partitions"]]:
            tool(*elect, *mistake, code=1)
    assert_same(tools)


def test_a_throttled_reassignment_is_listed_and_cancelled(cluster, tools, ours, tmp_path):
    create(ours, "slow", [1])
    produce(cluster, "slow", 12, bytes(900_000))
    plan = plan_of(tmp_path / "plan.json", "slow", [2])
    controller = f"127.0.0.1:{cluster.ports[1][1]}"
    for tool in tools:
        tool.reassign("--execute", plan, "--throttle", "1000")
        cluster.wait_for(lambda: len(throttles(cluster, "slow")) == 4, "the throttle is set")
        cluster.wait_for(lambda: len(cluster.partitions("slow")[0][1]) == 2, "broker 2 is being added")
        assert "adding: 2. removing: 1." in tool("reassign-partitions", "--list")
        tool("reassign-partitions", "--list", "--bootstrap-controller", controller)
        assert "still in progress" in tool.reassign("--verify", plan)
        assert "--additional" in tool.reassign("--execute", plan, code=1)
        # The rollback plan has the log directory that broker 2 happens to choose.
        tool.run("reassign-partitions", "--execute", "--additional", "--throttle=2000",
                 "--reassignment-json-file", plan)
        cluster.wait_for(lambda: int(throttles(cluster, "slow")[LEADER_RATE]) // 1000 == 2, "the rate is changed")
        assert "Successfully cancelled" in tool.reassign("--cancel", plan)
        wait_for_replicas(cluster, "slow", [1])
        cluster.wait_for(lambda: not throttles(cluster, "slow"), "the throttle is removed")
    assert_same(tools)


def test_replicas_move_between_log_directories(cluster, tools, ours, tmp_path):
    create(ours, "shelved", [1])
    produce(cluster, "shelved", 3)
    plans = {name: plan_of(tmp_path / f"{name}.json", "shelved", [1], log_dirs=[f"{cluster.dir}/1{name}"])
             for name in "abc"}

    def run(tool, action, name, *args, code=0):
        return tool.run("reassign-partitions", action, "--reassignment-json-file", plans[name], *args, code=code)

    def wait_until_in(name):
        cluster.wait_for(lambda: "completed successfully" in run(ours, "--verify", name, "--preserve-throttles"), name)

    for tool in tools:
        run(ours, "--execute", "a")
        wait_until_in("a")
        assert "is not being moved" in tool.reassign("--verify", plans["b"])
        tool.reassign("--execute", plans["b"], "--replica-alter-log-dirs-throttle", "5000000")
        wait_until_in("b")
        cluster.wait_for(lambda: list(throttles(cluster, "shelved")) == [LOG_DIR_RATE], "the throttle is set")
        tool.reassign("--verify", plans["b"])
        cluster.wait_for(lambda: not throttles(cluster, "shelved"), "the throttle is removed")
        assert "\nError: " in run(tool, "--execute", "c", code=1)
    assert_same(tools)


def test_metadata_quorum(cluster, tools):
    def described(tool, *args):
        """Offsets and times change between two runs, and with them the padding of the table."""
        text = re.sub(r"(HighWatermark|MaxFollowerLag\w*)(: +)-?\d+", r"\1\2N", tool.run("metadata-quorum", *args))
        return re.sub(r"(?<=\t)-?\d+( ms ago)? *(?=\t)", r"N\1", text)

    def voters():
        status = tools[1].run("metadata-quorum", "describe", "--status")
        return {voter["id"]: voter["directoryId"] for voter in json.loads(re.search(r"CurrentVoters: (.*)", status)[1])}

    leader = int(re.search(r"LeaderId: +(\d)", tools[1].run("metadata-quorum", "describe", "--status"))[1])
    follower = leader % 3 + 1
    standby = ["--bootstrap-controller", f"127.0.0.1:{cluster.ports[follower][1]}"]
    remove = ["metadata-quorum", "remove-controller", "-i", follower, f"--controller-directory-id={voters()[follower]}"]
    add = ["metadata-quorum", "--command-config", cluster.seats[follower].config, "add-controller"]
    for tool in tools:
        for args in [["describe", "--status"], [*standby, "describe", "--status"], ["describe", "--replication"],
                     ["describe", "--replication", "--human-readable"]]:
            tool.transcript.append(described(tool, *args))
        tool("metadata-quorum", "describe", code=1)
        tool("metadata-quorum", "describe", "--status", "--human-readable", code=1)
        tool("metadata-quorum", "add-controller", code=1)
    for tool in tools:
        tool(*remove, "--dry-run")
        tool(*remove, "--unregister", "--dry-run")
        tool(*remove, "--unregister")
        assert follower not in voters()
        tool(*remove, code=1)
        tool(*add, "--dry-run")
        tool(*add)
        assert follower in voters()
    assert_same(tools)


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_files_from_windows_are_read(ours, tmp_path, encoding):
    create(ours, encoding, [1])
    entry = {"topic": encoding, "partition": 0}
    for script, args, fields in [
        ("reassign-partitions", ["--verify", "--reassignment-json-file"], {"partitions": [{**entry, "replicas": [1]}]}),
        ("reassign-partitions", ["--generate", "--broker-list=2", "--topics-to-move-json-file"], {"topics": [entry]}),
        ("leader-election", ["--election-type", "preferred", "--path-to-json-file"], {"partitions": [entry]}),
        ("delete-records", ["--offset-json-file"], {"partitions": [{**entry, "offset": 0}]}),
    ]:
        file = tmp_path / "windows.json"
        file.write_text(json.dumps(fields, indent=2), encoding=encoding, newline="\r\n")
        assert encoding in ours.run(script, *args, file)


def test_an_invalid_file_is_refused_with_its_cause(cluster, tmp_path):
    file = tmp_path / "offsets.json"

    def error():
        done = drop_in("delete-records", "--bootstrap-server", cluster.bootstrap, "--offset-json-file", file)
        assert (done.returncode, done.stdout) == (1, "")
        return done.stderr

    for text, cause in [
        ('{"partitions":[\n{"topic":"t","partition":0}]}', "missing field `offset` at line 2"),
        ('{"partitions":[{"topic":"t","partition":0,"offset":1.5}]}', "floating point"),
        ('{"version":2,"partitions":[]}', "unsupported version 2"),
    ]:
        file.write_text(text)
        assert cause in error()
    with file.open("wb") as sparse:
        sparse.truncate(65 << 20)
    assert "limit of 64 MiB" in error()
