//! The calls that components make to the controller and to storage, and the routing of their results.

use super::backup::BackupResult;
use super::cluster::{ControllerRequest, NodeView};
use super::coordinator::{RoundNews, ShardRead, Witnesses};
use super::lag::LagResult;
use super::purgatory::{Callback, Delayed, PartitionStatus, Token, WakeReason, then};
use super::remote::RemoteLogManager;
use super::repair::{Repairs, ReplicaResult};
use super::replica_manager::ReplicaManager;
use super::share::dead_letter::{DeadLetterJob, Decompression};
use super::share::{Attempt, CallResult, SharePartitionCall};
use super::txn::MarkerDelivery;
use super::{Broker, Cx, MirrorInput, cx};
use kq_base::event::{CloseKind, Level, QueryResult};
use kq_base::record::job::RecordJobResult;
use kq_base::types::{ConnId, ErrorCode, LogId, NodeId, Uuid};
use kq_meta::Reply;
use kq_replica::IsrChange;
use kq_share::{ShareError, StateResult};
use kq_step::{Channel, Effect};

/// Why a command was sent to the controller.
#[derive(Debug)]
pub(crate) enum ControllerCall {
    Registration,
    Heartbeat {
        wants_shutdown: bool,
    },
    IsrProposals(Vec<(LogId, IsrChange)>),
    Resignations(Vec<LogId>),
    DirAssignments {
        logs: Vec<LogId>,
        dirs: Vec<Uuid>,
    },
    /// Whether this node still leads `logs`.
    PartitionLeadership {
        logs: Vec<LogId>,
        operation: Callback<Vec<LogId>>,
    },
    /// Whether this node, which has confirmed `logs` as the controller, still is the controller.
    ControllerLeadership {
        logs: Vec<LogId>,
        operation: Callback<Vec<LogId>>,
    },
    /// Creates a coordinator's topic. The operation continues whatever the result.
    InternalTopic(Callback<()>),
    /// Creates the topics that the broker was started with.
    MissingTopics,
    /// Records the level of `transaction.version`. The operation continues whatever the result.
    EnableTransactions(Callback<()>),
    /// Records the level of `share.version`, and then creates the state topic if it is needed.
    EnableShareGroups {
        needs_topic: bool,
        operation: Callback<Result<(), ShareError>>,
    },
    /// A block of producer ids for the transaction coordinator.
    ProducerIds,
    /// Creates the dead-letter topic that a job needs.
    DeadLetterTopic(Box<DeadLetterJob>),
    /// A queued request that the local controller executes.
    Local(Box<ControllerRequest>),
    /// A client's request. The channel relays the response, so this call only ever ends in a failure.
    Forwarded(ConnId),
    /// Nothing waits for the reply.
    Notification,
}

/// Describes each topic that the controller has refused to create, unless it exists.
fn creation_failures(reply: Option<Reply>) -> Vec<String> {
    let results = if let Some(Reply::Topics(results)) = reply { results } else { Vec::new() };
    let refused = results.into_iter().filter_map(|(name, result)| Some((name, result.err()?)));
    refused
        .filter(|(_, refusal)| refusal.code != ErrorCode::TopicAlreadyExists)
        .map(|(name, refusal)| format!("cannot create {name}: {}", refusal.message))
        .collect()
}

impl Delayed<Option<Reply>> for ControllerCall {
    fn complete(self: Box<Self>, broker: &mut Broker, reply: Option<Reply>, out: &mut Vec<Effect<'_>>) {
        let cx = cx!(broker, out);
        let Broker { cluster, replicas, metadata, txns, share_coordinator, .. } = broker;
        match *self {
            ControllerCall::Registration => {
                cluster.lifecycle.on_registration_response(cx, NodeView { replicas, metadata }, reply);
            }
            ControllerCall::Heartbeat { wants_shutdown } => {
                cluster.lifecycle.on_heartbeat_response(cx, NodeView { replicas, metadata }, wants_shutdown, reply);
            }
            ControllerCall::IsrProposals(changes) => replicas.on_alter_partition_response(cx, changes, reply),
            ControllerCall::Resignations(logs) => {
                let parts = replicas.parts_mut();
                parts.resignations.on_response(cx, parts.table, logs, reply);
            }
            ControllerCall::DirAssignments { logs, dirs } => {
                let parts = replicas.parts_mut();
                parts.dirs.on_assignment_response(cx, parts.table, &logs, &dirs, reply);
            }
            ControllerCall::PartitionLeadership { logs, operation } => {
                cluster.checks.on_partitions_checked(cx, metadata, logs, operation, reply);
            }
            ControllerCall::ControllerLeadership { logs, operation } => {
                cx.complete(operation, if reply.is_some() { logs } else { Vec::new() });
            }
            ControllerCall::InternalTopic(operation) => {
                for failure in creation_failures(reply) {
                    cx.log(Level::Error, format!("{failure}; its coordinator is unavailable"));
                }
                cx.complete(operation, ());
            }
            ControllerCall::MissingTopics => {
                for failure in creation_failures(reply) {
                    cx.log(Level::Warn, format!("{failure}; trying again"));
                }
            }
            ControllerCall::EnableTransactions(operation) => txns.on_enabled(cx, reply, operation),
            ControllerCall::EnableShareGroups { needs_topic, operation } => {
                share_coordinator.on_enabled(cx, reply, needs_topic, operation);
            }
            ControllerCall::ProducerIds => txns.on_producer_ids(cx, reply),
            ControllerCall::DeadLetterTopic(job) => broker.dead_letters.on_topic_created(cx, replicas, job, reply),
            ControllerCall::Local(request) => cluster.channel.on_local_reply(cx, *request, reply),
            ControllerCall::Forwarded(conn) => {
                let detail = "there is no active controller, or it is changing";
                cx.out.push(Effect::close(conn, CloseKind::ForwardingTimeout, detail));
            }
            ControllerCall::Notification => {}
        }
    }
}

/// Why storage was queried.
#[derive(Debug)]
pub(crate) enum StorageCall {
    /// Marks the end of this pass's writes, after which a follower's fetch is answered.
    WakeFollower(NodeId),
    /// Reads the records that get dead letters.
    DeadLetters(Box<DeadLetterJob>),
    LoadGroups(ShardRead),
    LoadTransactions(ShardRead),
    LoadShareState(ShardRead),
}

impl Delayed<RecordJobResult> for Decompression {
    fn complete(self: Box<Self>, broker: &mut Broker, result: RecordJobResult, out: &mut Vec<Effect<'_>>) {
        broker.dead_letters.on_decompressed(cx!(broker, out), &mut broker.replicas, (self.0, self.1), result);
    }
}

impl Delayed<QueryResult> for StorageCall {
    fn complete(self: Box<Self>, broker: &mut Broker, result: QueryResult, out: &mut Vec<Effect<'_>>) {
        let cx = cx!(broker, out);
        match *self {
            StorageCall::WakeFollower(node) => broker.fetch.followers.wake_follower_fetch(cx, node),
            StorageCall::DeadLetters(job) => {
                broker.dead_letters.on_storage_result(cx, &mut broker.replicas, job, result);
            }
            StorageCall::LoadGroups(read) => broker.groups.on_read(cx, &mut broker.replicas, read, result),
            StorageCall::LoadTransactions(read) => broker.txns.on_read(cx, broker.replicas.table(), read, result),
            StorageCall::LoadShareState(read) => {
                broker.share_coordinator.on_read(cx, broker.replicas.table(), read, result)
            }
        }
    }
}

impl Delayed<CallResult> for SharePartitionCall {
    fn complete(self: Box<Self>, broker: &mut Broker, result: CallResult, out: &mut Vec<Effect<'_>>) {
        broker.share_partitions.on_result(cx!(broker, out), &mut broker.replicas, result);
    }
}

impl Delayed<Vec<ErrorCode>> for MarkerDelivery {
    fn complete(self: Box<Self>, broker: &mut Broker, codes: Vec<ErrorCode>, out: &mut Vec<Effect<'_>>) {
        broker.txns.on_markers_written(cx!(broker, out), &mut broker.replicas, *self, &codes);
    }
}

impl Delayed<Result<(), ShareError>> for DeadLetterJob {
    fn complete(self: Box<Self>, broker: &mut Broker, result: Result<(), ShareError>, out: &mut Vec<Effect<'_>>) {
        broker.dead_letters.on_written(cx!(broker, out), &mut broker.replicas, self, result);
    }
}

impl Delayed<StateResult> for Attempt {
    fn complete(self: Box<Self>, broker: &mut Broker, result: StateResult, out: &mut Vec<Effect<'_>>) {
        broker.persister.on_result(cx!(broker, out), *self, result);
    }
}

/// An operation that continues in the remote log manager.
pub(crate) fn remote_call<T>(
    resume: impl FnOnce(&mut RemoteLogManager, &mut Cx<'_, '_>, &mut ReplicaManager, T) + Send + 'static,
) -> Callback<T> {
    struct RemoteCall<F>(F);
    impl<T, F: FnOnce(&mut RemoteLogManager, &mut Cx<'_, '_>, &mut ReplicaManager, T) + Send> Delayed<T> for RemoteCall<F> {
        fn complete(self: Box<Self>, broker: &mut Broker, result: T, out: &mut Vec<Effect<'_>>) {
            let cx = cx!(broker, out);
            (self.0)(&mut broker.remote, cx, &mut broker.replicas, result);
        }
    }
    Box::new(RemoteCall(resume))
}

/// An operation that continues without any component's state.
pub(super) fn context_call<T>(resume: impl FnOnce(&mut Cx<'_, '_>, T) + Send + 'static) -> Callback<T> {
    struct ContextCall<F>(F);
    impl<T, F: FnOnce(&mut Cx<'_, '_>, T) + Send> Delayed<T> for ContextCall<F> {
        fn complete(self: Box<Self>, broker: &mut Broker, result: T, out: &mut Vec<Effect<'_>>) {
            (self.0)(cx!(broker, out), result);
        }
    }
    Box::new(ContextCall(resume))
}

/// An operation that continues in [`Repairs`].
pub(super) fn repair_call(
    resume: impl FnOnce(&mut Repairs, &mut Cx<'_, '_>, &mut ReplicaManager, ReplicaResult) + Send + 'static,
) -> Callback<ReplicaResult> {
    struct RepairCall<F>(F);
    impl<T, F: FnOnce(&mut Repairs, &mut Cx<'_, '_>, &mut ReplicaManager, T) + Send> Delayed<T> for RepairCall<F> {
        fn complete(self: Box<Self>, broker: &mut Broker, result: T, out: &mut Vec<Effect<'_>>) {
            let cx = cx!(broker, out);
            (self.0)(&mut broker.repairs, cx, &mut broker.replicas, result);
        }
    }
    Box::new(RepairCall(resume))
}

/// An operation whose result goes to a coordinator's confirmations.
pub(super) fn to_confirmations() -> Callback<RoundNews> {
    then(|broker, news, out| {
        let cx = cx!(broker, out);
        let witnesses = Witnesses { replicas: broker.replicas.table(), queries: &mut broker.epoch_queries };
        broker.confirmations.on_news(cx, witnesses, news);
    })
}

/// An operation whose result goes to the backups.
pub(super) fn to_backups<T>(convert: impl FnOnce(T) -> BackupResult + Send + 'static) -> Callback<T> {
    struct ToBackups<F>(F);
    impl<T, F: FnOnce(T) -> BackupResult + Send> Delayed<T> for ToBackups<F> {
        fn complete(self: Box<Self>, broker: &mut Broker, result: T, _: &mut Vec<Effect<'_>>) {
            broker.backups.on_result((self.0)(result));
        }
    }
    Box::new(ToBackups(convert))
}

/// Replies to commands that created partitions. They wait for the new logs to open.
pub(crate) struct DelayedCreate(pub Vec<(Token, Reply)>);

impl Delayed<Vec<PartitionStatus>> for DelayedCreate {
    fn complete(self: Box<Self>, broker: &mut Broker, _: Vec<PartitionStatus>, out: &mut Vec<Effect<'_>>) {
        broker.metadata.complete_commands(cx!(broker, out), self.0);
    }
}

/// An operation whose result goes to the mirrors.
pub(crate) fn to_mirrors<T>(convert: impl FnOnce(T) -> MirrorInput + Send + 'static) -> Callback<T> {
    struct ToMirrors<F>(F);
    impl<T, F: FnOnce(T) -> MirrorInput + Send> Delayed<T> for ToMirrors<F> {
        fn complete(self: Box<Self>, broker: &mut Broker, result: T, _: &mut Vec<Effect<'_>>) {
            broker.mirror_inbox.push((self.0)(result));
        }
    }
    Box::new(ToMirrors(convert))
}

/// The timeout of the request for lag times with this id.
pub(super) struct SearchTimeout(pub u64);

impl Delayed<WakeReason> for SearchTimeout {
    fn complete(self: Box<Self>, broker: &mut Broker, _: WakeReason, out: &mut Vec<Effect<'_>>) {
        broker.lag_searches.finish(cx!(broker, out), self.0);
    }
}

/// A scrape has queued requests for lag times. This broker's own run one after the other.
pub(super) struct LagTimesDue;

impl Delayed<WakeReason> for LagTimesDue {
    fn complete(self: Box<Self>, broker: &mut Broker, _: WakeReason, out: &mut Vec<Effect<'_>>) {
        let now = broker.state.now;
        let own_id = broker.state.node;
        for node in broker.lag_times.on_due(now, own_id) {
            broker.reset_channel(node, Channel::LagTimes, out);
        }
        let ids = &mut broker.correlation_ids;
        if let Some((_, _, positions)) = broker.lag_times.next_request(now, ids, |node| node == own_id) {
            let sources = (broker.replicas.table(), &broker.share_partitions);
            broker.lag_searches.submit(cx!(broker, out), sources, positions, self);
        }
    }
}

impl Delayed<Vec<LagResult>> for LagTimesDue {
    fn complete(self: Box<Self>, broker: &mut Broker, results: Vec<LagResult>, _: &mut Vec<Effect<'_>>) {
        broker.lag_times.on_response(broker.state.now, broker.state.node, results);
        // The next request is left to a later step.
        broker.lag_times.schedule(broker.state.now + 1, &mut broker.purgatory);
    }
}
