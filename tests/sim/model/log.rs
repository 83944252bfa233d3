//! A log of up to two records. A record is identified by its offset and its leader epoch.

use std::fmt;

pub const RECORDS_MAX: usize = 2;
/// Epochs start at 1, and only those in which a leader appends are counted.
pub const EPOCHS_MAX: u8 = 3;
const EPOCH_BITS: u8 = 2;

/// The epoch of each record, and 0 beyond the end.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct Log([u8; RECORDS_MAX]);

impl Log {
    pub fn end(self) -> u8 {
        u8::from(self.0[0] != 0) + u8::from(self.0[1] != 0)
    }

    /// The epoch of the last record, or 0.
    pub fn last_epoch(self) -> u8 {
        self.0[0].max(self.0[1])
    }

    pub fn appended(mut self, epoch: u8) -> Log {
        self.0[usize::from(self.end())] = epoch;
        self
    }

    pub fn prefix(mut self, end: u8) -> Log {
        self.0[usize::from(end).min(RECORDS_MAX)..].fill(0);
        self
    }

    pub fn starts_with(self, other: Log) -> bool {
        self.prefix(other.end()) == other
    }

    pub fn common_prefix(self, other: Log) -> Log {
        let end = self.0.iter().zip(other.0).take_while(|(own, theirs)| **own == *theirs).count();
        self.prefix(end as u8)
    }

    /// Four bits.
    pub fn bits(self) -> u32 {
        u32::from(self.0[0] << EPOCH_BITS | self.0[1])
    }
}

impl fmt::Debug for Log {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0[..usize::from(self.end())].fmt(f)
    }
}
