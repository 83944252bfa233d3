//! Changes at the source: truncation, deletion, retention, new topics and partitions, and settings.

use super::pair::{Network, Pair, SYNC_MS, start_cluster};
use super::requests::{self, batch, delete_records, delete_topic, grow, leader, write, write_batch};
use crate::trio::IDS;
use crate::trio::world::{World, call};
use kq::api::alter_mirror::MirrorAction;
use kq::api::describe_configs::{DescribeConfigs, DescribeConfigsRequest, DescribeConfigsResource};
use kq::api::incremental_alter_configs::*;
use kq::api::metadata::{Metadata, MetadataRequest};
use kq_base::simulation::Flaw;

/// Kafka's resource type for topics.
const TOPIC: i8 = 2;

pub(super) fn config(world: &mut World, topic: &str, name: &str) -> String {
    value_and_source(world, topic, name).0
}

pub(super) fn config_source(world: &mut World, topic: &str, name: &str) -> i8 {
    value_and_source(world, topic, name).1
}

fn value_and_source(world: &mut World, topic: &str, name: &str) -> (String, i8) {
    let configuration_keys = Some(vec![name.into()]);
    let resources =
        vec![DescribeConfigsResource { resource_type: TOPIC, resource_name: topic.into(), configuration_keys }];
    let conn = requests::connect(world);
    let response = call::<DescribeConfigs>(world, conn, 4, &DescribeConfigsRequest { resources, ..Default::default() });
    let config = &response.results[0].configs[0];
    (config.value.as_deref().unwrap_or_default().to_owned(), config.config_source)
}

/// Sets an override, or removes it.
pub(super) fn set_config(world: &mut World, topic: &str, name: &str, value: Option<&str>) {
    let config_operation = i8::from(value.is_none());
    let configs = vec![AlterableConfig { name: name.into(), config_operation, value: value.map(Into::into) }];
    let resources = vec![AlterConfigsResource { resource_type: TOPIC, resource_name: topic.into(), configs }];
    let request = IncrementalAlterConfigsRequest { resources, validate_only: false };
    let conn = requests::connect(world);
    assert_eq!(call::<IncrementalAlterConfigs>(world, conn, 1, &request).responses[0].error_code, 0);
}

fn topic_names(world: &mut World) -> Vec<String> {
    let listed = requests::topics(world).into_iter().filter(|topic| !topic.is_internal);
    let mut names: Vec<String> = listed.filter_map(|topic| topic.name.map(String::from)).collect();
    names.sort();
    names
}

/// A mirror that has copied `a` and `b`, after which the source has lost `b` in a power cut.
fn truncated_source() -> Pair {
    let mut pair = Pair::with_properties(&[1], &format!("log.flush.interval.messages={}\n", i64::MAX), "");
    pair.write(&["a"]);
    pair.source.stop(1);
    pair.source.start(1);
    pair.source.await_ready(&[1]);
    pair.create(&[]);
    pair.await_copy("t");
    pair.write(&["b"]);
    pair.run(20);
    pair.source.power_cycle(&[1]);
    assert_eq!(pair.source.consume(1, "t"), ["a"]);
    assert_eq!(pair.target.consume(1, "t"), ["a", "b"]);
    pair
}

#[test]
fn another_record_at_a_copied_offset_fails_the_partition() {
    for restarts in [false, true] {
        let mut pair = truncated_source();
        pair.write(&["x", "y"]);
        if restarts {
            pair.target.power_cycle(&[1]);
        }
        let failure = pair.await_failure("t");
        assert!(failure.contains("offset 1"), "{failure}");
        pair.act(MirrorAction::Resume, &["t"]);
        pair.run(SYNC_MS);
        assert_eq!(pair.await_failure("t"), failure);
        assert_eq!(pair.copy().text(), "0:a 1:b");
    }
}

#[test]
fn flaw_copy_not_verified() {
    let _planted = Flaw::CopyNotVerified.plant();
    let mut pair = truncated_source();
    pair.write(&["x", "y"]);
    pair.target.power_cycle(&[1]);
    pair.run(SYNC_MS);
    assert_eq!(pair.copy().text(), "0:a 1:b 2:y", "only the verification keeps the two logs from being mixed");
}

#[test]
fn a_source_that_stays_shorter_fails_the_partition() {
    let mut pair = truncated_source();
    pair.run(10_000);
    assert_eq!(pair.partition().failure, None, "a new leader may only be catching up");
    pair.await_failure("t");
    assert_eq!(pair.copy().text(), "0:a 1:b");
}

#[test]
fn an_outage_does_not_count_as_time_in_which_the_source_is_shorter() {
    let mut pair = Pair::mirroring(&[1], &["a"]);
    // A new leader's high watermark lags.
    pair.rewrite_partitions(|data| data.high_watermark -= 1);
    pair.write(&["b"]);
    pair.run(100);
    pair.target.power_cycle(&[1]);
    pair.run(1_000);
    pair.end_rewrites();
    pair.network = Network::Refusing;
    pair.run(60_000);
    pair.network = Network::Up;
    pair.write(&["c"]);
    assert_eq!(pair.await_copy("t").text(), "0:a 1:b 2:c");
}

#[test]
fn a_deleted_or_recreated_topic_fails_and_keeps_its_copy() {
    for is_recreated in [false, true] {
        let mut pair = Pair::mirroring(&[1], &["a"]);
        delete_topic(&mut pair.source, "t");
        if is_recreated {
            pair.source.create_on("t", &[1], &[]);
            pair.write(&["x", "y"]);
        }
        pair.await_failure("t");
        pair.target.power_cycle(&[1]);
        pair.run(SYNC_MS);
        assert_eq!(pair.copy().text(), "0:a");
        for request in pair.sent.iter().filter_map(|sent| sent.decode::<MetadataRequest<'_>>()) {
            assert!(request.topics.is_none_or(|topics| topics.is_empty()) || !request.allow_auto_topic_creation);
        }
    }
}

#[test]
fn without_topic_ids_a_recreated_topic_is_noticed_by_its_records() {
    let mut pair = Pair::new(&[1]);
    pair.rewrite::<Metadata>(|response| response.topics.iter_mut().for_each(|topic| topic.topic_id.0 = [0; 16]));
    pair.write(&["a"]);
    pair.create(&[]);
    pair.await_copy("t");
    delete_topic(&mut pair.source, "t");
    pair.source.create_on("t", &[1], &[]);
    pair.write(&["x", "y"]);
    pair.await_failure("t");
    assert_eq!(pair.copy().text(), "0:a");
}

#[test]
fn deleting_the_copy_of_a_recreated_topic_copies_it_afresh() {
    let mut pair = Pair::mirroring(&[1], &["a"]);
    delete_topic(&mut pair.source, "t");
    pair.source.create_on("t", &[1], &[]);
    pair.write(&["x", "y"]);
    pair.await_failure("t");
    // Until it restarts, the target draws the same random numbers as the source.
    pair.target.power_cycle(&[1]);
    delete_topic(&mut pair.target, "t");
    assert_eq!(pair.await_copy("t").text(), "0:x 1:y");
    let ids = [&mut pair.source, &mut pair.target].map(|world| requests::topic(world, "t").map(|topic| topic.topic_id));
    assert_ne!(ids[0], ids[1]);
}

#[test]
fn another_cluster_at_the_sources_address_is_not_copied() {
    let mut pair = Pair::mirroring(&[1], &["a"]);
    let mut other = start_cluster(&[1], "", 9);
    other.create_on("t", &[1], &[]);
    other.create_on("u", &[1], &[]);
    other.commit(1, "g", "t", 1);
    pair.replace_source(other);
    pair.write(&["a", "x"]);
    pair.await_problem("cluster");
    pair.target.power_cycle(&[1]);
    pair.run(SYNC_MS);
    assert_eq!(pair.copy().text(), "0:a");
    assert_eq!(topic_names(&mut pair.target), ["t"]);
    assert_eq!(pair.target.committed(1, "g", "t"), -1);
}

#[test]
fn the_log_start_follows_on_an_idle_partition_and_survives_an_election() {
    let mut pair = Pair::mirroring(&IDS, &["a", "b", "c"]);
    assert_eq!(delete_records(&mut pair.source, 1), Ok(()));
    assert_eq!(pair.await_copy("t").text(), "1:b 2:c");
    let first = leader(&mut pair.target, "t", 0).expect("a leader");
    pair.target.kill(first);
    pair.run(15_000);
    assert_eq!(pair.copy().text(), "1:b 2:c");
    assert_eq!(delete_records(&mut pair.source, 3), Ok(()));
    assert_eq!(pair.await_copy("t").start, 3);
    // With no record left to compare, a restart must not fail the partition.
    pair.target.start(first);
    pair.target.power_cycle(&IDS);
    pair.write(&["d"]);
    assert_eq!(pair.await_copy("t").text(), "3:d");
}

#[test]
fn following_the_log_start_is_optional() {
    let mut pair = Pair::new(&[1]);
    pair.write(&["a", "b"]);
    pair.create(&[("follow.log.start", "false")]);
    pair.await_copy("t");
    assert_eq!(delete_records(&mut pair.source, 2), Ok(()));
    pair.write(&["c"]);
    pair.target.power_cycle(&[1]);
    pair.run(SYNC_MS);
    assert_eq!(pair.copy().text(), "0:a 1:b 2:c");
}

#[test]
fn retention_that_overtakes_the_mirror_fails_the_partition_with_the_lost_range() {
    let mut pair = Pair::mirroring(&IDS, &["a", "b"]);
    pair.act(MirrorAction::Pause, &[]);
    pair.run(1_000);
    pair.write(&["c", "d", "e", "f"]);
    assert_eq!(delete_records(&mut pair.source, 5), Ok(()));
    pair.act(MirrorAction::Resume, &[]);
    let failure = pair.await_failure("t");
    assert!(failure.contains("offsets 2 to 4"), "{failure}");
    assert_eq!(pair.copy().text(), "0:a 1:b", "the copy may be the only one left");
    pair.skip_to(5);
    assert_eq!(pair.await_copy("t").text(), "5:f");
}

#[test]
fn a_compacted_topic_fails_if_it_may_have_missed_tombstones() {
    for (outage_ms, fails) in [(5_000, false), (40_000, true)] {
        let mut pair =
            Pair::with_properties(&[1], "log.cleaner.backoff.ms=100\nlog.retention.check.interval.ms=100\n", "");
        let compacted = [
            ("cleanup.policy", "compact"),
            ("delete.retention.ms", "30000"),
            ("min.cleanable.dirty.ratio", "0"),
            ("segment.ms", "100"),
        ];
        pair.source.create_on("c", &[1], &compacted);
        assert_eq!(write(&mut pair.source, "c", "a"), Ok(0));
        pair.create(&[]);
        pair.await_copy("c");
        pair.network = Network::Refusing;
        for value in ["b", "c", "d"] {
            pair.run(200);
            write(&mut pair.source, "c", value).expect("an accepted record");
        }
        pair.run(outage_ms);
        let at_source = requests::log(&mut pair.source, "c", 0).expect("a log").text();
        assert!(!at_source.contains("1:b"), "{at_source} is not compacted");
        pair.network = Network::Up;
        pair.run(15_000);
        let status = pair.topic("c").expect("a topic").partitions.remove(0);
        assert_eq!((status.failure.is_some(), status.copied_offset), (fails, if fails { 1 } else { 4 }), "{status:?}");
    }
}

#[test]
fn new_partitions_and_matching_topics_are_copied_from_their_start() {
    let mut pair = Pair::new(&IDS);
    pair.create(&[("topics.include", "t|u.*"), ("topics.exclude", "u2")]);
    pair.await_copy("t");
    assert_eq!(grow(&mut pair.source, 2), Ok(()));
    let second = batch(&pair.source, &[("k", "b")]);
    assert_eq!(write_batch(&mut pair.source, ("t", 1), second), Ok(0));
    ["u1", "u2", "tt"].into_iter().for_each(|name| pair.source.create_on(name, &IDS, &[]));
    assert_eq!(write(&mut pair.source, "u1", "c"), Ok(0));
    assert_eq!(pair.await_copy("u1").text(), "0:c");
    pair.until(|pair| requests::log(&mut pair.target, "t", 1).filter(|log| log.text() == "0:b"));
    assert_eq!(topic_names(&mut pair.target), ["t", "u1"]);
}

#[test]
fn a_local_topic_of_the_same_name_is_reported_and_left_alone() {
    let mut pair = Pair::new(&[1]);
    pair.source.create_on("orders", &[1], &[]);
    assert_eq!(write(&mut pair.source, "orders", "theirs"), Ok(0));
    pair.source.commit(1, "g", "orders", 1);
    pair.target.create_on("orders", &[1], &[]);
    pair.create(&[]);
    pair.await_problem("orders");
    pair.await_copy("t");
    pair.run(SYNC_MS);
    assert_eq!(write(&mut pair.target, "orders", "ours"), Ok(0));
    assert_eq!(pair.target.committed(1, "g", "orders"), -1);
}

#[test]
fn noticeable_settings_are_copied_as_effective_values_and_the_rest_as_overrides() {
    let defaults = "log.retention.ms=123456789\nlog.cleanup.policy=compact\ncompression.type=zstd\n";
    let mut pair = Pair::with_properties(&[1], defaults, "");
    let overrides = [("max.message.bytes", "2000"), ("unclean.leader.election.enable", "true")];
    pair.source.create_on("_schemas", &[1], &overrides);
    pair.source.commit(1, "g", "t", 0);
    pair.create(&[]);
    pair.await_copy("_schemas");
    let names = ["retention.ms", "cleanup.policy", "compression.type", overrides[0].0, overrides[1].0];
    let values = names.map(|name| config(&mut pair.target, "_schemas", name));
    assert_eq!(values, ["123456789", "compact", "zstd", "2000", "false"]);
    pair.run(SYNC_MS);
    let topics = pair.status().topics;
    assert_eq!(topics.iter().map(|topic| &*topic.name).collect::<Vec<_>>(), ["_schemas", "t"]);
    assert!(matches!(&topics[0].skipped_settings[..], [one] if one.contains(overrides[1].0)), "{topics:?}");

    set_config(&mut pair.target, "_schemas", "min.insync.replicas", Some("2"));
    set_config(&mut pair.source, "_schemas", "retention.ms", Some("-1"));
    set_config(&mut pair.source, "_schemas", "max.message.bytes", None);
    pair.until(|pair| (config(&mut pair.target, "_schemas", "retention.ms") == "-1").then_some(()));
    assert_eq!(config(&mut pair.target, "_schemas", "max.message.bytes"), "1048588");
    assert_eq!(config(&mut pair.target, "_schemas", "min.insync.replicas"), "2", "the target's own setting stays");
}
