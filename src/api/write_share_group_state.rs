//! WriteShareGroupState (85), v0–v1. A partition leader stores changes to the state of share-partitions.
//!
//! v1 adds the number of completed deliveries, from which lag is computed (KIP-1226).

use super::share_state::{Outcome, Topics, submit};
use super::{Api, Context};
use crate::broker::{Broker, ReplyTo, respond};
use kq_base::message;
use kq_base::types::{ErrorCode, Uuid};
use kq_base::wire::Str;
use kq_share::{RecordState, ShareError, ShareState, StateCommand};
use kq_step::Effect;

pub enum WriteShareGroupState {}

impl Api for WriteShareGroupState {
    const KEY: i16 = 85;
    const NAME: &'static str = "WriteShareGroupState";
    const SERVED: (i16, i16) = (0, 1);
    type Request<'a> = WriteShareGroupStateRequest<'a>;
    type Response<'a> = WriteShareGroupStateResponse<'a>;
}

message! {
    WriteShareGroupStateRequest<'a>: key 85, versions 0..=1, flexible 0;
    struct WriteShareGroupStateRequest<'a> {
        group_id: Str<'a> [0..],
        topics: Vec<WriteStateData> [0..],
    }
    struct WriteStateData {
        topic_id: Uuid [0..],
        partitions: Vec<PartitionData> [0..],
    }
    struct PartitionData {
        partition: i32 [0..],
        state_epoch: i32 [0..],
        leader_epoch: i32 [0..],
        start_offset: i64 [0..],
        delivery_complete_count: i32 [1.., default -1],
        state_batches: Vec<StateBatch> [0..],
    }
    struct StateBatch {
        first_offset: i64 [0..],
        last_offset: i64 [0..],
        delivery_state: i8 [0..],
        delivery_count: i16 [0..],
    }
}

message! {
    WriteShareGroupStateResponse<'a>: key 85, versions 0..=1, flexible 0;
    struct WriteShareGroupStateResponse<'a> {
        results: Vec<WriteStateResult<'a>> [0..],
    }
    struct WriteStateResult<'a> {
        topic_id: Uuid [0..],
        partitions: Vec<PartitionResult<'a>> [0..],
    }
    struct PartitionResult<'a> {
        partition: i32 [0..],
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0..],
    }
}

pub(super) fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: WriteShareGroupStateRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) {
    let to = cx.to;
    let entry = |data: &PartitionData| (data.partition, change(data).map(StateCommand::Write));
    let topics = request.topics.iter().map(|topic| (topic.topic_id, topic.partitions.iter().map(entry).collect()));
    let send = respond(move |_, outcomes, out| send_response(to, outcomes, out));
    submit(broker, &request.group_id, topics.collect(), send, out);
}

fn send_response(to: ReplyTo, topics: Topics<Outcome>, out: &mut Vec<Effect<'_>>) {
    let results = topics.into_iter().map(|(topic_id, partitions)| WriteStateResult {
        topic_id,
        partitions: partitions.into_iter().map(partition_result).collect(),
    });
    to.reply(&WriteShareGroupStateResponse { results: results.collect() }, out);
}

fn partition_result((partition, outcome): (i32, Outcome)) -> PartitionResult<'static> {
    PartitionResult { partition, error_code: outcome.error_code, error_message: outcome.error_message }
}

fn change(data: &PartitionData) -> Result<ShareState, ShareError> {
    let mut batches = Vec::with_capacity(data.state_batches.len());
    for &StateBatch { first_offset, last_offset, delivery_state, delivery_count } in &data.state_batches {
        let unknown =
            || ShareError::new(ErrorCode::InvalidRequest, format!("Unknown delivery state {delivery_state}."));
        let state = RecordState::from_code(delivery_state).ok_or_else(unknown)?;
        batches.push(kq_share::StateBatch { first_offset, last_offset, state, delivery_count });
    }
    let PartitionData { state_epoch, leader_epoch, start_offset, delivery_complete_count, .. } = *data;
    Ok(ShareState { state_epoch, leader_epoch, start_offset, delivery_complete_count, batches })
}
