//! The cases for transactions.

use super::client::{Client, TOPIC, expect};
use super::records::{Producer, init_producer, produce};
use super::{Case, name};
use kq::api::add_offsets_to_txn::{AddOffsetsToTxn, AddOffsetsToTxnRequest};
use kq::api::add_partitions_to_txn::{AddPartitionsToTxn, AddPartitionsToTxnRequest, AddPartitionsToTxnTopic};
use kq::api::end_txn::{EndTxn, EndTxnRequest};
use kq::api::txn_offset_commit::{
    TxnOffsetCommit, TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use kq_base::types::ErrorCode;
use kq_base::wire::Str;

/// The last version in which a client adds its partitions itself (KIP-890).
const VERSION: i16 = 3;
const PARTITIONS_WRITTEN: i32 = 4;

pub fn cases() -> Vec<Case> {
    vec![
        Case::new("new transactional IDs", |client, number| {
            init_producer(client, Some(name("id", number)));
        }),
        Case::new("one transactional ID commits", |client, _| {
            let producer = write(client, 0);
            client.retry(|client| end(client, &producer, true));
        }),
        Case::new("one transactional ID aborts", |client, _| {
            let producer = write(client, 0);
            client.retry(|client| end(client, &producer, false));
        }),
        Case::new("new transactional IDs commit", |client, number| {
            let producer = write(client, number);
            client.retry(|client| end(client, &producer, true));
        }),
        Case::new("transactions stay open", |client, number| {
            write(client, number);
        }),
        Case::new("offsets stay pending", |client, number| {
            let producer = init_producer(client, Some(name("id", number)));
            commit_offsets(client, &producer, &name("group", number));
        }),
        Case::new("offsets are aborted", |client, _| {
            let producer = init_producer(client, Some(name("id", 0)));
            commit_offsets(client, &producer, "group");
            client.retry(|client| end(client, &producer, false));
        }),
        Case::new("end unknown transactions", |client, number| {
            init_producer(client, Some(name("known", 0)));
            let producer = Producer { id: number as i64, epoch: 0, transactional_id: Some(name("id", number)) };
            expect(end(client, &producer, true), ErrorCode::InvalidProducerIdMapping);
        }),
    ]
}

fn transactional_id(producer: &Producer) -> Str<'static> {
    producer.transactional_id.clone().expect("a transactional producer").into()
}

/// Begins a transaction of the transactional ID with this number, and writes to a few partitions.
fn write(client: &mut Client, number: usize) -> Producer {
    let producer = init_producer(client, Some(name("id", number)));
    let topic = AddPartitionsToTxnTopic { name: TOPIC.into(), partitions: (0..PARTITIONS_WRITTEN).collect() };
    let request = AddPartitionsToTxnRequest {
        v3_and_below_transactional_id: transactional_id(&producer),
        v3_and_below_producer_id: producer.id,
        v3_and_below_producer_epoch: producer.epoch,
        v3_and_below_topics: vec![topic],
        ..Default::default()
    };
    client.retry(|client| {
        let response = client.call::<AddPartitionsToTxn>(VERSION, &request);
        response.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code
    });

    for partition in 0..PARTITIONS_WRITTEN {
        expect(produce(client, TOPIC, partition, Some(&producer)), ErrorCode::None);
    }
    producer
}

fn commit_offsets(client: &mut Client, producer: &Producer, group: &str) {
    let request = AddOffsetsToTxnRequest {
        transactional_id: transactional_id(producer),
        producer_id: producer.id,
        producer_epoch: producer.epoch,
        group_id: group.into(),
    };
    client.retry(|client| client.call::<AddOffsetsToTxn>(VERSION, &request).error_code);

    let partition = |partition_index| TxnOffsetCommitRequestPartition { partition_index, ..Default::default() };
    let partitions = (0..PARTITIONS_WRITTEN).map(partition).collect();
    let request = TxnOffsetCommitRequest {
        transactional_id: transactional_id(producer),
        group_id: group.into(),
        producer_id: producer.id,
        producer_epoch: producer.epoch,
        topics: vec![TxnOffsetCommitRequestTopic { name: TOPIC.into(), partitions, ..Default::default() }],
        ..Default::default()
    };
    client.retry(|client| client.call::<TxnOffsetCommit>(VERSION, &request).topics[0].partitions[0].error_code);
}

fn end(client: &mut Client, producer: &Producer, committed: bool) -> i16 {
    let request = EndTxnRequest {
        transactional_id: transactional_id(producer),
        producer_id: producer.id,
        producer_epoch: producer.epoch,
        committed,
    };
    client.call::<EndTxn>(VERSION, &request).error_code
}
