//! AlterShareGroupOffsets (91), v0. Sets the start offsets of an empty share group (KIP-932).

use super::share_state::UNKNOWN_PARTITION_MESSAGE;
use super::{Api, Context};
use crate::broker::procedures::share_groups::{Alteration, Batches, StateResults};
use crate::broker::{Broker, ReplyTo, respond};
use kq_base::message;
use kq_base::types::{ErrorCode, TopicId, Uuid};
use kq_base::wire::Str;
use kq_group::{GroupId, Refusal};
use kq_meta::feature;
use kq_step::Effect;
use std::collections::BTreeMap;

pub enum AlterShareGroupOffsets {}

impl Api for AlterShareGroupOffsets {
    const KEY: i16 = 91;
    const NAME: &'static str = "AlterShareGroupOffsets";
    const SERVED: (i16, i16) = (0, 0);
    type Request<'a> = AlterShareGroupOffsetsRequest<'a>;
    type Response<'a> = AlterShareGroupOffsetsResponse<'a>;
}

message! {
    AlterShareGroupOffsetsRequest<'a>: key 91, versions 0..=0, flexible 0;
    struct AlterShareGroupOffsetsRequest<'a> {
        group_id: Str<'a> [0..],
        topics: Vec<AlterShareGroupOffsetsRequestTopic<'a>> [0..],
    }
    struct AlterShareGroupOffsetsRequestTopic<'a> {
        topic_name: Str<'a> [0..],
        partitions: Vec<AlterShareGroupOffsetsRequestPartition> [0..],
    }
    struct AlterShareGroupOffsetsRequestPartition {
        partition_index: i32 [0..],
        start_offset: i64 [0..],
    }
}

message! {
    AlterShareGroupOffsetsResponse<'a>: key 91, versions 0..=0, flexible 0;
    struct AlterShareGroupOffsetsResponse<'a> {
        throttle_time_ms: i32 [0..],
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0..],
        responses: Vec<AlterShareGroupOffsetsResponseTopic<'a>> [0..],
    }
    struct AlterShareGroupOffsetsResponseTopic<'a> {
        topic_name: Str<'a> [0..],
        topic_id: Uuid [0..],
        partitions: Vec<AlterShareGroupOffsetsResponsePartition<'a>> [0..],
    }
    struct AlterShareGroupOffsetsResponsePartition<'a> {
        partition_index: i32 [0..],
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0..],
    }
}

pub fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: AlterShareGroupOffsetsRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) {
    let to = cx.to;
    let image = &broker.state.image;
    if feature::SHARE.level(image) == 0 {
        return refuse(to, ErrorCode::UnsupportedVersion.into(), out);
    }
    if request.group_id.is_empty() {
        return refuse(to, ErrorCode::InvalidGroupId.into(), out);
    }
    let mut responses: Vec<AlterShareGroupOffsetsResponseTopic<'static>> = Vec::new();
    let mut start_offsets = BTreeMap::new();
    for topic in request.topics {
        let topic_id = image.topic(&topic.topic_name).map_or(TopicId::ZERO, |known| known.id);
        let mut partitions = Vec::new();
        for AlterShareGroupOffsetsRequestPartition { partition_index, start_offset } in topic.partitions {
            let (code, message) = if image.partition(topic_id, partition_index).is_none() {
                (ErrorCode::UnknownTopicOrPartition, Some(UNKNOWN_PARTITION_MESSAGE))
            } else if start_offset < -1 {
                (ErrorCode::InvalidRequest, Some("The start offset must be at least 0, or -1 for the reset policy."))
            } else {
                start_offsets.insert((topic_id, partition_index), start_offset);
                (ErrorCode::None, None)
            };
            let error_code = code.code();
            let error_message = message.map(Str::Borrowed);
            partitions.push(AlterShareGroupOffsetsResponsePartition { partition_index, error_code, error_message });
        }
        let topic_name = topic.topic_name.into_owned().into();
        responses.push(AlterShareGroupOffsetsResponseTopic { topic_name, topic_id, partitions });
    }
    let group = GroupId::from(&*request.group_id);
    let operation = respond(move |_, result, out| send_response(to, responses, result, out));
    Alteration { group, batches: Batches::new(), operation }.start(broker, start_offsets, out);
}

fn send_response(
    to: ReplyTo,
    mut responses: Vec<AlterShareGroupOffsetsResponseTopic<'static>>,
    result: Result<StateResults, Refusal>,
    out: &mut Vec<Effect<'_>>,
) {
    let results = match result {
        Ok(results) => results,
        Err(refusal) => return refuse(to, refusal, out),
    };
    for topic in &mut responses {
        for partition in &mut topic.partitions {
            if let Some(Err(error)) = results.get(&(topic.topic_id, partition.partition_index)) {
                partition.error_code = error.code.code();
                partition.error_message = error.message.clone().map(Into::into);
            }
        }
    }
    to.reply(&AlterShareGroupOffsetsResponse { responses, ..Default::default() }, out);
}

fn refuse(to: ReplyTo, refusal: Refusal, out: &mut Vec<Effect<'_>>) {
    let response = AlterShareGroupOffsetsResponse {
        error_code: refusal.code.code(),
        error_message: refusal.message.map(Into::into),
        ..Default::default()
    };
    to.reply(&response, out);
}
