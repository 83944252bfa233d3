"""Groups of other people's clients: members join, leave, die and come back, and every record is seen, none without need twice."""
import signal
import threading
import time

import pytest

import raw
from clients import kq
from cluster import Cluster
from conftest import SOAK
from group import SESSION_MS, STATIC_SESSION_MS, Group

COUNT = 200_000 if SOAK else 40_000
PARTITIONS = 6
CLIENTS = [("java", "consumer"), ("confluent-kafka", "classic"), ("confluent-kafka", "consumer"), ("kafka-python", "classic")]
if SOAK:
    # A second cooperative and a second eager client. The gate runs both in the test of coordinator failures.
    CLIENTS += [("java", "classic"), ("kcat", "classic")]


@pytest.mark.parametrize("client,protocol", CLIENTS, ids=["-".join(c) for c in CLIENTS])
def test_members_come_and_go(broker, jvm, tmp_path, topic, client, protocol):
    """All commit when they give partitions up. Java and confluent-kafka do that in the cooperative way;
    kafka-python and kcat are eager."""
    with raw.Conn(broker) as c:
        assert raw.create(c, topic, PARTITIONS)[0] == 0
    group = Group(broker, jvm, tmp_path, client, protocol, topic, PARTITIONS)
    try:
        come_and_go(group)
    finally:
        group.close()


def come_and_go(group):
    a, b, s, again = group.member("a"), group.member("b"), group.member("static", "instance"), group.member("again", "instance")
    # The first member leads a classic group. A returning leader may join twice, which starts a rebalance.
    group.settled(a.go())
    for m in (b, s):
        m.go()
    group.settled(a, b, s)
    group.produce(COUNT // 4)
    group.all_seen()

    # One leaves while records flow.
    producing = threading.Thread(target=group.produce, args=[COUNT // 4])
    producing.start()
    if group.client == "kcat":
        # At SIGTERM, kcat commits a record that it has polled without printing it.
        producing.join()
        group.all_seen()
    b.close()
    group.settled(a, s)
    producing.join()
    group.all_seen()
    assert not group.twice, f"seen twice after one has left: {sorted(group.twice)[:5]}"

    # The static member goes and comes back: it has what it had, and nobody else has noticed.
    mine, changes = set(s.assigned), a.changes
    group.set_session_timeout(STATIC_SESSION_MS)
    s.close()
    # At once: on a busy machine its session may end while somebody writes.
    again.go()
    group.produce(COUNT // 4)
    group.until(lambda: again.assigned == mine, f"the static member has {mine} again")
    group.all_seen()
    assert a.changes == changes, "the group was disturbed by a static member's return"
    assert not group.twice, f"seen twice after the static member's return: {sorted(group.twice)[:5]}"

    # One dies in the middle of its work.
    group.set_session_timeout(SESSION_MS)
    before = sum(map(len, a.seen.values()))
    producing = threading.Thread(target=group.produce, args=[COUNT // 4])
    producing.start()
    group.until(lambda: sum(map(len, a.seen.values())) > before, "a is at work")
    a.kill()
    committed = group.committed()
    group.settled(again)
    producing.join()
    group.all_seen()
    # What it had not committed yet is seen again, and nothing else.
    lost = {(p, o) for p, offsets in a.seen.items() for o in offsets if o >= committed.get(p, 0)}
    assert group.twice <= lost, f"seen twice after a death: {sorted(group.twice - lost)[:5]}"

    again.close()
    assert group.committed() == dict(enumerate(group.ends))


@pytest.mark.parametrize("client", ["java", "kcat"])
def test_a_classic_group_outlives_its_coordinators(kind, jvm, tmp_path, topic, client):
    """Row 19 of the fault matrix for the classic protocol: cooperative (Java) and eager (kcat), one member static, one asleep."""
    cluster = Cluster(kind, tmp_path, {"min.insync.replicas": "2"})
    group = Group(cluster, jvm, tmp_path, client, "classic", topic, PARTITIONS)
    try:
        kq(cluster.start(), "topic", "create", topic, "-p", str(PARTITIONS), "-r", "3").check_returncode()
        awake = [group.member("a").go(), group.member("static", "instance").go()]
        sleeper = group.member("sleeper").go()
        group.settled(*awake, sleeper)
        for number, seat in cluster.seats.items():
            group.produce(3000)
            group.all_seen()
            group.all_committed()
            if number == 1:
                sleeper.process.send_signal(signal.SIGSTOP)
            seat.kill()
            group.settled(*awake)
            seat.start()
            for name in (topic, "__consumer_offsets"):
                cluster.wait_isr(name, list(cluster.seats))
        # It has slept through its session, and has to join again.
        sleeper.process.send_signal(signal.SIGCONT)
        group.settled(*awake, sleeper)
        # The sleeper may have fetched on before it heard of that.
        with group.news:
            group.twice -= {(p, offset) for p, offsets in sleeper.seen.items() for offset in offsets}
        group.produce(3000)
        group.all_seen()
        group.all_committed()
        assert not group.twice, f"seen twice: {sorted(group.twice)[:5]}"
    finally:
        group.close()
        cluster.close()


def test_a_group_moves_to_the_new_protocol_and_back(own_broker, jvm, tmp_path, topic):
    """Members of both protocols in one group (KIP-848's migration), which outlives a kill -9 of its coordinator."""
    broker = own_broker()
    with raw.Conn(broker) as c:
        assert raw.create(c, topic, PARTITIONS)[0] == 0
    group = Group(broker, jvm, tmp_path, "java", None, topic, PARTITIONS)
    try:
        old, new, late = group.member("old", protocol="classic"), group.member("new", protocol="consumer"), group.member("late", protocol="classic")
        old.go()
        group.settled(old)
        group.produce(6000)
        group.all_seen()
        # The first of the new protocol takes the group with it.
        new.go()
        group.settled(old, new)
        group.produce(6000)
        group.all_seen()
        group.all_committed()
        # Apache Kafka 4.3.1 tells the new member after this that its group is none of consumers.
        if broker.kind == "kqd":
            broker.kill()
            broker.start()
        group.produce(6000)
        group.all_seen()
        group.settled(old, new)
        late.go()
        group.settled(old, new, late)
        group.produce(6000)
        group.all_seen()
        # The last of the new protocol leaves the group to the classic one.
        new.close()
        group.settled(old, late)
        old.close()
        group.settled(late)
        group.produce(6000)
        group.all_seen()
        assert not group.twice, f"seen twice: {sorted(group.twice)[:5]}"
        late.close()
        assert group.committed() == dict(enumerate(group.ends))
    finally:
        group.close()


@pytest.mark.parametrize("protocol,loser,says", [("classic", 0, "fenced"), ("consumer", 1, "instance")])
def test_two_of_one_instance(broker, topic, protocol, loser, says):
    """Who comes second under a `group.instance.id` takes the place in the classic protocol, and is refused in the new one."""
    import confluent_kafka
    with raw.Conn(broker) as c:
        assert raw.create(c, topic, PARTITIONS)[0] == 0
    settings = {"bootstrap.servers": broker.bootstrap, "group.id": topic, "group.protocol": protocol, "group.instance.id": "one",
                "enable.auto.commit": False}
    both, failures, deadline = [], [], time.monotonic() + 60
    try:
        for n in range(2):
            said = {"error_cb": lambda error, n=n: failures.append((n, error.str()))}
            both.append(confluent_kafka.Consumer(settings | said))
            both[-1].subscribe([topic])
            while not both[0].assignment():
                assert time.monotonic() < deadline
                both[0].poll(0.1)
        while not failures:
            assert time.monotonic() < deadline, "nobody has failed"
            for n, consumer in enumerate(both):
                m = consumer.poll(0.1)
                if m is not None and m.error():
                    failures.append((n, m.error().str()))
        assert failures[0][0] == loser and says in failures[0][1], failures
    finally:
        for consumer in both:
            consumer.close()
