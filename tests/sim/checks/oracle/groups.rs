//! Expected state of each group: assignments by generation, and committed offsets.

use super::offsets::Offsets;
use kq_base::types::Millis;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Deref, DerefMut};

/// Topic name and partition index.
pub type TopicPartition = (String, i32);

/// The instance id of a static member, otherwise the member id.
pub type Owner = String;

/// A leader's assignment, by owner.
pub type Assignments = BTreeMap<Owner, BTreeSet<TopicPartition>>;

/// The partitions that a consumer protocol member believes it owns.
#[derive(Default)]
struct Holding {
    parts: BTreeSet<TopicPartition>,
    /// The coordinator must consider the member alive until this time.
    valid_until: Millis,
}

/// Reason why a commit must be rejected, determined when it was sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RejectReason {
    /// A member has received its assignment for this generation, and the commit is from an earlier one.
    Generation(i32),
    /// Another member owns the partition.
    Owner(TopicPartition, Owner),
}

#[derive(Default)]
pub struct Group {
    /// Assignments sent by leaders, per generation. There are several if a crash made a generation start twice.
    sent: BTreeMap<i32, Vec<Assignments>>,
    /// The owner of each partition, per generation, as received by members.
    check_assignment: BTreeMap<i32, BTreeMap<TopicPartition, Owner>>,
    /// Owned partitions of each consumer protocol member.
    held: BTreeMap<Owner, Holding>,
    /// The last classic process that has joined with each instance id and no member id, and when it got the response.
    takeovers: BTreeMap<Owner, (usize, Millis)>,
    offsets: Offsets,
}

impl Deref for Group {
    type Target = Offsets;
    fn deref(&self) -> &Offsets {
        &self.offsets
    }
}

impl DerefMut for Group {
    fn deref_mut(&mut self) -> &mut Offsets {
        &mut self.offsets
    }
}

impl Group {
    /// Records the assignment that a leader sends.
    pub fn assigning(&mut self, generation: i32, shares: Assignments) {
        self.sent.entry(generation).or_default().push(shares);
    }

    /// Checks the assignment that a classic member received.
    ///
    /// # Errors
    /// Another member received one of the partitions in this generation, or the leader never sent this assignment.
    pub fn check_assignment(
        &mut self,
        generation: i32,
        owner: &str,
        parts: &BTreeSet<TopicPartition>,
    ) -> Result<(), String> {
        let none = BTreeSet::new();
        let sent = self.sent.get(&generation);
        let is_sent = |shares: &Assignments| shares.get(owner).unwrap_or(&none) == parts;
        if !sent.is_some_and(|sent| sent.iter().any(is_sent)) {
            return Err(format!("{owner} received {parts:?} in generation {generation}, but its leader sent {sent:?}"));
        }
        let owners = self.check_assignment.entry(generation).or_default();
        for part in parts {
            let other = owners.insert(part.clone(), owner.to_owned()).filter(|other| other != owner);
            if let Some(other) = other {
                return Err(format!("{part:?} belongs to {other} and to {owner} in generation {generation}"));
            }
        }
        Ok(())
    }

    /// Checks that a consumer protocol member may own `parts`. The coordinator must consider it alive until
    /// `valid_until`.
    ///
    /// # Errors
    /// Another live member has not revoked one of the partitions.
    pub fn holds(
        &mut self,
        now: Millis,
        owner: &str,
        parts: &BTreeSet<TopicPartition>,
        valid_until: Millis,
    ) -> Result<(), String> {
        self.held.insert(owner.to_owned(), Holding { parts: parts.clone(), valid_until });
        if valid_until <= now {
            return Ok(());
        }
        let others = self.held.iter().filter(|(other, held)| *other != owner && held.valid_until > now);
        for (other, held) in others {
            if let Some(part) = held.parts.intersection(parts).next() {
                return Err(format!("{part:?} is assigned to {owner}, but {other} has not revoked it"));
            }
        }
        Ok(())
    }

    /// Records that a classic process replaces any other with its instance id, at some time up to `until`.
    pub fn takes_over(&mut self, owner: &str, process: usize, until: Millis) {
        self.takeovers.insert(owner.to_owned(), (process, until));
    }

    /// Whether another process may have replaced this one after it sent a heartbeat. As in Kafka, the partitions are
    /// then free once the new process has given them up, whatever the response says.
    pub fn may_be_replaced(&self, owner: &str, process: usize, sent_at: Millis) -> bool {
        self.takeovers.get(owner).is_some_and(|(other, until)| *other != process && sent_at <= *until)
    }

    /// Records that a member reports owning only `parts`.
    pub fn reports_owned(&mut self, owner: &str, parts: &BTreeSet<TopicPartition>) {
        if let Some(held) = self.held.get_mut(owner) {
            held.parts.retain(|part| parts.contains(part));
        }
    }

    /// Records a successful heartbeat: the coordinator must consider the member alive until `valid_until`.
    ///
    /// An expired session is not revived: as in Kafka, a loading coordinator reports success to any classic member.
    pub fn extend_session(&mut self, now: Millis, owner: &str, valid_until: Millis) {
        if let Some(held) = self.held.get_mut(owner).filter(|held| held.valid_until > now) {
            held.valid_until = valid_until;
        }
    }

    /// Records that any session may have ended early.
    pub fn end_sessions(&mut self) {
        self.held.clear();
    }

    /// Records that a member left or was removed.
    pub fn gone(&mut self, owner: &str) {
        self.held.remove(owner);
    }

    /// Records a topic deletion. Its partitions lose their owners, and the name may be reused.
    pub fn deleting_topic(&mut self, topic: &str) {
        for held in self.held.values_mut() {
            held.parts.retain(|(name, _)| name != topic);
        }
        self.offsets.begin_deletion(Some(topic));
    }

    /// Records that the group may have been deleted. A recreated group restarts its generations.
    pub fn reset_generations(&mut self) {
        self.check_assignment.clear();
    }

    /// Returns the reason, if any, why a commit that `owner` sends now must be rejected.
    pub fn reject_reason(
        &self,
        now: Millis,
        owner: &str,
        generation: Option<i32>,
        parts: &[TopicPartition],
    ) -> Option<RejectReason> {
        let last = self.check_assignment.last_key_value().map(|(last, _)| *last);
        if let (Some(last), Some(generation)) = (last, generation)
            && generation < last
        {
            return Some(RejectReason::Generation(last));
        }
        let is_others = |(other, held): (&Owner, &Holding)| -> Option<RejectReason> {
            let part = parts.iter().find(|part| held.parts.contains(*part))?;
            (other != owner && held.valid_until > now).then(|| RejectReason::Owner(part.clone(), other.clone()))
        };
        self.held.iter().find_map(is_others)
    }

    /// Checks a commit that was accepted although `bar` applied when it was sent.
    ///
    /// # Errors
    /// `bar` still applies.
    pub fn check_accepted_commit(&self, now: Millis, bar: &RejectReason) -> Result<(), String> {
        match bar {
            RejectReason::Generation(last) if self.check_assignment.contains_key(last) => {
                Err(format!("a commit from a generation before {last} was accepted"))
            }
            RejectReason::Owner(part, other)
                if self.held.get(other).is_some_and(|held| held.parts.contains(part) && held.valid_until > now) =>
            {
                Err(format!("a commit for {part:?} was accepted, but {other} owns it"))
            }
            _ => Ok(()),
        }
    }
}
