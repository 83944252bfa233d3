//! Validation of batches that need a codec. Small ones are validated inline. The others go to a worker thread while the
//! request blocks later Produce requests on its connection. Nothing is appended until all of its batches are validated.

use super::{PartitionProduceData, ProduceRequest, Sender, TopicProduceData, append_and_respond, topic_of};
use crate::broker::{Broker, OrderingClass};
use crate::config::{CompressionType, TimestampType, TopicSettings};
use crate::event::{Effect, QueryResult, StorageQuery};
use crate::record::inspect::{LogValidator, ValidationError, ValidationResult, ValidationRules};
use crate::record::{BatchHeader, Codec, RecordError};
use crate::types::Millis;
use crate::wire::Records;
use std::collections::BTreeMap;

/// Validation results by topic and partition index in the request.
pub(super) type ValidationResults = BTreeMap<(usize, usize), ValidationResult>;

/// Bytes that one request may decompress on the event loop. Below this, a thread handoff costs more than it saves.
const INLINE_BYTES_MAX: usize = 128 << 10;
/// The budget charged for setting up a decoder, in bytes. It bounds the number of batches decompressed on the event
/// loop.
const DECODER_COST_BYTES: usize = 4 << 10;

/// The time by the broker's clock and by the wall clock, earlier one first: they may be hours apart.
pub(super) fn clocks(broker: &Broker) -> (Millis, Millis) {
    let wall = if broker.wall_clock > 0 { broker.wall_clock } else { broker.now };
    (broker.now.min(wall), broker.now.max(wall))
}

/// The validation rules for a batch, from its topic's settings.
pub(super) fn validation_rules(
    settings: &TopicSettings,
    header: &BatchHeader,
    (earliest, latest): (Millis, Millis),
) -> ValidationRules {
    let wanted = match settings.compression {
        CompressionType::Producer => None,
        CompressionType::Uncompressed => Some((Codec::None, None)),
        CompressionType::Gzip { level } => Some((Codec::Gzip, Some(level))),
        CompressionType::Snappy => Some((Codec::Snappy, None)),
        CompressionType::Lz4 { level } => Some((Codec::Lz4, Some(level))),
        CompressionType::Zstd { level } => Some((Codec::Zstd, Some(level))),
    };
    let is_create_time = settings.timestamp_type == TimestampType::CreateTime;
    let is_read = settings.validate_compressed_batches || settings.compact || header.codec() == Ok(Codec::None);
    ValidationRules {
        keys: settings.compact,
        codec: wanted.filter(|(codec, _)| header.codec() != Ok(*codec)),
        // A header that is plainly wrong is corrected even without validation: retention depends on it.
        max_timestamp: is_create_time && (is_read || header.max_timestamp < header.base_timestamp),
        max_bytes: settings.max_message_bytes as usize,
        validate_compressed: settings.validate_compressed_batches,
        timestamps: match is_create_time {
            true => (
                earliest.saturating_sub(settings.message_timestamp_before_max_ms),
                latest.saturating_add(settings.message_timestamp_after_max_ms),
            ),
            false => (Millis::MIN, Millis::MAX),
        },
    }
}

/// Validates a batch on the event loop; `None` if that would exceed `budget` or needs recompression.
fn validate_inline(batch: &[u8], demands: &ValidationRules, budget: &mut usize) -> Option<ValidationResult> {
    if demands.codec.is_some() || batch.len() + DECODER_COST_BYTES > *budget {
        return None;
    }
    *budget -= DECODER_COST_BYTES;
    match demands.validate(batch, budget) {
        Err(ValidationError::Unreadable(RecordError::TooLarge { .. })) => None,
        finding => Some(finding),
    }
}

/// Validates the batches that have no result yet, inline or on a worker thread, and then appends.
pub(super) fn validate_and_append<'a>(
    broker: &mut Broker,
    sender: Sender,
    request: ProduceRequest<'a>,
    mut findings: ValidationResults,
    out: &mut Vec<Effect<'a>>,
) {
    let to = sender.to;
    if request.acks != 0 && broker.sequencer.is_orphaned(to.conn) {
        // The client has disconnected, and may have sent later records on another connection.
        return broker.sequencer.release(to.conn, to.slot, out);
    }
    let (mut places, mut inspection, mut bytes) = (Vec::new(), LogValidator::default(), 0);
    let mut budget = INLINE_BYTES_MAX;
    for (t, topic) in request.topic_data.iter().enumerate() {
        let id = topic_of(broker, to.version, topic);
        bytes += size_of_val(topic) + topic.name.len();
        for (p, data) in topic.partition_data.iter().enumerate() {
            let batch = data.records.as_ref().map_or(&[][..], Records::bytes);
            bytes += size_of_val(data) + batch.len();
            let hosted = id.and_then(|id| broker.log_of(id, data.index)).ok().and_then(|log| broker.hosted(log));
            let (Some(hosted), Ok(header)) = (hosted, BatchHeader::peek(batch)) else { continue };
            let demands = validation_rules(&hosted.settings, &header, clocks(broker));
            let may_be_taken = hosted.leader().is_ok() && batch.len() <= demands.max_bytes;
            if demands.need_codec(&header) && may_be_taken && !findings.contains_key(&(t, p)) {
                if let Some(finding) = validate_inline(batch, &demands, &mut budget) {
                    findings.insert((t, p), finding);
                    continue;
                }
                bytes += batch.len();
                places.push((t, p));
                inspection.0.push((batch.to_vec(), demands));
            }
        }
    }
    if places.is_empty() || broker.sequencer.is_overloaded() {
        append_and_respond(broker, sender, request, findings, out);
        return broker.sequencer.release(to.conn, to.slot, out);
    }
    broker.sequencer.acquire(OrderingClass::Produce, to.conn, to.slot, bytes);
    let request = owned(request);
    let then = move |broker: &mut Broker, answer: QueryResult, out: &mut Vec<Effect<'_>>| {
        let QueryResult::Inspected(found) = answer else {
            unreachable!("a validation query returns validation results")
        };
        findings.extend(places.into_iter().zip(found));
        // This node may have become the leader of more of the request's partitions meanwhile.
        validate_and_append(broker, sender, request, findings, out);
    };
    broker.query_storage(StorageQuery::Inspect(inspection), Box::new(then), out);
}

/// Copies the request so that it can outlive its frame.
fn owned(request: ProduceRequest<'_>) -> ProduceRequest<'static> {
    let partition = |data: PartitionProduceData<'_>| PartitionProduceData {
        index: data.index,
        records: data.records.map(|records| Records::Bytes(records.bytes().to_vec().into())),
    };
    let topic = |topic: TopicProduceData<'_>| TopicProduceData {
        name: topic.name.into_owned().into(),
        topic_id: topic.topic_id,
        partition_data: topic.partition_data.into_iter().map(partition).collect(),
    };
    ProduceRequest {
        transactional_id: request.transactional_id.map(|id| id.into_owned().into()),
        acks: request.acks,
        timeout_ms: request.timeout_ms,
        topic_data: request.topic_data.into_iter().map(topic).collect(),
    }
}
