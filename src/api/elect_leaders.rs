//! ElectLeaders (43), v0–v2. Runs preferred or unclean leader elections (KIP-460).
//!
//! v1 adds the election type and a top-level error code.

use super::{Api, Context, ServedBy, each_partition, required_fields};
use crate::broker::{Broker, ReplyTo, respond};
use kq_base::message;
use kq_base::types::ErrorCode;
use kq_base::wire::Str;
use kq_meta::{Command, Election, PartitionResult as Result1, Refusal, Reply};
use kq_step::Effect;

pub enum ElectLeaders {}

impl Api for ElectLeaders {
    const KEY: i16 = 43;
    const NAME: &'static str = "ElectLeaders";
    const SERVED: (i16, i16) = (0, 2);
    const AT: ServedBy = ServedBy::Controller;
    type Request<'a> = ElectLeadersRequest<'a>;
    type Response<'a> = ElectLeadersResponse<'a>;

    required_fields! { ElectLeaders(request):
        election_type [1..] if request.election_type != 0,
    }
}

message! {
    ElectLeadersRequest<'a>: key 43, versions 0..=2, flexible 2;
    struct ElectLeadersRequest<'a> {
        election_type: i8 [1..],
        topic_partitions: Option<Vec<TopicPartitions<'a>>> [0.., null 0.., default Some(Vec::new())],
        timeout_ms: i32 [0.., default 60000],
    }
    struct TopicPartitions<'a> {
        topic: Str<'a> [0..],
        partitions: Vec<i32> [0..],
    }
}

message! {
    ElectLeadersResponse<'a>: key 43, versions 0..=2, flexible 2;
    struct ElectLeadersResponse<'a> {
        throttle_time_ms: i32 [0..],
        error_code: i16 [1..],
        replica_election_results: Vec<ReplicaElectionResult<'a>> [0..],
    }
    struct ReplicaElectionResult<'a> {
        topic: Str<'a> [0..],
        partition_result: Vec<PartitionResult<'a>> [0..],
    }
    struct PartitionResult<'a> {
        partition_id: i32 [0..],
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0.., default Some(Str::Borrowed(""))],
    }
}

pub fn handle(broker: &mut Broker, cx: Context<'_>, request: ElectLeadersRequest<'_>, out: &mut Vec<Effect<'_>>) {
    let to = cx.to;
    let chosen: Option<Vec<(String, i32)>> = request
        .topic_partitions
        .map(|topics| each_partition(topics.into_iter().map(|topic| (topic.topic, topic.partitions))));
    let election = match request.election_type {
        0 => Election::Preferred,
        1 => Election::Unclean,
        other => {
            let refusal = Refusal::new(ErrorCode::InvalidRequest, format!("Unknown election type {other}."));
            return to.reply(&refused(refusal, chosen.unwrap_or_default()), out);
        }
    };
    let requested = chosen.clone().unwrap_or_default();
    let send = respond(move |_, reply, out| send_response(to, requested, reply, out));
    broker.command(Command::ElectLeaders { election, partitions: chosen }, send, out);
}

fn send_response(to: ReplyTo, requested: Vec<(String, i32)>, reply: Option<Reply>, out: &mut Vec<Effect<'_>>) {
    let response = match reply {
        Some(Reply::Elected(results)) => elected(results),
        other => refused(Refusal::of(other), requested),
    };
    to.reply(&response, out);
}

/// v0 has no top-level error code, so the error is also set on each partition.
fn refused(refusal: Refusal, requested: Vec<(String, i32)>) -> ElectLeadersResponse<'static> {
    let error_code = refusal.code.code();
    let each = requested.into_iter().map(|(topic, index)| (topic, index, Err(refusal.clone())));
    ElectLeadersResponse { error_code, ..elected(each.collect()) }
}

fn elected(results: Vec<Result1>) -> ElectLeadersResponse<'static> {
    let mut topics: Vec<ReplicaElectionResult<'static>> = Vec::new();
    for (topic, partition_id, result) in results {
        let (code, message) = match result {
            Ok(()) => (ErrorCode::None, None),
            Err(refusal) => (refusal.code, Some(refusal.message.into())),
        };
        let result = PartitionResult { partition_id, error_code: code.code(), error_message: message };
        match topics.last_mut() {
            Some(last) if last.topic == topic => last.partition_result.push(result),
            _ => topics.push(ReplicaElectionResult { topic: topic.into(), partition_result: vec![result] }),
        }
    }
    ElectLeadersResponse { replica_election_results: topics, ..Default::default() }
}
