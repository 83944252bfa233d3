"""Transactions, a share group, ACLs, users and quotas: writes them for a fixture, reads them back, and continues them."""

import hashlib
import sys
from contextlib import closing
from pathlib import Path
from typing import Any

from cluster_client import FEATURE_PREFIX, Client, connect
from confluent_kafka import Consumer, KafkaError, TopicPartition
from kafka import KafkaProducer
from kafka.errors import KafkaError as KafkaPythonError
from kafka.errors import TopicAuthorizationFailedError
from nodes import TIMEOUT_S, Node, eventually

sys.path.append(str(Path(__file__).parents[2] / "clients"))
import messages
import raw

PAYMENTS, JOBS = f"{FEATURE_PREFIX}payments", f"{FEATURE_PREFIX}jobs"
CONSUMER_GROUP, SHARE_GROUP = "billing", "workers"
SETTINGS = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
    "sasl.enabled.mechanisms": "SCRAM-SHA-256,SCRAM-SHA-512",
    "transaction.state.log.num.partitions": "2",
    "share.coordinator.state.topic.num.partitions": "2",
}
JOB_COUNT = 8
# Key types of FindCoordinator.
GROUP_KEY, TRANSACTION_KEY = 0, 1
# The resource type of group settings.
GROUP_CONFIGS = 32
# Acknowledgement types.
ACCEPT, RELEASE, REJECT = 1, 2, 3
# Codes in ACLs.
ANY, TOPIC, GROUP, LITERAL, PREFIXED, READ, WRITE, DENY, ALLOW = 1, 2, 3, 3, 4, 3, 4, 2, 3
ACL_FIELDS = ("ResourceType", "ResourceName", "ResourcePatternType", "Principal", "Host", "Operation", "PermissionType")
FILTER_FIELDS = ("ResourceTypeFilter", "ResourceNameFilter", "PatternTypeFilter", "PrincipalFilter", "HostFilter")
FILTER_FIELDS += ACL_FIELDS[-2:]
ACLS = [
    [TOPIC, FEATURE_PREFIX, PREFIXED, "User:alice", "*", WRITE, ALLOW],
    [TOPIC, JOBS, LITERAL, "User:alice", "*", WRITE, DENY],
    [GROUP, "*", LITERAL, "User:CN=bob,O=Café", "192.0.2.7", READ, ALLOW],
]
DELETED_ACL = [TOPIC, PAYMENTS, LITERAL, "User:alice", "*", WRITE, DENY]
SCRAM_HASHES = {1: "sha256", 2: "sha512"}
SCRAM_ITERATIONS = 4096
TRANSACTIONAL_ATTRIBUTE = 0x10


def call(node: Node, api: str, version: int, **fields: Any) -> dict[str, Any]:
    with connect(node) as connection:
        return checked(messages.call(connection, api, version, **fields))


def checked(reply: dict[str, Any]) -> dict[str, Any]:
    assert not any(messages.error_codes(reply)), reply
    return reply


class Features:
    def __init__(self, client: Client) -> None:
        self.client = client

    def any_node(self, api: str, version: int, **fields: Any) -> dict[str, Any]:
        return call(self.client.cluster.running()[0], api, version, **fields)

    def coordinator(self, key_type: int, key: str, api: str, version: int, **fields: Any) -> dict[str, Any]:
        """Retries, because the coordinator may be moving or loading, or still writing the previous markers."""

        def attempt() -> dict[str, Any]:
            node_id = self.any_node("FindCoordinator", 3, Key=key, KeyType=key_type)["NodeId"]
            return call(self.client.cluster.nodes[node_id], api, version, **fields)

        return eventually(f"{api} for {key} succeeds", attempt)

    # Transactions. A producer is a dict with the fields TransactionalId, ProducerId and ProducerEpoch.

    def init_producer(self, name: str) -> dict[str, Any]:
        reply = self.coordinator(TRANSACTION_KEY, name, "InitProducerId", 4, TransactionalId=name, TransactionTimeoutMs=900_000)
        return {"TransactionalId": name, "ProducerId": reply["ProducerId"], "ProducerEpoch": reply["ProducerEpoch"]}

    def send(self, producer: dict[str, Any], sequence: int, value: str) -> None:
        """Writes to both partitions. This version of Produce adds them to the transaction (KIP-890)."""
        identity = (producer["ProducerId"], producer["ProducerEpoch"], sequence)
        records = raw.batch([(None, value.encode())], producer=identity, attributes=TRANSACTIONAL_ATTRIBUTE)
        for partition in (0, 1):
            data = [{"Name": PAYMENTS, "PartitionData": [{"Index": partition, "Records": records}]}]
            fields = {"TransactionalId": producer["TransactionalId"], "Acks": -1, "TimeoutMs": 20_000, "TopicData": data}
            eventually(
                f"{value} is written",
                lambda p=partition, fields=fields: call(self.client.leader(PAYMENTS, p), "Produce", 12, **fields),
            )

    def begin(self, name: str, offset: int | None) -> dict[str, Any]:
        """Opens a transaction that writes its own name, and commits `offset` for the consumer group."""
        producer = self.init_producer(name)
        self.send(producer, 0, name)
        if offset is not None:
            topics = [{"Name": PAYMENTS, "Partitions": [{"PartitionIndex": 0, "CommittedOffset": offset}]}]
            self.coordinator(GROUP_KEY, CONSUMER_GROUP, "TxnOffsetCommit", 5, GroupId=CONSUMER_GROUP, Topics=topics, **producer)
        return producer

    def end(self, producer: dict[str, Any], commit: bool, version: int) -> None:
        """Version 5 bumps the producer's epoch, and version 3 does not."""
        self.coordinator(TRANSACTION_KEY, producer["TransactionalId"], "EndTxn", version, Committed=commit, **producer)

    def transactions(self) -> dict[str, Any]:
        listed = [call(node, "ListTransactions", 0)["TransactionStates"] for node in self.client.cluster.running()]
        names = sorted(row["TransactionalId"] for rows in listed for row in rows)
        replies = [self.coordinator(TRANSACTION_KEY, name, "DescribeTransactions", 0, TransactionalIds=[name]) for name in names]
        return {name: reply["TransactionStates"][0] for name, reply in zip(names, replies)}

    def read_committed(self) -> list[list[str]]:
        """The values of each partition, up to its last stable offset."""
        settings = {"group.id": "unused", "enable.auto.commit": False, "enable.partition.eof": True, "fetch.wait.max.ms": 10}
        values: list[list[str]] = [[], []]
        with closing(Consumer({"bootstrap.servers": self.client.cluster.bootstrap, "log_level": 0, **settings})) as consumer:
            # Otherwise librdkafka looks up the leaders only on its next timer.
            consumer.list_topics(PAYMENTS, TIMEOUT_S)
            consumer.assign([TopicPartition(PAYMENTS, partition, 0) for partition in (0, 1)])
            unfinished = {0, 1}
            while unfinished:
                message = consumer.poll(TIMEOUT_S)
                assert message is not None, f"partitions {unfinished} of {PAYMENTS} do not end"
                if message.error():
                    assert message.error().code() == KafkaError._PARTITION_EOF, message.error()
                    unfinished.discard(message.partition())
                else:
                    values[message.partition()].append(message.value().decode())
        return values

    # The share group.

    def take_jobs(self, member: str, decisions: dict[int, int], group: str = SHARE_GROUP, queue: str = JOBS) -> dict[int, int]:
        """Acquires all available records, acknowledges some and releases the others. Returns their delivery counts."""
        ids = {"GroupId": group, "MemberId": member}

        def heartbeat(epoch: int) -> dict[str, Any]:
            fields = {"MemberEpoch": epoch, "SubscribedTopicNames": [queue] if epoch == 0 else None, **ids}
            return self.coordinator(GROUP_KEY, group, "ShareGroupHeartbeat", 1, **fields)

        eventually(f"{member} has an assignment", lambda: (heartbeat(0)["Assignment"] or {}).get("TopicPartitions"))
        topic_id = self.client.topics()[queue]["id"]
        with connect(self.client.leader(queue, 0)) as connection:

            def acquire() -> list[dict[str, int]]:
                topics = [{"TopicId": topic_id, "Partitions": [{"PartitionIndex": 0}]}]
                limits = {"MaxWaitMs": 1000, "MinBytes": 1, "MaxRecords": 100, "BatchSize": 100}
                reply = checked(messages.call(connection, "ShareFetch", 1, Topics=topics, **limits, **ids))
                return [span for topic in reply["Responses"] for p in topic["Partitions"] for span in p["AcquiredRecords"]]

            spans = eventually(f"{member} acquires records", acquire)
            counts = {n: span["DeliveryCount"] for span in spans for n in range(span["FirstOffset"], span["LastOffset"] + 1)}
            batches = [{"FirstOffset": n, "LastOffset": n, "AcknowledgeTypes": [decisions.get(n, RELEASE)]} for n in counts]
            topics = [{"TopicId": topic_id, "Partitions": [{"PartitionIndex": 0, "AcknowledgementBatches": batches}]}]
            checked(messages.call(connection, "ShareAcknowledge", 1, ShareSessionEpoch=-1, Topics=topics, **ids))
        heartbeat(-1)
        return counts

    def share_position(self) -> list[int]:
        """The start offset and the lag."""
        groups = [{"GroupId": SHARE_GROUP, "Topics": [{"TopicName": JOBS, "Partitions": [0]}]}]
        reply = self.coordinator(GROUP_KEY, SHARE_GROUP, "DescribeShareGroupOffsets", 1, Groups=groups)
        (partition,) = reply["Groups"][0]["Topics"][0]["Partitions"]
        return [partition["StartOffset"], partition["Lag"]]

    # ACLs, users and quotas.

    def set_password(self, user: str, mechanism: int, password: str) -> None:
        salt = f"salt of {user}".encode()
        salted = hashlib.pbkdf2_hmac(SCRAM_HASHES[mechanism], password.encode(), salt, SCRAM_ITERATIONS)
        row = {"Name": user, "Mechanism": mechanism, "Iterations": SCRAM_ITERATIONS, "Salt": salt, "SaltedPassword": salted}
        self.any_node("AlterUserScramCredentials", 0, Upsertions=[row])

    def set_quota(self, entity: dict[str, str | None], key: str, value: float | None) -> None:
        """A name of None is the default entity, and a value of None deletes the quota."""
        names = [{"EntityType": kind, "EntityName": name} for kind, name in entity.items()]
        operation = {"Key": key, "Value": value or 0, "Remove": value is None}
        self.any_node("AlterClientQuotas", 1, Entries=[{"Entity": names, "Ops": [operation]}])

    def security(self, node: Node) -> dict[str, Any]:
        everything = dict(zip(FILTER_FIELDS, [ANY, None, ANY, None, None, ANY, ANY]))
        resources = call(node, "DescribeAcls", 3, **everything)["Resources"]
        users = call(node, "DescribeUserScramCredentials", 0, Users=None)["Results"]
        quotas = call(node, "DescribeClientQuotas", 1)["Entries"]
        return {
            "acls": sorted(
                [r["ResourceType"], r["ResourceName"], r["PatternType"], *acl.values()] for r in resources for acl in r["Acls"]
            ),
            "users": {user["User"]: sorted(info["Mechanism"] for info in user["CredentialInfos"]) for user in users},
            "quotas": {
                ",".join(sorted(f"{part['EntityType']}={part['EntityName']}" for part in quota["Entity"])): {
                    value["Key"]: value["Value"] for value in quota["Values"]
                }
                for quota in quotas
            },
        }

    # The steps of a fixture's life.

    def write_first(self) -> None:
        """Needs all nodes, because it creates the internal topics."""
        self.client.create(PAYMENTS, 2)
        self.end(self.begin("committed", 1), True, 5)
        self.end(self.begin("aborted", 2), False, 5)

        self.client.create(JOBS, 1)
        self.client.produce(JOBS, 0, raw.batch([(None, b"job %d" % n) for n in range(JOB_COUNT)]))
        config = {"Name": "share.auto.offset.reset", "ConfigOperation": 0, "Value": "earliest"}
        group = {"ResourceType": GROUP_CONFIGS, "ResourceName": SHARE_GROUP, "Configs": [config]}
        self.any_node("IncrementalAlterConfigs", 1, Resources=[group])
        assert self.take_jobs("first", {0: ACCEPT, 1: ACCEPT, 4: REJECT}) == dict.fromkeys(range(JOB_COUNT), 1)

        self.any_node("CreateAcls", 3, Creations=[dict(zip(ACL_FIELDS, acl)) for acl in [*ACLS, DELETED_ACL]])
        for user, mechanism, password in [("alice", 1, "password 1"), ("alice", 2, "replaced"), ("deleted", 1, "gone")]:
            self.set_password(user, mechanism, password)
        self.set_quota({"user": "alice"}, "producer_byte_rate", 1_000_000)
        self.set_quota({"user": "alice"}, "consumer_byte_rate", 2_000_000)
        self.set_quota({"user": "bob", "client-id": None}, "request_percentage", 12.5)

    def write_last(self) -> dict[str, Any]:
        """Changes and deletes some of the first writes, and leaves two transactions open. Returns the state."""
        self.end(self.begin("committed-v1", 3), True, 3)
        self.end(self.begin("aborted-v1", 4), False, 3)
        self.begin("open", 5)
        self.begin("abandoned", None)
        self.end(self.begin("behind", None), True, 5)
        assert self.take_jobs("second", {6: ACCEPT}) == dict.fromkeys([2, 3, 5, 6, 7], 2)
        self.any_node("DeleteAcls", 3, Filters=[dict(zip(FILTER_FIELDS, DELETED_ACL))])
        self.set_password("alice", 2, "password 2")
        self.any_node("AlterUserScramCredentials", 0, Deletions=[{"Name": "deleted", "Mechanism": 1}])
        self.set_quota({"user": "alice"}, "consumer_byte_rate", None)
        return eventually("the release returns what was written", self.verified_state)

    def verified_state(self) -> dict[str, Any]:
        state = self.state()
        assert {name: row["TransactionState"] for name, row in state["transactions"].items()} == {
            **dict.fromkeys(["committed", "committed-v1", "behind"], "CompleteCommit"),
            **dict.fromkeys(["aborted", "aborted-v1"], "CompleteAbort"),
            **dict.fromkeys(["open", "abandoned"], "Ongoing"),
        }, state
        assert state["read_committed"] == [["committed", "committed-v1"]] * 2, state
        assert state["share_position"] == [2, 4], state
        assert state["acls"] == sorted(ACLS) and state["users"] == {"alice": [1, 2]}, state
        quotas = {"user=alice": {"producer_byte_rate": 1_000_000}, "client-id=None,user=bob": {"request_percentage": 12.5}}
        assert state["quotas"] == quotas, state
        return state

    def state(self) -> dict[str, Any]:
        security = [self.security(node) for node in self.client.cluster.running()]
        assert all(view == security[0] for view in security), security
        return security[0] | {
            "transactions": self.transactions(),
            "read_committed": self.read_committed(),
            "share_position": self.share_position(),
        }

    def check(self, expected: dict[str, Any]) -> None:
        def matches() -> bool:
            found = self.state()
            for name, part in expected.items():
                assert found[name] == part, f"{name}: {found[name]} instead of {part}"
            return True

        eventually("the coordinators and all nodes return the stored state", matches)

    def resume(self, expected: dict[str, Any]) -> None:
        """Continues the work that the fixture left unfinished, and uses its credentials and ACLs."""
        stored = expected["transactions"]
        producer = {field: stored["open"][field] for field in ("TransactionalId", "ProducerId", "ProducerEpoch")}
        self.send(producer, 1, "resumed")
        self.end(producer, True, 5)
        # A new instance of the producer aborts the open transaction.
        successor, abandoned = self.init_producer("abandoned"), stored["abandoned"]
        assert successor["ProducerId"] == abandoned["ProducerId"] and successor["ProducerEpoch"] > abandoned["ProducerEpoch"]
        values = ["committed", "committed-v1", "open", "behind", "resumed"]
        eventually(f"read_committed returns {values}", lambda: self.read_committed() == [values] * 2)
        eventually("the pending offset is committed", lambda: self.client.committed(CONSUMER_GROUP) == [[PAYMENTS, 0, 5, ""]])

        assert self.take_jobs("third", dict.fromkeys(range(JOB_COUNT), ACCEPT)) == dict.fromkeys([2, 3, 5, 7], 3)
        eventually("the queue is empty", lambda: self.share_position() == [JOB_COUNT, 0])

        for mechanism, password in [("SCRAM-SHA-256", "password 1"), ("SCRAM-SHA-512", "password 2")]:
            assert self.write_as_alice(mechanism, password) == [None, TopicAuthorizationFailedError]

    def write_as_alice(self, mechanism: str, password: str) -> list[type[KafkaPythonError] | None]:
        """The error of a write to each of the two topics."""
        node = self.client.cluster.running()[0]
        producer = KafkaProducer(
            bootstrap_servers=f"{node.host}:{node.sasl_port}",
            security_protocol="SASL_PLAINTEXT",
            sasl_mechanism=mechanism,
            sasl_plain_username="alice",
            sasl_plain_password=password,
            enable_idempotence=False,
        )
        errors: list[type[KafkaPythonError] | None] = []
        with closing(producer):
            for topic in (PAYMENTS, JOBS):
                try:
                    producer.send(topic, b"from alice").get(TIMEOUT_S)
                    errors.append(None)
                except KafkaPythonError as error:
                    errors.append(type(error))
        return errors
