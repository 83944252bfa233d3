//! Compares a mirror's topics with the source, batch by batch.
//!
//! Batches are equal if they have the same bytes apart from the leader epoch. Others are compared record by record,
//! because each cluster compacts its log on its own.

use super::source::at_source;
use crate::admin::configs::{Documented, Entity, describe_configs};
use crate::admin::mirror::state::MirrorTopic;
use crate::connection::{FETCH_VERSION_MAX, Kafka, To, TopicPartition};
use crate::records::offsets::{EARLIEST, LATEST, call_leaders, list_offsets};
use kq::api::fetch::{Fetch, FetchPartition, FetchRequest, FetchTopic};
use kq_base::record::batch::UNPACKED_BYTES_MAX;
use kq_base::record::legacy::{convert_fetched, has_messages};
use kq_base::record::{BatchHeader, Record, batches, decode};
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Reporter;
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

/// The magic byte and everything after it are the same on both sides.
const MAGIC_POSITION: usize = 16;
const FETCH_BYTES: i32 = 4 << 20;
/// A broker returns the first batch even if it is larger.
const SAMPLE_FETCH_BYTES: i32 = 16 << 10;

/// The result for one partition.
pub struct Verified {
    pub partition: TopicPartition,
    /// The offsets that both sides have.
    pub range: Range<i64>,
    /// Offsets that the source has before the copy's log start.
    pub earlier: i64,
    /// Offsets that the source has after the copy's end.
    pub later: i64,
    pub counts: Counts,
    /// The first difference.
    pub difference: Option<String>,
    /// Why the comparison is incomplete.
    pub failure: Option<Failure>,
}

#[derive(Default, Debug, PartialEq, Eq)]
pub struct Counts {
    /// Equal records, including transaction markers and aborted records.
    pub records: i64,
    /// Records of a compacted topic that only one side still has.
    pub compacted: i64,
}

/// Compares the partitions of `topics`: all offsets, or `samples` batches that are spread evenly over each.
///
/// # Errors
/// If a cluster is unreachable at the start. Other errors are returned per partition.
pub fn verify(
    kafka: &mut Kafka,
    source: &mut Kafka,
    reporter: &dyn Reporter,
    topics: &[&MirrorTopic],
    samples: Option<u32>,
) -> Result<Vec<Verified>, Failure> {
    let keys =
        |topic: &&MirrorTopic| topic.partitions.iter().map(|p| (topic.name.clone(), p.index)).collect::<Vec<_>>();
    let partitions: Vec<TopicPartition> = topics.iter().flat_map(keys).collect();
    let entities: Vec<Entity> = topics.iter().map(|topic| Entity::Topic(topic.name.clone())).collect();
    let settings = describe_configs(kafka, &entities, Documented::No)?;
    // The copy is asked first, so that its end offsets are not ahead of the source's.
    let mut copy_ranges = log_ranges(kafka, &partitions)?;
    let mut source_ranges = log_ranges(source, &partitions).map_err(at_source)?;
    let progress = reporter.progress("verifying partitions", partitions.len() as u64);
    let mut results = Vec::new();
    for (topic, settings) in topics.iter().zip(settings) {
        let policy =
            settings?.into_iter().find(|setting| setting.name == kq_config::declared!(Topic, "cleanup.policy"));
        let is_compacted = policy.and_then(|policy| policy.value).is_some_and(|policy| policy.contains("compact"));
        for partition in &topic.partitions {
            let key = (topic.name.clone(), partition.index);
            let mut verified = Verified {
                partition: key.clone(),
                range: 0..0,
                earlier: 0,
                later: 0,
                counts: Counts::default(),
                difference: None,
                failure: None,
            };
            match (take_range(&mut source_ranges, &key).map_err(at_source), take_range(&mut copy_ranges, &key)) {
                (Ok(theirs), Ok(ours)) => {
                    // A stopped topic has records of its own after the copied ones.
                    let end = partition.copied_offset.filter(|_| topic.is_stopped()).unwrap_or(ours.end);
                    let common_end = end.min(theirs.end);
                    verified.range = theirs.start.max(ours.start).min(common_end)..common_end;
                    verified.earlier = (ours.start.min(theirs.end) - theirs.start).max(0);
                    verified.later = (theirs.end - end.max(theirs.start)).max(0);
                    let fetch_bytes = if samples.is_some() { SAMPLE_FETCH_BYTES } else { FETCH_BYTES };
                    let mut logs = (Log::new(source, &key, fetch_bytes), Log::new(kafka, &key, fetch_bytes));
                    verified.failure = compare_logs(&mut logs, is_compacted, samples, &mut verified).err();
                    if theirs.end < end && verified.difference.is_none() {
                        verified.difference = Some(format!("the source ends at {}, the copy at {end}", theirs.end));
                    }
                }
                (Err(failure), _) | (_, Err(failure)) => verified.failure = Some(failure),
            }
            results.push(verified);
            progress(results.len() as u64);
        }
    }
    Ok(results)
}

pub(super) type LogRanges = BTreeMap<TopicPartition, Result<Range<i64>, ErrorCode>>;

/// The log start offset and the high watermark of each partition.
pub(super) fn log_ranges(kafka: &mut Kafka, partitions: &[TopicPartition]) -> Result<LogRanges, Failure> {
    kafka.reset_deadline();
    let mut names: Vec<&str> = partitions.iter().map(|(topic, _)| topic.as_str()).collect();
    names.dedup();
    kafka.refresh(&names)?;
    // A partition that does not exist would be retried until the deadline.
    let known: Vec<TopicPartition> = partitions.iter().filter(|key| kafka.partition(key).is_some()).cloned().collect();
    let starts = list_offsets(kafka, &known, EARLIEST)?;
    kafka.reset_deadline();
    let mut ends = list_offsets(kafka, &known, LATEST)?;
    let mut ranges = LogRanges::new();
    for (key, start) in starts {
        let end = ends.remove(&key).unwrap_or(Err(ErrorCode::UnknownServerError));
        ranges.insert(key, start.and_then(|(start, _)| end.map(|(end, _)| start..end)));
    }
    Ok(ranges)
}

pub(super) fn take_range(ranges: &mut LogRanges, key: &TopicPartition) -> Result<Range<i64>, Failure> {
    ranges.remove(key).unwrap_or(Err(ErrorCode::UnknownTopicOrPartition)).map_err(|code| partition_failure(code, key))
}

fn partition_failure(code: ErrorCode, (topic, index): &TopicPartition) -> Failure {
    Failure::from_error_code(code, format!("{topic}-{index}"), None)
}

/// Fetches from one partition with `read_uncommitted`, and converts old record formats as a mirror does.
pub(crate) fn fetch(kafka: &mut Kafka, key: &TopicPartition, offset: i64, max_bytes: i32) -> Result<Vec<u8>, Failure> {
    let wanted =
        FetchPartition { partition: key.1, fetch_offset: offset, partition_max_bytes: max_bytes, ..Default::default() };
    let topic = FetchTopic { topic: key.0.as_str().into(), partitions: vec![wanted], ..Default::default() };
    let request = FetchRequest { max_bytes, topics: vec![topic], ..Default::default() };
    kafka.reset_deadline();
    let mut found = call_leaders(kafka, std::slice::from_ref(key), |kafka, leader, _| {
        let answer = kafka.call_up_to::<Fetch>(To::Broker(leader), &request, FETCH_VERSION_MAX)?;
        let response = answer.read()?;
        let result: Result<Vec<u8>, ErrorCode> = match response.responses.iter().flat_map(|t| &t.partitions).next() {
            Some(data) if !ErrorCode::from_code(data.error_code).is_none() => {
                Err(ErrorCode::from_code(data.error_code))
            }
            Some(data) => Ok(data.records.as_ref().map(|records| records.bytes().to_vec()).unwrap_or_default()),
            // A broker that throttles a client answers without partitions.
            None if ErrorCode::from_code(response.error_code).is_none() => Err(ErrorCode::RequestTimedOut),
            None => Err(ErrorCode::from_code(response.error_code)),
        };
        Ok(vec![(key.clone(), result)])
    })?;
    let fetched = found.remove(key).unwrap_or(Err(ErrorCode::UnknownServerError));
    let fetched = fetched.map_err(|code| partition_failure(code, key))?;
    if !has_messages(&fetched) {
        return Ok(fetched);
    }

    let converted = convert_fetched(&fetched).map_err(|error| unreadable(key, offset).because(error))?;
    Ok(converted.into_owned())
}

struct Batch {
    header: BatchHeader,
    bytes: Vec<u8>,
}

/// Reads one partition of one cluster, at increasing offsets.
struct Log<'a> {
    kafka: &'a mut Kafka,
    key: &'a TopicPartition,
    fetch_bytes: i32,
    fetched: VecDeque<Batch>,
}

/// What a log has at an offset.
enum Found<'a> {
    /// The batch with that offset, or else the next one.
    Batch(&'a Batch),
    Nothing,
    /// Retention has moved the log start to this offset since the comparison began.
    StartsAt(i64),
}

impl<'a> Log<'a> {
    fn new(kafka: &'a mut Kafka, key: &'a TopicPartition, fetch_bytes: i32) -> Log<'a> {
        Log { kafka, key, fetch_bytes, fetched: VecDeque::new() }
    }

    fn at(&mut self, offset: i64) -> Result<Found<'_>, Failure> {
        while self.fetched.front().is_some_and(|batch| batch.header.next_offset() <= offset) {
            self.fetched.pop_front();
        }
        if self.fetched.is_empty() {
            let bytes = match fetch(self.kafka, self.key, offset, self.fetch_bytes) {
                Err(failure) if failure.is(ErrorCode::OffsetOutOfRange) => {
                    let mut ranges = log_ranges(self.kafka, std::slice::from_ref(self.key))?;
                    let start = take_range(&mut ranges, self.key)?.start;
                    return if start > offset { Ok(Found::StartsAt(start)) } else { Err(failure) };
                }
                fetched => fetched?,
            };
            for batch in batches(&bytes) {
                let (header, bytes) = batch.map_err(|error| unreadable(self.key, offset).because(error))?;
                if header.next_offset() > offset {
                    self.fetched.push_back(Batch { header, bytes: bytes.to_vec() });
                }
            }
        }
        Ok(self.fetched.front().map_or(Found::Nothing, Found::Batch))
    }
}

impl<'a> Found<'a> {
    fn batch(&self) -> Option<&'a Batch> {
        match self {
            Found::Batch(batch) => Some(*batch),
            Found::Nothing | Found::StartsAt(_) => None,
        }
    }
}

fn unreadable((topic, index): &TopicPartition, offset: i64) -> Failure {
    Failure::new("CORRUPT_MESSAGE", format!("{topic}-{index}: cannot read the batches from offset {offset}"))
}

/// Compares `verified.range` of the source and the copy, up to the first difference.
fn compare_logs(
    (source, copy): &mut (Log<'_>, Log<'_>),
    is_compacted: bool,
    samples: Option<u32>,
    verified: &mut Verified,
) -> Result<(), Failure> {
    let range = verified.range.clone();
    let mut position = range.start;
    let mut step = 0;
    while position < range.end {
        let (theirs, ours) = match (source.at(position).map_err(at_source)?, copy.at(position)?) {
            (Found::StartsAt(start), _) | (_, Found::StartsAt(start)) => {
                position = start;
                continue;
            }
            (theirs, ours) => (theirs.batch(), ours.batch()),
        };
        let until =
            [theirs, ours].into_iter().flatten().map(|batch| batch.header.next_offset()).fold(range.end, i64::min);
        if let Err(difference) = compare_batches(theirs, ours, position..until, is_compacted, &mut verified.counts) {
            verified.difference = Some(difference);
            return Ok(());
        }
        step += 1;
        position = samples.map_or(until, |samples| until.max(sample_offset(&range, step, samples)));
    }
    Ok(())
}

/// The offset of sample number `index`. The first and the last offset of `range` are among the samples.
fn sample_offset(range: &Range<i64>, index: u64, samples: u32) -> i64 {
    if index >= u64::from(samples) {
        return range.end;
    }
    let span = i128::from(range.end - 1 - range.start);
    range.start + (span * i128::from(index) / i128::from(samples - 1).max(1)) as i64
}

/// Compares the records in `range` of a batch of the source and a batch of the copy, and returns the difference.
fn compare_batches(
    theirs: Option<&Batch>,
    ours: Option<&Batch>,
    range: Range<i64>,
    is_compacted: bool,
    counts: &mut Counts,
) -> Result<(), String> {
    if let (Some(a), Some(b)) = (theirs, ours)
        && a.header.base_offset == b.header.base_offset
        && a.header.base_offset >= range.start
        && a.header.next_offset() <= range.end
        && a.bytes[MAGIC_POSITION..] == b.bytes[MAGIC_POSITION..]
    {
        counts.records += i64::from(a.header.count);
        return Ok(());
    }
    let damaged = |side: &str, error| format!("offset {}: the {side}'s batch is damaged: {error}", range.start);
    let [their_batch, our_batch] = [theirs, ours].map(|batch| {
        let overlapping = batch.filter(|batch| batch.header.base_offset < range.end && batch.header.count > 0);
        overlapping.map(|batch| decode(&batch.bytes, UNPACKED_BYTES_MAX)).transpose()
    });
    let their_batch = their_batch.map_err(|error| damaged("source", error))?;
    let our_batch = our_batch.map_err(|error| damaged("copy", error))?;
    let mut records: BTreeMap<i64, [Option<Record<'_>>; 2]> = BTreeMap::new();
    for (index, (side, batch)) in [("source", &their_batch), ("copy", &our_batch)].into_iter().enumerate() {
        for record in batch.iter().flat_map(|batch| batch.iter()) {
            let record = record.map_err(|error| damaged(side, error))?;
            let offset = record.offset;
            if range.contains(&offset) {
                records.entry(offset).or_default()[index] = Some(record);
            }
        }
    }
    let producer = |batch: Option<&Batch>| {
        batch.map(|Batch { header, .. }| (header.producer_id, header.is_transactional(), header.is_control()))
    };
    for (offset, pair) in &records {
        let difference = match pair {
            [Some(a), Some(b)] if a.key != b.key => "the keys differ",
            [Some(a), Some(b)] if a.value != b.value => "the values differ",
            [Some(a), Some(b)] if a.headers != b.headers => "the headers differ",
            [Some(a), Some(b)] if a.timestamp != b.timestamp => "the timestamps differ",
            [Some(_), Some(_)] if producer(theirs) != producer(ours) => "the producers differ",
            [Some(_), Some(_)] => {
                counts.records += 1;
                continue;
            }
            _ if is_compacted => {
                counts.compacted += 1;
                continue;
            }
            [Some(_), None] => "the record is missing in the copy",
            [None, _] => "the record is missing at the source",
        };
        return Err(format!("offset {offset}: {difference}"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq_base::record::{Builder, Codec};

    fn batch(codec: Codec, epoch: i32, values: &[&str]) -> Batch {
        let mut builder = Builder::new(codec, None);
        builder.set_position(10, epoch);
        values.iter().for_each(|value| builder.push(5, Some(b"k"), Some(value.as_bytes()), &[]));
        let bytes = builder.finish();
        Batch { header: BatchHeader::peek(&bytes).unwrap(), bytes }
    }

    #[test]
    fn only_the_records_count_and_only_compaction_excuses_a_missing_one() {
        let source = batch(Codec::None, 50, &["a", "b"]);
        let check = |copy: Option<Batch>, is_compacted: bool| {
            let mut counts = Counts::default();
            let result = compare_batches(Some(&source), copy.as_ref(), 10..12, is_compacted, &mut counts);
            result.map(|()| (counts.records, counts.compacted))
        };
        assert_eq!(check(Some(batch(Codec::None, 0, &["a", "b"])), false), Ok((2, 0)));
        assert_eq!(check(Some(batch(Codec::Lz4, 0, &["a", "b"])), false), Ok((2, 0)));
        assert_eq!(check(Some(batch(Codec::None, 0, &["a"])), true), Ok((1, 1)));
        assert_eq!(check(Some(batch(Codec::None, 0, &["a", "c"])), true), Err("offset 11: the values differ".into()));
        assert_eq!(check(None, false), Err("offset 10: the record is missing in the copy".into()));
    }

    #[test]
    fn samples_reach_from_the_first_to_the_last_offset() {
        assert_eq!([0, 1, 2, 3].map(|index| sample_offset(&(10..111), index, 3)), [10, 60, 110, 111]);
        assert_eq!([0, 1].map(|index| sample_offset(&(10..111), index, 1)), [10, 111]);
    }
}
