//! Enforcement of byte rate, request time, controller mutation and connection rate quotas.

use super::{AUTHORIZER, call, connect_as, create_topic, start};
use crate::trio::world::{CONTROLLER, World};
use kq::api::alter_client_quotas::{AlterClientQuotas, AlterClientQuotasRequest, EntityData, EntryData, OpData};
use kq::api::api_versions::{ApiVersions, ApiVersionsRequest};
use kq::api::create_partitions::{CreatePartitions, CreatePartitionsRequest, CreatePartitionsTopic};
use kq::api::create_topics::{CreatableReplicaAssignment, CreatableTopic, CreateTopics, CreateTopicsRequest};
use kq::api::delete_topics::{DeleteTopics, DeleteTopicsRequest};
use kq::api::fetch::{Fetch, FetchPartition, FetchRequest, FetchResponse, FetchTopic};
use kq::api::produce::{PartitionProduceData, Produce, ProduceRequest, TopicProduceData};
use kq_base::record::BatchHeader;
use kq_base::record::builder::Builder;
use kq_base::record::compress::Codec;
use kq_base::types::{ConnId, ErrorCode, Offset};
use kq_base::wire::Records;
use kq_step::{ConnectionFact, Effect, Input};
use std::net::IpAddr;

/// Sets a quota for a named or the default entity, and waits until every node has it.
fn set_quota(world: &mut World, entity_type: &str, name: Option<&str>, key: &str, value: f64) {
    let entity = vec![EntityData { entity_type: entity_type.into(), entity_name: name.map(Into::into) }];
    let entries = vec![EntryData { entity, ops: vec![OpData { key: key.into(), value, remove: false }] }];
    let conn = connect_as(world, 1, "admin");
    let request = AlterClientQuotasRequest { entries, validate_only: false };
    let response = call::<AlterClientQuotas>(world, conn, 1, &request);
    assert_eq!(response.entries[0].error_code, 0, "{response:?}");
    world.run(100, |_| false);
}

/// One record of `bytes` bytes for the topic `t`.
fn produce_request(world: &World, acks: i16, bytes: usize) -> ProduceRequest<'static> {
    let mut builder = Builder::new(Codec::None, None);
    let value = vec![0; bytes];
    builder.push(world.now, None, Some(value.as_slice()), &[]);
    let records = Some(Records::Bytes(builder.finish().into()));
    let partition_data = vec![PartitionProduceData { index: 0, records }];
    let topic = TopicProduceData { name: "t".into(), partition_data, ..Default::default() };
    ProduceRequest { acks, timeout_ms: 5_000, topic_data: vec![topic], ..Default::default() }
}

fn produce_as_admin(world: &mut World, bytes: usize) {
    let conn = connect_as(world, 1, "admin");
    let request = produce_request(world, -1, bytes);
    assert_eq!(call::<Produce>(world, conn, 9, &request).responses[0].partition_responses[0].error_code, 0);
}

fn fetch_request(fetch_offset: Offset) -> FetchRequest<'static> {
    let partitions = vec![FetchPartition { fetch_offset, partition_max_bytes: 1 << 20, ..Default::default() }];
    FetchRequest {
        topics: vec![FetchTopic { topic: "t".into(), partitions, ..Default::default() }],
        ..Default::default()
    }
}

fn first_offset(response: &FetchResponse<'_>) -> Offset {
    let records = response.responses[0].partitions[0].records.as_ref().expect("records");
    BatchHeader::peek(records.bytes()).expect("a batch").base_offset
}

#[test]
fn a_throttled_produce_is_appended_and_mutes_its_connection() {
    let mut world = start(&[1], "");
    create_topic(&mut world, "t");
    set_quota(&mut world, "user", Some("alice"), "producer_byte_rate", 100.0);
    let [first, second, other] = ["alice", "alice", "bob"].map(|user| connect_as(&mut world, 1, user));
    let request = produce_request(&world, 1, 2_000);
    let cost_ms = 10 * world.frame(8, &request).len() as u32;

    let response = call::<Produce>(&mut world, first, 8, &request);
    assert_eq!(response.throttle_time_ms as u32, cost_ms - 10_000);
    assert_eq!(world.throttle_ms[&first], cost_ms - 10_000);

    // The user's connections share the quota, and acks=0 does not evade it.
    world.send(second, 8, &ProduceRequest { acks: 0, ..request.clone() });
    world.run(0, |_| false);
    assert_eq!(world.throttle_ms[&second], 2 * cost_ms - 10_000);

    let response = call::<Produce>(&mut world, other, 8, &request);
    assert_eq!((response.throttle_time_ms, world.throttle_ms[&other]), (0, 0));
    assert_eq!(response.responses[0].partition_responses[0].base_offset, 2);
}

#[test]
fn a_throttled_fetch_is_empty_and_keeps_its_session() {
    let mut world = start(&[1], "");
    create_topic(&mut world, "t");
    for bytes in [3_000, 3_000, 3_000, 3_000, 20_000] {
        produce_as_admin(&mut world, bytes);
    }
    set_quota(&mut world, "user", None, "consumer_byte_rate", 1_000.0);
    let conn = connect_as(&mut world, 1, "alice");
    let mut session_id = 0;
    let mut session_epoch = 0;
    let mut fetch = |world: &mut World, request: FetchRequest<'static>| {
        let response = call::<Fetch>(world, conn, 12, &FetchRequest { session_id, session_epoch, ..request });
        assert!(response.error_code == 0 && response.session_id != 0, "{response:?}");
        assert_eq!(world.throttle_ms[&conn], response.throttle_time_ms as u32);
        session_id = response.session_id;
        session_epoch += 1;
        response
    };
    let mut offset = 0;
    let delay_ms = loop {
        let response = fetch(&mut world, fetch_request(offset));
        if response.responses.is_empty() {
            break response.throttle_time_ms;
        }
        assert_eq!(first_offset(&response), offset);
        offset += 1;
    };
    assert!(delay_ms > 0 && (1..=3).contains(&offset), "{delay_ms} ms at offset {offset}");
    assert_eq!(fetch(&mut world, FetchRequest::default()).throttle_time_ms, delay_ms, "nothing was counted");
    world.run(11_000, |_| false);
    assert_eq!(first_offset(&fetch(&mut world, FetchRequest::default())), offset);

    // A batch that exceeds the whole window is sent, and the delay follows it.
    let response = fetch(&mut world, fetch_request(4));
    assert!(first_offset(&response) == 4 && response.throttle_time_ms > 10_000);

    // A throttled full fetch opens no session.
    let response = call::<Fetch>(&mut world, conn, 12, &FetchRequest { session_epoch: 0, ..fetch_request(0) });
    assert!(response.responses.is_empty() && response.session_id == 0 && response.throttle_time_ms > 0);
}

#[test]
fn request_time_delays_by_at_most_one_sample() {
    let mut world = start(&[1], "");
    assert!(!world.node(1).status().measures_request_time());
    set_quota(&mut world, "client-id", Some("c"), "request_percentage", 1.0);
    assert!(world.node(1).status().measures_request_time());
    let conn = world.connect(1);
    for (client_id, delay_ms, micros) in [("c", 0, 105_000), ("c", 500, 9_000_000), ("c", 1_000, 0), ("d", 0, 0)] {
        world.client_id = client_id;
        let response = call::<ApiVersions>(&mut world, conn, 2, &ApiVersionsRequest::default());
        assert_eq!((response.throttle_time_ms, world.throttle_ms[&conn]), (delay_ms, delay_ms as u32));
        world.set_fact(1, conn, ConnectionFact::RequestMicros(micros));
    }
}

#[test]
fn the_controller_limits_the_mutations_of_local_and_forwarded_clients() {
    const EXCEEDED: ErrorCode = ErrorCode::ThrottlingQuotaExceeded;
    let mut world = start(&[1, 2, 3], "");
    // The bucket holds 22 tokens.
    set_quota(&mut world, "client-id", None, "controller_mutation_rate", 2.0);
    for (node, client_id) in [(1, "a"), (2, "b"), (3, "c")] {
        world.client_id = client_id;
        let conn = world.connect(node);
        let name = |suffix: &str| format!("{client_id}-{suffix}");
        let create = |world: &mut World, version: i16, validate_only: bool, topics: &[(&str, i32)]| {
            let topics = topics.iter().map(|&(suffix, num_partitions)| CreatableTopic {
                name: name(suffix).into(),
                num_partitions,
                replication_factor: 1,
                ..Default::default()
            });
            let request = CreateTopicsRequest { topics: topics.collect(), validate_only, ..Default::default() };
            let response = call::<CreateTopics>(world, conn, version, &request);
            assert_eq!(world.throttle_ms[&conn], response.throttle_time_ms as u32);
            let codes: Vec<_> = response.topics.iter().map(|topic| ErrorCode::from_code(topic.error_code)).collect();
            (codes, response.throttle_time_ms)
        };
        assert_eq!(create(&mut world, 7, true, &[("x", 30), ("y", 1)]), (vec![ErrorCode::None; 2], 0));
        let (codes, delay_ms) = create(&mut world, 7, false, &[("x", 30), ("y", 1)]);
        assert!(codes == [ErrorCode::None, EXCEEDED] && (3_500..=4_000).contains(&delay_ms), "{codes:?} {delay_ms}");
        let (codes, delay_ms) = create(&mut world, 5, false, &[("y", 2)]);
        assert!(codes == [ErrorCode::None] && (4_500..=5_000).contains(&delay_ms), "{codes:?} {delay_ms}");

        let topics = vec![CreatePartitionsTopic { name: name("y").into(), count: 3, assignments: None }];
        let grow = CreatePartitionsRequest { topics, ..Default::default() };
        assert_eq!(call::<CreatePartitions>(&mut world, conn, 3, &grow).results[0].error_code, EXCEEDED.code());
        let delete = DeleteTopicsRequest { topic_names: vec![name("x").into()], ..Default::default() };
        assert_eq!(call::<DeleteTopics>(&mut world, conn, 5, &delete).responses[0].error_code, EXCEEDED.code());

        world.run(5_000, |_| false);
        let response = call::<DeleteTopics>(&mut world, conn, 5, &delete);
        assert_eq!((response.responses[0].error_code, response.throttle_time_ms), (0, 0));
    }
}

#[test]
fn a_version_without_a_throttle_time_is_muted_for_its_mutations() {
    let mut world = start(&[1, 2, 3], "");
    set_quota(&mut world, "client-id", None, "controller_mutation_rate", 2.0);
    for (node, name) in [(1, "a"), (2, "b"), (3, "c")] {
        world.client_id = name;
        let conn = world.connect(node);
        let mut request = super::new_topic(name);
        request.topics[0].num_partitions = 30;
        assert_eq!(call::<CreateTopics>(&mut world, conn, 0, &request).topics[0].error_code, 0);
        assert!((3_500..=4_000).contains(&world.throttle_ms[&conn]), "{:?}", world.throttle_ms);
    }
}

#[test]
fn replicas_are_exempt_and_a_client_cannot_pose_as_one() {
    let mut world = start(&[1, 2, 3], AUTHORIZER);
    set_quota(&mut world, "user", None, "consumer_byte_rate", 1.0);
    let assignments = vec![CreatableReplicaAssignment { partition_index: 0, broker_ids: vec![1, 2, 3] }];
    let topic = CreatableTopic {
        name: "t".into(),
        num_partitions: -1,
        replication_factor: -1,
        assignments,
        configs: Vec::new(),
    };
    let admin = connect_as(&mut world, 1, "admin");
    let request = CreateTopicsRequest { topics: vec![topic], ..Default::default() };
    assert_eq!(call::<CreateTopics>(&mut world, admin, 7, &request).topics[0].error_code, 0);
    world.run(1_000, |_| false);
    produce_as_admin(&mut world, 10_000);
    assert!(world.throttle_ms.values().all(|ms| *ms == 0), "{:?}", world.throttle_ms);

    world.client_id = "kqd";
    let conn = connect_as(&mut world, 1, "mallory");
    let response = call::<Fetch>(&mut world, conn, 12, &FetchRequest { replica_id: 2, ..fetch_request(0) });
    assert!(response.throttle_time_ms > 0 && world.throttle_ms[&conn] > 0, "{response:?}");
}

#[test]
fn new_connections_are_limited_per_address_and_per_broker() {
    let mut world = start(&[1, 2, 3], "max.connection.creation.rate=2\n");
    set_quota(&mut world, "ip", Some("192.0.2.1"), "connection_creation_rate", 1.0);
    let now = world.now;
    let mut admitted = |now: i64, listener: usize, host: u8| {
        let node = world.node(1);
        let ip = IpAddr::from([192, 0, 2, host]);
        let mut effects = Vec::new();
        (0..30).for_each(|id| node.step(now, Input::Accepted { conn: ConnId(id), listener, ip }, &mut effects));
        let delay = |effect| if let Effect::Admit { delay_ms, .. } = effect { delay_ms } else { None };
        let delays: Vec<_> = effects.into_iter().filter_map(delay).collect();
        assert!(delays.iter().all(|ms| (1..=1_000).contains(ms)), "{delays:?}");
        30 - delays.len()
    };
    assert_eq!(admitted(now, 0, 1), 10);
    assert_eq!(admitted(now, 0, 2), 10, "refused connections do not count against the broker's 20");
    assert_eq!(admitted(now, CONTROLLER, 1), 30);
    assert_eq!(admitted(now + 11_000, 0, 2), 20);
}
