//! The cases for offsets, and for classic, consumer and streams groups.

use super::client::{Client, LONG_MS, PARTITIONS, TOPIC, expect};
use super::{Case, name};
use kq::api::consumer_group_heartbeat::{ConsumerGroupHeartbeat, ConsumerGroupHeartbeatRequest};
use kq::api::delete_groups::{DeleteGroups, DeleteGroupsRequest};
use kq::api::describe_groups::{DescribeGroups, DescribeGroupsRequest};
use kq::api::heartbeat::{Heartbeat, HeartbeatRequest};
use kq::api::join_group::{JoinGroup, JoinGroupRequest, JoinGroupRequestProtocol};
use kq::api::leave_group::{LeaveGroup, LeaveGroupRequest};
use kq::api::offset_commit::{
    OffsetCommit, OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kq::api::offset_delete::{
    OffsetDelete, OffsetDeleteRequest, OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
};
use kq::api::offset_fetch::{OffsetFetch, OffsetFetchRequest};
use kq::api::streams_group_heartbeat::{StreamsGroupHeartbeat, StreamsGroupHeartbeatRequest, Subtopology, Topology};
use kq::api::sync_group::{SyncGroup, SyncGroupRequest, SyncGroupRequestAssignment};
use kq_base::types::ErrorCode;

/// The last version in which a member joins without asking for its ID first (KIP-394).
const JOIN_VERSION: i16 = 3;
/// The size of a classic member's metadata, and of its assignment.
const MEMBER_DATA_BYTES: usize = 2_000;
const SUBSCRIBED_TOPICS: usize = 20;

pub fn cases() -> Vec<Case> {
    vec![
        Case::new("new groups commit", |client, number| commit(client, &name("group", number))),
        Case::new("one group commits", |client, _| commit(client, "group")),
        Case::new("groups commit and are deleted", commit_and_delete),
        Case::new("ask about unknown groups", ask_about_unknown_group),
        Case::new("new classic groups", |client, number| {
            join_classic(client, &name("group", number));
        }),
        Case::new("classic groups are left empty", |client, number| join_and_leave(client, &name("group", number))),
        Case::new("classic members come and go", |client, _| join_and_leave(client, "group")),
        Case::new("member IDs stay unused", |client, _| {
            let code = client.call::<JoinGroup>(JOIN_VERSION + 1, &join_request("group")).error_code;
            expect(code, ErrorCode::MemberIdRequired);
        }),
        Case::waiting("joins wait for the first member", |client, number| {
            if number == 0 {
                join_classic(client, "group");
            }
            client.begin_wait::<JoinGroup>(JOIN_VERSION, &join_request("group"));
        }),
        Case::new("new consumer groups", |client, number| join_consumer(client, &name("group", number), number)),
        Case::new("one consumer group grows", |client, number| join_consumer(client, "group", number)),
        Case::new("consumer groups are left empty", |client, number| {
            join_consumer(client, &name("group", number), number);
            let request = ConsumerGroupHeartbeatRequest {
                group_id: name("group", number).into(),
                member_id: name("member", number).into(),
                member_epoch: -1,
                ..Default::default()
            };
            expect(client.call::<ConsumerGroupHeartbeat>(1, &request).error_code, ErrorCode::None);
        }),
        Case::new("new streams groups", |client, number| join_streams(client, &name("group", number), number)),
        Case::new("one streams group grows", |client, number| join_streams(client, "group", number)),
    ]
}

fn commit(client: &mut Client, group: &str) {
    let partition = |partition_index| OffsetCommitRequestPartition { partition_index, ..Default::default() };
    let partitions = (0..PARTITIONS).map(partition).collect();
    let topics = vec![OffsetCommitRequestTopic { name: TOPIC.into(), partitions, ..Default::default() }];
    let request = OffsetCommitRequest { group_id: group.into(), topics, ..Default::default() };
    expect(client.call::<OffsetCommit>(8, &request).topics[0].partitions[0].error_code, ErrorCode::None);
}

fn commit_and_delete(client: &mut Client, number: usize) {
    let group = name("group", number);
    commit(client, &group);

    let partitions = vec![OffsetDeleteRequestPartition { partition_index: 0 }];
    let topics = vec![OffsetDeleteRequestTopic { name: TOPIC.into(), partitions }];
    let request = OffsetDeleteRequest { group_id: group.as_str().into(), topics };
    expect(client.call::<OffsetDelete>(0, &request).error_code, ErrorCode::None);

    let request = DeleteGroupsRequest { groups_names: vec![group.as_str().into()] };
    expect(client.call::<DeleteGroups>(2, &request).results[0].error_code, ErrorCode::None);
}

fn ask_about_unknown_group(client: &mut Client, number: usize) {
    let group = name("group", number);
    let request = OffsetFetchRequest { group_id: group.as_str().into(), topics: None, ..Default::default() };
    expect(client.call::<OffsetFetch>(7, &request).error_code, ErrorCode::None);

    let request = DescribeGroupsRequest { groups: vec![group.as_str().into()], ..Default::default() };
    expect(client.call::<DescribeGroups>(6, &request).groups[0].error_code, ErrorCode::GroupIdNotFound);

    let request =
        HeartbeatRequest { group_id: group.as_str().into(), member_id: "member".into(), ..Default::default() };
    expect(client.call::<Heartbeat>(4, &request).error_code, ErrorCode::UnknownMemberId);
}

fn join_request(group: &str) -> JoinGroupRequest<'_> {
    let protocol = JoinGroupRequestProtocol { name: "range".into(), metadata: vec![0_u8; MEMBER_DATA_BYTES].into() };
    JoinGroupRequest {
        group_id: group.into(),
        session_timeout_ms: LONG_MS,
        rebalance_timeout_ms: LONG_MS,
        protocol_type: "connect".into(),
        protocols: vec![protocol],
        ..Default::default()
    }
}

/// Becomes the only member of a stable group. Returns the member's ID.
fn join_classic(client: &mut Client, group: &str) -> String {
    let joined = client.call::<JoinGroup>(JOIN_VERSION, &join_request(group));
    expect(joined.error_code, ErrorCode::None);
    let generation_id = joined.generation_id;
    let member = joined.member_id.to_string();

    let assignment = vec![0_u8; MEMBER_DATA_BYTES].into();
    let request = SyncGroupRequest {
        group_id: group.into(),
        generation_id,
        member_id: member.clone().into(),
        assignments: vec![SyncGroupRequestAssignment { member_id: member.clone().into(), assignment }],
        ..Default::default()
    };
    expect(client.call::<SyncGroup>(4, &request).error_code, ErrorCode::None);

    let member_id = member.clone().into();
    let request = HeartbeatRequest { group_id: group.into(), generation_id, member_id, group_instance_id: None };
    expect(client.call::<Heartbeat>(4, &request).error_code, ErrorCode::None);
    member
}

fn join_and_leave(client: &mut Client, group: &str) {
    let member_id = join_classic(client, group).into();
    let request = LeaveGroupRequest { group_id: group.into(), member_id, ..Default::default() };
    expect(client.call::<LeaveGroup>(2, &request).error_code, ErrorCode::None);
}

/// Subscribes to the topic, and to some that do not exist.
fn join_consumer(client: &mut Client, group: &str, number: usize) {
    let topics = (1..SUBSCRIBED_TOPICS).map(|index| name("topic", index)).chain([TOPIC.to_owned()]);
    let request = ConsumerGroupHeartbeatRequest {
        group_id: group.into(),
        member_id: name("member", number).into(),
        rebalance_timeout_ms: LONG_MS,
        subscribed_topic_names: Some(topics.map(Into::into).collect()),
        topic_partitions: Some(Vec::new()),
        ..Default::default()
    };
    client.retry(|client| client.call::<ConsumerGroupHeartbeat>(1, &request).error_code);
}

fn join_streams(client: &mut Client, group: &str, number: usize) {
    let subtopology =
        Subtopology { subtopology_id: "0".into(), source_topics: vec![TOPIC.into()], ..Default::default() };
    let request = StreamsGroupHeartbeatRequest {
        group_id: group.into(),
        member_id: name("member", number).into(),
        process_id: Some(name("process", number).into()),
        rebalance_timeout_ms: LONG_MS,
        topology: Some(Topology { epoch: 0, subtopologies: vec![subtopology] }),
        active_tasks: Some(Vec::new()),
        standby_tasks: Some(Vec::new()),
        warmup_tasks: Some(Vec::new()),
        ..Default::default()
    };
    client.retry(|client| client.call::<StreamsGroupHeartbeat>(0, &request).error_code);
}
