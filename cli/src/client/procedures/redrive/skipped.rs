//! Keeps the dead letters that a run has skipped available to a later one.
//!
//! Each [`Reason`] has a share group without members, whose start offsets are the first dead letters that were skipped for it. A
//! run that allows the reason goes back to them, sends only the dead letters to which it applies, and deletes the group.

use super::{load_offsets, store_offset};
use crate::admin::groups::{delete_groups, list_groups_unsorted};
use crate::connection::{Kafka, TopicPartition};
use crate::records::commits::{Committed, Offsets};
use kq_cli_base::failure::Failure;
use std::collections::BTreeMap;

/// Anyone who may write dead letters can name any number of topics in them.
const REASONS_MAX: usize = 100;

/// Why a record is sent only if the operator allows it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Reason {
    Aborted,
    /// Its key has a newer value in a compacted topic.
    Superseded,
    /// The cluster does not confirm a dead letter that names this topic.
    Unconfirmed(String),
}

impl Reason {
    pub(crate) fn progress_group(&self, group: &str) -> String {
        match self {
            Reason::Aborted => format!("kq-redrive-aborted.{group}"),
            Reason::Superseded => format!("kq-redrive-superseded.{group}"),
            Reason::Unconfirmed(topic) => format!("kq-redrive-unconfirmed.{group}/{topic}"),
        }
    }
}

/// Whether some dead letters of `group` wait for a run that allows their reason.
pub(super) fn has_skipped(kafka: &mut Kafka, group: &str) -> Result<bool, Failure> {
    let names = [Reason::Aborted, Reason::Superseded].map(|reason| reason.progress_group(group));
    let prefix = Reason::Unconfirmed(String::new()).progress_group(group);
    kafka.reset_deadline();
    let listed = list_groups_unsorted(kafka, &[], &[])?;
    Ok(listed.iter().any(|listing| names.contains(&listing.group) || listing.group.starts_with(&prefix)))
}

pub(super) struct Skipped<'a> {
    group: &'a str,
    is_dry_run: bool,
    /// The first skipped dead letters for the reasons that this run allows.
    allowed: BTreeMap<Reason, Offsets>,
    /// The same for the reasons for which this run has skipped one.
    refused: BTreeMap<Reason, Offsets>,
}

impl<'a> Skipped<'a> {
    pub(crate) fn load(
        kafka: &mut Kafka,
        group: &'a str,
        allowed: Vec<Reason>,
        is_dry_run: bool,
    ) -> Result<Skipped<'a>, Failure> {
        let mut skipped = Skipped { group, is_dry_run, allowed: BTreeMap::new(), refused: BTreeMap::new() };
        for reason in allowed {
            let offsets = load_offsets(kafka, &reason.progress_group(group))?;
            skipped.allowed.insert(reason, offsets);
        }
        Ok(skipped)
    }

    pub(crate) fn allows(&self, reason: &Reason) -> bool {
        self.allowed.contains_key(reason)
    }

    /// The first dead letter of a partition to which this run goes back.
    pub(crate) fn first(&self, partition: &TopicPartition) -> Option<i64> {
        self.allowed.values().filter_map(|offsets| Some(offsets.get(partition)?.offset)).min()
    }

    /// Whether a dead letter that an earlier run has passed was skipped for one of these reasons, which this run allows.
    pub(crate) fn is_waiting(&self, reasons: &[Reason], partition: &TopicPartition, offset: i64) -> bool {
        reasons.iter().filter_map(|reason| self.allowed.get(reason)?.get(partition)).any(|first| first.offset <= offset)
    }

    /// Call it before the progress passes the dead letter.
    pub(crate) fn keep(
        &mut self,
        kafka: &mut Kafka,
        reason: Reason,
        partition: &TopicPartition,
        offset: i64,
    ) -> Result<(), Failure> {
        let is_new = !self.refused.contains_key(&reason);
        let is_invented = matches!(&reason, Reason::Unconfirmed(topic)
            if kq_meta::check_topic_name(topic).is_err() || (is_new && self.refused.len() >= REASONS_MAX));
        if self.is_dry_run || is_invented {
            return Ok(());
        }
        let group = reason.progress_group(self.group);
        if is_new {
            self.refused.insert(reason.clone(), load_offsets(kafka, &group)?);
        }
        let firsts = self.refused.entry(reason).or_default();
        if firsts.get(partition).is_none_or(|first| first.offset > offset) {
            store_offset(kafka, &group, partition, offset)?;
            firsts.insert(partition.clone(), Committed::at(offset));
        }
        Ok(())
    }

    /// Forgets the dead letters that this run has sent.
    pub(crate) fn finish(&self, kafka: &mut Kafka) -> Result<(), Failure> {
        let done = self.allowed.iter().filter(|(_, offsets)| !self.is_dry_run && !offsets.is_empty());
        let groups: Vec<String> = done.map(|(reason, _)| reason.progress_group(self.group)).collect();
        kafka.reset_deadline();
        delete_groups(kafka, &groups)?.into_values().try_for_each(|deleted| deleted)
    }
}
