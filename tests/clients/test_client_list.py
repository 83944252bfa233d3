"""`kq client list`, the clients that other commands name, and `kq topic list --unused`."""
import contextlib
import re
import struct
import time

import pytest
import raw
import secured
from cluster import Cluster
from confluent_kafka import libversion
from conftest import KIND
from mirroring import (
    SMALL,
    TIMEOUT_S,
    consumer,
    producer,
    read,
    run,
    send,
    until,
    values,
)
from secured import Login, LoginRefused
from test_resources import Client, logged_in, secured_broker

pytestmark = pytest.mark.skipif(KIND != "kqd", reason="Kafka does not list its clients")

DESCRIBE = 8
CONTROL_TEXT = "shop\x1b[2J\nweb"


def clients(target, *flags):
    return {row["client_id"]: row for row in run(target, "client", "list", *flags)["data"]["clients"]}


def unused(target, period):
    return {row["topic"]: row for row in run(target, "topic", "list", "--unused", period)["data"]}


def test_applications_are_listed_by_traffic_and_named_before_a_deletion(own_broker):
    broker = own_broker(SMALL)
    kq = Client(broker.dir, "-b", broker.bootstrap)
    kq("topic", "create", "orders", "audit", "idle", "-p", 1, "--wait")
    writers = [producer(broker, **{"client.id": name}) for name in (CONTROL_TEXT, CONTROL_TEXT, "auditor")]
    for writer in writers[:2]:
        send(writer, "orders", values(bytes(100_000)))
    send(writers[2], "audit", values("small"))
    with consumer(broker, "billing", **{"client.id": "billing", "auto.offset.reset": "earliest"}) as reader:
        reader.subscribe(["audit"])
        assert reader.poll(TIMEOUT_S).value() == b"small"
        listed = clients(broker)
        shop, billing = listed[CONTROL_TEXT], listed["billing"]
        assert next(iter(listed)) == CONTROL_TEXT and shop["connections"] >= 2
        assert (shop["address"], shop["principal"], shop["writes"], shop["reads"]) == (
            "127.0.0.1", "User:ANONYMOUS", ["orders"], [])
        assert libversion()[0] in shop["library"] and 200_000 / 30 <= shop["bytes_in_s"] <= 201_000
        assert (billing["writes"], billing["reads"], billing["bytes_in_s"]) == ([], ["audit"], 0)
        assert billing["bytes_out_s"] > 0
        assert (billing["listeners"], billing["protocols"]) == (["PLAINTEXT"], ["PLAINTEXT"])
        assert set(clients(broker, "-t", "audit")) == {"auditor", "billing"}
        assert clients(broker, "-t", "idle") == clients(broker, "--user", "alice") == {}
        assert "billing" in clients(broker, "--user", "ANONYMOUS", "--broker", 1)
        kq("client", "list", "--broker", 7, code=1)
        kq("client", "list", "-t", "missing", code=1)

        described = kq.data("topic", "describe", "audit")["clients"]
        assert [(row["role"], row["client_id"]) for row in described] == [("reader", "billing"), ("writer", "auditor")]
        deletion = kq("topic", "delete", "audit", "orders", "idle", "--dry-run").stderr
        assert "the reader" in deletion and "auditor" in deletion and "topic idle" not in deletion
        prune = kq("diff", "--prune", "topics", "--scope", ".*", text="[topics.idle]\n")
        assert "topic orders" in prune.stderr and "auditor" in prune.stderr
        for text in (kq("client", "list").stdout, kq("topic", "describe", "orders").stdout, deletion, prune.stderr):
            assert "\x1b" not in text and "\nweb" not in text
    until("the closed consumer is gone", lambda: "billing" not in clients(broker))


def test_the_list_the_deletion_and_the_prune_agree(own_broker):
    broker = own_broker(SMALL)
    kq = Client(broker.dir, "-b", broker.bootstrap)
    reasons = {"app-store-changelog": "Kafka Streams", "dlq.jobs": "dead-letter topic of the group workers",
               "jobs": "the group workers has not processed", "written": "it was last used"}
    kq("topic", "create", "idle", *reasons, "-p", 1, "--wait")
    for topic in ("jobs", "written"):
        # The record's own timestamp does not reveal the use.
        send(producer(broker), topic, [{"value": "a", "timestamp": int(time.time() - 7200) * 1000}])
    kq("group", "seek", "workers", "--share", "--topic", "jobs", "--to", "earliest", "-y")
    kq("config", "set", "group", "workers", "errors.deadletterqueue.topic.name=dlq.jobs")
    broker.stop()
    broker.start()

    assert set(unused(broker, "1h")) == {"idle"}
    deletion = kq("topic", "delete", "idle", *reasons, "--dry-run").stderr
    prune = kq("apply", "-y", "--prune", "topics", "--scope", ".*", "--allow-data-loss", text="[topics.new]\n").stderr
    for topic, reason in reasons.items():
        assert re.search(f"topic {topic} is in use: .*{reason}", deletion)
        assert re.search(f"topic {topic} is not pruned: .*{reason}", prune)
    assert "topic idle" not in deletion and "unknown whether topic idle was used" in prune
    assert {row["topic"] for row in kq.data("topic", "list")} == {"new", *reasons}
    until("only the dependents keep their topics", lambda: set(unused(broker, "1ms")) == {"new", "written"})


def test_a_prune_keeps_a_topic_with_unread_records_or_a_lost_record_of_use(own_broker):
    broker = own_broker(SMALL)
    kq = Client(broker.dir, "-b", broker.bootstrap)
    kq("topic", "create", "idle", "orders", "-p", 1, "--wait")
    send(producer(broker), "orders", values("a"))
    kq("group", "seek", "billing", "--topic", "orders", "--to", "earliest", "-y")
    broker.kill()
    broker.start()

    prune = ["apply", "-y", "--prune", "topics", "--scope", ".*", "--allow-data-loss"]
    kept = kq(*prune, text="[topics.new]\n").stderr
    assert re.search("topic orders is not pruned: the group billing has not processed", kept)
    assert re.search("topic idle is not pruned: its use is unknown, because a broker failed", kept)
    forced = kq(*prune, "--force-prune", text="[topics.new]\n").stderr
    assert "billing" not in forced
    assert "idle" not in {row["topic"] for row in kq.data("topic", "list")}


def test_throttling_and_errors_are_shown(own_broker):
    broker = own_broker()
    run(broker, "topic", "create", "orders", "-p", 1, "-c", "max.message.bytes=50000", "--wait")
    run(broker, "quota", "set", "--client-id", "raw", "producer_byte_rate=1000")
    with raw.Conn(broker) as conn:
        assert raw.produce(conn, "orders", raw.batch([(None, bytes(60_000))]))["error"] == 10
        row = clients(broker)["raw"]
        assert row["last_error"].startswith("Produce: MESSAGE_TOO_LARGE") and row["throttled"] > 0


def test_refusals_and_rights(tmp_path):
    with secured_broker("kqd", tmp_path) as broker:
        admin, alice = logged_in(broker.start(), broker.admin), Login("SASL", "SCRAM-SHA-512")
        with broker.connect() as conn:
            conn.create_user("alice", alice.mechanism)
            for name in ("public", "secret"):
                conn.create_topic(name)
                until(name, lambda name=name: raw.produce(conn, name, raw.batch([(None, b"a")]))["error"] == 0)
            for _ in range(2):
                with pytest.raises(LoginRefused):
                    broker.connect(alice.but(override="hunter2"))
            with broker.connect() as old:
                old.send_frame(struct.pack(">hhih", 1, 2, 1, 6) + b"legacy")
                assert old.closed()
            refused = {row["principal"]: row for row in admin.data("client", "list")["refused"]}
            assert refused["User:alice"]["count"] == 2 and "hunter2" not in str(refused)
            assert "Fetch" in refused["User:admin"]["reason"] and "version" in refused["User:admin"]["reason"]

            user = logged_in(broker, alice)
            conn.allow("alice", secured.TOPIC, "public", DESCRIBE)
            for command in (("client", "list"), ("topic", "list", "--unused", "1s")):
                assert "CLUSTER_AUTHORIZATION_FAILED" in user(*command, "-o", "json", code=1).stdout
            assert "still used" not in user("topic", "delete", "public", "--dry-run").stderr
            conn.allow("alice", secured.CLUSTER, "kafka-cluster", DESCRIBE)
            visible = user.data("client", "list")
            assert ["public"] in [row["writes"] for row in visible["clients"]] and "secret" not in str(visible)


def test_unused_topics_across_restarts_and_failures(tmp_path):
    with contextlib.closing(Cluster("kqd", tmp_path, {"broker.session.timeout.ms": "3000"})) as cluster:
        first, _, third = cluster.start().seats.values()
        run(first, "topic", "create", "never", "read", "written", "--replica-assignment", "3:1:2", "-c", "retention.ms=-1", "--wait")
        assert {row["usage"] for row in unused(first, "30d").values()} == {"unknown"}
        until("all are unused", lambda: [row["usage"] for row in unused(first, "2s").values()] == ["unused"] * 3)

        used_at = time.monotonic()
        read(first, "read", partitions=1)
        # The record's own timestamp does not count.
        send(producer(first), "written", [{"value": "a", "timestamp": 1000}])

        def since_before_the_use():
            return unused(first, f"{int((time.monotonic() - used_at) * 1000) + 1000}ms")
        assert {name: row["usage"] for name, row in since_before_the_use().items()} == {"never": "unused"}

        third.stop()
        assert "broker 3" in since_before_the_use()["never"]["reason"]
        third.start()
        cluster.wait_isr("never", [1, 2, 3])
        assert {name: row["usage"] for name, row in since_before_the_use().items()} == {"never": "unused"}

        third.kill()
        third.start()
        cluster.wait_isr("never", [1, 2, 3])
        (never,) = since_before_the_use().values()
        assert (never["topic"], never["usage"], never["last_used"]) == ("never", "unknown", None)
        assert "a broker failed" in never["reason"]
