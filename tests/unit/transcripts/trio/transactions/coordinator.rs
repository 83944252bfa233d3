//! The coordinator: first use, error codes, durability of decisions, delivery of markers, failover and expiry.

use super::consumer::{await_values, ends, values};
use super::producer::{Producer, produce_reply, topic_data};
use super::writes::producers;
use super::{IDS, PROTOCOLS, Roles, one_node, three_nodes};
use crate::trio::world::Hold;
use kq::api::api_versions::{ApiVersionsRequest, ApiVersionsResponse};
use kq::api::delete_topics::{DeleteTopicsRequest, DeleteTopicsResponse};
use kq::api::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
use kq_base::types::ErrorCode;
use kq_base::wire::Message;
use kq_step::Channel;
use kq_txn::{Protocol, STATE_TOPIC};

#[test]
fn the_first_use_enables_transactions_on_a_node_without_configuration() {
    let mut world = one_node("");
    let early = Producer { name: "x", id: 1 << 40, epoch: 0, protocol: Protocol::V2, coordinator: 1 };
    assert_eq!(early.produce(&mut world, (1, "a"), 0, "early"), Err(ErrorCode::NotEnoughReplicas));
    let mut producer = Producer::new(&mut world, "x", Protocol::V2);
    producer.write_first(&mut world, (1, "a"), "v");
    producer.commit(&mut world);
    assert_eq!(values(&mut world, (1, "a")), ["v"]);
    let request = ApiVersionsRequest {
        client_software_name: "test".into(),
        client_software_version: "1".into(),
        ..Default::default()
    };
    let conn = world.connect(1);
    let level = world.ask(conn, 4, &request, |body| {
        let features = ApiVersionsResponse::read(body, 4).expect("a response").finalized_features;
        features.iter().find(|feature| feature.name == "transaction.version").map(|found| found.max_version_level)
    });
    assert_eq!(level, Some(2));
}

#[test]
fn an_epoch_bump_can_be_retried_after_a_restart() {
    let mut world = one_node("");
    let producer = Producer::new(&mut world, "x", Protocol::V2);
    for _ in 0..3 {
        let bumped = world.retry(|world| producer.init(world, 5).ok());
        assert_eq!((bumped.id, bumped.epoch), (producer.id, 1));
        world.power_cycle(&[1]);
    }
}

#[test]
fn the_request_version_selects_the_protocol() {
    let (mut world, Roles { a, .. }) = three_nodes();
    let mut old = Producer::new(&mut world, "old", Protocol::V1);
    let mut new = Producer::new(&mut world, "new", Protocol::V2);
    assert_eq!(old.produce(&mut world, (a, "a"), 0, "old"), Err(ErrorCode::TransactionAbortable));
    assert_eq!(new.produce(&mut world, (a, "a"), 0, "new"), Ok(0));
    assert_eq!(old.write_first(&mut world, (a, "a"), "old"), 1);
    old.commit(&mut world);
    new.commit(&mut world);
    assert_eq!(values(&mut world, (a, "a")), ["new", "old"]);
    let epochs: Vec<_> = producers(&mut world, (a, "a")).iter().map(|state| state.producer_epoch).collect();
    assert_eq!((new.epoch, epochs), (1, vec![0, 1]));
}

#[test]
fn old_versions_get_old_error_codes() {
    let mut world = one_node("");
    world.commit(1, "g", "a", 1);
    let [fenced, _, current] = [(); 3].map(|()| Producer::new(&mut world, "x", Protocol::V1));
    for (newer, code) in [(0, ErrorCode::InvalidProducerEpoch), (1, ErrorCode::ProducerFenced)] {
        assert_eq!(fenced.init(&mut world, 3 + newer).err(), Some(code));
        assert_eq!(fenced.add_partition(&mut world, 1 + newer, "a"), Err(code));
        assert_eq!(fenced.end_with(&mut world, 1 + newer, true).err(), Some(code));
    }
    for protocol in PROTOCOLS {
        let result = Producer { protocol, ..fenced }.produce(&mut world, (1, "a"), 0, "v");
        assert_eq!(result, Err(ErrorCode::InvalidProducerEpoch));
    }
    // Neither partition was added to the transaction.
    for (newer, code) in [(0, ErrorCode::InvalidTxnState), (1, ErrorCode::TransactionAbortable)] {
        let conn = world.connect(1);
        let data = topic_data("a", current.batch(world.now, 0, "v"));
        current.send(&mut world, conn, 10 + newer, vec![data]);
        assert_eq!(produce_reply(&mut world, conn, 10 + newer), Err(code));
        assert_eq!(current.commit_offset(&mut world, 3 + newer, "g", 2), Err(code));
    }
}

#[test]
fn no_epoch_and_no_data_is_acknowledged_before_the_state_log_is_replicated() {
    let (mut world, Roles { coordinator, a, .. }) = three_nodes();
    let producer = Producer::new(&mut world, "x", Protocol::V2);
    let other = Producer::new(&mut world, "y", Protocol::V2);
    world.hold(Hold::RequestsTo(coordinator, Channel::Fetch));
    assert_eq!(producer.produce(&mut world, (a, "a"), 0, "v"), Err(ErrorCode::NotEnoughReplicas));
    assert_eq!(ends(&mut world, (a, "a")), (0, 0));
    assert_eq!(other.init(&mut world, 5).err(), Some(ErrorCode::CoordinatorNotAvailable));
}

#[test]
fn a_commit_that_timed_out_sends_no_marker_yet_and_cannot_be_reversed() {
    let (mut world, Roles { coordinator, a, .. }) = three_nodes();
    let producer = Producer::new(&mut world, "x", Protocol::V1);
    producer.write_first(&mut world, (a, "a"), "v");
    world.hold(Hold::RequestsTo(coordinator, Channel::Fetch));
    assert_eq!(producer.end_with(&mut world, 4, true).err(), Some(ErrorCode::CoordinatorNotAvailable));
    assert_eq!(ends(&mut world, (a, "a")), (0, 1));
    world.release();
    assert_eq!(producer.end_with(&mut world, 4, false).err(), Some(ErrorCode::InvalidTxnState));
    await_values(&mut world, (a, "a"), &["v"]);
}

#[test]
fn a_new_coordinator_completes_a_commit_before_between_and_after_its_markers() {
    for (protocol, written) in PROTOCOLS.into_iter().flat_map(|protocol| (0..=2).map(move |count| (protocol, count))) {
        let (mut world, Roles { coordinator, a, b }) = three_nodes();
        let partitions = [(a, "a"), (b, "b")];
        let mut producer = Producer::new(&mut world, "x", protocol);
        for (index, partition) in partitions.into_iter().enumerate() {
            producer.write_first(&mut world, partition, "v");
            let hold = if index < written { Hold::RepliesFrom } else { Hold::RequestsTo };
            world.hold(hold(partition.0, Channel::Markers));
        }
        producer.commit(&mut world);
        let visible: usize = partitions.into_iter().map(|partition| values(&mut world, partition).len()).sum();
        assert_eq!(visible, written);
        world.kill(coordinator);
        world.release();
        for partition in partitions {
            await_values(&mut world, partition, &["v"]);
        }
        producer.coordinator = world.await_leader(a, STATE_TOPIC, 2).0;
        producer.await_state(&mut world, "CompleteCommit");
    }
}

#[test]
fn an_acknowledged_commit_survives_a_power_cut_of_all_nodes() {
    for protocol in PROTOCOLS {
        let (mut world, Roles { a, .. }) = three_nodes();
        let mut producer = Producer::new(&mut world, "x", protocol);
        producer.write_first(&mut world, (a, "a"), "v");
        world.hold(Hold::RequestsTo(a, Channel::Markers));
        producer.commit(&mut world);
        assert_eq!(ends(&mut world, (a, "a")), (0, 1));
        world.power_cycle(&IDS);
        let (leader, _) = world.await_leader(a, "a", 3);
        await_values(&mut world, (leader, "a"), &["v"]);
    }
}

#[test]
fn a_marker_is_synced_even_in_page_cache_mode() {
    let mut world = one_node("");
    world.create_on("cached", &[1], &[("flush.messages", "9223372036854775807")]);
    let mut producer = Producer::new(&mut world, "x", Protocol::V2);
    producer.write_first(&mut world, (1, "cached"), "v");
    producer.commit(&mut world);
    producer.await_state(&mut world, "CompleteCommit");
    world.power_cycle(&[1]);
    assert_eq!(values(&mut world, (1, "cached")), ["v"]);
}

#[test]
fn a_marker_waits_for_a_partition_without_a_leader() {
    let (mut world, Roles { coordinator, a, b }) = three_nodes();
    world.create_on("single", &[b], &[]);
    let mut producer = Producer::new(&mut world, "x", Protocol::V1);
    producer.write_first(&mut world, (a, "a"), "v");
    producer.write_first(&mut world, (b, "single"), "v");
    world.kill(b);
    world.await_leader(coordinator, STATE_TOPIC, 2);
    producer.commit(&mut world);
    world.run(30_000, |_| false);
    assert_eq!(producer.describe(&mut world), Ok("PrepareCommit single".to_owned()));
    assert_eq!(producer.end_with(&mut world, 4, true).err(), Some(ErrorCode::ConcurrentTransactions));
    world.restart(b);
    await_values(&mut world, (b, "single"), &["v"]);
    producer.await_state(&mut world, "CompleteCommit");
}

#[test]
fn a_deleted_topic_needs_no_marker() {
    let mut world = one_node("");
    let mut producer = Producer::new(&mut world, "x", Protocol::V2);
    producer.write_first(&mut world, (1, "a"), "v");
    producer.write_first(&mut world, (1, "b"), "v");
    let request = DeleteTopicsRequest { topic_names: vec!["b".into()], timeout_ms: 10_000, ..Default::default() };
    let conn = world.connect(1);
    let code = world.ask(conn, 5, &request, |body| {
        DeleteTopicsResponse::read(body, 5).expect("a response").responses[0].error_code
    });
    assert_eq!(code, 0);
    producer.commit(&mut world);
    producer.await_state(&mut world, "CompleteCommit");
    assert_eq!(values(&mut world, (1, "a")), ["v"]);
}

#[test]
fn expiry_spares_an_open_transaction() {
    let mut world = one_node(
        "transactional.id.expiration.ms=10000\ntransaction.remove.expired.transaction.cleanup.interval.ms=10000\n\
         producer.id.expiration.ms=10000\nproducer.id.expiration.check.interval.ms=10000\n",
    );
    let mut idle = Producer::new(&mut world, "idle", Protocol::V1);
    idle.write_first(&mut world, (1, "a"), "idle");
    idle.commit(&mut world);
    let mut open = Producer::new(&mut world, "open", Protocol::V1);
    open.write_first(&mut world, (1, "a"), "open");
    world.run(60_000, |_| false);
    assert_eq!(idle.describe(&mut world), Err(ErrorCode::TransactionalIdNotFound));
    let known: Vec<_> = producers(&mut world, (1, "a")).iter().map(|state| state.producer_id).collect();
    assert_eq!(known, [open.id]);
    open.commit(&mut world);
    assert_eq!(values(&mut world, (1, "a")), ["idle", "open"]);
}

#[test]
fn a_late_end_txn_does_not_end_the_next_transaction() {
    let mut world = one_node("");
    let first = Producer::new(&mut world, "x", Protocol::V2);
    let mut second = first;
    first.write_first(&mut world, (1, "a"), "first");
    second.commit(&mut world);
    second.write_first(&mut world, (1, "a"), "second");
    for committed in [true, false] {
        assert_eq!(first.end_with(&mut world, 5, committed).err(), Some(ErrorCode::ProducerFenced));
    }
    assert_eq!(second.describe(&mut world), Ok("Ongoing a".to_owned()));
    second.abort(&mut world);
    assert_eq!(values(&mut world, (1, "a")), ["first"]);
}

#[test]
fn transactional_offsets_stay_pending_until_the_marker_even_across_a_reload() {
    for (protocol, version) in [(Protocol::V1, 4), (Protocol::V2, 5)] {
        let mut world = one_node("");
        world.commit(1, "g", "a", 1);
        let mut producer = Producer::new(&mut world, "x", protocol);
        for (offset, commits, before, after) in [(5, false, 1, 1), (6, true, 1, 6)] {
            if protocol == Protocol::V1 {
                assert_eq!(producer.add_offsets(&mut world, "g"), Ok(()));
            }
            assert_eq!(producer.commit_offset(&mut world, version, "g", offset), Ok(()));
            world.power_cycle(&[1]);
            assert_eq!(world.committed(1, "g", "a"), before);
            if commits {
                producer.commit(&mut world);
            } else {
                producer.abort(&mut world);
            }
            assert_eq!(world.committed(1, "g", "a"), after);
        }
    }
}

#[test]
fn the_unstable_init_producer_id_is_served_without_two_phase_commit() {
    let mut world = one_node("unstable.api.versions.enable=true\n");
    Producer::new(&mut world, "x", Protocol::V2);
    let conn = world.connect(1);
    for (enable2_pc, keep_prepared_txn, expected) in [
        (false, false, ErrorCode::None),
        (true, false, ErrorCode::TransactionalIdAuthorizationFailed),
        (false, true, ErrorCode::UnsupportedVersion),
    ] {
        let request = InitProducerIdRequest {
            transactional_id: Some("x".into()),
            transaction_timeout_ms: 60_000,
            enable2_pc,
            keep_prepared_txn,
            ..Default::default()
        };
        let read = |body: &[u8]| InitProducerIdResponse::read(body, 6).expect("a response").error_code;
        assert_eq!(world.ask(conn, 6, &request, read), expected.code());
    }
}

#[test]
fn init_producer_id_enables_transactions_if_the_state_topic_was_created_by_hand() {
    let mut world = one_node("");
    world.create_on(STATE_TOPIC, &[1], &[("cleanup.policy", "compact")]);
    let request = InitProducerIdRequest {
        transactional_id: Some("x".into()),
        transaction_timeout_ms: 60_000,
        ..Default::default()
    };
    let conn = world.connect(1);
    let read = |body: &[u8]| InitProducerIdResponse::read(body, 5).expect("a response").error_code;
    assert_eq!(world.ask(conn, 5, &request, read), ErrorCode::CoordinatorLoadInProgress.code());
    world.settle();
    assert_eq!(world.ask(conn, 5, &request, read), 0);
}
