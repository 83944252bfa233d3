//! The cases for what a client does before it reads or writes: logins, lookups and telemetry.

use super::client::{Client, SASL, TOPIC, expect};
use super::exemptions::FAILED_LOGIN;
use super::{Case, Connections, name};
use kq::api::api_versions::{ApiVersions, ApiVersionsRequest};
use kq::api::find_coordinator::{FindCoordinator, FindCoordinatorRequest};
use kq::api::get_telemetry_subscriptions::{GetTelemetrySubscriptions, GetTelemetrySubscriptionsRequest};
use kq::api::metadata::{Metadata, MetadataRequest, MetadataRequestTopic};
use kq::api::push_telemetry::{PushTelemetry, PushTelemetryRequest};
use kq::api::sasl_authenticate::{SaslAuthenticate, SaslAuthenticateRequest};
use kq::api::sasl_handshake::{SaslHandshake, SaslHandshakeRequest};
use kq_base::types::ErrorCode;

pub fn cases() -> Vec<Case> {
    vec![
        Case::new("bootstrap", bootstrap),
        Case { connections: [Connections::Open, Connections::Closed], ..Case::new("idle clients", bootstrap) },
        Case::new("look up unknown topics", |client, number| {
            expect(look_up(client, &name("topic", number)), ErrorCode::UnknownTopicOrPartition);
        }),
        Case::new("log in", |client, _| expect(log_in(client, "alice"), ErrorCode::None)),
        Case::new("fail to log in", |client, number| {
            expect(log_in(client, &name("user", number)), ErrorCode::SaslAuthenticationFailed);
        })
        .allowing(FAILED_LOGIN),
        Case::new("skip the login", |client, _| {
            client.reconnect(SASL);
            client.expect_close::<Metadata>(9, &MetadataRequest::default());
        }),
        Case::new("push telemetry", push_telemetry),
    ]
}

fn bootstrap(client: &mut Client, number: usize) {
    let request = ApiVersionsRequest {
        client_software_name: name("library", number).into(),
        client_software_version: name("1", number).into(),
        ..Default::default()
    };
    expect(client.call::<ApiVersions>(3, &request).error_code, ErrorCode::None);
    expect(look_up(client, TOPIC), ErrorCode::None);
    let request = FindCoordinatorRequest { key: name("group", number).into(), ..Default::default() };
    expect(client.call::<FindCoordinator>(3, &request).error_code, ErrorCode::None);
}

fn look_up(client: &mut Client, topic: &str) -> i16 {
    let topics = Some(vec![MetadataRequestTopic { name: Some(topic.into()), ..Default::default() }]);
    let request = MetadataRequest { topics, ..Default::default() };
    client.call::<Metadata>(9, &request).topics[0].error_code
}

fn log_in(client: &mut Client, user: &str) -> i16 {
    client.reconnect(SASL);
    let request = SaslHandshakeRequest { mechanism: "PLAIN".into() };
    expect(client.call::<SaslHandshake>(1, &request).error_code, ErrorCode::None);
    let request = SaslAuthenticateRequest { auth_bytes: format!("\0{user}\0alice-secret").into_bytes().into() };
    client.call::<SaslAuthenticate>(2, &request).error_code
}

fn push_telemetry(client: &mut Client, _: usize) {
    let subscription = client.call::<GetTelemetrySubscriptions>(0, &GetTelemetrySubscriptionsRequest::default());
    expect(subscription.error_code, ErrorCode::None);
    let request = PushTelemetryRequest {
        client_instance_id: subscription.client_instance_id,
        subscription_id: subscription.subscription_id,
        metrics: vec![0_u8; 100].into(),
        ..Default::default()
    };
    expect(client.call::<PushTelemetry>(0, &request).error_code, ErrorCode::None);
}
