//! The broker: a set of components, and the routing between them.
//!
//! Each component owns its state. It is called with a [`Cx`], which lends it the time, the settings, the metadata image
//! and the effect list, and it reports back with [`Event`]s. [`Broker`] itself only routes: inputs in `inputs`, events
//! in `events`, timers in `timers`, and committed metadata in `publish`.

mod background;
pub(crate) mod backup;
pub(crate) mod clients;
mod cluster;
mod committed_read;
mod connection;
mod context;
mod continuation;
mod coordinator;
mod departures;
mod epoch_query;
mod events;
mod fetch;
pub(crate) mod health;
mod health_ahead;
mod health_of_shares;
pub(crate) mod in_flight;
mod inputs;
pub(crate) mod lag;
pub(crate) mod log_sizes;
pub(crate) mod memory;
mod metadata_changes;
mod metadata_log;
mod metrics;
mod mirror_inbox;
mod peer_queue;
pub(crate) mod procedures;
mod publish;
mod purgatory;
mod reader_turns;
mod remote;
pub(crate) mod repair;
pub(crate) mod replica_manager;
pub(crate) mod security;
pub(crate) mod set_aside;
pub(crate) mod share;
mod step_aside;
pub(crate) mod telemetry;
mod timers;
mod topic_creation;
mod txn;

pub(crate) use cluster::LiveBroker;
pub use cluster::{AfterRestart, BeforeRestart, PartitionSample};
pub(crate) use connection::{DeferredRequest, OrderingClass};
pub(crate) use fetch::{FetchPosition, SessionPart, diverging_epoch, is_prefix_of_leader, next_epoch};
use kq_base::types::META_LOG;
pub(crate) use metadata_log::VoterChange;
pub use metrics::MetricsCursor;
pub(crate) use purgatory::{PartitionStatus, Token, WAIT_MS_MAX, WakeReason};
pub(crate) use replica_manager::{Reader, SequenceRange, State, TopicRef};

pub(crate) use cluster::{
    ControllerChannel, ControllerRequest, EncodedTopic, LeadershipChecks, MetadataCache, RequestBody, ResponseMatch,
};
pub(crate) use context::{Cx, NodeState, StartupState, cx};
pub(crate) use continuation::to_mirrors;
pub(crate) use coordinator::{GroupCoordinator, PartitionEnds, Tenure, Witnesses};
pub(crate) use epoch_query::{EpochEnd, EpochQuery};
pub(crate) use fetch::{
    Baseline, FetchPart, FollowerFetchRequest, Offsets, PartitionKey, PartitionSet, PendingFetch, ReadOptions,
    ResponseFreshness, SentFetch, SentProducerList, SessionRequest, SetRef, SyncedPart,
};
pub(crate) use metadata_changes::report_setting_author;
pub(crate) use metadata_log::MetadataLog;
pub(crate) use mirror_inbox::{MirrorInbox, MirrorInput};
pub(crate) use peer_queue::PeerQueue;
pub(crate) use purgatory::{Callback, Delayed, Waiting, fan_out, map, respond, then, wait_ms};
pub(crate) use reader_turns::ReaderTask;
pub(crate) use remote::{ReadFailure, ReadResult, RemoteLogManager};
pub(crate) use replica_manager::{
    AppendInfo, AppendWait, BatchRejection, HostedReplica, PassedGates, ReplicaManager, Replicas, TxnProducer,
    VerificationGuard, WaitFor, validation_rules,
};
pub(crate) use security::{Access, Caller};
pub(crate) use share::dead_letter::{DEAD_LETTER_TIMEOUT_MS, DeadLetterBatch};
pub(crate) use share::{
    FetchLimits, PartitionResult, Requester, ShareCoordinator, ShareRequest, ShareResult, StateCall,
};
pub(crate) use topic_creation::{
    CREATION_MS, create_internal_topic, create_missing_topics, internal_replication_factor, internal_topic_problem,
};
pub(crate) use txn::{MarkerWrite, TxnCoordinator, Verification, write_markers};

use cluster::Cluster;
use connection::Connections;
use context::{Event, Status};
use kq_base::event::Level;
use kq_base::monitoring::metrics::Sink;
use kq_base::simulation::splitmix;
use kq_base::types::{ConnId, ErrorCode, Millis, Uuid};
use kq_base::wire::{Chunk, Message, Writer, header};
use kq_config::BrokerSettings;
use kq_meta::Image;
use kq_step::Effect;
use log_sizes::LogSizes;
use metrics::{Counters, EndOffsets, Sources};
use purgatory::Purgatory;
use security::Security;
use std::cell::RefCell;
use std::collections::VecDeque;
use std::sync::Arc;

/// The destination and encoding of a response.
#[derive(Clone, Copy, Debug)]
pub struct ReplyTo {
    pub conn: ConnId,
    /// The request's sequence number on its connection.
    pub slot: u64,
    /// The request's API version.
    pub version: i16,
    pub correlation_id: i32,
}

impl ReplyTo {
    /// Sends the response. If it cannot be encoded, closes the connection, as Kafka does.
    pub(crate) fn reply<'m, M: Message<'m>>(self, response: &M, out: &mut Vec<Effect<'_>>) {
        let mut writer = self.write(response);
        if let Err(error) = writer.check() {
            let reason = format!("cannot encode {}: a string is too long ({error})", M::NAME);
            return out.push(Effect::close_invalid(self.conn, reason));
        }
        let errors = writer.take_errors();
        out.push(Effect::Reply { conn: self.conn, slot: self.slot, chunks: writer.into_chunks(), throttle_ms: 0 });
        for (code, count) in errors {
            let api = M::NAME.trim_end_matches("Response");
            let code = ErrorCode::from_code(code);
            out.push(Effect::RequestFailed { conn: self.conn, api, code, count });
        }
    }

    /// The response's frame, without the length prefix.
    #[inline]
    pub(crate) fn encode<'m, M: Message<'m>>(self, response: &M) -> Vec<Chunk> {
        self.write(response).into_chunks()
    }

    #[inline]
    fn write<'m, M: Message<'m>>(self, response: &M) -> Writer {
        let mut writer = Writer::with_capacity(128);
        header::encode_response(&mut writer, M::KEY, self.correlation_id, self.version >= M::FLEXIBLE_FROM);
        response.write(&mut writer, self.version);
        writer
    }
}

/// The advertised address of a listener.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    /// Hostname or IP address.
    pub host: String,
    pub port: u16,
}

#[derive(Debug)]
pub struct Broker {
    pub(crate) state: NodeState,
    pub(crate) purgatory: Purgatory,
    pub(crate) events: VecDeque<Event>,
    pub(crate) background: background::BackgroundPoll,
    pub(crate) readers: reader_turns::ReaderTurns,
    pub(crate) encoded_topics: RefCell<cluster::EncodedTopics>,
    pub(crate) connections: Connections,
    pub(crate) correlation_ids: in_flight::CorrelationIds,
    pub(crate) clients: clients::Clients,
    pub(crate) usage: clients::UsageReporter,
    pub(crate) lag_searches: lag::LagSearches,
    pub(crate) lag_times: lag::LagTimes,
    pub(crate) replicas: ReplicaManager,
    pub(crate) remote: remote::RemoteLogManager,
    pub(crate) backups: backup::Backups,
    pub(crate) repairs: repair::Repairs,
    pub(crate) set_aside: set_aside::SetAside,
    pub(crate) fetch: fetch::Fetch,
    pub(crate) groups: GroupCoordinator,
    pub(crate) confirmations: coordinator::Confirmations,
    pub(crate) epoch_queries: PeerQueue<EpochQuery>,
    pub(crate) txns: TxnCoordinator,
    pub(crate) txn_peers: txn::TxnPeers,
    pub(crate) share_coordinator: ShareCoordinator,
    pub(crate) share_partitions: share::SharePartitionManager,
    pub(crate) persister: share::Persister,
    pub(crate) dead_letters: share::dead_letter::DeadLetterWriter,
    step_aside: step_aside::StepAside,
    pub(crate) cluster: Cluster,
    pub(crate) metadata: MetadataLog,
    pub(crate) security: Security,
    pub(crate) counters: Counters,
    pub(crate) health: health::Evidence,
    pub(crate) end_offsets: EndOffsets,
    pub(crate) end_offset_waiters: coordinator::EndOffsetWaiters,
    pub(crate) mirror_inbox: mirror_inbox::MirrorInbox,
    pub(crate) telemetry: telemetry::ClientMetricsManager,
    /// `Some` while the metadata log is being driven: whether it must be driven once more.
    needs_redrive: Option<bool>,
}

impl Broker {
    /// Creates a broker that has not been started.
    pub fn new(settings: Arc<BrokerSettings>, cluster_id: Uuid, endpoints: Vec<Endpoint>, seed: [u64; 2]) -> Self {
        let slots = settings.max_incremental_fetch_session_cache_slots.max(0) as usize;
        Broker {
            purgatory: Purgatory::default(),
            events: VecDeque::new(),
            background: background::BackgroundPoll::default(),
            readers: reader_turns::ReaderTurns::default(),
            encoded_topics: RefCell::default(),
            connections: Connections::default(),
            correlation_ids: in_flight::CorrelationIds::default(),
            clients: clients::Clients::default(),
            usage: clients::UsageReporter::default(),
            lag_searches: lag::LagSearches::default(),
            lag_times: lag::LagTimes::default(),
            replicas: ReplicaManager::default(),
            remote: remote::RemoteLogManager::new(settings.clone(), seed[0].rotate_left(13) ^ seed[1]),
            backups: backup::Backups::default(),
            repairs: repair::Repairs::default(),
            set_aside: set_aside::SetAside::default(),
            fetch: fetch::Fetch {
                consumers: fetch::ConsumerFetches::new(slots, seed[0] ^ seed[1].rotate_left(17)),
                followers: fetch::FollowerFetchSessions::default(),
                fetcher: fetch::ReplicaFetcher::default(),
                windows: Default::default(),
                old_reads: Default::default(),
            },
            groups: GroupCoordinator::new([seed[0].rotate_left(23), seed[1].rotate_left(41)]),
            confirmations: coordinator::Confirmations::default(),
            epoch_queries: PeerQueue::default(),
            txns: TxnCoordinator::default(),
            txn_peers: txn::TxnPeers::default(),
            share_coordinator: ShareCoordinator::default(),
            share_partitions: share::SharePartitionManager::default(),
            persister: share::Persister::default(),
            dead_letters: share::dead_letter::DeadLetterWriter::default(),
            step_aside: step_aside::StepAside::default(),
            cluster: Cluster {
                lifecycle: cluster::BrokerLifecycle::new(),
                channel: cluster::ControllerChannel::default(),
                checks: LeadershipChecks::default(),
                peers: cluster::PeerAddresses::default(),
                reporter: Default::default(),
                producer_ids: 0..0,
            },
            metadata: MetadataLog::new(settings.clone(), seed),
            security: Security::new(&settings, [seed[0].rotate_left(31), seed[1].rotate_left(53)]),
            counters: Counters::default(),
            health: health::Evidence::default(),
            end_offsets: EndOffsets::default(),
            end_offset_waiters: coordinator::EndOffsetWaiters::default(),
            mirror_inbox: mirror_inbox::MirrorInbox::default(),
            telemetry: telemetry::ClientMetricsManager::new([seed[0].rotate_left(37), seed[1].rotate_left(59)]),
            needs_redrive: None,
            state: NodeState {
                now: 0,
                version: 0,
                checks_shortcuts: false,
                wall_clock: 0,
                node: settings.node_id,
                incarnation: random_uuid(&mut [seed[0].rotate_left(7), seed[1].rotate_left(8)]),
                cluster_id: cluster_id.to_text(),
                cluster_name: None,
                are_acls_loaded: settings.security.authorizer.is_none(),
                audit: RefCell::default(),
                allowed: RefCell::default(),
                changes: RefCell::default(),
                dir_health: Default::default(),
                log_sizes: LogSizes::default(),
                memory: Default::default(),
                tuning: kq_flow::Tuning::DEFAULT,
                failed_at: Default::default(),
                departures: Default::default(),
                default_group: kq_config::group_config::GroupConfig::in_force(&settings, &Default::default()),
                parsed_groups: RefCell::default(),
                file_settings: settings.clone(),
                settings,
                endpoints,
                image: Image::default(),
                log_level: Level::Info,
            },
        }
    }

    pub(crate) fn status(&self) -> Status {
        let lifecycle = &self.cluster.lifecycle;
        Status {
            startup: lifecycle.startup_state(),
            broker_epoch: lifecycle.broker_epoch(),
            is_shut_down: lifecycle.is_shutdown_complete(),
            controller: self.metadata.controller(self.state.node),
            is_controller: self.metadata.is_controller_active() || !self.state.settings.cluster.is_cluster(),
        }
    }

    pub(crate) fn collect_metrics(&mut self, cursor: &mut MetricsCursor, sink: &mut dyn Sink) -> Option<Millis> {
        self.background.schedule();
        let is_controller = self.status().is_controller;
        let Broker { state, counters, replicas, metadata, groups, txns, end_offsets, .. } = self;
        let mut sources = Sources {
            state,
            is_controller,
            counters,
            replicas,
            metadata,
            groups,
            txns,
            end_offsets,
            share_partitions: &self.share_partitions,
            dead_letters: &self.dead_letters,
            remote: &self.remote,
            backups: &self.backups,
            repairs: &self.repairs,
            share_coordinator: &self.share_coordinator,
            lag_times: &mut self.lag_times,
        };
        let next = cursor.collect(&mut sources, sink);
        self.lag_times.schedule(self.state.now, &mut self.purgatory);
        next
    }

    pub(crate) fn health_view(&self) -> health::HealthView<'_> {
        health::HealthView {
            has_store: self.remote.settings().is_some(),
            coordinators: [self.groups.memory(), self.txns.memory(), self.share_coordinator.memory()],
            state: &self.state,
            status: self.status(),
            evidence: &self.health,
            lifecycle: &self.cluster.lifecycle,
            replicas: &self.replicas,
            metadata: &self.metadata,
            fetch: &self.fetch,
            set_aside: &self.set_aside,
            repairs: &self.repairs,
            share_partitions: &self.share_partitions,
        }
    }

    /// Counts a client's request for a topic, with the bytes that it writes.
    #[inline]
    pub(crate) fn on_topic_request(&mut self, conn: ConnId, role: clients::Role, topic: Uuid, bytes: usize) {
        if self.clients.on_use(self.state.now, conn, role, topic, bytes) {
            self.on_topic_used(topic);
        }
    }

    #[cold]
    fn on_topic_used(&mut self, topic: Uuid) {
        if self.usage.note(&self.state, topic) {
            self.background.schedule();
            self.cluster.lifecycle.expedite_heartbeat(self.state.now);
        }
    }

    pub(crate) fn may_mislead_clients(&self) -> bool {
        self.step_aside.may_mislead_clients(&self.state, &self.replicas)
    }

    /// Changes with the metadata, the settings and the state of any local replica, but not with a replica's offsets.
    pub(crate) fn view_version(&self) -> u64 {
        self.state.version + self.replicas.table().state_version()
    }

    pub(crate) fn cache(&self) -> MetadataCache<'_> {
        MetadataCache { state: &self.state, replicas: self.replicas.table(), metadata: &self.metadata }
    }
}

/// The next version 4 UUID from a seed.
fn random_uuid(seed: &mut [u64; 2]) -> Uuid {
    let mut id = Uuid::ZERO;
    for (bytes, state) in id.0.chunks_mut(8).zip(seed) {
        bytes.copy_from_slice(&splitmix(state).to_be_bytes());
    }
    id.0[6] = id.0[6] & 0x0f | 0x40;
    id.0[8] = id.0[8] & 0x3f | 0x80;
    id
}
