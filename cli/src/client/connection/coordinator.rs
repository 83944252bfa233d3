//! Finds coordinators, and sends the requests about a group to its coordinator.
//!
//! Requests about a group go to its coordinator. If the coordinator has moved or is still loading, the lookup and the
//! request are retried until the command's deadline. Groups with the same coordinator share a request if the API
//! version allows it.

use super::{Kafka, To};
use kq::api::find_coordinator::{FindCoordinator, FindCoordinatorRequest};
use kq::client::{Verdict, verdict};
use kq_base::collections::{CollectMap, CollectSet};
use kq_base::types::{ErrorCode, NodeId};
use kq_cli_base::failure::{Failure, Kind};
use std::collections::BTreeMap;

/// First FindCoordinator version that accepts multiple keys (KIP-699).
const FIND_BATCH_FROM: i16 = 4;
/// The FindCoordinator key type for groups.
const KEY_TYPE_GROUP: i8 = 0;

/// Per-group results from one broker.
pub(crate) type GroupResults<T> = Vec<(String, Result<T, GroupError>)>;

/// An error code and optional message for one group.
#[derive(Clone, Debug)]
pub struct GroupError {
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
    pub fn is_retriable(&self) -> bool {
        self.code == ErrorCode::NotCoordinator || verdict(self.code) == Verdict::Resend
    }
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
    pub fn coordinators(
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
    pub(crate) fn call_coordinators<T>(
        &mut self,
        groups: &[String],
        mut ask: impl FnMut(&mut Kafka, NodeId, &[String]) -> Result<GroupResults<T>, Failure>,
    ) -> Result<BTreeMap<String, Result<T, Failure>>, Failure> {
        let mut done = BTreeMap::new();
        let mut open: Vec<String> = groups.iter().cloned().collect_set().into_iter().collect();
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
            let mut group_results: BTreeMap<String, Result<T, GroupError>> = group_results.into_iter().collect_map();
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
}
