//! The context that every component is called with, and the events that it reports back.

use super::Endpoint;
use super::continuation::{ControllerCall, StorageCall};
use super::log_sizes::LogSizes;
use super::purgatory::{Callback, Completion, PartitionStatus, Purgatory, Token, Waiting, WakeReason};
use super::remote::ReadResult;
use super::security::{AllowedCache, AuditLog};
use super::share::StateCall;
use super::share::dead_letter::DeadLetters;
use super::topic_creation::CREATION_MS;
use super::txn::{MarkerWrite, TxnResult};
use kq_base::collections::SmallMap;
use kq_base::event::{Level, QueryResult, Read, StorageQuery};
use kq_base::monitoring::change_log::{Change, ChangeLog};
use kq_base::monitoring::log_message::LogMessage;
use kq_base::record::job::{RecordJob, RecordJobResult};
use kq_base::types::{ErrorCode, LogId, Millis, NodeId, Offset, Uuid};
use kq_config::group_config::GroupConfig;
use kq_config::streams::StreamsSettings;
use kq_config::{BrokerSettings, Listener, ShareGroupSettings, TopicSettings};
use kq_group::GroupReply;
use kq_meta::{Command, Image, Reply, ResourceType};
use kq_share::{ShareError, SharePartitionKey, StateRequest, StateResult};
use kq_step::{Channel, Effect, RemoteJob};
use kq_txn::Markers;
use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// The state that all components read. Only the broker changes it.
#[derive(Debug)]
pub(crate) struct NodeState {
    /// The time of the current step.
    pub now: Millis,
    /// Wall-clock time; 0 if unknown. It is for timestamps, never for deadlines.
    pub wall_clock: Millis,
    /// Counts the changes of the image and the settings.
    pub(super) version: u64,
    /// Every answer from a cache or a list of due partitions is compared with a full computation. Only for tests.
    pub(crate) checks_shortcuts: bool,
    pub node: NodeId,
    /// Identifies this process.
    pub incarnation: Uuid,
    pub cluster_id: String,
    /// The text that `cluster_id` was derived from, if the operator has named the cluster.
    pub cluster_name: Option<String>,
    /// Settings, dynamic ones included. Change them only through [`NodeState::set_settings`].
    pub settings: Arc<BrokerSettings>,
    /// The settings of groups without overrides.
    pub(super) default_group: GroupConfig,
    /// The settings of groups with overrides, parsed at their first use after a change of the image or the settings.
    pub(super) parsed_groups: RefCell<BTreeMap<String, GroupConfig>>,
    /// The static settings, without dynamic overrides.
    pub file_settings: Arc<BrokerSettings>,
    /// Advertised endpoints, by listener index.
    pub endpoints: Vec<Endpoint>,
    /// Committed metadata. Change it only through [`NodeState::image_mut`].
    pub image: Image,
    pub log_level: Level,
    /// The image has caught up with the cluster's ACLs. Always true without an authorizer.
    pub are_acls_loaded: bool,
    /// Audit entries of the current step. They are recorded wherever rights are checked, which only reads the state.
    pub(crate) audit: RefCell<AuditLog>,
    /// Requests that the image's ACLs are known to allow.
    pub(crate) allowed: RefCell<AllowedCache>,
    /// State changes that are yet to be logged.
    pub(crate) changes: RefCell<ChangeLog>,
    /// By the index of the log directory. Empty if the driver does not watch them.
    pub(crate) dir_health: SmallMap<usize, kq_base::monitoring::health::DirHealth>,
    pub(crate) log_sizes: LogSizes,
    pub(crate) memory: super::memory::MemoryAccount,
    pub(crate) tuning: kq_flow::Tuning,
    /// When each broker was last fenced without a controlled shutdown.
    pub(super) failed_at: BTreeMap<NodeId, Millis>,
    pub(super) departures: super::departures::Departures,
}

impl NodeState {
    /// The cluster id that clients see.
    pub(crate) fn shown_cluster_id(&self) -> &str {
        self.cluster_name.as_deref().unwrap_or(&self.cluster_id)
    }

    /// Lends the image for a change, and forgets the decisions that were based on it.
    pub(super) fn image_mut(&mut self) -> &mut Image {
        self.version += 1;
        self.allowed.get_mut().clear();
        self.parsed_groups.get_mut().clear();
        &mut self.image
    }

    pub(super) fn set_settings(&mut self, settings: BrokerSettings) {
        self.version += 1;
        self.default_group = GroupConfig::in_force(&settings, &BTreeMap::new());
        self.parsed_groups.get_mut().clear();
        self.settings = Arc::new(settings);
    }

    /// Logs a state change at the end of the step, or counts it for a summary if there are many like it.
    pub(crate) fn log_change(&self, change: Change<'_>, fields: impl FnOnce(LogMessage) -> LogMessage) {
        self.changes.borrow_mut().record(self.now, change, fields);
    }

    /// Writes the state changes, and the summaries that are due by `due`.
    #[inline]
    pub(crate) fn flush_changes(&mut self, due: Millis, out: &mut Vec<Effect<'_>>) {
        for (level, message) in self.changes.get_mut().take(due) {
            out.push(Effect::Log { level, message });
        }
    }

    /// The listener with this index. Controller listeners are numbered after the client listeners.
    pub(crate) fn listener(&self, index: usize) -> Option<&Listener> {
        self.settings.listeners.iter().chain(&self.settings.cluster.controller_listeners).nth(index)
    }

    /// Whether this process's registration has been replayed, with any broker epoch.
    pub(crate) fn is_registered(&self) -> bool {
        self.image.broker(self.node).is_some_and(|known| known.incarnation == self.incarnation)
    }

    /// Whether leaders send consumers to followers (KIP-392).
    pub(crate) fn do_followers_serve_consumers(&self) -> bool {
        self.settings.cluster.replica.selector == kq_config::ReplicaSelector::RackAware
    }

    /// A topic's settings: its overrides over the broker's defaults.
    pub(crate) fn topic_settings(&self, topic: &str) -> Arc<TopicSettings> {
        let overrides = self.image.overrides(ResourceType::Topic, topic);
        let mut settings = match overrides.is_empty() {
            true => self.settings.topic.clone(),
            false => TopicSettings::in_force(&self.settings, overrides),
        };
        // These topics are backed up as their coordinators' state.
        if kq_base::types::is_coordinator_topic(topic) {
            settings.remote = Default::default();
        }
        Arc::new(settings)
    }

    /// Reads a part of a group's settings.
    fn group_settings<T>(&self, group: &str, read: impl FnOnce(&GroupConfig) -> T) -> T {
        let overrides = self.image.overrides(ResourceType::Group, group);
        if overrides.is_empty() {
            return read(&self.default_group);
        }
        let mut parsed = self.parsed_groups.borrow_mut();
        if let Some(settings) = parsed.get(group) {
            return read(settings);
        }
        let settings = GroupConfig::in_force(&self.settings, overrides);
        let part = read(&settings);
        parsed.insert(group.to_owned(), settings);
        part
    }

    /// A share group's settings: its overrides over the broker's defaults.
    pub(crate) fn share_group_settings(&self, group: &str) -> ShareGroupSettings {
        self.group_settings(group, |settings| settings.share.clone())
    }

    /// A streams group's settings: its overrides over the broker's defaults.
    pub(crate) fn streams_settings(&self, group: &str) -> StreamsSettings {
        self.group_settings(group, |settings| settings.streams.clone())
    }

    /// The time by the wall clock, or by the broker's clock if that is unknown.
    pub(crate) fn wall_time(&self) -> Millis {
        if self.wall_clock > 0 { self.wall_clock } else { self.now }
    }

    /// The time by the broker's clock and by the wall clock, earlier one first: they may be hours apart.
    pub(crate) fn clocks(&self) -> (Millis, Millis) {
        let wall = self.wall_time();
        (self.now.min(wall), self.now.max(wall))
    }
}

/// Startup progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StartupState {
    /// The metadata log is being read.
    Metadata,
    /// Partition logs are being opened.
    Logs,
    /// All logs are open, and the broker is waiting to be registered and unfenced.
    Joining,
    /// The broker is serving clients.
    Ready,
}

/// The lifecycle and the controller as of the moment the context was made.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Status {
    pub startup: StartupState,
    /// -1 before registration.
    pub broker_epoch: i64,
    /// Controlled shutdown has completed or timed out.
    pub is_shut_down: bool,
    /// The known quorum leader, which may not be active as the controller yet.
    pub controller: Option<NodeId>,
    /// This node is the active controller. A standalone node always is, whatever the state of its metadata log.
    pub is_controller: bool,
}

impl Status {
    pub(crate) fn logs_loaded(self) -> bool {
        matches!(self.startup, StartupState::Joining | StartupState::Ready)
    }

    pub(crate) fn is_ready(self) -> bool {
        self.startup == StartupState::Ready
    }
}

/// Something that another component has to act on. The broker routes events in order, before the step ends.
#[derive(Debug)]
pub(crate) enum Event {
    /// A delayed operation can continue.
    Completed(Completion),
    /// As `Completed`, without its allocation, because every produce request ends this way.
    PartitionsCompleted(Callback<Vec<PartitionStatus>>, Vec<PartitionStatus>),
    /// A command for the active controller, local or remote, with its deadline.
    ControllerCommand(Box<(Millis, Command, ControllerCall)>),
    /// A report for a remote controller, with its deadline.
    BackupReport(Box<(Millis, super::backup::Report)>, Callback<Option<kq_meta::Reply>>),

    /// [`NodeState::dir_health`] has news of this directory.
    DirHealth(usize),
    /// All logs found at startup are open.
    LogsLoaded,
    /// The log is open or has a new role, so this node may now lead it.
    LeaderReady(LogId),
    /// The leader has written up to `appended`. `committed`: the high watermark has advanced.
    LeaderAdvanced {
        log: LogId,
        appended: Offset,
        committed: bool,
    },
    /// The log is closed, or this node no longer leads it.
    LeaderLost(LogId),
    /// `is_awaited`: a DeleteRecords request waits for the followers to learn the new offset.
    LogStartAdvanced {
        log: LogId,
        is_awaited: bool,
    },
    /// The leader has lost its followers' positions, which they have no reason to send again.
    FollowerPositionsLost(LogId),
    /// The high watermark of a local follower has advanced.
    FollowerCommitted(LogId),
    /// The consumers that wait for a local replica may have an error or a new log start offset to learn.
    ReplicaChanged(LogId),
    /// A local follower has a new leader or position.
    FollowerChanged(LogId),
    /// A local follower has written what it fetched, or has synced more of it. `is_synced`: no sync is needed any more.
    FollowerPersisted {
        log: LogId,
        leader: NodeId,
        is_synced: bool,
    },
    /// A local follower cannot use the batch that its leader has sent for this offset.
    BadBatchFetched {
        log: LogId,
        leader: NodeId,
        offset: Offset,
    },
    ProducersNeeded(super::replica_manager::PendingRestart),
    /// A reader cannot use these offsets of a local log.
    DamageSuspected(LogId, std::ops::Range<Offset>),

    /// The role or the settings of a replica that may use the remote store have changed, or it is gone.
    RemoteRoleChanged(LogId),
    /// A local follower's fetch offset is only in the remote store.
    OffsetMovedToRemote {
        log: LogId,
        leader_local_start: Offset,
    },
    /// Work for the remote store.
    RemoteJob(Box<RemoteJob>),
    /// A read from a tiered partition that this broker leads.
    ReadTiered(Box<Read>, Callback<ReadResult>),
    /// A lookup in one: the log, the timestamp, and the offset at which it ends.
    FindTieredTime(Box<(LogId, Millis, Offset)>, Callback<QueryResult>),

    /// A transaction's outcome is committed to the state log.
    TransactionDecided(Box<Markers>),
    /// The local transaction coordinator has markers for partitions that this broker leads.
    WriteMarkers(Box<(MarkerWrite, Callback<Vec<ErrorCode>>)>),

    /// A command for the coordinator of a share-partition, local or remote.
    ShareStateCall(Box<(StateCall, Callback<StateResult>)>),
    /// The records of a share state log below `offset` are replaced by committed snapshots.
    ShareStateRedundant {
        log: LogId,
        offset: Offset,
    },

    /// A share-partition has records for its group's dead-letter topic.
    WriteDeadLetters(Box<DeadLetters>, Callback<Result<(), ShareError>>),

    /// The metadata log has work to do.
    DriveQuorum,
    /// The initial image is loaded.
    ImageLoaded(Box<Image>),
    /// The local controller is no longer active.
    ControllerResigned,
    /// The controllers have new addresses.
    ControllersChanged(BTreeMap<NodeId, (String, u16)>),
    /// A broker's ZooKeeper session has ended.
    BrokerGone(NodeId),
    /// Startup cannot finish unless retention frees disk space.
    SpaceNeeded,

    /// The broker itself has written to a topic for a client.
    TopicUsed(Uuid),
    /// The controller should get a heartbeat at once.
    HeartbeatDue,
    /// This node has closed a channel. Its requests in flight get no response.
    ChannelClosed(NodeId, Channel),
    /// The broker is unfenced for the first time.
    Ready,
    /// A shutdown or a slow disk needs another node to lead the quorum.
    TransferQuorumLeadership,
    /// The share-partitions of a stopping broker have handed their locks over.
    LocksStored,
    /// The leaders have prepared their handovers, so controlled shutdown can begin.
    ReadyToStop,
    /// Controlled shutdown has ended.
    ShutDown,
}

impl Event {
    /// Whether routing the event leaves alone the components that [`super::background`] polls.
    pub(super) fn is_on_record_path(&self) -> bool {
        match self {
            Event::Completed(completion) => completion.is_on_record_path(),
            Event::PartitionsCompleted(operation, _) => operation.is_on_record_path(),
            Event::LeaderAdvanced { .. } | Event::FollowerChanged(_) | Event::FollowerPersisted { .. } => true,
            Event::FollowerCommitted(_) => true,
            _ => false,
        }
    }
}

/// The context of one call to a component. `'a` is the lifetime of the record bytes that effects may borrow.
pub(crate) struct Cx<'s, 'a> {
    pub now: Millis,
    pub node: NodeId,
    pub settings: &'s Arc<BrokerSettings>,
    pub image: &'s Image,
    pub state: &'s NodeState,
    pub status: Status,
    pub purgatory: &'s mut Purgatory,
    pub out: &'s mut Vec<Effect<'a>>,
    events: &'s mut VecDeque<Event>,
}

/// Borrows a [`Cx`] from a broker's fields, which leaves its components free to be borrowed mutably.
macro_rules! cx {
    ($broker:ident, $out:expr) => {
        &mut $crate::broker::Cx::new(
            $broker.status(),
            &$broker.state,
            &mut $broker.purgatory,
            &mut $broker.events,
            $out,
        )
    };
}
pub(crate) use cx;

impl<'s, 'a> Cx<'s, 'a> {
    pub(crate) fn new(
        status: Status,
        state: &'s NodeState,
        purgatory: &'s mut Purgatory,
        events: &'s mut VecDeque<Event>,
        out: &'s mut Vec<Effect<'a>>,
    ) -> Self {
        let NodeState { now, node, ref settings, ref image, .. } = *state;
        Cx { now, node, settings, image, state, status, purgatory, out, events }
    }

    pub(crate) fn emit(&mut self, event: Event) {
        self.events.push_back(event);
    }

    pub(crate) fn log(&mut self, level: Level, message: String) {
        self.out.push(Effect::Log { level, message });
    }

    /// Continues an operation with `result`, after the current component returns.
    pub(crate) fn complete<T: Send + 'static>(&mut self, operation: Callback<T>, result: T) {
        self.emit(Event::Completed(Completion::new(operation, result)));
    }

    /// Completes one partition of an operation, and the operation if that was the last.
    pub(crate) fn complete_part(&mut self, token: Token, index: usize, status: PartitionStatus) {
        if let Some((operation, parts)) = self.purgatory.complete_part(token, index, status) {
            self.emit(Event::PartitionsCompleted(operation, parts));
        }
    }

    /// Completes a controller command, unless it has timed out.
    pub(crate) fn complete_command(&mut self, token: Token, reply: Option<Reply>) {
        if let Some(Waiting::Controller(operation)) = self.purgatory.take(token) {
            self.complete(operation, reply);
        }
    }

    /// Completes a group command, unless it has timed out.
    pub(crate) fn complete_group_command(&mut self, token: Token, result: Result<GroupReply, ErrorCode>) {
        if let Some(Waiting::Group(operation)) = self.purgatory.take(token) {
            self.complete(operation, result);
        }
    }

    /// Completes a transaction command, unless it has timed out.
    pub(crate) fn complete_txn_command(&mut self, token: Token, result: TxnResult) {
        if let Some(Waiting::Txn(operation)) = self.purgatory.take(token) {
            self.complete(operation, result);
        }
    }

    /// Completes a share coordinator's command, unless it has timed out.
    pub(crate) fn complete_state_command(&mut self, token: Token, result: StateResult) {
        if let Some(Waiting::ShareState(operation)) = self.purgatory.take(token) {
            self.complete(operation, result);
        }
    }

    /// Sends a command to the coordinator of a share-partition. `operation` gets the result once it is committed, or
    /// COORDINATOR_NOT_AVAILABLE after a bounded time of retries. Calls that are in flight together may be reordered.
    pub(crate) fn call_share_coordinator(
        &mut self,
        key: SharePartitionKey,
        command: impl Into<StateRequest>,
        operation: Callback<StateResult>,
    ) {
        let command = command.into();
        self.emit(Event::ShareStateCall(Box::new((StateCall { key, command }, operation))));
    }

    /// Wakes a follower's fetch, unless it has timed out.
    pub(crate) fn complete_fetch(&mut self, token: Token, reason: WakeReason) {
        if let Some(Waiting::Fetch { operation }) = self.purgatory.take(token) {
            self.complete(operation, reason);
        }
    }

    /// Writes a dead letter for each offset. `operation` succeeds once they are committed, or at once if the group has
    /// no dead-letter topic.
    pub(crate) fn write_dead_letters(&mut self, range: DeadLetters, operation: Callback<Result<(), ShareError>>) {
        self.emit(Event::WriteDeadLetters(Box::new(range), operation));
    }

    pub(crate) fn query_storage(&mut self, question: StorageQuery, call: StorageCall) {
        self.query_storage_then(question, Box::new(call));
    }

    pub(crate) fn query_storage_then(&mut self, question: StorageQuery, operation: Callback<QueryResult>) {
        let token = self.purgatory.put(Waiting::Storage(operation), None);
        self.out.push(Effect::Query { token, question });
    }

    /// Runs a job on a worker thread.
    pub(crate) fn process(&mut self, job: RecordJob, operation: Callback<RecordJobResult>) {
        let token = self.purgatory.put(Waiting::Records(operation), None);
        self.out.push(Effect::Process { token, job: Box::new(job) });
    }

    /// Sends a command to the active controller, with the default timeout.
    pub(crate) fn send_to_controller(&mut self, command: Command, call: ControllerCall) {
        self.send_to_controller_until(
            self.now.saturating_add(self.settings.cluster.request_timeout_ms.max(1)),
            command,
            call,
        );
    }

    /// Sends a command that creates a coordinator's topic or enables its feature. The client's fetches may wait behind the
    /// request that needs it, so the command fails soon, and at once if there is no controller. Clients try again.
    pub(crate) fn send_first_use(&mut self, command: Command, call: ControllerCall) {
        if self.status.controller.is_none() {
            return self.complete(Box::new(call), None);
        }
        let wait_ms = self.settings.cluster.request_timeout_ms.clamp(1, CREATION_MS);
        self.send_to_controller_until(self.now.saturating_add(wait_ms), command, call);
    }

    pub(crate) fn send_to_controller_until(&mut self, deadline: Millis, command: Command, call: ControllerCall) {
        self.emit(Event::ControllerCommand(Box::new((deadline, command, call))));
    }
}
