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
//! [`skipped`] has further groups for the dead letters that a run has passed without sending them.
//!
//! A run for a selection moves none of these positions, so the other dead letters stay available. It adds the dead
//! letters that it has sent to [`marks`], which every run consults.
//!
//! A transaction would not prevent repeats, because a share group reads aborted records by default.

mod marks;
mod origin;
mod originals;
mod position;
mod run;
mod skipped;
mod trust;

pub use origin::{DEAD_LETTER, dead_letter_group};
pub use position::Position;
pub use trust::Trust;

use super::groups::overwrite::offsets_of_inactive_group;
use crate::admin::configs::ResourceKind;
use crate::admin::groups::OffsetKind;
use crate::admin::groups::share::set_start_offsets;
use crate::admin::share::group::{Configs, DEAD_LETTER_TOPIC};
use crate::connection::{Kafka, TopicPartition};
use crate::records::commits::{Committed, Offsets};
use crate::records::consumer::reader::{Reader, log_offsets};
use crate::records::offsets::select_partitions;
use crate::records::producer::message::Message;
use crate::records::producer::single::produce_batch;
use kq_base::record::{Builder, Codec, Record};
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_cli_base::safety::UNCHECKED;
use kq_cli_base::shell::quoted;
use kq_cli_base::time::now_ms;
use marks::Marks;
use origin::Origin;
use run::Run;
use skipped::{Reason, Skipped, has_skipped};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// Failure code for a group without a dead-letter topic.
pub const NO_DEAD_LETTER_TOPIC: &str = "NO_DEAD_LETTER_TOPIC";

/// The number of newest dead letters for which [`Progress::state`] can tell lost ones from redriven ones.
pub const NEWEST_LETTERS_MAX: usize = 50;

/// Offsets of the dead-letter topic whose records are in memory together. The progress is stored after each round.
const ROUND_OFFSETS: i64 = 200;
/// A larger batch is split before it is sent, unless it has a single record.
const BATCH_BYTES_MAX: usize = 1 << 20;
/// Selected dead letters that are remembered per partition. Each takes a share group, which every run reads.
const SELECTED_MAX: usize = 500;

/// What a redrive has done, or would do, for one topic.
#[derive(Debug, Default)]
pub struct TopicSummary {
    pub sent: u64,
    /// The part of `sent` that lacks its headers, because only the dead letter's copy was left.
    pub without_headers: u64,
    /// The part of `sent` that was found by its offset alone, because its dead letter does not identify it.
    pub unidentified: u64,
    /// Dead letters that were written twice, or whose record an interrupted run or a selection has sent.
    pub duplicates: u64,
    /// Dead letters without a copy whose original is gone.
    pub lost: u64,
    /// The partition and offset of the first lost records.
    pub first_lost: Vec<(i32, i64)>,
    /// Dead letters that were skipped, because their records belong to aborted transactions.
    pub aborted: u64,
    /// Dead letters that were skipped, because their keys have newer values in a compacted topic.
    pub superseded: u64,
    is_compacted: bool,
}

/// What a redrive has done, or would do.
#[derive(Debug, Default)]
pub struct Summary {
    pub topics: BTreeMap<String, TopicSummary>,
    /// Dead letters that were left out under [`Trust::skips_others`].
    pub skipped: u64,
    /// Selected dead letters that were left out, because an earlier run has sent or skipped them.
    pub passed: u64,
}

/// What earlier runs have done with a dead letter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LetterState {
    Waiting,
    Redriven,
    /// A run found neither the original nor a copy.
    Lost,
    /// A run has passed it after skipping an earlier one, and only the first skipped position is stored.
    RedrivenOrSkipped,
}

/// What earlier runs have stored.
pub struct Progress {
    first_new: Offsets,
    first_skipped: BTreeMap<TopicPartition, i64>,
    sent: Marks,
    lost: Marks,
}

impl Progress {
    pub fn state(&self, partition: &TopicPartition, offset: i64) -> LetterState {
        if self.sent.of(partition).contains(&offset) {
            LetterState::Redriven
        } else if self.lost.of(partition).contains(&offset) {
            LetterState::Lost
        } else if self.first_new.get(partition).is_none_or(|first| first.offset <= offset) {
            LetterState::Waiting
        } else if self.first_skipped.get(partition).is_some_and(|first| *first <= offset) {
            LetterState::RedrivenOrSkipped
        } else {
            LetterState::Redriven
        }
    }
}

/// The dead letters that a group has at one moment. Later ones are left to the next redrive, so that a record that
/// fails again cannot circulate.
pub struct Redrive {
    group: String,
    pub dead_letter_topic: String,
    pub trust: Trust,
    logs: BTreeMap<TopicPartition, Range<i64>>,
    /// [`Redrive::stop_at`] has left out some dead letters.
    stops_early: bool,
    /// The offsets of the selected dead letters. `None` for a full run.
    selection: Option<BTreeMap<TopicPartition, BTreeSet<i64>>>,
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
        Ok(Redrive {
            group: group.to_owned(),
            dead_letter_topic: topic.to_owned(),
            trust: Trust::default(),
            logs,
            stops_early: false,
            selection: None,
        })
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
            let end = ends.get(index).copied().unwrap_or(0);
            self.stops_early |= end < log.end;
            log.end = log.end.min(end);
        }
    }

    /// Limits the runs to these dead letters.
    ///
    /// # Errors
    /// A position has no dead letter of the group, or the topic cannot be read.
    pub fn select(&mut self, kafka: &mut Kafka, positions: &[Position]) -> Result<(), Failure> {
        let topic = &self.dead_letter_topic;
        let mut reader = Reader::new(kafka)?;
        let mut selection = BTreeMap::<TopicPartition, BTreeSet<i64>>::new();
        for position in positions {
            let partition = (topic.clone(), position.partition);
            let offset = position.offset;
            let mut is_own = false;
            if self.logs.get(&partition).is_some_and(|log| log.contains(&offset)) {
                kafka.reset_deadline();
                reader.read(kafka, &partition, offset..offset + 1, &mut |record| is_own |= self.is_own(record))?;
            }
            if !is_own {
                let message = format!("{topic} has no dead letter of group {} at {position}", self.group);
                return Err(Failure::new("DEAD_LETTER_NOT_FOUND", message)
                    .hint("give the partition and offset of the dead letter, not those of its original"));
            }
            selection.entry(partition).or_default().insert(offset);
        }
        self.selection = Some(selection);
        Ok(())
    }

    /// # Errors
    /// The groups that store the progress cannot be read.
    pub fn progress(&self, kafka: &mut Kafka) -> Result<Progress, Failure> {
        Ok(Progress {
            first_new: load_offsets(kafka, &self.progress_group())?,
            first_skipped: self.first_skipped(kafka)?,
            sent: Marks::sent(kafka, &self.group)?,
            lost: Marks::lost(kafka, &self.group)?,
        })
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
        let progress = load_offsets(kafka, &self.progress_group())?;
        let marks = Marks::sent(kafka, &self.group)?;
        let run = Run::begin(kafka, self, &marks, is_dry_run)?;
        match &self.selection {
            Some(selection) => Redrive::send_selection(kafka, run, selection, &progress, marks),
            None => self.send_all(kafka, run, &progress, marks),
        }
    }

    fn send_selection(
        kafka: &mut Kafka,
        mut run: Run<'_>,
        selection: &BTreeMap<TopicPartition, BTreeSet<i64>>,
        progress: &Offsets,
        mut marks: Marks,
    ) -> Result<Summary, Failure> {
        for (partition, offsets) in selection {
            let marked = marks.of(partition);
            if marked.len() + offsets.iter().filter(|offset| !marked.contains(offset)).count() > SELECTED_MAX {
                let (topic, index) = partition;
                let message = format!("kq remembers at most {SELECTED_MAX} selected dead letters of {topic}-{index}");
                return Err(Failure::new("TOO_MANY_SELECTED", message)
                    .hint("select fewer, or run a full redrive, with the flags that skipped dead letters need"));
            }
        }

        for (partition, offsets) in selection {
            let first_new = progress.get(partition).map_or(0, |stored| stored.offset);
            for &offset in offsets {
                let round = run.send_round(kafka, partition, offset..offset + 1, first_new)?;
                if !run.is_dry_run && round.sent.contains(&offset) {
                    marks.add(kafka, partition, offset)?;
                }
            }
        }
        run.finish(kafka)
    }

    fn send_all(
        &self,
        kafka: &mut Kafka,
        mut run: Run<'_>,
        progress: &Offsets,
        marks: Marks,
    ) -> Result<Summary, Failure> {
        let progress_group = self.progress_group();
        let is_dry_run = run.is_dry_run;
        for (partition, log) in &self.logs {
            let first_new = progress.get(partition).map_or(log.start, |stored| stored.offset);
            let mut position = run.first_skipped(partition).unwrap_or(first_new).min(first_new).max(log.start);
            while position < log.end {
                let end = (position + ROUND_OFFSETS).min(log.end);
                run.send_round(kafka, partition, position..end, first_new)?;
                if !is_dry_run && end > first_new {
                    store_offset(kafka, &progress_group, partition, end)?;
                }
                position = end;
            }
        }
        let summary = run.finish(kafka)?;

        // The progress now covers the marks, unless a later run goes back to skipped dead letters.
        if !is_dry_run && !self.stops_early && !marks.is_empty() && !has_skipped(kafka, &self.group)? {
            marks.delete(kafka)?;
        }
        Ok(summary)
    }

    /// The first dead letter of each partition that a run has skipped as aborted or superseded.
    ///
    /// # Errors
    /// The groups that store them cannot be read.
    pub fn first_skipped(&self, kafka: &mut Kafka) -> Result<BTreeMap<TopicPartition, i64>, Failure> {
        let skipped = Skipped::load(kafka, &self.group, vec![Reason::Aborted, Reason::Superseded], true)?;
        Ok(self.logs.keys().filter_map(|partition| Some((partition.clone(), skipped.first(partition)?))).collect())
    }
}

/// Checks that a topic that dead letters name can take their records, and returns its empty summary.
fn check_topic(kafka: &mut Kafka, topic: &str, trust: &Trust) -> Result<TopicSummary, Failure> {
    kafka.reset_deadline();
    kafka.require_topics(&[topic])?;
    if kafka.topic(topic)?.internal {
        let message = format!("a dead letter names the internal topic {topic}");
        return Err(Failure::new(ErrorCode::InvalidTopicException.name(), message));
    }
    let is_compacted = match Configs::read(kafka, ResourceKind::Topic, topic) {
        Ok(configs) => configs.is_compacted(),
        Err(_) if trust.overwrites => false,
        Err(failure) => {
            let message = format!("cannot check whether the records would replace newer values in {topic}: {failure}");
            return Err(Failure::refusal(UNCHECKED, message)
                .hint("get DESCRIBE_CONFIGS on the topic, or add --allow-data-loss"));
        }
    };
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
