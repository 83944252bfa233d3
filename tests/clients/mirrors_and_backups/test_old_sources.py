"""Migrations from Apache Kafka 0.11 to 2.0, with their record formats, their logins and the clients that kqd refuses."""
import contextlib
import subprocess

import pytest
import raw
from clients import kq
from conftest import KIND, SOAK
from kafka import KafkaProducer
from kdc import Kdc
from mirroring import (
    FAST_SYNC,
    SMALL,
    TIMEOUT_S,
    OlderKafka,
    await_copy,
    await_problem,
    committed,
    consumer,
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
from test_migration import follow, steps
from test_mirror import AUTHORIZER

from broker import JVM_FLAGS, Broker, free_port

pytestmark = pytest.mark.skipif(KIND != "kqd", reason="Kafka has no mirrors")

RELEASES = ["0.11.0.3", "1.1.1", "2.0.1"] if SOAK else ["0.11.0.3"]
MECHANISMS = ["PLAIN", "GSSAPI", "SCRAM-SHA-256"] if SOAK else ["PLAIN", "GSSAPI"]
# The message.format.version of each record format.
FORMATS = ["0.9.0", "0.10.2", "0.11.0"]
CODECS = ["none", "gzip", "snappy", "lz4"]
FETCH, OFFSET_COMMIT, OFFSET_FETCH, CREATE_TOPICS, ALTER_CONFIGS = 1, 8, 9, 19, 33
TOPIC_RESOURCE = 2
MAGIC_POSITION = 16
CHECKSUM = slice(17, 21)


@pytest.fixture(scope="module")
def kdc(tmp_path_factory):
    with Kdc(tmp_path_factory.mktemp("kdc")).running() as running:
        yield running


@pytest.fixture(scope="module", params=RELEASES)
def old(request, kdc, tmp_path_factory):
    directory = tmp_path_factory.mktemp("old")
    with (plain_zookeeper(directory / "zookeeper") as address,
          contextlib.closing(OlderKafka(request.param, directory / "kafka", address)) as broker):
        jaas = directory / "jaas.conf"
        jaas.write_text(f"""KafkaServer {{
            {kdc.jaas("kafka/localhost")}
            org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="secret";
            org.apache.kafka.common.security.scram.ScramLoginModule required;
        }};""")
        broker.java_options = [
            f"-Djava.security.auth.login.config={jaas}", f"-Djava.security.krb5.conf={kdc.config}",
            "-Dzookeeper.sasl.client=false", "--add-exports=java.security.jgss/sun.security.krb5=ALL-UNNAMED"]
        broker.sasl_bootstrap = f"localhost:{free_port()}"
        listeners = f"PLAINTEXT://{broker.bootstrap},SASL_PLAINTEXT://{broker.sasl_bootstrap}"
        broker.settings |= {
            "listeners": listeners, "advertised.listeners": listeners,
            "sasl.enabled.mechanisms": ",".join(MECHANISMS), "sasl.kerberos.service.name": "kafka",
            "authorizer.class.name": "kafka.security.auth.SimpleAclAuthorizer", "super.users": "User:ANONYMOUS",
            "auto.create.topics.enable": "false", "delete.topic.enable": "true", "log.cleaner.backoff.ms": 100,
            "log.retention.hours": 1000, "log.segment.bytes": 50_000_000}
        yield broker.start()


@pytest.fixture
def new(kdc, tmp_path):
    with contextlib.closing(Broker("kqd", tmp_path / "new", SMALL | AUTHORIZER)) as broker:
        broker.environment["KRB5_CONFIG"] = str(kdc.config)
        yield broker.start()


def call(broker, key, version, request):
    with raw.Conn(broker) as connection:
        return connection.call(key, version, request.b)


def with_configs(request, record_format, configs):
    entries = {"message.format.version": FORMATS[record_format]} | (configs or {})
    return request.array(list(entries.items()), lambda entry: request.str(entry[0]).str(entry[1]))


def create(broker, topic, record_format, configs=None, partitions=1):
    """Waits for the deletion of an earlier topic with that name."""
    request = raw.W().i32(1).str(topic).i32(partitions).i16(1).i32(0)
    with_configs(request, record_format, configs).i32(TIMEOUT_S * 1000)
    until(f"{topic} is created", lambda: call(broker, CREATE_TOPICS, 0, request).b[-2:] == b"\0\0")
    until(f"{topic} has leaders", lambda: ranges(broker, topic))


def configure(broker, topic, record_format, configs=None):
    request = raw.W().i32(1).i8(TOPIC_RESOURCE).str(topic)
    call(broker, ALTER_CONFIGS, 0, with_configs(request, record_format, configs).i8(0))


def write(broker, topic, records, codec="none"):
    """Writes pairs of a key and a value as one batch, and returns the format in which the broker has stored it."""
    with contextlib.closing(KafkaProducer(
            bootstrap_servers=broker.bootstrap, api_version=(0, 11), enable_idempotence=False, linger_ms=10_000,
            batch_size=900_000, compression_type=None if codec == "none" else codec)) as writer:
        results = [writer.send(topic, value, key) for key, value in records]
        writer.flush(TIMEOUT_S)
        offset = results[-1].get().offset
    return stored_at(broker, topic, offset)[MAGIC_POSITION]


def stored_at(broker, topic, offset):
    with raw.Conn(broker) as connection:
        return raw.fetch(connection, [(topic, 0, offset, 1)], version=5)["partitions"][0]["records"]


def write_each_codec(broker, topic, record_format):
    until("the format applies", lambda: write(broker, topic, [(None, b"first")]) == record_format)
    for codec in CODECS:
        write(broker, topic, [(b"k", codec.encode() * 200), (b"deleted", None), (None, bytes(range(256))), (b"", b"")], codec)


def consume(member, count):
    """Commits after `count` records, and returns their offsets."""
    messages = member.consume(count, TIMEOUT_S)
    assert [message.error() for message in messages] == [None] * count
    member.commit(messages[-1], asynchronous=False)
    return [message.offset() for message in messages]


def start_mirror(old, new, topic):
    run(new, "mirror", "create", "old", "--from", old.bootstrap, "--topics", topic, *FAST_SYNC)
    await_copy(old, new, topic, 1)


def test_the_migration_runbook_moves_a_running_group(old, new, tmp_path):
    partitions = {"app-0": 1, "app-1": 1, "app-2": 3, "app-mixed": 1, "app-stamped": 1}
    create(old, "app-0", 0, {"segment.ms": "99999999"})
    write_each_codec(old, "app-0", 0)
    create(old, "app-1", 1)
    write_each_codec(old, "app-1", 1)
    create(old, "app-2", 2, partitions=3)
    fill(old, "app-2", CODECS)
    create(old, "app-stamped", 1, {"message.timestamp.type": "LogAppendTime"})
    write_each_codec(old, "app-stamped", 1)
    create(old, "app-mixed", 0)
    for record_format in range(len(FORMATS)):
        configure(old, "app-mixed", record_format)
        write_each_codec(old, "app-mixed", record_format)
    preview, start, verify, promote, delete = steps("Migrate from Apache Kafka", {
        "OLD:9092": f"{old.bootstrap} --topics 'app-.*' {' '.join(FAST_SYNC)}", "NEW:9092": new.bootstrap})

    with consumer(old, "billing", **{"auto.offset.reset": "earliest"}) as member:
        member.subscribe(["app-mixed"])
        consumed = consume(member, 3)
        plan = follow(tmp_path, preview)
        assert "PROBLEM" not in plan and "in ZooKeeper are not copied" in plan, plan
        assert "in ZooKeeper are not copied" in follow(tmp_path, start)
        for topic, count in partitions.items():
            await_copy(old, new, topic, count)
        assert follow(tmp_path, verify).count(" equal") == sum(partitions.values())
        until("the offset is copied", lambda: committed(new, "billing", "app-mixed")[0] == 3)

        # The group stops inside a compressed message.
        consumed += consume(member, 4)
        write(old, "app-mixed", [(None, b"last")])

    follow(tmp_path, promote)
    (last,) = send(producer(new), "app-mixed", values("new"))
    with consumer(new, "billing", **{"auto.offset.reset": "error"}) as member:
        member.subscribe(["app-mixed"])
        consumed += consume(member, last + 1 - len(consumed))
    assert consumed == list(range(len(read(old, "app-mixed", partitions=1)) + 1))
    follow(tmp_path, delete)

    with raw.Conn(new) as connection:
        _, configs = raw.describe_configs(connection, TOPIC_RESOURCE, "app-0")
    assert configs["segment.ms"]["value"] == "99999999"
    assert configs["retention.ms"]["value"] == "3600000000"
    assert configs["segment.bytes"]["value"] != "50000000"


def test_the_runbook_finds_the_clients_that_kqd_refuses(old):
    create(old, "polled", 0)

    def of_partition(request):
        return request.i32(1).str("polled").i32(1).i32(0)
    for version in range(3):
        call(old, FETCH, version, of_partition(raw.W().i32(-1).i32(0).i32(0)).i64(0).i32(100))
    call(old, FETCH, 3, of_partition(raw.W().i32(-1).i32(0).i32(0).i32(100)).i64(0).i32(100))
    call(old, OFFSET_FETCH, 1, of_partition(raw.W().str("served")))
    call(old, OFFSET_COMMIT, 0, of_partition(raw.W().str("refused")).i64(0).str(""))
    call(old, OFFSET_FETCH, 0, of_partition(raw.W().str("refused")))

    (search,) = steps("Find clients that are too old", {})
    until("the log has the requests", lambda: follow(old.dir, search).split(), lambda found: found == ["6", "127.0.0.1", "raw"])


def fill_almost_to_retention_bytes(old, topic):
    create(old, topic, 1, {"retention.bytes": "4000000", "segment.bytes": "1048576"})
    for _ in range(10):
        write(old, topic, [(None, bytes(30))] * 6000)


def with_prompt_retention(directory):
    checks = {"log.retention.check.interval.ms": 50, "log.initial.task.delay.ms": 0}
    return contextlib.closing(Broker("kqd", directory, SMALL | checks))


def set_the_advised_limit(new):
    def warnings():
        return [problem["reason"] for problem in status(new, "old")["problems"] if "retention.bytes" in problem["reason"]]

    [warning] = until("the status names the limit", warnings)
    run(new, *warning.split("`")[1].split()[1:])


def test_a_copy_that_outgrows_retention_bytes_keeps_its_records_and_names_its_need(old, tmp_path):
    fill_almost_to_retention_bytes(old, "clicks")
    with with_prompt_retention(tmp_path / "new") as new:
        start_mirror(old, new.start(), "clicks")
        assert "retention.bytes" in run(new, "mirror", "promote", "old", "-y", code=1)["stderr"]
        assert ranges(new, "clicks") == ranges(old, "clicks")

        set_the_advised_limit(new)
        run(new, "mirror", "promote", "old", "-y")
        assert ranges(new, "clicks") == ranges(old, "clicks")


def test_a_failover_raises_the_limit_of_a_copy_that_has_outgrown_it_also_after_a_restart(old, tmp_path):
    fill_almost_to_retention_bytes(old, "visits")
    with with_prompt_retention(tmp_path / "new") as new:
        start_mirror(old, new.start(), "visits")
        new.stop()
        new.start()
        until("the status names the limit", lambda: "retention.bytes" in str(status(new, "old")["problems"]))
        assert "has outgrown its retention.bytes" in run(new, "mirror", "failover", "old", "-y")["stderr"]
        assert ranges(new, "visits") == ranges(old, "visits")


def test_a_limit_that_is_advised_during_the_first_copy_holds_all_of_it(old, tmp_path):
    fill_almost_to_retention_bytes(old, "views")
    with with_prompt_retention(tmp_path / "new") as new:
        run(new.start(), "mirror", "create", "old", "--from", old.bootstrap, "--topics", "views", "--max-rate", "20K", *FAST_SYNC)
        set_the_advised_limit(new)
        assert ranges(new, "views") != ranges(old, "views")

        run(new, "mirror", "update", "old", "--max-rate", "100M")
        await_copy(old, new, "views", 1)
        run(new, "mirror", "promote", "old", "-y")
        assert ranges(new, "views") == ranges(old, "views")


def test_fetches_that_end_inside_messages_give_the_same_batches(old, new):
    create(old, "long", 0)
    for codec in CODECS:
        write(old, "long", [(None, b"%d" % number * 10) for number in range(500)], codec)
    # The rate limits the size of a fetch.
    run(new, "mirror", "create", "old", "--from", old.bootstrap, "--topics", "long", "--max-rate", "50K", *FAST_SYNC)
    await_copy(old, new, "long", 1)
    run(new, "mirror", "verify", "old")
    run(new, "mirror", "verify", "old", "--sample", 7)
    printed = kq(old, "consume", "long", "--from-beginning", "-n", "2000")
    assert printed.stdout.splitlines() == [row[4] for row in read(old, "long", partitions=1)], printed.stderr

    # If a new version of a compressor changes these, a mirror takes its last batch for a divergence after an upgrade.
    checksums = [stored_at(new, "long", offset)[CHECKSUM].hex() for offset in (499, 500, 1000, 1500)]
    assert checksums == ["76a80f53", "17295ba0", "c7d1db57", "d0156900"]


@pytest.mark.parametrize("record_format", [0, 1] if SOAK else [0])
def test_compaction_leaves_gaps_and_is_no_divergence(old, new, topic, record_format):
    compacted = {"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0", "segment.bytes": "1000"}
    create(old, topic, record_format, compacted)
    write(old, topic, [(key.encode(), b"v" * 100) for key in "abcd"], "gzip")
    start_mirror(old, new, topic)
    new.stop()

    write(old, topic, [(key.encode(), b"w" * 100) for key in "eafefg"], "gzip")
    # This begins a segment, so that the one before it can be cleaned.
    write(old, topic, [(b"z", b"x" * 900)])
    left = until("the source has compacted", lambda: read(old, topic, partitions=1), lambda rows: len(rows) == 8)
    assert [row[1] for row in left] == [1, 2, 3, 5, 7, 8, 9, 10]

    new.start()
    until("the copy continues", lambda: status(new, "old"), lambda found: found["partitions"][0]["copied"] == 11)
    assert read(new, topic, partitions=1)[-len(left):] == left
    run(new, "mirror", "verify", "old")


@pytest.mark.parametrize("codec", ["none", "gzip"] if SOAK else ["gzip"])
def test_a_recreated_topic_without_timestamps_is_a_divergence(old, new, topic, codec):
    create(old, topic, 0)
    write(old, topic, [(None, b"a" * 200)], codec)
    start_mirror(old, new, topic)
    new.stop()
    write(old, topic, [(None, b"b" * 200)], codec)
    await_copy(old, new.start(), topic, 1)
    new.stop()

    run(old, "topic", "delete", topic, "-y")
    create(old, topic, 0)
    for letter in (b"a", b"x", b"y"):
        write(old, topic, [(None, letter * 200)], codec)
    assert "another record at offset 1" in await_problem(new.start(), "old", "failed")["reason"]
    assert "the values differ" in str(run(new, "mirror", "verify", "old", code=3))


@pytest.mark.parametrize("mechanism", MECHANISMS)
def test_a_mirror_logs_in_and_copies_acls(old, new, kdc, topic, tmp_path, mechanism):
    create(old, topic, 1)
    write(old, topic, [(None, b"guarded")])
    run(old, "acl", "add", "alice", "--operation", "read,describe-configs", "--topic", topic)
    run(old, "acl", "add", "alice", "--operation", "describe", "--kafka-cluster")
    if mechanism.startswith("SCRAM"):
        subprocess.run(["java", *JVM_FLAGS, "-cp", f"{old.jars}/*", "kafka.admin.ConfigCommand", "--zookeeper",
                        old.settings["zookeeper.connect"], "--alter", "--entity-type", "users", "--entity-name", "alice",
                        "--add-config", f"{mechanism}=[password=secret]"], timeout=TIMEOUT_S, check=True)

    def create_mirror(login, code):
        (tmp_path / "client.properties").write_text(f"security.protocol=SASL_PLAINTEXT\nsasl.mechanism={mechanism}\n{login}\n")
        return follow(tmp_path, f"KRB5_CONFIG={kdc.config} kq mirror create -b {new.bootstrap} old --acls --topics {topic} "
                                f"--from {old.sasl_bootstrap} --from-config client.properties", code)
    if mechanism == "GSSAPI":
        create_mirror(f"sasl.kerberos.service.name=kafka\nsasl.jaas.config={kdc.jaas('alice')}", 0)
    else:
        assert "refused the login" in create_mirror("sasl.username=alice\nsasl.password=wrong", 6)
        create_mirror("sasl.username=alice\nsasl.password=secret", 0)

    await_copy(old, new, topic, 1)
    acls = run(old, "acl", "list")["data"]
    until("the ACLs are copied", lambda: run(new, "acl", "list")["data"], lambda copied: copied == acls != [])
