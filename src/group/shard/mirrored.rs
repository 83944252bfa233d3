//! Group offsets that a mirror copies from its source.

use super::offsets_and_admin::offset_records;
use super::{Group, Shard};
use crate::command::{Commit, CommitTopic};
use crate::offsets::{CommitAuthor, Stored};
use crate::share::ShareGroup;
use crate::{Cx, GroupOutcome, GroupReply};
use kq_base::types::Partition;

impl Shard {
    /// Whether a group's offsets for a topic belong to members of this cluster, so that a mirror must not change them.
    pub fn is_consuming(&self, group: &str, topic: &str) -> bool {
        match self.groups.get(group) {
            Some(Group::Classic(group)) => !group.is_vacant() && group.is_subscribed(topic),
            Some(Group::Consumer(group)) => group.is_subscribed_to(topic),
            Some(Group::Streams(group)) => group.is_subscribed_to(topic),
            Some(Group::Share(_)) => true,
            None => false,
        }
    }

    pub fn has_group(&self, group: &str) -> bool {
        self.groups.contains_key(group)
    }

    pub fn share_group(&self, group: &str) -> Option<&ShareGroup> {
        if let Some(Group::Share(group)) = self.groups.get(group) { Some(group.as_ref()) } else { None }
    }

    pub fn stored_offset(&self, group: &str, topic: &str, partition: Partition) -> Option<&Stored> {
        self.offsets.get(group, topic, partition)
    }
}

/// Commits offsets whether or not the group has members.
pub(super) fn commit(cx: &Cx<'_>, group: &str, topics: Vec<CommitTopic>, out: &mut GroupOutcome) -> GroupReply {
    offset_records(cx, group, Commit { retention_ms: -1, topics, ..Commit::default() }, &mut out.records)
}

/// Marks a client's offsets of mirrored topics as its own. During a truncation they are clamped and left to the mirror
/// instead, because the commit may follow the mirror's clamp.
pub(super) fn mark_local(cx: &Cx<'_>, topics: &mut [CommitTopic]) {
    for topic in topics.iter_mut().filter(|topic| cx.topics.is_mirrored(&topic.name)) {
        let ends = cx.topics.truncation(&topic.name).unwrap_or_default();
        for (index, offset, epoch, _) in &mut topic.partitions {
            if let Some(&end) = ends.get(&*index) {
                *offset = end.min(*offset);
                *epoch = CommitAuthor::Mirror.epoch();
            } else if *epoch == -1 {
                *epoch = CommitAuthor::Client.epoch();
            }
        }
    }
}
