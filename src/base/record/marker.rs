//! `Marker`: the control batch that ends a producer's transaction in a partition (KIP-98).
//!
//! ```text
//! key:    version i16 (0) | type i16 (0 abort, 1 commit)
//! value:  version i16 (0) | coordinator_epoch i32
//! ```

use super::batch::NO_SEQUENCE;
use super::builder::Builder;
use super::compress::Codec;
use super::records::decode;
use crate::types::{Epoch, Millis, ProducerId};

const ABORT: i16 = 0;
const COMMIT: i16 = 1;
/// Maximum decompressed size of a marker's record.
const DECODED_BYTES_MAX: usize = 64 << 10;

/// A transaction marker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Marker {
    pub producer_id: ProducerId,
    pub producer_epoch: i16,
    /// The leader epoch of the `__transaction_state` partition whose coordinator sent the marker.
    pub coordinator_epoch: Epoch,
    /// False for an abort.
    pub commit: bool,
}

impl Marker {
    /// Encodes the marker as a whole batch, which takes one offset.
    pub fn encode(&self, timestamp: Millis) -> Vec<u8> {
        let mut key = [0u8; 4];
        let mut value = [0u8; 6];
        let kind = if self.commit { COMMIT } else { ABORT };
        key[2..].copy_from_slice(&kind.to_be_bytes());
        value[2..].copy_from_slice(&self.coordinator_epoch.to_be_bytes());
        let mut builder = Builder::new(Codec::None, None);
        builder.set_producer(self.producer_id, self.producer_epoch, NO_SEQUENCE);
        builder.set_transactional();
        builder.set_control();
        builder.push(timestamp, Some(&key[..]), Some(&value[..]), &[]);
        builder.finish()
    }

    /// Reads a whole batch. Returns `None` if it is not a marker, is corrupt, or was emptied by compaction. Later
    /// versions of the key and the value may only add fields, so any version is accepted.
    pub fn read(batch: &[u8]) -> Option<Marker> {
        let decoded = decode(batch, DECODED_BYTES_MAX).ok()?;
        let header = decoded.header;
        if !header.is_control() || !header.is_transactional() || !header.has_producer() {
            return None;
        }
        let record = decoded.iter().next()?.ok()?;
        let commit = match i16::from_be_bytes(record.key?.get(2..4)?.try_into().ok()?) {
            ABORT => false,
            COMMIT => true,
            _ => return None,
        };
        let coordinator_epoch = i32::from_be_bytes(record.value?.get(2..6)?.try_into().ok()?);
        let producer_id = header.producer_id;
        let producer_epoch = header.producer_epoch;
        Some(Marker { producer_id, producer_epoch, coordinator_epoch, commit })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::{check_produced, compact};
    use crate::types::ErrorCode;

    const MARKER: Marker = Marker { producer_id: 7, producer_epoch: 3, coordinator_epoch: 258, commit: true };

    #[test]
    fn a_marker_is_a_transactional_control_batch_with_one_record() {
        for (commit, key) in [(false, [0u8, 0, 0, 0]), (true, [0, 0, 0, 1])] {
            let marker = Marker { commit, ..MARKER };
            let batch = marker.encode(1000);
            let decoded = decode(&batch, 100).unwrap();
            let header = decoded.header;
            assert!(header.is_control() && header.is_transactional());
            assert_eq!((header.count, header.next_offset(), header.base_sequence), (1, 1, NO_SEQUENCE));
            let record = decoded.iter().next().unwrap().unwrap();
            assert_eq!((record.key.unwrap(), record.timestamp), (&key[..], 1000));
            assert_eq!(record.value.unwrap(), [0, 0, 0, 0, 1, 2]);
            assert_eq!(Marker::read(&batch), Some(marker));
        }
    }

    #[test]
    fn truncated_and_emptied_batches_are_not_markers() {
        let batch = MARKER.encode(1000);
        assert!((0..batch.len()).all(|end| Marker::read(&batch[..end]).is_none()));
        assert_eq!(Marker::read(&compact::empty(&batch).unwrap()), None);
    }

    #[test]
    fn a_control_batch_from_a_client_is_an_invalid_record() {
        let mut batch = MARKER.encode(1000);
        assert_eq!(check_produced(&batch).unwrap_err().code(), ErrorCode::InvalidRecord);
        crate::record::batch::set_producer(&mut batch, 7, 3, 0);
        assert_eq!(check_produced(&batch).unwrap_err().code(), ErrorCode::InvalidRecord);
    }
}
