//! Deprecated names that released code still uses. Each is exported at its original path.

use crate::event::{DisconnectReason, ZkEvent, ZkRequest};
use crate::meta::quorum::Quorum;
use crate::meta::zookeeper::ZkMetadataLog;
use crate::meta::{DirectoryAssignment, MetaLog, OngoingReassignment, PartitionImage, PartitionSelection};
use crate::types::{Millis, NodeId};

#[deprecated(note = "renamed to `zookeeper`")]
pub use crate::meta::zookeeper as ensemble;
#[deprecated(note = "renamed to `PartitionSelection`")]
pub type Chosen = PartitionSelection;
#[deprecated(note = "renamed to `OngoingReassignment`")]
pub type Ongoing = OngoingReassignment;
#[deprecated(note = "renamed to `DirectoryAssignment`")]
pub type Placing = DirectoryAssignment;
#[deprecated(note = "renamed to `static_config_features`")]
pub use crate::meta::static_config_features as told_by_file;

pub(crate) mod feature_items {
    use crate::meta::feature::{ELIGIBLE_LEADER_REPLICAS, Feature, GROUP};

    /// The features of release 0.1.0.
    #[deprecated(note = "use SUPPORTED, which lists every feature")]
    pub const FEATURES: [Feature; 2] = [ELIGIBLE_LEADER_REPLICAS, GROUP];
}

pub(crate) mod quorum_items {
    use crate::meta::quorum::NodeProgress;

    #[deprecated(note = "renamed to `VoterChangeError`")]
    pub use crate::meta::quorum::VoterChangeError as NotChanged;
    #[deprecated(note = "renamed to `has_zookeeper_marker`")]
    pub use crate::meta::quorum::has_zookeeper_marker as is_elsewhere;
    #[deprecated(note = "renamed to `zookeeper_marker`")]
    pub use crate::meta::quorum::zookeeper_marker as elsewhere;
    #[deprecated(note = "renamed to `NodeProgress`")]
    pub type Standing = NodeProgress;
}

pub(crate) mod zookeeper_items {
    use crate::meta::zookeeper::{ZkMetadataLog, ZkMetadataLogConfig};

    #[deprecated(note = "renamed to `ZkMetadataLogConfig`")]
    pub type EnsembleConfig = ZkMetadataLogConfig;
    #[deprecated(note = "renamed to `ZkMetadataLog`")]
    pub type Ensemble = ZkMetadataLog;
}

impl ZkMetadataLog {
    #[deprecated(note = "renamed to `handle_event`")]
    pub fn hear(&mut self, now: Millis, event: ZkEvent) {
        self.handle_event(now, event)
    }

    #[deprecated(note = "renamed to `take_requests`")]
    pub fn take_asks(&mut self) -> Vec<ZkRequest> {
        self.take_requests()
    }

    #[deprecated(note = "renamed to `become_candidate`")]
    pub fn stand(&mut self) {
        self.become_candidate()
    }
}

impl MetaLog {
    #[deprecated(note = "renamed to `take_zk_requests`")]
    pub fn take_asks(&mut self) -> Vec<ZkRequest> {
        self.take_zk_requests()
    }
}

impl PartitionImage {
    #[deprecated(note = "renamed to `replication_factor`")]
    pub fn copies(&self) -> usize {
        self.replication_factor()
    }

    #[deprecated(note = "renamed to `effective_min_isr`")]
    pub fn enough_in_sync(&self, min_isr: usize) -> usize {
        self.effective_min_isr(min_isr)
    }
}

impl Quorum {
    #[deprecated(note = "renamed to `on_request_connection_lost`")]
    pub fn turned_away(&mut self, node: NodeId, reason: DisconnectReason) {
        self.on_request_connection_lost(node, reason)
    }
}
