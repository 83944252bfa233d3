//! Why records may leave a disk or the bucket, and whether they are deleted or set aside.
//!
//! A user's order, a tail that was never committed and a complete copy elsewhere allow a deletion. Anything else sets the
//! records aside. Absence is no evidence: a missing file, an empty listing or a short peer justifies no deletion.
//!
//! Whatever removes records takes one of the permissions here. Their fields are private, and each constructor decides from
//! the evidence for its reason.

mod cause;
mod cleanup;
mod objects;
mod replica;
mod start;

pub use cause::Cause;
pub use cleanup::{Cleanup, CommittedLog, EarlyRoll, Retention};
pub use objects::{ObjectIndex, ObsoleteObjects};
pub use replica::{FormerReplica, ReplicaHistory};
pub use start::{LogStart, StartReason, Trim};

use kq_base::types::{Epoch, Millis, Offset};
use std::fmt;

/// The permission to remove a log, its tail, or records that are set aside.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Removal(Outcome);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    Delete(Deletion),
    SetAside(Cause),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Deletion {
    Request,
    BelowStart,
    DeletedTopic,
    NeverCommitted,
    Reassigned,
    Recopied,
    GraceOver,
    SpaceNeeded,
}

/// What a replica knows of records that its leader lacks.
#[derive(Clone, Copy, Debug)]
pub struct Tail {
    pub first_offset: Offset,
    pub first_epoch: Epoch,
    pub high_watermark: Offset,
    /// The last leader epoch that began with an unclean election, a leader that had crashed, or an incomplete handover.
    pub unverified_epoch: Option<Epoch>,
    /// The metadata counts the replica as having every committed record, as a member of the ISR or ELR.
    pub is_eligible: bool,
    /// A mirror controls the partition, and may have reversed.
    pub is_mirrored: bool,
}

/// The leader lacks committed records for no recorded reason, and this replica can take its place.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IncompleteLeader;

impl Removal {
    /// For tests that drive storage themselves.
    #[cfg(any(test, feature = "flaws"))]
    pub fn unchecked() -> Removal {
        Removal::deleting(Deletion::Request)
    }

    /// Nothing is destroyed, so this needs no evidence.
    pub fn setting_aside(cause: Cause) -> Removal {
        Removal(Outcome::SetAside(cause))
    }

    /// A high watermark may be stale, so only a leader that has kept all of its records proves a tail uncommitted.
    pub fn of_tail(tail: Tail) -> Result<Removal, IncompleteLeader> {
        let is_committed = tail.first_offset < tail.high_watermark;
        let is_unverified = tail.unverified_epoch.is_some_and(|epoch| epoch > tail.first_epoch);
        Ok(match (is_committed, is_unverified) {
            (true, _) if tail.is_mirrored => Removal::setting_aside(Cause::FailBack),
            (true, _) if tail.is_eligible => return Err(IncompleteLeader),
            (_, true) => Removal::setting_aside(Cause::Election),
            (true, false) => Removal::setting_aside(Cause::Diverged),
            (false, false) => Removal::deleting(Deletion::NeverCommitted),
        })
    }

    /// For the records that a follower skips when it moves from `start` to `new_start`.
    pub fn of_restart(start: Offset, new_start: Offset, leader: LogStart) -> Removal {
        match new_start <= start.max(leader.agreed()) {
            true => Removal::deleting(Deletion::BelowStart),
            false => Removal::setting_aside(Cause::LogStart),
        }
    }

    /// For a log from `start` on that is copied again from a leader that has verified its own.
    pub fn of_recopy(start: Offset, leader: LogStart) -> Removal {
        match leader.lacked_from(start).is_empty() {
            true => Removal::deleting(Deletion::Recopied),
            false => Removal::setting_aside(Cause::LogStart),
        }
    }

    /// For records of `topic` that are set aside, if that is the topic for which a user's request was authorized.
    pub fn of_request(authorized_topic: &str, topic: &str) -> Option<Removal> {
        (authorized_topic == topic).then_some(Removal::deleting(Deletion::Request))
    }

    /// For records that are set aside and end at `end`, once their partition has deleted those offsets.
    pub fn of_passed_range(end: Offset, start: LogStart) -> Option<Removal> {
        (end <= start.agreed()).then_some(Removal::deleting(Deletion::BelowStart))
    }

    /// For a log that is set aside, and whose last leader epoch ends at `last`. `copied` is the end of that epoch in the
    /// in-sync replica that has replaced it.
    pub fn of_replaced_log(last: (Epoch, Offset), copied: (Epoch, Offset)) -> Option<Removal> {
        (last.0 == copied.0 && last.1 <= copied.1).then_some(Removal::deleting(Deletion::Recopied))
    }

    pub fn of_grace_period(cause: Cause, expires_at: Millis, now: Millis) -> Option<Removal> {
        (cause.has_grace_period() && expires_at <= now).then_some(Removal::deleting(Deletion::GraceOver))
    }

    pub fn of_full_disk(cause: Cause, missing_bytes: u64) -> Option<Removal> {
        (cause.has_grace_period() && missing_bytes > 0).then_some(Removal::deleting(Deletion::SpaceNeeded))
    }

    /// Why the records must be set aside first, unless they may be deleted.
    pub fn cause(self) -> Option<Cause> {
        match self.0 {
            Outcome::Delete(_) => None,
            Outcome::SetAside(cause) => Some(cause),
        }
    }

    fn deleting(reason: Deletion) -> Removal {
        Removal(Outcome::Delete(reason))
    }
}

impl fmt::Display for Removal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Outcome::Delete(reason) = self.0 else { return f.write_str("the records are set aside") };
        f.write_str(match reason {
            Deletion::Request => "a user has asked for it",
            Deletion::BelowStart => "the log start offset has passed the records",
            Deletion::DeletedTopic => "the topic was deleted",
            Deletion::NeverCommitted => "the records were never committed",
            Deletion::Reassigned => "the replica has moved to another broker",
            Deletion::Recopied => "the log is copied again from its leader",
            Deletion::GraceOver => "log.set.aside.grace.ms has passed",
            Deletion::SpaceNeeded => "the log directory is nearly full",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_tail_that_was_never_committed_is_deleted() {
        let tail = Tail {
            first_offset: 10,
            first_epoch: 4,
            high_watermark: 10,
            unverified_epoch: Some(4),
            is_eligible: true,
            is_mirrored: false,
        };
        let committed = Tail { high_watermark: 11, ..tail };
        let cause = |tail| Removal::of_tail(tail).map(Removal::cause);
        assert_eq!(cause(tail), Ok(None));
        assert_eq!(cause(Tail { unverified_epoch: Some(5), ..tail }), Ok(Some(Cause::Election)));
        assert_eq!(cause(committed), Err(IncompleteLeader));
        assert_eq!(cause(Tail { is_eligible: false, ..committed }), Ok(Some(Cause::Diverged)));
        assert_eq!(cause(Tail { is_mirrored: true, ..committed }), Ok(Some(Cause::FailBack)));
    }
}
