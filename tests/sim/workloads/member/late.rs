//! Stale commits: a member commits with an old generation or epoch, for a partition that it has since revoked. The
//! coordinator must reject them.

use super::offsets::text_of;
use super::{Member, MemberRequest, Protocol};
use crate::checks::oracle::groups::TopicPartition;
use crate::workloads::client::{Cx, read};
use kq::api::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic, OffsetCommitResponse,
};
use kq_base::types::{ErrorCode, Offset};
use std::collections::BTreeSet;

/// Last OffsetCommit version with topic names. The id of a deleted topic is no longer known.
const NAMED_VERSION_MAX: i16 = 9;

/// A partition that the member owned in an earlier epoch.
#[derive(Clone, Debug)]
pub struct RevokedPartition {
    epoch: i32,
    part: TopicPartition,
    at: Offset,
    /// The coordinator has acknowledged the revocation.
    is_over: bool,
}

impl Member {
    /// Remembers one owned partition that is not in `kept` and is about to be revoked.
    pub(super) fn remember(&mut self, kept: &BTreeSet<TopicPartition>) {
        let lost =
            self.owned.iter().find_map(|(part, at)| Some((part.clone(), (*at)?)).filter(|_| !kept.contains(part)));
        if let (Some((part, at)), true) = (lost, self.epoch >= 0) {
            self.earlier = Some(RevokedPartition { epoch: self.epoch, part, at, is_over: false });
        }
    }

    /// Notes that the coordinator has acknowledged the owned partitions in `reported`.
    pub(super) fn revocation_acked(&mut self, reported: &BTreeSet<TopicPartition>) {
        if let Some(earlier) = &mut self.earlier {
            earlier.is_over |= !reported.contains(&earlier.part);
        }
    }

    /// Sends a stale commit, if one is possible.
    pub(super) fn commit_late(&mut self, cx: &mut Cx<'_>) {
        // A classic group rejects any commit from an earlier generation. A consumer group accepts one for a partition
        // that the member has owned continuously.
        let is_classic = !self.is_mixed && self.protocol != Protocol::Consumer;
        let is_late = |of: &RevokedPartition| {
            of.epoch < self.epoch && (is_classic || of.is_over && !self.owned.contains_key(&of.part))
        };
        let Some(earlier) = self.earlier.take_if(|earlier| is_late(earlier)) else { return };
        let partition = OffsetCommitRequestPartition {
            partition_index: earlier.part.1,
            committed_offset: earlier.at + 1,
            committed_leader_epoch: 0,
            committed_metadata: Some(text_of(earlier.at + 1).into()),
            ..Default::default()
        };
        let topic = OffsetCommitRequestTopic {
            name: earlier.part.0.clone().into(),
            partitions: vec![partition],
            ..Default::default()
        };
        let request = OffsetCommitRequest {
            group_id: self.group.as_str().into(),
            generation_id_or_member_epoch: earlier.epoch,
            member_id: self.member_id.as_str().into(),
            group_instance_id: self.instance.clone().map(Into::into),
            topics: vec![topic],
            ..Default::default()
        };
        let version = self.versions.commit.min(NAMED_VERSION_MAX);
        cx.send(version, &request);
        self.asked.push_back(MemberRequest::Late { version, earlier });
    }

    pub(super) fn on_stale_commit_response(
        &mut self,
        cx: &mut Cx<'_>,
        version: i16,
        earlier: &RevokedPartition,
        bytes: &[u8],
    ) {
        let response: OffsetCommitResponse<'_> = read(bytes, version);
        let codes =
            response.topics.iter().flat_map(|topic| &topic.partitions).map(|p| ErrorCode::from_code(p.error_code));
        if codes.into_iter().any(|code| code == ErrorCode::None) {
            let now = self.epoch;
            cx.oracle.violated(format!("{}: a stale commit was accepted in epoch {now}: {earlier:?}", self.label()));
        }
    }
}
