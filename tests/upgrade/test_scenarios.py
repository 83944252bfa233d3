"""The current build continues the states that releases from 0.4.0 on can leave behind. generate_scenarios.py writes them."""

import json
import subprocess

import demotion
import failback
import pytest
import resource_file
import restore_points
import schemas
import waiting
import write_ahead
from features import JOBS, PAYMENTS
from nodes import CURRENT, TIMEOUT_S, eventually, fixture_ports
from services import ServiceCluster
from test_fixtures import FIXTURES, RELEASES, check, check_retries, write_more
from test_services import POLICY_VIOLATION, empty_cluster

import mirror

RELEASES_WITHOUT_SCENARIOS = ("8bd6161", "f8c150d9", "3b140b85")


@pytest.fixture(params=[release for release in RELEASES if release not in RELEASES_WITHOUT_SCENARIOS])
def unpack(request, tmp_path):
    """unpack(scenario) extracts its archive into `tmp_path`, and returns the contents of expected.json."""

    def extract(scenario):
        archive = FIXTURES / request.param / f"{scenario}.tar.xz"
        subprocess.run(["tar", "-xf", archive, "-C", tmp_path], check=True, timeout=TIMEOUT_S)
        return json.loads((tmp_path / "expected.json").read_text())

    return extract


def check_refuses_writes(cluster):
    with pytest.raises(AssertionError, match=f"'error': {POLICY_VIOLATION}"):
        mirror.append(cluster, failback.TOPIC, "refused")


def test_write_ahead_log_is_replayed(unpack, tmp_path):
    expected = unpack("write-ahead")
    state, retries = expected["state"], expected["retries"]
    holders = write_ahead.files_with(tmp_path / "data", write_ahead.LOST_TEXT)
    assert holders and holders <= set(write_ahead.files(tmp_path / "data"))
    with ServiceCluster(CURRENT, tmp_path, expected["settings"], None) as cluster:
        check(cluster.client, state)
        assert cluster.client.committed("manual") == [["orders", 0, 7, write_ahead.LOST_TEXT]]
        check_retries(cluster.client, retries)
        write_more(cluster.client, state, retries)
        cluster.crash_and_restart()
        check(cluster.client, state)
        cluster.stop()
        assert write_ahead.files(cluster.data) == []


@pytest.mark.parametrize(
    ("flags", "transactions", "step"),
    [
        pytest.param("", ["first", "second"], 2, id="last"),
        pytest.param("--until {before_second_ms}", ["first"], 1, id="until"),
        pytest.param("--latest", ["first", "second", "spanning", "late"], 2, id="latest"),
    ],
)
def test_restore_returns_to_a_point(unpack, tmp_path, flags, transactions, step):
    expected = unpack("restore-points")
    with empty_cluster(expected, tmp_path, "single") as cluster:
        cluster.kq("restore --all -y " + flags.format(**expected))
        assert cluster.features.read_committed() == [transactions] * 2
        # Records outside of transactions are restored also if they follow the point.
        assert cluster.client.read(JOBS, 0) == expected["jobs"]
        for group, offsets in restore_points.offsets(step).items():
            assert cluster.client.committed(group) == offsets, group
        assert cluster.features.share_position() == [step, expected["jobs"]["end"] - step]

        # No restored transaction is still open.
        cluster.features.end(cluster.features.begin("new", None), True, 5)
        eventually("a new transaction is visible", lambda: cluster.features.read_committed() == [[*transactions, "new"]] * 2)


@pytest.mark.parametrize(
    ("group", "available", "waits", "setting", "deliveries"),
    [
        (waiting.RETRIED, {8: 1}, {"backing_off": 5}, "share.retry.backoff.ms", [{1: 3, 2: 3, 4: 3, 6: 2, 7: 2}]),
        (waiting.DELAYED, {1: 2}, {"delayed": 3}, "share.delivery.delay.ms", [{2: 1, 3: 1, 4: 1}]),
        (
            waiting.ORDERED,
            {3: 1},
            {"backing_off": 1, "blocked_by_key": 2, "blocking_key": "a"},
            "share.retry.backoff.ms",
            [{0: 2}, {2: 1}, {5: 1}],
        ),
    ],
    ids=waiting.GROUPS,
)
def test_records_keep_waiting_and_keep_their_counts(unpack, tmp_path, group, available, waits, setting, deliveries):
    """`available` and `deliveries` have the delivery count of each offset, before and after `setting` is removed."""
    with ServiceCluster(CURRENT, tmp_path, unpack("waiting")["settings"], None) as cluster:
        assert waiting.accept(cluster, group) == available
        assert waiting.waits(cluster, group) == waits
        cluster.kq(f"config unset group {group} {setting}")
        assert [waiting.accept(cluster, group) for _ in deliveries] == deliveries
        eventually("the queue is empty", lambda: [row["lag"] for row in cluster.kq(f"group describe {group}")] == [0])


def test_broker_stays_demoted_until_it_is_promoted(unpack, tmp_path):
    expected, topics = unpack("demotion"), (demotion.TOPIC, "later")
    with fixture_ports() as ports, ServiceCluster(CURRENT, tmp_path, expected["settings"], None, "raft", ports) as cluster:

        def leaders():
            return {cluster.client.leader(topic, 0).id for topic in topics}

        assert demotion.marks(cluster) == ["manual", None, None]
        assert demotion.healing(cluster) == {"enabled": True, "paused": True}
        demotion.create(cluster, "later")
        eventually("other brokers lead", lambda: 1 not in leaders())
        cluster.kq("broker promote 1")
        eventually("broker 1 leads", lambda: leaders() == {1})
        assert demotion.marks(cluster) == [None] * 3
        assert cluster.client.read(demotion.TOPIC, 0) == expected["log"]


@pytest.mark.parametrize(
    ("scenario", "states", "unreplicated"),
    [
        ("failback-fenced", [("fenced", "fenced"), ("stopped", "stopped")], {("orders", 0): 3, (PAYMENTS, 0): 2, (PAYMENTS, 1): 2}),
        ("failback-caught-up", [("mirroring", "mirroring"), ("reversed", "stopped")], {}),
    ],
    ids=["fenced", "caught-up"],
)
def test_failback_is_finished_by_the_runbook(unpack, tmp_path, scenario, states, unreplicated):
    settings, topic = unpack(scenario)["settings"], failback.TOPIC
    with fixture_ports() as ports:
        primary, standby = sides = failback.clusters(CURRENT, tmp_path, settings, ports)
        with primary, standby:
            assert [failback.states(side) for side in sides] == states
            check_refuses_writes(primary)
            plan = standby.kq(f"mirror failback {failback.NAME} --dry-run")
            assert {(row["topic"], row["partition"]): row["unreplicated"] for row in plan} == unreplicated
            standby.kq(f"mirror failback {failback.NAME} --catch-up -y")
            mirror.append(standby, topic, "before the switch")
            standby.kq(f"mirror failback {failback.NAME} -y")

            assert primary.client.committed(failback.MOVED_GROUP) == [[topic, 0, 5, ""]]
            # The primary's offset 6 would skip the records that replace the unreplicated ones.
            assert primary.client.committed(failback.IDLE_GROUP) == [[topic, 0, 2, ""]]
            mirror.append(primary, topic, "after the failback")
            check_refuses_writes(standby)
            mirror.wait_copied(standby, primary, [topic])
            writes = ["common", "after the failover", "during the upgrade", "before the switch", "after the failback"]
            for side in sides:
                assert failback.values(side, topic) == [value for value in writes for _ in range(3)]
                assert side.features.read_committed() == [["common"]] * 2
                assert failback.values(side, f"{topic}.unreplicated") == ["unreplicated"] * 3
                assert [failback.values(side, f"{PAYMENTS}.unreplicated", n) for n in (0, 1)] == [["unreplicated"]] * 2


def test_exported_file_has_no_drift(unpack, tmp_path):
    with ServiceCluster(CURRENT, tmp_path, unpack("resources")["settings"], None) as cluster:
        # The first request waits until the registry has loaded its topic.
        schemas.call(cluster, "GET", "/subjects")
        assert resource_file.diff(cluster) == []
        cluster.kq("config set topic orders retention.ms=1d")
        assert len(resource_file.diff(cluster, resource_file.DRIFT)) == 1
        cluster.kq(f"apply -f {resource_file.FILE} -y {resource_file.registry_flag(cluster)}")
        assert resource_file.diff(cluster) == []
