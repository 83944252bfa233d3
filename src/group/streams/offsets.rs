//! Validates member ids and epochs for a streams group's offset commits and fetches.

use super::StreamsGroup;
use crate::Refusal;
use crate::command::{Commit, Identity};
use kq_base::types::{Epoch, ErrorCode};
use std::sync::Arc;

impl StreamsGroup {
    /// Checks the sender and each partition of a commit. An older member epoch is valid for the tasks that the member
    /// has held since then. `version` is that of OffsetCommit, or `None` for TxnOffsetCommit.
    ///
    /// # Errors
    /// UNKNOWN_MEMBER_ID, STALE_MEMBER_EPOCH or UNSUPPORTED_VERSION.
    pub(crate) fn check_commit(&self, commit: &Commit, version: Option<i16>) -> Result<(), Refusal> {
        let Identity { member_id, instance_id, generation: epoch } = &commit.who;
        let is_anonymous = *epoch == -1 && member_id.is_empty() && instance_id.is_none();
        if (*epoch < 0 && self.is_empty()) || (version.is_none() && is_anonymous) {
            return Ok(());
        }
        let current = &self.member(member_id)?.current;
        if version.is_some_and(|version| version < 9) {
            let message = "Members of a streams group must use version 9 or later of OffsetCommit.";
            return Err(Refusal::new(ErrorCode::UnsupportedVersion, message));
        }
        if *epoch >= current.epoch {
            return check_epoch(*epoch, current.epoch);
        }
        for topic in &commit.topics {
            let reader = self.readers.get(&topic.name);
            for (partition, ..) in &topic.partitions {
                let since = reader.and_then(|reader| current.active_since(&(Arc::clone(reader), *partition)));
                if since.is_none_or(|since| *epoch < since) {
                    let message = format!("The member has not held {}-{partition} since epoch {epoch}.", topic.name);
                    return Err(Refusal::new(ErrorCode::StaleMemberEpoch, message));
                }
            }
        }
        Ok(())
    }

    /// Checks that a member may fetch offsets. A request with no member id and no epoch is always allowed.
    ///
    /// # Errors
    /// UNKNOWN_MEMBER_ID or STALE_MEMBER_EPOCH.
    pub fn check_fetch(&self, member_id: Option<&str>, epoch: Epoch) -> Result<(), Refusal> {
        if member_id.is_none() && epoch < 0 {
            return Ok(());
        }
        check_epoch(epoch, self.member(member_id.unwrap_or_default())?.current.epoch)
    }

    /// Whether members read the topic, so that its offsets can neither expire nor be deleted.
    pub(crate) fn is_subscribed_to(&self, topic: &str) -> bool {
        !self.is_empty() && self.readers.contains_key(topic)
    }

    /// The topics that the topology reads.
    pub(crate) fn subscribed_topics(&self) -> impl Iterator<Item = &String> {
        self.readers.keys()
    }
}

fn check_epoch(received: Epoch, known: Epoch) -> Result<(), Refusal> {
    if received == known {
        return Ok(());
    }
    Err(Refusal::new(ErrorCode::StaleMemberEpoch, format!("The member's epoch is {known}, not {received}.")))
}
