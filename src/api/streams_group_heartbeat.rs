//! StreamsGroupHeartbeat (88), v0–v1. Joins, maintains, updates or ends membership in a streams group (KIP-1071).
//!
//! v1 adds a 64-bit recovery lag and the status for missing client tags.

pub(super) mod check;
mod internal_topics;

pub(crate) use kq_group::streams::wire::{Endpoint, EndpointToPartitions, KeyValue, TaskOffset};
pub use kq_group::streams::wire::{Subtopology, TaskIds, TopicInfo, Topology};

use super::{Api, Context};
use crate::broker::{Broker, Caller, ReplyTo, cx, respond, then};
use kq_base::event::Level;
use kq_base::message;
use kq_base::monitoring::change_log::Change;
use kq_base::types::{ErrorCode, Millis};
use kq_base::wire::Str;
use kq_config::streams::StreamsSettings;
use kq_group::Refusal;
use kq_group::consumer::JOIN_EPOCH;
use kq_group::streams::wire::{owned, owned_offsets, owned_pairs};
use kq_group::streams::{Command, CommandResult, Heartbeat, HeartbeatReply, Reply, StatusCode, from_lists, to_lists};
use kq_meta::{FirstUse, feature};
use kq_step::Effect;

pub enum StreamsGroupHeartbeat {}

impl Api for StreamsGroupHeartbeat {
    const KEY: i16 = 88;
    const NAME: &'static str = "StreamsGroupHeartbeat";
    const SERVED: (i16, i16) = (0, 1);
    type Request<'a> = StreamsGroupHeartbeatRequest<'a>;
    type Response<'a> = StreamsGroupHeartbeatResponse<'a>;
}

message! {
    StreamsGroupHeartbeatRequest<'a>: key 88, versions 0..=1, flexible 0;
    struct StreamsGroupHeartbeatRequest<'a> {
        group_id: Str<'a> [0..],
        member_id: Str<'a> [0..],
        member_epoch: i32 [0..],
        endpoint_information_epoch: i32 [0..],
        instance_id: Option<Str<'a>> [0.., null 0..],
        rack_id: Option<Str<'a>> [0.., null 0..],
        rebalance_timeout_ms: i32 [0.., default -1],
        topology: Option<Topology<'a>> [0.., null 0..],
        active_tasks: Option<Vec<TaskIds<'a>>> [0.., null 0..],
        standby_tasks: Option<Vec<TaskIds<'a>>> [0.., null 0..],
        warmup_tasks: Option<Vec<TaskIds<'a>>> [0.., null 0..],
        process_id: Option<Str<'a>> [0.., null 0..],
        user_endpoint: Option<Endpoint<'a>> [0.., null 0..],
        client_tags: Option<Vec<KeyValue<'a>>> [0.., null 0..],
        task_offsets: Option<Vec<TaskOffset<'a>>> [0.., null 0..],
        task_end_offsets: Option<Vec<TaskOffset<'a>>> [0.., null 0..],
        shutdown_application: bool [0..],
    }
}

message! {
    StreamsGroupHeartbeatResponse<'a>: key 88, versions 0..=1, flexible 0;
    struct StreamsGroupHeartbeatResponse<'a> {
        throttle_time_ms: i32 [0..],
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0..],
        member_id: Str<'a> [0..],
        member_epoch: i32 [0..],
        heartbeat_interval_ms: i32 [0..],
        acceptable_recovery_lag_legacy: i32 [0..=0],
        task_offset_interval_ms: i32 [0..],
        acceptable_recovery_lag: i64 [1.., default -1],
        status: Option<Vec<Status<'a>>> [0.., null 0.., default Some(Vec::new())],
        active_tasks: Option<Vec<TaskIds<'a>>> [0.., null 0..],
        standby_tasks: Option<Vec<TaskIds<'a>>> [0.., null 0..],
        warmup_tasks: Option<Vec<TaskIds<'a>>> [0.., null 0..],
        topology_description_required: bool [1..],
        endpoint_information_epoch: i32 [0..],
        partitions_by_user_endpoint: Option<Vec<EndpointToPartitions<'a>>> [0.., null 0..],
    }
    struct Status<'a> {
        status_code: i8 [0..],
        status_detail: Str<'a> [0..],
    }
}

/// Maximum time that a heartbeat waits for the controller. The member's next heartbeat tries again.
const CONTROLLER_WAIT_MS: Millis = 2_000;

/// The sender of a heartbeat, with whose rights the internal topics are created.
struct Sender {
    to: ReplyTo,
    caller: Caller,
    listener: usize,
}

/// What the response needs besides the coordinator's reply.
struct PendingHeartbeat {
    to: ReplyTo,
    member_id: String,
    settings: StreamsSettings,
}

/// Whether both the feature level and the broker's settings allow streams groups.
pub(super) fn is_enabled(broker: &Broker) -> bool {
    feature::STREAMS.level(&broker.state.image) > 0 && broker.state.settings.streams_protocol
}

pub(super) fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: StreamsGroupHeartbeatRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) {
    let to = cx.to;
    if !is_enabled(broker) {
        return refuse(to, ErrorCode::UnsupportedVersion.into(), out);
    }
    if let Err(refusal) = check::check_request(&request) {
        return refuse(to, refusal, out);
    }
    let sender = Sender { to, caller: broker.security.caller(to.conn, to.slot, cx.peer), listener: cx.peer.listener };
    let group = request.group_id.to_string();
    let heartbeat = to_heartbeat(&cx, request);
    if heartbeat.member_epoch != JOIN_EPOCH || broker.state.image.feature_level(feature::STREAMS.name).is_some() {
        return submit(broker, sender, &group, heartbeat, out);
    }
    // The level must be recorded before the first streams group, because any broker may become its coordinator.
    let next = then(move |broker, reply, out| submit_if_recorded(broker, sender, group, heartbeat, reply, out));
    let deadline = cx.now.saturating_add(CONTROLLER_WAIT_MS);
    broker.send_to_controller(deadline, FirstUse::command(feature::STREAMS), next, out);
}

fn submit_if_recorded(
    broker: &mut Broker,
    sender: Sender,
    group: String,
    heartbeat: Heartbeat,
    reply: Option<kq_meta::Reply>,
    out: &mut Vec<Effect<'_>>,
) {
    let to = sender.to;
    match FirstUse::from_reply(reply) {
        FirstUse::Recorded => submit(broker, sender, &group, heartbeat, out),
        FirstUse::Failed => refuse(to, ErrorCode::CoordinatorNotAvailable.into(), out),
        FirstUse::LowerLevelSet => refuse(to, ErrorCode::UnsupportedVersion.into(), out),
        FirstUse::Unsupported(reason) => {
            let change = Change::info("streams group refused", &group, "a node is not upgraded");
            let change = Change { level: Level::Warn, ..change };
            broker.state.log_change(change, |line| line.field("group", &group).field("error", &reason));
            let message = format!("Streams groups are unavailable until every node is upgraded: {reason}");
            refuse(to, Refusal::new(ErrorCode::UnsupportedVersion, message), out);
        }
    }
}

fn to_heartbeat(cx: &Context<'_>, request: StreamsGroupHeartbeatRequest<'_>) -> Heartbeat {
    let lists = request.active_tasks.zip(request.standby_tasks).zip(request.warmup_tasks);
    Heartbeat {
        member_id: request.member_id.into(),
        member_epoch: request.member_epoch,
        endpoint_epoch: request.endpoint_information_epoch,
        instance_id: request.instance_id.map(owned),
        rack_id: request.rack_id.map(owned),
        rebalance_timeout_ms: (request.rebalance_timeout_ms != -1).then_some(request.rebalance_timeout_ms),
        topology: request.topology.map(Topology::into_owned),
        owned: lists.map(|((active, standby), warmup)| from_lists([active, standby, warmup])),
        process_id: request.process_id.map(owned),
        endpoint: request.user_endpoint.map(Endpoint::into_owned),
        client_tags: request.client_tags.map(owned_pairs),
        task_offsets: request.task_offsets.map(owned_offsets),
        task_end_offsets: request.task_end_offsets.map(owned_offsets),
        shutdown_application: request.shutdown_application,
        client_id: cx.client_id.to_owned(),
        client_host: cx.client_host(),
    }
}

fn submit(broker: &mut Broker, sender: Sender, group: &str, heartbeat: Heartbeat, out: &mut Vec<Effect<'_>>) {
    let member_id = heartbeat.member_id.to_string();
    let settings = broker.state.streams_settings(group);
    let command = Command::Heartbeat(Box::new(heartbeat), settings.clone());
    let pending = PendingHeartbeat { to: sender.to, member_id, settings };
    let next = then(move |broker, result, out| create_topics(broker, &sender, pending, result, out));
    broker.groups.submit(cx!(broker, out), &mut broker.replicas, group, command, next);
}

fn create_topics(
    broker: &mut Broker,
    sender: &Sender,
    pending: PendingHeartbeat,
    result: CommandResult,
    out: &mut Vec<Effect<'_>>,
) {
    let mut reply = match result {
        Ok(Reply::Heartbeat(reply)) => reply,
        Ok(other) => unreachable!("the reply to Heartbeat is {other:?}"),
        Err(refusal) => return refuse(pending.to, refusal, out),
    };
    let missing = std::mem::take(&mut reply.missing_topics);
    let send = respond(move |_, failure, out| send_response(pending, reply, failure, out));
    internal_topics::create(broker, sender, missing, send, out);
}

/// `failure` says why the internal topics could not be created.
fn send_response(
    pending: PendingHeartbeat,
    mut reply: HeartbeatReply,
    failure: Option<String>,
    out: &mut Vec<Effect<'_>>,
) {
    let PendingHeartbeat { to, member_id, settings } = pending;
    let status = reply.statuses.iter_mut().find(|(code, _)| *code == StatusCode::MissingInternalTopics);
    if let (Some((_, detail)), Some(failure)) = (status, failure) {
        *detail = format!("{detail}; {failure}");
    }
    to.reply(&to_response(to.version, member_id, &settings, reply), out);
}

fn to_response(
    version: i16,
    member_id: String,
    settings: &StreamsSettings,
    reply: HeartbeatReply,
) -> StreamsGroupHeartbeatResponse<'static> {
    let identity = StreamsGroupHeartbeatResponse {
        member_id: member_id.into(),
        member_epoch: reply.member_epoch,
        ..Default::default()
    };
    if reply.member_epoch < JOIN_EPOCH {
        return identity;
    }
    // Clients of v0 do not know that status, and do not report task offsets.
    let statuses =
        reply.statuses.into_iter().filter(|(code, _)| version >= 1 || *code != StatusCode::MissingClientTags);
    let statuses = statuses.map(|(code, detail)| Status { status_code: code as i8, status_detail: detail.into() });
    let [active_tasks, standby_tasks, warmup_tasks] =
        reply.tasks.map(|tasks| to_lists(&tasks).map(Some)).unwrap_or_default();
    StreamsGroupHeartbeatResponse {
        heartbeat_interval_ms: settings.heartbeat_interval_ms,
        task_offset_interval_ms: if version >= 1 { settings.task_offset_interval_ms } else { 0 },
        acceptable_recovery_lag: settings.acceptable_recovery_lag,
        status: Some(statuses.collect()),
        active_tasks,
        standby_tasks,
        warmup_tasks,
        endpoint_information_epoch: reply.endpoint_epoch,
        partitions_by_user_endpoint: reply.endpoints,
        ..identity
    }
}

fn refuse(to: ReplyTo, refusal: Refusal, out: &mut Vec<Effect<'_>>) {
    let response = StreamsGroupHeartbeatResponse {
        error_code: refusal.code.code(),
        error_message: refusal.message.map(Into::into),
        ..Default::default()
    };
    to.reply(&response, out);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_v1_has_the_status_for_missing_tags() {
        let settings = StreamsSettings::in_force(&Default::default(), &Default::default());
        for (version, expected) in [(0, vec![5]), (1, vec![5, 6])] {
            let statuses =
                [StatusCode::AssignmentDelayed, StatusCode::MissingClientTags].map(|code| (code, String::new()));
            let reply = HeartbeatReply { member_epoch: 1, statuses: statuses.into(), ..Default::default() };
            let statuses = to_response(version, String::new(), &settings, reply).status.unwrap();
            assert_eq!(statuses.iter().map(|status| status.status_code).collect::<Vec<i8>>(), expected);
        }
    }
}
