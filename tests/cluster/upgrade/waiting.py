"""Share groups whose records wait for a back-off, a delay or their key. Each group reads the topic of its own name.

The records wait on any later date: a back-off starts again with each leader, and so does the delay of a record whose
timestamp is in the future.
"""

from typing import Any

from cluster_client import batch
from features import ACCEPT, REJECT
from generate import FUTURE_MS, PAST_MS
from services import ServiceCluster

SETTINGS = {"group.share.assignment.interval.ms": "0"}
GROUPS = RETRIED, DELAYED, ORDERED = "retried", "delayed", "ordered"
BACKOFF = "share.retry.backoff.ms=1h share.retry.backoff.max.ms=1d"


def append(cluster: ServiceCluster, topic: str, keys: str, timestamp: int = PAST_MS) -> None:
    """Writes one record for each character, which is its key."""
    cluster.client.produce(topic, 0, batch([[timestamp, key, "job", []] for key in keys]))


def take(cluster: ServiceCluster, group: str, decisions: dict[int, int]) -> dict[int, int]:
    """Returns the delivery count of each available record. Those without a decision are released."""
    return cluster.features.take_jobs("worker", decisions, group, group)


def accept(cluster: ServiceCluster, group: str) -> dict[int, int]:
    return take(cluster, group, dict.fromkeys(range(cluster.client.read(group, 0)["end"]), ACCEPT))


def waits(cluster: ServiceCluster, group: str) -> dict[str, Any]:
    """The reasons that apply. The leader knows them only after a fetch."""
    (row,) = cluster.kq(f"group describe {group} --waiting")
    return {name: row[name] for name in ("backing_off", "delayed", "blocked_by_key", "blocking_key") if row[name]}


def write(cluster: ServiceCluster) -> dict[str, Any]:
    for group in GROUPS:
        cluster.client.create(group, 1)
        cluster.kq(f"config set group {group} share.auto.offset.reset=earliest")

    # Offsets 1, 2 and 4 have failed twice, 6 and 7 once, and 8 is new.
    append(cluster, RETRIED, "abcdef")
    assert take(cluster, RETRIED, {0: ACCEPT, 3: REJECT}) == dict.fromkeys(range(6), 1)
    assert take(cluster, RETRIED, {5: ACCEPT}) == dict.fromkeys([1, 2, 4, 5], 2)
    cluster.kq(f"config set group {RETRIED} {BACKOFF}")
    append(cluster, RETRIED, "gh")
    assert take(cluster, RETRIED, {}) == {6: 1, 7: 1}
    append(cluster, RETRIED, "i")

    # Offset 1 is due and has failed once, and 2 to 4 are not due.
    cluster.kq(f"config set group {DELAYED} share.delivery.delay.ms=30m")
    append(cluster, DELAYED, "ab")
    append(cluster, DELAYED, "cde", FUTURE_MS)
    assert take(cluster, DELAYED, {0: ACCEPT}) == {0: 1, 1: 1}

    # Offset 0 has failed once and blocks 2 and 5. Offset 3 is next for its key.
    cluster.kq(f"config set group {ORDERED} share.ordering=key {BACKOFF}")
    append(cluster, ORDERED, "ababca")
    assert take(cluster, ORDERED, {1: ACCEPT, 4: ACCEPT}) == {0: 1, 1: 1, 4: 1}
    cluster.stop()
    return {}
