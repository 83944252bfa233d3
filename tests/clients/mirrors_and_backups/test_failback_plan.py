"""What a failback or a switch must leave alone, keep or refuse, between two real single-node clusters."""

import collections
import contextlib

import backups
import pytest
import raw
from clients import kq
from conftest import KIND
from mirroring import (
    FAST_SYNC,
    await_copy,
    commit,
    committed,
    consumer,
    producer,
    ranges,
    run,
    send,
    status,
    transactional,
    until,
    values,
)
from test_apps import Reader, application, lines_of
from test_failback import (
    FAST,
    MIRROR,
    POLICY_VIOLATION,
    assert_follows,
    create_mirror,
    create_topic,
    failover,
    kill_failback,
    move,
    output,
    texts,
    topics,
    write,
)
from test_migration import follow, steps

from broker import Broker

pytestmark = pytest.mark.skipif(KIND != "kqd", reason="Kafka has no mirrors")

ACLS = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "allow.everyone.if.no.acl.found": "true",
}
WORD_COUNT = "org.apache.kafka.streams.examples.wordcount.WordCountDemo"


@pytest.fixture
def start(tmp_path):
    with contextlib.ExitStack() as stack:

        def launch(name, settings=None):
            broker = Broker("kqd", tmp_path / name, FAST | (settings or {}))
            stack.callback(broker.close)
            stack.callback(lambda: print(f"---- {name}\n{broker.tail(25)}"))
            return broker.start()

        yield launch


@pytest.fixture
def store(tmp_path):
    (tmp_path / "bucket").mkdir()
    return backups.store(tmp_path / "bucket")


def mirrored(primary, standby, topic, *flags):
    create_topic(primary, topic)
    write(primary, topic, "common")
    create_mirror(primary, standby, *flags)
    await_copy(primary, standby, topic, 1)


def refuses_writes(cluster, topic):
    with raw.Conn(cluster) as connection:
        response = raw.produce(connection, topic, raw.batch([(b"key", b"tried")]))
    return response["error"] == POLICY_VIOLATION


def principals(cluster):
    return {row["principal"] for row in run(cluster, "acl", "list")["data"]}


def allow(cluster, user, *flags):
    run(cluster, "acl", "add", user, "--operation", "read", "-t", "other", *flags)


def take(cluster, queue="workers"):
    flags = ["--queue", queue, "--timeout-ms", 2500]
    return output(cluster, "consume", "jobs", *flags).split()


def hold_one_job(cluster):
    """The first job waits for its back-off, so that the start offset stays at 0."""
    settings = ["share.retry.backoff.ms=10m", "share.auto.offset.reset=earliest"]
    create_topic(cluster, "jobs")
    run(cluster, "config", "set", "group", "workers", *settings)
    write(cluster, "jobs", "waits")
    command = ["--queue", "workers", "--exec", "false", "--max-messages", "1"]
    kq(cluster, "consume", "jobs", *command)


def test_only_what_the_mirror_covers_goes_back(start):
    primary, standby, second = (start(name, ACLS) for name in ("a", "b", "c"))
    mirrored(primary, standby, "orders", "--acls", "--exclude-topics", "late")
    create_topic(second, "foreign")
    run(standby, "mirror", "create", "second", "--from", second.bootstrap, *FAST_SYNC)
    create_topic(standby, "reports")
    allow(standby, "analyst")
    until("the other mirror has its topic", lambda: "foreign" in topics(standby))
    assert "foreign, reports" in move(standby, "switch")["stderr"]
    move(standby, "failback")

    run(standby, "mirror", "update", MIRROR, "--unset", "topics.exclude")
    with failover(primary, standby):
        pass
    create_topic(standby, "late")
    allow(standby, "hired")
    move(standby, "failback")
    assert topics(primary) == {"orders", "late"}
    assert principals(primary) == {"User:hired"}
    assert_follows(primary, standby, "orders")
    assert principals(standby) == {"User:hired", "User:analyst"}
    assert not refuses_writes(standby, "reports")
    write(second, "foreign", "copied")
    until("the other mirror goes on", lambda: texts(standby, "foreign") == ["copied"])


def test_a_switch_is_refused_before_it_replaces_or_overlooks_a_topic(start):
    primary, standby = start("primary", ACLS), start("standby")
    create_topic(primary, "live")
    mirrored(primary, standby, "orders")
    until("both topics are copied", lambda: len(topics(standby)) == 2)
    run(standby, "mirror", "failover", MIRROR, "-t", "live", "-y")
    write(primary, "live", "later")
    assert "failed over" in str(run(standby, "mirror", "status", MIRROR, code=10))
    assert "live has stopped" in move(standby, "switch", code=1)["stderr"]
    run(standby, "mirror", "update", MIRROR, "--exclude-topics", "live")

    denial = ["ANONYMOUS", "--operation", "describe", "-t", "orders", "--deny"]
    run(primary, "acl", "add", *denial)
    assert "DESCRIBE on topic orders" in move(standby, "switch", code=1)["stderr"]
    assert run(primary, "mirror", "list")["data"] == []
    run(primary, "acl", "remove", *denial, "-y")
    run(standby, "mirror", "resume", MIRROR)
    move(standby, "switch")
    move(standby, "failback")
    assert (texts(primary, "live"), texts(standby, "live")) == (["later"], [])


def test_a_revocation_spares_only_the_standbys_denials_and_administrators(start):
    settings = ACLS | {"super.users": "User:admin"}
    primary, standby = start("primary", settings), start("standby", settings)

    def access(cluster):
        users = {row["user"] for row in run(cluster, "user", "list")["data"]}
        return users, principals(cluster)

    for cluster, mechanism in [(primary, "SCRAM-SHA-256"), (standby, "SCRAM-SHA-512")]:
        for user in ("admin", "leaver"):
            run(cluster, "user", "create", user, "--generate", "--mechanism", mechanism)
        allow(cluster, "leaver")
        allow(cluster, "early", "--deny")
        allow(cluster, "late", "--deny")
    mirrored(primary, standby, "orders", "--acls", "--users")
    until("the user is listed", lambda: "user leaver" in str(status(standby, MIRROR)))

    run(primary, "acl", "remove", "early", "--deny", "-y")
    run(primary, "acl", "remove", "leaver", "-y")
    for user in ("admin", "leaver"):
        run(primary, "user", "delete", user, "-y")
    kept = ({"admin"}, {"User:early", "User:late"})
    until("the revocation is copied", lambda: access(standby) == kept)

    move(standby, "switch")
    move(standby, "failback")
    assert access(primary) == (set(), {"User:late"})
    run(primary, "acl", "remove", "late", "--deny", "-y")
    until("the denial is listed", lambda: "User:late" in str(status(standby, MIRROR)))
    assert access(standby) == kept

    run(standby, "config", "set", "topic", "orders", "retention.ms=-1")
    report = output(standby, "mirror", "status", MIRROR, "-o", "table")
    for name in ("user admin", "DENY User:early", "retention.ms does not follow"):
        assert name in report


def test_a_failback_spares_the_standbys_denial_that_the_primary_has_deleted(start):
    primary, standby = start("primary", ACLS), start("standby", ACLS)
    for cluster in (primary, standby):
        allow(cluster, "leaver")
        allow(cluster, "banned", "--deny")
    allow(primary, "copied", "--deny")
    mirrored(primary, standby, "orders", "--acls")
    until("the rights are copied", lambda: "User:copied" in principals(standby))
    with failover(primary, standby):
        run(primary, "acl", "remove", "leaver", "-y")
        for user in ("banned", "copied"):
            run(primary, "acl", "remove", user, "--deny", "-y")

    move(standby, "failback")
    assert principals(primary) == set()
    until("the denial is listed", lambda: "User:banned" in str(status(standby, MIRROR)))
    assert principals(standby) == {"User:banned"}


def test_a_failback_is_refused_before_it_prefers_a_stale_copy(start):
    primary, standby, other = start("primary"), start("standby"), start("other")
    for cluster in (primary, other):
        create_topic(cluster, "live")
    mirrored(primary, standby, "orders")
    until("both topics are copied", lambda: len(topics(standby)) == 2)
    run(standby, "mirror", "failover", MIRROR, "-t", "live", "-y")
    write(primary, "live", "later")
    with failover(primary, standby):
        pass
    wrong = ["--from", other.bootstrap, "--rebuilt"]
    assert "none was restored" in move(standby, "failback", *wrong, code=1)["stderr"]
    assert "--replace live" in move(standby, "failback", code=1)["stderr"]
    plan = move(standby, "failback", "--replace", "live", "--dry-run")["data"]
    assert [row["unreplicated"] for row in plan] == [1, 0]
    run(standby, "mirror", "update", MIRROR, "--exclude-topics", "live")
    move(standby, "failback")
    assert (texts(primary, "live"), texts(standby, "live")) == (["later"], [])
    assert not refuses_writes(primary, "live") and not refuses_writes(standby, "live")


def test_a_switch_moves_the_offset_of_a_group_whose_old_member_is_left(start):
    primary, standby = start("primary"), start("standby")
    mirrored(primary, standby, "orders")
    with consumer(standby, "billing") as member:
        member.subscribe(["orders"])
        until("it has joined", lambda: member.poll(0.1) or member.assignment())
        commit(primary, "billing", "orders", 1)
        move(standby, "switch")
        assert committed(standby, "billing", "orders")[0] == 1


def test_health_names_the_command_that_ends_an_interrupted_move(start, tmp_path):
    primary, standby = start("primary"), start("standby")
    mirrored(primary, standby, "orders")
    move(standby, "switch")
    kill_failback(standby, "stopping writes on the standby")
    assert refuses_writes(primary, "orders") and refuses_writes(standby, "orders")
    health = until(
        "health fails",
        lambda: kq(standby, "cluster", "health"),
        lambda result: result.returncode == 10,
    )
    command = f"kq mirror failback {MIRROR} -b {standby.bootstrap}"
    assert command in " ".join(health.stdout.decode().split())
    assert command in move(standby, "switch", code=1)["stderr"]
    follow(tmp_path, f"{command} -y")
    assert_follows(primary, standby, "orders")
    assert "unfinished" not in run(standby, "mirror", "status", MIRROR)["stderr"]


def test_a_compacted_topic_keeps_its_backup_until_it_is_copied_afresh(start, store):
    def keys(topic):
        return len(set(texts(primary, topic)) - {"late", "new"})

    def restored(name):
        run(primary, "restore", "table", "--as", name, "--latest", "-y")
        return texts(primary, name)

    primary, standby = start("primary", store), start("standby")
    create_topic(primary, "table", "cleanup.policy=compact")
    writer = producer(primary, **{"batch.num.messages": 1})
    send(writer, "table", [{"key": str(n), "value": f"{n:9999}"} for n in range(50)])
    create_mirror(primary, standby)
    await_copy(primary, standby, "table", 1)
    run(standby, "mirror", "update", MIRROR, "--max-rate", "10K")
    with failover(primary, standby):
        send(writer, "table", [{"key": "7", "value": "late"}])
        run(primary, "backup", "now")
    send(producer(standby), "table", [{"key": "8", "value": "new"}])
    kill_failback(standby, "making the primary follow")
    until("the copy has begun", lambda: 0 < ranges(primary, "table")[0]["end"] < 50)
    assert "copied afresh" in str(status(primary, MIRROR))
    assert len(restored("before")) == 51

    run(primary, "mirror", "update", MIRROR, "--max-rate", "0")
    move(standby, "failback")
    assert keys("table") == 50
    until(
        "the backup is replaced",
        lambda: kq(primary, "backup", "status").returncode == 0,
    )
    assert restored("after")[-1] == "new"


def test_a_rebuilt_primary_gets_what_its_restore_has_aborted(start, store):
    old, standby = start("old", store), start("standby")
    create_topic(old, "pay")
    mirrored(old, standby, "orders")
    hold_one_job(old)
    write(old, "jobs", "done")
    assert take(old) == ["done"]
    run(old, "topic", "alter", "jobs", "--partitions", 2)
    write(old, "jobs", "added", partition=1)
    writer = transactional(old, "till")
    send(writer, "pay", values("paid"))
    writer.commit_transaction(30)
    run(old, "backup", "now")
    await_copy(old, standby, "pay", 1)
    await_copy(old, standby, "jobs", 2)
    old.kill()
    run(standby, "mirror", "failover", MIRROR, "-y")
    write(standby, "orders", "new")

    primary = start("primary", store)
    run(primary, "restore", "--all", "-y")
    assert set(take(primary)) - {"waits"} == {"added"}
    address = ["--from", primary.bootstrap]
    run(standby, "mirror", "update", MIRROR, *address)
    assert "--rebuilt" in move(standby, "failback", code=1)["stderr"]
    plan = move(standby, "failback", "--rebuilt", "--catch-up")
    assert "Copy pay afresh" in plan["stderr"] and "Copy orders" not in plan["stderr"]
    move(standby, "failback")
    assert texts(primary, "orders") == ["common", "new"]
    assert texts(primary, "pay") == ["paid"]
    assert not any(topic.endswith(".unreplicated") for topic in topics(primary))
    assert_follows(primary, standby, "orders")


def test_records_that_only_the_copy_has_go_only_after_a_question(start):
    primary, standby = start("primary"), start("standby")
    mirrored(primary, standby, "orders", "-c", "follow.log.start=false")
    run(standby, "config", "set", "topic", "orders", "retention.ms=30d")
    run(primary, "topic", "trim", "orders", "--to", "end", "-y")
    follow = ["mirror", "update", MIRROR, "-c", "follow.log.start=true"]
    until("the mirror knows of the trim", lambda: "up to 1 record" in run(standby, *follow, "--dry-run")["stderr"])
    for command in follow, ["config", "unset", "topic", "orders", "retention.ms"]:
        assert "--allow-data-loss" in run(standby, *command, code=3)["stderr"]
    assert texts(standby, "orders") == ["common"]


def test_only_a_trim_that_all_groups_have_passed_is_skipped(start):
    primary, standby = start("primary"), start("standby")
    names = ["passed-repartition", "unread-repartition"]
    create_topic(primary, names[1])
    write(primary, names[1], "common")
    mirrored(primary, standby, names[0], "-c", "follow.log.start=false")
    await_copy(primary, standby, names[1], 1)
    standby.stop()
    for name in names:
        write(primary, name, "deleted", "kept")
        commit(primary, "app", name, 2)
        run(primary, "topic", "trim", name, "--to", 2, "-y")
    commit(primary, "slow", names[1], 1)
    standby.start()
    until("the trim is followed", lambda: texts(standby, names[0]) == ["kept"])
    report = until(
        "the other partition fails",
        lambda: str(status(standby, MIRROR)),
        lambda text: f"--skip {names[1]}:0:2" in text,
    )
    assert "1 to 1 of partition 0" in report
    assert texts(standby, names[1]) == ["common"]
    assert committed(standby, "app", names[0])[0] == 2


def test_streams_and_a_queue_go_through_the_standby_runbook(start, tmp_path):
    primary, standby = start("primary"), start("standby")
    source, sink, words = "streams-plaintext-input", "streams-wordcount-output", []
    replacements = {
        "PRIMARY:9092": primary.bootstrap,
        "STANDBY:9092": standby.bootstrap,
    }
    create, fail_over, catch_up, failback, switch = steps(
        "Keep a standby cluster", replacements
    )

    def work(cluster):
        """Runs the unchanged job until it has counted more words, and the queue's workers."""
        lines, reader = lines_of(len(words), 50), Reader(cluster, sink)
        send(producer(cluster), source, [{"value": line} for line in lines])
        words.extend(" ".join(lines).split())
        properties = tmp_path / "streams.properties"
        properties.write_text(
            f"bootstrap.servers={cluster.bootstrap}\nstate.dir={tmp_path}/state-{len(words)}\n"
            "processing.guarantee=exactly_once_v2\nrepartition.purge.interval.ms=100\n"
            "consumer.heartbeat.interval.ms=300\nconsumer.session.timeout.ms=6000\n"
        )
        job = application(tmp_path, "wordcount", WORD_COUNT, properties)
        with contextlib.closing(reader.consumer), job as wait:
            write(cluster, "jobs", f"job-{len(words)}")
            assert take(cluster) == [f"job-{len(words)}"]
            wait(lambda: len(reader.read()) >= len(words), "all words are counted")

        return reader.rows

    for topic in (source, sink):
        create_topic(primary, topic)
    hold_one_job(primary)
    follow(tmp_path, f"{create.strip()} {' '.join(FAST_SYNC)}")
    work(primary)
    follow(tmp_path, switch)
    work(standby)
    follow(tmp_path, failback)
    for topic in topics(primary):
        await_copy(primary, standby, topic, 1)
    primary.kill()
    follow(tmp_path, fail_over)
    work(standby)
    primary.start()
    follow(tmp_path, catch_up)
    follow(tmp_path, failback)
    counts = collections.defaultdict(list)
    for word, number in work(primary):
        counts[word.decode()].append(int.from_bytes(number, "big"))
    totals = collections.Counter(words).items()
    assert counts == {word: list(range(1, total + 1)) for word, total in totals}
