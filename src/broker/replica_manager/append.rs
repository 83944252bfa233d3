//! The one append path of a leader, for producers' batches and coordinators' batches alike.

use super::HostedReplica;
use super::flow::AppendOrigin;
use super::space::lacks_space;
use crate::broker::backup::is_being_restored;
use crate::broker::context::Cx;
use crate::broker::memory::StateKind;
use kq_base::record::inspect::{ValidationError, ValidationResult, ValidationRules};
use kq_base::record::{BatchHeader, Codec, RecordError, ValidationSummary, batch};
use kq_base::types::{ErrorCode, Millis, Offset};
use kq_config::{CompressionType, TimestampType, TopicSettings};
use kq_meta::mirror::read_only_message;
use kq_replica::{Accepted, Leader};
use kq_step::Effect;
use std::borrow::Cow;

/// Where an accepted batch is in the log.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AppendInfo {
    /// `None` for a duplicate whose original offset is no longer known.
    pub base_offset: Option<Offset>,
    /// The offset that must be reached before the batch is acknowledged.
    pub end: Offset,
    /// The batch's maximum timestamp. For a producer it is -1 unless the topic uses LogAppendTime.
    pub timestamp: Millis,
    pub log_start: Offset,
}

/// The reason that a batch is rejected.
pub(crate) struct BatchRejection {
    pub code: ErrorCode,
    pub message: Option<String>,
    /// Indexes of the offending records, if the error is not about the whole batch (KIP-467).
    pub records: Vec<i32>,
}

impl From<ErrorCode> for BatchRejection {
    fn from(code: ErrorCode) -> Self {
        BatchRejection { code, message: None, records: Vec::new() }
    }
}

impl BatchRejection {
    pub(crate) fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        BatchRejection { code, message: Some(message.into()), records: Vec::new() }
    }
}

impl From<RecordError> for BatchRejection {
    fn from(error: RecordError) -> Self {
        BatchRejection::new(error.code(), error.to_string())
    }
}

/// A batch that a leader has accepted, for the traffic counters and flow control.
#[derive(Clone, Copy)]
pub(super) struct AcceptedBatch {
    pub accepted: Accepted,
    pub size: usize,
    pub origin: AppendOrigin,
}

/// Why a replica takes no batch from a producer now.
pub(super) enum Unwritable {
    /// The log directory has only its reserve left.
    DirFull,
    Other(BatchRejection),
}

/// Appends a marker or a coordinator's batch, which have no sequence to check. Returns the offset after it.
pub(super) fn append_internal(cx: &mut Cx<'_, '_>, leader: &mut Leader, batch: Vec<u8>) -> (Offset, AcceptedBatch) {
    let header = BatchHeader::peek(&batch).expect("the broker builds valid batches");
    let size = batch.len();
    let accepted = leader.accept_internal(cx.now, &header, &batch);
    let end = append(cx, leader, accepted, &header, batch.into()).end;
    (end, AcceptedBatch { accepted, size, origin: AppendOrigin::Coordinator })
}

/// The checks that do not depend on the content of a producer's batch. After a retriable error the replica remembers the
/// batch, so that later ones do not overtake it.
#[inline]
pub(super) fn check_writable(
    cx: &Cx<'_, '_>,
    hosted: &mut HostedReplica,
    acks: i16,
    batch: Option<&[u8]>,
) -> Result<(), Unwritable> {
    if hosted.is_suspended() && hosted.leader().is_ok() {
        hosted.record_retriable_rejection(cx.state, batch.unwrap_or_default());
        return Err(Unwritable::Other(ErrorCode::NotLeaderOrFollower.into()));
    }
    if hosted.is_read_only() {
        let message = read_only_message(&hosted.name.topic);
        return Err(Unwritable::Other(BatchRejection::new(ErrorCode::PolicyViolation, message)));
    }
    if let Some(bytes) = batch {
        hosted.producer_gaps.record_pre_leadership_batch(cx.now, &hosted.state, bytes);
    }

    let leader = hosted.leader().map_err(|code| Unwritable::Other(code.into()))?;
    let reason = if is_being_restored(cx.image, hosted) {
        Unwritable::Other(BatchRejection::new(ErrorCode::NotEnoughReplicas, "the partition is being restored"))
    } else if lacks_space(cx, hosted) {
        Unwritable::DirFull
    } else if acks == -1 && leader.is_under_min_isr() {
        Unwritable::Other(ErrorCode::NotEnoughReplicas.into())
    } else {
        return Ok(());
    };
    if let Some(bytes) = batch {
        hosted.record_retriable_rejection(cx.state, bytes);
    }
    Err(reason)
}

/// Validates a producer's batch and appends it. The replica has passed [`check_writable`].
#[inline]
pub(super) fn append_produced<'a>(
    cx: &mut Cx<'_, 'a>,
    hosted: &mut HostedReplica,
    acks: i16,
    is_draining: bool,
    batch: Option<Cow<'a, [u8]>>,
    validation: Option<ValidationResult>,
    summary: Option<ValidationSummary>,
) -> Result<(AppendInfo, AcceptedBatch), BatchRejection> {
    let now = cx.now;
    let next_producer_id = cx.image.next_producer_id();
    let (earliest, latest) = cx.state.clocks();
    let wall_time = cx.state.wall_time();
    let settings = hosted.settings.clone();
    let Some(bytes) = batch else {
        return Err(missing_batch(validation, &settings));
    };
    let header = if summary.is_some() { BatchHeader::peek(&bytes)? } else { batch::check_produced(&bytes)? };
    if header.is_transactional() && !header.has_producer() {
        return Err(BatchRejection::new(ErrorCode::InvalidRecord, "a transactional batch needs a producer id"));
    }
    if bytes.len() > settings.max_message_bytes as usize {
        // The producer may split the batch and send the parts after batches that are already in flight.
        if header.count > 1 {
            hosted.record_retriable_rejection(cx.state, &bytes);
        }
        return Err(too_large(bytes.len(), &settings));
    }
    let rules = validation_rules(&settings, &header, (earliest, latest));
    let is_covered = summary.is_some_and(|summary| summary.satisfies(&rules, &header));
    let validation = if validation.is_none() && is_covered { Some(Ok(None)) } else { validation };
    if validation.is_none() && rules.need_codec(&header) {
        hosted.record_retriable_rejection(cx.state, &bytes);
        return Err(BatchRejection::new(
            ErrorCode::RequestTimedOut,
            "too many batches are waiting for decompression; retry the request",
        ));
    }
    let validation = validation.unwrap_or_else(|| rules.validate(&bytes, &mut 0));
    let (bytes, header) = prepare(wall_time, &settings, bytes, header, validation)?;
    if hosted.integrity.findings().is_some() && hosted.must_await_repair(&header) {
        hosted.record_retriable_rejection(cx.state, &bytes);
        let message =
            "damaged records must be repaired first, because they may include this batch (hint: kq cluster scrub)";
        return Err(BatchRejection::new(ErrorCode::NotEnoughReplicas, message));
    }
    let is_new_producer = header.has_producer() && hosted.leader_mut()?.producers().get(header.producer_id).is_none();
    if is_new_producer && cx.state.memory.refuses_first_batch(&header) {
        hosted.record_retriable_rejection(cx.state, &bytes);
        let message = "the broker has no memory for another producer (hint: kq cluster health)";
        return Err(BatchRejection::new(ErrorCode::NotEnoughReplicas, message));
    }
    // Ids that were never allocated skip the check: Kafka accepts any sequence from an unknown producer.
    if header.producer_id < next_producer_id
        && let Some(code) = hosted.producer_gaps.check_order(cx.state, &hosted.state, &header)
    {
        return Err(code.into());
    }

    let size = bytes.len();
    let leader = hosted.leader_mut()?;
    let accepted = leader.accept(now, &header)?;
    let mut info = append(cx, leader, accepted, &header, bytes);
    leader.note_produced(info.end, if is_draining { -1 } else { acks });
    if is_new_producer {
        cx.state.memory.note_created(StateKind::Producers);
    }
    let origin = if acks < 0 || leader.has_followers() { AppendOrigin::Producer } else { AppendOrigin::LoneProducer };

    if settings.timestamp_type != TimestampType::LogAppendTime {
        info.timestamp = -1;
    }
    Ok((info, AcceptedBatch { accepted, size, origin }))
}

/// Requests the write of a batch that the leader has accepted. A duplicate gets the offsets of the original.
pub(super) fn append<'a>(
    cx: &mut Cx<'_, 'a>,
    leader: &Leader,
    accepted: Accepted,
    header: &BatchHeader,
    batch: Cow<'a, [u8]>,
) -> AppendInfo {
    let log = leader.log;
    let generation = leader.generation;
    let (base_offset, end, timestamp) = match accepted {
        Accepted::Duplicate { base, end, timestamp } => (Some(base), end, timestamp),
        Accepted::Past { end } => (None, end, -1),
        Accepted::Append { base, end, new_epoch } => {
            assert_eq!(end, leader.end(), "batches are written in the order in which they got their offsets");
            assert!(base >= leader.appended(), "a batch never replaces written records");
            if new_epoch {
                cx.out.push(Effect::SaveEpochs { log, generation, epochs: leader.epochs().entries().to_vec() });
            }
            cx.out.push(Effect::Append { log, generation, base_offset: base, epoch: leader.epoch, batch });
            (Some(base), end, header.max_timestamp)
        }
    };
    AppendInfo { base_offset, end, timestamp, log_start: leader.log_start() }
}

/// The validation rules for a batch, from its topic's settings.
pub(crate) fn validation_rules(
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

/// The rejection for a partition without a batch. It has a validation error if its messages could not be converted.
#[cold]
fn missing_batch(validation: Option<ValidationResult>, settings: &TopicSettings) -> BatchRejection {
    match validation {
        Some(Err(ValidationError::Unreadable(error))) => error.into(),
        Some(Err(ValidationError::TooLarge(bytes))) => too_large(bytes, settings),
        _ => BatchRejection::new(ErrorCode::InvalidRecord, "no record batch for this partition"),
    }
}

fn too_large(bytes: usize, settings: &TopicSettings) -> BatchRejection {
    let text = format!("the batch of {bytes} bytes is larger than max.message.bytes = {}", settings.max_message_bytes);
    BatchRejection::new(ErrorCode::MessageTooLarge, text)
}

/// Applies the validation result, and stamps `now` on the batch if the topic uses LogAppendTime.
fn prepare<'a>(
    now: Millis,
    settings: &TopicSettings,
    mut bytes: Cow<'a, [u8]>,
    mut header: BatchHeader,
    validation: ValidationResult,
) -> Result<(Cow<'a, [u8]>, BatchHeader), BatchRejection> {
    match validation {
        Ok(None) => {}
        Ok(Some(other)) => {
            header = BatchHeader::peek(&other)?;
            bytes = other.into();
        }
        // Clients retry CORRUPT_MESSAGE, but the checksum was valid, so a retry would send the same bytes.
        Err(ValidationError::Unreadable(error)) if error.code() == ErrorCode::CorruptMessage => {
            return Err(BatchRejection::new(ErrorCode::InvalidRecord, error.to_string()));
        }
        Err(ValidationError::Unreadable(error)) => return Err(error.into()),
        Err(ValidationError::TooLarge(bytes)) => return Err(too_large(bytes, settings)),
        Err(ValidationError::Keyless(records)) => {
            let rejection =
                BatchRejection::new(ErrorCode::InvalidRecord, "a compacted topic cannot accept records without a key");
            return Err(BatchRejection { records, ..rejection });
        }
        Err(ValidationError::Timestamps(records)) => {
            let message = "One or more records have been rejected due to invalid timestamp";
            return Err(BatchRejection { records, ..BatchRejection::new(ErrorCode::InvalidTimestamp, message) });
        }
    }
    if settings.timestamp_type == TimestampType::LogAppendTime {
        batch::stamp_append_time(bytes.to_mut(), now);
        header.max_timestamp = now;
    }
    Ok((bytes, header))
}
