//! [`AppendedBytes`]: counts a log's bytes, so that a waiting fetch knows how much may have arrived without locating it.
//!
//! The count at the high watermark may be too low, which only wakes a fetch early.

use kq_base::types::Offset;

#[derive(Debug, Default)]
pub(crate) struct AppendedBytes {
    total: u64,
    /// The total at an offset that has been committed, once this process has seen one.
    committed: Option<u64>,
    /// A later offset, and the total there.
    pending_sample: Option<(Offset, u64)>,
}

impl AppendedBytes {
    pub(crate) fn add(&mut self, high_watermark: Offset, end: Offset, bytes: u64) {
        if let Some((_, total)) = self.pending_sample.take_if(|(offset, _)| *offset <= high_watermark) {
            self.committed = Some(total);
        }
        self.total += bytes;
        self.pending_sample.get_or_insert((end, self.total));
    }

    pub(crate) fn total(&self) -> u64 {
        self.total
    }

    /// At most the total at the high watermark. `None` if the log may have uncommitted records that were never counted.
    pub(crate) fn committed(&self, high_watermark: Offset, end: Offset) -> Option<u64> {
        match self.pending_sample {
            _ if high_watermark >= end => Some(self.total),
            Some((offset, total)) if offset <= high_watermark => Some(total),
            _ => self.committed,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_committed_count_trails_the_high_watermark_closely() {
        let mut bytes = AppendedBytes::default();
        assert_eq!((bytes.committed(5, 9), bytes.committed(9, 9)), (None, Some(0)));
        // Each record has 10 bytes, and three are always uncommitted.
        for end in 1..100 {
            bytes.add(end - 4, end, 10);
            let missing = bytes.committed(end - 3, end).map(|committed| 10 * (end - 3) - committed as i64);
            assert!(missing.map_or(end <= 3, |missing| (0..=40).contains(&missing)), "{missing:?} at {end}");
        }
    }
}
