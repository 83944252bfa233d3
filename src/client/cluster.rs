//! Client-side cache of cluster metadata: brokers, topics and leaders.

use crate::api::metadata::MetadataResponse;
use kq_base::collections::{CollectMap, SharedSort};
use kq_base::types::{Epoch, ErrorCode, NodeId, TopicId};
use std::collections::BTreeMap;

/// A broker and its advertised address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Broker {
    pub id: NodeId,
    /// Host name or address.
    pub host: String,
    /// 0 if the broker advertised an invalid port.
    pub port: u16,
    /// The broker's `broker.rack`.
    pub rack: Option<String>,
}

/// Partition metadata from a Metadata response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Partition {
    pub index: i32,
    pub leader: Option<NodeId>,
    /// -1 if the Metadata version does not include the leader epoch.
    pub leader_epoch: Epoch,
    /// All replicas, preferred leader first.
    pub replicas: Vec<NodeId>,
    /// In-sync replicas.
    pub isr: Vec<NodeId>,
    /// Replicas whose broker or log directory is offline.
    pub offline: Vec<NodeId>,
    /// Partition-level error.
    pub error: ErrorCode,
}

/// Topic metadata from a Metadata response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Topic {
    pub name: String,
    /// Zero if the broker does not support topic ids.
    pub id: TopicId,
    /// Whether this is an internal topic, such as `__consumer_offsets`.
    pub internal: bool,
    /// Sorted by index.
    pub partitions: Vec<Partition>,
    /// Topic-level error.
    pub error: ErrorCode,
}

/// Cached cluster metadata.
#[derive(Clone, Debug, Default)]
pub struct Cluster {
    /// The cluster id, if the broker reports one.
    pub id: Option<String>,
    /// Destination of controller requests. In KRaft clusters this is an arbitrary broker, which forwards them.
    pub controller: Option<NodeId>,
    /// Brokers by id.
    pub brokers: BTreeMap<NodeId, Broker>,
    /// The topics requested so far, by name.
    pub topics: BTreeMap<String, Topic>,
}

impl Cluster {
    /// Updates the cache from a response. Replaces the brokers, the controller and the topics in the response, and
    /// keeps other topics.
    pub fn absorb(&mut self, response: &MetadataResponse<'_>) {
        self.id = response.cluster_id.as_ref().map(|id| id.to_string());
        self.controller = Some(response.controller_id).filter(|&id| id >= 0);
        self.brokers = response
            .brokers
            .iter()
            .map(|broker| {
                let known = Broker {
                    id: broker.node_id,
                    host: broker.host.to_string(),
                    port: u16::try_from(broker.port).unwrap_or(0),
                    rack: broker.rack.as_ref().map(|rack| rack.to_string()),
                };
                (known.id, known)
            })
            .collect_map();
        for topic in &response.topics {
            let Some(name) = &topic.name else { continue };
            let mut partitions: Vec<Partition> = topic
                .partitions
                .iter()
                .map(|partition| Partition {
                    index: partition.partition_index,
                    leader: Some(partition.leader_id).filter(|&id| id >= 0),
                    leader_epoch: partition.leader_epoch,
                    replicas: partition.replica_nodes.clone(),
                    isr: partition.isr_nodes.clone(),
                    offline: partition.offline_replicas.clone(),
                    error: ErrorCode::from_code(partition.error_code),
                })
                .collect();
            partitions.shared_sort_by_key(|partition| partition.index);
            let known = Topic {
                name: name.to_string(),
                id: topic.topic_id,
                internal: topic.is_internal,
                partitions,
                error: ErrorCode::from_code(topic.error_code),
            };
            self.topics.insert(known.name.clone(), known);
        }
    }

    /// Returns the leader of a partition.
    ///
    /// # Errors
    /// The topic's error, the partition's error, or `LEADER_NOT_AVAILABLE`.
    pub fn leader(&self, topic: &str, partition: i32) -> Result<&Broker, ErrorCode> {
        let topic = self.topics.get(topic).ok_or(ErrorCode::UnknownTopicOrPartition)?;
        if !topic.error.is_none() {
            return Err(topic.error);
        }
        // Indexes normally have no gaps, so the search is rarely needed.
        let direct = usize::try_from(partition).ok().and_then(|at| topic.partitions.get(at));
        let found = direct.into_iter().chain(&topic.partitions).find(|found| found.index == partition);
        let found = found.ok_or(ErrorCode::UnknownTopicOrPartition)?;
        match found.leader.and_then(|leader| self.brokers.get(&leader)) {
            Some(broker) => Ok(broker),
            None if found.error.is_none() => Err(ErrorCode::LeaderNotAvailable),
            None => Err(found.error),
        }
    }
}

impl Partition {
    /// Whether the ISR is smaller than the replica set.
    pub fn is_under_replicated(&self) -> bool {
        self.isr.len() < self.replicas.len()
    }
}
