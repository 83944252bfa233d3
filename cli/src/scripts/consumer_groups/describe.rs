//! `--describe`, with its views `--offsets`, `--members` and `--state`.

use super::arguments::Arguments;
use super::errors::{Abort, Exception};
use super::hash_order::hash_order_with_capacity;
use super::list::{is_consumer_protocol, selected_ids};
use super::stdout::Width::{AtLeast, Fixed};
use super::stdout::{MISSING, cell, print_error, print_paragraph, table};
use crate::output::printable;
use kq_base::collections::{CollectMap, SharedSort};
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_client::admin::groups::describe::describe_groups;
use kq_client::admin::groups::positions::{PartitionLag, assigned_or_committed};
use kq_client::admin::groups::{GroupDescription, GroupState, Member};
use kq_client::connection::Kafka;
use std::cmp::Reverse;
use std::collections::BTreeMap;

const CALL: &str = "describeConsumerGroups(api=FIND_COORDINATOR)";

/// Group ids, each with its description or error.
type Descriptions = Vec<(String, Result<GroupDescription, Exception>)>;

pub(crate) fn run(kafka: &mut Kafka, arguments: &Arguments) -> Result<(), Abort> {
    let ids = selected_ids(kafka, arguments)?;
    let mut groups = Vec::new();
    for (_, description) in descriptions(kafka, &ids).map_err(Exception::abort)? {
        groups.push(description.map_err(Exception::abort)?);
    }
    groups.shared_sort_by(|a, b| a.group.cmp(&b.group));
    if arguments.members {
        groups.iter().for_each(|group| print_members(group, arguments.verbose));
    } else if arguments.state.is_some() {
        groups.iter().for_each(|group| print_state(kafka, group, arguments.verbose));
    } else {
        let abort = |failure: &Failure| Exception::of(failure, "offsetFetch(api=FIND_COORDINATOR)").abort_wrapped();
        let mut failures = Vec::new();
        let offsets = assigned_or_committed(kafka, groups, &mut failures).map_err(|failure| abort(&failure))?;
        if let Some(failure) = failures.first() {
            return Err(abort(failure));
        }
        offsets.into_iter().for_each(|group| print_offsets(&group.described, group.partitions, arguments.verbose));
    }
    Ok(())
}

/// Describes groups, in the order in which Kafka's tool processes them. Any but a consumer group is an error.
pub(crate) fn descriptions(kafka: &mut Kafka, ids: &[String]) -> Result<Descriptions, Exception> {
    let mut found = describe_groups(kafka, ids).map_err(|failure| Exception::of(&failure, CALL))?;
    let convert = |id: &str, result: Result<GroupDescription, Failure>| match result {
        Ok(group) if is_consumer_protocol(&group.protocol_type) => Ok(group),
        Ok(group) => Err(Exception {
            code: ErrorCode::InconsistentGroupProtocol,
            class: "java.lang.IllegalArgumentException".into(),
            message: format!("GroupId {id} is not a consumer group ({}).", group.protocol_type),
        }),
        Err(failure) if failure.is(ErrorCode::GroupIdNotFound) => {
            Err(Exception::from(ErrorCode::GroupIdNotFound).with_message(format!("Group {id} not found.")))
        }
        Err(failure) => Err(Exception::of(&failure, CALL)),
    };
    // The admin client returns a copy of its map, which is only as large as its entries need.
    let ids = hash_order_with_capacity(ids.iter().cloned(), ids.len() * 4 / 3 + 1);
    Ok(ids.iter().filter_map(|id| Some((id.clone(), convert(id, found.remove(id)?)))).collect())
}

/// Reports a state other than `Stable`. Returns whether the group still exists.
fn report_state(group: &GroupDescription) -> bool {
    let id = printable(&group.group);
    match group.state {
        GroupState::Stable => {}
        GroupState::Dead => print_error(&format!("Consumer group '{}' does not exist.", group.group)),
        GroupState::Empty => eprintln!("\nConsumer group '{id}' has no active members."),
        _ => eprintln!("\nWarning: Consumer group '{id}' is rebalancing."),
    }
    group.state != GroupState::Dead
}

fn print_offsets(group: &GroupDescription, mut partitions: Vec<PartitionLag>, verbose: bool) {
    partitions.retain(|line| line.partition.is_some());
    if !report_state(group) || partitions.is_empty() {
        return;
    }
    // Members with more partitions come first, and unassigned partitions last.
    let counts: BTreeMap<usize, usize> =
        group.members.iter().map(|member| (member.response_index, member.partitions())).collect_map();
    partitions.shared_sort_by_key(|line| {
        let index = line.member.as_ref().map(|member| member.response_index);
        index.map_or((Reverse(0), 0), |index| (Reverse(counts[&index]), index))
    });
    let row = |line: &PartitionLag| {
        let committed = line.committed.as_ref();
        let member = line.member.as_ref();
        let offset = committed.map(|committed| committed.offset);
        [
            group.group.clone(),
            cell(line.partition.as_ref().map(|partition| &partition.0)),
            cell(line.partition.as_ref().map(|partition| partition.1)),
            cell(committed.map(|committed| committed.leader_epoch).filter(|epoch| *epoch >= 0)),
            cell(offset),
            cell(line.end),
            // The lag is negative if the committed offset is beyond the end of the log.
            cell(line.end.zip(offset).map(|(end, offset)| end.saturating_sub(offset))),
            cell(member.map(|member| &member.id)),
            cell(member.map(|member| &member.host)),
            cell(member.map(|member| &member.client_id)),
        ]
    };
    let columns = [
        ("GROUP", AtLeast(15), true),
        ("TOPIC", AtLeast(15), true),
        ("PARTITION", Fixed(10), true),
        ("LEADER-EPOCH", Fixed(15), verbose),
        ("CURRENT-OFFSET", Fixed(15), true),
        ("LOG-END-OFFSET", Fixed(15), true),
        ("LAG", Fixed(15), true),
        ("CONSUMER-ID", AtLeast(15), true),
        ("HOST", AtLeast(15), true),
        ("CLIENT-ID", Fixed(0), true),
    ];
    print_paragraph(&table(columns, &partitions.iter().map(row).collect::<Vec<_>>()));
}

fn print_members(group: &GroupDescription, verbose: bool) {
    // Kafka's tool prints the header whatever the state is.
    report_state(group);
    let mut members: Vec<&Member> = group.members.iter().collect();
    members.shared_sort_by_key(|member| member.response_index);
    let has_static = members.iter().any(|member| member.instance.as_ref().is_some_and(|id| !id.is_empty()));
    let has_upgraded = |upgraded: bool| members.iter().any(|member| member.upgraded == Some(upgraded));
    let columns = [
        ("GROUP", AtLeast(15), true),
        ("CONSUMER-ID", AtLeast(15), true),
        ("GROUP-INSTANCE-ID", AtLeast(17), has_static),
        ("HOST", AtLeast(15), true),
        ("CLIENT-ID", AtLeast(15), true),
        ("#PARTITIONS", Fixed(15), true),
        // The short form ends with a separator.
        ("", Fixed(0), !verbose),
        ("CURRENT-EPOCH", Fixed(15), verbose),
        ("CURRENT-ASSIGNMENT", AtLeast(20), verbose),
        ("TARGET-EPOCH", Fixed(15), verbose),
        ("TARGET-ASSIGNMENT", AtLeast(20), verbose),
        ("UPGRADED", Fixed(0), verbose && has_upgraded(true) && has_upgraded(false)),
    ];
    let row = |member: &Member| {
        // Only groups of the consumer protocol have a target assignment.
        let target = group.assignment_epoch.map(|_| assignment(member.target.as_ref().unwrap_or(&member.assigned)));
        [
            group.group.clone(),
            member.id.clone(),
            member.instance.clone().unwrap_or_default(),
            member.host.clone(),
            member.client_id.clone(),
            member.partitions().to_string(),
            String::new(),
            cell(member.epoch),
            assignment(&member.assigned),
            cell(group.assignment_epoch),
            cell(target),
            cell(member.upgraded),
        ]
    };
    print_paragraph(&table(columns, &members.into_iter().map(row).collect::<Vec<_>>()));
}

/// Formats an assignment as `a:0,1;b:2`.
fn assignment(partitions: &BTreeMap<String, Vec<i32>>) -> String {
    let list = |indexes: &[i32]| indexes.iter().map(i32::to_string).collect::<Vec<_>>().join(",");
    let mut topics: Vec<String> =
        partitions.iter().map(|(topic, indexes)| format!("{topic}:{}", list(indexes))).collect();
    // The colon takes part in the comparison, so `a-b` precedes `a`.
    topics.sort();
    if topics.is_empty() { MISSING.into() } else { topics.join(";") }
}

fn print_state(kafka: &Kafka, group: &GroupDescription, verbose: bool) {
    if !report_state(group) {
        return;
    }
    let address =
        kafka.cluster.brokers.get(&group.coordinator).map(|broker| format!("{}:{}", broker.host, broker.port));
    let columns = [
        ("GROUP", AtLeast(15), true),
        ("COORDINATOR (ID)", AtLeast(25), true),
        ("ASSIGNMENT-STRATEGY", Fixed(20), true),
        ("STATE", Fixed(20), true),
        ("GROUP-EPOCH", Fixed(15), verbose),
        ("TARGET-ASSIGNMENT-EPOCH", Fixed(25), verbose),
        ("#MEMBERS", Fixed(0), true),
    ];
    let row = [
        group.group.clone(),
        format!("{}  ({})", cell(address), group.coordinator),
        if group.assignor.is_empty() { MISSING.into() } else { group.assignor.clone() },
        group.state.to_string(),
        cell(group.epoch),
        cell(group.assignment_epoch),
        group.members.len().to_string(),
    ];
    print_paragraph(&table(columns, &[row]));
}
