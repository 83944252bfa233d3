//! The records that one fetch has acquired in one partition, from one read or two.

use kq_base::record::job::Gap;
use kq_base::types::Millis;
use kq_share::partition::AcquiredRange;

#[derive(Debug)]
pub(super) struct Delivery {
    pub records: Vec<u8>,
    /// In ascending order.
    pub acquired: Vec<AcquiredRange>,
    pub locked_until: Millis,
}

impl Delivery {
    pub(crate) fn count(&self) -> i64 {
        self.acquired.iter().map(|range| range.last_offset - range.first_offset + 1).sum()
    }

    /// Takes ascending gaps out of the acquired offsets.
    pub(crate) fn remove(&mut self, gaps: &[Gap]) {
        for mut range in std::mem::take(&mut self.acquired) {
            let later = &gaps[gaps.partition_point(|gap| gap.offsets.end <= range.first_offset)..];
            for Gap { offsets, .. } in later.iter().take_while(|gap| gap.offsets.start <= range.last_offset) {
                if range.first_offset < offsets.start {
                    self.acquired.push(AcquiredRange { last_offset: offsets.start - 1, ..range });
                }
                range.first_offset = offsets.end;
            }
            self.acquired.extend((range.first_offset <= range.last_offset).then_some(range));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gaps_split_and_shorten_the_acquired_ranges() {
        let range = |(first_offset, last_offset)| AcquiredRange { first_offset, last_offset, delivery_count: 2 };
        let acquired = [(1, 9), (12, 12), (14, 16)].map(range).into();
        let mut delivery = Delivery { records: Vec::new(), acquired, locked_until: 0 };
        delivery.remove(&[0..2, 4..5, 9..15].map(|offsets| Gap { offsets, is_marker: false }));
        assert_eq!(delivery.acquired, [(2, 3), (5, 8), (15, 16)].map(range));
    }
}
