//! [`ControllerContext`]: everything that a decision of the controller depends on.
//!
//! A decision is a function that takes the context and returns metadata records. One that takes `&ControllerContext`
//! changes nothing. One that takes `&mut` may also log, draw an id, apply records, or call a transition of a part. Each
//! part keeps its fields private and changes only itself.

use super::command::Refusal;
use super::commit_sets::VoterSupport;
use super::elect::{BuiltChange, Cleanness, Elections};
use super::handover::end_of_handover;
use super::history::history_records;
use super::observer::Observer;
use super::seeds::Seeds;
use super::sessions::BrokerSessions;
use super::topic_usage::usage_records;
use super::uncommitted::UncommittedMetadata;
use crate::config::BrokerSettings;
use crate::error::ErrorCode;
use crate::event::Level;
use crate::flow::Tuning;
use crate::meta::healing::HealthReport;
use crate::meta::{BrokerImage, Image, MetadataRecord, directory};
use crate::types::{Millis, NodeId, Uuid};
use std::sync::Arc;

#[derive(Debug)]
pub(crate) struct ControllerContext {
    pub(super) node: NodeId,
    pub(super) settings: Arc<BrokerSettings>,
    pub(super) tuning: Tuning,
    /// The time of the last command or tick.
    pub(super) now: Millis,
    pub(super) voter_support: VoterSupport,

    pub(super) metadata: UncommittedMetadata,
    pub(super) sessions: BrokerSessions,
    pub(super) elections: Elections,
    pub(super) observer: Observer,
    pub(super) seeds: Seeds,

    unclean_elections: u64,
    log_messages: Vec<(Level, String)>,
}

impl ControllerContext {
    pub(super) fn new(node: NodeId, settings: Arc<BrokerSettings>, seed: [u64; 2]) -> ControllerContext {
        ControllerContext {
            node,
            settings,
            tuning: Tuning::DEFAULT,
            now: 0,
            voter_support: VoterSupport::default(),
            metadata: UncommittedMetadata::default(),
            sessions: BrokerSessions::default(),
            elections: Elections::default(),
            observer: Observer::default(),
            seeds: Seeds::new(seed),
            unclean_elections: 0,
            log_messages: Vec::new(),
        }
    }

    /// The metadata, including the records that are not committed yet.
    pub(crate) fn image(&self) -> &Image {
        self.metadata.image()
    }

    /// Whether a broker may lead and be in sync. While no broker is registered, the local node counts as the only
    /// broker.
    pub(super) fn is_active_broker(&self, id: NodeId) -> bool {
        match self.image().broker(id) {
            Some(broker) => broker.is_active(),
            None => id == self.node && self.image().brokers().next().is_none(),
        }
    }

    pub(super) fn is_registered(&self, id: NodeId) -> bool {
        self.image().broker(id).is_some() || self.is_active_broker(id)
    }

    /// Whether a broker's log directory is online, as far as the controller knows.
    pub(super) fn is_directory_online(&self, id: NodeId, dir: Uuid) -> bool {
        self.image().broker(id).is_none_or(|broker| directory::is_online(dir, &broker.log_dirs))
    }

    /// Whether a replica may lead and be in sync.
    pub(super) fn may_serve(&self, id: NodeId, dir: Uuid) -> bool {
        self.is_active_broker(id) && self.is_directory_online(id, dir)
    }

    pub(super) fn check_broker_epoch(&self, id: NodeId, epoch: i64) -> Result<&BrokerImage, Refusal> {
        let stale = |message: String| Err(Refusal::new(ErrorCode::StaleBrokerEpoch, message));
        match self.image().broker(id) {
            Some(broker) if broker.epoch == epoch => Ok(broker),
            Some(broker) => {
                stale(format!("Expected broker epoch {}, but got broker epoch {epoch} instead.", broker.epoch))
            }
            None => stale(format!("No broker registration found for broker id {id}")),
        }
    }

    /// A broker's latest health report, unless it is stale.
    pub(super) fn report(&self, id: NodeId) -> Option<&HealthReport> {
        self.observer.report(self, id)
    }

    /// Applies records to the image and adds them to the next batch. Each is followed by the records that it implies for
    /// the topic's history, the topic's usage and a pending handover, so that no decision has to remember those.
    pub(super) fn apply(&mut self, records: Vec<MetadataRecord>) {
        for record in records {
            let history = [history_records(self, &record), usage_records(self, &record)].concat();
            let handover = end_of_handover(self.image(), &record);
            for record in std::iter::once(record).chain(history).chain(handover) {
                self.metadata.append(record);
            }
        }
    }

    /// Returns the records of a change. An unclean election is logged and counted.
    pub(super) fn accept_change(&mut self, topic: &str, change: BuiltChange) -> Vec<MetadataRecord> {
        if let (Some(record), Cleanness::Unclean) = (&change.record, change.cleanness) {
            let message = format!(
                "unclean election: broker {} is the new leader of {topic}-{}; any acknowledged records that it does \
                 not have are lost",
                record.leader, record.partition_id
            );
            self.log(Level::Error, message);
            self.unclean_elections += 1;
        }
        change.into_records(self.image())
    }

    pub(super) fn unclean_elections(&self) -> u64 {
        self.unclean_elections
    }

    pub(super) fn log(&mut self, level: Level, message: String) {
        self.log_messages.push((level, message));
    }

    pub(super) fn take_log_messages(&mut self) -> Vec<(Level, String)> {
        std::mem::take(&mut self.log_messages)
    }
}
