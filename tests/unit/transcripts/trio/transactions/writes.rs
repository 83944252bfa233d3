//! A partition leader's checks of transactional batches and markers.

use super::consumer::{ends, values};
use super::producer::{Producer, produce_reply, result_of, topic_data};
use super::{PROTOCOLS, Roles, World, one_node, three_nodes};
use crate::trio::world::Hold;
use kq::api::describe_producers::{DescribeProducersRequest, DescribeProducersResponse, ProducerState, TopicRequest};
use kq::api::write_txn_markers::*;
use kq_base::record::Marker;
use kq_base::types::{ErrorCode, NodeId};
use kq_base::wire::Message;
use kq_step::Channel;
use kq_txn::Protocol;

/// The result of DescribeProducers.
pub fn producers(world: &mut World, (leader, topic): (NodeId, &'static str)) -> Vec<ProducerState> {
    let topics = vec![TopicRequest { name: topic.into(), partition_indexes: vec![0] }];
    let conn = world.connect(leader);
    world.ask(conn, 0, &DescribeProducersRequest { topics }, |body| {
        DescribeProducersResponse::read(body, 0).expect("a response").topics[0].partitions[0].active_producers.clone()
    })
}

/// Sends a marker for topic `a` to the client listener of node 1.
fn write_marker(world: &mut World, marker: Marker, transaction_version: i8) -> Result<(), ErrorCode> {
    let marker = WritableTxnMarker {
        producer_id: marker.producer_id,
        producer_epoch: marker.producer_epoch,
        transaction_result: marker.commit,
        topics: vec![WritableTxnMarkerTopic { name: "a".into(), partition_indexes: vec![0] }],
        coordinator_epoch: marker.coordinator_epoch,
        transaction_version,
    };
    let conn = world.connect(1);
    result_of(world.ask(conn, 2, &WriteTxnMarkersRequest { markers: vec![marker] }, |body| {
        WriteTxnMarkersResponse::read(body, 2).expect("a response").markers[0].topics[0].partitions[0].error_code
    }))
}

#[test]
fn only_the_first_batch_in_a_partition_needs_the_coordinator() {
    for protocol in PROTOCOLS {
        let (mut world, Roles { coordinator, a, b }) = three_nodes();
        let producer = Producer::new(&mut world, "x", protocol);
        producer.write_first(&mut world, (a, "a"), "v");
        producer.prepare(&mut world, "b");
        world.hold(Hold::RequestsTo(coordinator, Channel::Verify));
        assert_eq!(producer.produce(&mut world, (a, "a"), 1, "v"), Ok(1));
        assert_eq!(producer.produce(&mut world, (b, "b"), 0, "v"), Err(ErrorCode::NotEnoughReplicas));
        world.release();
        assert_eq!(producer.produce(&mut world, (b, "b"), 0, "v"), Ok(0));
    }
}

#[test]
fn the_second_protocol_adds_partitions_even_without_verification() {
    let mut world = one_node("transaction.partition.verification.enable=false\n");
    let producer = Producer::new(&mut world, "x", Protocol::V2);
    producer.write_first(&mut world, (1, "a"), "v");
    assert_eq!(producer.describe(&mut world), Ok("Ongoing a".to_owned()));
}

#[test]
fn a_marker_voids_a_verification_that_is_in_flight() {
    for (protocol, code) in
        [(Protocol::V1, ErrorCode::InvalidTxnState), (Protocol::V2, ErrorCode::InvalidProducerEpoch)]
    {
        let (mut world, Roles { coordinator, a, .. }) = three_nodes();
        let mut producer = Producer::new(&mut world, "x", protocol);
        producer.prepare(&mut world, "a");
        world.hold(Hold::RepliesFrom(coordinator, Channel::Verify));
        let conn = world.connect(a);
        let data = topic_data("a", producer.batch(world.now, 0, "v"));
        producer.send(&mut world, conn, producer.produce_version(), vec![data]);
        world.settle();
        producer.abort(&mut world);
        world.release();
        assert_eq!(produce_reply(&mut world, conn, producer.produce_version()), Err(code));
        assert_eq!(ends(&mut world, (a, "a")), (1, 1), "the log has only the marker");
    }
}

#[test]
fn batches_that_wait_for_a_verification_keep_their_order() {
    let (mut world, Roles { coordinator, a, .. }) = three_nodes();
    let producer = Producer::new(&mut world, "x", Protocol::V2);
    world.hold(Hold::RepliesFrom(coordinator, Channel::Verify));
    let conn = world.connect(a);
    for sequence in 0..3 {
        let data = topic_data("a", producer.batch(world.now, sequence, "v"));
        producer.send(&mut world, conn, 12, vec![data]);
    }
    world.settle();
    world.release();
    assert_eq!([(); 3].map(|()| produce_reply(&mut world, conn, 12)), [Ok(0), Ok(1), Ok(2)]);
}

#[test]
fn a_batch_is_retried_while_the_previous_transaction_completes() {
    let cases = [(Protocol::V1, ErrorCode::NotEnoughReplicas), (Protocol::V2, ErrorCode::ConcurrentTransactions)];
    for (protocol, code) in cases {
        let (mut world, Roles { a, b, .. }) = three_nodes();
        let mut producer = Producer::new(&mut world, "x", protocol);
        producer.write_first(&mut world, (b, "b"), "v");
        world.hold(Hold::RequestsTo(b, Channel::Markers));
        producer.commit(&mut world);
        assert_eq!(producer.produce(&mut world, (a, "a"), 0, "v"), Err(code));
        world.release();
        producer.await_state(&mut world, "CompleteCommit");
        assert_eq!(producer.write_first(&mut world, (a, "a"), "v"), 0);
    }
}

#[test]
fn sequences_restart_with_each_transaction_only_in_the_second_protocol() {
    for (protocol, wrong, right) in [(Protocol::V1, 2, 1), (Protocol::V2, 1, 0)] {
        let mut world = one_node("");
        let mut producer = Producer::new(&mut world, "x", protocol);
        producer.write_first(&mut world, (1, "a"), "v");
        producer.commit(&mut world);
        producer.prepare(&mut world, "a");
        assert_eq!(producer.produce(&mut world, (1, "a"), wrong, "v"), Err(ErrorCode::OutOfOrderSequenceNumber));
        assert_eq!(producer.produce(&mut world, (1, "a"), right, "v"), Ok(2));
        // The producer is older than this log, which therefore cannot know its sequence.
        world.create_on("late", &[1], &[]);
        producer.prepare(&mut world, "late");
        let expected = if protocol == Protocol::V1 { Ok(0) } else { Err(ErrorCode::OutOfOrderSequenceNumber) };
        assert_eq!(producer.produce(&mut world, (1, "late"), 5, "v"), expected);
    }
}

#[test]
fn control_batches_plain_batches_and_mixed_producers_are_refused() {
    let mut world = one_node("");
    let [producer, other] = ["x", "y"].map(|name| Producer::new(&mut world, name, Protocol::V2));
    producer.write_first(&mut world, (1, "a"), "v");
    let conn = world.connect(1);
    let marker = Marker { producer_id: producer.id, producer_epoch: 0, coordinator_epoch: 0, commit: true };
    let data = topic_data("a", marker.encode(world.now));
    producer.send(&mut world, conn, 12, vec![data]);
    assert_eq!(produce_reply(&mut world, conn, 12), Err(ErrorCode::InvalidRecord));
    assert_eq!(world.produce_as((producer.id, 1), 1, "a", "v"), Err(ErrorCode::InvalidTxnState));
    let data =
        vec![topic_data("a", producer.batch(world.now, 1, "v")), topic_data("b", other.batch(world.now, 0, "v"))];
    producer.send(&mut world, conn, 12, data);
    assert_eq!(produce_reply(&mut world, conn, 12), Err(ErrorCode::InvalidProducerIdMapping));
    assert_eq!(ends(&mut world, (1, "a")), (0, 1));
}

#[test]
fn markers_are_fenced_by_both_epochs() {
    let mut world = one_node("");
    let producer = Producer::new(&mut world, "x", Protocol::V2);
    producer.write_first(&mut world, (1, "a"), "v");
    let mut write = |producer_epoch, coordinator_epoch, version| {
        let marker = Marker { producer_id: producer.id, producer_epoch, coordinator_epoch, commit: true };
        write_marker(&mut world, marker, version)
    };
    assert_eq!(write(0, 5, 2), Err(ErrorCode::InvalidProducerEpoch), "the second protocol needs a higher epoch");
    assert_eq!(write(1, 5, 2), Ok(()));
    assert_eq!(write(1, 5, 2), Ok(()), "a retry");
    assert_eq!(write(1, 4, 2), Err(ErrorCode::TransactionCoordinatorFenced));
    assert_eq!(write(0, 5, 1), Err(ErrorCode::InvalidProducerEpoch));
    assert_eq!(producers(&mut world, (1, "a"))[0].coordinator_epoch, 5);
}

#[test]
fn an_operator_finds_and_aborts_a_hanging_transaction() {
    let mut world = one_node("transaction.partition.verification.enable=false\n");
    let producer = Producer::new(&mut world, "x", Protocol::V1);
    assert_eq!(producer.produce(&mut world, (1, "a"), 0, "hanging"), Ok(0));
    assert_eq!(world.produce(1, "a", "plain"), Ok(1));
    assert_eq!(producer.describe(&mut world), Ok("Empty".to_owned()));
    let state = producers(&mut world, (1, "a")).remove(0);
    assert_eq!((state.producer_id, state.current_txn_start_offset, state.coordinator_epoch), (producer.id, 0, -1));
    let marker = Marker { producer_id: producer.id, producer_epoch: 0, coordinator_epoch: 0, commit: false };
    assert_eq!(write_marker(&mut world, marker, 0), Ok(()));
    assert_eq!(producers(&mut world, (1, "a"))[0].current_txn_start_offset, -1);
    assert_eq!(values(&mut world, (1, "a")), ["plain"]);
}

#[test]
fn a_late_batch_opens_no_transaction() {
    let cases = [(Protocol::V1, ErrorCode::TransactionAbortable), (Protocol::V2, ErrorCode::InvalidProducerEpoch)];
    for (protocol, code) in cases {
        let mut world = one_node("");
        let late = Producer::new(&mut world, "x", protocol);
        let mut producer = late;
        producer.write_first(&mut world, (1, "a"), "v");
        producer.abort(&mut world);
        assert_eq!(late.produce(&mut world, (1, "a"), 1, "late"), Err(code));
        assert_eq!(ends(&mut world, (1, "a")), (2, 2));
        if protocol == Protocol::V2 {
            // It cannot join the next transaction either, even in a partition that has not seen the new epoch.
            producer.write_first(&mut world, (1, "a"), "next");
            assert_eq!(late.produce(&mut world, (1, "b"), 0, "late"), Err(code));
        }
    }
}

#[test]
fn a_follower_describes_the_same_producers_as_the_leader() {
    let (mut world, Roles { a, b, .. }) = three_nodes();
    let producer = Producer::new(&mut world, "x", Protocol::V2);
    producer.write_first(&mut world, (a, "a"), "v");
    world.settle();
    for node in [a, b] {
        let states = producers(&mut world, (node, "a"));
        let open: Vec<_> = states.iter().map(|state| (state.producer_id, state.current_txn_start_offset)).collect();
        assert_eq!(open, [(producer.id, 0)]);
    }
}
