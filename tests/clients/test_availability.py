"""Clients are served through a planned stop, beside a slow broker, and in crowds."""

import contextlib
import re
import signal
import socket
import subprocess
from pathlib import Path

import clients
import messages
import pytest
import raw
from backups import create, data, kq, offset, produce, until
from cluster import Cluster
from conftest import KIND

from broker import BIN

pytestmark = pytest.mark.skipif(KIND != "kqd", reason="these are kqd's own mechanisms")

NOT_COORDINATOR = 16
PRODUCE, FETCH = 0, 1


@contextlib.contextmanager
def three_nodes(directory, settings):
    with contextlib.closing(Cluster("kqd", directory, settings)) as cluster:
        yield cluster.start()


def coordinator(broker):
    with raw.Conn(broker) as connection:
        return messages.call(connection, "FindCoordinator", 3, Key="readers")["NodeId"]


def commit(connection):
    """The error code of a transactional offset commit."""
    topics = [{"Name": "orders", "Partitions": [{"PartitionIndex": 0}]}]
    fields = {"TransactionalId": "writer", "GroupId": "readers", "Topics": topics}
    response = messages.call(connection, "TxnOffsetCommit", 3, **fields)
    return response["Topics"][0]["Partitions"][0]["ErrorCode"]


def test_a_stopping_coordinator_stays_until_it_has_redirected_its_producers(tmp_path):
    with three_nodes(tmp_path, {"broker.session.timeout.ms": "9000"}) as trio:
        create(trio, "orders", {})
        until(lambda: coordinator(trio.seats[1]) > 0, "the group has a coordinator")
        leaving = trio.seats[coordinator(trio.seats[1])]
        other = trio.seats[leaving.number % 3 + 1]
        trio.wait_isr("__consumer_offsets", [1, 2, 3])
        with raw.Conn(leaving) as connection:
            assert commit(connection) != NOT_COORDINATOR
            leaving.process.send_signal(signal.SIGTERM)
            until(lambda: coordinator(other) != leaving.number, "the group has moved")
            assert connection.silent(1)
            assert leaving.number in [broker[0] for broker in trio.brokers(other)]
            assert commit(connection) == NOT_COORDINATOR
            assert leaving.process.wait(30) == 0


def test_kq_explains_a_lost_broker_and_reads_from_the_last_survivor(tmp_path):
    with three_nodes(tmp_path, {"broker.session.timeout.ms": "2000", "self.healing.enable": "true"}) as trio:
        create(trio, "orders", {}, "--replica-assignment 1:2:3")
        produce(trio, "orders", [f"key:{number}" for number in range(5)])
        until(lambda: coordinator(trio.seats[1]) > 0, "the offsets topic exists")
        trio.seats[3].stop()
        trio.wait_isr("orders", [1, 2])
        survivor = trio.seats[trio.partitions("orders")[0][0]]

        until(lambda: "self-healing waits" in kq(survivor, "cluster health", code=10), "self-healing has noticed")
        health = kq(survivor, "cluster health", code=10)
        assert "down: broker 3; 4 partitions with out-of-sync replicas" in health
        assert "hint: kq cluster scale-out" not in health
        assert len(kq(survivor, "topic describe -r .* --under-replicated -o tsv").splitlines()) == 4
        described = clients.kq(survivor, "topic", "describe", "--under-replicated", "-o", "tsv")
        assert len(described.stdout.splitlines()) == 1
        assert b"down: broker 3" in described.stderr and b"internal topics have 3 matching" in described.stderr

        trio.seats[3 - survivor.number].kill()
        until(lambda: offset(survivor, "orders", -1) == -1, "the survivor does not report the end of the log")
        for position in ["2 --max-messages 2", "2:4", "+2:+4"]:
            assert kq(survivor, f"consume orders --offset {position}").split() == ["2", "3"]


def test_a_slow_controller_leaves_every_role_that_another_node_can_take(tmp_path):
    settings = {"log.dir.stall.timeout.ms": "6000", "min.insync.replicas": "1"}
    with three_nodes(tmp_path, settings) as trio:

        def has_left_after_writes():
            produce(trio, "three", [f"{n}:v" for n in range(30)])
            rows = trio.partitions("three", other).values()
            return all(row[2] == others for row in rows)

        def demotions():
            return {row["id"]: row["demoted"] for row in data(other, "broker list") if row["demoted"]}

        def controller(seat):
            topics = [{"TopicName": "__cluster_metadata", "Partitions": [{}]}]
            with raw.Conn(seat) as connection:
                response = messages.call(connection, "DescribeQuorum", 1, Topics=topics)
            return response["Topics"][0]["Partitions"][0]["LeaderId"]

        slow = trio.seats[controller(trio.seats[1])]
        others = sorted(set(trio.seats) - {slow.number})
        other = trio.seats[others[0]]
        create(trio, "three", {}, "--replica-assignment 1:2:3,2:3:1,3:1:2")
        create(trio, "two", {}, f"--replica-assignment {slow.number}:{other.number}")
        calls = "fsync,fdatasync,syncfs"
        command = (
            f"strace -f -qq -o /dev/null -e {calls} --inject={calls}:delay_enter=800ms"
        )
        strace = subprocess.Popen([*command.split(), "-p", str(slow.process.pid)])
        try:
            command = f"broker demote {slow.number} --leave-isrs"
            trio.wait_for(
                lambda: command.encode() in clients.kq(other, "cluster", "health").stderr,
                "health gives the command",
            )
            # Slowness alone changes nothing, even while clients wait.
            produce(trio, "three", [f"{n}:v" for n in range(30)])
            trio.wait_isr("three", [1, 2, 3])
            assert demotions() == {}

            kq(other, command)
            assert demotions() == {slow.number: "leave-isrs"}
            trio.wait_for(has_left_after_writes, "it leaves the ISRs")
            trio.wait_for(lambda: controller(other) in others, "the controller moves")
            produce(trio, "three", [f"{n}:v" for n in range(30)])
            leader, _, isr = trio.partitions("two", other)[0]
            assert (leader, len(isr)) == (other.number, 2)
            assert f"broker promote {slow.number}".encode() in clients.kq(other, "cluster", "health").stderr
            assert all(
                row[2] == others for row in trio.partitions("three", other).values()
            )
        finally:
            strace.terminate()
            strace.wait()
        # The ISRs need it once another broker is gone.
        trio.seats[others[1]].stop()
        trio.wait_isr("three", [slow.number, other.number])


def test_requests_that_wait_for_their_turn_keep_their_order(own_broker):
    broker = own_broker()
    create(broker, "wide", {}, "-p 1000")
    create(broker, "orders", {})
    everything = messages.encode_request("Metadata", 12, 0, {"Topics": None})
    with contextlib.ExitStack() as stack:
        crowd = [stack.enter_context(raw.Conn(broker)) for _ in range(200)]
        with raw.Conn(broker) as writer:
            for n, client in enumerate(crowd):
                for _ in range(4):
                    client.send_frame(everything)
                batch = raw.batch([(None, b"%d" % n)])
                writer.send(PRODUCE, 9, raw.produce_body(9, "orders", batch, acks=0))
        for client in crowd:
            for _ in range(4):
                client.exactly(int.from_bytes(client.exactly(4), "big"))

    def values():
        return kq(broker, "consume orders --from-beginning -e").split()

    until(lambda: values() == [str(n) for n in range(200)], "all records are stored")


def test_consumers_that_do_not_read_share_a_limit_on_memory(own_broker):
    broker = own_broker({"socket.send.buffer.bytes": "20000"})
    create(broker, "wide", {}, "-p 32")
    with raw.Conn(broker) as connection:
        batch = raw.batch([(None, bytes(40_000))])
        for index in range(32):
            assert raw.produce(connection, "wide", batch, partition=index)["error"] == 0

    def megabytes():
        status = Path(f"/proc/{broker.process.pid}/status").read_text()
        return int(re.search(r"VmRSS:\s+(\d+)", status)[1]) >> 10

    before = megabytes()
    request = raw.fetch_body(12, [("wide", index, 0, 1 << 20) for index in range(32)])
    with contextlib.ExitStack() as stack:
        crowd = [stack.enter_context(raw.Conn(broker)) for _ in range(400)]
        for client in crowd:
            client.send(FETCH, 12, request)
        for client in crowd:
            assert client.s.recv(1, socket.MSG_PEEK)
        assert megabytes() - before < 200
        fetched = raw.read_fetch(crowd[-1].recv(), 12)["partitions"]
        assert [len(partition["records"]) for partition in fetched] == [len(batch)] * 32


def test_kq_consume_goes_on_beside_a_silent_leader(tmp_path):
    with three_nodes(tmp_path, {"broker.session.timeout.ms": "2000"}) as trio:
        create(trio, "orders", {}, "--replica-assignment 1:2:3,3:2:1")
        produce(trio, "orders", ["k:before"], "-p 1")
        line = f"consume orders --from-beginning -n 3 -b {trio.seats[3].bootstrap}"
        command = [BIN / "kq", *line.split(), "-X", "request.timeout.ms=600000"]
        with subprocess.Popen(command, stdout=subprocess.PIPE) as consumer:
            try:
                assert consumer.stdout.readline() == b"before\n"
                trio.seats[3].process.send_signal(signal.SIGSTOP)
                first = trio.seats[1]
                until(lambda: trio.partitions("orders", first)[1][0] == 2, "a leader")
                for index in range(2):
                    produce(first, "orders", ["k:after"], f"-p {index}")
                assert consumer.communicate(timeout=25)[0] == b"after\nafter\n"
            finally:
                consumer.kill()


def test_kq_produce_leaves_a_silent_leader_once_it_is_fenced(tmp_path):
    with three_nodes(tmp_path, {"broker.session.timeout.ms": "2000"}) as trio:
        create(trio, "orders", {}, "--replica-assignment 3:2:1")
        first = trio.seats[1]
        line = f"produce orders -b {trio.seats[3].bootstrap}"
        command = [BIN / "kq", *line.split(), "-X", "request.timeout.ms=100000"]
        reading = f"consume orders --from-beginning -b {first.bootstrap} -n".split()

        def read(count):
            command = [BIN / "kq", *reading, str(count)]
            return subprocess.check_output(command, timeout=25)

        with subprocess.Popen(command, stdin=subprocess.PIPE, bufsize=0) as producer:
            try:
                producer.stdin.write(b"before\n")
                assert read(1) == b"before\n"
                trio.seats[3].process.send_signal(signal.SIGSTOP)
                producer.communicate(b"after\n", timeout=25)
                assert (producer.returncode, read(2)) == (0, b"before\nafter\n")
            finally:
                producer.kill()


def test_health_has_the_problems_of_a_standby_controller(tmp_path):
    with contextlib.closing(Cluster("kqd", tmp_path)) as trio:
        trio.start()
        kq(trio, "quorum transfer 1")
        standby = trio.seats[3]
        standby.stop()
        kq(trio.seats[1], "broker decommission 3 --yes")
        standby.settings |= {
            "process.roles": "controller",
            "listeners": f"CONTROLLER://127.0.0.1:{trio.ports[3][1]}",
            "advertised.listeners": "",
            "log.dir.reserve.bytes": 10**15,
        }
        standby.launch()

        def reasons():
            return clients.kq(trio.seats[2], "cluster", "health").stdout.decode()

        until(
            lambda: re.search("node 3: log directory .* is full", reasons()), "health"
        )


def test_the_commit_rule_is_chosen_for_a_topic_or_the_cluster(tmp_path):
    def rules():
        described = kq(trio, "topic describe ledger orders --section summary")
        return ["but one" in line for line in described.splitlines() if "acks=all" in line]

    with three_nodes(tmp_path, {"min.insync.replicas": "2"}) as trio:
        create(trio, "ledger", {"flush.replicas": "all"}, "--replica-assignment 1:2:3")
        create(trio, "orders", {}, "--replica-assignment 1:2:3")
        until(lambda: rules() == [False, True], "a new cluster spares one sync")
        refusal = kq(trio, "config set broker 2 log.flush.replicas=all", code=1)
        assert "cannot be set for one broker" in refusal

        kq(trio, "config set cluster log.flush.replicas=all")
        kq(trio, "config set topic ledger flush.replicas=all-but-one")
        until(lambda: rules() == [True, False], "the settings apply")
        trio.seats[3].stop()
        until(lambda: rules() == [False, False], "both of two replicas sync")
