//! Copies the committed records of one topic to another, in the same cluster or in another.

mod checks;
mod placement;
mod schemas;
mod size;
mod target;
mod transfer;

pub use checks::{Concerns, Sample, check, loss_of_adding};
pub use size::find_loss;
pub use target::Target;
pub use transfer::{Progress, transfer};

use crate::connection::{Kafka, TopicPartition};
use crate::records::consumer::limits::{Limits, OutOfRange};
use crate::records::consumer::offset_resolver::OffsetResolver;
use crate::records::consumer::range::{self, Point};
use kq_cli_base::failure::Failure;
use std::collections::BTreeMap;
use std::ops::Range;

const READ_UNCOMMITTED: i8 = 0;
const READ_COMMITTED: i8 = 1;

/// The offsets to copy of each partition.
pub type Ranges = BTreeMap<i32, Range<i64>>;

/// What an interrupted copy has left to do.
#[derive(Clone, Debug)]
pub struct Resumption {
    pub ranges: Ranges,
    /// The highest sum of the target's end offsets that the interrupted copy explains. Release 0.7.0 printed none.
    pub target_end: Option<i64>,
}

/// A topic and its cluster.
pub struct Side {
    pub kafka: Kafka,
    pub topic: String,
}

impl Side {
    fn key(&self, partition: i32) -> TopicPartition {
        (self.topic.clone(), partition)
    }

    fn offsets(&mut self, partitions: &[i32], point: Point, isolation: i8) -> Result<Vec<i64>, Failure> {
        let keys: Vec<TopicPartition> = partitions.iter().map(|index| self.key(*index)).collect();
        self.kafka.reset_deadline();
        let found = OffsetResolver::new(&mut self.kafka, isolation).offsets(&keys, point)?;
        Ok(keys.iter().map(|key| found[key]).collect())
    }

    /// A copy skips nothing, so it fails if retention overtakes it.
    fn limits(&self) -> Result<Limits, Failure> {
        let limits = Limits::from_settings(self.kafka.settings(), None)?;
        Ok(Limits { isolation_level: READ_COMMITTED, out_of_range: OutOfRange::Fail, min_bytes: 1, ..limits })
    }

    /// The offsets that `range` selects now, and the number that an open transaction keeps out of them.
    ///
    /// # Errors
    /// A leader cannot be reached.
    pub fn resolve(&mut self, partitions: &[i32], range: range::Range) -> Result<(Ranges, i64), Failure> {
        let to = range.to.unwrap_or(Point::End);
        let starts = self.offsets(partitions, range.from, READ_UNCOMMITTED)?;
        let ends = self.offsets(partitions, to, READ_UNCOMMITTED)?;
        let stable = self.offsets(partitions, Point::End, READ_COMMITTED)?;

        let mut ranges = Ranges::new();
        let mut held_back = 0;
        for (at, partition) in partitions.iter().enumerate() {
            let end = ends[at].min(stable[at]).max(starts[at]);
            held_back += (ends[at] - end).max(0);
            ranges.insert(*partition, starts[at]..end);
        }
        Ok((ranges, held_back))
    }

    /// Refuses ranges that the logs do not have, such as those of an interrupted copy after retention has passed them.
    ///
    /// # Errors
    /// Names the first such partition.
    pub fn require(&mut self, ranges: &Ranges) -> Result<(), Failure> {
        let partitions: Vec<i32> = ranges.keys().copied().collect();
        let (present, _) = self.resolve(&partitions, range::Range { from: Point::Start, to: None })?;
        for (partition, wanted) in ranges {
            let has = &present[partition];
            if wanted.start < has.start || wanted.end > has.end {
                let message = format!(
                    "{}-{partition} has the offsets {}-{}, so it cannot supply {}-{}",
                    self.topic, has.start, has.end, wanted.start, wanted.end
                );
                return Err(Failure::refusal("OFFSET_OUT_OF_RANGE", message).hint("to accept the gap, change --resume"));
            }
        }
        Ok(())
    }
}
