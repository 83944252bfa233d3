//! The addresses of quorum voters, and client requests to change the voter set. A change is retried until it succeeds
//! or times out, because the obstacle may be temporary.

use super::MetadataLog;
use crate::broker::context::{Cx, Event};
use crate::broker::purgatory::{Callback, Token, Waiting};
use kq_base::collections::CollectMap;
use kq_base::types::{ErrorCode, Millis, NodeId, Uuid};
use kq_config::BrokerSettings;
use kq_meta::quorum::{NodeProgress, QuorumStatus, Voter, VoterChangeError};
use kq_meta::{MetaLog, Refusal, Reply};
use kq_step::Channel;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Maximum number of pending changes.
const CHANGES_MAX: usize = 100;
/// A change may take at most the broker session timeout divided by this, because heartbeats may be queued behind it.
pub(crate) const SESSION_TIMEOUT_DIVISOR: i64 = 4;
/// Retry interval for pending changes, in milliseconds.
const RETRY_MS: i64 = 20;

/// Minimum interval between switches to an unreachable voter's other address, in milliseconds.
const SWITCH_MS: Millis = 3_000;

/// A requested change to the quorum.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum VoterChange {
    /// Promotes an observer to a voter.
    Add {
        id: NodeId,
        /// The directory that holds its metadata log.
        directory: Uuid,
        /// Its controller listener, if different from the one it advertises.
        address: Option<(String, u16)>,
    },
    /// Removes a voter.
    Remove {
        id: NodeId,
        /// The directory that holds its metadata log; zero matches any.
        directory: Uuid,
    },
    /// Transfers leadership to this voter.
    Transfer(NodeId),
}

/// Pending voter changes and the state of voter addresses.
#[derive(Debug, Default)]
pub(super) struct VoterChanges {
    waiting: Vec<PendingVoterChange>,
    retry_at: Millis,
    /// The voter addresses last passed to the daemon; `None` before the first time.
    published: Option<BTreeMap<NodeId, (String, u16)>>,
    /// The inputs they were computed from, cached because they are checked after every quorum step.
    cached_inputs: Option<(Arc<BrokerSettings>, Vec<Voter>)>,
    /// Advertised voter addresses that were unreachable, so the configured ones take precedence.
    unreachable: BTreeMap<NodeId, (String, u16)>,
    /// When each voter's address was last switched.
    switched: BTreeMap<NodeId, Millis>,
}

#[derive(Debug)]
struct PendingVoterChange {
    token: Token,
    change: VoterChange,
    /// The quorum has started the change.
    started: bool,
}

impl VoterChanges {
    pub(super) fn deadline(&self) -> Option<Millis> {
        (!self.waiting.is_empty()).then_some(self.retry_at)
    }
}

impl MetadataLog {
    /// Changes the voter set or its leader. `operation` gets [`Reply::Done`], an error, or `None` on timeout.
    pub(crate) fn change_voters(
        &mut self,
        cx: &mut Cx<'_, '_>,
        change: VoterChange,
        timeout_ms: i64,
        operation: Callback<Option<Reply>>,
    ) {
        if self.voter_changes.waiting.len() == CHANGES_MAX || self.quorum_mut().is_none() {
            return cx.complete(operation, None);
        }
        let timeout_ms_max = cx.settings.cluster.broker_session_timeout_ms / SESSION_TIMEOUT_DIVISOR;
        let until = cx.now.saturating_add(timeout_ms.min(timeout_ms_max).max(1));
        let token = cx.purgatory.put(Waiting::Controller(operation), Some(until));
        self.voter_changes.waiting.push(PendingVoterChange { token, change, started: false });
        cx.emit(Event::DriveQuorum);
    }

    /// The addresses of all known controllers. An advertised address overrides the configured one, unless
    /// the quorum is moving to a listener with another protocol, which this node may not be using yet.
    pub(crate) fn controllers(&self, settings: &BrokerSettings) -> BTreeMap<NodeId, (String, u16)> {
        let mut all = configured_controllers(settings);
        let unreachable = &self.voter_changes.unreachable;
        all.extend(
            self.advertised_controllers().into_iter().filter(|(node, address)| unreachable.get(node) != Some(address)),
        );
        if settings.has_mixed_controller_protocols {
            all.extend(configured_controllers(settings));
        }
        all
    }

    fn advertised_controllers(&self) -> BTreeMap<NodeId, (String, u16)> {
        let Some(MetaLog::Quorum(quorum)) = &self.log else { return BTreeMap::new() };
        let voters = quorum.reported_voters().iter().chain(quorum.voters()).chain(quorum.moved_voters());
        voters.filter_map(|voter| Some((voter.node(), voter.address.clone()?))).collect_map()
    }

    /// Alternates between an unreachable voter's advertised and configured addresses. All voters may have moved at
    /// once, with no leader to record the new addresses.
    pub(crate) fn switch_voter_address(&mut self, cx: &Cx<'_, '_>, node: NodeId, channel: Channel) {
        let votes = self.quorum_mut().is_some_and(|quorum| quorum.votes());
        let has_other_leader = cx.status.controller.is_some_and(|leader| leader != node);
        let changes = &mut self.voter_changes;
        let uses_configured = changes.unreachable.contains_key(&node);
        // The other channels fail a moment later and must not switch again. A leader corrects the other
        // voters' addresses, but its own only once this node can answer it.
        if channel != if votes { Channel::Quorum } else { Channel::Observe }
            || (has_other_leader && !uses_configured)
            || changes.switched.get(&node).is_some_and(|at| cx.now < at.saturating_add(SWITCH_MS))
        {
            return;
        }
        if uses_configured {
            changes.unreachable.remove(&node);
        } else {
            let configured = configured_controllers(cx.settings).remove(&node);
            let advertised = self.advertised_controllers().remove(&node);
            let Some(advertised) =
                advertised.filter(|advertised| configured.is_some_and(|configured| configured != *advertised))
            else {
                return;
            };
            self.voter_changes.unreachable.insert(node, advertised);
        }
        self.voter_changes.switched.insert(node, cx.now);
        self.voter_changes.cached_inputs = None;
    }

    /// Passes the voter addresses to the daemon if they have changed.
    fn refresh_voter_addresses(&mut self, cx: &mut Cx<'_, '_>) {
        if !cx.settings.cluster.is_cluster() || cx.settings.cluster.zookeeper.is_some() {
            return;
        }
        let (announced, voters, moved) = match &self.log {
            Some(MetaLog::Quorum(quorum)) => (quorum.reported_voters(), quorum.voters(), quorum.moved_voters()),
            _ => (&[][..], &[][..], &[][..]),
        };
        let all = announced.iter().chain(voters).chain(moved);
        let is_the_same = |(settings, seen): &(Arc<BrokerSettings>, Vec<Voter>)| {
            Arc::ptr_eq(settings, cx.settings) && seen.iter().eq(all.clone())
        };
        if self.voter_changes.cached_inputs.as_ref().is_some_and(is_the_same) {
            return;
        }
        let seen = all.cloned().collect();
        self.voter_changes.cached_inputs = Some((Arc::clone(cx.settings), seen));
        let controllers = self.controllers(cx.settings);
        if self.voter_changes.published.as_ref() != Some(&controllers) {
            cx.emit(Event::ControllersChanged(controllers.clone()));
            self.voter_changes.published = Some(controllers);
        }
    }

    /// Publishes the voter addresses and advances pending changes.
    pub(crate) fn poll_voters(&mut self, cx: &mut Cx<'_, '_>) {
        self.refresh_voter_addresses(cx);
        self.voter_changes.retry_at = cx.now.saturating_add(RETRY_MS);
        for mut pending in std::mem::take(&mut self.voter_changes.waiting) {
            if !cx.purgatory.holds(pending.token) {
                continue;
            }
            match self.advance_voter_change(&mut pending) {
                None => self.voter_changes.waiting.push(pending),
                Some(reply) => cx.complete_command(pending.token, Some(reply)),
            }
        }
    }

    /// Advances a change, and returns its reply once it has finished.
    fn advance_voter_change(&mut self, pending: &mut PendingVoterChange) -> Option<Reply> {
        let QuorumStatus { leader, voters, .. } = self.quorum_status()?;
        let is_voter = |id: NodeId, directory: Uuid| {
            voters.iter().any(|v| v.node == id && (directory.is_zero() || v.directory == directory))
        };
        let done = match &pending.change {
            VoterChange::Add { id, directory, .. } => is_voter(*id, *directory),
            VoterChange::Remove { id, directory } => !is_voter(*id, *directory),
            VoterChange::Transfer(id) => leader == Some(*id),
        };
        if done && pending.started {
            return Some(Reply::Done);
        }
        let quorum = self.quorum_mut()?;
        let result = match &pending.change {
            VoterChange::Add { id, directory, address } => quorum.add_voter(*id, *directory, address.clone()),
            VoterChange::Remove { id, directory } => quorum.remove_voter(*id, *directory),
            VoterChange::Transfer(id) => quorum.transfer_to(*id),
        };
        let error = match result {
            Ok(()) => {
                pending.started = true;
                return None;
            }
            Err(error) => error,
        };
        refusal(&pending.change, error, pending.started, &voters).map(Reply::Refused)
    }
}

/// The error for a change that cannot be made; `None` while it may still succeed.
fn refusal(change: &VoterChange, error: VoterChangeError, started: bool, voters: &[NodeProgress]) -> Option<Refusal> {
    let names: Vec<String> = voters.iter().map(|voter| voter.node.to_string()).collect();
    let names = names.join(", ");
    let (code, message) = match (error, change) {
        (VoterChangeError::NotYet, _) | (VoterChangeError::NotFound, VoterChange::Add { .. }) => return None,
        (VoterChangeError::NotLeader, _) if started => return None,
        (VoterChangeError::NotLeader, _) => {
            (ErrorCode::NotController, "This is not the correct controller for this cluster.".to_owned())
        }
        (VoterChangeError::Duplicate, VoterChange::Add { id, .. }) => {
            (ErrorCode::DuplicateVoter, format!("Node {id} is already part of the set of voters: {names}."))
        }
        (VoterChangeError::NotFound | VoterChangeError::Duplicate, _) => {
            (ErrorCode::VoterNotFound, format!("There is no such voter; the voters are {names}."))
        }
        (VoterChangeError::Impossible, VoterChange::Remove { id, .. }) => {
            (ErrorCode::VoterNotFound, format!("Cannot remove node {id}: it is the only voter."))
        }
        (VoterChangeError::Impossible, _) => {
            (ErrorCode::InvalidRequest, format!("There are too many voters: {names}."))
        }
    };
    Some(Refusal::new(code, message))
}

/// The entries of `controller.quorum.bootstrap.servers`, under negative ids that no node has.
pub(crate) fn bootstrap_servers(settings: &BrokerSettings) -> BTreeMap<NodeId, (String, u16)> {
    let cluster = &settings.cluster;
    let others = cluster.bootstrap_servers.iter().filter(|server| cluster.controller_address.as_ref() != Some(*server));
    (1..).map(|number: NodeId| -1 - number).zip(others.cloned()).collect_map()
}

fn configured_controllers(settings: &BrokerSettings) -> BTreeMap<NodeId, (String, u16)> {
    settings.cluster.voters.iter().map(|voter| (voter.id, (voter.host.clone(), voter.port))).collect_map()
}
