//! Self-healing: replaces the replicas of lost brokers and log directories, relieves nearly full file systems, and restores
//! the spread over racks.
//!
//! Each pass derives its work from the image and the brokers' reports. Waiting times are kept in memory, so a new
//! controller counts them afresh.

mod maintenance;
mod moves;
mod pass;
mod racks;
mod status;
mod survey;
#[cfg(test)]
mod tests;

pub use status::HealingStatus;

use crate::MetadataRecord;
use crate::controller::ControllerContext;
use crate::healing_move::{Cause, HealingMove};
use kq_base::collections::SmallMap;
use kq_base::types::{Millis, NodeId, Uuid};
use kq_config::HealingSettings;
use maintenance::stored_healing_state;
use pass::Pass;
use racks::review_spreads;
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
pub struct Healer {
    due_at: Option<Millis>,
    pass: Option<Pass>,
    /// Something has changed since the latest pass began, so the next one follows at once.
    is_outdated: bool,
    /// When each fault was first seen.
    faults: BTreeMap<Fault, Millis>,
    /// The latest pass found too many brokers or a whole rack down.
    had_outage: bool,
    /// The file systems that have exceeded the upper limit and are not below the lower one yet, and since when.
    overused: SmallMap<(NodeId, u64), Millis>,
    /// Moves that the reports may not reflect yet, with the time at which each ended.
    ended: Vec<(Millis, HealingMove)>,
    /// When each broker that is not down yet was put into maintenance.
    maintenance_since: BTreeMap<NodeId, Millis>,
    /// The result of the last complete pass.
    waits: Waits,
}

impl Healer {
    pub fn deadline(&self) -> Option<Millis> {
        self.due_at
    }

    pub fn reset(&mut self, cx: &ControllerContext, now: Millis) {
        *self = Healer::default();
        self.wake(cx, now);
    }

    /// Asks for a pass. A cluster without self-healing gets no timer.
    pub fn wake(&mut self, cx: &ControllerContext, now: Millis) {
        if self.due_at.is_some() || cx.settings().healing.is_enabled || has_rows_to_remove(cx) {
            self.is_outdated = true;
            self.due_at = Some(self.due_at.map_or(now, |at| at.min(now)));
        }
    }

    /// Reacts to a committed record that starts or ends a fault, or ends a move.
    pub(crate) fn notify(&mut self, cx: &ControllerContext, record: &MetadataRecord) {
        if self.due_at.is_none() {
            return;
        }
        let is_relevant = match record {
            MetadataRecord::BrokerChange(change) => {
                if change.fenced < 0 {
                    self.faults.retain(|fault, _| fault.node != change.broker_id);
                }
                true
            }
            MetadataRecord::UnregisterBroker(_) => true,
            MetadataRecord::PartitionChange(change) => cx.image().tables().healing_moves.contains(&change.topic_id),
            MetadataRecord::RemoveTopic(removal) => cx.image().tables().healing_moves.contains(&removal.topic_id),
            _ => false,
        };
        if is_relevant {
            self.wake(cx, cx.now());
        }
    }

    /// Keeps the last `ms` from counting towards the delay.
    pub(crate) fn postpone(&mut self, now: Millis, ms: Millis) {
        self.faults.values_mut().for_each(|since| *since = since.saturating_add(ms).min(now));
        self.due_at = self.due_at.map(|at| at.max(now));
    }

    /// Runs one slice of a pass if it is due. Returns the amount of work.
    pub fn tick(&mut self, cx: &mut ControllerContext, now: Millis) -> usize {
        let Some(due_at) = self.due_at.filter(|at| *at <= now) else { return 0 };
        let settings = cx.settings().healing;
        let cluster = &cx.settings().cluster;
        let session_ms = cluster.broker_session_timeout_ms;
        let interval_ms = (settings.delay_ms / 4).min(session_ms).max(cluster.broker_heartbeat_interval_ms).max(1);
        let late_ms = now.saturating_sub(due_at);
        if late_ms > session_ms {
            // This process was paused, and a broker could not come back meanwhile.
            self.postpone(now, late_ms);
        }
        if !settings.is_enabled {
            *self = Healer::default();
        }
        if self.pass.is_none() {
            self.is_outdated = false;
            self.expire_maintenance(cx);
            self.review_moves(cx, settings);
            review_spreads(cx, !settings.is_enabled);
        }
        if !settings.is_enabled {
            self.due_at = has_rows_to_remove(cx).then(|| now.saturating_add(interval_ms));
            return 0;
        }
        let work = self.advance_pass(cx, settings);
        let is_prompt = self.pass.is_some() || self.is_outdated;
        self.due_at = Some(now.saturating_add(if is_prompt { SLICE_INTERVAL_MS } else { interval_ms }));
        work
    }

    pub fn check_invariants(&self, cx: &ControllerContext) {
        assert!(self.pass.is_none() || self.due_at.is_some(), "a pass that has begun continues");
        for (topic, index, HealingMove { from, to, .. }) in cx.image().recorded_healing_moves() {
            assert!(from != to && self.due_at.is_some(), "a move leads to another broker, and is reviewed");
            let running = cx.image().healing_move(topic, index).and(cx.image().partition(topic, index));
            assert!(
                running.is_none_or(|partition| [from, to].iter().all(|id| partition.replicas.contains(id))),
                "the old replica stays until the new one is in sync"
            );
        }
    }

    fn fault_age_ms(&self, cx: &ControllerContext, fault: Fault) -> Option<Millis> {
        self.faults.get(&fault).map(|since| cx.now().saturating_sub(*since))
    }
}

fn has_rows_to_remove(cx: &ControllerContext) -> bool {
    cx.image().tables().healing_moves.count() > 0 || !stored_healing_state(cx).maintenance.is_empty()
}

/// The time after which every current report reflects a change on a disk.
fn report_lag_ms(cx: &ControllerContext, settings: HealingSettings) -> Millis {
    (3 * settings.probe_interval_ms()).saturating_add(cx.settings().cluster.broker_session_timeout_ms).saturating_mul(2)
}
