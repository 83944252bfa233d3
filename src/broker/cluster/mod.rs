//! This broker's place in the cluster: its lifecycle, its channel to the controller, and its view of the other nodes.

mod controller_channel;
mod encoded_topics;
mod health_reporter;
mod leadership_check;
mod lifecycle;
mod metadata_cache;
mod peer_addresses;
mod restart_probes;

pub(crate) use controller_channel::{ControllerChannel, ControllerRequest, RequestBody, ResponseMatch};
pub(crate) use encoded_topics::{EncodedTopic, EncodedTopics};
pub(crate) use leadership_check::LeadershipChecks;
pub(crate) use lifecycle::{BrokerLifecycle, NodeView};
pub(crate) use metadata_cache::{LiveBroker, MetadataCache};
pub(crate) use peer_addresses::PeerAddresses;
pub use restart_probes::{AfterRestart, BeforeRestart, PartitionSample};

#[derive(Debug)]
pub(crate) struct Cluster {
    pub lifecycle: BrokerLifecycle,
    pub channel: ControllerChannel,
    pub checks: LeadershipChecks,
    pub peers: PeerAddresses,
    pub reporter: health_reporter::HealthReporter,
    /// The unused part of this broker's block of producer ids.
    pub producer_ids: std::ops::Range<i64>,
}
