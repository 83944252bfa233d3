//! The addresses of quorum voters, and client requests to change the voter set. A change is retried until it succeeds
//! or times out, because the obstacle may be temporary.

use super::Broker;
use crate::config::BrokerSettings;
use crate::error::ErrorCode;
use crate::event::{Effect, PeerChannel};
use crate::meta::quorum::{NodeProgress, QuorumStatus, Voter, VoterChangeError};
use crate::meta::{MetaLog, Refusal, Reply};
use crate::purgatory::{Callback, Token, Waiting};
use crate::types::{Millis, NodeId, Uuid};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Maximum number of pending changes.
const CHANGES_MAX: usize = 100;
/// A change may take at most the broker session timeout divided by this, because heartbeats may be queued behind it.
pub(super) const SESSION_TIMEOUT_DIVISOR: i64 = 4;
/// Retry interval for pending changes, in milliseconds.
const RETRY_MS: i64 = 20;

/// Minimum interval between switches to an unreachable voter's other address, in milliseconds.
const SWITCH_MS: Millis = 3_000;

/// A requested change to the quorum.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum VoterChange {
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
    begun: bool,
}

impl VoterChanges {
    pub(super) fn deadline(&self) -> Option<Millis> {
        (!self.waiting.is_empty()).then_some(self.retry_at)
    }
}

impl Broker {
    /// Changes the voter set or its leader. `then` gets [`Reply::Done`], an error, or `None` on timeout.
    pub fn change_voters(
        &mut self,
        now: Millis,
        change: VoterChange,
        timeout_ms: i64,
        then: Callback<Option<Reply>>,
        out: &mut Vec<Effect<'_>>,
    ) {
        if self.voter_changes.waiting.len() == CHANGES_MAX || self.quorum_mut().is_none() {
            return then(self, None, out);
        }
        let most = self.settings.cluster.broker_session_timeout_ms / SESSION_TIMEOUT_DIVISOR;
        let until = now.saturating_add(timeout_ms.min(most).max(1));
        let token = self.purgatory.put(Waiting::Meta(then), Some(until));
        self.voter_changes.waiting.push(PendingVoterChange { token, change, begun: false });
        self.drive_quorum(now, out);
    }

    /// The entries of `controller.quorum.bootstrap.servers`, under negative ids that no node has.
    pub(super) fn bootstrap_servers(&self) -> BTreeMap<NodeId, (String, u16)> {
        let cluster = &self.settings.cluster;
        let others =
            cluster.bootstrap_servers.iter().filter(|server| cluster.controller_address.as_ref() != Some(*server));
        (1..).map(|number: NodeId| -1 - number).zip(others.cloned()).collect()
    }

    /// The addresses of all known controllers. An advertised address overrides the configured one.
    pub fn controllers(&self) -> BTreeMap<NodeId, (String, u16)> {
        let mut all = self.configured_controllers();
        let distrusted = &self.voter_changes.unreachable;
        all.extend(
            self.advertised_controllers().into_iter().filter(|(node, address)| distrusted.get(node) != Some(address)),
        );
        all
    }

    fn configured_controllers(&self) -> BTreeMap<NodeId, (String, u16)> {
        self.settings.cluster.voters.iter().map(|voter| (voter.id, (voter.host.clone(), voter.port))).collect()
    }

    fn advertised_controllers(&self) -> BTreeMap<NodeId, (String, u16)> {
        let Some(MetaLog::Quorum(quorum)) = &self.meta.log else { return BTreeMap::new() };
        let voters = quorum.heard_of().iter().chain(quorum.voters());
        voters.filter_map(|voter| Some((voter.node(), voter.address.clone()?))).collect()
    }

    /// Alternates between an unreachable voter's advertised and configured addresses. All voters may have moved at
    /// once, with no leader to record the new addresses.
    pub fn switch_voter_address(&mut self, now: Millis, node: NodeId, lane: PeerChannel) {
        let (votes, is_led) = (self.quorum_mut().is_some_and(|quorum| quorum.votes()), self.controller().is_some());
        let changes = &mut self.voter_changes;
        let is_elsewhere = changes.unreachable.contains_key(&node);
        // The other channels fail a moment later and must not switch again. With a leader, addresses are correct or get
        // corrected.
        if lane != if votes { PeerChannel::Quorum } else { PeerChannel::Observe }
            || (is_led && !is_elsewhere)
            || changes.switched.get(&node).is_some_and(|at| now < at.saturating_add(SWITCH_MS))
        {
            return;
        }
        if is_elsewhere {
            changes.unreachable.remove(&node);
        } else {
            let listed = self.configured_controllers().remove(&node);
            let told = self.advertised_controllers().remove(&node);
            let Some(told) = told.filter(|told| listed.is_some_and(|listed| listed != *told)) else { return };
            self.voter_changes.unreachable.insert(node, told);
        }
        self.voter_changes.switched.insert(node, now);
        self.voter_changes.cached_inputs = None;
    }

    /// Passes the voter addresses to the daemon if they have changed.
    fn refresh_voter_addresses(&mut self, out: &mut Vec<Effect<'_>>) {
        if !self.settings.cluster.is_cluster() || self.settings.cluster.zookeeper.is_some() {
            return;
        }
        let (heard, voters) = match &self.meta.log {
            Some(MetaLog::Quorum(quorum)) => (quorum.heard_of(), quorum.voters()),
            _ => (&[][..], &[][..]),
        };
        let all = heard.iter().chain(voters);
        let is_the_same = |(settings, seen): &(Arc<BrokerSettings>, Vec<Voter>)| {
            Arc::ptr_eq(settings, &self.settings) && seen.iter().eq(all.clone())
        };
        if self.voter_changes.cached_inputs.as_ref().is_some_and(is_the_same) {
            return;
        }
        let seen = all.cloned().collect();
        self.voter_changes.cached_inputs = Some((Arc::clone(&self.settings), seen));
        let controllers = self.controllers();
        if self.voter_changes.published.as_ref() != Some(&controllers) {
            self.publish_controller_addresses(&controllers, out);
            self.voter_changes.published = Some(controllers);
        }
    }

    /// Publishes the voter addresses and advances pending changes.
    pub(super) fn poll_voters(&mut self, now: Millis, out: &mut Vec<Effect<'_>>) {
        self.refresh_voter_addresses(out);
        self.voter_changes.retry_at = now.saturating_add(RETRY_MS);
        for mut wanted in std::mem::take(&mut self.voter_changes.waiting) {
            if !self.purgatory.holds(wanted.token) {
                continue;
            }
            match self.advance_voter_change(&mut wanted) {
                None => self.voter_changes.waiting.push(wanted),
                Some(reply) => {
                    if let Some(Waiting::Meta(then)) = self.purgatory.take(wanted.token) {
                        then(self, Some(reply), out);
                    }
                }
            }
        }
    }

    /// Advances a change, and returns its reply once it has finished.
    fn advance_voter_change(&mut self, wanted: &mut PendingVoterChange) -> Option<Reply> {
        let QuorumStatus { leader, voters, .. } = self.quorum_status()?;
        let is_there = |id: NodeId, directory: Uuid| {
            voters.iter().any(|v| v.node == id && (directory.is_zero() || v.directory == directory))
        };
        let done = match &wanted.change {
            VoterChange::Add { id, directory, .. } => is_there(*id, *directory),
            VoterChange::Remove { id, directory } => !is_there(*id, *directory),
            VoterChange::Transfer(id) => leader == Some(*id),
        };
        if done && wanted.begun {
            return Some(Reply::Done);
        }
        let quorum = self.quorum_mut()?;
        let result = match &wanted.change {
            VoterChange::Add { id, directory, address } => quorum.add_voter(*id, *directory, address.clone()),
            VoterChange::Remove { id, directory } => quorum.remove_voter(*id, *directory),
            VoterChange::Transfer(id) => quorum.transfer_to(*id),
        };
        let why = match result {
            Ok(()) => {
                wanted.begun = true;
                return None;
            }
            Err(why) => why,
        };
        refusal(&wanted.change, why, wanted.begun, &voters).map(Reply::Refused)
    }
}

/// The error for a change that cannot be made; `None` while it may still succeed.
fn refusal(change: &VoterChange, why: VoterChangeError, begun: bool, voters: &[NodeProgress]) -> Option<Refusal> {
    let names: Vec<String> = voters.iter().map(|voter| voter.node.to_string()).collect();
    let names = names.join(", ");
    let (code, message) = match (why, change) {
        (VoterChangeError::NotYet, _) | (VoterChangeError::NotFound, VoterChange::Add { .. }) => return None,
        (VoterChangeError::NotLeader, _) if begun => return None,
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
