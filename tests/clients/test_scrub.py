"""`kq cluster scrub` on three real brokers whose segments have flipped bits."""
import json

import clients
import pytest
from cluster import Cluster
from conftest import KIND

pytestmark = pytest.mark.skipif(KIND != "kqd", reason="Kafka has no scrub")

VALUES = [f"value-{number}" for number in range(5)]


@pytest.fixture
def trio(tmp_path):
    # Without the write-ahead log, acknowledged records are in their segments at once.
    cluster = Cluster("kqd", tmp_path, {"log.write.ahead.max.bytes": "0"})
    try:
        cluster.start()
        yield cluster
    finally:
        cluster.close()


def kq(cluster, line, stdin="", code=0):
    result = clients.kq(cluster, *line.split(), stdin=stdin.encode())
    assert result.returncode == code, result
    return result.stdout.decode()


def scrub(cluster, flags="", code=0):
    ranges = json.loads(kq(cluster, f"cluster scrub --timeout 20s -o json {flags}", code=code))["data"]["ranges"]
    return [(found["first_offset"], found["state"]) for found in ranges]


def flip(seat, offset):
    with min(seat.data.glob("orders-0/*.log")).open("r+b") as segment:
        segment.seek(segment.read().index(VALUES[offset].encode()))
        segment.write(b"w")


def test_damage_is_repaired_and_only_an_operator_gives_it_up(trio):
    kq(trio, "topic create orders --partitions 1 --replication-factor 3")
    for value in VALUES:
        kq(trio, "produce orders", stdin=value + "\n")
    assert scrub(trio) == []

    for offset, seat in enumerate(trio.seats.values()):
        flip(seat, offset)
    assert scrub(trio) == [(0, "repaired"), (1, "repaired"), (2, "repaired")]
    assert kq(trio, "consume orders --from-beginning -e").split() == VALUES

    for seat in trio.seats.values():
        flip(seat, 3)
    assert scrub(trio, "--topic orders", code=10) == [(3, "no-copy")] * 3
    kq(trio, "cluster scrub --give-up", code=2)
    assert (3, "given-up") in scrub(trio, "--give-up -y")
    assert kq(trio, "consume orders --from-beginning -e").split() == VALUES[:3] + VALUES[4:]
