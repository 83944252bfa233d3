//! The list of groups, and a group's lag and members.

use super::{DETAILS_TIMEOUT, matches_search};
use crate::client::Kafka;
use crate::client::groups::lag::{LagSummary, first_unknown_lag, sum, uncommitted_notice};
use crate::client::groups::positions::{GroupOffsets, PartitionLag, fetch_group_offsets, offsets_of};
use crate::client::groups::{GroupDescription, GroupListing, Member, explain};
use crate::failure::Failure;
use crate::web::paging::paginate;
use crate::web::request::Request;
use crate::web::route::Reply;
use kq::error::ErrorCode;
use minijinja::{Value, context};
use std::collections::BTreeMap;

/// Maximum number of a member's partitions that are listed.
const MEMBER_PARTITIONS_MAX: usize = 100;

/// # Errors
/// If the group does not exist or its coordinator is unreachable.
pub fn describe(kafka: &mut Kafka, name: &str) -> Result<GroupDescription, Failure> {
    kafka.find_group(name)?.ok_or_else(|| explain(ErrorCode::GroupIdNotFound, format!("group {name}"), None))
}

/// The argument of the `group_heading` macro.
pub fn heading(group: &GroupDescription) -> Value {
    context! {
        name => group.group,
        state => group.state,
        kind => group.kind,
        assignor => group.assignor,
        coordinator => group.coordinator,
        members => group.members.len(),
        is_inactive => group.is_inactive(),
        is_share => group.is_share(),
        offsets => group.offset_kind().plural(),
    }
}

/// The group's lag, unless it has no existing partition or an offline partition would make the sum too low.
fn total_lag(kafka: &Kafka, offsets: &GroupOffsets, summary: &LagSummary) -> Option<i64> {
    let is_complete = first_unknown_lag(kafka, std::slice::from_ref(offsets)).is_none();
    (is_complete && offsets.partitions.iter().any(|line| line.lag().is_some())).then_some(summary.lag)
}

/// Whether the group's offsets can be shown. Streams groups are described by another API.
fn has_offsets(group: &GroupListing) -> bool {
    group.kind != "Streams"
}

pub fn list(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let mut groups = kafka.list_groups(&[], &[])?;
    groups.retain(|group| matches_search(request, &group.group));
    let group_count = groups.len();
    let pager = paginate(request, &mut groups)?;
    let names: Vec<String> = groups.iter().filter(|group| has_offsets(group)).map(|g| g.group.clone()).collect();
    let mut failures = Vec::new();
    let fetched = kafka.with_timeout(DETAILS_TIMEOUT, |kafka| fetch_group_offsets(kafka, &names, &mut failures));
    let mut details = BTreeMap::new();
    match fetched {
        Ok(all) => {
            for offsets in &all {
                let summary = sum(offsets);
                let lag = total_lag(kafka, offsets, &summary);
                details.insert(summary.group, (summary.members, summary.partitions, lag));
            }
        }
        Err(failure) => failures.push(failure),
    }
    let row = |group: &GroupListing| {
        let found = details.get(&group.group);
        context! {
            name => group.group,
            state => group.state,
            kind => group.kind,
            has_page => has_offsets(group),
            members => found.map(|found| found.0),
            partitions => found.map(|found| found.1),
            lag => found.and_then(|found| found.2),
        }
    };
    let rows: Vec<Value> = groups.iter().map(row).collect();
    let lag_max = details.values().filter_map(|found| found.2).max();
    let warning = failures.pop().map(|failure| failure.message);
    Ok(Reply::page("groups.html", context! { rows, pager, group_count, lag_max, warning }))
}

pub fn lag(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let described = describe(kafka, request.require("name")?)?;
    let mut failures = Vec::new();
    let offsets = offsets_of(kafka, vec![described], &mut failures)?.remove(0);
    Failure::of_many(failures, 1)?;
    let summary = sum(&offsets);
    let mut partitions: Vec<&PartitionLag> = offsets.partitions.iter().filter(|row| row.partition.is_some()).collect();
    if request.get("sort") == Some("lag") {
        partitions.sort_by_key(|row| std::cmp::Reverse(row.lag()));
    }
    let pager = paginate(request, &mut partitions)?;
    let row = |row: &PartitionLag| {
        context! {
            topic => row.partition.as_ref().map(|key| &key.0),
            partition => row.partition.as_ref().map(|key| key.1),
            committed => row.committed.as_ref().map(|committed| committed.offset),
            end => row.end,
            lag => row.lag(),
            client_id => row.member.as_ref().map(|member| &member.client_id),
        }
    };
    let page = context! {
        pager,
        group => heading(&offsets.described),
        rows => partitions.into_iter().map(row).collect::<Vec<_>>(),
        lag => total_lag(kafka, &offsets, &summary),
        lag_max => summary.max_lag,
        lag_notice => uncommitted_notice(offsets.partitions.iter()),
        partition_count => summary.partitions,
    };
    Ok(Reply::page("group.html", page))
}

pub fn members(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let described = describe(kafka, request.require("name")?)?;
    let mut members: Vec<&Member> = described.members.iter().collect();
    let pager = paginate(request, &mut members)?;
    let rows: Vec<Value> = members.into_iter().map(member_row).collect();
    Ok(Reply::page("group_members.html", context! { rows, pager, group => heading(&described) }))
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
        unlisted => member.partitions() - listed,
        assigned,
    }
}

pub fn delete(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let name = request.require("name")?;
    request.confirm(name)?;
    kafka.delete_groups(&[name.to_owned()])?.remove(name).transpose()?;
    Ok(Reply::redirect("groups", &[], &format!("Deleted group {name}.")))
}
