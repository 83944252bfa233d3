//! Authorization of the APIs whose only resource is the cluster, and of those that need no rights.

use super::denied::{message, owned};
use super::{Authorize, Verdict, amend};
use crate::api::add_raft_voter::{AddRaftVoter, AddRaftVoterResponse};
use crate::api::allocate_producer_ids::{AllocateProducerIds, AllocateProducerIdsResponse};
use crate::api::alter_backup::{AlterBackup, AlterBackupResponse};
use crate::api::alter_client_quotas::{AlterClientQuotas, AlterClientQuotasResponse, EntryResult};
use crate::api::alter_demotion::{AlterDemotion, AlterDemotionResponse};
use crate::api::alter_mirror::{AlterMirror, AlterMirrorResponse};
use crate::api::alter_partition::{AlterPartition, AlterPartitionResponse};
use crate::api::alter_partition_reassignments::{
    AlterPartitionReassignments, AlterPartitionReassignmentsResponse, ReassignablePartitionResponse,
    ReassignableTopicResponse,
};
use crate::api::alter_replica_log_dirs::{
    AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult, AlterReplicaLogDirs, AlterReplicaLogDirsResponse,
};
use crate::api::alter_user_scram_credentials::{
    AlterUserScramCredentials, AlterUserScramCredentialsResponse, AlterUserScramCredentialsResult,
};
use crate::api::api_versions::ApiVersions;
use crate::api::assign_replicas_to_dirs::{AssignReplicasToDirs, AssignReplicasToDirsResponse};
use crate::api::broker_heartbeat::{BrokerHeartbeat, BrokerHeartbeatResponse};
use crate::api::broker_registration::{BrokerRegistration, BrokerRegistrationResponse};
use crate::api::create_acls::{AclCreationResult, CreateAcls, CreateAclsResponse};
use crate::api::delete_acls::{DeleteAcls, DeleteAclsFilterResult, DeleteAclsResponse};
use crate::api::describe_acls::{DescribeAcls, DescribeAclsResponse};
use crate::api::describe_backup::{DescribeBackup, DescribeBackupResponse};
use crate::api::describe_client_quotas::{DescribeClientQuotas, DescribeClientQuotasResponse};
use crate::api::describe_clients::{DescribeClients, DescribeClientsResponse};
use crate::api::describe_cluster::{DescribeCluster, DescribeClusterResponse};
use crate::api::describe_delegation_token::DescribeDelegationToken;
use crate::api::describe_demotions::{DescribeDemotions, DescribeDemotionsResponse};
use crate::api::describe_health::{DescribeHealth, DescribeHealthResponse};
use crate::api::describe_lag_times::DescribeLagTimes;
use crate::api::describe_log_dirs::{DescribeLogDirs, DescribeLogDirsResponse};
use crate::api::describe_mirrors::{DescribeMirrors, DescribeMirrorsResponse};
use crate::api::describe_quorum::{DescribeQuorum, DescribeQuorumResponse};
use crate::api::describe_topic_usage::{DescribeTopicUsage, DescribeTopicUsageResponse};
use crate::api::describe_user_scram_credentials::{
    DescribeUserScramCredentials, DescribeUserScramCredentialsResponse, DescribeUserScramCredentialsResult,
};
use crate::api::elect_leaders::{ElectLeaders, ElectLeadersResponse, PartitionResult, ReplicaElectionResult};
use crate::api::envelope::{Envelope, EnvelopeResponse};
use crate::api::expire_delegation_token::ExpireDelegationToken;
use crate::api::export_scram_credentials::{ExportScramCredentials, ExportScramCredentialsResponse};
use crate::api::fetch_backup_offsets::{FetchBackupOffsets, FetchBackupOffsetsResponse};
use crate::api::get_telemetry_subscriptions::GetTelemetrySubscriptions;
use crate::api::list_backups::{ListBackups, ListBackupsResponse};
use crate::api::list_config_resources::{ListConfigResources, ListConfigResourcesResponse};
use crate::api::list_partition_reassignments::{ListPartitionReassignments, ListPartitionReassignmentsResponse};
use crate::api::push_telemetry::PushTelemetry;
use crate::api::remove_raft_voter::{RemoveRaftVoter, RemoveRaftVoterResponse};
use crate::api::renew_delegation_token::RenewDelegationToken;
use crate::api::repair_replica::{RepairReplica, RepairReplicaResponse};
use crate::api::report_backup::{ReportBackup, ReportBackupResponse};
use crate::api::report_mirrors::{ReportMirrors, ReportMirrorsResponse};
use crate::api::restore_backup::{RestoreBackup, RestoreBackupResponse};
use crate::api::sasl_authenticate::SaslAuthenticate;
use crate::api::sasl_handshake::SaslHandshake;
use crate::api::scrub_logs::{ScrubLogs, ScrubLogsResponse};
use crate::api::transfer_quorum_leader::{TransferQuorumLeader, TransferQuorumLeaderResponse};
use crate::api::unregister_broker::{UnregisterBroker, UnregisterBrokerResponse};
use crate::api::unregister_controller::{UnregisterController, UnregisterControllerResponse};
use crate::api::update_features::{UpdateFeatures, UpdateFeaturesResponse};
use crate::api::verify_backup::{VerifyBackup, VerifyBackupResponse};
use crate::api::write_txn_markers::{
    WritableTxnMarkerPartitionResult, WritableTxnMarkerResult, WritableTxnMarkerTopicResult, WriteTxnMarkers,
    WriteTxnMarkersResponse,
};
use crate::broker::Access;
use kq_base::types::ErrorCode;
use kq_base::wire::Str;
use kq_security::acl::Operation::{Alter, AlterConfigs, ClusterAction, Describe, DescribeConfigs};
use kq_security::acl::{CLUSTER_NAME, ResourceKind};
use std::collections::BTreeSet;

const DENIED: i16 = ErrorCode::ClusterAuthorizationFailed as i16;

fn denial() -> Option<Str<'static>> {
    message(ErrorCode::ClusterAuthorizationFailed)
}

macro_rules! open_to_all {
    ($($api:ty),*) => {$(
        impl Authorize for $api {
            fn authorize<'a>(_: &Access<'_>, _: i16, _: &mut Self::Request<'a>) -> Verdict<Self::Response<'a>> {
                Verdict::Allow
            }
        }
    )*};
}

open_to_all!(SaslHandshake, ApiVersions, SaslAuthenticate, GetTelemetrySubscriptions, PushTelemetry);
// Its handler decides for each position.
open_to_all!(DescribeLagTimes);
// Their handlers decide for each token.
open_to_all!(RenewDelegationToken, ExpireDelegationToken, DescribeDelegationToken);

/// Each row names an API, the operation that it needs on the cluster, and the response to a request without it.
macro_rules! requires {
    ($($api:ident: $operation:ident, $request:pat => $refusal:expr;)*) => {$(
        impl Authorize for $api {
            fn authorize<'a>(
                access: &Access<'_>,
                _: i16,
                request: &mut Self::Request<'a>,
            ) -> Verdict<Self::Response<'a>> {
                if access.allows_cluster($operation) {
                    return Verdict::Allow;
                }
                let $request = &*request;
                Verdict::Refuse($refusal)
            }
        }
    )*};
}

requires! {
    DescribeAcls: Describe, _ => {
        DescribeAclsResponse { error_code: DENIED, error_message: denial(), ..Default::default() }
    };
    CreateAcls: Alter, request => {
        let result = AclCreationResult { error_code: DENIED, error_message: denial() };
        CreateAclsResponse { results: vec![result; request.creations.len()], ..Default::default() }
    };
    DeleteAcls: Alter, request => {
        let result = DeleteAclsFilterResult { error_code: DENIED, error_message: denial(), matching_acls: Vec::new() };
        DeleteAclsResponse { filter_results: vec![result; request.filters.len()], ..Default::default() }
    };
    AlterReplicaLogDirs: Alter, request => {
        let partition = |index: &i32| AlterReplicaLogDirPartitionResult { partition_index: *index, error_code: DENIED };
        let results = request.dirs.iter().flat_map(|dir| &dir.topics).map(|topic| AlterReplicaLogDirTopicResult {
            topic_name: owned(&topic.name),
            partitions: topic.partitions.iter().map(partition).collect(),
        });
        AlterReplicaLogDirsResponse { results: results.collect(), ..Default::default() }
    };
    DescribeLogDirs: Describe, _ => DescribeLogDirsResponse { error_code: DENIED, ..Default::default() };
    ElectLeaders: Alter, request => {
        let partition = |id: &i32| PartitionResult { partition_id: *id, error_code: DENIED, error_message: None };
        let results = request.topic_partitions.iter().flatten().map(|topic| ReplicaElectionResult {
            topic: owned(&topic.topic),
            partition_result: topic.partitions.iter().map(partition).collect(),
        });
        ElectLeadersResponse { error_code: DENIED, replica_election_results: results.collect(), ..Default::default() }
    };
    AlterPartitionReassignments: Alter, request => {
        let partition = |partition_index| ReassignablePartitionResponse {
            partition_index,
            error_code: DENIED,
            error_message: None,
        };
        let responses = request.topics.iter().map(|topic| ReassignableTopicResponse {
            name: owned(&topic.name),
            partitions: topic.partitions.iter().map(|wanted| partition(wanted.partition_index)).collect(),
        });
        AlterPartitionReassignmentsResponse {
            error_code: DENIED,
            error_message: denial(),
            responses: responses.collect(),
            ..Default::default()
        }
    };
    ListPartitionReassignments: Describe, _ => {
        ListPartitionReassignmentsResponse { error_code: DENIED, error_message: denial(), ..Default::default() }
    };
    DescribeClientQuotas: DescribeConfigs, _ => {
        DescribeClientQuotasResponse { error_code: DENIED, error_message: denial(), entries: None, throttle_time_ms: 0 }
    };
    AlterClientQuotas: AlterConfigs, request => {
        let entries = request.entries.iter().map(|entry| EntryResult {
            error_code: DENIED,
            error_message: denial(),
            entity: entry.entity.clone(),
        });
        AlterClientQuotasResponse { entries: entries.collect(), ..Default::default() }
    };
    DescribeUserScramCredentials: Describe, request => {
        let results = request.users.iter().flatten().map(|user| DescribeUserScramCredentialsResult {
            user: owned(&user.name),
            error_code: DENIED,
            error_message: None,
            credential_infos: Vec::new(),
        });
        DescribeUserScramCredentialsResponse {
            error_code: DENIED,
            error_message: denial(),
            results: results.collect(),
            ..Default::default()
        }
    };
    AlterUserScramCredentials: Alter, request => {
        let deleted = request.deletions.iter().map(|user| &*user.name);
        let users: BTreeSet<&str> = deleted.chain(request.upsertions.iter().map(|user| &*user.name)).collect();
        let results = users.into_iter().map(|user| AlterUserScramCredentialsResult {
            user: owned(user),
            error_code: DENIED,
            error_message: denial(),
        });
        AlterUserScramCredentialsResponse { results: results.collect(), ..Default::default() }
    };
    DescribeQuorum: Describe, _ => {
        DescribeQuorumResponse { error_code: DENIED, error_message: denial(), ..Default::default() }
    };
    AlterPartition: ClusterAction, _ => AlterPartitionResponse { error_code: DENIED, ..Default::default() };
    UpdateFeatures: Alter, _ => {
        UpdateFeaturesResponse { error_code: DENIED, error_message: denial(), ..Default::default() }
    };
    Envelope: ClusterAction, _ => EnvelopeResponse { response_data: None, error_code: DENIED };
    BrokerRegistration: ClusterAction, _ => BrokerRegistrationResponse { error_code: DENIED, ..Default::default() };
    AlterDemotion: Alter, _ => {
        AlterDemotionResponse { error_code: DENIED, error_message: denial(), ..Default::default() }
    };
    DescribeClients: Describe, _ => DescribeClientsResponse { error_code: DENIED, ..Default::default() };
    DescribeTopicUsage: Describe, _ => DescribeTopicUsageResponse { error_code: DENIED, ..Default::default() };
    DescribeDemotions: Describe, _ => DescribeDemotionsResponse { error_code: DENIED, ..Default::default() };
    BrokerHeartbeat: ClusterAction, _ => BrokerHeartbeatResponse { error_code: DENIED, ..Default::default() };
    UnregisterBroker: Alter, _ => {
        UnregisterBrokerResponse { error_code: DENIED, error_message: denial(), ..Default::default() }
    };
    UnregisterController: Alter, _ => {
        UnregisterControllerResponse { error_code: DENIED, error_message: denial(), ..Default::default() }
    };
    AllocateProducerIds: ClusterAction, _ => AllocateProducerIdsResponse { error_code: DENIED, ..Default::default() };
    AssignReplicasToDirs: ClusterAction, _ => AssignReplicasToDirsResponse { error_code: DENIED, ..Default::default() };
    ListConfigResources: DescribeConfigs, _ => ListConfigResourcesResponse { error_code: DENIED, ..Default::default() };
    AddRaftVoter: Alter, _ => {
        AddRaftVoterResponse { error_code: DENIED, error_message: denial(), ..Default::default() }
    };
    RemoveRaftVoter: Alter, _ => {
        RemoveRaftVoterResponse { error_code: DENIED, error_message: denial(), ..Default::default() }
    };
    TransferQuorumLeader: Alter, _ => TransferQuorumLeaderResponse { error_code: DENIED, error_message: denial() };
    AlterMirror: Alter, _ => AlterMirrorResponse { error_code: DENIED, error_message: denial() };
    DescribeMirrors: Describe, _ => {
        DescribeMirrorsResponse { error_code: DENIED, error_message: denial(), ..Default::default() }
    };
    ReportMirrors: ClusterAction, _ => ReportMirrorsResponse { error_code: DENIED, ..Default::default() };
    RepairReplica: ClusterAction, _ => RepairReplicaResponse { error_code: DENIED, ..Default::default() };
    ScrubLogs: Alter, _ => ScrubLogsResponse { error_code: DENIED, ..Default::default() };
    ExportScramCredentials: Alter, _ => ExportScramCredentialsResponse { error_code: DENIED, ..Default::default() };
    // A backup names every topic and group, also of other clusters, so reading it needs the same right as restoring it.
    ListBackups: Alter, _ => ListBackupsResponse { error_code: DENIED, error_message: denial(), ..Default::default() };
    FetchBackupOffsets: Alter, _ => {
        FetchBackupOffsetsResponse { error_code: DENIED, error_message: denial(), ..Default::default() }
    };
    DescribeHealth: Describe, _ => DescribeHealthResponse { error_code: DENIED, ..Default::default() };
    ReportBackup: ClusterAction, _ => ReportBackupResponse { error_code: DENIED, ..Default::default() };
    DescribeBackup: Describe, _ => DescribeBackupResponse { error_code: DENIED, ..Default::default() };
    AlterBackup: Alter, _ => AlterBackupResponse { error_code: DENIED, error_message: denial(), point: 0 };
    VerifyBackup: Alter, _ => {
        VerifyBackupResponse { error_code: DENIED, error_message: denial(), ..Default::default() }
    };
    RestoreBackup: Alter, _ => {
        RestoreBackupResponse { error_code: DENIED, error_message: denial(), ..Default::default() }
    };
}

/// Coordinators have CLUSTER_ACTION. An admin who aborts a hanging transaction has ALTER (KIP-1037).
impl Authorize for WriteTxnMarkers {
    fn authorize<'a>(access: &Access<'_>, _: i16, request: &mut Self::Request<'a>) -> Verdict<Self::Response<'a>> {
        if access.permits_cluster(Alter) || access.allows_cluster(ClusterAction) {
            return Verdict::Allow;
        }
        let partition = |index: &i32| WritableTxnMarkerPartitionResult { partition_index: *index, error_code: DENIED };
        let markers = request.markers.iter().map(|marker| {
            let topics = marker.topics.iter().map(|topic| WritableTxnMarkerTopicResult {
                name: owned(&topic.name),
                partitions: topic.partition_indexes.iter().map(partition).collect(),
            });
            WritableTxnMarkerResult { producer_id: marker.producer_id, topics: topics.collect() }
        });
        Verdict::Refuse(WriteTxnMarkersResponse { markers: markers.collect() })
    }
}

/// A controller requires ALTER, as in Kafka, or CLUSTER_ACTION, because a new node asks it for the cluster id.
impl Authorize for DescribeCluster {
    fn authorize<'a>(access: &Access<'_>, _: i16, request: &mut Self::Request<'a>) -> Verdict<Self::Response<'a>> {
        if access.is_on_controller_listener() && !access.permits_cluster(ClusterAction) && !access.allows_cluster(Alter)
        {
            let response =
                DescribeClusterResponse { error_code: DENIED, error_message: denial(), ..Default::default() };
            return Verdict::Refuse(response);
        }
        if !request.include_cluster_authorized_operations {
            return Verdict::Allow;
        }
        let operations = match access.permits_cluster(Describe) {
            true => access.operations(ResourceKind::Cluster, CLUSTER_NAME),
            false => 0,
        };
        Verdict::Amend(amend::<DescribeCluster>(move |_, response| {
            if response.error_code == 0 {
                response.cluster_authorized_operations = operations;
            }
        }))
    }
}
