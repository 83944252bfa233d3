//! Follows routine trims, such as those of Kafka Streams' repartition topics. A trim counts as routine if the topic has
//! a group at the source, and all of its groups have passed the new log start offset.

use super::reports::{Reports, indexes};
use super::{decide, log};
use crate::mirror::Cx;
use crate::mirror::groups::read::Reader;
use crate::mirror::partition::deleted_before_copy;
use crate::mirror::source::{Purpose, Source};
use crate::mirror::task::Plan;
use kq_base::collections::CollectMap;
use kq_base::event::Level;
use kq_base::types::{Millis, Offset, Partition, TopicId};
use kq_meta::controller::mirror::sync::decide_mirror_rows;
use std::collections::BTreeMap;

/// A partition fails once a group has been behind its gap for this long. A transaction's offsets appear a little after
/// its commit.
const BEHIND_MS_MAX: Millis = 5_000;
/// After a round that has followed nothing, a trim that holds up no copy waits for this many sync intervals.
const IDLE_INTERVALS: Millis = 10;

/// A log start offset of the source.
#[derive(Debug)]
struct Trim {
    topic: String,
    id: TopicId,
    index: Partition,
    start: Offset,
    /// The end of the copy, if that is below `start`.
    gap_from: Option<Offset>,
}

#[derive(Debug)]
struct Round {
    trims: Vec<Trim>,
    reader: Reader,
    /// For each trimmed topic, the offsets of each of its groups.
    groups: BTreeMap<String, Vec<BTreeMap<Partition, Offset>>>,
}

#[derive(Debug, Default)]
pub(super) struct Trims {
    round: Option<Round>,
    looked_at: Millis,
    idle_until: Millis,
    behind_since: BTreeMap<(TopicId, Partition), Millis>,
    pub problem: Option<String>,
}

impl Trims {
    pub(crate) fn poll(&mut self, cx: &mut Cx<'_, '_>, source: &mut Source, plan: &Plan, reports: &Reports) {
        let interval_ms = source.settings.sync_interval_ms;
        if self.round.is_none() && !plan.routine.is_empty() && cx.is_due(self.looked_at + interval_ms) {
            let trims = open_trims(cx, plan, reports, source.settings.follows_log_start);
            self.looked_at = cx.now;
            if trims.is_empty() {
                (self.problem, self.behind_since) = Default::default();
            } else if cx.now >= self.idle_until || trims.iter().any(|trim| trim.gap_from.is_some()) {
                let groups = trims.iter().map(|trim| (trim.topic.clone(), Vec::new())).collect_map();
                self.round = Some(Round { trims, reader: Reader::new(Purpose::Trims), groups });
            }
        }
        let Some(mut round) = self.round.take() else { return };
        let (found, is_done) = round.reader.poll(cx, source, |_| true);
        for group in found {
            let mut by_topic: BTreeMap<String, BTreeMap<Partition, Offset>> = BTreeMap::new();
            for (topic, index, offset, _) in group.offsets {
                by_topic.entry(topic).or_default().insert(index, offset);
            }
            for (topic, offsets) in by_topic {
                round.groups.entry(topic).and_modify(|groups| groups.push(offsets));
            }
        }
        if !is_done {
            self.round = Some(round);
            return;
        }
        self.looked_at = cx.now;
        self.problem = round.reader.error.take().map(|why| format!("trims are not followed: {why}"));
        if self.problem.is_some() || !self.conclude(cx, plan, round) {
            self.idle_until = cx.now + interval_ms * IDLE_INTERVALS;
        }
    }

    /// Follows the trims that the groups have passed, and fails the partitions that wait for others. Returns whether it
    /// has followed any.
    fn conclude(&mut self, cx: &mut Cx<'_, '_>, plan: &Plan, Round { trims, groups, .. }: Round) -> bool {
        let is_passed = |trim: &Trim| {
            let groups = &groups[&trim.topic];
            !groups.is_empty() && groups.iter().all(|offsets| offsets.get(&trim.index) >= Some(&trim.start))
        };
        let (passed, mut failed): (Vec<_>, Vec<_>) = trims.into_iter().partition(is_passed);
        let earlier = std::mem::take(&mut self.behind_since);
        failed.retain(|trim| {
            let key = (trim.id, trim.index);
            let since = earlier.get(&key).copied().unwrap_or(cx.now);
            trim.gap_from.is_some() && cx.now - *self.behind_since.entry(key).or_insert(since) >= BEHIND_MS_MAX
        });
        decide(cx, |controller| {
            decide_mirror_rows(controller, &plan.name, |_, topics| {
                for (trim, is_passed) in
                    passed.iter().map(|trim| (trim, true)).chain(failed.iter().map(|trim| (trim, false)))
                {
                    let Ok(at) = topics.binary_search_by(|(name, _)| name.cmp(&trim.topic)) else { continue };
                    let row = &mut topics[at].1;
                    match trim.gap_from {
                        _ if row.id != trim.id || !row.state.is_copied() => {}
                        Some(from) if !is_passed => {
                            row.failures
                                .insert(trim.index, deleted_before_copy(&trim.topic, trim.index, from..trim.start));
                        }
                        gap_from => {
                            row.trims.insert(trim.index, trim.start);
                            row.skips.extend(gap_from.map(|_| (trim.index, trim.start)));
                            row.gaps.extend(gap_from.map(|from| (trim.index, from..trim.start)));
                        }
                    }
                }
            })
        });
        let skipped = "skipping records that the source has processed and deleted before they were copied";
        for (trims, level, text) in
            [(&passed, Level::Warn, skipped), (&failed, Level::Error, "mirroring of a partition has failed")]
        {
            for (trim, from) in trims.iter().filter_map(|trim| Some((trim, trim.gap_from?))) {
                log(cx, level, text, plan, |line| {
                    line.field("topic", &trim.topic)
                        .field("partition", trim.index)
                        .field("from", from)
                        .field("to", trim.start - 1)
                });
            }
        }
        !passed.is_empty()
    }
}

/// The trims that a copy waits for, and those that it follows only if they are routine.
fn open_trims(cx: &Cx<'_, '_>, plan: &Plan, reports: &Reports, follows_log_start: bool) -> Vec<Trim> {
    let mut trims = Vec::new();
    for (name, topic) in plan.topics.iter().filter(|(name, topic)| plan.routine.contains(*name) && plan.copies(topic)) {
        for index in indexes(cx.image(), topic).filter(|index| !topic.failures.contains_key(index)) {
            let Some(report) = reports.current(cx.image(), topic, index) else { continue };
            let start = report.source_start_offset;
            let is_beyond = |offsets: &BTreeMap<Partition, Offset>| start > offsets.get(&index).copied().unwrap_or(0);
            let has_gap = report.is_committed && (1..start).contains(&report.high_watermark) && is_beyond(&topic.skips);
            if has_gap || (!follows_log_start && is_beyond(&topic.trims)) {
                let gap_from = has_gap.then_some(report.high_watermark);
                trims.push(Trim { topic: name.clone(), id: topic.id, index, start, gap_from });
            }
        }
    }
    trims
}
