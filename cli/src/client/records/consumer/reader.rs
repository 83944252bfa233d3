//! Reads ranges of offsets.

use super::fetcher::{Fetched, Fetcher, Next};
use super::limits::Limits;
use super::offset_resolver::OffsetResolver;
use super::range::Point;
use crate::connection::{Kafka, TopicPartition};
use kq_base::record::Record;
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Silent;
use kq_cli_base::signal::is_stopping;
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Instant;

/// Most ranges are short. A fetch returns a larger batch all the same.
const FETCH_BYTES_MAX: i32 = 256 << 10;
const READ_UNCOMMITTED: i8 = 0;
const READ_COMMITTED: i8 = 1;

pub(crate) struct Reader {
    fetcher: Fetcher,
}

impl Reader {
    pub(crate) fn new(kafka: &Kafka) -> Result<Reader, Failure> {
        Reader::with_isolation(kafka, READ_UNCOMMITTED)
    }

    /// A reader that marks aborted records as such. It cannot pass the last stable offset.
    pub(crate) fn marking_aborted(kafka: &Kafka) -> Result<Reader, Failure> {
        Reader::with_isolation(kafka, READ_COMMITTED)
    }

    fn with_isolation(kafka: &Kafka, isolation_level: i8) -> Result<Reader, Failure> {
        let limits = Limits {
            min_bytes: 1,
            partition_max_bytes: FETCH_BYTES_MAX,
            isolation_level,
            keep_aborted: true,
            ..Limits::from_settings(kafka.settings(), None)?
        };
        Ok(Reader { fetcher: Fetcher::at(BTreeMap::new(), None, limits) })
    }

    /// Visits the records that the log still has in `offsets`, which must not go beyond its end.
    pub(crate) fn read(
        &mut self,
        kafka: &mut Kafka,
        partition: &TopicPartition,
        offsets: Range<i64>,
        visit: &mut dyn FnMut(&Record<'_>),
    ) -> Result<(), Failure> {
        self.read_fetched(kafka, partition, offsets, &mut |fetched| visit(fetched.record))
    }

    /// Like [`Reader::read`], with what the batch says about each record.
    pub(crate) fn read_fetched(
        &mut self,
        kafka: &mut Kafka,
        partition: &TopicPartition,
        offsets: Range<i64>,
        visit: &mut dyn FnMut(&Fetched<'_>),
    ) -> Result<(), Failure> {
        self.fetcher.seek([(partition.clone(), offsets.start)].into(), [(partition.clone(), offsets.end)].into());
        let mut active_at = Instant::now();
        loop {
            let next = self.fetcher.poll(kafka, &Silent, &mut |fetched: Fetched<'_>| {
                visit(&fetched);
                active_at = Instant::now();
                Ok(Next::More)
            })?;
            if next == Next::Done {
                return Ok(());
            } else if active_at.elapsed() > kafka.settings().timeout {
                return Err(Failure::timed_out(format!("{}-{} returned no records in time", partition.0, partition.1)));
            }
        }
    }
}

/// Visits the records in a range of each of several partitions. The ranges must not go beyond the ends.
pub(crate) fn read_ranges(
    kafka: &mut Kafka,
    ranges: &BTreeMap<TopicPartition, Range<i64>>,
    limits: Limits,
    visit: &mut dyn FnMut(&Fetched<'_>),
) -> Result<(), Failure> {
    let starts = ranges.iter().map(|(key, range)| (key.clone(), range.start)).collect();
    let ends = ranges.iter().map(|(key, range)| (key.clone(), range.end)).collect();
    let mut fetcher = Fetcher::at(starts, Some(ends), Limits { min_bytes: 1, ..limits });
    let mut show = |fetched: Fetched<'_>| {
        visit(&fetched);
        Ok(Next::More)
    };
    while !is_stopping() && fetcher.poll(kafka, &Silent, &mut show)? == Next::More {}
    Ok(())
}

/// The offsets that a partition's log has. Its topic must be in the cached metadata.
pub(crate) fn log_offsets(kafka: &mut Kafka, partition: &TopicPartition) -> Result<Range<i64>, Failure> {
    kafka.reset_deadline();
    let mut resolver = OffsetResolver::new(kafka, READ_UNCOMMITTED);
    let mut offset = |point: Point| -> Result<i64, Failure> {
        Ok(resolver.offsets(std::slice::from_ref(partition), point)?.into_values().next().unwrap_or(0))
    };
    Ok(offset(Point::Start)?..offset(Point::End)?)
}

/// The offset of a partition's oldest open transaction, or else its end.
pub(crate) fn last_stable_offset(kafka: &mut Kafka, partition: &TopicPartition) -> Result<i64, Failure> {
    kafka.reset_deadline();
    let offsets = OffsetResolver::new(kafka, READ_COMMITTED).offsets(std::slice::from_ref(partition), Point::End)?;
    Ok(offsets.into_values().next().unwrap_or(0))
}
