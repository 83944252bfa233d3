//! Deterministic tests of a three-node cluster, from the first start to leader failover. The simulator covers random
//! faults.

mod acks_one;
mod channels;
mod deletions;
mod disk;
mod early_warnings;
mod elections;
mod failover;
mod full;
mod memory;
mod mirror;
mod monitoring;
mod offloaded;
mod offset_reads;
mod old_errors;
mod producers;
mod rules;
mod share;
mod throttles;
mod topic_usage;
mod transactions;
pub mod world;

use kq::api::create_topics::*;
use kq::api::delete_topics::*;
use kq::api::fetch::*;
use kq::api::find_coordinator::*;
use kq::api::init_producer_id::*;
use kq::api::metadata::*;
use kq::api::offset_commit::*;
use kq::api::offset_fetch::*;
use kq::api::produce::*;
use kq_base::record::builder::Builder;
use kq_base::record::compress::Codec;
use kq_base::record::{batch, records};
use kq_base::types::{ErrorCode, *};
use kq_base::wire::{Message, Records};
use world::World;

const IDS: [NodeId; 3] = [1, 2, 3];

/// Starts three nodes and waits until they are ready.
fn cluster() -> World {
    cluster_with("")
}

/// A broker that is left alone keeps serving for a whole test.
const LONG_SESSIONS: &str = "broker.session.timeout.ms=600000\n";

fn cluster_with(properties: &str) -> World {
    let mut world = World::with_properties(&IDS, properties);
    let up = world.run(10_000, |world| IDS.iter().all(|id| world.is_ready(*id)));
    assert!(up, "{:#?}", world.log_lines);
    world
}

impl World {
    fn create(&mut self, at: NodeId, topic: &str, partitions: i32, factor: i16) -> ErrorCode {
        let conn = self.connect(at);
        let topic = CreatableTopic {
            name: topic.to_owned().into(),
            num_partitions: partitions,
            replication_factor: factor,
            ..Default::default()
        };
        let request = CreateTopicsRequest { topics: vec![topic], timeout_ms: 10_000, ..Default::default() };
        let code = self.ask(conn, 7, &request, |body| {
            CreateTopicsResponse::read(body, 7).expect("a response").topics[0].error_code
        });
        ErrorCode::from_code(code)
    }

    /// Leader, leader epoch and ISR of a topic's first partition, as one node reports them.
    fn partition(&mut self, at: NodeId, topic: &str) -> (NodeId, Epoch, Vec<NodeId>) {
        let conn = self.connect(at);
        let topics = vec![MetadataRequestTopic { name: Some(topic.to_owned().into()), ..Default::default() }];
        let request = MetadataRequest { topics: Some(topics), ..Default::default() };
        self.ask(conn, 12, &request, |body| {
            let response = MetadataResponse::read(body, 12).expect("a response");
            let Some(part) = response.topics[0].partitions.first() else { return (-1, -1, Vec::new()) };
            (part.leader_id, part.leader_epoch, part.isr_nodes.clone())
        })
    }

    /// Waits until a node reports a leader and an ISR of size `isr`.
    fn await_leader(&mut self, at: NodeId, topic: &str, isr: usize) -> (NodeId, Epoch) {
        for _ in 0..600 {
            let (leader, epoch, members) = self.partition(at, topic);
            if leader >= 0 && members.len() == isr {
                return (leader, epoch);
            }
            self.run(100, |_| false);
        }
        panic!("{topic} has {:?}: {:#?}", self.partition(at, topic), self.log_lines);
    }

    fn produce(&mut self, at: NodeId, topic: &str, value: &str) -> Result<Offset, ErrorCode> {
        self.produce_as((-1, -1), at, topic, value)
    }

    fn produce_request(&self, (id, sequence): (ProducerId, i32), topic: &str, value: &str) -> ProduceRequest<'static> {
        let mut builder = Builder::new(Codec::None, None);
        if id >= 0 {
            builder.set_producer(id, 0, sequence);
        }
        builder.push(self.now, None, Some(value.as_bytes()), &[]);
        let records = Some(Records::Bytes(builder.finish().into()));
        let topic = TopicProduceData {
            name: topic.to_owned().into(),
            partition_data: vec![PartitionProduceData { index: 0, records }],
            ..Default::default()
        };
        ProduceRequest { acks: -1, timeout_ms: 5_000, topic_data: vec![topic], ..Default::default() }
    }

    /// Produces with a producer id (or -1) and a sequence number.
    fn produce_as(
        &mut self,
        producer: (ProducerId, i32),
        at: NodeId,
        topic: &str,
        value: &str,
    ) -> Result<Offset, ErrorCode> {
        let conn = self.connect(at);
        let request = self.produce_request(producer, topic, value);
        self.ask(conn, 9, &request, |body| {
            let response = ProduceResponse::read(body, 9).expect("a response");
            let part = &response.responses[0].partition_responses[0];
            match ErrorCode::from_code(part.error_code) {
                ErrorCode::None => Ok(part.base_offset),
                code => Err(code),
            }
        })
    }

    /// All values that a consumer reads from a topic's first partition.
    fn consume(&mut self, at: NodeId, topic: &str) -> Vec<String> {
        let conn = self.connect(at);
        let partition = FetchPartition { partition_max_bytes: 1 << 20, ..Default::default() };
        let topics =
            vec![FetchTopic { topic: topic.to_owned().into(), partitions: vec![partition], ..Default::default() }];
        let request = FetchRequest { max_bytes: 1 << 20, topics, ..Default::default() };
        self.ask(conn, 12, &request, |body| {
            let response = FetchResponse::read(body, 12).expect("a response");
            let part = &response.responses[0].partitions[0];
            assert_eq!(part.error_code, 0);
            let mut values = Vec::new();
            for found in batch::batches(part.records.as_ref().map_or(&[], |records| records.bytes())) {
                let decoded = records::decode(found.expect("a batch").1, 1 << 20).expect("records");
                let value = |r: records::Record<'_>| String::from_utf8_lossy(r.value.unwrap_or_default()).into_owned();
                values.extend(decoded.iter().map(|record| value(record.expect("a record"))));
            }
            values
        })
    }

    fn coordinator(&mut self, at: NodeId, group: &str) -> NodeId {
        let request = FindCoordinatorRequest { key: group.to_owned().into(), ..Default::default() };
        for _ in 0..300 {
            let conn = self.connect(at);
            let found = self.ask(conn, 3, &request, |body| {
                let response = FindCoordinatorResponse::read(body, 3).expect("a response");
                (response.error_code, response.node_id)
            });
            if found.0 == 0 {
                return found.1;
            }
            self.run(100, |_| false);
        }
        panic!("{group} has no coordinator: {:#?}", self.log_lines);
    }

    /// Commits an offset at the current coordinator, with retries.
    fn commit(&mut self, at: NodeId, group: &str, topic: &str, offset: Offset) {
        for _ in 0..300 {
            let coordinator = self.coordinator(at, group);
            if self.commit_at(coordinator, group, topic, offset) == ErrorCode::None {
                return;
            }
            self.run(100, |_| false);
        }
        panic!("{group} cannot commit: {:#?}", self.log_lines);
    }

    fn commit_at(&mut self, coordinator: NodeId, group: &str, topic: &str, offset: Offset) -> ErrorCode {
        self.commit_to(coordinator, group, topic, &[(0, offset)])
    }

    /// Commits an offset for each of the first `partitions` partitions.
    fn commit_all_at(&mut self, coordinator: NodeId, group: &str, topic: &str, partitions: i32) -> ErrorCode {
        let offsets: Vec<(Partition, Offset)> = (0..partitions).map(|partition| (partition, 7)).collect();
        self.commit_to(coordinator, group, topic, &offsets)
    }

    fn commit_to(
        &mut self,
        coordinator: NodeId,
        group: &str,
        topic: &str,
        offsets: &[(Partition, Offset)],
    ) -> ErrorCode {
        let conn = self.connect(coordinator);
        let partition = |(partition_index, committed_offset): &(Partition, Offset)| OffsetCommitRequestPartition {
            partition_index: *partition_index,
            committed_offset: *committed_offset,
            ..OffsetCommitRequestPartition::default()
        };
        let partitions = offsets.iter().map(partition).collect();
        let topics = vec![OffsetCommitRequestTopic { name: topic.to_owned().into(), partitions, ..Default::default() }];
        let request =
            OffsetCommitRequest { group_id: group.to_owned().into(), topics, ..OffsetCommitRequest::default() };
        ErrorCode::from_code(self.ask(conn, 8, &request, |body| {
            OffsetCommitResponse::read(body, 8).expect("a response").topics[0].partitions[0].error_code
        }))
    }

    fn committed(&mut self, at: NodeId, group: &str, topic: &str) -> Offset {
        for _ in 0..300 {
            let coordinator = self.coordinator(at, group);
            let conn = self.connect(coordinator);
            let topics = vec![OffsetFetchRequestTopic { name: topic.to_owned().into(), partition_indexes: vec![0] }];
            let request = OffsetFetchRequest {
                group_id: group.to_owned().into(),
                topics: Some(topics),
                ..OffsetFetchRequest::default()
            };
            let found = self.ask(conn, 7, &request, |body| {
                let response = OffsetFetchResponse::read(body, 7).expect("a response");
                let part = response.topics.first().map(|topic| topic.partitions[0].committed_offset);
                (response.error_code, part)
            });
            if let (0, Some(offset)) = found {
                return offset;
            }
            self.run(100, |_| false);
        }
        panic!("{group} has no offsets: {:#?}", self.log_lines);
    }

    fn producer_id(&mut self, at: NodeId) -> i64 {
        let conn = self.connect(at);
        let request = InitProducerIdRequest { transactional_id: None, ..Default::default() };
        self.ask(conn, 4, &request, |body| {
            let response = InitProducerIdResponse::read(body, 4).expect("a response");
            assert_eq!(response.error_code, 0);
            response.producer_id
        })
    }

    fn controller(&mut self, at: NodeId) -> NodeId {
        let conn = self.connect(at);
        let request = MetadataRequest { topics: Some(Vec::new()), ..Default::default() };
        self.ask(conn, 12, &request, |body| MetadataResponse::read(body, 12).expect("a response").controller_id)
    }
}

#[test]
fn one_node_is_a_cluster_of_its_own() {
    let mut world = World::new(&[1]);
    assert!(world.run(1_000, |world| world.is_ready(1)), "{:#?}", world.log_lines);
    assert_eq!(world.now, 1_000, "startup must not wait for a timer");
    assert_eq!(world.create(1, "t", 1, 1), ErrorCode::None);
    assert_eq!(world.produce(1, "t", "a"), Ok(0));
    world.commit(1, "g", "t", 1);
    assert_eq!(
        world.produce(1, "__consumer_offsets", "x"),
        Err(ErrorCode::InvalidTopicException),
        "clients cannot produce to an internal topic"
    );
    world.run(60_000, |_| false);
    assert_eq!(world.partition(1, "t"), (1, 0, vec![1]), "an idle node is not fenced");
    world.stop(1);
    world.start(1);
    assert!(world.run(1_000, |world| world.is_ready(1)));
    assert_eq!(world.partition(1, "t"), (1, 0, vec![1]), "a clean shutdown keeps the leader epoch");
    assert_eq!(world.consume(1, "t"), ["a"]);
    assert_eq!(world.committed(1, "g", "t"), 1);
    world.kill(1);
    world.start(1);
    assert!(world.run(1_000, |world| world.is_ready(1)));
    assert_eq!(world.partition(1, "t"), (1, 1, vec![1]), "an unclean shutdown bumps the leader epoch");
    assert_eq!(world.produce(1, "t", "b"), Ok(1));
    assert_eq!(world.consume(1, "t"), ["a", "b"]);
}

#[test]
fn three_nodes_elect_and_register_and_serve() {
    let mut world = cluster();
    let controller = world.controller(1);
    assert!(IDS.contains(&controller));
    let other = IDS.into_iter().find(|id| *id != controller).expect("another node");
    assert_eq!(world.create(other, "t", 3, 3), ErrorCode::None, "any broker accepts CreateTopics");
    assert_eq!(world.create(controller, "t", 3, 3), ErrorCode::TopicAlreadyExists);
    for id in IDS {
        world.await_leader(id, "t", 3);
    }
    let ids: Vec<i64> = IDS.into_iter().map(|id| world.producer_id(id)).collect();
    assert!(ids[0] != ids[1] && ids[1] != ids[2] && ids[0] != ids[2], "{ids:?}");
}

#[test]
fn acknowledged_records_survive_a_leader_failure() {
    let mut world = cluster();
    assert_eq!(world.create(1, "t", 1, 3), ErrorCode::None);
    let (leader, epoch) = world.await_leader(1, "t", 3);
    for (n, value) in ["a", "b", "c"].into_iter().enumerate() {
        assert_eq!(world.produce(leader, "t", value), Ok(n as Offset));
    }
    world.kill(leader);
    let left: Vec<NodeId> = IDS.into_iter().filter(|id| *id != leader).collect();
    let died_at = world.now;
    let (next, later) = world.await_leader(left[0], "t", 2);
    assert!(left.contains(&next) && later > epoch, "{next} in epoch {later}");
    assert!(world.now - died_at < 15_000, "it took {} ms", world.now - died_at);
    assert_eq!(world.produce(next, "t", "d"), Ok(3));
    assert_eq!(world.consume(next, "t"), ["a", "b", "c", "d"]);
    // The old leader restarts, catches up and rejoins the ISR.
    world.start(leader);
    assert!(world.run(20_000, |world| world.is_ready(leader)), "{:#?}", world.log_lines);
    world.await_leader(left[0], "t", 3);
    assert_eq!(world.produce(next, "t", "e"), Ok(4));
}

#[test]
fn unreplicated_offset_commits_are_limited() {
    const PARTITIONS: i32 = 2_000;
    let mut world = cluster_with(LONG_SESSIONS);
    assert_eq!(world.create(1, "t", PARTITIONS, 1), ErrorCode::None);
    world.await_leader(1, "t", 1);
    world.commit(1, "g", "t", 1);
    let coordinator = world.coordinator(1, "g");
    world.await_leader(1, "__consumer_offsets", 3);
    // Too few replicas are left to commit, and too few voters to shrink the ISR.
    IDS.into_iter().filter(|id| *id != coordinator).for_each(|id| world.kill(id));
    let at_once = (0..100).find(|_| {
        let started_at = world.now;
        assert_eq!(world.commit_all_at(coordinator, "g", "t", PARTITIONS), ErrorCode::CoordinatorNotAvailable);
        world.now == started_at
    });
    assert!(at_once.is_some_and(|commits| commits > 1), "first immediate rejection: {at_once:?}");
}

#[test]
fn a_controller_crash_is_detected_before_its_broker_session_expires() {
    let mut world = cluster();
    let controller = world.controller(1);
    assert_eq!(world.create(1, "t", 3, 3), ErrorCode::None);
    world.await_leader(1, "t", 3);
    world.kill(controller);
    let died_at = world.now;
    let left = IDS.into_iter().find(|id| *id != controller).expect("another node");
    world.await_leader(left, "t", 2);
    // An election takes up to twice controller.quorum.fetch.timeout.ms. Waiting for the broker session would add 9 s.
    assert!(world.now - died_at < 5_000, "it took {} ms", world.now - died_at);
}

#[test]
fn a_controlled_shutdown_moves_leaders_immediately() {
    let mut world = cluster();
    assert_eq!(world.create(1, "t", 1, 3), ErrorCode::None);
    let (leader, _) = world.await_leader(1, "t", 3);
    assert_eq!(world.produce(leader, "t", "a"), Ok(0));
    let started_at = world.now;
    world.stop(leader);
    assert!(world.now - started_at < 1_000, "it took {} ms", world.now - started_at);
    let left: Vec<NodeId> = IDS.into_iter().filter(|id| *id != leader).collect();
    let (next, _) = world.await_leader(left[0], "t", 2);
    assert!(world.now - started_at < 1_500, "it took {} ms", world.now - started_at);
    assert_eq!(world.produce(next, "t", "b"), Ok(1));
    world.start(leader);
    assert!(world.run(20_000, |world| world.is_ready(leader)), "{:#?}", world.log_lines);
    world.await_leader(left[0], "t", 3);
    assert_eq!(world.consume(next, "t"), ["a", "b"]);
}

#[test]
fn rule_30_a_group_moves_with_its_coordinator() {
    let mut world = cluster();
    assert_eq!(world.create(2, "t", 1, 3), ErrorCode::None);
    world.await_leader(2, "t", 3);
    world.commit(1, "g", "t", 5);
    let coordinator = world.coordinator(1, "g");
    world.await_leader(1, "__consumer_offsets", 3);
    world.commit(1, "g", "t", 6);
    world.kill(coordinator);
    let left = IDS.into_iter().find(|id| *id != coordinator).expect("another node");
    world.run(12_000, |_| false);
    assert_ne!(world.coordinator(left, "g"), coordinator);
    assert_eq!(world.committed(left, "g", "t"), 6);
    world.commit(left, "g", "t", 7);
    assert_eq!(world.committed(left, "g", "t"), 7);
}

#[test]
fn rule_31_an_offset_commit_is_acknowledged_once_it_is_replicated() {
    let mut world = cluster();
    assert_eq!(world.create(2, "t", 1, 3), ErrorCode::None);
    world.await_leader(2, "t", 3);
    world.commit(1, "g", "t", 5);
    world.await_leader(1, "__consumer_offsets", 3);
    let coordinator = world.coordinator(1, "g");
    let others: Vec<NodeId> = IDS.into_iter().filter(|id| *id != coordinator).collect();
    others.iter().for_each(|id| world.kill(*id));
    let refused = world.commit_at(coordinator, "g", "t", 6);
    assert_ne!(refused, ErrorCode::None, "no follower has the commit on disk");
    others.iter().for_each(|id| world.start(*id));
    assert!(world.run(30_000, |world| IDS.iter().all(|id| world.is_ready(*id))), "{:#?}", world.log_lines);
    let acknowledged = world.committed(others[0], "g", "t");
    assert!([5, 6].contains(&acknowledged), "{acknowledged} was never committed");
    world.commit(others[0], "g", "t", 7);
    assert_eq!(world.committed(others[1], "g", "t"), 7);
}

#[test]
fn the_whole_cluster_restarts() {
    let mut world = cluster();
    assert_eq!(world.create(3, "t", 1, 3), ErrorCode::None);
    let (leader, epoch) = world.await_leader(3, "t", 3);
    assert_eq!(world.produce(leader, "t", "a"), Ok(0));
    IDS.into_iter().for_each(|id| world.kill(id));
    IDS.into_iter().for_each(|id| world.start(id));
    assert!(world.run(30_000, |world| IDS.iter().all(|id| world.is_ready(*id))), "{:#?}", world.log_lines);
    let (leader, later) = world.await_leader(1, "t", 3);
    assert!(later > epoch, "the old leader epoch must not be reused");
    assert_eq!(world.produce(leader, "t", "b"), Ok(1));
    assert_eq!(world.consume(leader, "t"), ["a", "b"]);
    for id in IDS {
        assert!(world.parked(id) < 20, "{id} keeps {} requests", world.parked(id));
    }
}

#[test]
fn shutdown_does_not_wait_for_offline_replicas() {
    // Models a host whose packets are dropped: no follower fetches its records, and no controller sees its shutdown.
    // The shutdown must not wait for the produce timeouts, which can be 30 s or more.
    let mut world = cluster();
    assert_eq!(world.create(1, "t", 1, 3), ErrorCode::None);
    let (leader, _) = world.await_leader(1, "t", 3);
    IDS.into_iter().filter(|id| *id != leader).for_each(|id| world.kill(id));
    let conn = world.connect(leader);
    let mut builder = Builder::new(Codec::None, None);
    builder.push(world.now, None, Some(b"a"), &[]);
    let data = PartitionProduceData { index: 0, records: Some(Records::Bytes(builder.finish().into())) };
    let topic = TopicProduceData { name: "t".into(), partition_data: vec![data], ..Default::default() };
    let request = ProduceRequest { acks: -1, timeout_ms: 60_000, topic_data: vec![topic], ..Default::default() };
    world.send(conn, 9, &request);
    world.run(100, |_| false);
    let started_at = world.now;
    world.stop(leader);
    assert!(world.now - started_at < 4_000, "it took {} ms", world.now - started_at);
    let code = world.reply(conn, ProduceRequest::KEY, true, |body| {
        ProduceResponse::read(body, 9).expect("a response").responses[0].partition_responses[0].error_code
    });
    assert_eq!(ErrorCode::from_code(code), ErrorCode::RequestTimedOut, "the client must get a retriable error");
}

#[test]
fn the_last_nodes_of_a_stopping_cluster_shut_down_promptly() {
    let mut world = cluster();
    assert_eq!(world.create(1, "t", 3, 3), ErrorCode::None);
    world.await_leader(1, "t", 3);
    for id in IDS {
        let started_at = world.now;
        world.stop(id);
        assert!(world.now - started_at < 3_000, "{id} took {} ms", world.now - started_at);
    }
    IDS.into_iter().for_each(|id| world.start(id));
    assert!(world.run(30_000, |world| IDS.iter().all(|id| world.is_ready(*id))), "{:#?}", world.log_lines);
    world.await_leader(1, "t", 3);
}

#[test]
fn forwarded_requests_keep_their_order_across_a_controller_change() {
    for (at, moves) in IDS.into_iter().flat_map(|at| [(at, false), (at, true)]) {
        let mut world = cluster();
        let controller = world.controller(at);
        let topic = CreatableTopic { name: "t".into(), num_partitions: 1, replication_factor: 1, ..Default::default() };
        let create = CreateTopicsRequest { topics: vec![topic], timeout_ms: 10_000, ..Default::default() };
        let delete = DeleteTopicsRequest { topic_names: vec!["t".into()], timeout_ms: 10_000, ..Default::default() };
        let conn = world.connect(at);
        for _ in 0..3 {
            world.send(conn, 7, &create);
            world.send(conn, 5, &delete);
        }
        if moves && at != controller {
            world.kill(controller);
        }
        for round in 0..3 {
            let created = world.reply(conn, CreateTopicsRequest::KEY, true, |body| {
                CreateTopicsResponse::read(body, 7).expect("a response").topics[0].error_code
            });
            let deleted = world.reply(conn, DeleteTopicsRequest::KEY, true, |body| {
                DeleteTopicsResponse::read(body, 5).expect("a response").responses[0].error_code
            });
            assert_eq!((created, deleted), (0, 0), "at {at}, round {round}");
        }
    }
}
