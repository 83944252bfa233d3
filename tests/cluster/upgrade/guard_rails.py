"""A node with every limit for topics, and a protected topic that inherits its retention from the node's file."""

from typing import Any

from services import ServiceCluster

import mirror

SETTINGS = {"log.initial.task.delay.ms": "0"}
PROTECTED = "protected"
UNPROTECTED = "unprotected"
PROTECTION = "deletion.protection.enable"
MAX_PARTITIONS = "topic.policy.max.partitions=2"
MIN_FACTOR = "topic.policy.min.replication.factor=3"
MIN_ISR = "topic.policy.min.insync.replicas=2"
# Each command, and the setting that refuses it.
VIOLATIONS = {
    "topic create weak -p 1 -r 1": MIN_FACTOR,
    f"topic alter {UNPROTECTED} --partitions 3": MAX_PARTITIONS,
    "config set topic strict min.insync.replicas=1": MIN_ISR,
    f"topic delete {PROTECTED} -y": PROTECTION,
    f"topic trim {PROTECTED} --to end -y": PROTECTION,
    f"config set topic {PROTECTED} retention.ms=1d": PROTECTION,
    "config set cluster log.retention.bytes=1": PROTECTION,
}


def check_refusals(cluster: ServiceCluster) -> None:
    for command, setting in VIOLATIONS.items():
        message = cluster.kq_error(command)
        assert setting in message, f"kq {command}: {message}"


def write(cluster: ServiceCluster) -> dict[str, Any]:
    cluster.client.create(PROTECTED, 1, {PROTECTION: "true"})
    cluster.client.create(UNPROTECTED, 1)
    cluster.client.create("strict", 1, {"min.insync.replicas": "2"})
    for topic in (PROTECTED, UNPROTECTED):
        mirror.append(cluster, topic, "before the upgrade")
    cluster.kq(f"config set cluster {MAX_PARTITIONS} {MIN_FACTOR} {MIN_ISR}")

    check_refusals(cluster)
    state = cluster.client.state()
    cluster.stop()
    return {"state": state}
