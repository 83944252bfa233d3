//! IDs, offsets, times and Kafka's error codes.

mod error_code;

pub use error_code::ErrorCode;

use std::fmt;

/// A record's position in a partition's log. Offsets start at 0 and have no gaps except from compaction.
pub type Offset = i64;
/// Milliseconds since the Unix epoch, or -1 where Kafka has "no timestamp".
pub type Millis = i64;
/// A leader epoch or other fencing epoch. It never decreases.
pub type Epoch = i32;
/// The leader epoch that a partition jumps to when its mirror first stops or is reversed. No partition reaches it by
/// elections, and it is above any epoch that a client remembers from an Apache Kafka source.
pub const PROMOTED_EPOCH: Epoch = 1_000_000_000;
/// The distance between later jumps.
const EPOCHS_PER_RANGE: Epoch = 1_000_000;

/// The leader epoch that follows `epoch` when a partition changes between copying and accepting writes.
pub fn next_epoch_range(epoch: Epoch) -> Epoch {
    PROMOTED_EPOCH.max((epoch - epoch % EPOCHS_PER_RANGE).saturating_add(EPOCHS_PER_RANGE))
}

/// Whether a partition can be reversed and promoted once more.
pub fn has_epoch_ranges_left(epoch: Epoch) -> bool {
    epoch < Epoch::MAX - 3 * EPOCHS_PER_RANGE
}

/// Whether there is a jump between two leader epochs. The producer ids on its two sides belong to different clusters, so
/// every replica forgets its producers there. `earlier` is -1 for an empty log.
pub fn changes_producers(earlier: Epoch, later: Epoch) -> bool {
    earlier >= 0 && later >= next_epoch_range(earlier)
}

/// The offset of the last such jump in a log with these leader epochs.
pub fn promotion_offset(epochs: &[(Epoch, Offset)]) -> Option<Offset> {
    epochs.windows(2).rfind(|pair| changes_producers(pair[0].0, pair[1].0)).map(|pair| pair[1].1)
}

/// A partition's index in its topic.
pub type Partition = i32;
/// A broker's id.
pub type NodeId = i32;
/// An idempotent producer's id, or -1 for none.
pub type ProducerId = i64;

/// A 128-bit Kafka UUID.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Uuid(pub [u8; 16]);

/// A topic's permanent id. A topic recreated with the same name gets a new one (KIP-516).
pub type TopicId = Uuid;

impl Uuid {
    /// The null id. A client sends it when it only knows the topic name.
    pub const ZERO: Uuid = Uuid([0; 16]);

    /// Whether this is the null id.
    pub fn is_zero(&self) -> bool {
        *self == Uuid::ZERO
    }

    /// Kafka's text form: 22 characters of URL-safe base64, no padding.
    pub fn to_text(self) -> String {
        const ALPHABET: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
        let mut text = String::with_capacity(22);
        for chunk in self.0.chunks(3) {
            let mut bits = 0u32;
            for i in 0..3 {
                bits = bits << 8 | u32::from(chunk.get(i).copied().unwrap_or(0));
            }
            for i in 0..=chunk.len() {
                text.push(ALPHABET[(bits >> (18 - 6 * i) & 63) as usize] as char);
            }
        }
        text
    }

    /// Parses the text form. Returns `None` unless it is 22 characters of URL-safe base64.
    pub fn from_text(text: &str) -> Option<Uuid> {
        let text = text.trim_end_matches('=');
        if text.len() != 22 {
            return None;
        }
        let mut bytes = Vec::with_capacity(17);
        let mut bits = 0u32;
        let mut have = 0;
        for c in text.bytes() {
            let six = match c {
                b'A'..=b'Z' => c - b'A',
                b'a'..=b'z' => c - b'a' + 26,
                b'0'..=b'9' => c - b'0' + 52,
                b'-' => 62,
                b'_' => 63,
                _ => return None,
            };
            bits = bits << 6 | u32::from(six);
            have += 6;
            if have >= 8 {
                have -= 8;
                bytes.push((bits >> have) as u8);
                bits &= (1 << have) - 1;
            }
        }
        bytes.try_into().ok().map(Uuid)
    }
}

impl fmt::Display for Uuid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.to_text())
    }
}

impl fmt::Debug for Uuid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.to_text())
    }
}

/// A node-local log id, so that the hot path does not compare names.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct LogId(pub u32);

/// The ID of the metadata log.
pub const META_LOG: LogId = LogId(0);

/// A client connection id, assigned by the daemon and never reused within a process.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct ConnId(pub u64);

/// A byte range in one segment file. Fetch responses refer to it, so that the core never reads the records.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct FileRange {
    pub log: LogId,
    /// The base offset of the segment that holds the bytes.
    pub segment: Offset,
    /// First byte in the segment file.
    pub position: u64,
    /// Length in bytes.
    pub len: u32,
    /// Whether more batches that the reader may fetch follow this range.
    pub more: bool,
}

/// Whether a topic holds the state of a coordinator. Kafka calls these internal, and only the broker creates them.
pub fn is_coordinator_topic(topic: &str) -> bool {
    matches!(topic, "__consumer_offsets" | "__transaction_state" | "__share_group_state")
}

/// The size of a file system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskSpace {
    pub total_bytes: u64,
    /// Free space that this process may use.
    pub usable_bytes: u64,
}

impl DiskSpace {
    /// Leaves out the bytes that only root may use, so that the used fraction is the one that `df` shows.
    pub fn without(self, privileged_bytes: u64) -> DiskSpace {
        DiskSpace { total_bytes: self.total_bytes.saturating_sub(privileged_bytes).max(self.usable_bytes), ..self }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn uuid_text_is_kafkas() {
        // Generated by Apache Kafka's Uuid.toString.
        let id = Uuid::from_text("GWWRBfA4S5qG1yQbCgT5sg").unwrap();
        assert_eq!(id.to_text(), "GWWRBfA4S5qG1yQbCgT5sg");
        assert_eq!(Uuid::ZERO.to_text(), "AAAAAAAAAAAAAAAAAAAAAA");
        assert_eq!(Uuid::from_text("short"), None);
        assert_eq!(Uuid::from_text("GWWRBfA4S5qG1yQbCgT5s!"), None);
    }
}
