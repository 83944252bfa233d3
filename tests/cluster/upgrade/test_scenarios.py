"""The current build continues the states that releases from 0.4.0 on can leave behind. generate_scenarios.py writes them."""

import json
import shutil
import subprocess

import bucket
import commit_sets
import comparison
import demotion
import directory_epochs
import failback
import failback_plan
import grace_copies
import guard_rails
import handover
import log_checkpoints
import metadata_dir
import owners
import pytest
import resource_file
import restore_points
import schemas
import set_aside
import start_reasons
import topic_usage
import waiting
import write_ahead
from cluster_client import batch
from features import JOBS, PAYMENTS
from nodes import CURRENT, DEDICATED, TIMEOUT_S, eventually, fixture_ports
from services import ServiceCluster
from test_fixtures import (
    FIXTURES,
    NEW_RECORD_MS,
    RELEASES,
    check,
    check_retries,
    write_more,
)
from test_services import POLICY_VIOLATION, RELEASES_BEFORE_0_5, empty_cluster

import mirror

RELEASES_WITHOUT_SCENARIOS = ("8bd6161", "f8c150d9", "3b140b85")
RELEASES_BEFORE_0_6 = (*RELEASES_BEFORE_0_5, "2703051e")
RELEASES_BEFORE_0_7 = (*RELEASES_BEFORE_0_6, "52c000a6")

since_0_5 = pytest.mark.parametrize("unpack", [release for release in RELEASES if release not in RELEASES_BEFORE_0_5], indirect=True)
since_0_6 = pytest.mark.parametrize("unpack", [release for release in RELEASES if release not in RELEASES_BEFORE_0_6], indirect=True)
since_0_7 = pytest.mark.parametrize("unpack", [release for release in RELEASES if release not in RELEASES_BEFORE_0_7], indirect=True)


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


def append_to_each_partition(cluster, topic, logs):
    """Writes one record with acks=all to each partition. Updates `logs` to match."""
    record = [NEW_RECORD_MS, None, "after the upgrade", []]
    for partition, log in enumerate(logs):
        assert cluster.client.produce(topic, partition, batch([record])) == log["end"]
        log["records"].append([log["end"], *record])
        log["end"] += 1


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


@since_0_5
def test_set_aside_records_are_kept_until_they_are_discarded_or_expire(unpack, tmp_path):
    expected = unpack("set-aside")
    unknown = f"{set_aside.UNKNOWN_TOPIC}-0"
    assert len(set_aside.removed_replicas(tmp_path)) == 2
    with fixture_ports() as ports, ServiceCluster(CURRENT, tmp_path, expected["settings"], None, "raft", ports) as cluster:
        eventually("the removed replicas are deleted", lambda: not set_aside.removed_replicas(tmp_path))
        eventually("the stored entries are listed", lambda: set_aside.entries(cluster) == expected["entries"])
        check(cluster.client, expected["state"])

        for name, records in expected["records"].items():
            assert set_aside.recover(cluster, name) == records, name
        assert [value for _, _, value, _ in set_aside.recover(cluster, f"{PAYMENTS}-0")] == ["committed"]

        # The grace period counts from the stored time. The restart saves the wait for the next periodic check.
        cluster.kq("config set cluster log.set.aside.grace.ms=7d")
        assert cluster.first.stop() == 0
        cluster.start(CURRENT)
        cluster.client.wait_in_sync()
        set_aside.wait_causes(cluster, {unknown: "unknown-replica"})

        cluster.kq(f"set-aside discard {set_aside.listed(cluster)[unknown]['id']} -y")
        assert set_aside.listed(cluster) == {}
        assert [*cluster.data.glob("*/*-stray"), *cluster.data.glob(f"*/{unknown}")] == []


@since_0_5
def test_grace_copies_are_restored_until_their_period_ends(unpack, tmp_path):
    expected = unpack("grace-copies")
    objects = [path for topic in grace_copies.TOPICS for path in grace_copies.objects(tmp_path / "bucket", topic)]
    with ServiceCluster(CURRENT, tmp_path, expected["settings"], tmp_path / "bucket") as cluster:
        check(cluster.client, expected["state"])
        # The uploads replace the release's manifests, and must carry the grace copies over.
        for topic in grace_copies.TOPICS:
            mirror.append(cluster, topic, "after the upgrade")
        bucket.wait_uploaded(cluster)
        cluster.crash_and_restart()

        logs = {topic: cluster.client.read(topic, 0) for topic in grace_copies.TOPICS}
        for topic, log in logs.items():
            cluster.kq(f"restore {topic} --as recovered-{topic} --latest -y")
            assert cluster.client.read(f"recovered-{topic}", 0)["records"] == expected["removed"][topic] + log["records"]
        assert objects and all(path.exists() for path in objects)

        # The release has recorded no running time, so the grace period counts from the upgrade.
        cluster.kq("config set cluster remote.log.delete.grace.ms=1000")
        eventually("the grace copies are deleted", lambda: not any(path.exists() for path in objects))
        for topic, log in logs.items():
            assert cluster.client.read(topic, 0) == log


@since_0_5
def test_stored_failback_plan_is_resumed(unpack, tmp_path):
    expected = unpack("failback-plan")
    topic = failback.TOPIC
    with fixture_ports() as ports:
        primary, standby = sides = failback.clusters(CURRENT, tmp_path, expected["settings"], ports)
        with primary, standby:
            command = f"mirror failback {failback.NAME}"
            for side, stored in zip(sides, expected["plans"]):
                assert failback_plan.plan(side) == stored
                check_refuses_writes(side)
            status = standby.kq_text(f"mirror status {failback.NAME} -o json", (0, mirror.UNHEALTHY))
            assert f"kq {command} -b {standby.bootstrap}" in status

            standby.kq(f"{command} -y")
            for side, stored in zip(sides, expected["plans"]):
                finished = failback_plan.plan(side)
                assert finished["Command"] is None
                assert finished["Epoch"] > stored["Epoch"]

            mirror.append(primary, topic, "after the failback")
            check_refuses_writes(standby)
            mirror.wait_copied(standby, primary, [topic])
            writes = ["common", "after the failover", "after the failback"]
            assert failback.values(primary, topic) == [value for value in writes for _ in range(3)]
            assert failback.values(primary, f"{topic}.unreplicated") == ["unreplicated"] * 3
            assert primary.client.committed(failback.MOVED_GROUP) == [[topic, 0, 5, ""]]

            # Only the stored plan tells the standby's own resources from those that move.
            assert failback_plan.OWN_TOPIC not in primary.client.topics()
            assert mirror.append(standby, failback_plan.OWN_TOPIC, "after the failback") == 3
            assert failback_plan.acls(primary) == [failback_plan.SHARED_ACL]
            assert failback_plan.acls(standby) == [failback_plan.OWN_ACL, failback_plan.SHARED_ACL]

            assert set_aside.entries(primary) == expected["set_aside"]
            assert [value for _, _, value, _ in set_aside.recover(primary, f"{topic}-0")] == ["unreplicated"] * 3


@since_0_5
def test_owners_keep_their_claims(unpack, tmp_path):
    with ServiceCluster(CURRENT, tmp_path, unpack("owners")["settings"], None) as cluster:
        # The first request waits until the registry has loaded its topic.
        schemas.call(cluster, "GET", "/subjects")
        # A lost claim would be recorded again by its own team, or its resource pruned by the other.
        for team in owners.TEAMS:
            assert owners.apply(cluster, team, owners.PRUNE_ALL) == [], team

        rival = tmp_path / owners.DIRECTORY / "rival.toml"
        for owner, text in [
            ("worker-flags", '[groups.unpaid]\nconfig."share.delivery.delay.ms" = 1'),
            ("billing", '[topics.invoices]\nconfig."max.message.bytes" = 80000'),
        ]:
            rival.write_text(f'owner = "rival"\n{text}')
            assert f"managed by {owner}" in cluster.kq_error(owners.apply_command(cluster, "rival"), resource_file.DRIFT)
        owners.apply(cluster, "rival", "--take-over billing")
        assert "managed by rival" in cluster.kq_error(owners.apply_command(cluster, "billing"), resource_file.DRIFT)

        # A team that gives up its ACLs removes only those that no other team has declared.
        (tmp_path / owners.DIRECTORY / "shop.toml").write_text('owner = "shop"\n[users.warehouse]\nacls = []')
        owners.apply(cluster, "shop")
        assert [name for _, name, *_ in cluster.features.security(cluster.first)["acls"]] == ["invoices", "shared"]


@since_0_5
def test_guard_rails_refuse_until_they_are_turned_off(unpack, tmp_path):
    expected = unpack("guard-rails")
    with ServiceCluster(CURRENT, tmp_path, expected["settings"], None) as cluster:
        guard_rails.check_refusals(cluster)
        check(cluster.client, expected["state"])

        cluster.kq(f"config set topic {guard_rails.PROTECTED} {guard_rails.PROTECTION}=false")
        cluster.kq(f"topic delete {guard_rails.PROTECTED} -y")
        eventually("the topic is deleted", lambda: guard_rails.PROTECTED not in cluster.client.topics())


@since_0_5
def test_protected_topic_keeps_the_retention_of_the_releases_file(unpack, tmp_path):
    """The upgrade comes with a shorter default. Only the release's broker registration has the former one."""
    expected = unpack("guard-rails")
    stored = expected["state"]["topics"][guard_rails.PROTECTED]
    with ServiceCluster(CURRENT, tmp_path, expected["settings"] | {"log.retention.ms": "1000"}, None) as cluster:
        eventually("the other topic is empty", lambda: not cluster.client.read(guard_rails.UNPROTECTED, 0)["records"])
        found = cluster.client.state()["topics"][guard_rails.PROTECTED]
        assert found["logs"] == stored["logs"]
        assert found["configs"] == stored["configs"] | {"retention.ms": "-1"}


@since_0_5
def test_record_of_use_is_continued(unpack, tmp_path):
    with ServiceCluster(CURRENT, tmp_path, unpack("topic-usage")["settings"], None) as cluster:
        assert topic_usage.verdicts(cluster, 1) == {"idle": "unknown", "interrupted": "unknown"}
        rows = topic_usage.unused_since(cluster, 1)
        assert "recorded for only" in rows["idle"]["reason"]
        assert "a broker failed" in rows["interrupted"]["reason"]
        for day, earlier_uses in [(3, []), (5, ["read"]), (7, ["read", "written"])]:
            assert topic_usage.verdicts(cluster, day) == dict.fromkeys(["idle", "interrupted", *earlier_uses], "unused"), day

        mirror.append(cluster, "idle", "after the upgrade")
        assert failback.values(cluster, "written") == ["day 6"] * 3
        # A node that stops with an unrecorded use marks a gap. Each use is committed before one of these changes is.
        cluster.kq("config set topic idle max.message.bytes=70000")
        cluster.kq("config set topic idle max.message.bytes=80000")
        cluster.stop()
        cluster.start(CURRENT)
        assert topic_usage.verdicts(cluster, 7) == {"interrupted": "unused", "read": "unused"}


@since_0_6
def test_start_resumes_from_the_log_checkpoint(unpack, tmp_path):
    expected = unpack("log-checkpoints")
    with ServiceCluster(CURRENT, tmp_path, expected["settings"], None) as cluster:
        check_retries(cluster.client, expected["retries"])
        assert log_checkpoints.bytes_read(cluster) < log_checkpoints.LARGE_BYTES * log_checkpoints.LARGE_BATCHES / 2
        assert cluster.client.read(log_checkpoints.TOPIC, 0) == expected["log"]


@since_0_6
def test_follower_deletes_or_keeps_records_by_the_stored_reason(unpack, tmp_path):
    expected = unpack("start-reasons")
    with fixture_ports() as ports, ServiceCluster(CURRENT, tmp_path, expected["settings"], None, "raft", ports) as cluster:

        def logs():
            return {topic: cluster.client.read(topic, 0) for topic in expected["on_leader"]}

        assert logs() == expected["on_leader"]
        warning = f"{start_reasons.EXPIRED}-0, which its leader has deleted under a shorter retention"
        eventually("health reports the kept records", lambda: warning in cluster.health())
        assert cluster.first.stop() == 0
        cluster.client.wait_in_sync()
        assert cluster.client.leader(start_reasons.EXPIRED, 0).id == start_reasons.FOLLOWER
        assert logs() == expected["on_follower"]


@since_0_6
@pytest.mark.parametrize("copy", ["old", None], ids=["unused", "used"])
def test_old_copy_of_a_directory_is_not_served(unpack, tmp_path, copy):
    """The release has stored its latest epoch in the copy that it used, with the logs that are outdated."""
    expected = unpack("directory-epochs")
    if copy:
        directory_epochs.mount(tmp_path, copy)
    with ServiceCluster(CURRENT, tmp_path, expected["settings"], None, is_whole=False) as cluster:
        directory_epochs.wait_outdated(cluster, expected["partitions"])

        cluster.stop()
        directory_epochs.mount(tmp_path, "complete")
        # The outdated replica has left the ISR, so its return counts as such an election.
        cluster.expected_errors.append("unclean election: broker 1 is the new leader")
        cluster.start(CURRENT)
        cluster.client.wait_in_sync()
        assert [cluster.client.read(directory_epochs.TOPIC, n) for n in range(directory_epochs.PARTITIONS)] == expected["logs"]


@since_0_6
def test_separate_metadata_directory_is_required_and_continued(unpack, tmp_path):
    expected = unpack("metadata-dir")
    state, retries = expected["state"], expected["retries"]
    with pytest.raises(AssertionError, match=f"(?s)exited with status.*{metadata_dir.DIRECTORY}"):
        ServiceCluster(CURRENT, tmp_path, expected["settings"] | {metadata_dir.SETTING: None}, None).start(CURRENT)

    with ServiceCluster(CURRENT, tmp_path, expected["settings"], None) as cluster:
        check(cluster.client, state)
        check_retries(cluster.client, retries)
        write_more(cluster.client, state, retries)
        cluster.crash_and_restart()
        check(cluster.client, state)
        assert metadata_dir.metadata_logs(tmp_path) == [metadata_dir.DIRECTORY]


@since_0_6
def test_pending_handover_loses_no_record_and_blocks_no_write(unpack, tmp_path):
    expected = unpack("handover")
    topic, log = handover.TOPIC, expected["log"]
    with fixture_ports() as ports, ServiceCluster(CURRENT, tmp_path, expected["settings"], None, "raft", ports) as cluster:
        # Only a controller that has read the handover writes the record that ends it.
        eventually("the handover has ended", lambda: handover.records_of_handovers(cluster) > 1)
        eventually("the leader has all records", lambda: cluster.client.read(topic, 0) == log)

        cluster.kq(f"topic elect-leaders {topic}")
        eventually("the successor leads", lambda: handover.leader(cluster) == expected["successor"])
        assert cluster.client.read(topic, 0) == log
        assert mirror.append(cluster, topic, "after the upgrade") == log["end"]


@since_0_7
def test_partitions_keep_their_commit_rules(unpack, tmp_path):
    expected = unpack("commit-sets")
    state = expected["state"]
    with fixture_ports() as ports, ServiceCluster(CURRENT, tmp_path, expected["settings"], None, DEDICATED, ports) as cluster:
        check(cluster.client, state)
        commit_sets.wait_count(cluster, commit_sets.PARTITIONS)
        assert commit_sets.rule(cluster, commit_sets.TOPIC) == commit_sets.ALL_BUT_ONE
        assert commit_sets.rule(cluster, commit_sets.SYNCED_TOPIC) == commit_sets.ALL

        for name, topic in state["topics"].items():
            append_to_each_partition(cluster, name, topic["logs"])
        cluster.crash_and_restart()
        check(cluster.client, state)

        # No setting chooses the rule of this topic, so only the cluster's stored default gives it a commit set.
        cluster.client.create("later", 1)
        commit_sets.wait_count(cluster, commit_sets.PARTITIONS + 1)


@since_0_7
@pytest.mark.parametrize("layout", [DEDICATED, "zookeeper"])
def test_crashed_member_of_a_commit_set_waits_for_a_second(unpack, tmp_path, layout):
    expected = unpack(f"comparison-{layout}")
    topic, logs = commit_sets.TOPIC, expected["logs"]
    with fixture_ports() as ports:
        cluster = ServiceCluster(CURRENT, tmp_path, expected["settings"], None, layout, ports, is_whole=False)
        cluster.held_back = {2, 3}

        def read_all():
            return [cluster.client.read(topic, partition) for partition in range(len(logs))]

        with cluster:
            # One log is now enough for a partition without a commit set, so only the stored sets prevent an election.
            cluster.kq(f"config set topic {topic} min.insync.replicas=1")
            comparison.check_stays_leaderless(cluster)
            cluster.kq(f"config unset topic {topic} min.insync.replicas")

            cluster.held_back = {3}
            cluster.start(CURRENT)
            cluster.client.wait_in_sync()
            assert read_all() == logs
            append_to_each_partition(cluster, topic, logs)

            cluster.held_back = set()
            cluster.start(CURRENT)
            cluster.client.wait_in_sync()
            commit_sets.wait_count(cluster, commit_sets.PARTITIONS)

            # This makes a broker lead that had to copy records.
            assert cluster.nodes[2].stop() == 0
            cluster.client.wait_in_sync()
            assert read_all() == logs


@since_0_7
def test_backup_keeps_the_default_commit_rule(unpack, tmp_path):
    """A restore from a backup without the rule would change the new cluster's default to `all`."""
    with empty_cluster(unpack("restore-points"), tmp_path, "raft") as cluster:
        cluster.kq("restore --all -y")
        cluster.client.create("later", 1, {"min.insync.replicas": "2"})
        assert commit_sets.rule(cluster, "later") == commit_sets.ALL_BUT_ONE


@since_0_7
def test_directory_with_old_dot_files_is_not_outdated(unpack, tmp_path):
    """Only broker-epoch-checkpoint has the latest epoch, as when `mv` has taken the logs away for a run and brought them back."""
    expected = unpack("directory-epochs")
    directory_epochs.mount(tmp_path, "complete")
    for path in (tmp_path / directory_epochs.COPIES / "old").glob(".*"):
        shutil.copy(path, directory_epochs.second_directory(tmp_path))

    cluster = ServiceCluster(CURRENT, tmp_path, expected["settings"], None)
    # The release has run with an outdated copy, so the replica has left the ISR.
    cluster.expected_errors.append("unclean election: broker 1 is the new leader")
    with cluster:
        assert [cluster.client.read(directory_epochs.TOPIC, n) for n in range(directory_epochs.PARTITIONS)] == expected["logs"]
