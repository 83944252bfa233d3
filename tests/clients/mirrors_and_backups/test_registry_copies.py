"""The schema registry on a topic that `kq mirror` or `kq restore` brings."""
import contextlib
import itertools
import json

import pytest
from confluent_kafka import Producer
from mirroring import FAST_SYNC, SMALL, until
from registry import TOPIC, RegistryBroker, avro_record

A, B, C = (avro_record(name, "x") for name in "ABC")
SKIPPED_IDS = 10_000


@pytest.fixture
def start(tmp_path):
    """start(settings) starts a cluster of one broker."""
    with contextlib.ExitStack() as stack:
        numbers = itertools.count()
        yield lambda settings=None: stack.enter_context(contextlib.closing(
            RegistryBroker(tmp_path / f"cluster-{next(numbers)}", settings=SMALL | (settings or {})))).start()


def refusal(server):
    """The message with which a new schema is refused."""
    answer = server.registry.call("POST", "/subjects/refused/versions", {"schema": avro_record("Refused")})
    assert answer.get("error_code") == 50001, answer
    return answer["message"]


@pytest.mark.parametrize(("cutover", "next_id"), [("promote", 3), ("failover", 3 + SKIPPED_IDS)])
def test_a_mirrored_registry_is_read_only_until_the_cutover(start, cutover, next_id):
    source, target = start(), start()
    target.kq("mirror", "create", "old", "--from", source.bootstrap, *FAST_SYNC)
    assert "mirror old may still copy it" in refusal(target)
    assert [source.registry.register("a", A), source.registry.register("b", B)] == [1, 2]
    until("the subjects are copied", lambda: target.registry.get("/subjects") == ["a", "b"])
    assert target.registry.get("/schemas/ids/2") == {"schema": B}
    assert target.registry.register("a", A) == 1, "a serializer finds the schema that it has"
    assert "read-only until `kq mirror promote`" in refusal(target)
    target.kq("mirror", cutover, "old", "-y")
    assert [target.registry.register("c", C), target.registry.register("d", avro_record("D"))] == [next_id, next_id + 1]


def test_ids_are_skipped_also_if_the_mirror_is_deleted_before_the_first_change(start):
    source, target = start(), start()
    assert source.registry.register("a", A) == 1
    target.kq("mirror", "create", "old", "--from", source.bootstrap, *FAST_SYNC)
    until("the subject is copied", lambda: target.registry.get("/subjects") == ["a"])
    target.kq("mirror", "failover", "old", "-y")
    target.kq("mirror", "delete", "old", "-y")
    assert [target.registry.register("b", B), target.registry.register("c", C)] == [2 + SKIPPED_IDS, 3 + SKIPPED_IDS]


def test_a_mirror_can_leave_the_topic_to_the_registry(start):
    source, target = start(), start()
    target.kq("mirror", "create", "old", "--from", source.bootstrap)
    target.kq(*refusal(target).split("`")[1].split()[1:])
    assert target.registry.register("a", A) == 1


@pytest.mark.parametrize("lost", ["cluster", "topic"])
def test_a_restored_registry_keeps_its_ids_and_skips_those_that_the_backup_may_lack(start, tmp_path, lost):
    bucket = tmp_path / "bucket"
    bucket.mkdir()
    store = {"remote.log.storage.url": f"file://{bucket}", "remote.log.backup.max.age.ms": 200,
             "remote.log.manager.task.interval.ms": 50}
    server = start(store)

    def await_backup(metadata):
        def listed():
            rows = json.loads(server.kq("restore", "--list", "-o", "json"))["data"]["topics"]
            return [(row["topic"], row["offsets"]) for row in rows]
        until("the records are in the bucket", listed, lambda rows: rows == [(TOPIC, 2)])
        until("the metadata is in the bucket",
              lambda: any(metadata.encode() in file.read_bytes() for file in bucket.glob("backups/*/metadata")))

    assert [server.registry.register("a", A), server.registry.register("b", B)] == [1, 2]
    await_backup(TOPIC)
    if lost == "cluster":
        server.kill()
        server = start(store)
        assert server.registry.get("/subjects") == [], "a read must not take the topic's name"
        server.kq("restore", "--all", "-y")
    else:
        server.kq("topic", "alter", TOPIC, "--set", "cleanup.policy=delete", "--allow-data-loss")
        server.kq("topic", "delete", TOPIC, "-y")
        Producer({"bootstrap.servers": server.bootstrap}).list_topics(TOPIC, timeout=30)
        assert f"`kq restore {TOPIC}`" in refusal(server)
        await_backup("deleted.at")
        server.kq("restore", TOPIC, "-y")
        server.kq("topic", "alter", TOPIC, "--set", "cleanup.policy=compact", "--allow-data-loss")
    assert server.registry.get("/subjects") == ["a", "b"]
    assert [server.registry.register("b", B), server.registry.register("c", C)] == [2, 3 + SKIPPED_IDS]
