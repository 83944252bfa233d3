//! Expected state of transactions. Writers and readers each report what they learn about a transaction's outcome, and
//! all reports must agree.
//!
//! The order of different transactions is not checked, because concurrent ones interleave their offsets.

use kq_base::types::{Offset, ProducerId};
use kq_txn::Protocol;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// The index of a topic in the simulation, and a partition index.
pub type TopicPartition = (usize, i32);

/// A producer id and epoch.
pub type ProducerEpoch = (ProducerId, i16);

/// What a client learned about a transaction's outcome, and from whom.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// The writer was told that it is committed.
    Committed,
    /// The writer was told that it is aborted, or that it can no longer commit.
    Aborted,
    /// A reader got one of its writes.
    Visible,
    /// A reader passed one of its writes without getting it.
    Invisible,
}

impl Outcome {
    fn is_commit(self) -> bool {
        matches!(self, Outcome::Committed | Outcome::Visible)
    }
}

struct Transaction {
    transactional_id: String,
    protocol: Protocol,
    producer: ProducerEpoch,
    /// Number of commit requests sent. The first is sent after all writes are acknowledged.
    commit_requests: u32,
    /// The first report of the outcome, with its description.
    outcome: Option<(Outcome, String)>,
}

struct Record {
    transaction: usize,
    partition: TopicPartition,
    key: i64,
    /// The acknowledged offset.
    offset: Option<Offset>,
}

/// Transactions and records are numbered from 0. A record's value and a transaction's group offset are their numbers.
#[derive(Default)]
pub struct Transactions {
    transactions: Vec<Transaction>,
    records: Vec<Record>,
    /// Acknowledged records by position.
    acked: BTreeMap<(TopicPartition, Offset), usize>,
    /// Transactions whose offset commit was acknowledged, in order.
    offset_commits: Vec<usize>,
    /// Aborted records that readers dropped.
    pub dropped: u64,
}

pub fn partition_name((topic, partition): TopicPartition) -> String {
    format!("topic-{topic}-{partition}")
}

impl Transactions {
    pub fn is_empty(&self) -> bool {
        self.transactions.is_empty()
    }

    /// The transactions that are known to be committed.
    pub fn commits(&self) -> BTreeSet<usize> {
        let is_committed =
            |number: &usize| self.transactions[*number].outcome.as_ref().is_some_and(|(one, _)| one.is_commit());
        (0..self.transactions.len()).filter(is_committed).collect()
    }

    /// The cluster is lost. Apart from those in `kept`, a commit may be undone, but only as a whole.
    pub fn forget_commits(&mut self, kept: &BTreeSet<usize>) {
        self.commits().difference(kept).for_each(|number| self.transactions[*number].outcome = None);
    }

    /// A partition is restored only up to `end`, so the transactions with later records must not be visible.
    pub fn truncate(&mut self, partition: TopicPartition, end: Offset) -> Result<(), String> {
        let lost: Vec<_> = self.acked.extract_if((partition, end)..(partition, Offset::MAX), |_, _| true).collect();
        lost.into_iter().try_for_each(|((_, offset), number)| {
            let how = || format!("the bucket lacks {}@{offset}", partition_name(partition));
            self.report(self.records[number].transaction, Outcome::Invisible, how)
        })
    }

    /// Registers a transaction and returns its number.
    pub fn begin(&mut self, transactional_id: &str, protocol: Protocol, producer: ProducerEpoch) -> usize {
        let transactional_id = transactional_id.to_owned();
        self.transactions.push(Transaction { transactional_id, protocol, producer, commit_requests: 0, outcome: None });
        self.transactions.len() - 1
    }

    /// Registers a record and returns its number.
    pub fn add_record(&mut self, transaction: usize, partition: TopicPartition, key: i64) -> usize {
        self.records.push(Record { transaction, partition, key, offset: None });
        self.records.len() - 1
    }

    pub fn batch_acked(&mut self, records: &[usize], base_offset: Offset) -> Result<(), String> {
        for (offset, &number) in (base_offset..).zip(records) {
            self.records[number].offset = Some(offset);
            let Record { transaction, partition, .. } = self.records[number];
            if let Some(other) = self.acked.insert((partition, offset), number) {
                let one = self.describe(transaction);
                let other = self.describe(self.records[other].transaction);
                return Err(format!(
                    "two records acknowledged at {}@{offset}: {one}; {other}",
                    partition_name(partition)
                ));
            }
        }
        Ok(())
    }

    /// The offset after a partition's last acknowledged record.
    pub fn acked_end(&self, partition: TopicPartition) -> Offset {
        let last = self.acked.range((partition, 0)..(partition, Offset::MAX)).next_back();
        last.map_or(0, |((_, offset), _)| offset + 1)
    }

    pub fn offset_commit_acked(&mut self, transaction: usize) {
        self.offset_commits.push(transaction);
    }

    /// Number of acknowledged offset commits.
    pub fn offset_commit_count(&self) -> usize {
        self.offset_commits.len()
    }

    pub fn commit_sent(&mut self, transaction: usize) {
        self.transactions[transaction].commit_requests += 1;
    }

    pub fn commit_requests(&self, transaction: usize) -> u32 {
        self.transactions[transaction].commit_requests
    }

    /// Checks a report of a transaction's outcome against the first one. `how` describes the observation.
    pub fn report(&mut self, number: usize, outcome: Outcome, how: impl FnOnce() -> String) -> Result<(), String> {
        let transaction = &self.transactions[number];
        let (anomaly, earlier) = match &transaction.outcome {
            _ if outcome.is_commit() && transaction.commit_requests == 0 => ("aborted read", "no commit was requested"),
            Some((first, _)) if first.is_commit() == outcome.is_commit() => return Ok(()),
            Some((first, earlier)) => {
                let anomaly = match if outcome.is_commit() { (outcome, *first) } else { (*first, outcome) } {
                    (Outcome::Visible, Outcome::Aborted) => "aborted read",
                    (Outcome::Visible, _) => "torn transaction",
                    (_, Outcome::Invisible) => "lost commit",
                    _ => "commit after abort",
                };
                (anomaly, earlier.as_str())
            }
            None => {
                self.transactions[number].outcome = Some((outcome, how()));
                return Ok(());
            }
        };
        Err(format!("{anomaly}: {earlier}, but {}; {}", how(), self.describe(number)))
    }

    /// Checks a `read_committed` fetch that covered `range`. `visible` has the offsets and numbers of the records that
    /// the reader kept.
    pub fn check_fetch(
        &mut self,
        partition: TopicPartition,
        range: Range<Offset>,
        visible: &[(Offset, usize)],
        is_compacted: bool,
    ) -> Result<(), String> {
        let position = |offset: Offset| format!("{}@{offset}", partition_name(partition));
        for &(offset, number) in visible {
            let Some(record) = self.records.get(number).filter(|record| record.partition == partition) else {
                return Err(format!("record {number} at {} was never sent there", position(offset)));
            };
            let transaction = record.transaction;
            let is_duplicate = record.offset != Some(offset);
            self.report(transaction, Outcome::Visible, || format!("a reader got {}", position(offset)))?;
            if is_duplicate {
                let transaction = self.describe(transaction);
                return Err(format!("duplicate: a reader got record {number} at {}; {transaction}", position(offset)));
            }
        }
        let visible: BTreeSet<(Offset, usize)> = visible.iter().copied().collect();
        let acked = self.acked.range((partition, range.start)..(partition, range.end));
        let skipped: Vec<(Offset, usize)> =
            acked.map(|((_, offset), number)| (*offset, *number)).filter(|record| !visible.contains(record)).collect();
        for (offset, number) in skipped {
            let Record { transaction, key, .. } = self.records[number];
            if !(is_compacted && self.may_be_superseded(partition, offset, key)) {
                self.report(transaction, Outcome::Invisible, || format!("a reader skipped {}", position(offset)))?;
            }
        }
        Ok(())
    }

    /// Checks a `require_stable` fetch from the group that is named after `transactional_id`. It was sent when
    /// [`Transactions::offset_commit_count`] was `acked_before`.
    pub fn check_stable_offset(
        &mut self,
        transactional_id: &str,
        found: Offset,
        acked_before: usize,
    ) -> Result<(), String> {
        let is_of_group = |transaction: &Transaction| transaction.transactional_id == transactional_id;
        let how = || format!("the stable offset of its group is {found}");
        let visible = usize::try_from(found).ok();
        if let Some(number) = visible {
            if !self.transactions.get(number).is_some_and(is_of_group) {
                return Err(format!("offset {found} was never committed for group {transactional_id}"));
            }
            self.report(number, Outcome::Visible, how)?;
        }
        // A later offset would have been returned if it were committed, and refused as unstable if it were pending.
        for index in 0..acked_before {
            let number = self.offset_commits[index];
            if Some(number) > visible && is_of_group(&self.transactions[number]) {
                self.report(number, Outcome::Invisible, how)?;
            }
        }
        Ok(())
    }

    /// Describes the transaction of an acknowledged record.
    pub fn describe_at(&self, partition: TopicPartition, offset: Offset) -> Option<String> {
        self.acked.get(&(partition, offset)).map(|number| self.describe(self.records[*number].transaction))
    }

    pub fn describe(&self, number: usize) -> String {
        let Transaction { transactional_id, protocol, producer: (id, epoch), outcome, .. } = &self.transactions[number];
        let records = self.records.iter().enumerate().filter(|(_, record)| record.transaction == number);
        let records: Vec<String> = records
            .map(|(number, record)| {
                let offset = record.offset.map_or_else(|| "?".to_owned(), |offset| offset.to_string());
                format!("{number} at {}@{offset}", partition_name(record.partition))
            })
            .collect();
        let outcome = outcome.as_ref().map_or("outcome unknown", |(_, how)| how.as_str());
        format!(
            "transaction {number} of {transactional_id} ({protocol:?}, producer id {id}, epoch {epoch}, {outcome}) has \
             records {}",
            records.join(", ")
        )
    }

    /// Whether compaction may have removed a record, because a later one with its key may be committed.
    fn may_be_superseded(&self, partition: TopicPartition, offset: Offset, key: i64) -> bool {
        self.acked.range((partition, offset + 1)..(partition, Offset::MAX)).any(|(_, number)| {
            let record = &self.records[*number];
            let Transaction { commit_requests, outcome, .. } = &self.transactions[record.transaction];
            record.key == key && *commit_requests > 0 && outcome.as_ref().is_none_or(|(outcome, _)| outcome.is_commit())
        })
    }
}
