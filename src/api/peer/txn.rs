//! The wire format of the two transaction channels: AddPartitionsToTxn from partition leaders to coordinators, and
//! WriteTxnMarkers from coordinators to partition leaders. Each request carries a batch of calls.

use super::{call_response, request};
use crate::api::add_partitions_to_txn::{
    AddPartitionsToTxn, AddPartitionsToTxnRequest, AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
};
use crate::api::txn_partitions::by_topic;
use crate::api::write_txn_markers::{
    WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkers, WriteTxnMarkersRequest, transaction_version,
};
use crate::broker::{Broker, Cx, MarkerWrite, PeerQueue, Verification, cx};
use kq_base::types::{ErrorCode, NodeId, Partition};
use kq_step::{Channel, Effect};
use kq_txn::TopicPartition;
use std::collections::BTreeMap;

pub(super) fn send_due(broker: &mut Broker, out: &mut Vec<Effect<'_>>) {
    let now = broker.state.now;
    let ids = &mut broker.correlation_ids;
    while let Some((node, correlation_id, calls)) = broker.txn_peers.verifications().next_request(now, ids) {
        let body = AddPartitionsToTxnRequest { transactions: calls.map(transaction).collect(), ..Default::default() };
        let frame = request::<AddPartitionsToTxn>(correlation_id, &body);
        out.push(Effect::Send { node, channel: Channel::Verify, frame });
    }
    while let Some((node, correlation_id, calls)) = broker.txn_peers.markers().next_request(now, ids) {
        let body = WriteTxnMarkersRequest { markers: calls.map(marker).collect() };
        let frame = request::<WriteTxnMarkers>(correlation_id, &body);
        out.push(Effect::Send { node, channel: Channel::Markers, frame });
    }
}

/// The request has no field for the protocol. The coordinator derives it from `verify_only`.
fn transaction(call: &Verification) -> AddPartitionsToTxnTransaction<'_> {
    let topics = by_topic(&call.request.partitions);
    AddPartitionsToTxnTransaction {
        transactional_id: call.transactional_id.as_str().into(),
        producer_id: call.request.producer_id,
        producer_epoch: call.request.epoch,
        verify_only: call.request.verify_only,
        topics: topics.map(|(name, partitions)| AddPartitionsToTxnTopic { name: name.into(), partitions }).collect(),
    }
}

fn marker(call: &MarkerWrite) -> WritableTxnMarker<'_> {
    let topics = by_topic(&call.partitions)
        .map(|(name, partition_indexes)| WritableTxnMarkerTopic { name: name.into(), partition_indexes });
    WritableTxnMarker {
        producer_id: call.marker.producer_id,
        producer_epoch: call.marker.producer_epoch,
        transaction_result: call.marker.commit,
        topics: topics.collect(),
        coordinator_epoch: call.marker.coordinator_epoch,
        transaction_version: transaction_version(call.protocol),
    }
}

pub(super) fn reply(broker: &mut Broker, node: NodeId, channel: Channel, bytes: &[u8], out: &mut Vec<Effect<'_>>) {
    let cx = cx!(broker, out);
    let handled = match channel {
        Channel::Verify => on_verified(cx, broker.txn_peers.verifications(), node, bytes),
        _ => on_markers_written(cx, broker.txn_peers.markers(), node, bytes),
    };
    match handled {
        Ok(Outcome::Served) => {}
        Ok(Outcome::Denied) => broker.security.report_peer_denial(broker.state.now, node, channel, out),
        Err(reason) => broker.on_invalid_response(node, channel, &reason, out),
    }
}

/// Whether the other broker has authorized a request. The calls of a denied one fail and are retried after a backoff.
enum Outcome {
    Served,
    Denied,
}

fn on_verified(
    cx: &mut Cx<'_, '_>,
    queue: &mut PeerQueue<Verification>,
    node: NodeId,
    bytes: &[u8],
) -> Result<Outcome, String> {
    let decoded = call_response::<AddPartitionsToTxn>(queue.expected(node), bytes)?;
    if decoded.error_code == ErrorCode::ClusterAuthorizationFailed.code() {
        // The producer is not at fault, so it gets a retriable error.
        queue.on_response(cx, node, |call| vec![ErrorCode::CoordinatorNotAvailable; call.request.partitions.len()]);
        return Ok(Outcome::Denied);
    }
    let mut results = Results::new();
    for transaction in &decoded.results_by_transaction {
        for topic in &transaction.topic_results {
            for result in &topic.results_by_partition {
                let key = (&*transaction.transactional_id, &*topic.name, result.partition_index);
                results.insert(key, result.partition_error_code);
            }
        }
    }
    queue.on_response(cx, node, |call| match ErrorCode::from_code(decoded.error_code) {
        ErrorCode::None => codes(&results, call.transactional_id.as_str(), &call.request.partitions),
        code => vec![code; call.request.partitions.len()],
    });
    Ok(Outcome::Served)
}

fn on_markers_written(
    cx: &mut Cx<'_, '_>,
    queue: &mut PeerQueue<MarkerWrite>,
    node: NodeId,
    bytes: &[u8],
) -> Result<Outcome, String> {
    let decoded = call_response::<WriteTxnMarkers>(queue.expected(node), bytes)?;
    let mut results = Results::new();
    for marker in &decoded.markers {
        for topic in &marker.topics {
            for result in &topic.partitions {
                results.insert((marker.producer_id, &*topic.name, result.partition_index), result.error_code);
            }
        }
    }
    queue.on_response(cx, node, |call| codes(&results, call.marker.producer_id, &call.partitions));
    let is_denied = results.values().any(|code| *code == ErrorCode::ClusterAuthorizationFailed.code());
    Ok(if is_denied { Outcome::Denied } else { Outcome::Served })
}

/// The error codes in a response, by call, topic and partition.
type Results<'a, K> = BTreeMap<(K, &'a str, Partition), i16>;

/// One code for each partition of a call. A missing result counts as a lost response, which is retriable.
fn codes<'a, K: Copy + Ord>(results: &Results<'a, K>, call: K, partitions: &'a [TopicPartition]) -> Vec<ErrorCode> {
    let found = partitions.iter().map(|(topic, index)| results.get(&(call, topic.as_str(), *index)).copied());
    found.map(|code| code.map_or(ErrorCode::NetworkException, ErrorCode::from_code)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_are_matched_by_name_and_a_missing_one_is_retriable() {
        let results: Results<'_, i64> = [((7, "b", 0), 47), ((7, "a", 1), 0), ((8, "a", 2), 0)].into();
        let partitions = [("a".to_owned(), 1), ("a".to_owned(), 2), ("b".to_owned(), 0)];
        let found = codes(&results, 7, &partitions);
        assert_eq!(found, [ErrorCode::None, ErrorCode::NetworkException, ErrorCode::InvalidProducerEpoch]);
        assert!(found[1].is_retriable());
    }
}
