//! When a disk counts as nearly full, and when disks count as different in size.

use kq_config::DiskLimit;

/// Capacities that differ by at most this part of the smallest count as equal.
const TOLERANCE_PARTS: u64 = 10;
/// A replica below this part of its file system is not worth a move, as when other data has filled the disk.
const NEGLIGIBLE_PARTS: u64 = 100_000;

/// The usage of a file system, or of all that a broker has.
#[derive(Clone, Copy, Debug)]
pub struct Usage {
    pub used_bytes: u64,
    /// Never 0.
    pub total_bytes: u64,
}

impl Usage {
    /// `None` for a file system without a size.
    pub fn new(total_bytes: u64, usable_bytes: u64) -> Option<Usage> {
        (total_bytes > 0).then(|| Usage { used_bytes: total_bytes.saturating_sub(usable_bytes), total_bytes })
    }

    pub fn with(self, bytes: u64) -> Usage {
        Usage { used_bytes: self.used_bytes.saturating_add(bytes), ..self }
    }

    pub fn percent(self) -> u64 {
        self.used_bytes.saturating_mul(100) / self.total_bytes
    }

    pub fn bytes_above(self, percent: u64) -> u64 {
        self.used_bytes.saturating_sub(self.bytes_at(percent))
    }

    pub fn bytes_below(self, percent: u64) -> u64 {
        self.bytes_at(percent).saturating_sub(self.used_bytes)
    }

    /// Whether moving a replica of this size away would relieve the file system at all.
    pub fn is_relieved_by(self, bytes: u64) -> bool {
        bytes > self.total_bytes / NEGLIGIBLE_PARTS
    }

    fn bytes_at(self, percent: u64) -> u64 {
        (u128::from(self.total_bytes) * u128::from(percent.min(100)) / 100) as u64
    }
}

/// The state of a broker's disk once it has a replica, best first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Space {
    Enough,
    Unknown,
    NearlyFull,
    /// The replica's records would fill the disk beyond [`DiskLimit::overfilled_percent`].
    Overfilled,
}

impl Space {
    /// The state of a disk after it gets a replica of `bytes`.
    pub fn with_replica(limit: DiskLimit, usage: Option<Usage>, bytes: u64) -> Space {
        match usage.map(|usage| usage.with(bytes)) {
            None => Space::Unknown,
            Some(after) if bytes > 0 && after.bytes_above(limit.overfilled_percent()) > 0 => Space::Overfilled,
            Some(after) if after.bytes_above(limit.percent()) > 0 => Space::NearlyFull,
            Some(_) => Space::Enough,
        }
    }
}

/// Whether the brokers' shares follow their capacities instead of being equal.
pub fn capacities_differ(mut capacities: impl Iterator<Item = u64> + Clone) -> bool {
    let smallest = capacities.clone().min().unwrap_or(0);
    capacities.any(|bytes| bytes - smallest > smallest / TOLERANCE_PARTS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_empty_replica_overfills_no_disk() {
        let space = |used_bytes, bytes| {
            Space::with_replica(DiskLimit::default(), Some(Usage { used_bytes, total_bytes: 100 }), bytes)
        };
        assert_eq!([space(70, 10), space(70, 11)], [Space::Enough, Space::NearlyFull]);
        assert_eq!([space(70, 20), space(70, 21)], [Space::NearlyFull, Space::Overfilled]);
        assert_eq!(space(99, 0), Space::NearlyFull);
    }
}
