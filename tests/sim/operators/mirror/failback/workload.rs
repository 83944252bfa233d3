//! What the applications do, and the model of what the clusters owe them. Every record, schema and user has a number
//! of its own.

use super::checks::{schema_versions, visible};
use super::requests::{GROUPS, Transaction};
use super::settings::Settings;
use super::{COMPACTED, PARTITIONS, PLAIN, Pair, Place, SCHEMAS, Side};
use crate::checks::invariants::outcomes;
use kq_base::types::ErrorCode;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};

/// Number of keys that are overwritten in the compacted topic.
const KEYS: u64 = 3;
const TRANSACTION_TIMEOUT_MS: i32 = 60_000;
/// An abandoned transaction expires during a later step of the run.
const ABANDONED_TIMEOUT_MS: i32 = 3_000;
const SUBJECT: &str = "orders-value";

#[derive(Default)]
pub(super) struct Model {
    pub last_number: u64,
    /// What the primary accepts now may never reach the standby.
    pub is_primary_failing: bool,
    /// A command has stored a plan, and has sent these steps.
    pub has_plans: bool,
    pub plan_steps: Vec<(Side, Vec<u8>)>,
    /// The numbers that it accepted then. Only such a record may be missing from its own topic.
    pub at_risk: BTreeSet<u64>,
    /// The acknowledged and committed records that compaction keeps.
    pub acked: BTreeMap<u64, Place>,
    pub aborted: BTreeSet<u64>,
    /// The last value of each key that is overwritten.
    pub latest: BTreeMap<String, u64>,
    /// The values that each group has processed.
    pub processed: BTreeSet<(&'static str, String)>,
    pub schemas: BTreeSet<u64>,
    pub granted: BTreeSet<u64>,
    pub revoked: BTreeSet<u64>,
    pub settings: Settings,
    /// Number of records in the saved topics at the last check.
    pub saved: usize,
}

pub(super) fn schema_text(id: u64) -> String {
    json!({ "type": "fixed", "name": "f", "size": id }).to_string()
}

impl Model {
    fn new_number(&mut self, side: Side) -> u64 {
        self.last_number += 1;
        if self.is_primary_failing && side == Side::Source {
            self.at_risk.insert(self.last_number);
        }
        self.last_number
    }

    /// Does a little of everything on a cluster that accepts writes.
    pub fn work(&mut self, pair: &mut Pair, side: Side) -> Result<(), String> {
        for _ in 0..=pair.rng.below(6_usize) {
            let number = self.new_number(side);
            let place = *pair.rng.pick(&[PARTITIONS[0], PARTITIONS[0], PARTITIONS[1], PARTITIONS[2], PARTITIONS[2]]);
            let key = format!("key-{}", pair.rng.below(KEYS));
            pair.produce((side, place), &key, &number.to_string(), None)?;
            if place.0 == COMPACTED {
                self.latest.insert(key, number);
            } else {
                self.acked.insert(number, place);
            }
        }
        if pair.rng.one_in(2) {
            self.register_schema(pair, side)?;
        }
        for group in GROUPS {
            if !pair.rng.one_in(3) {
                self.consume(pair, side, group)?;
            }
        }
        self.change_rights(pair, side)?;
        if pair.rng.one_in(2) {
            let transaction = self.begin(pair, side)?;
            self.end(pair, transaction)?;
        }
        Ok(())
    }

    /// Writes like a producer that is unaware of the switch. The cluster may refuse.
    pub fn write_once(&mut self, pair: &mut Pair, side: Side) {
        let number = self.new_number(side);
        let place = *pair.rng.pick(&PARTITIONS);
        let text = number.to_string();
        if pair.try_produce((side, place), &text, &text, None) == Some(ErrorCode::None) {
            pair.trace(&format!("wrote {number} to {place:?} on the {side:?}"));
            self.acked.insert(number, place);
        }
    }

    pub fn begin(&mut self, pair: &mut Pair, side: Side) -> Result<Transaction, String> {
        // One id for all, so that a producer id comes back after a truncation.
        let mut transaction = pair.init_transaction(side, "writer", TRANSACTION_TIMEOUT_MS)?;
        self.extend(pair, &mut transaction)?;
        Ok(transaction)
    }

    pub fn extend(&mut self, pair: &mut Pair, transaction: &mut Transaction) -> Result<(), String> {
        for _ in 0..=pair.rng.below(3_usize) {
            let number = self.new_number(transaction.side);
            let place = *pair.rng.pick(&PARTITIONS);
            let text = number.to_string();
            pair.produce((transaction.side, place), &text, &text, Some(&*transaction))?;
            transaction.records.push((number, place));
        }
        Ok(())
    }

    /// Commits or aborts.
    pub fn end(&mut self, pair: &mut Pair, transaction: Transaction) -> Result<(), String> {
        let commits = !pair.rng.one_in(3);
        pair.end_transaction(&transaction, commits)?;
        if commits {
            self.acked.extend(transaction.records);
        } else {
            self.aborted.extend(transaction.records.iter().map(|(number, _)| *number));
        }
        Ok(())
    }

    /// Leaves a transaction open for the fence.
    pub fn abandon_transaction(&mut self, pair: &mut Pair, side: Side) -> Result<(), String> {
        let mut transaction = pair.init_transaction(side, "abandoner", ABANDONED_TIMEOUT_MS)?;
        self.extend(pair, &mut transaction)?;
        self.aborted.extend(transaction.records.iter().map(|(number, _)| *number));
        Ok(())
    }

    /// Continues from the group's position in this cluster, at most to the last stable offset.
    fn consume(&mut self, pair: &mut Pair, side: Side, group: &'static str) -> Result<(), String> {
        let log = pair.retry(|pair| pair.log(side, PLAIN, 0))?;
        let from = self.check_position(pair, side, group, &log)?.max(0);
        let open = outcomes(&log, log.start).into_iter().find(|(.., outcome)| outcome.is_none());
        let stable = open.map_or(log.end, |(header, ..)| header.base_offset);
        let to = from.max(stable - pair.rng.below(3_i64));
        let records = visible(&log).into_iter().filter(|record| (from..to).contains(&record.offset));
        self.processed.extend(records.map(|record| (group, record.value)));
        pair.set_position(side, group, to)
    }

    /// Both clusters take the same version of the subject while the link is cut. The IDs differ, because a registry
    /// skips some after a failover.
    fn register_schema(&mut self, pair: &mut Pair, side: Side) -> Result<(), String> {
        let versions = schema_versions(&pair.retry(|pair| pair.log(side, SCHEMAS, 0))?);
        let own = versions.iter().filter(|value| value["subject"] == SUBJECT);
        let version = own.filter_map(|value| value["version"].as_u64()).max().unwrap_or(0) + 1;
        let id = self.new_number(side);
        let key = json!({ "keytype": "SCHEMA", "subject": SUBJECT, "version": version, "magic": 1 });
        let value =
            json!({ "subject": SUBJECT, "version": version, "id": id, "schema": schema_text(id), "deleted": false });
        self.schemas.insert(id);
        pair.produce((side, (SCHEMAS, 0)), &key.to_string(), &value.to_string(), None)
    }

    fn change_rights(&mut self, pair: &mut Pair, side: Side) -> Result<(), String> {
        let users = Vec::from_iter(pair.users(side)?);
        if !users.is_empty() && pair.rng.one_in(2) {
            let user = *pair.rng.pick(&users);
            pair.revoke(side, user)?;
            self.granted.remove(&user);
            self.revoked.insert(user);
        }
        let user = self.new_number(side);
        self.granted.insert(user);
        pair.grant(side, user)
    }
}
