"""`kq mirror failback` and `kq mirror switch` between two real single-node clusters."""
import concurrent.futures
import contextlib
import itertools
import json
import random
import re
import subprocess
import threading
import types
import urllib.request

import pytest
import raw
from clients import kq
from conftest import KIND, SOAK
from mirroring import (
    FAST_SYNC,
    SMALL,
    TIMEOUT_S,
    await_copy,
    commit,
    committed,
    producer,
    ranges,
    read,
    run,
    send,
    transactional,
    until,
    values,
)
from secured import SCRAM_MODULE, Login, LoginRefused, SecuredBroker, password, prefixed
from secured_clients import client_properties

from broker import BIN, Broker, free_port

pytestmark = pytest.mark.skipif(KIND != "kqd", reason="Kafka has no mirrors")

MIRROR = "primary"
POLICY_VIOLATION = 44
DYNAMIC_TOPIC_CONFIG = 1
FAST = SMALL | {"auto.create.topics.enable": "false", "log.cleaner.backoff.ms": 20,
                "group.share.heartbeat.interval.ms": 300, "group.share.min.heartbeat.interval.ms": 300,
                "group.share.assignment.interval.ms": 0}


@pytest.fixture
def start(tmp_path):
    """start(name, settings) starts a cluster. The report of a failed test shows the end of its log."""
    with contextlib.ExitStack() as stack:
        def launch(name, settings=None, make=Broker, **options):
            broker = make("kqd", tmp_path / name, settings=FAST | (settings or {}), **options)
            stack.callback(broker.close)
            stack.callback(lambda: print(f"---- {name}\n{broker.tail(25)}"))
            return broker.start()
        yield launch


def create_topic(cluster, topic, *settings):
    run(cluster, "topic", "create", topic, "-p", 1, "--wait", *(f"--config={setting}" for setting in settings))


def create_mirror(primary, standby, *flags):
    run(standby, "mirror", "create", MIRROR, "--from", primary.bootstrap, *FAST_SYNC, *flags)


@contextlib.contextmanager
def failover(primary, standby, operator=None):
    """Nothing that the block does on the primary reaches the standby, which then takes over. Both run afterwards.
    `operator` is another listener of the standby."""
    standby.stop()
    yield
    primary.kill()
    standby.start()
    run(operator or standby, "mirror", "failover", MIRROR, "-y")
    primary.start()


def move(standby, verb, *flags, **options):
    return run(standby, "mirror", verb, MIRROR, "-y", "--timeout", "30s", *flags, **options)


def write(cluster, topic, *words, partition=0):
    return send(producer(cluster), topic, values(*words, partition=partition))


def rows(cluster, topic, isolation="read_committed"):
    return read(cluster, topic, isolation, len(until(f"{topic} has leaders", lambda: ranges(cluster, topic))))


def texts(cluster, topic, isolation="read_committed"):
    return [row[4].decode() for row in rows(cluster, topic, isolation)]


def topics(cluster):
    return {name for name in producer(cluster).list_topics(timeout=TIMEOUT_S).topics if not name.startswith("__")}


def overrides(cluster, topic):
    with raw.Conn(cluster) as connection:
        found = raw.describe_configs(connection, 2, topic)[1]
    return {name: config["value"] for name, config in found.items() if config["source"] == DYNAMIC_TOPIC_CONFIG}


def output(cluster, *args, stdin=b""):
    result = kq(cluster, *map(str, args), stdin=stdin)
    assert result.returncode == 0, result
    return result.stdout.decode()


def assert_follows(active, passive, topic):
    """Adds one record to the topic."""
    send(producer(active), topic, [{"partition": 0, "key": "probe", "value": "probe"}])
    until(f"{topic} is copied", lambda: "probe" in texts(passive, topic))
    with raw.Conn(passive) as connection:
        assert raw.produce(connection, topic, raw.batch([(b"key", b"refused")]))["error"] == POLICY_VIOLATION


def kill_failback(standby, words, verb="failback"):
    """Runs a failback, and kills the command when it reports these words."""
    command = [BIN / "kq", "mirror", verb, MIRROR, "-y", "--timeout", "30s", "-b", standby.bootstrap]
    with subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE,
                          text=True, env={"HOME": "/nonexistent"}) as process:
        report = ""
        while words not in report and (line := process.stderr.readline()):
            report += line
        process.kill()
    assert words in report, report


def test_committed_records_are_saved_once_despite_an_interruption(start):
    primary, standby = start("primary"), start("standby")
    for topic in ("plain", "pay"):
        create_topic(primary, topic)
        write(primary, topic, "common")
    kept, aborted = transactional(primary, "kept"), transactional(primary, "aborted")
    send(kept, "pay", values("begun"))
    send(aborted, "pay", values("aborted-early"))
    create_mirror(primary, standby)
    for topic in ("plain", "pay"):
        await_copy(primary, standby, topic, 1)
    with failover(primary, standby):
        send(producer(primary), "plain", [{"key": b"\xff", "value": "lost", "headers": [("h", b"\0")]},
                                          {"key": "deleted", "value": None}])
        send(aborted, "pay", values("aborted-late"))
        send(kept, "pay", values("finished"))
        aborted.abort_transaction(TIMEOUT_S)
        kept.commit_transaction(TIMEOUT_S)
        until("the transactions have ended", lambda: texts(primary, "pay") == ["common", "begun", "finished"])
        run(primary, "topic", "alter", "plain", "--partitions", 2)
        write(primary, "plain", "added", partition=1)
        for topic in ("unseen", "twice"):
            create_topic(primary, topic)
            write(primary, topic, "old")
        lost = {"plain": rows(primary, "plain")[1:], "pay": rows(primary, "pay")[1:], "twice": rows(primary, "twice")}
    create_topic(standby, "twice")
    for topic in lost:
        write(standby, topic, "new")

    def snapshot():
        return [({topic: rows(side, topic, "read_uncommitted") for topic in topics(side)},
                 [row["state"] for row in run(side, "mirror", "list")["data"]]) for side in (primary, standby)]

    before = snapshot()
    plan = move(standby, "failback", "--dry-run")["data"]
    assert {(row["topic"], row["partition"]): (row["diverges_at"], row["unreplicated"]) for row in plan} == {
        ("plain", 0): (1, 2), ("plain", 1): (0, 1), ("pay", 0): (3, 4), ("twice", 0): (0, 1)}
    assert snapshot() == before

    kill_failback(standby, "records of pay to")
    move(standby, "failback")
    expected = {"plain": ["common", "new"], "pay": ["common", "new"], "twice": ["new"], "unseen": ["old"]}
    for topic, words in expected.items():
        assert texts(primary, topic) == words, topic
        await_copy(primary, standby, topic, 2 if topic == "plain" else 1)
        assert_follows(primary, standby, topic)
    for side in (primary, standby):
        assert topics(side) == {*expected, *(f"{topic}.unreplicated" for topic in lost)}
        for topic, originals in lost.items():
            saved = rows(side, f"{topic}.unreplicated", "read_uncommitted")
            assert [(partition, int(dict(headers)["kq.origin.offset"]), time, key, value, headers[:-2] or None)
                    for partition, _, time, key, value, headers in saved] == originals
    assert move(standby, "failback")["data"] == []


def test_a_value_that_an_unreplicated_record_has_compacted_away_returns(start):
    def put(cluster, *words):
        writer = producer(cluster)
        for word in words:
            send(writer, "table", [{"key": word[0], "value": word}])

    primary, standby = start("primary"), start("standby")
    create_topic(primary, "table", "cleanup.policy=compact", "segment.ms=1", "min.cleanable.dirty.ratio=0")
    put(primary, "a1", "b1")
    create_mirror(primary, standby)
    await_copy(primary, standby, "table", 1)
    with failover(primary, standby):
        put(primary, "a2")
        put(primary, "c2")
        until("the primary is compacted", lambda: texts(primary, "table") == ["b1", "a2", "c2"])
    put(standby, "b3")
    move(standby, "failback")
    for side in (primary, standby):
        assert {word[0]: word for word in texts(side, "table")} == {"a": "a1", "b": "b3"}
        assert texts(side, "table.unreplicated") == ["a2", "c2"]
    assert_follows(primary, standby, "table")


def test_groups_and_queues_beyond_the_divergence_skip_nothing(start):
    def join(queue):
        run(primary, "group", "seek", queue, "--share", "--to", 0, "--topic", "jobs", "-y")

    def take(queue, count):
        return output(primary, "consume", "jobs", "--queue", queue, "-n", count, "--timeout-ms", 20_000).split()

    primary, standby = start("primary"), start("standby")
    create_topic(primary, "jobs")
    write(primary, "jobs", "a", "b")
    commit(primary, "known-group", "jobs", 2)
    join("known-queue")
    assert take("known-queue", 2) == ["a", "b"]
    create_mirror(primary, standby)
    await_copy(primary, standby, "jobs", 1)
    until("the offset is copied", lambda: committed(standby, "known-group", "jobs")[0] == 2)
    with failover(primary, standby):
        write(primary, "jobs", "c", "d")
        join("unseen-queue")
        assert (take("known-queue", 2), take("unseen-queue", 4)) == (list("cd"), list("abcd"))
        for group in ("known-group", "unseen-group"):
            commit(primary, group, "jobs", 4)
    # The log grows beyond the old positions, so they are in range again.
    write(standby, "jobs", *"xyz")
    move(standby, "failback")
    for name in ("known", "unseen"):
        assert committed(primary, f"{name}-group", "jobs")[0] == 2, name
        assert output(primary, "consume", "jobs", "-g", f"{name}-group", "-e").split() == list("xyz"), name
        assert take(f"{name}-queue", 3) == list("xyz"), name


def test_only_the_new_part_is_transferred(start):
    total, value = 2_000_000_000 if SOAK else 50_000_000, random.randbytes(10_000)
    percent = values(*[value] * (total // len(value) // 100))
    http = {name: f"127.0.0.1:{free_port()}" for name in ("primary", "standby")}

    def transferred(name):
        with urllib.request.urlopen(f"http://{http[name]}/metrics", timeout=TIMEOUT_S) as response:
            return sum(map(float, re.findall(r"(?m)^kqd_mirror_bytes_total\S* (\S+)$", response.read().decode())))

    primary, standby = (start(name, {"http.listener": address}) for name, address in http.items())
    create_topic(primary, "big")
    create_mirror(primary, standby)
    writer = producer(primary)
    for _ in range(100):
        send(writer, "big", percent)
    until("the topic is copied", lambda: ranges(standby, "big") == ranges(primary, "big"))
    with failover(primary, standby):
        write(primary, "big", "lost")
    send(producer(standby), "big", percent)
    # The metric is read while the primary's mirror runs.
    move(standby, "failback", "--catch-up")
    until("the new records are copied", lambda: ranges(standby, "big") == ranges(primary, "big"))
    share = until("the metric counts them", lambda: transferred("primary") / total, lambda share: share >= 0.01)
    print(f"the failback transferred {share:.2%} of {total // 1_000_000} MB")
    assert share < 0.05
    move(standby, "failback")
    write(primary, "big", "last")
    until("the standby follows", lambda: ranges(standby, "big") == ranges(primary, "big"))
    assert max(map(transferred, http)) / total < 0.05
    assert run(standby, "mirror", "verify", MIRROR, "-t", "big")["data"][0]["records"] == 101 * len(percent) + 1


@pytest.mark.parametrize("standby_registers", [False, True])
def test_no_schema_id_gets_a_second_meaning(start, tmp_path, standby_registers):
    listeners = {name: f"127.0.0.1:{free_port()}" for name in ("primary", "standby")}

    def registry(side):
        return "--registry", f"http://{listeners[side.dir.name]}"

    def publish(side, topic, field):
        """Writes one record with a new schema, and returns the schema's ID."""
        file = tmp_path / "schema.avsc"
        file.write_text(json.dumps({"type": "record", "name": "R", "fields": [{"name": field, "type": "int"}]}))
        until("the schema is registered", lambda: kq(side, "schema", "register", f"{topic}-value", file, *registry(side)),
              lambda result: result.returncode == 0)
        output(side, "produce", topic, *registry(side), stdin=json.dumps({field: 250}).encode())
        return rows(side, topic)[-1][4][1:5]

    primary, standby = (start(name, {"schema.registry.listener": address}) for name, address in listeners.items())
    for topic in ("other", "pay", "parcels", "people"):
        create_topic(primary, topic)
    ids = [publish(primary, "other", "x")]
    fields = {"other": "x", "pay.unreplicated": "cents", "people": "age"}
    create_mirror(primary, standby, "-c", "follow.log.start=false")
    for topic in topics(primary):
        await_copy(primary, standby, topic, 1)
    with failover(primary, standby):
        ids.append(publish(primary, "pay", "cents"))
    if standby_registers:
        ids.append(publish(standby, "parcels", "grams"))
        fields["parcels"] = "grams"
    move(standby, "failback")
    # The other case covers a registry that runs on through the truncation of its topic.
    if not standby_registers:
        primary.kill()
        primary.start()
    ids.append(publish(primary, "people", "age"))
    assert len(set(ids)) == len(ids), ids
    for side, (topic, field) in itertools.product((primary, standby), fields.items()):
        until(f"{topic} decodes on the {side.dir.name}",
              lambda side=side, topic=topic: kq(side, "consume", topic, "--from-beginning", "-e", *registry(side)),
              lambda result, field=field: result.stdout == f'{{"{field}":250}}\n'.encode())


def test_revoked_rights_and_deleted_users_stay_gone(start, tmp_path):
    login = Login("SASL", "SCRAM-SHA-512", "operator")
    settings = {"super.users": "User:admin;User:operator;User:ANONYMOUS"} | prefixed("SASL", {
        "sasl.enabled.mechanisms": login.mechanism, "scram-sha-512.sasl.jaas.config": f"{SCRAM_MODULE} required;"})
    nodes = [start(name, settings, SecuredBroker, protocols={"OPEN": "PLAINTEXT", "SASL": "SASL_PLAINTEXT"})
             for name in ("primary", "standby")]
    # The test uses the open listeners. The mirrors and the failback log in.
    primary, standby, guarded_primary, guarded_standby = (
        types.SimpleNamespace(bootstrap=node.address(way), host=node.host, port=node.ports[way.listener])
        for way in (Login("OPEN"), login) for node in nodes)
    config = tmp_path / "client.properties"
    config.write_text(client_properties(login))

    def add_user(side, user):
        run(side, "user", "create", user, "--password-stdin", stdin=password(user).encode())

    def right(side, verb, user, *flags):
        run(side, "acl", verb, user, "-t", "orders", "--operation", "read", *flags)

    def access(side):
        """Who may read, and who may log in."""
        return ({row["principal"].removeprefix("User:") for row in run(side, "acl", "list")["data"]},
                {row["user"] for row in run(side, "user", "list")["data"]} - {"operator"})

    create_topic(primary, "orders")
    for side in (primary, standby):
        add_user(side, "operator")
    for user in ("stays", "revoked", "deleted"):
        add_user(primary, user)
        right(primary, "add", user)
    create_mirror(guarded_primary, standby, "--acls", "--users", "--from-config", config)
    await_copy(primary, standby, "orders", 1)
    until("rights and users are copied", lambda: access(standby) == access(primary))
    with failover(*nodes, standby):
        right(primary, "remove", "revoked", "-y")
    assert "revoked" in access(standby)[0]
    right(standby, "remove", "deleted", "-y")
    run(standby, "user", "delete", "deleted", "-y")
    add_user(standby, "hired")
    right(standby, "add", "hired")

    logins = ("--command-config", config, "--from-config", config)
    assert "--standby-config" in move(guarded_standby, "failback", *logins, code=2)["stderr"]
    wrong = tmp_path / "wrong.properties"
    wrong.write_text(client_properties(login.but(user="deleted")))
    assert "could not copy" in str(move(guarded_standby, "failback", *logins, "--standby-config", wrong, code=1))
    move(guarded_standby, "failback", *logins, "--standby-config", config)
    assert access(primary) == access(standby) == ({"stays", "hired"}, {"stays", "revoked", "hired"})
    # A right that the standby granted follows the primary too. Its removal shows that another sync has run.
    right(primary, "remove", "hired", "-y")
    until("the removal is copied", lambda: "hired" not in access(standby)[0])
    assert access(primary) == access(standby) == ({"stays"}, {"stays", "revoked", "hired"})
    for node in nodes:
        with node.connect(login.but(user="hired")), pytest.raises(LoginRefused):
            node.connect(login.but(user="deleted"))
    assert_follows(primary, standby, "orders")


def test_a_tiered_primary_diverges_in_its_bucket(start, tmp_path):
    def append(side, word, count):
        """Twenty records fill a segment."""
        words = [f"{word}-{number}" for number in range(count)]
        send(producer(side, **{"batch.num.messages": 1}), "events",
             [{"key": bytes(50_000), "value": word} for word in words])
        return words

    def await_offload(end):
        until(f"the offsets below {end} are only in the bucket",
              lambda: run(primary, "topic", "describe", "events")["data"].get("remote"),
              lambda logs: logs and logs[0]["local_start"] >= end)

    def settings(side):
        with raw.Conn(side) as connection:
            found = raw.describe_configs(connection, 2, "events")[1]
        return [found[name]["value"] for name in ("remote.storage.enable", "local.retention.ms", "retention.ms")]

    def check(expected):
        for side in (primary, standby):
            assert texts(side, "events") == expected
            assert texts(side, "events.unreplicated") == lost
        assert (settings(primary), settings(standby)) == (["true", "200", "-1"], ["false", "-2", "86400000"])

    (tmp_path / "bucket").mkdir()
    primary = start("primary", {"remote.log.storage.system.enable": "true", "remote.log.manager.task.interval.ms": 100,
                                "remote.log.storage.url": f"file://{tmp_path}/bucket"})
    standby = start("standby")
    create_topic(primary, "events", "remote.storage.enable=true", "retention.ms=-1", "segment.bytes=1048576")
    common = append(primary, "common", 30)
    create_mirror(primary, standby)
    await_copy(primary, standby, "events", 1)
    run(standby, "config", "set", "topic", "events", "retention.ms=86400000")
    with failover(primary, standby):
        lost = append(primary, "lost", 40)
        # A short local retention also rolls segments. Set this late, it leaves the divergence inside one.
        run(primary, "config", "set", "topic", "events", "local.retention.ms=200")
        await_offload(70)
    new = append(standby, "new", 25)
    move(standby, "failback")
    check(common + new)
    later = append(primary, "later", 25)
    await_offload(80)
    await_copy(primary, standby, "events", 1)
    for side in (primary, standby):
        side.kill()
        side.start()
    assert_follows(primary, standby, "events")
    check([*common, *new, *later, "probe"])


def test_a_switch_and_its_failback_lose_nothing_under_load(start):
    primary, standby = start("primary"), start("standby")
    acknowledged, stop = {primary: [], standby: []}, threading.Event()

    def produce():
        """An application that restarts against the other cluster when a write fails."""
        numbers, errors = itertools.count(), []

        def on_delivery(error, message):
            if error:
                errors.append(error)
            else:
                acknowledged[side].append((message.offset(), message.value()))

        for side in itertools.cycle(acknowledged):
            errors.clear()
            writer = producer(side, **{"acks": "all", "linger.ms": 0, "message.timeout.ms": 5000})
            writer.list_topics("orders", TIMEOUT_S)
            while not errors and not stop.wait(0.001):
                writer.produce("orders", str(next(numbers)), on_delivery=on_delivery)
                writer.poll(0)
            assert writer.flush(TIMEOUT_S) == 0
            if stop.wait(0.02):
                return

    def await_writes(side):
        count = len(acknowledged[side])
        until(f"the {side.dir.name} accepts writes", lambda: len(acknowledged[side]) > count + 100)

    create_topic(primary, "orders")
    create_mirror(primary, standby)
    await_copy(primary, standby, "orders", 1)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        application = pool.submit(produce)
        try:
            await_writes(primary)
            for verb, side in [("switch", standby), ("failback", primary)]:
                move(standby, verb)
                await_writes(side)
        finally:
            stop.set()
            application.result()
    await_copy(primary, standby, "orders", 1)
    stored = {(row[1], row[4]) for row in rows(primary, "orders")}
    assert {*acknowledged[primary], *acknowledged[standby]} - stored == set()
    assert topics(primary) == topics(standby) == {"orders"}
    assert_follows(primary, standby, "orders")


def test_settings_that_changed_after_the_failover_follow_unless_they_delete_more(start):
    primary, standby = start("primary"), start("standby")
    for topic in ("longer", "shorter"):
        create_topic(primary, topic, "retention.ms=5000000")
    create_mirror(primary, standby)
    until("the topics are copied", lambda: topics(standby) == topics(primary))
    with failover(primary, standby):
        pass
    run(standby, "config", "set", "topic", "longer", "retention.ms=9000000")
    run(standby, "config", "set", "topic", "shorter", "retention.ms=1000000")
    create_topic(standby, "new")
    assert "another cluster" in str(move(standby, "failback", "--standby", primary.bootstrap, code=1))
    refusal = str(move(standby, "failback", code=3))
    assert "longer: retention.ms changes from 5000000 to 9000000" in refusal and "shorter: retention" not in refusal
    move(standby, "failback", "--replace-settings")
    with raw.Conn(primary) as connection:
        found = [raw.describe_configs(connection, 2, topic)[1]["retention.ms"]["value"] for topic in ("longer", "shorter")]
    assert found == ["9000000", "5000000"]
    assert overrides(primary, "shorter") == {"retention.ms": "5000000"}
    assert overrides(primary, "new") == {}
    until("the standby follows again", lambda: overrides(standby, "shorter")["retention.ms"] == "5000000")


def test_an_abandoned_transaction_stops_a_switch_before_it_stops_writes(start):
    primary, standby = start("primary"), start("standby")
    create_topic(primary, "orders")
    send(transactional(primary, "abandoned"), "orders", values("open"))
    create_mirror(primary, standby)
    await_copy(primary, standby, "orders", 1)
    result = kq(standby, "mirror", "switch", MIRROR, "-y", "--timeout", "3s")
    assert result.returncode != 0 and b"of abandoned" in result.stderr
    write(primary, "orders", "still accepted")
    transactional(primary, "abandoned")
    move(standby, "switch")
    assert texts(standby, "orders") == ["still accepted"]
