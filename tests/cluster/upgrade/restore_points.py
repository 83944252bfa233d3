"""The bucket of a lost cluster, with restore points between which transactions and group offsets have moved on."""

from typing import Any

import bucket
from cluster_client import batch
from features import CONSUMER_GROUP, JOBS, PAYMENTS, SHARE_GROUP
from generate import PAST_MS
from nodes import eventually
from services import ServiceCluster

# The cluster then takes a point only at its start and on request.
SETTINGS = {"remote.log.backup.max.age.ms": "3600000"}
PLAIN_GROUP = "manual"


def advance(cluster: ServiceCluster, step: int) -> None:
    """Writes two jobs, and moves a consumer group and a share group to the offset `step`."""
    cluster.client.produce(JOBS, 0, batch([[PAST_MS, None, f"job of step {step}", []]] * 2))
    cluster.client.commit(PLAIN_GROUP, [[JOBS, 0, step, f"step {step}"]])
    cluster.kq(f"group seek {SHARE_GROUP} --share --topic {JOBS} --to {step} -y")


def begin_point(cluster: ServiceCluster) -> None:
    """Returns once a new point has read its offsets and ends, and waits for an open transaction."""
    cluster.features.any_node("AlterBackup", 0)
    eventually("the point waits", lambda: PAYMENTS in (cluster.features.any_node("DescribeBackup", 0)["Problem"] or ""))


def last_point(cluster: ServiceCluster) -> int:
    return cluster.features.any_node("DescribeBackup", 0)["LastPoint"]


def write(cluster: ServiceCluster) -> dict[str, Any]:
    """Each transaction writes its name, and commits its number as the offset of CONSUMER_GROUP."""
    client, features = cluster.client, cluster.features
    # `--until` compares the timestamps of records and of points, so both come from the broker's clock.
    client.create(PAYMENTS, 2, {"remote.storage.enable": "true", "message.timestamp.type": "LogAppendTime"})
    client.create(JOBS, 1)
    features.end(features.begin("first", 1), True, 5)
    advance(cluster, 1)
    cluster.kq("backup now")
    earlier = last_point(cluster)

    features.end(features.begin("second", 2), True, 5)
    advance(cluster, 2)
    spanning = features.begin("spanning", 3)
    begin_point(cluster)
    features.end(spanning, True, 5)
    eventually("the point is complete", lambda: last_point(cluster) > earlier)
    last = last_point(cluster)

    # These writes are uploaded, but an open transaction keeps every later point from completing.
    features.end(features.begin("late", 4), True, 5)
    advance(cluster, 3)
    committed = ["first", "second", "spanning", "late"]
    eventually("the markers are written", lambda: features.read_committed() == [committed] * 2)
    features.begin("open", None)
    cluster.kq("config set cluster remote.log.backup.max.age.ms=400")
    # A transaction has a record and a marker in each of two partitions.
    uploaded = {PAYMENTS: len(committed) * 4, JOBS: 6}
    eventually("the records are uploaded", lambda: {r["topic"]: r["offsets"] for r in bucket.backed_up(cluster)} == uploaded)
    assert last_point(cluster) == last
    second_ms = next(record[1] for record in client.read(PAYMENTS, 0)["records"] if record[3] == "second")
    expected = {"before_second_ms": second_ms - 1, "jobs": client.read(JOBS, 0)}
    cluster.first.kill()
    return expected


def offsets(step: int) -> dict[str, list[list[Any]]]:
    """The offsets of the consumer groups in the first or second point."""
    return {CONSUMER_GROUP: [[PAYMENTS, 0, step, ""]], PLAIN_GROUP: [[JOBS, 0, step, f"step {step}"]]}
