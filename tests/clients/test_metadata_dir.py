"""`metadata.log.dir` places the metadata log of a new node. An existing log is found, and never created again empty."""

import contextlib
import json
import shutil
import subprocess

import backups
import pytest
from backups import create, kq, produce
from cluster import Cluster
from conftest import KIND
from mirroring import plain_zookeeper, use_zookeeper
from scripts import drop_in

from broker import Broker

pytestmark = pytest.mark.skipif(KIND != "kqd", reason="Kafka does not search for its metadata log")
start = backups.start

LOG = "__cluster_metadata-0"
SETTING = "metadata.log.dir"
MISSING = "no log directory holds the metadata log"


def holders(node, name=LOG):
    return sorted({path.parent.name for path in node.dir.glob(f"*/{name}")})


def fill(target, layout="-p 4"):
    create(target, "orders", {}, layout)
    produce(target, "orders", ["a:1", "b:2"])


def check_records(target):
    assert sorted(kq(target, "consume orders --from-beginning -n 2").split()) == ["1", "2"]


def run_kqd(node, *flags, code=0):
    node.write_config()
    done = subprocess.run([*node.command(), *flags], cwd=node.dir, capture_output=True, text=True, timeout=30, check=False)
    assert done.returncode == code, done
    return done.stdout + done.stderr


def refusal(node):
    before = holders(node)
    message = run_kqd(node, code=1)
    assert holders(node) == before
    assert "(hint: " in message
    return message


@pytest.mark.parametrize(("settings", "holder"), [({"cordoned.log.dirs": "a"}, "a"), ({SETTING: "./b/"}, "b")])
def test_the_log_stays_in_its_entry_of_log_dirs(start, settings, holder):
    node = start({"log.dirs": "a,b"} | settings)
    fill(node)
    assert holders(node) == [holder]
    assert "b" in holders(node, "orders-*")

    node.stop()
    node.settings |= {"log.dirs": "c,b,a", SETTING: None}
    check_records(node.start())
    assert holders(node) == [holder]

    node.stop()
    node.settings |= {"log.dirs": "c", "cordoned.log.dirs": None}
    assert f"it was in {node.dir / holder}" in refusal(node)


def test_a_separate_directory_is_locked_and_gets_no_partitions(start, tmp_path):
    node = start({SETTING: "meta"})
    fill(node)
    assert holders(node) == ["meta"]
    assert holders(node, "orders-*") == ["data"]

    described = drop_in("log-dirs", "--bootstrap-server", node.bootstrap, "--describe").stdout
    (broker,) = json.loads(described.splitlines()[-1])["brokers"]
    assert [entry["logDir"] for entry in broker["logDirs"]] == [str(node.data)]

    plan = tmp_path / "plan.json"
    move = {"topic": "orders", "partition": 0, "replicas": [1], "log_dirs": [str(node.dir / "meta")]}
    plan.write_text(json.dumps({"version": 1, "partitions": [move]}))
    moved = drop_in("reassign-partitions", "--bootstrap-server", node.bootstrap, "--execute", "--reassignment-json-file", plan)
    assert moved.returncode == 1, moved
    assert "in use" in run_kqd(Broker("kqd", tmp_path / "other", {SETTING: node.dir / "meta"}), code=1)

    node.kill()
    check_records(node.start())

    node.stop()
    shutil.rmtree(node.data)
    node.data.touch()
    assert "no entry of log.dirs is usable" in refusal(node)


def test_a_missing_log_is_not_created_again(start):
    node = start({SETTING: "meta"})
    node.stop()
    (node.dir / "meta").rename(node.dir / "moved")
    for value in "meta", "other", None:
        node.settings[SETTING] = value
        assert f"{MISSING}: it was in {node.dir / 'meta'}" in refusal(node)

    node.settings[SETTING] = "moved"
    node.start().stop()
    shutil.copytree(node.dir / "moved" / LOG, node.data / LOG)
    assert f"both {node.data} and moved hold a metadata log" in refusal(node)
    assert "hold a metadata log" in run_kqd(node, "--recover-quorum", "1", code=1)


def test_a_directory_of_kafka_is_left_alone(start, tmp_path):
    """Release 0.5.0 ignored the setting, so a file that came from Kafka may still have it."""
    kafka = tmp_path / "kafka"
    (kafka / LOG).mkdir(parents=True)
    (kafka / LOG / "partition.metadata").write_text("version: 0\ntopic_id: AAAAAAAAAAAAAAAAAAAAAQ")
    assert "Apache Kafka" in refusal(Broker("kqd", tmp_path / "new", {SETTING: kafka}))

    node = start({})
    fill(node)
    node.stop()
    node.settings[SETTING] = kafka
    check_records(node.start())
    assert f"the existing metadata log stays in {node.data}" in (node.dir / "data-logs/server.log").read_text()
    assert [path.name for path in kafka.iterdir()] == [LOG]


def test_a_separate_directory_is_kept_apart_from_partitions(start, tmp_path):
    assert "taken for a partition" in refusal(Broker("kqd", tmp_path / "new", {SETTING: "data/meta-1"}))

    node = start({})
    fill(node)
    node.stop()
    node.settings |= {"log.dirs": "other", SETTING: "data"}
    assert "holds partitions, but is not in log.dirs" in refusal(node)


def test_format_prepares_the_separate_directory(tmp_path):
    with contextlib.closing(Broker("kqd", tmp_path, {SETTING: tmp_path / "meta"})) as node:
        user = "SCRAM-SHA-256=[name=alice,password=secret]"
        done = drop_in("storage", "format", "-t", node.cluster_id, "-c", node.config, "--add-scram", user)
        assert f"Formatting metadata directory {tmp_path / 'meta'} " in done.stdout, done
        assert holders(node, "meta.properties") == ["data", "meta"]

        node.start()
        backups.until(lambda: "alice" in kq(node, "user list"), "the user exists")
        assert holders(node) == ["meta"]


def test_lost_disks_are_replaced_and_a_quorum_is_recovered(tmp_path):
    with contextlib.closing(Cluster("kqd", tmp_path, {SETTING: "meta"})) as cluster:
        fill(cluster.start(), "-p 1 -r 3")
        first, second, third = cluster.seats.values()

        third.stop()
        shutil.rmtree(third.dir / "meta")
        assert "--accept-lost-logs" in refusal(third)
        third.start("--accept-lost-logs")
        cluster.wait_isr("orders", [1, 2, 3])

        third.stop()
        shutil.rmtree(third.data)
        third.start()
        cluster.wait_isr("orders", [1, 2, 3])

        cluster.close()
        for node in second, third:
            shutil.rmtree(node.dir / "meta")
        for node in first, second, third:
            run_kqd(node, "--recover-quorum", "1,2,3")
        for node in first, second, third:
            assert holders(node.start()) == ["meta"]
        cluster.wait_isr("orders", [1, 2, 3])
        check_records(cluster)


def test_zookeeper_is_recovered_from_the_copy_in_a_separate_directory(tmp_path):
    node = Broker("kqd", tmp_path / "broker", {SETTING: "meta"})
    with plain_zookeeper(tmp_path) as address, contextlib.closing(node):
        use_zookeeper(node, address)
        fill(node.start())
        node.stop()
        assert holders(node) == ["meta"]

        node.settings["zookeeper.connect"] = f"{address}/recovered"
        assert "wrote the metadata to ZooKeeper" in run_kqd(node, "--recover-quorum", "1")
        check_records(node.start())
