//! Loads a shard of groups from the committed part of its log, in chunks, and retries after a read failure.

use super::super::{Broker, HostedPartition};
use super::{Coordinator, REPLY_PURGE_THRESHOLD_MIN};
use crate::event::{Effect, Level, QueryResult, Read, StorageError, StorageQuery};
use crate::group::{self, OFFSETS_TOPIC, Shard, replay_batches};
use crate::types::{LogId, Millis, Offset, Partition};
use std::collections::VecDeque;

/// Maximum size of one read. Other work runs between reads.
const LOAD_BYTES_MAX: i32 = 1 << 20;
/// Initial backoff after a failed load. It doubles with each failure.
const LOAD_BACKOFF_MS_MIN: Millis = 1_000;
/// Maximum backoff after a failed load.
const LOAD_BACKOFF_MS_MAX: Millis = 300_000;

impl Broker {
    /// Starts loading groups if this is a `__consumer_offsets` log that this node leads and has not loaded yet.
    pub(in crate::broker) fn group_log_opened(&mut self, log: LogId, out: &mut Vec<Effect<'_>>) {
        let Some(hosted) = self.hosted(log).filter(|hosted| hosted.name.topic == OFFSETS_TOPIC) else { return };
        let Ok(leader) = hosted.leader() else { return };
        let (partition, start, end) = (hosted.name.partition, leader.start(), leader.end());
        if self.groups.by_log.contains_key(&log) {
            return;
        }
        self.groups.last_coordinator_id += 1;
        let coordinator = Coordinator {
            log,
            id: self.groups.last_coordinator_id,
            shard: Shard::default(),
            loading: Some(start),
            load_end: end,
            reading: false,
            retry_at: None,
            backoff_ms: 0,
            produced: 0,
            committed: 0,
            in_flight: None,
            queued: VecDeque::new(),
            replies: VecDeque::new(),
            reply_purge_threshold: REPLY_PURGE_THRESHOLD_MIN,
        };
        self.groups.coordinators.insert(partition, coordinator);
        self.groups.by_log.insert(log, partition);
        let interval = self.settings.groups.offsets_retention_check_interval_ms.max(1);
        self.groups.expire_at.get_or_insert((self.now.saturating_add(interval), 0));
        self.load_groups(partition, out);
    }

    /// Resumes a load that may be waiting for the high watermark to advance.
    pub(in crate::broker) fn group_log_committed(&mut self, log: LogId, out: &mut Vec<Effect<'_>>) {
        if let Some(partition) = self.groups.by_log.get(&log).copied() {
            self.load_groups(partition, out);
        }
    }

    /// Reads the next chunk of a loading log, up to the high watermark.
    fn load_groups(&mut self, partition: Partition, out: &mut Vec<Effect<'_>>) {
        let Some(coordinator) = self.groups.coordinators.get(&partition).filter(|c| !c.reading) else { return };
        let (log, number, end) = (coordinator.log, coordinator.id, coordinator.load_end);
        let Some(offset) = coordinator.loading else { return };
        let Some(Ok(leader)) = self.hosted(log).map(HostedPartition::leader) else { return };
        if offset >= end {
            return self.groups_loaded(partition, out);
        }
        let upto = leader.high_watermark().min(end);
        if offset >= upto {
            return;
        }
        let max_bytes = self.settings.groups.offsets_load_buffer_bytes.clamp(1, LOAD_BYTES_MAX) as u32;
        let read = Read { log, offset, upto, max_bytes, at_least_one: true, skip_empty: false };
        if let Some(coordinator) = self.groups.coordinators.get_mut(&partition) {
            coordinator.reading = true;
        }
        let then = move |broker: &mut Broker, answer: QueryResult, out: &mut Vec<Effect<'_>>| {
            let current = broker.groups.coordinators.get_mut(&partition).filter(|c| c.id == number);
            let (QueryResult::Content(content), Some(coordinator)) = (answer, current) else { return };
            coordinator.reading = false;
            broker.replay_group_records(partition, upto, content, out);
        };
        self.query_storage(StorageQuery::Content(read), Box::new(then), out);
    }

    fn replay_group_records(
        &mut self,
        partition: Partition,
        upto: Offset,
        content: Result<Vec<u8>, StorageError>,
        out: &mut Vec<Effect<'_>>,
    ) {
        let Some(coordinator) = self.groups.coordinators.get_mut(&partition) else { return };
        let loaded = content.and_then(|content| {
            replay_batches(&mut coordinator.shard, &content).map_err(|e| StorageError::new(e.to_string()))
        });
        match loaded {
            // Compaction may have left no batches in the remaining range.
            Ok(loaded) => {
                coordinator.loading = Some(loaded.end.unwrap_or(upto));
                if let Some(first) = loaded.first {
                    let message = format!(
                        "{OFFSETS_TOPIC}-{partition}: skipped {} unreadable records, the first one {first}",
                        loaded.skipped
                    );
                    out.push(Effect::Note { level: Level::Warn, message });
                }
                self.load_groups(partition, out);
            }
            // A partially loaded coordinator must not serve requests.
            Err(fault) => {
                coordinator.reading = true;
                let pause_ms = coordinator.backoff_ms.saturating_mul(2).clamp(LOAD_BACKOFF_MS_MIN, LOAD_BACKOFF_MS_MAX);
                coordinator.backoff_ms = pause_ms;
                let again_at = self.now.saturating_add(pause_ms);
                coordinator.retry_at = Some(again_at);
                self.groups.load_at = Some(self.groups.load_at.map_or(again_at, |at| at.min(again_at)));
                let message = format!(
                    "cannot load {OFFSETS_TOPIC}-{partition}: {}; its groups are unavailable, retrying in \
                     {pause_ms} ms",
                    fault.message
                );
                out.push(Effect::Note { level: Level::Error, message });
            }
        }
    }

    fn groups_loaded(&mut self, partition: Partition, out: &mut Vec<Effect<'_>>) {
        let Some(coordinator) = self.groups.coordinators.get_mut(&partition) else { return };
        (coordinator.loading, coordinator.backoff_ms) = (None, 0);
        let group::CoordinatorStats { groups, offsets, .. } = coordinator.shard.stats();
        if groups > 0 {
            let message = format!("loaded {groups} groups and {offsets} offsets from {OFFSETS_TOPIC}-{partition}");
            out.push(Effect::Note { level: Level::Info, message });
        }
        if self.is_ready() {
            self.activate_shard(partition, out);
        }
    }

    /// Restarts failed loads whose backoff has expired.
    pub(super) fn retry_group_loads(&mut self, now: Millis, out: &mut Vec<Effect<'_>>) {
        if self.groups.load_at.is_none_or(|at| at > now) {
            return;
        }
        let due = |(_, c): &(&Partition, &Coordinator)| c.retry_at.is_some_and(|at| at <= now);
        let due: Vec<(Partition, LogId)> =
            self.groups.coordinators.iter().filter(due).map(|(partition, c)| (*partition, c.log)).collect();
        for (partition, log) in due {
            let start = self.hosted(log).and_then(|hosted| Some(hosted.leader().ok()?.start()));
            let Some(coordinator) = self.groups.coordinators.get_mut(&partition) else { continue };
            coordinator.retry_at = None;
            let Some(start) = start else { continue };
            (coordinator.shard, coordinator.loading, coordinator.reading) = (Shard::default(), Some(start), false);
            self.load_groups(partition, out);
        }
        self.groups.load_at = self.groups.coordinators.values().filter_map(|c| c.retry_at).min();
    }
}
