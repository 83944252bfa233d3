//! The leader side of a partition: assigns offsets, tracks local syncs and follower progress, and advances the high
//! watermark.
//!
//! Invariants, after every call:
//! - the high watermark and the log start offset never decrease;
//! - records above the high watermark are neither visible to consumers nor acknowledged for acks=all;
//! - with [`Durability::Disk`], the high watermark never advances past the synced offset, unless a commit set allows one
//!   unsynced member;
//! - with [`Durability::PageCache`], it never advances past a transaction marker that is not synced;
//! - the high watermark never passes the offset that any member of the maximal ISR has fetched in this leader epoch,
//!   and does not advance while the ISR is smaller than `min.insync.replicas` (KIP-966).

use super::commit_set::CommitSet;
use super::epochs::{Assigned, Epochs};
use super::follower::Follower;
use super::isr::{Assignment, Isr, IsrChange, LeaderState, Refused};
use super::local::Local;
use kq_base::event::Opened;
use kq_base::record::batch::BatchHeader;
use kq_base::record::producer::{Producers, SequenceCheck};
use kq_base::types::{Epoch, ErrorCode, LogId, Millis, NodeId, Offset, ProducerId};

/// Maximum number of producers tracked because their first batch was rejected with a retriable error.
const REJECTED_PRODUCERS_MAX: usize = 10_000;

/// The durability that an acknowledgement guarantees.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Durability {
    /// Records are on disk: the high watermark follows the synced offset.
    Disk,
    /// Records are in the page cache and synced periodically, as in Kafka.
    PageCache {
        /// Sync after this many records.
        flush_messages: i64,
        /// Sync after this many milliseconds.
        flush_ms: i64,
    },
}

impl Durability {
    /// The durability for the given `flush.messages` and `flush.ms`.
    pub fn of(flush_messages: i64, flush_ms: i64) -> Durability {
        if flush_messages <= 1 { Durability::Disk } else { Durability::PageCache { flush_messages, flush_ms } }
    }
}

/// The outcome of accepting a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Accepted {
    /// Append the batch at `base`.
    Append {
        /// Offset of its first record.
        base: Offset,
        /// Offset after its last record.
        end: Offset,
        /// Whether the batch starts a new leader epoch. If so, save the epoch checkpoint.
        new_epoch: bool,
    },
    /// The batch is already in the log.
    Duplicate {
        /// Offset of its first record.
        base: Offset,
        /// Offset after its last record.
        end: Offset,
        /// The timestamp assigned to it, for LogAppendTime.
        timestamp: Millis,
    },
    /// The batch is already in the log, but its offset is no longer known.
    Past {
        /// An offset after its last record.
        end: Offset,
    },
}

/// The effects of an update to a replica.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Moved {
    /// The high watermark advanced.
    pub high_watermark: bool,
    /// The caller must start a sync.
    pub sync: bool,
}

/// The leader replica of one partition.
#[derive(Debug)]
pub struct Leader {
    pub log: LogId,
    /// Completions with a different generation refer to a log that no longer exists.
    pub generation: u32,
    /// The leader epoch, which is written into every batch.
    pub epoch: Epoch,
    /// The log end offset when this epoch began.
    pub(super) epoch_start: Offset,
    pub(super) produced: super::succession::Produced,
    /// When this node became the leader.
    since: Millis,
    pub(super) local: Local,
    pub(super) isr: Isr,
    pub(super) commit_set: CommitSet,
    /// One member of the commit set need not have synced a record.
    pub(super) spares_sync: bool,
    /// Upper bound on the number of producers known only from a rejected first batch.
    rejected_producers: usize,
}

impl Leader {
    /// Creates a leader for a newly opened log. `high_watermark` is the last known value. With a single replica it is
    /// the log end offset, because everything that survives recovery is committed.
    pub fn new(
        now: Millis,
        log: LogId,
        generation: u32,
        assignment: &Assignment,
        opened: Opened,
        high_watermark: Offset,
        durability: Durability,
    ) -> Self {
        let follower = Follower::new(log, generation, -1, -1, opened, high_watermark, durability);
        Leader::lead(now, follower, assignment, CommitSet::default())
    }

    /// Turns a follower into the leader, in a new leader epoch.
    pub fn take_over(now: Millis, follower: Follower, assignment: &Assignment) -> Self {
        assert!(assignment.leader_epoch > follower.epoch, "a new leader needs a newer leader epoch");
        Leader::lead(now, follower, assignment, CommitSet::default())
    }

    pub fn lead(now: Millis, follower: Follower, assignment: &Assignment, commit_set: CommitSet) -> Self {
        let Follower { log, generation, local, .. } = follower;
        let mut leader = Leader {
            log,
            generation,
            epoch: assignment.leader_epoch,
            epoch_start: local.end,
            produced: Default::default(),
            since: now,
            local,
            isr: Isr::new(now, assignment),
            commit_set,
            spares_sync: false,
            rejected_producers: 0,
        };
        // A sole ISR member can commit its whole log now. There may be no later append to trigger that.
        leader.recount();
        leader
    }

    /// The log start offset.
    pub fn start(&self) -> Offset {
        self.local.start
    }

    /// The first offset that consumers may not read yet.
    pub fn high_watermark(&self) -> Offset {
        self.local.high_watermark
    }

    /// The first offset that `read_committed` consumers may not read yet.
    #[inline]
    pub fn last_stable_offset(&self) -> Offset {
        self.local.last_stable_offset()
    }

    /// The log end offset.
    pub fn end(&self) -> Offset {
        self.local.end
    }

    /// The first offset that has not been written to the page cache.
    pub fn appended(&self) -> Offset {
        self.local.appended
    }

    pub fn epochs(&self) -> &Epochs {
        &self.local.epochs
    }

    /// Idempotent producer state.
    pub fn producers(&self) -> &Producers {
        &self.local.producers
    }

    /// The current durability setting.
    pub fn durability(&self) -> Durability {
        self.local.durability
    }

    /// The ISR as committed by the controller.
    pub fn isr(&self) -> &[NodeId] {
        self.isr.members()
    }

    /// Whether `node` is an assigned follower.
    #[inline]
    pub fn has_replica(&self, node: NodeId) -> bool {
        self.isr.has_follower(node)
    }

    /// Whether another node may have been the leader within the last `ms`. Epoch 0 has no earlier leader.
    pub fn took_over_within(&self, now: Millis, ms: Millis) -> bool {
        self.epoch > 0 && self.has_followers() && now.saturating_sub(self.since) < ms
    }

    /// Each follower, and whether it has fetched in this epoch.
    pub fn fetch_states(&self) -> impl Iterator<Item = (NodeId, bool)> {
        self.isr.followers().iter().map(|follower| (follower.node, follower.appended >= 0))
    }

    /// Whether the partition has other replicas.
    pub fn has_followers(&self) -> bool {
        !self.isr.has_no_followers()
    }

    /// Whether the ISR is smaller than `min.insync.replicas`. If so, acks=all is rejected and nothing more is
    /// committed.
    pub fn is_under_min_isr(&self) -> bool {
        self.isr.is_under_min()
    }

    /// Whether the ISR has exactly `min.insync.replicas` members.
    pub fn is_at_min_isr(&self) -> bool {
        self.isr.is_at_min()
    }

    /// The number of records that each follower lacks. One that has not fetched in this leader epoch lacks at least
    /// the records of this epoch.
    pub fn follower_lags(&self) -> impl Iterator<Item = (NodeId, Offset)> {
        self.isr.followers().iter().map(|follower| {
            let reached = if follower.synced < 0 { self.epoch_start } else { follower.synced };
            (follower.node, (self.local.end - reached).max(0))
        })
    }

    /// Whether the high watermark covers everything that earlier leaders acknowledged. In a new epoch it may lag until
    /// the ISR has fetched (KIP-207).
    pub fn knows_high_watermark(&self) -> bool {
        self.local.high_watermark >= self.epoch_start
    }

    /// Checks a log that ends at `offset` with last epoch `last_epoch` for divergence. If it diverges, returns the
    /// largest local epoch that is at most `last_epoch`, and its end offset (KIP-279, KIP-595).
    #[inline]
    pub fn diverging(&self, last_epoch: Epoch, offset: Offset) -> Option<(Epoch, Offset)> {
        self.local.diverging(last_epoch, offset)
    }

    /// The offset range that an in-sync follower holds. `None` if it is not in the ISR or has not fetched yet.
    pub fn in_sync_range(&self, node: NodeId) -> Option<(Offset, Offset)> {
        self.isr.member_range(node)
    }

    /// Whether every replica that can be elected has confirmed to this leader that it has exactly its log.
    pub fn is_matched_by_isr(&self) -> bool {
        self.isr.committed(self.end(), &self.commit_set.members) == Some(self.end())
    }

    /// Changes the durability setting. Records that are already acknowledged stay acknowledged.
    pub fn set_durability(&mut self, durability: Durability) -> Moved {
        self.local.durability = durability;
        self.update_commit_rule();
        self.advance_and_sync()
    }

    /// Changes `min.insync.replicas`.
    pub fn set_min_isr(&mut self, min_isr: usize) -> Moved {
        self.isr.set_min(min_isr);
        self.recount()
    }

    /// Checks a batch's producer epoch and sequence, and assigns its offsets. The caller must append it next.
    ///
    /// # Errors
    /// OUT_OF_ORDER_SEQUENCE_NUMBER or INVALID_PRODUCER_EPOCH for an idempotent producer.
    pub fn accept(&mut self, now: Millis, header: &BatchHeader) -> Result<Accepted, ErrorCode> {
        let records = Offset::from(header.last_offset_delta) + 1;
        match self.local.producers.check(header)? {
            SequenceCheck::New => {}
            SequenceCheck::Duplicate { base_offset, timestamp } => {
                return Ok(Accepted::Duplicate { base: base_offset, end: base_offset + records, timestamp });
            }
            SequenceCheck::Past { below } => return Ok(Accepted::Past { end: below }),
        }
        self.local.producers.apply(header, self.local.end, now);
        Ok(self.assign_offsets(header))
    }

    /// Assigns the offsets of a transaction marker or a coordinator's batch, which have no sequence to check. The
    /// caller must append it next.
    pub fn accept_internal(&mut self, now: Millis, header: &BatchHeader, batch: &[u8]) -> Accepted {
        let base = self.local.end;
        self.local.apply_batch(now, header, batch, base);
        self.assign_offsets(header)
    }

    fn assign_offsets(&mut self, header: &BatchHeader) -> Accepted {
        let base = self.local.end;
        self.local.end = base + Offset::from(header.last_offset_delta) + 1;
        let new_epoch = self.local.epochs.assign(self.epoch, base) == Assigned::New;
        Accepted::Append { base, end: self.local.end, new_epoch }
    }

    /// Registers producers whose first batch was rejected before this node became the leader, so that a later batch is
    /// not accepted first.
    pub fn expect_first(&mut self, overtaken: &Producers) {
        self.local.producers.expect_first(overtaken);
    }

    /// Records a batch rejected with a retriable error. If it is a producer's first batch, later in-flight batches must
    /// not be accepted before it, and the log has no producer state to detect that.
    pub fn record_retriable_rejection(&mut self, now: Millis, batch: &[u8]) {
        // Bytes that are no batch name no producer.
        let Ok(header) = BatchHeader::peek(batch) else { return };
        let is_first = header.has_producer() && header.base_sequence == 0;
        if is_first
            && self.rejected_producers < REJECTED_PRODUCERS_MAX
            && self.local.producers.get(header.producer_id).is_none()
        {
            self.rejected_producers += 1;
            let mut first = Producers::new();
            first.apply_rejected(&header, now);
            self.local.producers.expect_first(&first);
        }
    }

    /// Reports that the next append starts a new segment, so the closed one must be synced.
    pub fn rolled(&mut self) {
        self.local.rolled();
    }

    /// Reports that everything below `end` is in the page cache.
    pub fn appended_to(&mut self, now: Millis, end: Offset) -> Moved {
        self.isr.on_append(now, self.local.appended);
        self.local.appended_to(now, end);
        self.advance_and_sync()
    }

    /// Reports that everything below `end` is on disk.
    #[inline]
    pub fn synced_to(&mut self, now: Millis, end: Offset) -> Moved {
        self.local.synced_to(now, end);
        self.advance_and_sync()
    }

    /// When `flush.ms` requires a sync, unless one happens earlier.
    pub fn flush_deadline(&self) -> Option<Millis> {
        self.local.flush_deadline()
    }

    /// Whether `flush.ms` requires a sync now.
    pub fn flush_due(&mut self, now: Millis) -> bool {
        self.local.flush_due(now)
    }

    /// Reports that the log start offset has advanced.
    pub fn trimmed_to(&mut self, start: Offset) {
        self.local.trimmed_to(start);
    }

    /// Drops the aborted transactions with these marker offsets, because compaction has removed their batches.
    pub fn forget_aborts(&mut self, markers: &[Offset]) {
        self.local.producers.forget_aborts(markers);
    }

    /// See [`Producers::limit_aborts`].
    #[inline]
    pub fn limit_aborts(&mut self, count_max: usize) {
        self.local.producers.limit_aborts(count_max);
    }

    /// See [`Producers::forget_mirrored`].
    pub fn forget_mirrored_producers(&mut self) -> bool {
        self.local.producers.forget_mirrored()
    }

    /// Expires producers that have been idle for `expire_ms`, and returns the highest expired id.
    pub fn expire_producers(&mut self, now: Millis, expire_ms: i64) -> Option<ProducerId> {
        let last = self.local.producers.expire(now, expire_ms);
        self.rejected_producers = self.local.producers.count_without_batches();
        last
    }

    /// Records a follower's fetch at `offset`. The follower has written the records below `offset`, and has synced those
    /// below `synced`. The caller must have checked that the logs do not diverge.
    ///
    /// # Errors
    /// NOT_LEADER_OR_FOLLOWER if the node is not a replica, or has already fetched with a newer broker epoch.
    pub fn on_follower_fetch(
        &mut self,
        now: Millis,
        node: NodeId,
        broker_epoch: i64,
        offset: Offset,
        synced: Offset,
    ) -> Result<Moved, ErrorCode> {
        assert!(offset <= self.local.end, "a follower cannot be ahead of its leader");
        // Compare with the appended offset: a follower cannot fetch batches that are still being written.
        self.isr.record_fetch(now, node, broker_epoch, (offset, synced), self.local.appended)?;
        Ok(self.advance())
    }

    /// Records a sync that a follower has completed since its last fetch.
    pub fn synced_by(&mut self, now: Millis, node: NodeId, broker_epoch: i64, synced: Offset) -> Moved {
        self.isr.record_sync(now, node, broker_epoch, synced, self.local.appended);
        self.advance()
    }

    /// The pending ISR change. Joining replicas already count, since the controller may have accepted it.
    pub fn proposed(&self) -> Option<&IsrChange> {
        self.isr.proposed()
    }

    /// Records the log start offset reported by a follower.
    pub fn set_follower_start(&mut self, node: NodeId, start: Offset) {
        self.isr.set_follower_start(node, start);
    }

    /// The lowest log start offset in the ISR and the commit set. No future leader has records below it.
    pub fn lowest_start(&self) -> Offset {
        self.isr.lowest_start(self.local.log_start(), &self.commit_set.members)
    }

    /// Whether [`Leader::propose_isr_change`] may add this follower after its latest fetch.
    pub fn may_grow_by(&self, node: NodeId) -> bool {
        self.isr.may_grow_by(node, self.local.high_watermark, self.epoch_start)
    }

    /// Whether [`Leader::propose_isr_change`] has a lagging follower to remove or a proposal to send again.
    pub fn wants_isr_change(&self, now: Millis, lag_max_ms: i64) -> bool {
        self.isr.wants_change(now, lag_max_ms, self.local.appended)
    }

    /// Whether [`Leader::propose_isr_change`] would remove all other members of the ISR.
    pub fn would_shrink_to_itself(&self, now: Millis, lag_max_ms: i64) -> bool {
        self.isr.are_all_behind(now, lag_max_ms, self.local.appended)
    }

    /// Counts the lag of the ISR's members from `now`, because this node has kept them from fetching.
    pub fn reset_follower_lag(&mut self, now: Millis) {
        self.isr.reset_lag(now);
    }

    /// The other members of the ISR, each with the time at which it last sent its position or was caught up.
    pub fn in_sync_followers(&self) -> impl Iterator<Item = (NodeId, Millis)> {
        self.isr.member_activity()
    }

    /// Returns the ISR change to propose to the controller, if any. It removes followers that have lagged for longer
    /// than `lag_max_ms`. It adds those that have caught up, have deleted the records below `start`, and pass
    /// `may_join(node, broker_epoch)`. The change stays pending until [`Leader::isr_accepted`], [`Leader::isr_rejected`]
    /// or newer metadata resolves it.
    pub fn propose_isr_change(
        &mut self,
        start: Offset,
        now: Millis,
        lag_max_ms: i64,
        may_join: &dyn Fn(NodeId, i64) -> bool,
    ) -> Option<IsrChange> {
        let end = self.local.appended;
        let high_watermark = self.local.high_watermark;
        let at = LeaderState { now, lag_max_ms, end, high_watermark, epoch_start: self.epoch_start, start };
        self.isr.change(at, self.epoch, may_join)
    }

    /// Recomputes the high watermark, because a follower that was about to join may no longer hold it back.
    pub fn recount(&mut self) -> Moved {
        self.update_commit_rule();
        self.advance()
    }

    /// Whether the high watermark waits for a follower.
    pub fn waits_for(&self, node: NodeId) -> bool {
        self.isr.waits_for(node) || (self.commit_set.members.contains(&node) && self.has_replica(node))
    }

    /// Applies the ISR from a successful AlterPartition response. A response with a stale epoch is ignored.
    pub fn isr_accepted(&mut self, leader_epoch: Epoch, partition_epoch: Epoch, isr: Vec<NodeId>) -> Moved {
        if leader_epoch != self.epoch || !self.isr.accepted(partition_epoch, isr) {
            return Moved::default();
        }
        self.recount()
    }

    /// Handles an ISR change that was rejected or whose response was lost.
    pub fn isr_rejected(&mut self, proposal: &IsrChange, code: ErrorCode) -> (Refused, Moved) {
        let refused = self.isr.rejected(proposal, code);
        (refused, self.advance())
    }

    /// Delays the followers that the controller has refused to add. Returns when each may be proposed again.
    pub fn back_off(&mut self, now: Millis, proposal: &IsrChange, max_ms: Millis) -> Vec<Millis> {
        if proposal.leader_epoch == self.epoch { self.isr.back_off(now, proposal, max_ms) } else { Vec::new() }
    }

    /// Applies new partition metadata in which this node is still the leader, possibly in a new leader epoch. Stale
    /// metadata is ignored.
    pub fn assigned(&mut self, now: Millis, assignment: &Assignment) -> Moved {
        if assignment.leader_epoch > self.epoch {
            self.epoch = assignment.leader_epoch;
            self.epoch_start = self.local.end;
            self.isr = Isr::new(now, assignment);
        } else if !self.isr.published(now, assignment) {
            return Moved::default();
        }
        self.recount()
    }

    /// The latest known partition epoch.
    pub fn partition_epoch(&self) -> Epoch {
        self.isr.partition_epoch()
    }

    fn advance_and_sync(&mut self) -> Moved {
        let moved = self.advance();
        self.local.moved(moved.high_watermark)
    }

    fn advance(&mut self) -> Moved {
        let upto = if self.isr.has_no_followers() { Some(self.local.synced()) } else { self.committable() };
        let high_watermark = upto.is_some_and(|upto| self.local.commit(upto));
        if high_watermark && !self.spares_sync {
            assert!(
                self.local.high_watermark <= self.local.synced(),
                "only a commit set commits without the leader's sync"
            );
        }
        self.local.synced_by_all = self.local.synced_by_all.max(self.lowest_synced());
        Moved { high_watermark, sync: false }
    }
}
