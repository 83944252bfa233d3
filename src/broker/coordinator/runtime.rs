//! [`CoordinatorRuntime`]: one [`Shard`] for each partition of an internal topic that this broker leads. It loads
//! shards from their logs, appends the records they produce, and replies once those are committed.
//!
//! A shard exists only while this node leads its partition. It serves requests once the log is committed and loaded up
//! to its end at the time of election, because a previous leader may have acknowledged all of it.
//!
//! Each partition has one batch in flight, and records produced meanwhile form the next. Transactional records and
//! markers are appended at once instead, because the log's producer state was checked for them. A reply waits for all
//! records produced before it. If an append fails, the shard is discarded and reloaded once its log is open.

use super::load::{Load, ShardRead};
use crate::broker::continuation::StorageCall;
use crate::broker::purgatory::{Purgatory, Token};
use crate::broker::{Cx, HostedReplica, ReplicaManager, Replicas, TxnProducer};
use kq_base::record::{self, Builder, Codec, Marker, RecordError};
use kq_base::types::{ErrorCode, LogId, Millis, Offset, Partition};
use kq_config::BrokerSettings;
use kq_group::Loaded;
use kq_txn::Protocol;
use std::collections::{BTreeMap, VecDeque};

/// The lowest `segment.bytes` of a topic. Kafka accepts lower values in the broker settings for a coordinator's topic.
pub(crate) const SEGMENT_BYTES_MIN: i32 = 1 << 20;
/// Maximum number of records queued per partition. A longer queue means that the log is stalled, so requests are
/// rejected.
const QUEUED_RECORDS_MAX: usize = 100_000;
/// Minimum queue length at which replies to expired requests are purged.
const REPLY_PURGE_THRESHOLD_MIN: usize = 4_096;

/// The token of a reply that no request waits for. The purgatory never issues it.
pub(crate) const NO_TOKEN: Token = 0;

/// The state machine of one partition.
pub(crate) trait Shard: Default {
    /// The internal topic.
    const TOPIC: &'static str;
    type Reply: std::fmt::Debug;

    /// The codec of its batches.
    fn codec(settings: &BrokerSettings) -> Codec;
    /// The size of one read while loading.
    fn load_buffer_bytes(settings: &BrokerSettings) -> i32;
    /// The storage call that brings a read back to this coordinator.
    fn read_call(read: ShardRead) -> StorageCall;
    /// Replays whole batches.
    fn replay(&mut self, batches: &[u8]) -> Result<Loaded, RecordError>;
    /// Describes what was loaded, for the log; `None` if the shard is empty.
    fn summary(&self) -> Option<String>;
    /// Estimates its memory.
    fn memory_bytes(&self) -> usize;
    /// The time of its next timer.
    fn deadline(&self) -> Option<Millis>;
    /// Gives up the requests that wait inside the shard.
    fn abandon(&mut self) -> Vec<Token>;
    /// Completes a request in the purgatory.
    fn complete(cx: &mut Cx<'_, '_>, token: Token, result: Result<Self::Reply, ErrorCode>);
}

/// The result of one operation on a shard.
pub(crate) struct Write<S: Shard> {
    /// Keys and values to append atomically. The shard has already applied them.
    pub records: Vec<(Vec<u8>, Option<Vec<u8>>)>,
    /// Replies to send once all records up to this point are committed.
    pub replies: Vec<(Token, S::Reply)>,
}

/// The memory of all shards of a coordinator.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ShardMemory {
    pub topic: &'static str,
    pub bytes: usize,
    /// The number of partitions that do not fit.
    pub unloaded: usize,
}

#[derive(Debug, Default)]
pub(crate) struct CoordinatorRuntime<S: Shard> {
    pub(super) partitions: BTreeMap<Partition, ShardState<S>>,
    pub(super) by_log: BTreeMap<LogId, Partition>,
    pub(super) last_load_id: u64,
    /// A lower bound on the earliest retry of a failed load.
    pub(super) retry_at: Option<Millis>,
    /// Partitions whose load has finished since [`CoordinatorRuntime::take_loaded`].
    pub(super) loaded: Vec<Partition>,
    /// A lower bound on the earliest timer of any shard.
    wake_at: Option<Millis>,
}

#[derive(Debug)]
pub(super) struct ShardState<S: Shard> {
    pub log: LogId,
    pub shard: S,
    /// `None` once the shard is loaded.
    pub load: Option<Load>,
    /// Record counts.
    produced: u64,
    committed: u64,
    /// The end offset of each batch in flight, and the record count that is committed with it.
    in_flight: VecDeque<(Offset, u64)>,
    /// Records not yet submitted to the log.
    queued: VecDeque<QueuedRecord>,
    /// Pending replies, each with the record count that must be committed first.
    replies: VecDeque<(u64, Token, S::Reply)>,
    /// Queue length at which replies to expired requests are purged.
    reply_purge_threshold: usize,
}

impl<S: Shard> ShardState<S> {
    pub(crate) fn new(log: LogId, load: Load) -> Self {
        ShardState {
            log,
            shard: S::default(),
            load: Some(load),
            produced: 0,
            committed: 0,
            in_flight: VecDeque::new(),
            queued: VecDeque::new(),
            replies: VecDeque::new(),
            reply_purge_threshold: REPLY_PURGE_THRESHOLD_MIN,
        }
    }

    /// The number of records for the next batch. The records of one operation must be written atomically, so an
    /// operation is split only if it is too large for any batch.
    fn count_for_batch(&self, max_bytes: usize) -> usize {
        let mut bytes = 0;
        let mut complete_records = 0;
        for (index, QueuedRecord { key, value, ends_operation: ends }) in self.queued.iter().enumerate() {
            bytes += Builder::size_of(Some(key), value.as_deref(), &[]);
            if bytes > max_bytes && index > 0 {
                return if complete_records > 0 { complete_records } else { index };
            }
            complete_records = if *ends { index + 1 } else { complete_records };
        }
        complete_records
    }

    /// Purges replies to expired requests. With too few in-sync replicas nothing is committed, and client retries would
    /// grow the queue without bound.
    fn purge_expired_replies(&mut self, purgatory: &Purgatory) {
        if self.replies.len() >= self.reply_purge_threshold {
            self.replies.retain(|(_, token, _)| *token == NO_TOKEN || purgatory.holds(*token));
            self.reply_purge_threshold = REPLY_PURGE_THRESHOLD_MIN.max(2 * self.replies.len());
        }
    }
}

/// An encoded record waiting to be appended.
#[derive(Debug)]
struct QueuedRecord {
    key: Vec<u8>,
    value: Option<Vec<u8>>,
    /// This is the last record of its operation.
    ends_operation: bool,
}

impl<S: Shard> CoordinatorRuntime<S> {
    pub(crate) fn deadline(&self) -> Option<Millis> {
        [self.wake_at, self.retry_at].into_iter().flatten().min()
    }

    /// Every shard, loaded or not.
    pub(crate) fn shards(&self) -> impl Iterator<Item = (Partition, &S)> {
        self.partitions.iter().map(|(partition, state)| (*partition, &state.shard))
    }

    /// The loaded shards, from the partition `first` on.
    pub(crate) fn loaded_shards(&self, first: Partition) -> impl Iterator<Item = (Partition, &S)> {
        let loaded = self.partitions.range(first..).filter(|(_, state)| state.load.is_none());
        loaded.map(|(partition, state)| (*partition, &state.shard))
    }

    /// The shard of a partition, loaded or not.
    pub(crate) fn shard(&self, partition: Partition) -> Option<&S> {
        self.partitions.get(&partition).map(|state| &state.shard)
    }

    pub(crate) fn memory(&self) -> ShardMemory {
        let bytes = self.shards().map(|(_, shard)| shard.memory_bytes()).sum();
        let loads = self.partitions.values().filter_map(|state| state.load.as_ref());
        ShardMemory { topic: S::TOPIC, bytes, unloaded: loads.filter(|load| load.lacks_memory).count() }
    }

    pub(crate) fn is_loaded(&self, partition: Partition) -> bool {
        self.partitions.get(&partition).is_some_and(|state| state.load.is_none())
    }

    pub(crate) fn is_loading(&self) -> bool {
        self.partitions.values().any(|state| state.load.is_some())
    }

    /// Checks that this broker can take a request for a partition of the topic.
    ///
    /// # Errors
    /// NOT_COORDINATOR, COORDINATOR_LOAD_IN_PROGRESS, or COORDINATOR_NOT_AVAILABLE if the log is stalled.
    pub(crate) fn check(&self, cx: &Cx<'_, '_>, replicas: &Replicas, partition: Partition) -> Result<(), ErrorCode> {
        let log = cx.image.topic(S::TOPIC).and_then(|topic| replicas.find(topic.id, partition));
        let log = log.filter(|log| replicas.check_not_suspended(*log).is_ok());
        match log.and_then(|log| replicas.hosted(log)).map(HostedReplica::leader) {
            Some(Ok(_)) => {}
            Some(Err(ErrorCode::LeaderNotAvailable)) => return Err(ErrorCode::CoordinatorLoadInProgress),
            Some(Err(_)) | None => return Err(ErrorCode::NotCoordinator),
        }
        match self.partitions.get(&partition).filter(|state| state.load.is_none()) {
            Some(state) if state.queued.len() >= QUEUED_RECORDS_MAX => Err(ErrorCode::CoordinatorNotAvailable),
            Some(_) => Ok(()),
            None => Err(ErrorCode::CoordinatorLoadInProgress),
        }
    }

    /// Runs an operation on a loaded shard, then queues its records and replies. The operation is given the size limit
    /// of one record.
    pub(crate) fn write(
        &mut self,
        cx: &mut Cx<'_, '_>,
        replicas: &mut ReplicaManager,
        partition: Partition,
        operation: impl FnOnce(&mut S, usize) -> Write<S>,
    ) {
        self.write_as(cx, replicas, partition, None, operation);
    }

    /// Like [`write`](Self::write). With a `producer`, the records are part of its transaction, which the caller must
    /// have checked.
    pub(crate) fn write_as(
        &mut self,
        cx: &mut Cx<'_, '_>,
        replicas: &mut ReplicaManager,
        partition: Partition,
        producer: Option<TxnProducer>,
        operation: impl FnOnce(&mut S, usize) -> Write<S>,
    ) {
        let Some(state) = self.partitions.get_mut(&partition).filter(|state| state.load.is_none()) else { return };
        if producer.is_some() {
            while state.append_batch(cx, replicas, None) {}
        }
        let overhead = Builder::size_of(None, None, &[]) + record::HEADER_BYTES;
        let Write { records, replies } =
            operation(&mut state.shard, batch_bytes_max(replicas.table(), state.log).saturating_sub(overhead));
        let count = records.len();
        state.produced += count as u64;
        let queued = |(number, (key, value))| QueuedRecord { key, value, ends_operation: number == count };
        state.queued.extend((1..).zip(records).map(queued));
        if state.produced == state.committed {
            replies.into_iter().for_each(|(token, reply)| S::complete(cx, token, Ok(reply)));
        } else {
            let produced = state.produced;
            state.replies.extend(replies.into_iter().map(|(token, reply)| (produced, token, reply)));
            state.purge_expired_replies(cx.purgatory);
        }
        self.wake_at = [self.wake_at, state.shard.deadline()].into_iter().flatten().min();
        while producer.is_some() && state.append_batch(cx, replicas, producer) {}
        state.append_next_batch(cx, replicas);
    }

    /// Appends a transaction marker behind all records produced so far, and lets `apply` change the shard accordingly.
    /// Returns the offset after the marker.
    pub(crate) fn write_marker(
        &mut self,
        cx: &mut Cx<'_, '_>,
        replicas: &mut ReplicaManager,
        partition: Partition,
        (marker, protocol): (&Marker, Protocol),
        apply: impl FnOnce(&mut S),
    ) -> Result<Offset, ErrorCode> {
        let state = self.partitions.get_mut(&partition).filter(|state| state.load.is_none());
        let state = state.ok_or(ErrorCode::NotLeaderOrFollower)?;
        while state.append_batch(cx, replicas, None) {}
        let end = replicas.append_marker(cx, state.log, marker, protocol)?;
        apply(&mut state.shard);
        state.produced += 1;
        state.in_flight.push_back((end, state.produced));
        Ok(end)
    }

    /// The high watermark of a log has advanced: continues a load, or releases the replies of a committed batch.
    pub(crate) fn on_committed(&mut self, cx: &mut Cx<'_, '_>, replicas: &mut ReplicaManager, log: LogId) {
        let Some(&partition) = self.by_log.get(&log) else { return };
        self.continue_load(cx, replicas.table(), partition);
        let Some(state) = self.partitions.get_mut(&partition) else { return };
        let Ok(high_watermark) = replicas.table().leader_at(log, -1).map(|leader| leader.high_watermark()) else {
            return;
        };
        while let Some((_, committed)) = state.in_flight.pop_front_if(|(end, _)| *end <= high_watermark) {
            state.committed = committed;
        }
        let committed = state.committed;
        while let Some((_, token, reply)) = state.replies.pop_front_if(|(until, ..)| *until <= committed) {
            S::complete(cx, token, Ok(reply));
        }
        state.append_next_batch(cx, replicas);
    }

    /// Discards the shard of a log that is no longer led here, and fails its waiting requests. Returns its partition.
    pub(crate) fn unload(&mut self, cx: &mut Cx<'_, '_>, log: LogId) -> Option<Partition> {
        let partition = self.by_log.remove(&log)?;
        let mut state = self.partitions.remove(&partition)?;
        for token in state.replies.iter().map(|(_, token, _)| *token).chain(state.shard.abandon()) {
            S::complete(cx, token, Err(ErrorCode::NotCoordinator));
        }
        Some(partition)
    }

    /// Fails the requests that wait inside the shards, at shutdown. Those that wait for the log are left to finish.
    pub(crate) fn drain(&mut self, cx: &mut Cx<'_, '_>) {
        for token in self.partitions.values_mut().flat_map(|state| state.shard.abandon()) {
            S::complete(cx, token, Err(ErrorCode::CoordinatorNotAvailable));
        }
    }

    /// If any timer is due: the partitions that have one, and by how much the earliest is overdue. The caller must
    /// [`write`](Self::write) to each.
    pub(crate) fn take_due(&mut self, now: Millis) -> Option<(Vec<Partition>, Millis)> {
        let earliest = self.wake_at.take_if(|at| *at <= now)?;
        let mut due = Vec::new();
        for (partition, state) in self.partitions.iter().filter(|(_, state)| state.load.is_none()) {
            match state.shard.deadline() {
                Some(at) if at <= now => due.push(*partition),
                later => self.wake_at = [self.wake_at, later].into_iter().flatten().min(),
            }
        }
        Some((due, now.saturating_sub(earliest)))
    }
}

impl<S: Shard> ShardState<S> {
    /// Appends the next batch unless one is in flight.
    fn append_next_batch(&mut self, cx: &mut Cx<'_, '_>, replicas: &mut ReplicaManager) {
        if self.in_flight.is_empty() {
            self.append_batch(cx, replicas, None);
        }
    }

    /// Appends a batch of queued records, and returns whether there was one.
    fn append_batch(
        &mut self,
        cx: &mut Cx<'_, '_>,
        replicas: &mut ReplicaManager,
        producer: Option<TxnProducer>,
    ) -> bool {
        if self.queued.is_empty() || replicas.table().leader_at(self.log, -1).is_err() {
            return false;
        }
        let mut builder = Builder::new(S::codec(cx.settings), None);
        if let Some(producer) = producer {
            builder.set_producer(producer.id, producer.epoch, 0);
            builder.set_transactional();
        }
        let count = self.count_for_batch(batch_bytes_max(replicas.table(), self.log).saturating_sub(builder.size()));
        for QueuedRecord { key, value, .. } in self.queued.drain(..count) {
            builder.push(cx.state.clocks().1, Some(&key), value.as_deref(), &[]);
        }
        let end = replicas.append_internal(cx, self.log, builder.finish()).expect("this node leads the log");
        self.in_flight.push_back((end, self.produced - self.queued.len() as u64));
        true
    }
}

fn batch_bytes_max(replicas: &Replicas, log: LogId) -> usize {
    replicas.hosted(log).map_or(0, |hosted| hosted.settings.max_message_bytes.max(0) as usize)
}
