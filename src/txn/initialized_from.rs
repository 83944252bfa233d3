//! A kq extension of `TransactionLogValue`: the producer id and epoch that the last InitProducerId named. With it, a
//! new coordinator recognizes a retry of that request (KAFKA-20357).
//!
//! It is a tagged field, which Kafka and earlier releases skip. Only a value in the Empty state has it. It is not part
//! of the message's declaration, which mirrors Kafka's schema.

use super::entry::Producer;
use super::record::{Record, State};
use kq_base::wire::{Reader, Writer};

/// Far above Kafka's tags, and so the last in a value.
const TAG: u32 = 27_505;
const FIELD_BYTES: u32 = 10;
/// The position of the number of tagged fields in a flexible value without partitions: after the version (2), producer
/// id (8), epoch (2), timeout (4), state (1), number of topics (1) and two timestamps (16).
const TAG_COUNT_POSITION: usize = 34;

/// Adds the field to `value`, the encoding of `record`, if such a record can have it.
pub(super) fn write(record: &Record, value: &mut Vec<u8>, (producer_id, epoch): Producer) {
    if !may_have_field(record) {
        return;
    }
    let mut field = Writer::new();
    field.uvarint(TAG);
    field.uvarint(FIELD_BYTES);
    field.i64(producer_id);
    field.i16(epoch);
    value[TAG_COUNT_POSITION] += 1;
    value.extend(field.into_bytes());
}

/// Reads the field from `value`, from which `record` was decoded.
pub(super) fn read(record: &Record, value: &[u8]) -> Option<Producer> {
    let mut reader = Reader::new(value.get(TAG_COUNT_POSITION..).filter(|_| may_have_field(record))?);
    for _ in 0..reader.uvarint().ok()? {
        let tag = reader.uvarint().ok()?;
        let length = reader.uvarint().ok()?;
        let mut field = Reader::new(reader.take(length as usize).ok()?);
        if (tag, length) == (TAG, FIELD_BYTES) {
            return Some((field.i64().ok()?, field.i16().ok()?));
        }
    }
    None
}

fn may_have_field(record: &Record) -> bool {
    let metadata = record.metadata.as_ref();
    record.version > 0 && metadata.is_some_and(|value| value.state == State::Empty && value.partitions.is_empty())
}
