//! ReadShareGroupState (84), v0. A partition leader reads the state of share-partitions, and fences earlier leaders.

use super::share_state::{Outcome, Topics, submit};
use super::{Api, Context};
use crate::broker::{Broker, ReplyTo, respond};
use kq_base::message;
use kq_base::types::Uuid;
use kq_base::wire::Str;
use kq_share::StateCommand;
use kq_step::Effect;

pub enum ReadShareGroupState {}

impl Api for ReadShareGroupState {
    const KEY: i16 = 84;
    const NAME: &'static str = "ReadShareGroupState";
    const SERVED: (i16, i16) = (0, 0);
    type Request<'a> = ReadShareGroupStateRequest<'a>;
    type Response<'a> = ReadShareGroupStateResponse<'a>;
}

message! {
    ReadShareGroupStateRequest<'a>: key 84, versions 0..=0, flexible 0;
    struct ReadShareGroupStateRequest<'a> {
        group_id: Str<'a> [0..],
        topics: Vec<ReadStateData> [0..],
    }
    struct ReadStateData {
        topic_id: Uuid [0..],
        partitions: Vec<PartitionData> [0..],
    }
    struct PartitionData {
        partition: i32 [0..],
        leader_epoch: i32 [0..],
    }
}

message! {
    ReadShareGroupStateResponse<'a>: key 84, versions 0..=0, flexible 0;
    struct ReadShareGroupStateResponse<'a> {
        results: Vec<ReadStateResult<'a>> [0..],
    }
    struct ReadStateResult<'a> {
        topic_id: Uuid [0..],
        partitions: Vec<PartitionResult<'a>> [0..],
    }
    struct PartitionResult<'a> {
        partition: i32 [0..],
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0..],
        state_epoch: i32 [0..],
        start_offset: i64 [0..],
        state_batches: Vec<StateBatch> [0..],
    }
    struct StateBatch {
        first_offset: i64 [0..],
        last_offset: i64 [0..],
        delivery_state: i8 [0..],
        delivery_count: i16 [0..],
    }
}

pub(super) fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: ReadShareGroupStateRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) {
    let to = cx.to;
    let entry = |data: &PartitionData| (data.partition, Ok(StateCommand::Read { leader_epoch: data.leader_epoch }));
    let topics = request.topics.iter().map(|topic| (topic.topic_id, topic.partitions.iter().map(entry).collect()));
    let send = respond(move |_, outcomes, out| send_response(to, outcomes, out));
    submit(broker, &request.group_id, topics.collect(), send, out);
}

fn send_response(to: ReplyTo, topics: Topics<Outcome>, out: &mut Vec<Effect<'_>>) {
    let results = topics.into_iter().map(|(topic_id, partitions)| ReadStateResult {
        topic_id,
        partitions: partitions.into_iter().map(partition_result).collect(),
    });
    to.reply(&ReadShareGroupStateResponse { results: results.collect() }, out);
}

fn partition_result((partition, outcome): (i32, Outcome)) -> PartitionResult<'static> {
    PartitionResult {
        partition,
        error_code: outcome.error_code,
        error_message: outcome.error_message,
        state_epoch: outcome.state.state_epoch,
        start_offset: outcome.state.start_offset,
        state_batches: outcome.state.batches.iter().map(state_batch).collect(),
    }
}

fn state_batch(batch: &kq_share::StateBatch) -> StateBatch {
    StateBatch {
        first_offset: batch.first_offset,
        last_offset: batch.last_offset,
        delivery_state: batch.state as i8,
        delivery_count: batch.delivery_count,
    }
}
