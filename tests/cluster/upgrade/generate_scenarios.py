"""Writes fixtures/NAME/<scenario>.tar.xz for release 0.4.0 or later: generate_scenarios.py BINARIES NAME [SCENARIO...].

Each archive holds `expected.json` and the directories of one scenario. The requirements are those of generate.py, and the
release's clock is that of generate_services.py.
"""

import argparse
import json
import tarfile
import tempfile
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

import commit_sets
import comparison
import demotion
import directory_epochs
import failback
import failback_plan
import generate
import grace_copies
import guard_rails
import handover
import log_checkpoints
import metadata_dir
import owners
import resource_file
import restore_points
import set_aside
import start_reasons
import topic_usage
import waiting
import write_ahead
from generate_services import in_the_past
from nodes import DEDICATED, fixture_ports
from services import ServiceCluster

# The producers' clock is years ahead of the release's.
SETTINGS = generate.SETTINGS | {"log.message.timestamp.after.max.ms": generate.FOREVER_MS}
# The contents of expected.json.
Expected = dict[str, Any]


def one_node(write: Callable[[ServiceCluster], Expected], more: dict[str, str], binaries: Path, directory: Path) -> Expected:
    settings = SETTINGS | more
    with in_the_past(ServiceCluster(binaries, directory, settings, None)) as cluster:
        return write(cluster) | {"settings": settings}


def lost_cluster(binaries: Path, directory: Path) -> Expected:
    """The node runs in a directory that is not archived."""
    settings = SETTINGS | restore_points.SETTINGS
    with in_the_past(ServiceCluster(binaries, directory / "lost", settings, directory / "bucket")) as cluster:
        return restore_points.write(cluster) | {"settings": settings}


def node_with_bucket(binaries: Path, directory: Path) -> Expected:
    settings = SETTINGS | grace_copies.SETTINGS
    with in_the_past(ServiceCluster(binaries, directory, settings, directory / "bucket")) as cluster:
        return grace_copies.write(cluster) | {"settings": settings}


def three_nodes(
    write: Callable[[ServiceCluster], Expected], more: dict[str, str], binaries: Path, directory: Path, layout: str = "raft"
) -> Expected:
    settings = SETTINGS | more
    with fixture_ports() as ports, in_the_past(ServiceCluster(binaries, directory, settings, None, layout, ports)) as cluster:
        return write(cluster) | {"settings": settings}


def two_clusters(
    write: Callable[[ServiceCluster, ServiceCluster], Expected], more: dict[str, str], binaries: Path, directory: Path
) -> Expected:
    settings = SETTINGS | more
    with fixture_ports() as ports:
        primary, standby = map(in_the_past, failback.clusters(binaries, directory, settings, ports))
        with primary, standby:
            return write(primary, standby) | {"settings": settings}


SCENARIOS: dict[str, Callable[[Path, Path], Expected]] = {
    "write-ahead": partial(one_node, write_ahead.write, {}),
    "restore-points": lost_cluster,
    "waiting": partial(one_node, waiting.write, waiting.SETTINGS),
    "demotion": partial(three_nodes, demotion.write, demotion.SETTINGS),
    "failback-fenced": partial(two_clusters, partial(failback.write, catches_up=False), {}),
    "failback-caught-up": partial(two_clusters, partial(failback.write, catches_up=True), {}),
    "resources": partial(one_node, resource_file.write, {}),
    # These need release 0.5.0 or later.
    "set-aside": partial(three_nodes, set_aside.write, set_aside.SETTINGS),
    "grace-copies": node_with_bucket,
    "failback-plan": partial(two_clusters, failback_plan.write, failback_plan.SETTINGS),
    "owners": partial(one_node, owners.write, {}),
    "guard-rails": partial(one_node, guard_rails.write, guard_rails.SETTINGS),
    "topic-usage": partial(one_node, topic_usage.write, {}),
    # These need release 0.6.0 or later.
    "log-checkpoints": partial(one_node, log_checkpoints.write, log_checkpoints.SETTINGS),
    "start-reasons": partial(three_nodes, start_reasons.write, start_reasons.SETTINGS),
    "directory-epochs": partial(one_node, directory_epochs.write, {}),
    "metadata-dir": partial(one_node, metadata_dir.write, metadata_dir.SETTINGS),
    "handover": partial(three_nodes, handover.write, handover.SETTINGS),
    # These need release 0.7.0 or later.
    "commit-sets": partial(three_nodes, commit_sets.write, commit_sets.SETTINGS, layout=DEDICATED),
    "comparison-dedicated": partial(three_nodes, comparison.write, comparison.SETTINGS, layout=DEDICATED),
    "comparison-zookeeper": partial(three_nodes, comparison.write, comparison.SETTINGS, layout="zookeeper"),
}
MEMBERS = ("expected.json", "data", "standby/data", "bucket", resource_file.FILE, owners.DIRECTORY, directory_epochs.COPIES)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binaries", type=Path, help="directory with the release's kq and kqd")
    parser.add_argument("name", help="the release's tag or commit")
    parser.add_argument("scenarios", nargs="*", help=f"some of {', '.join(SCENARIOS)} (default: all)")
    args = parser.parse_args()
    if unknown := set(args.scenarios) - SCENARIOS.keys():
        parser.error(f"no scenario is named {', '.join(sorted(unknown))}")
    for scenario in args.scenarios or SCENARIOS:
        path = Path(__file__).parent / "fixtures" / args.name / f"{scenario}.tar.xz"
        with tempfile.TemporaryDirectory() as temporary:
            directory = Path(temporary)
            (directory / "expected.json").write_text(json.dumps(SCENARIOS[scenario](args.binaries.resolve(), directory)))
            path.parent.mkdir(parents=True, exist_ok=True)
            with tarfile.open(path, "w:xz") as archive:
                for name in MEMBERS:
                    if (directory / name).exists():
                        archive.add(directory / name, name, filter=generate.archived)
        print(f"{path}: {path.stat().st_size} bytes")


if __name__ == "__main__":
    main()
