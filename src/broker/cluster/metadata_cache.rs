//! The client's view of brokers, their endpoints and partition leaders: the metadata image, corrected by local state
//! (this node's bound ports and whether its logs are online).

use crate::broker::context::NodeState;
use crate::broker::{Endpoint, MetadataLog, Replicas};
use kq_base::types::{Epoch, ErrorCode, LogId, Millis, NodeId, Partition, TopicId};
use kq_meta::{Image, NO_LEADER, PartitionImage, TopicImage, directory};
use std::collections::BTreeSet;

/// How long a broker counts as just failed. librdkafka asks about a lost leader once a second.
const RECENT_FAILURE_MS: Millis = 2_000;

/// A read-only view of the cluster for request handlers.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MetadataCache<'a> {
    pub(in crate::broker) state: &'a NodeState,
    pub(in crate::broker) replicas: &'a Replicas,
    pub(in crate::broker) metadata: &'a MetadataLog,
}

/// A broker as clients of one listener see it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LiveBroker {
    pub id: NodeId,
    /// The advertised address of that listener.
    pub endpoint: Endpoint,
    /// `broker.rack`.
    pub rack: Option<String>,
    /// A fenced broker leads no partitions and is listed only for clients that ask for fenced brokers.
    pub fenced: bool,
}

/// A partition as clients of one listener see it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PartitionMetadata {
    /// [`ErrorCode::None`], or the reason that no leader is available.
    pub code: ErrorCode,
    /// -1 if no leader is available.
    pub leader: NodeId,
    pub offline: Vec<NodeId>,
}

/// Collects the new leaders that one response refers to, so that each endpoint is listed once (KIP-951). The list of
/// live brokers is built on the first lookup.
#[derive(Debug)]
pub(crate) struct LeaderHints<'a> {
    cache: MetadataCache<'a>,
    listener: usize,
    live_brokers: Option<Vec<LiveBroker>>,
    referenced: BTreeSet<NodeId>,
}

impl LeaderHints<'_> {
    /// The leader and leader epoch of a partition, for a client that mistook this broker for the leader. `None` unless
    /// the leader is another live broker.
    pub(crate) fn leader_of(&mut self, topic: TopicId, index: Partition) -> Option<(NodeId, Epoch)> {
        let cache = self.cache;
        let partition = cache.state.image.partition(topic, index)?;
        let live = self.live_brokers.get_or_insert_with(|| cache.live_brokers(self.listener));
        let is_leader_live =
            partition.leader != cache.state.node && live.iter().any(|other| other.id == partition.leader);
        is_leader_live.then(|| {
            self.referenced.insert(partition.leader);
            (partition.leader, partition.leader_epoch)
        })
    }

    /// The brokers returned by `leader_of` so far.
    pub(crate) fn referenced(self) -> impl Iterator<Item = LiveBroker> {
        let referenced = self.referenced;
        self.live_brokers.into_iter().flatten().filter(move |broker| referenced.contains(&broker.id))
    }
}

impl<'a> MetadataCache<'a> {
    /// The log of a partition, by topic id.
    ///
    /// # Errors
    /// UNKNOWN_TOPIC_OR_PARTITION if the partition does not exist, NOT_LEADER_OR_FOLLOWER if this node has no replica.
    pub(crate) fn log_of(self, topic: TopicId, partition: Partition) -> Result<LogId, ErrorCode> {
        self.replicas.find(topic, partition).ok_or_else(|| match self.state.image.partition(topic, partition) {
            Some(_) => ErrorCode::NotLeaderOrFollower,
            None => ErrorCode::UnknownTopicOrPartition,
        })
    }

    /// The log of a partition, by topic name.
    ///
    /// # Errors
    /// As [`MetadataCache::log_of`].
    pub(crate) fn log_of_name(self, topic: &str, partition: Partition) -> Result<LogId, ErrorCode> {
        self.log_of(self.state.image.topic(topic).ok_or(ErrorCode::UnknownTopicOrPartition)?.id, partition)
    }

    /// Whether the local replica is in the ISR according to the image.
    pub(crate) fn is_in_sync(self, log: LogId) -> bool {
        let name = self.replicas.hosted(log).map(|hosted| &hosted.name);
        let known = name.and_then(|name| self.state.image.partition(name.topic_id, name.partition));
        known.is_some_and(|known| known.isr.contains(&self.state.node))
    }

    /// The image to validate changes against. On the active controller it includes uncommitted changes.
    pub(crate) fn latest_image(self) -> &'a Image {
        self.metadata.controller_image().unwrap_or(&self.state.image)
    }

    /// Registered brokers that have this listener, including fenced ones, sorted by id. This node is listed even before
    /// it has registered.
    pub(crate) fn brokers_of(self, listener: usize) -> Vec<LiveBroker> {
        let Some(name) = self.state.settings.listeners.get(listener).map(|listener| listener.name.as_str()) else {
            return Vec::new();
        };
        let mut brokers: Vec<LiveBroker> = self
            .state
            .image
            .brokers()
            .filter_map(|broker| {
                let (host, port) = broker.endpoint(name)?;
                let endpoint = Endpoint { host: host.to_owned(), port };
                Some(LiveBroker { id: broker.id, endpoint, rack: broker.rack.clone(), fenced: broker.fenced })
            })
            .collect();
        let at = brokers.binary_search_by_key(&self.state.node, |broker| broker.id);
        if let Some(endpoint) = self.state.endpoints.get(listener).cloned() {
            match at {
                // The registration may be from a previous process with different ports.
                Ok(at) => brokers[at].endpoint = endpoint,
                Err(at) => {
                    let rack = self.state.settings.rack.clone();
                    brokers.insert(at, LiveBroker { id: self.state.node, endpoint, rack, fenced: false });
                }
            }
        }
        // If every broker is fenced, report this one as live, since it is responding.
        if brokers.iter().all(|broker| broker.fenced) {
            brokers.iter_mut().filter(|broker| broker.id == self.state.node).for_each(|broker| broker.fenced = false);
        }
        brokers
    }

    /// The unfenced brokers that have this listener, sorted by id.
    pub(crate) fn live_brokers(self, listener: usize) -> Vec<LiveBroker> {
        let mut brokers = self.brokers_of(listener);
        brokers.retain(|broker| !broker.fenced);
        brokers
    }

    /// The fenced brokers with this listener that have just failed, sorted by id.
    pub(crate) fn recently_failed_brokers(self, listener: usize) -> Vec<LiveBroker> {
        let is_recent = |at: &Millis| self.state.now - at < RECENT_FAILURE_MS;
        if !self.state.failed_at.values().any(is_recent) {
            return Vec::new();
        }
        let mut brokers = self.brokers_of(listener);
        brokers.retain(|broker| broker.fenced && self.state.failed_at.get(&broker.id).is_some_and(is_recent));
        brokers
    }

    /// The controller id to report: the active controller if clients can reach it, otherwise this broker, which
    /// forwards controller requests.
    pub(crate) fn advertised_controller(self, live: &[LiveBroker]) -> NodeId {
        let known = self.metadata.controller(self.state.node).filter(|id| live.iter().any(|broker| broker.id == *id));
        known.unwrap_or(self.state.node)
    }

    /// Starts collecting leader hints for one response on `listener`.
    pub(crate) fn leader_hints(self, listener: usize) -> LeaderHints<'a> {
        LeaderHints { cache: self, listener, live_brokers: None, referenced: BTreeSet::new() }
    }

    /// The state of a partition as reported to clients that can reach the brokers in `living`.
    pub(crate) fn partition_metadata(
        self,
        topic: &TopicImage,
        index: Partition,
        partition: &PartitionImage,
        live: &[LiveBroker],
    ) -> PartitionMetadata {
        let is_live = |id: NodeId| live.iter().any(|broker| broker.id == id);
        // A local log in a failed directory is offline regardless of the image.
        let serves = self
            .log_of(topic.id, index)
            .map(|log| {
                self.replicas
                    .hosted(log)
                    .is_some_and(|hosted| hosted.leader().is_ok() && !hosted.suspension.is_stalled())
            })
            .unwrap_or(false);
        let lost = |id: NodeId| {
            let broker = self.state.image.broker(id);
            broker.is_some_and(|broker| !directory::is_online(partition.directory(id), &broker.log_dirs))
        };
        let down =
            |id: NodeId| !is_live(id) || lost(id) || (id == self.state.node && id == partition.leader && !serves);
        let offline: Vec<NodeId> = partition.replicas.iter().copied().filter(|id| down(*id)).collect();
        match partition.leader {
            leader if leader != NO_LEADER && !down(leader) => {
                PartitionMetadata { code: ErrorCode::None, leader, offline }
            }
            _ => PartitionMetadata { code: ErrorCode::LeaderNotAvailable, leader: NO_LEADER, offline },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::broker::Broker;
    use kq_base::types::Uuid;
    use kq_config::BrokerSettings;
    use kq_meta::{MetadataRecord, Registration};
    use std::sync::Arc;

    fn broker() -> Broker {
        let endpoints = vec![Endpoint { host: "h1".into(), port: 4444 }];
        Broker::new(Arc::new(BrokerSettings::default()), Uuid([7; 16]), endpoints, [1, 2])
    }

    fn ids(brokers: &[LiveBroker]) -> Vec<NodeId> {
        brokers.iter().map(|broker| broker.id).collect()
    }

    #[test]
    fn a_single_node_is_live_before_it_is_registered() {
        let broker = broker();
        let live = broker.cache().live_brokers(0);
        assert_eq!(ids(&live), [1]);
        assert_eq!(live[0].endpoint, Endpoint { host: "h1".into(), port: 4444 });
        assert_eq!(broker.cache().advertised_controller(&live), 1);
        assert_eq!(broker.cache().live_brokers(1), [], "the controller listener advertises no brokers");
    }

    fn register(broker: &mut Broker, id: NodeId, listener: &str) {
        let registration = Registration {
            id,
            endpoints: vec![(listener.to_owned(), format!("h{id}"), 9092)],
            rack: Some("r".into()),
            ..Registration::default()
        };
        broker.state.image.apply(&MetadataRecord::register(&registration, i64::from(id)));
        broker.state.image.apply(&MetadataRecord::unfence(id, i64::from(id)));
    }

    #[test]
    fn only_live_brokers_with_the_clients_listener_are_listed() {
        let mut broker = broker();
        register(&mut broker, 3, "PLAINTEXT");
        register(&mut broker, 0, "PLAINTEXT");
        register(&mut broker, 2, "INSIDE");
        assert_eq!(ids(&broker.cache().live_brokers(0)), [0, 1, 3]);
        broker.state.image.apply(&MetadataRecord::fence(3, 3));
        assert_eq!(ids(&broker.cache().live_brokers(0)), [0, 1]);
        assert_eq!(ids(&broker.cache().brokers_of(0)), [0, 1, 3]);
        register(&mut broker, 1, "PLAINTEXT");
        assert_eq!(broker.cache().live_brokers(0)[1].endpoint.port, 4444, "the port bound by this process");
        broker.state.image.apply(&MetadataRecord::fence(1, 1));
        assert_eq!(ids(&broker.cache().live_brokers(0)), [0]);
        broker.state.image.apply(&MetadataRecord::fence(0, 0));
        assert_eq!(ids(&broker.cache().live_brokers(0)), [1], "the responding broker is listed as live");
    }

    #[test]
    fn a_partition_has_a_leader_only_if_that_broker_is_live() {
        let mut broker = broker();
        register(&mut broker, 1, "PLAINTEXT");
        register(&mut broker, 2, "PLAINTEXT");
        let id = Uuid([9; 16]);
        broker.state.image.apply(&MetadataRecord::topic("t", id));
        broker.state.image.apply(&MetadataRecord::partition(id, 0, vec![2, 1]));
        broker.state.image.apply(&MetadataRecord::partition(id, 1, vec![1, 2]));
        let metadata_of = |broker: &Broker, index: Partition| {
            let topic = broker.state.image.topic_by_id(id).unwrap();
            broker.cache().partition_metadata(
                topic,
                index,
                &topic.partitions[index as usize],
                &broker.cache().live_brokers(0),
            )
        };
        assert_eq!(metadata_of(&broker, 0), PartitionMetadata { code: ErrorCode::None, leader: 2, offline: vec![] });
        // This node is the leader but has not opened the log.
        assert_eq!(
            metadata_of(&broker, 1),
            PartitionMetadata { code: ErrorCode::LeaderNotAvailable, leader: -1, offline: vec![1] }
        );
        let hints = |broker: &Broker, index: Partition| {
            let mut hints = broker.cache().leader_hints(0);
            let leaders = [index, index].map(|index| hints.leader_of(id, index));
            (leaders[1], hints.referenced().map(|leader| leader.endpoint.host).collect::<Vec<_>>())
        };
        assert_eq!(hints(&broker, 0), (Some((2, 0)), vec!["h2".to_owned()]));
        assert_eq!(hints(&broker, 1), (None, vec![]), "this broker is the leader");
        broker.state.image.apply(&MetadataRecord::fence(2, 2));
        assert_eq!(
            metadata_of(&broker, 0),
            PartitionMetadata { code: ErrorCode::LeaderNotAvailable, leader: -1, offline: vec![2] }
        );
        assert_eq!(hints(&broker, 0), (None, vec![]), "the leader is fenced");
    }
}
