//! The choice of a leader among replicas that have crashed (rules 12 and 37).
//!
//! Any of those replicas may have lost the end of its log, so the longest log leads. The controller and the model in
//! `tests/sim/model` both call [`compare`], so the model checks the rule that ships.

use kq_base::simulation::Flaw;
use kq_base::types::{Epoch, NodeId, Offset, changes_producers};

/// A replica whose log still exists, as far as the controller knows.
#[derive(Clone, Copy, Debug)]
pub struct Replica {
    pub id: NodeId,
    pub is_in_commit_set: bool,
    /// Whether it is in the ISR or the ELR.
    pub is_eligible: bool,
    /// Whether it may lead in place of a member whose log is shorter.
    pub may_extend: bool,
    /// Whether it could lead now.
    pub is_live: bool,
    /// Its latest report.
    pub end: Option<LogEnd>,
    /// It has made that report after it stopped fetching, so no deposed leader can commit more with its help. A replica that
    /// is no member has also synced its log.
    pub is_final: bool,
    /// The log start offset, which only a final report has.
    pub start: Option<ReportedStart>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReportedStart {
    pub offset: Offset,
    /// A DeleteRecords request has set the offset.
    pub is_requested: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogEnd {
    /// The epoch of the last record. `None` if the log is empty, or if all of its records have been deleted.
    pub last_epoch: Option<Epoch>,
    pub offset: Offset,
}

/// The partition's metadata, as far as the comparison depends on it.
#[derive(Clone, Copy, Debug)]
pub struct Partition {
    pub commit_set_size: usize,
    pub min_isr: usize,
    pub leader_epoch: Epoch,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// This replica has every committed record.
    Complete(NodeId),
    /// This replica has the longest of too few logs.
    Unproven(NodeId),
    /// No member is live and has reported its log.
    Unknown,
}

impl LogEnd {
    /// Takes the values of a heartbeat, where a negative offset stands for a log that is not open.
    pub fn of(last_epoch: Epoch, offset: Offset) -> Option<LogEnd> {
        if offset < 0 {
            return None;
        }
        let has_records = last_epoch >= 0 && offset > 0;
        Some(LogEnd { last_epoch: has_records.then_some(last_epoch), offset })
    }

    /// Only committed records are deleted. So a log without records is longer only if it ends later, whatever the epochs.
    fn is_longer_than(self, other: LogEnd) -> bool {
        match (self.last_epoch, other.last_epoch) {
            (Some(epoch), Some(other_epoch)) => (epoch, self.offset) > (other_epoch, other.offset),
            (None, _) | (_, None) => self.offset > other.offset,
        }
    }
}

impl Replica {
    /// The offset below which DeleteRecords is known to have deleted this replica's records.
    fn deleted_below(&self) -> Offset {
        match self.start {
            Some(ReportedStart { offset, is_requested: true }) => offset,
            _ => 0,
        }
    }
}

impl Partition {
    /// Whether a replica is among those that have had every committed record. A set of one leaves nothing to compare.
    pub(crate) fn is_member(self, replica: &Replica) -> bool {
        if self.commit_set_size > 1 { replica.is_in_commit_set } else { replica.is_eligible }
    }

    /// A mirror's cutover fixes where the copied records end. A former member may have more, which must not come back.
    fn has_cutover_after(self, end: LogEnd) -> bool {
        end.last_epoch.is_some_and(|epoch| changes_producers(epoch, self.leader_epoch))
    }
}

/// Chooses among `replicas`. Of equal logs, the first one wins.
pub fn compare(partition: Partition, replicas: &[Replica]) -> Outcome {
    let present = || replicas.iter().filter_map(|replica| Some((replica, live_end(partition, replicas, replica)?)));
    let Some((member, member_end)) = longest(present().filter(|(replica, _)| partition.is_member(replica))) else {
        return Outcome::Unknown;
    };

    // A disk may lose even synced records, so a former member leads if its log is sure to extend that of the best member.
    let is_rival = |replica: &Replica, end: LogEnd| {
        replica.may_extend && !partition.is_member(replica) && !partition.has_cutover_after(end)
    };
    let longer = || present().filter(|(replica, end)| is_rival(replica, *end) && end.is_longer_than(member_end));
    let extends = |end: LogEnd| member_end.offset == 0 || end.last_epoch == member_end.last_epoch;
    let have_commits_ended = present().any(|(replica, _)| partition.is_member(replica) && replica.is_final);
    // DeleteRecords waits only for the members. What all of them have deleted must not come back.
    let members = present().filter(|(replica, _)| partition.is_member(replica));
    let deleted_below = members.map(|(replica, _)| replica.deleted_below()).min().unwrap_or(0);
    let has_missed_deletion = |replica: &Replica| replica.start.is_some_and(|start| start.offset < deleted_below);
    let extension = longest(longer().filter(|(replica, end)| {
        have_commits_ended && replica.is_final && extends(*end) && !has_missed_deletion(replica)
    }));
    let best = extension.map_or(member.id, |(replica, _)| replica.id);

    // A later epoch is either a deposed leader's, or one that the member has lost. Only another member can decide that.
    let present_members = present().filter(|(replica, _)| partition.is_member(replica)).count();
    let lacks_member = present_members < replicas.iter().filter(|replica| partition.is_member(replica)).count();
    let is_disputed = lacks_member && longer().any(|(_, end)| end.last_epoch != member_end.last_epoch);

    let has_enough_logs = present().count() >= partition.min_isr.min(replicas.len());
    let has_pair = present().filter(|(replica, _)| replica.is_in_commit_set).count() >= 2;
    let has_synced_log = partition.commit_set_size == 0 || has_pair;
    let is_proven = (has_synced_log && has_enough_logs) || Flaw::UnsyncedMemberElected.is_planted();
    if is_proven && !is_disputed { Outcome::Complete(best) } else { Outcome::Unproven(best) }
}

fn live_end(partition: Partition, replicas: &[Replica], replica: &Replica) -> Option<LogEnd> {
    if !replica.is_live {
        return None;
    }
    let mut end = replica.end?;
    if Flaw::EmptyLogBorrowsEpoch.is_planted() && end.last_epoch.is_none() {
        let members = replicas.iter().filter(|other| partition.is_member(other));
        end.last_epoch = members.filter_map(|other| other.end?.last_epoch).max();
    }
    Some(end)
}

/// Logs with and without records are ordered differently, so each kind has its own best one first.
fn longest<'a>(logs: impl Iterator<Item = (&'a Replica, LogEnd)> + Clone) -> Option<(&'a Replica, LogEnd)> {
    let longer = |best: (&'a Replica, LogEnd), other: (&'a Replica, LogEnd)| {
        if other.1.is_longer_than(best.1) { other } else { best }
    };
    let with_records = logs.clone().filter(|(_, end)| end.last_epoch.is_some()).reduce(longer);
    let without_records = logs.filter(|(_, end)| end.last_epoch.is_none()).reduce(longer);
    with_records.into_iter().chain(without_records).reduce(longer)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SET_OF_THREE: Partition = Partition { commit_set_size: 3, min_isr: 2, leader_epoch: 9 };

    /// Compares members with the IDs 1, 2 and 3. Each has its last epoch, its end offset, and whether it is live.
    fn check(logs: [(Epoch, Offset, bool); 3], expected: Outcome) {
        let member = |(id, (epoch, offset, is_live)): (NodeId, (Epoch, Offset, bool))| Replica {
            id,
            is_in_commit_set: true,
            is_eligible: true,
            may_extend: true,
            is_live,
            end: LogEnd::of(epoch, offset),
            is_final: true,
            start: None,
        };
        let replicas: Vec<Replica> = (1..).zip(logs).map(member).collect();
        assert_eq!(compare(SET_OF_THREE, &replicas), expected, "{logs:?}");
    }

    #[test]
    fn an_empty_log_loses_whatever_an_absent_member_has_reported() {
        check([(-1, 0, true), (0, 1, true), (1, 2, false)], Outcome::Complete(2));
        check([(5, 0, true), (0, 1, true), (1, 2, false)], Outcome::Complete(2));
    }

    #[test]
    fn a_log_whose_records_are_deleted_counts_by_its_offset() {
        check([(-1, 7, true), (0, 9, true), (1, 12, false)], Outcome::Complete(2));
        check([(-1, 9, true), (3, 7, true), (1, 12, false)], Outcome::Complete(1));
        check([(-1, 7, true), (1, 9, true), (2, 8, true)], Outcome::Complete(3));
    }

    #[test]
    fn a_former_member_brings_back_no_records_from_before_a_cutover() {
        let replica = |id: NodeId, is_eligible: bool, offset: Offset| Replica {
            id,
            is_in_commit_set: false,
            is_eligible,
            may_extend: true,
            is_live: true,
            end: LogEnd::of(0, offset),
            is_final: true,
            start: None,
        };
        let replicas = [replica(1, false, 47), replica(2, true, 38)];
        let partition = Partition { commit_set_size: 0, ..SET_OF_THREE };
        assert_eq!(compare(partition, &replicas), Outcome::Complete(1));
        let promoted = Partition { leader_epoch: kq_base::types::PROMOTED_EPOCH, ..partition };
        assert_eq!(compare(promoted, &replicas), Outcome::Complete(2));
    }

    #[test]
    fn a_former_member_brings_back_no_records_that_all_members_have_deleted_on_request() {
        let replica = |id: NodeId, end: Offset, start: Offset, is_requested: bool| Replica {
            id,
            is_in_commit_set: false,
            is_eligible: id != 1,
            may_extend: true,
            is_live: true,
            end: LogEnd::of(0, end),
            is_final: true,
            start: Some(ReportedStart { offset: start, is_requested }),
        };
        let leader = |former_start: Offset, starts: [Offset; 2], is_requested: bool| {
            let former = replica(1, 78, former_start, false);
            let replicas = [former, replica(2, 73, starts[0], is_requested), replica(3, 73, starts[1], is_requested)];
            compare(Partition { commit_set_size: 0, ..SET_OF_THREE }, &replicas)
        };
        assert_eq!(leader(0, [9, 9], true), Outcome::Complete(2));
        assert_eq!(leader(9, [9, 9], true), Outcome::Complete(1));
        assert_eq!(leader(0, [9, 0], true), Outcome::Complete(1), "the deletion was not acknowledged");
        assert_eq!(leader(0, [9, 9], false), Outcome::Complete(1), "retention deletes them again");
    }

    #[test]
    fn one_member_proves_nothing() {
        check([(1, 9, true), (1, 9, false), (1, -1, true)], Outcome::Unproven(1));
        check([(1, 9, false), (1, 9, false), (1, -1, true)], Outcome::Unknown);
    }
}
