//! A hosted replica: the state of its log, its leader or follower, and the requests waiting on it.

use super::State;
use super::delayed::Waiters;
use super::first_batches::ProducerGaps;
use super::integrity::Integrity;
use super::log_start::LogStarts;
use super::tiered::RemoteState;
use crate::broker::context::NodeState;
use kq_base::event::{LogName, StorageError};
use kq_base::record::BatchHeader;
use kq_base::types::{Epoch, ErrorCode, Millis, NodeId, Offset};
use kq_config::TopicSettings;
use kq_log::{LogCheckpoint, LogConfig};
use kq_meta::PartitionImage;
use kq_replica::{Assignment, CommitSet, Durability, Epochs, Follower, IsrChange, Leader, ReplicaView};
use kq_step::Effect;
use std::sync::Arc;

/// The shortest `delete.retention.ms` with which a compacted topic may use page-cache mode. A replica whose sync takes half as
/// long has left the ISR, which keeps tombstones from expiring.
const PAGE_CACHE_DELETE_RETENTION_MS_MIN: Millis = 600_000;

/// A local replica of a partition.
#[derive(Debug)]
pub(crate) struct HostedReplica {
    pub name: LogName,
    /// Identifies one opening of the log. It changes whenever the log is reopened or truncated, and is unrelated to the
    /// leader epoch. Storage effects carry it and their completions return it, so a completion with another generation
    /// belongs to an earlier opening, and is dropped.
    generation: u32,
    /// The partition has no other replica.
    pub is_sole_replica: bool,
    /// Index of the log directory, once known.
    pub dir: Option<usize>,
    /// The effective topic settings.
    pub settings: Arc<TopicSettings>,
    /// The settings changed while the log was not open.
    reconfigured: bool,
    /// Other modules borrow the leader or the follower from it. Only the transitions in this file replace it.
    pub state: State,
    pub(crate) suspension: super::suspension::Suspension,
    pub(super) waiters: Waiters,
    pub(super) producer_gaps: ProducerGaps,
    pub(super) copied_producers: super::copied_producers::CopiedProducers,
    pub(super) starts: LogStarts,
    pub(crate) appended_bytes: super::appended_bytes::AppendedBytes,
    /// The high watermark before the log was reopened; -1 before the first open.
    high_watermark: Offset,
    /// If there are other replicas, this node leads only in leader epochs above this one. A previous incarnation may
    /// have led in the others.
    lead_after: Epoch,
    pub(crate) integrity: Integrity,
    /// The pending ISR proposal, kept while the log is reopened.
    proposed: Option<IsrChange>,
    /// After a failed append, a follower does not fetch before this time, since a full disk is unlikely to clear at
    /// once.
    pub backoff_until: Millis,
    /// Fetched batches to append after a full truncation, and the leader epoch they arrived in.
    stash: Option<(Epoch, Vec<u8>)>,
    /// The state of the topic, while a mirror keeps it read-only.
    pub(super) mirror_state: Option<kq_meta::mirror::State>,
    pub(crate) remote: RemoteState,
    /// The last leader epoch in which this node led, if it stopped cleanly without a successor, as it does when a whole
    /// cluster stops. Records up to that epoch may have been acknowledged although no other replica has them.
    pub(super) stopped_in_epoch: Option<Epoch>,
    pub(super) flow: super::flow::LogFlow,
    /// The last leader epoch in which the replica was seen in the ISR, or -1.
    pub(super) in_sync_epoch: Epoch,
}

impl HostedReplica {
    /// A partition whose log is yet to be opened.
    pub(crate) fn new(name: LogName, generation: u32, settings: Arc<TopicSettings>, lead_after: Epoch) -> Self {
        HostedReplica {
            name,
            generation,
            dir: None,
            settings,
            reconfigured: false,
            state: State::Opening,
            suspension: Default::default(),
            waiters: Waiters::default(),
            producer_gaps: ProducerGaps::default(),
            copied_producers: Default::default(),
            starts: LogStarts::default(),
            appended_bytes: Default::default(),
            high_watermark: -1,
            lead_after,
            integrity: Integrity::default(),
            proposed: None,
            backoff_until: Millis::MIN,
            stash: None,
            mirror_state: None,
            is_sole_replica: false,
            remote: RemoteState::default(),
            stopped_in_epoch: None,
            flow: Default::default(),
            in_sync_epoch: -1,
        }
    }

    pub(crate) fn generation(&self) -> u32 {
        self.generation
    }

    /// The high watermark when the log was last closed, or -1.
    pub(super) fn high_watermark_at_close(&self) -> Offset {
        self.high_watermark
    }

    /// Whether no previous incarnation of this node can have led in `epoch`.
    pub(super) fn may_lead_in(&self, epoch: Epoch) -> bool {
        epoch > self.lead_after
    }

    /// The ISR proposal that was pending when the leader was interrupted.
    pub(super) fn interrupted_proposal(&self) -> Option<&IsrChange> {
        self.proposed.as_ref()
    }

    pub(super) fn has_stash(&self) -> bool {
        self.stash.is_some()
    }

    /// Keeps a producer's later batches from overtaking one that the leader has rejected. Remembering the producer takes memory.
    pub(super) fn record_retriable_rejection(&mut self, state: &NodeState, batch: &[u8]) {
        // Bytes that are no batch name no producer.
        let Ok(header) = BatchHeader::peek(batch) else { return };
        if header.has_producer() && state.memory.refuses_first_batch(&header) {
            self.producer_gaps.rejected_without_memory(state.now, header.producer_id);
        } else if let Ok(leader) = self.leader_mut() {
            leader.record_retriable_rejection(state.now, batch);
        }
    }

    /// The effect that takes a checkpoint at the end of the log, if that is open.
    pub(super) fn checkpoint<'a>(&self, is_urgent: bool) -> Option<Effect<'a>> {
        let (replica, _) = self.open_replica()?;
        Some(Effect::Checkpoint {
            log: replica.log(),
            generation: self.generation,
            checkpoint: LogCheckpoint { offset: replica.end(), producers: replica.producers().encode_whole() },
            high_watermark: replica.durable_high_watermark(),
            is_urgent,
        })
    }

    /// The leader state.
    ///
    /// # Errors
    /// LEADER_NOT_AVAILABLE while the log is being opened, NOT_LEADER_OR_FOLLOWER for a follower, KAFKA_STORAGE_ERROR
    /// if it is offline.
    pub(crate) fn leader(&self) -> Result<&Leader, ErrorCode> {
        self.state.leader()
    }

    /// The leader state, mutably.
    ///
    /// # Errors
    /// As [`HostedReplica::leader`].
    pub(crate) fn leader_mut(&mut self) -> Result<&mut Leader, ErrorCode> {
        self.state.leader_mut()
    }

    /// The replica in either role, if its log is open.
    pub(crate) fn open_replica(&self) -> Option<(ReplicaView<'_>, &Epochs)> {
        match &self.state {
            State::Leading(leader) => Some((ReplicaView::Leader(leader), leader.epochs())),
            State::Following(follower) => Some((ReplicaView::Follower(follower), follower.epochs())),
            State::Opening | State::Offline(_) => None,
        }
    }

    /// The leader epoch of the replica's role, if its log is open.
    pub(super) fn role_epoch(&self) -> Option<Epoch> {
        match &self.state {
            State::Leading(leader) => Some(leader.epoch),
            State::Following(follower) => Some(follower.epoch),
            State::Opening | State::Offline(_) => None,
        }
    }

    /// The last known high watermark.
    pub(crate) fn known_high_watermark(&self) -> Offset {
        self.state.high_watermark().unwrap_or(self.high_watermark)
    }

    /// When the next time-based flush is due.
    pub(crate) fn flush_deadline(&self) -> Option<Millis> {
        self.state.flush_deadline()
    }

    /// The log's settings. The retention of a tiered log is left to the remote log manager.
    pub(super) fn log_config(&self, producer_id_expiration_ms: i64) -> Arc<LogConfig> {
        let config = LogConfig {
            is_sole_replica: self.is_sole_replica,
            ..log_config(&self.settings, producer_id_expiration_ms)
        };
        let is_tiered = self.remote.settings.is_tiered;
        Arc::new(if is_tiered { LogConfig { delete: false, compact: false, ..config } } else { config })
    }

    /// The durability that the topic's flush settings guarantee.
    pub(crate) fn durability(&self) -> Durability {
        let TopicSettings { flush_messages, flush_ms, compact, delete_retention_ms, .. } = *self.settings;
        // A tombstone must be on disk before it expires on the other replicas, from which it could then not be fetched again.
        match compact {
            true if delete_retention_ms < PAGE_CACHE_DELETE_RETENTION_MS_MIN => Durability::Disk,
            true => Durability::of(flush_messages, flush_ms.min(delete_retention_ms / 2)),
            false => Durability::of(flush_messages, flush_ms),
        }
    }
}

/// The transitions of the state and of the private fields.
impl HostedReplica {
    /// Closes an open log, which is then reopened in `generation`.
    pub(super) fn close_for_reopen(&mut self, generation: u32) {
        self.high_watermark = self.known_high_watermark();
        if let State::Leading(leader) = &self.state {
            // This incarnation was the leader, so it may resume in the same leader epoch.
            self.lead_after = -1;
            self.proposed = leader.proposed().cloned();
        }
        self.begin_open(generation);
    }

    /// Closes a follower's log, which has `high_watermark` after its truncation.
    pub(super) fn close_for_truncation(&mut self, generation: u32, high_watermark: Offset) {
        self.high_watermark = high_watermark;
        self.begin_open(generation);
    }

    pub(super) fn begin_open(&mut self, generation: u32) {
        self.generation = generation;
        self.state = State::Opening;
    }

    /// Gives a newly opened log its role. A leader has taken over the interrupted proposal.
    pub(super) fn finish_open(&mut self, state: State) {
        self.state = state;
        self.proposed = None;
    }

    pub(super) fn take_offline(&mut self, fault: StorageError) {
        self.high_watermark = self.known_high_watermark();
        self.state = State::Offline(fault);
    }

    /// Makes the follower the leader. It expects the batches that it has rejected as a follower to arrive first.
    pub(super) fn become_leader(&mut self, now: Millis, assignment: &Assignment, commit_set: CommitSet) {
        let State::Following(follower) = std::mem::replace(&mut self.state, State::Opening) else {
            unreachable!("only a follower becomes the leader")
        };
        self.producer_gaps.expire_rejected(now);
        let mut leader = Leader::lead(now, *follower, assignment, commit_set);
        leader.expect_first(&self.producer_gaps.take_rejected());
        self.state = State::Leading(Box::new(leader));
    }

    /// Makes the leader a follower of `follows` in `epoch`.
    pub(super) fn step_down(&mut self, epoch: Epoch, follows: NodeId) {
        let State::Leading(leader) = std::mem::replace(&mut self.state, State::Opening) else {
            unreachable!("the partition is led here")
        };
        self.state = State::Following(Box::new(Follower::step_down(*leader, epoch, follows)));
    }

    /// Makes the leader on `node` a follower of itself, and keeps its pending ISR proposal.
    pub(super) fn suspend_leader(&mut self, node: NodeId) {
        let State::Leading(leader) = &self.state else { unreachable!("the partition is led here") };
        let epoch = leader.epoch;
        self.proposed = leader.proposed().cloned();
        self.step_down(epoch, node);
    }

    /// Records that a previous incarnation of this node may have led in `epoch`.
    pub(super) fn lead_only_after(&mut self, epoch: Epoch) {
        self.lead_after = self.lead_after.max(epoch);
    }

    /// Records that storage needs the new settings once the log is open.
    pub(super) fn defer_reconfiguration(&mut self) {
        self.reconfigured = true;
    }

    pub(super) fn take_deferred_reconfiguration(&mut self) -> bool {
        std::mem::take(&mut self.reconfigured)
    }

    /// Keeps batches that were fetched in `epoch` until the full truncation has ended.
    pub(super) fn stash_batches(&mut self, epoch: Epoch, batches: Vec<u8>) {
        self.stash = Some((epoch, batches));
    }

    pub(super) fn take_stash(&mut self) -> Option<(Epoch, Vec<u8>)> {
        self.stash.take()
    }

    pub(super) fn discard_stash(&mut self) {
        self.stash = None;
    }
}

/// A replica's partition in the metadata image. `None` while its topic is being deleted.
pub(super) fn partition_of<'s>(state: &'s NodeState, hosted: &HostedReplica) -> Option<&'s PartitionImage> {
    state.image.partition(hosted.name.topic_id, hosted.name.partition)
}

/// The effective `min.insync.replicas` of a partition.
pub(super) fn effective_min_isr(settings: &TopicSettings, partition: Option<&PartitionImage>) -> usize {
    let min_isr = usize::try_from(settings.min_insync_replicas).unwrap_or(1);
    partition.map_or(min_isr, |known| known.effective_min_isr(min_isr))
}

/// The subset of a topic's settings that the log uses.
fn log_config(settings: &TopicSettings, producer_id_expiration_ms: i64) -> LogConfig {
    LogConfig {
        segment_bytes: settings.segment_bytes,
        segment_ms: settings.segment_ms,
        segment_jitter_ms: settings.segment_jitter_ms,
        segment_index_bytes: settings.segment_index_bytes,
        index_interval_bytes: settings.index_interval_bytes,
        retention_ms: settings.retention_ms,
        retention_bytes: settings.retention_bytes,
        delete: settings.delete,
        compact: settings.compact,
        is_sole_replica: false,
        min_compaction_lag_ms: settings.min_compaction_lag_ms,
        max_compaction_lag_ms: settings.max_compaction_lag_ms,
        delete_retention_ms: settings.delete_retention_ms,
        min_cleanable_dirty_ratio: settings.min_cleanable_dirty_ratio,
        file_delete_delay_ms: settings.file_delete_delay_ms,
        preallocate: settings.preallocate,
        producer_id_expiration_ms,
        max_message_bytes: settings.max_message_bytes.max(0) as u32,
    }
}
