"""What Apache Kafka 4.4.0 answers to each API when the principal has no rights.

An answer is the list of the response's error codes in wire order, or CLOSED. The table was recorded from a running
Kafka, and `KQ_BROKER=kafka pytest tests/clients/test_authorization.py` verifies it.
"""
import collections
import ssl

import messages
import raw

CLOSED = "closed"
# A topic and a group that exist, and that no response may name unless the request does.
TOPIC, GROUP, TRANSACTIONAL_ID = "hidden-topic", "hidden-group", "hidden-transaction"
TOPIC_RESOURCE, BROKER_RESOURCE, LOGGER_RESOURCE, GROUP_RESOURCE = 2, 4, 8, 32
ANY_ACL = {"ResourceTypeFilter": 1, "ResourceNameFilter": None, "PatternTypeFilter": 1, "PrincipalFilter": None,
           "HostFilter": None, "Operation": 1, "PermissionType": 1}

# `version` is None for the latest one.
Row = collections.namedtuple("Row", "api version fields on_broker on_controller")


def rows(topic_id):
    def topics(name="Name", partitions="Partitions", each=0):
        return [{name: TOPIC, partitions: [each]}]

    def configs(resource_type, name):
        return {"Resources": [{"ResourceType": resource_type, "ResourceName": name}]}

    def produce(attributes=0):
        records = raw.batch([(None, b"denied")], producer=(1, 0, 0), attributes=attributes)
        data = {"Name": TOPIC, "TopicId": topic_id, "PartitionData": [{"Records": records}]}
        return {"Acks": -1, "TimeoutMs": 1000, "TopicData": [data]}

    group, member = {"GroupId": GROUP}, {"GroupId": GROUP, "MemberId": "m"}
    txn, timeout = {"TransactionalId": TRANSACTIONAL_ID}, {"TimeoutMs": 5000}
    partitions, indexes = topics(each={}), topics(partitions="PartitionIndexes")
    fetch = {"Topics": [{"Topic": TOPIC, "TopicId": topic_id, "Partitions": [{"PartitionMaxBytes": 1000}]}]}
    by_id = [{"Name": None, "TopicId": topic_id}]
    acl = {"ResourceType": 2, "ResourceName": "*", "ResourcePatternType": 3, "Principal": "User:nobody", "Host": "*",
           "Operation": 2, "PermissionType": 3}
    quota = {"Entity": [{"EntityType": "user", "EntityName": "nobody"}],
             "Ops": [{"Key": "producer_byte_rate", "Value": 1000}]}
    credential = {"Name": "new", "Mechanism": 1, "Iterations": 4096, "Salt": b"salt", "SaltedPassword": bytes(32)}
    logger = {"ResourceType": LOGGER_RESOURCE, "ResourceName": "1", "Configs": [{"Name": "root", "Value": "INFO"}]}
    deletion = {"TopicNames": [TOPIC], **timeout}
    envelope = {"RequestData": messages.encode_request("DeleteTopics", 5, 1, deletion),
                "RequestPrincipal": b"\0\0\x05User\x06admin\0\0", "ClientHostAddress": bytes([127, 0, 0, 1])}
    old_txn = {"V3AndBelowTransactionalId": TRANSACTIONAL_ID, "V3AndBelowTopics": topics()}
    new_topic = {"Name": "new", "NumPartitions": 1, "ReplicationFactor": 1}
    growth = {"Name": TOPIC, "Count": 9, "Assignments": None}
    feature = {"Feature": "group.version", "MaxVersionLevel": 1}
    subscription = {"RebalanceTimeoutMs": 1000, "SubscribedTopicNames": [TOPIC]}
    quorum = {"TopicName": "__cluster_metadata", "Partitions": [{}]}
    voter = {"ClusterId": None, "VoterId": 9, "VoterDirectoryId": b"d" * 16}
    share_partitions = {"Topics": [{"TopicId": topic_id, "Partitions": [{}]}]}
    return [Row(*row) for row in [
        ("Produce", None, produce(), [29], CLOSED),
        ("Produce", 9, produce(), [29], CLOSED),
        ("Produce", 9, produce() | {"Acks": 0}, CLOSED, CLOSED),
        ("Produce", 9, produce(attributes=0x10), [53], CLOSED),
        ("Fetch", None, fetch, [0, 29], [31]),
        ("Fetch", 12, fetch, [0, 29], [31, 31]),
        ("Fetch", 12, fetch | {"ReplicaId": 2}, [0, 29], [31, 31]),
        ("ListOffsets", None, {"ReplicaId": -1, "Topics": partitions}, [29], CLOSED),
        ("Metadata", None, {"Topics": [{"Name": TOPIC}, {"Name": "missing"}]}, [29, 29, 0], CLOSED),
        ("Metadata", None, {"Topics": by_id}, [29, 0], CLOSED),
        ("Metadata", None, {"Topics": None}, [0], CLOSED),
        ("OffsetCommit", 9, group | {"Topics": partitions}, [30], CLOSED),
        ("OffsetFetch", 9, {"Groups": [group | {"Topics": None}]}, [30], CLOSED),
        ("OffsetFetch", 7, group | {"Topics": indexes}, [30], CLOSED),
        ("FindCoordinator", None, {"CoordinatorKeys": [GROUP]}, [30], CLOSED),
        ("FindCoordinator", 3, {"KeyType": 1, "Key": TRANSACTIONAL_ID}, [53], CLOSED),
        ("FindCoordinator", None, {"KeyType": 2, "CoordinatorKeys": [f"{GROUP}:{'A' * 22}:0"]}, [31], CLOSED),
        ("JoinGroup", None, group, [30], CLOSED),
        ("Heartbeat", None, member, [30], CLOSED),
        ("LeaveGroup", None, group | {"Members": [{"MemberId": "m"}]}, [30], CLOSED),
        ("SyncGroup", 4, member, [30], CLOSED),
        ("DescribeGroups", None, {"Groups": [GROUP]}, [30], CLOSED),
        ("ListGroups", None, {}, [0], CLOSED),
        ("SaslHandshake", None, {"Mechanism": "PLAIN"}, [34], [34]),
        ("ApiVersions", 2, {}, [0], [0]),
        ("CreateTopics", None, {"Topics": [new_topic]}, [29], [29]),
        ("DeleteTopics", 5, deletion, [29], [29]),
        ("DeleteTopics", None, {"Topics": by_id, **timeout}, [29], [29]),
        ("DeleteRecords", None, {"Topics": partitions}, [29], CLOSED),
        ("InitProducerId", 5, {"TransactionalId": None}, [31], CLOSED),
        ("InitProducerId", 5, txn | {"TransactionTimeoutMs": 1000}, [53], CLOSED),
        ("OffsetForLeaderEpoch", None, {"Topics": topics("Topic", each={})}, [29], CLOSED),
        ("AddPartitionsToTxn", 3, old_txn, [53], CLOSED),
        ("AddPartitionsToTxn", None, {"Transactions": [txn | {"Topics": topics()}]}, [31], CLOSED),
        ("AddOffsetsToTxn", None, txn | group, [53], CLOSED),
        ("EndTxn", None, txn, [53], CLOSED),
        ("WriteTxnMarkers", None, {"Markers": [{"Topics": indexes}]}, [31], CLOSED),
        ("TxnOffsetCommit", None, txn | group | {"Topics": partitions}, [53], CLOSED),
        ("DescribeAcls", None, ANY_ACL, [31], [31]),
        ("CreateAcls", None, {"Creations": [acl]}, [31], [31]),
        ("DeleteAcls", None, {"Filters": [ANY_ACL]}, [31], [31]),
        ("DescribeConfigs", None, configs(TOPIC_RESOURCE, TOPIC), [29], [29]),
        ("DescribeConfigs", None, configs(BROKER_RESOURCE, "1"), [31], [31]),
        ("DescribeConfigs", None, configs(GROUP_RESOURCE, GROUP), [30], [30]),
        ("AlterConfigs", None, configs(TOPIC_RESOURCE, TOPIC), [29], [29]),
        ("AlterConfigs", None, configs(BROKER_RESOURCE, ""), [31], [31]),
        ("AlterReplicaLogDirs", None, {"Dirs": [{"Path": "/missing", "Topics": topics()}]}, [31], CLOSED),
        ("DescribeLogDirs", None, {"Topics": None}, [31], CLOSED),
        ("SaslAuthenticate", None, {}, [34], [34]),
        ("CreatePartitions", None, {"Topics": [growth], **timeout}, [29], [29]),
        ("CreateDelegationToken", None, {"OwnerPrincipalType": "User", "OwnerPrincipalName": "admin"}, [65], [65]),
        ("CreateDelegationToken", None, {}, [61], [61]),
        ("RenewDelegationToken", None, {}, [61], [61]),
        ("ExpireDelegationToken", None, {}, [61], [61]),
        ("DescribeDelegationToken", None, {"Owners": None}, [61], [-1]),
        ("DeleteGroups", None, {"GroupsNames": [GROUP]}, [30], CLOSED),
        ("ElectLeaders", None, {"TopicPartitions": topics("Topic")}, [31, 31], [31, 31]),
        ("IncrementalAlterConfigs", None, configs(TOPIC_RESOURCE, TOPIC), [29], [29]),
        ("IncrementalAlterConfigs", None, configs(GROUP_RESOURCE, GROUP), [30], [30]),
        ("IncrementalAlterConfigs", None, {"Resources": [logger]}, [31], [31]),
        ("AlterPartitionReassignments", None, {"Topics": topics(each={"Replicas": [1]})}, [31, 31], [31, 31]),
        ("ListPartitionReassignments", None, {}, [31], [31]),
        ("OffsetDelete", None, group | {"Topics": partitions}, [30], CLOSED),
        ("DescribeClientQuotas", None, {}, [31], CLOSED),
        ("AlterClientQuotas", None, {"Entries": [quota]}, [31], [31]),
        ("DescribeUserScramCredentials", None, {"Users": [{"Name": "admin"}]}, [31, 31], [-1, -1]),
        ("AlterUserScramCredentials", None, {"Upsertions": [credential]}, [31], [31]),
        ("DescribeQuorum", None, {"Topics": [quorum]}, [31], [31]),
        ("AlterPartition", None, {"BrokerId": 1}, CLOSED, [31]),
        ("UpdateFeatures", None, {"FeatureUpdates": [feature]}, [31], [31]),
        ("Envelope", None, envelope, CLOSED, [31]),
        ("DescribeCluster", None, {}, [0], [31]),
        ("DescribeProducers", None, {"Topics": indexes}, [29], CLOSED),
        ("BrokerRegistration", None, {"BrokerId": 9}, CLOSED, [31]),
        ("BrokerHeartbeat", None, {"BrokerId": 1}, CLOSED, [31]),
        ("UnregisterBroker", None, {"BrokerId": 9}, [31], [31]),
        ("UnregisterController", None, {"ControllerId": 9}, [31], [31]),
        ("DescribeTransactions", None, {"TransactionalIds": [TRANSACTIONAL_ID]}, [53], CLOSED),
        ("ListTransactions", None, {}, [0], CLOSED),
        ("AllocateProducerIds", None, {"BrokerId": 1}, CLOSED, [31]),
        ("ConsumerGroupHeartbeat", None, member | subscription, [30], CLOSED),
        ("ConsumerGroupDescribe", None, {"GroupIds": [GROUP]}, [30], CLOSED),
        ("AssignReplicasToDirs", None, {"BrokerId": 1}, CLOSED, [31]),
        ("GetTelemetrySubscriptions", None, {}, [0], CLOSED),
        ("PushTelemetry", None, {"ClientInstanceId": b"i" * 16}, [117], CLOSED),
        ("ListConfigResources", None, {}, [31], CLOSED),
        ("DescribeTopicPartitions", None, {"Topics": [{"Name": TOPIC}]}, [29], CLOSED),
        ("DescribeTopicPartitions", None, {}, [], CLOSED),
        ("ShareGroupHeartbeat", None, member | {"SubscribedTopicNames": [TOPIC]}, [30], CLOSED),
        ("ShareGroupDescribe", None, {"GroupIds": [GROUP]}, [30], CLOSED),
        ("ShareFetch", None, member | share_partitions, [30], CLOSED),
        ("ShareAcknowledge", None, member | share_partitions, [30], CLOSED),
        ("AddRaftVoter", None, voter | timeout, [31], [31]),
        ("RemoveRaftVoter", None, voter, [31], [31]),
        ("InitializeShareGroupState", None, group | share_partitions, [31], CLOSED),
        ("ReadShareGroupState", None, group | share_partitions, [31], CLOSED),
        ("WriteShareGroupState", None, group | share_partitions, [31], CLOSED),
        ("DeleteShareGroupState", None, group | share_partitions, [31], CLOSED),
        ("ReadShareGroupStateSummary", None, group | share_partitions, [31], CLOSED),
        ("StreamsGroupHeartbeat", None, member, [30], CLOSED),
        ("StreamsGroupDescribe", None, {"GroupIds": [GROUP]}, [30], CLOSED),
        ("DescribeShareGroupOffsets", None, {"Groups": [group | {"Topics": None}]}, [30], CLOSED),
        ("AlterShareGroupOffsets", None, group | {"Topics": topics("TopicName", each={})}, [30], CLOSED),
        ("DeleteShareGroupOffsets", None, group | {"Topics": [{"TopicName": TOPIC}]}, [30], CLOSED),
        ("StreamsGroupTopologyDescriptionUpdate", None, member | {"TopologyDescription": {}}, [30], CLOSED),
        ("QuorumMessage", None, {}, CLOSED, CLOSED),
        ("ObserveQuorum", None, {"Observer": 9}, CLOSED, CLOSED),
        ("TransferQuorumLeader", None, {"VoterId": 1}, CLOSED, CLOSED),
        ("AlterMirror", None, {"Name": "m"}, CLOSED, CLOSED),
        ("DescribeMirrors", None, {}, CLOSED, CLOSED),
        ("ReportMirrors", None, {}, CLOSED, CLOSED),
        ("ExportScramCredentials", None, {}, CLOSED, CLOSED),
        ("RepairReplica", None, {}, CLOSED, CLOSED),
        ("ScrubLogs", None, {}, CLOSED, CLOSED),
        ("ListBackups", None, {}, CLOSED, CLOSED),
        ("FetchBackupOffsets", None, {}, CLOSED, CLOSED),
        ("RestoreBackup", None, {}, CLOSED, CLOSED),
        ("ReportBackup", None, {}, CLOSED, CLOSED),
        ("AlterDemotion", None, {}, CLOSED, CLOSED),
        ("DescribeDemotions", None, {}, CLOSED, CLOSED),
        ("DescribeBackup", None, {}, CLOSED, CLOSED),
        ("AlterBackup", None, {}, CLOSED, CLOSED),
        ("HealCluster", None, {}, CLOSED, CLOSED),
        ("VerifyBackup", None, {}, CLOSED, CLOSED),
        ("DescribeRemoteLogs", None, {"Topics": None}, CLOSED, CLOSED),
        ("DescribeHealth", None, {}, CLOSED, CLOSED),
        ("DescribeShareWaits", None, group, CLOSED, CLOSED),
        ("ExportShareState", None, group, CLOSED, CLOSED),
        ("ImportShareState", None, group, CLOSED, CLOSED),
        ("ReconcileShareState", None, group | share_partitions, CLOSED, CLOSED),
        ("DescribeShareDrops", None, group, CLOSED, CLOSED),
        ("DescribeOwners", None, {"Kinds": ["topic", "acl"]}, CLOSED, CLOSED),
        ("DescribeClients", None, {}, CLOSED, CLOSED),
        ("DescribeTopicUsage", None, {"Topics": [topic_id]}, CLOSED, CLOSED),
        ("DescribeLagTimes", None, {"Positions": [{"TopicId": topic_id}]}, CLOSED, CLOSED),
        ("AlterOwners", None, {"Changes": [{"Kind": "topic", "Name": TOPIC, "Owner": "o"}]}, CLOSED, CLOSED),
        *[("ManageSwitch", None, {"Name": "m", "Action": action}, CLOSED, CLOSED) for action in range(6)],
        *[("ManageSetAside", None, {"Action": action, "Topic": TOPIC}, CLOSED, CLOSED) for action in range(3)],
        *[("EraseRecords", None, {"Step": step, "Topic": TOPIC}, CLOSED, CLOSED) for step in range(7)],
    ]]


# Where kqd differs from Kafka: the API, whether the listener is a controller's, and kqd's answer.
KQD_ANSWERS = {
    # Kafka's quorum replicates with Fetch, and kq's with QuorumMessage.
    ("Fetch", True): CLOSED,
    # Kafka's controller advertises these APIs and has no handler for them.
    ("DescribeDelegationToken", True): [61],
    ("DescribeUserScramCredentials", True): [31, 31],
    # Kafka does not have these APIs.
    ("TransferQuorumLeader", False): [31],
    ("TransferQuorumLeader", True): [31],
    ("AlterMirror", False): [31],
    ("AlterMirror", True): [31],
    ("DescribeMirrors", False): [31],
    ("DescribeMirrors", True): [31],
    ("ReportMirrors", True): [31],
    ("ExportScramCredentials", False): [31],
    ("ListBackups", False): [31],
    ("FetchBackupOffsets", False): [31],
    ("RepairReplica", False): [31],
    ("ScrubLogs", False): [31],
    ("RestoreBackup", False): [31],
    ("RestoreBackup", True): [31],
    ("ReportBackup", True): [31],
    ("AlterDemotion", False): [31],
    ("AlterDemotion", True): [31],
    ("DescribeDemotions", False): [31],
    ("DescribeBackup", False): [31],
    ("DescribeHealth", False): [31],
    ("DescribeHealth", True): [31],
    ("DescribeShareWaits", False): [30],
    ("ExportShareState", False): [30],
    ("ImportShareState", False): [30],
    ("ReconcileShareState", False): [31],
    ("DescribeShareDrops", False): [30],
    ("DescribeClients", False): [31],
    ("DescribeTopicUsage", False): [31],
    ("DescribeLagTimes", False): [0, 29],
    ("AlterOwners", False): [29],
    ("AlterOwners", True): [29],
    ("ManageSwitch", False): [31],
    ("ManageSwitch", True): [31],
    ("AlterBackup", False): [31],
    ("AlterBackup", True): [31],
    ("HealCluster", False): [31],
    ("HealCluster", True): [31],
    ("VerifyBackup", False): [31],
    ("ManageSetAside", False): [31],
    ("EraseRecords", False): [31],
    ("EraseRecords", True): [31],
    # Like Metadata, it leaves out what the principal may not describe.
    ("DescribeRemoteLogs", False): [0],
    ("DescribeOwners", False): [0],
}


def answer(connection, row):
    try:
        response = connection.request(row.api, row.version, **row.fields)
    except (raw.Closed, ConnectionError, ssl.SSLEOFError):
        return CLOSED
    except (AssertionError, OSError) as error:
        return repr(error)
    leaked = [name for name in (TOPIC, GROUP, TRANSACTIONAL_ID) if name in str(response) and name not in str(row)]
    return f"a response that names {leaked}" if leaked else messages.error_codes(response)


def differences(broker, login, table):
    """Sends the rows, and returns one line for each unexpected answer."""
    is_controller, lines, connection = login.listener == "CONTROLLER", [], None
    for row in table:
        expected = row.on_controller if is_controller else row.on_broker
        if broker.kind == "kqd":
            expected = KQD_ANSWERS.get((row.api, is_controller), expected)
        connection = connection or broker.connect(login)
        actual = answer(connection, row)
        if actual != expected:
            lines.append(f"{row.api} {row.version} {str(row.fields)[:80]}: expected {expected}, got {actual}")
        if "TimeoutError" in str(actual):
            connection.s.close()
            return [*lines, "the remaining rows were not sent"]
        if not isinstance(actual, list) or row.api.startswith("Sasl") or row is table[-1]:
            connection.s.close()
            connection = None
    return lines
