//! One pass over the partitions, in slices. The first scan counts replicas and finds faults. If there is work, a second
//! one selects the most urgent partitions that can move.

use super::Fault;
use super::status::{Obstacle, Waits};
use super::survey::{Survey, relieved_percent};
use crate::config::internal::HealingSettings;
use crate::meta::controller::place_by_disk::Usage;
use crate::meta::healing_move::{Cause, HealingMove};
use crate::meta::{Controller, Image, NO_LEADER, PartitionImage};
use crate::types::{NodeId, Partition, TopicId};
use std::collections::{BTreeMap, BTreeSet};

/// The work at which a slice ends. A unit is one look at a replica or at a possible target.
pub(super) const SLICE_WORK_MAX: usize = 6_000;
/// Maximum number of moves that one pass tries to start.
pub(super) const SELECTED_MAX: usize = 64;
/// A replica below this part of its file system is not worth a move, as when other data has filled the disk.
const NEGLIGIBLE_PARTS: u64 = 100_000;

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

impl Controller {
    /// Runs the next slice, and returns its work.
    pub(super) fn advance_pass(&mut self, settings: HealingSettings) -> usize {
        let pass = self.healer.pass.take().unwrap_or_default();
        if pass.is_selecting { self.select_slice(pass, settings) } else { self.count_slice(pass, settings) }
    }

    fn count_slice(&mut self, mut pass: Pass, settings: HealingSettings) -> usize {
        let (work, has_ended) = scan(&self.state, &mut pass.cursor, |_, partition| {
            for id in &partition.replicas {
                *pass.replicas.entry(*id).or_default() += 1;
                pass.faults.extend(self.fault_of(partition, *id));
            }
            partition.replicas.len()
        });
        if has_ended {
            let with_start = |fault: &Fault| (*fault, self.healer.faults.get(fault).copied().unwrap_or(self.now));
            self.healer.faults = pass.faults.iter().map(with_start).collect();
            self.find_overused(settings);
            if self.healer.faults.is_empty() && self.healer.overused.is_empty() && !self.has_narrowed_partitions() {
                self.healer.waits.clear();
                return work;
            }
            pass.is_selecting = true;
        }
        self.healer.pass = Some(pass);
        work
    }

    fn select_slice(&mut self, mut pass: Pass, settings: HealingSettings) -> usize {
        let mut survey = self.survey(settings, &pass.replicas);
        let (mut work, has_ended) = scan(&self.state, &mut pass.cursor, |key, partition| {
            let needs = self.needs(&survey, key, partition);
            for need in &needs {
                let obstacle = self.plan_move(&survey, partition, need).err();
                *pass.waits.entry((need.from, need.cause, obstacle.unwrap_or(Obstacle::Queued))).or_default() += 1;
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
            self.healer.pass = Some(pass);
            return work;
        }
        for (_, key) in pass.selected {
            work += survey.brokers.len();
            // The partition may have changed since its slice, and each move changes the survey.
            let Some(partition) = self.state.partition(key.0, key.1) else { continue };
            let (needs, leader) = (self.needs(&survey, key, partition), partition.leader);
            let planned = needs.iter().find_map(|need| self.plan_move(&survey, partition, need).ok());
            if let Some(planned) = planned
                && self.start_move(key.0, key.1, planned)
            {
                survey.charge(planned, Some(leader));
                survey.count_new_replica(planned.to);
                self.healer.is_outdated = true;
            }
        }
        self.healer.waits = pass.waits;
        work
    }

    fn plan_move(&self, survey: &Survey, partition: &PartitionImage, need: &Need) -> Result<HealingMove, Obstacle> {
        let Need { from, cause, bytes, .. } = *need;
        if partition.leader == NO_LEADER || self.fault_of(partition, partition.leader).is_some() {
            return Err(Obstacle::NoLeader);
        }
        match (survey.halt.or(need.obstacle), survey.choose_target(partition, from, cause, bytes)) {
            // The operator can add a broker or free space while the delay runs.
            (Some(Obstacle::Delay(_)), Err(obstacle)) if obstacle != Obstacle::Queued => Err(obstacle),
            (Some(obstacle), _) | (None, Err(obstacle)) => Err(obstacle),
            (None, Ok(to)) => Ok(HealingMove { from, to, bytes, cause }),
        }
    }

    fn needs(&self, survey: &Survey, key: Key, partition: &PartitionImage) -> Vec<Need> {
        let own = self.state.healing_move(key.0, key.1);
        let replicas = || partition.replicas.iter().copied().filter(|id| own.is_none_or(|own| own.from != *id));
        let faults = replicas().filter_map(|id| self.fault_of(partition, id));
        let mut needs: Vec<Need> = faults.map(|fault| self.replacement(survey, key, partition, fault)).collect();
        // A replica that has every acknowledged record is given up last.
        needs.sort_by_key(|need| partition.elr.contains(&need.from) || partition.isr.contains(&need.from));
        if needs.is_empty() && !self.healer.overused.is_empty() {
            needs.extend(replicas().filter_map(|id| self.relief(survey, key, partition, id)));
        }
        if needs.is_empty()
            && let Some(from) = self.crowded_replica(key.0, key.1, partition)
        {
            let bytes = self.estimated_bytes(key, partition).unwrap_or_default();
            needs.push(Need { from, cause: Cause::RackSpread, bytes, urgency: Urgency::Spread, obstacle: None });
        }
        if partition.is_moving() {
            let obstacle = if own.is_some() { Obstacle::Queued } else { Obstacle::Reassignment };
            needs.iter_mut().for_each(|need| need.obstacle = Some(obstacle));
        }
        needs
    }

    fn replacement(&self, survey: &Survey, key: Key, partition: &PartitionImage, fault: Fault) -> Need {
        let due_at =
            self.healer.faults.get(&fault).copied().unwrap_or(self.now).saturating_add(survey.settings.delay_ms);

        Need {
            from: fault.node,
            cause: fault.cause,
            // An unknown size does not hold up a replacement, which is cancelled if it fills its target.
            bytes: self.estimated_bytes(key, partition).unwrap_or_default(),
            urgency: Urgency::Lost(partition.isr.len()),
            obstacle: self.maintenance(fault.node).or((self.now < due_at).then_some(Obstacle::Delay(due_at))),
        }
    }

    fn estimated_bytes(&self, key: Key, partition: &PartitionImage) -> Option<u64> {
        let reports = || partition.isr.iter().filter_map(|id| self.report(*id));
        let listed = reports().filter_map(|report| report.sizes.get(&key).copied()).max();
        listed.or_else(|| reports().filter_map(|report| report.other_bytes_max).min())
    }

    fn relief(&self, survey: &Survey, key: Key, partition: &PartitionImage, from: NodeId) -> Option<Need> {
        let dir = self.reported_dir(partition, from)?;
        let since = *self.healer.overused.get(&(from, dir.file_system))?;
        let (usage, broker, limit) = (Usage::of(dir)?, survey.brokers.get(&from)?, relieved_percent(survey.settings));
        let excess = usage.bytes_above(limit).saturating_sub(broker.outgoing_bytes);
        let bytes = *self.report(from)?.sizes.get(&key)?;
        if excess == 0 || bytes <= usage.total_bytes / NEGLIGIBLE_PARTS {
            return None;
        }
        // Reports may predate the end of a previous controller's moves, or the retention after a start.
        let due_at = since.saturating_add(self.report_lag_ms(survey.settings));
        let has_own_space = broker.emptiest.is_some_and(|other| other.bytes_above(limit) == 0);
        let obstacle = if has_own_space && self.now < due_at.saturating_add(survey.settings.delay_ms) {
            Some(Obstacle::OwnDisks)
        } else {
            (self.now < due_at).then_some(Obstacle::Delay(due_at))
        };
        // A follower on a full disk is behind, so its replacement is as large as the leader's replica.
        let copied = self.report(partition.leader).and_then(|report| report.sizes.get(&key).copied());
        let urgency = Urgency::Relief(bytes.abs_diff(excess));
        Some(Need { from, cause: Cause::DiskUsage, bytes: bytes.max(copied.unwrap_or_default()), urgency, obstacle })
    }
}
