//! A member's OffsetFetch and OffsetCommit requests.

use super::classic::by_topic;
use super::{Member, MemberRequest, Protocol, Stage};
use crate::checks::oracle::groups::{RejectReason, TopicPartition};
use crate::checks::oracle::offsets::Floor;
use crate::workloads::client::{Cx, read};
use kq::api::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic, OffsetCommitResponse,
};
use kq::api::offset_fetch::{
    OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics, OffsetFetchResponse,
};
use kq_base::types::{ErrorCode, Offset, TopicId};
use std::collections::{BTreeMap, BTreeSet};

/// The metadata string committed with an offset.
pub fn text_of(offset: Offset) -> String {
    format!("so far: {offset}")
}

impl Member {
    /// Runs a commit-only member. It assigns partitions to itself and is the only client of its group.
    pub(super) fn poll_commit_only(&mut self, cx: &mut Cx<'_>) {
        if self.owned.is_empty() {
            let topics = cx.topics.iter().filter(|topic| topic.id.is_some() && self.subscription.contains(&topic.name));
            self.owned = topics
                .flat_map(|t| (0..t.partitions).map(|p| ((t.name.clone(), p), None)).collect::<Vec<_>>())
                .collect();
        }
        self.stage = Stage::In;
        if self.owned.values().any(Option::is_none) {
            self.ask_offsets(cx);
        } else {
            self.commit(cx);
        }
    }

    pub(super) fn ask_offsets(&mut self, cx: &mut Cx<'_>) {
        let parts: BTreeSet<TopicPartition> =
            self.owned.iter().filter(|(_, at)| at.is_none()).map(|(p, _)| p.clone()).collect();
        let known = cx.oracle.group(&self.group);
        let asked = parts.iter().map(|part| (part.clone(), known.floor(part))).collect();
        let ids = ids_of(cx);
        let all_known = parts.iter().all(|(topic, _)| ids.contains_key(topic));
        let version = if all_known { self.versions.fetch } else { self.versions.fetch.min(9) };
        let wanted = by_topic(&parts).into_iter();
        let request = if version >= 8 {
            let topics = wanted.map(|(topic, partition_indexes)| OffsetFetchRequestTopics {
                topic_id: ids.get(&topic).copied().unwrap_or_default(),
                name: topic.into(),
                partition_indexes,
            });
            let speaks = self.protocol == Protocol::Consumer;
            let group = OffsetFetchRequestGroup {
                group_id: self.group.as_str().into(),
                member_id: speaks.then(|| self.member_id.clone().into()),
                member_epoch: if speaks { self.epoch } else { -1 },
                topics: Some(topics.collect()),
            };
            OffsetFetchRequest { groups: vec![group], require_stable: true, ..Default::default() }
        } else {
            let topics = wanted
                .map(|(topic, partition_indexes)| OffsetFetchRequestTopic { name: topic.into(), partition_indexes });
            OffsetFetchRequest {
                group_id: self.group.as_str().into(),
                topics: Some(topics.collect()),
                ..Default::default()
            }
        };
        cx.send(version, &request);
        self.asked.push_back(MemberRequest::Offsets { version, asked });
    }

    pub(super) fn on_offset_fetch_response(
        &mut self,
        cx: &mut Cx<'_>,
        version: i16,
        asked: Vec<(TopicPartition, Floor)>,
        bytes: &[u8],
    ) {
        let (code, fetched) = decode_offsets(cx, version, bytes);
        let name = self.label();
        match code {
            ErrorCode::None => {}
            // The member has received its new epoch, or is about to.
            ErrorCode::StaleMemberEpoch | ErrorCode::UnknownMemberId if self.protocol == Protocol::Consumer => {
                self.waits = true;
                return;
            }
            code => return self.refused(cx, "OffsetFetch", code),
        }
        for (part, floor) in asked {
            if !cx.oracle.group(&self.group).is_current(&part, floor) {
                // The topic or the offset may have been deleted. Fetch again.
                self.waits = true;
                continue;
            }
            let Some(at) = fetched.get(&part) else {
                return cx.oracle.violated(format!("{name}: the response omits {part:?}"));
            };
            match at {
                Ok(at) => {
                    let result = cx.oracle.group(&self.group).read(cx.now, &part, floor, *at);
                    cx.oracle.check_result(&name, result);
                    if let Some(slot @ None) = self.owned.get_mut(&part) {
                        *slot = Some(at.unwrap_or(0));
                    }
                }
                // The coordinator's metadata may lag.
                Err(what) if *what == ErrorCode::UnknownTopicId.to_string() => self.waits = true,
                Err(what) => cx.oracle.violated(format!("{name}: {part:?}: {what}")),
            }
        }
    }

    pub(super) fn commit(&mut self, cx: &mut Cx<'_>) {
        if cx.commits_paused {
            return;
        }
        let mut offsets: Vec<(TopicPartition, Offset)> = Vec::new();
        for (part, at) in &mut self.owned {
            let Some(at) = at else { continue };
            if cx.rng.one_in(2) {
                // A commit whose outcome is unknown may still be applied, and a later one must not look like its loss.
                *at = cx.oracle.group(&self.group).highest_sent(part).max(*at) + 1 + cx.rng.below(4);
                offsets.push((part.clone(), *at));
            }
        }
        if offsets.is_empty() {
            return;
        }
        let ids = ids_of(cx);
        let all_known = offsets.iter().all(|((topic, _), _)| ids.contains_key(topic));
        let version = if all_known { self.versions.commit } else { self.versions.commit.min(9) };
        let mut topics: BTreeMap<String, Vec<OffsetCommitRequestPartition<'_>>> = BTreeMap::new();
        let parts: Vec<TopicPartition> = offsets.iter().map(|(part, _)| part.clone()).collect();
        let is_plain = matches!(self.protocol, Protocol::Classic(_)) && !self.is_mixed && self.pace == 1;
        let owner = self.owner();
        let known = cx.oracle.group(&self.group);
        let bar = known.reject_reason(cx.now, &owner, is_plain.then_some(self.epoch), &parts);
        let age = known.age();
        for (part, offset) in &offsets {
            known.committing(cx.now, part, *offset);
            let partition = OffsetCommitRequestPartition {
                partition_index: part.1,
                committed_offset: *offset,
                committed_leader_epoch: 0,
                committed_metadata: Some(text_of(*offset).into()),
                ..Default::default()
            };
            topics.entry(part.0.clone()).or_default().push(partition);
        }
        let topics = topics.into_iter().map(|(name, partitions)| OffsetCommitRequestTopic {
            topic_id: ids.get(&name).copied().unwrap_or_default(),
            name: name.into(),
            partitions,
        });
        let request = OffsetCommitRequest {
            group_id: self.group.as_str().into(),
            generation_id_or_member_epoch: if self.protocol == Protocol::None { -1 } else { self.epoch },
            member_id: self.member_id.as_str().into(),
            group_instance_id: self.instance.clone().map(Into::into),
            topics: topics.collect(),
            ..Default::default()
        };
        cx.send(version, &request);
        self.asked.push_back(MemberRequest::Commit { version, offsets, age, bar });
    }

    /// Handles an OffsetCommit response. `age` is the group's age at send time, and `bar` a reason why the commit must
    /// fail.
    pub(super) fn committed(
        &mut self,
        cx: &mut Cx<'_>,
        version: i16,
        offsets: &[(TopicPartition, Offset)],
        (age, bar): (u64, Option<RejectReason>),
        bytes: &[u8],
    ) {
        let response: OffsetCommitResponse<'_> = read(bytes, version);
        let codes = response.topics.iter().flat_map(|topic| &topic.partitions).map(|p| p.error_code);
        let codes: Vec<i16> = codes.collect();
        if codes.len() != offsets.len() {
            return cx.oracle.violated(format!("{}: {} codes for {offsets:?}", self.label(), codes.len()));
        }
        for ((part, offset), code) in offsets.iter().zip(codes) {
            match ErrorCode::from_code(code) {
                ErrorCode::None => {
                    cx.oracle.commits += 1;
                    let known = cx.oracle.group(&self.group);
                    known.committed(part, *offset, age);
                    let result = bar.as_ref().map_or(Ok(()), |bar| known.check_accepted_commit(cx.now, bar));
                    let name = self.label();
                    cx.oracle.check_result(&name, result);
                }
                ErrorCode::StaleMemberEpoch | ErrorCode::UnknownMemberId if self.protocol == Protocol::Consumer => {}
                // The topic may have been recreated with fewer partitions, or the coordinator's metadata may lag.
                ErrorCode::UnknownTopicId | ErrorCode::UnknownTopicOrPartition => {
                    if let Some(at) = self.owned.get_mut(part) {
                        *at = None;
                    }
                }
                code => return self.refused(cx, "OffsetCommit", code),
            }
        }
    }
}

/// A committed offset, `None` if there is none, or a description of an invalid entry.
type FetchedOffset = Result<Option<Offset>, String>;

/// Decodes the error code and the partitions of the first group in an OffsetFetch response.
pub fn decode_offsets(cx: &Cx<'_>, version: i16, bytes: &[u8]) -> (ErrorCode, BTreeMap<TopicPartition, FetchedOffset>) {
    let response: OffsetFetchResponse<'_> = read(bytes, version);
    let one = |offset: Offset, text: Option<&str>, code: i16| match (code, offset) {
        (0, -1) => Ok(None),
        (0, offset) if text == Some(&text_of(offset)) => Ok(Some(offset)),
        (0, offset) => Err(format!("offset {offset} has the wrong metadata {text:?}")),
        (code, _) => Err(ErrorCode::from_code(code).to_string()),
    };
    let mut fetched = BTreeMap::new();
    if version < 8 {
        for topic in &response.topics {
            for p in &topic.partitions {
                let part = (topic.name.to_string(), p.partition_index);
                fetched.insert(part, one(p.committed_offset, p.metadata.as_deref(), p.error_code));
            }
        }
        return (ErrorCode::from_code(response.error_code), fetched);
    }
    let Some(group) = response.groups.first() else { return (ErrorCode::UnknownServerError, fetched) };
    for topic in &group.topics {
        let by_id = cx.topics.iter().find(|known| version >= 10 && known.id == Some(topic.topic_id));
        let name = by_id.map_or(&*topic.name, |known| &known.name);
        for p in &topic.partitions {
            let part = (name.to_owned(), p.partition_index);
            fetched.insert(part, one(p.committed_offset, p.metadata.as_deref(), p.error_code));
        }
    }
    (ErrorCode::from_code(group.error_code), fetched)
}

fn ids_of(cx: &Cx<'_>) -> BTreeMap<String, TopicId> {
    cx.topics.iter().filter_map(|topic| Some((topic.name.clone(), topic.id?))).collect()
}
