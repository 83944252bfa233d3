//! Leader elections. [`Elections`] holds what they depend on besides the metadata, and when the periodic ones are due.

mod change;
mod rank;
mod run;
mod unclean;

pub(super) use change::{BuiltChange, Cleanness, ElectionMode, PartitionChangeBuilder};
pub(super) use rank::{LeaderRanks, current_ranks};
pub(super) use run::{
    change_where, change_without, decide_elect, elect_preferred_everywhere, elect_where_unclean_is_allowed,
    every_partition,
};
pub(super) use unclean::BrokerLogs;

use super::command::LogEnds;
use crate::commit_set::FinalEnds;
use crate::election_waits::ElectionWait;
use kq_base::collections::SmallMap;
use kq_base::types::{Millis, NodeId};
use kq_config::BrokerSettings;
use std::sync::Arc;

/// How often partitions without a leader are checked for an unclean election, besides after each change of a broker.
const UNCLEAN_INTERVAL_MS: Millis = 300_000;

#[derive(Debug, Default)]
pub(super) struct Elections {
    /// The log ends from each broker's last heartbeat.
    log_ends: Arc<SmallMap<NodeId, LogEnds>>,
    final_ends: Arc<SmallMap<NodeId, FinalEnds>>,
    ranks: Arc<LeaderRanks>,
    /// When the ranks last changed.
    ranked_at: Millis,
    /// Time of the next preferred leader election.
    preferred_at: Option<Millis>,
    /// Time of the next unclean election attempt for leaderless partitions that allow it.
    unclean_at: Option<Millis>,
    /// The waits for brokers, as they were last logged.
    logged_waits: Vec<ElectionWait>,
}

fn next_preferred_at(now: Millis, settings: &BrokerSettings) -> Millis {
    now.saturating_add(settings.cluster.leader_imbalance_check_interval_ms.max(1))
}

impl Elections {
    pub(crate) fn activate(&mut self, now: Millis, settings: &BrokerSettings, ranks: LeaderRanks) {
        self.ranks = Arc::new(ranks);
        self.ranked_at = 0;
        self.preferred_at = settings.cluster.auto_leader_rebalance_enable.then(|| next_preferred_at(now, settings));
        self.unclean_at = Some(now);
    }

    pub(crate) fn deadline(&self) -> Option<Millis> {
        [self.preferred_at, self.unclean_at].into_iter().flatten().min()
    }

    /// Brings the next unclean election attempt forward, because a setting may allow it now.
    pub(crate) fn retry_unclean(&mut self, at: Millis) {
        self.unclean_at = self.unclean_at.map(|_| at);
    }

    /// Whether an unclean election attempt is due. If so, this schedules the next.
    pub(crate) fn take_due_unclean(&mut self, now: Millis) -> bool {
        let due = self.unclean_at.as_mut().filter(|at| **at <= now);
        due.map(|at| *at = now.saturating_add(UNCLEAN_INTERVAL_MS)).is_some()
    }

    /// Whether a preferred leader election is due. If so, this schedules the next.
    pub(crate) fn take_due_preferred(&mut self, now: Millis, settings: &BrokerSettings) -> bool {
        let due = self.preferred_at.as_mut().filter(|at| **at <= now);
        due.map(|at| *at = next_preferred_at(now, settings)).is_some()
    }

    /// `None` before the broker's first heartbeat to this controller.
    pub(crate) fn log_ends(&self, id: NodeId) -> Option<&LogEnds> {
        self.log_ends.get(&id)
    }

    /// Takes the log ends of a heartbeat, and returns whether they may allow an election.
    pub(crate) fn set_log_ends(&mut self, id: NodeId, ends: LogEnds) -> bool {
        let has_ends = !ends.is_empty() || self.final_ends.get(&id).is_some_and(|ends| !ends.is_empty());
        let previous = Arc::make_mut(&mut self.log_ends).insert(id, ends);
        has_ends || previous.is_none_or(|ends| !ends.is_empty())
    }

    pub(crate) fn set_final_ends(&mut self, id: NodeId, ends: FinalEnds) {
        Arc::make_mut(&mut self.final_ends).insert(id, ends);
    }

    /// Returns those of `waits` that the last call did not have.
    pub(crate) fn take_new_waits(&mut self, waits: Vec<ElectionWait>) -> Vec<ElectionWait> {
        let logged = std::mem::replace(&mut self.logged_waits, waits);
        self.logged_waits.iter().filter(|wait| !logged.contains(wait)).cloned().collect()
    }

    pub(crate) fn forget_log_ends(&mut self, id: NodeId) {
        Arc::make_mut(&mut self.final_ends).remove(&id);
        Arc::make_mut(&mut self.log_ends).remove(&id);
    }
}
