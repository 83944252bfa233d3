//! Client that fetches the metadata of all topics from random brokers, so that their views can be compared.

use crate::workloads::client::{Client, Cx, read};
use kq::api::metadata::{MetadataRequest, MetadataResponse};
use kq_base::types::{Epoch, Millis, NodeId, TopicId};

const METADATA_VERSION: i16 = 12;

/// A partition, as one broker reported it.
pub struct PartitionView {
    pub topic: String,
    pub id: TopicId,
    pub partition: i32,
    /// Its leader, -1 for none.
    pub leader: NodeId,
    pub epoch: Epoch,
    /// All replicas, in sync or not.
    pub replicas: Vec<NodeId>,
    pub isr: Vec<NodeId>,
}

impl PartitionView {
    /// Whether it has a leader, and all replicas are in sync.
    pub fn is_fully_replicated(&self) -> bool {
        self.leader >= 0 && self.isr.len() == self.replicas.len()
    }
}

/// One broker's Metadata response.
pub struct MetadataView {
    /// Time of the request.
    pub asked_at: Millis,
    /// Number of brokers listed.
    pub brokers: usize,
    /// Partitions, ordered by topic and index.
    pub partitions: Vec<PartitionView>,
}

#[derive(Default)]
pub struct Observer {
    asked_at: Option<Millis>,
    view: Option<MetadataView>,
}

impl Observer {
    /// Returns the response received since the last call.
    pub fn take_view(&mut self) -> Option<MetadataView> {
        self.view.take()
    }
}

/// Converts a Metadata response.
pub fn metadata_view(response: &MetadataResponse<'_>, asked_at: Millis) -> MetadataView {
    let mut partitions = Vec::new();
    for topic in response.topics.iter().filter(|topic| topic.error_code == 0) {
        let name = topic.name.as_ref().map(|name| name.to_string()).unwrap_or_default();
        partitions.extend(topic.partitions.iter().map(|part| PartitionView {
            topic: name.clone(),
            id: topic.topic_id,
            partition: part.partition_index,
            leader: part.leader_id,
            epoch: part.leader_epoch,
            replicas: part.replica_nodes.clone(),
            isr: part.isr_nodes.clone(),
        }));
    }
    MetadataView { asked_at, brokers: response.brokers.len(), partitions }
}

impl Client for Observer {
    fn act(&mut self, cx: &mut Cx<'_>) {
        if self.asked_at.is_none() {
            self.asked_at = Some(cx.now);
            cx.send(METADATA_VERSION, &MetadataRequest { topics: None, ..Default::default() });
        }
    }

    fn reply(&mut self, cx: &mut Cx<'_>, bytes: &[u8]) {
        let asked_at = self.asked_at.take().unwrap_or(cx.now);
        let response: MetadataResponse<'_> = read(bytes, METADATA_VERSION);
        self.view = Some(metadata_view(&response, asked_at));
        cx.hang_up = Some((5 + cx.rng.below(40)) * cx.pace);
    }

    fn disconnected(&mut self) {
        self.asked_at = None;
    }

    fn name(&self) -> String {
        "the observer".to_owned()
    }
}
