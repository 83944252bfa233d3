//! The meanings of an AlterPartition request and of its result, for both the brokers and the controller.
//!
//! Kafka takes this request only from a leader. kq has two more uses for it, which differ only in the proposed ISR.

use super::{PartitionImage, PartitionState};
use kq_base::types::{ErrorCode, NodeId};

/// A member's broker epoch that the controller does not check.
pub const UNCHECKED_BROKER_EPOCH: i64 = -1;

/// The purpose of a proposed ISR.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IsrIntent {
    /// The leader sets the ISR, as in Kafka.
    Set,
    /// A member, which may be the leader, leaves the ISR. It proposes [`isr_to_resign`].
    Resign,
    /// A follower in the ISR or ELR asks to replace a leader that lacks committed records. It proposes
    /// [`isr_to_depose_leader`].
    DeposeLeader,
}

/// The effect of a proposal that the controller has accepted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum IsrOutcome {
    SameLeader(PartitionState),
    /// As in Kafka, a reply carries this as the error NEW_LEADER_ELECTED.
    NewLeader,
}

impl IsrIntent {
    /// Returns `None` if only the leader may propose this ISR, and the sender is another broker.
    pub(crate) fn parse(sender: NodeId, proposed: &[(NodeId, i64)], partition: &PartitionImage) -> Option<IsrIntent> {
        let is_member = partition.isr.contains(&sender);
        let members = proposed.iter().map(|(id, _)| *id);
        if is_member && partition.isr.len() > 1 && members.eq(other_members(sender, partition)) {
            return Some(IsrIntent::Resign);
        }
        if sender == partition.leader {
            return Some(IsrIntent::Set);
        }

        let is_only_sender = matches!(proposed, [(id, _)] if *id == sender);
        let is_eligible = is_member || partition.elr.contains(&sender);
        (is_only_sender && is_eligible && partition.leader >= 0).then_some(IsrIntent::DeposeLeader)
    }
}

impl IsrOutcome {
    /// Parses one result of a reply. An error that remains is a refusal.
    pub fn parse(result: Result<PartitionState, ErrorCode>) -> Result<IsrOutcome, ErrorCode> {
        match result {
            Ok(state) => Ok(IsrOutcome::SameLeader(state)),
            Err(ErrorCode::NewLeaderElected) => Ok(IsrOutcome::NewLeader),
            Err(code) => Err(code),
        }
    }

    pub fn into_reply(self) -> Result<PartitionState, ErrorCode> {
        match self {
            IsrOutcome::SameLeader(state) => Ok(state),
            IsrOutcome::NewLeader => Err(ErrorCode::NewLeaderElected),
        }
    }
}

/// The current ISR, in its order, without the sender.
pub fn isr_to_resign(sender: NodeId, partition: &PartitionImage) -> Vec<(NodeId, i64)> {
    other_members(sender, partition).map(|id| (id, UNCHECKED_BROKER_EPOCH)).collect()
}

/// Only the sender.
pub fn isr_to_depose_leader(sender: NodeId) -> Vec<(NodeId, i64)> {
    vec![(sender, UNCHECKED_BROKER_EPOCH)]
}

fn other_members(sender: NodeId, partition: &PartitionImage) -> impl Iterator<Item = NodeId> {
    partition.isr.iter().copied().filter(move |id| *id != sender)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::NO_LEADER;

    /// Broker 4 is in the ELR, and broker 5 is out of sync.
    fn partition(leader: NodeId, isr: &[NodeId]) -> PartitionImage {
        PartitionImage {
            leader,
            leader_epoch: 0,
            partition_epoch: 0,
            replicas: vec![1, 2, 3, 4, 5],
            directories: Vec::new(),
            isr: isr.to_vec(),
            elr: vec![4],
            last_known_elr: Vec::new(),
            adding: Vec::new(),
            removing: Vec::new(),
            recovering: false,
        }
    }

    fn intent(sender: NodeId, isr: &[NodeId], partition: &PartitionImage) -> Option<IsrIntent> {
        let proposed: Vec<_> = isr.iter().map(|id| (*id, 7)).collect();
        IsrIntent::parse(sender, &proposed, partition)
    }

    #[test]
    fn a_list_of_one_deposes_the_leader_only_if_an_eligible_follower_names_itself() {
        let led = partition(1, &[1, 2, 3]);
        assert_eq!(isr_to_depose_leader(2), [(2, -1)]);
        assert_eq!(intent(2, &[2], &led), Some(IsrIntent::DeposeLeader));
        assert_eq!(intent(4, &[4], &led), Some(IsrIntent::DeposeLeader));
        assert_eq!(intent(1, &[1], &led), Some(IsrIntent::Set));
        assert_eq!(intent(5, &[5], &led), None);
        assert_eq!(intent(2, &[3], &led), None);
        assert_eq!(intent(2, &[2], &partition(NO_LEADER, &[2])), None);
    }

    #[test]
    fn a_member_resigns_by_naming_exactly_the_other_members() {
        let led = partition(1, &[1, 2, 3]);
        assert_eq!(isr_to_resign(2, &led), [(1, -1), (3, -1)]);
        assert_eq!(intent(2, &[1, 3], &led), Some(IsrIntent::Resign));
        assert_eq!(intent(1, &[2, 3], &led), Some(IsrIntent::Resign));
        assert_eq!(intent(2, &[3, 1], &led), None);
        assert_eq!(intent(4, &[1, 2, 3], &led), None);
        assert_eq!(intent(1, &[], &partition(1, &[1])), Some(IsrIntent::Set));
    }

    #[test]
    fn a_new_leader_is_a_success_with_an_error_code() {
        assert_eq!(IsrOutcome::NewLeader.into_reply(), Err(ErrorCode::NewLeaderElected));
        assert_eq!(IsrOutcome::parse(Err(ErrorCode::InvalidRequest)), Err(ErrorCode::InvalidRequest));

        let state = PartitionState { leader: 1, leader_epoch: 2, partition_epoch: 3, isr: vec![1], recovering: false };
        for outcome in [IsrOutcome::NewLeader, IsrOutcome::SameLeader(state)] {
            assert_eq!(IsrOutcome::parse(outcome.clone().into_reply()), Ok(outcome));
        }
    }
}
