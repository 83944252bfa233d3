"""The current build continues an earlier release's bucket, mirror, schemas, tokens and streams group, and restores its bucket."""

import json
import subprocess

import bucket
import pytest
import schemas
import streams
import tokens
from features import FILTER_FIELDS, JOB_COUNT
from nodes import CURRENT, TIMEOUT_S, eventually
from relay import relay
from services import ServiceCluster
from test_fixtures import FIXTURES, RELEASES, check, check_retries, write_more

import mirror

RELEASES_WITHOUT_SERVICES = ("8bd6161", "f8c150d9")
RELEASES_BEFORE_0_5 = (*RELEASES_WITHOUT_SERVICES, "3b140b85", "1dddd6ac")
POLICY_VIOLATION = 44


@pytest.fixture(params=[release for release in RELEASES if release not in RELEASES_WITHOUT_SERVICES])
def expected(request, tmp_path):
    subprocess.run(["tar", "-xf", FIXTURES / request.param / "services.tar.xz", "-C", tmp_path], check=True, timeout=TIMEOUT_S)
    return json.loads((tmp_path / "expected.json").read_text()) | {"release": request.param}


@pytest.fixture
def cluster(expected, tmp_path):
    with ServiceCluster(CURRENT, tmp_path, expected["settings"], tmp_path / "bucket") as upgraded:
        yield upgraded


def empty_cluster(expected, directory, layout):
    # The restored topics have one replica. The release's short session could expire on a loaded machine.
    settings = expected["settings"] | {"min.insync.replicas": "1", "broker.session.timeout.ms": "30000"}
    return ServiceCluster(CURRENT, directory / "empty", settings, directory / "bucket", layout)


def logs(state):
    return {name: topic["logs"] for name, topic in state["topics"].items()}


def deleted_ids(expected):
    return {row["topic"]: row["id"] for row in expected["backup"] if row["deleted"]}


def test_bucket_is_continued(cluster, expected, tmp_path):
    state, retries = expected["state"], expected["retries"]
    listed = {row["id"]: row for row in bucket.backed_up(cluster)}
    assert len(listed) == len(expected["backup"])
    for row in expected["backup"]:
        assert {name: listed[row["id"]][name] for name in row} == row
    check(cluster.client, state)
    bucket.check_logs(cluster, logs(state))
    check_retries(cluster.client, retries)
    cluster.features.check(expected["features"])

    write_more(cluster.client, state, retries)
    bucket.wait_uploaded(cluster)
    cluster.crash_and_restart()
    check(cluster.client, state)

    # The bucket now has objects of both builds in the same partitions.
    cluster.stop()
    with empty_cluster(expected, tmp_path, "single") as restored:
        restored.kq("restore --all -y --allow-data-loss")
        # The new topic of this name may not have reached the metadata backup yet.
        bucket.check_logs(restored, logs(state) | {"deleted": []})


def test_deleted_topics_are_restored(cluster, expected):
    cluster.kq("restore deleted -y")
    cluster.kq("restore --as earlier -y " + deleted_ids(expected)["recreated"])
    bucket.check_logs(cluster, {"deleted": expected["deleted"]["deleted"], "earlier": expected["deleted"]["recreated"]})


def test_old_objects_are_deleted_when_due(cluster, expected):
    (orders,) = (row["id"] for row in expected["backup"] if row["topic"] == "orders")
    due = [bucket.segments(cluster.bucket, topic_id) for topic_id in (orders, *deleted_ids(expected).values())]
    assert all(due)
    kept = bucket.segments(cluster.bucket).difference(*due)
    cluster.kq("config set cluster remote.log.delete.grace.ms=0")
    cluster.kq("config set topic orders retention.bytes=0 --allow-data-loss")
    eventually("only the other topics have segments", lambda: bucket.segments(cluster.bucket) == kept)
    bucket.check_logs(cluster, logs(expected["state"]) | {"orders": []})


def test_bucket_is_restored_into_an_empty_cluster(expected, tmp_path):
    state = expected["state"]
    live = {row["topic"]: row["type"] for row in expected["backup"] if not row["deleted"]}
    with empty_cluster(expected, tmp_path, "raft") as cluster:
        methods = {row["topic"]: row["method"] for row in cluster.kq("restore --all -y --allow-data-loss")["topics"]}
        assert methods == {name: "in-place" if kind == "tiered" else "copy" for name, kind in live.items()}
        cluster.client.wait_in_sync()
        bucket.check_logs(cluster, logs(state) | expected["mirror"]["logs"])
        found = cluster.client.state()
        for name, kind in live.items():
            assert found["topics"][name]["configs"] == state["topics"][name]["configs"], name
            assert (found["topics"][name]["id"] == state["topics"][name]["id"]) == (kind == "tiered"), name
        assert found["cluster_configs"].items() >= state["cluster_configs"].items()
        assert found["groups"] == state["groups"] | {streams.GROUP: expected["streams"]["offsets"]}
        start, lag = expected["features"]["share_position"]
        if expected["release"] in RELEASES_BEFORE_0_5:
            # Their backups have a share group's start offset, but no acknowledgements above it.
            lag = JOB_COUNT - start
        cluster.features.check(expected["features"] | {"share_position": [start, lag]})
        # This logs in with a restored password. Tokens are not backed up.
        assert tokens.describe(cluster) == []
        schemas.check(cluster, expected["schemas"])
        assert min(schemas.evolve(cluster)) > 10_000

        check_retries(cluster.client, expected["retries"])
        write_more(cluster.client, found, expected["retries"])
        bucket.wait_uploaded(cluster)
        bucket.check_logs(cluster, logs(found))


def test_mirror_catches_up_and_fails_over(cluster, expected, tmp_path):
    stored = expected["mirror"]
    assert mirror.state(cluster) == stored
    assert mirror.has_acl(cluster)
    with pytest.raises(AssertionError, match=f"'error': {POLICY_VIOLATION}"):
        mirror.append(cluster, mirror.RUNNING, "refused")

    # The mirror logs in with its stored credentials, which it sends only to its stored address.
    with (ServiceCluster(CURRENT, tmp_path / "source", expected["settings"], None) as source,
          relay((source.first.host, source.first.sasl_port))):
        mirror.wait_copied(cluster, source, [mirror.RUNNING])
        bucket.check_logs(cluster, {topic: stored["logs"][topic] for topic in (mirror.PAUSED, mirror.STOPPED)})
        # A mirror deletes only the ACLs that it remembers having created.
        source.features.any_node("DeleteAcls", 3, Filters=[dict(zip(FILTER_FIELDS, mirror.ACL))])
        eventually("the mirrored ACL is deleted", lambda: not mirror.has_acl(cluster))

        cluster.crash_and_restart()
        cluster.kq(f"mirror resume {mirror.NAME} -t {mirror.PAUSED}")
        mirror.wait_copied(cluster, source, [mirror.RUNNING, mirror.PAUSED])
        cluster.kq(f"mirror failover {mirror.NAME} -y")
    assert "excluded" not in cluster.client.topics()
    for topic in mirror.TOPICS:
        end = cluster.client.read(topic, 0)["end"]
        assert mirror.append(cluster, topic, "after the failover") == end


def test_schemas_keep_their_ids_and_rules(cluster, expected):
    new_ids = [schemas.LAST_ID + n for n in (1, 2, 3)]
    schemas.check(cluster, expected["schemas"])
    assert schemas.evolve(cluster) == new_ids
    added = {f"/schemas/ids/{n}": schemas.call(cluster, "GET", f"/schemas/ids/{n}") for n in new_ids}
    cluster.crash_and_restart()
    schemas.check(cluster, expected["schemas"] | added)


def test_token_logs_in_until_it_is_deleted(cluster, expected):
    token = expected["tokens"]["live"]
    assert tokens.describe(cluster) == [token]
    assert tokens.can_log_in(cluster, token)
    assert not tokens.can_log_in(cluster, expected["tokens"]["deleted"])
    renewed = tokens.renew(cluster, token, 2 * tokens.CENTURY_MS)
    assert renewed["ExpiryTimestamp"] > token["ExpiryTimestamp"]
    cluster.crash_and_restart()
    assert tokens.describe(cluster) == [renewed]
    tokens.delete(cluster, token)
    eventually("the token is refused", lambda: not tokens.can_log_in(cluster, token))


def test_streams_members_keep_their_tasks(cluster, expected):
    stored = expected["streams"]
    assert streams.describe(cluster) == stored["description"]
    assert cluster.client.committed(streams.GROUP) == stored["offsets"]
    assert [streams.heartbeat(cluster, member) for member in stored["members"]] == stored["members"]
    streams.commit(cluster, stored["members"][0], 2)
    streams.rebalance(cluster, [*stored["members"], streams.join(cluster, "third")])
    description = streams.describe(cluster)
    cluster.crash_and_restart()
    assert streams.describe(cluster) == description
    assert cluster.client.committed(streams.GROUP) == [[streams.SOURCE, 0, 2, ""]]
