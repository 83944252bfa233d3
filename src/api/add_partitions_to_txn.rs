//! AddPartitionsToTxn (24), v0–v5. Adds partitions to a transaction (KIP-98).
//!
//! Producers send up to v3. From v4 partition leaders send it for a batch of transactions, and may ask only to verify
//! that the partitions have been added (KIP-890).

use super::metadata::is_internal;
use super::old_errors::error_for;
use super::txn_partitions::PartitionResults;
use super::{Api, Context, REQUEST_PARTITIONS_MAX, required_fields};
use crate::broker::{Broker, Callback, ReplyTo, cx, fan_out, map, respond};
use kq_base::message;
use kq_base::types::ErrorCode;
use kq_base::wire::Str;
use kq_group::OFFSETS_TOPIC;
use kq_step::Effect;
use kq_txn::{AddPartitions, Protocol};

pub enum AddPartitionsToTxn {}

impl Api for AddPartitionsToTxn {
    const KEY: i16 = 24;
    const NAME: &'static str = "AddPartitionsToTxn";
    const SERVED: (i16, i16) = (0, 5);
    type Request<'a> = AddPartitionsToTxnRequest<'a>;
    type Response<'a> = AddPartitionsToTxnResponse<'a>;

    required_fields! { AddPartitionsToTxn(request):
        transactions [4..] if !request.transactions.is_empty(),
        v3_and_below_topics [0..=3] if !request.v3_and_below_topics.is_empty() && request.transactions.is_empty(),
    }
}

message! {
    AddPartitionsToTxnRequest<'a>: key 24, versions 0..=5, flexible 3;
    struct AddPartitionsToTxnRequest<'a> {
        transactions: Vec<AddPartitionsToTxnTransaction<'a>> [4..],
        v3_and_below_transactional_id: Str<'a> [0..=3],
        v3_and_below_producer_id: i64 [0..=3],
        v3_and_below_producer_epoch: i16 [0..=3],
        v3_and_below_topics: Vec<AddPartitionsToTxnTopic<'a>> [0..=3],
    }
    struct AddPartitionsToTxnTransaction<'a> {
        transactional_id: Str<'a> [4..],
        producer_id: i64 [4..],
        producer_epoch: i16 [4..],
        verify_only: bool [4..],
        topics: Vec<AddPartitionsToTxnTopic<'a>> [4..],
    }
    struct AddPartitionsToTxnTopic<'a> {
        name: Str<'a> [0..],
        partitions: Vec<i32> [0..],
    }
}

message! {
    AddPartitionsToTxnResponse<'a>: key 24, versions 0..=5, flexible 3;
    struct AddPartitionsToTxnResponse<'a> {
        throttle_time_ms: i32 [0..],
        error_code: i16 [4..],
        results_by_transaction: Vec<AddPartitionsToTxnResult<'a>> [4..],
        results_by_topic_v3_and_below: Vec<AddPartitionsToTxnTopicResult<'a>> [0..=3],
    }
    struct AddPartitionsToTxnResult<'a> {
        transactional_id: Str<'a> [4..],
        topic_results: Vec<AddPartitionsToTxnTopicResult<'a>> [4..],
    }
    struct AddPartitionsToTxnTopicResult<'a> {
        name: Str<'a> [0..],
        results_by_partition: Vec<AddPartitionsToTxnPartitionResult> [0..],
    }
    struct AddPartitionsToTxnPartitionResult {
        partition_index: i32 [0..],
        partition_error_code: i16 [0..],
    }
}

/// The first version that brokers send.
pub(super) const BATCHED_FROM: i16 = 4;

pub fn handle(broker: &mut Broker, cx: Context<'_>, request: AddPartitionsToTxnRequest<'_>, out: &mut Vec<Effect<'_>>) {
    let to = cx.to;
    let transactions = match to.version {
        BATCHED_FROM.. => request.transactions,
        _ => vec![AddPartitionsToTxnTransaction {
            transactional_id: request.v3_and_below_transactional_id,
            producer_id: request.v3_and_below_producer_id,
            producer_epoch: request.v3_and_below_producer_epoch,
            verify_only: false,
            topics: request.v3_and_below_topics,
        }],
    };
    if transactions.is_empty() {
        return to.reply(&AddPartitionsToTxnResponse::default(), out);
    }
    let mut budget = REQUEST_PARTITIONS_MAX;
    let send = respond(move |_, results, out| send_response(to, results, out));
    for (part, transaction) in fan_out(transactions.len(), send).zip(transactions) {
        add(broker, to.version, transaction, &mut budget, part, out);
    }
}

/// Adds or verifies the partitions of one transaction, all or none.
fn add(
    broker: &mut Broker,
    version: i16,
    transaction: AddPartitionsToTxnTransaction<'_>,
    budget: &mut usize,
    operation: Callback<AddPartitionsToTxnResult<'static>>,
    out: &mut Vec<Effect<'_>>,
) {
    let AddPartitionsToTxnTransaction { transactional_id, producer_id, producer_epoch: epoch, verify_only, topics } =
        transaction;
    let is_from_broker = version >= BATCHED_FROM;
    // The offsets topic is the only internal topic that takes markers. Producers add it with AddOffsetsToTxn.
    let refusal = |topic: &str| {
        let is_allowed = !is_internal(topic) || (is_from_broker && topic == OFFSETS_TOPIC);
        (!is_allowed).then_some(ErrorCode::TopicAuthorizationFailed)
    };
    let topics = topics.into_iter().map(|topic| (topic.name, topic.partitions));
    let (results, partitions) = PartitionResults::check(&broker.state.image, topics, refusal, budget);
    let refused = match results.has_errors() {
        true => Some(ErrorCode::OperationNotAttempted),
        false => transactional_id.is_empty().then_some(ErrorCode::InvalidRequest),
    };
    let id = transactional_id.to_string();
    let operation = map(operation, move |codes| transaction_result(id, results, codes, version));
    if let Some(code) = refused {
        return operation.complete(broker, vec![code; partitions.len()], out);
    }
    // A partition leader adds partitions only under the second protocol. Under the first it verifies them.
    let protocol = if is_from_broker && !verify_only { Protocol::V2 } else { Protocol::V1 };
    let request = AddPartitions { producer_id, epoch, partitions, verify_only, protocol };
    broker.txns.add_partitions(cx!(broker, out), &mut broker.replicas, &transactional_id, request, operation);
}

fn transaction_result(
    id: String,
    results: PartitionResults,
    codes: Vec<ErrorCode>,
    version: i16,
) -> AddPartitionsToTxnResult<'static> {
    AddPartitionsToTxnResult {
        transactional_id: id.into(),
        topic_results: results.complete(
            codes.into_iter().map(|code| error_for::<AddPartitionsToTxn>(version, code)),
            |name, results_by_partition| AddPartitionsToTxnTopicResult { name, results_by_partition },
            |partition_index, partition_error_code| AddPartitionsToTxnPartitionResult {
                partition_index,
                partition_error_code,
            },
        ),
    }
}

fn send_response(to: ReplyTo, results: Vec<AddPartitionsToTxnResult<'static>>, out: &mut Vec<Effect<'_>>) {
    let response = match to.version {
        BATCHED_FROM.. => AddPartitionsToTxnResponse { results_by_transaction: results, ..Default::default() },
        _ => AddPartitionsToTxnResponse {
            results_by_topic_v3_and_below: results.into_iter().flat_map(|result| result.topic_results).collect(),
            ..Default::default()
        },
    };
    to.reply(&response, out);
}
