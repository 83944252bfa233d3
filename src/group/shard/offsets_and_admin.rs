//! Group requests other than membership: offset commit, fetch and delete, and describing and deleting groups.

use super::{Group, Shard, classic_group_tombstone, not_a_consumer_group, not_found};
use crate::command::{Commit, FetchOffsets};
use crate::consumer::{Committer, ConsumerGroup};
use crate::record::{OffsetCommitKey, OffsetCommitValue};
use crate::{Cx, GroupId, GroupOutcome, GroupRecord, GroupReply, Refusal, offsets};
use kq_base::types::{ErrorCode, Partition, TopicId};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

impl Shard {
    /// OffsetCommit.
    pub(super) fn commit(
        &mut self,
        cx: &Cx<'_>,
        id: &GroupId,
        request: Commit,
        out: &mut GroupOutcome,
    ) -> Result<GroupReply, Refusal> {
        match self.groups.get_mut(id) {
            Some(Group::Classic(group)) => group.admit_commit(cx, &request.who, out)?,
            Some(Group::Consumer(group)) => check_consumer_commit(group, &request, Some(request.version))?,
            Some(Group::Streams(group)) => group.check_commit(&request, Some(request.version))?,
            Some(Group::Share(_)) => return Err(not_a_consumer_group(id)),
            // A commit without membership creates the group implicitly.
            None if request.who.generation < 0 => {}
            None if request.version >= 9 => return Err(not_found(id)),
            None => return Err(ErrorCode::IllegalGeneration.into()),
        }
        Ok(commit_records(cx, id, request, &mut out.records))
    }

    /// OffsetFetch. An unknown group has no committed offsets.
    pub(super) fn fetch(&self, id: &GroupId, request: FetchOffsets) -> Result<GroupReply, Refusal> {
        match self.groups.get(id) {
            Some(Group::Consumer(group)) => group.check_fetch(request.member_id.as_deref(), request.member_epoch)?,
            Some(Group::Streams(group)) => group.check_fetch(request.member_id.as_deref(), request.member_epoch)?,
            Some(Group::Classic(_) | Group::Share(_)) | None => {}
        }
        // Deduplicate partitions, so that repeating one cannot inflate the response.
        let mut named: BTreeMap<String, BTreeSet<Partition>> = BTreeMap::new();
        let fetched = match request.topics {
            Some(topics) => topics
                .into_iter()
                .map(|(topic, partitions)| {
                    let named = named.entry(topic.clone()).or_default();
                    let one = |p: Partition| (p, self.offsets.get(id, &topic, p).map(offsets::Stored::to_committed));
                    let partitions = partitions.into_iter().filter(|p| named.insert(*p)).map(one).collect();
                    (topic, partitions)
                })
                .collect(),
            None => self
                .offsets
                .of_group(id)
                .map(|(topic, at)| (topic.to_owned(), at.iter().map(|(p, at)| (*p, Some(at.to_committed()))).collect()))
                .collect(),
        };
        Ok(GroupReply::Offsets(fetched))
    }

    /// OffsetDelete.
    pub(super) fn delete_offsets(
        &self,
        id: &GroupId,
        topics: &[(String, Vec<Partition>)],
        out: &mut GroupOutcome,
    ) -> Result<GroupReply, Refusal> {
        let group = self.groups.get(id).ok_or_else(|| not_found(id))?;
        match group {
            Group::Classic(group) => group.check_delete_offsets()?,
            Group::Consumer(_) | Group::Streams(_) => {}
            Group::Share(_) => return Err(not_a_consumer_group(id)),
        }
        let mut codes = Vec::new();
        for (topic, partitions) in topics {
            let subscribed = match group {
                Group::Classic(group) => group.is_subscribed(topic),
                Group::Consumer(group) => group.is_subscribed_to(topic),
                Group::Streams(group) => group.is_subscribed_to(topic),
                Group::Share(_) => false,
            };
            for partition in partitions {
                if subscribed {
                    codes.push(ErrorCode::GroupSubscribedToTopic);
                    continue;
                }
                codes.push(ErrorCode::None);
                let is_pending = self.offsets.pending().contains(id, topic, *partition);
                if is_pending || self.offsets.get(id, topic, *partition).is_some() {
                    out.records.push(offsets::offset_tombstone(id, topic, *partition));
                }
            }
        }
        Ok(GroupReply::OffsetsDeleted(codes))
    }

    /// DescribeGroups.
    pub(super) fn describe(&self, id: &GroupId) -> Result<GroupReply, Refusal> {
        match self.groups.get(id) {
            Some(Group::Classic(group)) => Ok(GroupReply::Described(Box::new(group.describe()))),
            Some(Group::Consumer(_) | Group::Share(_) | Group::Streams(_)) => {
                Err(Refusal::new(ErrorCode::GroupIdNotFound, format!("Group {id} is not a classic group.")))
            }
            None => Err(not_found(id)),
        }
    }

    /// ConsumerGroupDescribe.
    pub(super) fn describe_consumer(&self, cx: &Cx<'_>, id: &GroupId) -> Result<GroupReply, Refusal> {
        match self.groups.get(id) {
            Some(Group::Consumer(group)) => Ok(GroupReply::Consumers(Box::new(group.describe(cx)))),
            Some(Group::Classic(_) | Group::Share(_) | Group::Streams(_)) => Err(not_a_consumer_group(id)),
            None => Err(not_found(id)),
        }
    }

    /// DeleteGroups.
    pub(super) fn delete(&self, id: &GroupId, out: &mut GroupOutcome) -> Result<(), Refusal> {
        let group = self.groups.get(id).ok_or_else(|| not_found(id))?;
        match group {
            Group::Classic(group) => {
                group.check_delete()?;
                self.offsets.delete_group(id, &mut out.records);
                out.records.push(classic_group_tombstone(id));
            }
            Group::Consumer(group) => {
                group.check_delete()?;
                self.offsets.delete_group(id, &mut out.records);
                out.records.extend(group.tombstones().into_iter().map(|r| GroupRecord::Consumer(Arc::clone(id), r)));
            }
            Group::Share(_) | Group::Streams(_) => unreachable!("the caller checked the group type"),
        }
        Ok(())
    }
}

/// Checks the sender and each partition of a commit to a consumer group. `version` is `None` for TxnOffsetCommit.
pub(super) fn check_consumer_commit(
    group: &ConsumerGroup,
    request: &Commit,
    version: Option<i16>,
) -> Result<(), Refusal> {
    let check = group.check_commit(&Committer {
        member_id: &request.who.member_id,
        instance_id: request.who.instance_id.as_deref(),
        epoch: request.who.generation,
        version,
    })?;
    for topic in &request.topics {
        for (partition, ..) in &topic.partitions {
            check.partition(&topic.name, topic.id, *partition)?;
        }
    }
    Ok(())
}

/// Appends the records of an accepted commit, and returns its reply.
pub(super) fn commit_records(
    cx: &Cx<'_>,
    id: &str,
    mut request: Commit,
    records: &mut Vec<GroupRecord<'static>>,
) -> GroupReply {
    super::mirrored::mark_local(cx, &mut request.topics);
    offset_records(cx, id, request, records)
}

/// As [`commit_records`], with the offsets and leader epochs exactly as given.
pub(super) fn offset_records(
    cx: &Cx<'_>,
    id: &str,
    request: Commit,
    records: &mut Vec<GroupRecord<'static>>,
) -> GroupReply {
    let expire_timestamp = match request.retention_ms {
        -1 => -1,
        ms => cx.written_at.saturating_add(ms),
    };
    let metadata_max = usize::try_from(cx.settings.offset_metadata_max_bytes).unwrap_or(0);
    let mut codes = Vec::new();
    for topic in request.topics {
        for (partition, offset, leader_epoch, metadata) in topic.partitions {
            // Kafka counts UTF-16 units.
            if metadata.encode_utf16().count() > metadata_max {
                codes.push(ErrorCode::OffsetMetadataTooLarge);
                continue;
            }
            codes.push(ErrorCode::None);
            let group = id.to_owned().into();
            let topic_name = topic.name.clone().into();
            let key = OffsetCommitKey { group, topic: topic_name, partition };
            // The record version with an expiry time has no leader epoch or topic id.
            let (leader_epoch, topic_id) =
                if expire_timestamp == -1 { (leader_epoch, topic.id) } else { (-1, TopicId::ZERO) };
            let value = OffsetCommitValue {
                offset,
                leader_epoch,
                metadata: metadata.into(),
                commit_timestamp: cx.written_at,
                expire_timestamp,
                topic_id,
            };
            records.push(GroupRecord::Offset(key, Some(value)));
        }
    }
    GroupReply::Committed(codes)
}
