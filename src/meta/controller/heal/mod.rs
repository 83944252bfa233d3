//! Self-healing: replaces the replicas of lost brokers and log directories, relieves nearly full file systems, and restores
//! the spread over racks.
//!
//! Each pass derives its work from the image and the brokers' reports. Waiting times are kept in memory, so a new
//! controller counts them afresh.

mod marks;
mod moves;
mod pass;
mod racks;
mod status;
mod survey;
#[cfg(test)]
mod tests;

pub(crate) use status::HealingStatus;

use super::Controller;
use crate::config::internal::HealingSettings;
use crate::meta::MetadataRecord;
use crate::meta::healing_move::{Cause, HealingMove};
use crate::types::{Millis, NodeId, Uuid};
use pass::Pass;
use status::Waits;
use std::collections::BTreeMap;

/// The pause between two slices, in which the event loop serves requests.
const SLICE_INTERVAL_MS: Millis = 1;

/// A broker or log directory whose replicas do not work.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Fault {
    node: NodeId,
    /// `None` for the whole broker.
    dir: Option<Uuid>,
    cause: Cause,
}

#[derive(Debug, Default)]
pub(super) struct Healer {
    pub due_at: Option<Millis>,
    pass: Option<Pass>,
    /// Something has changed since the latest pass began, so the next one follows at once.
    is_outdated: bool,
    /// When each fault was first seen.
    faults: BTreeMap<Fault, Millis>,
    /// The file systems that have exceeded the upper limit and are not below the lower one yet, and since when.
    overused: BTreeMap<(NodeId, u64), Millis>,
    /// Moves that the reports may not reflect yet, with the time at which each ended.
    ended: Vec<(Millis, HealingMove)>,
    /// When each broker that is not down yet got its maintenance mark.
    marked_at: BTreeMap<NodeId, Millis>,
    /// The result of the last complete pass.
    waits: Waits,
}

impl Controller {
    pub(super) fn reset_healer(&mut self, now: Millis) {
        self.healer = Healer::default();
        self.wake_healer(now);
    }

    /// Asks for a pass. A cluster without self-healing gets no timer.
    pub(super) fn wake_healer(&mut self, now: Millis) {
        if self.healer.due_at.is_some() || HealingSettings::of(&self.settings).is_enabled || self.has_rows_to_remove() {
            self.healer.is_outdated = true;
            self.healer.due_at = Some(self.healer.due_at.map_or(now, |at| at.min(now)));
        }
    }

    /// Reacts to a committed record that starts or ends a fault, or ends a move.
    pub(super) fn notify_healer(&mut self, record: &MetadataRecord) {
        if self.healer.due_at.is_none() {
            return;
        }
        let is_relevant = match record {
            MetadataRecord::BrokerChange(change) => {
                if change.fenced < 0 {
                    self.healer.faults.retain(|fault, _| fault.node != change.broker_id);
                }
                true
            }
            MetadataRecord::UnregisterBroker(_) => true,
            MetadataRecord::PartitionChange(change) => self.state.tables().healing_moves.contains(&change.topic_id),
            MetadataRecord::RemoveTopic(removal) => self.state.tables().healing_moves.contains(&removal.topic_id),
            _ => false,
        };
        if is_relevant {
            self.wake_healer(self.now);
        }
    }

    /// Keeps the last `ms` from counting towards the delay.
    pub(super) fn postpone_healing(&mut self, now: Millis, ms: Millis) {
        self.healer.faults.values_mut().for_each(|since| *since = since.saturating_add(ms).min(now));
        self.healer.due_at = self.healer.due_at.map(|at| at.max(now));
    }

    /// Runs one slice of a pass if it is due. Returns the amount of work.
    pub(super) fn tick_healer(&mut self, now: Millis) -> usize {
        let Some(due_at) = self.healer.due_at.filter(|at| *at <= now) else { return 0 };
        let (settings, cluster) = (HealingSettings::of(&self.settings), &self.settings.cluster);
        let session_ms = cluster.broker_session_timeout_ms;
        let interval_ms = (settings.delay_ms / 4).min(session_ms).max(cluster.broker_heartbeat_interval_ms).max(1);
        let late_ms = now.saturating_sub(due_at);
        if late_ms > session_ms {
            // This process was paused, and a broker could not come back meanwhile.
            self.postpone_healing(now, late_ms);
        }
        if !settings.is_enabled {
            self.healer = Healer::default();
        }
        if self.healer.pass.is_none() {
            self.healer.is_outdated = false;
            self.expire_marks();
            self.review_moves(settings);
            self.review_spreads(!settings.is_enabled);
        }
        if !settings.is_enabled {
            self.healer.due_at = self.has_rows_to_remove().then(|| now.saturating_add(interval_ms));
            return 0;
        }
        let work = self.advance_pass(settings);
        let is_prompt = self.healer.pass.is_some() || self.healer.is_outdated;
        self.healer.due_at = Some(now.saturating_add(if is_prompt { SLICE_INTERVAL_MS } else { interval_ms }));
        work
    }

    pub(crate) fn check_healing_invariants(&self) {
        assert!(self.healer.pass.is_none() || self.healer.due_at.is_some(), "a pass that has begun continues");
        for (topic, index, HealingMove { from, to, .. }) in self.state.recorded_healing_moves() {
            assert!(from != to && self.healer.due_at.is_some(), "a move leads to another broker, and is reviewed");
            let running = self.state.healing_move(topic, index).and(self.state.partition(topic, index));
            assert!(
                running.is_none_or(|partition| [from, to].iter().all(|id| partition.replicas.contains(id))),
                "the old replica stays until the new one is in sync"
            );
        }
    }

    fn has_rows_to_remove(&self) -> bool {
        self.state.tables().healing_moves.count() > 0 || !self.stored_healing_state().maintenance.is_empty()
    }

    /// The time after which every current report reflects a change on a disk.
    fn report_lag_ms(&self, settings: HealingSettings) -> Millis {
        settings.stall_timeout_ms.saturating_add(self.settings.cluster.broker_session_timeout_ms).saturating_mul(2)
    }

    fn fault_age_ms(&self, fault: Fault) -> Option<Millis> {
        self.healer.faults.get(&fault).map(|since| self.now.saturating_sub(*since))
    }
}
