//! Reconciles a member with its target assignment: revoke first, then assign (KIP-848).
//!
//! A partition is assigned only when no member holds it. A member holds partitions pending revocation until it reports
//! that it no longer owns them or leaves the group, so no partition has two owners.

use super::member::{Held, Member, MemberState, Partitions, holds};
use crate::Refusal;
use kq_base::types::{Epoch, ErrorCode, Partition, TopicId};
use std::collections::BTreeSet;

/// Inputs to one reconciliation step.
pub(super) struct Reconcile<'a> {
    pub target_epoch: Epoch,
    /// The member's target assignment.
    pub target: &'a Partitions,
    /// The member's current subscription, which may be newer than the target.
    pub topics: &'a BTreeSet<TopicId>,
    /// Whether this request changed the subscription.
    pub subscription_changed: bool,
    /// The partitions that the member reports as owned, or `None` if the request omits them.
    pub owned: Option<&'a Partitions>,
    /// Whether another member holds a partition.
    pub is_taken: &'a dyn Fn(TopicId, Partition) -> bool,
}

impl Reconcile<'_> {
    /// Returns the member's next state, which is unchanged if it cannot advance yet.
    pub(crate) fn next(&self, member: &Member) -> Result<Member, Refusal> {
        Ok(match member.state {
            MemberState::Stable if member.epoch != self.target_epoch => self.reconcile_to_target(member),
            MemberState::Stable => self.within_epoch(member),
            MemberState::UnrevokedPartitions if self.still_owns(&member.revoking) => self.within_epoch(member),
            MemberState::UnrevokedPartitions | MemberState::UnreleasedPartitions => self.reconcile_to_target(member),
            MemberState::Unknown if self.owned.is_some_and(Partitions::is_empty) => self.reconcile_to_target(member),
            MemberState::Unknown => {
                let text = "The consumer group member is in a unknown state. The member must abandon all its \
                            partitions and rejoin.";
                return Err(Refusal::new(ErrorCode::FencedMemberEpoch, text));
            }
        })
    }

    /// Also true if the member did not report its owned partitions.
    fn still_owns(&self, revoking: &Held) -> bool {
        let Some(owned) = self.owned else { return true };
        owned.iter().any(|(topic, partitions)| partitions.iter().any(|partition| holds(revoking, *topic, *partition)))
    }

    /// Revokes partitions of unsubscribed topics without waiting for the next target assignment.
    fn within_epoch(&self, member: &Member) -> Member {
        let mut next = member.clone();
        if !self.subscription_changed || member.assigned.keys().all(|topic| self.topics.contains(topic)) {
            return next;
        }
        let lost = |topic: &TopicId| !self.topics.contains(topic);
        for (topic, partitions) in member.assigned.iter().filter(|(topic, _)| lost(topic)) {
            next.revoking.entry(*topic).or_default().extend(partitions);
        }
        next.assigned.retain(|topic, _| !lost(topic));
        next.enter(member.epoch);
        if self.still_owns(&next.revoking) {
            next.state = MemberState::UnrevokedPartitions;
        } else {
            next.revoking.clone_from(&member.revoking);
        }
        next
    }

    fn reconcile_to_target(&self, member: &Member) -> Member {
        let is_target = |topic: TopicId, partition: Partition| {
            self.topics.contains(&topic) && self.target.get(&topic).is_some_and(|of| of.contains(&partition))
        };
        let mut kept = Held::new();
        let mut revoking = Held::new();
        for (topic, partitions) in &member.assigned {
            for (partition, epoch) in partitions {
                let side = if is_target(*topic, *partition) { &mut kept } else { &mut revoking };
                side.entry(*topic).or_default().insert(*partition, *epoch);
            }
        }
        let mut next = member.clone();
        if !revoking.is_empty() && self.still_owns(&revoking) {
            next.enter(member.epoch);
            next.assigned = kept;
            next.revoking = revoking;
            next.state = MemberState::UnrevokedPartitions;
            return next;
        }
        let mut waits = false;
        for (topic, partitions) in self.target.iter().filter(|(topic, _)| self.topics.contains(topic)) {
            for partition in partitions {
                if holds(&kept, *topic, *partition) {
                    continue;
                }
                if (self.is_taken)(*topic, *partition) {
                    waits = true;
                } else {
                    kept.entry(*topic).or_default().insert(*partition, self.target_epoch);
                }
            }
        }
        next.enter(self.target_epoch);
        next.assigned = kept;
        next.revoking = Held::new();
        next.state = if waits { MemberState::UnreleasedPartitions } else { MemberState::Stable };
        next
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq_base::types::Uuid;

    const T: TopicId = Uuid([1; 16]);
    const U: TopicId = Uuid([2; 16]);

    fn held(list: &[(TopicId, Partition, Epoch)]) -> Held {
        let mut held = Held::new();
        for (topic, partition, epoch) in list {
            held.entry(*topic).or_default().insert(*partition, *epoch);
        }
        held
    }

    fn parts(list: &[(TopicId, Partition)]) -> Partitions {
        let mut all = Partitions::new();
        for (topic, partition) in list {
            all.entry(*topic).or_default().insert(*partition);
        }
        all
    }

    struct Case {
        member: Member,
        epoch: Epoch,
        target: Partitions,
        topics: BTreeSet<TopicId>,
        changed: bool,
        owned: Option<Partitions>,
        taken: Vec<(TopicId, Partition)>,
    }

    impl Case {
        fn new(state: MemberState, assigned: Held, revoking: Held) -> Case {
            let member = Member { state, epoch: 10, previous_epoch: 9, assigned, revoking, ..Member::new("m") };
            let topics = [T, U].into();
            let taken = Vec::new();
            Case { member, epoch: 11, target: Partitions::new(), topics, changed: false, owned: None, taken }
        }
        fn run(&self) -> Member {
            let is_taken = |topic: TopicId, partition: Partition| self.taken.contains(&(topic, partition));
            let reconcile = Reconcile {
                target_epoch: self.epoch,
                target: &self.target,
                topics: &self.topics,
                subscription_changed: self.changed,
                owned: self.owned.as_ref(),
                is_taken: &is_taken,
            };
            reconcile.next(&self.member).expect("the member state is valid")
        }
        fn check(&self, state: MemberState, epoch: Epoch, assigned: Held, revoking: Held) {
            let next = self.run();
            assert_eq!((next.state, next.epoch, next.assigned, next.revoking), (state, epoch, assigned, revoking));
        }
    }

    use MemberState::*;

    #[test]
    fn a_stable_member_gains_free_partitions_and_keeps_assignment_epochs() {
        let mut case = Case::new(Stable, held(&[(T, 0, 3)]), Held::new());
        case.target = parts(&[(T, 0), (T, 1)]);
        case.check(Stable, 11, held(&[(T, 0, 3), (T, 1, 11)]), Held::new());
        assert_eq!(case.run().previous_epoch, 10);
    }

    #[test]
    fn a_member_waits_for_unreleased_partitions() {
        let mut case = Case::new(Stable, Held::new(), Held::new());
        case.target = parts(&[(T, 0), (T, 1)]);
        case.taken = vec![(T, 1)];
        case.check(UnreleasedPartitions, 11, held(&[(T, 0, 11)]), Held::new());
        case.member = case.run();
        case.taken = vec![];
        case.check(Stable, 11, held(&[(T, 0, 11), (T, 1, 11)]), Held::new());
    }

    #[test]
    fn revocation_precedes_assignment() {
        let mut case = Case::new(Stable, held(&[(T, 0, 3), (T, 1, 3)]), Held::new());
        case.target = parts(&[(T, 1), (T, 2)]);
        case.check(UnrevokedPartitions, 10, held(&[(T, 1, 3)]), held(&[(T, 0, 3)]));
        case.member = case.run();
        // No progress while the member omits its owned partitions or still owns the revoked one.
        assert_eq!(case.run(), case.member);
        case.owned = Some(parts(&[(T, 0), (T, 1)]));
        assert_eq!(case.run(), case.member);
        case.owned = Some(parts(&[(T, 1)]));
        case.check(Stable, 11, held(&[(T, 1, 3), (T, 2, 11)]), Held::new());
    }

    #[test]
    fn revoked_partition_can_be_reassigned_to_the_same_member() {
        let mut case = Case::new(UnrevokedPartitions, Held::new(), held(&[(T, 0, 3)]));
        case.target = parts(&[(T, 0)]);
        case.owned = Some(Partitions::new());
        case.check(Stable, 11, held(&[(T, 0, 11)]), Held::new());
    }

    #[test]
    fn a_waiting_member_revokes_partitions_outside_its_target() {
        let mut case = Case::new(UnreleasedPartitions, held(&[(T, 0, 3)]), Held::new());
        case.target = parts(&[(U, 0)]);
        case.owned = Some(parts(&[(T, 0)]));
        case.check(UnrevokedPartitions, 10, Held::new(), held(&[(T, 0, 3)]));
    }

    #[test]
    fn an_unsubscribed_topic_is_revoked_immediately() {
        let mut case = Case::new(Stable, held(&[(T, 0, 3), (U, 0, 3)]), Held::new());
        case.epoch = 10;
        case.topics = [U].into();
        case.changed = true;
        case.check(UnrevokedPartitions, 10, held(&[(U, 0, 3)]), held(&[(T, 0, 3)]));
        case.owned = Some(parts(&[(U, 0)]));
        case.check(Stable, 10, held(&[(U, 0, 3)]), Held::new());
        // An outdated target does not reassign the topic.
        let mut case = Case::new(Stable, Held::new(), Held::new());
        case.target = parts(&[(T, 0)]);
        case.topics = [U].into();
        case.check(Stable, 11, Held::new(), Held::new());
    }

    #[test]
    fn unknown_state_requires_a_rejoin() {
        let mut case = Case::new(Unknown, held(&[(T, 0, 3)]), Held::new());
        case.target = parts(&[(T, 0)]);
        case.owned = Some(Partitions::new());
        case.check(Stable, 11, held(&[(T, 0, 3)]), Held::new());
        let empty = Partitions::new();
        let reconcile = Reconcile {
            target_epoch: 11,
            target: &empty,
            topics: &case.topics,
            subscription_changed: false,
            owned: None,
            is_taken: &|_, _| false,
        };
        assert_eq!(reconcile.next(&case.member).unwrap_err().code, ErrorCode::FencedMemberEpoch);
    }
}
