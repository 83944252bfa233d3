//! DescribeTransactions (65), v0. Returns the state of transactional ids that this broker coordinates (KIP-664).

use super::Api;
use crate::message;
use crate::wire::Str;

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
