//! Describes streams groups (KIP-1071): their tasks, and the partitions that those read.

use super::describe::{sorted, sorted_by_id};
use super::positions::GroupOffsets;
use super::{GroupDescription, GroupState, Member, check, none_found};
use crate::connection::coordinator::{GroupError, GroupResults};
use crate::connection::{Kafka, To};
use kq::api::streams_group_describe::{self as wire, StreamsGroupDescribe, StreamsGroupDescribeRequest};
use kq_base::collections::{CollectMap, CollectSet};
use kq_base::types::{ErrorCode, NodeId};
use kq_cli_base::failure::Failure;
use std::collections::{BTreeMap, BTreeSet};

/// Maximum number of topics that a notice names.
const NAMED_TOPICS_MAX: usize = 10;

/// A streams group's topics and tasks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Topology {
    /// Source and repartition topics.
    pub input_topics: BTreeSet<String>,
    /// Input and changelog topics that do not exist.
    missing_topics: BTreeSet<String>,
    tasks: BTreeMap<TaskId, Task>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct TaskId {
    /// Kafka Streams numbers its subtopologies, and this sorts 10 after 9.
    number: Option<u32>,
    subtopology: String,
    partition: i32,
}

impl TaskId {
    fn new(subtopology: &str, partition: i32) -> TaskId {
        TaskId { number: subtopology.parse().ok(), subtopology: subtopology.to_owned(), partition }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Task {
    /// The subtopology's input topics that have the task's partition.
    topics: Vec<String>,
    owners: BTreeSet<(Role, Owner)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// The task is active on no member.
    Unassigned,
    Active,
    Standby,
    Warmup,
}

impl Role {
    pub fn name(self) -> &'static str {
        match self {
            Role::Unassigned => "unassigned",
            Role::Active => "active",
            Role::Standby => "standby",
            Role::Warmup => "warmup",
        }
    }
}

/// A member that a task is assigned to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Owner {
    pub client_id: String,
    pub member_id: String,
    /// The application instance. Each of its stream threads is a member.
    pub process_id: String,
    pub host: String,
}

/// A task on one member, or an unassigned task.
pub struct TaskRow {
    pub group: String,
    /// The name that Kafka Streams logs, such as `0_1`.
    pub task: String,
    pub role: Role,
    pub owner: Option<Owner>,
    pub topics: Vec<String>,
    /// The lag of the input partitions. `None` if it is unknown, and for the roles that read only changelogs.
    pub lag: Option<i64>,
}

/// Lists a group's tasks, sorted by task and role. Only streams groups have any.
pub fn task_rows(offsets: &GroupOffsets) -> Vec<TaskRow> {
    let Some(topology) = &offsets.described.topology else { return Vec::new() };
    let lags: BTreeMap<(&str, i32), Option<i64>> = offsets
        .partitions
        .iter()
        .filter_map(|line| line.partition.as_ref().map(|(topic, index)| ((topic.as_str(), *index), line.lag())))
        .collect_map();
    let mut rows = Vec::new();
    for (id, task) in &topology.tasks {
        // A partition that is not listed is empty.
        let mut listed = task.topics.iter().filter_map(|topic| lags.get(&(topic.as_str(), id.partition)).copied());
        let lag = listed.try_fold(0_i64, |sum, lag| lag.map(|lag| sum.saturating_add(lag)));
        let row = |role: Role, owner: Option<Owner>| TaskRow {
            group: offsets.described.group.clone(),
            task: format!("{}_{}", id.subtopology, id.partition),
            role,
            owner,
            topics: task.topics.clone(),
            lag: lag.filter(|_| matches!(role, Role::Unassigned | Role::Active)),
        };
        if task.owners.iter().all(|(role, _)| *role != Role::Active) {
            rows.push(row(Role::Unassigned, None));
        }
        rows.extend(task.owners.iter().map(|(role, owner)| row(*role, Some(owner.clone()))));
    }
    rows
}

/// Returns a notice if the members of a streams group wait for topics.
pub fn missing_topics_notice(group: &GroupDescription) -> Option<String> {
    let missing = &group.topology.as_ref()?.missing_topics;
    if missing.is_empty() || group.is_inactive() {
        return None;
    }
    let named: Vec<&str> = missing.iter().take(NAMED_TOPICS_MAX).map(String::as_str).collect();
    let more = match missing.len() - named.len() {
        0 => String::new(),
        count => format!(" and {count} more"),
    };
    Some(format!("group {} gets no tasks until these topics exist: {}{more}", group.group, named.join(", ")))
}

/// Describes streams groups at their coordinator. A broker without streams groups finds none.
pub(super) fn describe_streams_groups(
    kafka: &mut Kafka,
    id: NodeId,
    groups: &[String],
) -> Result<GroupResults<GroupDescription>, Failure> {
    if kafka.link(To::Broker(id))?.connection().version_of::<StreamsGroupDescribe>().is_err() {
        return Ok(none_found(groups));
    }
    let group_ids = groups.iter().map(|group| group.as_str().into()).collect();
    let request = StreamsGroupDescribeRequest { group_ids, ..Default::default() };
    let answer = kafka.call::<StreamsGroupDescribe>(To::Broker(id), &request)?;
    let response = answer.read()?;
    if response.groups.iter().any(|group| ErrorCode::from_code(group.error_code) == ErrorCode::UnsupportedVersion) {
        return Ok(none_found(groups));
    }
    // The response lacks the partition counts of source topics, which determine the tasks.
    let topics: BTreeSet<&str> = response.groups.iter().flat_map(subtopologies).flat_map(required_topics).collect_set();
    if !topics.is_empty() {
        kafka.refresh(&topics.into_iter().collect::<Vec<_>>())?;
    }
    Ok(response.groups.iter().map(|group| (group.group_id.to_string(), read_group(kafka, group, id))).collect())
}

fn subtopologies<'g, 'a>(group: &'g wire::DescribedGroup<'a>) -> &'g [wire::Subtopology<'a>] {
    group.topology.as_ref().and_then(|topology| topology.subtopologies.as_deref()).unwrap_or_default()
}

fn input_topics<'s>(subtopology: &'s wire::Subtopology<'_>) -> BTreeSet<&'s str> {
    let repartitions = subtopology.repartition_source_topics.iter().map(|topic| &*topic.name);
    subtopology.source_topics.iter().map(|name| &**name).chain(repartitions).collect_set()
}

fn required_topics<'s>(subtopology: &'s wire::Subtopology<'_>) -> BTreeSet<&'s str> {
    subtopology.state_changelog_topics.iter().map(|topic| &*topic.name).chain(input_topics(subtopology)).collect_set()
}

fn read_group(
    kafka: &Kafka,
    group: &wire::DescribedGroup<'_>,
    coordinator: NodeId,
) -> Result<GroupDescription, GroupError> {
    check(group.error_code, group.error_message.as_deref())?;
    let topology = read_topology(kafka, group);
    Ok(GroupDescription {
        group: group.group_id.to_string(),
        kind: "Streams",
        protocol_type: "streams".into(),
        state: GroupState::from(&*group.group_state),
        assignor: group.assignor_name.as_deref().unwrap_or_default().to_owned(),
        epoch: Some(group.group_epoch),
        assignment_epoch: Some(group.assignment_epoch),
        coordinator,
        members: sorted_by_id(group.members.iter().map(|member| read_member(member, &topology))),
        topology: Some(topology),
    })
}

fn read_topology(kafka: &Kafka, group: &wire::DescribedGroup<'_>) -> Topology {
    let mut topology = Topology::default();
    for subtopology in subtopologies(group) {
        let missing = required_topics(subtopology).into_iter().filter(|name| kafka.topic(name).is_err());
        topology.missing_topics.extend(missing.map(str::to_owned));
        for name in input_topics(subtopology) {
            topology.input_topics.insert(name.to_owned());
            for partition in kafka.topic(name).into_iter().flat_map(|topic| &topic.partitions) {
                let id = TaskId::new(&subtopology.subtopology_id, partition.index);
                topology.tasks.entry(id).or_default().topics.push(name.to_owned());
            }
        }
    }
    for member in &group.members {
        let owner = Owner {
            client_id: member.client_id.to_string(),
            member_id: member.member_id.to_string(),
            process_id: member.process_id.to_string(),
            host: member.client_host.to_string(),
        };
        for (role, id) in assigned_tasks(&member.assignment) {
            topology.tasks.entry(id).or_default().owners.insert((role, owner.clone()));
        }
    }
    topology
}

fn assigned_tasks(assignment: &wire::Assignment<'_>) -> Vec<(Role, TaskId)> {
    let mut tasks = Vec::new();
    for (role, list) in [
        (Role::Active, &assignment.active_tasks),
        (Role::Standby, &assignment.standby_tasks),
        (Role::Warmup, &assignment.warmup_tasks),
    ] {
        for ids in list {
            tasks.extend(ids.partitions.iter().map(|partition| (role, TaskId::new(&ids.subtopology_id, *partition))));
        }
    }
    tasks
}

/// A member's partitions are the input partitions of its active tasks.
fn read_member(member: &wire::Member<'_>, topology: &Topology) -> Member {
    let partitions = |assignment: &wire::Assignment<'_>| {
        let active = assigned_tasks(assignment).into_iter().filter(|(role, _)| *role == Role::Active);
        let tasks = active.filter_map(|(_, id)| Some((topology.tasks.get(&id)?, id.partition)));
        sorted(tasks.flat_map(|(task, index)| task.topics.iter().map(move |topic| (topic.clone(), vec![index]))))
    };
    let assigned = partitions(&member.assignment);
    let target = partitions(&member.target_assignment);
    Member {
        id: member.member_id.to_string(),
        instance: member.instance_id.as_ref().map(|id| id.to_string()),
        client_id: member.client_id.to_string(),
        host: member.client_host.to_string(),
        epoch: Some(member.member_epoch),
        subscribed: topology.input_topics.iter().cloned().collect(),
        target: (target != assigned).then_some(target),
        assigned,
        upgraded: None,
        response_index: 0,
    }
}
