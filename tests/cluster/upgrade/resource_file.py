"""A file from `kq export` with every kind of resource, and the cluster that it describes."""

from typing import Any

import schemas
from features import SHARE_GROUP
from services import HOST, ServiceCluster

FILE = "resources.toml"
TABLES = ("[topics.", "[groups.", "[users.", "[[quotas]]", "[schemas.")
# The exit code of `kq diff` if the cluster differs.
DRIFT = 3


def registry_flag(cluster: ServiceCluster) -> str:
    return f"--registry http://{HOST}:{cluster.registry_port}"


def diff(cluster: ServiceCluster, code: int = 0) -> list[dict[str, Any]]:
    """With `--prune`, a resource that kq overlooks in the file is a difference too."""
    prune = "--prune topics,groups,users,acls,quotas,schemas --scope .*"
    return cluster.kq(f"diff -f {FILE} {prune} {registry_flag(cluster)}", (code,))


def write(cluster: ServiceCluster) -> dict[str, Any]:
    cluster.features.write_first()
    cluster.client.create("orders", 3, {"retention.ms": "2592000000", "max.message.bytes": "2097152"})
    cluster.client.create("table", 1, {"cleanup.policy": "compact,delete", "min.cleanable.dirty.ratio": "0.25"})
    cluster.kq(f"config set group {SHARE_GROUP} share.ordering=key share.retry.backoff.ms=1s")
    schemas.write(cluster)
    text = cluster.kq_text(f"export {registry_flag(cluster)}")
    assert all(table in text for table in TABLES), text
    (cluster.directory / FILE).write_text(text)
    assert diff(cluster) == []
    cluster.stop()
    return {}
