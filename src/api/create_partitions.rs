//! CreatePartitions (37), v0–v3. Adds partitions to topics (KIP-195).
//!
//! `count` is the new total, not the number to add.

use super::metadata::is_internal;
use super::{Api, Context, ServedBy, throttle};
use crate::broker::{Broker, ReplyTo, respond};
use kq_base::message;
use kq_base::types::ErrorCode;
use kq_base::wire::Str;
use kq_meta::{Command, DryRun, MorePartitions, Refusal, Reply};
use kq_share::SHARE_STATE_TOPIC;
use kq_step::Effect;
use kq_txn::STATE_TOPIC;

pub enum CreatePartitions {}

impl Api for CreatePartitions {
    const KEY: i16 = 37;
    const NAME: &'static str = "CreatePartitions";
    const SERVED: (i16, i16) = (0, 3);
    const AT: ServedBy = ServedBy::Controller;
    type Request<'a> = CreatePartitionsRequest<'a>;
    type Response<'a> = CreatePartitionsResponse<'a>;
}

message! {
    CreatePartitionsRequest<'a>: key 37, versions 0..=3, flexible 2;
    struct CreatePartitionsRequest<'a> {
        topics: Vec<CreatePartitionsTopic<'a>> [0..],
        timeout_ms: i32 [0..],
        validate_only: bool [0..],
    }
    struct CreatePartitionsTopic<'a> {
        name: Str<'a> [0..],
        count: i32 [0..],
        assignments: Option<Vec<CreatePartitionsAssignment>> [0.., null 0.., default Some(Vec::new())],
    }
    struct CreatePartitionsAssignment {
        broker_ids: Vec<i32> [0..],
    }
}

message! {
    CreatePartitionsResponse<'a>: key 37, versions 0..=3, flexible 2;
    struct CreatePartitionsResponse<'a> {
        throttle_time_ms: i32 [0..],
        results: Vec<CreatePartitionsTopicResult<'a>> [0..],
    }
    struct CreatePartitionsTopicResult<'a> {
        name: Str<'a> [0..],
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0..],
    }
}

pub(super) fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: CreatePartitionsRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) {
    let (internal, topics): (Vec<_>, Vec<_>) = request.topics.into_iter().partition(|topic| is_internal(&topic.name));
    // The partition of a group or a transactional id depends on the partition count.
    let refused = internal.into_iter().map(|topic| {
        let loss = match &*topic.name {
            STATE_TOPIC => "transactional ids would lose their state",
            SHARE_STATE_TOPIC => "share groups would lose their state",
            _ => "groups would lose their committed offsets",
        };
        let message = format!("Cannot add partitions to internal topic {}: {loss}.", topic.name);
        (topic.name.into_owned(), Err(Refusal::new(ErrorCode::InvalidPartitions, message)))
    });
    let refused: Vec<(String, Result<(), Refusal>)> = refused.collect();
    let topics: Vec<_> = topics
        .into_iter()
        .map(|topic| {
            let assignments = topic.assignments.map(|all| all.into_iter().map(|a| a.broker_ids).collect());
            MorePartitions { topic: topic.name.into_owned(), total: topic.count, assignments }
        })
        .collect();
    let dry_run = if request.validate_only { DryRun::Yes } else { DryRun::No };
    let (topics, throttled) = throttle::admit_new_partitions(broker, cx.to, topics, dry_run);
    let names: Vec<String> = topics.iter().map(|more| more.topic.clone()).collect();
    let to = cx.to;
    let send = respond(move |_, reply, out| send_response(to, names, refused, throttled, reply, out));
    broker.command(Command::CreatePartitions { topics, dry_run }, send, out);
}

fn send_response(
    to: ReplyTo,
    names: Vec<String>,
    refused: Vec<(String, Result<(), Refusal>)>,
    throttled: Vec<(String, Result<(), Refusal>)>,
    reply: Option<Reply>,
    out: &mut Vec<Effect<'_>>,
) {
    let results = match reply {
        Some(Reply::Partitions(results)) => results,
        other => {
            let refusal = Refusal::of(other);
            names.into_iter().map(|name| (name, Err(refusal.clone()))).collect()
        }
    };
    let results = results.into_iter().chain(refused).chain(throttled).map(|(name, result)| {
        let (code, message) = match result {
            Ok(()) => (ErrorCode::None, None),
            Err(refusal) => (refusal.code, Some(refusal.message.into())),
        };
        CreatePartitionsTopicResult { name: name.into(), error_code: code.code(), error_message: message }
    });
    to.reply(&CreatePartitionsResponse { results: results.collect(), ..Default::default() }, out);
}
