//! The topics of the past, their records, and the steps that change them.

use super::Past;
use crate::workloads::client::{frame, read};
use crate::workloads::observer::PartitionView;
use crate::world::Cluster;
use kq::api::create_partitions::{CreatePartitionsAssignment, CreatePartitionsRequest, CreatePartitionsTopic};
use kq::api::create_topics::{CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig, CreateTopicsRequest};
use kq::api::delete_topics::{DeleteTopicState, DeleteTopicsRequest};
use kq::api::find_coordinator::FindCoordinatorRequest;
use kq::api::produce::{PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData};
use kq_base::record::{Builder, Codec, batches};
use kq_base::types::{Millis, NodeId, Offset, Partition, ProducerId};
use kq_base::wire::Records;
use kq_group::OFFSETS_TOPIC;
use kq_meta::ResourceType;

const CREATE_VERSION: i16 = 7;
const CREATE_PARTITIONS_VERSION: i16 = 3;
const DELETE_VERSION: i16 = 6;
const FIND_COORDINATOR_VERSION: i16 = 3;
const PRODUCE_VERSION: i16 = 9;
/// Longer than two retention checks.
const EXPIRY_MS: Millis = 320;
const PREFIX: &str = "past-";

pub(super) struct PastTopic {
    name: String,
    /// The acknowledged batches that must not expire. Each has a producer of its own.
    kept: Vec<(Partition, Offset, ProducerId)>,
}

impl Past {
    pub(super) fn create_offsets_topic(&mut self, cluster: &mut Cluster) {
        let request =
            frame(FIND_COORDINATOR_VERSION, &FindCoordinatorRequest { key: "past".into(), ..Default::default() });
        self.change(cluster, "the offsets topic is not created", &request, |view| {
            view.partitions.iter().any(|it| it.topic == OFFSETS_TOPIC)
        });
    }

    /// It may get the name of a deleted topic.
    pub(super) fn create_topic(&mut self, cluster: &mut Cluster) {
        let mut names = (0..).map(|number| format!("{PREFIX}{number}"));
        let name = names.find(|name| self.topics.iter().all(|it| it.name != *name)).expect("a free name");
        let assignments = vec![CreatableReplicaAssignment { partition_index: 0, broker_ids: self.draw_replicas() }];
        let configs = [("internal.segment.bytes", "400"), ("retention.ms", "-1")];
        let configs =
            configs.map(|(name, value)| CreatableTopicConfig { name: name.into(), value: Some(value.into()) });
        let topic = CreatableTopic {
            name: name.as_str().into(),
            num_partitions: -1,
            replication_factor: -1,
            assignments,
            configs: configs.to_vec(),
        };
        let request = frame(CREATE_VERSION, &CreateTopicsRequest { topics: vec![topic], ..Default::default() });
        self.change(cluster, "a topic is not created", &request, |view| {
            view.partitions.iter().any(|it| it.topic == name)
        });
        self.topics.push(PastTopic { name: name.clone(), kept: Vec::new() });
        self.produce(cluster, &name);
    }

    pub(super) fn delete_topic(&mut self, cluster: &mut Cluster, partition: &PartitionView) {
        self.topics.retain(|it| it.name != partition.topic);
        let topics = vec![DeleteTopicState { name: None, topic_id: partition.id }];
        let request = frame(DELETE_VERSION, &DeleteTopicsRequest { topics, ..Default::default() });
        self.change(cluster, "a topic is not deleted", &request, |view| {
            view.partitions.iter().all(|it| it.id != partition.id)
        });
    }

    pub(super) fn recreate_topic(&mut self, cluster: &mut Cluster) {
        if let Some(partition) = self.draw_topic(cluster).first() {
            self.delete_topic(cluster, partition);
        }
        self.create_topic(cluster);
    }

    /// Raises, lowers or keeps the replication factor.
    pub(super) fn move_replicas(&mut self, cluster: &mut Cluster) {
        let mut partitions = self.draw_topic(cluster);
        let count = self.draw_replicas().len();
        partitions.iter_mut().for_each(|it| it.replicas = self.draw_brokers(count));
        self.reassign(cluster, &partitions);
        if let Some(first) = partitions.first() {
            self.produce(cluster, &first.topic);
        }
    }

    pub(super) fn add_partition(&mut self, cluster: &mut Cluster) {
        let partitions = self.draw_topic(cluster);
        let Some(first) = partitions.first().filter(|it| it.replicas.len() <= self.brokers.len()) else { return };
        let assignment = CreatePartitionsAssignment { broker_ids: self.draw_brokers(first.replicas.len()) };
        let count = partitions.len() as i32 + 1;
        let topic =
            CreatePartitionsTopic { name: first.topic.as_str().into(), count, assignments: Some(vec![assignment]) };
        let request = CreatePartitionsRequest { topics: vec![topic], ..Default::default() };
        self.change(cluster, "a partition is not added", &frame(CREATE_PARTITIONS_VERSION, &request), |view| {
            view.partitions.iter().any(|it| it.id == first.id && it.partition == count - 1)
        });
        self.produce(cluster, &first.topic);
    }

    /// Changes a setting, and changes it back. Later records have the keys of earlier ones, and none may be compacted.
    pub(super) fn change_settings(&mut self, cluster: &mut Cluster) {
        let settings = [("cleanup.policy", "compact"), ("min.insync.replicas", "1"), ("flush.messages", "1000")];
        let (name, value) = *self.rng.pick(&settings);
        self.set_for_a_while(cluster, name, value, None);
    }

    pub(super) fn expire_records(&mut self, cluster: &mut Cluster) {
        self.set_for_a_while(cluster, "retention.ms", "1", Some("-1"));
    }

    pub(super) fn expire_producers(&mut self, cluster: &mut Cluster) {
        let name = "producer.id.expiration.ms";
        self.configure(cluster, (ResourceType::Broker, ""), name, Some("1"));
        cluster.advance(cluster.now + EXPIRY_MS);
        self.configure(cluster, (ResourceType::Broker, ""), name, None);
    }

    fn set_for_a_while(&mut self, cluster: &mut Cluster, name: &str, value: &str, usual: Option<&str>) {
        let Some(topic) = self.draw_topic(cluster).pop().map(|it| it.topic) else { return };
        if ["cleanup.policy", "retention.ms"].contains(&name) {
            self.topics.iter_mut().filter(|it| it.name == topic).for_each(|it| it.kept.clear());
        }
        if name == "cleanup.policy" {
            cluster.invariants.compacted.push(topic.clone());
        }
        self.configure(cluster, (ResourceType::Topic, &topic), name, Some(value));
        cluster.advance(cluster.now + EXPIRY_MS);
        self.configure(cluster, (ResourceType::Topic, &topic), name, usual);
        // Each replica has the usual setting by then.
        cluster.advance(cluster.now + EXPIRY_MS / 2);
        self.produce(cluster, &topic);
    }

    /// Gives the chosen partitions the usual number of replicas, if they have fewer.
    pub(super) fn restore_replication(&mut self, cluster: &mut Cluster, is_chosen: impl Fn(&PartitionView) -> bool) {
        let usual = self.brokers.len().min(3);
        let mut partitions = self.partitions(cluster);
        partitions.retain(|it| it.replicas.len() < usual && is_chosen(it));
        for partition in &mut partitions {
            let mut others = self.draw_brokers(self.brokers.len());
            others.retain(|broker| !partition.replicas.contains(broker));
            partition.replicas.extend(others);
            partition.replicas.truncate(usual);
        }
        self.reassign(cluster, &partitions);
        self.await_in_sync(cluster);
    }

    /// Every replica must have the batches that were acknowledged.
    pub(super) fn check_records(&self, cluster: &mut Cluster) {
        cluster.await_none(|cluster| {
            cluster.logs().into_iter().find_map(|(h, log)| {
                let topic = self.topics.iter().find(|it| it.name == log.name.topic)?;
                let headers = batches(&log.bytes).map_while(Result::ok).map(|(header, _)| header);
                let stored: Vec<_> = headers.map(|it| (log.name.partition, it.base_offset, it.producer_id)).collect();
                let mut kept = topic.kept.iter().filter(|(partition, ..)| *partition == log.name.partition);
                let (_, offset, _) = kept.find(|batch| batch.1 < log.start || !stored.contains(batch))?;
                Some(format!("a record of the past is lost: n{} lacks {offset} of {}", h + 1, log.name.dir_name()))
            })
        });
    }

    /// The offset and the producer of each batch that a partition must have.
    pub(super) fn kept_batches(&self, view: &PartitionView) -> Vec<(Offset, ProducerId)> {
        let of_topic = self.topics.iter().filter(|it| it.name == view.topic).flat_map(|it| &it.kept);
        let of_partition = of_topic.filter(|(partition, ..)| *partition == view.partition);
        of_partition.map(|&(_, offset, producer)| (offset, producer)).collect()
    }

    pub(super) fn is_own_topic(name: &str) -> bool {
        name.starts_with(PREFIX)
    }

    /// The partitions of a topic whose replicas all run.
    fn draw_topic(&mut self, cluster: &mut Cluster) -> Vec<PartitionView> {
        let mut partitions = self.partitions(cluster);
        let topic = self.topics.get(self.rng.below(self.topics.len().max(1)));
        partitions.retain(|it| topic.is_some_and(|topic| topic.name == it.topic));
        let is_writable = |it: &PartitionView| {
            it.replicas.iter().filter(|broker| self.brokers.contains(broker)).count() >= it.replicas.len().min(2)
        };
        if partitions.iter().all(is_writable) { partitions } else { Vec::new() }
    }

    fn draw_replicas(&mut self) -> Vec<NodeId> {
        let count = *self.rng.pick(&[1, 1, 2, 3]);
        self.draw_brokers(count)
    }

    fn draw_brokers(&mut self, count: usize) -> Vec<NodeId> {
        let mut brokers = self.brokers.clone();
        (0..count.min(brokers.len())).map(|_| brokers.remove(self.rng.below(brokers.len()))).collect()
    }

    /// Writes a few batches to each partition of a topic.
    fn produce(&mut self, cluster: &mut Cluster, topic: &str) {
        let count = self.partitions(cluster).iter().filter(|it| it.topic == topic).count() as Partition;
        for partition in 0..count {
            for _ in 0..=self.rng.below(3_usize) {
                let producer = self.next_producer;
                self.next_producer += 1;
                let offset = self.produce_batch(cluster, topic, partition, producer);
                let known = self.topics.iter_mut().find(|it| it.name == topic).expect("the topic is listed");
                known.kept.push((partition, offset, producer));
            }
        }
    }

    pub(super) fn produce_batch(
        &mut self,
        cluster: &mut Cluster,
        topic: &str,
        index: Partition,
        producer: ProducerId,
    ) -> Offset {
        let mut builder = Builder::new(Codec::None, None);
        builder.set_producer(producer, 0, 0);
        // The record is old by every node's clock.
        builder.push(1, Some(b"key"), Some(&[7; 100]), &[]);
        let records = Some(Records::Bytes(builder.finish().into()));
        let partition_data = vec![PartitionProduceData { index, records }];
        let topic_data = vec![TopicProduceData { name: topic.into(), partition_data, ..Default::default() }];
        let request = ProduceRequest { acks: -1, timeout_ms: 200, topic_data, ..Default::default() };

        self.retry(cluster, "a topic of the past takes no writes", |past, cluster| {
            let partitions = past.partitions(cluster);
            let leader =
                partitions.iter().find(|it| it.topic == topic && it.partition == index && it.leader > 0)?.leader;
            let bytes = past.send_to(cluster, leader, frame(PRODUCE_VERSION, &request))?;
            let response: ProduceResponse<'_> = read(&bytes, PRODUCE_VERSION);
            let result = &response.responses[0].partition_responses[0];
            (result.error_code == 0).then_some(result.base_offset)
        })
    }
}
