//! Suspends replicas that must not serve clients. A suspended replica keeps its role, so that it needs neither the
//! controller nor its disk to stop and to resume.
//!
//! A sync that hangs stalls its directory only if a client may be waiting for it, or once it has taken
//! `replica.lag.time.max.ms`.

use super::loss::partition_of;
use super::{HostedReplica, ReplicaManager, State};
use crate::broker::context::{Cx, Event, NodeState};
use crate::error::ErrorCode;
use crate::event::Level;
use crate::flow::Backlog;
use crate::health::{DirHealth, Problem};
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

impl HostedReplica {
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
        match self.hosted(log).is_some_and(HostedReplica::is_suspended) {
            true => Err(ErrorCode::NotLeaderOrFollower),
            false => Ok(()),
        }
    }

    pub(crate) fn serves_committed_only(&self, log: LogId) -> bool {
        self.hosted(log).is_some_and(HostedReplica::serves_committed_only)
    }

    pub(crate) fn is_stalled(&self, log: LogId) -> bool {
        self.hosted(log).is_some_and(|hosted| hosted.suspension.is_stalled)
    }

    /// Takes a stall that is tolerated out of storage's report, and logs the changes. `holds_up_metadata`: the image cannot
    /// advance until the metadata log is synced.
    pub(crate) fn judge_stall(
        &mut self,
        cx: &mut Cx<'_, '_>,
        dir: usize,
        health: &mut DirHealth,
        holds_up_metadata: bool,
    ) {
        let before = cx.state.dir_health.get(&dir).and_then(|known| known.stalled_since);
        let is_tolerated = health.only_syncs_stall
            && before.is_none()
            && health.stalled_since.is_some_and(|since| cx.now - since < cx.settings.cluster.replica.lag_time_max_ms)
            && !(health.has_metadata && holds_up_metadata)
            && self.are_syncs_spared(cx.state, dir);
        let path = &health.path;
        let timeout_ms = cx.state.internal.healing.stall_timeout_ms;
        if is_tolerated {
            health.stalled_since = None;
            if self.tolerated_stalls.insert(dir) {
                let message = format!(
                    "a sync in log directory {path} has not ended for {timeout_ms} ms; commits go on without it"
                );
                cx.log(Level::Warn, message);
            }
            return;
        }

        self.tolerated_stalls.remove(&dir);
        match (before, health.stalled_since) {
            (None, Some(_)) => {
                let message = format!(
                    "log directory {path} is stalled: a write or sync has not ended for {timeout_ms} ms (hint: check \
                     the disk and the kernel log, then run kq cluster health)"
                );
                cx.log(Level::Error, message);
            }
            (Some(since), None) => {
                cx.log(Level::Info, format!("log directory {path} responds again after {} ms", cx.now - since));
            }
            _ => {}
        }
    }

    /// Whether partitions commit without a directory's syncs, and none waits for them.
    pub(crate) fn are_syncs_spared(&self, state: &NodeState, dir: usize) -> bool {
        // At the limit, its replicas have left the ISRs.
        let mut is_any_spared = self.backlog(dir).is_some_and(Backlog::is_at_limit);
        for (_, hosted) in self.all_hosted().filter(|(_, hosted)| hosted.dir.is_none_or(|own| own == dir)) {
            let is_spared = self.is_sync_spared(state, hosted);
            let is_waited_for = match hosted.open_replica() {
                Some((replica, _)) => !is_spared && replica.synced() < replica.appended(),
                None => matches!(hosted.state, State::Opening),
            };
            if is_waited_for && partition_of(state, hosted).is_some_and(|known| known.isr.contains(&state.node)) {
                return false;
            }
            is_any_spared |= is_spared;
        }
        is_any_spared
    }

    /// The early warning of a backlog that approaches a limit.
    pub(crate) fn backlog_warning(&self, state: &NodeState, dir: usize, path: &str) -> Option<Problem> {
        let backlog = self.backlog(dir)?;
        let tuning = &state.tuning;
        let node = state.node;
        if backlog.age_ms(state.now) < tuning.lasting_ms && backlog.bytes() < tuning.backlog_bytes_max / 2 {
            return None;
        }
        let cause = format!("log directory {path} is behind with its syncs");
        let hint = format!("see what else uses the disk; `kq broker demote {node}` keeps leaders away meanwhile");
        Some(Problem { node, kind: "disk_lagging", is_warning: true, cause, hint })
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
        let was_suspended = hosted.is_suspended();
        let leads = hosted.leader().is_ok();
        hosted.suspension = suspension;
        match (was_suspended, hosted.is_suspended()) {
            (false, true) if leads => self.fail_waiters(cx, log, ErrorCode::NotLeaderOrFollower),
            (false, true) => self.wake_fetches(cx, log),
            (true, false) if leads => cx.emit(Event::LeaderReady(log)),
            _ => {}
        }
    }
}
