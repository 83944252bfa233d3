//! Elections among replicas that are back from a crash (rule 12). The [comparison](crate::comparison) chooses the
//! leader. This file gives it the brokers' reports, and waits a while for the replicas that are missing.

use super::{ElectionMode, ElectionResult, PartitionChangeBuilder};
use crate::NO_LEADER;
use crate::comparison::{self, LogEnd, Outcome, Replica};
use kq_base::collections::SharedSort;
use kq_base::types::NodeId;

impl PartitionChangeBuilder<'_> {
    /// Whether a member of the ISR or ELR reports its log end, as it does from a crash until it leads or has caught up.
    pub(crate) fn has_crashed(&self, id: NodeId) -> bool {
        let was_member = self.current.isr.contains(&id) || self.current.elr.contains(&id);
        was_member && id != self.current.leader && self.policy.logs.end(id, (self.topic, self.index)).is_some()
    }

    /// `None` if no member is live, or if an operator asks for an election that no member can win.
    pub(super) fn elect_after_crash(&self, may_lead: &dyn Fn(NodeId) -> bool) -> Option<ElectionResult> {
        let logs = &self.policy.logs;
        let partition = comparison::Partition {
            commit_set_size: self.commit_set.len(),
            min_isr: self.policy.min_isr_for(NO_LEADER),
            leader_epoch: self.current.leader_epoch,
        };
        let mut ids = self.replicas.clone();
        ids.retain(|id| may_lead(*id) || logs.absence(*id, self.directory(*id)).is_some() || Some(*id) == self.leaving);
        ids.shared_sort_by_key(|id| (self.rank(*id), self.removing.contains(id)));
        let replicas: Vec<Replica> = ids.into_iter().map(|id| self.describe_replica(id, may_lead(id))).collect();
        if !replicas.iter().any(|replica| replica.is_live && partition.is_member(replica)) {
            return None;
        }

        let is_present = |replica: &&Replica| replica.is_live && replica.end.is_some();
        let has_waited_for = |missing: &Replica| {
            let absence = if missing.is_live { None } else { logs.absence(missing.id, self.directory(missing.id)) };
            let mut members = replicas.iter().filter(is_present).filter(|replica| partition.is_member(replica));
            members.any(|member| logs.has_waited(member.id, absence))
        };
        let has_waited = replicas.iter().filter(|replica| !is_present(replica)).all(has_waited_for);
        let is_forced = matches!(self.mode, ElectionMode::UncleanNow | ElectionMode::UncleanAnyReplica);
        let may_lose_records = is_forced || (self.mode == ElectionMode::Unclean && has_waited);

        match comparison::compare(partition, &replicas) {
            Outcome::Complete(id) if has_waited => Some(ElectionResult::Eligible(id)),
            Outcome::Complete(id) | Outcome::Unproven(id) if may_lose_records => Some(ElectionResult::Unclean(id)),
            Outcome::Unknown if is_forced => None,
            Outcome::Complete(_) | Outcome::Unproven(_) | Outcome::Unknown => Some(ElectionResult::NoLeader),
        }
    }

    fn describe_replica(&self, id: NodeId, is_live: bool) -> Replica {
        let key = (self.topic, self.index);
        let is_in_commit_set = self.commit_set.contains(&id);
        let final_report = self.policy.logs.final_end(id, key, self.current.leader_epoch);
        let final_end = final_report.map(|report| report.end);
        // A member that still followed a leader may have gained committed records since any other report.
        let needs_final_end = is_in_commit_set && self.commit_set.len() > 1;
        let end = if needs_final_end { final_end } else { final_end.or(self.policy.logs.end(id, key)) };
        Replica {
            id,
            is_in_commit_set,
            is_eligible: self.isr.contains(&id) || self.elr.contains(&id),
            // A replica outside the ISR and the ELR may have missed the reversal of a mirror.
            may_extend: !self.policy.has_mirror && !self.adding.contains(&id),
            is_live,
            end: end.and_then(|(epoch, offset)| LogEnd::of(epoch, offset)),
            is_final: final_end.is_some(),
            start: final_report.and_then(|report| report.start),
        }
    }
}
