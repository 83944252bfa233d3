//! One pass over the dead letters: decides for each whether its record is sent, and sends it.

use super::marks::Marks;
use super::origin::{DEAD_LETTER, Fingerprint, Identity, Origin, REDRIVEN, letter_hash};
use super::originals::{Original, Originals};
use super::skipped::{Reason, Skipped};
use super::trust::{Trust, Unconfirmed, Verifier};
use super::{
    NEWEST_LETTERS_MAX, Redrive, Summary, TopicSummary, check_topic, load_offsets, store_offset, to_message, write,
};
use crate::admin::configs::ResourceKind;
use crate::admin::groups::delete_groups;
use crate::admin::share::group::Configs;
use crate::connection::{Kafka, TopicPartition};
use crate::records::commits::{Committed, Offsets};
use crate::records::consumer::reader::{Reader, log_offsets};
use crate::records::producer::message::Message;
use kq_base::collections::CollectSet;
use kq_base::record::Codec;
use kq_base::types::TopicId;
use kq_cli_base::failure::Failure;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// Maximum number of lost records that a summary names per topic.
const LOST_NAMED_MAX: usize = 10;

struct DeadLetter {
    /// Its own offset.
    offset: i64,
    /// An earlier run has passed it.
    is_revisited: bool,
    /// A selection has sent it, or another dead letter for the same record.
    is_marked: bool,
    origin: Origin,
    /// Its copy of the key and the value.
    copy: Message<'static>,
    identity: Identity,
}

/// The partition that gets the records of some dead letters.
struct Target {
    partition: TopicPartition,
    topic_id: TopicId,
    log: Range<i64>,
}

impl DeadLetter {
    fn has_copy(&self) -> bool {
        self.copy.key.is_some() || self.copy.value.is_some()
    }

    /// Compares the dead letter with the record that is at its offset. Returns that record if it is the original, and why the
    /// cluster does not confirm the dead letter.
    fn compare<'a>(&self, target: &Target, found: Option<&'a Original>) -> (Option<&'a Original>, Option<Unconfirmed>) {
        if !self.has_copy() {
            return match found.map(|found| self.identity.matches(target.topic_id, found.timestamp)) {
                None | Some(Some(false)) => (None, None),
                Some(Some(true)) => (found, None),
                Some(None) => (found, Some(Unconfirmed::RecordMayDiffer)),
            };
        }
        let original =
            found.filter(|found| found.message.key == self.copy.key && found.message.value == self.copy.value);
        let has_existed =
            target.partition == self.origin.partition && (0..target.log.end).contains(&self.origin.offset);
        let differs = original.is_none() && (found.is_some() || !has_existed);
        (original, differs.then_some(Unconfirmed::CopyDiffers))
    }
}

/// The offsets of the dead letters of one round, by their outcome.
#[derive(Default)]
pub(super) struct Round {
    /// This run or an earlier one has sent their records.
    pub sent: Vec<i64>,
    lost: BTreeSet<i64>,
}

pub(super) struct Run<'a> {
    group: &'a str,
    trust: &'a Trust,
    pub is_dry_run: bool,
    is_selection: bool,
    /// An interrupted run may have sent dead letters that this run does not reach, so a later one needs its positions.
    keeps_pending: bool,
    /// The hashes of the dead letters that selections have sent.
    marked: BTreeSet<u64>,
    lost: Marks,
    round: Round,
    passed: u64,
    /// The group receives the records of aborted transactions.
    reads_aborted: bool,
    reader: Reader,
    originals: Originals,
    verifier: Verifier<'a>,
    skipped: Skipped<'a>,
    pending_group: String,
    pending: Offsets,
    /// The records that this run or an interrupted one has sent, by topic.
    sent: BTreeMap<String, BTreeSet<Fingerprint>>,
    summaries: BTreeMap<String, TopicSummary>,
}

impl<'a> Run<'a> {
    pub(crate) fn begin(
        kafka: &mut Kafka,
        redrive: &'a Redrive,
        marks: &Marks,
        is_dry_run: bool,
    ) -> Result<Run<'a>, Failure> {
        let group = redrive.group.as_str();
        let trust = &redrive.trust;
        let is_selection = redrive.selection.is_some();
        let pending_group = format!("kq-redrive-pending.{group}");
        let pending = load_offsets(kafka, &pending_group)?;
        let configs = Configs::read(kafka, ResourceKind::Group, group)?;
        let mut run = Run {
            group,
            trust,
            is_dry_run,
            is_selection,
            keeps_pending: !pending.is_empty() && (is_selection || redrive.stops_early),
            marked: BTreeSet::new(),
            lost: Marks::lost(kafka, group)?,
            round: Round::default(),
            passed: 0,
            reads_aborted: configs.get(kq_config::declared!(Group, "share.isolation.level")) != Some("read_committed"),
            reader: Reader::new(kafka)?,
            originals: Originals::new(kafka)?,
            verifier: Verifier::new(group, trust),
            // A selection only reads the skipped positions, because they also stand for other dead letters.
            skipped: Skipped::load(kafka, group, trust.allowed_reasons(), is_dry_run || is_selection)?,
            pending,
            pending_group,
            sent: BTreeMap::new(),
            summaries: BTreeMap::new(),
        };
        run.find_sent_records(kafka)?;
        for partition in redrive.logs.keys() {
            run.read_marked(kafka, partition, marks.of(partition))?;
        }
        Ok(run)
    }

    pub(crate) fn first_skipped(&self, partition: &TopicPartition) -> Option<i64> {
        self.skipped.first(partition)
    }

    pub(crate) fn finish(self, kafka: &mut Kafka) -> Result<Summary, Failure> {
        self.skipped.finish(kafka)?;
        if !self.is_dry_run && !self.keeps_pending && !self.pending.is_empty() {
            kafka.reset_deadline();
            delete_groups(kafka, std::slice::from_ref(&self.pending_group))?.into_values().try_for_each(|done| done)?;
        }
        Ok(Summary { topics: self.summaries, skipped: self.verifier.skipped, passed: self.passed })
    }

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

    fn read_marked(&mut self, kafka: &mut Kafka, partition: &TopicPartition, offsets: &[i64]) -> Result<(), Failure> {
        if offsets.is_empty() {
            return Ok(());
        }
        let log = log_offsets(kafka, partition)?;
        for offset in offsets.iter().copied().filter(|offset| log.contains(offset)) {
            kafka.reset_deadline();
            self.reader.read(kafka, partition, offset..offset + 1, &mut |record| {
                self.marked.insert(letter_hash(record));
            })?;
        }
        Ok(())
    }

    /// Sends the records of the group's dead letters in this range of the dead-letter topic. Earlier runs have passed those
    /// below `first_new`.
    pub(crate) fn send_round(
        &mut self,
        kafka: &mut Kafka,
        partition: &TopicPartition,
        offsets: Range<i64>,
        first_new: i64,
    ) -> Result<Round, Failure> {
        let group = self.group;
        let mut by_source = BTreeMap::<TopicPartition, Vec<DeadLetter>>::new();
        self.reader.read(kafka, partition, offsets, &mut |record| {
            if let Some(origin) = Origin::parse(record, DEAD_LETTER, group) {
                by_source.entry(origin.partition.clone()).or_default().push(DeadLetter {
                    offset: record.offset,
                    is_revisited: record.offset < first_new,
                    is_marked: !self.marked.is_empty() && self.marked.contains(&letter_hash(record)),
                    origin,
                    copy: Message { headers: Vec::new(), ..to_message(record) },
                    identity: Identity::of(record),
                });
            }
        })?;
        for (source, letters) in by_source {
            self.send(kafka, partition, &source, letters)?;
        }
        if !self.is_dry_run {
            self.lost.add_newest(kafka, partition, &self.round.lost, NEWEST_LETTERS_MAX)?;
        }
        Ok(std::mem::take(&mut self.round))
    }

    /// `from` is the partition of the dead-letter topic.
    fn send(
        &mut self,
        kafka: &mut Kafka,
        from: &TopicPartition,
        source: &TopicPartition,
        letters: Vec<DeadLetter>,
    ) -> Result<(), Failure> {
        let topic = &source.0;
        let is_read = self.verifier.reads_topic(kafka, topic)?;
        if !is_read && !self.verifier.is_named(topic) {
            for letter in &letters {
                if letter.is_revisited || letter.is_marked {
                    self.passed += u64::from(self.is_selection);
                    continue;
                }
                self.verifier.refuse(&letter.origin, Unconfirmed::TopicNotRead)?;
                self.skipped.keep(kafka, Reason::Unconfirmed(topic.clone()), from, letter.offset)?;
            }
            return Ok(());
        }
        if !self.summaries.contains_key(topic) {
            self.summaries.insert(topic.clone(), check_topic(kafka, topic, self.trust)?);
        }
        // A topic that was recreated may have fewer partitions.
        let partitions = i32::try_from(kafka.topic(topic)?.partitions.len()).unwrap_or(i32::MAX);
        let partition = (topic.clone(), source.1 % partitions.max(1));
        let target = Target { topic_id: kafka.topic(topic)?.id, log: log_offsets(kafka, &partition)?, partition };
        let offsets = letters.iter().map(|letter| letter.origin.offset);
        let wanted = offsets.filter(|offset| target.partition == *source && target.log.contains(offset)).collect_set();
        let originals = self.originals.read(kafka, &target.partition, &wanted)?;

        let mut messages = Vec::new();
        for letter in &letters {
            let (original, doubt) = letter.compare(&target, originals.get(&letter.origin.offset));
            let doubt = doubt.or((!is_read).then_some(Unconfirmed::TopicNotRead));
            messages.extend(self.decide(kafka, from, &target, letter, original, doubt)?);
        }
        if self.is_dry_run || messages.is_empty() {
            return Ok(());
        }
        if !self.pending.contains_key(&target.partition) {
            store_offset(kafka, &self.pending_group, &target.partition, target.log.end)?;
            self.pending.insert(target.partition.clone(), Committed::at(target.log.end));
        }
        write(kafka, &target.partition, &messages, Codec::None).map_err(|failure| {
            failure.hint("remove the cause and run the redrive again; it repeats none of the records that it has sent")
        })
    }

    /// Counts a dead letter, and returns the record to send for it.
    fn decide(
        &mut self,
        kafka: &mut Kafka,
        from: &TopicPartition,
        target: &Target,
        letter: &DeadLetter,
        original: Option<&Original>,
        doubt: Option<Unconfirmed>,
    ) -> Result<Option<Message<'static>>, Failure> {
        let origin = &letter.origin;
        let topic = &target.partition.0;
        let summary = self.summaries.entry(topic.clone()).or_default();
        // The original is preferred for its headers.
        let message = original.map(|original| &original.message).or(letter.has_copy().then_some(&letter.copy));
        let key = message.and_then(|message| message.key.as_deref());
        let fingerprint = origin.fingerprint(key, message.and_then(|message| message.value.as_deref()));
        let sent = self.sent.entry(topic.clone()).or_default();
        let mut is_sent = letter.is_marked || sent.contains(&fingerprint);

        let mut reasons = Vec::from_iter(doubt.map(|_| Reason::Unconfirmed(topic.clone())));
        // Only the original shows how its transaction ended.
        if original.map_or(letter.has_copy() && self.reads_aborted, |original| original.is_aborted) {
            reasons.push(Reason::Aborted);
        }
        if let Some(key) = key.filter(|_| summary.is_compacted) {
            let keys = self.originals.keys(kafka, &target.partition, target.log.clone(), self.group)?;
            is_sent |= keys.redriven.contains(&fingerprint);
            // In a topic that was recreated, every value is newer.
            let offset = if doubt.is_some() && original.is_none() { -1 } else { origin.offset };
            reasons.extend(keys.is_superseded(key, offset).then_some(Reason::Superseded));
        }
        if is_sent {
            self.round.sent.push(letter.offset);
        }
        if letter.is_revisited && (is_sent || !self.skipped.is_waiting(&reasons, from, letter.offset)) {
            self.passed += u64::from(self.is_selection);
            return Ok(None);
        }
        if is_sent {
            summary.duplicates += 1;
            return Ok(None);
        }

        if let Some(reason) = reasons.into_iter().find(|reason| !self.skipped.allows(reason)) {
            match (&reason, doubt) {
                (Reason::Unconfirmed(_), Some(doubt)) if !letter.is_revisited => self.verifier.refuse(origin, doubt)?,
                (Reason::Unconfirmed(_), _) => {}
                (Reason::Aborted, _) => summary.aborted += 1,
                (Reason::Superseded, _) => summary.superseded += 1,
            }
            self.skipped.keep(kafka, reason, from, letter.offset)?;
            return Ok(None);
        }
        let Some(mut message) = message.cloned() else {
            self.round.lost.insert(letter.offset);
            summary.lost += 1;
            if summary.first_lost.len() < LOST_NAMED_MAX {
                summary.first_lost.push((origin.partition.1, origin.offset));
            }
            return Ok(None);
        };
        sent.insert(fingerprint);
        self.round.sent.push(letter.offset);
        summary.sent += 1;
        summary.without_headers += u64::from(original.is_none());
        summary.unidentified += u64::from(!letter.has_copy() && letter.identity.is_unknown());
        origin.mark(&mut message, self.group);
        Ok(Some(message))
    }
}
