//! Why records may leave a disk or the bucket, and whether they are deleted or set aside.
//!
//! A user's order, a tail that was never committed and a complete copy elsewhere allow a deletion. Anything else sets the
//! records aside. Absence is no evidence: a missing file, an empty listing or a short peer justifies no deletion.

use crate::types::{Epoch, Offset};
use std::fmt;

/// A reason that allows a deletion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Deletion {
    /// DeleteRecords, an operator's command, or the program that embeds the log.
    Order,
    /// The leader, or the source of a mirror or a restore, starts there. Its start moves only for a reason of this type.
    SourceStart,
    DeletedTopic,
    NeverCommitted,
    /// The metadata has moved the replica to another broker.
    Reassigned,
    /// The bucket has the records.
    Uploaded,
    /// The leader has verified its log, which is copied again.
    Recopied,
    /// A snapshot that is on disk replaces the records.
    Snapshot,
    /// Records that were set aside have outlived their grace period.
    GraceOver,
    /// Records that were set aside for a grace period make room in a directory that is nearly full.
    SpaceNeeded,
}

/// Why records are set aside.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// The leader was elected uncleanly or after its own crash, and lacks them.
    Election,
    /// The leader lacks committed records, and has committed others in their place.
    Diverged,
    FailBack,
    /// Recovery has cut the log at damage before them.
    Damage,
    /// As `Damage`, in the only copy of the metadata.
    DamagedMetadata,
    /// The write-ahead log had them, and their partition's directory was gone.
    MissingLog,
    /// The metadata does not place their directory on this broker.
    UnknownReplica,
}

/// The permission to remove records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Removal(Result<Deletion, Cause>);

/// What a replica knows of records that its leader lacks.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Tail {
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
pub(crate) struct IncompleteLeader;

impl Removal {
    pub fn deleting(reason: Deletion) -> Removal {
        Removal(Ok(reason))
    }

    pub(crate) fn setting_aside(cause: Cause) -> Removal {
        Removal(Err(cause))
    }

    /// A high watermark may be stale, so only a leader that has kept all of its records proves a tail uncommitted.
    pub(crate) fn of_tail(tail: Tail) -> Result<Removal, IncompleteLeader> {
        let is_committed = tail.first_offset < tail.high_watermark;
        let is_unverified = tail.unverified_epoch.is_some_and(|epoch| epoch > tail.first_epoch);
        Ok(Removal(match (is_committed, is_unverified) {
            (true, _) if tail.is_mirrored => Err(Cause::FailBack),
            (true, _) if tail.is_eligible => return Err(IncompleteLeader),
            (_, true) => Err(Cause::Election),
            (true, false) => Err(Cause::Diverged),
            (false, false) => Ok(Deletion::NeverCommitted),
        }))
    }

    /// Why the records must be set aside first, unless they may be deleted.
    pub fn cause(self) -> Option<Cause> {
        self.0.err()
    }
}

impl Cause {
    const ALL: [Cause; 7] = [
        Cause::Election,
        Cause::Diverged,
        Cause::FailBack,
        Cause::Damage,
        Cause::DamagedMetadata,
        Cause::MissingLog,
        Cause::UnknownReplica,
    ];

    /// The name on disk and in the API.
    pub fn name(self) -> &'static str {
        match self {
            Cause::Election => "election",
            Cause::Diverged => "diverged",
            Cause::FailBack => "failback",
            Cause::Damage => "damage",
            Cause::DamagedMetadata => "damaged-metadata",
            Cause::MissingLog => "missing-log",
            Cause::UnknownReplica => "unknown-replica",
        }
    }

    /// A later release's cause counts as one that never expires.
    pub(crate) fn from_name(name: &str) -> Cause {
        Cause::ALL.into_iter().find(|cause| cause.name() == name).unwrap_or(Cause::UnknownReplica)
    }

    /// Whether the records go after a grace period, or when their space is needed. The others may be the only copy, and
    /// stay until an operator discards them.
    pub fn has_grace_period(self) -> bool {
        match self {
            Cause::Election | Cause::Diverged | Cause::FailBack | Cause::Damage => true,
            Cause::DamagedMetadata | Cause::MissingLog | Cause::UnknownReplica => false,
        }
    }
}

impl fmt::Display for Deletion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Deletion::Order => "a user has asked for it",
            Deletion::SourceStart => "the log start offset has passed the records",
            Deletion::DeletedTopic => "the topic was deleted",
            Deletion::NeverCommitted => "the records were never committed",
            Deletion::Reassigned => "the replica has moved to another broker",
            Deletion::Uploaded => "the remote store has the records",
            Deletion::Recopied => "the log is copied again from its leader",
            Deletion::Snapshot => "a snapshot replaces the records",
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
        let (committed, cause) =
            (Tail { high_watermark: 11, ..tail }, |tail| Removal::of_tail(tail).map(Removal::cause));
        assert_eq!(cause(tail), Ok(None));
        assert_eq!(cause(Tail { unverified_epoch: Some(5), ..tail }), Ok(Some(Cause::Election)));
        assert_eq!(cause(committed), Err(IncompleteLeader));
        assert_eq!(cause(Tail { is_eligible: false, ..committed }), Ok(Some(Cause::Diverged)));
        assert_eq!(cause(Tail { is_mirrored: true, ..committed }), Ok(Some(Cause::FailBack)));
    }
}
