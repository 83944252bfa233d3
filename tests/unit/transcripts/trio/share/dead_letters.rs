//! Dead-letter topics (KIP-1191): the records that they receive, and writes that must be repeated.

use super::consumer::Consumer;
use super::{
    EARLIEST, Group, Roles, World, call_at, configure, one_node, produce, produce_batch, start_node, three_nodes,
};
use crate::trio::monitoring::scrape;
use crate::trio::transactions::producer::Producer;
use crate::trio::world::Hold;
use kq::api::fetch::{Fetch, FetchPartition, FetchRequest, FetchTopic};
use kq_base::record::{self, Codec};
use kq_base::types::NodeId;
use kq_share::partition::AcknowledgeType::{Accept, Reject, Release};
use kq_step::Channel;
use kq_txn::Protocol;

const TOPIC: &str = "dlq.a";
const TOPIC_NAME: (&str, &str) = ("errors.deadletterqueue.topic.name", TOPIC);
const ENABLED: (&str, &str) = ("errors.deadletterqueue.group.enable", "true");
const COPY: &str = "errors.deadletterqueue.copy.record.enable";
const REJECTED: &str = "Offset rejected by client.";
const EXHAUSTED: &str = "Offset delivery count exceeded the threshold.";

/// The key, the value and the headers of each record in the dead-letter topic.
fn dead_letters(world: &mut World, node: NodeId) -> Vec<String> {
    let partitions = vec![FetchPartition { partition_max_bytes: 1 << 20, ..Default::default() }];
    let topics = vec![FetchTopic { topic: TOPIC.into(), partitions, ..Default::default() }];
    let response =
        call_at::<Fetch>(world, node, 12, &FetchRequest { max_bytes: 1 << 20, topics, ..Default::default() });
    let text = |bytes: Option<&[u8]>| String::from_utf8_lossy(bytes.unwrap_or(b"null")).into_owned();
    let mut lines = Vec::new();
    let records = response.responses[0].partitions[0].records.as_ref();
    for batch in record::batches(records.map_or(&[], |records| records.bytes())) {
        for one in &record::decode(batch.expect("a batch").1, 1 << 20).expect("records") {
            let one = one.expect("a record");
            let headers = one.headers.map(|(key, value)| format!("{}={}", text(Some(key)), text(value)));
            let (times, mut headers): (Vec<String>, Vec<String>) =
                headers.partition(|it| it.starts_with("__dlq.errors.timestamp="));
            assert_eq!(times.len(), 1, "{headers:?}");
            headers.sort();
            lines.push(format!("{} {} {}", text(one.key), text(one.value), headers.join(" ")));
        }
    }
    lines
}

/// A line of [`dead_letters`] for the first partition of `a`.
fn dead_letter(key_and_value: &str, group: Group, offset: i64, delivery_count: i16, message: &str) -> String {
    format!(
        "{key_and_value} __dlq.errors.delivery.count={delivery_count} __dlq.errors.group={} \
         __dlq.errors.message={message} __dlq.errors.offset={offset} __dlq.errors.partition=0 \
         __dlq.errors.topic.id={} __dlq.errors.topic=a",
        group.id,
        group.topic_id.to_text()
    )
}

#[track_caller]
fn await_dead_letters(world: &mut World, node: NodeId) -> Vec<String> {
    world.retry(|world| Some(dead_letters(world, node)).filter(|lines| !lines.is_empty()))
}

/// Delivers one new record at offset 0, and rejects it.
fn reject_first_record(world: &mut World, group: Group, leader: NodeId) {
    produce(world, leader, 1);
    let mut consumer = Consumer::new(world, group, leader, "one");
    assert_eq!(consumer.fetch(world, 1), [(0, 0, 1)]);
    consumer.acknowledge(world, &[(0, 0, Reject)]);
}

/// A member acquires everything and loses its connection, twice.
fn crash_twice(world: &mut World, group: Group) {
    for id in ["one", "two"] {
        let mut consumer = Consumer::new(world, group, 1, id);
        assert!(!consumer.fetch_all(world).is_empty());
        world.disconnect(consumer.conn);
        world.settle();
    }
}

#[test]
fn markers_and_aborted_records_get_no_dead_letters() {
    for (copy, first, second) in [("true", "null first", "null second"), ("false", "null null", "null null")] {
        let (mut world, group) = one_node("group.share.delivery.count.limit=2\n");
        world.create_on(TOPIC, &[1], &[ENABLED]);
        configure(&mut world, group.id, &[TOPIC_NAME, (COPY, copy), ("share.isolation.level", "read_committed")]);
        let mut producer = Producer::new(&mut world, "x", Protocol::V2);
        for (offset, value) in [(0, "first"), (2, "aborted"), (4, "second")] {
            assert_eq!(producer.write_first(&mut world, (1, "a"), value), offset);
            if value == "aborted" { producer.abort(&mut world) } else { producer.commit(&mut world) }
        }
        world.settle();
        crash_twice(&mut world, group);
        group.assert_progress(&mut world, 6, 0);
        let expected = [dead_letter(first, group, 0, 2, EXHAUSTED), dead_letter(second, group, 4, 2, EXHAUSTED)];
        let mut written = dead_letters(&mut world, 1);
        written.sort();
        assert_eq!(written, expected);
        scrape(&mut world, &[1]).check(&[("kqd_share_dead_letters_total", 2)]);
    }
}

#[test]
fn offsets_that_compaction_has_removed_get_no_dead_letters() {
    let configs = [("cleanup.policy", "compact"), ("segment.ms", "500"), ("min.cleanable.dirty.ratio", "0")];
    let mut world = start_node("log.retention.check.interval.ms=500\ngroup.share.delivery.count.limit=2\n", &configs);
    world.create_on(TOPIC, &[1], &[ENABLED]);
    let group = Group::create(&mut world, "g", &[EARLIEST, TOPIC_NAME]);
    produce_batch(&mut world, 1, Codec::Lz4, "key", 3);
    world.run(5_000, |_| false);
    crash_twice(&mut world, group);
    group.assert_progress(&mut world, 3, 0);
    assert_eq!(dead_letters(&mut world, 1), [dead_letter("null null", group, 2, 2, EXHAUSTED)]);
}

#[test]
fn rejected_and_exhausted_records_are_copied_with_their_origin() {
    let (mut world, group) = one_node("group.share.delivery.count.limit=2\n");
    world.create_on(TOPIC, &[1], &[ENABLED]);
    configure(&mut world, group.id, &[TOPIC_NAME, (COPY, "true")]);
    produce_batch(&mut world, 1, Codec::Lz4, "key", 3);
    let mut consumer = Consumer::new(&mut world, group, 1, "one");
    assert_eq!(consumer.fetch(&mut world, 3), [(0, 2, 1)]);
    consumer.acknowledge(&mut world, &[(0, 0, Accept), (1, 1, Reject), (2, 2, Release)]);
    world.settle();
    assert_eq!(consumer.fetch(&mut world, 3), [(2, 2, 2)]);
    consumer.acknowledge(&mut world, &[(2, 2, Release)]);
    group.assert_progress(&mut world, 3, 0);
    let exhausted = dead_letter("key 2", group, 2, 2, EXHAUSTED);
    assert_eq!(dead_letters(&mut world, 1), [dead_letter("key 1", group, 1, 1, REJECTED), exhausted]);
    produce(&mut world, 1, 4);
    scrape(&mut world, &[1]).check(&[
        ("kqd_share_group_lag g a", 4),
        ("kqd_share_acknowledged_records_total accept", 1),
        ("kqd_share_acknowledged_records_total release", 2),
        ("kqd_share_acknowledged_records_total reject", 1),
        ("kqd_share_dead_letters_total", 2),
        ("kqd_share_sessions", 1),
    ]);
}

#[test]
fn a_record_stays_incomplete_until_its_dead_letter_topic_exists() {
    let (mut world, group) = one_node("");
    configure(&mut world, group.id, &[TOPIC_NAME]);
    reject_first_record(&mut world, group, 1);
    group.assert_progress(&mut world, 0, 1);
    world.create_on(TOPIC, &[1], &[ENABLED]);
    assert_eq!(await_dead_letters(&mut world, 1), [dead_letter("null null", group, 0, 1, REJECTED)]);
    group.assert_progress(&mut world, 1, 0);
}

#[test]
fn a_topic_without_the_setting_gets_no_dead_letters() {
    let (mut world, group) = one_node("");
    world.create_on(TOPIC, &[1], &[]);
    configure(&mut world, group.id, &[TOPIC_NAME]);
    reject_first_record(&mut world, group, 1);
    group.assert_progress(&mut world, 0, 1);
    assert!(dead_letters(&mut world, 1).is_empty());
}

#[test]
fn the_dead_letter_topic_is_created_on_request() {
    let (mut world, group) = one_node("errors.deadletterqueue.auto.create.topics.enable=true\n");
    configure(&mut world, group.id, &[TOPIC_NAME]);
    reject_first_record(&mut world, group, 1);
    assert_eq!(await_dead_letters(&mut world, 1), [dead_letter("null null", group, 0, 1, REJECTED)]);
}

#[test]
fn a_new_leader_resumes_a_dead_letter_for_another_broker() {
    let (mut world, group, Roles { leader, share_coordinator, group_coordinator }) = three_nodes();
    world.create_on(TOPIC, &[group_coordinator, share_coordinator, leader], &[ENABLED]);
    configure(&mut world, group.id, &[TOPIC_NAME]);
    world.hold(Hold::RequestsTo(group_coordinator, Channel::DeadLetters));
    reject_first_record(&mut world, group, leader);
    group.assert_progress(&mut world, 0, 1);
    world.kill(leader);
    world.release();
    let (next, _) = world.await_leader(group_coordinator, "a", 2);
    world.settle();
    assert_eq!(Consumer::new(&mut world, group, next, "two").fetch(&mut world, 1), []);
    assert_eq!(await_dead_letters(&mut world, group_coordinator), [dead_letter("null null", group, 0, 1, REJECTED)]);
    group.assert_progress(&mut world, 1, 0);
}
