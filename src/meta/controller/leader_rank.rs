//! Ranks replicas by their fitness to lead, and takes leadership and ISR membership from the unfit ones.
//!
//! Every election takes the best rank, and keeps the leader among equals. Leadership therefore stays where it is if all
//! replicas have the same fault.

use super::Controller;
use super::command::IsrChange;
use super::elect::{ElectionMode, PartitionChangeBuilder};
use crate::event::Level;
use crate::log_message::LogMessage;
use crate::meta::healing::isr_size_without_slow;
use crate::meta::image::PartitionImage;
use crate::meta::{MetadataRecord, NO_LEADER, directory};
use crate::types::{Millis, NodeId, Partition, TopicId, Uuid};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// A replica's fitness to lead, best first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rank {
    #[default]
    Healthy,
    Demoted,
    /// Demoted by an operator.
    InMaintenance,
    Damaged,
    Unreachable,
    Stalled,
}

impl Rank {
    /// Whether a leader of this rank can acknowledge replicated writes.
    pub fn takes_writes(self) -> bool {
        self < Rank::Unreachable
    }
}

/// The brokers that have replicas of another rank than [`Rank::Healthy`].
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct LeaderRanks(BTreeMap<NodeId, BrokerRanks>);

#[derive(Debug, Default, PartialEq, Eq)]
struct BrokerRanks {
    /// No replica of the broker ranks better.
    best: Rank,
    is_slow: bool,
    stalled_dirs: Vec<Uuid>,
    damaged: BTreeSet<(TopicId, Partition)>,
}

impl LeaderRanks {
    pub fn of(&self, id: NodeId, directory: Uuid, partition: (TopicId, Partition)) -> Rank {
        match self.0.get(&id) {
            None => Rank::Healthy,
            Some(broker) if broker.stalled_dirs.contains(&directory) => Rank::Stalled,
            Some(broker) if broker.damaged.contains(&partition) => broker.best.max(Rank::Damaged),
            Some(broker) => broker.best,
        }
    }
}

impl Controller {
    pub(super) fn current_ranks(&self) -> LeaderRanks {
        let mut all = BTreeMap::new();
        for id in self.state.brokers().map(|broker| broker.id) {
            let best = match self.state.tables().demotions.get(&id) {
                _ if self.observed.histories.get(&id).is_some_and(|history| history.is_unreachable) => {
                    Rank::Unreachable
                }
                Some(mark) if mark.is_manual => Rank::InMaintenance,
                Some(_) => Rank::Demoted,
                None => Rank::Healthy,
            };
            let mut ranks = BrokerRanks { best, is_slow: self.state.is_slow_broker(id), ..BrokerRanks::default() };
            // A fault counts until the broker retracts it.
            if let Some(report) = self.report_within(id, Millis::MAX) {
                ranks.stalled_dirs = report.stalled_dirs().map(|dir| dir.id).collect();
                ranks.damaged.clone_from(&report.damaged);
                // Without its metadata log, a broker does not learn of new leaders.
                if report.stalled_dirs().any(|dir| dir.has_metadata || ranks.stalled_dirs.len() == report.dirs.len()) {
                    ranks.best = Rank::Stalled;
                }
            }
            if ranks != BrokerRanks::default() {
                all.insert(id, ranks);
            }
        }
        LeaderRanks(all)
    }

    /// Updates the ranks, and changes the partitions accordingly.
    pub(super) fn apply_leader_ranks(&mut self) {
        let ranks = Arc::new(self.current_ranks());
        let previous = std::mem::replace(&mut self.observed.ranks, ranks.clone());
        let blocks_writes =
            |broker: &BrokerRanks| !broker.best.takes_writes() || !broker.stalled_dirs.is_empty() || broker.is_slow;
        if ranks != previous {
            self.observed.ranked_at = self.now;
        } else if !ranks.0.iter().any(|(id, broker)| blocks_writes(broker) && self.is_active_broker(*id)) {
            // The change that makes a better replica available also elects it.
            return;
        }
        for (id, broker) in &ranks.0 {
            if broker.damaged.len() > previous.0.get(id).map_or(0, |known| known.damaged.len()) {
                let message = LogMessage::new("damaged replicas are elected last").field("broker", id);
                self.log(Level::Warn, message.field("replicas", broker.damaged.len()).finish());
            }
        }
        let records = self.changes_for_ranks(&previous);
        self.apply(records);
    }

    /// Whether a proposal adds a stalled replica, which is caught up only until the next record.
    pub(super) fn adds_stalled_replica(&self, part: &IsrChange, partition: &PartitionImage) -> bool {
        part.isr.iter().any(|(id, _)| !partition.isr.contains(id) && self.is_kept_out(*id, partition.directory(*id)))
    }

    /// Whether a leader would shrink the ISR to itself because of its own fault, and so leave no successor.
    pub(super) fn expels_successors(&self, broker: NodeId, part: &IsrChange, partition: &PartitionImage) -> bool {
        if broker != partition.leader || partition.isr.len() < 2 || part.isr.iter().any(|(id, _)| *id != broker) {
            return false;
        }
        let rank = |id: NodeId| self.observed.ranks.of(id, partition.directory(id), (part.topic, part.partition));
        let works = |id: NodeId| rank(id).takes_writes() && !self.is_suspected_unreachable(id);
        rank(broker) == Rank::Stalled || (!works(broker) && partition.isr.iter().any(|id| works(*id)))
    }

    fn changes_for_ranks(&self, previous: &LeaderRanks) -> Vec<MetadataRecord> {
        let mut records = Vec::new();
        for topic in self.state.topics() {
            let mut policy = None;
            for (index, partition) in topic.partitions.iter().enumerate() {
                let &[preferred, _, ..] = partition.replicas.as_slice() else { continue };
                let (key, leader) = ((topic.id, index as Partition), partition.leader);
                let rank = |id: NodeId| self.observed.ranks.of(id, partition.directory(id), key);
                let returns = rank(preferred) < previous.of(preferred, partition.directory(preferred), key);
                let is_cut_off = |id: NodeId| {
                    id == leader || self.report(id).is_some_and(|report| report.unreachable.contains(&leader))
                };
                // An unreachable leader may be unable to fetch too. Otherwise it rejoins at once.
                let blocks_writes = |id: &NodeId| match rank(*id) {
                    Rank::Unreachable => is_cut_off(*id),
                    _ => self.is_kept_out(*id, partition.directory(*id)),
                };
                let is_slow = |id: &NodeId| self.observed.ranks.0.get(id).is_some_and(|broker| broker.is_slow);
                let is_affected = returns
                    || rank(leader) != Rank::Healthy
                    || partition.isr.iter().any(|id| blocks_writes(id) || is_slow(id));
                if !is_affected || !self.may_serve(leader, partition.directory(leader)) {
                    continue;
                }
                let rules = &*policy.get_or_insert_with(|| self.replication_policy(&topic.name));
                let mut change = PartitionChangeBuilder::new(key.0, key.1, partition, rules);
                if returns {
                    change.mode = ElectionMode::Preferred;
                }
                let remaining: Vec<NodeId> = partition.isr.iter().copied().filter(|id| !blocks_writes(id)).collect();
                let can_lead = |id: &NodeId| rank(*id).takes_writes() && self.may_serve(*id, partition.directory(*id));
                // A single remaining replica may have failed undetected, or may need the others for its repair.
                let suffices = |id: &NodeId| rank(*id) < Rank::Damaged && self.has_reported_since_ranking(*id);
                if remaining.len() >= partition.effective_min_isr(rules.min_isr_for(NO_LEADER))
                    && remaining.iter().any(can_lead)
                    && (remaining.len() > 1 || remaining.iter().all(suffices))
                {
                    change.isr = remaining;
                }
                let sound = change.isr.iter().filter(|id| !is_slow(id) && rank(**id) < Rank::Damaged && can_lead(id));
                if sound.count() >= isr_size_without_slow(partition.effective_min_isr(rules.min_isr_for(NO_LEADER))) {
                    change.isr.retain(|id| !is_slow(id));
                }
                // An ISR member can lead, so the election is clean.
                let built = change.build(&|id, directory| self.may_serve(id, directory));
                records.extend(built.map(|(record, _)| MetadataRecord::PartitionChange(record)));
            }
        }
        records
    }

    /// Whether a stall keeps a replica out of the ISR. If only its broker's metadata log is stalled, it may go on
    /// fetching. It is then readmitted after a while, because each refusal writes a record.
    fn is_kept_out(&self, id: NodeId, dir: Uuid) -> bool {
        let Some(broker) = self.observed.ranks.0.get(&id) else { return false };
        let ranked_ms = self.now.saturating_sub(self.observed.ranked_at);
        let may_return = directory::is_known(dir) && ranked_ms > self.settings.cluster.broker_session_timeout_ms;
        broker.stalled_dirs.contains(&dir) || (broker.best == Rank::Stalled && !may_return)
    }

    fn has_reported_since_ranking(&self, id: NodeId) -> bool {
        self.observed.reports.get(&id).is_some_and(|received| received.at > self.observed.ranked_at)
    }
}
