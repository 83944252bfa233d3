"""Self-healing replaces the replicas of a broker that is lost."""
import json

import pytest
import raw
from clients import kq
from cluster import Cluster
from conftest import KIND

pytestmark = pytest.mark.skipif(KIND != "kqd", reason="only kqd has self-healing")
SETTINGS = {
    "self.healing.delay.ms": "500", "self.healing.disk.percent": "100", "self.healing.bytes.per.second": "1",
    "broker.session.timeout.ms": "3000", "broker.heartbeat.interval.ms": "200", "min.insync.replicas": "1",
    "default.replication.factor": "2", "num.partitions": "1",
}


@pytest.fixture
def cluster(tmp_path):
    cluster = Cluster("kqd", tmp_path, SETTINGS)
    try:
        yield cluster.start()
    finally:
        cluster.close()


def run(seat, *args):
    result = kq(seat, *args, "-o", "json")
    assert result.returncode == 0, result.stderr
    return json.loads(result.stdout).get("data")


def test_a_broker_that_is_lost_during_a_pause_is_replaced_after_it(cluster):
    run(cluster.seats[1], "topic", "create", "t")
    cluster.wait_for(lambda: all(cluster.partitions("t", seat) for seat in cluster.up()), "the topic exists")
    leader, lost = cluster.partitions("t")[0][1]
    seat, spare = cluster.seats[leader], 6 - leader - lost
    with raw.Conn(seat) as c:
        for _ in range(10):
            cluster.wait_for(lambda: raw.produce(c, "t", raw.batch([(b"k", b"v" * 1000)]))["error"] == 0, "a write")

    def heal(action="status"):
        return run(seat, "cluster", "heal", action)

    run(seat, *heal()["summary"][0]["hint"].split()[1:])
    assert heal("pause")["summary"][0]["paused"]
    cluster.seats[lost].kill()
    cluster.wait_for(lambda: [(w["broker"], w["reason"]) for w in heal()["waiting"]] == [(lost, "paused")], "it waits")
    heal("resume")
    cluster.wait_for(lambda: heal()["moves"], "the throttle holds a move")
    assert [(m["from"], m["to"], m["cause"]) for m in heal()["moves"]] == [(lost, spare, "broker_down")]
    run(seat, "config", "set", "cluster", "self.healing.bytes.per.second=1000000")
    cluster.wait_isr("t", [leader, spare])
    assert cluster.partitions("t")[0][1] == [leader, spare]
    cluster.wait_for(lambda: heal()["summary"][0]["state"] == "idle", "nothing is left")
