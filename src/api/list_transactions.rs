//! ListTransactions (66), v0–v2. Lists the transactional ids that this broker coordinates (KIP-664).
//!
//! v1 adds a filter by duration (KIP-994), and v2 a filter by regular expression (KIP-1152).

use super::{Api, Context, dedup_names, required_fields};
use crate::broker::{Broker, ReplyTo, cx, respond};
use kq_base::message;
use kq_base::types::{ErrorCode, ProducerId};
use kq_base::wire::Str;
use kq_group::consumer::compile_unicode;
use kq_step::Effect;
use kq_txn::{Description, State};
use std::collections::BTreeSet;

pub enum ListTransactions {}

impl Api for ListTransactions {
    const KEY: i16 = 66;
    const NAME: &'static str = "ListTransactions";
    const SERVED: (i16, i16) = (0, 2);
    type Request<'a> = ListTransactionsRequest<'a>;
    type Response<'a> = ListTransactionsResponse<'a>;

    required_fields! { ListTransactions(request):
        duration_filter [1..] if request.duration_filter >= 0,
        transactional_id_pattern [2..] if request.transactional_id_pattern.is_some(),
    }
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

pub(super) fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: ListTransactionsRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) {
    let to = cx.to;
    let pattern = request.transactional_id_pattern.as_deref().filter(|pattern| !pattern.is_empty());
    let pattern = match pattern.map(compile_unicode).transpose() {
        Ok(pattern) => pattern,
        Err(refusal) => return to.reply(&failure(refusal.code), out),
    };
    let any_state = request.state_filters.is_empty();
    let (states, unknown_states): (Vec<String>, Vec<String>) =
        dedup_names(request.state_filters).into_iter().partition(|name| State::from_name(name).is_some());
    let producer_ids: BTreeSet<ProducerId> = request.producer_id_filters.into_iter().collect();
    let now = broker.state.clocks().1;
    let duration_ms = request.duration_filter;
    let filter = |txn: &Description| {
        (any_state || states.iter().any(|name| name == txn.state.name()))
            && (producer_ids.is_empty() || producer_ids.contains(&txn.producer_id))
            && (duration_ms < 0 || now.saturating_sub(txn.start_time) > duration_ms)
            && pattern.as_ref().is_none_or(|pattern| pattern.is_match(&txn.transactional_id))
    };
    let send = respond(move |_, result, out| send_response(to, unknown_states, result, out));
    broker.txns.list(cx!(broker, out), &mut broker.replicas, filter, send);
}

fn send_response(
    to: ReplyTo,
    unknown_states: Vec<String>,
    result: Result<Vec<Description>, ErrorCode>,
    out: &mut Vec<Effect<'_>>,
) {
    let response = result.map_or_else(failure, |listed| ListTransactionsResponse {
        unknown_state_filters: unknown_states.into_iter().map(Str::Owned).collect(),
        transaction_states: listed.into_iter().map(summary).collect(),
        ..Default::default()
    });
    to.reply(&response, out);
}

fn summary(txn: Description) -> TransactionState<'static> {
    TransactionState {
        transactional_id: txn.transactional_id.into(),
        producer_id: txn.producer_id,
        transaction_state: txn.state.name().into(),
    }
}

fn failure(code: ErrorCode) -> ListTransactionsResponse<'static> {
    ListTransactionsResponse { error_code: code.code(), ..Default::default() }
}
