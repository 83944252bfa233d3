"""A safety check that cannot see its evidence refuses, and one that can does not blame missing rights.

The tests' client is anonymous, and may use whatever has no ACL. So an ACL for another user hides a resource from it.
"""
import contextlib
import time

import pytest
import raw
from conftest import KIND
from mirroring import (
    FAST_SYNC,
    SMALL,
    commit,
    committed,
    ranges,
    run,
    send,
    transactional,
    until,
    values,
)

from broker import Broker

pytestmark = pytest.mark.skipif(KIND != "kqd", reason="it uses kqd's mirrors")

AUTHORIZER = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "allow.everyone.if.no.acl.found": "true",
}
WEEK_MS = 7 * 86_400_000


@pytest.fixture
def secured(own_broker):
    return own_broker(SMALL | AUTHORIZER)


def create(broker, topic, *flags):
    run(broker, "topic", "create", topic, "-p", 1, "--wait", *flags)


def hide(broker, *resource):
    run(broker, "acl", "add", "other", "--operation", "describe", *resource)


def write(broker, topic, *timestamps):
    with raw.Conn(broker) as connection:
        for timestamp in timestamps:
            raw.produce(connection, topic, raw.batch([(None, b"x")], ts=timestamp))


def refusal(broker, *args):
    refused = run(broker, *args, code=3)
    assert refused["error"]["code"] == "UNCHECKED", refused
    return refused["stderr"]


def test_a_trim_by_time_keeps_records_without_a_timestamp(secured):
    now = int(time.time() * 1000)
    create(secured, "orders", "-c", "retention.ms=-1")
    trim = ["topic", "trim", "orders", "--to", "-7d", "-y"]
    write(secured, "orders", -1, now - 2 * WEEK_MS)
    assert run(secured, *trim)["data"][0]["start"] == 2

    write(secured, "orders", now - 2 * WEEK_MS, -1, now)
    assert "offset 3 of orders-0 has no timestamp" in refusal(secured, *trim)
    run(secured, "acl", "add", "ANONYMOUS", "--operation", "delete", "--topic", "orders")
    assert "needs READ" in refusal(secured, *trim)
    assert ranges(secured, "orders")[0]["start"] == 2
    assert run(secured, *trim, "--allow-unchecked")["data"][0]["start"] == 4


@pytest.mark.parametrize("resource", [["billing-1"], ["billing-", "--prefixed"]], ids=["literal", "prefixed"])
def test_a_hidden_transaction_does_not_pass_for_hanging(secured, resource):
    create(secured, "orders")
    writer = transactional(secured, "billing-1")
    send(writer, "orders", values("debit"))
    abort = ["txn", "abort", "--topic", "orders", "--partition", 0, "--start-offset", 0, "--dry-run"]
    assert run(secured, *abort, code=1)["error"]["code"] == "NOT_HANGING"

    hide(secured, "--transactional-id", *resource)
    said = refusal(secured, *abort)
    assert "DESCRIBE on every transactional ID" in said and "--force" in said
    assert "do not abort" in run(secured, "txn", "find-hanging", "--older-than", 0, code=10)["stderr"]
    run(secured, *abort, "--force")


def test_a_broker_with_hidden_replicas_is_not_called_empty(secured):
    hide(secured, "--topic", "elsewhere")
    assert "no replicas left" in run(secured, "broker", "decommission", 1, "-y")["stderr"]

    create(secured, "payroll")
    hide(secured, "--topic", "payroll")
    assert "may not describe: payroll" in refusal(secured, "broker", "decommission", 1, "-y")
    assert "payroll" in run(secured, "broker", "decommission", 1, "--status")["stderr"]
    run(secured, "broker", "decommission", 1, "-y", "--allow-unchecked")


def test_advice_says_what_it_could_not_see(secured):
    create(secured, "orders")
    preview, election = ["topic", "delete", "orders", "absent", "--if-exists", "--dry-run"], ["topic", "elect-leaders"]
    assert "cannot check" not in run(secured, *preview)["stderr"] + run(secured, *election)["stderr"]

    run(secured, "acl", "add", "ANONYMOUS", "--operation", "delete", "--topic", "orders")
    assert "cannot check whether topic orders is protected" in run(secured, *preview)["stderr"]

    create(secured, "payroll")
    hide(secured, "--topic", "payroll")
    assert "cannot check whether other topics need an election" in run(secured, *election)["stderr"]


def test_hidden_groups_stop_a_promotion_only_if_the_copy_lacks_records(secured, tmp_path):
    create(secured, "orders")
    write(secured, "orders", *[int(time.time() * 1000)] * 3)
    commit(secured, "billing", "orders", 1)
    settings = SMALL | {"log.retention.check.interval.ms": 50, "log.initial.task.delay.ms": 0}
    with contextlib.closing(Broker("kqd", tmp_path / "new", settings)) as new:
        run(new.start(), "mirror", "create", "old", "--from", secured.bootstrap, *FAST_SYNC)
        until("the group is copied", lambda: committed(new, "billing", "orders")[0] == 1)
        hide(secured, "--group", "billing")
        promote = ["mirror", "promote", "old", "--dry-run"]
        said = run(new, *promote)["stderr"]
        assert "could not be checked: billing" in said and "group delete" not in said

        run(new, "config", "set", "topic", "orders", "retention.ms=1", "--allow-data-loss")
        until("the copy expires", lambda: ranges(new, "orders")[0]["start"] == 3)
        assert "a group would skip records" in refusal(new, *promote)
        assert "cannot read the source" in refusal(new, *promote, "--from", "127.0.0.1:1")
        run(new, *promote, "--allow-unchecked")
