//! The groups that read a topic.

use crate::web::lag_history::total_lag;
use crate::web::paging::table;
use crate::web::request::Request;
use crate::web::route::Reply;
use kq_cli_base::failure::Failure;
use kq_client::admin::groups::Member;
use kq_client::admin::groups::lag::sum;
use kq_client::admin::groups::lag_time::add_times;
use kq_client::admin::groups::positions::{GroupOffsets, fetch_group_offsets, named_or_all};
use kq_client::connection::Kafka;
use minijinja::context;

/// Leaves out the partitions of other topics, and the members that do not read this one.
fn restrict(group: &mut GroupOffsets, topic: &str) {
    let reads = |member: &Member| member.assigned.contains_key(topic) || member.subscribed.iter().any(|t| t == topic);
    group.partitions.retain(|line| line.partition.as_ref().is_some_and(|key| key.0 == topic));
    group.described.members.retain(reads);
}

pub(crate) fn list(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let name = request.require("name")?;
    kafka.refresh(&[name])?;
    kafka.topic(name)?;
    let names = named_or_all(kafka, &[])?;
    let mut failures = Vec::new();
    let mut groups = fetch_group_offsets(kafka, &names, &mut failures)?;
    groups.iter_mut().for_each(|group| restrict(group, name));
    groups.retain(|group| !group.partitions.is_empty() || !group.described.members.is_empty());
    add_times(kafka, &mut groups, super::DETAILS_TIMEOUT);
    let lag_max = groups.iter().filter_map(|group| total_lag(kafka, group)).max();
    let (rows, pager) = table(request, groups, |group| {
        context! {
            name => group.described.group,
            state => group.described.state,
            kind => group.described.kind,
            members => group.described.members.len(),
            partitions => group.partitions.len(),
            lag => total_lag(kafka, group),
            age => sum(group).time.and_then(|time| time.age_ms),
        }
    })?;
    let warning = failures.pop().map(|failure| failure.message);
    Ok(Reply::page("topic_consumers.html", context! { name, rows, pager, lag_max, warning }))
}
