//! `--list`, and the groups that `--all-groups` selects.

use super::arguments::Arguments;
use super::errors::{Abort, Exception};
use super::hash_order::hash_order;
use super::stdout::Width::Fixed;
use super::stdout::{length, print, table};
use kq_base::collections::CollectMap;
use kq_base::types::ErrorCode;
use kq_base::wire::consumer_protocol::PROTOCOL_TYPE;
use kq_client::admin::groups::{GroupListing, list_groups_unsorted};
use kq_client::connection::Kafka;
use std::collections::BTreeMap;

const STATES: [&str; 7] =
    ["Assigning", "CompletingRebalance", "Dead", "Empty", "PreparingRebalance", "Reconciling", "Stable"];
const TYPES: [&str; 2] = ["Classic", "Consumer"];

pub(crate) fn run(kafka: &mut Kafka, arguments: &Arguments) -> Result<(), Abort> {
    let shows_type = arguments.group_type.is_some();
    let shows_state = arguments.state.is_some();
    if !(shows_type || shows_state) {
        print(&all_ids(kafka)?);
        return Ok(());
    }
    let types = filter("--type", &arguments.group_type.clone().flatten().unwrap_or_default(), &TYPES)?;
    let states = filter("--state", &arguments.state.clone().flatten().unwrap_or_default(), &STATES)?;
    let groups = consumer_groups(kafka, &states, &types).map_err(Exception::abort)?;
    let width = groups.iter().map(|group| length(&group.group)).fold(15, usize::max) + 10;
    let or_unknown = |text: String| if text.is_empty() { "Unknown".to_string() } else { text };
    let rows: Vec<_> = groups
        .into_iter()
        .map(|group| [group.group, or_unknown(group.kind), or_unknown(group.state.to_string())])
        .collect();
    let columns = [("GROUP", Fixed(width), true), ("TYPE", Fixed(20), shows_type), ("STATE", Fixed(20), shows_state)];
    print(&table(columns, &rows));
    Ok(())
}

/// Returns the groups that `--group` or `--all-groups` selects, in hash order.
pub(crate) fn selected_ids(kafka: &mut Kafka, arguments: &Arguments) -> Result<Vec<String>, Abort> {
    if arguments.all_groups { all_ids(kafka) } else { Ok(hash_order(arguments.groups.iter().cloned())) }
}

/// Whether a group with this protocol type is a consumer group. One that only commits offsets has no protocol type.
pub(crate) fn is_consumer_protocol(protocol_type: &str) -> bool {
    protocol_type.is_empty() || protocol_type == PROTOCOL_TYPE
}

fn all_ids(kafka: &mut Kafka) -> Result<Vec<String>, Abort> {
    let groups = consumer_groups(kafka, &[], &[]).map_err(Exception::abort_wrapped)?;
    Ok(groups.into_iter().map(|group| group.group).collect())
}

fn consumer_groups(kafka: &mut Kafka, states: &[String], types: &[String]) -> Result<Vec<GroupListing>, Exception> {
    let mut groups = list_groups_unsorted(kafka, states, types).map_err(|failure| {
        let exception = Exception::of(&failure, "listGroups");
        if exception.code != ErrorCode::RequestTimedOut || !kafka.cluster.brokers.is_empty() {
            return exception;
        }
        let message = "Failed to find brokers to send ListGroups".into();
        Exception { class: "org.apache.kafka.common.KafkaException".into(), message, ..exception }
    })?;
    groups.retain(|group| is_consumer_protocol(&group.protocol));
    let ids = hash_order(groups.iter().map(|group| group.group.clone()));
    let mut by_id: BTreeMap<String, GroupListing> =
        groups.into_iter().map(|group| (group.group.clone(), group)).collect_map();
    Ok(ids.iter().filter_map(|id| by_id.remove(id)).collect())
}

/// Parses a comma-separated list of `known` names, ignoring case.
fn filter(option: &str, list: &str, known: &[&str]) -> Result<Vec<String>, Abort> {
    let parse = |word: &str| match known.iter().find(|name| name.eq_ignore_ascii_case(word.trim())) {
        Some(name) => Ok(name.to_string()),
        None => Err(Abort::Usage(format!("{option}: `{word}` is not one of {}", known.join(", ")))),
    };
    list.trim_end_matches(',').split_terminator(',').map(parse).collect()
}
