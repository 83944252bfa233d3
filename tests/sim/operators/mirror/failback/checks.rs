//! Compares both clusters with the model, after each move of the writes.

use super::requests::GROUPS;
use super::workload::{Model, schema_text};
use super::{COMPACTED, NODES, PARTITIONS, PLAIN, Pair, Place, SCHEMAS, SIDES, Side, other};
use crate::checks::invariants::{compare, compare_keys, outcomes};
use crate::world::storage::Content;
use kq::mirror::failback::saved_topic;
use kq_base::record::decode;
use kq_base::types::{ErrorCode, Offset};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// A committed record. A tombstone has an empty value.
#[derive(Debug, PartialEq)]
pub(super) struct Visible {
    pub offset: Offset,
    key: String,
    pub value: String,
}

pub(super) fn visible(log: &Content) -> Vec<Visible> {
    let text = |bytes: Option<&[u8]>| String::from_utf8_lossy(bytes.unwrap_or_default()).into_owned();
    let mut all = Vec::new();
    for (_, batch, _) in outcomes(log, log.start).into_iter().filter(|(.., outcome)| *outcome == Some(true)) {
        for record in &decode(batch, usize::MAX).expect("whole batches") {
            let record = record.expect("whole records");
            all.push(Visible { offset: record.offset, key: text(record.key), value: text(record.value) });
        }
    }
    all
}

fn last_values(log: &Content) -> BTreeMap<String, String> {
    visible(log).into_iter().map(|record| (record.key, record.value)).collect()
}

fn numbers(records: &[Visible]) -> BTreeSet<u64> {
    records.iter().filter_map(|record| record.value.parse().ok()).collect()
}

/// The registry's versions that compaction keeps.
pub(super) fn schema_versions(log: &Content) -> Vec<Value> {
    let values = last_values(log).into_values().filter_map(|value| serde_json::from_str::<Value>(&value).ok());
    values.filter(|value| value["schema"].is_string()).collect()
}

/// The users that have a right in a cluster, and the position of each group that has one.
#[derive(Debug)]
pub(super) struct Readers {
    users: BTreeSet<u64>,
    positions: BTreeSet<(&'static str, Offset)>,
}

impl Pair {
    fn readers(&mut self, side: Side) -> Result<Readers, String> {
        let users = self.users(side)?;
        let mut positions = BTreeSet::new();
        for group in GROUPS {
            let position = self.position(side, group)?;
            positions.extend((position >= 0).then_some((group, position)));
        }
        Ok(Readers { users, positions })
    }

    /// Checks that both clusters have the rights and positions that the active one had before a switch.
    pub(super) fn check_readers(&mut self, before: &Readers) -> Result<(), String> {
        for side in SIDES {
            self.retry(|pair| match pair.readers(side)? {
                // The primary may know a group that the standby had not copied before a failover.
                after if after.users == before.users && after.positions.is_superset(&before.positions) => Ok(()),
                after => Err(format!("the switch has changed {before:?} to {after:?} on the {side:?}")),
            })?;
        }
        Ok(())
    }

    /// A partition's log, if all nodes run and have the same. `None` if no node has it.
    fn find_log(&mut self, side: Side, topic: &str, index: i32) -> Result<Option<Content>, String> {
        let cluster = self.side(side);
        let mut logs = Vec::<Content>::new();
        for host in &mut cluster.hosts {
            let process = host.process.as_mut().filter(|process| process.node.status().is_ready());
            let all = process.ok_or_else(|| format!("a node of the {side:?} is down"))?.store.contents();
            logs.extend(all.into_iter().find(|log| log.name.topic == topic && log.name.partition == index));
        }
        if !logs.is_empty() && logs.len() != NODES {
            return Err(format!("{topic}-{index} has {} replicas on the {side:?}", logs.len()));
        }
        let compare = if cluster.invariants.is_compacted(topic) { compare_keys } else { compare };
        for (host, log) in logs.iter().enumerate().skip(1) {
            compare((0, &logs[0]), (host, log)).map_err(|what| format!("on the {side:?}, {what}"))?;
        }
        Ok(logs.pop())
    }

    pub(super) fn log(&mut self, side: Side, topic: &str, index: i32) -> Result<Content, String> {
        self.find_log(side, topic, index)?.ok_or_else(|| format!("the {side:?} lacks {topic}-{index}"))
    }

    /// Waits until a partition is the same on all six nodes, and has no open transaction. Returns each cluster's log,
    /// or nothing if neither has the topic.
    fn await_copy(&mut self, topic: &str, index: i32) -> Result<Vec<Content>, String> {
        self.retry(|pair| {
            let logs = match (pair.find_log(Side::Source, topic, index)?, pair.find_log(Side::Target, topic, index)?) {
                (None, None) => return Ok(Vec::new()),
                (Some(primary), Some(standby)) => [primary, standby],
                _ => return Err(format!("only one cluster has {topic}-{index}")),
            };
            let [primary, standby] = &logs;
            let is_same = match pair.source.invariants.is_compacted(topic) {
                true => last_values(primary) == last_values(standby),
                false => visible(primary) == visible(standby),
            };
            if !is_same || primary.end != standby.end {
                let both = logs.each_ref().map(|log| (log.start..log.end, visible(log)));
                return Err(format!("{topic}-{index} differs on the primary and the standby: {both:?}"));
            }
            if outcomes(primary, primary.start).iter().any(|(header, _, outcome)| outcome.is_none() && header.count > 0)
            {
                return Err(format!("{topic}-{index} has an open transaction"));
            }
            Ok(Vec::from(logs))
        })
    }

    /// Reads every replica with `read_committed`, which depends on the indexes that a truncation leaves.
    fn check_consumers(&mut self) -> Result<(), String> {
        // The mirror's check reads the target, so the clusters change places twice.
        for side in [Side::Target, Side::Source] {
            self.await_topics()?;
            for partition in [(0, 0), (0, 1), (1, 0)] {
                self.check_read_committed(partition)
                    .map_err(|what| format!("{partition:?} on the {side:?}: {what}"))?;
            }
            std::mem::swap(&mut self.source, &mut self.target);
            std::mem::swap(&mut self.link, &mut self.reverse_link);
        }
        Ok(())
    }

    fn check_read_only(&mut self, side: Side, place: Place) -> Result<(), String> {
        let is_accepted = self.retry(|pair| match pair.try_produce((side, place), "refused", "refused", None) {
            Some(ErrorCode::None) => Ok(true),
            Some(ErrorCode::PolicyViolation) => Ok(false),
            code => Err(format!("a write to {place:?} on the passive {side:?} gets {code:?}")),
        })?;
        if is_accepted { Err(format!("the passive {side:?} accepts a write to {place:?}")) } else { Ok(()) }
    }
}

impl Model {
    pub fn check(&mut self, pair: &mut Pair, active: Side) -> Result<(), String> {
        pair.trace(&format!("checks with the {active:?} active"));
        self.saved = 0;
        for place @ (topic, index) in PARTITIONS.into_iter().chain([(SCHEMAS, 0)]) {
            pair.check_read_only(other(active), place)?;
            let logs = pair.await_copy(topic, index)?;
            assert!(!logs.is_empty(), "neither cluster has {topic}");
            let saved = pair.await_copy(&saved_topic(topic), index)?.first().map(visible).unwrap_or_default();
            self.saved += saved.len();
            for (side, log) in SIDES.into_iter().zip(&logs) {
                let result = if topic == SCHEMAS {
                    self.check_schemas(log)
                } else {
                    self.check_records(place, log, &numbers(&saved))
                };
                result.map_err(|what| format!("{topic}-{index} on the {side:?}: {what}"))?;
            }
        }
        for side in SIDES {
            let log = pair.retry(|pair| pair.log(side, PLAIN, 0))?;
            for group in GROUPS {
                self.check_position(pair, side, group, &log)?;
            }
            // The passive cluster follows at its next sync.
            pair.retry(|pair| self.check_rights(&pair.users(side)?, side))?;
        }
        pair.check_consumers()
    }

    /// Reads the active cluster, from a broker that has the last changes to the rights.
    pub fn readers(&self, pair: &mut Pair, active: Side) -> Result<Readers, String> {
        pair.retry(|pair| {
            let readers = pair.readers(active)?;
            self.check_rights(&readers.users, active).map(|()| readers)
        })
    }

    fn check_records(&self, place: Place, log: &Content, saved: &BTreeSet<u64>) -> Result<(), String> {
        let kept = numbers(&visible(log));
        let is_saved = |number: &u64| saved.contains(number) && self.at_risk.contains(number);
        if let Some(number) = kept.union(saved).find(|number| self.aborted.contains(*number)) {
            return Err(format!("aborted record {number} is visible: the topic has {kept:?}, and {saved:?} are saved"));
        }
        for (number, _) in self.acked.iter().filter(|(_, other)| **other == place) {
            if !kept.contains(number) && !is_saved(number) {
                return Err(format!("record {number} is missing: the topic has {kept:?}, and {saved:?} are saved"));
            }
        }
        let last = last_values(log);
        for (key, number) in self.latest.iter().filter(|_| place.0 == COMPACTED) {
            if last.get(key) != Some(&number.to_string()) && !is_saved(number) {
                return Err(format!("{key} is {:?} and not {number}, and {saved:?} are saved", last.get(key)));
            }
        }
        Ok(())
    }

    fn check_schemas(&self, log: &Content) -> Result<(), String> {
        let mut lost = self.schemas.clone();
        for version in schema_versions(log) {
            let id = version["id"].as_u64().unwrap_or(0);
            if version["schema"] != schema_text(id) {
                return Err(format!("schema ID {id} has a second meaning: {version}"));
            }
            lost.remove(&id);
        }
        if lost.is_empty() { Ok(()) } else { Err(format!("schema IDs {lost:?} are lost")) }
    }

    /// Returns the group's position, if it has processed every record below it.
    pub fn check_position(
        &self,
        pair: &mut Pair,
        side: Side,
        group: &'static str,
        log: &Content,
    ) -> Result<Offset, String> {
        let position = pair.position(side, group)?;
        if position > log.end {
            return Err(format!("{group} is at {position} on the {side:?}, whose log ends at {}", log.end));
        }
        let is_skipped =
            |record: &Visible| record.offset < position && !self.processed.contains(&(group, record.value.clone()));
        match visible(log).into_iter().find(is_skipped) {
            Some(record) => Err(format!("{group} is at {position} on the {side:?}, and skips {record:?}")),
            None => Ok(position),
        }
    }

    fn check_rights(&self, users: &BTreeSet<u64>, side: Side) -> Result<(), String> {
        if let Some(user) = users.intersection(&self.revoked).next() {
            return Err(format!("the {side:?} has the revoked ACL of user {user}"));
        }
        match self.granted.difference(&self.at_risk).find(|user| !users.contains(*user)) {
            Some(user) => Err(format!("the {side:?} lacks the ACL of user {user}")),
            None => Ok(()),
        }
    }
}
