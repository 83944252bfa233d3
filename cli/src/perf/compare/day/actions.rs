//! Counts automatic actions: those that kqd logs, and the changes of leaders and ISRs that no operation explains.

use crate::compare::measure::Measure;
use crate::compare::target::Sample;
use kq::client::Partition;
use kq_base::types::NodeId;
use std::ops::Range;
use std::time::{Duration, Instant};

const LOGGED_ACTIONS: [(Measure, &str); 3] = [
    (Measure::Demotions, "broker demoted"),
    (Measure::StalledDirs, "is stalled: "),
    (Measure::HealingMoves, "self-healing is moving a replica"),
];
/// Brokers learn of a change at slightly different times.
const PROPAGATION_TIME: Duration = Duration::from_secs(1);

#[derive(Clone, Copy)]
pub(super) enum Intent {
    Restart(NodeId),
    PreferredElection,
    Reassign(&'static str),
}

/// An operation that the benchmark has performed.
pub(super) struct Operation {
    pub intent: Intent,
    pub period: Range<Instant>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Transition {
    LeftIsr(NodeId),
    LostLeadership { from: NodeId, to_preferred: bool },
}

/// A change in the metadata of one partition.
pub(super) struct Change {
    pub topic: String,
    pub transition: Transition,
    /// The two metadata requests between which the change took place.
    pub period: Range<Instant>,
}

pub(super) fn is_logged_action(line: &str) -> bool {
    LOGGED_ACTIONS.iter().any(|(_, text)| line.contains(*text))
}

pub(super) fn transitions(old: &Partition, new: &Partition) -> Vec<Transition> {
    let removed = old.isr.iter().copied().filter(|id| !new.isr.contains(id));
    let mut found: Vec<Transition> = removed.map(Transition::LeftIsr).collect();
    if let Some(from) = old.leader.filter(|_| new.leader != old.leader) {
        found.push(Transition::LostLeadership { from, to_preferred: new.leader == new.replicas.first().copied() });
    }
    found
}

/// The number of automatic actions of each kind, and their sum.
pub(super) fn count(messages: &[String], changes: &[Change], operations: &[Operation]) -> Sample {
    let mut sample = Sample::new();
    for (measure, text) in LOGGED_ACTIONS {
        sample.insert(measure, messages.iter().filter(|line| line.contains(text)).count() as f64);
    }

    let mut shrinks = 0.0;
    let mut leader_changes = 0.0;
    for change in changes.iter().filter(|change| !operations.iter().any(|operation| operation.explains(change))) {
        match change.transition {
            Transition::LeftIsr(_) => shrinks += 1.0,
            Transition::LostLeadership { .. } => leader_changes += 1.0,
        }
    }
    sample.insert(Measure::IsrShrinks, shrinks);
    sample.insert(Measure::LeaderChanges, leader_changes);

    let total: f64 = sample.values().sum();
    sample.insert(Measure::AutomaticActions, total);
    sample
}

impl Operation {
    fn explains(&self, change: &Change) -> bool {
        if change.period.end < self.period.start || change.period.start > self.period.end + PROPAGATION_TIME {
            return false;
        }
        match (self.intent, change.transition) {
            (Intent::Restart(id), Transition::LeftIsr(from) | Transition::LostLeadership { from, .. }) => id == from,
            (Intent::PreferredElection, Transition::LostLeadership { to_preferred, .. }) => to_preferred,
            (Intent::PreferredElection, Transition::LeftIsr(_)) => false,
            (Intent::Reassign(topic), _) => change.topic == topic,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks a change of topic `t` at `second` against an operation from second 10 to second 20.
    fn is_automatic(intent: Intent, transition: Transition, second: u64) -> bool {
        let origin = Instant::now();
        let at = |second: u64| origin + Duration::from_secs(second);
        let change = Change { topic: "t".into(), transition, period: at(second)..at(second + 1) };
        let operation = Operation { intent, period: at(10)..at(20) };
        count(&[], &[change], &[operation])[&Measure::AutomaticActions] > 0.0
    }

    #[test]
    fn a_restart_explains_only_its_broker_and_its_period() {
        assert!(!is_automatic(Intent::Restart(1), Transition::LeftIsr(1), 15));
        assert!(is_automatic(Intent::Restart(1), Transition::LeftIsr(2), 15));
        assert!(is_automatic(Intent::Restart(1), Transition::LeftIsr(1), 5));
        assert!(is_automatic(Intent::Restart(1), Transition::LeftIsr(1), 25));
    }

    #[test]
    fn elections_and_reassignments_explain_only_their_own_changes() {
        let moved = |to_preferred: bool| Transition::LostLeadership { from: 2, to_preferred };
        assert!(!is_automatic(Intent::PreferredElection, moved(true), 15));
        assert!(is_automatic(Intent::PreferredElection, moved(false), 15));
        assert!(is_automatic(Intent::PreferredElection, Transition::LeftIsr(2), 15));
        assert!(!is_automatic(Intent::Reassign("t"), moved(true), 15));
        assert!(is_automatic(Intent::Reassign("other"), moved(true), 15));
    }

    #[test]
    fn a_logged_demotion_is_counted() {
        let sample =
            count(&["broker demoted broker=1 reason=\"writes to log directory /data stalled\"".into()], &[], &[]);
        assert_eq!(sample[&Measure::Demotions], 1.0);
        assert!(!is_logged_action("leader changed reason=\"broker 1 is demoted\""));
    }
}
