//! Helpers for the requests that a group member sends to its coordinator.

use crate::broker::{Broker, eventually};
use crate::client::Client;
use kq::api::consumer_group_describe::{ConsumerGroupDescribe, ConsumerGroupDescribeRequest};
use kq::api::consumer_group_heartbeat::{ConsumerGroupHeartbeat, ConsumerGroupHeartbeatRequest};
use kq::api::find_coordinator::{FindCoordinator, FindCoordinatorRequest};
use kq::api::heartbeat::{Heartbeat, HeartbeatRequest};
use kq::api::join_group::{JoinGroup, JoinGroupRequest, JoinGroupRequestProtocol};
use kq::api::leave_group::{LeaveGroup, LeaveGroupRequest};
use kq::api::offset_commit::{
    OffsetCommit, OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kq::api::sync_group::{SyncGroup, SyncGroupRequest, SyncGroupRequestAssignment};
use kq_base::types::ErrorCode;
use kq_base::wire::consumer_protocol::ConsumerProtocolAssignment;

/// Connects to the broker and waits until its group coordinator is ready.
pub fn coordinator(broker: &Broker) -> Client {
    let mut client = broker.client();
    let request = FindCoordinatorRequest { coordinator_keys: vec!["g".into()], ..Default::default() };
    eventually("there is a coordinator", || {
        client.call::<FindCoordinator, _>(4, &request, |response| response.coordinators[0].error_code == 0)
    });
    // Wait for every partition of the offsets topic to load. Only then does an unknown member get UNKNOWN_MEMBER_ID.
    for group in 0..200 {
        let group = format!("g{group}");
        eventually("the group's offsets partition is loaded", || {
            client.leave(&group, "stranger") == ErrorCode::UnknownMemberId
        });
    }
    client
}

/// A JoinGroup request for version 3, which admits a member without a MEMBER_ID_REQUIRED round trip.
pub fn join<'a>(group: &'a str, member: &'a str, metadata: &'a [u8]) -> JoinGroupRequest<'a> {
    JoinGroupRequest {
        group_id: group.into(),
        session_timeout_ms: 45_000,
        rebalance_timeout_ms: 60_000,
        member_id: member.into(),
        protocol_type: "consumer".into(),
        protocols: vec![JoinGroupRequestProtocol { name: "range".into(), metadata: metadata.into() }],
        ..Default::default()
    }
}

/// The ConsumerGroupHeartbeat with which a member joins.
pub fn join_heartbeat<'a>(group: &'a str, member: &'a str, topic: &'a str) -> ConsumerGroupHeartbeatRequest<'a> {
    ConsumerGroupHeartbeatRequest {
        group_id: group.into(),
        member_id: member.into(),
        rebalance_timeout_ms: 60_000,
        subscribed_topic_names: Some(vec![topic.into()]),
        topic_partitions: Some(Vec::new()),
        ..Default::default()
    }
}

/// A ConsumerGroupHeartbeat that only keeps the session alive.
pub fn keepalive_heartbeat<'a>(group: &'a str, member: &'a str, epoch: i32) -> ConsumerGroupHeartbeatRequest<'a> {
    let group_id = group.into();
    let member_id = member.into();
    ConsumerGroupHeartbeatRequest {
        group_id,
        member_id,
        member_epoch: epoch,
        rebalance_timeout_ms: -1,
        ..Default::default()
    }
}

/// The group ID, member ID and generation or member epoch of an offset commit.
#[derive(Clone, Copy)]
pub struct Committer<'a>(pub &'a str, pub &'a str, pub i32);

impl Client {
    /// Sends JoinGroup. Returns the error code, member ID and generation.
    pub fn join(&mut self, request: &JoinGroupRequest<'_>) -> (ErrorCode, String, i32) {
        self.call::<JoinGroup, _>(3, request, |response| {
            (ErrorCode::from_code(response.error_code), response.member_id.to_string(), response.generation_id)
        })
    }

    /// Sends SyncGroup as a leader that assigns `assignment` to itself.
    pub fn sync(&mut self, group: &str, member: &str, generation: i32, assignment: &[u8]) -> ErrorCode {
        let own = SyncGroupRequestAssignment { member_id: member.into(), assignment: assignment.into() };
        let request = SyncGroupRequest {
            group_id: group.into(),
            generation_id: generation,
            member_id: member.into(),
            assignments: vec![own],
            ..Default::default()
        };
        self.call::<SyncGroup, _>(3, &request, |response| ErrorCode::from_code(response.error_code))
    }

    /// Joins as the only member and syncs. Returns the member ID and generation.
    pub fn join_and_sync(&mut self, group: &str, metadata: &[u8]) -> (String, i32) {
        let (code, member, generation) = self.join(&join(group, "", metadata));
        assert_eq!(code, ErrorCode::None);
        let nothing = ConsumerProtocolAssignment::default().to_bytes(0);
        assert_eq!(self.sync(group, &member, generation, &nothing), ErrorCode::None);
        (member, generation)
    }

    /// Sends a Heartbeat of the classic protocol.
    pub fn heartbeat(&mut self, group: &str, member: &str, generation: i32) -> ErrorCode {
        let request = HeartbeatRequest {
            group_id: group.into(),
            generation_id: generation,
            member_id: member.into(),
            ..Default::default()
        };
        self.call::<Heartbeat, _>(3, &request, |response| ErrorCode::from_code(response.error_code))
    }

    pub fn leave(&mut self, group: &str, member: &str) -> ErrorCode {
        let request = LeaveGroupRequest { group_id: group.into(), member_id: member.into(), ..Default::default() };
        self.call::<LeaveGroup, _>(2, &request, |response| ErrorCode::from_code(response.error_code))
    }

    /// Commits offsets for partitions 0, 1, … with `texts` as their metadata. Returns an error code per partition.
    pub fn commit(&mut self, who: Committer<'_>, version: i16, topic: &str, texts: &[&str]) -> Vec<ErrorCode> {
        let partition = |(index, text): (usize, &&str)| OffsetCommitRequestPartition {
            partition_index: index as i32,
            committed_offset: 1,
            committed_metadata: Some(text.to_string().into()),
            ..Default::default()
        };
        let partitions = texts.iter().enumerate().map(partition).collect();
        let Committer(group, member, epoch) = who;
        let request = OffsetCommitRequest {
            group_id: group.into(),
            generation_id_or_member_epoch: epoch,
            member_id: member.into(),
            topics: vec![OffsetCommitRequestTopic { name: topic.into(), partitions, ..Default::default() }],
            ..Default::default()
        };
        self.call::<OffsetCommit, _>(version, &request, |response| {
            response.topics[0].partitions.iter().map(|p| ErrorCode::from_code(p.error_code)).collect()
        })
    }

    /// Sends ConsumerGroupHeartbeat. Returns the error code, member epoch and heartbeat interval.
    pub fn consumer_heartbeat(&mut self, request: &ConsumerGroupHeartbeatRequest<'_>) -> (ErrorCode, i32, i32) {
        self.call::<ConsumerGroupHeartbeat, _>(1, request, |response| {
            (ErrorCode::from_code(response.error_code), response.member_epoch, response.heartbeat_interval_ms)
        })
    }

    /// How many members a consumer group has.
    pub fn member_count(&mut self, group: &str) -> usize {
        let request = ConsumerGroupDescribeRequest { group_ids: vec![group.into()], ..Default::default() };
        self.call::<ConsumerGroupDescribe, _>(0, &request, |response| response.groups[0].members.len())
    }
}
