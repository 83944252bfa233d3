//! The list of groups, and a group's lag, members and tasks.

use super::{DETAILS_TIMEOUT, SORTING_TIMEOUT, matches_search};
use crate::web::lag_history::total_lag;
use crate::web::paging::{is_sorted_by, paginate, sort, table};
use crate::web::request::Request;
use crate::web::route::Reply;
use kq_base::collections::SharedSort;
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_client::admin::groups::describe::find_group;
use kq_client::admin::groups::history::{Event, History};
use kq_client::admin::groups::lag::{LagSummary, sum, uncommitted_notice};
use kq_client::admin::groups::lag_time::{add_times, retention_warnings};
use kq_client::admin::groups::positions::{GroupOffsets, PartitionLag, fetch_group_offsets, offsets_of};
use kq_client::admin::groups::streams::{missing_topics_notice, task_rows};
use kq_client::admin::groups::{GroupDescription, GroupListing, Member, delete_groups, list_groups};
use kq_client::admin::share::waits::{PartitionWaits, Waits};
use kq_client::connection::Kafka;
use kq_client::connection::coordinator::explain;
use minijinja::{Value, context};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

/// Maximum number of a member's partitions that are listed.
const MEMBER_PARTITIONS_MAX: usize = 100;
/// Maximum number of partitions in the table of waiting records.
const WAITING_ROWS_MAX: usize = 50;
/// Maximum number of warnings above the list of groups.
const RETENTION_WARNINGS_MAX: usize = 5;

/// # Errors
/// If the group does not exist or its coordinator is unreachable.
pub(crate) fn describe(kafka: &mut Kafka, name: &str) -> Result<GroupDescription, Failure> {
    find_group(kafka, name)?.ok_or_else(|| explain(ErrorCode::GroupIdNotFound, format!("group {name}"), None))
}

/// The argument of the `group_heading` macro.
pub(crate) fn heading(group: &GroupDescription) -> Value {
    context! {
        name => group.group,
        state => group.state,
        kind => group.kind,
        assignor => group.assignor,
        coordinator => group.coordinator,
        members => group.members.len(),
        is_inactive => group.is_inactive(),
        is_share => group.is_share(),
        is_streams => group.topology.is_some(),
        notice => missing_topics_notice(group),
        offsets => group.offset_kind().plural(),
    }
}

fn fetch_offsets(kafka: &mut Kafka, name: &str) -> Result<GroupOffsets, Failure> {
    let described = describe(kafka, name)?;
    let mut failures = Vec::new();
    let offsets = offsets_of(kafka, vec![described], &mut failures)?.remove(0);
    Failure::of_many(failures, 1)?;
    Ok(offsets)
}

/// The members, partitions and lag of some groups. A lookup that fails leaves its groups out.
#[derive(Default)]
struct Details {
    groups: BTreeMap<String, (LagSummary, Option<i64>)>,
    retention_warnings: Vec<String>,
    warning: Option<String>,
}

impl Details {
    fn fetch(kafka: &mut Kafka, groups: &[GroupListing], timeout: Duration) -> Details {
        let names: Vec<String> = groups.iter().map(|group| group.group.clone()).collect();
        let mut groups = BTreeMap::new();
        let mut failures = Vec::new();
        let mut near_retention = Vec::new();
        let fetched = kafka.with_timeout(timeout, |kafka| fetch_group_offsets(kafka, &names, &mut failures));
        match fetched {
            Ok(mut all) => {
                add_times(kafka, &mut all, DETAILS_TIMEOUT);
                for offsets in &all {
                    near_retention.extend(retention_warnings(offsets));
                    groups.insert(offsets.described.group.clone(), (sum(offsets), total_lag(kafka, offsets)));
                }
            }
            Err(failure) => failures.push(failure),
        }
        near_retention.truncate(RETENTION_WARNINGS_MAX);
        Details { groups, retention_warnings: near_retention, warning: failures.pop().map(|failure| failure.message) }
    }

    fn row(&self, group: &GroupListing) -> Value {
        let found = self.groups.get(&group.group);
        context! {
            name => group.group,
            state => group.state,
            kind => group.kind,
            members => found.map(|found| found.0.members),
            partitions => found.map(|found| found.0.partitions),
            lag => found.and_then(|found| found.1),
            age => found.and_then(|found| found.0.time?.age_ms),
        }
    }
}

pub(crate) fn list(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let mut groups = list_groups(kafka, &[], &[])?;
    groups.retain(|group| matches_search(request, &group.group));
    let group_count = groups.len();
    let needs_all = is_sorted_by(request, &["members", "partitions", "lag"]);
    let mut details = if needs_all { Details::fetch(kafka, &groups, SORTING_TIMEOUT) } else { Details::default() };
    sort(request, &mut groups, |group| details.row(group));
    let pager = paginate(request, &mut groups)?;
    if !needs_all {
        details = Details::fetch(kafka, &groups, DETAILS_TIMEOUT);
    }
    let rows: Vec<Value> = groups.iter().map(|group| details.row(group)).collect();
    let lag_max = details.groups.values().filter_map(|found| found.1).max();
    let Details { retention_warnings, warning, .. } = details;
    Ok(Reply::page("groups.html", context! { rows, pager, group_count, lag_max, retention_warnings, warning }))
}

pub(crate) fn lag(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let name = request.require("name")?;
    let mut offsets = fetch_offsets(kafka, name)?;
    add_times(kafka, std::slice::from_mut(&mut offsets), DETAILS_TIMEOUT);
    let summary = sum(&offsets);
    let lag = total_lag(kafka, &offsets);
    if let Some(lag) = lag {
        request.lag_history.record(name, lag);
    }
    let partitions: Vec<&PartitionLag> = offsets.partitions.iter().filter(|row| row.partition.is_some()).collect();
    let (rows, pager) = table(request, partitions, |row| {
        context! {
            topic => row.partition.as_ref().map(|key| &key.0),
            partition => row.partition.as_ref().map(|key| key.1),
            committed => row.committed.as_ref().map(|committed| committed.offset),
            end => row.end,
            lag => row.lag(),
            age => row.time.and_then(|time| time.age_ms),
            client_id => row.member.as_ref().map(|member| &member.client_id),
        }
    })?;
    let mut waits = Waits::of(kafka, &offsets);
    waits.partitions.shared_sort_by_key(|row| Reverse((row.is_paused, row.total())));
    let waiting: Vec<Value> = waits.partitions.iter().take(WAITING_ROWS_MAX).map(waiting_row).collect();
    let history = History::of(kafka, std::slice::from_ref(&offsets.described));
    let events: Vec<Value> = history.events.iter().rev().map(event_row).collect();
    let page = context! {
        waiting,
        events,
        rows,
        pager,
        lag,
        group => heading(&offsets.described),
        chart => request.lag_history.chart(name),
        waiting_total => waits.total(),
        waiting_notice => waits.notice,
        waiting_warnings => waits.warnings,
        history_warnings => history.warnings,
        lag_max => summary.max_lag,
        age => summary.time.and_then(|time| time.age_ms),
        retention_warnings => retention_warnings(&offsets),
        lag_notice => uncommitted_notice(offsets.partitions.iter()),
        partition_count => summary.partitions,
    };
    Ok(Reply::page("group.html", page))
}

fn event_row(event: &Event) -> Value {
    context! {
        time => event.time_ms,
        kind => event.kind,
        generation => event.generation,
        members => event.members,
        reason => event.reason,
        member_id => event.member_id,
        client_id => event.client_id,
        host => event.host.as_deref().map(|host| host.trim_start_matches('/')),
        client_reason => event.client_reason,
    }
}

fn waiting_row(row: &PartitionWaits) -> Value {
    context! {
        topic => row.partition.0,
        partition => row.partition.1,
        backing_off => row.backing_off,
        delayed => row.delayed,
        blocked_by_key => row.blocked_by_key,
        next_due => row.next_due,
        is_paused => row.is_paused,
        offset => row.blocker.map(|(offset, _)| offset),
        behind => row.blocker.map(|(_, backlog)| backlog),
        key => row.key,
    }
}

pub(crate) fn members(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let described = describe(kafka, request.require("name")?)?;
    let group = heading(&described);
    let (rows, pager) = table(request, described.members, member_row)?;
    Ok(Reply::page("group_members.html", context! { rows, pager, group }))
}

fn member_row(member: &Member) -> Value {
    let mut assigned: Vec<(&str, &[i32])> = Vec::new();
    let mut listed = 0;
    for (topic, partitions) in &member.assigned {
        let count = partitions.len().min(MEMBER_PARTITIONS_MAX - listed);
        if count > 0 {
            assigned.push((topic.as_str(), &partitions[..count]));
            listed += count;
        }
    }
    context! {
        id => member.id,
        instance => member.instance,
        client_id => member.client_id,
        host => member.host.trim_start_matches('/'),
        partitions => member.partitions(),
        unlisted => member.partitions() - listed,
        assigned,
    }
}

pub(crate) fn tasks(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let offsets = fetch_offsets(kafka, request.require("name")?)?;
    let tasks: Vec<_> = task_rows(&offsets).into_iter().enumerate().collect();
    let lag_max = tasks.iter().filter_map(|(_, row)| row.lag).max();
    let (rows, pager) = table(request, tasks, |(position, row)| {
        context! {
            position,
            task => row.task,
            role => row.role.name(),
            topics => row.topics,
            lag => row.lag,
            client_id => row.owner.as_ref().map(|owner| &owner.client_id),
            process_id => row.owner.as_ref().map(|owner| &owner.process_id),
            host => row.owner.as_ref().map(|owner| owner.host.trim_start_matches('/')),
        }
    })?;
    Ok(Reply::page("group_tasks.html", context! { rows, pager, lag_max, group => heading(&offsets.described) }))
}

pub(crate) fn delete(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let name = request.require("name")?;
    request.confirm(name)?;
    delete_groups(kafka, &[name.to_owned()])?.remove(name).transpose()?;
    Ok(Reply::redirect("groups", &[], &format!("Deleted group {name}.")))
}
