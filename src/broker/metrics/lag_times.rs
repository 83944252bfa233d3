//! The lag in seconds of the groups and the share-partitions that this broker coordinates, as a maximum by topic.

use super::groups::GROUP_ID_BYTES_MAX;
use super::{SERIES_MAX, Slice, Sources};
use crate::broker::lag::{LagTime, Position};
use kq_base::monitoring::metrics;
use kq_base::types::{Partition, TopicId};
use kq_share::SharePartitionKey;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The most partitions that one scrape asks about.
const POSITIONS_MAX: usize = 100_000;

#[derive(Debug, Default)]
pub(super) struct LagTimeScan {
    /// The partition of the share state topic and the share-partition to visit next.
    next_share: (Partition, Option<SharePartitionKey>),
    /// The maximum so far. `None` once a partition's is unknown, because a partial maximum would hide lag.
    series: BTreeMap<(Arc<str>, TopicId), Option<LagTime>>,
    requested: Vec<Position>,
    omitted: u64,
}

impl LagTimeScan {
    /// Asks a partition's leader, unless the group `is_at_end`.
    pub(crate) fn add(&mut self, sources: &mut Sources<'_>, position: Position, is_at_end: bool) {
        let key = (Arc::clone(&position.group), position.topic);
        if !self.series.contains_key(&key) && (self.series.len() >= SERIES_MAX || key.0.len() > GROUP_ID_BYTES_MAX) {
            self.omitted += u64::from(position.partition == 0);
            return;
        }
        let series = self.series.entry(key).or_insert(Some(LagTime::NONE));
        let leader = sources.state.image.partition(position.topic, position.partition).map_or(-1, |known| known.leader);
        if is_at_end {
            sources.lag_times.record_no_lag(sources.state.now, &position);
            return;
        }
        if leader < 0 || self.requested.len() >= POSITIONS_MAX {
            *series = None;
            return;
        }
        sources.lag_times.request(leader, position.clone());
        self.requested.push(position);
    }

    /// Adds the stored share-partitions, so that a share group has a series without consumers too. Returns whether
    /// all are added.
    pub(crate) fn scan_share_states(&mut self, sources: &mut Sources<'_>, slice: &mut Slice<'_>) -> bool {
        let (first, mut first_key) = std::mem::take(&mut self.next_share);
        let coordinator = sources.share_coordinator;
        for (partition, shard) in coordinator.loaded_shards(first) {
            for (key, state) in shard.states_at(first_key.take().filter(|_| partition == first)) {
                if slice.is_full() {
                    self.next_share = (partition, Some(key.clone()));
                    return false;
                }
                slice.work += 2;
                if state.start_offset >= 0 && sources.state.image.topic_by_id(key.topic_id).is_some() {
                    let SharePartitionKey { group, topic_id: topic, partition } = key.clone();
                    let offset = state.start_offset;
                    self.add(sources, Position { topic, partition, offset, group, is_share_group: true }, false);
                }
            }
        }
        true
    }

    /// Adds the leaders' answers, and reports the series. Returns whether all are reported.
    pub(crate) fn report(&mut self, sources: &Sources<'_>, slice: &mut Slice<'_>) -> bool {
        while !slice.is_full() {
            slice.work += 1;
            if let Some(position) = self.requested.pop() {
                let answer = sources.lag_times.get(&position);
                let series = self.series.entry((position.group, position.topic)).or_default();
                *series = series.zip(answer).map(|(most, one)| LagTime {
                    age_ms: most.age_ms.zip(one.age_ms).map(|(most, one)| most.max(one)),
                    retention_ratio: most.retention_ratio.max(one.retention_ratio),
                    ..most
                });
                continue;
            }
            let Some(((group, topic), lag_time)) = self.series.pop_first() else {
                slice.labeled(&metrics::SERIES_OMITTED, &[("kind", "lag_seconds")], self.omitted as f64);
                return true;
            };
            let Some(topic) = sources.state.image.topic_by_id(topic) else { continue };
            let labels = [("group", &*group), ("topic", topic.name.as_str())];
            match lag_time.and_then(|lag_time| lag_time.age_ms) {
                Some(age_ms) => slice.labeled(&metrics::GROUP_LAG_TIME, &labels, age_ms as f64 / 1000.0),
                None => self.omitted += 1,
            }
            if let Some(lag_time) = lag_time {
                slice.labeled(&metrics::GROUP_RETENTION, &labels, lag_time.retention_ratio);
            }
        }
        false
    }
}
