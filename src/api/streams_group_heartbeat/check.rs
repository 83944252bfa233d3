//! Validates a StreamsGroupHeartbeat request without consulting its group.

use super::{StreamsGroupHeartbeatRequest, Topology};
use crate::api::metadata::is_internal;
use kq_base::types::ErrorCode;
use kq_config::excerpt;
use kq_group::Refusal;
use kq_group::consumer::{JOIN_EPOCH, STATIC_LEAVE_EPOCH};
use kq_group::streams::{TASKS_MAX, summarize};
use kq_meta::check_topic_name;
use std::collections::BTreeSet;

/// Maximum length of a subtopology's id. Kafka Streams uses small numbers.
const SUBTOPOLOGY_ID_BYTES_MAX: usize = 255;

/// # Errors
/// INVALID_REQUEST or STREAMS_INVALID_TOPOLOGY.
pub(super) fn check_request(request: &StreamsGroupHeartbeatRequest<'_>) -> Result<(), Refusal> {
    let invalid_topology = |message: String| Refusal::new(ErrorCode::StreamsInvalidTopology, message);
    request.topology.iter().try_for_each(check_topic_names).map_err(invalid_topology)?;
    check_fields(request).map_err(|message| Refusal::new(ErrorCode::InvalidRequest, message))?;
    check_limits(request).map_err(|message| Refusal::new(ErrorCode::InvalidRequest, message))?;
    request.topology.iter().try_for_each(check_subtopologies).map_err(invalid_topology)
}

pub(in crate::api) fn check_topic_names(topology: &Topology<'_>) -> Result<(), String> {
    let names = topology.topics();
    let internal: Vec<&str> = names.iter().copied().filter(|name| is_internal(name)).collect();
    if !internal.is_empty() {
        let names = internal.join(",");
        return Err(format!("Use of Kafka internal topics {names} in a Kafka Streams topology is prohibited."));
    }
    let invalid: Vec<String> = names.into_iter().filter(|name| check_topic_name(name).is_err()).map(excerpt).collect();
    if invalid.is_empty() {
        Ok(())
    } else {
        Err(format!("Topic names {} are not valid topic names.", summarize(invalid)))
    }
}

fn check_fields(request: &StreamsGroupHeartbeatRequest<'_>) -> Result<(), &'static str> {
    let is_blank = |text: &str| text.trim().is_empty();
    let epoch = request.member_epoch;
    let joins = request.member_epoch == JOIN_EPOCH;
    let lists = [&request.active_tasks, &request.standby_tasks, &request.warmup_tasks];
    let [no_active, no_standby, no_warmup] = lists.map(|list| list.as_ref().is_some_and(Vec::is_empty));
    let lists_sent = lists.into_iter().flatten().count();
    let mut subtopologies = request.topology.iter().flat_map(|topology| &topology.subtopologies);
    let has_pattern = subtopologies.any(|subtopology| !subtopology.source_topic_regex.is_empty());
    let violations = [
        (has_pattern, "Regular expressions for source topics are not supported yet."),
        (is_blank(&request.member_id), "MemberId can't be empty."),
        (is_blank(&request.group_id), "GroupId can't be empty."),
        (request.instance_id.as_deref().is_some_and(is_blank), "InstanceId can't be empty."),
        (request.rack_id.as_deref().is_some_and(is_blank), "RackId can't be empty."),
        (joins && request.rebalance_timeout_ms == -1, "RebalanceTimeoutMs must be provided in first request."),
        (joins && !no_active, "ActiveTasks must be empty when (re-)joining."),
        (joins && !no_standby, "StandbyTasks must be empty when (re-)joining."),
        (joins && !no_warmup, "WarmupTasks must be empty when (re-)joining."),
        (joins && request.topology.is_none(), "Topology must be non-null when (re-)joining."),
        (epoch == STATIC_LEAVE_EPOCH && request.instance_id.is_none(), "InstanceId can't be null."),
        (epoch < STATIC_LEAVE_EPOCH, "MemberEpoch must be greater than or equal to -2."),
        (matches!(lists_sent, 1 | 2), "If one task-type is non-null, all must be non-null."),
        (!joins && request.topology.is_some(), "Topology can only be provided when (re-)joining."),
    ];
    violations.into_iter().try_for_each(|(is_violated, message)| if is_violated { Err(message) } else { Ok(()) })
}

fn check_limits(request: &StreamsGroupHeartbeatRequest<'_>) -> Result<(), String> {
    let offsets = [&request.task_offsets, &request.task_end_offsets].into_iter().flatten();
    let mut longest = offsets.map(Vec::len).max().unwrap_or(0);
    for list in [&request.active_tasks, &request.standby_tasks, &request.warmup_tasks].into_iter().flatten() {
        list.iter().try_for_each(|ids| check_id(&ids.subtopology_id))?;
        longest = longest.max(list.iter().map(|ids| ids.partitions.len()).sum());
    }
    if longest <= TASKS_MAX {
        Ok(())
    } else {
        Err(format!("A list has {longest} tasks, and the limit is {TASKS_MAX}."))
    }
}

fn check_id(id: &str) -> Result<(), String> {
    if id.len() <= SUBTOPOLOGY_ID_BYTES_MAX {
        return Ok(());
    }
    Err(format!("The subtopology id {} is longer than {SUBTOPOLOGY_ID_BYTES_MAX} bytes.", excerpt(id)))
}

fn check_subtopologies(topology: &Topology<'_>) -> Result<(), String> {
    let mut ids = BTreeSet::new();
    for subtopology in &topology.subtopologies {
        let id = &*subtopology.subtopology_id;
        check_id(id)?;
        if !ids.insert(id) {
            return Err(format!("Two subtopologies have the id {id}."));
        }
        if let Some(topic) = subtopology.state_changelog_topics.iter().find(|topic| topic.partitions != 0) {
            let name = &topic.name;
            let count = topic.partitions;
            return Err(format!(
                "Changelog topic {name} must have an undefined partition count, but it is set to {count}."
            ));
        }
        if let Some(topic) = subtopology.repartition_source_topics.iter().find(|topic| topic.partitions < 0) {
            return Err(format!("Repartition topic {} has a negative partition count.", topic.name));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::streams_group_heartbeat::{Subtopology, TaskIds, TaskOffset, TopicInfo};

    type Request = StreamsGroupHeartbeatRequest<'static>;

    /// The error of a valid join after a change.
    fn error(change: impl FnOnce(&mut Request)) -> Option<ErrorCode> {
        let subtopology = Subtopology { source_topics: vec!["in".into()], ..Default::default() };
        let mut request = Request {
            group_id: "g".into(),
            member_id: "a".into(),
            rebalance_timeout_ms: 1,
            topology: Some(Topology { epoch: 0, subtopologies: vec![subtopology] }),
            active_tasks: Some(Vec::new()),
            standby_tasks: Some(Vec::new()),
            warmup_tasks: Some(Vec::new()),
            ..Default::default()
        };
        change(&mut request);
        check_request(&request).err().map(|refusal| refusal.code)
    }

    fn parts(request: &mut Request) -> &mut Vec<Subtopology<'static>> {
        &mut request.topology.as_mut().unwrap().subtopologies
    }

    #[test]
    fn malformed_requests_are_invalid() {
        let errors = [
            error(|r| r.member_id = "".into()),
            error(|r| r.group_id = " ".into()),
            error(|r| r.instance_id = Some("".into())),
            error(|r| r.rebalance_timeout_ms = -1),
            error(|r| r.topology = None),
            error(|r| r.active_tasks = None),
            error(|r| r.standby_tasks = Some(vec![TaskIds::default()])),
            error(|r| r.member_epoch = 1),
            error(|r| {
                r.member_epoch = 1;
                r.topology = None;
                r.warmup_tasks = None;
            }),
            error(|r| {
                r.member_epoch = -2;
                r.topology = None;
            }),
            error(|r| {
                r.member_epoch = -3;
                r.topology = None;
            }),
            error(|r| parts(r)[0].source_topic_regex.push("in.*".into())),
            error(|r| r.task_offsets = Some(vec![TaskOffset::default(); TASKS_MAX + 1])),
        ];
        assert_eq!(errors, [Some(ErrorCode::InvalidRequest); 13]);
    }

    #[test]
    fn static_members_task_offsets_and_warmup_tasks_are_accepted() {
        assert_eq!(error(|r| r.instance_id = Some("i".into())), None);
        assert_eq!(error(|r| r.task_offsets = Some(vec![TaskOffset::default()])), None);
        let warmup = Some(vec![TaskIds::default()]);
        assert_eq!(
            error(|r| {
                r.member_epoch = 1;
                r.topology = None;
                r.warmup_tasks = warmup;
            }),
            None
        );
    }

    #[test]
    fn bad_names_and_counts_make_a_topology_invalid() {
        let topic = |partitions| TopicInfo { name: "t".into(), partitions, ..Default::default() };
        let errors = [
            error(|r| parts(r)[0].source_topics.push("__consumer_offsets".into())),
            error(|r| parts(r)[0].repartition_sink_topics.push("a b".into())),
            error(|r| parts(r)[0].state_changelog_topics.push(topic(3))),
            error(|r| parts(r)[0].repartition_source_topics.push(topic(-1))),
            error(|r| parts(r)[0].subtopology_id = "0".repeat(256).into()),
            error(|r| parts(r).push(Subtopology::default())),
        ];
        assert_eq!(errors, [Some(ErrorCode::StreamsInvalidTopology); 6]);
    }
}
