//! The shared history of client observations, and the invariants that are checked as it grows.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// Maximum number of violations of each kind reported per run.
const VIOLATIONS_MAX: usize = 10;

/// Identifies a record by its writer and that writer's record number in the partition.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct RecordId {
    pub writer: u32,
    pub number: u64,
}

impl RecordId {
    /// Returns the record value: the id followed by padding.
    pub fn value(self) -> String {
        format!("{}:{}:{}", self.writer, self.number, "x".repeat(self.number as usize % 200))
    }

    /// Parses a record value. Returns `None` if the oracle's writers did not produce it.
    pub fn parse(value: &[u8]) -> Option<RecordId> {
        let text = std::str::from_utf8(value).ok()?;
        let mut words = text.split(':');
        let mark = RecordId { writer: words.next()?.parse().ok()?, number: words.next()?.parse().ok()? };
        (mark.value() == text).then_some(mark)
    }
}

/// One acknowledged record.
#[derive(Clone, Copy, Debug)]
pub struct Ack {
    pub id: RecordId,
    /// `None` if a retry was acknowledged as a duplicate without an offset.
    pub offset: Option<i64>,
}

/// A record batch sent by a writer.
pub struct Batch {
    pub created_at: Instant,
    pub numbers: std::ops::Range<u64>,
    pub bytes: Vec<u8>,
}

/// Extracts the kind of a violation, such as `I1:` from `1.234 s: I1: …`.
fn kind(what: &str) -> &str {
    what.split(' ').nth(2).unwrap_or_default()
}

/// The observations for one partition.
#[derive(Default)]
pub struct PartitionHistory {
    pub acks: Vec<Ack>,
    /// The record read at each offset.
    pub read: BTreeMap<i64, RecordId>,
    /// The leader of each leader epoch.
    pub leaders: BTreeMap<i32, i32>,
    /// The highest end offset reported, and the leader epoch that came with it.
    pub latest: (i64, i32),
    /// The largest offset whose commit was acknowledged.
    pub committed: i64,
    /// The group member that owns the partition, and when its ownership expires without another heartbeat.
    pub owner: Option<(usize, Instant)>,
    pub last_ack: Option<Instant>,
    /// Creation time of the newest acknowledged batch.
    pub newest_acked_batch: Option<Instant>,
    pub longest_gap: Duration,
}

/// All observations of one run.
pub struct History {
    partitions: Vec<Mutex<PartitionHistory>>,
    wrong: Mutex<Vec<String>>,
    errors: Mutex<BTreeMap<String, u64>>,
    /// Tells writers to finish their in-flight batches and exit.
    pub draining: AtomicBool,
    /// Tells all clients to exit.
    pub over: AtomicBool,
    began: Instant,
}

impl History {
    pub fn new(partitions: i32) -> History {
        History {
            partitions: (0..partitions).map(|_| Mutex::default()).collect(),
            wrong: Mutex::default(),
            errors: Mutex::default(),
            draining: AtomicBool::new(false),
            over: AtomicBool::new(false),
            began: Instant::now(),
        }
    }

    pub fn partitions(&self) -> i32 {
        self.partitions.len() as i32
    }

    pub fn partition(&self, partition: i32) -> MutexGuard<'_, PartitionHistory> {
        self.partitions[partition as usize].lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn is_draining(&self) -> bool {
        self.draining.load(Ordering::Relaxed)
    }

    pub fn is_over(&self) -> bool {
        self.over.load(Ordering::Relaxed)
    }

    /// Seconds since the run started.
    pub fn clock(&self) -> f64 {
        self.began.elapsed().as_secs_f64()
    }

    /// Records a violation.
    pub fn wrong(&self, what: impl Into<String>) {
        let what = format!("{:.3} s: {}", self.clock(), what.into());
        let mut wrong = self.wrong.lock().unwrap_or_else(PoisonError::into_inner);
        let like = |reported: &&String| kind(reported) == kind(&what);
        if wrong.iter().filter(like).count() < VIOLATIONS_MAX {
            eprintln!("  WRONG {what}");
            wrong.push(what);
        }
    }

    pub fn violations(&self) -> Vec<String> {
        self.wrong.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Counts an error that a client recovered from.
    pub fn count_error(&self, who: &str, what: &str) {
        let mut errors = self.errors.lock().unwrap_or_else(PoisonError::into_inner);
        *errors.entry(format!("{who}: {what}")).or_default() += 1;
    }

    pub fn errors(&self) -> BTreeMap<String, u64> {
        self.errors.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Records acknowledged so far.
    pub fn acknowledged(&self) -> usize {
        (0..self.partitions()).map(|partition| self.partition(partition).acks.len()).sum()
    }

    /// The longest time without an acknowledgement, over all partitions.
    pub fn longest_gap(&self) -> Duration {
        (0..self.partitions()).map(|partition| self.partition(partition).longest_gap).max().unwrap_or_default()
    }

    /// Records an acknowledged batch.
    pub fn acked(&self, partition: i32, writer: u32, batch: &Batch, base: Option<i64>) {
        let mut seen = self.partition(partition);
        seen.newest_acked_batch = seen.newest_acked_batch.max(Some(batch.created_at));
        let now = Instant::now();
        if let Some(last) = seen.last_ack.replace(now) {
            seen.longest_gap = seen.longest_gap.max(now - last);
        }
        let acks = batch
            .numbers
            .clone()
            .zip(0..)
            .map(|(number, delta)| Ack { id: RecordId { writer, number }, offset: base.map(|base| base + delta) });
        seen.acks.extend(acks);
    }

    /// Records a read, and checks that the value at an offset never changes (I2).
    pub fn read(&self, partition: i32, offset: i64, value: &[u8]) {
        let Some(mark) = RecordId::parse(value) else {
            return self.wrong(format!("I2: partition {partition} has an unknown record at {offset}"));
        };
        if let Some(before) = self.partition(partition).read.insert(offset, mark).filter(|before| *before != mark) {
            self.wrong(format!("I2: partition {partition} had {before:?} at {offset}, and has {mark:?} now"));
        }
    }

    /// Records a reported leader, and checks that no epoch has two (I8).
    pub fn record_leader(&self, partition: i32, epoch: i32, leader: i32) {
        if let Some(other) = self.partition(partition).leaders.insert(epoch, leader).filter(|other| *other != leader) {
            self.wrong(format!("I8: partition {partition} has two leaders of epoch {epoch}: {other} and {leader}"));
        }
    }
}
