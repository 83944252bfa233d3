//! The metrics of the share-partitions that this broker leads: totals, and each group's lag and waits by topic.

use super::groups::GROUP_ID_BYTES_MAX;
use super::{SERIES_MAX, Slice, Sources};
use crate::broker::share::ShareWaits;
use kq_base::monitoring::metrics;
use kq_base::types::Offset;
use kq_share::SharePartitionKey;

#[derive(Debug, Default)]
pub(super) struct ShareScan {
    /// The share-partition to visit next.
    next: Option<SharePartitionKey>,
    /// The first share-partition of the current group and topic, and the sum of their lags so far.
    current: Option<(SharePartitionKey, Offset)>,
    /// Their waiting records, if the group has opted in.
    waits: Option<WaitTotals>,
    waiting_series: usize,
    reported: usize,
    omitted: u64,
}

#[derive(Debug, Default)]
struct WaitTotals {
    backing_off: i64,
    delayed: i64,
    blocked_by_key: i64,
    key_backlog_max: i64,
    paused: i64,
}

impl WaitTotals {
    fn include(&mut self, waits: &ShareWaits, high_watermark: Offset) {
        self.backing_off += waits.backing_off;
        self.delayed += waits.delayed_from.map_or(0, |from| (high_watermark - from).max(0));
        self.blocked_by_key += waits.blocked_by_key;
        self.key_backlog_max = self.key_backlog_max.max(waits.worst_key.map_or(0, |(_, backlog)| backlog));
        self.paused += i64::from(waits.is_paused);
    }
}

impl ShareScan {
    /// Returns whether the scan is complete.
    pub(crate) fn scan(&mut self, sources: &Sources<'_>, slice: &mut Slice<'_>) -> bool {
        let first = self.next.take();
        for (key, log, start_offset, complete_count) in sources.share_partitions.progress_from(first.as_ref()) {
            if slice.is_full() {
                self.next = Some(key.clone());
                return false;
            }
            slice.work += 1;
            let Ok(leader) = sources.replicas.table().leader_at(log, -1) else { continue };
            let lag = (leader.high_watermark() - start_offset - Offset::from(complete_count.max(0))).max(0);
            match &mut self.current {
                Some((current, sum)) if current.group == key.group && current.topic_id == key.topic_id => *sum += lag,
                _ => {
                    self.report_topic(sources, slice);
                    self.current = Some((key.clone(), lag));
                }
            }
            if let Some(waits) = sources.share_partitions.waits_of(key) {
                // Counting visits the waiting records, each far more cheaply than a sample.
                slice.work += (waits.backing_off + waits.blocked_by_key).clamp(0, 16_000) as usize / 64;
                self.waits.get_or_insert_default().include(&waits, leader.high_watermark());
            }
        }
        self.report_topic(sources, slice);
        slice.labeled(&metrics::SERIES_OMITTED, &[("kind", "share_group")], self.omitted as f64);
        report_totals(sources, slice);
        true
    }

    fn report_topic(&mut self, sources: &Sources<'_>, slice: &mut Slice<'_>) {
        let waits = self.waits.take();
        let Some((key, lag)) = self.current.take() else { return };
        let Some(topic) = sources.state.image.topic_by_id(key.topic_id) else { return };
        if key.group.len() > GROUP_ID_BYTES_MAX || self.reported >= SERIES_MAX {
            self.omitted += 1;
            return;
        }
        self.reported += 1;
        let labels = [("group", &*key.group), ("topic", topic.name.as_str())];
        slice.labeled(&metrics::SHARE_GROUP_LAG, &labels, lag as f64);
        let Some(waits) = waits else { return };
        slice.labeled(&metrics::SHARE_KEY_BACKLOG, &labels, waits.key_backlog_max as f64);
        slice.labeled(&metrics::SHARE_PAUSED, &labels, waits.paused as f64);
        let reasons = [("backoff", waits.backing_off), ("delay", waits.delayed), ("key", waits.blocked_by_key)];
        if self.waiting_series + reasons.len() > SERIES_MAX {
            self.omitted += 1;
            return;
        }
        self.waiting_series += reasons.len();
        for (reason, count) in reasons {
            slice.labeled(&metrics::SHARE_WAITING, &[labels[0], labels[1], ("reason", reason)], count as f64);
        }
    }
}

fn report_totals(sources: &Sources<'_>, slice: &mut Slice<'_>) {
    let stats = sources.share_partitions.stats();
    let by_type =
        [("accept", stats.accepted), ("release", stats.released), ("reject", stats.rejected), ("renew", stats.renewed)];
    for (kind, count) in by_type {
        slice.labeled(&metrics::SHARE_ACKNOWLEDGED, &[("type", kind)], count as f64);
    }
    let drops = sources.share_partitions.drops();
    for (reason, count) in drops.totals().by_reason() {
        slice.labeled(&metrics::SHARE_DROPPED, &[("reason", reason)], count as f64);
    }
    for (group, topic, drops) in drops.entries().filter(|(group, ..)| group.len() <= GROUP_ID_BYTES_MAX) {
        let Some(topic) = sources.state.image.topic_by_id(topic) else { continue };
        for (reason, count) in drops.counts.by_reason().into_iter().filter(|(_, count)| *count > 0) {
            let labels = [("group", group), ("topic", topic.name.as_str()), ("reason", reason)];
            slice.labeled(&metrics::SHARE_GROUP_DROPPED, &labels, count as f64);
        }
    }
    let (dead_letters, dead_letter_failures) = sources.dead_letters.counts();
    slice.count(&metrics::SHARE_EXPIRED_LOCKS, stats.expired_locks);
    slice.count(&metrics::SHARE_SESSIONS, stats.sessions as u64);
    slice.count(&metrics::SHARE_PARTITIONS, stats.share_partitions as u64);
    slice.count(&metrics::SHARE_DEAD_LETTERS, dead_letters);
    slice.count(&metrics::SHARE_DEAD_LETTER_FAILURES, dead_letter_failures);
}
