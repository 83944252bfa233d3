//! The upkeep of a share-partition whose records may wait: its part of the broker's budget, and the scans that read
//! timestamps and keys ahead of the fetches.

use super::cached::{CachedPartition, delivery_settings};
use super::{CallResult, callback};
use crate::broker::context::Event;
use crate::broker::{Cx, ReadFailure, ReadResult};
use kq_base::event::{Level, QueryResult, Read, StorageQuery};
use kq_base::monitoring::log_message::LogMessage;
use kq_base::record::job::{KeyHashes, RecordJob};
use kq_base::record::{self, RecordError, TimestampType};
use kq_base::types::Millis;
use kq_config::ShareGroupSettings;
use kq_replica::Leader;
use kq_share::partition::{Budget, Scan, ScannedBatch, WaitSettings};

/// What all share-partitions of a broker may have together.
const BROKER_BUDGET: Budget = Budget { records: 1_000_000, backlog_bytes: 256 << 20 };
/// The share-partitions of a broker divide this many offsets among their scans, within the bounds below.
const BROKER_SCAN_OFFSETS: u32 = 1 << 20;
const SCAN_OFFSETS_MIN: u32 = 256;
const SCAN_OFFSETS_MAX: u32 = 8_192;
const SCAN_BYTES_PER_OFFSET: u32 = 256;
const SCAN_RETRY_MS: Millis = 250;
/// Minimum time between two warnings about one share-partition.
const WARNING_INTERVAL_MS: Millis = 60_000;

#[derive(Debug, Default)]
pub(super) struct WaitState {
    pub budget_used: Budget,
    pub is_paused: bool,
    /// The end of the pause after a failed scan.
    pub scan_at: Option<Millis>,
    is_configured: bool,
    is_scanning: bool,
    warned_at: Option<Millis>,
}

/// A scan in flight. It has batches while a worker hashes their keys.
#[derive(Debug)]
pub(crate) struct PendingScan {
    scan: Scan,
    batches: Vec<ScannedBatch>,
}

impl PendingScan {
    /// Takes the batches of the read, and returns those whose keys are needed. `skew_ms` converts a
    /// producer's timestamp to the broker's clock, from which append times come.
    fn add_batches(&mut self, bytes: &[u8], skew_ms: Millis) -> Result<Vec<Vec<u8>>, RecordError> {
        let mut work = Vec::new();
        let upto = self.scan.offsets.end;
        for batch in record::batches(bytes) {
            let (header, content) = batch?;
            let written_at = match header.max_timestamp {
                _ if header.is_control() || header.count == 0 => Millis::MIN,
                ..0 => Millis::MAX,
                timestamp if header.timestamp_type() == TimestampType::LogAppendTime => timestamp,
                timestamp => timestamp.saturating_add(skew_ms),
            };
            let has_keys = self.scan.needs_keys && !header.is_control() && header.count != 0;
            if has_keys {
                work.push(content.to_vec());
            }
            let keys = (!has_keys).then(Vec::new);
            self.batches.push(ScannedBatch { end: header.next_offset().min(upto), written_at, keys });
        }
        if bytes.is_empty() {
            // Compaction has removed these offsets, and the fetch that finds that archives them.
            self.batches.push(ScannedBatch { end: upto, written_at: Millis::MIN, keys: Some(Vec::new()) });
        }
        Ok(work)
    }

    /// Takes the worker's results. The batches that it did not reach are left to the next scan.
    fn add_keys(&mut self, results: Vec<Option<KeyHashes>>) {
        let mut unread = self.batches.iter_mut().enumerate().filter(|(_, batch)| batch.keys.is_none());
        for (mut keys, (_, batch)) in results.into_iter().zip(&mut unread) {
            keys.iter_mut().for_each(|keys| keys.retain(|(at, _)| self.scan.offsets.contains(at)));
            batch.keys = keys.filter(|keys| keys.is_sorted_by(|left, right| left.0 < right.0));
        }
        if let Some((reached, _)) = unread.next() {
            self.batches.truncate(reached);
        }
    }
}

impl CachedPartition {
    pub(crate) fn may_wait(&self) -> bool {
        self.partition().is_some_and(|partition| partition.may_wait())
    }

    /// Applies the group's settings. Returns true if they have changed: the share-partition needs maintenance then.
    pub(crate) fn configure(&mut self, now: Millis, settings: &ShareGroupSettings) -> bool {
        let waits = WaitSettings {
            backoff_ms: settings.retry_backoff_ms,
            backoff_max_ms: if settings.retry_backoff_ms > 0 { settings.retry_backoff_max_ms } else { 0 },
            delay_ms: settings.delivery_delay_ms,
            orders_by_key: settings.orders_by_key,
        };
        let is_first = self.partition().is_some() && !std::mem::replace(&mut self.wait_state.is_configured, true);
        let Some(partition) = self.partition_mut() else { return false };
        let has_changed = partition.configure(now, waits);
        if is_first {
            partition.hold_inherited(now.saturating_add(settings.record_lock_duration_ms.into()));
        }
        has_changed
    }

    /// Admits records and starts the next scan. `used` and `partitions` are the broker's totals.
    pub(crate) fn maintain_window(
        &mut self,
        cx: &mut Cx<'_, '_>,
        leader: &Leader,
        used: &mut Budget,
        partitions: usize,
    ) {
        *used = used.minus(std::mem::take(&mut self.wait_state.budget_used));
        if !self.may_wait() {
            return;
        }
        let settings = cx.state.share_group_settings(&self.key.group);
        self.configure(cx.now, &settings);
        let may_scan = !self.wait_state.is_scanning && self.wait_state.scan_at.is_none_or(|at| at <= cx.now);
        let Some(partition) = self.partition_mut() else { return };
        let delivery = delivery_settings(&settings);
        partition.set_budget(BROKER_BUDGET.minus(*used));
        partition.observe_log_end(cx.now, leader.high_watermark());
        partition.admit(cx.now, &delivery);
        let step = BROKER_SCAN_OFFSETS / u32::try_from(partitions.max(1)).unwrap_or(u32::MAX);
        let step = step.clamp(SCAN_OFFSETS_MIN, SCAN_OFFSETS_MAX);
        let end = if settings.read_committed { leader.last_stable_offset() } else { leader.high_watermark() };
        let scan = if may_scan { partition.next_scan(leader.log_start()..end, i64::from(step)) } else { None };
        let own = partition.budget_used(&delivery);
        let is_paused = partition.is_paused(&delivery);
        *used = used.plus(own);
        if is_paused && !self.wait_state.is_paused {
            self.warn(cx, "share-partition paused", "too many records wait; new ones follow as these finish");
        }
        self.wait_state.budget_used = own;
        self.wait_state.is_paused = is_paused;
        if let Some(scan) = scan {
            self.start_scan(cx, leader, scan, step * SCAN_BYTES_PER_OFFSET);
        }
    }

    /// Continues a scan after its read.
    pub(crate) fn on_scanned(&mut self, cx: &mut Cx<'_, '_>, mut pending: PendingScan, result: Option<QueryResult>) {
        const FAILED: &str = "cannot read ahead for a share group";
        let skew_ms = cx.now.saturating_sub(cx.state.wall_time());
        match result {
            Some(QueryResult::Content(Ok(bytes))) => match pending.add_batches(&bytes, skew_ms) {
                Ok(work) if work.is_empty() => {}
                Ok(work) => {
                    let id = self.id;
                    return cx.process(
                        RecordJob::HashKeys(work),
                        callback(move |result| CallResult::Hashed(id, pending, result)),
                    );
                }
                Err(error) => self.warn(cx, FAILED, &error.to_string()),
            },
            Some(QueryResult::Content(Err(error))) => self.warn(cx, FAILED, error.code.name()),
            _ => {}
        }
        self.finish_scan(cx.now, pending, Vec::new());
    }

    /// Ends a scan with the key hashes of its first batches that have keys.
    pub(crate) fn finish_scan(&mut self, now: Millis, mut pending: PendingScan, keys: Vec<Option<KeyHashes>>) {
        pending.add_keys(keys);
        let has_advanced = pending.batches.last().is_some_and(|batch| batch.end > pending.scan.offsets.start);
        self.wait_state.is_scanning = false;
        self.wait_state.scan_at = (!has_advanced).then_some(now.saturating_add(SCAN_RETRY_MS));
        if has_advanced && let Some(partition) = self.partition_mut() {
            partition.complete_scan(&pending.scan, pending.batches);
        }
    }

    fn start_scan(&mut self, cx: &mut Cx<'_, '_>, leader: &Leader, mut scan: Scan, max_bytes: u32) {
        self.wait_state.is_scanning = true;
        let id = self.id;
        let offset = scan.offsets.start;
        // An empty result stands for all offsets of the read, so it must not reach from the bucket to the disk.
        if leader.is_tiered() && offset < leader.start() {
            scan.offsets.end = scan.offsets.end.min(leader.start());
        }
        let read =
            Read { log: self.log, offset, upto: scan.offsets.end, max_bytes, at_least_one: true, skip_empty: false };
        let pending = PendingScan { scan, batches: Vec::new() };
        if leader.is_tiered() {
            let operation = callback(move |result: ReadResult| {
                let content = match result {
                    Ok(read) => Some(Ok(read.batches)),
                    Err(ReadFailure::RetryAt(_)) => None,
                    Err(failure) => Some(Err(failure.storage_error())),
                };
                CallResult::Scanned(id, pending, content.map(QueryResult::Content))
            });
            cx.emit(Event::ReadTiered(Box::new(read), operation));
        } else {
            let operation = callback(move |result| CallResult::Scanned(id, pending, Some(result)));
            cx.query_storage_then(StorageQuery::Content(read), operation);
        }
    }

    fn warn(&mut self, cx: &mut Cx<'_, '_>, event: &'static str, detail: &str) {
        if self.wait_state.warned_at.is_some_and(|at| cx.now.saturating_sub(at) < WARNING_INTERVAL_MS) {
            return;
        }
        self.wait_state.warned_at = Some(cx.now);
        let message = LogMessage::new(event)
            .field("group", &self.key.group)
            .field("topic", cx.image.topic_by_id(self.key.topic_id).map_or("", |topic| topic.name.as_str()))
            .field("partition", self.key.partition)
            .field("detail", detail);
        cx.log(Level::Warn, message.finish());
    }
}
