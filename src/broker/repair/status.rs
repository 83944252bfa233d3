//! Reports damage and repairs: in the log, the metrics, the health check and `kq cluster scrub`.

use super::Repairs;
use crate::broker::{Cx, NodeState, Replicas};
use kq_base::event::Level;
use kq_base::monitoring::change_log::Change;
use kq_base::monitoring::health::{DamagedRange, Problem};
use kq_base::monitoring::metrics::{self, Sink};
use kq_base::types::{LogId, META_LOG};

/// Maximum number of resolved ranges that are remembered.
const RESOLVED_MAX: usize = 10_000;
/// Maximum number of logs that the health check names.
const PROBLEMS_MAX: usize = 20;

/// What has become of a damaged range. The discriminants are the codes in the ScrubLogs API.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RangeState {
    Repairing = 0,
    Waiting = 1,
    Mismatched = 2,
    NoCopy = 3,
    Repaired = 4,
    Replaced = 5,
    Deleted = 6,
    GivenUp = 7,
}

impl RangeState {
    /// A later release's state counts as damage that remains.
    pub fn from_code(code: i8) -> Self {
        use RangeState::{Deleted, GivenUp, Mismatched, NoCopy, Repaired, Repairing, Replaced, Waiting};
        let known = [Repairing, Mismatched, NoCopy, Repaired, Replaced, Deleted, GivenUp];
        known.into_iter().find(|state| *state as i8 == code).unwrap_or(Waiting)
    }

    /// A stable name, and an explanation.
    pub fn describe(self) -> (&'static str, &'static str) {
        match self {
            Self::Repairing => ("repairing", "a repair is in progress"),
            Self::Waiting => ("waiting", "a copy may exist, but cannot be read or written now"),
            Self::Mismatched => {
                ("mismatched", "other copies are compacted differently, and this replica cannot be spared to copy one")
            }
            Self::NoCopy => ("no-copy", "no replica or bucket has an intact copy"),
            Self::Repaired => ("repaired", "restored from an intact copy"),
            Self::Replaced => ("replaced", "the whole log is written again from an intact copy"),
            Self::Deleted => ("deleted", "removed by retention or truncation"),
            Self::GivenUp => ("given-up", "an operator has accepted the loss"),
        }
    }

    pub fn is_damaged(self) -> bool {
        matches!(self, Self::Repairing | Self::Waiting | Self::Mismatched | Self::NoCopy)
    }

    /// Whether every source was tried in vain.
    pub fn can_be_given_up(self) -> bool {
        matches!(self, Self::Mismatched | Self::NoCopy)
    }
}

impl Repairs {
    /// The partitions with damage. One may have been deleted since its last round.
    pub(crate) fn damaged_logs(&self) -> impl Iterator<Item = LogId> {
        self.tasks.keys().copied().filter(|log| *log != META_LOG)
    }

    /// The damaged ranges, and then the resolved ones.
    pub(crate) fn ranges(&self) -> impl Iterator<Item = (LogId, DamagedRange, RangeState)> {
        let tasks = self.tasks.iter();
        tasks
            .flat_map(|(log, task)| task.entries.iter().map(move |entry| (*log, entry.range.clone(), entry.state)))
            .chain(self.resolved.iter().cloned())
    }

    pub(crate) fn problems(&self, state: &NodeState, replicas: &Replicas) -> Vec<Problem> {
        let node = state.node;
        let problems = self.tasks.iter().filter_map(|(log, task)| {
            let worst = task.entries.iter().rev().max_by_key(|entry| entry.state as i8)?;
            let name = log_name(replicas, *log);
            let first = worst.range.start;
            let last = worst.range.end - 1;
            let more = match task.entries.len() {
                1 => String::new(),
                count => format!(" ({count} ranges in all)"),
            };
            let (detail, hint) = if *log == META_LOG {
                let (detail, hint) = metadata_advice(state.settings.cluster.zookeeper.is_some());
                (detail, hint.to_owned())
            } else {
                let command = format!("kq cluster scrub --topic {}", replicas.hosted(*log)?.name.topic);
                let hint = match worst.state {
                    RangeState::NoCopy => format!("`{command} --give-up` accepts the loss of these records"),
                    _ => format!("start any broker that is down; `{command}` tries again and shows the result"),
                };
                (worst.state.describe().1, hint)
            };
            let mut cause = format!("offsets {first} to {last} of {name} are damaged{more}: {detail}");
            if replicas.hosted(*log).is_some_and(|hosted| hosted.holds_producers()) {
                cause += "; idempotent producers that may have written them must wait";
            }
            Some(Problem { node, kind: "log_damaged", is_warning: false, cause, hint })
        });
        problems.take(PROBLEMS_MAX).collect()
    }

    pub(crate) fn collect_metrics(&self, sink: &mut dyn Sink) {
        let damaged: usize = self.tasks.values().map(|task| task.entries.len()).sum();
        sink.sample(&metrics::DAMAGED_RANGES, &[], damaged as f64);
        sink.sample(&metrics::REPAIRED_RANGES, &[], self.repaired_ranges as f64);
        sink.sample(&metrics::GIVEN_UP_RANGES, &[], self.given_up_ranges as f64);
    }

    pub(super) fn resolve(
        &mut self,
        cx: &Cx<'_, '_>,
        replicas: &Replicas,
        log: LogId,
        range: DamagedRange,
        state: RangeState,
    ) {
        log_state(cx, replicas, log, &range, state);
        self.repaired_ranges += u64::from(matches!(state, RangeState::Repaired | RangeState::Replaced));
        self.given_up_ranges += u64::from(state == RangeState::GivenUp);
        if self.resolved.len() >= RESOLVED_MAX {
            self.resolved.pop_front();
        }
        self.resolved.push_back((log, range, state));
    }
}

/// What a damaged metadata log means, and what to do.
fn metadata_advice(has_zookeeper: bool) -> (&'static str, &'static str) {
    if has_zookeeper {
        let hint = "the node writes a new copy by itself; check its disk";
        return ("it holds only a copy, and the metadata is in ZooKeeper", hint);
    }
    let hint = "do not restart this node until a snapshot has replaced the log; a metadata change, such as \
                `kq topic create`, causes one";
    ("the metadata in memory is intact", hint)
}

pub(super) fn log_name(replicas: &Replicas, log: LogId) -> String {
    let other = if log == META_LOG { "the metadata log" } else { "a deleted log" };
    replicas.hosted(log).map_or_else(|| other.to_owned(), |hosted| hosted.name.dir_name())
}

pub(super) fn log_state(cx: &Cx<'_, '_>, replicas: &Replicas, log: LogId, range: &DamagedRange, state: RangeState) {
    let (level, text) = match state {
        _ if state.is_damaged() => (Level::Error, "log damaged"),
        RangeState::GivenUp => (Level::Warn, "log damage resolved"),
        _ => (Level::Info, "log damage resolved"),
    };
    let name = log_name(replicas, log);
    cx.state.log_change(Change { level, text, subject: &name, reason: state.describe().1 }, |line| {
        line.field("log", &name).field("first_offset", range.start).field("last_offset", range.end - 1)
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_quorum_is_promised_a_snapshot() {
        assert!(metadata_advice(false).1.contains("snapshot"));
        assert!(!metadata_advice(true).1.contains("snapshot"));
    }
}
