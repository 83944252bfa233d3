//! [`ControllerContext`]: everything that a decision of the controller depends on.
//!
//! A decision is a function that takes the context and returns metadata records. One that takes `&ControllerContext`
//! changes nothing. One that takes `&mut` may also call the transitions in the last `impl` of this file, such as
//! [`apply`](ControllerContext::apply). The fields are visible only in this folder, so no other decision can move the
//! clock, end a session, or put a record in the image without the records that it implies.

use crate::commit_set::FinalEnds;
use crate::controller::command::Refusal;
use crate::controller::elect::{BuiltChange, Cleanness, Elections};
use crate::controller::handover::{StopOffers, end_of_handover};
use crate::controller::history::history_records;
use crate::controller::observer::Observer;
use crate::controller::seeds::Seeds;
use crate::controller::sessions::BrokerSessions;
use crate::controller::topic_usage::usage_records;
use crate::controller::uncommitted::UncommittedMetadata;
use crate::controller::voter_support::QuorumSupport;
use crate::healing::HealthReport;
use crate::{BrokerImage, Image, MetadataRecord, directory};
use kq_base::event::Level;
use kq_base::types::{ErrorCode, Millis, NodeId, Uuid};
use kq_config::BrokerSettings;
use kq_flow::Tuning;
use kq_placement::UsableBroker;
use std::sync::Arc;

#[derive(Debug)]
pub struct ControllerContext {
    pub(super) node: NodeId,
    pub(super) settings: Arc<BrokerSettings>,
    pub(super) tuning: Tuning,
    pub(super) now: Millis,
    pub(super) voter_support: QuorumSupport,

    pub(super) metadata: UncommittedMetadata,
    pub(super) sessions: BrokerSessions,
    pub(super) elections: Elections,
    pub(super) observer: Observer,
    seeds: Seeds,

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
            voter_support: QuorumSupport::default(),
            metadata: UncommittedMetadata::default(),
            sessions: BrokerSessions::default(),
            elections: Elections::default(),
            observer: Observer::default(),
            seeds: Seeds::new(seed),
            unclean_elections: 0,
            log_messages: Vec::new(),
        }
    }

    pub(super) fn unclean_elections(&self) -> u64 {
        self.unclean_elections
    }

    pub(super) fn take_log_messages(&mut self) -> Vec<(Level, String)> {
        std::mem::take(&mut self.log_messages)
    }
}

/// What a decision may read.
impl ControllerContext {
    pub(in crate::controller) fn node(&self) -> NodeId {
        self.node
    }

    pub(in crate::controller) fn settings(&self) -> &Arc<BrokerSettings> {
        &self.settings
    }

    pub(in crate::controller) fn tuning(&self) -> &Tuning {
        &self.tuning
    }

    /// The time of the last command or tick.
    pub(in crate::controller) fn now(&self) -> Millis {
        self.now
    }

    pub(in crate::controller) fn voter_support(&self) -> QuorumSupport {
        self.voter_support
    }

    pub(in crate::controller) fn sessions(&self) -> &BrokerSessions {
        &self.sessions
    }

    pub(in crate::controller) fn elections(&self) -> &Elections {
        &self.elections
    }

    pub(in crate::controller) fn observer(&self) -> &Observer {
        &self.observer
    }

    pub(in crate::controller) fn seeds(&self) -> &Seeds {
        &self.seeds
    }

    /// The metadata, including the records that are not committed yet.
    pub fn image(&self) -> &Image {
        self.metadata.image()
    }

    /// Whether a broker may lead and be in sync. While no broker is registered, the local node counts as the only
    /// broker.
    pub(in crate::controller) fn is_active_broker(&self, id: NodeId) -> bool {
        match self.image().broker(id) {
            Some(broker) => broker.is_active(),
            None => id == self.node && self.image().brokers().next().is_none(),
        }
    }

    pub(in crate::controller) fn is_registered(&self, id: NodeId) -> bool {
        self.image().broker(id).is_some() || self.is_active_broker(id)
    }

    /// Whether a broker's log directory is online, as far as the controller knows.
    pub(in crate::controller) fn is_directory_online(&self, id: NodeId, dir: Uuid) -> bool {
        self.image().broker(id).is_none_or(|broker| directory::is_online(dir, &broker.log_dirs))
    }

    /// Whether a replica may lead and be in sync.
    pub(in crate::controller) fn may_serve(&self, id: NodeId, dir: Uuid) -> bool {
        self.is_active_broker(id) && self.is_directory_online(id, dir)
    }

    pub(in crate::controller) fn check_broker_epoch(&self, id: NodeId, epoch: i64) -> Result<&BrokerImage, Refusal> {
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
    pub(in crate::controller) fn report(&self, id: NodeId) -> Option<&HealthReport> {
        self.observer.report(self, id)
    }
}

/// What a decision may change.
impl ControllerContext {
    /// Applies records to the image and adds them to the next batch. Each is followed by the records that it implies for
    /// the topic's history, the topic's usage and a pending handover, so that no decision has to remember those.
    pub(in crate::controller) fn apply(&mut self, records: Vec<MetadataRecord>) {
        for record in records {
            let history = [history_records(self, &record), usage_records(self, &record)].concat();
            let handover = end_of_handover(self.image(), &record);
            for record in std::iter::once(record).chain(history).chain(handover) {
                self.metadata.append(record);
            }
        }
    }

    /// Returns the records of a change. An unclean election is logged and counted.
    pub(in crate::controller) fn accept_change(&mut self, topic: &str, change: BuiltChange) -> Vec<MetadataRecord> {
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

    pub(in crate::controller) fn log(&mut self, level: Level, message: String) {
        self.log_messages.push((level, message));
    }

    /// Draws an id that no topic has.
    pub(in crate::controller) fn new_id(&mut self) -> Uuid {
        self.seeds.new_id(self.metadata.image())
    }

    /// Draws the replicas of new partitions from `brokers`, leader first.
    pub(in crate::controller) fn place_replicas(
        &mut self,
        brokers: Vec<UsableBroker>,
        partitions: usize,
        factor: usize,
    ) -> Result<Vec<Vec<NodeId>>, String> {
        self.seeds.place(brokers, partitions, factor)
    }

    /// Keeps a broker's offers until its heartbeat asks for a controlled shutdown.
    pub(in crate::controller) fn keep_stop_offers(&mut self, id: NodeId, offers: StopOffers) {
        self.sessions.set_stop_offers(id, offers);
    }

    /// Keeps a broker's final log ends for the elections that compare logs.
    pub(in crate::controller) fn keep_final_ends(&mut self, id: NodeId, ends: FinalEnds) {
        self.elections.set_final_ends(id, ends);
    }

    /// Has the next tick attempt unclean elections, because a setting may allow them now.
    pub(in crate::controller) fn retry_unclean_elections(&mut self) {
        self.elections.retry_unclean(self.now);
    }

    #[cfg(test)]
    pub(in crate::controller) fn advance_clock(&mut self, ms: Millis) {
        self.now += ms;
    }

    #[cfg(test)]
    pub(in crate::controller) fn take_pending_records(&mut self) -> Vec<MetadataRecord> {
        self.metadata.take_pending_records()
    }
}
