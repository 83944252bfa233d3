//! The format of a broker's copy of the metadata in ZooKeeper.
//!
//! The copy is in the values of the ZooKeeper markers in the local metadata log, which earlier releases ignore. A value
//! is big-endian: type i8, previous index i64, index i64, chunk checksum i64 (0 for none), batches of metadata records.

use super::{Index, Position};
use crate::quorum::{read_zookeeper_markers, zookeeper_marker_with};
use crate::record::BadRecord;
use kq_base::types::Millis;
use kq_base::wire::{Reader, Writer};

const SNAPSHOT: i8 = 1;
const ENTRIES: i8 = 2;
const REJOIN: i8 = 3;

/// One write to the copy.
#[derive(Clone, Copy, Debug)]
pub enum CopyRecord<'a> {
    /// The whole metadata.
    Snapshot(&'a [u8]),
    /// The entries that follow index `previous`.
    Entries { previous: Index, data: &'a [u8] },
    /// A recovery has dropped the copy.
    Rejoin,
}

/// The result of all writes.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct LocalCopy {
    /// The position that ZooKeeper must contain.
    pub position: Position,
    /// The batches that rebuild the metadata at that position.
    pub data: Option<Vec<u8>>,
}

impl<'a> CopyRecord<'a> {
    /// Encodes a batch of one record, which brings the copy to `position`.
    pub fn encode(self, now: Millis, position: Position) -> Vec<u8> {
        let (kind, previous, data): (i8, Index, &[u8]) = match self {
            CopyRecord::Snapshot(data) => (SNAPSHOT, 0, data),
            CopyRecord::Entries { previous, data } => (ENTRIES, previous, data),
            CopyRecord::Rejoin => (REJOIN, 0, &[]),
        };

        let mut writer = Writer::new();
        writer.i8(kind);
        for number in [previous, position.index, position.checksum.unwrap_or(0)] {
            writer.i64(number as i64);
        }
        writer.put(data);
        zookeeper_marker_with(now, &writer.into_bytes())
    }

    /// Returns `None` for an empty marker, and for a type of a later release.
    fn decode(value: &'a [u8]) -> Option<(CopyRecord<'a>, Position)> {
        let mut reader = Reader::new(value);
        let kind = reader.i8().ok()?;
        let previous = reader.i64().ok()? as Index;
        let index = reader.i64().ok()? as Index;
        let checksum = reader.i64().ok()? as u64;
        let data = &value[reader.position()..];

        let record = match kind {
            SNAPSHOT => CopyRecord::Snapshot(data),
            ENTRIES => CopyRecord::Entries { previous, data },
            REJOIN => CopyRecord::Rejoin,
            _ => return None,
        };
        Some((record, Position { index, checksum: (checksum != 0).then_some(checksum) }))
    }
}

impl LocalCopy {
    /// Reads the contents of the local metadata log. Entries after a gap are left out.
    pub fn read(content: &[u8]) -> Result<LocalCopy, BadRecord> {
        let mut copy = LocalCopy::default();
        read_zookeeper_markers(content, |value| {
            if let Some((record, position)) = CopyRecord::decode(value) {
                copy.apply(record, position);
            }
        })?;
        Ok(copy)
    }

    fn apply(&mut self, record: CopyRecord<'_>, position: Position) {
        match record {
            CopyRecord::Snapshot(data) => self.data = Some(data.to_vec()),
            CopyRecord::Entries { previous, data } => match &mut self.data {
                Some(known) if previous == self.position.index => known.extend_from_slice(data),
                _ => return,
            },
            CopyRecord::Rejoin => self.data = None,
        }
        self.position = position;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::quorum::{has_zookeeper_marker, zookeeper_marker};

    #[test]
    fn a_copy_is_its_last_snapshot_and_the_entries_before_a_gap() {
        let at = |index| Position::of_chunk(index, b"chunk");
        let mut log = zookeeper_marker(0);
        assert_eq!(LocalCopy::read(&log).unwrap(), LocalCopy::default());

        log.extend(CopyRecord::Snapshot(b"old").encode(0, at(1)));
        log.extend(CopyRecord::Snapshot(b"a").encode(0, at(2)));
        log.extend(CopyRecord::Entries { previous: 2, data: b"b" }.encode(0, at(4)));
        log.extend(CopyRecord::Entries { previous: 5, data: b"d" }.encode(0, at(6)));
        assert_eq!(LocalCopy::read(&log).unwrap(), LocalCopy { position: at(4), data: Some(b"ab".to_vec()) });

        let position = Position::of_snapshot(9);
        log.extend(CopyRecord::Rejoin.encode(0, position));
        assert_eq!(LocalCopy::read(&log).unwrap(), LocalCopy { position, data: None });
        assert!(has_zookeeper_marker(&log).unwrap());
    }
}
