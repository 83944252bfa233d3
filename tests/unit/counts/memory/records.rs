//! The cases for producing and fetching.

use super::client::{Client, LONG_MS, PARTITIONS, TOPIC, expect};
use super::exemptions::{QUOTA_SENSOR, REJECTED_BATCH, WAITING_PRODUCE};
use super::{Case, name};
use kq::api::alter_client_quotas::{AlterClientQuotas, AlterClientQuotasRequest, EntityData, EntryData, OpData};
use kq::api::fetch::{Fetch, FetchPartition, FetchRequest, FetchTopic};
use kq::api::init_producer_id::{InitProducerId, InitProducerIdRequest};
use kq::api::list_offsets::{ListOffsets, ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use kq::api::produce::{PartitionProduceData, Produce, ProduceRequest, TopicProduceData};
use kq_base::record::{Builder, Codec};
use kq_base::types::ErrorCode;
use kq_base::wire::Records;

const PRODUCE_VERSION: i16 = 9;
const FETCH_VERSION: i16 = 12;
/// The session epochs of a fetch that opens a session, and of one that wants none.
const NEW_SESSION: i32 = 0;
const NO_SESSION: i32 = -1;

pub struct Producer {
    pub id: i64,
    pub epoch: i16,
    pub transactional_id: Option<String>,
}

pub fn cases() -> Vec<Case> {
    vec![
        Case::new("produce and fetch", produce_and_fetch),
        Case::new("new idempotent producers", |client, _| {
            let producer = init_producer(client, None);
            expect(produce(client, TOPIC, 0, Some(&producer)), ErrorCode::None);
        }),
        Case::new("produce to unknown topics", |client, number| {
            let producer = init_producer(client, None);
            expect(produce(client, &name("topic", number), 0, Some(&producer)), ErrorCode::UnknownTopicOrPartition);
        })
        .allowing(REJECTED_BATCH),
        Case::new("produce under a quota", produce_under_quota).allowing(QUOTA_SENSOR),
        Case::waiting("produces wait for the disk", |client, _| {
            client.node.is_flusher_paused = true;
            let request = produce_request(client, TOPIC, 0, None);
            client.begin_wait::<Produce>(PRODUCE_VERSION, &request);
        })
        .allowing(WAITING_PRODUCE),
        Case::new("new fetch sessions", |client, _| {
            assert_ne!(client.call::<Fetch>(FETCH_VERSION, &fetch_request(TOPIC, NEW_SESSION, 0)).session_id, 0);
        }),
        Case::new("new fetch sessions for unknown topics", |client, number| {
            let request = fetch_request(&name("topic", number), NEW_SESSION, 0);
            let response = client.call::<Fetch>(FETCH_VERSION, &request);
            expect(response.responses[0].partitions[0].error_code, ErrorCode::UnknownTopicOrPartition);
        }),
        Case::new("fetches time out", |client, _| {
            let response = client.call::<Fetch>(FETCH_VERSION, &fetch_request(TOPIC, NO_SESSION, 2));
            expect(response.responses[0].partitions[0].error_code, ErrorCode::None);
        }),
        Case::waiting("fetches wait", |client, _| {
            client.begin_wait::<Fetch>(FETCH_VERSION, &fetch_request(TOPIC, NO_SESSION, LONG_MS));
        }),
        Case::waiting("fetches wait in sessions", |client, _| {
            client.begin_wait::<Fetch>(FETCH_VERSION, &fetch_request(TOPIC, NEW_SESSION, LONG_MS));
        }),
    ]
}

pub fn init_producer(client: &mut Client, transactional_id: Option<String>) -> Producer {
    let request = InitProducerIdRequest {
        transactional_id: transactional_id.clone().map(Into::into),
        transaction_timeout_ms: LONG_MS,
        ..Default::default()
    };
    let mut producer = Producer { id: -1, epoch: -1, transactional_id };
    client.retry(|client| {
        let response = client.call::<InitProducerId>(4, &request);
        producer.id = response.producer_id;
        producer.epoch = response.producer_epoch;
        response.error_code
    });
    producer
}

/// Sends one record, as the first of its producer's epoch. Returns the error code.
pub fn produce(client: &mut Client, topic: &str, partition: i32, producer: Option<&Producer>) -> i16 {
    let request = produce_request(client, topic, partition, producer);
    client.call::<Produce>(PRODUCE_VERSION, &request).responses[0].partition_responses[0].error_code
}

fn produce_request(client: &Client, topic: &str, index: i32, producer: Option<&Producer>) -> ProduceRequest<'static> {
    let transactional_id = producer.and_then(|producer| producer.transactional_id.clone());
    let mut builder = Builder::new(Codec::None, None);
    builder.push(client.now(), None, Some(b"value"), &[]);
    if let Some(producer) = producer {
        builder.set_producer(producer.id, producer.epoch, 0);
    }
    if transactional_id.is_some() {
        builder.set_transactional();
    }

    let partition_data = vec![PartitionProduceData { index, records: Some(Records::Bytes(builder.finish().into())) }];
    let topic_data = vec![TopicProduceData { name: topic.to_owned().into(), partition_data, ..Default::default() }];
    ProduceRequest { transactional_id: transactional_id.map(Into::into), acks: -1, timeout_ms: LONG_MS, topic_data }
}

/// Fetches all partitions from their start.
fn fetch_request(topic: &str, session_epoch: i32, max_wait_ms: i32) -> FetchRequest<'static> {
    let partition = |partition| FetchPartition { partition, partition_max_bytes: 1_000, ..Default::default() };
    let partitions = (0..PARTITIONS).map(partition).collect();
    let topics = vec![FetchTopic { topic: topic.to_owned().into(), partitions, ..Default::default() }];
    FetchRequest { max_wait_ms, min_bytes: 1, session_epoch, topics, ..Default::default() }
}

fn produce_and_fetch(client: &mut Client, _: usize) {
    let timestamp = client.now();
    expect(produce(client, TOPIC, 0, None), ErrorCode::None);

    let partitions = vec![ListOffsetsPartition { timestamp, ..Default::default() }];
    let topics = vec![ListOffsetsTopic { name: TOPIC.into(), partitions }];
    let request = ListOffsetsRequest { replica_id: -1, topics, ..Default::default() };
    let offset = client.call::<ListOffsets>(6, &request).topics[0].partitions[0].offset;

    let mut request = fetch_request(TOPIC, NO_SESSION, LONG_MS);
    request.topics[0].partitions[0].fetch_offset = offset;
    let response = client.call::<Fetch>(FETCH_VERSION, &request);
    let records = response.responses[0].partitions[0].records.as_ref();
    assert!(records.is_some_and(|records| !records.bytes().is_empty()), "no records at {offset}");
}

/// Each client ID gets its own sensor from the default quota.
fn produce_under_quota(client: &mut Client, number: usize) {
    if number == 0 {
        let entity = vec![EntityData { entity_type: "client-id".into(), entity_name: None }];
        let ops = vec![OpData { key: "producer_byte_rate".into(), value: 1e9, remove: false }];
        let request = AlterClientQuotasRequest { entries: vec![EntryData { entity, ops }], validate_only: false };
        expect(client.call::<AlterClientQuotas>(1, &request).entries[0].error_code, ErrorCode::None);
    }
    expect(produce(client, TOPIC, 0, None), ErrorCode::None);
}
