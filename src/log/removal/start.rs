//! Why a log starts where it does. A leader sends that to its followers, which delete only what the reason covers.

use kq_base::types::Offset;
use std::ops::Range;

/// Why a log start offset has last moved.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum StartReason {
    /// The log was found to start there, as after files were deleted by hand.
    #[default]
    Unknown,
    /// This broker's retention, which is shorter than that of another replica.
    OwnRetention,
    Retention,
    /// DeleteRecords.
    Request,
    /// The leader, the bucket, or the source of a mirror or a restore starts there.
    Source,
    /// Local retention of a tiered log. The bucket has the earlier records.
    Uploaded,
    /// Snapshots replace the earlier records, in the metadata log or the state log of share groups.
    Snapshot,
    /// Releases before 0.6.0 record no reason, and are trusted.
    EarlierRelease,
}

/// A log start offset with its reason.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogStart {
    offset: Offset,
    reason: StartReason,
    agreed: Offset,
    is_before_leader: bool,
}

/// The permission to delete the records below an offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Trim {
    start: Offset,
    reason: StartReason,
}

impl StartReason {
    const ALL: [StartReason; 8] = [
        Self::Unknown,
        Self::OwnRetention,
        Self::Retention,
        Self::Request,
        Self::Source,
        Self::Uploaded,
        Self::Snapshot,
        Self::EarlierRelease,
    ];

    /// The name on disk and between brokers.
    pub fn name(self) -> &'static str {
        match self {
            Self::Unknown => "unknown",
            Self::OwnRetention => "own-retention",
            Self::Retention => "retention",
            Self::Request => "request",
            Self::Source => "source",
            Self::Uploaded => "uploaded",
            Self::Snapshot => "snapshot",
            Self::EarlierRelease => "earlier-release",
        }
    }

    fn applies_to_all_replicas(self) -> bool {
        !matches!(self, Self::Unknown | Self::OwnRetention)
    }
}

impl LogStart {
    #[inline]
    pub fn new(offset: Offset, reason: StartReason) -> LogStart {
        LogStart::default().moved_to(offset, reason)
    }

    /// Reads the parts that a file or a leader has given.
    pub fn from_parts(offset: Offset, reason: &str, agreed: Offset) -> LogStart {
        let reason = StartReason::ALL.into_iter().find(|known| known.name() == reason).unwrap_or_default();
        LogStart { offset, reason, agreed: agreed.min(offset), is_before_leader: false }
    }

    pub fn offset(self) -> Offset {
        self.offset
    }

    pub fn reason(self) -> StartReason {
        self.reason
    }

    /// The lower offsets were deleted for a reason that applies to every replica.
    pub fn agreed(self) -> Offset {
        self.agreed
    }

    /// Whether the log keeps records that its last leader has lacked.
    pub fn is_before_leader(self) -> bool {
        self.is_before_leader
    }

    pub fn before_leader(self, is_before_leader: bool) -> LogStart {
        LogStart { is_before_leader, ..self }
    }

    /// The offsets from `start` on that this log lacks, and that the other replicas keep.
    #[inline]
    pub fn lacked_from(self, start: Offset) -> Range<Offset> {
        start.max(self.agreed)..self.offset
    }

    /// After the deletion of the records below `offset`. The log may start later already.
    pub fn moved_to(self, offset: Offset, reason: StartReason) -> LogStart {
        let agreed = if reason.applies_to_all_replicas() { self.agreed.max(offset) } else { self.agreed };
        let explains_start = offset > self.offset || (agreed > self.agreed && agreed == self.offset);
        LogStart {
            offset: self.offset.max(offset),
            reason: if explains_start { reason } else { self.reason },
            agreed,
            ..self
        }
    }

    /// For a log that turns out to start at `offset`.
    pub fn found_at(self, offset: Offset) -> LogStart {
        let reason = if offset > self.offset { StartReason::Unknown } else { self.reason };
        LogStart { offset, reason, agreed: self.agreed.min(offset), ..self }
    }
}

impl Trim {
    /// See [`Removal::unchecked`](super::Removal::unchecked).
    #[cfg(any(test, feature = "flaws"))]
    pub fn unchecked(start: Offset) -> Trim {
        Trim { start, reason: StartReason::Request }
    }

    /// DeleteRecords, which applies to committed records.
    pub fn of_request(requested: Offset, high_watermark: Offset) -> Trim {
        Trim { start: requested.min(high_watermark), reason: StartReason::Request }
    }

    /// A follower deletes up to `wanted`, as far as its leader's reason covers that.
    pub fn of_leader(wanted: Offset, leader: LogStart) -> Trim {
        let reason = if leader.reason.applies_to_all_replicas() { leader.reason } else { StartReason::Source };
        Trim { start: wanted.min(leader.agreed), reason }
    }

    /// A leader follows the start of its manifest, or of the source of its mirror or restore.
    pub fn of_source(source_start: Offset, high_watermark: Offset) -> Trim {
        Trim { start: source_start.min(high_watermark), reason: StartReason::Source }
    }

    /// Local retention deletes up to `wanted`, as far as a committed manifest has the records.
    pub fn of_upload(wanted: Offset, manifest_end: Offset) -> Trim {
        Trim { start: wanted.min(manifest_end), reason: StartReason::Uploaded }
    }

    /// The snapshots from `first_offset` on replace the earlier records, once the log is durable up to them.
    pub fn of_snapshot(first_offset: Offset, durable_end: Offset) -> Option<Trim> {
        (first_offset <= durable_end).then_some(Trim { start: first_offset, reason: StartReason::Snapshot })
    }

    /// The new log start offset.
    pub fn start(self) -> Offset {
        self.start
    }

    pub fn reason(self) -> StartReason {
        self.reason
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_follower_deletes_only_what_a_reason_covers() {
        let trimmed = LogStart::new(10, StartReason::Request);
        for leader in [trimmed.found_at(30), trimmed.moved_to(30, StartReason::OwnRetention)] {
            assert_eq!(Trim::of_leader(30, leader).start(), 10);
            assert_eq!(leader.lacked_from(0), 10..30);
            assert_eq!(leader.moved_to(20, StartReason::Request).lacked_from(0), 20..30);
            assert_eq!(leader.moved_to(30, StartReason::Request), LogStart::new(30, StartReason::Request));
            assert_eq!(Trim::of_leader(40, leader.moved_to(40, StartReason::Retention)).start(), 40);
        }
    }

    #[test]
    fn a_reason_never_reaches_beyond_the_log_start_offset() {
        assert_eq!(LogStart::new(10, StartReason::Request).found_at(4).agreed(), 4);
        assert_eq!(LogStart::from_parts(4, "of-a-later-release", 10).agreed(), 4);
    }
}
