//! StreamsGroupDescribe (89), v0–v1. Returns the topology, members and tasks of streams groups (KIP-1071).
//!
//! v1 adds the assignor's name (KIP-1357) and the stored topology description (KIP-1331), of which kq has none.

pub(crate) use kq_group::streams::wire::{Endpoint, KeyValue, TaskIds, TaskOffset, TopicInfo};

use super::streams_group_heartbeat::is_enabled;
use super::{Api, Context, GROUP_OPERATIONS, dedup_names, required_fields};
use crate::broker::{Broker, ReplyTo, cx, fan_out, respond};
use kq_base::message;
use kq_base::types::ErrorCode;
use kq_base::wire::Str;
use kq_group::Refusal;
use kq_group::streams::{ASSIGNOR_NAME, Command, CommandResult, Description, Reply, Tasks, to_lists};
use kq_step::Effect;

pub enum StreamsGroupDescribe {}

impl Api for StreamsGroupDescribe {
    const KEY: i16 = 89;
    const NAME: &'static str = "StreamsGroupDescribe";
    const SERVED: (i16, i16) = (0, 1);
    type Request<'a> = StreamsGroupDescribeRequest<'a>;
    type Response<'a> = StreamsGroupDescribeResponse<'a>;

    required_fields! { StreamsGroupDescribe(request):
        include_topology_description [1..] if request.include_topology_description,
    }
}

message! {
    StreamsGroupDescribeRequest<'a>: key 89, versions 0..=1, flexible 0;
    struct StreamsGroupDescribeRequest<'a> {
        group_ids: Vec<Str<'a>> [0..],
        include_authorized_operations: bool [0..],
        include_topology_description: bool [1..],
    }
}

message! {
    StreamsGroupDescribeResponse<'a>: key 89, versions 0..=1, flexible 0;
    struct StreamsGroupDescribeResponse<'a> {
        throttle_time_ms: i32 [0..],
        groups: Vec<DescribedGroup<'a>> [0..],
    }
    struct DescribedGroup<'a> {
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0..],
        group_id: Str<'a> [0..],
        group_state: Str<'a> [0..],
        group_epoch: i32 [0..],
        assignment_epoch: i32 [0..],
        topology: Option<Topology<'a>> [0.., null 0..],
        members: Vec<Member<'a>> [0..],
        authorized_operations: i32 [0.., default i32::MIN],
        topology_description: Option<TopologyDescription<'a>> [1.., null 1..],
        topology_description_status: i8 [1..],
        assignor_name: Option<Str<'a>> [1.., null 1..],
    }
    struct Topology<'a> {
        epoch: i32 [0..],
        subtopologies: Option<Vec<Subtopology<'a>>> [0.., null 0..],
    }
    struct Subtopology<'a> {
        subtopology_id: Str<'a> [0..],
        source_topics: Vec<Str<'a>> [0..],
        repartition_sink_topics: Vec<Str<'a>> [0..],
        state_changelog_topics: Vec<TopicInfo<'a>> [0..],
        repartition_source_topics: Vec<TopicInfo<'a>> [0..],
    }
    struct Member<'a> {
        member_id: Str<'a> [0..],
        member_epoch: i32 [0..],
        instance_id: Option<Str<'a>> [0.., null 0..],
        rack_id: Option<Str<'a>> [0.., null 0..],
        client_id: Str<'a> [0..],
        client_host: Str<'a> [0..],
        topology_epoch: i32 [0..],
        process_id: Str<'a> [0..],
        user_endpoint: Option<Endpoint<'a>> [0.., null 0..],
        client_tags: Vec<KeyValue<'a>> [0..],
        task_offsets: Vec<TaskOffset<'a>> [0..],
        task_end_offsets: Vec<TaskOffset<'a>> [0..],
        assignment: Assignment<'a> [0..],
        target_assignment: Assignment<'a> [0..],
        is_classic: bool [0..],
    }
    struct Assignment<'a> {
        active_tasks: Vec<TaskIds<'a>> [0..],
        standby_tasks: Vec<TaskIds<'a>> [0..],
        warmup_tasks: Vec<TaskIds<'a>> [0..],
    }
    struct TopologyDescription<'a> {
        subtopologies: Vec<TopologyDescriptionSubtopology<'a>> [1..],
        global_stores: Vec<TopologyDescriptionGlobalStore<'a>> [1..],
    }
    struct TopologyDescriptionSubtopology<'a> {
        subtopology_id: Str<'a> [1..],
        nodes: Vec<TopologyDescriptionNode<'a>> [1..],
    }
    struct TopologyDescriptionNode<'a> {
        name: Str<'a> [1..],
        node_type: i8 [1..],
        source_topics: Vec<Str<'a>> [1..],
        sink_topic: Option<Str<'a>> [1.., null 1..],
        stores: Vec<Str<'a>> [1..],
        successors: Vec<Str<'a>> [1..],
    }
    struct TopologyDescriptionGlobalStore<'a> {
        source: TopologyDescriptionNode<'a> [1..],
        processor: TopologyDescriptionNode<'a> [1..],
    }
}

/// Values of `topology_description_status`.
const NOT_REQUESTED: i8 = 0;
const NOT_STORED: i8 = 1;

pub(super) fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: StreamsGroupDescribeRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) {
    let to = cx.to;
    let names = dedup_names(request.group_ids);
    if names.is_empty() || !is_enabled(broker) {
        let groups = names.into_iter().map(|name| refused(name, ErrorCode::UnsupportedVersion.into())).collect();
        return to.reply(&StreamsGroupDescribeResponse { groups, ..Default::default() }, out);
    }
    let authorized_operations = if request.include_authorized_operations { GROUP_OPERATIONS } else { i32::MIN };
    let topology_description_status = if request.include_topology_description { NOT_STORED } else { NOT_REQUESTED };
    let ids = names.clone();
    let answer = respond(move |_, results, out| {
        send_response(to, ids, authorized_operations, topology_description_status, results, out)
    });
    for (part, name) in fan_out(names.len(), answer).zip(names) {
        if name.is_empty() {
            part.complete(broker, Err(ErrorCode::InvalidGroupId.into()), out);
            continue;
        }
        broker.groups.submit(cx!(broker, out), &mut broker.replicas, &name, Command::Describe, part);
    }
}

fn send_response(
    to: ReplyTo,
    ids: Vec<String>,
    authorized_operations: i32,
    topology_description_status: i8,
    results: Vec<CommandResult>,
    out: &mut Vec<Effect<'_>>,
) {
    let groups = ids.into_iter().zip(results).map(|(name, result)| match result {
        Ok(Reply::Described(group)) => {
            DescribedGroup { authorized_operations, topology_description_status, ..described(name, group) }
        }
        Ok(other) => unreachable!("the reply to Describe is {other:?}"),
        Err(refusal) => refused(name, refusal),
    });
    to.reply(&StreamsGroupDescribeResponse { groups: groups.collect(), ..Default::default() }, out);
}

fn refused(name: String, refusal: Refusal) -> DescribedGroup<'static> {
    DescribedGroup {
        group_id: name.into(),
        error_code: refusal.code.code(),
        error_message: refusal.message.map(Into::into),
        ..Default::default()
    }
}

fn described(name: String, group: Description) -> DescribedGroup<'static> {
    let subtopologies = group.topology.subtopologies.into_iter().map(|subtopology| Subtopology {
        subtopology_id: subtopology.subtopology_id,
        source_topics: subtopology.source_topics,
        repartition_sink_topics: subtopology.repartition_sink_topics,
        state_changelog_topics: subtopology.state_changelog_topics,
        repartition_source_topics: subtopology.repartition_source_topics,
    });
    let members = group.members.into_iter().map(|member| Member {
        member_id: member.id.into(),
        member_epoch: member.epoch,
        instance_id: member.metadata.instance_id,
        rack_id: member.metadata.rack_id,
        client_id: member.metadata.client_id,
        client_host: member.metadata.client_host,
        topology_epoch: member.metadata.topology_epoch,
        process_id: member.metadata.process_id,
        user_endpoint: member.metadata.user_endpoint,
        client_tags: member.metadata.client_tags,
        task_offsets: member.task_offsets,
        task_end_offsets: member.task_end_offsets,
        assignment: assignment(&member.assigned),
        target_assignment: assignment(&member.target),
        is_classic: false,
    });
    DescribedGroup {
        group_id: name.into(),
        group_state: group.state.into(),
        group_epoch: group.group_epoch,
        assignment_epoch: group.assignment_epoch,
        topology: Some(Topology { epoch: group.topology.epoch, subtopologies: Some(subtopologies.collect()) }),
        members: members.collect(),
        assignor_name: Some(ASSIGNOR_NAME.into()),
        ..Default::default()
    }
}

fn assignment(tasks: &Tasks) -> Assignment<'static> {
    let [active_tasks, standby_tasks, warmup_tasks] = to_lists(tasks);
    Assignment { active_tasks, standby_tasks, warmup_tasks }
}
