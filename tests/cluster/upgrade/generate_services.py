"""Writes fixtures/NAME/services.tar.xz for release 0.3.0 or later: generate_services.py BINARIES NAME.

The archive holds `data/` (one node's log directories), `bucket/` (its remote store), `source/data/` (the cluster that it
mirrors) and `expected.json`. The requirements are those of generate.py.
"""

import argparse
import json
import tarfile
import tempfile
import time
from pathlib import Path
from typing import Any

import bucket
import features
import generate
import schemas
import streams
import tokens
from cluster_client import batch
from generate import FOREVER_MS, PAST_MS, Workload
from nodes import eventually
from services import ServiceCluster

import mirror

SETTINGS = generate.SETTINGS | {
    "super.users": f"User:ANONYMOUS;User:{mirror.USER}",
    "log.message.timestamp.after.max.ms": FOREVER_MS,
    "log.cleaner.backoff.ms": "100",
    "log.segment.delete.delay.ms": "0",
    "remote.log.backup.max.age.ms": "400",
    "remote.log.manager.task.interval.ms": "100",
    "remote.log.delete.grace.ms": FOREVER_MS,
    # A few segments then fill a page of a manifest.
    "remote.log.manifest.page.segments": "2",
    "delegation.token.secret.key": "key of the upgrade fixtures",
    "delegation.token.expiry.time.ms": FOREVER_MS,
    "delegation.token.max.lifetime.ms": FOREVER_MS,
    "group.streams.initial.rebalance.delay.ms": "0",
    "group.streams.assignment.interval.ms": "0",
    "group.streams.session.timeout.ms": "3600000",
    "group.streams.max.session.timeout.ms": "3600000",
}
DAY_S = 86_400
TIERED = {"remote.storage.enable": "true", "local.retention.bytes": "0"}
MORE_CONFIGS = dict.fromkeys(["orders", "trimmed", "idempotent", "deleted"], TIERED) | {
    # Its backup begins after the compaction, so that the bucket has the same gaps as the log.
    "compacted": {"remote.backup.enable": "false"}
}


def in_the_past(cluster: ServiceCluster, days_later: int = 0) -> ServiceCluster:
    """Sets the clock to 2023. A restore would wait for a heartbeat from the future, and whatever can expire does so at once."""
    library = next(Path("/usr/lib").glob("*/faketime/libfaketime.so.1"), None)
    assert library, "the Debian package libfaketime is not installed"
    offset_s = PAST_MS // 1000 + 3600 + days_later * DAY_S - int(time.time())
    for node in cluster.all_nodes():
        node.environment |= generate.CLOCK | {"FAKETIME": f"{offset_s:+}", "LD_PRELOAD": str(library)}
    return cluster


def write_topics(cluster: ServiceCluster) -> dict[str, Any]:
    work = Workload(cluster)
    for topic, (partitions, configs) in generate.TOPICS.items():
        work.create(topic, partitions, configs | MORE_CONFIGS.get(topic, {}))
    work.producer = work.client.new_producer()
    work.compact()
    work.configure("topic", "compacted", {"remote.backup.enable": None})
    work.configure("broker", "1", dict(generate.BROKER_CONFIGS))
    work.client.set_cluster_configs(generate.CLUSTER_CONFIGS)
    work.commit("deleted-group", [["orders", 0, 2, ""]])
    work.commit("manual", [["orders", 0, 7, "with metadata"], ["trimmed", 0, 20, ""]])
    cluster.features.write_first()
    work.groups[features.CONSUMER_GROUP] = [[features.PAYMENTS, 0, 1, ""]]
    cluster.kq(f"config set topic {features.PAYMENTS} " + " ".join(map("=".join, TIERED.items())))
    for _ in range(3):
        work.round()
        bucket.wait_uploaded(cluster)
    cluster.crash_and_restart()
    deleted = {topic: work.logs[topic] for topic in ("deleted", "recreated")}
    work.delete_and_grow()
    work.round()
    work.trim(0, 19)  # Inside a batch that only the bucket has.
    work.trim(1, work.logs["trimmed"][1]["end"])
    eventually("the release returns what was written", work.verified_state)
    return {"retries": work.retries, "deleted": deleted}


def wait_backed_up(directory: Path, pattern: str, text: str) -> None:
    eventually(
        f"the backup has {text}", lambda: any(text.encode() in path.read_bytes() for path in directory.glob(f"backups/*/{pattern}"))
    )


def populate(cluster: ServiceCluster, source: ServiceCluster) -> dict[str, Any]:
    """Runs the workload and stops both clusters. Returns the contents of expected.json."""
    expected = write_topics(cluster) | {
        "settings": SETTINGS,
        "schemas": schemas.write(cluster),
        "tokens": tokens.write(cluster),
        "mirror": mirror.write(cluster, source),
        "streams": streams.write(cluster, batch([[PAST_MS, None, "word", []]] * 3)),
    }
    bucket.wait_uploaded(cluster)
    wait_backed_up(cluster.bucket, "metadata.spare", streams.CHANGELOG)
    wait_backed_up(cluster.bucket, "offsets/*", streams.GROUP)
    wait_backed_up(cluster.bucket, "share-offsets/*", features.SHARE_GROUP)
    assert any(cluster.bucket.glob("topics/*/*/*.page"))
    eventually("orders has no records on disk", lambda: not any(p.stat().st_size for p in cluster.data.glob("*/orders-*/*.log*")))
    stored = cluster.features.state()
    assert stored["read_committed"] == [["committed"]] * 2 and stored["share_position"] == [2, 5], stored
    # Transactional IDs expire.
    del stored["transactions"]
    expected |= {"state": cluster.client.state(), "features": stored, "backup": bucket.backed_up(cluster)}
    cluster.stop()
    for topic in mirror.TOPICS:
        mirror.append(source, topic, "written during the upgrade")
    source.client.commit(mirror.GROUP, [[mirror.RUNNING, 0, 5, "during the upgrade"]])
    source.stop()
    return expected


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binaries", type=Path, help="directory with the release's kq and kqd")
    parser.add_argument("name", help="the release's tag or commit")
    args = parser.parse_args()
    path = Path(__file__).parent / "fixtures" / args.name / "services.tar.xz"
    with tempfile.TemporaryDirectory() as temporary:
        directory, binaries = Path(temporary), args.binaries.resolve()
        with (
            in_the_past(ServiceCluster(binaries, directory, SETTINGS, directory / "bucket")) as cluster,
            in_the_past(ServiceCluster(binaries, directory / "source", SETTINGS, None)) as source,
        ):
            (directory / "expected.json").write_text(json.dumps(populate(cluster, source)))
        path.parent.mkdir(parents=True, exist_ok=True)
        with tarfile.open(path, "w:xz") as archive:
            for name in ("expected.json", "data", "bucket", "source/data"):
                archive.add(directory / name, name, filter=generate.archived)
    print(f"{path}: {path.stat().st_size} bytes")


if __name__ == "__main__":
    main()
