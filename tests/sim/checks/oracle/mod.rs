//! The oracle tracks what was acknowledged to clients and what they read. It has no access to broker internals.

pub mod groups;
pub mod offsets;
pub mod shares;
pub mod streams;
pub mod transactions;

use super::exemptions::Exemption;
use crate::coverage::{self, Counter, work};
use crate::known_failures;
use kq_base::types::{Millis, Offset, TopicId};
use std::collections::{BTreeMap, BTreeSet};

/// Topic id and partition index.
pub type PartitionId = (TopicId, i32);

/// Durability of a topic's acknowledged records.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Durability {
    /// Survives power loss.
    Disk,
    /// Survives kill -9.
    PageCache,
}

/// A clock that jumps this far may reach `offsets.retention.check.interval.ms`, at which empty groups without offsets expire.
const EXPIRY_JUMP_MS: Millis = 500_000;

/// The topic's `cleanup.policy`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Cleanup {
    /// The oldest segments may be deleted.
    Delete,
    /// A record may be removed once a later one has the same key.
    Compact,
}

/// Expected state of one partition.
#[derive(Default)]
pub struct ExpectedPartition {
    /// Acknowledged on disk: offset and value.
    acked: BTreeMap<Offset, String>,
    /// Acknowledged from the page cache. A power loss may drop these.
    acked_cached: BTreeMap<Offset, String>,
    /// Acknowledged as a duplicate, without an offset.
    acked_somewhere: BTreeSet<String>,
    /// Records that consumers read.
    seen: BTreeMap<Offset, String>,
    /// Every value ever sent here.
    sent: BTreeSet<String>,
    /// Values that may arrive out of order: their connection closed, and they are not retried.
    late: BTreeSet<String>,
    /// For each `acks=0` producer, the number of the first value of each later connection.
    reconnects: BTreeMap<String, Vec<u64>>,
    /// The largest high watermark reported to a client.
    pub high_watermark: Offset,
    /// The largest log start offset acknowledged by DeleteRecords.
    pub trimmed_to: Offset,
    /// The largest one that was requested.
    pub may_start_at: Offset,
}

impl ExpectedPartition {
    /// The expected state after a restore of the records below `end`.
    pub fn below(mut self, end: Offset) -> ExpectedPartition {
        for records in [&mut self.acked, &mut self.acked_cached, &mut self.seen] {
            records.retain(|offset, _| *offset < end);
        }
        ExpectedPartition { acked_somewhere: BTreeSet::new(), high_watermark: end, ..self }
    }

    /// Stops expecting the records at these offsets.
    pub fn lose(&mut self, offsets: &std::ops::Range<Offset>) {
        for records in [&mut self.acked, &mut self.acked_cached, &mut self.seen] {
            records.retain(|offset, _| !offsets.contains(offset));
        }
    }
}

/// Expected state of all partitions and groups.
#[derive(Default)]
pub struct Oracle {
    /// Partitions of topics that exist.
    pub partitions: BTreeMap<PartitionId, ExpectedPartition>,
    /// During a restore: the highest offset up to which the former cluster had an order to delete.
    pub inherited_start: Offset,
    topics: BTreeMap<TopicId, (Durability, Cleanup)>,
    gone: BTreeSet<TopicId>,
    /// Leaders change, so only acks=all guarantees durability.
    replicated: bool,
    /// The run has no fault, so records with `acks=1` must stay too, and nothing may be marked automatically.
    pub is_fault_free: bool,
    pub actions: super::marks::Actions,
    /// The first violation.
    pub violation: Option<String>,
    /// Begins the lines of the trace, if the run has several clusters.
    pub label: &'static str,
    /// When a clock last jumped.
    pub clock_jumped_at: Millis,
    /// Records acknowledged.
    pub acks: u64,
    /// Records seen by consumers.
    pub reads: u64,
    /// Groups, by name.
    pub groups: BTreeMap<String, groups::Group>,
    /// Assignments received by members.
    pub assignments: u64,
    /// Offsets committed or acknowledged.
    pub commits: u64,
    pub transactions: transactions::Transactions,
    pub shares: shares::Shares,
    pub streams: streams::Streams,
}

impl Oracle {
    pub fn new(replicated: bool) -> Oracle {
        Oracle { replicated, ..Oracle::default() }
    }

    /// Prints a trace line, if tracing is enabled.
    pub fn trace(&self, line: impl FnOnce() -> String) {
        if crate::run::IS_TRACING.get() {
            eprintln!("{}{}", self.label, line());
        }
    }

    pub fn count_work(&self) {
        let waits = self.shares.waits.checks;
        for (name, count) in [
            ("records acknowledged", self.acks),
            ("records read", self.reads),
            ("offsets and jobs committed", self.commits),
            ("assignments", self.assignments),
            ("transactions committed", self.transactions.commits().len() as u64),
            ("aborted records dropped", self.transactions.dropped),
            ("retries after a back-off", waits.retries),
            ("retries after a failover", waits.retries_after_failover),
            ("delayed deliveries", waits.delays),
            ("deliveries in key order", waits.key_successors),
        ] {
            work(name, count);
        }
    }

    pub fn clock_jumped(&mut self, now: Millis, forward_ms: Millis) {
        self.clock_jumped_at = now;
        self.shares.waits.clock_jumped(now, forward_ms);
        self.groups.values_mut().for_each(groups::Group::end_sessions);
        if forward_ms >= EXPIRY_JUMP_MS {
            self.groups.values_mut().for_each(groups::Group::reset_generations);
        }
    }

    /// Whether an `acks=all` producer was given this offset for this value.
    pub fn is_acked(&self, partition_id: PartitionId, offset: Offset, value: &[u8]) -> bool {
        let acked = self.partitions.get(&partition_id).and_then(|known| known.acked.get(&offset));
        acked.is_some_and(|acked| acked.as_bytes() == value)
    }

    /// Records a violation. Only the first is kept. A known failure is only counted, and the run goes on.
    pub fn violated(&mut self, what: String) {
        match known_failures::find(crate::run::PRESET.get(), &what) {
            Some(known) => coverage::add(Counter::Known(known.name), 1),
            None => _ = self.violation.get_or_insert(what),
        }
    }

    /// Returns the expected state of a group.
    pub fn group(&mut self, name: &str) -> &mut groups::Group {
        if !self.groups.contains_key(name) {
            self.groups.insert(name.to_owned(), groups::Group::default());
        }
        self.groups.get_mut(name).expect("inserted above")
    }

    /// Records a violation if `result` is an error.
    pub fn check_result(&mut self, label: &str, result: Result<(), String>) {
        if let Err(what) = result {
            self.violated(format!("{label}: {what}"));
        }
    }

    /// Records a topic creation.
    pub fn created(&mut self, id: TopicId, partitions: i32, durability: Durability, cleanup: Cleanup) {
        self.topics.insert(id, (durability, cleanup));
        for partition in 0..partitions {
            self.partitions.entry((id, partition)).or_default();
        }
    }

    /// Records a topic deletion.
    pub fn deleted(&mut self, id: TopicId) {
        self.partitions.retain(|(topic, _), _| *topic != id);
        self.gone.insert(id);
    }

    /// Whether a topic was, or may have been, deleted.
    pub fn is_deleted(&self, id: TopicId) -> bool {
        self.gone.contains(&id)
    }

    /// Records that a value was sent.
    pub fn sending(&mut self, partition_id: PartitionId, value: &str) {
        if let Some(known) = self.partitions.get_mut(&partition_id) {
            known.sent.insert(value.to_owned());
        }
    }

    /// Records values whose connection closed. They may arrive after values sent on the next connection.
    pub fn may_be_late(&mut self, partition_id: PartitionId, values: Vec<String>) {
        if let Some(known) = self.partitions.get_mut(&partition_id) {
            known.late.extend(values);
        }
    }

    /// Records that an `acks=0` producer sends the values from `number` on over a new connection. Those may overtake any
    /// earlier ones.
    pub fn reconnected(&mut self, partition_id: PartitionId, producer: usize, number: u64) {
        if let Some(known) = self.partitions.get_mut(&partition_id) {
            known.reconnects.entry(producer.to_string()).or_default().push(number);
        }
    }

    /// Records an acknowledged batch.
    pub fn acked(&mut self, partition_id: PartitionId, base_offset: Offset, values: &[String], acks: i16) {
        let durability = self.topics.get(&partition_id.0).map(|(durability, _)| *durability);
        let Some(known) = self.partitions.get_mut(&partition_id) else { return };
        self.acks += values.len() as u64;
        if self.replicated && acks != -1 && !self.is_fault_free {
            return;
        }
        for (offset, value) in (base_offset..).zip(values) {
            let on_disk = acks == -1 && durability == Some(Durability::Disk);
            let map = if on_disk { &mut known.acked } else { &mut known.acked_cached };
            let other = map.insert(offset, value.clone()).filter(|other| other != value);
            let seen = known.seen.get(&offset).filter(|seen| *seen != value);
            if let Some(other) = other.as_ref().or(seen) {
                self.violation.get_or_insert(format!("offset {offset} of {partition_id:?} holds {other} and {value}"));
            }
        }
    }

    /// Records a batch that was acknowledged as a duplicate.
    pub fn acked_before(&mut self, partition_id: PartitionId, values: &[String]) {
        if let Some(known) = self.partitions.get_mut(&partition_id) {
            known.acked_somewhere.extend(values.iter().cloned());
        }
    }

    /// Checks a record that a consumer read.
    pub fn observed(&mut self, partition_id: PartitionId, offset: Offset, value: &str) {
        let Some(known) = self.partitions.get_mut(&partition_id) else { return };
        self.reads += 1;
        if !known.sent.contains(value) {
            self.violation.get_or_insert(format!("{value} at {offset} of {partition_id:?} was never sent there"));
        }
        let promised = known.acked.get(&offset).or(known.acked_cached.get(&offset)).or(known.seen.get(&offset));
        if let Some(other) = promised.filter(|other| *other != value) {
            self.violation.get_or_insert(format!("offset {offset} of {partition_id:?} held {other}, now {value}"));
        }
        known.seen.insert(offset, value.to_owned());
    }

    /// Checks that a consumer that jumped from `from` to `to` skipped no known record.
    pub fn check_skipped(&mut self, partition_id: PartitionId, from: Offset, to: Offset) {
        let compacted = self.topics.get(&partition_id.0).is_some_and(|(_, cleanup)| *cleanup == Cleanup::Compact);
        let Some(known) = self.partitions.get(&partition_id).filter(|_| from < to && !compacted) else { return };
        let skipped = known.acked.range(from..to).chain(known.seen.range(from..to)).next();
        if let Some((offset, value)) = skipped {
            self.violation.get_or_insert(format!("a consumer of {partition_id:?} skipped {value} at {offset}"));
        }
    }

    /// The largest high watermark known to any client. An acks=all response implies one too.
    pub fn max_high_watermark(&self, partition_id: PartitionId) -> Offset {
        let Some(known) = self.partitions.get(&partition_id) else { return 0 };
        let acked = known.acked.last_key_value().map_or(0, |(offset, _)| offset + 1);
        known.high_watermark.max(acked)
    }

    /// Records a high watermark reported to a client.
    pub fn observed_high_watermark(&mut self, partition_id: PartitionId, high_watermark: Offset) {
        if let Some(known) = self.partitions.get_mut(&partition_id) {
            known.high_watermark = known.high_watermark.max(high_watermark);
        }
    }

    /// Records a successful DeleteRecords.
    pub fn trimmed(&mut self, partition_id: PartitionId, start: Offset) {
        if let Some(known) = self.partitions.get_mut(&partition_id) {
            known.trimmed_to = known.trimmed_to.max(start);
        }
    }

    /// Drops the guarantees that depended on the page cache. Returns whether there were any.
    pub fn power_cut(&mut self) -> bool {
        let had_any = self.partitions.values().any(|known| !known.acked_cached.is_empty());
        for ((topic, _), known) in &mut self.partitions {
            known.acked_cached.clear();
            if self.topics.get(topic).is_some_and(|(durability, _)| *durability == Durability::PageCache) {
                known.seen.clear();
                known.acked_somewhere.clear();
                known.high_watermark = 0;
            }
        }
        had_any
    }

    /// Checks a partition's full content, from `start` to `end`, against the expected state.
    pub fn check(&mut self, partition_id: PartitionId, start: Offset, end: Offset, content: &BTreeMap<Offset, String>) {
        let Some(known) = self.partitions.get(&partition_id) else { return };
        let compacted = self.topics.get(&partition_id.0).is_some_and(|(_, cleanup)| *cleanup == Cleanup::Compact);
        let superseded = |offset: Offset, value: &str| {
            compacted && content.range(offset + 1..).any(|(_, later)| key_of(later) == key_of(value))
        };
        let mut wrong = Vec::new();
        for (what, map) in [("acks=all", &known.acked), ("acks", &known.acked_cached), ("read", &known.seen)] {
            for (offset, value) in map.range(start..) {
                let now = content.get(offset);
                if now != Some(value) && !(now.is_none() && superseded(*offset, value)) {
                    wrong.push(format!(
                        "{what}: {value} was at {offset} of {partition_id:?}, found {now:?} ({start}..{end})"
                    ));
                }
            }
        }
        if end < known.high_watermark {
            wrong.push(format!("{partition_id:?} ends at {end}, but a client saw {}", known.high_watermark));
        }
        if start < known.trimmed_to {
            wrong.push(format!("{partition_id:?} starts at {start}, deleted up to {}", known.trimmed_to));
        }
        let mut values = BTreeSet::new();
        let mut latest: BTreeMap<(&str, usize), u64> = BTreeMap::new();
        for (offset, value) in content {
            if !known.sent.contains(value) {
                wrong.push(format!("{value} at {offset} of {partition_id:?} was never sent"));
            }
            if !values.insert(value) {
                wrong.push(format!("{value} is duplicated in {partition_id:?} at {offset}"));
            }
            // Values are `producer:number:key`, and numbers only grow.
            let mut parts = value.split(':');
            let (Some(producer), Some(number)) = (parts.next(), parts.next()) else { continue };
            let number = number.parse().unwrap_or(0);
            let reconnects = known.reconnects.get(producer).map_or(&[][..], Vec::as_slice);
            let connection = (producer, reconnects.partition_point(|first| *first <= number));
            let is_overtaken = latest.get(&connection).is_some_and(|before| *before > number);
            if !known.late.contains(value) {
                latest.insert(connection, number);
            }
            if is_overtaken && !Exemption::LateRequest.when(known.late.contains(value)) {
                wrong.push(format!(
                    "{value} at {offset} of {partition_id:?} follows a later value of the same producer"
                ));
            }
        }
        if start == 0 && !compacted {
            let missing = known.acked_somewhere.iter().find(|value| !values.contains(value));
            wrong.extend(missing.map(|value| format!("{value} was acknowledged and is not in {partition_id:?}")));
        }
        if let Some(first) = wrong.into_iter().next() {
            self.violated(first);
        }
    }
}

/// The key that a value was sent under.
fn key_of(value: &str) -> Option<&str> {
    value.rsplit_once(':').map(|(_, key)| key)
}
