//! Ranks replicas by their fitness to lead, and takes leadership and ISR membership from the unfit ones.
//!
//! Every election takes the best rank, and keeps the leader among equals. Leadership therefore stays where it is if all
//! replicas have the same fault.

use super::Elections;
use super::change::{ElectionMode, PartitionChangeBuilder};
use crate::controller::ControllerContext;
use crate::controller::command::IsrChange;
use crate::controller::observer::Observer;
use crate::controller::replication_policy::ReplicationPolicy;
use crate::healing::isr_size_without_slow;
use crate::image::PartitionImage;
use crate::{MetadataRecord, NO_LEADER, directory};
use kq_base::collections::SmallMap;
use kq_base::event::Level;
use kq_base::monitoring::log_message::LogMessage;
use kq_base::simulation::Flaw;
use kq_base::types::{Millis, NodeId, Partition, TopicId, Uuid};
use std::collections::BTreeSet;
use std::sync::Arc;

/// A replica's fitness to lead, best first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::controller) enum Rank {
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
    pub(crate) fn takes_writes(self) -> bool {
        self < Rank::Unreachable
    }
}

/// The brokers that have replicas of another rank than [`Rank::Healthy`].
#[derive(Debug, Default, PartialEq, Eq)]
pub(in crate::controller) struct LeaderRanks(SmallMap<NodeId, BrokerRanks>);

#[derive(Debug, Default, PartialEq, Eq)]
struct BrokerRanks {
    /// No replica of the broker ranks better.
    best: Rank,
    is_slow: bool,
    stalled_dirs: Vec<Uuid>,
    /// Their unsynced backlog has reached its limit.
    lagging_dirs: Vec<Uuid>,
    damaged: BTreeSet<(TopicId, Partition)>,
}

impl LeaderRanks {
    pub(crate) fn of(&self, id: NodeId, directory: Uuid, partition: (TopicId, Partition)) -> Rank {
        match self.0.get(&id) {
            None => Rank::Healthy,
            Some(broker) if broker.stalled_dirs.contains(&directory) => Rank::Stalled,
            Some(broker) if broker.damaged.contains(&partition) => broker.best.max(Rank::Damaged),
            Some(broker) if broker.lagging_dirs.contains(&directory) => broker.best.max(Rank::Demoted),
            Some(broker) => broker.best,
        }
    }

    /// Whether a replica belongs only in an ISR that needs it.
    fn is_slow(&self, id: NodeId, directory: Uuid) -> bool {
        self.0.get(&id).is_some_and(|broker| broker.is_slow || broker.lagging_dirs.contains(&directory))
    }

    /// Whether a running broker's fault can hold up writes, so that the partitions need a look even without a change.
    pub(crate) fn blocks_writes(&self, cx: &ControllerContext) -> bool {
        let blocks = |broker: &BrokerRanks| {
            let has_bad_dir = !broker.stalled_dirs.is_empty() || !broker.lagging_dirs.is_empty();
            !broker.best.takes_writes() || has_bad_dir || broker.is_slow
        };
        self.0.iter().any(|(id, broker)| blocks(broker) && cx.is_active_broker(*id))
    }

    /// Logs the brokers that have more damaged replicas than before.
    pub(crate) fn log_new_damage(&self, cx: &mut ControllerContext, previous: &LeaderRanks) {
        for (id, broker) in self.0.iter() {
            if broker.damaged.len() > previous.0.get(id).map_or(0, |known| known.damaged.len()) {
                let message = LogMessage::new("damaged replicas are elected last").field("broker", id);
                cx.log(Level::Warn, message.field("replicas", broker.damaged.len()).finish());
            }
        }
    }
}

impl Elections {
    pub(crate) fn ranks(&self) -> Arc<LeaderRanks> {
        Arc::clone(&self.ranks)
    }

    /// Returns the previous ranks.
    pub(crate) fn replace_ranks(&mut self, now: Millis, ranks: LeaderRanks) -> Arc<LeaderRanks> {
        if ranks != *self.ranks {
            self.ranked_at = now;
        }
        std::mem::replace(&mut self.ranks, Arc::new(ranks))
    }

    /// Whether a proposal adds a stalled replica, which is caught up only until the next record.
    pub(crate) fn adds_stalled_replica(
        &self,
        cx: &ControllerContext,
        part: &IsrChange,
        partition: &PartitionImage,
    ) -> bool {
        part.isr
            .iter()
            .any(|(id, _)| !partition.isr.contains(id) && self.is_kept_out(cx, *id, partition.directory(*id)))
    }

    /// Whether a proposal adds a replica whose disk lags to an ISR that does not need it. Its leader may not know that yet.
    pub(crate) fn adds_lagging_replica(&self, part: &IsrChange, partition: &PartitionImage, min_isr: usize) -> bool {
        let lags =
            |id: NodeId| self.ranks.0.get(&id).is_some_and(|it| it.lagging_dirs.contains(&partition.directory(id)));
        let is_sound = |id: NodeId| {
            let directory = partition.directory(id);
            !self.ranks.is_slow(id, directory)
                && self.ranks.of(id, directory, (part.topic, part.partition)) < Rank::Damaged
        };
        let members = || part.isr.iter().map(|(id, _)| *id);
        members().any(|id| !partition.isr.contains(&id) && lags(id))
            && members().filter(|id| is_sound(*id)).count() >= isr_size_without_slow(min_isr)
    }

    /// Whether a leader would shrink the ISR to itself because of its own fault, and so leave no successor.
    pub(crate) fn expels_successors(
        &self,
        observer: &Observer,
        broker: NodeId,
        part: &IsrChange,
        partition: &PartitionImage,
    ) -> bool {
        if broker != partition.leader || partition.isr.len() < 2 || part.isr.iter().any(|(id, _)| *id != broker) {
            return false;
        }
        let rank = |id: NodeId| self.ranks.of(id, partition.directory(id), (part.topic, part.partition));
        let works = |id: NodeId| rank(id).takes_writes() && !observer.is_suspected_unreachable(id);
        rank(broker) == Rank::Stalled || (!works(broker) && partition.isr.iter().any(|id| works(*id)))
    }

    /// The changes that follow from the ranks, which were `previous` before.
    pub(crate) fn changes_for_ranks(
        &self,
        cx: &ControllerContext,
        observer: &Observer,
        previous: &LeaderRanks,
    ) -> Vec<MetadataRecord> {
        let mut records = Vec::new();
        for topic in cx.image().topics() {
            let mut policy = None;
            for (index, partition) in topic.partitions.iter().enumerate() {
                let &[preferred, _, ..] = partition.replicas.as_slice() else { continue };
                let key = (topic.id, index as Partition);
                let leader = partition.leader;
                let rank = |id: NodeId| self.ranks.of(id, partition.directory(id), key);
                let returns = rank(preferred) < previous.of(preferred, partition.directory(preferred), key);
                let is_cut_off = |id: NodeId| {
                    id == leader || cx.report(id).is_some_and(|report| report.unreachable.contains(&leader))
                };
                // An unreachable leader may be unable to fetch too. Otherwise it rejoins at once.
                let blocks_writes = |id: &NodeId| match rank(*id) {
                    Rank::Unreachable => is_cut_off(*id),
                    _ => self.is_kept_out(cx, *id, partition.directory(*id)),
                };
                let is_slow = |id: &NodeId| self.ranks.is_slow(*id, partition.directory(*id));
                let is_affected = returns
                    || rank(leader) != Rank::Healthy
                    || partition.isr.iter().any(|id| blocks_writes(id) || is_slow(id));
                if !is_affected || !cx.may_serve(leader, partition.directory(leader)) {
                    continue;
                }
                let rules = &*policy.get_or_insert_with(|| ReplicationPolicy::of(cx, &topic.name));
                let mut change = PartitionChangeBuilder::new(cx.image(), key, partition, rules);
                if returns {
                    change.mode = ElectionMode::Preferred;
                }
                let remaining: Vec<NodeId> = partition.isr.iter().copied().filter(|id| !blocks_writes(id)).collect();
                let can_lead = |id: &NodeId| rank(*id).takes_writes() && cx.may_serve(*id, partition.directory(*id));
                // A single remaining replica may have failed undetected, or may need the others for its repair.
                let suffices =
                    |id: &NodeId| rank(*id) < Rank::Damaged && observer.has_reported_after(*id, self.ranked_at);
                if remaining.len() >= partition.effective_min_isr(rules.min_isr_for(NO_LEADER))
                    && remaining.iter().any(can_lead)
                    && (remaining.len() > 1 || remaining.iter().all(suffices))
                {
                    change.isr = remaining;
                }
                let sound = change.isr.iter().filter(|id| !is_slow(id) && rank(**id) < Rank::Damaged && can_lead(id));
                if sound.count() >= isr_size_without_slow(partition.effective_min_isr(rules.min_isr_for(NO_LEADER))) {
                    // A slow leader leaves after its handover.
                    change.isr.retain(|id| !is_slow(id) || (*id == leader && !Flaw::HandoverSkipped.is_planted()));
                }
                // An ISR member can lead, so the election is clean.
                let built = change.build(&|id, directory| cx.may_serve(id, directory));
                records.extend(built.into_iter().flat_map(|change| change.into_records(cx.image())));
            }
        }
        records
    }

    /// Whether a stall keeps a replica out of the ISR. If only its broker's metadata log is stalled, it may go on
    /// fetching. It is then readmitted after a while, because each refusal writes a record.
    fn is_kept_out(&self, cx: &ControllerContext, id: NodeId, dir: Uuid) -> bool {
        let Some(broker) = self.ranks.0.get(&id) else { return false };
        let ranked_ms = cx.now().saturating_sub(self.ranked_at);
        let may_return = directory::is_known(dir) && ranked_ms > cx.settings().cluster.broker_session_timeout_ms;
        broker.stalled_dirs.contains(&dir) || (broker.best == Rank::Stalled && !may_return)
    }
}

pub(in crate::controller) fn current_ranks(cx: &ControllerContext, observer: &Observer) -> LeaderRanks {
    let mut all = SmallMap::new();
    for id in cx.image().brokers().map(|broker| broker.id) {
        let best = match cx.image().tables().demotions.get(&id) {
            _ if observer.is_unreachable(id) => Rank::Unreachable,
            Some(demotion) if demotion.is_manual => Rank::InMaintenance,
            Some(_) => Rank::Demoted,
            None => Rank::Healthy,
        };
        let mut ranks = BrokerRanks { best, is_slow: cx.image().is_slow_broker(id), ..BrokerRanks::default() };
        // A fault counts until the broker retracts it.
        if let Some(report) = observer.report_within(cx, id, Millis::MAX) {
            ranks.stalled_dirs = report.stalled_dirs().map(|dir| dir.id).collect();
            ranks.lagging_dirs = report.lagging_dirs().collect();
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
