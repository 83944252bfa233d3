//! Decides which dead letters a redrive believes.
//!
//! A user who may write to the dead-letter topic can write any headers and any copy, and a redrive writes with the
//! operator's rights. So a dead letter counts only if the cluster confirms it, or the operator names its topic.

use super::origin::Origin;
use super::skipped::Reason;
use crate::admin::groups::share::share_offsets_of;
use crate::connection::Kafka;
use kq_base::collections::CollectSet;
use kq_cli_base::failure::Failure;
use kq_config::excerpt;
use std::collections::BTreeSet;

/// What the operator has decided about dead letters that are not sent by default.
#[derive(Debug, Default)]
pub struct Trust {
    /// Those that the cluster does not confirm are sent if they name one of these topics.
    pub topics: Vec<String>,
    /// The others are skipped instead of ending the run.
    pub skips_others: bool,
    /// Records of aborted transactions are sent, and come back as ordinary records.
    pub includes_aborted: bool,
    /// Records are sent although they replace newer values in a compacted topic.
    pub overwrites: bool,
}

impl Trust {
    pub(super) fn allowed_reasons(&self) -> Vec<Reason> {
        let flags = [(Reason::Aborted, self.includes_aborted), (Reason::Superseded, self.overwrites)];
        let given = flags.into_iter().filter(|(_, is_given)| *is_given).map(|(reason, _)| reason);
        given.chain(self.topics.iter().cloned().map(Reason::Unconfirmed)).collect()
    }
}

#[derive(Clone, Copy)]
pub(super) enum Unconfirmed {
    TopicNotRead,
    CopyDiffers,
    RecordMayDiffer,
}

/// Applies a [`Trust`] during one run.
pub(super) struct Verifier<'a> {
    group: &'a str,
    trust: &'a Trust,
    /// The topics in which the group has a start offset. A subscription alone, which needs no `READ`, sets none.
    topics_read: Option<BTreeSet<String>>,
    pub skipped: u64,
}

impl<'a> Verifier<'a> {
    pub(crate) fn new(group: &'a str, trust: &'a Trust) -> Verifier<'a> {
        Verifier { group, trust, topics_read: None, skipped: 0 }
    }

    pub(crate) fn reads_topic(&mut self, kafka: &mut Kafka, topic: &str) -> Result<bool, Failure> {
        if self.topics_read.is_none() {
            kafka.reset_deadline();
            let offsets = share_offsets_of(kafka, self.group)?;
            offsets.failure.map_or(Ok(()), Err)?;
            self.topics_read = Some(offsets.start_offsets.into_keys().map(|(topic, _)| topic).collect_set());
        }
        Ok(self.topics_read.as_ref().is_some_and(|topics| topics.contains(topic)))
    }

    pub(crate) fn is_named(&self, topic: &str) -> bool {
        self.trust.topics.iter().any(|named| named == topic)
    }

    /// Skips a dead letter, or ends the run.
    pub(crate) fn refuse(&mut self, origin: &Origin, reason: Unconfirmed) -> Result<(), Failure> {
        if self.trust.skips_others {
            self.skipped += 1;
            return Ok(());
        }
        let topic = excerpt(&origin.partition.0);
        let index = origin.partition.1;
        let offset = origin.offset;
        let why = match reason {
            Unconfirmed::TopicNotRead => format!("group {} has no start offset in that topic", self.group),
            Unconfirmed::RecordMayDiffer => {
                "the record there may be another, because it is newer or the topic was recreated".to_owned()
            }
            Unconfirmed::CopyDiffers => "its copy does not match the topic, which may have been recreated".to_owned(),
        };
        let message = format!("a dead letter names {topic}-{index} at offset {offset}, but {why}");
        Err(Failure::new("UNCONFIRMED_DEAD_LETTER", message).hint(
            "check who wrote it; `kq group redrive` sends such records with --topic TOPIC, and skips them with \
             --skip-unconfirmed",
        ))
    }
}
