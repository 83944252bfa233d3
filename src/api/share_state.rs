//! The common part of the share coordinator's APIs, which carry one command for each share-partition.

use crate::broker::{Broker, Callback, cx, fan_out, map};
use kq_base::types::{Partition, TopicId};
use kq_base::wire::Str;
use kq_share::{ShareError, SharePartitionKey, ShareState, StateRequest, StateResult};
use kq_step::Effect;
use std::sync::Arc;

/// Kafka's message for UNKNOWN_TOPIC_OR_PARTITION, which its tools print.
pub(super) const UNKNOWN_PARTITION_MESSAGE: &str = "This server does not host this topic-partition.";

/// One value for each partition, in the order and grouping of the request.
pub(super) type Topics<T> = Vec<(TopicId, Vec<(Partition, T)>)>;

/// The result for one partition, as a response holds it.
pub(super) struct Outcome {
    pub error_code: i16,
    pub error_message: Option<Str<'static>>,
    /// All zero after an error.
    pub state: ShareState,
}

impl From<StateResult> for Outcome {
    fn from(result: StateResult) -> Outcome {
        match result {
            Ok(state) => Outcome { error_code: 0, error_message: None, state },
            Err(ShareError { code, message }) => Outcome {
                error_code: code.code(),
                error_message: message.map(Str::Owned),
                state: ShareState::default(),
            },
        }
    }
}

/// Submits a request's commands to the local coordinator. An entry that is already an error is answered with it.
pub(super) fn submit(
    broker: &mut Broker,
    group: &str,
    topics: Topics<Result<impl Into<StateRequest>, ShareError>>,
    operation: Callback<Topics<Outcome>>,
    out: &mut Vec<Effect<'_>>,
) {
    let group: Arc<str> = group.into();
    let mut layout: Vec<(TopicId, Vec<Partition>)> = Vec::new();
    let mut calls = Vec::new();
    for (topic_id, partitions) in topics {
        layout.push((topic_id, partitions.iter().map(|(partition, _)| *partition).collect()));
        for (partition, command) in partitions {
            calls.push((SharePartitionKey { group: group.clone(), topic_id, partition }, command));
        }
    }
    let gather = map(operation, move |results: Vec<StateResult>| {
        let mut outcomes = results.into_iter().map(Outcome::from);
        let mut topics: Topics<Outcome> = Vec::new();
        for (topic_id, partitions) in layout {
            topics.push((topic_id, partitions.into_iter().zip(outcomes.by_ref()).collect()));
        }
        topics
    });
    if calls.is_empty() {
        return gather.complete(broker, Vec::new(), out);
    }
    let cx = cx!(broker, out);
    for (part, (key, command)) in fan_out(calls.len(), gather).zip(calls) {
        match command {
            Ok(command) => broker.share_coordinator.submit(cx, &mut broker.replicas, &key, command.into(), part),
            Err(error) => cx.complete(part, Err(error)),
        }
    }
}
