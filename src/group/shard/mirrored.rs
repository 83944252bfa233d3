//! Group offsets that a mirror copies from its source.

use super::offsets_and_admin::commit_records;
use super::{Group, Shard};
use crate::group::command::{Commit, CommitTopic};
use crate::group::offsets::Stored;
use crate::group::{Cx, GroupOutcome, GroupReply};
use crate::types::Partition;

impl Shard {
    /// Whether a group's offsets for a topic belong to members of this cluster, so that a mirror must not change them.
    pub(crate) fn is_consuming(&self, group: &str, topic: &str) -> bool {
        match self.groups.get(group) {
            Some(Group::Classic(group)) => !group.is_vacant() && group.is_subscribed(topic),
            Some(Group::Consumer(group)) => group.is_subscribed_to(topic),
            Some(Group::Streams(group)) => group.is_subscribed_to(topic),
            Some(Group::Share(_)) => true,
            None => false,
        }
    }

    pub(crate) fn stored_offset(&self, group: &str, topic: &str, partition: Partition) -> Option<&Stored> {
        self.offsets.get(group, topic, partition)
    }
}

/// Commits offsets whether or not the group has members.
pub(super) fn commit(cx: &Cx<'_>, group: &str, topics: Vec<CommitTopic>, out: &mut GroupOutcome) -> GroupReply {
    commit_records(cx, group, Commit { retention_ms: -1, topics, ..Commit::default() }, &mut out.records)
}
