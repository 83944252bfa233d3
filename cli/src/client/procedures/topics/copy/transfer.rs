//! Reads the source and writes the target. The position moves only when everything before it is acknowledged.

use super::checks::Sample;
use super::target::{BYTES_MAX, Target};
use super::{Ranges, Side};
use crate::records::consumer::fetcher::{Fetched, Fetcher, Next};
use crate::records::producer::config::ProducerConfig;
use crate::records::producer::sender::{Acknowledgement, Sender};
use kq_base::record::builder::Builder;
use kq_cli_base::failure::{Failure, INTERRUPTED, Kind};
use kq_cli_base::report::Reporter;
use kq_cli_base::wait;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

pub struct Progress {
    /// The offsets that are not known to be copied.
    pub remaining: Ranges,
    /// The records that are, by the source's partition.
    pub records: BTreeMap<i32, u64>,
    pub bytes: u64,
    /// The records among the remaining ones that the target may have already.
    pub in_doubt: u64,
    /// What the checks need to know of all records that were read.
    pub seen: Sample,
}

/// A record that the sender has taken.
struct Written {
    partition: i32,
    offset: i64,
    target_partition: i32,
    bytes: u64,
}

impl Progress {
    pub fn new(remaining: Ranges) -> Progress {
        Progress { remaining, records: BTreeMap::new(), bytes: 0, in_doubt: 0, seen: Sample::default() }
    }

    pub(crate) fn remaining_offsets(&self) -> u64 {
        self.remaining.values().map(|range| range.end.abs_diff(range.start)).sum()
    }

    /// Moves each partition's position up to its first record that is not acknowledged.
    fn advance(&mut self, written: &[Written], acknowledgements: &[Acknowledgement]) {
        let mut acknowledged: BTreeMap<i32, u64> = BTreeMap::new();
        for batch in acknowledgements {
            *acknowledged.entry(batch.partition).or_default() += batch.records;
        }
        let mut blocked = BTreeSet::new();
        for record in written {
            match acknowledged.get_mut(&record.target_partition).filter(|count| **count > 0) {
                Some(count) => *count -= 1,
                None => drop(blocked.insert(record.partition)),
            }
            if blocked.contains(&record.partition) {
                self.in_doubt += 1;
                continue;
            }
            self.remaining.entry(record.partition).and_modify(|range| range.start = record.offset + 1);
            *self.records.entry(record.partition).or_default() += 1;
            self.bytes += record.bytes;
        }
    }
}

/// Copies the remaining offsets of `progress`, at no more than `bytes_per_second`.
///
/// # Errors
/// A record cannot be read or written, or `stop` is set.
pub fn transfer(
    (source, target): (&mut Side, &mut Side),
    found: &Target,
    reporter: &dyn Reporter,
    (bytes_per_second, stop): (Option<u64>, &Arc<AtomicBool>),
    progress: &mut Progress,
) -> Result<(), Failure> {
    let mut config = ProducerConfig::for_copies();
    config.batch_bytes =
        config.batch_bytes.min(found.settings.limit(BYTES_MAX).map_or(usize::MAX, |max| max as usize / 2));
    target.kafka.reset_deadline();
    let mut sender = Sender::new(&mut target.kafka, &target.topic, config)?;
    sender.stops_at_failure = true;
    sender.interrupt = Some(Arc::clone(stop));
    let starts = progress.remaining.iter().map(|(index, range)| (source.key(*index), range.start)).collect();
    let ends = progress.remaining.iter().map(|(index, range)| (source.key(*index), range.end)).collect();
    let mut fetcher = Fetcher::at(starts, Some(ends), source.limits()?);

    let total = progress.remaining_offsets();
    let show_progress = reporter.progress("offsets", total);
    let began = Instant::now();
    while progress.remaining_offsets() > 0 {
        if stop.load(Ordering::Relaxed) {
            return Err(Failure { kind: Kind::Interrupted, ..Failure::new(INTERRUPTED, "the copy was interrupted") });
        }
        let done = total - progress.remaining_offsets();
        let mut written = Vec::new();
        let mut bytes = progress.bytes;
        sender.acknowledgements = Some(Vec::new());
        let polled = fetcher.poll(&mut source.kafka, reporter, &mut |fetched| {
            progress.seen.add(fetched.record);
            bytes += write(&mut sender, target, found, reporter, &fetched, &mut written)?;
            if let Some(rate) = bytes_per_second {
                sender.send_lingered(&mut target.kafka, reporter)?;
                show_progress(done + written.len() as u64);
                let due = Duration::from_secs_f64(bytes as f64 / rate as f64);
                wait::pause_unless(stop, due.saturating_sub(began.elapsed()));
            }
            Ok(if stop.load(Ordering::Relaxed) { Next::Done } else { Next::More })
        });
        let flushed = polled.and_then(|_| sender.flush(&mut target.kafka, reporter));
        progress.advance(&written, &sender.acknowledgements.take().unwrap_or_default());
        sender.check_failures().map_err(|failure| failure.hint("remove the cause of the error above first"))?;
        flushed?;

        // This also passes the offsets without a committed record.
        for ((_, partition), offset) in fetcher.delivered() {
            progress.remaining.entry(*partition).and_modify(|range| range.start = offset);
        }
        show_progress(total - progress.remaining_offsets());
    }
    Ok(())
}

/// Returns the record's size.
fn write(
    sender: &mut Sender,
    target: &mut Side,
    found: &Target,
    reporter: &dyn Reporter,
    fetched: &Fetched<'_>,
    written: &mut Vec<Written>,
) -> Result<u64, Failure> {
    let record = fetched.record;
    // Among other partitions, the records without a key still stay in order.
    let place = match record.key.zip(found.placement.partitioner()) {
        Some((key, partitioner)) => partitioner.place(key, found.partitions) as i32,
        None => fetched.partition % found.partitions as i32,
    };
    let headers: Vec<_> = record.headers.clone().collect();
    let bytes = Builder::size_of(record.key, record.value, &headers) as u64;
    written.push(Written { partition: fetched.partition, offset: record.offset, target_partition: place, bytes });
    sender.push(&mut target.kafka, reporter, Some(place), record.timestamp, record.key, record.value, &headers)?;
    sender.check_failures()?;
    Ok(bytes)
}
