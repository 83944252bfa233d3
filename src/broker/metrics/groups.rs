//! The scan of the groups that this broker coordinates: their states, their sizes, their tasks, and their lag by topic.
//!
//! Lag is measured to the high watermark of a local in-sync replica. For other partitions the scan asks the leader for
//! its log end offset, and adds that part of the lag once the responses have arrived.
//!
//! A group's topics are those with a committed offset or a subscriber. A partition without a committed offset counts
//! from its log start offset. Leaders do not report that offset to each other, so a remote partition counts from 0.

use super::lag_times::LagTimeScan;
use super::{SERIES_MAX, Slice, Sources};
use crate::broker::lag::Position;
use crate::broker::{HostedReplica, State};
use kq_base::collections::CollectMap;
use kq_base::monitoring::metrics;
use kq_base::types::{Millis, NodeId, Offset, Partition, TopicId};
use kq_group::offsets::Stored;
use kq_group::{GroupId, Shard};
use kq_meta::{PartitionImage, TopicImage};
use std::collections::{BTreeMap, BTreeSet};

/// Groups with a longer id get no series of their own. An id may have 32,767 bytes.
pub(super) const GROUP_ID_BYTES_MAX: usize = 255;
/// The memory that a scrape takes for a group with few topics, twice over.
const GROUP_SERIES_BYTES: u64 = 8 << 10;
/// The states that are reported even if no group is in them.
const STATES: [&str; 7] =
    ["Empty", "NotReady", "Stable", "PreparingRebalance", "CompletingRebalance", "Assigning", "Reconciling"];

#[derive(Debug, Default)]
pub(super) struct GroupScan {
    started_at: Millis,
    /// The partition of the offsets topic and the group to visit next.
    next: (Partition, String),
    /// If that group has been visited in part, the partition to visit next in the last of `topics`.
    next_partition: Option<Partition>,
    /// The current group's remaining topics.
    topics: Vec<String>,
    states: BTreeMap<&'static str, u64>,
    groups_reported: usize,
    groups_max: usize,
    omitted: u64,
    /// The current group has lost a series to the limit.
    is_truncated: bool,
    lags: Vec<Lag>,
    remote: Vec<RemoteOffset>,
}

/// The lag of one group on one topic.
#[derive(Debug)]
struct Lag {
    group: GroupId,
    topic: TopicId,
    /// `None` if the end of a partition is unknown. A partial sum would hide lag, so the series is omitted.
    records: Option<Offset>,
}

impl Lag {
    fn add(&mut self, committed: Offset, end: Option<Offset>) {
        self.records = self.records.zip(end).map(|(sum, end)| sum.saturating_add(end.saturating_sub(committed).max(0)));
    }
}

/// A committed offset, or 0, of a partition that has no in-sync replica here.
#[derive(Debug)]
struct RemoteOffset {
    /// The index in `lags`.
    lag: usize,
    partition: Partition,
    committed: Offset,
}

impl GroupScan {
    pub(crate) fn new(started_at: Millis, free_bytes: u64) -> Self {
        GroupScan {
            groups_max: (free_bytes / GROUP_SERIES_BYTES).min(SERIES_MAX as u64) as usize,
            started_at,
            states: STATES.into_iter().map(|state| (state, 0)).collect_map(),
            ..GroupScan::default()
        }
    }

    /// Returns whether the scan is complete.
    pub(crate) fn scan(&mut self, sources: &mut Sources<'_>, times: &mut LagTimeScan, slice: &mut Slice<'_>) -> bool {
        let (first, first_id) = std::mem::take(&mut self.next);
        let mut resumed = self.next_partition.take();
        let groups = sources.groups;
        for (partition, shard) in groups.loaded_shards(first) {
            for (id, state, members) in shard.groups_from(if partition == first { first_id.as_str() } else { "" }) {
                let from = resumed.take().filter(|_| partition == first && **id == *first_id);
                if from.is_none() && slice.is_full() {
                    self.next = (partition, id.to_string());
                    return false;
                }
                if from.is_none() && !self.add_group(shard, id, state, members, slice) {
                    continue;
                }
                if !self.scan_offsets(sources, times, (shard, id), members > 0, from.unwrap_or(0), slice) {
                    self.next = (partition, id.to_string());
                    return false;
                }
            }
        }
        for (&state, &count) in &self.states {
            slice.labeled(&metrics::GROUPS, &[("state", state)], count as f64);
        }
        slice.labeled(&metrics::SERIES_OMITTED, &[("kind", "group")], self.omitted as f64);
        true
    }

    /// Returns whether the group gets series of its own.
    fn add_group(
        &mut self,
        shard: &Shard,
        id: &str,
        state: &'static str,
        members: usize,
        slice: &mut Slice<'_>,
    ) -> bool {
        // Determining a consumer group's state visits its members.
        slice.work += 1 + members / 8;
        *self.states.entry(state).or_default() += 1;
        self.is_truncated = false;
        if id.len() > GROUP_ID_BYTES_MAX || self.groups_reported >= self.groups_max {
            self.omitted += 1;
            return false;
        }
        self.groups_reported += 1;
        slice.labeled(&metrics::GROUP_MEMBERS, &[("group", id)], members as f64);
        for (state, count) in shard.streams_group(id).into_iter().flat_map(|group| group.task_counts()) {
            slice.work += count / 8;
            slice.labeled(&metrics::STREAMS_GROUP_TASKS, &[("group", id), ("state", state)], count as f64);
        }

        let mut topics: BTreeSet<&str> = BTreeSet::new();
        topics.extend(shard.offsets_from(id, "").map(|(name, _)| name));
        if members > 0 {
            topics.extend(shard.subscribed_topics(id).into_iter().map(String::as_str));
        }
        slice.work += topics.len() / 8;
        self.topics = topics.into_iter().map(str::to_owned).collect();
        true
    }

    /// Returns whether all of the group's offsets have been visited.
    fn scan_offsets(
        &mut self,
        sources: &mut Sources<'_>,
        times: &mut LagTimeScan,
        (shard, group): (&Shard, &GroupId),
        has_members: bool,
        mut first_partition: Partition,
        slice: &mut Slice<'_>,
    ) -> bool {
        let state = sources.state;
        while let Some(name) = self.topics.pop() {
            let from = std::mem::take(&mut first_partition);
            slice.work += 1;
            let Some(topic) = state.image.topic(&name) else { continue };
            let found = shard.offsets_from(group, &topic.name).next();
            let offsets = found.filter(|(other, _)| *other == name.as_str()).map(|(_, offsets)| offsets);
            let has_commit = offsets.is_some_and(|offsets| offsets.values().any(|stored| is_valid(stored, topic)));
            if !has_commit && !has_members {
                continue;
            }
            let remaining = topic.partitions.iter().skip(usize::try_from(from).unwrap_or(0));
            for (partition, known) in (from..).zip(remaining) {
                if slice.is_full() {
                    self.topics.push(name);
                    self.next_partition = Some(partition);
                    return false;
                }
                slice.work += 2;
                let stored =
                    offsets.and_then(|offsets| offsets.get(&partition)).filter(|stored| is_valid(stored, topic));
                let committed = stored.map(|stored| stored.offset);
                let is_at_end = self.add_partition(sources, (group, topic), (partition, known), committed);
                // librdkafka starts at the end of the log, and commits only where it has read a record.
                let is_idle = committed.is_none() && has_commit;
                let offset = committed.unwrap_or(-1);
                let position =
                    Position { topic: topic.id, partition, offset, group: group.clone(), is_share_group: false };
                times.add(sources, position, is_at_end || is_idle);
            }
        }
        true
    }

    /// Returns whether the group is known to be at the end of the partition.
    fn add_partition(
        &mut self,
        sources: &mut Sources<'_>,
        (group, topic): (&GroupId, &TopicImage),
        (partition, known): (Partition, &PartitionImage),
        committed: Option<Offset>,
    ) -> bool {
        if self.lags.last().is_none_or(|lag| lag.topic != topic.id || lag.group != *group) {
            if self.lags.len() >= SERIES_MAX {
                self.omitted += u64::from(!std::mem::replace(&mut self.is_truncated, true));
                return false;
            }
            self.lags.push(Lag { group: group.clone(), topic: topic.id, records: Some(0) });
        }
        let lag = self.lags.len() - 1;
        let node = sources.state.node;
        let replicas = sources.replicas.table();
        let hosted = replicas.find(topic.id, partition).and_then(|log| replicas.hosted(log));
        let (start, end) = hosted.and_then(|hosted| local_range(node, known, hosted)).unzip();
        let committed = committed.or(start).unwrap_or(0);
        let is_remote = sources.state.settings.cluster.is_cluster() && known.leader >= 0 && known.leader != node;
        if end.is_some() || !is_remote {
            self.lags[lag].add(committed, end);
            return end.is_some_and(|end| committed >= end);
        }
        sources.end_offsets.request(known.leader, (topic.id, partition), self.started_at);
        self.remote.push(RemoteOffset { lag, partition, committed });
        false
    }

    /// Adds the lag on other brokers' partitions, and reports the sums. Returns whether all are reported.
    pub(crate) fn report_lag(&mut self, sources: &Sources<'_>, slice: &mut Slice<'_>) -> bool {
        while !slice.is_full() {
            if let Some(RemoteOffset { lag, partition, committed }) = self.remote.pop() {
                let lag = &mut self.lags[lag];
                let end = sources.end_offsets.get((lag.topic, partition));
                lag.add(committed, end);
            } else {
                let Some(Lag { group, topic, records }) = self.lags.pop() else { return true };
                if let (Some(topic), Some(records)) = (sources.state.image.topic_by_id(topic), records) {
                    let labels = [("group", &*group), ("topic", topic.name.as_str())];
                    slice.labeled(&metrics::GROUP_LAG, &labels, records as f64);
                }
            }
            slice.work += 1;
        }
        false
    }
}

/// Whether an offset was committed for this topic, and not for an earlier one of the same name.
fn is_valid(stored: &Stored, topic: &TopicImage) -> bool {
    stored.offset >= 0 && (stored.topic_id.is_zero() || stored.topic_id == topic.id)
}

/// The log start offset and the high watermark of a local replica, if it is current.
fn local_range(node: NodeId, known: &PartitionImage, hosted: &HostedReplica) -> Option<(Offset, Offset)> {
    match &hosted.state {
        State::Leading(leader) => Some((leader.log_start(), leader.high_watermark())),
        State::Following(follower) if known.isr.contains(&node) => {
            Some((follower.log_start(), follower.high_watermark()))
        }
        State::Following(_) | State::Opening | State::Offline(_) => None,
    }
}
