"""`kq mirror` between real brokers: what follows the source, what stops a copy, and secured and older sources."""
import contextlib
import json
import random
import signal
import subprocess
import types

import identity_provider
import pytest
import raw
import secured
import stores
from conftest import KIND, SOAK
from mirroring import (
    FAST_SYNC,
    SMALL,
    OlderKafka,
    await_copy,
    await_problem,
    commit,
    committed,
    fill,
    plain_zookeeper,
    producer,
    ranges,
    read,
    run,
    send,
    status,
    until,
    values,
)
from secured import Login, SecuredBroker, password, plain_jaas, prefixed
from secured_clients import client_properties

from broker import BIN, Broker, free_port

pytestmark = pytest.mark.skipif(KIND != "kqd", reason="Kafka has no mirrors")

POLICY_VIOLATION = 44
AUTHORIZER = {"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
              "super.users": "User:ANONYMOUS"}


@pytest.fixture(scope="module")
def target(tmp_path_factory):
    settings = SMALL | AUTHORIZER | {"mirror.oauthbearer.allowed.urls": identity_provider.url("token")}
    with contextlib.closing(Broker("kqd", tmp_path_factory.mktemp("target"), settings)) as broker:
        yield broker.start()


@pytest.fixture(scope="module")
def source(tmp_path_factory):
    with contextlib.closing(Broker("kqd", tmp_path_factory.mktemp("source"), SMALL)) as broker:
        yield broker.start()


@pytest.fixture
def kafka(both):
    return both[1]


@pytest.fixture
def mirror(target, topic):
    """mirror(source) creates a mirror that is named after the test's topic, for the names that begin with it."""
    def create(source, *flags, **options):
        patterns = ("--topics", f"{topic}.*", "--groups", f"{topic}.*")
        return run(target, "mirror", "create", topic, "--from", source.bootstrap, *patterns, *FAST_SYNC, *flags,
                   **options)
    yield create
    run(target, "mirror", "pause", topic, code=None)


def create_topic(cluster, name, partitions=1, **configs):
    flags = [word for key, value in configs.items() for word in ("-c", f"{key}={value}")]
    if isinstance(cluster, OlderKafka):
        # Before 2.4, a request cannot ask for the default.
        flags += ["-r", 1]
    run(cluster, "topic", "create", name, "-p", partitions, "--wait", *flags)


def setting(cluster, topic, name):
    with raw.Conn(cluster) as connection:
        return raw.describe_configs(connection, 2, topic)[1][name]["value"]


def states(target, name):
    return {row["topic"]: row["state"] for row in status(target, name)["topics"]}


def test_a_new_mirror_waits_at_the_reserve(source, own_broker, topic):
    target = own_broker(SMALL | {"log.dir.stall.timeout.ms": 6000})
    create_topic(source, topic)
    send(producer(source), topic, values(*"abc"))
    run(target, "config", "set", "cluster", f"log.dir.reserve.bytes={1 << 60}")
    until("the directory counts as full", lambda: "is full" in run(target, "cluster", "health", code=None)["stderr"])
    run(target, "mirror", "create", topic, "--from", source.bootstrap, "--topics", topic, *FAST_SYNC)
    until("the mirror names the reserve", lambda: status(target, topic)["problems"],
          lambda problems: "full, apart from its reserve" in str(problems))
    assert read(target, topic, partitions=1) == []
    run(target, "config", "set", "cluster", "log.dir.reserve.bytes=0")
    await_copy(source, target, topic, 1)
    until("the mirror is healthy", lambda: status(target, topic)["problems"] == [])


def test_changes_at_the_source_follow(kafka, target, topic, mirror):
    create_topic(kafka, topic)
    send(producer(kafka), topic, values(*"abcdef"))
    # The log starts inside a batch.
    run(kafka, "topic", "trim", topic, "--to", 2, "-y")
    clash, later = f"{topic}-clash", f"{topic}-later"
    create_topic(kafka, clash)
    create_topic(target, clash)
    assert clash in str(mirror(kafka, "--dry-run")["data"]["problems"])
    mirror(kafka)
    await_copy(kafka, target, topic, 1)
    assert clash in await_problem(target, topic, "delayed")["reason"]
    run(target, "mirror", "status", topic, code=10)
    run(target, "mirror", "update", topic, "--exclude-topics", clash)

    for change in [("trim", topic, "--to", 3, "-y"), ("alter", topic, "--partitions", 2)]:
        assert run(target, "topic", *change, code=1)["error"]["code"] == "POLICY_VIOLATION"
    run(kafka, "topic", "trim", topic, "--to", 4, "-y")
    run(kafka, "topic", "alter", topic, "--partitions", 2)
    run(kafka, "config", "set", "topic", topic, "retention.ms=123456789")
    create_topic(kafka, later)
    send(producer(kafka), topic, values("new", partition=1))
    send(producer(kafka), later, values("later"))
    await_copy(kafka, target, topic, 2)
    await_copy(kafka, target, later, 1)
    until("the setting follows", lambda: setting(target, topic, "retention.ms") == "123456789")
    # The source accepts an offset beyond its log end. Then the group rewinds.
    for offset, expected in [(100, 6), (4, 4)]:
        commit(kafka, topic, topic, offset)
        until(f"offset {offset} follows", lambda expected=expected: committed(target, topic, topic)[0] == expected)
    until("the mirror is healthy", lambda: status(target, topic)["problems"] == [])

    # One application moves, and the other stays.
    run(target, "mirror", "promote", topic, "-t", later, code=2)
    run(target, "mirror", "promote", topic, "-t", later, "-y")
    assert states(target, topic) == {topic: "mirroring", later: "stopped"}
    assert send(producer(target), later, values("moved")) == [1]
    send(producer(kafka), later, values("overlooked"))
    # The controller looks for such records every five seconds.
    assert later in await_problem(target, topic, "warning")["reason"]
    assert run(target, "mirror", "verify", topic, "-t", later, code=10)["data"][0]["not_copied"] == 1
    run(target, "mirror", "verify", topic, "-t", topic)


def test_a_compacted_topic_keeps_its_offsets(target, topic, mirror, tmp_path):
    with contextlib.closing(Broker("kqd", tmp_path, {"log.cleaner.backoff.ms": 20})) as source:
        create_topic(source.start(), topic, **{"cleanup.policy": "compact", "segment.ms": 1,
                                               "min.cleanable.dirty.ratio": 0})
        writer = producer(source)
        for keys in ["aab", "c", "c", "bdc", "e", "f"]:
            send(writer, topic, [{"key": key, "value": key} for key in keys])
        until("the source is compacted", lambda: [row[1] for row in read(source, topic, partitions=1)],
              lambda offsets: offsets == [1, 5, 6, 7, 8, 9])
        mirror(source)
        await_copy(source, target, topic, 1)
        assert run(target, "mirror", "verify", topic)["data"][0]["records"] == 6
        assert setting(target, topic, "cleanup.policy") == "compact"


def test_a_new_producer_with_an_old_id_is_no_duplicate(source, target, topic, mirror):
    create_topic(source, topic)
    with raw.Conn(target) as connection:
        identity = until("the target has producer IDs", lambda: raw.init_producer_id(connection),
                         lambda result: result[0] == 0)[1:]
    with raw.Conn(source) as connection:
        assert raw.produce(connection, topic, raw.batch([(None, b"old")], producer=(*identity, 0)))["error"] == 0
    mirror(source)
    await_copy(source, target, topic, 1)
    batch = raw.batch([(None, b"new")], producer=(*identity, 0))
    with raw.Conn(target) as connection:
        assert raw.produce(connection, topic, batch)["error"] == POLICY_VIOLATION
    run(target, "mirror", "promote", topic, "-y")
    target.kill()
    target.start()
    until("the topic is back", lambda: ranges(target, topic))
    with raw.Conn(target) as connection:
        assert [raw.produce(connection, topic, batch)["base"] for _ in range(2)] == [1, 1]
    assert [row[4] for row in read(target, topic, partitions=1)] == [b"old", b"new"]


def test_a_lost_range_and_a_recreated_topic_stop_the_copy(source, target, topic, mirror):
    create_topic(source, topic)
    send(producer(source), topic, values("a", "b"))
    mirror(source)
    await_copy(source, target, topic, 1)
    assert run(target, "mirror", "pause", topic, "-t", topic)["data"] == [{"topic": topic, "state": "paused"}]
    assert "paused" in run(target, "mirror", "promote", topic, "-y", code=1)["stderr"]
    send(producer(source), topic, values(*"cdef"))
    run(source, "topic", "trim", topic, "--to", 5, "-y")
    run(target, "mirror", "resume", topic)
    problem = await_problem(target, topic, "failed")
    assert (problem["topic"], problem["partitions"]) == (topic, [0]) and "5" in problem["reason"]
    assert "failed" in run(target, "mirror", "promote", topic, "-y", code=1)["stderr"]
    assert [row[4] for row in read(target, topic, partitions=1)] == [b"a", b"b"]
    run(target, "mirror", "resume", topic, "--skip", f"{topic}:0:5", "-y")
    await_copy(source, target, topic, 1)

    run(source, "topic", "delete", topic, "-y")
    create_topic(source, topic)
    send(producer(source), topic, values(*"uvwxyz"))
    until("the topic fails", lambda: states(target, topic) == {topic: "failed"})
    assert [status(target, topic)[part][0]["lag"] for part in ("mirror", "topics", "partitions")] == [None] * 3
    assert [row[4] for row in read(target, topic, partitions=1)] == [b"f"]
    for flags in [(), ("--sample", 2)]:
        assert f"{topic}-0: offset 5: the values differ" in run(target, "mirror", "verify", topic, *flags, code=3)["stderr"]
    run(target, "topic", "delete", topic, "-y")
    await_copy(source, target, topic, 1)


def test_the_rate_limit_changes_while_a_watch_shows_the_time_left(source, target, topic, mirror):
    create_topic(source, topic)
    send(producer(source, **{"batch.size": 20_000}), topic, values(*[random.randbytes(10_000)] * 500))
    mirror(source, "--max-rate", "100K")
    command = [BIN / "kq", "mirror", "status", topic, "--watch", "--interval", "200ms", "-b", target.bootstrap]
    with subprocess.Popen(["timeout", "60", *command], stdout=subprocess.PIPE, text=True,
                          env={"HOME": "/nonexistent", "PATH": "/usr/bin:/bin"}) as watch:
        try:
            assert any(line.startswith("time left: 0:0") for line in watch.stdout)
            assert status(target, topic)["topics"][0]["percent"] < 100
            assert run(target, "mirror", "update", topic, "--max-rate", 0)["data"][0]["settings"][
                "max.bytes.per.second"] == "0"
            assert any(f"[{'=' * 20}] 100%" in line for line in watch.stdout)
        finally:
            watch.send_signal(signal.SIGINT)
            watch.communicate()
    assert watch.returncode == 130
    assert run(target, "mirror", "verify", topic)["data"][0]["records"] == 500
    assert 3 <= run(target, "mirror", "verify", topic, "--sample", 3)["data"][0]["records"] <= 6


def test_a_share_group_gets_its_start_offset_once(source, target, topic, mirror):
    def start_offset():
        return run(target, "group", "lag", topic, "--by", "partition")["data"][0]["current_offset"]

    create_topic(source, topic)
    send(producer(source), topic, values(*"abcd"))
    run(source, "group", "seek", topic, "--share", "--to", 2, "--topic", topic, "-y")
    mirror(source)
    await_copy(source, target, topic, 1)
    unreachable = f"127.0.0.1:{free_port()}"
    assert "not compared" in run(target, "mirror", "promote", topic, "-y", "--from", unreachable)["stderr"]
    assert start_offset() == 2
    run(target, "group", "seek", topic, "--to", 3, "--topic", topic, "-y")
    run(target, "mirror", "promote", topic, "-y")
    assert start_offset() == 3


def test_mistakes_get_clear_errors(source, kafka, target, topic, mirror):
    for flags, code, words in [(("--exclude-topics", "("), 1, "topics.exclude"),
                               (("-c", "sync.ms=1"), 1, "sync.interval.ms"),
                               (("--max-rate", "fast"), 2, "bytes per second"),
                               (("--from-config", "/nonexistent"), 2, "--from-config /nonexistent")]:
        assert words in mirror(source, *flags, code=code)["stderr"]
    assert "this cluster's ID" in mirror(target, code=2)["stderr"]
    assert "does not support mirrors" in run(kafka, "mirror", "list", code=1)["stderr"]
    for verb in ("status", "verify", "pause", "promote", "failover", "delete"):
        assert run(target, "mirror", verb, topic, code=1)["error"]["code"] == "RESOURCE_NOT_FOUND"

    nowhere = types.SimpleNamespace(bootstrap=f"127.0.0.1:{free_port()}")
    assert mirror(nowhere, "--dry-run", code=1)["error"]["code"] == "UNREACHABLE"
    assert mirror(nowhere, code=1)["error"]["code"] == "SOURCE_NOT_REACHED"
    assert mirror(source, code=1)["error"]["code"] == "DUPLICATE_RESOURCE"
    run(target, "mirror", "update", topic, "--from", source.bootstrap)
    until("the source is reached", lambda: status(target, topic)["mirror"][0]["source_cluster_id"])
    assert "no topic" in run(target, "mirror", "pause", topic, "-t", "other", code=1)["stderr"]
    run(target, "mirror", "update", topic, "--from", kafka.bootstrap)
    until("another cluster is refused", lambda: kafka.cluster_id in str(status(target, topic)["problems"]))
    run(target, "mirror", "delete", topic, "-y")
    assert topic not in [row["mirror"] for row in run(target, "mirror", "list")["data"]]


LOGINS = {
    "scram": Login("SASL", "SCRAM-SHA-512", ca="ca"),
    "oauth": Login("SASL", "OAUTHBEARER", ca="ca"),
    "certificate": Login("TLS", ca="ca", certificate="client"),
}


@pytest.fixture(scope="module", params=["kqd", "kafka"] if SOAK else ["kqd"])
def guarded(request, tmp_path_factory):
    """A source with TLS, SASL and an authorizer. Its `bootstrap` is a plaintext listener with every right."""
    settings = SMALL | {
        "ssl.keystore.type": "PEM", "ssl.keystore.location": stores.path("node.pem"), "ssl.truststore.type": "PEM",
        "ssl.truststore.location": stores.path("ca.crt"), "listener.name.tls.ssl.client.auth": "required",
        "listener.name.tls.ssl.principal.mapping.rules": "RULE:^.*$/alice/",
        "listener.name.internal.plain.sasl.jaas.config": plain_jaas("admin"),
        "super.users": "User:admin;User:ANONYMOUS", "sasl.oauthbearer.expected.issuer": identity_provider.ISSUER,
        "sasl.oauthbearer.expected.audience": identity_provider.AUDIENCE,
        "sasl.oauthbearer.jwks.endpoint.url": identity_provider.url("jwks"),
    } | prefixed("SASL", {
        "sasl.enabled.mechanisms": "SCRAM-SHA-512,OAUTHBEARER",
        "scram-sha-512.sasl.jaas.config": f"{secured.SCRAM_MODULE} required;",
        "oauthbearer.sasl.jaas.config": f"{secured.OAUTH_MODULE} required;",
        "oauthbearer.sasl.server.callback.handler.class": f"{secured.OAUTH_PACKAGE}.OAuthBearerValidatorCallbackHandler",
    })
    protocols = {"OPEN": "PLAINTEXT", "SASL": "SASL_SSL", "TLS": "SSL"}
    with contextlib.closing(SecuredBroker(request.param, tmp_path_factory.mktemp("guarded"), protocols, settings)) as b:
        with b.start().connect() as admin:
            admin.create_user("alice", "SCRAM-SHA-512")
        yield types.SimpleNamespace(bootstrap=b.address(Login("OPEN")), address=b.address)


@pytest.mark.parametrize("name", LOGINS if SOAK else ["scram"])
def test_a_secured_source_needs_only_a_consumers_rights(guarded, name, target, topic, mirror, tmp_path):
    login = LOGINS[name]

    def allow(*flags):
        run(guarded, "acl", "add", "alice", *flags)

    create_topic(guarded, topic)
    send(producer(guarded), topic, values("a", "b"))
    commit(guarded, topic, topic, 1)
    listener, config = types.SimpleNamespace(bootstrap=guarded.address(login)), tmp_path / "client.properties"
    config.write_text(client_properties(login))
    assert "--from-config" in mirror(listener, code=6)["stderr"]
    allow("-t", topic, "--operation", "describe")
    problems = str(mirror(listener, "--from-config", config, "--dry-run")["data"]["problems"])
    assert "grant Read" in problems and "grant DescribeConfigs" in problems
    allow("-t", topic, "--operation", "read,describe-configs")
    allow("-g", topic, "--operation", "describe")
    plan = mirror(listener, "--from-config", config, "--dry-run")["data"]
    assert plan["problems"] == [] and plan["totals"][0]["group_ids"] == [topic]
    assert plan["topics"][0]["estimated"] and plan["topics"][0]["disk_bytes"] > 61
    mirror(listener, "--from-config", config)
    await_copy(guarded, target, topic, 1)
    until("the offset is copied", lambda: committed(target, topic, topic)[0] == 1)
    assert run(target, "mirror", "verify", topic, "--from-config", config)["data"][0]["records"] == 2

    metadata = b"".join(kq_dump(segment) for segment in target.data.glob("__cluster_metadata-0/*.log"))
    logs = [target.output, *target.dir.glob("data-logs/*.log")]
    shown = json.dumps(status(target, topic)) + metadata.decode() + "".join(log.read_text() for log in logs)
    assert len(logs) > 1 and topic in metadata.decode()
    for secret in (password("alice"), identity_provider.token("alice"), stores.text("client.key").splitlines()[2]):
        assert secret not in shown


def kq_dump(segment):
    return subprocess.check_output([BIN / "kq", "dump-log", "--files", segment, "--cluster-metadata-decoder"])


def test_acls_follow_and_a_copied_deny_is_pointed_out(guarded, target, topic, mirror):
    def principals():
        return {row["principal"] for row in run(target, "acl", "list", "-t", topic)["data"]}

    create_topic(guarded, topic)
    run(target, "acl", "add", "local", "-t", topic, "--operation", "read")
    run(guarded, "acl", "add", "reader", "-t", topic, "--operation", "read")
    run(guarded, "acl", "add", "writer", "-t", topic, "--operation", "write", "--deny")
    mirror(guarded, "--acls")
    until("the ACLs are copied", principals, lambda found: found == {"User:local", "User:reader", "User:writer"})
    run(guarded, "acl", "remove", "reader", "-t", topic, "--operation", "read", "-y")
    until("the ACL is removed", principals, lambda found: found == {"User:local", "User:writer"})
    assert "User:writer" in run(target, "mirror", "promote", topic, "-y")["stderr"]


def test_a_cutover_lists_what_will_differ(guarded, target, topic, mirror):
    create_topic(guarded, topic, **{"flush.messages": 5})
    create_topic(guarded, f"other-{topic}")
    run(guarded, "acl", "add", "reader", "-t", topic, "--operation", "read")
    outputs = [str(mirror(guarded, "--dry-run")["data"]["differences"])]
    mirror(guarded)
    until("the topic is copied", lambda: [row["lag"] for row in status(target, topic)["topics"]] == [0])
    outputs += [run(target, "mirror", verb, topic, "--dry-run")["stderr"] for verb in ("promote", "failover")]
    for words in ("users to create: alice", "ACLs that only the source has", "flush.messages", f"other-{topic}"):
        assert all(words in output for output in outputs), (words, outputs)

    run(target, "mirror", "pause", topic)
    result = run(target, "mirror", "failover", topic, "-y", "--from", f"127.0.0.1:{free_port()}")
    assert "SCRAM users are not copied" in result["stderr"] and "paused topics" in result["stderr"]
    assert result["data"][0]["lag"] is None


if SOAK:
    @pytest.fixture(scope="module", params=["2.1.1", "2.8.2", "3.9.1"])
    def older(request, tmp_path_factory):
        directory = tmp_path_factory.mktemp("older")
        with (plain_zookeeper(directory / "zookeeper") as address,
              contextlib.closing(OlderKafka(request.param, directory / "kafka", address)) as broker):
            yield broker.start()

    def test_an_older_kafka_is_copied(older, target, topic, mirror):
        recreated, ancient = f"{topic}-recreated", f"{topic}-ancient"
        create_topic(older, topic, 3)
        create_topic(older, recreated)
        create_topic(older, ancient, **{"message.format.version": "0.10.2"})
        fill(older, topic)
        send(producer(older), recreated, values("a", "b"))
        send(producer(older), ancient, values("format 1"))
        commit(older, topic, topic, 2, metadata="note")
        assert mirror(older, "--dry-run")["data"]["problems"] == []
        mirror(older)
        await_copy(older, target, topic)
        await_copy(older, target, recreated, 1)
        await_copy(older, target, ancient, 1)

        # Before 2.8, only the records show that the topic is another one.
        run(target, "mirror", "pause", topic)
        run(older, "topic", "delete", recreated, "-y")
        until("the topic is created again", lambda: "error" not in run(older, "topic", "create", recreated, "-p", 1,
                                                                      "-r", 1, "--wait", code=None))
        send(producer(older), recreated, values("x", "y", "z"))
        run(target, "mirror", "resume", topic)
        await_problem(target, topic, "failed", "-t", recreated)
        assert [row[4] for row in read(target, recreated, partitions=1)] == [b"a", b"b"]

        run(target, "mirror", "verify", topic, "-t", topic)
        run(target, "mirror", "promote", topic, "-t", topic, "-y")
        assert committed(target, topic, topic) == (2, None, "note")
        assert send(producer(target), topic, values("new")) == [status(target, topic)["partitions"][0]["source_end"]]

    def test_the_benchmark_rows_run(tmp_path):
        rows = ["--row", "mirror-backlog", "--row", "mirror-lag", "--row", "mirror-idle"]
        short = ["--rounds", "1", "--seconds", "0.3", "--warm-seconds", "0", "--warm-bytes", "0"]
        output = subprocess.run([BIN / "kq", "bench", "compare", *rows, *short, "--data-dir", tmp_path, "-o", "json"],
                                stdout=subprocess.PIPE, timeout=900, check=True).stdout
        backlog, lag, idle = ({measure["measure"]: measure for measure in row["measures"]}
                              for row in json.loads(output)["data"]["rows"])
        for measure in (backlog["mb_per_sec"], backlog["cpu_s_per_gb"], lag["p50_ms"]):
            assert measure["kqd"] > 0 and measure["kafka"] > 0, measure
        assert idle["memory_peak_mib"]["kqd"] > 0 and "cpu_idle_percent" in idle


def test_an_idle_mirror_waits_at_the_reserve(source, own_broker, topic):
    target = own_broker(SMALL | {"log.dir.stall.timeout.ms": 6000})
    create_topic(source, topic)
    send(producer(source), topic, values("before"))
    run(target, "mirror", "create", topic, "--from", source.bootstrap, "--topics", topic, *FAST_SYNC)
    await_copy(source, target, topic, 1)
    run(target, "config", "set", "cluster", f"log.dir.reserve.bytes={1 << 60}")
    until("the mirror names the reserve", lambda: status(target, topic)["problems"],
          lambda problems: "full, apart from its reserve" in str(problems))

    def await_silence(seconds):
        until("the mirror does not fetch", lambda: status(target, topic)["partitions"][0],
              lambda row: row["contact_s"] >= seconds)

    await_silence(1)
    send(producer(source), topic, values("later"))
    await_silence(2)
    assert [row[4] for row in read(target, topic, partitions=1)] == [b"before"]
    run(target, "config", "set", "cluster", "log.dir.reserve.bytes=0")
    await_copy(source, target, topic, 1)
    until("the mirror is healthy", lambda: status(target, topic)["problems"] == [])
