//! Fetches and commits the offsets of a group member.

use super::{CoordinatorReply, Member, MemberStatus};
use crate::client::connection::coordinator::explain;
use crate::client::connection::{Kafka, OFFSET_COMMIT_VERSION_MAX, OFFSET_FETCH_VERSION_MAX, TopicPartition};
use crate::client::records::commits::{Offsets, commit_topics};
use crate::failure::Failure;
use kq::api::offset_commit::{OffsetCommit, OffsetCommitRequest};
use kq::api::offset_fetch::{
    OffsetFetch, OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
};
use kq::client::Response;
use kq::error::ErrorCode;
use std::collections::BTreeMap;

impl Member {
    /// Fetches the group's committed offsets for `partitions`.
    ///
    /// # Errors
    /// Fails if the coordinator cannot be reached in time.
    pub fn committed(
        &mut self,
        kafka: &mut Kafka,
        partitions: &[TopicPartition],
    ) -> Result<BTreeMap<TopicPartition, i64>, Failure> {
        let mut by_topic: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
        for (topic, partition) in partitions {
            by_topic.entry(topic).or_default().push(*partition);
        }
        // Fill in both request layouts: the single-group one before version 8 and the batched one from version 8.
        let mut plain = Vec::new();
        let mut batched = Vec::new();
        for (topic, indexes) in by_topic {
            plain.push(OffsetFetchRequestTopic { name: topic.into(), partition_indexes: indexes.clone() });
            batched.push(OffsetFetchRequestTopics {
                name: topic.into(),
                partition_indexes: indexes,
                ..Default::default()
            });
        }
        let request = OffsetFetchRequest {
            group_id: self.group.clone().into(),
            topics: Some(plain),
            groups: vec![OffsetFetchRequestGroup {
                group_id: self.group.clone().into(),
                topics: Some(batched),
                ..Default::default()
            }],
            require_stable: true,
        };
        let mut retry = kafka.retry();
        loop {
            let error = match self.call_coordinator::<OffsetFetch>(kafka, &request, OFFSET_FETCH_VERSION_MAX)? {
                CoordinatorReply::Interrupted => return Ok(BTreeMap::new()),
                CoordinatorReply::Failed(failure) => failure,
                CoordinatorReply::Response(answer) => match read_committed(&answer)? {
                    Ok(found) => return Ok(found),
                    Err(code) => {
                        let failure = explain(code, format!("offsets of group {}", self.group), None);
                        if !code.is_retriable() {
                            return Err(failure);
                        }
                        failure
                    }
                },
            };
            self.link = None;
            if !retry.after(&error) {
                return Err(error);
            }
        }
    }

    /// Commits `offsets`. A transient failure is not retried here, because the next commit covers it.
    ///
    /// # Errors
    /// Fails on a fatal group error or if an offset is rejected.
    pub fn commit(&mut self, kafka: &mut Kafka, offsets: &Offsets) -> Result<MemberStatus, Failure> {
        if offsets.is_empty() {
            return Ok(MemberStatus::Stable);
        }
        if self.generation < 0 {
            // A commit without a generation could overwrite newer commits from other members.
            return Ok(MemberStatus::Rejoin);
        }
        let topics = commit_topics(offsets);
        let request = OffsetCommitRequest {
            group_id: self.group.clone().into(),
            generation_id_or_member_epoch: self.generation,
            member_id: self.id.clone().into(),
            group_instance_id: self.instance.clone().map(Into::into),
            topics,
            ..Default::default()
        };
        let answer = match self.call_coordinator::<OffsetCommit>(kafka, &request, OFFSET_COMMIT_VERSION_MAX)? {
            CoordinatorReply::Response(answer) => answer,
            CoordinatorReply::Interrupted | CoordinatorReply::Failed(_) => {
                return Ok(MemberStatus::CoordinatorUnreachable);
            }
        };
        let response = answer.read()?;
        let mut word = MemberStatus::Stable;
        for partition in response.topics.iter().flat_map(|topic| &topic.partitions) {
            let code = ErrorCode::from_code(partition.error_code);
            // Ignore partitions that have been deleted.
            let gone = matches!(code, ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId);
            if !gone {
                word = word.max(self.status_for(code)?);
            }
        }
        Ok(word)
    }
}

/// Extracts the offsets from either response layout, or returns the first error code.
fn read_committed(answer: &Response<OffsetFetch>) -> Result<Result<BTreeMap<TopicPartition, i64>, ErrorCode>, Failure> {
    let response = answer.read()?;
    let group = response.groups.first();
    let mut codes = vec![response.error_code];
    codes.extend(group.map(|group| group.error_code));
    let mut found = BTreeMap::new();
    let mut take = |topic: &str, index: i32, code: i16, offset: i64| {
        codes.push(code);
        if offset >= 0 {
            found.insert((topic.to_string(), index), offset);
        }
    };
    for topic in &response.topics {
        for p in &topic.partitions {
            take(&topic.name, p.partition_index, p.error_code, p.committed_offset);
        }
    }
    for topic in group.iter().flat_map(|group| &group.topics) {
        for p in &topic.partitions {
            take(&topic.name, p.partition_index, p.error_code, p.committed_offset);
        }
    }
    let bad = codes.into_iter().map(ErrorCode::from_code).find(|code| !code.is_none());
    Ok(match bad {
        Some(ErrorCode::UnknownTopicOrPartition) | None => Ok(found),
        Some(code) => Err(code),
    })
}
