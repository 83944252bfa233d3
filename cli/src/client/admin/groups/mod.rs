//! Group administration: listing, describing and deleting.

pub mod describe;
pub mod history;
pub mod lag;
pub mod lag_time;
pub mod offsets;
pub mod positions;
pub mod select;
pub mod share;
pub mod streams;

pub use describe::{GroupDescription, Member};
pub use offsets::OffsetKind;

use crate::connection::coordinator::{GroupError, GroupResults, explain};
use crate::connection::{Kafka, To};
use crate::state_enum;
use kq::api::delete_groups::{DeleteGroups, DeleteGroupsRequest};
use kq::api::list_groups::{ListGroups, ListGroupsRequest};
use kq_base::collections::SharedSort;
use kq_base::types::{ErrorCode, NodeId};
use kq_cli_base::failure::Failure;
use std::collections::BTreeMap;

state_enum! {
    /// The state of a group, in the words of its coordinator.
    pub enum GroupState {
        /// ListGroups has no state before version 4.
        Unreported = "",
        Empty = "Empty",
        PreparingRebalance = "PreparingRebalance",
        CompletingRebalance = "CompletingRebalance",
        Stable = "Stable",
        /// Older coordinators also report this for an unknown group.
        Dead = "Dead",
    }
}

impl GroupState {
    /// Whether the members of a classic group are joining it or waiting for their assignments.
    pub(crate) fn is_rebalancing(&self) -> bool {
        matches!(self, GroupState::PreparingRebalance | GroupState::CompletingRebalance)
    }
}

/// A group as its coordinator lists it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupListing {
    /// The group id.
    pub group: String,
    /// `Classic`, `Consumer`, `Share` or `Streams`. Empty if the broker does not report it.
    pub kind: String,
    /// `consumer`, `connect`; empty for groups that only commit offsets.
    pub protocol: String,
    pub state: GroupState,
    pub coordinator: NodeId,
}

fn check(code: i16, message: Option<&str>) -> Result<(), GroupError> {
    match ErrorCode::from_code(code) {
        ErrorCode::None => Ok(()),
        code => Err(GroupError { code, message: message.map(str::to_string) }),
    }
}

/// The results for a group type that the coordinator does not serve.
fn none_found<T>(groups: &[String]) -> GroupResults<T> {
    groups.iter().map(|group| (group.clone(), Err(ErrorCode::GroupIdNotFound.into()))).collect()
}

/// Brokers report the group type in lower case, but Kafka's tools capitalize it.
fn capitalize(word: &str) -> String {
    let mut letters = word.chars();
    letters.next().map_or_else(String::new, |first| first.to_uppercase().chain(letters).collect())
}

/// Lists the cluster's groups, sorted by id. Non-empty `states` and `kinds` filter them, ignoring case.
///
/// # Errors
/// If a broker is unreachable.
pub fn list_groups(kafka: &mut Kafka, states: &[String], kinds: &[String]) -> Result<Vec<GroupListing>, Failure> {
    let mut listed = list_groups_unsorted(kafka, states, kinds)?;
    listed.shared_sort_by(|a, b| a.group.cmp(&b.group));
    Ok(listed)
}

/// Like [`list_groups`], but in the order of the brokers' responses.
///
/// # Errors
/// If a broker is unreachable.
pub fn list_groups_unsorted(
    kafka: &mut Kafka,
    states: &[String],
    kinds: &[String],
) -> Result<Vec<GroupListing>, Failure> {
    kafka.refresh::<&str>(&[])?;
    let brokers: Vec<NodeId> = kafka.cluster.brokers.keys().copied().collect();
    let mut listed: Vec<GroupListing> = Vec::new();
    for id in brokers {
        let mut request = ListGroupsRequest::default();
        if kafka.supports::<ListGroups>(To::Broker(id), 4)? {
            request.states_filter = states.iter().map(|state| state.as_str().into()).collect();
        }
        if kafka.supports::<ListGroups>(To::Broker(id), 5)? {
            request.types_filter = kinds.iter().map(|kind| kind.as_str().into()).collect();
        }
        let mut retry = kafka.retry();
        loop {
            let answer = kafka.call::<ListGroups>(To::Broker(id), &request)?;
            let response = answer.read()?;
            let code = ErrorCode::from_code(response.error_code);
            if code.is_none() {
                listed.extend(response.groups.iter().map(|group| GroupListing {
                    group: group.group_id.to_string(),
                    kind: capitalize(&group.group_type),
                    protocol: group.protocol_type.to_string(),
                    state: GroupState::from(&*group.group_state),
                    coordinator: id,
                }));
                break;
            }
            let failure = explain(code, format!("groups of broker {id}"), None);
            if !GroupError::from(code).is_retriable() || !retry.after(&failure) {
                return Err(failure);
            }
        }
    }
    // Filter again here, because older brokers lack the filters.
    let fits = |wanted: &[String], is: &str| {
        wanted.is_empty() || is.is_empty() || wanted.iter().any(|wanted| wanted.eq_ignore_ascii_case(is))
    };
    listed.retain(|group| fits(states, group.state.name()) && fits(kinds, &group.kind));
    Ok(listed)
}

/// Deletes groups that have no members.
///
/// # Errors
/// If a coordinator is unreachable. Other errors are returned per group.
pub fn delete_groups(kafka: &mut Kafka, groups: &[String]) -> Result<BTreeMap<String, Result<(), Failure>>, Failure> {
    kafka.call_coordinators(groups, |kafka, id, groups| {
        let groups_names = groups.iter().map(|group| group.as_str().into()).collect();
        // v3 only adds error messages, which are not shown.
        let answer = kafka.call_up_to::<DeleteGroups>(To::Broker(id), &DeleteGroupsRequest { groups_names }, 2)?;
        let results = answer.read()?.results;
        let one = |code: i16| match ErrorCode::from_code(code) {
            ErrorCode::None => Ok(()),
            code => Err(code.into()),
        };
        Ok(results.iter().map(|result| (result.group_id.to_string(), one(result.error_code))).collect())
    })
}
