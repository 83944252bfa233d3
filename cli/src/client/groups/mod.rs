//! Group administration: coordinator lookup, listing, describing and deleting.
//!
//! Requests about a group go to its coordinator. If the coordinator has moved or is still loading, the lookup and the
//! request are retried until the command's deadline. Groups with the same coordinator share a request if the API
//! version allows it.

mod describe;
pub mod lag;
pub mod lag_time;
pub mod offset_deletion;
mod offsets;
pub mod overwrite;
pub mod positions;
pub mod reset_plan;
pub mod reset_target;
pub mod select;
mod share;
pub mod streams;

pub use describe::{GroupDescription, Member};
pub use offsets::{Committed, OffsetKind, Offsets, commit_topics};

use super::{Kafka, To};
use crate::failure::{Failure, Kind};
use kq::api::delete_groups::{DeleteGroupsV3, v3::DeleteGroupsRequest};
use kq::api::find_coordinator::{FindCoordinator, FindCoordinatorRequest};
use kq::api::list_groups::{ListGroups, ListGroupsRequest};
use kq::client::{Verdict, verdict};
use kq::error::ErrorCode;
use kq::types::NodeId;
use std::collections::{BTreeMap, BTreeSet};

/// First FindCoordinator version that accepts multiple keys (KIP-699).
const FIND_BATCH_FROM: i16 = 4;
/// The FindCoordinator key type for groups.
const KEY_TYPE_GROUP: i8 = 0;

/// A group as its coordinator lists it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupListing {
    /// The group id.
    pub group: String,
    /// `Classic`, `Consumer`, `Share` or `Streams`. Empty if the broker does not report it.
    pub kind: String,
    /// `consumer`, `connect`; empty for groups that only commit offsets.
    pub protocol: String,
    /// `Stable`, `Empty`, … Empty if the broker does not report it.
    pub state: String,
    pub coordinator: NodeId,
}

/// Per-group results from one broker.
type GroupResults<T> = Vec<(String, Result<T, GroupError>)>;

/// An error code and optional message for one group.
#[derive(Clone, Debug)]
pub(super) struct GroupError {
    pub code: ErrorCode,
    pub message: Option<String>,
}

impl From<ErrorCode> for GroupError {
    fn from(code: ErrorCode) -> GroupError {
        GroupError { code, message: None }
    }
}

impl GroupError {
    /// Whether to look up the coordinator again and retry.
    fn is_retriable(&self) -> bool {
        self.code == ErrorCode::NotCoordinator || verdict(self.code) == Verdict::Again
    }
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

/// Converts a group error code to a failure with a message and a hint.
pub fn explain(code: ErrorCode, what: impl std::fmt::Display, words: Option<&str>) -> Failure {
    let own = match code {
        ErrorCode::GroupIdNotFound => Some("there is no such group"),
        ErrorCode::NonEmptyGroup => Some("the group has members"),
        ErrorCode::GroupSubscribedToTopic => Some("the group is subscribed to the topic"),
        ErrorCode::UnknownMemberId | ErrorCode::IllegalGeneration => Some("a member has joined the group"),
        ErrorCode::UnknownTopicOrPartition => Some("there is no such topic or partition"),
        ErrorCode::InvalidGroupId => Some("not a valid group id"),
        _ => None,
    };
    let own = own.map(|own| format!("{own} ({})", code.name()));
    let failure = Failure::from_error_code(code, what, own.as_deref().or(words));
    match code {
        ErrorCode::GroupIdNotFound => failure.hint("run `kq group list` to see the existing groups"),
        ErrorCode::NonEmptyGroup | ErrorCode::UnknownMemberId | ErrorCode::IllegalGeneration => {
            failure.hint("stop the group's consumers first; `kq group describe --members` lists them")
        }
        ErrorCode::GroupSubscribedToTopic => {
            failure.hint("stop the group's consumers first, or unsubscribe them from the topic")
        }
        _ => failure,
    }
}

impl Kafka {
    /// Looks up the coordinator of each group, or of each key of another `key_type`. Errors are returned per key.
    ///
    /// # Errors
    /// If no broker is reachable.
    pub(super) fn coordinators(
        &mut self,
        key_type: i8,
        groups: &[String],
    ) -> Result<BTreeMap<String, Result<NodeId, GroupError>>, Failure> {
        let version = self.link(To::Any)?.connection().version_of::<FindCoordinator>().unwrap_or(0);
        let batch = if version >= FIND_BATCH_FROM { groups.len().max(1) } else { 1 };
        let mut found = BTreeMap::new();
        for groups in groups.chunks(batch) {
            let request = FindCoordinatorRequest {
                key: groups[0].as_str().into(),
                key_type,
                coordinator_keys: groups.iter().map(|group| group.as_str().into()).collect(),
            };
            let answer = self.call::<FindCoordinator>(To::Any, &request)?;
            let response = answer.read()?;
            let mut put = |group: String, code: i16, words: Option<&str>, id: NodeId| {
                let result = match ErrorCode::from_code(code) {
                    ErrorCode::None => Ok(id),
                    code => Err(GroupError { code, message: words.map(str::to_string) }),
                };
                found.insert(group, result);
            };
            if answer.version() < FIND_BATCH_FROM {
                put(groups[0].clone(), response.error_code, response.error_message.as_deref(), response.node_id);
            }
            for one in &response.coordinators {
                put(one.key.to_string(), one.error_code, one.error_message.as_deref(), one.node_id);
            }
        }
        Ok(found)
    }

    /// Looks up one group's coordinator, retrying until the command's deadline.
    ///
    /// # Errors
    /// If there is no coordinator by then, or no broker is reachable.
    pub fn coordinator(&mut self, group: &str) -> Result<NodeId, Failure> {
        let groups = [group.to_string()];
        let found = self.call_coordinators(&groups, |_, id, groups| Ok(vec![(groups[0].clone(), Ok(id))]))?;
        found.into_values().next().unwrap_or_else(|| Err(explain(ErrorCode::CoordinatorNotAvailable, group, None)))
    }

    /// Calls `ask` once per coordinator with that coordinator's groups, and retries the groups with retriable errors.
    fn call_coordinators<T>(
        &mut self,
        groups: &[String],
        mut ask: impl FnMut(&mut Kafka, NodeId, &[String]) -> Result<GroupResults<T>, Failure>,
    ) -> Result<BTreeMap<String, Result<T, Failure>>, Failure> {
        let mut done = BTreeMap::new();
        let mut open: Vec<String> = groups.iter().cloned().collect::<BTreeSet<_>>().into_iter().collect();
        let mut retry = self.retry();
        while !open.is_empty() {
            let mut group_results: GroupResults<T> = Vec::new();
            let mut by_broker: BTreeMap<NodeId, Vec<String>> = BTreeMap::new();
            for (group, found) in self.coordinators(KEY_TYPE_GROUP, &open)? {
                match found {
                    Ok(id) => by_broker.entry(id).or_default().push(group),
                    Err(error) => group_results.push((group, Err(error))),
                }
            }
            for (id, groups) in by_broker {
                if !self.cluster.brokers.contains_key(&id) {
                    self.refresh::<&str>(&[])?;
                }
                group_results.extend(ask(self, id, &groups)?);
            }
            let mut group_results: BTreeMap<String, Result<T, GroupError>> = group_results.into_iter().collect();
            let mut again: BTreeMap<String, GroupError> = BTreeMap::new();
            for group in &open {
                match group_results.remove(group) {
                    Some(Ok(value)) => drop(done.insert(group.clone(), Ok(value))),
                    Some(Err(error)) if error.is_retriable() => drop(again.insert(group.clone(), error)),
                    Some(Err(error)) => {
                        let what = format!("group {group}");
                        done.insert(group.clone(), Err(explain(error.code, what, error.message.as_deref())));
                    }
                    None => {
                        let what = format!("group {group}: missing from the broker's response");
                        done.insert(group.clone(), Err(Failure::new("BAD_ANSWER", what)));
                    }
                }
            }
            open = again.keys().cloned().collect();
            if let Some((group, error)) = again.first_key_value()
                && !retry.after(&explain(error.code, format!("group {group}"), error.message.as_deref()))
            {
                for (group, error) in again {
                    let what = format!("group {group}");
                    let mut failure = explain(error.code, what, error.message.as_deref());
                    failure.kind = Kind::TimedOut;
                    done.insert(group, Err(failure));
                }
                break;
            }
        }
        Ok(done)
    }

    /// Lists the cluster's groups, sorted by id. Non-empty `states` and `kinds` filter them, ignoring case.
    ///
    /// # Errors
    /// If a broker is unreachable.
    pub fn list_groups(&mut self, states: &[String], kinds: &[String]) -> Result<Vec<GroupListing>, Failure> {
        let mut listed = self.list_groups_unsorted(states, kinds)?;
        listed.sort_by(|a, b| a.group.cmp(&b.group));
        Ok(listed)
    }

    /// Like [`Kafka::list_groups`], but in the order of the brokers' responses.
    ///
    /// # Errors
    /// If a broker is unreachable.
    pub fn list_groups_unsorted(&mut self, states: &[String], kinds: &[String]) -> Result<Vec<GroupListing>, Failure> {
        self.refresh::<&str>(&[])?;
        let brokers: Vec<NodeId> = self.cluster.brokers.keys().copied().collect();
        let mut listed: Vec<GroupListing> = Vec::new();
        for id in brokers {
            let mut request = ListGroupsRequest::default();
            if self.supports::<ListGroups>(To::Broker(id), 4)? {
                request.states_filter = states.iter().map(|state| state.as_str().into()).collect();
            }
            if self.supports::<ListGroups>(To::Broker(id), 5)? {
                request.types_filter = kinds.iter().map(|kind| kind.as_str().into()).collect();
            }
            let mut retry = self.retry();
            loop {
                let answer = self.call::<ListGroups>(To::Broker(id), &request)?;
                let response = answer.read()?;
                let code = ErrorCode::from_code(response.error_code);
                if code.is_none() {
                    listed.extend(response.groups.iter().map(|group| GroupListing {
                        group: group.group_id.to_string(),
                        kind: capitalize(&group.group_type),
                        protocol: group.protocol_type.to_string(),
                        state: group.group_state.to_string(),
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
        listed.retain(|group| fits(states, &group.state) && fits(kinds, &group.kind));
        Ok(listed)
    }

    /// Deletes groups that have no members.
    ///
    /// # Errors
    /// If a coordinator is unreachable. Other errors are returned per group.
    pub fn delete_groups(&mut self, groups: &[String]) -> Result<BTreeMap<String, Result<(), Failure>>, Failure> {
        self.call_coordinators(groups, |kafka, id, groups| {
            let groups_names = groups.iter().map(|group| group.as_str().into()).collect();
            // v3 only adds error messages, which are not shown.
            let answer =
                kafka.call_up_to::<DeleteGroupsV3>(To::Broker(id), &DeleteGroupsRequest { groups_names }, 2)?;
            let results = answer.read()?.results;
            let one = |code: i16| match ErrorCode::from_code(code) {
                ErrorCode::None => Ok(()),
                code => Err(code.into()),
            };
            Ok(results.iter().map(|result| (result.group_id.to_string(), one(result.error_code))).collect())
        })
    }
}
