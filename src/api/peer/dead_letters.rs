//! The wire format of the dead-letter channel: one Produce request with acks=all for each batch.

use super::{call_response, request};
use crate::api::produce::{PartitionProduceData, Produce, ProduceRequest, TopicProduceData};
use crate::broker::{Broker, DEAD_LETTER_TIMEOUT_MS, DeadLetterBatch, cx};
use kq_base::types::{ErrorCode, NodeId};
use kq_base::wire::{Bytes, Records};
use kq_share::ShareError;
use kq_step::{Channel, Effect};

pub(super) fn send_due(broker: &mut Broker, out: &mut Vec<Effect<'_>>) {
    let now = broker.state.now;
    let ids = &mut broker.correlation_ids;
    while let Some((node, correlation_id, batches)) = broker.dead_letters.peers().next_request(now, ids) {
        let topic_data = batches.map(topic_data).collect();
        let body = ProduceRequest { transactional_id: None, acks: -1, timeout_ms: DEAD_LETTER_TIMEOUT_MS, topic_data };
        let frame = request::<Produce>(correlation_id, &body);
        out.push(Effect::Send { node, channel: Channel::DeadLetters, frame });
    }
}

fn topic_data(batch: &DeadLetterBatch) -> TopicProduceData<'_> {
    let records = Some(Records::Bytes(Bytes::Borrowed(batch.bytes.as_slice())));
    let partition_data = vec![PartitionProduceData { index: batch.partition, records }];
    TopicProduceData { topic_id: batch.topic_id, partition_data, ..Default::default() }
}

pub(super) fn reply(broker: &mut Broker, node: NodeId, bytes: &[u8], out: &mut Vec<Effect<'_>>) {
    let channel = Channel::DeadLetters;
    let (code, message) = match decode(broker.dead_letters.peers().expected(node), bytes) {
        Ok(outcome) => outcome,
        Err(reason) => return broker.on_invalid_response(node, channel, &reason, out),
    };
    if code == ErrorCode::TopicAuthorizationFailed {
        broker.security.report_peer_denial(broker.state.now, node, channel, out);
    }
    let result = if code.is_none() { Ok(()) } else { Err(ShareError { code, message }) };
    let cx = cx!(broker, out);
    broker.dead_letters.peers().on_response(cx, node, |_| result.clone());
}

/// The error code and message for the request's only partition.
fn decode(expected: Option<i32>, bytes: &[u8]) -> Result<(ErrorCode, Option<String>), String> {
    let decoded = call_response::<Produce>(expected, bytes)?;
    let partition = decoded.responses.first().and_then(|topic| topic.partition_responses.first());
    let partition = partition.ok_or("Produce: the partition is missing")?;
    Ok((ErrorCode::from_code(partition.error_code), partition.error_message.as_deref().map(str::to_owned)))
}
