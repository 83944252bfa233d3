//! Client tests with hand-built frames.

use super::*;
use crate::api::Api;
use crate::api::api_versions::{ApiVersion, ApiVersions, ApiVersionsResponse};
use crate::api::create_acls::{AclCreation, CreateAcls, CreateAclsRequest};
use crate::api::create_topics::{CreateTopics, CreateTopicsRequest};
use crate::api::delete_acls::{DeleteAcls, DeleteAclsFilter, DeleteAclsRequest};
use crate::api::find_coordinator::{FindCoordinator, FindCoordinatorRequest};
use crate::api::list_offsets::{ListOffsets, ListOffsetsRequest};
use crate::api::metadata::{
    Metadata, MetadataRequest, MetadataRequestTopic, MetadataResponse, MetadataResponseBroker,
    MetadataResponsePartition, MetadataResponseTopic,
};
use crate::api::produce::Produce;
use kq_base::wire::header::{RequestHeader, encode_response};
use kq_base::wire::{Message, Writer};

fn answer<'a, A: Api>(correlation_id: i32, version: i16, body: &A::Response<'a>) -> Vec<u8> {
    let mut writer = Writer::new();
    let flexible = version >= <A::Response<'a> as Message<'a>>::FLEXIBLE_FROM;
    encode_response(&mut writer, A::KEY, correlation_id, flexible);
    body.write(&mut writer, version);
    writer.into_bytes()
}

fn key(api_key: i16, min_version: i16, max_version: i16) -> ApiVersion {
    ApiVersion { api_key, min_version, max_version }
}

fn ready(keys: Vec<ApiVersion>) -> Connection {
    let mut connection = Connection::new("test", ("kq", "0"));
    connection.negotiate();
    let body = ApiVersionsResponse { api_keys: keys, ..Default::default() };
    assert_eq!(connection.negotiated(answer::<ApiVersions>(0, 4, &body)), Ok(Handshake::Ready));
    connection
}

#[test]
fn a_request_goes_out_at_the_highest_common_version() {
    let mut connection = ready(vec![key(3, 0, 9)]);
    let frame = connection.request::<Metadata>(&MetadataRequest::default()).unwrap();
    assert_eq!(frame_length(frame[..4].try_into().unwrap()), Ok(frame.len() - 4));
    assert_eq!(RequestHeader::peek(&frame[4..]), Ok((3, 9, 1)));

    let body = MetadataResponse { controller_id: 7, ..Default::default() };
    let got = connection.answer::<Metadata>(answer::<Metadata>(1, 9, &body)).unwrap();
    assert_eq!(got.read().unwrap().controller_id, 7);
    assert_eq!(connection.in_flight(), 0);
}

#[test]
fn a_request_with_an_overlong_string_is_not_sent() {
    let mut connection = ready(vec![key(3, 0, 9)]);
    let topic = MetadataRequestTopic { name: Some("t".repeat(40_000).into()), ..Default::default() };
    let error = connection.request::<Metadata>(&MetadataRequest { topics: Some(vec![topic]), ..Default::default() });
    let message = "Metadata: a name or value of 40000 bytes exceeds the limit of 32767 bytes";
    assert_eq!((error.unwrap_err().to_string().as_str(), connection.in_flight()), (message, 0));
}

#[test]
fn api_versions_is_retried_at_an_old_brokers_version() {
    // A broker that supports ApiVersions up to v2 receives v4 and responds in v0 with error 35 (KIP-511).
    let mut connection = Connection::new("test", ("kq", "0"));
    connection.negotiate();
    let refusal = ApiVersionsResponse { error_code: 35, api_keys: vec![key(18, 0, 2)], ..Default::default() };
    let mut frame = Writer::new();
    encode_response(&mut frame, 18, 0, false);
    refusal.write(&mut frame, 0);
    let Handshake::Resend(again) = connection.negotiated(frame.into_bytes()).unwrap() else {
        panic!("expected a retry")
    };
    assert_eq!(RequestHeader::peek(&again[4..]), Ok((18, 2, 1)));
    let body = ApiVersionsResponse { api_keys: vec![key(18, 0, 2), key(3, 0, 1)], ..Default::default() };
    assert_eq!(connection.negotiated(answer::<ApiVersions>(1, 2, &body)), Ok(Handshake::Ready));
    assert_eq!(connection.version_of::<Metadata>(), Ok(1));
}

#[test]
fn negotiation_fails_if_the_broker_rejects_every_version() {
    let mut connection = Connection::new("test", ("kq", "0"));
    connection.negotiate();
    let refusal = |id| {
        let mut frame = Writer::new();
        encode_response(&mut frame, 18, id, false);
        frame.i16(35);
        frame.i32(0);
        frame.into_bytes()
    };
    assert!(matches!(connection.negotiated(refusal(0)), Ok(Handshake::Resend(_))));
    assert_eq!(connection.negotiated(refusal(1)), Err(ClientError::Refused(ErrorCode::UnsupportedVersion)));
}

#[test]
fn the_error_for_no_common_version_names_both_ranges() {
    let connection = ready(vec![key(3, 90, 99)]);
    let error = connection.version_of::<Metadata>().unwrap_err();
    assert!(error.to_string().starts_with("no common version of Metadata"), "{error}");
    let connection = ready(Vec::new());
    assert_eq!(connection.version_of::<Metadata>(), Err(ClientError::NotServed { api: "Metadata" }));
}

#[test]
fn a_prefixed_acl_is_not_sent_as_a_literal_one() {
    let mut connection = ready(vec![key(CreateAcls::KEY, 0, 0)]);
    let creations = vec![AclCreation::default(), AclCreation { resource_pattern_type: 4, ..Default::default() }];
    let error = connection.request::<CreateAcls>(&CreateAclsRequest { creations }).unwrap_err();
    let message = "no common version of CreateAcls with resource_pattern_type: this client supports 1 to 3, the broker \
                   supports 0 to 0";
    assert_eq!(error.to_string(), message);
    assert_eq!(connection.in_flight(), 0);
}

#[test]
fn a_request_is_sent_only_if_its_version_keeps_its_meaning() {
    fn is_sent<A: Api>(version: i16, request: &A::Request<'_>) -> bool {
        ready(vec![key(A::KEY, 0, version)]).request::<A>(request).is_ok()
    }

    let dry_run = CreateTopicsRequest { validate_only: true, ..Default::default() };
    assert_eq!([0, 1].map(|version| is_sent::<CreateTopics>(version, &dry_run)), [false, true]);
    assert_eq!([2, 3].map(|version| is_sent::<Produce>(version, &Default::default())), [false, true]);

    // ANY, MATCH, LITERAL and PREFIXED.
    for (pattern_type_filter, expected) in [(1, true), (2, false), (3, true), (4, false)] {
        let filters = vec![DeleteAclsFilter { pattern_type_filter, ..Default::default() }];
        assert_eq!(is_sent::<DeleteAcls>(0, &DeleteAclsRequest { filters }), expected);
    }

    let mut both_layouts = FindCoordinatorRequest { key: "a".into(), key_type: 0, coordinator_keys: vec!["a".into()] };
    assert!(is_sent::<FindCoordinator>(3, &both_layouts));
    both_layouts.coordinator_keys.push("b".into());
    assert!(!is_sent::<FindCoordinator>(3, &both_layouts));

    let ignorable = ListOffsetsRequest { timeout_ms: 5, ..Default::default() };
    assert!(is_sent::<ListOffsets>(1, &ignorable));
}

#[test]
fn out_of_order_and_malformed_responses_are_rejected() {
    let mut connection = ready(vec![key(3, 0, 9)]);
    connection.request::<Metadata>(&MetadataRequest::default()).unwrap();
    let wrong = answer::<Metadata>(9, 9, &MetadataResponse::default());
    assert_eq!(
        connection.answer::<Metadata>(wrong.clone()).unwrap_err(),
        ClientError::OutOfOrder { expected: Some(1), got: 9 }
    );
    assert_eq!(connection.answer::<Metadata>(wrong).unwrap_err(), ClientError::OutOfOrder { expected: None, got: 9 });
    assert!(matches!(connection.answer::<Metadata>(vec![1]), Err(ClientError::Wire { .. })));
    // "HTTP", read as a length.
    assert_eq!(frame_length(*b"HTTP"), Err(ClientError::FrameLength(0x4854_5450)));
    assert!(frame_length([0xff; 4]).is_err());
}

#[test]
fn leader_lookup_returns_the_leader_or_an_error() {
    let mut cluster = Cluster::default();
    let partition = |index, leader_id, error_code| MetadataResponsePartition {
        partition_index: index,
        leader_id,
        error_code,
        replica_nodes: vec![1, 2],
        isr_nodes: vec![1],
        ..Default::default()
    };
    cluster.absorb(&MetadataResponse {
        brokers: vec![MetadataResponseBroker { node_id: 1, host: "h".into(), port: 9092, rack: None }],
        topics: vec![MetadataResponseTopic {
            name: Some("t".into()),
            partitions: vec![partition(1, -1, 5), partition(0, 1, 0)],
            ..Default::default()
        }],
        ..Default::default()
    });
    assert_eq!(cluster.leader("t", 0).unwrap().port, 9092);
    assert_eq!(cluster.leader("t", 1), Err(ErrorCode::LeaderNotAvailable));
    assert_eq!(cluster.leader("t", 2), Err(ErrorCode::UnknownTopicOrPartition));
    assert_eq!(cluster.leader("u", 0), Err(ErrorCode::UnknownTopicOrPartition));
    assert!(cluster.topics["t"].partitions[0].is_under_replicated());
}

#[test]
fn retry_backoff_grows_until_the_deadline() {
    let mut retry = Retry::until(100);
    assert_eq!(retry.pause_ms(0), Some(20));
    assert_eq!(retry.pause_ms(20), Some(40));
    assert_eq!(retry.pause_ms(60), None);
    assert_eq!(verdict(ErrorCode::NotLeaderOrFollower), Verdict::Elsewhere);
    assert_eq!(verdict(ErrorCode::RequestTimedOut), Verdict::Resend);
    assert_eq!(verdict(ErrorCode::TopicAlreadyExists), Verdict::Fail);
}
