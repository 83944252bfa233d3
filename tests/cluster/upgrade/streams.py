"""A streams group whose members outlive the broker's upgrade. A member is a dict with the fields of its next heartbeat."""

from typing import Any

from cluster_client import FEATURE_PREFIX
from features import GROUP_KEY
from nodes import eventually
from services import ServiceCluster

GROUP = "word-count"
SOURCE, REPARTITION, CHANGELOG = (f"{FEATURE_PREFIX}{name}" for name in ("words", "repartition", "changelog"))
ROLES = ("ActiveTasks", "StandbyTasks", "WarmupTasks")
TASKS, STATEFUL_TASKS = ["0_0", "0_1", "1_0", "1_1"], ["1_0", "1_1"]
SUBTOPOLOGIES = [
    {"SubtopologyId": "0", "SourceTopics": [SOURCE], "RepartitionSinkTopics": [REPARTITION]},
    {
        "SubtopologyId": "1",
        "RepartitionSourceTopics": [{"Name": REPARTITION}],
        "StateChangelogTopics": [{"Name": CHANGELOG, "TopicConfigs": [{"Key": "cleanup.policy", "Value": "compact"}]}],
    },
]

Member = dict[str, Any]


def describe(cluster: ServiceCluster) -> dict[str, Any]:
    (group,) = cluster.features.coordinator(GROUP_KEY, GROUP, "StreamsGroupDescribe", 0, GroupIds=[GROUP])["Groups"]
    group["Members"].sort(key=lambda member: member["MemberId"])
    return group


def heartbeat(cluster: ServiceCluster, member: Member, **fields: Any) -> Member:
    reply = cluster.features.coordinator(GROUP_KEY, GROUP, "StreamsGroupHeartbeat", 0, GroupId=GROUP, **member | fields)
    return member | {name: reply[name] for name in ("MemberEpoch", *ROLES) if reply[name] is not None}


def join(cluster: ServiceCluster, name: str) -> Member:
    return heartbeat(
        cluster,
        {"MemberId": name, "MemberEpoch": 0} | {role: [] for role in ROLES},
        RebalanceTimeoutMs=600_000,
        Topology={"Subtopologies": SUBTOPOLOGIES},
        ProcessId=f"process-{name}",
        RackId=f"rack-{name}",
        UserEndpoint={"Host": f"{name}.invalid", "Port": 40000},
        ClientTags=[{"Key": "zone", "Value": name}],
    )


def tasks(members: list[Member], role: str) -> list[str]:
    return sorted(f"{ids['SubtopologyId']}_{n}" for member in members for ids in member[role] for n in ids["Partitions"])


def rebalance(cluster: ServiceCluster, members: list[Member]) -> list[Member]:
    """Sends heartbeats until each member is active, each task has one owner, and each stateful task has a standby."""

    def is_stable() -> bool:
        nonlocal members
        members = [heartbeat(cluster, member) for member in members]
        assert (tasks(members, "ActiveTasks"), tasks(members, "StandbyTasks")) == (TASKS, STATEFUL_TASKS), members
        return all(member["ActiveTasks"] for member in members) and describe(cluster)["GroupState"] == "Stable"

    eventually(f"{GROUP} is stable", is_stable)
    return members


def commit(cluster: ServiceCluster, member: Member, offset: int) -> None:
    identity = {"GroupId": GROUP, "MemberId": member["MemberId"], "GenerationIdOrMemberEpoch": member["MemberEpoch"]}
    topics = [{"Name": SOURCE, "Partitions": [{"PartitionIndex": 0, "CommittedOffset": offset}]}]
    cluster.features.coordinator(GROUP_KEY, GROUP, "OffsetCommit", 9, Topics=topics, **identity)


def write(cluster: ServiceCluster, records: bytes) -> dict[str, Any]:
    cluster.client.create(SOURCE, 2)
    cluster.client.produce(SOURCE, 0, records)
    cluster.kq(f"config set group {GROUP} streams.num.standby.replicas=1")
    *members, departed = rebalance(cluster, [join(cluster, name) for name in ("first", "second", "departed")])
    heartbeat(cluster, departed, MemberEpoch=-1)
    members = rebalance(cluster, members)
    commit(cluster, members[0], 1)
    return {"members": members, "description": describe(cluster), "offsets": [[SOURCE, 0, 1, ""]]}
