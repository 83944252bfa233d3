//! Rebuilds a shard's state from its log, chunk by chunk. Unreadable records are skipped and counted, so that one
//! corrupt record does not make all groups of the partition unavailable.

use super::{GroupRecord, Shard};
use kq_base::record::{self, Marker, RecordError};
use kq_base::types::Offset;

/// Maximum decoded size of a batch in the coordinator's log.
const BATCH_BYTES_MAX: usize = 256 << 20;

/// The result of loading one chunk of the log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Loaded {
    /// The offset after the last batch, or `None` if there was no batch.
    pub end: Option<Offset>,
    /// Number of unreadable records or whole batches.
    pub skipped: u64,
    /// The offset and error of the first one skipped.
    pub first: Option<String>,
}

impl Loaded {
    fn skip(&mut self, offset: Offset, reason: impl std::fmt::Display) {
        self.skipped += 1;
        self.first.get_or_insert_with(|| format!("at offset {offset}: {reason}"));
    }
}

/// Replays the records of complete batches into `shard`. Records of unknown types are ignored. The offsets of a
/// transaction stay pending until its marker, which may be in a later chunk.
///
/// # Errors
/// Fails if the batch framing is invalid, because the next batch cannot be located.
pub fn replay_batches(shard: &mut Shard, content: &[u8]) -> Result<Loaded, RecordError> {
    let mut loaded = Loaded::default();
    for batch in record::batches(content) {
        let (header, bytes) = batch?;
        loaded.end = Some(header.next_offset());
        if header.is_control() {
            match Marker::read(bytes) {
                Some(marker) => shard.end_transaction(marker.producer_id, marker.commit),
                // Compaction empties a marker only after it has removed all records of the transaction. Any that an
                // earlier chunk still had are therefore aborted or superseded.
                None if header.count == 0 => shard.end_transaction(header.producer_id, false),
                None => loaded.skip(header.base_offset, "the control batch is not a transaction marker"),
            }
            continue;
        }
        let decoded = match record::decode(bytes, BATCH_BYTES_MAX) {
            Ok(decoded) => decoded,
            Err(error) => {
                loaded.skip(header.base_offset, error);
                continue;
            }
        };
        for one in &decoded {
            let one = match one {
                Ok(one) => one,
                Err(error) => {
                    // The next record of this batch cannot be located.
                    loaded.skip(header.base_offset, error);
                    break;
                }
            };
            let Some(key) = one.key else { continue };
            match GroupRecord::decode(key, one.value) {
                // As in Kafka, only offsets wait for the marker.
                Ok(Some(GroupRecord::Offset(key, Some(value)))) if header.is_transactional() => {
                    shard.apply_pending_offset(header.producer_id, &key, &value)
                }
                Ok(Some(read)) => shard.load_record(read, one.timestamp),
                Ok(None) => {}
                Err(error) => loaded.skip(one.offset, error),
            }
        }
    }
    Ok(loaded)
}
