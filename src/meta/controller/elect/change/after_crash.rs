//! Elections among replicas that are back from a crash (rule 12). Any one may have lost the end of its log, so the logs
//! are compared. The election waits a while for all replicas, and then for as many as a write needs.
//!
//! With a commit set, its members take the place of the ISR and the ELR, and two of them must be among the logs.

use super::{ElectionMode, ElectionResult, PartitionChangeBuilder};
use crate::collections::SharedSort;
use crate::meta::NO_LEADER;
use crate::planted::Flaw;
use crate::types::NodeId;
use std::cmp::Reverse;

impl PartitionChangeBuilder<'_> {
    /// Whether a member of the ISR or ELR reports its log end, as it does from a crash until it leads or has caught up.
    pub fn has_crashed(&self, id: NodeId) -> bool {
        let was_member = self.current.isr.contains(&id) || self.current.elr.contains(&id);
        was_member && id != self.current.leader && self.policy.logs.end(id, (self.topic, self.index)).is_some()
    }

    /// `None` if no member is live, or if an operator asks for an election that no member can win.
    pub(super) fn elect_after_crash(&self, may_lead: &dyn Fn(NodeId) -> bool) -> Option<ElectionResult> {
        let pair_from = Some(&self.commit_set).filter(|set| set.len() > 1 && !Flaw::UnsyncedMemberElected.is_planted());
        let is_member = |id: &NodeId| match pair_from {
            Some(set) => set.contains(id),
            None => self.isr.contains(id) || self.elr.contains(id),
        };
        self.replicas.iter().find(|id| is_member(id) && may_lead(**id))?;
        let is_forced = matches!(self.mode, ElectionMode::UncleanNow | ElectionMode::UncleanAnyReplica);
        let logs = &self.policy.logs;
        // A member that still followed a leader may have gained committed records since any other report.
        let final_end = |id: NodeId| logs.final_end(id, (self.topic, self.index), self.current.leader_epoch);
        let last_epoch = self.commit_set.iter().filter_map(|id| Some(final_end(*id)?.0)).max().unwrap_or(-1);
        let end = |id: NodeId| {
            let end = match pair_from.is_some() && is_member(&id) {
                // A log whose records have all been deleted has only its offset to compare.
                true => final_end(id).map(|(epoch, end)| (if epoch < 0 { last_epoch } else { epoch }, end)),
                false => logs.end(id, (self.topic, self.index)),
            };
            end.filter(|(_, end)| *end >= 0 && may_lead(id))
        };
        let absence = |id: NodeId| logs.absence(id, self.directory(id)).filter(|_| !may_lead(id));
        let may_report = |id: &NodeId| may_lead(*id) || absence(*id).is_some() || Some(*id) == self.leaving;
        let (mut present, missing): (Vec<NodeId>, Vec<NodeId>) =
            self.replicas.iter().copied().filter(may_report).partition(|id| end(*id).is_some());
        present.shared_sort_by_key(|id| (Reverse(end(*id)), self.rank(*id), self.removing.contains(id)));
        let Some((member, (epoch, offset))) =
            present.iter().copied().find(is_member).and_then(|id| Some((id, end(id)?)))
        else {
            return (!is_forced).then_some(ElectionResult::NoLeader);
        };
        let is_ahead = |id: &NodeId| end(*id) > end(member) && end(*id).is_some_and(|(_, end)| end > 0);
        // A replica outside the ISR and ELR may have missed the reversal of a mirror.
        let ahead = || present.iter().copied().filter(|id| is_ahead(id) && !self.policy.has_mirror);
        let has_other_epoch = |id: NodeId| end(id).is_some_and(|(other, _)| other != epoch);
        // Outside the ISR and ELR, a later epoch may be a deposed leader's, whose log lacks committed records.
        let best = ahead().find(|id| (offset == 0 || !has_other_epoch(*id)) && !self.adding.contains(id));
        // It may also show that the member has lost a whole epoch, which only another member can settle.
        let may_lack_epoch = ahead().any(has_other_epoch) && missing.iter().any(is_member);
        let are_enough = missing.is_empty() || (present.len() >= self.policy.min_isr_for(NO_LEADER) && !may_lack_epoch);
        let has_pair = pair_from.is_some() && present.iter().filter(|id| is_member(id)).count() > 1;
        let are_enough =
            are_enough && (has_pair || self.commit_set.is_empty() || Flaw::UnsyncedMemberElected.is_planted());
        let has_waited_for =
            |other: &NodeId| present.iter().any(|id| is_member(id) && logs.has_waited(*id, absence(*other)));
        let has_waited = missing.iter().all(has_waited_for);
        let best = best.unwrap_or(member);
        Some(match self.mode {
            _ if has_waited && are_enough => ElectionResult::Eligible(best),
            ElectionMode::Unclean if has_waited => ElectionResult::Unclean(best),
            _ if is_forced => ElectionResult::Unclean(best),
            _ => ElectionResult::NoLeader,
        })
    }
}
