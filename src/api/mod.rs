//! The Kafka APIs: one file per API key with its request and response, and the table of supported APIs.
//!
//! An API is supported if it is in the table. Message declarations that disagree with their row do not compile.

use crate::broker::{Broker, Callback, cx};
use kq_base::types::ErrorCode;
use kq_base::wire::{Message, Str};
use kq_group::{CoordinatorResult, GroupReply};
use kq_meta::TOPIC_NAME_BYTES_MAX;
use kq_step::Effect;
use std::collections::BTreeSet;

pub mod add_offsets_to_txn;
pub mod add_partitions_to_txn;
pub mod add_raft_voter;
pub(crate) mod allocate_producer_ids;
pub mod alter_backup;
pub mod alter_client_quotas;
pub mod alter_configs;
pub mod alter_demotion;
pub mod alter_mirror;
pub mod alter_owners;
pub mod alter_partition;
pub mod alter_partition_reassignments;
pub mod alter_replica_log_dirs;
pub mod alter_share_group_offsets;
pub mod alter_user_scram_credentials;
pub mod api_versions;
pub(crate) mod assign_replicas_to_dirs;
mod authenticate;
mod authorize;
pub mod broker_heartbeat;
pub mod broker_registration;
pub mod consumer_group_describe;
pub mod consumer_group_heartbeat;
pub mod create_acls;
pub mod create_delegation_token;
pub mod create_partitions;
pub mod create_topics;
mod delegation_tokens;
pub mod delete_acls;
pub mod delete_groups;
pub mod delete_records;
pub mod delete_share_group_offsets;
pub(crate) mod delete_share_group_state;
pub mod delete_topics;
pub mod describe_acls;
pub mod describe_backup;
pub mod describe_client_quotas;
pub mod describe_clients;
pub mod describe_cluster;
pub mod describe_configs;
pub mod describe_delegation_token;
pub mod describe_demotions;
pub mod describe_groups;
pub mod describe_health;
pub mod describe_lag_times;
pub mod describe_log_dirs;
pub mod describe_mirrors;
pub mod describe_owners;
pub mod describe_producers;
pub mod describe_quorum;
pub mod describe_remote_logs;
pub mod describe_share_drops;
pub mod describe_share_group_offsets;
pub mod describe_share_waits;
pub mod describe_topic_partitions;
pub mod describe_topic_usage;
pub mod describe_transactions;
pub mod describe_user_scram_credentials;
mod dispatch;
pub mod elect_leaders;
pub mod end_txn;
pub mod envelope;
pub mod erase_records;
pub mod expire_delegation_token;
pub mod export_scram_credentials;
pub(crate) mod export_share_state;
pub mod fetch;
pub mod fetch_backup_offsets;
pub mod find_coordinator;
pub mod get_telemetry_subscriptions;
pub mod heal_cluster;
pub mod heartbeat;
pub mod import_share_state;
pub mod incremental_alter_configs;
pub mod init_producer_id;
pub(crate) mod initialize_share_group_state;
pub mod join_group;
pub mod leave_group;
pub mod list_backups;
pub mod list_config_resources;
pub mod list_groups;
pub mod list_offsets;
pub mod list_partition_reassignments;
pub mod list_transactions;
mod loggers;
pub mod manage_set_aside;
pub mod manage_switch;
pub mod metadata;
pub mod observe_quorum;
pub mod offset_commit;
pub mod offset_delete;
pub mod offset_fetch;
pub mod offset_for_leader_epoch;
mod old_errors;
pub mod old_peers;
pub(crate) mod peer;
pub mod produce;
pub mod push_telemetry;
pub mod quorum_message;
pub mod read_share_group_state;
pub(crate) mod read_share_group_state_summary;
pub(crate) mod reconcile_share_state;
pub mod remove_raft_voter;
pub mod renew_delegation_token;
pub mod repair_replica;
pub(crate) mod report_backup;
pub(crate) mod report_mirrors;
pub(crate) mod required;
pub mod restore_backup;
pub mod sasl_authenticate;
pub mod sasl_handshake;
pub mod scrub_logs;
mod security_changes;
mod setting_author;
pub mod share_acknowledge;
pub mod share_fetch;
pub mod share_group_describe;
pub mod share_group_heartbeat;
mod share_state;
pub mod streams_group_describe;
pub mod streams_group_heartbeat;
pub(crate) mod streams_group_topology_description_update;
pub mod sync_group;
mod throttle;
pub mod transfer_quorum_leader;
pub mod txn_offset_commit;
mod txn_partitions;
pub mod unregister_broker;
pub mod unregister_controller;
pub mod update_features;
pub mod verify_backup;
pub mod write_share_group_state;
pub mod write_txn_markers;

pub(crate) use dispatch::{Context, Frame, dispatch_frame, finish_replies};
pub use peer::fetch::{expects_response, verify_fetch_response};
pub(crate) use required::required_fields;
pub(crate) use throttle::read_throttle_time_ms;

/// Bit set of all group operations (KIP-430): READ, DELETE, DESCRIBE, DESCRIBE_CONFIGS, ALTER_CONFIGS.
const GROUP_OPERATIONS: i32 = 1 << 3 | 1 << 6 | 1 << 8 | 1 << 10 | 1 << 11;

/// The error code of a group result that is not the expected reply variant.
fn code_of(result: &CoordinatorResult) -> ErrorCode {
    match result {
        Ok(GroupReply::Refused(refusal)) => refusal.code,
        Ok(_) => ErrorCode::None,
        Err(code) => *code,
    }
}

/// The error code of a transaction coordinator's reply that is not the expected variant.
fn refusal_of(reply: &kq_txn::Reply) -> ErrorCode {
    if let kq_txn::Reply::Refused(code) = reply { *code } else { ErrorCode::UnknownServerError }
}

/// Submits a command to the transaction coordinator, unless the transactional id is empty.
fn submit_txn(
    broker: &mut Broker,
    transactional_id: &str,
    command: kq_txn::Command,
    operation: Callback<kq_txn::Reply>,
    out: &mut Vec<Effect<'_>>,
) {
    if transactional_id.is_empty() {
        return operation.complete(broker, kq_txn::Reply::Refused(ErrorCode::InvalidRequest), out);
    }
    broker.txns.submit(cx!(broker, out), &mut broker.replicas, transactional_id, command, operation);
}

/// Which node serves an API, and on which listeners.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ServedBy {
    /// Every broker, on client listeners, which include the inter-broker listener. Requests between brokers use this too.
    Anywhere,
    /// The active controller. Clients may send the request to any broker, which forwards it.
    Controller,
    /// Only on controller listeners, for a node's requests to the controller. Not advertised or served on client listeners.
    Internal,
}

/// One API of the Kafka protocol.
pub trait Api {
    /// The API key.
    const KEY: i16;
    /// Kafka's name, for instance `Produce`.
    const NAME: &'static str;
    /// The lowest and highest supported version.
    const SERVED: (i16, i16);
    /// The lowest version advertised by ApiVersions. It is below the supported range only where clients require that.
    const ADVERTISED_MIN: i16 = Self::SERVED.0;
    /// Which node serves the API.
    const AT: ServedBy = ServedBy::Anywhere;
    type Request<'a>: Message<'a>;
    type Response<'a>: Message<'a>;

    /// The request fields that some versions lack, and that a client must not drop.
    const REQUIRED_FIELDS: &'static [&'static str] = &[];

    /// One of these fields that the request sets and the version lacks.
    fn dropped_field(_request: &Self::Request<'_>, _version: i16) -> Option<required::DroppedField> {
        None
    }
}

/// Broker APIs that are also served on controller listeners.
const ON_ALL_LISTENERS: &[i16] = &[
    sasl_handshake::SaslHandshake::KEY,
    api_versions::ApiVersions::KEY,
    describe_acls::DescribeAcls::KEY,
    describe_configs::DescribeConfigs::KEY,
    sasl_authenticate::SaslAuthenticate::KEY,
    describe_delegation_token::DescribeDelegationToken::KEY,
    describe_user_scram_credentials::DescribeUserScramCredentials::KEY,
    describe_cluster::DescribeCluster::KEY,
    unregister_controller::UnregisterController::KEY,
];

/// Maximum number of partitions taken from a request that lists them individually.
const REQUEST_PARTITIONS_MAX: usize = 1_000_000;

/// Flattens a request's partitions. Overlong topic names and entries beyond the limit are dropped, because each entry
/// of a few bytes costs a copy of the name.
fn each_partition<'a>(topics: impl IntoIterator<Item = (Str<'a>, Vec<i32>)>) -> Vec<(String, i32)> {
    let possible = topics.into_iter().filter(|(name, _)| name.len() <= TOPIC_NAME_BYTES_MAX);
    let each = possible.flat_map(|(name, partitions)| partitions.into_iter().map(move |p| (name.to_string(), p)));
    each.take(REQUEST_PARTITIONS_MAX).collect()
}

/// Deduplicates requested names, so that repeats cannot inflate the response.
fn dedup_names(names: Vec<Str<'_>>) -> Vec<String> {
    let mut seen = BTreeSet::new();
    names.into_iter().map(Str::into_owned).filter(|name| seen.insert(name.clone())).collect()
}

/// An API's entry in [`TABLE`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Row {
    pub key: i16,
    /// Kafka's name for the API.
    pub name: &'static str,
    /// The lowest and highest supported version.
    pub served: (i16, i16),
    /// The lowest version advertised by ApiVersions.
    pub advertised_min: i16,
    /// The first flexible version (KIP-482), or `i16::MAX`.
    pub flexible_from: i16,
    /// Which node serves the API.
    pub at: ServedBy,
}

impl Row {
    /// Whether `version` is supported.
    pub fn serves(&self, version: i16) -> bool {
        self.served.0 <= version && version <= self.served.1
    }

    /// Whether the API is served on client listeners.
    pub fn is_for_clients(&self) -> bool {
        self.at != ServedBy::Internal
    }

    /// Whether the API is served on controller listeners.
    pub fn is_for_nodes(&self) -> bool {
        self.at != ServedBy::Anywhere || ON_ALL_LISTENERS.contains(&self.key)
    }
}

/// An operation on an API whose key is known only at run time.
pub trait Visitor {
    type Output;
    /// Runs the operation for `A`.
    fn visit<A: Api>(self) -> Self::Output;
}

/// Builds an API's row. Fails to compile if its messages have another key or lack a supported version.
const fn row<A: Api>() -> Row {
    const {
        let request = <A::Request<'static> as Message<'static>>::VERSIONS;
        let response = <A::Response<'static> as Message<'static>>::VERSIONS;
        assert!(<A::Request<'static> as Message<'static>>::KEY == A::KEY, "the request has a different API key");
        assert!(<A::Response<'static> as Message<'static>>::KEY == A::KEY, "the response has a different API key");
        assert!(request.0 <= A::SERVED.0 && A::SERVED.1 <= request.1, "the request lacks a supported version");
        assert!(response.0 <= A::SERVED.0 && A::SERVED.1 <= response.1, "the response lacks a supported version");
        assert!(A::ADVERTISED_MIN <= A::SERVED.0 && A::SERVED.0 <= A::SERVED.1, "the version range is inverted");
        assert!(
            <A::Request<'static> as Message<'static>>::FLEXIBLE_FROM
                == <A::Response<'static> as Message<'static>>::FLEXIBLE_FROM,
            "request and response must become flexible in the same version"
        );
    }
    Row {
        key: A::KEY,
        name: A::NAME,
        served: A::SERVED,
        advertised_min: A::ADVERTISED_MIN,
        flexible_from: <A::Request<'static> as Message<'static>>::FLEXIBLE_FROM,
        at: A::AT,
    }
}

macro_rules! table {
    ($($module:ident::$api:ident),* ; own $($own_module:ident::$own:ident),* $(,)?) => {
        /// The supported Kafka APIs, sorted by key.
        pub static TABLE: &[Row] = &[$(row::<$module::$api>()),*];

        /// kq's own APIs, sorted by key. Their keys are above Kafka's.
        pub static OWN: &[Row] = &[$(row::<$own_module::$own>()),*];

        /// Runs `visitor` for `key`; `None` if the key is not in the table.
        pub fn visit<V: Visitor>(key: i16, visitor: V) -> Option<V::Output> {
            match key {
                $(<$module::$api as Api>::KEY => Some(visitor.visit::<$module::$api>()),)*
                $(<$own_module::$own as Api>::KEY => Some(visitor.visit::<$own_module::$own>()),)*
                _ => None,
            }
        }

        /// Decodes a request body, authorizes it and runs its handler. An error is the reason for closing.
        fn handle<'a>(
            key: i16,
            broker: &mut Broker,
            cx: Context<'_>,
            body: &'a [u8],
            out: &mut Vec<Effect<'a>>,
        ) -> Result<(), String> {
            match key {
                $(<$module::$api as Api>::KEY => {
                    if let Some(request) = dispatch::authorized::<$module::$api>(broker, &cx, body, out)? {
                        $module::handle(broker, cx, request, out);
                    }
                })*
                $(<$own_module::$own as Api>::KEY => {
                    if let Some(request) = dispatch::authorized::<$own_module::$own>(broker, &cx, body, out)? {
                        $own_module::handle(broker, cx, request, out);
                    }
                })*
                _ => return Err(format!("API key {key} has no handler")),
            }
            Ok(())
        }
    };
}

table! {
    produce::Produce,
    fetch::Fetch,
    list_offsets::ListOffsets,
    metadata::Metadata,
    offset_commit::OffsetCommit,
    offset_fetch::OffsetFetch,
    find_coordinator::FindCoordinator,
    join_group::JoinGroup,
    heartbeat::Heartbeat,
    leave_group::LeaveGroup,
    sync_group::SyncGroup,
    describe_groups::DescribeGroups,
    list_groups::ListGroups,
    sasl_handshake::SaslHandshake,
    api_versions::ApiVersions,
    create_topics::CreateTopics,
    delete_topics::DeleteTopics,
    delete_records::DeleteRecords,
    init_producer_id::InitProducerId,
    offset_for_leader_epoch::OffsetForLeaderEpoch,
    add_partitions_to_txn::AddPartitionsToTxn,
    add_offsets_to_txn::AddOffsetsToTxn,
    end_txn::EndTxn,
    write_txn_markers::WriteTxnMarkers,
    txn_offset_commit::TxnOffsetCommit,
    describe_acls::DescribeAcls,
    create_acls::CreateAcls,
    delete_acls::DeleteAcls,
    describe_configs::DescribeConfigs,
    alter_configs::AlterConfigs,
    alter_replica_log_dirs::AlterReplicaLogDirs,
    describe_log_dirs::DescribeLogDirs,
    sasl_authenticate::SaslAuthenticate,
    create_partitions::CreatePartitions,
    create_delegation_token::CreateDelegationToken,
    renew_delegation_token::RenewDelegationToken,
    expire_delegation_token::ExpireDelegationToken,
    describe_delegation_token::DescribeDelegationToken,
    delete_groups::DeleteGroups,
    elect_leaders::ElectLeaders,
    incremental_alter_configs::IncrementalAlterConfigs,
    alter_partition_reassignments::AlterPartitionReassignments,
    list_partition_reassignments::ListPartitionReassignments,
    offset_delete::OffsetDelete,
    describe_client_quotas::DescribeClientQuotas,
    alter_client_quotas::AlterClientQuotas,
    describe_user_scram_credentials::DescribeUserScramCredentials,
    alter_user_scram_credentials::AlterUserScramCredentials,
    describe_quorum::DescribeQuorum,
    alter_partition::AlterPartition,
    update_features::UpdateFeatures,
    envelope::Envelope,
    describe_cluster::DescribeCluster,
    describe_producers::DescribeProducers,
    broker_registration::BrokerRegistration,
    broker_heartbeat::BrokerHeartbeat,
    unregister_broker::UnregisterBroker,
    describe_transactions::DescribeTransactions,
    list_transactions::ListTransactions,
    allocate_producer_ids::AllocateProducerIds,
    consumer_group_heartbeat::ConsumerGroupHeartbeat,
    consumer_group_describe::ConsumerGroupDescribe,
    get_telemetry_subscriptions::GetTelemetrySubscriptions,
    push_telemetry::PushTelemetry,
    assign_replicas_to_dirs::AssignReplicasToDirs,
    list_config_resources::ListConfigResources,
    describe_topic_partitions::DescribeTopicPartitions,
    share_group_heartbeat::ShareGroupHeartbeat,
    share_group_describe::ShareGroupDescribe,
    share_fetch::ShareFetch,
    share_acknowledge::ShareAcknowledge,
    add_raft_voter::AddRaftVoter,
    remove_raft_voter::RemoveRaftVoter,
    initialize_share_group_state::InitializeShareGroupState,
    read_share_group_state::ReadShareGroupState,
    write_share_group_state::WriteShareGroupState,
    delete_share_group_state::DeleteShareGroupState,
    read_share_group_state_summary::ReadShareGroupStateSummary,
    streams_group_heartbeat::StreamsGroupHeartbeat,
    streams_group_describe::StreamsGroupDescribe,
    describe_share_group_offsets::DescribeShareGroupOffsets,
    alter_share_group_offsets::AlterShareGroupOffsets,
    delete_share_group_offsets::DeleteShareGroupOffsets,
    streams_group_topology_description_update::StreamsGroupTopologyDescriptionUpdate,
    unregister_controller::UnregisterController;
    own transfer_quorum_leader::TransferQuorumLeader,
    alter_mirror::AlterMirror,
    describe_mirrors::DescribeMirrors,
    report_mirrors::ReportMirrors,
    export_scram_credentials::ExportScramCredentials,
    list_backups::ListBackups,
    fetch_backup_offsets::FetchBackupOffsets,
    restore_backup::RestoreBackup,
    report_backup::ReportBackup,
    describe_backup::DescribeBackup,
    alter_backup::AlterBackup,
    verify_backup::VerifyBackup,
    describe_remote_logs::DescribeRemoteLogs,
    alter_demotion::AlterDemotion,
    describe_demotions::DescribeDemotions,
    heal_cluster::HealCluster,
    repair_replica::RepairReplica,
    scrub_logs::ScrubLogs,
    describe_health::DescribeHealth,
    describe_share_waits::DescribeShareWaits,
    manage_set_aside::ManageSetAside,
    erase_records::EraseRecords,
    manage_switch::ManageSwitch,
    export_share_state::ExportShareState,
    import_share_state::ImportShareState,
    reconcile_share_state::ReconcileShareState,
    describe_share_drops::DescribeShareDrops,
    describe_owners::DescribeOwners,
    alter_owners::AlterOwners,
    describe_clients::DescribeClients,
    describe_topic_usage::DescribeTopicUsage,
    describe_lag_times::DescribeLagTimes,
}

/// The row of `key`, if the API is supported.
pub fn find(key: i16) -> Option<&'static Row> {
    let own = || OWN.iter().find(|row| row.key == key);
    TABLE.binary_search_by_key(&key, |row| row.key).ok().map(|at| &TABLE[at]).or_else(own)
}

/// Whether the requests of an API only read, so that they take turns behind all others. A follower's Fetch is the exception,
/// which only its connection shows.
pub fn is_read_api(key: i16) -> bool {
    match key {
        produce::Produce::KEY => false,
        fetch::Fetch::KEY | metadata::Metadata::KEY | share_fetch::ShareFetch::KEY => true,
        _ => find(key).is_some_and(|row| row.name.starts_with("List") || row.name.contains("Describe")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_is_sorted_and_finds_its_keys() {
        assert!(TABLE.is_sorted_by(|a, b| a.key < b.key));
        for row in TABLE {
            assert_eq!(find(row.key), Some(row));
            assert!(row.serves(row.served.0) && row.serves(row.served.1) && !row.serves(row.served.1 + 1));
        }
        assert_eq!(find(-1), None);
        assert_eq!(find(i16::MAX), None);
    }

    #[test]
    fn inter_node_apis_are_not_served_to_clients() {
        let at = |key: i16| find(key).map(|row| (row.is_for_clients(), row.is_for_nodes()));
        for key in [18, 60, 19, 44] {
            assert_eq!(at(key), Some((true, true)), "{key}");
        }
        for clients in [0, 1, 3, 10] {
            assert_eq!(at(clients), Some((true, false)), "{clients}");
        }
        for nodes in [56, 58, 62, 63, 73] {
            assert_eq!(at(nodes), Some((false, true)), "{nodes}");
        }
    }

    #[test]
    fn visit_selects_the_api_by_key() {
        struct Name;
        impl Visitor for Name {
            type Output = &'static str;
            fn visit<A: Api>(self) -> &'static str {
                A::NAME
            }
        }
        for row in TABLE {
            assert_eq!(visit(row.key, Name), Some(row.name));
        }
        assert_eq!(visit(-1, Name), None);
    }
}
