//! Leader and follower replication throttles during a reassignment (KIP-73, KIP-455).

use super::*;
use kq::api::alter_partition_reassignments::*;
use kq::api::describe_configs::*;
use kq::api::incremental_alter_configs::*;

const TOPIC: i8 = 2;
const BROKER: i8 = 4;
const RECORDS: usize = 40;
const RECORD_BYTES: usize = 10_000;

impl World {
    fn set(&mut self, at: NodeId, resource: (i8, &str), key: &str, value: &str) {
        self.set_all(at, resource, key, &[value]);
    }

    /// Sends one request per value, and only then waits for the responses.
    fn set_all(&mut self, at: NodeId, (kind, name): (i8, &str), key: &str, values: &[&str]) {
        let mut asked = Vec::new();
        for value in values {
            let name = name.to_owned().into();
            let key = key.to_owned().into();
            let config = AlterableConfig { name: key, value: Some((*value).to_owned().into()), ..Default::default() };
            let resource = AlterConfigsResource { resource_type: kind, resource_name: name, configs: vec![config] };
            let request = IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false };
            let conn = self.connect(at);
            self.send(conn, 1, &request);
            asked.push(conn);
        }
        for conn in asked {
            let code = self.reply(conn, IncrementalAlterConfigsRequest::KEY, true, |body| {
                IncrementalAlterConfigsResponse::read(body, 1).expect("a response").responses[0].error_code
            });
            assert_eq!(code, 0, "{key}={values:?}");
        }
    }

    /// Returns the value of a topic config.
    fn setting(&mut self, at: NodeId, topic: &str, key: &str) -> String {
        let conn = self.connect(at);
        let resource = DescribeConfigsResource {
            resource_type: TOPIC,
            resource_name: topic.to_owned().into(),
            configuration_keys: Some(vec![key.to_owned().into()]),
        };
        let request = DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
        self.ask(conn, 4, &request, |body| {
            let response = DescribeConfigsResponse::read(body, 4).expect("a response");
            response.results[0].configs[0].value.as_deref().expect("a value").to_owned()
        })
    }

    /// Returns the time it takes to add a second replica to a topic, in milliseconds.
    fn copies_within(&mut self, throttle: &str) -> Millis {
        let controller = self.controller(1);
        assert_eq!(self.create(1, "t", 1, 1), ErrorCode::None);
        let (leader, _) = self.await_leader(1, "t", 1);
        let value = "x".repeat(RECORD_BYTES);
        (0..RECORDS).for_each(|n| assert_eq!(self.produce(leader, "t", &value), Ok(n as Offset)));
        if !throttle.is_empty() {
            self.set(controller, (BROKER, ""), &format!("{throttle}.replication.throttled.rate"), "100000");
            self.set(controller, (TOPIC, "t"), &format!("{throttle}.replication.throttled.replicas"), "*");
        }
        let other = IDS.into_iter().find(|id| *id != leader).expect("another node");
        let started_at = self.now;
        self.reassign("t", vec![leader, other]);
        self.await_leader(1, "t", 2);
        self.now - started_at
    }

    pub(super) fn reassign(&mut self, topic: &'static str, replicas: Vec<NodeId>) {
        let part = ReassignablePartition { partition_index: 0, replicas: Some(replicas) };
        let request = AlterPartitionReassignmentsRequest {
            timeout_ms: 10_000,
            allow_replication_factor_change: true,
            topics: vec![ReassignableTopic { name: topic.into(), partitions: vec![part] }],
        };
        let controller = self.controller(1);
        let conn = self.connect(controller);
        let code = self.ask(conn, 1, &request, |body| {
            AlterPartitionReassignmentsResponse::read(body, 1).expect("a response").responses[0].partitions[0]
                .error_code
        });
        assert_eq!(code, 0);
    }
}

#[test]
fn a_reassigned_replica_is_throttled() {
    let free = cluster().copies_within("");
    assert!(free < 1_000, "without a throttle it took {free} ms");
    for throttle in ["leader", "follower"] {
        let took = cluster().copies_within(throttle);
        // 400 KB at 100 KB/s, less the last second, which needs no wait.
        assert!((2_500..8_000).contains(&took), "with the {throttle} throttle it took {took} ms");
    }
}

#[test]
fn concurrent_config_changes_are_serialized() {
    let mut world = cluster();
    let controller = world.controller(1);
    assert_eq!(world.create(1, "t", 1, 1), ErrorCode::None);
    world.set(controller, (TOPIC, "t"), "retention.ms", "5000000");
    // The second change restores the value from before the first.
    world.set_all(controller, (TOPIC, "t"), "retention.ms", &["1000", "5000000"]);
    assert_eq!(world.setting(controller, "t", "retention.ms"), "5000000");
}
