//! Validates member ids and epochs for a consumer group's offset commits and fetches.

use super::ConsumerGroup;
use super::member::Member;
use super::update::find;
use crate::Refusal;
use kq_base::types::{Epoch, ErrorCode, Partition, TopicId};

/// The sender of an offset commit.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Committer<'c> {
    /// Empty if the sender has no member id.
    pub member_id: &'c str,
    /// The `group.instance.id` of a static member.
    pub instance_id: Option<&'c str>,
    /// The member epoch or generation. Negative if there is none.
    pub epoch: Epoch,
    /// The version of OffsetCommit; `None` for TxnOffsetCommit.
    pub version: Option<i16>,
}

/// Per-partition validation of an accepted commit. A commit with an older epoch may include only partitions that the
/// member has held since that epoch.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CommitCheck<'g>(Option<(&'g Member, Epoch)>);

impl CommitCheck<'_> {
    /// # Errors
    /// `STALE_MEMBER_EPOCH`, or `ILLEGAL_GENERATION` for a classic member. Either fails the whole commit.
    pub(crate) fn partition(&self, topic: &str, id: TopicId, partition: Partition) -> Result<(), Refusal> {
        let Some((member, epoch)) = self.0 else { return Ok(()) };
        let (code, epoch_name) = match member.classic {
            Some(_) => (ErrorCode::IllegalGeneration, "generation id"),
            None => (ErrorCode::StaleMemberEpoch, "member epoch"),
        };
        let text = match member.assignment_epoch(id, partition) {
            None => format!("Partition {topic}-{partition} is not assigned or pending revocation for member."),
            Some(since) if epoch < since => format!(
                "Received {epoch_name} {epoch} is older than assignment epoch {since} for partition {topic}-{partition}."
            ),
            Some(_) => return Ok(()),
        };
        Err(Refusal::new(code, text))
    }
}

impl ConsumerGroup {
    /// Checks that the sender may commit offsets. Each partition must then pass the returned check.
    ///
    /// # Errors
    /// `UNKNOWN_MEMBER_ID`, `STALE_MEMBER_EPOCH`, `ILLEGAL_GENERATION`, `UNSUPPORTED_VERSION`.
    pub(crate) fn check_commit(&self, commit: &Committer<'_>) -> Result<CommitCheck<'_>, Refusal> {
        let is_anonymous = commit.epoch == -1 && commit.member_id.is_empty() && commit.instance_id.is_none();
        let is_simple = commit.epoch < 0 && self.state.members.is_empty();
        if is_simple || (commit.version.is_none() && is_anonymous) {
            return Ok(CommitCheck(None));
        }
        let member = find(&self.state, &self.id, commit.member_id)?;
        let is_classic = member.classic.is_some();
        if !is_classic && commit.version.is_some_and(|version| version < 9) {
            let text = "OffsetCommit version 9 or above must be used by members using the consumer group protocol";
            return Err(Refusal::new(ErrorCode::UnsupportedVersion, text));
        }
        if commit.epoch > member.epoch {
            let received = commit.epoch;
            let known = member.epoch;
            return Err(match is_classic {
                true => Refusal::new(
                    ErrorCode::IllegalGeneration,
                    format!("Received generation id {received} is newer than current member epoch {known}."),
                ),
                false => Refusal::new(
                    ErrorCode::StaleMemberEpoch,
                    format!("Received member epoch {received} is newer than current member epoch {known}."),
                ),
            });
        }
        Ok(CommitCheck((commit.epoch < member.epoch).then_some((member, commit.epoch))))
    }

    /// Checks that a member may fetch offsets. A request with no member id and no epoch is always allowed.
    ///
    /// # Errors
    /// `UNKNOWN_MEMBER_ID`, `STALE_MEMBER_EPOCH`, `ILLEGAL_GENERATION`.
    pub(crate) fn check_fetch(&self, member_id: Option<&str>, epoch: Epoch) -> Result<(), Refusal> {
        if member_id.is_none() && epoch < 0 {
            return Ok(());
        }
        let member = find(&self.state, &self.id, member_id.unwrap_or_default())?;
        let known = member.epoch;
        if epoch == known {
            return Ok(());
        }
        Err(match member.classic {
            Some(_) => Refusal::new(
                ErrorCode::IllegalGeneration,
                format!("The received generation id {epoch} does not match the expected member epoch {known}."),
            ),
            None => Refusal::new(
                ErrorCode::StaleMemberEpoch,
                format!("The received member epoch {epoch} does not match the expected member epoch {known}."),
            ),
        })
    }

    /// Whether the group may be deleted.
    ///
    /// # Errors
    /// `NON_EMPTY_GROUP`.
    pub(crate) fn check_delete(&self) -> Result<(), Refusal> {
        if self.is_empty() { Ok(()) } else { Err(ErrorCode::NonEmptyGroup.into()) }
    }
}
