//! Builds a change to one partition, like Kafka's `PartitionChangeBuilder`: completes a finished reassignment, updates
//! the eligible leader replicas (ELR, KIP-966), elects a leader, and records the differences.
//!
//! Leader candidates, in order: a live ISR member; a live ELR member; if all of those are back from a crash, the one
//! with the longest log; and the live replica with the
//! [most data](super::unclean), if the topic allows unclean election, or if the ISR and ELR are both empty and the last
//! known leader is back. That replica may lack acknowledged records, so the partition is marked as recovering and an
//! error is logged. Within the ISR and within the ELR, the best [rank](super::rank) comes first.
//!
//! With a [commit set](crate::commit_set), a crashed replica may lack committed records, so it leads only as the
//! longer log of two members.
//!
//! Unlike in Kafka, the last ISR member stays in the ISR when its broker is fenced. The effect is the same: it and the
//! ELR members have every acknowledged record, and the first of them to return may lead.

mod after_crash;
mod handover;

use super::rank::Rank;
use super::unclean::Absence;
use crate::commit_set::commit_set_record;
use crate::controller::replication_policy::ReplicationPolicy;
use crate::handover::{Offer, successor_record};
use crate::image::PartitionImage;
use crate::record::PartitionChangeRecord;
use crate::rows::TableRow;
use crate::topic_history::{TopicHistory, TopicHistoryField};
use crate::{Image, LEADER_UNCHANGED, MetadataRecord, NO_LEADER, directory};
use kq_base::collections::SharedSort;
use kq_base::simulation::Flaw;
use kq_base::types::{Epoch, NodeId, Partition, TopicId, Uuid};

/// How a change chooses the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::controller) enum ElectionMode {
    /// The current leader, or else the first eligible replica.
    KeepLeader,
    /// The preferred replica, or else like `KeepLeader`.
    Preferred,
    /// Like `KeepLeader`, falling back to any live replica that is not being added by a reassignment.
    Unclean,
    /// Like `Unclean`, at an operator's request: brokers that are down are not waited for.
    UncleanNow,
    /// Like `UncleanNow`, falling back to replicas that are being added.
    UncleanAnyReplica,
}

/// The outcome of an election.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ElectionResult {
    InSync(NodeId),
    Eligible(NodeId),
    /// The replica may lack acknowledged records.
    Unclean(NodeId),
    NoLeader,
}

/// The target state of a partition.
#[derive(Clone, Debug)]
pub(in crate::controller) struct PartitionChangeBuilder<'a> {
    topic: TopicId,
    index: Partition,
    current: &'a PartitionImage,
    policy: &'a ReplicationPolicy,
    pub mode: ElectionMode,
    pub isr: Vec<NodeId>,
    pub replicas: Vec<NodeId>,
    pub adding: Vec<NodeId>,
    pub removing: Vec<NodeId>,
    pub recovering: bool,
    /// A broker whose data cannot be trusted because it restarted after an unclean shutdown.
    pub lost: Option<NodeId>,
    /// The lost replica's log directory is only missing. It stays in the commit set, to be compared if the directory returns.
    pub may_return: bool,
    /// Log directory assignments that are not in the image yet.
    pub new_directories: Vec<(NodeId, Uuid)>,
    /// A broker that is being fenced or registers again, which the image does not show yet.
    pub(super) leaving: Option<NodeId>,
    /// The leader's consent to its replacement.
    pub offer: Option<Offer>,
    elr: Vec<NodeId>,
    last_known: Vec<NodeId>,
    commit_set: Vec<NodeId>,
    /// Whether `commit_set` has to be written.
    has_new_commit_set: bool,
}

impl<'a> PartitionChangeBuilder<'a> {
    /// Starts from the current state of the partition.
    pub(crate) fn new(
        image: &Image,
        (topic, index): (TopicId, Partition),
        was: &'a PartitionImage,
        rules: &'a ReplicationPolicy,
    ) -> PartitionChangeBuilder<'a> {
        PartitionChangeBuilder {
            topic,
            index,
            current: was,
            policy: rules,
            mode: ElectionMode::KeepLeader,
            isr: was.isr.clone(),
            replicas: was.replicas.clone(),
            adding: was.adding.clone(),
            removing: was.removing.clone(),
            recovering: was.recovering,
            lost: None,
            may_return: false,
            new_directories: Vec::new(),
            leaving: None,
            offer: None,
            elr: was.elr.clone(),
            last_known: was.last_known_elr.clone(),
            commit_set: image.commit_set(topic, index).to_vec(),
            has_new_commit_set: false,
        }
    }

    /// Follows the leader, which has seen its ISR sync every committed record. The ELR's members may never have.
    pub(crate) fn replace_commit_set(&mut self, members: Vec<NodeId>) {
        self.commit_set = members;
        self.has_new_commit_set = true;
        self.elr.clear();
    }

    /// The remaining members still have at most one among them that has not synced.
    fn retain_in_commit_set(&mut self, stays: impl Fn(NodeId) -> bool) {
        let before = self.commit_set.len();
        self.commit_set.retain(|id| stays(*id));
        self.has_new_commit_set |= self.commit_set.len() < before;
    }

    /// Empties the ISR and the ELR, because the replica on `id` is damaged and is elected all the same.
    pub(super) fn give_up_members(&mut self, id: NodeId) {
        self.lost = Some(id);
        self.isr = Vec::new();
        self.elr = Vec::new();
    }

    /// The log directory of a broker's replica.
    pub(crate) fn directory(&self, id: NodeId) -> Uuid {
        let placed = self.new_directories.iter().find(|(other, _)| *other == id).map(|(_, directory)| *directory);
        placed.unwrap_or_else(|| match self.current.replicas.contains(&id) {
            true => self.current.directory(id),
            false => directory::UNASSIGNED,
        })
    }

    /// Returns `None` if nothing changes. `may_lead` takes a broker and the log directory of its replica.
    pub(crate) fn build(mut self, may_lead: &dyn Fn(NodeId, Uuid) -> bool) -> Option<BuiltChange> {
        let lost = self.lost.filter(|_| !self.may_return);
        self.retain_in_commit_set(|id| Some(id) != lost);
        let successor = self.awaited_successor(may_lead);
        if successor.is_none() || !self.removing.contains(&self.current.leader) {
            self.complete_reassignment();
        }
        self.update_elr();
        let mut leader = LEADER_UNCHANGED;
        let mut cleanness = Cleanness::Clean;
        let found =
            if successor.is_some() { ElectionResult::InSync(self.current.leader) } else { self.elect(may_lead) };
        let elected = match found {
            ElectionResult::InSync(id) | ElectionResult::Eligible(id) | ElectionResult::Unclean(id) => id,
            ElectionResult::NoLeader => NO_LEADER,
        };
        if elected != self.current.leader {
            leader = elected;
            match found {
                ElectionResult::Eligible(id) => {
                    // The new leader may lack unacknowledged records that the other replicas have.
                    let others = self.isr.iter().filter(|other| !self.elr.contains(other)).copied().collect::<Vec<_>>();
                    self.elr.extend(others);
                    self.elr.retain(|other| *other != id);
                    self.isr = vec![id];
                }
                ElectionResult::Unclean(id) => {
                    self.isr = vec![id];
                    self.elr.clear();
                    self.last_known.clear();
                    self.retain_in_commit_set(|_| false);
                    self.recovering = true;
                    cleanness = Cleanness::Unclean;
                    // The replicas that a reassignment was waiting for may never catch up.
                    self.complete_reassignment();
                }
                ElectionResult::InSync(_) | ElectionResult::NoLeader => {}
            }
            if elected != NO_LEADER {
                self.clear_elr_if_min_isr_met(elected);
            }
        }
        if leader == LEADER_UNCHANGED && self.current.leader != NO_LEADER && self.drops_a_replica() {
            // Bump the leader epoch so that a removed replica cannot keep acting in the current one.
            leader = self.current.leader;
        }
        let was = self.current;
        let unverified_epoch = (elected != was.leader && self.abandons_tail(elected)).then_some(was.leader_epoch + 1);
        let directories: Vec<Uuid> = self.replicas.iter().map(|id| self.directory(*id)).collect();
        let same_directory =
            self.replicas == was.replicas && self.replicas.iter().all(|id| self.directory(*id) == was.directory(*id));
        let new = |now: Vec<NodeId>, before: &Vec<NodeId>| (now != *before).then_some(now);
        let record = PartitionChangeRecord {
            partition_id: self.index,
            topic_id: self.topic,
            leader,
            isr: new(self.isr, &was.isr),
            directories: (!same_directory).then_some(directories),
            replicas: new(self.replicas, &was.replicas),
            removing_replicas: new(self.removing, &was.removing),
            adding_replicas: new(self.adding, &was.adding),
            leader_recovery_state: if self.recovering == was.recovering { -1 } else { i8::from(self.recovering) },
            eligible_leader_replicas: new(self.elr, &was.elr),
            last_known_elr: new(self.last_known, &was.last_known_elr),
        };
        let unchanged = PartitionChangeRecord {
            partition_id: self.index,
            topic_id: self.topic,
            ..PartitionChangeRecord::default()
        };
        // The leader reads the commit set when the partition epoch changes.
        let record = (record != unchanged || self.has_new_commit_set).then_some(record);
        let commit_set = self.has_new_commit_set.then_some(self.commit_set);
        let partition = (self.topic, self.index);
        (record.is_some() || successor.is_some()).then_some(BuiltChange {
            partition,
            commit_set,
            record,
            cleanness,
            successor,
            unverified_epoch,
        })
    }

    /// Completes a reassignment once all adding replicas are in sync and at least one ISR member remains (KIP-455),
    /// unless acknowledged records would be left on too few replicas.
    fn complete_reassignment(&mut self) {
        if self.adding.is_empty() && self.removing.is_empty() {
            return;
        }
        let remaining =
            |ids: &[NodeId]| -> Vec<NodeId> { ids.iter().copied().filter(|id| !self.removing.contains(id)).collect() };
        let isr = remaining(&self.isr);
        let replicas = remaining(&self.replicas);
        if isr.is_empty() || replicas.is_empty() || !remaining(&self.adding).iter().all(|id| isr.contains(id)) {
            return;
        }
        // The leader gives up the commit set once the new replicas have synced.
        if self.leaves_too_few(&replicas) || self.commit_set.iter().any(|id| !replicas.contains(id)) {
            return;
        }
        self.isr = isr;
        self.replicas = replicas;
        self.adding.clear();
        self.removing.clear();
    }

    /// Whether keeping only `replicas` would leave acknowledged records on fewer brokers than were guaranteed. ISR and
    /// ELR members have all acknowledged records, even while they are down.
    pub(crate) fn leaves_too_few(&self, replicas: &[NodeId]) -> bool {
        let mut complete: Vec<NodeId> =
            self.current.isr.iter().chain(&self.current.elr).chain(&self.isr).copied().collect();
        complete.retain(|id| Some(*id) != self.lost);
        complete.sort_unstable();
        complete.dedup();
        let remaining = complete.iter().filter(|id| replicas.contains(id)).count();
        remaining < complete.len().min(self.policy.min_isr_for(self.current.leader)).min(replicas.len())
    }

    /// Updates the ELR. A replica that leaves the ISR while the ISR is below the minimum has every acknowledged record,
    /// because nothing more is acknowledged until the ISR recovers (KIP-966).
    fn update_elr(&mut self) {
        let is_dropped = |id: &NodeId| self.isr.contains(id) || Some(*id) == self.lost || !self.replicas.contains(id);
        let mut elr: Vec<NodeId> = Vec::new();
        for id in self.elr.iter().chain(&self.current.isr) {
            if !is_dropped(id) && !elr.contains(id) {
                elr.push(*id);
            }
        }
        self.elr = elr;
        if self.isr.is_empty() && !self.current.isr.is_empty() {
            let last = if self.current.leader != NO_LEADER {
                Some(self.current.leader)
            } else {
                self.current.isr.first().copied()
            };
            self.last_known = last.into_iter().collect();
        }
        // Without a leader nothing is acknowledged, so the ELR stays valid.
        if self.current.leader != NO_LEADER {
            self.clear_elr_if_min_isr_met(self.current.leader);
        }
    }

    fn clear_elr_if_min_isr_met(&mut self, leader: NodeId) {
        // Must match the leader's calculation in `PartitionImage::effective_min_isr`.
        if self.isr.len() >= self.policy.min_isr_for(leader).min(self.replicas.len() - self.adding.len()) {
            self.elr.clear();
            self.last_known.clear();
        }
    }

    fn elect(&self, may_lead: &dyn Fn(NodeId, Uuid) -> bool) -> ElectionResult {
        let may_lead = |id: NodeId| may_lead(id, self.directory(id));
        // A partition may have no leader because of a crash that only the former controller knew of.
        let tolerates_crash = self.commit_set.is_empty() || Flaw::ElectedBeforeReport.is_planted();
        let is_known = |id: NodeId| {
            id == self.current.leader
                || (self.current.leader != NO_LEADER && tolerates_crash)
                || self.policy.logs.has_reported(id)
        };
        let is_sound = |id: NodeId| may_lead(id) && is_known(id) && !self.has_crashed(id);
        let in_sync = |id: NodeId| self.isr.contains(&id) && self.replicas.contains(&id) && is_sound(id);
        // A replica that is being removed leads only if no other replica can.
        let first = |wanted: &dyn Fn(NodeId) -> bool| {
            let candidates = self.replicas.iter().copied().filter(|id| wanted(*id));
            candidates.min_by_key(|id| (!self.is_complete_successor(*id), self.rank(*id), self.removing.contains(id)))
        };
        let preferred =
            self.replicas.first().copied().filter(|id| self.mode == ElectionMode::Preferred && in_sync(*id));
        let leader = Some(self.current.leader).filter(|id| in_sync(*id));
        let member = [preferred, leader, first(&in_sync)].into_iter().flatten().min_by_key(|id| self.rank(*id));
        // A crashed ISR member may have many records that the ELR lacks, written with `acks=1`.
        let can_compare = self.commit_set.is_empty() || self.commit_set.iter().filter(|id| may_lead(**id)).count() > 1;
        let must_compare =
            member.is_none() && can_compare && self.isr.iter().any(|id| may_lead(*id) && self.has_crashed(*id));
        let eligible = first(&|id| self.elr.contains(&id) && is_sound(id) && !must_compare);
        // An ISR that cannot take writes is replaced as if its brokers were fenced.
        let takes_writes = |id: NodeId| self.rank(id).takes_writes();
        if let Some(id) = member.filter(|id| takes_writes(*id) || !eligible.is_some_and(takes_writes)) {
            return ElectionResult::InSync(id);
        }
        if let Some(id) = eligible {
            return ElectionResult::Eligible(id);
        }
        if let Some(result) = self.elect_after_crash(&may_lead) {
            return result;
        }
        self.elect_uncleanly(&may_lead).map_or(ElectionResult::NoLeader, ElectionResult::Unclean)
    }

    fn elect_uncleanly(&self, may_lead: &dyn Fn(NodeId) -> bool) -> Option<NodeId> {
        let absence = |id: NodeId| self.policy.logs.absence(id, self.directory(id)).filter(|_| !may_lead(id));
        let has_no_eligible = self.isr.is_empty() && self.elr.is_empty();
        let is_last_known = |id: NodeId| has_no_eligible && self.last_known.contains(&id);
        let last_known: Vec<NodeId> = self.replicas.iter().copied().filter(|id| is_last_known(*id)).collect();
        let awaits_survivor = last_known.len() > 1 && last_known.iter().any(|id| absence(*id).is_some());
        let absent = || self.replicas.iter().filter_map(|id| absence(*id));
        let awaits_data = match self.mode {
            ElectionMode::UncleanNow | ElectionMode::UncleanAnyReplica => false,
            _ if awaits_survivor => return None,
            ElectionMode::Unclean => absent().any(|absence| absence == Absence::Starting),
            _ if self.commit_set.len() > 1 => return None,
            _ if last_known.iter().any(|id| may_lead(*id)) => absent().next().is_some(),
            _ => return None,
        };
        let has_copy = |id: NodeId| is_last_known(id) || !self.adding.contains(&id);
        let mut candidates: Vec<NodeId> = self.replicas.iter().copied().filter(|id| may_lead(*id)).collect();
        if self.mode != ElectionMode::UncleanAnyReplica || candidates.iter().any(|id| has_copy(*id)) {
            candidates.retain(|id| has_copy(*id));
        }
        candidates.shared_sort_by_key(|id| (!is_last_known(*id), self.rank(*id), self.removing.contains(id)));
        self.policy.logs.most_complete((self.topic, self.index), &candidates, awaits_data)
    }

    pub(super) fn rank(&self, id: NodeId) -> Rank {
        self.policy.ranks.of(id, self.directory(id), (self.topic, self.index))
    }

    fn drops_a_replica(&self) -> bool {
        self.current.replicas.iter().any(|id| !self.replicas.contains(id))
    }
}

/// A change to a partition, the beginning of a handover, or both.
#[derive(Debug)]
pub(in crate::controller) struct BuiltChange {
    partition: (TopicId, Partition),
    commit_set: Option<Vec<NodeId>>,
    pub record: Option<PartitionChangeRecord>,
    pub cleanness: Cleanness,
    /// The replica that is elected once the leader offers the partition.
    pub successor: Option<NodeId>,
    /// The new leader epoch, if the replicas are to set aside what its leader lacks.
    unverified_epoch: Option<Epoch>,
}

impl BuiltChange {
    /// There are none if it only repeats a pending handover.
    pub(crate) fn into_records(self, image: &Image) -> Vec<MetadataRecord> {
        let (topic, index) = self.partition;
        // The change of the partition may end the earlier handover.
        let is_new = self.record.is_some() || self.successor != image.successor(topic, index);
        let handover = self.successor.filter(|_| is_new).map(|id| successor_record(topic, index, Some(id)));
        let history = self
            .unverified_epoch
            .map(|epoch| TopicHistory::record(topic, TopicHistoryField::UnverifiedEpoch((index, Some(epoch)))));
        let commit_set = self.commit_set.map(|members| commit_set_record(topic, index, &members));
        [commit_set, self.record.map(MetadataRecord::PartitionChange), handover, history]
            .into_iter()
            .flatten()
            .collect()
    }
}

/// Whether a leader has every acknowledged record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::controller) enum Cleanness {
    Clean,
    Unclean,
}
