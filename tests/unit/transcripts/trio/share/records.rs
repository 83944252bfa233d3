//! Deliveries from a real log: the first offset, batches, gaps, deleted records, transactions and locks.

use super::consumer::Consumer;
use super::{EARLIEST, Group, call_at, configure, one_node, produce, produce_batch, start_node, state_log};
use crate::trio::transactions::producer::{Producer, produce_reply, topic_data};
use kq::api::delete_records::{DeleteRecords, DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic};
use kq::api::share_fetch::ShareFetchRequest;
use kq_base::record::{Builder, Codec};
use kq_base::types::ErrorCode;
use kq_share::partition::AcknowledgeType::{Accept, Release, Renew};
use kq_txn::Protocol;

#[test]
fn the_first_fetch_resolves_and_stores_the_start_offset() {
    let mut world = start_node("", &[]);
    produce(&mut world, 1, 2);
    world.run(120_000, |_| false);
    produce(&mut world, 1, 2);
    let resets = [("earliest", vec![(0, 3, 1)]), ("by_duration:PT1M", vec![(2, 3, 1)])];
    for (reset, expected) in resets {
        let group = Group::create(&mut world, reset, &[("share.auto.offset.reset", reset)]);
        assert_eq!(Consumer::new(&mut world, group, 1, "one").fetch_all(&mut world), expected, "{reset}");
    }
    let latest = Group::create(&mut world, "default", &[("share.delivery.count.limit", "5")]);
    assert_eq!(Consumer::new(&mut world, latest, 1, "one").fetch(&mut world, 9), []);
    world.power_cycle(&[1]);
    produce(&mut world, 1, 1);
    assert_eq!(Consumer::new(&mut world, latest, 1, "one").fetch(&mut world, 9), [(4, 4, 1)]);
}

#[test]
fn a_response_has_the_whole_batches_of_its_acquired_records() {
    let (mut world, group) = one_node("");
    (0..3).for_each(|_| produce(&mut world, 1, 3));
    let [mut first, mut second] = ["one", "two"].map(|id| Consumer::new(&mut world, group, 1, id));
    let fetched = first.fetch_with(&mut world, 2, &[]);
    assert_eq!((fetched.acquired, fetched.offsets), (vec![(0, 1, 1)], vec![0, 1, 2]));
    let fetched = second.fetch_with(&mut world, 1, &[]);
    assert_eq!((fetched.acquired, fetched.offsets), (vec![(2, 2, 1)], vec![0, 1, 2]));
    let batch_optimized = ShareFetchRequest { share_acquire_mode: 0, ..first.request(1, &[]) };
    let fetched = first.call(&mut world, &batch_optimized);
    assert_eq!((fetched.acquired, fetched.offsets), (vec![(3, 5, 1)], vec![3, 4, 5]));
}

#[test]
fn the_start_offset_reaches_the_end_of_a_compacted_transactional_topic() {
    let configs = [("cleanup.policy", "compact"), ("segment.ms", "500"), ("min.cleanable.dirty.ratio", "0")];
    let mut world = start_node("log.retention.check.interval.ms=500\n", &configs);
    let group = Group::create(&mut world, "g", &[EARLIEST]);
    let mut consumer = Consumer::new(&mut world, group, 1, "one");
    produce(&mut world, 1, 3);
    assert_eq!(consumer.fetch(&mut world, 2), [(0, 1, 1)]);
    consumer.acknowledge(&mut world, &[(0, 1, Release)]);
    let mut producer = Producer::new(&mut world, "x", Protocol::V2);
    let mut builder = Builder::new(Codec::None, None);
    builder.set_producer(producer.id, producer.epoch, 0);
    builder.set_transactional();
    builder.push(world.now, Some(b"key"), Some(b"last"), &[]);
    let conn = world.connect(1);
    producer.send(&mut world, conn, producer.produce_version(), vec![topic_data("a", builder.finish())]);
    assert_eq!(produce_reply(&mut world, conn, producer.produce_version()), Ok(3));
    producer.commit(&mut world);
    produce_batch(&mut world, 1, Codec::None, "other", 1);
    world.run(5_000, |_| false);
    assert_eq!(consumer.drain(&mut world), [3, 5]);
    group.assert_progress(&mut world, 6, 0);
}

#[test]
fn the_start_offset_follows_the_log_start_offset() {
    let (mut world, group) = one_node("");
    produce(&mut world, 1, 6);
    produce(&mut world, 1, 3);
    let [mut first, mut second] = ["one", "two"].map(|id| Consumer::new(&mut world, group, 1, id));
    assert_eq!(first.fetch(&mut world, 2), [(0, 1, 1)]);
    assert_eq!(second.fetch(&mut world, 4), [(2, 5, 1)]);
    second.acknowledge(&mut world, &[(2, 5, Release)]);
    let partitions = vec![DeleteRecordsPartition { partition_index: 0, offset: 4 }];
    let topics = vec![DeleteRecordsTopic { name: "a".into(), partitions }];
    let response = call_at::<DeleteRecords>(&mut world, 1, 2, &DeleteRecordsRequest { topics, timeout_ms: 5_000 });
    assert_eq!(response.topics[0].partitions[0].low_watermark, 4);
    assert_eq!(second.fetch_all(&mut world), [(4, 5, 2), (6, 8, 1)]);
    world.disconnect(first.conn);
    assert_eq!(second.fetch(&mut world, 9), []);
    second.acknowledge(&mut world, &[(4, 8, Accept)]);
    group.assert_progress(&mut world, 9, 0);
}

#[test]
fn the_isolation_level_is_a_setting_of_the_group() {
    let (mut world, uncommitted) = one_node("");
    let committed = Group::create(&mut world, "committed", &[EARLIEST, ("share.isolation.level", "read_committed")]);
    let mut producer = Producer::new(&mut world, "x", Protocol::V2);
    assert_eq!(producer.write_first(&mut world, (1, "a"), "aborted"), 0);
    producer.abort(&mut world);
    assert_eq!(producer.write_first(&mut world, (1, "a"), "committed"), 2);
    producer.commit(&mut world);
    assert_eq!(producer.write_first(&mut world, (1, "a"), "open"), 4);
    produce(&mut world, 1, 1);
    assert_eq!(Consumer::new(&mut world, uncommitted, 1, "one").drain(&mut world), [0, 2, 4, 5]);
    let mut consumer = Consumer::new(&mut world, committed, 1, "one");
    assert_eq!(consumer.drain(&mut world), [2]);
    committed.assert_progress(&mut world, 4, 2);
    producer.commit(&mut world);
    assert_eq!(consumer.drain(&mut world), [4, 5]);
    committed.assert_progress(&mut world, 7, 0);
}

#[test]
fn a_fetch_succeeds_although_its_acknowledgements_fail() {
    let (mut world, group) = one_node("");
    produce(&mut world, 1, 3);
    let [mut first, mut second] = ["one", "two"].map(|id| Consumer::new(&mut world, group, 1, id));
    assert_eq!(first.fetch(&mut world, 1), [(0, 0, 1)]);
    assert_eq!(second.fetch(&mut world, 1), [(1, 1, 1)]);
    let fetched = second.fetch_with(&mut world, 1, &[(0, 1, Accept)]);
    assert_eq!((fetched.code, fetched.acknowledge_code), (ErrorCode::None, ErrorCode::InvalidRecordState));
    assert_eq!(fetched.acquired, [(2, 2, 1)]);
    second.acknowledge(&mut world, &[(1, 2, Accept)]);
}

#[test]
fn a_renewal_restarts_the_lock_and_writes_nothing() {
    let (mut world, group) = one_node("");
    produce(&mut world, 1, 4);
    let [mut holder, mut other] = ["one", "two"].map(|id| Consumer::new(&mut world, group, 1, id));
    assert_eq!(holder.fetch(&mut world, 3), [(0, 2, 1)]);
    world.run(20_000, |_| false);
    let before = state_log(&mut world);
    holder.acknowledge(&mut world, &[(0, 0, Renew)]);
    let request = holder.request(0, &[(1, 1, Renew)]);
    let request = ShareFetchRequest { is_renew_ack: true, max_wait_ms: 0, min_bytes: 0, max_bytes: 0, ..request };
    let fetched = holder.call(&mut world, &request);
    assert_eq!((fetched.code, fetched.acknowledge_code, fetched.acquired), (ErrorCode::None, ErrorCode::None, vec![]));
    assert_eq!(state_log(&mut world), before);
    world.run(20_000, |_| false);
    assert_eq!(other.fetch_all(&mut world), [(2, 2, 2), (3, 3, 1)]);
    holder.acknowledge(&mut world, &[(0, 0, Accept), (1, 1, Release)]);
    assert_eq!(other.fetch(&mut world, 1), [(1, 1, 2)]);
}

#[test]
fn a_renewal_needs_its_flag_no_fetch_and_the_group_setting() {
    let (mut world, group) = one_node("");
    produce(&mut world, 1, 1);
    let mut consumer = Consumer::new(&mut world, group, 1, "one");
    assert_eq!(consumer.fetch(&mut world, 1), [(0, 0, 1)]);
    let renew = [(0, 0, Renew)];
    assert_eq!(consumer.fetch_with(&mut world, 1, &renew).acknowledge_code, ErrorCode::InvalidRequest);
    configure(&mut world, group.id, &[("share.renew.acknowledge.enable", "false")]);
    assert_eq!(consumer.try_acknowledge(&mut world, &renew), ErrorCode::InvalidRecordState);
    let request = ShareFetchRequest { is_renew_ack: true, ..consumer.request(1, &renew) };
    assert_eq!(consumer.call(&mut world, &request).code, ErrorCode::InvalidRequest);
}
