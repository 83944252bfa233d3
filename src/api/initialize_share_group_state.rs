//! InitializeShareGroupState (83), v0. A group coordinator creates or resets the state of share-partitions (KIP-932).

use super::share_state::{Outcome, Topics, submit};
use super::{Api, Context};
use crate::broker::{Broker, ReplyTo, respond};
use kq_base::message;
use kq_base::types::Uuid;
use kq_base::wire::Str;
use kq_share::StateCommand;
use kq_step::Effect;

pub(crate) enum InitializeShareGroupState {}

impl Api for InitializeShareGroupState {
    const KEY: i16 = 83;
    const NAME: &'static str = "InitializeShareGroupState";
    const SERVED: (i16, i16) = (0, 0);
    type Request<'a> = InitializeShareGroupStateRequest<'a>;
    type Response<'a> = InitializeShareGroupStateResponse<'a>;
}

message! {
    InitializeShareGroupStateRequest<'a>: key 83, versions 0..=0, flexible 0;
    struct InitializeShareGroupStateRequest<'a> {
        group_id: Str<'a> [0..],
        topics: Vec<InitializeStateData> [0..],
    }
    struct InitializeStateData {
        topic_id: Uuid [0..],
        partitions: Vec<PartitionData> [0..],
    }
    struct PartitionData {
        partition: i32 [0..],
        state_epoch: i32 [0..],
        start_offset: i64 [0..],
    }
}

message! {
    InitializeShareGroupStateResponse<'a>: key 83, versions 0..=0, flexible 0;
    struct InitializeShareGroupStateResponse<'a> {
        results: Vec<InitializeStateResult<'a>> [0..],
    }
    struct InitializeStateResult<'a> {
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
    request: InitializeShareGroupStateRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) {
    let to = cx.to;
    let entry = |data: &PartitionData| {
        (
            data.partition,
            Ok(StateCommand::Initialize { state_epoch: data.state_epoch, start_offset: data.start_offset }),
        )
    };
    let topics = request.topics.iter().map(|topic| (topic.topic_id, topic.partitions.iter().map(entry).collect()));
    let send = respond(move |_, outcomes, out| send_response(to, outcomes, out));
    submit(broker, &request.group_id, topics.collect(), send, out);
}

fn send_response(to: ReplyTo, topics: Topics<Outcome>, out: &mut Vec<Effect<'_>>) {
    let results = topics.into_iter().map(|(topic_id, partitions)| InitializeStateResult {
        topic_id,
        partitions: partitions.into_iter().map(partition_result).collect(),
    });
    to.reply(&InitializeShareGroupStateResponse { results: results.collect() }, out);
}

fn partition_result((partition, outcome): (i32, Outcome)) -> PartitionResult<'static> {
    PartitionResult { partition, error_code: outcome.error_code, error_message: outcome.error_message }
}
