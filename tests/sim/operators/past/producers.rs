//! Checks that a replica which has copied a log has its leader's producers: none that had expired, and all others.

use super::Past;
use crate::workloads::client::{frame, read};
use crate::workloads::observer::PartitionView;
use crate::world::Cluster;
use kq::api::describe_producers::{DescribeProducersRequest, DescribeProducersResponse, TopicRequest};
use kq_base::types::{NodeId, Partition, ProducerId};
use std::collections::{BTreeMap, BTreeSet};

const DESCRIBE_VERSION: i16 = 0;

/// The producers of a partition before it is copied. Any of its replicas may lead during the copy.
pub(super) struct ProducersBefore {
    topic: String,
    partition: Partition,
    by_replica: BTreeMap<NodeId, BTreeSet<ProducerId>>,
}

impl Past {
    /// Asks the running replicas of these partitions. The workloads' topics are left out, because their producers change.
    pub(super) fn note_producers(&self, cluster: &mut Cluster, partitions: &[PartitionView]) -> Vec<ProducersBefore> {
        let mut noted = Vec::new();
        for view in partitions.iter().filter(|it| Past::is_own_topic(&it.topic)) {
            let running = view.replicas.iter().filter(|broker| self.brokers.contains(broker));
            let answers: Option<BTreeMap<_, _>> =
                running.map(|broker| Some((*broker, self.producers_of(cluster, *broker, view)?))).collect();
            if let Some(by_replica) = answers.filter(|it| !it.is_empty()) {
                noted.push(ProducersBefore { topic: view.topic.clone(), partition: view.partition, by_replica });
            }
        }
        noted
    }

    /// Checks the replicas that have joined since [`Past::note_producers`]. They must be in sync.
    pub(super) fn check_copied_producers(&mut self, cluster: &mut Cluster, noted: &[ProducersBefore]) {
        for before in noted {
            let partitions = self.partitions(cluster);
            let is_same = |it: &&PartitionView| it.topic == before.topic && it.partition == before.partition;
            let Some(view) = partitions.iter().find(is_same) else { continue };
            for broker in view.replicas.iter().filter(|broker| !before.by_replica.contains_key(*broker)) {
                self.check_copy(cluster, before, view, *broker);
            }
        }
    }

    fn check_copy(&mut self, cluster: &mut Cluster, before: &ProducersBefore, view: &PartitionView, broker: NodeId) {
        let Some(copied) = self.producers_of(cluster, broker, view) else { return };
        let place = format!("{}-{} on n{broker}", view.topic, view.partition);
        for (offset, producer) in self.kept_batches(view) {
            let holders = before.by_replica.values().filter(|known| known.contains(&producer)).count();
            if holders == 0 && copied.contains(&producer) {
                cluster.oracle.violated(format!("a copy revives an expired producer: {producer} of {place}"));
            }
            if holders < before.by_replica.len() {
                continue;
            }
            if !copied.contains(&producer) {
                cluster.oracle.violated(format!("a copy forgets an active producer: {producer} of {place}"));
            }
            if view.leader == broker && self.produce_batch(cluster, &view.topic, view.partition, producer) != offset {
                cluster.oracle.violated(format!("a copy stores a retry again: offset {offset} of {place}"));
            }
        }
    }

    fn producers_of(
        &self,
        cluster: &mut Cluster,
        broker: NodeId,
        view: &PartitionView,
    ) -> Option<BTreeSet<ProducerId>> {
        let topics = vec![TopicRequest { name: view.topic.as_str().into(), partition_indexes: vec![view.partition] }];
        let bytes = self.send_to(cluster, broker, frame(DESCRIBE_VERSION, &DescribeProducersRequest { topics }))?;
        let response: DescribeProducersResponse<'_> = read(&bytes, DESCRIBE_VERSION);
        let result = &response.topics[0].partitions[0];
        if result.error_code != 0 {
            return None;
        }
        Some(result.active_producers.iter().map(|it| it.producer_id).collect())
    }
}
