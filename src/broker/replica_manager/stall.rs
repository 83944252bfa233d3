//! Suspends replicas that must not serve clients. A suspended replica keeps its role, so that it needs neither the
//! controller nor its disk to stop and to resume.

use super::{HostedPartition, ReplicaManager, State};
use crate::broker::context::{Cx, Event};
use crate::error::ErrorCode;
use crate::types::{LogId, NodeId};
use std::collections::BTreeSet;

/// The reasons for which a replica refuses clients.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Suspension {
    /// Its log directory is stalled. This also stops its replication.
    pub is_stalled: bool,
    /// Its role may have changed without this node's knowledge.
    pub is_cut_off: bool,
}

impl HostedPartition {
    pub(crate) fn is_suspended(&self) -> bool {
        self.suspension.is_stalled || self.suspension.is_cut_off
    }

    /// Whether it is a leader that is only cut off. It may be the last survivor, and its committed records never change.
    pub(crate) fn serves_committed_only(&self) -> bool {
        self.suspension.is_cut_off && !self.suspension.is_stalled && self.leader().is_ok()
    }
}

impl ReplicaManager {
    /// Fails with NOT_LEADER_OR_FOLLOWER if the replica is suspended.
    pub(crate) fn check_not_suspended(&self, log: LogId) -> Result<(), ErrorCode> {
        match self.hosted(log).is_some_and(HostedPartition::is_suspended) {
            true => Err(ErrorCode::NotLeaderOrFollower),
            false => Ok(()),
        }
    }

    pub(crate) fn serves_committed_only(&self, log: LogId) -> bool {
        self.hosted(log).is_some_and(HostedPartition::serves_committed_only)
    }

    pub(crate) fn is_stalled(&self, log: LogId) -> bool {
        self.hosted(log).is_some_and(|hosted| hosted.suspension.is_stalled)
    }

    /// Suspends the replicas in stalled directories, and resumes the others. Returns the leaders of the followers that
    /// have just stalled.
    pub(crate) fn update_stalled_replicas(&mut self, cx: &mut Cx<'_, '_>) -> BTreeSet<NodeId> {
        let stalled = cx.state.dir_health.iter().filter(|(_, health)| health.stalled_since.is_some());
        let dirs: Vec<usize> = stalled.map(|(dir, _)| *dir).collect();
        let mut leaders = BTreeSet::new();
        if !std::mem::replace(&mut self.has_stalled_dir, !dirs.is_empty()) && dirs.is_empty() {
            return leaders;
        }
        for log in (0..self.hosted.len() as u32).map(LogId) {
            let Some(hosted) = self.hosted_mut(log) else { continue };
            let is_stalled = hosted.dir.is_some_and(|dir| dirs.contains(&dir));
            if is_stalled == hosted.suspension.is_stalled {
                continue;
            }
            match &mut hosted.state {
                State::Online(leader) => leader.reset_follower_lag(cx.now),
                State::Following(follower) if is_stalled => _ = leaders.insert(follower.leader),
                State::Following(_) => cx.emit(Event::FollowerChanged(log)),
                State::Opening | State::Offline(_) => {}
            }
            let suspension = Suspension { is_stalled, ..hosted.suspension };
            self.set_suspension(cx, log, suspension);
        }
        leaders
    }

    pub(super) fn set_suspension(&mut self, cx: &mut Cx<'_, '_>, log: LogId, suspension: Suspension) {
        let hosted = self.expect_hosted_mut(log);
        let (was_suspended, leads) = (hosted.is_suspended(), hosted.leader().is_ok());
        hosted.suspension = suspension;
        match (was_suspended, hosted.is_suspended()) {
            (false, true) if leads => self.fail_waiters(cx, log, ErrorCode::NotLeaderOrFollower),
            (false, true) => self.wake_fetches(cx, log),
            (true, false) if leads => cx.emit(Event::LeaderReady(log)),
            _ => {}
        }
    }
}
