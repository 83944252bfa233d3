"""A node that has recorded the use of its topics for a week. Days are counted from PAST_MS, so no result depends on the date.

Day 0: `interrupted` is created, and the node crashes.
Day 2: The node returns. `idle`, `read` and `written` are created.
Day 4: `read` is fetched.
Day 6: `written` gets records.
"""

import time
from typing import Any

from generate import PAST_MS
from generate_services import DAY_S, in_the_past
from services import ServiceCluster

import mirror


def unused_since(cluster: ServiceCluster, day: int) -> dict[str, dict[str, Any]]:
    """The topics without a known use since that day. The node must run with the real clock."""
    period_s = int(time.time()) - (PAST_MS // 1000 + day * DAY_S)
    return {row["topic"]: row for row in cluster.kq(f"topic list --unused {period_s}s")}


def verdicts(cluster: ServiceCluster, day: int) -> dict[str, str]:
    return {topic: row["usage"] for topic, row in unused_since(cluster, day).items()}


def restart_on(cluster: ServiceCluster, day: int) -> None:
    cluster.stop()
    in_the_past(cluster, day).start(cluster.binaries)
    cluster.client.wait_in_sync()


def write(cluster: ServiceCluster) -> dict[str, Any]:
    cluster.client.create("interrupted", 1)
    cluster.first.kill()

    restart_on(cluster, 2)
    for topic in ("idle", "read", "written"):
        cluster.client.create(topic, 1)
    mirror.append(cluster, "read", "day 2")

    restart_on(cluster, 4)
    assert cluster.client.read("read", 0)["records"]

    restart_on(cluster, 6)
    mirror.append(cluster, "written", "day 6")
    cluster.stop()
    return {}
