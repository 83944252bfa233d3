//! Client telemetry (KIP-714) on in-memory clusters.

use crate::trio::world::{World, call};
use kq::api::api_versions::{ApiVersions, ApiVersionsRequest};
use kq::api::get_telemetry_subscriptions::{
    GetTelemetrySubscriptions, GetTelemetrySubscriptionsRequest, GetTelemetrySubscriptionsResponse,
};
use kq::api::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigs, IncrementalAlterConfigsRequest,
};
use kq::api::push_telemetry::{PushTelemetry, PushTelemetryRequest};
use kq_base::record::Codec;
use kq_base::types::{ConnId, ErrorCode, NodeId, Uuid};
use kq_step::ConnectionFact;

const COLLECTOR: &str = "telemetry.otlp.endpoint=http://collector:4318\ntelemetry.max.bytes=10\n";
const INSTANCE: Uuid = Uuid([7; 16]);

fn start(ids: &[NodeId], properties: &str) -> (World, ConnId) {
    let mut world = World::with_properties(ids, properties);
    assert!(world.run(10_000, |world| ids.iter().all(|id| world.is_ready(*id))));
    let conn = world.connect_from(1, 0, "10.0.0.1");
    (world, conn)
}

fn configure(world: &mut World, name: &str, configs: &[(&str, &str)]) {
    let configs = configs.iter().map(|&(name, value)| AlterableConfig {
        name: name.into(),
        config_operation: 0,
        value: Some(value.into()),
    });
    let resource = AlterConfigsResource { resource_type: 16, resource_name: name.into(), configs: configs.collect() };
    let request = IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false };
    let conn = world.connect(1);
    assert_eq!(call::<IncrementalAlterConfigs>(world, conn, 1, &request).responses[0].error_code, 0);
    world.run(100, |_| false);
}

/// Names the client's software, and returns the telemetry keys that the broker lists.
fn handshake(world: &mut World, conn: ConnId) -> Vec<i16> {
    let request = ApiVersionsRequest {
        client_software_name: "app".into(),
        client_software_version: "1.2".into(),
        ..Default::default()
    };
    let listed = call::<ApiVersions>(world, conn, 3, &request).api_keys;
    listed.iter().map(|api| api.api_key).filter(|key| matches!(key, 71 | 72)).collect()
}

fn get(world: &mut World, conn: ConnId, client_instance_id: Uuid) -> GetTelemetrySubscriptionsResponse<'static> {
    call::<GetTelemetrySubscriptions>(world, conn, 0, &GetTelemetrySubscriptionsRequest { client_instance_id })
}

/// Gets the subscription of `INSTANCE`, and returns a valid push of the largest size.
#[track_caller]
fn subscribe(world: &mut World, conn: ConnId) -> PushTelemetryRequest<'static> {
    let response = get(world, conn, INSTANCE);
    assert_eq!((response.error_code, response.client_instance_id), (0, INSTANCE));
    PushTelemetryRequest {
        client_instance_id: INSTANCE,
        subscription_id: response.subscription_id,
        terminating: false,
        compression_type: 4,
        metrics: vec![1; 10].into(),
    }
}

#[track_caller]
fn push(world: &mut World, conn: ConnId, request: &PushTelemetryRequest<'_>, expected: ErrorCode) {
    assert_eq!(call::<PushTelemetry>(world, conn, 0, request).error_code, expected.code());
}

#[test]
fn keys_are_listed_and_pushes_are_kept_only_with_a_collector() {
    for (properties, keys, pushes) in [("", vec![], 0), (COLLECTOR, vec![71, 72], 1)] {
        let (mut world, conn) = start(&[1], properties);
        assert_eq!(handshake(&mut world, conn), keys);
        let request = subscribe(&mut world, conn);
        push(&mut world, conn, &request, ErrorCode::None);
        assert_eq!(world.take_telemetry(1).len(), pushes);
    }
}

#[test]
fn a_client_gets_an_id_and_the_union_of_its_subscriptions() {
    let (mut world, conn) = start(&[1], COLLECTOR);
    world.set_fact(1, conn, ConnectionFact::Port(4711));
    handshake(&mut world, conn);
    let mut ids = vec![Uuid::ZERO];
    for (name, metrics, interval, patterns, expected) in [
        ("partial-match", "x", "100", "client_software_name=ap", ("", 300_000)),
        ("one-of-two", "x", "100", "client_software_name=app,client_source_port=1", ("", 300_000)),
        ("everyone", "b,a", "3600000", "", ("a,b", 300_000)),
        ("software", "b,c", "2000", r"client_software_name=a.*, client_software_version = 1\.\d", ("a,b,c", 2000)),
        ("address", "*", "5000", "client_source_address=10.0.0.1,client_source_port=4711", ("*", 2000)),
    ] {
        configure(&mut world, name, &[("metrics", metrics), ("interval.ms", interval), ("match", patterns)]);
        let response = get(&mut world, conn, Uuid::ZERO);
        assert_eq!((response.requested_metrics.join(",").as_str(), response.push_interval_ms), expected, "{name}");
        assert_eq!(response.accepted_compression_types, [4, 3, 1, 2]);
        assert_eq!((response.telemetry_max_bytes, response.delta_temporality), (10, true));
        assert!(!ids.contains(&response.client_instance_id));
        ids.push(response.client_instance_id);
    }
}

#[test]
fn only_the_first_and_the_terminating_push_may_be_early() {
    let (mut world, conn) = start(&[1], COLLECTOR);
    configure(&mut world, "s", &[("interval.ms", "1000")]);
    let request = subscribe(&mut world, conn);
    assert_eq!(get(&mut world, conn, INSTANCE).error_code, ErrorCode::ThrottlingQuotaExceeded.code());
    for _ in 0..2 {
        push(&mut world, conn, &request, ErrorCode::None);
        push(&mut world, conn, &request, ErrorCode::ThrottlingQuotaExceeded);
        world.run(1000, |_| false);
    }
    push(&mut world, conn, &request, ErrorCode::None);
    push(&mut world, conn, &PushTelemetryRequest { terminating: true, ..request.clone() }, ErrorCode::None);
    world.run(1000, |_| false);
    push(&mut world, conn, &request, ErrorCode::InvalidRequest);
    assert_eq!(world.take_telemetry(1).len(), 4);
}

#[test]
fn refused_pushes_are_not_forwarded_and_a_stale_client_may_ask_again_at_once() {
    let (mut world, conn) = start(&[1], COLLECTOR);
    let stale = subscribe(&mut world, conn);
    configure(&mut world, "s", &[("metrics", "*")]);
    push(&mut world, conn, &stale, ErrorCode::UnknownSubscriptionId);
    let unknown_codec = PushTelemetryRequest { compression_type: 5, ..subscribe(&mut world, conn) };
    push(&mut world, conn, &unknown_codec, ErrorCode::UnsupportedCompressionType);
    let large = PushTelemetryRequest { metrics: vec![1; 11].into(), ..subscribe(&mut world, conn) };
    push(&mut world, conn, &large, ErrorCode::TelemetryTooLarge);
    push(&mut world, conn, &PushTelemetryRequest::default(), ErrorCode::InvalidRequest);
    assert!(world.take_telemetry(1).is_empty());
}

#[test]
fn an_instance_belongs_to_its_connection_which_keeps_only_one() {
    let (mut world, conn) = start(&[1], COLLECTOR);
    let request = subscribe(&mut world, conn);
    let other = world.connect(1);
    push(&mut world, other, &PushTelemetryRequest { terminating: true, ..request.clone() }, ErrorCode::None);
    push(&mut world, conn, &request, ErrorCode::None);
    get(&mut world, conn, Uuid::ZERO);
    push(&mut world, conn, &request, ErrorCode::None);
}

#[test]
fn any_broker_accepts_a_subscription_id_and_identifies_the_client() {
    let (mut world, conn) = start(&[1, 2, 3], COLLECTOR);
    configure(&mut world, "s", &[("metrics", "a,b")]);
    let request = subscribe(&mut world, conn);
    let other = world.connect(2);
    world.set_fact(2, other, ConnectionFact::CertificateUser("alice"));
    push(&mut world, other, &request, ErrorCode::None);
    let pushed = world.take_telemetry(2).remove(0);
    assert_eq!((pushed.codec, pushed.metrics.as_slice()), (Codec::Zstd, &*request.metrics));
    let id = INSTANCE.to_text();
    for (name, value) in [("client_instance_id", id.as_str()), ("principal", "User:alice"), ("broker_id", "2")] {
        assert!(pushed.attributes.contains(&(name, value.to_owned())), "{pushed:?}");
    }
}
