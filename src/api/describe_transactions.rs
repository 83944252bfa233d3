//! DescribeTransactions (65), v0. Returns the state of transactional ids that this broker coordinates (KIP-664).

use super::txn_partitions::by_topic;
use super::{Api, Context, dedup_names, refusal_of, submit_txn};
use crate::broker::{Broker, fan_out, map, respond};
use kq_base::message;
use kq_base::wire::Str;
use kq_step::Effect;
use kq_txn::{Command, Reply};

pub enum DescribeTransactions {}

impl Api for DescribeTransactions {
    const KEY: i16 = 65;
    const NAME: &'static str = "DescribeTransactions";
    const SERVED: (i16, i16) = (0, 0);
    type Request<'a> = DescribeTransactionsRequest<'a>;
    type Response<'a> = DescribeTransactionsResponse<'a>;
}

message! {
    DescribeTransactionsRequest<'a>: key 65, versions 0..=0, flexible 0;
    struct DescribeTransactionsRequest<'a> {
        transactional_ids: Vec<Str<'a>> [0..],
    }
}

message! {
    DescribeTransactionsResponse<'a>: key 65, versions 0..=0, flexible 0;
    struct DescribeTransactionsResponse<'a> {
        throttle_time_ms: i32 [0..],
        transaction_states: Vec<TransactionState<'a>> [0..],
    }
    struct TransactionState<'a> {
        error_code: i16 [0..],
        transactional_id: Str<'a> [0..],
        transaction_state: Str<'a> [0..],
        transaction_timeout_ms: i32 [0..],
        transaction_start_time_ms: i64 [0..],
        producer_id: i64 [0..],
        producer_epoch: i16 [0..],
        topics: Vec<TopicData<'a>> [0..],
    }
    struct TopicData<'a> {
        topic: Str<'a> [0..],
        partitions: Vec<i32> [0..],
    }
}

pub(super) fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: DescribeTransactionsRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) {
    let to = cx.to;
    let ids = dedup_names(request.transactional_ids);
    if ids.is_empty() {
        return to.reply(&DescribeTransactionsResponse::default(), out);
    }
    let send = respond(move |_, transaction_states, out| {
        to.reply(&DescribeTransactionsResponse { transaction_states, ..Default::default() }, out);
    });
    for (part, id) in fan_out(ids.len(), send).zip(&ids) {
        let transactional_id = id.clone();
        let operation = map(part, move |reply: Reply| describe(transactional_id, reply));
        submit_txn(broker, id, Command::Describe, operation, out);
    }
}

fn describe(id: String, reply: Reply) -> TransactionState<'static> {
    let transactional_id = Str::Owned(id);
    let description = match reply {
        Reply::Described(description) => description,
        other => {
            return TransactionState { error_code: refusal_of(&other).code(), transactional_id, ..Default::default() };
        }
    };
    let topics = by_topic(&description.partitions)
        .map(|(name, partitions)| TopicData { topic: name.to_owned().into(), partitions });
    TransactionState {
        error_code: 0,
        transactional_id,
        transaction_state: description.state.name().into(),
        transaction_timeout_ms: description.timeout_ms,
        transaction_start_time_ms: description.start_time,
        producer_id: description.producer_id,
        producer_epoch: description.epoch,
        topics: topics.collect(),
    }
}
