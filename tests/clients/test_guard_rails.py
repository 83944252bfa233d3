"""The `topic.policy` settings and `deletion.protection.enable`, as Kafka's clients, `kq diff` and copies meet them."""
import contextlib

import backups
import pytest
import raw
from backups import bucket, start  # noqa: F401
from cluster import Cluster
from confluent_kafka import KafkaException, TopicPartition
from confluent_kafka.admin import (
    AdminClient,
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    NewPartitions,
    NewTopic,
)
from conftest import KIND
from mirroring import (
    FAST_SYNC,
    TIMEOUT_S,
    await_copy,
    commit,
    producer,
    read,
    run,
    send,
    until,
    values,
)
from test_resources import Client

pytestmark = pytest.mark.skipif(KIND != "kqd", reason="Kafka needs a policy class")

POLICY_VIOLATION = 44
FACTOR, MIN_ISR = "topic.policy.min.replication.factor", "topic.policy.min.insync.replicas"
PARTITIONS, PROTECTION = "topic.policy.max.partitions", "deletion.protection.enable"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    """Has the topic `old`, which is below the limits."""
    settings = {"min.insync.replicas": "2", "transaction.state.log.num.partitions": "9"}
    with contextlib.closing(Cluster("kqd", tmp_path_factory.mktemp("guard-rails"), settings)) as cluster:
        run(cluster.start(), "topic", "create", "old", "-p", 1, "-r", 1, "-c", "min.insync.replicas=1", "--wait")
        run(cluster, "config", "set", "cluster", f"{FACTOR}=3", f"{MIN_ISR}=2", f"{PARTITIONS}=2")
        yield cluster


@pytest.fixture
def admin(cluster):
    return AdminClient({"bootstrap.servers": cluster.bootstrap, "log_level": 0})


def refusal(futures):
    """The message of the one result, which must be a policy violation."""
    (future,) = futures.values()
    with pytest.raises(KafkaException) as caught:
        future.result(TIMEOUT_S)
    assert caught.value.args[0].code() == POLICY_VIOLATION, caught.value
    return caught.value.args[0].str()


def overrides(broker):
    with raw.Conn(broker) as conn:
        described = raw.describe_configs(conn, 2, "orders")[1]
    return {name: config["value"] for name, config in described.items() if config["source"] == 1}


def change(topic, configs):
    """A value of None deletes the config."""
    entries = [ConfigEntry(name, value, incremental_operation=AlterConfigOpType.SET if value else AlterConfigOpType.DELETE)
               for name, value in configs.items()]
    return [ConfigResource("topic", topic, incremental_configs=entries)]


@pytest.mark.parametrize("validate_only", [True, False])
def test_limits_name_their_setting(cluster, admin, topic, validate_only):
    for setting, new in [(FACTOR, NewTopic(topic, 1, 2)), (FACTOR, NewTopic(topic)),
                         (FACTOR, NewTopic(topic, 1, replica_assignment=[[1, 2]])), (PARTITIONS, NewTopic(topic, 3, 3)),
                         (MIN_ISR, NewTopic(topic, 1, 3, config={"min.insync.replicas": "1"}))]:
        assert setting in refusal(admin.create_topics([new], validate_only=validate_only))
    run(cluster, "topic", "create", topic, "-p", 2, "-r", 3, "--wait")
    assert PARTITIONS in refusal(admin.create_partitions([NewPartitions(topic, 3)], validate_only=validate_only))
    lowered = change(topic, {"min.insync.replicas": "1"})
    assert MIN_ISR in refusal(admin.incremental_alter_configs(lowered, validate_only=validate_only))


def test_other_ways_to_a_weak_topic_are_refused_and_old_topics_work(cluster, topic):
    with raw.Conn(cluster.seats[1]) as conn:
        until("the automatic creation is refused",
              lambda: raw.metadata(conn, [topic], auto_create=True)[1][0]["error"] == POLICY_VIOLATION)
    run(cluster, "topic", "create", topic, "-p", 1, "-r", 3, "--wait")
    assert FACTOR in str(run(cluster, "topic", "move", topic, "-p", "0:1,2", "-y", code=1))
    assert MIN_ISR in str(run(cluster, "config", "set", "cluster", "min.insync.replicas=1", code=1))

    run(cluster, "config", "set", "topic", "old", "retention.ms=86400000")
    send(producer(cluster), "old", values("a"))
    # The offsets topic has more partitions than the limit allows.
    commit(cluster, "billing", "old", 1)


@pytest.mark.filterwarnings("ignore:alter_configs")
def test_a_protected_topic_keeps_its_records(cluster, admin, topic):
    run(cluster, "topic", "create", topic, "-p", 1, "-r", 3, "-c", f"{PROTECTION}=true", "-c", "retention.ms=30d", "--wait")
    send(producer(cluster), topic, values("kept"))
    # librdkafka uses a version of DeleteTopics without a message.
    refusal(admin.delete_topics([topic]))
    refusal(admin.delete_records([TopicPartition(topic, 0, 1)]))
    for configs in ({"retention.ms": "1000"}, {"retention.ms": None}, {"retention.bytes": "1"},
                    {"cleanup.policy": "compact"}, {"retention.ms": "1000", PROTECTION: "false"}):
        for validate_only in (True, False):
            assert PROTECTION in refusal(admin.incremental_alter_configs(change(topic, configs), validate_only=validate_only))
    for command in (("topic", "delete", topic), ("topic", "trim", topic, "--to", 1)):
        for flag in ("--dry-run", "-y"):
            assert PROTECTION in str(run(cluster, *command, flag, code=1))
    assert PROTECTION in str(run(cluster, "config", "set", "cluster", "log.retention.bytes=1", code=1))
    assert PROTECTION in refusal(admin.alter_configs([ConfigResource("topic", topic, set_config={"retention.ms": "-1"})]))
    assert [row[4] for row in read(cluster, topic, partitions=1)] == [b"kept"]

    run(cluster, "config", "set", "topic", topic, "retention.ms=-1")
    run(cluster, "config", "set", "topic", topic, f"{PROTECTION}=false")
    run(cluster, "topic", "delete", topic, "-y")


def test_the_retention_that_each_broker_inherits_is_protected(cluster, topic):
    run(cluster, "topic", "create", topic, "-p", 1, "-r", 3, "-c", f"{PROTECTION}=true", "--wait")
    run(cluster, "config", "set", "broker", 2, "log.retention.ms=30d")
    assert "from 2592000000 to" in str(run(cluster, "config", "set", "topic", topic, "retention.ms=8d", code=1))
    run(cluster, "config", "set", "topic", topic, f"{PROTECTION}=false")
    run(cluster, "config", "unset", "broker", 2, "log.retention.ms")


def test_a_lower_default_in_one_brokers_file_does_not_reach_a_protected_topic(tmp_path):
    with contextlib.closing(Cluster("kqd", tmp_path)) as cluster:
        run(cluster.start(), "topic", "create", "t", "-p", 1, "-r", 3, "-c", f"{PROTECTION}=true", "--wait")
        cluster.seats[3].stop()
        cluster.seats[3].settings["log.retention.hours"] = "1"
        cluster.seats[3].start()
        refusal = run(cluster, "config", "unset", "topic", "t", "retention.ms", code=1)
        assert "changing retention.ms from 604800000 to 3600000" in str(refusal)
        refusal = run(cluster, "topic", "create", "u", "-c", f"{PROTECTION}=true", code=1)
        assert "retention.ms=3600000 on others" in str(refusal)
        run(cluster, "topic", "create", "u", "--wait")
        assert "on others" in str(run(cluster, "config", "set", "topic", "u", f"{PROTECTION}=true", code=1))
        run(cluster, "config", "set", "topic", "u", f"{PROTECTION}=true", "retention.ms=7d")


def test_diff_shows_each_violation_and_apply_changes_nothing(cluster, tmp_path):
    kq = Client(tmp_path, "-b", cluster.bootstrap)
    vault = f'[topics.vault]\npartitions = 1\nreplication_factor = 3\nconfig."{PROTECTION}" = true\n'
    kq.apply(vault)
    good = "[topics.good]\npartitions = 1\nreplication_factor = 3\n"
    for setting, text in [(FACTOR, "[topics.weak]\npartitions = 1\nreplication_factor = 1\n"),
                          (PARTITIONS, vault.replace("partitions = 1", "partitions = 3")),
                          (MIN_ISR, vault + 'config."min.insync.replicas" = 1\n'),
                          (PROTECTION, vault + 'config."retention.ms" = "1h"\n')]:
        assert setting in kq("diff", text=good + text, code=3).stderr
        assert setting in kq.refuse(good + text, "--allow-data-loss")
    assert "no changes" in kq("apply", "-y", text="[topics.vault]\nconfig = {}\n").stderr
    assert f"{PROTECTION}: true -> false" in kq("apply", "-y", text=vault.replace("= true", "= false")).stdout


def test_restores_and_mirrors_ignore_the_limits(start, bucket):  # noqa: F811
    source = start(backups.store(bucket))
    backups.create(source, "orders", {PROTECTION: "true"}, "-p 3")
    send(producer(source), "orders", values("a", "b"))
    backups.await_backup(source, orders=2)
    restored, mirrored = start(backups.store(bucket)), start({})
    for copy in (restored, mirrored):
        run(copy, "config", "set", "cluster", f"{FACTOR}=3", f"{PARTITIONS}=1")
    run(restored, "restore", "orders", "--copy", "-y")
    run(mirrored, "mirror", "create", "old", "--from", source.bootstrap, *FAST_SYNC)
    for copy in (restored, mirrored):
        await_copy(source, copy, "orders")
        assert PROTECTION in str(run(copy, "config", "get", "topic", "orders"))

    # A copy with its own protection follows a longer retention, but not a shorter one.
    run(source, "config", "set", "topic", "orders", f"{PROTECTION}=false")
    until("the copy is unprotected", lambda: overrides(mirrored)[PROTECTION] == "false")
    run(mirrored, "config", "set", "topic", "orders", f"{PROTECTION}=true")
    for retention, expected, marker in (("1000000", "604800000", "1111"), ("-1", "-1", "2222")):
        run(source, "config", "set", "topic", "orders", f"retention.ms={retention}", f"max.message.bytes={marker}")
        synced = until("the sync", lambda: overrides(mirrored), lambda it, marker=marker: it.get("max.message.bytes") == marker)
        assert synced.get("retention.ms") == expected
