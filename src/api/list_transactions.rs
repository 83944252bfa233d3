//! ListTransactions (66), v0–v2. Lists the transactional ids that this broker coordinates (KIP-664).
//!
//! v1 adds a filter by duration (KIP-994), and v2 a filter by regular expression (KIP-1152).

use super::Api;
use crate::message;
use crate::wire::Str;

pub enum ListTransactions {}

impl Api for ListTransactions {
    const KEY: i16 = 66;
    const NAME: &'static str = "ListTransactions";
    const SERVED: (i16, i16) = (0, 2);
    type Request<'a> = ListTransactionsRequest<'a>;
    type Response<'a> = ListTransactionsResponse<'a>;
}

message! {
    ListTransactionsRequest<'a>: key 66, versions 0..=2, flexible 0;
    struct ListTransactionsRequest<'a> {
        state_filters: Vec<Str<'a>> [0..],
        producer_id_filters: Vec<i64> [0..],
        duration_filter: i64 [1.., default -1],
        transactional_id_pattern: Option<Str<'a>> [2.., null 2..],
    }
}

message! {
    ListTransactionsResponse<'a>: key 66, versions 0..=2, flexible 0;
    struct ListTransactionsResponse<'a> {
        throttle_time_ms: i32 [0..],
        error_code: i16 [0..],
        unknown_state_filters: Vec<Str<'a>> [0..],
        transaction_states: Vec<TransactionState<'a>> [0..],
    }
    struct TransactionState<'a> {
        transactional_id: Str<'a> [0..],
        producer_id: i64 [0..],
        transaction_state: Str<'a> [0..],
    }
}
