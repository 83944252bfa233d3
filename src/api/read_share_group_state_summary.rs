//! ReadShareGroupStateSummary (87), v0–v1. A group coordinator reads the start offsets of share-partitions.
//!
//! v1 adds the number of completed deliveries, from which lag is computed (KIP-1226).

use super::share_state::{Outcome, Topics, submit};
use super::{Api, Context};
use crate::broker::{Broker, ReplyTo, respond};
use kq_base::message;
use kq_base::types::Uuid;
use kq_base::wire::Str;
use kq_share::StateCommand;
use kq_step::Effect;

pub(crate) enum ReadShareGroupStateSummary {}

impl Api for ReadShareGroupStateSummary {
    const KEY: i16 = 87;
    const NAME: &'static str = "ReadShareGroupStateSummary";
    const SERVED: (i16, i16) = (0, 1);
    type Request<'a> = ReadShareGroupStateSummaryRequest<'a>;
    type Response<'a> = ReadShareGroupStateSummaryResponse<'a>;
}

message! {
    ReadShareGroupStateSummaryRequest<'a>: key 87, versions 0..=1, flexible 0;
    struct ReadShareGroupStateSummaryRequest<'a> {
        group_id: Str<'a> [0..],
        topics: Vec<ReadStateSummaryData> [0..],
    }
    struct ReadStateSummaryData {
        topic_id: Uuid [0..],
        partitions: Vec<PartitionData> [0..],
    }
    struct PartitionData {
        partition: i32 [0..],
        leader_epoch: i32 [0..],
    }
}

message! {
    ReadShareGroupStateSummaryResponse<'a>: key 87, versions 0..=1, flexible 0;
    struct ReadShareGroupStateSummaryResponse<'a> {
        results: Vec<ReadStateSummaryResult<'a>> [0..],
    }
    struct ReadStateSummaryResult<'a> {
        topic_id: Uuid [0..],
        partitions: Vec<PartitionResult<'a>> [0..],
    }
    struct PartitionResult<'a> {
        partition: i32 [0..],
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0..],
        state_epoch: i32 [0..],
        leader_epoch: i32 [0..],
        start_offset: i64 [0..],
        delivery_complete_count: i32 [1.., default -1],
    }
}

pub(super) fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: ReadShareGroupStateSummaryRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) {
    let to = cx.to;
    let entry = |data: &PartitionData| (data.partition, Ok(StateCommand::Summary));
    let topics = request.topics.iter().map(|topic| (topic.topic_id, topic.partitions.iter().map(entry).collect()));
    let send = respond(move |_, outcomes, out| send_response(to, outcomes, out));
    submit(broker, &request.group_id, topics.collect(), send, out);
}

fn send_response(to: ReplyTo, topics: Topics<Outcome>, out: &mut Vec<Effect<'_>>) {
    let results = topics.into_iter().map(|(topic_id, partitions)| ReadStateSummaryResult {
        topic_id,
        partitions: partitions.into_iter().map(partition_result).collect(),
    });
    to.reply(&ReadShareGroupStateSummaryResponse { results: results.collect() }, out);
}

fn partition_result((partition, outcome): (i32, Outcome)) -> PartitionResult<'static> {
    PartitionResult {
        partition,
        error_code: outcome.error_code,
        error_message: outcome.error_message,
        state_epoch: outcome.state.state_epoch,
        leader_epoch: outcome.state.leader_epoch,
        start_offset: outcome.state.start_offset,
        delivery_complete_count: outcome.state.delivery_complete_count,
    }
}
