//! The arguments and results of [`SharePartition`](super::SharePartition)'s methods.

use kq_base::types::{Millis, Offset};

/// The group settings that apply to a call. They are dynamic, so a share-partition keeps no copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DeliverySettings {
    /// `share.record.lock.duration.ms`.
    pub lock_duration_ms: Millis,
    /// `share.delivery.count.limit`.
    pub delivery_count_limit: i16,
    /// `share.partition.max.record.locks`: limits the span from the start offset to the last offset handed out.
    pub max_record_locks: i64,
    /// `share.renew.acknowledge.enable`.
    pub renew_enabled: bool,
    /// Whether the group has a dead-letter topic (KIP-1191).
    pub dead_letters: bool,
}

/// How strictly a fetch observes `MaxRecords` (KIP-1206).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AcquireMode {
    /// The limit may be exceeded up to the end of a batch.
    BatchOptimized,
    RecordLimit,
}

/// The limits of one ShareFetch for one share-partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AcquireLimits {
    pub mode: AcquireMode,
    /// Nothing is acquired if this is not positive.
    pub max_records: i32,
    /// In batch-optimized mode, a range of at least this many offsets ends with its record batch.
    pub batch_size: i32,
}

/// A record batch that was read from the log. Both ends are inclusive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogBatch {
    pub first_offset: Offset,
    pub last_offset: Offset,
    /// The batch belongs to an aborted transaction and the group reads committed records only.
    pub aborted: bool,
}

/// Offsets that a member has acquired. Both ends are inclusive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AcquiredRange {
    pub first_offset: Offset,
    pub last_offset: Offset,
    pub delivery_count: i16,
}

/// An acknowledgement type, with Kafka's codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AcknowledgeType {
    Gap = 0,
    Accept = 1,
    Release = 2,
    Reject = 3,
    Renew = 4,
}

impl AcknowledgeType {
    pub fn from_code(code: i8) -> Option<AcknowledgeType> {
        use AcknowledgeType::*;
        [Gap, Accept, Release, Reject, Renew].into_iter().find(|kind| *kind as i8 == code)
    }
}

/// An acknowledgement batch as the client sent it. Both ends are inclusive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AcknowledgementBatch {
    pub first_offset: Offset,
    pub last_offset: Offset,
    /// One [`AcknowledgeType`] code for all offsets, or one for each.
    pub types: Vec<i8>,
}

/// Identifies a state write. Later writes of a share-partition have greater ids.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct WriteId(pub u64);

/// The result of valid acknowledgements.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Acknowledged {
    /// The write whose result answers the request. `None` if nothing has to be stored: the request only renewed locks
    /// or named offsets below the start offset.
    pub write: Option<WriteId>,
    /// The number of offsets, indexed by [`AcknowledgeType`] code.
    pub counts: [u64; 5],
}

/// Records that are stored as Archiving and must be written to the dead-letter topic. Both ends are inclusive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DeadLetterRange {
    pub first_offset: Offset,
    pub last_offset: Offset,
    pub delivery_count: i16,
    /// A member rejected the records. Otherwise they reached the delivery limit.
    pub rejected: bool,
}

/// Offsets that a group has passed although no member has accepted them, and that have no dead letter.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Drops {
    /// The log start offset has passed them.
    pub deleted: u64,
    /// A read has found no record there.
    pub missing: u64,
    pub rejected: u64,
    /// They have reached the delivery limit.
    pub exhausted: u64,
}
