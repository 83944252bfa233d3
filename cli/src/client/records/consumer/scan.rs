//! Reads one page of a topic's records, oldest or newest first, with a bounded amount of work.
//!
//! Fetch only reads forward, so a scan works in rounds. Each round reads a window of offsets from one end of every
//! partition's unread range. The partitions are merged by timestamp, and each keeps its offset order. The unread ranges
//! therefore describe the next page exactly, whatever the timestamps are.
//!
//! Brokers name the aborted transactions only in a `read_committed` fetch, which ends at the last stable offset. A
//! round therefore reads the offsets below that with one fetcher, and the rest with another.

use super::fetcher::{Fetched, Fetcher, Next};
use super::key_search::Newest;
use super::limits::Limits;
use super::offset_resolver::{OffsetResolver, TopicPartition};
use super::range::Point;
use crate::connection::Kafka;
use crate::records::producers::{Scope, describe_producers};
use kq_base::collections::CollectMap;
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Silent;
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{Duration, Instant};

/// A scan ends early after this many records, this many bytes or this time. The first round is exempt, so that every
/// page makes progress; it reads [`FIRST_ROUND_OFFSETS_MAX`] offsets, or one per partition if that is more.
const SCAN_RECORDS_MAX: usize = 100_000;
const SCAN_BYTES_MAX: usize = 64 << 20;
const SCAN_TIME_MAX: Duration = Duration::from_secs(3);
const FIRST_ROUND_OFFSETS_MAX: usize = 50;
/// The window grows by this factor after a round with fewer records than [`ROUND_RECORDS_TARGET`].
const WINDOW_GROWTH: i64 = 4;
const ROUND_RECORDS_TARGET: usize = 5_000;
const FETCH_BYTES_MAX: i32 = 8 << 20;
const PARTITION_FETCH_BYTES_MAX: i32 = 512 << 10;
/// Time limit for asking the leaders which transactions are open.
const PRODUCERS_TIMEOUT: Duration = Duration::from_secs(1);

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
}

/// Why a `read_committed` consumer does not get a record of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HiddenReason {
    Aborted,
    /// Its transaction is open.
    Uncommitted,
    /// An earlier transaction is open, so brokers do not yet show how the record's own has ended.
    Unstable,
}

impl HiddenReason {
    pub fn name(self) -> &'static str {
        match self {
            HiddenReason::Aborted => "aborted",
            HiddenReason::Uncommitted => "uncommitted",
            HiddenReason::Unstable => "unstable",
        }
    }
}

/// Returns what to keep of a record and its size in bytes, or `None` to leave the record out.
pub type Select<'a, T> = dyn FnMut(&Fetched<'_>, Option<HiddenReason>) -> Option<(T, usize)> + 'a;

/// A record that was selected.
struct Found<T> {
    offset: i64,
    timestamp: i64,
    kept: T,
}

/// The result of a scan.
pub struct Scanned<T> {
    pub records: Vec<T>,
    /// The offsets that later pages cover. Every partition has an entry, which may be empty.
    pub unread: BTreeMap<i32, Range<i64>>,
    /// The exclusive upper bound of the scan.
    pub ends: Cursor,
    /// The number of records that were read.
    pub examined: usize,
    /// Whether a limit on the work ended the scan.
    pub ended_early: bool,
}

/// The progress in one partition.
struct PartitionScan<T> {
    unread: Range<i64>,
    /// Candidates for the page, in the order of the scan.
    found: Vec<Found<T>>,
    /// Whether a record did not fit on the page. The records after it cannot fit either.
    is_full: bool,
}

/// The undecided transactions of the scanned partitions.
#[derive(Default)]
struct Undecided {
    /// The last stable offset of each partition in which the scan goes beyond it.
    stable_ends: Cursor,
    /// The first offset of each open transaction, by partition and producer ID.
    open: BTreeMap<(i32, i64), i64>,
}

impl Undecided {
    /// Looks up those below `ends`. If the open transactions cannot be listed, their records count as unstable.
    fn find(kafka: &mut Kafka, partitions: &[TopicPartition], ends: &Cursor) -> Result<Undecided, Failure> {
        let mut stable = OffsetResolver::new(kafka, 1).offsets(partitions, Point::End)?;
        stable.retain(|key, offset| ends.get(&key.1).is_some_and(|end| *end > *offset));
        let Some((topic, first)) = stable.keys().next() else { return Ok(Undecided::default()) };
        let scope = Scope { topic: Some(topic), partition: (stable.len() == 1).then_some(*first), leader: None };
        kafka.set_deadline(Instant::now() + PRODUCERS_TIMEOUT);
        let producers = describe_producers(kafka, &scope).unwrap_or_default();
        kafka.reset_deadline();
        Ok(Undecided {
            stable_ends: stable.iter().map(|(key, offset)| (key.1, *offset)).collect_map(),
            open: producers.iter().filter_map(|it| Some(((it.partition.1, it.id), it.start_offset?))).collect_map(),
        })
    }

    fn stable_end(&self, partition: i32) -> i64 {
        self.stable_ends.get(&partition).copied().unwrap_or(i64::MAX)
    }

    fn mark(&self, fetched: &Fetched<'_>) -> Option<HiddenReason> {
        let producer = fetched.transactional_producer?;
        let offset = fetched.record.offset;
        if offset < self.stable_end(fetched.partition) {
            return fetched.is_aborted.then_some(HiddenReason::Aborted);
        }
        let is_open = self.open.get(&(fetched.partition, producer)).is_some_and(|start| *start <= offset);
        Some(if is_open { HiddenReason::Uncommitted } else { HiddenReason::Unstable })
    }
}

impl Scan<'_> {
    /// Reads the page. The client's `isolation.level` applies.
    ///
    /// # Errors
    /// A leader is unreachable or refuses, a batch is corrupt, or the first round exceeds the client's timeout.
    pub fn run<T>(&self, kafka: &mut Kafka, select: &mut Select<'_, T>) -> Result<Scanned<T>, Failure> {
        let mut limits = Limits::from_settings(kafka.settings(), None)?;
        limits.max_bytes = FETCH_BYTES_MAX;
        limits.partition_max_bytes = PARTITION_FETCH_BYTES_MAX;
        limits.min_bytes = 1;
        limits.keep_aborted = limits.isolation_level == 0;
        let mut states = self.resolve::<T>(kafka, limits.isolation_level)?;
        let ends: Cursor = states.iter().map(|(key, state)| (key.1, state.unread.end)).collect_map();
        let undecided =
            if limits.keep_aborted { Undecided::find(kafka, self.partitions, &ends)? } else { Undecided::default() };
        let mut fetchers =
            [1, 0].map(|isolation_level| Fetcher::at(BTreeMap::new(), None, Limits { isolation_level, ..limits }));
        let started = Instant::now();
        let timeout = kafka.settings().timeout;
        let width = self.records_max.min(FIRST_ROUND_OFFSETS_MAX).div_ceil(states.len().max(1));
        let mut width = i64::try_from(width).unwrap_or(1).max(1);
        let mut examined = 0;
        let mut bytes = 0;
        let mut is_first = true;
        let mut order = Vec::new();
        let ended_early = loop {
            let mut stable = Vec::new();
            let mut unstable = Vec::new();
            for (key, state) in states.iter().filter(|(_, state)| !state.is_full && !state.unread.is_empty()) {
                let window = self.window(&state.unread, width);
                let split = undecided.stable_end(key.1).clamp(window.start, window.end);
                stable.push((key.clone(), window.start..split));
                unstable.push((key.clone(), split..window.end));
            }
            if stable.is_empty() {
                break false;
            }
            let mut matches: BTreeMap<i32, Vec<Found<T>>> = BTreeMap::new();
            let mut count = examined;
            let is_over = |count: usize, bytes: usize| {
                !is_first && (count > SCAN_RECORDS_MAX || bytes > SCAN_BYTES_MAX || started.elapsed() > SCAN_TIME_MAX)
            };
            let mut is_cut = is_over(count, bytes);
            for (fetcher, windows) in fetchers.iter_mut().zip([stable, unstable]) {
                let from = windows.iter().map(|(key, window)| (key.clone(), window.start)).collect_map();
                fetcher.seek(from, windows.into_iter().map(|(key, window)| (key, window.end)).collect_map());
                while !is_cut {
                    let next = fetcher.poll(kafka, &Silent, &mut |fetched: Fetched<'_>| {
                        let offset = fetched.record.offset;
                        let timestamp = fetched.record.timestamp;
                        let mut size = fetched.record.size;
                        if let Some((kept, kept_size)) = select(&fetched, undecided.mark(&fetched)) {
                            size = size.max(kept_size);
                            matches.entry(fetched.partition).or_default().push(Found { offset, timestamp, kept });
                        }
                        count += 1;
                        bytes += size;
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
            examined = count;
            is_first = false;
        };
        let unread = states.iter().map(|(key, state)| (key.1, state.unread.clone())).collect_map();
        let mut queues: Vec<_> = states.into_values().map(|state| state.found.into_iter()).collect();
        let records = order.into_iter().filter_map(|at| queues[at].next()).map(|found| found.kept).collect();
        Ok(Scanned { records, unread, ends, examined, ended_early })
    }

    /// Finds the newest selected record that a `read_committed` consumer gets, as `kq consume --last` does. Also returns the
    /// [`Newest::caveat`], and says so if an open transaction holds records back. If the scan ends early, a newer
    /// record may exist, and a scan of the unread ranges continues the search: they include the candidates so far.
    ///
    /// # Errors
    /// See [`Scan::run`].
    pub fn run_for_newest<T>(
        mut self,
        kafka: &mut Kafka,
        select: &mut Select<'_, T>,
    ) -> Result<(Scanned<T>, Option<String>), Failure> {
        // The log ends are read first, so that new records do not look like an open transaction.
        let log_ends = OffsetResolver::new(kafka, 0).offsets(self.partitions, Point::End)?;
        let mut is_held_back = false;
        for (key, stable_end) in OffsetResolver::new(kafka, 1).offsets(self.partitions, Point::End)? {
            is_held_back |= log_ends.get(&key).is_some_and(|end| *end > stable_end);
            self.upper.entry(key.1).or_insert(stable_end);
        }

        let mut newest = Newest::default();
        // Each partition is read backwards to its first match.
        let scan = Scan { newest_first: true, records_max: 1, ..self };
        let scanned = scan.run(kafka, &mut |fetched: &Fetched<'_>, mark: Option<HiddenReason>| {
            if mark.is_some() {
                return None;
            }
            let (kept, size) = select(fetched, mark)?;
            newest.offer(fetched, kept);
            Some(((), size))
        })?;

        let Scanned { mut unread, ends, examined, ended_early, .. } = scanned;
        for candidate in newest.candidates() {
            if let Some(range) = unread.get_mut(&candidate.partition) {
                range.end = if ended_early { range.end.max(candidate.offset + 1) } else { range.start };
            }
        }
        let mut caveats = Vec::from_iter(newest.caveat());
        if is_held_back {
            caveats
                .push("an open transaction holds back later records, so the result may change when it ends".to_owned());
        }
        let caveat = if caveats.is_empty() { None } else { Some(caveats.join("; ")) };
        let records = newest.finish().into_iter().map(|candidate| candidate.kept).collect();
        Ok((Scanned { records, unread, ends, examined, ended_early }, caveat))
    }

    /// Looks up the range of offsets to scan in each partition.
    fn resolve<T>(
        &self,
        kafka: &mut Kafka,
        isolation: i8,
    ) -> Result<BTreeMap<TopicPartition, PartitionScan<T>>, Failure> {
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
    fn advance<T>(&self, state: &mut PartitionScan<T>, width: i64, mut matches: Vec<Found<T>>) {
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
    fn merge<T>(&self, states: &mut [&mut PartitionScan<T>]) -> Vec<usize> {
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
        };
        let mut states = timestamps.map(|timestamps| {
            let mut state = PartitionScan { unread: 0..3, found: Vec::new(), is_full: false };
            let records = (0..).zip(timestamps).map(|(offset, timestamp)| Found { offset, timestamp, kept: () });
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
