"""A mirror that logs in to its source, with a topic in each lasting state: writes it for a fixture, and reads it back."""

from typing import Any

from cluster_client import FEATURE_PREFIX, batch
from features import ACL_FIELDS, ALLOW, LITERAL, READ, TOPIC
from nodes import FIXTURE_HOST, FIXTURE_LOCK_PORT, eventually
from services import UNHEALTHY, ServiceCluster

NAME, GROUP, USER = "standby", "mirrored-group", "mirror"
TOPICS = RUNNING, PAUSED, STOPPED = [f"{FEATURE_PREFIX}mirror-{state}" for state in ("running", "paused", "stopped")]
ACL = [TOPIC, RUNNING, LITERAL, "User:carol", "*", READ, ALLOW]
CREDENTIALS = f"""security.protocol=SASL_PLAINTEXT
sasl.mechanism=SCRAM-SHA-256
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="{USER}" password="fixture";
"""
# The source's address in the fixture, because its real port may belong to another program later. These tests reserve
# this one.
PARKED_SOURCE = f"{FIXTURE_HOST}:{FIXTURE_LOCK_PORT}"


def address(source: ServiceCluster) -> str:
    return f"{source.first.host}:{source.first.sasl_port}"


def append(cluster: ServiceCluster, topic: str, value: str) -> int:
    """Writes three records."""
    return cluster.client.produce(topic, 0, batch([[1_700_000_000_000, f"key-{n}", value, []] for n in range(3)]))


def wait_copied(cluster: ServiceCluster, source: ServiceCluster, topics: list[str]) -> None:
    def is_copied() -> bool:
        for topic in topics:
            assert topic in cluster.client.topics() and cluster.client.read(topic, 0) == source.client.read(topic, 0), topic
        return cluster.client.committed(GROUP) == source.client.committed(GROUP)

    eventually(f"{topics} and the offsets of {GROUP} are copied", is_copied)


def has_acl(cluster: ServiceCluster) -> bool:
    return ACL in cluster.features.security(cluster.first)["acls"]


def state(cluster: ServiceCluster) -> dict[str, Any]:
    status = cluster.kq(f"mirror status {NAME}", (0, UNHEALTHY))
    return {name: status["mirror"][0][name] for name in ("state", "source", "source_cluster_id", "acls", "settings")} | {
        "topics": {row["topic"]: row["state"] for row in status["topics"]},
        "logs": {topic: [cluster.client.read(topic, 0)] for topic in TOPICS},
        "offsets": cluster.client.committed(GROUP),
    }


def write(cluster: ServiceCluster, source: ServiceCluster) -> dict[str, Any]:
    source.features.set_password(USER, 1, "fixture")
    source.features.any_node("CreateAcls", 3, Creations=[dict(zip(ACL_FIELDS, ACL))])
    for topic in [*TOPICS, "excluded"]:
        source.client.create(topic, 1, {"max.message.bytes": "70000"})
        append(source, topic, "copied by the release")
    source.client.commit(GROUP, [[RUNNING, 0, 2, "from the source"]])
    (cluster.directory / "source.properties").write_text(CREDENTIALS)
    flags = "--from-config source.properties --acls --exclude-topics excluded -c sync.interval.ms=200"
    cluster.kq(f"mirror create {NAME} --from {address(source)} {flags}")
    wait_copied(cluster, source, TOPICS)
    eventually("the ACL is copied", lambda: has_acl(cluster))
    cluster.kq(f"mirror pause {NAME} -t {PAUSED}")
    cluster.kq(f"mirror failover {NAME} -t {STOPPED} -y")
    cluster.kq(f"mirror update {NAME} --from {PARKED_SOURCE} --from-config source.properties")
    stored = state(cluster)
    assert stored["topics"] == {RUNNING: "mirroring", PAUSED: "paused", STOPPED: "stopped"}, stored
    return stored
