//! Metrics and log messages about state changes.

use super::world::call;
use super::{IDS, World, cluster};
use kq::api::create_topics::{CreatableTopic, CreatableTopicConfig, CreateTopics, CreateTopicsRequest};
use kq::api::describe_groups::{DescribeGroups, DescribeGroupsRequest};
use kq::api::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigs, IncrementalAlterConfigsRequest,
};
use kq::api::join_group::{JoinGroupRequest, JoinGroupRequestProtocol};
use kq::engine::MetricsCursor;
use kq_base::monitoring::metrics::{Metric, Sink};
use kq_base::types::{ErrorCode, NodeId};
use std::collections::BTreeMap;

/// Values by series, written as the name followed by the label values.
#[derive(Default)]
pub(super) struct Samples {
    values: BTreeMap<String, f64>,
    slices: usize,
}

impl Sink for Samples {
    fn sample(&mut self, metric: &'static Metric, labels: &[(&'static str, &str)], value: f64) {
        let series = labels.iter().fold(metric.name.to_owned(), |series, (_, label)| format!("{series} {label}"));
        *self.values.entry(series).or_default() += value;
    }
}

impl Samples {
    #[track_caller]
    pub(super) fn check(&self, expected: &[(&str, u32)]) {
        for (series, value) in expected {
            assert_eq!(self.values.get(*series), Some(&f64::from(*value)), "{series} in {:#?}", self.values);
        }
    }
}

/// Scrapes the nodes and sums their series.
pub(super) fn scrape(world: &mut World, ids: &[NodeId]) -> Samples {
    let mut samples = Samples::default();
    for id in ids {
        let mut cursor = MetricsCursor::default();
        loop {
            let now = world.now;
            samples.slices += 1;
            let Some(at) = world.node(*id).collect_metrics(now, &mut cursor, &mut samples) else { break };
            world.run(at - now, |_| false);
        }
    }
    samples
}

fn count_lines(world: &World, node: NodeId, parts: &[&str]) -> usize {
    let of_node = world.log_lines.iter().filter(|line| line.split(' ').nth(1) == Some(node.to_string().as_str()));
    of_node.filter(|line| parts.iter().all(|part| line.contains(*part))).count()
}

#[test]
fn a_crash_shows_in_the_metrics_and_in_the_log() {
    let mut world = cluster();
    assert_eq!(world.create(1, "t", 30, 3), ErrorCode::None);
    assert_eq!(world.create(1, "single", 3, 1), ErrorCode::None);
    world.run(1_000, |_| false);
    scrape(&mut world, &IDS).check(&[
        ("kqd_active_controller", 1),
        ("kqd_leader_partitions", 33),
        ("kqd_cluster_partitions", 33),
        ("kqd_pending_handovers", 0),
        ("kqd_under_replicated_partitions", 0),
        ("kqd_offline_partitions", 0),
    ]);
    world.kill(3);
    world.run(20_000, |_| false);
    scrape(&mut world, &[1, 2]).check(&[
        ("kqd_active_controller", 1),
        ("kqd_fenced_brokers", 1),
        ("kqd_under_replicated_partitions", 30),
        ("kqd_at_min_isr_partitions", 32),
        ("kqd_under_min_isr_partitions", 0),
        ("kqd_offline_partitions", 1),
        ("kqd_isr_shrinks_total", 30),
        ("kqd_leader_elections_total", 10),
    ]);
    let reason = r#"reason="broker 3 is fenced""#;
    for (parts, count) in [
        (&["topic created topic=t ", "partitions=30 replication_factor=3"][..], 1),
        (&["broker fenced broker=3"][..], 1),
        (&["leader changed topic=t ", "from=3", reason][..], 10),
        (&["ISR shrunk topic=t ", reason][..], 20),
        (&["ISR shrunk more=10 ", reason][..], 1),
    ] {
        assert_eq!(count_lines(&world, 1, parts), count, "{parts:?} in {:#?}", world.log_lines);
    }
    world.start(3);
    world.run(10_000, |_| false);
    scrape(&mut world, &IDS).check(&[("kqd_under_replicated_partitions", 0), ("kqd_isr_expansions_total", 30)]);
}

#[test]
fn a_rolling_restart_logs_no_warning() {
    let mut world = cluster();
    assert_eq!(world.create(1, "t", 3, 3), ErrorCode::None);
    for id in IDS {
        world.stop(id);
        world.start(id);
        world.run(10_000, |_| false);
    }
    let is_warning = |line: &&String| line.contains(" Warn: ") || line.contains(" Error: ");
    assert_eq!(world.log_lines.iter().find(is_warning), None);
    assert_ne!(count_lines(&world, 1, &["leader changed", r#"reason="broker 2 is shutting down""#]), 0);
}

#[test]
fn traffic_errors_and_lag_are_reported_once_even_if_the_coordinator_has_no_replica() {
    let mut world = cluster();
    assert_eq!(world.create(1, "t", 1, 1), ErrorCode::None);
    let (leader, _) = world.await_leader(1, "t", 1);
    for offset in 0..5 {
        assert_eq!(world.produce(leader, "t", "value"), Ok(offset));
    }
    assert_eq!(world.produce(leader % 3 + 1, "t", "value"), Err(ErrorCode::NotLeaderOrFollower));
    assert_eq!(world.consume(leader, "t").len(), 5);
    // These three groups are in different partitions of the offsets topic, so each broker coordinates one.
    for (offset, group) in (1..).zip(["a", "b", "c"]) {
        world.commit(1, group, "t", offset);
    }
    let samples = scrape(&mut world, &IDS);
    samples.check(&[
        ("kqd_topic_records_in_total t", 5),
        ("kqd_request_errors_total Produce NOT_LEADER_OR_FOLLOWER", 1),
        ("kqd_group_lag a t", 4),
        ("kqd_group_lag b t", 3),
        ("kqd_group_lag c t", 2),
        ("kqd_groups Empty", 3),
    ]);
    assert_eq!(samples.values["kqd_topic_bytes_in_total t"], samples.values["kqd_topic_bytes_out_total t"]);
}

#[test]
fn lag_includes_the_partitions_without_a_commit() {
    let mut world = cluster();
    assert_eq!(world.create(1, "t", 2, 1), ErrorCode::None);
    let (leader, _) = world.await_leader(1, "t", 1);
    for offset in 0..5 {
        assert_eq!(world.produce(leader, "t", "value"), Ok(offset));
    }
    // The records are in partition 0. Each broker coordinates one group, so one has that partition and two ask for it.
    world.commit(1, "first", "t", 5);
    for group in ["a", "b", "c"] {
        let is_committed = (0..300).any(|_| {
            world.run(100, |_| false);
            let coordinator = world.coordinator(1, group);
            world.commit_to(coordinator, group, "t", &[(1, 0)]) == ErrorCode::None
        });
        assert!(is_committed, "{:#?}", world.log_lines);
    }
    scrape(&mut world, &IDS).check(&[
        ("kqd_group_lag first t", 0),
        ("kqd_group_lag a t", 5),
        ("kqd_group_lag b t", 5),
        ("kqd_group_lag c t", 5),
    ]);
}

#[test]
fn a_scrape_resumes_within_a_topic_and_within_a_group() {
    let mut world = World::new(&[1]);
    assert!(world.run(1_000, |world| world.is_ready(1)));
    assert_eq!(world.create(1, "t", 600, 1), ErrorCode::None);
    assert_eq!(world.produce(1, "t", "value"), Ok(0));
    world.commit(1, "g", "t", 0);
    let offsets: Vec<_> = (0..600).map(|partition| (partition, 0)).collect();
    assert_eq!(world.commit_to(1, "g", "t", &offsets), ErrorCode::None);
    let samples = scrape(&mut world, &[1]);
    samples.check(&[("kqd_leader_partitions", 603), ("kqd_group_lag g t", 1), ("kqd_groups Empty", 1)]);
    assert!(samples.slices >= 3, "{} slices", samples.slices);
}

#[test]
fn a_changed_setting_is_logged_with_its_client() {
    let mut world = cluster();
    assert_eq!(world.create(1, "t", 1, 3), ErrorCode::None);
    world.client_id = "night job";
    // At least two of the brokers forward the requests.
    for id in IDS {
        let host = format!("10.0.0.{id}");
        let conn = world.connect_from(id, 0, &host);
        let new = format!("{id}000000");
        // A dry run, the change, a repeat that changes nothing, and an invalid value.
        for (value, validate_only) in [("5", true), (new.as_str(), false), (new.as_str(), false), ("never", false)] {
            let config =
                AlterableConfig { name: "retention.ms".into(), value: Some(value.into()), ..Default::default() };
            let resource = AlterConfigsResource { resource_type: 2, resource_name: "t".into(), configs: vec![config] };
            let request = IncrementalAlterConfigsRequest { resources: vec![resource], validate_only };
            let response = call::<IncrementalAlterConfigs>(&mut world, conn, 1, &request);
            assert_eq!(response.responses[0].error_code == 0, value != "never");
        }
        world.run(100, |_| false);
        let client = format!(r#"client_id="night job" host={host} principal=User:ANONYMOUS"#);
        let parts = ["setting changed by a client resource=topic name=t settings=retention.ms", client.as_str()];
        let count: usize = IDS.into_iter().map(|node| count_lines(&world, node, &parts)).sum();
        assert_eq!(count, 1, "{:#?}", world.log_lines);
    }
}

#[test]
fn the_settings_of_a_new_topic_are_logged_with_its_client() {
    let mut world = cluster();
    for id in IDS {
        let host = format!("10.0.0.{id}");
        let conn = world.connect_from(id, 0, &host);
        let name = format!("t{id}");
        // A dry run, the creation, and a repeat that fails.
        for validate_only in [true, false, false] {
            let topic = CreatableTopic {
                name: name.as_str().into(),
                num_partitions: 1,
                replication_factor: 3,
                configs: vec![CreatableTopicConfig { name: "retention.ms".into(), value: Some("5000".into()) }],
                ..Default::default()
            };
            let request = CreateTopicsRequest { topics: vec![topic], validate_only, ..Default::default() };
            call::<CreateTopics>(&mut world, conn, 7, &request);
        }
        let change = format!("setting changed by a client resource=topic name={name} settings=retention.ms");
        let client = format!("host={host} ");
        let count: usize = IDS.into_iter().map(|node| count_lines(&world, node, &[&change, &client])).sum();
        assert_eq!(count, 1, "{:#?}", world.log_lines);
    }
}

#[test]
fn a_rebalance_is_logged_with_its_reason() {
    let mut world = World::new(&[1]);
    assert!(world.run(1_000, |world| world.is_ready(1)));
    assert_eq!(world.create(1, "t", 1, 1), ErrorCode::None);
    world.commit(1, "my group", "t", 0);
    let request = JoinGroupRequest {
        group_id: "my group".into(),
        session_timeout_ms: 10_000,
        rebalance_timeout_ms: 60_000,
        protocol_type: "consumer".into(),
        protocols: vec![JoinGroupRequestProtocol { name: "range".into(), ..Default::default() }],
        ..Default::default()
    };
    let conn = world.connect(1);
    world.ask(conn, 3, &request, |_| ());
    world.run(11_000, |_| false);
    for parts in [["generation=1 members=1", "a member joined"], ["generation=2 members=0", "a member timed out"]] {
        let parts = [r#"group rebalanced group="my group" protocol=classic"#, parts[0], parts[1]];
        assert_eq!(count_lines(&world, 1, &parts), 1, "{:#?}", world.log_lines);
    }
    scrape(&mut world, &[1]).check(&[("kqd_group_rebalances_total", 2)]);

    let mut request = DescribeGroupsRequest { groups: vec!["my group".into()], ..Default::default() };
    assert!(call::<DescribeGroups>(&mut world, conn, 5, &request).groups[0].kq_history.is_empty());
    request.kq_include_history = true;
    let response = call::<DescribeGroups>(&mut world, conn, 5, &request);
    let history = response.groups[0].kq_history.iter();
    let events: Vec<_> = history.map(|event| (event.generation, &*event.reason, &*event.client_id)).collect();
    let eviction = (-1, "sent no heartbeat within the session timeout", "c");
    assert_eq!(events, [(1, "a member joined", "c"), eviction, (2, "a member timed out", "c")]);
}
