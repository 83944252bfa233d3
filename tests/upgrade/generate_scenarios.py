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

import demotion
import failback
import generate
import resource_file
import restore_points
import waiting
import write_ahead
from generate_services import in_the_past
from nodes import fixture_ports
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


def three_nodes(binaries: Path, directory: Path) -> Expected:
    settings = SETTINGS | demotion.SETTINGS
    with fixture_ports() as ports, in_the_past(ServiceCluster(binaries, directory, settings, None, "raft", ports)) as cluster:
        return demotion.write(cluster) | {"settings": settings}


def two_clusters(binaries: Path, directory: Path, catches_up: bool) -> Expected:
    with fixture_ports() as ports:
        primary, standby = map(in_the_past, failback.clusters(binaries, directory, SETTINGS, ports))
        with primary, standby:
            return failback.write(primary, standby, catches_up) | {"settings": SETTINGS}


SCENARIOS: dict[str, Callable[[Path, Path], Expected]] = {
    "write-ahead": partial(one_node, write_ahead.write, {}),
    "restore-points": lost_cluster,
    "waiting": partial(one_node, waiting.write, waiting.SETTINGS),
    "demotion": three_nodes,
    "failback-fenced": partial(two_clusters, catches_up=False),
    "failback-caught-up": partial(two_clusters, catches_up=True),
    "resources": partial(one_node, resource_file.write, {}),
}
MEMBERS = ("expected.json", "data", "standby/data", "bucket", resource_file.FILE)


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
