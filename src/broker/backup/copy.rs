//! Copies the records of a restored partition from its source's objects into its leader's log, at their offsets.
//!
//! The log end offset is the only state, so any leader continues where the last one stopped. Followers replicate the
//! batches as usual, and producers are refused until the log has reached the restored end offset.

use super::verify::{has_dropped_segments, record_gap};
use super::{BackupResult, Parts, Task, is_due, refusal_of, warn};
use crate::broker::continuation::to_backups;
use crate::broker::memory::StateKind;
use crate::broker::replica_manager::{delay_until_all, log_start};
use crate::broker::{Callback, Cx, HostedReplica, PartitionStatus, ReplicaManager, Replicas, WaitFor};
use kq_base::event::Level;
use kq_base::monitoring::log_message::LogMessage;
use kq_base::record::batch::{self, UNPACKED_BYTES_MAX};
use kq_base::record::compact::filler;
use kq_base::record::transactions::Cut;
use kq_base::record::{BatchHeader, Builder, Marker, RecordError, TimestampType, decode};
use kq_base::types::{ErrorCode, LogId, Millis, Offset, Partition, ProducerId, TopicId, Uuid};
use kq_log::removal::Trim;
use kq_meta::backup::RestoredTopic;
use kq_meta::{Image, Refusal};
use kq_remote::format::damaged;
use kq_remote::{
    Cache, Manifest, RemoteLog, Store, StoreError, StoreErrorKind, StoreResult, add_lost_end, load_or_rebuild,
    version_in, with_grace_copies,
};
use kq_step::Pool;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use std::sync::Arc;

/// The number of partitions whose records a broker copies at a time.
const COPIES_MAX: usize = 8;
/// The size of one read, and so of the batches that wait to be committed.
const READ_BYTES: u32 = 1 << 20;
/// How long a copy waits for its followers before another partition gets its turn.
const COMMIT_WAIT_MS: Millis = 5_000;
const TRIM_WAIT_MS: Millis = 50;
const RETRY_MS: Millis = 1_000;
/// Set in the producer id of every copied batch. A producer that still runs is new to the copy, and its sequence
/// numbers must not be taken for those that it has sent to the source.
pub(crate) const COPIED_PRODUCER: ProducerId = 1 << 62;

/// The records that a partition is restored from.
#[derive(Clone, Debug)]
pub(super) struct Source {
    topic: TopicId,
    partition: Partition,
    offsets: Range<Offset>,
    /// The name of the restored partition.
    name: String,
    /// The ids of the restored topic and of this cluster's backup.
    target: (TopicId, Uuid),
    cut: Option<Cut>,
    /// The objects of this version of the manifest, or a later one, have replaced the planned ones.
    planned_version: Option<i64>,

    /// An abort marker for each transaction that is open in the restored log.
    open: Vec<Marker>,
}

/// The source of a partition that this broker leads, unless its copy is known to be complete.
pub(super) fn source_of(image: &Image, replicas: &Replicas, log: LogId) -> Option<Source> {
    let name = &replicas.hosted(log).filter(|hosted| hosted.leader().is_ok())?.name;
    let (topic, offsets) = RestoredTopic::copying(image, name.topic_id, name.partition)?;
    let target = (name.topic_id, image.backup_id()?);
    let cut = RestoredTopic::cut(image, name.topic_id, name.partition);
    Some(Source {
        topic,
        partition: name.partition,
        offsets,
        name: name.dir_name(),
        target,
        cut,
        planned_version: RestoredTopic::planned_version(image, name.topic_id, name.partition),
        open: open_transactions(replicas, log),
    })
}

/// Whether a partition must refuse producers and markers, because its restored records are not all appended.
#[inline]
pub(crate) fn is_being_restored(image: &Image, hosted: &HostedReplica) -> bool {
    let copying = RestoredTopic::copying(image, hosted.name.topic_id, hosted.name.partition);
    copying.is_some_and(|(_, offsets)| hosted.leader().is_ok_and(|leader| leader.end() < offsets.end))
}

#[derive(Debug, Default)]
pub(super) struct Copies {
    /// The logs that are waiting or running.
    logs: BTreeSet<LogId>,
    waiting: VecDeque<LogId>,
    running: BTreeMap<LogId, PartitionCopy>,
}

#[derive(Debug)]
struct PartitionCopy {
    phase: Phase,
    /// The source's manifest, after the first read.
    manifest: Option<Arc<Manifest>>,
    cache: Cache,
}

#[derive(Debug)]
enum Phase {
    Paused(Millis),
    /// The log is being committed up to this offset, which is its end.
    Committing(Source, Offset),
    /// The batches that follow the log's `end` are being read. The first record should have the offset `wanted`.
    Reading {
        name: String,
        end: Offset,
        wanted: Offset,
    },
    /// The copy has failed, and goes to the back of the queue at this time.
    BackingOff(Millis),
}

#[derive(Debug)]
pub(super) enum Outcome {
    Committed(Vec<PartitionStatus>),
    Read(StoreResult<(Arc<Manifest>, Vec<Vec<u8>>)>),
}

impl Copies {
    /// Queues a log, unless it is waiting or running.
    pub(crate) fn add(&mut self, log: LogId) {
        if self.logs.insert(log) {
            self.waiting.push_back(log);
        }
    }

    pub(crate) fn running(&self) -> usize {
        self.running.len()
    }

    pub(crate) fn can_start(&self) -> bool {
        !self.waiting.is_empty() && self.running.len() < COPIES_MAX
    }

    pub(crate) fn start_waiting(&mut self, now: Millis) {
        while self.can_start()
            && let Some(log) = self.waiting.pop_front()
        {
            let copy = PartitionCopy { phase: Phase::Paused(now), manifest: None, cache: Cache::default() };
            self.running.insert(log, copy);
        }
    }

    pub(crate) fn deadline(&self) -> Option<Millis> {
        self.running.values().filter_map(PartitionCopy::deadline).min()
    }

    pub(crate) fn tick(&mut self, cx: &mut Cx<'_, '_>, parts: &mut Parts<'_>) {
        let now = cx.now;
        let due: Vec<_> = self.running.extract_if(.., |_, copy| is_due(copy.deadline(), now)).collect();
        for (log, copy) in due {
            if matches!(copy.phase, Phase::BackingOff(_)) {
                self.waiting.push_back(log);
            } else if let Some(phase) = advance(cx, parts, log) {
                self.running.insert(log, PartitionCopy { phase, ..copy });
            } else {
                self.logs.remove(&log);
            }
        }
    }

    pub(crate) fn on_outcome(&mut self, cx: &mut Cx<'_, '_>, parts: &mut Parts<'_>, log: LogId, outcome: Outcome) {
        let copy = self.running.get_mut(&log).expect("a copy runs until it has its result");
        copy.phase = match (std::mem::replace(&mut copy.phase, Phase::Paused(cx.now)), outcome) {
            (Phase::Committing(source, end), Outcome::Committed(status)) if status == [PartitionStatus::Done] => {
                copy.begin_read(cx, parts, log, source, end)
            }
            (Phase::Committing(source, _), Outcome::Committed(_)) => {
                let refusal = Refusal::new(ErrorCode::NotEnoughReplicas, "the copied records are not committed yet");
                back_off(cx, &source.name, &refusal)
            }
            (Phase::Reading { name, .. }, Outcome::Read(Err(error))) => back_off(cx, &name, &refusal_of(error)),
            (Phase::Reading { name, end, wanted }, Outcome::Read(Ok((manifest, batches)))) => {
                // Another leader may have continued meanwhile.
                if parts.replicas.table().leader_at(log, -1).is_ok_and(|leader| leader.end() == end) {
                    report_expired(cx, &name, wanted..manifest.start);
                    for batch in batches {
                        parts.replicas.append_internal(cx, log, batch).expect("this node leads the log");
                    }
                }
                copy.manifest = Some(manifest);
                Phase::Paused(cx.now)
            }
            _ => unreachable!("a copy gets the result that it waits for"),
        };
    }

    pub(crate) fn check_invariants(&self) {
        assert!(self.running.len() <= COPIES_MAX, "concurrent copies are limited");
        assert_eq!(self.logs.len(), self.waiting.len() + self.running.len(), "a log has one copy");
        assert!(self.waiting.iter().chain(self.running.keys()).all(|log| self.logs.contains(log)), "copies are listed");
        let mut manifests = self.running.values().filter_map(|copy| copy.manifest.as_ref());
        assert!(manifests.all(|manifest| !manifest.is_deleted), "nothing is copied from a deleted partition");
    }
}

impl PartitionCopy {
    fn deadline(&self) -> Option<Millis> {
        match self.phase {
            Phase::Paused(until) | Phase::BackingOff(until) => Some(until),
            Phase::Committing(..) | Phase::Reading { .. } => None,
        }
    }

    /// Continues once the log is committed up to its `end`.
    fn begin_read(&mut self, cx: &mut Cx<'_, '_>, parts: &Parts<'_>, log: LogId, source: Source, end: Offset) -> Phase {
        if end >= source.offsets.end {
            // Only the log start offset is left to move.
            return Phase::Paused(cx.now.saturating_add(TRIM_WAIT_MS));
        }
        if parts.replicas.table().lacks_space_for_restore(cx.state, log) {
            let message = "less than twice log.dir.reserve.bytes is free; the restore continues once it has space";
            return back_off(cx, &source.name, &Refusal::new(ErrorCode::KafkaStorageError, message));
        }
        if cx.state.memory.refuses_growth(StateKind::Producers) {
            let message =
                "the broker has no memory for more producers; the restore continues once idle ones have expired";
            return back_off(cx, &source.name, &Refusal::new(ErrorCode::NotEnoughReplicas, message));
        }
        if !parts.remote.is_store_known() {
            let message = "the remote store is not known to be this cluster's";
            return back_off(cx, &source.name, &Refusal::new(ErrorCode::KafkaStorageError, message));
        }
        let name = source.name.clone();
        let wanted = end.max(source.offsets.start);
        let manifest = self.manifest.take();
        let cache = self.cache.clone();
        let work = move |store: Store| read(store, source, end, manifest, cache);
        cx.run_remote(Pool::Copy, "read restored records", work, resume(log, Outcome::Read));
        Phase::Reading { name, end, wanted }
    }
}

fn resume<T: 'static>(log: LogId, outcome: impl FnOnce(T) -> Outcome + Send + 'static) -> Callback<T> {
    to_backups(move |result| BackupResult(Task::Copy(log, outcome(result))))
}

fn back_off(cx: &Cx<'_, '_>, name: &str, refusal: &Refusal) -> Phase {
    warn(cx, "cannot restore records", name, refusal);
    Phase::BackingOff(cx.now.saturating_add(RETRY_MS))
}

fn report_expired(cx: &mut Cx<'_, '_>, name: &str, offsets: Range<Offset>) {
    if !offsets.is_empty() {
        let message = LogMessage::new("records expired before they were restored").field("partition", name);
        cx.log(Level::Warn, message.field("from", offsets.start).field("to", offsets.end).finish());
    }
}

/// Does the work that needs no read. The copy ends once the log has its restored start and end, or another leader.
fn advance(cx: &mut Cx<'_, '_>, parts: &mut Parts<'_>, log: LogId) -> Option<Phase> {
    let source = source_of(cx.image, parts.replicas.table(), log)?;
    let leader = parts.replicas.table().leader_at(log, -1).expect("this node leads the log");
    let start = source.offsets.start;
    let end = leader.end();
    let has_start = leader.log_start() >= start;
    match (!has_start && start <= leader.high_watermark(), leader.is_tiered()) {
        (true, true) => parts.remote.delete_records(cx.now, log, start),
        (true, false) => {
            log_start::trim(cx, parts.replicas.table(), log, Trim::of_source(start, leader.high_watermark()))
        }
        (false, _) => {}
    }
    if end >= source.offsets.end {
        abort_open_transactions(cx, parts.replicas, log);
    }
    if end >= source.offsets.end && has_start {
        return None;
    }
    let wait = std::iter::once((log, WaitFor::Committed(end)));
    let deadline = cx.now + COMMIT_WAIT_MS;
    delay_until_all(cx, parts.replicas.table_mut(), wait, deadline, resume(log, Outcome::Committed));
    Some(Phase::Committing(source, end))
}

/// No coordinator knows the copied producers, so nothing else would end their transactions.
fn abort_open_transactions(cx: &mut Cx<'_, '_>, replicas: &mut ReplicaManager, log: LogId) {
    for marker in open_transactions(replicas.table(), log) {
        replicas.append_internal(cx, log, marker.encode(cx.state.wall_time())).expect("this node leads the log");
    }
}

fn open_transactions(replicas: &Replicas, log: LogId) -> Vec<Marker> {
    let leader = replicas.leader_at(log, -1).expect("this node leads the log");
    let open = leader.producers().iter().filter(|one| one.id >= COPIED_PRODUCER && one.txn_first_offset.is_some());
    open.map(|one| Marker {
        producer_id: one.id,
        producer_epoch: one.epoch,
        coordinator_epoch: one.coordinator_epoch.max(0),
        commit: false,
    })
    .collect()
}

/// Returns the source's manifest, and batches that continue a log without a gap from its `end`.
async fn read(
    store: Store,
    source: Source,
    end: Offset,
    manifest: Option<Arc<Manifest>>,
    cache: Cache,
) -> StoreResult<(Arc<Manifest>, Vec<Vec<u8>>)> {
    let manifest = match manifest {
        Some(manifest) => Some(manifest),
        None => {
            let mut found = load_or_rebuild(&store, source.topic, source.partition).await?;
            add_lost_end(&mut found, (source.topic, source.partition), Some(&source.offsets));
            if let Some((manifest, _)) = found.as_mut().filter(|(manifest, _)| source.offsets.start < manifest.start) {
                *manifest = with_grace_copies(&store, manifest).await?;
            }
            found.map(|(mut manifest, _)| {
                source.cut.iter().for_each(|cut| manifest.roll_back(cut));
                Arc::new(manifest)
            })
        }
    };
    let Some(manifest) = manifest.filter(|manifest| !manifest.is_deleted && manifest.end >= source.offsets.end) else {
        let message = format!(
            "the bucket no longer has the records of topic {} (hint: delete the restored topic)",
            source.topic.to_text()
        );
        return Err(StoreError::new(StoreErrorKind::NotFound, message));
    };
    let wanted = end.max(source.offsets.start).max(manifest.start)..source.offsets.end;
    let mut bytes = Vec::new();
    if !wanted.is_empty() {
        let log = RemoteLog::new(store.clone(), manifest.clone(), cache);
        // Compaction may have removed the tombstones of copied values, or values in favour of records after the end.
        if let Some(planned) = source.planned_version
            && log
                .segment_at(wanted.start)
                .await
                .ok()
                .flatten()
                .is_some_and(|segment| version_in(&segment.name) >= Some(planned))
        {
            let message = "the source has replaced the backup of this compacted topic during the copy \
                (hint: delete the restored topic, and restore it again)";
            return Err(StoreError::new(StoreErrorKind::NotFound, message));
        }
        // The batch that contains the last wanted record may reach beyond it.
        bytes = match log.read_or_gap(wanted.start, READ_BYTES).await? {
            Ok(read) => read.batches,
            Err(gap) if has_dropped_segments(&store, &manifest).await? => {
                return Err(StoreError::new(StoreErrorKind::NotFound, gap.reason));
            }
            Err(mut gap) => {
                gap.offsets.end = gap.offsets.end.min(wanted.end);
                record_gap(&store, source.target.1, source.target.0, source.partition, &gap).await?;
                let batches = skip(&log, &manifest, &source.open, end..gap.offsets.end).await?;
                return Ok((manifest, batches));
            }
        };
    }
    let batches = prepare(&bytes, end, wanted).map_err(|error| damaged(&manifest.key_of(""), &error.to_string()))?;
    Ok((manifest, batches))
}

/// The batches that stand in for lost `offsets`. They end the `open` transactions, whose markers may be lost too.
async fn skip(
    log: &RemoteLog,
    manifest: &Manifest,
    open: &[Marker],
    offsets: Range<Offset>,
) -> StoreResult<Vec<Vec<u8>>> {
    let mut batches = Vec::new();
    let last = offsets.start - 1;
    let before =
        if open.is_empty() || manifest.is_rolled_back(last) { None } else { log.read_or_gap(last, 1).await?.ok() };
    for (marker, _) in open.iter().zip(offsets.clone()) {
        let is_other = |(id, _): &(ProducerId, Offset)| id | COPIED_PRODUCER != marker.producer_id;
        let commit = before.as_ref().is_some_and(|read| read.aborted.iter().all(is_other));
        batches.push(Marker { commit, ..*marker }.encode(manifest.max_timestamp()));
    }
    let rest = offsets.start + batches.len() as Offset..offsets.end;
    fill(&mut batches, rest);
    Ok(batches)
}

/// Turns the source's batches into ones that follow `end`, with only the `wanted` records. Empty batches fill the gaps,
/// as on a follower. If `bytes` is empty, the source has no more records.
fn prepare(bytes: &[u8], mut end: Offset, wanted: Range<Offset>) -> Result<Vec<Vec<u8>>, RecordError> {
    let mut batches = Vec::new();
    let mut covered = wanted.end;
    for found in batch::batches(bytes) {
        let (header, bytes) = found?;
        covered = header.next_offset().min(wanted.end);
        let offsets = header.base_offset.max(wanted.start).max(end)..covered;
        let copy = match offsets == (header.base_offset..header.next_offset()) {
            true => Some(bytes.to_vec()),
            false if offsets.is_empty() => None,
            false => slice(bytes, &offsets)?,
        };
        let Some(mut copy) = copy else { continue };
        if header.has_producer() {
            let id = header.producer_id | COPIED_PRODUCER;
            batch::set_producer(&mut copy, id, header.producer_epoch, header.base_sequence);
        }
        fill(&mut batches, end..offsets.start);
        end = BatchHeader::peek(&copy)?.next_offset();
        batches.push(copy);
    }
    fill(&mut batches, end..covered);
    Ok(batches)
}

fn fill(batches: &mut Vec<Vec<u8>>, gap: Range<Offset>) {
    const SPAN_MAX: Offset = i32::MAX as Offset;
    for base in gap.clone().step_by(SPAN_MAX as usize) {
        batches.push(filler(base, (base + SPAN_MAX).min(gap.end) - 1, 0));
    }
}

/// The records of a batch at these offsets, if it has any.
fn slice(bytes: &[u8], offsets: &Range<Offset>) -> Result<Option<Vec<u8>>, RecordError> {
    let decoded = decode(bytes, UNPACKED_BYTES_MAX)?;
    let header = &decoded.header;
    let mut builder = Builder::new(header.codec()?, None);
    builder.set_position(offsets.start, header.leader_epoch);
    if header.is_transactional() {
        builder.set_transactional();
    }
    if header.timestamp_type() == TimestampType::LogAppendTime {
        builder.set_append_time(header.max_timestamp);
    }
    let mut next = offsets.start;
    for record in decoded.iter() {
        let record = record?;
        if (next..offsets.end).contains(&record.offset) {
            next = record.offset + 1;
            let delta = (record.offset - offsets.start) as i32;
            let headers = record.headers.collect::<Vec<_>>();
            builder.push_at(delta, record.timestamp, record.key, record.value, &headers);
        }
    }
    Ok((!builder.is_empty()).then(|| builder.finish()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq_base::record::Codec;

    fn source_batch(base: Offset, count: i64) -> Vec<u8> {
        let mut builder = Builder::new(Codec::Lz4, None);
        builder.set_position(base, 3);
        builder.set_producer(7, 0, 0);
        (base..base + count).for_each(|offset| builder.push(offset, None, Some(b"v"), &[]));
        builder.finish()
    }

    /// Appends the batches at `end` as a leader would. Returns the new end, and the offsets of the records.
    fn append(batches: &[Vec<u8>], mut end: Offset) -> (Offset, Vec<Offset>) {
        let mut offsets = Vec::new();
        for bytes in batches {
            let header = batch::check(bytes).unwrap();
            assert_eq!(header.base_offset, end);
            assert!(header.count == 0 || header.producer_id == 7 | COPIED_PRODUCER);
            for record in decode(bytes, UNPACKED_BYTES_MAX).unwrap().iter().map(Result::unwrap) {
                assert_eq!(record.timestamp, record.offset);
                offsets.push(record.offset);
            }
            end = header.next_offset();
        }
        (end, offsets)
    }

    #[test]
    fn a_log_is_queued_once_and_copies_start_up_to_the_limit() {
        let mut copies = Copies::default();
        for _ in 0..2 {
            (0..10).for_each(|log| copies.add(LogId(log)));
            copies.start_waiting(5);
            copies.check_invariants();
            assert_eq!((copies.running(), copies.can_start(), copies.deadline()), (COPIES_MAX, false, Some(5)));
            assert_eq!(copies.waiting, [LogId(8), LogId(9)]);
        }
    }

    #[test]
    fn copied_records_keep_their_offsets() {
        let bytes = [source_batch(4, 3), source_batch(10, 3)].concat();
        let check = |bytes: &[u8], end, wanted| append(&prepare(bytes, end, wanted).unwrap(), end);
        assert_eq!(check(&bytes, 0, 4..20), (13, vec![4, 5, 6, 10, 11, 12]));
        assert_eq!(check(&bytes, 0, 5..12), (12, vec![5, 6, 10, 11]));
        assert_eq!(check(&bytes, 6, 6..9), (9, vec![6]));
        assert_eq!(check(&[], 13, 13..20), (20, vec![]));
        let far = 5 << 31;
        assert_eq!(check(&source_batch(far, 1), 0, far..far + 1), (far + 1, vec![far]));
    }
}
