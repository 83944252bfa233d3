//! Sends a share group's dead letters back to the partitions that they came from.
//!
//! The dead-letter topic is left as it is, because other groups may use it. The progress is kept in the start offsets
//! of two share groups without members, which, unlike committed offsets, never expire:
//!
//! - `kq-redrive.GROUP` has the first dead letter that may not have been sent. It advances after the records are
//!   written, so an interruption loses nothing.
//! - `kq-redrive-pending.GROUP` exists during a run. It has the end of each partition before the run wrote to it. The
//!   next run finds the records of an interrupted one from there on, by their headers, and does not repeat them.
//!
//! A transaction would not prevent repeats, because a share group reads aborted records by default.

mod origin;
mod trust;

pub use origin::DEAD_LETTER;
pub use trust::Trust;

use super::groups::overwrite::offsets_of_inactive_group;
use crate::client::admin::configs::ResourceKind;
use crate::client::admin::groups::share::set_start_offsets;
use crate::client::admin::groups::{OffsetKind, delete_groups};
use crate::client::admin::share::group::{Configs, DEAD_LETTER_TOPIC};
use crate::client::connection::{Kafka, TopicPartition};
use crate::client::records::commits::{Committed, Offsets};
use crate::client::records::consumer::reader::{Reader, log_offsets};
use crate::client::records::offsets::select_partitions;
use crate::client::records::producer::message::Message;
use crate::client::records::producer::single::produce_batch;
use crate::failure::Failure;
use crate::shell::quoted;
use crate::time::now_ms;
use kq::collections::CollectSet;
use kq::error::ErrorCode;
use kq::record::{Builder, Codec, Record};
use origin::{Fingerprint, Identity, Origin, REDRIVEN};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use trust::{Unconfirmed, Verifier};

/// Failure code for a group without a dead-letter topic.
pub const NO_DEAD_LETTER_TOPIC: &str = "NO_DEAD_LETTER_TOPIC";

/// Offsets of the dead-letter topic whose records are in memory together. The progress is stored after each round.
const ROUND_OFFSETS: i64 = 200;
/// Original records that are further apart than this many offsets are fetched separately.
const READ_GAP_MAX: i64 = 100;
/// A larger batch is split before it is sent, unless it has a single record.
const BATCH_BYTES_MAX: usize = 1 << 20;
/// Maximum number of lost records that a summary names per topic.
const LOST_NAMED_MAX: usize = 10;

/// What a redrive has done, or would do, for one topic.
#[derive(Debug, Default)]
pub struct TopicSummary {
    pub sent: u64,
    /// The part of `sent` that lacks its headers, because only the dead letter's copy was left.
    pub without_headers: u64,
    /// The part of `sent` that was found by its offset alone, because its dead letter does not identify it.
    pub unidentified: u64,
    /// Dead letters that were written twice, or whose record an interrupted run has sent.
    pub duplicates: u64,
    /// Dead letters without a copy whose original is gone.
    pub lost: u64,
    /// The partition and offset of the first lost records.
    pub first_lost: Vec<(i32, i64)>,
    /// In a compacted topic, a record that is sent again replaces newer values of its key.
    pub is_compacted: bool,
}

/// What a redrive has done, or would do.
#[derive(Debug, Default)]
pub struct Summary {
    pub topics: BTreeMap<String, TopicSummary>,
    /// Dead letters that were left out under [`Trust::skips_others`].
    pub skipped: u64,
}

/// The dead letters that a group has at one moment. Later ones are left to the next redrive, so that a record that
/// fails again cannot circulate.
pub struct Redrive {
    group: String,
    pub dead_letter_topic: String,
    pub trust: Trust,
    logs: BTreeMap<TopicPartition, Range<i64>>,
}

impl Redrive {
    /// # Errors
    /// The group has no dead-letter topic, or it cannot be read.
    pub fn new(kafka: &mut Kafka, group: &str) -> Result<Redrive, Failure> {
        let configs = Configs::read(kafka, ResourceKind::Group, group)?;
        let topic = configs.get(DEAD_LETTER_TOPIC).ok_or_else(|| {
            Failure::new(NO_DEAD_LETTER_TOPIC, format!("group {group} has no dead-letter topic")).hint(format!(
                "the group config {DEAD_LETTER_TOPIC} names it; see `kq config get group {}`",
                quoted(group)
            ))
        })?;
        kafka.require_topics(&[topic])?;
        let mut logs = BTreeMap::new();
        for partition in select_partitions(kafka, topic, &[])? {
            let offsets = log_offsets(kafka, &partition)?;
            logs.insert(partition, offsets);
        }
        Ok(Redrive { group: group.to_owned(), dead_letter_topic: topic.to_owned(), trust: Trust::default(), logs })
    }

    /// Whether a record of the dead-letter topic belongs to the group.
    pub fn is_own(&self, record: &Record<'_>) -> bool {
        Origin::parse(record, DEAD_LETTER, &self.group).is_some()
    }

    /// The offset before which a run stops, for each partition of the dead-letter topic.
    pub fn ends(&self) -> Vec<i64> {
        self.logs.values().map(|log| log.end).collect()
    }

    /// Leaves out the dead letters that have arrived since another redrive returned these [`Redrive::ends`].
    pub fn stop_at(&mut self, ends: &[i64]) {
        for (index, log) in self.logs.values_mut().enumerate() {
            log.end = log.end.min(ends.get(index).copied().unwrap_or(0));
        }
    }

    /// The first dead letter of each partition that no run has covered.
    ///
    /// # Errors
    /// The group that stores the progress cannot be read.
    pub fn progress(&self, kafka: &mut Kafka) -> Result<Offsets, Failure> {
        load_offsets(kafka, &self.progress_group())
    }

    fn progress_group(&self) -> String {
        format!("kq-redrive.{}", self.group)
    }

    /// Sends the records that no earlier run has sent, and returns a summary for each topic. A dry run reads the same
    /// records and writes nothing. Two runs at the same time may both send a record.
    ///
    /// # Errors
    /// A topic is missing, a dead letter is not confirmed, or a request fails. Another run continues from there.
    pub fn run(&self, kafka: &mut Kafka, is_dry_run: bool) -> Result<Summary, Failure> {
        let progress_group = self.progress_group();
        let pending_group = format!("kq-redrive-pending.{}", self.group);
        let progress = self.progress(kafka)?;
        let mut run = Run {
            group: &self.group,
            is_dry_run,
            reader: Reader::new(kafka)?,
            verifier: Verifier::new(&self.group, &self.trust),
            pending: load_offsets(kafka, &pending_group)?,
            pending_group,
            sent: BTreeMap::new(),
            summaries: BTreeMap::new(),
        };
        run.find_sent_records(kafka)?;
        for (partition, log) in &self.logs {
            let mut position = progress.get(partition).map_or(log.start, |stored| stored.offset.max(log.start));
            while position < log.end {
                let end = (position + ROUND_OFFSETS).min(log.end);
                run.send_round(kafka, partition, position..end)?;
                if !is_dry_run {
                    store_offset(kafka, &progress_group, partition, end)?;
                }
                position = end;
            }
        }
        if !is_dry_run && !run.pending.is_empty() {
            kafka.reset_deadline();
            delete_groups(kafka, std::slice::from_ref(&run.pending_group))?.into_values().try_for_each(|done| done)?;
        }
        Ok(Summary { topics: run.summaries, skipped: run.verifier.skipped })
    }
}

/// The origin of a dead letter, its copy of the key and the value, and what else identifies the original.
type DeadLetter = (Origin, Message<'static>, Identity);

struct Run<'a> {
    group: &'a str,
    is_dry_run: bool,
    reader: Reader,
    verifier: Verifier<'a>,
    pending_group: String,
    pending: Offsets,
    /// The records that this run or an interrupted one has sent, by topic.
    sent: BTreeMap<String, BTreeSet<Fingerprint>>,
    summaries: BTreeMap<String, TopicSummary>,
}

impl Run<'_> {
    fn find_sent_records(&mut self, kafka: &mut Kafka) -> Result<(), Failure> {
        for (partition, from) in &self.pending {
            kafka.reset_deadline();
            kafka.require_topics(&[&partition.0])?;
            let log = log_offsets(kafka, partition)?;
            let group = self.group;
            let sent = self.sent.entry(partition.0.clone()).or_default();
            self.reader.read(kafka, partition, from.offset.max(log.start)..log.end, &mut |record| {
                let origin = Origin::parse(record, REDRIVEN, group).filter(|origin| origin.partition.0 == partition.0);
                sent.extend(origin.map(|origin| origin.fingerprint(record.key, record.value)));
            })?;
        }
        Ok(())
    }

    /// Sends the records of the group's dead letters in this range of the dead-letter topic.
    fn send_round(
        &mut self,
        kafka: &mut Kafka,
        partition: &TopicPartition,
        offsets: Range<i64>,
    ) -> Result<(), Failure> {
        let group = self.group;
        let mut by_source = BTreeMap::<TopicPartition, Vec<DeadLetter>>::new();
        self.reader.read(kafka, partition, offsets, &mut |record| {
            if let Some(origin) = Origin::parse(record, DEAD_LETTER, group) {
                let copy = Message { headers: Vec::new(), ..to_message(record) };
                by_source.entry(origin.partition.clone()).or_default().push((origin, copy, Identity::of(record)));
            }
        })?;
        for (source, letters) in by_source {
            self.send(kafka, &source, letters)?;
        }
        Ok(())
    }

    fn send(&mut self, kafka: &mut Kafka, source: &TopicPartition, letters: Vec<DeadLetter>) -> Result<(), Failure> {
        let topic = &source.0;
        if !self.verifier.accepts_topic(kafka, topic)? {
            return letters.iter().try_for_each(|(origin, ..)| self.verifier.refuse(origin, Unconfirmed::TopicNotRead));
        }
        if !self.summaries.contains_key(topic) {
            self.summaries.insert(topic.clone(), check_topic(kafka, topic)?);
        }
        // A topic that was recreated may have fewer partitions.
        let partitions = i32::try_from(kafka.topic(topic)?.partitions.len()).unwrap_or(i32::MAX);
        let topic_id = kafka.topic(topic)?.id;
        let target = (topic.clone(), source.1 % partitions.max(1));
        let log = log_offsets(kafka, &target)?;
        let offsets = letters.iter().map(|(origin, ..)| origin.offset);
        let wanted: BTreeSet<i64> = offsets.filter(|offset| target == *source && log.contains(offset)).collect_set();
        let originals = self.read_originals(kafka, source, &wanted)?;
        let summary = self.summaries.entry(topic.clone()).or_default();
        let sent = self.sent.entry(topic.clone()).or_default();
        let mut messages = Vec::new();
        for (origin, copy, identity) in letters {
            // The original is preferred for its headers.
            let has_copy = copy.key.is_some() || copy.value.is_some();
            let found = originals.get(&origin.offset);
            let is_original =
                found.filter(|_| !has_copy).map_or(Some(true), |found| identity.matches(topic_id, found.0));
            if is_original.is_none() && !self.verifier.is_named(topic) {
                self.verifier.refuse(&origin, Unconfirmed::RecordMayDiffer)?;
                continue;
            }
            let found = found.filter(|_| is_original != Some(false)).map(|(_, message)| message);
            let original = found.filter(|found| !has_copy || (found.key == copy.key && found.value == copy.value));
            let has_existed = target == *source && (0..log.end).contains(&origin.offset);
            if has_copy && original.is_none() && (found.is_some() || !has_existed) && !self.verifier.is_named(topic) {
                self.verifier.refuse(&origin, Unconfirmed::CopyDiffers)?;
                continue;
            }
            let Some(mut message) = original.cloned().or(has_copy.then_some(copy)) else {
                summary.lost += 1;
                if summary.first_lost.len() < LOST_NAMED_MAX {
                    summary.first_lost.push((source.1, origin.offset));
                }
                continue;
            };
            if sent.insert(origin.fingerprint(message.key.as_deref(), message.value.as_deref())) {
                summary.sent += 1;
                summary.without_headers += u64::from(original.is_none());
                summary.unidentified += u64::from(!has_copy && identity.is_unknown());
                origin.mark(&mut message, self.group);
                messages.push(message);
            } else {
                summary.duplicates += 1;
            }
        }
        if self.is_dry_run || messages.is_empty() {
            return Ok(());
        }
        if !self.pending.contains_key(&target) {
            store_offset(kafka, &self.pending_group, &target, log.end)?;
            self.pending.insert(target.clone(), Committed::at(log.end));
        }
        write(kafka, &target, &messages, Codec::None).map_err(|failure| {
            failure.hint("remove the cause and run the redrive again; it repeats none of the records that it has sent")
        })
    }

    fn read_originals(
        &mut self,
        kafka: &mut Kafka,
        source: &TopicPartition,
        wanted: &BTreeSet<i64>,
    ) -> Result<BTreeMap<i64, (i64, Message<'static>)>, Failure> {
        let mut originals = BTreeMap::new();
        let offsets: Vec<i64> = wanted.iter().copied().collect();
        for near in offsets.chunk_by(|left, right| right - left <= READ_GAP_MAX) {
            self.reader.read(kafka, source, near[0]..near[near.len() - 1] + 1, &mut |record| {
                if wanted.contains(&record.offset) {
                    originals.insert(record.offset, (record.timestamp, to_message(record)));
                }
            })?;
        }
        Ok(originals)
    }
}

/// Checks that a topic that dead letters name can take their records, and returns its empty summary.
fn check_topic(kafka: &mut Kafka, topic: &str) -> Result<TopicSummary, Failure> {
    kafka.reset_deadline();
    kafka.require_topics(&[topic])?;
    if kafka.topic(topic)?.internal {
        let message = format!("a dead letter names the internal topic {topic}");
        return Err(Failure::new(ErrorCode::InvalidTopicException.name(), message));
    }
    // The right to read the topic's configs is optional.
    let is_compacted = Configs::read(kafka, ResourceKind::Topic, topic).is_ok_and(|configs| configs.is_compacted());
    Ok(TopicSummary { is_compacted, ..TopicSummary::default() })
}

fn to_message(record: &Record<'_>) -> Message<'static> {
    let own = |bytes: &[u8]| -> Cow<'static, [u8]> { Cow::Owned(bytes.to_vec()) };
    let headers = record.headers.clone().map(|(name, value)| (own(name), value.map(own))).collect();
    Message { key: record.key.map(own), value: record.value.map(own), headers, ..Message::default() }
}

/// Writes the messages in as few batches as the topic allows. They get the current time, because retention would soon
/// remove records with their first timestamp.
fn write(kafka: &mut Kafka, target: &TopicPartition, messages: &[Message<'_>], codec: Codec) -> Result<(), Failure> {
    let mut builder = Builder::new(codec, None);
    let now = now_ms();
    let fits = messages.iter().all(|message| {
        builder.push(now, message.key.as_deref(), message.value.as_deref(), &message.header_refs());
        messages.len() == 1 || builder.size() <= BATCH_BYTES_MAX
    });
    if fits {
        kafka.reset_deadline();
        match produce_batch(kafka, &target.0, target.1, &builder.finish()) {
            Err(failure) if failure.is(ErrorCode::MessageTooLarge) && codec == Codec::None => {}
            result => return result.map(drop),
        }
    }
    if messages.len() == 1 {
        // The original may have met the topic's limit only because it was compressed.
        return write(kafka, target, messages, Codec::Zstd);
    }
    let (first, second) = messages.split_at(messages.len() / 2);
    write(kafka, target, first, codec)?;
    write(kafka, target, second, codec)
}

fn load_offsets(kafka: &mut Kafka, group: &str) -> Result<Offsets, Failure> {
    kafka.reset_deadline();
    let (kind, offsets) = offsets_of_inactive_group(kafka, group)?;
    if kind == Some(OffsetKind::Committed) {
        let message = format!("group {group} is not a share group, so it cannot store the progress of the redrive");
        return Err(
            Failure::new("GROUP_NAME_IN_USE", message).hint(format!("see `kq group describe {}`", quoted(group)))
        );
    }
    Ok(offsets)
}

fn store_offset(kafka: &mut Kafka, group: &str, partition: &TopicPartition, offset: i64) -> Result<(), Failure> {
    kafka.reset_deadline();
    let offsets = Offsets::from([(partition.clone(), Committed::at(offset))]);
    set_start_offsets(kafka, group, &offsets)?.into_values().try_for_each(|stored| stored)
}
