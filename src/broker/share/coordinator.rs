//! The share coordinator: runs [`state::Shard`] on the coordinator runtime, over `__share_group_state`, and prunes
//! that topic.

use crate::broker::context::Event;
use crate::broker::continuation::{ControllerCall, StorageCall};
use crate::broker::coordinator::{
    CoordinatorRuntime, NO_TOKEN, SEGMENT_BYTES_MIN, Shard, ShardMemory, ShardRead, Write,
};
use crate::broker::purgatory::{Callback, PARKED_REQUESTS_MAX, Token, Waiting, map};
use crate::broker::replica_manager::log_start;
use crate::broker::{Cx, ReplicaManager, Replicas, create_internal_topic};
use kq_base::event::{Level, QueryResult};
use kq_base::record::{self, Codec, RecordError};
use kq_base::types::{ErrorCode, LogId, Millis, NodeId, Offset, Partition, TopicId};
use kq_config::{BrokerSettings, declared};
use kq_group::{Loaded, partition_of};
use kq_log::removal::Trim;
use kq_meta::{FirstUse, Image, NewTopic, feature};
use kq_replica::ReplicaView;
use kq_share::state::record::Record;
use kq_share::state::{self, coordinator_key};
use kq_share::{SHARE_STATE_TOPIC, ShareError, SharePartitionKey, StateCommand, StateRequest, StateResult};
use std::collections::BTreeMap;

/// Maximum decoded size of a batch in the state log.
const BATCH_BYTES_MAX: usize = 256 << 20;
/// The memory of a stored share-partition with few batches.
const SHARE_PARTITION_BYTES: usize = 500;

type Prepared = Result<(), ShareError>;

/// What the coordinator releases once its records are committed.
#[derive(Debug)]
pub(crate) enum StateReply {
    Command(StateResult),
    /// No record of the log below the offset is needed.
    Redundant(LogId, Offset),
}

/// The records below an offset of a state log, which later snapshots replace.
#[derive(Clone, Copy, Debug)]
struct Redundant {
    below: Offset,
    snapshots_end: Offset,
}

impl Shard for state::Shard {
    const TOPIC: &'static str = SHARE_STATE_TOPIC;
    type Reply = StateReply;

    fn codec(settings: &BrokerSettings) -> Codec {
        Codec::from_id(settings.share.state_topic_codec).unwrap_or_default()
    }

    fn load_buffer_bytes(settings: &BrokerSettings) -> i32 {
        settings.share.load_buffer_bytes
    }

    fn read_call(read: ShardRead) -> StorageCall {
        StorageCall::LoadShareState(read)
    }

    /// An unreadable record fails the load: skipping it could deliver accepted records again.
    fn replay(&mut self, batches: &[u8]) -> Result<Loaded, RecordError> {
        let mut loaded = Loaded::default();
        for batch in record::batches(batches) {
            let (header, bytes) = batch?;
            loaded.end = Some(header.next_offset());
            if header.is_control() {
                continue;
            }
            for (index, one) in (0..).zip(&record::decode(bytes, BATCH_BYTES_MAX)?) {
                let one = one?;
                let decoded = one.key.map(|key| Record::decode(key, one.value)).transpose();
                if let Some(record) = decoded.map_err(|why| RecordError::BadRecord { index, why })?.flatten() {
                    state::Shard::replay(self, header.base_offset, record);
                }
            }
        }
        Ok(loaded)
    }

    fn summary(&self) -> Option<String> {
        let count = self.partition_count();
        (count > 0).then(|| format!("{count} share-partitions"))
    }

    fn memory_bytes(&self) -> usize {
        self.partition_count() * SHARE_PARTITION_BYTES
    }

    fn deadline(&self) -> Option<Millis> {
        None
    }

    fn abandon(&mut self) -> Vec<Token> {
        Vec::new()
    }

    fn complete(cx: &mut Cx<'_, '_>, token: Token, result: Result<StateReply, ErrorCode>) {
        match result {
            Ok(StateReply::Command(result)) => cx.complete_state_command(token, result),
            Ok(StateReply::Redundant(log, offset)) => cx.emit(Event::ShareStateRedundant { log, offset }),
            Err(code) => cx.complete_state_command(token, Err(code.into())),
        }
    }
}

/// A periodic pass over the shards. It visits one per tick, so that it does not stall the event loop.
#[derive(Debug, Default)]
struct Pass {
    /// `None` until the first shard is loaded.
    due_at: Option<Millis>,
    next: Partition,
}

impl Pass {
    /// The partition to visit now, if any.
    fn advance(
        &mut self,
        now: Millis,
        interval_ms: Millis,
        runtime: &CoordinatorRuntime<state::Shard>,
    ) -> Option<Partition> {
        if self.due_at? > now {
            return None;
        }
        let partition = runtime.loaded_shards(self.next).next().map(|(partition, _)| partition);
        match partition {
            Some(partition) => self.next = partition + 1,
            None => *self = Pass { due_at: Some(now.saturating_add(interval_ms.max(1))), next: 0 },
        }
        partition
    }
}

#[derive(Debug, Default)]
pub(crate) struct ShareCoordinator {
    runtime: CoordinatorRuntime<state::Shard>,
    cold_snapshots: Pass,
    pruning: Pass,
    /// What the last pruning of each state log has found.
    redundant: BTreeMap<LogId, Redundant>,
    /// The last logged reason why share groups cannot be enabled. Clients retry, and each retry gets the same reason.
    logged_refusal: Option<String>,
}

impl ShareCoordinator {
    pub(crate) fn memory(&self) -> ShardMemory {
        self.runtime.memory()
    }

    pub(crate) fn deadline(&self) -> Option<Millis> {
        [self.runtime.deadline(), self.cold_snapshots.due_at, self.pruning.due_at].into_iter().flatten().min()
    }

    /// The loaded shards, from the partition `first` on.
    pub(crate) fn loaded_shards(&self, first: Partition) -> impl Iterator<Item = (Partition, &state::Shard)> {
        self.runtime.loaded_shards(first)
    }

    /// Whether a `share.version` above 0 is recorded, so that every broker knows share groups.
    pub(crate) fn is_enabled(image: &Image) -> bool {
        image.feature_level(feature::SHARE.name).is_some_and(|level| level > 0)
    }

    /// The partition of the state topic that holds a share-partition. `None` until share groups are enabled.
    pub(crate) fn partition_of(image: &Image, key: &SharePartitionKey) -> Option<Partition> {
        let topic = image.topic(SHARE_STATE_TOPIC).filter(|_| ShareCoordinator::is_enabled(image))?;
        Some(partition_of(&coordinator_key(key), i32::try_from(topic.partitions.len()).ok()?))
    }

    /// The broker that coordinates a share-partition.
    pub(crate) fn locate(image: &Image, key: &SharePartitionKey) -> Option<NodeId> {
        let index = ShareCoordinator::partition_of(image, key)?;
        let leader = image.partition(image.topic(SHARE_STATE_TOPIC)?.id, index)?.leader;
        (leader >= 0).then_some(leader)
    }

    /// Records `share.version` at the first use of share groups. The controller does so only if every broker supports
    /// it, so no broker gets records or requests that it does not know. The local image may show the level later.
    pub(crate) fn ensure_enabled(cx: &mut Cx<'_, '_>, operation: Callback<Prepared>) {
        ShareCoordinator::prepare(cx, false, operation);
    }

    /// Like [`ensure_enabled`](Self::ensure_enabled), and then tries to create the state topic.
    pub(crate) fn ensure_topic(cx: &mut Cx<'_, '_>, operation: Callback<Prepared>) {
        ShareCoordinator::prepare(cx, true, operation);
    }

    fn prepare(cx: &mut Cx<'_, '_>, needs_topic: bool, operation: Callback<Prepared>) {
        match cx.image.feature_level(feature::SHARE.name) {
            Some(..=0) => cx.complete(operation, Err(disabled())),
            Some(_) => finish_preparing(cx, needs_topic, operation),
            None => {
                let command = FirstUse::command(feature::SHARE.limited_to_brokers(cx.image));
                cx.send_first_use(command, ControllerCall::EnableShareGroups { needs_topic, operation });
            }
        }
    }

    pub(crate) fn on_enabled(
        &mut self,
        cx: &mut Cx<'_, '_>,
        reply: Option<kq_meta::Reply>,
        needs_topic: bool,
        operation: Callback<Prepared>,
    ) {
        let error = match FirstUse::from_reply(reply) {
            FirstUse::Recorded => return finish_preparing(cx, needs_topic, operation),
            FirstUse::Failed => ErrorCode::CoordinatorNotAvailable.into(),
            FirstUse::LowerLevelSet => disabled(),
            FirstUse::Unsupported(message) => {
                let reason = format!("are unavailable until every node is upgraded: {message}");
                if self.logged_refusal.as_ref() != Some(&message) {
                    cx.log(Level::Warn, format!("share groups {reason}"));
                    self.logged_refusal = Some(message);
                }
                ShareError::new(ErrorCode::UnsupportedVersion, format!("Share groups {reason}"))
            }
        };
        cx.complete(operation, Err(error));
    }

    /// Submits a command. `operation` gets the result once all records that it depends on are committed.
    pub(crate) fn submit(
        &mut self,
        cx: &mut Cx<'_, '_>,
        replicas: &mut ReplicaManager,
        key: &SharePartitionKey,
        command: StateRequest,
        operation: Callback<StateResult>,
    ) {
        let (partition, state_cx) = match self.admit(cx, replicas.table(), key, &command) {
            Ok(admitted) => admitted,
            Err(error) => return cx.complete(operation, Err(error)),
        };
        let deadline = cx.now.saturating_add(cx.settings.share.write_timeout_ms);
        let token = cx.purgatory.put(Waiting::ShareState(operation), Some(deadline));
        self.runtime.write(cx, replicas, partition, |shard, _| {
            let decided = match command {
                StateRequest::Command(command) => shard.submit(state_cx, key, command),
                StateRequest::Reconcile(log) => {
                    shard.reconcile(state_cx, key, &log).map(|it| (Some(it), Default::default()))
                }
            };
            let (record, result) = match decided {
                Ok((record, reply)) => (record, Ok(reply)),
                Err(error) => (None, Err(error)),
            };
            let records = record.iter().map(Record::encode).collect();
            Write { records, replies: vec![(token, StateReply::Command(result))] }
        });
    }

    fn admit(
        &self,
        cx: &Cx<'_, '_>,
        replicas: &Replicas,
        key: &SharePartitionKey,
        command: &StateRequest,
    ) -> Result<(Partition, state::Cx), ShareError> {
        if feature::SHARE.level(cx.image) == 0 {
            return Err(disabled());
        }
        if key.partition < 0 {
            return Err(ShareError::new(ErrorCode::InvalidRequest, "The partition id cannot be a negative number."));
        }
        let partition = ShareCoordinator::partition_of(cx.image, key).ok_or(ErrorCode::NotCoordinator)?;
        let (_, mut state_cx) = self.check(cx, replicas, partition, *command != StateCommand::Summary.into())?;
        // A group must remain deletable after its topics are gone.
        if *command != StateCommand::Delete.into() && cx.image.partition(key.topic_id, key.partition).is_none() {
            return Err(ErrorCode::UnknownTopicOrPartition.into());
        }
        if cx.purgatory.len() >= PARKED_REQUESTS_MAX {
            return Err(ErrorCode::CoordinatorNotAvailable.into());
        }
        match command {
            StateRequest::Command(StateCommand::Initialize { .. }) => {
                state_cx.partition_epoch =
                    cx.image.partition(key.topic_id, key.partition).map(|known| known.leader_epoch);
            }
            StateRequest::Reconcile(_) => {
                let topic = cx.image.topic_by_id(key.topic_id);
                state_cx.is_compacted = topic.is_some_and(|topic| cx.state.topic_settings(&topic.name).compact);
            }
            StateRequest::Command(_) => {}
        }
        Ok((partition, state_cx))
    }

    /// The log of a shard and the context for an operation on it, if it can take one now.
    fn check(
        &self,
        cx: &Cx<'_, '_>,
        replicas: &Replicas,
        partition: Partition,
        must_commit: bool,
    ) -> Result<(LogId, state::Cx), ErrorCode> {
        self.runtime.check(cx, replicas, partition)?;
        let log = cx.image.topic(SHARE_STATE_TOPIC).and_then(|topic| replicas.find(topic.id, partition));
        let log = log.ok_or(ErrorCode::NotCoordinator)?;
        let leader = replicas.leader_at(log, -1)?;
        // Waiting for a commit that cannot happen would hold up the other responses on a broker's connection.
        if must_commit && leader.is_under_min_isr() {
            return Err(ErrorCode::CoordinatorNotAvailable);
        }
        let updates_per_snapshot = cx.settings.share.updates_per_snapshot;
        Ok((
            log,
            state::Cx {
                now: cx.state.clocks().1,
                log_end: leader.end(),
                updates_per_snapshot,
                partition_epoch: None,
                is_compacted: false,
            },
        ))
    }

    pub(crate) fn on_leader_ready(&mut self, cx: &mut Cx<'_, '_>, replicas: &Replicas, log: LogId) {
        self.runtime.load(cx, replicas, log);
    }

    pub(crate) fn on_committed(&mut self, cx: &mut Cx<'_, '_>, replicas: &mut ReplicaManager, log: LogId) {
        self.runtime.on_committed(cx, replicas, log);
    }

    pub(crate) fn on_read(&mut self, cx: &mut Cx<'_, '_>, replicas: &Replicas, read: ShardRead, result: QueryResult) {
        self.runtime.on_read(cx, replicas, read, result);
    }

    pub(crate) fn on_leader_lost(&mut self, cx: &mut Cx<'_, '_>, log: LogId) {
        self.redundant.remove(&log);
        self.runtime.unload(cx, log);
    }

    /// Deletes the state of a deleted topic. Shards that are still loading do so afterwards.
    pub(crate) fn on_topic_deleted(&mut self, cx: &mut Cx<'_, '_>, replicas: &mut ReplicaManager, topic: TopicId) {
        let partitions: Vec<Partition> = self.runtime.loaded_shards(0).map(|(partition, _)| partition).collect();
        for partition in partitions {
            self.append(cx, replicas, partition, &|shard| shard.remove_topics(&|id| id == topic));
        }
    }

    /// Deletes the records of a state log below `offset`, whose snapshots are committed, once every member has synced
    /// those. Under load, that is true only at the next call.
    pub(crate) fn prune(&mut self, cx: &mut Cx<'_, '_>, replicas: &Replicas, log: LogId, offset: Offset) {
        let Ok(leader) = replicas.leader_at(log, -1) else { return };
        let latest = Redundant { below: offset, snapshots_end: leader.high_watermark() };
        let earlier = self.redundant.insert(log, latest);
        let synced_end = ReplicaView::Leader(leader).synced_by_all().unwrap_or(0);

        let synced = [Some(latest), earlier].into_iter().flatten().find(|it| it.snapshots_end <= synced_end);
        let trim = synced.and_then(|it| Trim::of_snapshot(it.below, synced_end));
        if let Some(trim) = trim.filter(|trim| trim.start() > leader.start()) {
            log_start::trim(cx, replicas, log, trim);
        }
    }

    /// Activates loaded shards, and runs the periodic snapshots and pruning.
    pub(crate) fn tick(&mut self, cx: &mut Cx<'_, '_>, replicas: &mut ReplicaManager) {
        self.runtime.retry_loads(cx, replicas.table());
        let image = cx.image;
        let settings = &cx.settings.share;
        let cold_ms = settings.cold_snapshot_interval_ms;
        let prune_ms = settings.prune_interval_ms;
        // Until the broker is ready its image may lack topics, whose state would then be deleted.
        if cx.status.is_ready() {
            for partition in self.runtime.take_loaded() {
                self.cold_snapshots.due_at.get_or_insert(cx.now.saturating_add(cold_ms));
                self.pruning.due_at.get_or_insert(cx.now.saturating_add(prune_ms));
                let is_deleted = |id: TopicId| image.topic_by_id(id).is_none();
                self.append(cx, replicas, partition, &|shard| shard.remove_topics(&is_deleted));
            }
        }
        if let Some(partition) = self.cold_snapshots.advance(cx.now, cold_ms, &self.runtime)
            && let Ok((_, state_cx)) = self.check(cx, replicas.table(), partition, true)
        {
            self.append(cx, replicas, partition, &|shard| shard.snapshot_cold(state_cx, cold_ms));
        }
        if let Some(partition) = self.pruning.advance(cx.now, prune_ms, &self.runtime)
            && let Ok((log, state_cx)) = self.check(cx, replicas.table(), partition, true)
        {
            self.runtime.write(cx, replicas, partition, |shard, _| Write {
                records: Vec::new(),
                replies: vec![(NO_TOKEN, StateReply::Redundant(log, shard.redundant_below(state_cx)))],
            });
        }
    }

    /// Runs an operation that no request waits for.
    fn append(
        &mut self,
        cx: &mut Cx<'_, '_>,
        replicas: &mut ReplicaManager,
        partition: Partition,
        operation: &dyn Fn(&mut state::Shard) -> Vec<Record>,
    ) {
        self.runtime.write(cx, replicas, partition, |shard, _| Write {
            records: operation(shard).iter().map(Record::encode).collect(),
            replies: Vec::new(),
        });
    }
}

/// Continues `operation` now that share groups are enabled, after creating the state topic if it is needed.
fn finish_preparing(cx: &mut Cx<'_, '_>, needs_topic: bool, operation: Callback<Prepared>) {
    if !needs_topic || cx.image.topic(SHARE_STATE_TOPIC).is_some() {
        return cx.complete(operation, Ok(()));
    }
    let settings = &cx.settings.share;
    let config = |name: &str, value: &dyn ToString| (name.to_owned(), Some(value.to_string()));
    let topic = NewTopic {
        name: SHARE_STATE_TOPIC.to_owned(),
        partitions: settings.state_topic_num_partitions,
        replication_factor: settings.state_topic_replication_factor,
        configs: vec![
            // Only the coordinator knows which records are redundant, so there is neither compaction nor retention.
            config(declared!(Topic, "cleanup.policy"), &"delete"),
            config(declared!(Topic, "compression.type"), &"producer"),
            // An acknowledgement must survive a power failure even if the data is acknowledged from the page cache.
            config(declared!(Topic, "flush.messages"), &1),
            config(declared!(Topic, "min.insync.replicas"), &settings.state_topic_min_isr),
            config(declared!(Topic, "retention.bytes"), &-1),
            config(declared!(Topic, "retention.ms"), &-1),
            config(declared!(Topic, "segment.bytes"), &settings.state_topic_segment_bytes.max(SEGMENT_BYTES_MIN)),
            config(declared!(Topic, "unclean.leader.election.enable"), &false),
        ],
        ..NewTopic::default()
    };
    create_internal_topic(cx, topic, map(operation, |(): ()| Ok(())));
}

fn disabled() -> ShareError {
    ShareError::new(ErrorCode::UnsupportedVersion, "Share groups are disabled, because share.version is 0.")
}
