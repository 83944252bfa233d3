"""Helpers for tests with a directory as the remote store, and `kq` with its arguments in one string."""
import contextlib
import itertools
import json
import os
import pathlib
import time

import clients
import pytest
import raw

from broker import Broker

TIERED = {"remote.storage.enable": "true", "local.retention.ms": "100", "internal.segment.bytes": "4096"}
COMPACTED = {"cleanup.policy": "compact", "internal.segment.bytes": "1024", "min.cleanable.dirty.ratio": "0.01"}
EARLIEST, LATEST = -2, -1


def store(bucket, **more):
    return {
        "remote.log.storage.url": f"file://{bucket}",
        "remote.log.backup.max.age.ms": "200",
        "remote.log.manager.task.interval.ms": "50",
        "log.cleaner.backoff.ms": "100",
        "offsets.topic.num.partitions": "2",
        "transaction.state.log.num.partitions": "1",
        "share.coordinator.state.topic.num.partitions": "1",
    } | {name.replace("_", "."): value for name, value in more.items()}


@pytest.fixture
def bucket(tmp_path):
    (tmp_path / "bucket").mkdir()
    return tmp_path / "bucket"


@pytest.fixture
def start(tmp_path):
    """start(settings) starts a cluster of one broker."""
    with contextlib.ExitStack() as stack:
        numbers = itertools.count()
        yield lambda settings: stack.enter_context(
            contextlib.closing(Broker("kqd", tmp_path / f"cluster-{next(numbers)}", settings))).start()


def kq(target, line, stdin="", code=0):
    result = clients.kq(target, *line.split(), stdin=stdin.encode())
    assert result.returncode == code, result
    return result.stdout.decode() + (result.stderr.decode() if code else "")


def data(target, line):
    return json.loads(kq(target, f"{line} -o json"))["data"]


def until(holds, what):
    deadline = time.monotonic() + 30
    while not holds():
        assert time.monotonic() < deadline, f"not within 30 s: {what}"
        time.sleep(0.05)


def create(target, topic, configs, layout=""):
    kq(target, f"topic create {topic} --wait {layout} " + " ".join(f"-c {k}={v}" for k, v in configs.items()))


def produce(target, topic, lines, flags=""):
    kq(target, f"produce {topic} -f %k:%v --batch-size 400 {flags}", "".join(f"{line}\n" for line in lines))


def consume(target, topic, isolation="read_committed"):
    line = rf"consume {topic} --from-beginning -e --isolation-level {isolation} -f %p,%o,%T,%k:%v\n"
    return sorted(kq(target, line).split())


def offset(broker, topic, which):
    with raw.Conn(broker) as c:
        return raw.list_offsets(c, topic, which)[2]


def await_backup(target, **offsets):
    """Waits until the bucket has this many offsets of each topic that is not deleted."""
    def holds():
        listed = data(target, "restore --list")
        own = {backup["backup"] for backup in listed["backups"] if backup["own"]}
        found = {row["topic"]: row["offsets"] for row in listed["topics"]
                 if row["backup"] in own and not row["deleted"]}
        return all(found.get(name) == count for name, count in offsets.items())
    until(holds, f"the bucket has {offsets}")


def await_text(bucket, pattern, text):
    until(lambda: any(text.encode() in file.read_bytes() for file in bucket.glob(f"backups/*/{pattern}")), text)


def committed(target, group):
    rows = data(target, f"group lag {group} --by partition")
    return {(row["topic"], row["partition"]): row["current_offset"] for row in rows}


def files_with(text, *directories):
    """The files below these directories that contain the text. A broker may remove files meanwhile."""
    found = []
    for directory in directories:
        for parent, _, names in os.walk(directory):
            for path in (pathlib.Path(parent, name) for name in names):
                with contextlib.suppress(FileNotFoundError):
                    found += [path] * (text.encode() in path.read_bytes())
    return sorted(found)
