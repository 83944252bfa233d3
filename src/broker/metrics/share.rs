//! The metrics of the share-partitions that this broker leads: totals, and each group's lag by topic.

use super::groups::GROUP_ID_BYTES_MAX;
use super::{SERIES_MAX, Slice, Sources};
use crate::metrics;
use crate::share::SharePartitionKey;
use crate::types::Offset;

#[derive(Debug, Default)]
pub(super) struct ShareScan {
    /// The share-partition to visit next.
    next: Option<SharePartitionKey>,
    /// The first share-partition of the current group and topic, and the sum of their lags so far.
    current: Option<(SharePartitionKey, Offset)>,
    reported: usize,
    omitted: u64,
}

impl ShareScan {
    /// Returns whether the scan is complete.
    pub fn scan(&mut self, sources: &Sources<'_>, slice: &mut Slice<'_>) -> bool {
        let first = self.next.take();
        for (key, log, start_offset, complete_count) in sources.share_partitions.progress_from(first.as_ref()) {
            if slice.is_full() {
                self.next = Some(key.clone());
                return false;
            }
            slice.work += 1;
            let Ok(leader) = sources.replicas.leader_at(log, -1) else { continue };
            let lag = (leader.high_watermark() - start_offset - Offset::from(complete_count.max(0))).max(0);
            match &mut self.current {
                Some((current, sum)) if current.group == key.group && current.topic_id == key.topic_id => *sum += lag,
                _ => {
                    self.report_lag(sources, slice);
                    self.current = Some((key.clone(), lag));
                }
            }
        }
        self.report_lag(sources, slice);
        slice.labeled(&metrics::SERIES_OMITTED, &[("kind", "share_group")], self.omitted as f64);
        report_totals(sources, slice);
        true
    }

    fn report_lag(&mut self, sources: &Sources<'_>, slice: &mut Slice<'_>) {
        let Some((key, lag)) = self.current.take() else { return };
        let Some(topic) = sources.state.image.topic_by_id(key.topic_id) else { return };
        if key.group.len() > GROUP_ID_BYTES_MAX || self.reported >= SERIES_MAX {
            self.omitted += 1;
            return;
        }
        self.reported += 1;
        let labels = [("group", &*key.group), ("topic", topic.name.as_str())];
        slice.labeled(&metrics::SHARE_GROUP_LAG, &labels, lag as f64);
    }
}

fn report_totals(sources: &Sources<'_>, slice: &mut Slice<'_>) {
    let stats = sources.share_partitions.stats();
    let by_type =
        [("accept", stats.accepted), ("release", stats.released), ("reject", stats.rejected), ("renew", stats.renewed)];
    for (kind, count) in by_type {
        slice.labeled(&metrics::SHARE_ACKNOWLEDGED, &[("type", kind)], count as f64);
    }
    let (dead_letters, dead_letter_failures) = sources.dead_letters.counts();
    slice.count(&metrics::SHARE_EXPIRED_LOCKS, stats.expired_locks);
    slice.count(&metrics::SHARE_SESSIONS, stats.sessions as u64);
    slice.count(&metrics::SHARE_PARTITIONS, stats.share_partitions as u64);
    slice.count(&metrics::SHARE_DEAD_LETTERS, dead_letters);
    slice.count(&metrics::SHARE_DEAD_LETTER_FAILURES, dead_letter_failures);
}
