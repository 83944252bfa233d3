//! Everything that is outside the memory account, each with its reason.

/// Memory that one repetition may take without being counted.
#[derive(Clone, Copy)]
pub struct Allowance {
    pub bytes: i64,
    pub reason: &'static str,
}

pub const OPEN_CONNECTION: Allowance = Allowance { bytes: 1_500, reason: "max.connections bounds the connections" };
pub const QUOTA_SENSOR: Allowance = Allowance { bytes: 700, reason: "a broker keeps at most 50,000 sensors" };
pub const REJECTED_BATCH: Allowance =
    Allowance { bytes: 400, reason: "a broker remembers at most 20,000 rejected batches" };
pub const FAILED_LOGIN: Allowance = Allowance { bytes: 100, reason: "a broker remembers at most 1,000 refusals" };
pub const WAITING_PRODUCE: Allowance =
    Allowance { bytes: 1_500, reason: "a produce ends with its flush or its timeout" };

/// A reason, and the names of the APIs to which it applies.
pub const APIS_WITHOUT_A_CASE: [(&str, &str); 5] = [
    (
        "it changes the metadata, which only an administrator can grow",
        "CreateTopics DeleteTopics CreatePartitions CreateAcls DeleteAcls AlterConfigs IncrementalAlterConfigs \
         AlterUserScramCredentials CreateDelegationToken RenewDelegationToken ExpireDelegationToken ElectLeaders \
         AlterPartitionReassignments UpdateFeatures UnregisterBroker UnregisterController AddRaftVoter RemoveRaftVoter \
         AlterMirror AlterBackup AlterDemotion AlterOwners",
    ),
    (
        "it is an administrator's operation on the cluster, its logs or its share groups",
        "AlterReplicaLogDirs DeleteRecords EraseRecords TransferQuorumLeader HealCluster RepairReplica ScrubLogs \
         ManageSetAside ManageSwitch RestoreBackup VerifyBackup ImportShareState AlterShareGroupOffsets \
         DeleteShareGroupOffsets",
    ),
    (
        "a broker sends it for a transaction or a share group, and those have cases",
        "WriteTxnMarkers InitializeShareGroupState ReadShareGroupState WriteShareGroupState DeleteShareGroupState \
         ReadShareGroupStateSummary ReconcileShareState",
    ),
    (
        "it only reads",
        "OffsetForLeaderEpoch DescribeAcls DescribeConfigs DescribeLogDirs DescribeDelegationToken \
         ListPartitionReassignments DescribeClientQuotas DescribeUserScramCredentials DescribeQuorum DescribeCluster \
         DescribeProducers DescribeTransactions ListTransactions ListGroups ConsumerGroupDescribe ListConfigResources \
         DescribeTopicPartitions ShareGroupDescribe StreamsGroupDescribe DescribeShareGroupOffsets DescribeMirrors \
         ExportScramCredentials ListBackups FetchBackupOffsets DescribeBackup DescribeRemoteLogs DescribeDemotions \
         DescribeHealth DescribeShareWaits ExportShareState DescribeShareDrops DescribeOwners DescribeClients \
         DescribeTopicUsage DescribeLagTimes",
    ),
    ("it is always refused", "StreamsGroupTopologyDescriptionUpdate"),
];
