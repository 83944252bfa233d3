//! Hostile and stale group members get the same error codes as from Kafka, and do not affect other members.

use crate::broker::Broker;
use crate::client::Client;
use crate::member::{Committer, coordinator, join, join_heartbeat, keepalive_heartbeat};
use kq::api::consumer_group_heartbeat::{ConsumerGroupHeartbeatRequest, TopicPartitions};
use kq::api::join_group::{JoinGroup, JoinGroupRequest};
use kq_base::types::{ErrorCode, Uuid};
use kq_base::wire::consumer_protocol::ConsumerProtocolSubscription;

/// Disables the initial rebalance delay.
const NO_REBALANCE_DELAY: &str = "group.initial.rebalance.delay.ms=0";

/// A well-formed subscription to `t`.
fn subscription() -> Vec<u8> {
    let subscription = ConsumerProtocolSubscription { topics: vec!["t".into()], ..Default::default() };
    subscription.to_bytes(1)
}

#[test]
fn invalid_classic_group_requests_get_their_error_codes() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), &[NO_REBALANCE_DELAY]);
    let mut client = coordinator(&broker);
    assert_eq!(client.create("t", 2, &[]), 0);
    let subscription = subscription();
    let (member, generation) = client.join_and_sync("g", &subscription);

    use ErrorCode::*;
    assert_eq!(client.heartbeat("g", &member, generation + 1), IllegalGeneration);
    assert_eq!(client.heartbeat("g", &member, -1), IllegalGeneration);
    assert_eq!(client.heartbeat("g", "stranger", generation), UnknownMemberId);
    assert_eq!(client.heartbeat("elsewhere", &member, generation), UnknownMemberId);
    assert_eq!(client.heartbeat("", &member, generation), InvalidGroupId);
    assert_eq!(client.sync("g", &member, generation - 1, b""), IllegalGeneration);
    assert_eq!(client.sync("g", "stranger", generation, b""), UnknownMemberId);
    assert_eq!(client.leave("g", "stranger"), UnknownMemberId);

    let wrong = |client: &mut Client, request: JoinGroupRequest<'_>| client.join(&request).0;
    let good = || join("g", "", &subscription);
    assert_eq!(wrong(&mut client, join("g", "stranger", &subscription)), UnknownMemberId);
    assert_eq!(wrong(&mut client, join("", "", &subscription)), InvalidGroupId);
    for session_timeout_ms in [0, -1, 5_999, 1_800_001, i32::MAX] {
        let code = wrong(&mut client, JoinGroupRequest { session_timeout_ms, ..good() });
        assert_eq!(code, InvalidSessionTimeout, "{session_timeout_ms}");
    }
    assert_eq!(wrong(&mut client, JoinGroupRequest { protocols: Vec::new(), ..good() }), InconsistentGroupProtocol);
    let code = wrong(&mut client, JoinGroupRequest { protocol_type: "connect".into(), ..good() });
    assert_eq!(code, InconsistentGroupProtocol);

    let too_long = "x".repeat(4097);
    let own = Committer("g", &member, generation);
    assert_eq!(client.commit(own, 8, "t", &[&too_long, "fits"]), [OffsetMetadataTooLarge, None]);
    assert_eq!(client.commit(Committer("g", &member, generation + 1), 8, "t", &["a"]), [IllegalGeneration]);
    assert_eq!(client.commit(Committer("g", "stranger", generation), 8, "t", &["a"]), [UnknownMemberId]);
    assert_eq!(client.commit(Committer("g", "", -1), 8, "t", &["a"]), [UnknownMemberId], "the group has members");
    assert_eq!(client.commit(Committer("elsewhere", &member, 3), 8, "t", &["a"]), [IllegalGeneration]);
    assert_eq!(client.commit(own, 8, "t", &["a", "b", "there is no third partition"])[2], UnknownTopicOrPartition);

    assert_eq!(client.heartbeat("g", &member, generation), None, "the rejected requests should not affect the group");
}

#[test]
fn unparsable_and_oversized_subscriptions_are_handled() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), &[NO_REBALANCE_DELAY]);
    let mut client = coordinator(&broker);
    assert_eq!(client.create("t", 1, &[]), 0);
    let (code, epoch, _) = client.consumer_heartbeat(&join_heartbeat("new", "m", "t"));
    assert_eq!(code, ErrorCode::None);
    // A group with well-formed subscriptions can be upgraded to the consumer protocol.
    client.join_and_sync("readable", &subscription());
    assert_eq!(client.consumer_heartbeat(&join_heartbeat("readable", "m", "t")).0, ErrorCode::None);
    let before = broker.status("RssAnon");

    let claim = |topics: i32| [&1i16.to_be_bytes()[..], &topics.to_be_bytes()].concat();
    let long_name = [&claim(1)[..], &i16::MAX.to_be_bytes(), b"t"].concat();
    let mut user_data = subscription();
    // The topics are followed by the length of the user data.
    let at = user_data.len() - 8;
    user_data[at..at + 4].copy_from_slice(&i32::MAX.to_be_bytes());
    let hostile: [Vec<u8>; 7] =
        [Vec::new(), vec![0xff], vec![0xff; 64], claim(i32::MAX), claim(-1), long_name, user_data];
    for (index, bytes) in hostile.iter().enumerate() {
        // A classic group treats subscriptions as opaque bytes.
        let group = format!("old-{index}");
        let (member, generation) = client.join_and_sync(&group, bytes);
        assert_eq!(client.heartbeat(&group, &member, generation), ErrorCode::None);
        // The broker must parse them when a consumer protocol member joins. That member is rejected and the group is
        // unchanged.
        assert_eq!(
            client.consumer_heartbeat(&join_heartbeat(&group, "m", "t")).0,
            ErrorCode::GroupIdNotFound,
            "{bytes:?}"
        );
        assert_eq!(client.heartbeat(&group, &member, generation), ErrorCode::None);
        assert_eq!(client.commit(Committer(&group, &member, generation), 8, "t", &["a"]), [ErrorCode::None]);
        // It must also parse them when a classic member joins a consumer group.
        assert_eq!(client.join(&join("new", "", bytes)).0, ErrorCode::UnknownServerError, "{bytes:?}");
    }
    assert_eq!(client.consumer_heartbeat(&keepalive_heartbeat("new", "m", epoch)), (ErrorCode::None, epoch, 5_000));
    assert_eq!(client.member_count("new"), 1);
    let grown = broker.status("RssAnon").saturating_sub(before);
    assert!(grown < 8 * 1024, "{grown} KiB for a few bytes");
    // A subscription that is too large for a group metadata record is rejected.
    assert_eq!(client.join(&join("large", "", &[7; 2 << 20])).0, ErrorCode::UnknownServerError);
}

#[test]
fn invalid_consumer_group_heartbeats_get_their_error_codes() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), &[NO_REBALANCE_DELAY]);
    let mut client = coordinator(&broker);
    assert_eq!(client.create("t", 1, &[]), 0);
    let named = ConsumerGroupHeartbeatRequest { instance_id: Some("i".into()), ..join_heartbeat("g", "m", "t") };
    let (code, epoch, _) = client.consumer_heartbeat(&named);
    assert_eq!(code, ErrorCode::None);

    use ErrorCode::*;
    let code = |client: &mut Client, request: ConsumerGroupHeartbeatRequest<'_>| client.consumer_heartbeat(&request).0;
    assert_eq!(code(&mut client, keepalive_heartbeat("g", "stranger", epoch)), UnknownMemberId);
    assert_eq!(code(&mut client, keepalive_heartbeat("g", "stranger", -1)), UnknownMemberId);
    assert_eq!(
        code(&mut client, keepalive_heartbeat("elsewhere", "m", epoch)),
        UnknownMemberId,
        "this error makes the member rejoin"
    );
    assert_eq!(code(&mut client, keepalive_heartbeat("g", "m", epoch + 1)), FencedMemberEpoch);
    assert_eq!(code(&mut client, keepalive_heartbeat("g", "m", i32::MAX)), FencedMemberEpoch);
    assert_eq!(code(&mut client, keepalive_heartbeat("g", "m", -3)), InvalidRequest);
    assert_eq!(code(&mut client, keepalive_heartbeat("g", "m", -2)), InvalidRequest, "no instance id");
    assert_eq!(code(&mut client, keepalive_heartbeat("", "m", epoch)), InvalidRequest);
    assert_eq!(code(&mut client, keepalive_heartbeat("g", "", epoch)), InvalidRequest);

    let good = || join_heartbeat("g", "late", "t");
    let with = ConsumerGroupHeartbeatRequest { instance_id: Some("i".into()), ..good() };
    assert_eq!(code(&mut client, with), UnreleasedInstanceId);
    let with = ConsumerGroupHeartbeatRequest { server_assignor: Some("sticky".into()), ..good() };
    assert_eq!(code(&mut client, with), UnsupportedAssignor);
    let with = ConsumerGroupHeartbeatRequest { rebalance_timeout_ms: -1, ..good() };
    assert_eq!(code(&mut client, with), InvalidRequest);
    let with = ConsumerGroupHeartbeatRequest { subscribed_topic_names: Option::None, ..good() };
    assert_eq!(code(&mut client, with), InvalidRequest);
    let owned = TopicPartitions { topic_id: Uuid([1; 16]), partitions: vec![0] };
    let with = ConsumerGroupHeartbeatRequest { topic_partitions: Some(vec![owned]), ..good() };
    assert_eq!(code(&mut client, with), InvalidRequest);
    let deep = "(".repeat(5_000);
    for regex in ["(", ")|(", "[z-a]", "(a{1,1000}){1,1000}", &deep] {
        let with = ConsumerGroupHeartbeatRequest { subscribed_topic_regex: Some(regex.into()), ..good() };
        assert_eq!(code(&mut client, with), InvalidRegularExpression);
    }

    assert_eq!(client.commit(Committer("g", "m", epoch + 1), 9, "t", &["a"]), [StaleMemberEpoch]);
    assert_eq!(client.commit(Committer("g", "stranger", epoch), 9, "t", &["a"]), [UnknownMemberId]);
    assert_eq!(client.commit(Committer("g", "m", epoch), 8, "t", &["a"]), [UnsupportedVersion]);
    assert_eq!(client.commit(Committer("g", "m", epoch), 9, "t", &["a"]), [None]);

    let again = ConsumerGroupHeartbeatRequest { instance_id: Some("i".into()), ..keepalive_heartbeat("g", "m", epoch) };
    assert_eq!(
        client.consumer_heartbeat(&again),
        (None, epoch, 5_000),
        "the rejected requests should not affect the group"
    );
    assert_eq!(client.member_count("g"), 1);
}

/// 200 connections with 50 concurrent joins each, while members of other groups keep sending heartbeats.
#[test]
fn ten_thousand_members_join_at_once() {
    const CONNECTIONS: usize = 200;
    const JOINS: usize = 50;
    for (limit, capacity) in [("group.max.size=2147483647", CONNECTIONS * JOINS), ("group.max.size=100", 100)] {
        let dir = tempfile::tempdir().unwrap();
        let broker = Broker::start(dir.path(), &[limit]);
        let mut other = coordinator(&broker);
        assert_eq!(other.create("t", 1, &[]), 0);
        let (member, generation) = other.join_and_sync("other", &subscription());
        let (code, epoch, _) = other.consumer_heartbeat(&join_heartbeat("new", "m", "t"));
        assert_eq!(code, ErrorCode::None);
        let before = broker.status("RssAnon");

        let metadata = [7; 100];
        let mut clients: Vec<Client> = (0..CONNECTIONS).map(|_| broker.client()).collect();
        for client in &mut clients {
            for _ in 0..JOINS {
                client.send::<JoinGroup>(3, &join("crowd", "", &metadata)).unwrap();
            }
            assert_eq!(other.heartbeat("other", &member, generation), ErrorCode::None);
            assert_eq!(other.consumer_heartbeat(&keepalive_heartbeat("new", "m", epoch)).0, ErrorCode::None);
        }
        let mut led = 0;
        let mut refused = 0;
        for client in &mut clients {
            for correlation in 1..=JOINS {
                client.read_response::<JoinGroup, _>(3, correlation as i32, |response| {
                    match ErrorCode::from_code(response.error_code) {
                        ErrorCode::None => led += usize::from(response.members.len() == capacity),
                        ErrorCode::GroupMaxSizeReached => refused += 1,
                        code => panic!("{code:?}"),
                    }
                });
            }
        }
        assert_eq!(
            (led, refused),
            (1, CONNECTIONS * JOINS - capacity),
            "exactly one leader should receive all members"
        );
        assert_eq!(other.heartbeat("other", &member, generation), ErrorCode::None);
        // Connections have buffers of 64 KiB; a member costs a few KiB at most.
        let bound = (CONNECTIONS * 64 + capacity * 4 + 16 * 1024) as u64;
        let grown = broker.status("RssAnon").saturating_sub(before);
        assert!(grown < bound, "{grown} KiB for {capacity} members");
    }
}

#[test]
fn the_offsets_topic_stays_near_its_live_size_unless_the_operator_chose_a_segment_size() {
    let check = |settings: &[&str], is_done: fn(f64) -> bool| {
        let dir = tempfile::tempdir().unwrap();
        let common = ["offsets.topic.num.partitions=1", "log.cleaner.backoff.ms=100"];
        let broker = Broker::start(dir.path(), &[&common, settings].concat());
        let mut client = coordinator(&broker);
        assert_eq!(client.create("t", 25, &[]), 0);
        let metadata = "m".repeat(4_000);
        for _ in 0..60 {
            assert_eq!(client.commit(Committer("g", "", -1), 8, "t", &[metadata.as_str(); 25])[0], ErrorCode::None);
            std::thread::sleep(std::time::Duration::from_millis(5));
        }
        let series = r#"kqd_log_size_bytes{topic="__consumer_offsets",partition="0"}"#;
        crate::broker::eventually("the log has its size", || broker.metric(series).is_some_and(is_done));
    };
    check(&[], |bytes| bytes < 1.3e6);
    check(&["offsets.topic.segment.bytes=104857600"], |bytes| bytes > 6e6);
}

#[test]
fn a_classic_group_must_fit_into_a_batch_once_it_is_compressed() {
    let assignment = b"company.department.topic".repeat(60_000);
    for (codec, expected) in [(1, ErrorCode::None), (0, ErrorCode::UnknownServerError)] {
        let dir = tempfile::tempdir().unwrap();
        let settings = [NO_REBALANCE_DELAY, &format!("offsets.topic.compression.codec={codec}")];
        let broker = Broker::start(dir.path(), &settings);
        let mut client = coordinator(&broker);
        let (_, member, generation) = client.join(&join("large", "", &subscription()));
        assert_eq!(client.sync("large", &member, generation, &assignment), expected);
        if expected != ErrorCode::None {
            broker.wait_for_log("group cannot be stored group=large");
            broker.wait_for_log("offsets.topic.compression.codec)");
            continue;
        }

        broker.kill();
        let broker = Broker::start(dir.path(), &settings);
        let mut client = coordinator(&broker);
        crate::broker::eventually("the group is loaded", || {
            client.heartbeat("large", &member, generation) == ErrorCode::None
        });
    }
}
