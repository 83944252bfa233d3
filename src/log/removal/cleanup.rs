//! The permission for retention and compaction.

use super::{StartReason, Trim};
use kq_base::types::{Millis, Offset};
use kq_config::TopicSettings;

/// A limit on age and on size; -1 for none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Retention {
    pub ms: i64,
    pub bytes: i64,
}

/// The state of a hosted replica. `tests/unit/tidy` allows one implementation, so that no caller can name its own
/// offset.
pub trait CommittedLog {
    /// The end of the records that are committed, and that this replica has stored as durably as its topic demands.
    fn durable_high_watermark(&self) -> Offset;
}

/// The permission to apply a log's own retention and compaction below an offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cleanup {
    upto: Offset,
    /// `retention.bytes` removes no record from this offset on.
    by_size_upto: Offset,
    /// No tombstone or transaction marker expires from this offset on.
    tombstones_upto: Offset,
    /// The longest retention among the partition's replicas.
    longest: Retention,
    early_roll: Option<EarlyRoll>,
}

/// Rolls the active segment, and compacts it, before it has reached `segment.bytes`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EarlyRoll {
    pub bytes_min: u32,
    /// The segment must also have the size of the closed ones, divided by this.
    pub closed_divisor: u8,
}

impl Retention {
    pub const UNLIMITED: Retention = Retention { ms: -1, bytes: -1 };

    /// The total retention of a topic.
    pub fn of(topic: &TopicSettings) -> Retention {
        if topic.delete {
            Retention { ms: topic.retention_ms, bytes: topic.retention_bytes }
        } else {
            Retention::UNLIMITED
        }
    }

    pub fn is_too_old(self, now: Millis, time: Millis) -> bool {
        self.ms >= 0 && now.saturating_sub(time) > self.ms
    }

    /// As in Kafka, a segment goes only if at least the limit remains without it.
    pub fn is_excess(self, later_bytes: u64) -> bool {
        u64::try_from(self.bytes).is_ok_and(|limit| later_bytes >= limit)
    }

    /// Whether it can remove records that `other` keeps.
    pub fn is_shorter_than(self, other: Retention) -> bool {
        self.shortest(Some(other)) != other
    }

    pub fn shortest(self, other: Option<Retention>) -> Retention {
        self.combine(other.unwrap_or(self), u64::min)
    }

    pub fn longest(self, other: Retention) -> Retention {
        self.combine(other, u64::max)
    }

    /// As an unsigned number, -1 is the longest limit.
    fn combine(self, other: Retention, choose: fn(u64, u64) -> u64) -> Retention {
        let choose = |a: i64, b: i64| choose(a.cast_unsigned(), b.cast_unsigned()).cast_signed();
        Retention { ms: choose(self.ms, other.ms), bytes: choose(self.bytes, other.bytes) }
    }
}

impl Cleanup {
    /// See [`Removal::unchecked`](super::Removal::unchecked).
    #[cfg(any(test, feature = "flaws"))]
    pub fn unchecked(upto: Offset) -> Cleanup {
        Cleanup {
            upto,
            by_size_upto: upto,
            tombstones_upto: upto,
            longest: Retention { ms: 0, bytes: 0 },
            early_roll: None,
        }
    }

    /// A topic's settings apply to the records that are committed and durable. Storage has those settings with the log.
    pub fn of_topic(log: &impl CommittedLog, longest: Retention) -> Cleanup {
        let upto = log.durable_high_watermark();
        Cleanup { upto, by_size_upto: upto, tombstones_upto: upto, longest, early_roll: None }
    }

    /// For the segments that `trim` covers, as far as storage has checkpointed the new log start offset.
    pub fn of_trimmed_segments(trim: Trim, durable_start: Offset) -> Cleanup {
        let upto = trim.start().min(durable_start);
        Cleanup { upto, by_size_upto: upto, tombstones_upto: upto, longest: Retention::UNLIMITED, early_roll: None }
    }

    /// Exempts the records from `offset` on.
    pub fn sparing(self, offset: Offset) -> Cleanup {
        Cleanup { upto: self.upto.min(offset), ..self.sparing_by_size(offset) }
    }

    /// Exempts the records from `offset` on from `retention.bytes`.
    pub fn sparing_by_size(self, offset: Offset) -> Cleanup {
        Cleanup { by_size_upto: self.by_size_upto.min(offset), ..self }
    }

    /// Keeps the tombstones and transaction markers from `offset` on.
    pub fn sparing_tombstones(self, offset: Offset) -> Cleanup {
        Cleanup { tombstones_upto: self.tombstones_upto.min(offset), ..self }
    }

    pub fn rolling_early(self, early_roll: Option<EarlyRoll>) -> Cleanup {
        Cleanup { early_roll, ..self }
    }

    pub fn early_roll(self) -> Option<EarlyRoll> {
        self.early_roll
    }

    pub fn tombstones_upto(self) -> Offset {
        self.tombstones_upto
    }

    pub fn by_size_upto(self) -> Offset {
        self.by_size_upto
    }

    /// The records from this offset on must be kept.
    pub fn upto(self) -> Offset {
        self.upto
    }

    /// The reason for a log start offset that the retention `applied` has moved.
    pub fn start_reason(self, applied: Retention) -> StartReason {
        if applied.is_shorter_than(self.longest) { StartReason::OwnRetention } else { StartReason::Retention }
    }
}

#[cfg(test)]
mod tests;
