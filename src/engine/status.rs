//! What a driver can read of a node between steps.

use crate::broker::replica_manager::{crash, handover};
use crate::broker::security::Quotas;
use crate::broker::{AfterRestart, BeforeRestart, Broker, ShareCoordinator, internal_topic_problem};
use kq_base::event::Level;
use kq_base::monitoring::health::Problem;
use kq_base::types::{ConnId, Epoch, NodeId, Offset, Partition, TopicId};
use kq_config::{BrokerSettings, Reload};
use kq_group::CoordinatorStats;
use kq_meta::feature;
use kq_replica::Durability;
use kq_share::SHARE_STATE_TOPIC;

/// A read-only view of an [`Engine`](super::Engine).
#[derive(Clone, Copy)]
pub struct Status<'e> {
    pub(super) broker: &'e Broker,
}

/// See [`Status::commits`].
#[derive(Clone, Copy, Debug)]
pub struct Commits<'e> {
    pub topic: TopicId,
    pub partition: Partition,
    pub high_watermark: Offset,
    pub isr: &'e [NodeId],
    /// All but one of these have synced the committed records. If there are none, the whole ISR has.
    pub commit_set: &'e [NodeId],
}

/// See [`Status::automatic_actions`].
#[derive(Clone, Copy, Debug)]
pub enum AutomaticAction<'e> {
    Demotion { broker: NodeId, cause: &'e str },
    Move { topic: TopicId, partition: Partition, to: NodeId },
    Stall { log_dir: &'e str },
}

impl<'e> Status<'e> {
    /// The cluster id; `None` while it is a placeholder.
    pub fn cluster_id(&self) -> Option<&'e str> {
        (!self.broker.metadata.awaits_cluster_id()).then_some(self.broker.state.cluster_id.as_str())
    }

    /// The lowest level that is to be logged. Clients change it through the broker's `root` logger.
    pub fn log_level(&self) -> Level {
        self.broker.state.log_level
    }

    /// Whether a connection has logged in with SASL.
    pub fn is_authenticated(&self, conn: ConnId) -> bool {
        self.broker.security.sessions.is_authenticated(conn)
    }

    /// Whether a request time quota is configured, which needs `ConnectionFact::RequestMicros`.
    pub fn measures_request_time(&self) -> bool {
        Quotas::measures_request_time(&self.broker.state)
    }

    /// Whether the node accepts clients.
    pub fn is_ready(&self) -> bool {
        self.broker.status().is_ready()
    }

    /// The problems that this node knows, with the warnings last.
    pub fn problems(&self) -> Vec<Problem> {
        self.broker.health_view().problems()
    }

    /// Whether the node is isolated or cannot write, so that clients should use the others.
    pub fn is_out_of_service(&self) -> bool {
        self.broker.health_view().is_out_of_service()
    }

    /// Whether all logs are open. The broker may still be fenced.
    pub fn logs_loaded(&self) -> bool {
        self.broker.status().logs_loaded()
    }

    /// Whether a replica has yet to prove its log after a crash, which a clean-shutdown file would hide.
    pub fn awaits_log_comparison(&self) -> bool {
        crash::awaits_comparison(&self.broker.state.image, self.broker.replicas.table(), self.broker.state.node)
    }

    /// This process's broker epoch, once it has registered.
    pub fn broker_epoch(&self) -> Option<i64> {
        Some(self.broker.cluster.lifecycle.broker_epoch()).filter(|epoch| *epoch >= 0)
    }

    /// Whether clients have used topics, and the metadata does not show that yet.
    pub fn has_unrecorded_usage(&self) -> bool {
        self.broker.cluster.lifecycle.has_lost_usage() || self.broker.usage.has_unrecorded(&self.broker.state.image)
    }

    /// Number of delayed requests, for metrics.
    pub fn parked(&self) -> usize {
        self.broker.purgatory.len()
    }

    /// Number of unclean leader elections by this node as the controller, for metrics.
    pub fn unclean_elections(&self) -> u64 {
        self.broker.metadata.unclean_elections()
    }

    /// Whether `transaction.version` is recorded in this node's metadata, for metrics.
    pub fn transactions_enabled(&self) -> bool {
        self.broker.state.image.feature_level(feature::TRANSACTION.name).is_some()
    }

    /// Whether the cluster may have stored share groups, for metrics. Disabling the feature does not delete them.
    pub fn share_groups_enabled(&self) -> bool {
        let image = &self.broker.state.image;
        ShareCoordinator::is_enabled(image) || image.topic(SHARE_STATE_TOPIC).is_some()
    }

    /// Number of ACLs, quotas and SCRAM entries in this node's metadata, for metrics.
    pub fn security_entries(&self) -> usize {
        self.broker.state.image.security_entries()
    }

    /// The leader epoch and the log generation of a partition, if this node leads it.
    pub fn leadership(&self, topic: TopicId, partition: Partition) -> Option<(Epoch, u32)> {
        let replicas = self.broker.replicas.table();
        let leader = replicas.leader_at(replicas.find(topic, partition)?, -1).ok()?;
        Some((leader.epoch, leader.generation))
    }

    /// What each partition that this node leads has promised to be on disk.
    pub fn commits(&self) -> impl Iterator<Item = Commits<'e>> {
        let broker = self.broker;
        broker.replicas.table().all_hosted().filter_map(move |(_, hosted)| {
            let leader = hosted.leader().ok().filter(|leader| leader.durability() == Durability::Disk)?;
            let topic = hosted.name.topic_id;
            let partition = hosted.name.partition;
            let commit_set = broker.state.image.commit_set(topic, partition);
            Some(Commits { topic, partition, high_watermark: leader.high_watermark(), isr: leader.isr(), commit_set })
        })
    }

    /// What self-healing has done, as far as it is still in force and this node knows of it.
    pub fn automatic_actions(&self) -> impl Iterator<Item = AutomaticAction<'e>> {
        let state = &self.broker.state;
        let tables = state.image.tables();
        let demotions = tables.demotions.iter().filter_map(|(broker, demotion)| {
            Some(AutomaticAction::Demotion { broker: *broker, cause: demotion.cause.as_deref()? })
        });
        let moves = tables.healing_moves.iter().flat_map(|(&topic, row)| {
            row.moves.iter().map(move |(&partition, it)| AutomaticAction::Move { topic, partition, to: it.to })
        });
        let stalled = state.dir_health.values().filter(|health| health.stalled_since.is_some());
        demotions.chain(moves).chain(stalled.map(|health| AutomaticAction::Stall { log_dir: &health.path }))
    }

    /// The end offset of the metadata that this node has applied.
    pub fn metadata_end(&self) -> i64 {
        self.broker.metadata.metadata_end()
    }

    /// Bytes held by deferred requests. The daemon subtracts them from its request memory budget.
    pub fn deferred_request_bytes(&self) -> usize {
        self.broker.connections.bytes()
    }

    /// The memory that requests should do without: what the state takes beyond its bound, or all near the limit.
    pub fn excess_state_bytes(&self) -> usize {
        let memory = &self.broker.state.memory;
        if memory.is_under_pressure() { usize::MAX } else { memory.excess_bytes() }
    }

    /// The bytes decompressed to validate a connection's last Produce request, or 0 if a summary would not have helped.
    /// The daemon uses it to choose the connections whose requests it summarizes.
    pub fn decompressed_bytes(&self, conn: ConnId) -> usize {
        self.broker.connections.decompressed_bytes(conn)
    }

    /// The slot of a connection's first request that waits to be appended. The later ones wait too.
    pub fn first_delayed_append(&self, conn: ConnId) -> Option<u64> {
        self.broker.connections.active_slot(conn)
    }

    /// Whether a delayed read waits for its turn.
    pub fn has_due_readers(&self) -> bool {
        !self.broker.readers.is_empty()
    }

    /// Whether an authorized follower fetches on this connection.
    pub fn is_follower_connection(&self, conn: ConnId) -> bool {
        self.broker.fetch.followers.uses(conn)
    }

    /// Whether a connection has a request for a controller that may be another node, now or later.
    pub fn waits_for_controller(&self, conn: ConnId) -> bool {
        self.broker.state.settings.has_peers() && self.broker.connections.has_controller_request(conn)
    }

    /// Whether a broker registers or sends its heartbeats on this connection.
    pub fn is_broker_connection(&self, conn: ConnId) -> bool {
        self.broker.connections.is_broker_connection(conn)
    }

    /// Whether requests may be waiting for a disk or a handover before they are appended.
    pub fn delays_appends(&self) -> bool {
        self.broker.replicas.may_delay_appends()
    }

    /// The impact of stopping this broker, according to its metadata.
    pub fn before_restart(&self) -> BeforeRestart {
        self.broker.cache().before_restart()
    }

    /// The acknowledged records that a stop of all replicas could lose. See `Input::Drain`.
    pub fn undrained_records(&self) -> i64 {
        handover::undrained_records(self.broker.replicas.table())
    }

    /// This broker's progress in catching up after a restart.
    pub fn after_restart(&self) -> AfterRestart {
        self.broker.cache().after_restart(self.is_ready())
    }

    /// Like [`Self::after_restart`], without the partitions that have no leader.
    pub fn after_restart_ignoring_offline(&self) -> AfterRestart {
        self.broker.cache().after_restart_ignoring_offline(self.is_ready())
    }

    /// Why the topic of the group, transaction or share coordinator is missing and cannot be created, if it is so.
    pub fn internal_topic_problem(&self) -> Option<String> {
        internal_topic_problem(&self.broker.state)
    }

    /// The records that share groups have passed without a dead letter: those that were deleted, and those that failed.
    pub fn dropped_share_records(&self) -> (u64, u64) {
        let totals = self.broker.share_partitions.drops().totals();
        (totals.deleted, totals.rejected + totals.exhausted)
    }

    /// Statistics of the group coordinator.
    pub fn coordinator_stats(&self) -> CoordinatorStats {
        self.broker.groups.stats()
    }

    /// What is wrong with the remote store or with a partition's objects. `None` if all is well, or there is no store.
    pub fn remote_error(&self) -> Option<String> {
        self.broker.remote.error().map(str::to_owned)
    }

    /// What `Input::Reload` does with these settings.
    pub fn preview_reload(&self, file: &BrokerSettings) -> Reload {
        self.broker.state.image.reload(&self.broker.state.file_settings, file).1
    }
}
