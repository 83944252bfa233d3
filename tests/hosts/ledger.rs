//! Bank transfers, and the checks of what a `read_committed` consumer sees of them (I4).
//!
//! A transfer writes opposite amounts to a pair of accounts in two partitions. In a plain topic an account's balance is
//! the sum of its records, and in a compacted topic it is the last one. Either way, all balances add up to zero.

use crate::rng::Rng;
use crate::stage::PARTITIONS;
use std::collections::BTreeMap;

/// The number of account pairs that a producer chooses from at any time.
const ACTIVE_PAIRS: u64 = 16;

/// A record. In a transfer, the key is the account and the value is `PRODUCER#NUMBER=AMOUNT`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Entry {
    pub partition: i32,
    pub key: String,
    pub value: String,
}

/// An entry that a consumer read, after its offset.
pub type Consumed = (i64, Entry);

/// The outcome of a transaction, as far as its producer knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    Committed,
    /// The commit was requested but not acknowledged.
    Unknown,
    /// No commit was requested, or only by a fenced producer.
    Aborted,
}

pub struct Transfer {
    pub entries: [Entry; 2],
    pub outcome: Outcome,
}

impl Transfer {
    /// Older accounts fall out of use, so that their last values end up in compacted segments.
    pub fn new(producer: &str, number: u64) -> Transfer {
        let mut rng = Rng::new(number);
        let pair = number / 4 + rng.below(ACTIVE_PAIRS);
        let amount = 1 + rng.below(1000) as i64;
        let entries = [(0, -amount), (1, amount)].map(|(side, amount): (u64, i64)| Entry {
            partition: (pair + side) as i32 % PARTITIONS,
            key: format!("{producer}-{pair}-{side}"),
            value: format!("{producer}#{number}={amount}"),
        });
        Transfer { entries, outcome: Outcome::Aborted }
    }
}

/// Parses one record of a client's `read` command.
pub fn parse_record(text: &str) -> Option<Consumed> {
    let mut fields = text.split(',');
    let partition = fields.next()?.parse().ok()?;
    let offset = fields.next()?.parse().ok()?;
    Some((offset, Entry { partition, key: fields.next()?.to_owned(), value: fields.next()?.to_owned() }))
}

fn amount(entry: &Entry) -> i64 {
    entry.value.rsplit('=').next().and_then(|text| text.parse().ok()).unwrap_or(0)
}

/// Returns the violations. Each producer's transfers and each partition's records must be in order.
pub fn check_transfers(transfers: &[Transfer], records: &[Consumed], is_compacted: bool) -> Vec<String> {
    let mut violations = Vec::new();
    let mut offsets: BTreeMap<&Entry, Vec<i64>> = BTreeMap::new();
    let mut last: BTreeMap<&str, &Entry> = BTreeMap::new();
    for (offset, entry) in records {
        offsets.entry(entry).or_default().push(*offset);
        last.insert(entry.key.as_str(), entry);
    }
    let sum: i64 = if is_compacted {
        last.values().copied().map(amount).sum()
    } else {
        records.iter().map(|(_, entry)| amount(entry)).sum()
    };
    if sum != 0 {
        violations.push(format!("I4: the balances of {} accounts add up to {sum} instead of 0", last.len()));
    }
    // For each pair of accounts, the transfers that may be its last one. `None` stands for no transfer.
    let mut candidates: BTreeMap<[&str; 2], Vec<Option<&[Entry; 2]>>> = BTreeMap::new();
    for Transfer { entries, outcome } in transfers {
        let found = entries.each_ref().map(|entry| offsets.remove(entry).unwrap_or_default());
        let problem = match (*outcome, found[0].len(), found[1].len()) {
            (Outcome::Aborted, 1.., _) | (Outcome::Aborted, _, 1..) => Some("I4: aborted read"),
            (_, 2.., _) | (_, _, 2..) => Some("I3: duplicate"),
            (_, 0, 1) | (_, 1, 0) if !is_compacted => Some("I4: torn transaction"),
            (Outcome::Committed, 0, 0) if !is_compacted => Some("I1: lost commit"),
            _ => None,
        };
        if let Some(problem) = problem {
            violations.push(format!("{problem}: {entries:?} is {outcome:?}, and visible at the offsets {found:?}"));
        }
        let accounts = entries.each_ref().map(|entry| entry.key.as_str());
        let allowed = candidates.entry(accounts).or_insert_with(|| vec![None]);
        match outcome {
            Outcome::Committed => *allowed = vec![Some(entries)],
            Outcome::Unknown => allowed.push(Some(entries)),
            Outcome::Aborted => {}
        }
    }
    for (entry, found) in offsets {
        violations.push(format!("I2: no producer wrote {entry:?}, which is at the offsets {found:?}"));
    }
    for (accounts, allowed) in candidates {
        let found = accounts.map(|account| last.get(account).copied());
        if !allowed.iter().any(|entries| found == entries.map_or([None, None], |[a, b]| [Some(a), Some(b)])) {
            violations.push(format!("I4: the last values of {accounts:?} are {found:?}, expected one of {allowed:?}"));
        }
    }
    violations
}

/// Checks that `copies` has exactly the records of `source` below the group's `offsets`, in order (I4, I5).
pub fn check_copies(source: &[Consumed], copies: &[Consumed], offsets: &[i64]) -> Vec<String> {
    let mut violations = Vec::new();
    for (partition, end) in (0..PARTITIONS).zip(offsets) {
        let expected: Vec<Entry> = source
            .iter()
            .filter(|(offset, entry)| entry.partition == partition && offset < end)
            .map(|(offset, entry)| Entry { key: offset.to_string(), ..entry.clone() })
            .collect();
        let found: Vec<&Consumed> = copies.iter().filter(|(_, entry)| entry.partition == partition).collect();
        let differs = |index: &usize| found.get(*index).map(|copy| &copy.1) != expected.get(*index);
        if let Some(index) = (0..found.len().max(expected.len())).find(differs) {
            violations.push(format!(
                "I4: partition {partition} has {} copies of the {} records below the group's offset {end}; copy \
                 {index} is {:?}, expected {:?}",
                found.len(),
                expected.len(),
                found.get(index),
                expected.get(index),
            ));
        }
    }
    violations
}
