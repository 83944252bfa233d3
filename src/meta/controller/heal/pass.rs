//! One pass over the partitions, in slices. The first scan counts replicas and finds faults. If there is work, a second
//! one selects the most urgent partitions that can move.

use super::maintenance::maintenance;
use super::moves::start_move;
use super::racks::{crowded_replica, has_narrowed_partitions};
use super::status::{Obstacle, Waits};
use super::survey::{Survey, fault_of, outage, reported_dir};
use super::{Fault, Healer, report_lag_ms};
use crate::controller::ControllerContext;
use crate::controller::place::usage_of;
use crate::healing_move::{Cause, HealingMove};
use crate::{Image, NO_LEADER, PartitionImage};
use kq_base::collections::{CollectMap, SharedSort};
use kq_base::types::{NodeId, Partition, TopicId};
use kq_config::HealingSettings;
use std::collections::{BTreeMap, BTreeSet};

/// The work at which a slice ends. A unit is one look at a replica or at a possible target.
pub(super) const SLICE_WORK_MAX: usize = 6_000;
/// Maximum number of moves that one pass tries to start.
pub(super) const SELECTED_MAX: usize = 64;

type Key = (TopicId, Partition);

#[derive(Debug, Default)]
pub(super) struct Pass {
    /// The topic and the partition at which the scan continues.
    cursor: (String, usize),
    is_selecting: bool,
    replicas: BTreeMap<NodeId, usize>,
    faults: BTreeSet<Fault>,
    selected: BTreeSet<(Urgency, Key)>,
    waits: Waits,
}

/// The lowest value moves first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Urgency {
    /// The number of in-sync replicas.
    Lost(usize),
    /// The difference between the replica's size and the bytes that must go.
    Relief(u64),
    Spread,
}

/// A replica that should leave its broker.
struct Need {
    from: NodeId,
    cause: Cause,
    bytes: u64,
    urgency: Urgency,
    obstacle: Option<Obstacle>,
}

/// Visits the partitions from the cursor on. `visit` returns its work. Returns the total, and whether the scan has ended.
fn scan(
    image: &Image,
    cursor: &mut (String, usize),
    mut visit: impl FnMut(Key, &PartitionImage) -> usize,
) -> (usize, bool) {
    let (name, first) = std::mem::take(cursor);
    let mut work = 0;
    for topic in image.topics_from(&name) {
        for (index, partition) in topic.partitions.iter().enumerate().skip(if topic.name == name { first } else { 0 }) {
            if work >= SLICE_WORK_MAX {
                *cursor = (topic.name.clone(), index);
                return (work, false);
            }
            work += visit((topic.id, index as Partition), partition);
        }
    }
    (work, true)
}

impl Healer {
    /// Runs the next slice, and returns its work.
    pub(super) fn advance_pass(&mut self, cx: &mut ControllerContext, settings: HealingSettings) -> usize {
        let pass = self.pass.take().unwrap_or_default();
        if pass.is_selecting { self.select_slice(cx, pass, settings) } else { self.count_slice(cx, pass, settings) }
    }

    fn count_slice(&mut self, cx: &ControllerContext, mut pass: Pass, settings: HealingSettings) -> usize {
        let (work, has_ended) = scan(cx.image(), &mut pass.cursor, |_, partition| {
            for id in &partition.replicas {
                *pass.replicas.entry(*id).or_default() += 1;
                pass.faults.extend(fault_of(cx, partition, *id));
            }
            partition.replicas.len()
        });
        if has_ended {
            // The brokers of an outage return one by one, so the delay counts from its end.
            let has_outage = outage(cx, &pass.replicas).is_some();
            if std::mem::replace(&mut self.had_outage, has_outage) || has_outage {
                self.faults.clear();
            }
            let with_start = |fault: &Fault| (*fault, self.faults.get(fault).copied().unwrap_or(cx.now()));
            self.faults = pass.faults.iter().map(with_start).collect_map();
            self.find_overused(cx, settings);
            if self.faults.is_empty() && self.overused.is_empty() && !has_narrowed_partitions(cx) {
                self.waits.clear();
                return work;
            }
            pass.is_selecting = true;
        }
        self.pass = Some(pass);
        work
    }

    fn select_slice(&mut self, cx: &mut ControllerContext, mut pass: Pass, settings: HealingSettings) -> usize {
        let mut survey = self.survey(cx, settings, &pass.replicas);
        let (mut work, has_ended) = scan(cx.image(), &mut pass.cursor, |key, partition| {
            let needs = self.needs(cx, &survey, key, partition);
            for need in &needs {
                let obstacle = plan_move(cx, &survey, partition, need).err();
                *pass.waits.get_or_insert_default((need.from, need.cause, obstacle.unwrap_or(Obstacle::Queued))) += 1;
                if obstacle.is_none() {
                    pass.selected.insert((need.urgency, key));
                }
                if pass.selected.len() > SELECTED_MAX {
                    pass.selected.pop_last();
                }
            }
            partition.replicas.len() + needs.len() * survey.brokers.len()
        });
        if !has_ended {
            self.pass = Some(pass);
            return work;
        }
        for (_, key) in pass.selected {
            work += survey.brokers.len();
            // The partition may have changed since its slice, and each move changes the survey.
            let Some(partition) = cx.image().partition(key.0, key.1) else { continue };
            let needs = self.needs(cx, &survey, key, partition);
            let leader = partition.leader;
            let planned = needs.iter().find_map(|need| plan_move(cx, &survey, partition, need).ok());
            if let Some(planned) = planned
                && start_move(cx, key.0, key.1, planned)
            {
                survey.charge(planned, Some(leader));
                survey.count_new_replica(planned.to);
                self.is_outdated = true;
            }
        }
        self.waits = pass.waits;
        work
    }

    fn needs(&self, cx: &ControllerContext, survey: &Survey, key: Key, partition: &PartitionImage) -> Vec<Need> {
        let own = cx.image().healing_move(key.0, key.1);
        let replicas = || partition.replicas.iter().copied().filter(|id| own.is_none_or(|own| own.from != *id));
        let faults = replicas().filter_map(|id| fault_of(cx, partition, id));
        let mut needs: Vec<Need> = faults.map(|fault| self.replacement(cx, survey, key, partition, fault)).collect();
        // A replica that has every acknowledged record is given up last.
        needs.shared_sort_by_key(|need| partition.elr.contains(&need.from) || partition.isr.contains(&need.from));
        if needs.is_empty() && !self.overused.is_empty() {
            needs.extend(replicas().filter_map(|id| self.relief(cx, survey, key, partition, id)));
        }
        if needs.is_empty()
            && let Some(from) = crowded_replica(cx, key.0, key.1, partition)
        {
            let bytes = estimated_bytes(cx, key, partition).unwrap_or_default();
            needs.push(Need { from, cause: Cause::RackSpread, bytes, urgency: Urgency::Spread, obstacle: None });
        }
        if partition.is_moving() {
            let obstacle = if own.is_some() { Obstacle::Queued } else { Obstacle::Reassignment };
            needs.iter_mut().for_each(|need| need.obstacle = Some(obstacle));
        }
        needs
    }

    fn replacement(
        &self,
        cx: &ControllerContext,
        survey: &Survey,
        key: Key,
        partition: &PartitionImage,
        fault: Fault,
    ) -> Need {
        let due_at = self.faults.get(&fault).copied().unwrap_or(cx.now()).saturating_add(survey.settings.delay_ms);

        Need {
            from: fault.node,
            cause: fault.cause,
            // An unknown size does not hold up a replacement, which is cancelled if it fills its target.
            bytes: estimated_bytes(cx, key, partition).unwrap_or_default(),
            urgency: Urgency::Lost(partition.isr.len()),
            obstacle: maintenance(cx, fault.node).or((cx.now() < due_at).then_some(Obstacle::Delay(due_at))),
        }
    }

    fn relief(
        &self,
        cx: &ControllerContext,
        survey: &Survey,
        key: Key,
        partition: &PartitionImage,
        from: NodeId,
    ) -> Option<Need> {
        let dir = reported_dir(cx, partition, from)?;
        let since = *self.overused.get(&(from, dir.file_system))?;
        let usage = usage_of(dir)?;
        let broker = survey.brokers.get(&from)?;
        let limit = survey.settings.disk_limit.relieved_percent();
        let excess = usage.bytes_above(limit).saturating_sub(broker.outgoing_bytes);
        let bytes = *cx.report(from)?.sizes.get(&key)?;
        if excess == 0 || !usage.is_relieved_by(bytes) {
            return None;
        }
        // Reports may predate the end of a previous controller's moves, or the retention after a start.
        let due_at = since.saturating_add(report_lag_ms(cx, survey.settings));
        let has_own_space = broker.emptiest.is_some_and(|other| other.bytes_above(limit) == 0);
        let obstacle = if has_own_space && cx.now() < due_at.saturating_add(survey.settings.delay_ms) {
            Some(Obstacle::OwnDisks)
        } else {
            (cx.now() < due_at).then_some(Obstacle::Delay(due_at))
        };
        // A follower on a full disk is behind, so its replacement is as large as the leader's replica.
        let copied = cx.report(partition.leader).and_then(|report| report.sizes.get(&key).copied());
        let urgency = Urgency::Relief(bytes.abs_diff(excess));
        Some(Need { from, cause: Cause::DiskUsage, bytes: bytes.max(copied.unwrap_or_default()), urgency, obstacle })
    }
}

fn plan_move(
    cx: &ControllerContext,
    survey: &Survey,
    partition: &PartitionImage,
    need: &Need,
) -> Result<HealingMove, Obstacle> {
    let Need { from, cause, bytes, .. } = *need;
    if partition.leader == NO_LEADER || fault_of(cx, partition, partition.leader).is_some() {
        return Err(Obstacle::NoLeader);
    }
    match (survey.halt.or(need.obstacle), survey.choose_target(partition, from, cause, bytes)) {
        // The operator can add a broker or free space while the delay runs.
        (Some(Obstacle::Delay(_)), Err(obstacle)) if obstacle != Obstacle::Queued => Err(obstacle),
        (Some(obstacle), _) | (None, Err(obstacle)) => Err(obstacle),
        (None, Ok(to)) => Ok(HealingMove { from, to, bytes, cause }),
    }
}

fn estimated_bytes(cx: &ControllerContext, key: Key, partition: &PartitionImage) -> Option<u64> {
    let reports = || partition.isr.iter().filter_map(|id| cx.report(*id));
    let listed = reports().filter_map(|report| report.sizes.get(&key).copied()).max();
    listed.or_else(|| reports().filter_map(|report| report.other_bytes_max).min())
}
