//! Counts the records that share groups have passed unprocessed and without a dead letter, since this broker started.
//!
//! A record is counted before its new state is stored, so a failure can count it twice, but never omits it.

use crate::broker::Cx;
use kq_base::event::Level;
use kq_base::monitoring::log_message::LogMessage;
use kq_base::types::{Millis, TopicId};
use kq_share::SharePartitionKey;
use kq_share::partition::Drops;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The number of pairs of a group and a topic that are remembered. The totals include the others.
const ENTRIES_MAX: usize = 2_000;
/// Minimum time between two log lines about one group's failed records in one topic.
const LOG_INTERVAL_MS: Millis = 10_000;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct DropCounts {
    pub deleted: u64,
    pub rejected: u64,
    pub exhausted: u64,
    pub compacted: u64,
}

impl DropCounts {
    /// Each count with the value of its label in the metrics.
    pub(crate) fn by_reason(self) -> [(&'static str, u64); 4] {
        [
            ("deleted", self.deleted),
            ("rejected", self.rejected),
            ("delivery_limit", self.exhausted),
            ("compacted", self.compacted),
        ]
    }

    fn add(&mut self, other: DropCounts) {
        self.deleted = self.deleted.saturating_add(other.deleted);
        self.rejected += other.rejected;
        self.exhausted += other.exhausted;
        self.compacted = self.compacted.saturating_add(other.compacted);
    }
}

#[derive(Debug, Default)]
pub(crate) struct TopicDrops {
    pub counts: DropCounts,
    pub last_at: Millis,
    pub last_deleted_at: Option<Millis>,
    logged_at: Option<Millis>,
}

#[derive(Debug, Default)]
pub(crate) struct DropLedger {
    totals: DropCounts,
    entries: BTreeMap<(Arc<str>, TopicId), TopicDrops>,
}

impl DropLedger {
    pub(crate) fn totals(&self) -> DropCounts {
        self.totals
    }

    /// By group, and then by topic.
    pub(crate) fn entries(&self) -> impl Iterator<Item = (&str, TopicId, &TopicDrops)> {
        self.entries.iter().map(|((group, topic), drops)| (&**group, *topic, drops))
    }

    pub(super) fn add(&mut self, cx: &mut Cx<'_, '_>, key: &SharePartitionKey, drops: Drops) {
        let Some(topic) = cx.image.topic_by_id(key.topic_id).filter(|_| drops != Drops::default()) else { return };
        let compacted = if cx.state.topic_settings(&topic.name).compact { drops.missing } else { 0 };
        let Drops { deleted, missing, rejected, exhausted } = drops;
        let counts = DropCounts { deleted: deleted + missing - compacted, rejected, exhausted, compacted };

        self.totals.add(counts);
        let id = (Arc::clone(&key.group), key.topic_id);
        if self.entries.len() >= ENTRIES_MAX && !self.entries.contains_key(&id) {
            let oldest = self.entries.iter().min_by_key(|(_, entry)| entry.last_at).map(|(id, _)| id.clone());
            self.entries.remove(&oldest.expect("the map is full"));
        }
        let entry = self.entries.entry(id).or_default();
        entry.counts.add(counts);
        entry.last_at = cx.now;
        if counts.deleted > 0 {
            entry.last_deleted_at = Some(cx.now);
        } else if rejected + exhausted == 0
            || entry.logged_at.is_some_and(|at| cx.now.saturating_sub(at) < LOG_INTERVAL_MS)
        {
            return;
        }
        entry.logged_at = Some(cx.now);
        let message = LogMessage::new("share group dropped records without a dead letter")
            .field("group", &key.group)
            .field("topic", &topic.name)
            .field("partition", key.partition)
            .field("deleted_total", entry.counts.deleted)
            .field("rejected_total", entry.counts.rejected)
            .field("delivery_limit_total", entry.counts.exhausted);
        cx.log(Level::Warn, message.finish());
    }
}
