//! Reads one page of a topic's records, oldest or newest first, with a bounded amount of work.
//!
//! Fetch only reads forward, so a scan works in rounds. Each round reads a window of offsets from one end of every
//! partition's unread range. The partitions are merged by timestamp, and each keeps its offset order. The unread ranges
//! therefore describe the next page exactly, whatever the timestamps are.

use super::fetcher::{Fetched, Fetcher, Next};
use super::limits::Limits;
use super::offset_resolver::{OffsetResolver, TopicPartition};
use super::range::Point;
use crate::client::Kafka;
use crate::failure::Failure;
use crate::report::Silent;
use kq::record::Record;
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{Duration, Instant};

/// A scan ends early after this many records, this many bytes or this time. The first round is exempt, so that every
/// page makes progress; it reads one page of offsets, or one offset per partition if that is more.
const SCAN_RECORDS_MAX: usize = 100_000;
const SCAN_BYTES_MAX: usize = 64 << 20;
const SCAN_TIME_MAX: Duration = Duration::from_secs(3);
/// The window grows by this factor after a round with fewer records than [`ROUND_RECORDS_TARGET`].
const WINDOW_GROWTH: i64 = 4;
const ROUND_RECORDS_TARGET: usize = 5_000;
const FETCH_BYTES_MAX: i32 = 8 << 20;
const PARTITION_FETCH_BYTES_MAX: i32 = 512 << 10;
/// Maximum number of headers that are kept of one record.
const HEADERS_KEPT_MAX: usize = 100;

/// An offset for each partition index.
pub type Cursor = BTreeMap<i32, i64>;

/// The records to read.
pub struct Scan<'a> {
    /// Partitions of one topic. They must be in the cached metadata.
    pub partitions: &'a [TopicPartition],
    /// Reading starts here. Records before it are never read.
    pub from: Point,
    /// Offsets that replace `from`.
    pub lower: Cursor,
    /// Exclusive offsets that replace the log end.
    pub upper: Cursor,
    pub newest_first: bool,
    pub records_max: usize,
    /// Maximum bytes that are kept of a key, of a value, and of all headers of a record together.
    pub field_bytes_max: usize,
    pub filter: &'a dyn Fn(&Record<'_>) -> bool,
}

/// The beginning of a key, a value or a part of a header.
pub struct Field {
    pub bytes: Vec<u8>,
    /// The complete size in bytes.
    pub size: usize,
}

/// A record that passed the filter.
#[derive(Default)]
pub struct Found {
    pub partition: i32,
    pub offset: i64,
    pub timestamp: i64,
    pub key: Option<Field>,
    pub value: Option<Field>,
    pub headers: Vec<(Field, Option<Field>)>,
    /// The number of headers, including those that were not kept.
    pub header_count: usize,
}

/// The result of a scan.
pub struct Scanned {
    pub records: Vec<Found>,
    /// The offsets that later pages cover. Every partition has an entry, which may be empty.
    pub unread: BTreeMap<i32, Range<i64>>,
    /// The exclusive upper bound of the scan.
    pub ends: Cursor,
    /// The number of records that were tested against the filter.
    pub examined: usize,
    /// Whether a limit on the work ended the scan.
    pub ended_early: bool,
}

/// The progress in one partition.
struct PartitionScan {
    unread: Range<i64>,
    /// Candidates for the page, in the order of the scan.
    found: Vec<Found>,
    /// Whether a record did not fit on the page. The records after it cannot fit either.
    is_full: bool,
}

impl Field {
    /// Copies as many bytes as `budget` allows, and subtracts them from it.
    fn copy(bytes: &[u8], budget: &mut usize) -> Field {
        let kept = bytes.len().min(*budget);
        *budget -= kept;
        Field { bytes: bytes[..kept].to_vec(), size: bytes.len() }
    }
}

impl Found {
    fn copy(partition: i32, record: &Record<'_>, bytes_max: usize) -> Found {
        let [mut key_budget, mut value_budget, mut budget] = [bytes_max; 3];
        let mut headers = Vec::new();
        for (name, value) in record.headers.clone().take(HEADERS_KEPT_MAX) {
            headers.push((Field::copy(name, &mut budget), value.map(|value| Field::copy(value, &mut budget))));
        }
        Found {
            partition,
            offset: record.offset,
            timestamp: record.timestamp,
            key: record.key.map(|key| Field::copy(key, &mut key_budget)),
            value: record.value.map(|value| Field::copy(value, &mut value_budget)),
            headers,
            header_count: record.headers.len(),
        }
    }
}

impl Scan<'_> {
    /// Reads the page. The client's `isolation.level` applies.
    ///
    /// # Errors
    /// A leader is unreachable or refuses, a batch is corrupt, or the first round exceeds the client's timeout.
    pub fn run(&self, kafka: &mut Kafka) -> Result<Scanned, Failure> {
        let mut limits = Limits::from_settings(kafka.settings(), None)?;
        (limits.max_bytes, limits.partition_max_bytes) = (FETCH_BYTES_MAX, PARTITION_FETCH_BYTES_MAX);
        limits.min_bytes = 1;
        let mut states = self.resolve(kafka, limits.isolation_level)?;
        let ends = states.iter().map(|(key, state)| (key.1, state.unread.end)).collect();
        let mut fetcher = Fetcher::at(BTreeMap::new(), None, limits);
        let (started, timeout) = (Instant::now(), kafka.settings().timeout);
        let mut width = i64::try_from(self.records_max.div_ceil(states.len().max(1))).unwrap_or(1).max(1);
        let (mut examined, mut bytes, mut is_first) = (0, 0, true);
        let mut order = Vec::new();
        let ended_early = loop {
            let (mut from, mut to) = (BTreeMap::new(), BTreeMap::new());
            for (key, state) in states.iter().filter(|(_, state)| !state.is_full && !state.unread.is_empty()) {
                let window = self.window(&state.unread, width);
                from.insert(key.clone(), window.start);
                to.insert(key.clone(), window.end);
            }
            if from.is_empty() {
                break false;
            }
            fetcher.seek(from, to);
            let mut matches: BTreeMap<i32, Vec<Found>> = BTreeMap::new();
            let mut count = examined;
            let is_over = |count: usize, bytes: usize| {
                !is_first && (count > SCAN_RECORDS_MAX || bytes > SCAN_BYTES_MAX || started.elapsed() > SCAN_TIME_MAX)
            };
            let mut is_cut = is_over(count, bytes);
            while !is_cut {
                let next = fetcher.poll(kafka, &Silent, &mut |fetched: Fetched<'_>| {
                    count += 1;
                    bytes += fetched.record.size;
                    if (self.filter)(fetched.record) {
                        let found = Found::copy(fetched.partition, fetched.record, self.field_bytes_max);
                        matches.entry(fetched.partition).or_default().push(found);
                    }
                    is_cut = is_over(count, bytes);
                    Ok(if is_cut { Next::Done } else { Next::More })
                })?;
                if next == Next::Done {
                    break;
                }
                is_cut = is_over(count, bytes);
                if is_first && started.elapsed() > timeout {
                    return Err(Failure::timed_out("the brokers did not return the records in time"));
                }
            }
            // An incomplete round would leave a gap in a backward scan, so the next page repeats it.
            if is_cut {
                break true;
            }
            for (key, state) in states.iter_mut().filter(|(_, state)| !state.is_full) {
                self.advance(state, width, matches.remove(&key.1).unwrap_or_default());
            }
            order = self.merge(&mut states.values_mut().collect::<Vec<_>>());
            if count - examined < ROUND_RECORDS_TARGET {
                width = width.saturating_mul(WINDOW_GROWTH);
            }
            (examined, is_first) = (count, false);
        };
        let unread = states.iter().map(|(key, state)| (key.1, state.unread.clone())).collect();
        let mut queues: Vec<_> = states.into_values().map(|state| state.found.into_iter()).collect();
        let records = order.into_iter().filter_map(|at| queues[at].next()).collect();
        Ok(Scanned { records, unread, ends, examined, ended_early })
    }

    /// Looks up the range of offsets to scan in each partition.
    fn resolve(&self, kafka: &mut Kafka, isolation: i8) -> Result<BTreeMap<TopicPartition, PartitionScan>, Failure> {
        let mut resolver = OffsetResolver::new(kafka, isolation);
        let starts = resolver.offsets(self.partitions, Point::Start)?;
        let ends = resolver.offsets(self.partitions, Point::End)?;
        let mut states = BTreeMap::new();
        for (key, from) in resolver.offsets(self.partitions, self.from)? {
            let (Some(&start), Some(&end)) = (starts.get(&key), ends.get(&key)) else { continue };
            let lower = self.lower.get(&key.1).map_or(from, |&offset| offset.max(start));
            let upper = self.upper.get(&key.1).map_or(end, |&offset| offset.min(end));
            states.insert(key, PartitionScan { unread: lower..upper.max(start), found: Vec::new(), is_full: false });
        }
        Ok(states)
    }

    /// The next `width` offsets of a range that is not empty.
    fn window(&self, unread: &Range<i64>, width: i64) -> Range<i64> {
        if self.newest_first {
            unread.end.saturating_sub(width).max(unread.start)..unread.end
        } else {
            unread.start..unread.start.saturating_add(width).min(unread.end)
        }
    }

    /// Marks a window as read, and adds its matching records, which are in offset order.
    fn advance(&self, state: &mut PartitionScan, width: i64, mut matches: Vec<Found>) {
        if state.unread.is_empty() {
            return;
        }
        let window = self.window(&state.unread, width);
        if self.newest_first {
            state.unread.end = window.start;
            matches.reverse();
        } else {
            state.unread.start = window.end;
        }
        state.found.append(&mut matches);
    }

    /// Selects the page's records and marks the others as unread. Returns, in page order, each record's index in
    /// `states`.
    fn merge(&self, states: &mut [&mut PartitionScan]) -> Vec<usize> {
        let mut taken = vec![0; states.len()];
        let mut order = Vec::new();
        while order.len() < self.records_max {
            let heads = (0..states.len()).filter_map(|at| Some((states[at].found.get(taken[at])?.timestamp, at)));
            let Some((_, at)) = (if self.newest_first { heads.max() } else { heads.min() }) else { break };
            taken[at] += 1;
            order.push(at);
        }
        for (state, taken) in states.iter_mut().zip(taken) {
            match state.found.get(taken).map(|found| found.offset) {
                Some(offset) if self.newest_first => state.unread.end = offset + 1,
                Some(offset) => state.unread.start = offset,
                None => {}
            }
            state.is_full |= state.found.len() > taken || taken == self.records_max;
            state.found.truncate(taken);
        }
        order
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Scans two partitions of three records each, with these timestamps, for a page of three.
    fn page(newest_first: bool, timestamps: [[i64; 3]; 2]) -> (Vec<usize>, [Range<i64>; 2]) {
        let scan = Scan {
            partitions: &[],
            from: Point::Start,
            lower: Cursor::new(),
            upper: Cursor::new(),
            newest_first,
            records_max: 3,
            field_bytes_max: 0,
            filter: &|_| true,
        };
        let mut states = timestamps.map(|timestamps| {
            let mut state = PartitionScan { unread: 0..3, found: Vec::new(), is_full: false };
            let records =
                (0..).zip(timestamps).map(|(offset, timestamp)| Found { offset, timestamp, ..Found::default() });
            scan.advance(&mut state, 10, records.collect());
            state
        });
        let order = scan.merge(&mut states.each_mut());
        (order, states.map(|state| state.unread))
    }

    #[test]
    fn records_that_do_not_fit_stay_unread() {
        assert_eq!(page(false, [[1, 3, 5], [2, 4, 6]]), (vec![0, 1, 0], [2..3, 1..3]));
        assert_eq!(page(true, [[1, 3, 5], [2, 4, 6]]), (vec![1, 0, 1], [0..2, 0..1]));
        // A partition keeps its offset order, even if its timestamps decrease.
        assert_eq!(page(false, [[9, 1, 1], [2, 4, 10]]), (vec![1, 1, 0], [1..3, 2..3]));
    }
}
