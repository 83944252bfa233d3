//! DescribeQuorum (55), v0–v2. Returns the members of the metadata quorum, its leader and each member's progress
//! (KIP-595).
//!
//! Offsets are indexes in the Raft log. Entries are pushed, not fetched, so the last fetch time is the time of the
//! node's last message. In ZooKeeper mode there is no quorum: the response lists only the controller, with a message
//! that says so.

use super::{Api, Context, ServedBy};
use crate::broker::Broker;
use kq_base::message;
use kq_base::types::{ErrorCode, Uuid};
use kq_base::wire::Str;
use kq_meta::METADATA_TOPIC;
use kq_meta::quorum::NodeProgress;
use kq_step::Effect;

pub enum DescribeQuorum {}

impl Api for DescribeQuorum {
    const KEY: i16 = 55;
    const NAME: &'static str = "DescribeQuorum";
    const SERVED: (i16, i16) = (0, 2);
    const AT: ServedBy = ServedBy::Controller;
    type Request<'a> = DescribeQuorumRequest<'a>;
    type Response<'a> = DescribeQuorumResponse<'a>;
}

message! {
    DescribeQuorumRequest<'a>: key 55, versions 0..=2, flexible 0;
    struct DescribeQuorumRequest<'a> {
        topics: Vec<TopicData<'a>> [0..],
    }
    struct TopicData<'a> {
        topic_name: Str<'a> [0..],
        partitions: Vec<PartitionData> [0..],
    }
    struct PartitionData {
        partition_index: i32 [0..],
    }
}

message! {
    DescribeQuorumResponse<'a>: key 55, versions 0..=2, flexible 0;
    struct DescribeQuorumResponse<'a> {
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [2.., null 2.., default Some(Str::Borrowed(""))],
        topics: Vec<TopicResult<'a>> [0..],
        nodes: Vec<Node<'a>> [2..],
    }
    struct TopicResult<'a> {
        topic_name: Str<'a> [0..],
        partitions: Vec<PartitionResult<'a>> [0..],
    }
    struct PartitionResult<'a> {
        partition_index: i32 [0..],
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [2.., null 2.., default Some(Str::Borrowed(""))],
        leader_id: i32 [0..],
        leader_epoch: i32 [0..],
        high_watermark: i64 [0..],
        current_voters: Vec<ReplicaState> [0..],
        observers: Vec<ReplicaState> [0..],
    }
    struct ReplicaState {
        replica_id: i32 [0..],
        replica_directory_id: Uuid [2..],
        log_end_offset: i64 [0..],
        last_fetch_timestamp: i64 [1.., default -1],
        last_caught_up_timestamp: i64 [1.., default -1],
    }
    struct Node<'a> {
        node_id: i32 [2..],
        listeners: Vec<Listener<'a>> [2..],
    }
    struct Listener<'a> {
        name: Str<'a> [2..],
        host: Str<'a> [2..],
        port: u16 [2..],
    }
}

pub(super) fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: DescribeQuorumRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) {
    let topics = request.topics.into_iter().map(|topic| TopicResult {
        partitions: topic.partitions.iter().map(|part| describe(broker, cx, &topic.topic_name, part)).collect(),
        topic_name: topic.topic_name.into_owned().into(),
    });
    let topics = topics.collect();
    let cluster = &broker.state.settings.cluster;
    let listener = cluster.controller_listeners.first().map_or("CONTROLLER", |listener| listener.name.as_str());
    let node = |(id, (host, port)): (i32, (String, u16))| Node {
        node_id: id,
        listeners: vec![Listener { name: listener.to_owned().into(), host: host.into(), port }],
    };
    let status = broker.metadata.quorum_status().unwrap_or_default();
    // A removed voter may be in both lists, and the Java client fails on duplicate nodes.
    let mut at = broker.metadata.controllers(&broker.state.settings);
    at.extend(status.observers.into_iter().filter_map(|observer| Some((observer.node, observer.address?))));
    let nodes = at.into_iter().map(node).collect();
    let ensemble = cluster.zookeeper.as_ref();
    let error_message = ensemble.map(|at| {
        format!("The metadata is stored in ZooKeeper at {}, not in a controller quorum.", at.connect()).into()
    });
    let response = DescribeQuorumResponse { error_message, topics, nodes, ..Default::default() };
    cx.to.reply(&response, out);
}

fn describe(broker: &Broker, cx: Context<'_>, topic: &str, part: &PartitionData) -> PartitionResult<'static> {
    let mut result =
        PartitionResult { partition_index: part.partition_index, error_message: None, ..Default::default() };
    let status = match broker.metadata.quorum_status() {
        Some(status) if topic == METADATA_TOPIC && part.partition_index == 0 => status,
        _ => {
            result.error_code = ErrorCode::UnknownTopicOrPartition.code();
            return result;
        }
    };
    // The leader always knows the current commit index.
    let leader = broker.status().controller;
    result.leader_id = leader.unwrap_or(-1);
    result.leader_epoch = i32::try_from(status.term).unwrap_or(i32::MAX);
    result.high_watermark = i64::try_from(status.committed).unwrap_or(i64::MAX).saturating_add(1);
    let state = |progress: NodeProgress| ReplicaState {
        replica_id: progress.node,
        replica_directory_id: progress.directory,
        // The log end offset is one past the last entry. A leader does not know it before the node's first message.
        log_end_offset: progress
            .end
            .filter(|_| progress.last_contact.is_some() || Some(progress.node) == leader)
            .map_or(-1, |end| i64::try_from(end).unwrap_or(i64::MAX).saturating_add(1)),
        last_fetch_timestamp: progress.last_contact.unwrap_or(-1),
        last_caught_up_timestamp: progress.caught_up.unwrap_or(if Some(progress.node) == leader { cx.now } else { -1 }),
    };
    result.current_voters = status.voters.into_iter().map(state).collect();
    result.observers = status.observers.into_iter().map(state).collect();
    result
}
