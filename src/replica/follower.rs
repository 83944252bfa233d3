//! The follower side of a partition: fetches from its log end, truncates records that the leader does not have, and
//! tracks the high watermark.
//!
//! - It fetches only when its whole log meets the durability setting, so the leader can treat the fetch offset as an
//!   acknowledgement. A transaction marker must be synced under any setting. Only a leader that also reads the synced offset
//!   gets a fetch from beyond that.
//! - Leader and follower must be in the same leader epoch (KIP-320). The log is truncated by epoch, never to the high
//!   watermark (KIP-101), repeatedly until the logs agree (KIP-279).
//! - A response is used only if it matches the current fetch position.

use super::epochs::{Assigned, Epochs};
use super::leader::{Durability, Leader, Moved};
use super::local::Local;
use kq_base::event::Opened;
use kq_base::record::batch;
use kq_base::record::compact::filler;
use kq_base::record::producer::Producers;
use kq_base::simulation::Flaw;
use kq_base::types::{Epoch, ErrorCode, LogId, Millis, NodeId, Offset, ProducerId, changes_producers};
use std::borrow::Cow;

/// Fetch backoff after a transient error, such as a leader that does not know the topic or its epoch yet.
pub(crate) const FOLLOW_RETRY_MS: i64 = 50;
/// Fetch backoff after any other error.
pub const FOLLOW_BACKOFF_MS: i64 = 1_000;

/// The follower's state as sent in a Fetch request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position {
    /// The fetch offset. The follower has everything below it.
    pub offset: Offset,
    /// The leader epoch of the last record, or -1 if there is none.
    pub last_epoch: Epoch,
    /// The current leader epoch.
    pub epoch: Epoch,
    /// The log start offset.
    pub start: Offset,
    /// The last high watermark received from the leader.
    pub high_watermark: Offset,
}

/// The leader's Fetch response for one partition.
#[derive(Clone, Copy, Debug)]
pub struct FetchPartitionResponse<'a> {
    pub error: ErrorCode,
    /// The leader's high watermark. Negative if not included.
    pub high_watermark: Offset,
    /// The leader's log start offset. Negative if not included.
    pub start: Offset,
    /// Set if the logs diverge: the leader's largest epoch that is at most the follower's last epoch, and its end
    /// offset.
    pub diverging: Option<(Epoch, Offset)>,
    /// Record batches. The last one may be incomplete.
    pub batches: &'a [u8],
}

/// A batch to append unchanged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicatedBatch<'a> {
    /// The base offset, which equals the log end offset.
    pub base: Offset,
    pub epoch: Epoch,
    pub bytes: Cow<'a, [u8]>,
}

/// The action to take for a Fetch response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step<'a> {
    /// Append batches to the log.
    Append {
        /// In order and contiguous.
        batches: Vec<ReplicatedBatch<'a>>,
        /// Whether a batch starts a new leader epoch. If so, save the epoch checkpoint first.
        new_epoch: bool,
    },
    /// Truncate the log to this offset, then recreate the follower from the remaining log.
    Truncate(Offset),
    /// Truncate the log fully and start at this offset, then recreate the follower and pass it these batches.
    Restart(Offset, &'a [u8]),
    /// No action.
    Nothing,
    /// Fetch again after this many milliseconds.
    Backoff(i64),
}

/// The follower replica of one partition.
#[derive(Debug)]
pub struct Follower {
    pub log: LogId,
    /// Completions with a different generation refer to a log that no longer exists.
    pub generation: u32,
    pub epoch: Epoch,
    /// The leader, or -1 if there is none. It is this node while this node may not lead in this epoch.
    pub leader: NodeId,
    pub(super) local: Local,
    /// The leader's high watermark. Local records below it are committed.
    leader_high_watermark: Offset,
    /// The leader's log start offset.
    leader_log_start: Offset,
    trim_requested: Offset,
    not_before: Millis,
    /// Whether fetched data had gaps because the leader compacted its log first.
    saw_gap: bool,
    /// Fetches go beyond the synced offset, and so does the high watermark.
    fetches_ahead: bool,
}

impl Follower {
    /// Creates a follower for a newly opened log. `high_watermark` is the last known value.
    pub fn new(
        log: LogId,
        generation: u32,
        epoch: Epoch,
        leader: NodeId,
        opened: Opened,
        high_watermark: Offset,
        durability: Durability,
    ) -> Self {
        let local = Local::new(opened, high_watermark, durability);
        Follower::with(log, generation, epoch, leader, local)
    }

    /// Turns a leader into a follower.
    pub fn step_down(leader: Leader, epoch: Epoch, follows: NodeId) -> Self {
        Follower::with(leader.log, leader.generation, epoch, follows, leader.local)
    }

    fn with(log: LogId, generation: u32, epoch: Epoch, leader: NodeId, local: Local) -> Self {
        let leader_high_watermark = local.high_watermark;
        let leader_log_start = local.start;
        Follower {
            log,
            generation,
            epoch,
            leader,
            local,
            leader_high_watermark,
            leader_log_start,
            trim_requested: leader_log_start,
            not_before: Millis::MIN,
            saw_gap: false,
            fetches_ahead: false,
        }
    }

    /// Whether the follower has reached the high watermark of the last response, so the leader may be waiting for it.
    pub fn keeps_up(&self) -> bool {
        self.local.end > self.local.start && self.local.end >= self.leader_high_watermark
    }

    /// Whether fetched data had gaps since the last call.
    pub fn take_missed(&mut self) -> bool {
        std::mem::take(&mut self.saw_gap)
    }

    /// Switches to a new leader or leader epoch.
    pub fn follow(&mut self, epoch: Epoch, leader: NodeId) {
        if epoch > self.epoch {
            // Offsets reported by the previous leader may not hold for the new one.
            self.leader_high_watermark = self.local.high_watermark;
            self.leader_log_start = self.local.start;
        }
        if epoch >= self.epoch && (epoch, leader) != (self.epoch, self.leader) {
            self.epoch = epoch;
            self.leader = leader;
            self.not_before = Millis::MIN;
        }
    }

    /// The log start offset.
    pub fn start(&self) -> Offset {
        self.local.start
    }

    /// The local high watermark.
    pub fn high_watermark(&self) -> Offset {
        self.local.high_watermark
    }

    /// The first offset that `read_committed` consumers may not read yet.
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

    /// Changes the durability setting.
    pub fn set_durability(&mut self, durability: Durability) -> Moved {
        self.local.durability = durability;
        self.advance()
    }

    /// The next fetch position. `None` while the log does not meet the durability setting, and during a backoff.
    pub fn position(&self, now: Millis) -> Option<Position> {
        if now < self.not_before { None } else { self.current_position() }
    }

    /// Like [`Follower::position`] as soon as everything is written, with the offset that meets the durability setting.
    #[inline]
    pub fn position_ahead(&self, now: Millis) -> Option<(Position, Offset)> {
        if now < self.not_before {
            return None;
        }
        Some((self.written_position()?, self.local.synced()))
    }

    /// Makes the leader answer the next fetch even if it has no records, by forgetting its high watermark.
    pub fn request_answer(&mut self) {
        self.leader_high_watermark = -1;
    }

    /// Pauses fetching until `until` or a leader change.
    pub fn pause_until(&mut self, until: Millis) {
        self.not_before = self.not_before.max(until);
    }

    /// When the current backoff ends.
    pub fn retry_at(&self) -> Millis {
        self.not_before
    }

    fn current_position(&self) -> Option<Position> {
        self.written_position().filter(|position| self.local.synced() >= position.offset)
    }

    fn written_position(&self) -> Option<Position> {
        let local = &self.local;
        if local.appended != local.end {
            return None;
        }
        Some(Position {
            offset: local.end,
            last_epoch: local.epochs.latest(),
            epoch: self.epoch,
            start: local.start,
            high_watermark: self.leader_high_watermark,
        })
    }

    /// Handles the leader's response to the fetch at `requested`. A response for an outdated position is ignored.
    pub fn handle_response<'a>(
        &mut self,
        now: Millis,
        requested: &Position,
        response: &FetchPartitionResponse<'a>,
    ) -> Step<'a> {
        self.handle_at(now, self.current_position(), requested, response, false)
    }

    /// Like [`Follower::handle_response`], also while the log is being synced. `is_verified`: every complete batch has already passed [`batch::check`].
    pub fn handle_fetched<'a>(
        &mut self,
        now: Millis,
        requested: &Position,
        response: &FetchPartitionResponse<'a>,
        is_verified: bool,
    ) -> Step<'a> {
        self.fetches_ahead = true;
        self.handle_at(now, self.written_position(), requested, response, is_verified)
    }

    fn handle_at<'a>(
        &mut self,
        now: Millis,
        position: Option<Position>,
        requested: &Position,
        response: &FetchPartitionResponse<'a>,
        is_verified: bool,
    ) -> Step<'a> {
        let open = position.map(|position| (position.offset, position.last_epoch, position.epoch));
        let is_open = open == Some((requested.offset, requested.last_epoch, requested.epoch));
        if !is_open && !Flaw::LateAnswerTaken.is_planted() {
            return Step::Nothing;
        }
        match response.error {
            ErrorCode::None => {}
            // The leader's log starts after our log end, or our log is empty and starts beyond the leader's end.
            ErrorCode::OffsetOutOfRange
                if response.start > self.local.end || (response.start >= 0 && self.local.start == self.local.end) =>
            {
                return Step::Restart(response.start, &[]);
            }
            ErrorCode::FencedLeaderEpoch
            | ErrorCode::UnknownLeaderEpoch
            | ErrorCode::NotLeaderOrFollower
            | ErrorCode::LeaderNotAvailable
            | ErrorCode::UnknownTopicId
            | ErrorCode::UnknownTopicOrPartition => return self.back_off(now, FOLLOW_RETRY_MS),
            _ => return self.back_off(now, FOLLOW_BACKOFF_MS),
        }
        if let Some((epoch, end)) = response.diverging {
            return self.handle_divergence(now, epoch, end, response.start);
        }
        self.leader_high_watermark = self.leader_high_watermark.max(response.high_watermark);
        self.leader_log_start = self.leader_log_start.max(response.start);
        self.local.remote_start = self.local.remote_start.map(|known| known.max(response.start));
        if let Some(base) = self.begins_within_a_batch(response.batches) {
            return Step::Restart(base, response.batches);
        }
        let step = self.copy(now, response.batches, is_verified);
        self.commit();
        step
    }

    /// Handles the batches of a [`Step::Restart`] after the log has been recreated.
    pub fn resume<'a>(&mut self, now: Millis, batches: &'a [u8]) -> Step<'a> {
        self.copy(now, batches, false)
    }

    /// The new log start offset, if the leader's has advanced. It is capped at the high watermark, and each value is
    /// returned once.
    #[inline]
    pub fn trim_due(&mut self) -> Option<Offset> {
        let start = self.leader_log_start.min(self.local.durable_high_watermark());
        if start <= self.trim_requested.max(self.local.start) {
            return None;
        }
        self.trim_requested = start;
        Some(start)
    }

    /// Takes the leader's report of what every member has synced.
    pub fn set_synced_by_all(&mut self, offset: Offset) {
        self.local.synced_by_all = self.local.synced_by_all.max(offset);
    }

    /// Reports that the log start could not be advanced. It is retried after the next response.
    pub fn trim_failed(&mut self) {
        self.trim_requested = self.local.start;
    }

    /// Reports that the next append starts a new segment, so the closed one must be synced.
    pub fn rolled(&mut self) {
        self.local.rolled();
    }

    /// Reports that everything below `end` is in the page cache.
    pub fn appended_to(&mut self, now: Millis, end: Offset) -> Moved {
        self.local.appended_to(now, end);
        self.advance()
    }

    /// Reports that everything below `end` is on disk.
    pub fn synced_to(&mut self, now: Millis, end: Offset) -> Moved {
        self.local.synced_to(now, end);
        self.advance()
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

    /// Expires producers that have been idle for `expire_ms`, and returns the highest expired id.
    pub fn expire_producers(&mut self, now: Millis, expire_ms: i64) -> Option<ProducerId> {
        self.local.producers.expire(now, expire_ms)
    }

    /// See [`Producers::forget`].
    pub fn forget_producer(&mut self, id: ProducerId, below: Offset) -> bool {
        self.local.producers.forget(id, below)
    }

    fn advance(&mut self) -> Moved {
        let high_watermark = self.commit();
        self.local.moved(high_watermark)
    }

    fn commit(&mut self) -> bool {
        let is_ahead = self.fetches_ahead && self.local.durability == Durability::Disk;
        let stored = if is_ahead { self.local.appended } else { self.local.synced() };
        self.local.commit(self.leader_high_watermark.min(stored))
    }

    /// Notes the leader epoch of the batch at `offset`, before the batch is applied. Returns whether it is new.
    fn assign_epoch(&mut self, epoch: Epoch, offset: Offset) -> bool {
        if changes_producers(self.local.epochs.latest(), epoch) {
            self.local.producers.forget_mirrored();
        }
        self.local.epochs.assign(epoch, offset) == Assigned::New
    }

    /// See [`Producers::forget_mirrored`].
    pub fn forget_mirrored_producers(&mut self) -> bool {
        self.local.producers.forget_mirrored()
    }

    fn back_off<'a>(&mut self, now: Millis, ms: i64) -> Step<'a> {
        self.not_before = now.saturating_add(ms);
        Step::Backoff(ms)
    }

    /// Handles a diverging epoch: the leader's `epoch` ends at `end`. Truncates to the lower of the two end offsets of
    /// that epoch. If this log has only an earlier epoch, the next response continues the search.
    fn handle_divergence<'a>(&mut self, now: Millis, epoch: Epoch, end: Offset, leader_log_start: Offset) -> Step<'a> {
        let to = match self.local.epochs.end_of(epoch, self.local.end) {
            Some((own, own_end)) if own == epoch => own_end.min(end),
            Some((_, own_end)) => own_end,
            // Every local record is from a later epoch that the leader does not have, so all are removed.
            None => self.local.epochs.entries().first().map_or(end, |(_, first)| end.min(*first)),
        };
        let to = to.min(self.local.end);
        let to = if Flaw::CutAtHighWatermark.is_planted() { self.local.high_watermark } else { to };
        // A tiered log keeps the epochs and the producer state of the records before its local start.
        let is_emptied = to == self.local.start && to < self.local.end && self.local.log_start() == to;
        if to < self.local.start && self.local.remote_start.is_some() {
            // The state at `to` comes from the leader's records, or from the remote store if they have moved there.
            return Step::Restart(leader_log_start.max(0), &[]);
        }
        if to < self.local.start || is_emptied {
            return Step::Restart(to.max(leader_log_start), &[]);
        }
        if self.local.start == self.local.end || (to == self.local.end && to == leader_log_start) {
            // Only an epoch unknown to the leader and records that the leader has deleted remain.
            return Step::Restart(leader_log_start.max(0), &[]);
        }
        if to == self.local.end {
            // The logs diverge but there is nothing to truncate, so the leader must be describing a different log.
            return self.back_off(now, FOLLOW_BACKOFF_MS);
        }
        Step::Truncate(to)
    }

    /// After DeleteRecords the leader's log may start inside a batch. An empty follower must then start at the batch's
    /// base offset.
    fn begins_within_a_batch(&self, bytes: &[u8]) -> Option<Offset> {
        let (header, _) = batch::batches(bytes).next()?.ok()?;
        let empty = self.local.start == self.local.end;
        if empty && header.base_offset < self.local.end && header.next_offset() > self.local.end {
            Some(header.base_offset.max(0))
        } else {
            None
        }
    }

    /// Validates fetched batches and advances the log end. Gaps left by compaction are filled with empty batches, so
    /// that crash recovery can tell them from a torn write.
    fn copy<'a>(&mut self, now: Millis, bytes: &'a [u8], is_verified: bool) -> Step<'a> {
        let mut copied = Vec::new();
        let mut new_epoch = false;
        for found in batch::batches(bytes) {
            let Ok((header, bytes)) = found else { break };
            if !is_verified && batch::check(bytes).is_err() {
                break;
            }
            let end = self.local.end;
            let epoch = header.leader_epoch;
            let gap = header.base_offset.saturating_sub(end);
            let in_order = epoch >= self.local.epochs.latest() && epoch <= self.epoch;
            if in_order && header.count == 0 && header.base_offset < end && end < header.next_offset() {
                // The leader filled a longer gap when it was a follower. Use the remainder of its filler batch.
                new_epoch |= self.assign_epoch(epoch, end);
                self.saw_gap = true;
                self.local.end = header.next_offset();
                copied.push(ReplicatedBatch {
                    base: end,
                    epoch,
                    bytes: Cow::Owned(filler(end, header.last_offset(), epoch)),
                });
                continue;
            }
            if !in_order || !(0..=i64::from(i32::MAX)).contains(&gap) || header.next_offset() <= end {
                break;
            }
            if gap > 0 {
                // The epoch may start anywhere in the gap. Assume the beginning, so that replicas with other records
                // there truncate them.
                new_epoch |= self.assign_epoch(epoch, end);
                self.saw_gap = true;
                copied.push(ReplicatedBatch {
                    base: end,
                    epoch,
                    bytes: Cow::Owned(filler(end, header.base_offset - 1, epoch)),
                });
            }
            new_epoch |= self.assign_epoch(epoch, header.base_offset);
            self.local.apply_batch(now, &header, bytes, header.base_offset);
            self.local.end = header.next_offset();
            copied.push(ReplicatedBatch { base: header.base_offset, epoch, bytes: Cow::Borrowed(bytes) });
        }
        match (copied.is_empty(), bytes.is_empty()) {
            (false, _) => Step::Append { batches: copied, new_epoch },
            (true, true) => Step::Nothing,
            // No valid batch: the response was torn, or the leader's disk is corrupt.
            (true, false) => self.back_off(now, FOLLOW_BACKOFF_MS),
        }
    }
}
