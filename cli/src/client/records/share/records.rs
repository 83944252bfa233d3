//! Extracts the acquired records from the whole batches of a ShareFetch response, and describes their origin.

use super::AcknowledgeType;
use super::locks::{AcquisitionId, OffsetRange};
use crate::records::consumer::output::OutputRecord;
use kq::api::share_fetch::AcquiredRecords;
use kq_base::record::{batches, decode};
use kq_cli_base::failure::Failure;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_encode};
use std::collections::VecDeque;
use std::fmt;

/// Maximum decompressed size of a batch.
const BATCH_BYTES_MAX: usize = 1 << 30;
/// All bytes but the unreserved characters of RFC 3986.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// Identifies one delivery of a record.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct RecordId {
    pub(super) acquisition: AcquisitionId,
    pub(super) offset: i64,
}

impl RecordId {
    /// The partition and the offset, which are the same in every delivery.
    pub fn position(self) -> (i32, i64) {
        (self.acquisition.partition.1, self.offset)
    }

    #[cfg(test)]
    pub fn at_offset(offset: i64) -> RecordId {
        RecordId { offset, ..RecordId::default() }
    }
}

/// Reads as a suffix of the topic name: `-3 at offset 42`.
impl fmt::Display for RecordId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "-{} at offset {}", self.acquisition.partition.1, self.offset)
    }
}

/// A record whose lock this member holds.
#[derive(Clone, Copy, Debug)]
pub struct ShareRecord<'a> {
    pub id: RecordId,
    /// 1 for the first delivery.
    pub delivery_count: i16,
    pub data: OutputRecord<'a>,
}

impl ShareRecord<'_> {
    /// Everything but the value, sorted by name, as text that is safe in an HTTP header and an environment variable.
    /// The key is percent-encoded. The headers have the form of a query string, in which a null value has no `=`.
    pub fn metadata(&self) -> [(&'static str, Option<String>); 8] {
        let record = self.data.record;
        let encode = |bytes: &[u8]| percent_encode(bytes, ESCAPED).to_string();
        let header = |(name, value): (&[u8], Option<&[u8]>)| match value {
            Some(value) => format!("{}={}", encode(name), encode(value)),
            None => encode(name),
        };
        let headers: Vec<String> = record.headers.clone().map(header).collect();
        [
            ("delivery-count", Some(self.delivery_count.to_string())),
            ("headers", (!headers.is_empty()).then(|| headers.join("&"))),
            ("key", record.key.map(encode)),
            ("offset", Some(record.offset.to_string())),
            ("partition", Some(self.data.partition.to_string())),
            ("timestamp", Some(record.timestamp.to_string())),
            ("tombstone", record.value.is_none().then(|| "true".to_owned())),
            ("topic", Some(encode(self.data.topic.as_bytes()))),
        ]
    }
}

/// One partition's part of a ShareFetch response.
pub(crate) struct Acquisition {
    pub id: AcquisitionId,
    /// Ascending, and none is empty.
    pub ranges: Vec<AcquiredRecords>,
    pub batches: Vec<u8>,
}

impl Acquisition {
    pub(crate) fn offsets(&self) -> usize {
        let length = |range: &AcquiredRecords| range.last_offset.abs_diff(range.first_offset).saturating_add(1);
        usize::try_from(self.ranges.iter().map(length).fold(0, u64::saturating_add)).unwrap_or(usize::MAX)
    }

    /// Passes the acquired records to `visit`, and returns the acknowledgements of the other acquired offsets.
    /// Markers and compacted offsets are gaps. Corrupt batches are rejected, as by Kafka's consumer.
    pub(crate) fn read(
        &self,
        topic: &str,
        visit: &mut dyn FnMut(ShareRecord<'_>) -> Result<(), Failure>,
        warn: &mut dyn FnMut(String),
    ) -> Result<Vec<OffsetRange>, Failure> {
        let mut cursor = Cursor { remaining: self.ranges.iter().cloned().collect(), skipped: Vec::new() };
        let partition = self.id.partition.1;
        let mut unread_bytes = self.batches.len();
        for (header, bytes) in batches(&self.batches).map_while(Result::ok) {
            unread_bytes -= bytes.len();
            cursor.skip_to(header.base_offset, AcknowledgeType::Gap);
            if cursor.remaining.front().is_none_or(|range| range.first_offset > header.last_offset()) {
                continue;
            }
            let mut corruption = None;
            match decode(bytes, BATCH_BYTES_MAX) {
                Ok(_) if header.is_control() => {}
                Ok(decoded) => {
                    for record in decoded.iter().map_while(|record| record.map_err(|e| corruption = Some(e)).ok()) {
                        let Some(delivery_count) = cursor.take(record.offset) else { continue };
                        let leader_epoch = header.leader_epoch;
                        let timestamp_type = header.timestamp_type();
                        let data = OutputRecord { topic, partition, leader_epoch, timestamp_type, record: &record };
                        let id = RecordId { acquisition: self.id, offset: record.offset };
                        visit(ShareRecord { id, delivery_count, data })?;
                    }
                }
                Err(error) => corruption = Some(error),
            }
            if let Some(error) = corruption {
                warn(format!("{topic}-{partition}: rejected the batch at offset {}: {error}", header.base_offset));
                cursor.skip_to(header.next_offset(), AcknowledgeType::Reject);
            }
            cursor.skip_to(header.next_offset(), AcknowledgeType::Gap);
        }
        // Offsets that may be in an incomplete batch must be delivered again.
        cursor.skip_to(i64::MAX, if unread_bytes == 0 { AcknowledgeType::Gap } else { AcknowledgeType::Release });
        Ok(cursor.skipped)
    }
}

/// A position in the acquired ranges.
struct Cursor {
    remaining: VecDeque<AcquiredRecords>,
    skipped: Vec<OffsetRange>,
}

impl Cursor {
    /// Acknowledges the remaining offsets below `end` as `kind`.
    fn skip_to(&mut self, end: i64, kind: AcknowledgeType) {
        while let Some(range) = self.remaining.front().filter(|range| range.first_offset < end) {
            let last = range.last_offset.min(end - 1);
            self.skipped.push(OffsetRange { first: range.first_offset, last, kind });
            self.advance_past(last);
        }
    }

    /// Moves past a record, and returns its delivery count if it was acquired.
    fn take(&mut self, offset: i64) -> Option<i16> {
        self.skip_to(offset, AcknowledgeType::Gap);
        let delivery_count = self.remaining.front().filter(|range| range.first_offset == offset)?.delivery_count;
        self.advance_past(offset);
        Some(delivery_count)
    }

    fn advance_past(&mut self, offset: i64) {
        match self.remaining.front_mut() {
            Some(range) if offset < range.last_offset => range.first_offset = offset + 1,
            _ => {
                self.remaining.pop_front();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::AcknowledgeType::{Gap, Reject, Release};
    use super::*;
    use kq_base::record::{Builder, Codec};

    fn batch(base: i64, records: usize, is_marker: bool) -> Vec<u8> {
        let mut builder = Builder::new(Codec::None, None);
        builder.set_position(base, 0);
        if is_marker {
            builder.set_producer(1, 0, 0);
            builder.set_transactional();
            builder.set_control();
        }
        (0..records).for_each(|_| builder.push(7, Some(b"a\r\n\xff"), None, &[(b"x=y", Some(b"&")), (b"n", None)]));
        builder.finish()
    }

    #[test]
    fn every_acquired_offset_is_delivered_or_acknowledged() {
        let mut corrupt = batch(8, 2, false);
        *corrupt.last_mut().unwrap() ^= 1;
        let incomplete = batch(10, 1, false)[..20].to_vec();
        let range = |first_offset, last_offset| AcquiredRecords { first_offset, last_offset, delivery_count: 2 };
        let acquisition = Acquisition {
            id: AcquisitionId::default(),
            ranges: vec![range(1, 1), range(3, 10)],
            batches: [batch(0, 4, false), batch(4, 1, true), batch(7, 1, false), corrupt, incomplete].concat(),
        };
        let mut offsets = Vec::new();
        let mut metadata = Vec::new();
        let mut warnings = 0;
        let mut visit = |record: ShareRecord<'_>| {
            offsets.push(record.id.offset);
            metadata = record.metadata().into_iter().filter_map(|(_, value)| value).collect();
            Ok(())
        };
        let skipped = acquisition.read("t", &mut visit, &mut |_| warnings += 1).unwrap();
        let skipped: Vec<_> = skipped.iter().map(|range| (range.first, range.last, range.kind)).collect();
        assert_eq!(skipped, [(4, 4, Gap), (5, 6, Gap), (8, 9, Reject), (10, 10, Release)]);
        assert_eq!((offsets, warnings, acquisition.offsets()), (vec![1, 3, 7], 1, 9));
        assert_eq!(metadata, ["2", "x%3Dy=%26&n", "a%0D%0A%FF", "7", "0", "7", "true", "t"]);
    }
}
