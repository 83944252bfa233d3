"""What a promotion, a switch and a failback check, and the ordinary paths that they must not refuse."""

import time

import backups
import pytest
import test_failback
from conftest import KIND
from mirroring import (
    await_copy,
    commit,
    committed,
    consumer,
    producer,
    ranges,
    run,
    send,
    transactional,
    until,
    values,
)
from test_failback import (
    MIRROR,
    create_mirror,
    create_topic,
    failover,
    move,
    texts,
    write,
)
from test_failback_plan import ACLS

pytestmark = pytest.mark.skipif(KIND != "kqd", reason="Kafka has no mirrors")

start = test_failback.start
TWO_DAYS_MS = 2 * 86_400_000


def two_days_ago():
    return int(time.time() * 1000) - TWO_DAYS_MS


def test_a_cutover_checks_groups_guarantees_and_the_sources_end(start, tmp_path):
    weaker = {"offsets.retention.minutes": 60, "log.retention.check.interval.ms": 50}
    (tmp_path / "bucket").mkdir()
    primary = start("primary", ACLS | backups.store(tmp_path / "bucket"))
    standby = start("standby", weaker | {"unclean.leader.election.enable": "true"})
    create_topic(primary, "orders")
    writer = transactional(primary, "till")
    send(writer, "orders", values("a", "b", "c"))
    writer.commit_transaction(30)
    until("the marker is written", lambda: ranges(primary, "orders")[0]["end"] == 4)
    for group, offset in [("billing", 1), ("finished", 3), ("dropped", 3)]:
        commit(primary, group, "orders", offset)
    position = ["--to", 2, "--topic", "orders"]
    run(primary, "group", "seek", "workers", "--share", *position, "-y")
    source = ["--from", primary.bootstrap]
    preview = str(run(standby, "mirror", "create", MIRROR, *source, "--dry-run"))
    assert "unclean.leader.election.enable changes from false to true" in preview
    assert "bucket for backups changes from true to false" in preview
    assert "allow.everyone.if.no.acl.found changes from true to false" in preview

    create_mirror(primary, standby)
    until("the groups follow", lambda: committed(standby, "dropped", "orders")[0] == 3)
    run(primary, "group", "delete", "dropped", "-y")
    run(standby, "config", "set", "topic", "orders", "retention.ms=1", "--allow-data-loss")
    until("the copy expires", lambda: ranges(standby, "orders")[0]["start"] == 4)
    with consumer(primary, "running") as member:
        member.subscribe(["orders"])
        until("it has joined", lambda: member.poll(0.1) or member.assignment())
        reports = [str(move(standby, verb, code=1)) for verb in ("switch", "promote")]
    for report in reports:
        assert "billing (offsets 1 to 3 of orders-0), workers (offsets 2" in report
        assert "do not move: running" in report and "start over): dropped" in report
        assert "retention.ms changes from 604800000 to 1 for" in report
        assert "offsets.retention.minutes changes from 10080 to 60" in report
    assert run(primary, "mirror", "list")["data"] == []
    move(standby, "failover", "--dry-run")

    assert "billing" in move(standby, "promote", "-t", "orders", "--force")["stderr"]
    write(primary, "orders", "forgotten")
    assert "orders-0 (offsets 4 to 4)" in str(move(standby, "promote", code=1))
    move(standby, "promote", "--force", "--dry-run")


def test_a_quiet_compacted_topic_returns_after_a_short_failover(start):
    primary, standby = start("primary"), start("standby")
    eager = ["segment.ms=1", "min.cleanable.dirty.ratio=0"]
    create_topic(primary, "table", "cleanup.policy=compact", *eager)
    old = {"key": "k", "value": "old", "timestamp": two_days_ago()}
    send(producer(primary), "table", [old])
    create_mirror(primary, standby)
    await_copy(primary, standby, "table", 1)
    with failover(primary, standby):
        pass
    for value in "abc":
        send(producer(standby), "table", [{"key": "k", "value": value}])
    until("the topic is compacted", lambda: "a" not in texts(standby, "table"))
    move(standby, "failback")
    assert texts(primary, "table")[-1] == "c"


def test_a_fence_that_the_operator_has_lifted_allows_a_later_failback(start):
    def state():
        return run(primary, "mirror", "status", MIRROR, code=None)["data"]["topics"]

    primary, standby = start("primary"), start("standby")
    create_topic(primary, "orders")
    create_mirror(primary, standby)
    await_copy(primary, standby, "orders", 1)
    test_failback.kill_failback(standby, "stopping writes on the primary", "switch")
    # The pause cancels a promotion that the command may have begun.
    run(standby, "mirror", "pause", MIRROR)
    until("the topic is fenced", lambda: state()[0]["state"] == "fenced")
    move(primary, "failover")
    run(standby, "mirror", "resume", MIRROR)
    write(primary, "orders", "old")
    await_copy(primary, standby, "orders", 1)
    move(standby, "failover")
    write(standby, "orders", "new")
    move(standby, "failback")
    assert texts(primary, "orders") == ["old", "new"]


def test_a_partition_without_a_commit_counts_as_unread(start):
    primary = start("primary")
    standby = start("standby", {"log.retention.check.interval.ms": 50})
    run(primary, "topic", "create", "orders", "-p", 2, "--wait")
    writer = producer(primary)
    writer.produce("orders", b"unread", partition=1)
    assert writer.flush(30) == 0
    commit(primary, "half", "orders", 0)
    create_mirror(primary, standby)
    await_copy(primary, standby, "orders", 2)
    run(standby, "config", "set", "topic", "orders", "retention.ms=1", "--allow-data-loss")
    until("the copy expires", lambda: ranges(standby, "orders")[1]["start"] == 1)
    assert "half (offsets 0 to 0 of orders-1)" in str(move(standby, "promote", code=1))
