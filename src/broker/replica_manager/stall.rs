//! Suspends replicas that must not serve clients. A suspended replica keeps its role, so that it needs neither the
//! controller nor its disk to stop and to resume.
//!
//! A sync that hangs stalls its directory only if a client may be waiting for it, or once it has taken
//! `replica.lag.time.max.ms`.

use super::Replicas;
use super::loss::partition_of;
use super::{HostedReplica, ReplicaManager, State};
use crate::broker::context::{Cx, Event, NodeState};
use crate::error::ErrorCode;
use crate::event::Level;
use crate::flow::Backlog;
use crate::health::DirHealth;
use crate::types::{LogId, Millis, NodeId, Offset};
use std::collections::{BTreeMap, BTreeSet};

/// The reasons for which a replica refuses clients.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Suspension {
    /// The log directory is stalled, which also stops the replica's replication.
    pub is_stalled: bool,
    /// The replica's role may have changed without this node's knowledge.
    pub is_cut_off: bool,
}

#[derive(Debug, Default)]
pub(super) struct Stalls {
    has_stalled_dir: bool,
    /// The directories whose syncs hang while no client waits for them.
    tolerated: BTreeMap<usize, ToleratedStall>,
}

/// A sync that hangs in a directory which commits need not wait for.
#[derive(Debug)]
enum ToleratedStall {
    /// With the ends of its unsynced logs at that time. Commits go on if they pass these.
    Watched {
        since: Millis,
        ends: Vec<(LogId, Offset)>,
    },
    Reported,
}

impl Stalls {
    /// Logs what a tolerated stall means for commits, once that has shown.
    fn report_tolerated(&mut self, cx: &mut Cx<'_, '_>, replicas: &Replicas, dir: usize, path: &str) {
        let stall = self.tolerated.remove(&dir).unwrap_or_else(|| {
            let in_dir = replicas.all_hosted().filter(|(_, hosted)| hosted.dir == Some(dir));
            let replicas = in_dir.filter_map(|(log, hosted)| Some((log, hosted.open_replica()?.0)));
            let unsynced = replicas.filter(|(_, replica)| replica.synced() < replica.appended());
            let ends = unsynced.map(|(log, replica)| (log, replica.appended())).collect();
            ToleratedStall::Watched { since: cx.now, ends }
        });
        let ToleratedStall::Watched { since, ends } = &stall else {
            self.tolerated.insert(dir, stall);
            return;
        };

        // A replica that has left the ISR may no longer learn of commits.
        let is_committed = |(log, end): &(LogId, Offset)| {
            let is_member =
                |hosted: &&HostedReplica| partition_of(cx.state, hosted).is_some_and(|it| it.isr.contains(&cx.node));
            let replica = replicas.hosted(*log).filter(is_member).and_then(HostedReplica::open_replica);
            replica.is_none_or(|(replica, _)| replica.high_watermark() >= *end)
        };
        let consequence = if ends.iter().all(is_committed) {
            "commits go on without it"
        } else if cx.now - since >= cx.state.tuning.lasting_ms {
            "commits wait, because another replica is behind as well (hint: run kq cluster health)"
        } else {
            self.tolerated.insert(dir, stall);
            return;
        };
        let timeout_ms = cx.state.settings.healing.stall_timeout_ms;
        cx.log(Level::Warn, format!("a sync in log directory {path} has not ended for {timeout_ms} ms; {consequence}"));
        self.tolerated.insert(dir, ToleratedStall::Reported);
    }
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
        let timeout_ms = cx.state.settings.healing.stall_timeout_ms;
        if is_tolerated {
            health.stalled_since = None;
            return self.stalls.report_tolerated(cx, &self.replicas, dir, path);
        }

        self.stalls.tolerated.remove(&dir);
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
        let mut is_any_spared = self.flow.backlog(dir).is_some_and(Backlog::is_at_limit);
        for (_, hosted) in self.replicas.all_hosted().filter(|(_, hosted)| hosted.dir.is_none_or(|own| own == dir)) {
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

    /// Suspends the replicas in stalled directories, and resumes the others. Returns the leaders of the followers that
    /// have just stalled.
    pub(crate) fn update_stalled_replicas(&mut self, cx: &mut Cx<'_, '_>) -> BTreeSet<NodeId> {
        let stalled = cx.state.dir_health.iter().filter(|(_, health)| health.stalled_since.is_some());
        let dirs: Vec<usize> = stalled.map(|(dir, _)| *dir).collect();
        let mut leaders = BTreeSet::new();
        if !std::mem::replace(&mut self.stalls.has_stalled_dir, !dirs.is_empty()) && dirs.is_empty() {
            return leaders;
        }
        let is_in_stalled_dir = |hosted: &HostedReplica| hosted.dir.is_some_and(|dir| dirs.contains(&dir));
        for log in self.replicas.select(|hosted| is_in_stalled_dir(hosted) != hosted.suspension.is_stalled) {
            let hosted = self.replicas.expect_mut(log);
            let is_stalled = !hosted.suspension.is_stalled;
            match &mut hosted.state {
                State::Leading(leader) => leader.reset_follower_lag(cx.now),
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
        if self.replicas.expect(log).suspension != suspension {
            self.replicas.note_change();
        }
        let hosted = self.replicas.expect_mut(log);
        let was_suspended = hosted.is_suspended();
        let leads = hosted.leader().is_ok();
        hosted.suspension = suspension;
        match (was_suspended, hosted.is_suspended()) {
            (false, true) if leads => self.fail_waiters(cx, log, ErrorCode::NotLeaderOrFollower),
            (false, true) => cx.emit(Event::ReplicaChanged(log)),
            (true, false) if leads => cx.emit(Event::LeaderReady(log)),
            _ => {}
        }
    }
}
