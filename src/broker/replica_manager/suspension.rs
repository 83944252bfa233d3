//! [`Suspensions`]: suspends the replicas that must not serve clients, because their disk is stalled or their role may be
//! outdated. A suspended replica keeps its role, so that it needs neither the controller nor its disk to stop and to resume.

use super::handover::Handovers;
use super::partition::partition_of;
use super::{HostedReplica, Replicas, State};
use crate::broker::context::{Cx, Event};
use crate::broker::fetch::{Fetch, contact_timeout_ms};
use kq_base::event::Level;
use kq_base::monitoring::health::DirHealth;
use kq_base::types::{ErrorCode, LogId, Millis, NodeId, Offset};
use std::collections::{BTreeMap, BTreeSet};

/// The reasons for which a replica refuses clients.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Suspension {
    /// The log directory is stalled, which also stops the replica's replication.
    is_stalled: bool,
    /// The replica's role may have changed without this node's knowledge.
    is_cut_off: bool,
}

impl Suspension {
    pub(crate) fn is_stalled(self) -> bool {
        self.is_stalled
    }
}

#[derive(Debug, Default)]
pub(crate) struct Suspensions {
    has_stalled_dir: bool,
    /// The directories whose syncs hang while no client waits for them.
    tolerated: BTreeMap<usize, ToleratedStall>,
    is_isolated: bool,
    has_cut_off_leaders: bool,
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

/// Whether this broker would learn that it was replaced as a leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MetadataContact {
    Current,
    /// The controller responds, but the image may lack its decisions.
    Stale,
    Lost,
}

/// Lack of contact. Without current metadata, only a follower's fetches show a leader that it has not been replaced. A
/// leader that has neither is suspended, because the records that it acknowledged would be truncated. So is one that has
/// offered to hand over, and cannot learn the answer.
impl Suspensions {
    /// Whether this broker has lost the controller and all brokers that it replicates with. It has at least one.
    pub(crate) fn is_isolated(&self) -> bool {
        self.is_isolated
    }

    /// Whether any replica is suspended for lack of contact.
    pub(crate) fn is_cut_off(&self) -> bool {
        self.is_isolated() || self.has_cut_off_leaders
    }

    pub(crate) fn update_isolation(
        &mut self,
        cx: &mut Cx<'_, '_>,
        replicas: &mut Replicas,
        contact: MetadataContact,
        fetch: &Fetch,
        handovers: &Handovers,
    ) {
        let was_cut_off = self.is_cut_off();
        if contact == MetadataContact::Current && !was_cut_off {
            return;
        }
        let is_isolated = contact == MetadataContact::Lost && !fetch.has_contact() && has_peers(replicas);
        let since = cx.now.saturating_sub(contact_timeout_ms(cx.settings));
        let mut leaders = 0_usize;
        for log in replicas.logs() {
            let hosted = replicas.expect(log);
            // A follower does not repeat its position in an idle partition.
            let is_fetching = |(node, at): (NodeId, Millis)| {
                fetch.followers.is_fetching(node) && (at >= since || fetch.followers.is_pending(node, log))
            };
            let is_cut_off = match &hosted.state {
                State::Leading(leader) if contact != MetadataContact::Current => {
                    leader.isr().len() > 1
                        && (handovers.is_offered(log) || !leader.in_sync_followers().any(is_fetching))
                }
                State::Following(_) => is_isolated,
                _ => false,
            };
            leaders += usize::from(is_cut_off && hosted.leader().is_ok());
            let suspension = Suspension { is_cut_off, ..hosted.suspension };
            set_suspension(cx, replicas, log, suspension);
        }
        self.is_isolated = is_isolated;
        self.has_cut_off_leaders = leaders > 0;
        if self.is_cut_off() && !was_cut_off {
            let message = format!(
                "this broker has neither current metadata nor contact with other replicas, and serves only the committed records of \
                 {leaders} of the partitions that it leads (hint: run kq cluster health against another broker)"
            );
            cx.log(Level::Warn, message);
        } else if was_cut_off && !self.is_cut_off() {
            cx.log(Level::Info, "this broker is in contact with the cluster again".to_owned());
        }
    }
}

/// Stalled directories. A sync that hangs stalls its directory only if a client may be waiting for it, or once it has
/// taken `replica.lag.time.max.ms`.
impl Suspensions {
    /// Suspends the replicas in stalled directories, and resumes the others. Returns the leaders of the followers that
    /// have just stalled.
    pub(crate) fn update_stalled_replicas(&mut self, cx: &mut Cx<'_, '_>, replicas: &mut Replicas) -> BTreeSet<NodeId> {
        let stalled = cx.state.dir_health.iter().filter(|(_, health)| health.stalled_since.is_some());
        let dirs: Vec<usize> = stalled.map(|(dir, _)| *dir).collect();
        let mut leaders = BTreeSet::new();
        if !std::mem::replace(&mut self.has_stalled_dir, !dirs.is_empty()) && dirs.is_empty() {
            return leaders;
        }
        let is_in_stalled_dir = |hosted: &HostedReplica| hosted.dir.is_some_and(|dir| dirs.contains(&dir));
        for log in replicas.select(|hosted| is_in_stalled_dir(hosted) != hosted.suspension.is_stalled) {
            let hosted = replicas.expect_mut(log);
            let is_stalled = !hosted.suspension.is_stalled;
            match &mut hosted.state {
                State::Leading(leader) => leader.reset_follower_lag(cx.now),
                State::Following(follower) if is_stalled => _ = leaders.insert(follower.leader),
                State::Following(_) => cx.emit(Event::FollowerChanged(log)),
                State::Opening | State::Offline(_) => {}
            }
            let suspension = Suspension { is_stalled, ..hosted.suspension };
            set_suspension(cx, replicas, log, suspension);
        }
        leaders
    }

    /// Takes a stall that is tolerated out of storage's report, and logs the changes. `is_unawaited` tells whether nothing
    /// waits for the directory's syncs.
    pub(super) fn classify_stall(
        &mut self,
        cx: &mut Cx<'_, '_>,
        replicas: &Replicas,
        dir: usize,
        health: &mut DirHealth,
        is_unawaited: impl FnOnce(&DirHealth) -> bool,
    ) {
        let before = cx.state.dir_health.get(&dir).and_then(|known| known.stalled_since);
        let is_tolerated = health.only_syncs_stall
            && before.is_none()
            && health.stalled_since.is_some_and(|since| cx.now - since < cx.settings.cluster.replica.lag_time_max_ms)
            && is_unawaited(health);
        let path = &health.path;
        let timeout_ms = cx.state.settings.healing.stall_timeout_ms;
        if is_tolerated {
            health.stalled_since = None;
            return self.report_tolerated(cx, replicas, dir, path);
        }

        self.tolerated.remove(&dir);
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

    /// Logs what a tolerated stall means for commits, once that is known.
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

    /// Whether the replica is a leader that is only cut off. It may be the last survivor, and its committed records never change.
    pub(crate) fn serves_committed_only(&self) -> bool {
        self.suspension.is_cut_off && !self.suspension.is_stalled && self.leader().is_ok()
    }
}

fn set_suspension(cx: &mut Cx<'_, '_>, replicas: &mut Replicas, log: LogId, suspension: Suspension) {
    if replicas.expect(log).suspension != suspension {
        replicas.note_change();
    }
    let hosted = replicas.expect_mut(log);
    let was_suspended = hosted.is_suspended();
    let leads = hosted.leader().is_ok();
    hosted.suspension = suspension;
    match (was_suspended, hosted.is_suspended()) {
        (false, true) if leads => replicas.fail_waiters(cx, log, ErrorCode::NotLeaderOrFollower),
        (false, true) => cx.emit(Event::ReplicaChanged(log)),
        (true, false) if leads => cx.emit(Event::LeaderReady(log)),
        _ => {}
    }
}

/// Whether this broker should exchange fetches with any other.
fn has_peers(replicas: &Replicas) -> bool {
    replicas.follows_any()
        || replicas.all_hosted().any(|(_, hosted)| hosted.leader().is_ok_and(|leader| leader.isr().len() > 1))
}
