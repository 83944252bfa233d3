//! One mirrored partition on its leader: where to fetch, and what a response means.
//!
//! The log end is the only checkpoint. Whenever the source may have changed unseen, the leader fetches its last batch
//! again and compares it before it continues. It never truncates its own log: a source that disagrees fails the partition.

use super::Cx;
use super::old_formats::is_converted;
use super::response::records_of;
use crate::api::fetch::PartitionData;
use crate::broker::backup::COPIED_PRODUCER;
use crate::broker::replica_manager::mirrored;
use kq_base::record::{BatchHeader, Codec, RecordError, batch, legacy};
use kq_base::simulation::Flaw;
use kq_base::types::{Epoch, ErrorCode, LogId, Millis, NodeId, Offset, Partition};
use kq_replica::Leader;
use std::ops::Range;
use std::sync::Arc;

/// The delay after an error that a new leader at the source resolves, and after any other.
const RETRY_MS: Millis = 100;
const BACKOFF_MS: Millis = 1_000;
/// For how long the source may end before the copy. A new leader's high watermark lags briefly.
const SHORTER_MS_MAX: Millis = 30_000;
/// A copy that is behind for less than this has missed no tombstone, whatever `delete.retention.ms` is.
const TOMBSTONE_MS_MIN: Millis = 5_000;
/// After this long without a response, the source may have any number of new records.
pub(super) const SILENCE_MS_MAX: Millis = 10_000;
/// A copy that lags without progress for this long has stalled.
const STALL_MS: Millis = 60_000;
/// The widest gap that is filled. It takes a segment for every 2^31 offsets.
const GAP_MAX: Offset = 1 << 42;

/// The header of the last batch in the local log.
#[derive(Clone, Copy, Debug)]
pub(crate) enum LastBatch {
    Unknown,
    Reading(u64),
    /// `None` if the log is empty.
    Known(Option<BatchHeader>),
}

/// One fetch at the source's log start. It shows whether the batches that an earlier leader copied were converted, because old
/// formats precede the current one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FormatProbe {
    Wanted,
    Fetching { offset: Offset, since: Millis },
    Answered,
    Unanswered,
}

#[derive(Debug)]
pub(crate) struct Copy {
    pub topic: Arc<str>,
    pub index: Partition,
    /// The local leader epoch and log generation, and the topic's attempt. A change of one starts a new `Copy`.
    pub term: (Epoch, u32, i32),
    /// The topic is neither paused nor stopped, and no failure of this partition is recorded.
    pub is_enabled: bool,
    /// The controller decides whether records that the source has deleted may be skipped.
    pub has_routine_trims: bool,
    pub source_leader: Option<(NodeId, Epoch)>,
    pub last_batch: LastBatch,
    /// The source's leader epoch in the last batch, or -1 if that was copied by another leader.
    source_epoch: Epoch,
    pub is_verified: bool,
    /// Neither the log nor the bucket has anything beyond the offset to which the topic is being truncated.
    pub is_truncated: bool,
    /// The source has refused the offset, and its log start offset shows why.
    pub needs_start: bool,
    /// Copying continues here, if that is beyond the log end.
    pub skip_to: Offset,
    /// The source's log start offset when the first batch was copied. The log has only empty batches below it.
    pub first_offset: Offset,
    /// The next fetch waits until the high watermark is here, so that two responses are uncommitted at most.
    pub window: Offset,
    pub retry_at: Millis,
    pub source_start: Offset,
    pub source_end: Offset,
    /// When the source last answered, or when this copy began.
    pub contact_at: Millis,
    /// The latest wall-clock time at which the source had nothing that the copy now lacks.
    complete_at: Option<Millis>,
    /// The source's end at a later time, which the copy has yet to reach.
    goal: Option<(Millis, Offset)>,
    shorter_since: Option<Millis>,
    /// When the copy last gained or had nothing to do, and its high watermark then.
    progress: (Millis, Offset),
    pub is_stalled: bool,
    /// The source has sent messages of format 0 or 1, which take more space as batches.
    pub has_converted: bool,
    format_probe: FormatProbe,
    pub failure: Option<String>,
    pub delay: Option<String>,
}

impl Copy {
    pub(crate) fn new(now: Millis, topic: Arc<str>, index: Partition, term: (Epoch, u32, i32)) -> Copy {
        Copy {
            topic,
            index,
            term,
            is_enabled: false,
            has_routine_trims: false,
            source_leader: None,
            last_batch: LastBatch::Unknown,
            source_epoch: -1,
            is_verified: false,
            is_truncated: false,
            needs_start: false,
            skip_to: 0,
            first_offset: 0,
            window: 0,
            retry_at: now,
            source_start: -1,
            source_end: -1,
            contact_at: now,
            complete_at: None,
            goal: None,
            shorter_since: None,
            progress: (now, -1),
            is_stalled: false,
            has_converted: false,
            format_probe: FormatProbe::Wanted,
            failure: None,
            delay: None,
        }
    }

    pub(crate) fn is_active(&self) -> bool {
        self.is_enabled && self.failure.is_none()
    }

    /// The batch that the source must still have.
    fn batch_to_verify(&self, end: Offset) -> Option<BatchHeader> {
        let is_needed = !self.is_verified && self.skip_to <= end && !Flaw::CopyNotVerified.is_planted();
        match self.last_batch {
            LastBatch::Known(header) if is_needed => header,
            _ => None,
        }
    }

    /// The offset to fetch, or `None` while something else must happen first.
    pub(crate) fn fetch_offset(&self, leader: &Leader) -> Option<Offset> {
        let is_ready = self.is_active() && !self.needs_start && matches!(self.last_batch, LastBatch::Known(_));
        let end = leader.end();
        is_ready.then(|| match self.probed_offset() {
            Some(offset) => offset,
            None if self.batch_to_verify(end).is_some() => end - 1,
            None => end.max(self.skip_to),
        })
    }

    fn probed_offset(&self) -> Option<Offset> {
        match self.format_probe {
            FormatProbe::Fetching { offset, .. } if self.is_verified => Some(offset),
            _ => None,
        }
    }

    /// Whether the log may hold converted batches, and so be larger than the source's.
    pub(crate) fn may_have_converted(&self) -> bool {
        self.has_converted || self.format_probe != FormatProbe::Answered
    }

    /// Begins the probe if a size limit makes the format matter. `end` is the log end before the last response.
    fn probe_format(&mut self, cx: &Cx<'_, '_>, log: LogId, end: Offset) {
        if self.format_probe != FormatProbe::Wanted {
            return;
        }
        if self.has_converted || self.source_start >= end {
            self.format_probe = FormatProbe::Answered;
        } else if cx.replicas.table().hosted(log).is_some_and(|hosted| hosted.settings.retention_bytes >= 0) {
            self.format_probe = FormatProbe::Fetching { offset: self.source_start.max(0), since: cx.now };
        }
    }

    fn on_probed(&mut self, data: &PartitionData<'_>) {
        let first = batch::batches(records_of(data)).next().and_then(Result::ok);
        self.has_converted |= first.is_some_and(|(header, _)| is_converted(&header));
        self.format_probe = if first.is_some() { FormatProbe::Answered } else { FormatProbe::Wanted };
    }

    /// Starts over from the source's metadata, since the source may change before the next response.
    pub(crate) fn interrupt(&mut self, retry_at: Millis, why: Option<String>) {
        self.source_leader = None;
        self.is_verified = false;
        self.needs_start = false;
        self.retry_at = retry_at;
        self.delay = why.or(self.delay.take());
    }

    /// Pauses or resumes copying. The time in between counts neither as silence nor as a shorter source.
    pub(crate) fn set_enabled(&mut self, now: Millis, is_enabled: bool) {
        if is_enabled && !self.is_enabled {
            self.contact_at = now;
        }
        if !is_enabled {
            self.delay = None;
            self.shorter_since = None;
        }
        self.is_enabled = is_enabled;
    }

    /// Notes that a fetch that included this partition was answered. A session leaves out those without news.
    pub(crate) fn on_contact(&mut self, at: Millis, wall_clock: Millis, end: Offset) {
        self.contact_at = self.contact_at.max(at);
        if self.is_verified && end >= self.source_end {
            self.complete_at = self.complete_at.max(Some(wall_clock));
        }
    }

    /// Judges the copy by its result alone. A lag that cannot be known counts as one.
    pub(crate) fn check_progress(&mut self, now: Millis, high_watermark: Offset, is_wanted: bool) {
        // A source that cannot serve its oldest records must not hold up the newest.
        if matches!(self.format_probe, FormatProbe::Fetching { since, .. } if now - since > SILENCE_MS_MAX) {
            self.format_probe = FormatProbe::Unanswered;
        }
        let is_known = self.is_active() && self.source_end >= 0 && now - self.contact_at <= SILENCE_MS_MAX;
        let is_complete = is_known && high_watermark >= self.source_end;
        if !is_wanted || is_complete || high_watermark != self.progress.1 {
            self.progress = (now, high_watermark);
        }
        self.is_stalled = now - self.progress.0 >= STALL_MS;
    }

    /// How far the copy is behind in time, or -1.
    pub(crate) fn lag_ms(&self, wall_clock: Millis, end: Offset) -> Millis {
        if self.is_verified && end >= self.source_end {
            return 0;
        }
        self.last_timestamp().max(self.complete_at).map_or(-1, |at| wall_clock.saturating_sub(at).max(0))
    }

    fn last_timestamp(&self) -> Option<Millis> {
        let LastBatch::Known(header) = self.last_batch else { return None };
        header.map(|header| header.max_timestamp).filter(|timestamp| *timestamp >= 0)
    }

    /// Fails the partition if the source has ended before the copy for too long.
    pub(crate) fn check_length(&mut self, end: Offset) {
        if self.shorter_since.is_some_and(|since| self.contact_at - since >= SHORTER_MS_MAX) && self.is_active() {
            self.failure = Some(format!(
                "the source's log ends before offset {}, so it was truncated or recreated \
                 (hint: fail the topic over, or delete the copy to start afresh)",
                end.max(self.skip_to)
            ));
        }
    }

    fn set_shorter(&mut self, now: Millis) {
        self.shorter_since.get_or_insert(now);
        self.delay = Some("the source's log ends before the copy".to_owned());
    }

    /// Handles the source's log start offset, after it has refused the fetch offset.
    pub(crate) fn on_start(&mut self, now: Millis, start: Offset, end: Offset) {
        self.needs_start = false;
        let wanted = end.max(self.skip_to);
        if start > wanted && (end == 0 || self.skip_to > end) {
            self.skip_to = start;
            self.first_offset = if end == 0 { start } else { self.first_offset };
        } else if start > wanted {
            self.source_start = start;
            if self.has_routine_trims {
                self.contact_at = now;
                self.interrupt(
                    now + BACKOFF_MS,
                    Some("checking that the source's groups have passed a trim".to_owned()),
                );
            } else {
                self.failure = Some(deleted_before_copy(&self.topic, self.index, end..start));
            }
        } else if start == wanted {
            // The source has deleted everything that could be compared.
            self.last_batch = LastBatch::Known(None);
        } else {
            self.contact_at = now;
            self.set_shorter(now);
            self.interrupt(now + BACKOFF_MS, None);
        }
    }

    /// Applies the source's answer to a fetch at [`Copy::fetch_offset`]. Returns the number of bytes appended.
    pub(crate) fn on_fetched<'a>(
        &mut self,
        cx: &mut Cx<'_, 'a>,
        log: LogId,
        data: &PartitionData<'a>,
        is_intact: bool,
        attempt_at: Millis,
    ) -> usize {
        use ErrorCode::{
            FencedLeaderEpoch, LeaderNotAvailable, NotLeaderOrFollower, OffsetNotAvailable, UnknownLeaderEpoch,
        };
        if self.probed_offset().is_some() {
            self.on_probed(data);
            return 0;
        }
        match ErrorCode::from_code(data.error_code) {
            ErrorCode::None => {}
            ErrorCode::OffsetOutOfRange => {
                self.needs_start = true;
                self.is_verified = false;
                return 0;
            }
            code => {
                let is_election = matches!(
                    code,
                    FencedLeaderEpoch
                        | UnknownLeaderEpoch
                        | NotLeaderOrFollower
                        | LeaderNotAvailable
                        | OffsetNotAvailable
                );
                let retry_at = cx.now + if is_election { RETRY_MS } else { BACKOFF_MS };
                self.interrupt(retry_at, Some(format!("the source refuses the fetch with {code}")));
                return 0;
            }
        }
        let end = log_end(cx, log);
        self.source_end = data.high_watermark;
        self.contact_at = cx.now;
        self.delay = None;
        if self.batch_to_verify(end).is_none() {
            self.is_verified = true;
        }
        if data.high_watermark < end.max(self.skip_to) {
            self.set_shorter(cx.now);
        } else {
            self.shorter_since = None;
        }
        if end == 0 {
            // Nothing is copied yet that a tombstone could be missed for.
            self.complete_at = Some(cx.wall_clock());
        }
        let mut appended = 0;
        if let Err(failure) = self.copy_batches(cx, log, (records_of(data), is_intact), attempt_at, &mut appended) {
            self.failure = Some(failure);
            return appended;
        }
        if self.is_verified && appended == 0 && self.skip_to > end && data.high_watermark == self.skip_to {
            self.failure = self.skip(cx, log, self.skip_to).err();
            self.last_batch = LastBatch::Known(None);
        }
        if self.is_verified {
            self.source_start = data.log_start_offset;
            self.window = if appended > 0 { end } else { self.window };
            self.note_progress(cx.wall_clock(), log_end(cx, log));
            self.probe_format(cx, log, end);
        }
        appended
    }

    fn note_progress(&mut self, wall_clock: Millis, end: Offset) {
        for _ in 0..2 {
            let (at, goal) = *self.goal.get_or_insert((wall_clock, self.source_end));
            if end >= goal {
                self.complete_at = self.complete_at.max(Some(at));
                self.goal = None;
            }
        }
    }

    fn copy_batches<'a>(
        &mut self,
        cx: &mut Cx<'_, 'a>,
        log: LogId,
        (bytes, is_intact): (&'a [u8], bool),
        attempt_at: Millis,
        appended: &mut usize,
    ) -> Result<(), String> {
        let hosted = cx.replicas.table().hosted(log).expect("the partition is led here");
        let is_compacted = hosted.settings.compact;
        let tombstone_ms = hosted.settings.delete_retention_ms;
        // Without a time in memory, a missed tombstone was written after the last batch.
        let complete_at = self.complete_at.or(self.last_timestamp()).unwrap_or(attempt_at).max(attempt_at);
        let behind_ms = cx.wall_clock().saturating_sub(complete_at);
        let may_miss_tombstones = is_compacted && behind_ms > tombstone_ms.max(TOMBSTONE_MS_MIN);
        let mut batches = batch::batches(bytes);
        loop {
            let end = log_end(cx, log);
            check_format(batches.rest(), end.max(self.skip_to))?;
            let checked = |(header, bytes): (BatchHeader, &'a [u8])| {
                if is_intact { Ok((header, bytes)) } else { batch::check(bytes).map(|header| (header, bytes)) }
            };
            let (header, bytes) = match batches.next().map(|found| found.and_then(checked)) {
                None => return Ok(()),
                Some(Ok(found)) => found,
                Some(Err(error)) => return self.on_damaged(cx.now, end, &error),
            };
            self.has_converted |= is_converted(&header);
            if let Some(own) = self.batch_to_verify(end) {
                let is_later_epoch =
                    self.source_epoch >= 0 && header.leader_epoch > self.source_epoch && header.count > 0;
                if header.base_offset < end && (is_later_epoch || !is_same_batch(&own, &header, is_compacted)) {
                    return Err(diverged(header.base_offset.max(own.base_offset)));
                }
                self.is_verified = true;
            }
            if header.next_offset() <= end {
                continue;
            }
            let has_gap = header.base_offset > end || header.count <= header.last_offset_delta;
            if has_gap && may_miss_tombstones && self.skip_to <= end {
                return Err(format!(
                    "the source has compacted offsets after {end} while the copy was behind for longer than \
                     delete.retention.ms, so tombstones and markers may be missing \
                     (hint: delete the copy to start afresh, or resume the topic to accept that)"
                ));
            }
            if header.base_offset < end {
                if header.count > 0 {
                    return Err(diverged(end));
                }
                // The source is a kqd, which has filled a longer gap.
                self.skip(cx, log, header.next_offset())?;
            } else {
                self.skip(cx, log, header.base_offset)?;
                cx.replicas.append_mirrored(&mut cx.base, log, &header, bytes);
            }
            self.last_batch = LastBatch::Known(Some(header));
            self.source_epoch = header.leader_epoch;
            *appended += bytes.len();
        }
    }

    /// The batch may have been damaged on its way, or on one broker's disk.
    fn on_damaged(&mut self, now: Millis, offset: Offset, error: &RecordError) -> Result<(), String> {
        self.interrupt(now + BACKOFF_MS, Some(format!("the source's batch at offset {offset} is damaged: {error}")));
        Ok(())
    }

    /// Fills the log up to `to`.
    fn skip(&mut self, cx: &mut Cx<'_, '_>, log: LogId, to: Offset) -> Result<(), String> {
        let end = log_end(cx, log);
        if to - end > GAP_MAX {
            return Err(format!("the source's offsets jump from {end} to {to}; the limit is a gap of {GAP_MAX}"));
        }
        if self.skip_to > end {
            // The markers of the open transactions may be among the skipped records.
            cx.replicas.abort_mirrored_transactions(&mut cx.base, log, (to - end) as usize);
            self.skip_to = end;
        }
        mirrored::fill(&mut cx.base, cx.replicas.table_mut(), log, to);
        Ok(())
    }
}

fn log_end(cx: &Cx<'_, '_>, log: LogId) -> Offset {
    cx.replicas.table().leader_at(log, -1).expect("the partition is led here").end()
}

pub(super) fn deleted_before_copy(topic: &str, index: Partition, Range { start, end }: Range<Offset>) -> String {
    format!(
        "offsets {start} to {} were deleted at the source before they were copied \
         (hint: `kq mirror resume NAME --skip {topic}:{index}:{end}`, or delete the copy to start afresh)",
        end - 1
    )
}

fn diverged(offset: Offset) -> String {
    format!(
        "the source has another record at offset {offset} than the copy, so it was truncated or recreated \
         (hint: fail the topic over, or delete the copy to start afresh)"
    )
}

/// Refuses a message of format 0 or 1 that could not be converted. Its magic byte is at the same position as in format 2.
fn check_format(rest: &[u8], offset: Offset) -> Result<(), String> {
    match rest.get(16) {
        Some(format @ (0 | 1)) if legacy::has_messages(rest) => Err(format!(
            "the source's message at offset {offset} has format {format}, and is damaged or too large to convert \
             (hint: `kq mirror resume NAME --skip TOPIC:PARTITION:OFFSET` continues at a later offset)"
        )),
        _ => Ok(()),
    }
}

/// Whether the source's batch can be the one that was copied. Compaction on either side removes records from a batch,
/// but keeps its offset range and its producer.
pub(super) fn is_same_batch(own: &BatchHeader, theirs: &BatchHeader, is_compacted: bool) -> bool {
    let is_filler = |header: &BatchHeader| header.count == 0 && !header.has_producer();
    if is_filler(own) || is_filler(theirs) || (is_compacted && is_same_wrapper(own, theirs)) {
        return true;
    }
    let identity = |h: &BatchHeader| {
        (h.base_offset, h.last_offset_delta, h.producer_id | COPIED_PRODUCER, h.producer_epoch, h.base_sequence)
    };
    let is_rewritten = |header: &BatchHeader| header.count <= header.last_offset_delta || header.has_delete_horizon();
    let may_come_from = |part: &BatchHeader, whole: &BatchHeader| {
        is_compacted && is_rewritten(part) && part.count <= whole.count && part.max_timestamp <= whole.max_timestamp
    };
    // A restore marks the producer id, which changes the checksum.
    let is_restored =
        own.producer_id != theirs.producer_id && (own.count, own.max_timestamp) == (theirs.count, theirs.max_timestamp);
    identity(own) == identity(theirs)
        && (own.crc == theirs.crc || is_restored || may_come_from(own, theirs) || may_come_from(theirs, own))
}

/// Whether one batch can be the rest of the other after compaction in format 0 or 1. There, a compressed message begins
/// at the first record that is left in it.
fn is_same_wrapper(own: &BatchHeader, theirs: &BatchHeader) -> bool {
    let is_compressed = own.codec().is_ok_and(|codec| codec != Codec::None);
    // Another replica of the source may have compacted less, but a recreated topic looks the same without timestamps.
    let is_less_compacted =
        theirs.base_offset < own.base_offset && own.max_timestamp >= 0 && own.max_timestamp == theirs.max_timestamp;
    is_converted(theirs)
        && is_compressed
        && !own.has_producer()
        && own.codec().ok() == theirs.codec().ok()
        && own.last_offset() == theirs.last_offset()
        && (own.base_offset < theirs.base_offset || is_less_compacted)
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq_base::record::Builder;

    fn header(offsets: Range<Offset>, leader_epoch: Epoch, value: &[u8]) -> BatchHeader {
        let mut builder = Builder::new(Codec::Gzip, None);
        builder.set_position(offsets.start, leader_epoch);
        offsets.for_each(|_| builder.push(5, Some(b"k"), Some(value), &[]));
        BatchHeader::peek(&builder.finish()).unwrap()
    }

    #[test]
    fn only_compaction_of_an_old_format_moves_the_start_of_a_batch() {
        let own = header(10..20, 0, b"a");
        assert!(is_same_batch(&own, &header(10..20, -1, b"a"), false));
        assert!(is_same_batch(&own, &header(15..20, -1, b"a"), true));
        assert!(!is_same_batch(&own, &header(15..20, -1, b"a"), false));
        assert!(!is_same_batch(&own, &header(15..20, 3, b"a"), true));
        let longer = header(5..20, -1, b"a");
        assert!(is_same_batch(&own, &longer, true));
        assert!(!is_same_batch(&own, &BatchHeader { max_timestamp: 6, ..longer }, true));
        assert!(!is_same_batch(&own, &header(15..21, -1, b"a"), true));
        assert!(!is_same_batch(&own, &header(10..20, -1, b"b"), true));
    }
}
