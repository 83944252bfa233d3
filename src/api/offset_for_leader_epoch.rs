//! OffsetForLeaderEpoch (23), v0–v4. Returns the end offset of a leader epoch.
//!
//! Clients and followers use it to detect truncation (KIP-101, KIP-320). v3 adds the replica id.
//!
//! In kq, a follower also answers its own leader, without an offset, to confirm that it is in the leader's epoch.

use super::{Api, Context};
use crate::broker::procedures::epoch_end::epoch_end;
use crate::broker::{Broker, EpochEnd};
use kq_base::message;
use kq_base::types::{ErrorCode, NodeId};
use kq_base::wire::Str;
use kq_step::Effect;

pub enum OffsetForLeaderEpoch {}

impl Api for OffsetForLeaderEpoch {
    const KEY: i16 = 23;
    const NAME: &'static str = "OffsetForLeaderEpoch";
    const SERVED: (i16, i16) = (0, 4);
    type Request<'a> = OffsetForLeaderEpochRequest<'a>;
    type Response<'a> = OffsetForLeaderEpochResponse<'a>;
}

message! {
    OffsetForLeaderEpochRequest<'a>: key 23, versions 0..=4, flexible 4;
    struct OffsetForLeaderEpochRequest<'a> {
        replica_id: i32 [3.., default -2],
        topics: Vec<OffsetForLeaderTopic<'a>> [0..],
    }
    struct OffsetForLeaderTopic<'a> {
        topic: Str<'a> [0..],
        partitions: Vec<OffsetForLeaderPartition> [0..],
    }
    struct OffsetForLeaderPartition {
        partition: i32 [0..],
        current_leader_epoch: i32 [2.., default -1],
        leader_epoch: i32 [0..],
    }
}

message! {
    OffsetForLeaderEpochResponse<'a>: key 23, versions 0..=4, flexible 4;
    struct OffsetForLeaderEpochResponse<'a> {
        throttle_time_ms: i32 [2..],
        topics: Vec<OffsetForLeaderTopicResult<'a>> [0..],
    }
    struct OffsetForLeaderTopicResult<'a> {
        topic: Str<'a> [0..],
        partitions: Vec<EpochEndOffset> [0..],
    }
    struct EpochEndOffset {
        error_code: i16 [0..],
        partition: i32 [0..],
        leader_epoch: i32 [1.., default -1],
        end_offset: i64 [0.., default -1],
    }
}

impl EpochEndOffset {
    pub(super) fn to_result(&self) -> EpochEnd {
        match ErrorCode::from_code(self.error_code) {
            ErrorCode::None => Ok(self.end_offset),
            code => Err(code),
        }
    }
}

pub fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: OffsetForLeaderEpochRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) {
    let sender = request.replica_id;
    let topics = request.topics.into_iter().map(|topic| {
        let answer = |wanted: &OffsetForLeaderPartition| match is_from_leader(broker, sender, &topic.topic, wanted) {
            true => EpochEndOffset { partition: wanted.partition, ..Default::default() },
            false => epoch_end_offset(broker, &topic.topic, wanted),
        };
        let partitions = topic.partitions.iter().map(answer).collect();
        OffsetForLeaderTopicResult { topic: topic.topic, partitions }
    });
    let response = OffsetForLeaderEpochResponse { topics: topics.collect(), ..Default::default() };
    cx.to.reply(&response, out);
}

/// A broker that is not ready may be replaying metadata that it knew to be outdated before it restarted.
fn is_from_leader(broker: &Broker, sender: NodeId, topic: &str, wanted: &OffsetForLeaderPartition) -> bool {
    let follows = |log| broker.replicas.table().follows(log, sender, wanted.current_leader_epoch);
    sender >= 0 && broker.status().is_ready() && broker.cache().log_of_name(topic, wanted.partition).is_ok_and(follows)
}

pub(super) fn epoch_end_offset(broker: &Broker, topic: &str, wanted: &OffsetForLeaderPartition) -> EpochEndOffset {
    let answer = EpochEndOffset { partition: wanted.partition, ..Default::default() };
    match epoch_end(broker, topic, wanted.partition, wanted.current_leader_epoch, wanted.leader_epoch) {
        Ok(Some((leader_epoch, end_offset))) => EpochEndOffset { leader_epoch, end_offset, ..answer },
        Ok(None) => answer,
        Err(code) => EpochEndOffset { error_code: code.code(), ..answer },
    }
}
