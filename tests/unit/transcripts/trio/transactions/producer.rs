//! A transactional producer whose requests the tests send one by one. It writes to the first partition of a topic.

use super::World;
use kq::api::add_offsets_to_txn::{AddOffsetsToTxnRequest, AddOffsetsToTxnResponse};
use kq::api::add_partitions_to_txn::{AddPartitionsToTxnRequest, AddPartitionsToTxnResponse, AddPartitionsToTxnTopic};
use kq::api::describe_transactions::{DescribeTransactionsRequest, DescribeTransactionsResponse};
use kq::api::end_txn::{EndTxnRequest, EndTxnResponse};
use kq::api::find_coordinator::{FindCoordinatorRequest, FindCoordinatorResponse};
use kq::api::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
use kq::api::produce::{PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData};
use kq::api::txn_offset_commit::*;
use kq_base::record::{Builder, Codec};
use kq_base::types::{ConnId, ErrorCode, Millis, NodeId, Offset, ProducerId};
use kq_base::wire::{Message, Records};
use kq_txn::Protocol;

/// No test runs this long.
const TRANSACTION_TIMEOUT_MS: i32 = 900_000;

#[derive(Clone, Copy)]
pub struct Producer {
    pub name: &'static str,
    pub id: ProducerId,
    pub epoch: i16,
    pub protocol: Protocol,
    pub coordinator: NodeId,
}

pub fn find_coordinator(world: &mut World, name: &'static str) -> NodeId {
    let request = FindCoordinatorRequest { key: name.into(), key_type: 1, ..Default::default() };
    world.retry(|world| {
        let conn = world.connect(1);
        world.ask(conn, 3, &request, |body| {
            let response = FindCoordinatorResponse::read(body, 3).expect("a response");
            (response.error_code == 0).then_some(response.node_id)
        })
    })
}

pub fn result_of(code: i16) -> Result<(), ErrorCode> {
    if code == 0 { Ok(()) } else { Err(ErrorCode::from_code(code)) }
}

/// Waits for a Produce response, and returns the result of its first partition.
pub fn produce_reply(world: &mut World, conn: ConnId, version: i16) -> Result<Offset, ErrorCode> {
    world.reply(conn, ProduceRequest::KEY, true, |body| {
        let response = ProduceResponse::read(body, version).expect("a response");
        let partition = &response.responses[0].partition_responses[0];
        result_of(partition.error_code).map(|()| partition.base_offset)
    })
}

pub fn topic_data(topic: &'static str, batch: Vec<u8>) -> TopicProduceData<'static> {
    let data = PartitionProduceData { index: 0, records: Some(Records::Bytes(batch.into())) };
    TopicProduceData { name: topic.into(), partition_data: vec![data], ..Default::default() }
}

impl Producer {
    pub fn new(world: &mut World, name: &'static str, protocol: Protocol) -> Producer {
        let producer = Producer { name, id: -1, epoch: -1, protocol, coordinator: find_coordinator(world, name) };
        world.retry(|world| producer.init(world, 5).ok())
    }

    pub fn init(&self, world: &mut World, version: i16) -> Result<Producer, ErrorCode> {
        let request = InitProducerIdRequest {
            transactional_id: Some(self.name.into()),
            transaction_timeout_ms: TRANSACTION_TIMEOUT_MS,
            producer_id: self.id,
            producer_epoch: self.epoch,
            ..Default::default()
        };
        let conn = world.connect(self.coordinator);
        let response =
            world.ask(conn, version, &request, |body| InitProducerIdResponse::read(body, version).expect("a response"));
        result_of(response.error_code)?;
        Ok(Producer { id: response.producer_id, epoch: response.producer_epoch, ..*self })
    }

    pub fn add_partition(&self, world: &mut World, version: i16, topic: &'static str) -> Result<(), ErrorCode> {
        let request = AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: self.name.into(),
            v3_and_below_producer_id: self.id,
            v3_and_below_producer_epoch: self.epoch,
            v3_and_below_topics: vec![AddPartitionsToTxnTopic { name: topic.into(), partitions: vec![0] }],
            ..Default::default()
        };
        let conn = world.connect(self.coordinator);
        result_of(world.ask(conn, version, &request, |body| {
            let response = AddPartitionsToTxnResponse::read(body, version).expect("a response");
            response.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code
        }))
    }

    /// Adds a partition if the protocol leaves that to the producer.
    pub fn prepare(&self, world: &mut World, topic: &'static str) {
        if self.protocol == Protocol::V1 {
            assert_eq!(self.add_partition(world, 3, topic), Ok(()));
        }
    }

    pub fn produce_version(&self) -> i16 {
        if self.protocol == Protocol::V2 { 12 } else { 11 }
    }

    pub fn batch(&self, now: Millis, sequence: i32, value: &str) -> Vec<u8> {
        let mut builder = Builder::new(Codec::None, None);
        builder.set_producer(self.id, self.epoch, sequence);
        builder.set_transactional();
        builder.push(now, None, Some(value.as_bytes()), &[]);
        builder.finish()
    }

    /// Sends a Produce request without waiting for the response.
    pub fn send(&self, world: &mut World, conn: ConnId, version: i16, topic_data: Vec<TopicProduceData<'static>>) {
        let transactional_id = Some(self.name.into());
        world.send(conn, version, &ProduceRequest { transactional_id, acks: -1, timeout_ms: 5_000, topic_data });
    }

    pub fn produce(
        &self,
        world: &mut World,
        (leader, topic): (NodeId, &'static str),
        sequence: i32,
        value: &str,
    ) -> Result<Offset, ErrorCode> {
        let conn = world.connect(leader);
        let data = topic_data(topic, self.batch(world.now, sequence, value));
        self.send(world, conn, self.produce_version(), vec![data]);
        produce_reply(world, conn, self.produce_version())
    }

    /// Writes the producer's first batch to a partition, and returns its offset.
    pub fn write_first(&self, world: &mut World, partition: (NodeId, &'static str), value: &str) -> Offset {
        self.prepare(world, partition.1);
        self.produce(world, partition, 0, value).expect("an accepted batch")
    }

    pub fn add_offsets(&self, world: &mut World, group: &'static str) -> Result<(), ErrorCode> {
        let request = AddOffsetsToTxnRequest {
            transactional_id: self.name.into(),
            producer_id: self.id,
            producer_epoch: self.epoch,
            group_id: group.into(),
        };
        let conn = world.connect(self.coordinator);
        result_of(
            world.ask(conn, 3, &request, |body| AddOffsetsToTxnResponse::read(body, 3).expect("a response").error_code),
        )
    }

    /// Commits an offset of topic `a`.
    pub fn commit_offset(
        &self,
        world: &mut World,
        version: i16,
        group: &'static str,
        offset: Offset,
    ) -> Result<(), ErrorCode> {
        let partitions = vec![TxnOffsetCommitRequestPartition { committed_offset: offset, ..Default::default() }];
        let request = TxnOffsetCommitRequest {
            transactional_id: self.name.into(),
            group_id: group.into(),
            producer_id: self.id,
            producer_epoch: self.epoch,
            topics: vec![TxnOffsetCommitRequestTopic { name: "a".into(), partitions, ..Default::default() }],
            ..Default::default()
        };
        let group_coordinator = world.coordinator(1, group);
        let conn = world.connect(group_coordinator);
        result_of(world.ask(conn, version, &request, |body| {
            TxnOffsetCommitResponse::read(body, version).expect("a response").topics[0].partitions[0].error_code
        }))
    }

    /// Sends EndTxn, and returns the producer of the next transaction.
    pub fn end_with(&self, world: &mut World, version: i16, committed: bool) -> Result<Producer, ErrorCode> {
        let request = EndTxnRequest {
            transactional_id: self.name.into(),
            producer_id: self.id,
            producer_epoch: self.epoch,
            committed,
        };
        let conn = world.connect(self.coordinator);
        let response =
            world.ask(conn, version, &request, |body| EndTxnResponse::read(body, version).expect("a response"));
        result_of(response.error_code)?;
        let next = Producer { id: response.producer_id, epoch: response.producer_epoch, ..*self };
        Ok(if version >= 5 { next } else { *self })
    }

    /// Ends the transaction, and leaves time for its markers.
    fn end(&mut self, world: &mut World, committed: bool) {
        let version = if self.protocol == Protocol::V2 { 5 } else { 4 };
        *self = self.end_with(world, version, committed).expect("a decision");
        world.settle();
    }

    pub fn commit(&mut self, world: &mut World) {
        self.end(world, true);
    }

    pub fn abort(&mut self, world: &mut World) {
        self.end(world, false);
    }

    /// The state and the topics of its transaction, as in `Ongoing a b`.
    pub fn describe(&self, world: &mut World) -> Result<String, ErrorCode> {
        let request = DescribeTransactionsRequest { transactional_ids: vec![self.name.into()] };
        let conn = world.connect(self.coordinator);
        world.ask(conn, 0, &request, |body| {
            let response = DescribeTransactionsResponse::read(body, 0).expect("a response");
            let state = &response.transaction_states[0];
            let topics = state.topics.iter().map(|topic| topic.topic.to_string());
            let words: Vec<String> = std::iter::once(state.transaction_state.to_string()).chain(topics).collect();
            result_of(state.error_code).map(|()| words.join(" "))
        })
    }

    #[track_caller]
    pub fn await_state(&self, world: &mut World, expected: &str) {
        world.retry(|world| self.describe(world).ok().filter(|state| state == expected));
    }
}
