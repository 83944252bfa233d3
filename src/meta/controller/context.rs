//! What the controller lends to its components: self-healing, elections and the observer. They see nothing else of it.

use super::Controller;
use super::elect::{BuiltChange, Cleanness};
use super::replication_policy::ReplicationPolicy;
use crate::config::BrokerSettings;
use crate::event::Level;
use crate::flow::Tuning;
use crate::meta::healing::HealthReport;
use crate::meta::{Image, MetadataRecord};
use crate::types::{Millis, NodeId, Partition, Uuid};

/// The methods without a comment are those of [`Controller`].
pub(super) trait Context {
    /// The time of the current command or tick.
    fn now(&self) -> Millis;
    fn settings(&self) -> &BrokerSettings;
    fn tuning(&self) -> &Tuning;
    /// The metadata, with the records that are not committed yet.
    fn image(&self) -> &Image;
    /// A broker's latest health report, unless it is stale.
    fn report(&self, id: NodeId) -> Option<&HealthReport>;
    fn is_active_broker(&self, id: NodeId) -> bool;
    fn is_registered(&self, id: NodeId) -> bool;
    fn is_directory_online(&self, id: NodeId, directory: Uuid) -> bool;
    fn may_serve(&self, id: NodeId, directory: Uuid) -> bool;
    fn has_recent_heartbeat(&self, id: NodeId) -> bool;
    /// For how long each broker has been unfenced under this controller.
    fn serving_ms(&self) -> Vec<(NodeId, Millis)>;
    fn replication_policy(&self, topic: &str) -> ReplicationPolicy;
    fn apply(&mut self, records: Vec<MetadataRecord>);
    fn log(&mut self, level: Level, message: String);
    fn reassign_for_healing(
        &mut self,
        topic: String,
        index: Partition,
        target: Vec<NodeId>,
    ) -> Option<Vec<MetadataRecord>>;

    /// Returns the records of a change. An unclean election is logged and counted.
    fn accept_change(&mut self, topic: &str, change: BuiltChange) -> Vec<MetadataRecord>;
}

impl Context for Controller {
    fn now(&self) -> Millis {
        self.now
    }

    fn settings(&self) -> &BrokerSettings {
        &self.settings
    }

    fn tuning(&self) -> &Tuning {
        &self.tuning
    }

    fn image(&self) -> &Image {
        &self.state
    }

    fn report(&self, id: NodeId) -> Option<&HealthReport> {
        self.observer.report(self, id)
    }

    fn is_active_broker(&self, id: NodeId) -> bool {
        Controller::is_active_broker(self, id)
    }

    fn is_registered(&self, id: NodeId) -> bool {
        Controller::is_registered(self, id)
    }

    fn is_directory_online(&self, id: NodeId, directory: Uuid) -> bool {
        Controller::is_directory_online(self, id, directory)
    }

    fn may_serve(&self, id: NodeId, directory: Uuid) -> bool {
        Controller::may_serve(self, id, directory)
    }

    fn has_recent_heartbeat(&self, id: NodeId) -> bool {
        Controller::has_recent_heartbeat(self, id)
    }

    fn serving_ms(&self) -> Vec<(NodeId, Millis)> {
        self.sessions.iter().map(|(id, session)| (*id, self.now.saturating_sub(session.serving_since))).collect()
    }

    fn replication_policy(&self, topic: &str) -> ReplicationPolicy {
        Controller::replication_policy(self, topic)
    }

    fn apply(&mut self, records: Vec<MetadataRecord>) {
        Controller::apply(self, records);
    }

    fn log(&mut self, level: Level, message: String) {
        Controller::log(self, level, message);
    }

    fn reassign_for_healing(
        &mut self,
        topic: String,
        index: Partition,
        target: Vec<NodeId>,
    ) -> Option<Vec<MetadataRecord>> {
        Controller::reassign_for_healing(self, topic, index, target)
    }

    fn accept_change(&mut self, topic: &str, change: BuiltChange) -> Vec<MetadataRecord> {
        if let (Some(record), Cleanness::Unclean) = (&change.record, change.cleanness) {
            let message = format!(
                "unclean election: broker {} is the new leader of {topic}-{}; any acknowledged records that it does \
                 not have are lost",
                record.leader, record.partition_id
            );
            self.log(Level::Error, message);
            self.unclean_elections += 1;
        }
        change.into_records(&self.state)
    }
}
