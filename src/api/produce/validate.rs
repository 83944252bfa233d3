//! Validation of batches that need a codec. Small ones are validated inline. The others go to a worker thread while the
//! request blocks later Produce requests on its connection. Nothing is appended until all of its batches are validated.
//! A batch is not read again if the summary from a network thread shows that it meets its topic's rules.

use super::verify::verify;
use super::{PartitionProduceData, ProduceRequest, Sender, TopicProduceData, admit, append_and_respond};
use crate::broker::{Broker, Delayed, OrderingClass, PassedGates, VerificationGuard, validation_rules};
use kq_base::event::{QueryResult, StorageQuery};
use kq_base::record::inspect::{LogValidator, ValidationError, ValidationResult, ValidationRules};
use kq_base::record::summary::DECODER_COST_BYTES;
use kq_base::record::{BatchHeader, RecordError, ValidationSummary};
use kq_base::types::{ErrorCode, TopicId};
use kq_base::wire::Records;
use kq_step::Effect;
use std::collections::{BTreeMap, BTreeSet};

/// The results of a request's checks so far, by topic and partition index in the request.
#[derive(Default)]
pub(super) struct Checks {
    pub validated: BTreeMap<(usize, usize), ValidationResult>,
    pub verified: BTreeMap<(usize, usize), Result<VerificationGuard, ErrorCode>>,
    /// Topics whose id was unknown during authorization. They must stay unknown if they appear while the request waits.
    pub unknown_topics: BTreeSet<usize>,
    /// Covers all batches of the request.
    pub summary: Option<ValidationSummary>,
    /// A lower bound of the decompression budget that the request's batches need.
    pub decompressed_bytes: usize,
    pub passed_gates: PassedGates,
}

impl Checks {
    /// The id of the request's topic at index `t`.
    pub(crate) fn topic_of(
        &self,
        broker: &Broker,
        version: i16,
        t: usize,
        topic: &TopicProduceData<'_>,
    ) -> Result<TopicId, ErrorCode> {
        let image = &broker.state.image;
        match version {
            ..=12 => image.topic(&topic.name).map(|known| known.id).ok_or(ErrorCode::UnknownTopicOrPartition),
            _ if self.unknown_topics.contains(&t) => Err(ErrorCode::UnknownTopicId),
            _ => image.topic_by_id(topic.topic_id).map(|known| known.id).ok_or(ErrorCode::UnknownTopicId),
        }
    }
}

/// Bytes that one request may decompress on the event loop. Below this, a thread handoff costs more than it saves.
pub(super) const INLINE_BYTES_MAX: usize = 128 << 10;

/// Validates a batch on the event loop; `None` if that would exceed `budget` or needs recompression.
fn validate_inline(batch: &[u8], rules: &ValidationRules, budget: &mut usize) -> Option<ValidationResult> {
    if rules.codec.is_some() || batch.len() + DECODER_COST_BYTES > *budget {
        return None;
    }
    *budget -= DECODER_COST_BYTES;
    match rules.validate(batch, budget) {
        Err(ValidationError::Unreadable(RecordError::TooLarge { .. })) => None,
        result => Some(result),
    }
}

/// Validates the batches that have no result yet, inline or on a worker thread, then verifies and appends them.
pub(super) fn validate_and_append<'a>(
    broker: &mut Broker,
    sender: Sender,
    request: ProduceRequest<'a>,
    mut checks: Checks,
    out: &mut Vec<Effect<'a>>,
) {
    let to = sender.to;
    if request.acks != 0 && broker.connections.is_orphaned(to.conn) {
        // The client has disconnected, and may have sent later records on another connection.
        return broker.connections.release(to.conn, to.slot, out);
    }
    let mut positions = Vec::new();
    let mut validator = LogValidator::default();
    let mut copied = 0;
    let mut budget = INLINE_BYTES_MAX;
    for (t, topic) in request.topic_data.iter().enumerate() {
        let id = checks.topic_of(broker, to.version, t, topic);
        for (p, data) in topic.partition_data.iter().enumerate() {
            let batch = data.records.as_ref().map_or(&[][..], Records::bytes);
            let hosted = id
                .and_then(|id| broker.cache().log_of(id, data.index))
                .ok()
                .and_then(|log| broker.replicas.table().hosted(log));
            let (Some(hosted), Ok(header)) = (hosted, BatchHeader::peek(batch)) else { continue };
            let rules = validation_rules(&hosted.settings, &header, broker.state.clocks());
            let may_be_accepted = hosted.leader().is_ok() && batch.len() <= rules.max_bytes;
            if !may_be_accepted || checks.validated.contains_key(&(t, p)) {
                continue;
            }
            if let Some(summary) = checks.summary.filter(|summary| summary.satisfies(&rules, &header)) {
                if rules.need_codec(&header) {
                    checks.decompressed_bytes = summary.decompressed_bytes;
                }
            } else if rules.need_codec(&header) {
                if let Some(result) = validate_inline(batch, &rules, &mut budget) {
                    checks.validated.insert((t, p), result);
                    continue;
                }
                copied += batch.len();
                positions.push((t, p));
                validator.0.push((batch.to_vec(), rules));
            }
        }
    }
    checks.decompressed_bytes += if positions.is_empty() { INLINE_BYTES_MAX - budget } else { INLINE_BYTES_MAX };
    if positions.is_empty() || broker.connections.is_overloaded() {
        // A summary is of no use to a client whose batches are rewritten or rejected.
        let is_unchanged = checks.validated.values().all(|result| matches!(result, Ok(None)));
        broker.connections.set_decompressed_bytes(to.conn, if is_unchanged { checks.decompressed_bytes } else { 0 });
        let Some((request, mut checks)) = verify(broker, sender, request, checks, out) else { return };
        if broker.replicas.may_delay_appends()
            && let Some(wait) = admit::find_wait(broker, sender, &request, &mut checks)
        {
            return admit::delay(broker, wait, sender, request, checks, out);
        }
        append_and_respond(broker, sender, request, checks, out);
        return broker.connections.release(to.conn, to.slot, out);
    }
    broker.connections.acquire(OrderingClass::Produce, to.conn, to.slot, request_bytes(&request) + copied);
    let delayed = DelayedValidation { sender, request: owned(request), checks, positions };
    broker.query_storage(StorageQuery::Inspect(validator), Box::new(delayed), out);
}

/// A request that waits for a worker thread to validate the batches at `places`.
struct DelayedValidation {
    sender: Sender,
    request: ProduceRequest<'static>,
    checks: Checks,
    positions: Vec<(usize, usize)>,
}

impl Delayed<QueryResult> for DelayedValidation {
    fn complete(self: Box<Self>, broker: &mut Broker, answer: QueryResult, out: &mut Vec<Effect<'_>>) {
        let DelayedValidation { sender, request, mut checks, positions } = *self;
        let QueryResult::Inspected(found) = answer else {
            unreachable!("a validation query returns validation results")
        };
        checks.validated.extend(positions.into_iter().zip(found));
        // This node may have become the leader of more of the request's partitions meanwhile.
        validate_and_append(broker, sender, request, checks, out);
    }
}

/// The memory that a copy of the request takes.
pub(super) fn request_bytes(request: &ProduceRequest<'_>) -> usize {
    let partition =
        |data: &PartitionProduceData<'_>| size_of_val(data) + data.records.as_ref().map_or(0, |r| r.bytes().len());
    let topic = |topic: &TopicProduceData<'_>| {
        size_of_val(topic) + topic.name.len() + topic.partition_data.iter().map(partition).sum::<usize>()
    };
    request.topic_data.iter().map(topic).sum()
}

/// Copies the request so that it can outlive its frame.
pub(super) fn owned(request: ProduceRequest<'_>) -> ProduceRequest<'static> {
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
