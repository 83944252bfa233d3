//! [`IsrProposals`]: the ISR changes that local leaders propose to the controller, and its responses (AlterPartition,
//! KIP-497). Expansion is triggered by a follower's fetch, and shrinking by a periodic check.

use super::partition::effective_min_isr;
use super::{HostedReplica, Replicas};
use crate::broker::context::{Cx, Event};
use crate::broker::continuation::ControllerCall;
use crate::broker::fetch::{FollowerFetchSessions, contact_timeout_ms};
use kq_base::collections::SmallMap;
use kq_base::event::Level;
use kq_base::types::{Epoch, ErrorCode, LogId, Millis, NodeId, Uuid};
use kq_meta::directory::is_online;
use kq_meta::healing::isr_size_without_slow;
use kq_meta::{BrokerImage, Command, Reply};
use kq_replica::{IsrChange, Leader, Moved, Refused};
use std::collections::BTreeSet;

/// Delay before retrying a proposal that timed out or failed with a retriable error, in milliseconds.
const RETRY_MS: i64 = 50;
/// A leader keeps its last followers for this many contact timeouts. The fault may be its own, and the controller needs
/// their reports, and one of them in the ISR, to replace it.
const LAST_FOLLOWERS_TIMEOUTS: i64 = 3;

/// The current leader epoch, partition epoch and ISR, or an error from the controller or the channel.
pub(super) type ProposalResult = Result<(Epoch, Epoch, Vec<NodeId>), ErrorCode>;

/// The partitions that may need an ISR change. A log goes from `due` into a request, and back after a failure.
#[derive(Debug, Default)]
pub(crate) struct IsrProposals {
    /// Logs whose ISR must be checked.
    due: BTreeSet<LogId>,
    /// One AlterPartition request is in flight at a time. Proposals made meanwhile go in the next.
    in_flight: bool,
    retries: BTreeSet<(Millis, LogId)>,
    /// Time of the next check for lagging followers.
    scan_at: Option<Millis>,
    /// The log directories that each follower has reported as lagging in its last fetch.
    lagging_dirs: SmallMap<NodeId, Vec<Uuid>>,
}

impl IsrProposals {
    pub(super) fn deadline(&self) -> Option<Millis> {
        [self.retries.first().map(|(at, _)| *at), self.scan_at].into_iter().flatten().min()
    }

    /// Schedules ISR checks, because a follower may have caught up or may have to be removed.
    pub(super) fn check(&mut self, logs: impl IntoIterator<Item = LogId>) {
        self.due.extend(logs);
    }

    /// A follower that was fenced or slow may be eligible for the ISR again, but will not resend its position.
    pub(crate) fn check_all(&mut self, replicas: &Replicas) {
        self.check(replicas.led().iter().copied());
    }

    /// Schedules the ISR checks for followers that fetch again. They do not repeat their positions in idle partitions.
    pub(crate) fn schedule_rejoins(&mut self, image: &kq_meta::Image, replicas: &Replicas, nodes: &[NodeId]) {
        if nodes.is_empty() {
            return;
        }
        let lacks_one = |hosted: &HostedReplica| {
            let known = image.partition(hosted.name.topic_id, hosted.name.partition);
            known.is_some_and(|known| known.replicas.iter().any(|id| nodes.contains(id) && !known.isr.contains(id)))
        };
        self.check(replicas.select(lacks_one));
    }

    /// Records the directories that a follower reports as lagging. Replicas in its other directories may rejoin the ISR.
    #[inline]
    pub(crate) fn set_lagging_dirs(
        &mut self,
        image: &kq_meta::Image,
        replicas: &Replicas,
        node: NodeId,
        dirs: &[Uuid],
    ) {
        let known = &mut self.lagging_dirs;
        if known.get(&node).map_or(&[][..], Vec::as_slice) == dirs || image.broker(node).is_none() {
            return;
        }
        known.insert(node, dirs.to_vec());
        self.schedule_rejoins(image, replicas, &[node]);
    }

    /// Checks for lagging followers and for proposals that are due for a retry.
    pub(super) fn poll(&mut self, cx: &mut Cx<'_, '_>, replicas: &Replicas) {
        while let Some((_, log)) = self.retries.first().copied().filter(|(at, _)| *at <= cx.now) {
            self.retries.pop_first();
            self.due.insert(log);
            cx.emit(Event::FollowerPositionsLost(log));
        }
        let lag_max_ms = cx.settings.cluster.replica.lag_time_max_ms;
        if replicas.led().is_empty() {
            self.scan_at = None;
            return;
        }
        if self.scan_at.is_some_and(|at| at > cx.now) {
            return;
        }
        if self.scan_at.is_some() {
            let is_behind = |leader: &Leader| leader.wants_isr_change(cx.now, lag_max_ms);
            self.due.extend(replicas.select(|hosted| hosted.leader().is_ok_and(is_behind)));
        }
        self.scan_at = Some(cx.now.saturating_add((lag_max_ms / 2).max(1)));
    }

    /// The ISR changes to propose. Each stays pending until its result is passed to [`IsrProposals::apply_result`],
    /// so the caller must [send](IsrProposals::send) it. `advanced` gets the leaders whose high watermark has advanced.
    pub(super) fn take_changes(
        &mut self,
        cx: &Cx<'_, '_>,
        replicas: &mut Replicas,
        followers: &FollowerFetchSessions,
        advanced: &mut Vec<(LogId, Moved)>,
    ) -> Vec<(LogId, IsrChange)> {
        if self.in_flight || cx.status.is_shut_down || cx.status.broker_epoch < 0 {
            return Vec::new();
        }
        let due = std::mem::take(&mut self.due);
        let lag_max_ms = cx.settings.cluster.replica.lag_time_max_ms;
        let image = cx.image;
        let lagging_dirs = &self.lagging_dirs;
        let change = |log: LogId| {
            let hosted = replicas.hosted_mut(log)?;
            let known = image.partition(hosted.name.topic_id, hosted.name.partition)?;
            // Registered, neither fenced nor shutting down (KIP-841), not restarted since its fetch (KIP-903), and its
            // log directory is online (KIP-858). In an idle partition, an old position may be that of a silent follower.
            let is_large_enough =
                known.isr.len() >= isr_size_without_slow(effective_min_isr(&hosted.settings, Some(known)));
            let may_join = |node: NodeId, epoch: i64| {
                let in_service = |b: &BrokerImage| is_online(known.directory(node), &b.log_dirs);
                let is_slow = (image.is_slow_broker(node) && !known.adding.contains(&node))
                    || lagging_dirs.get(&node).is_some_and(|dirs| dirs.contains(&known.directory(node)));
                image.broker(node).is_some_and(|b| b.is_active() && b.epoch == epoch && in_service(b))
                    && followers.is_live(node)
                    && !(is_large_enough && is_slow)
            };
            let is_stalled = hosted.suspension.is_stalled();
            let agreed_start = hosted.log_start()?.agreed();
            let leader = hosted.leader_mut().ok()?;
            if is_stalled {
                leader.reset_follower_lag(cx.now);
            }
            let lag_max_ms = match leader.would_shrink_to_itself(cx.now, lag_max_ms) {
                true => lag_max_ms.max(contact_timeout_ms(cx.settings).saturating_mul(LAST_FOLLOWERS_TIMEOUTS)),
                false => lag_max_ms,
            };
            let change = leader.propose_isr_change(agreed_start, cx.now, lag_max_ms, &may_join);
            let moved = leader.recount();
            if moved.high_watermark {
                advanced.push((log, moved));
            }
            Some((log, change?))
        };
        due.into_iter().filter_map(change).collect()
    }

    pub(super) fn send(&mut self, cx: &mut Cx<'_, '_>, replicas: &Replicas, proposed: Vec<(LogId, IsrChange)>) {
        if proposed.is_empty() {
            return;
        }
        let node = cx.node;
        let own_epoch = cx.status.broker_epoch;
        let part = |(log, change): &(LogId, IsrChange)| {
            let name = &replicas.hosted(*log)?.name;
            // A leader does not know its own broker epoch.
            let member = |(id, epoch): &(_, _)| (*id, if *id == node { own_epoch } else { *epoch });
            Some(kq_meta::IsrChange {
                topic: name.topic_id,
                partition: name.partition,
                leader_epoch: change.leader_epoch,
                partition_epoch: change.partition_epoch,
                isr: change.isr.iter().map(member).collect(),
                recovering: false,
            })
        };
        let parts = proposed.iter().filter_map(part).collect();
        let command = Command::AlterPartition { broker: node, epoch: own_epoch, parts };
        self.in_flight = true;
        cx.send_to_controller(command, ControllerCall::IsrProposals(proposed));
    }

    /// Ends the request in flight. Returns a result for each of its `count` proposals.
    pub(super) fn on_response(&mut self, count: usize, reply: Option<Reply>) -> Vec<ProposalResult> {
        self.in_flight = false;
        let results = match reply {
            Some(Reply::Altered(results)) if results.len() == count => results,
            Some(Reply::Refused(refusal)) => vec![Err(refusal.code); count],
            // The outcome is unknown.
            _ => vec![Err(ErrorCode::RequestTimedOut); count],
        };
        let results = results.into_iter();
        results.map(|result| result.map(|state| (state.leader_epoch, state.partition_epoch, state.isr))).collect()
    }

    /// Applies the result of a proposal, and returns the leader's progress. `None` if the leader is gone, or has to wait for
    /// the metadata.
    pub(super) fn apply_result(
        &mut self,
        cx: &mut Cx<'_, '_>,
        replicas: &mut Replicas,
        log: LogId,
        proposed: &IsrChange,
        result: ProposalResult,
    ) -> Option<Moved> {
        // The replica may have been removed or deposed since the proposal.
        let hosted = replicas.hosted_mut(log)?;
        let name = hosted.name.dir_name();
        let known = cx.image.partition(hosted.name.topic_id, hosted.name.partition);
        let known_epoch = known.map_or(-1, |known| known.partition_epoch);
        let leader = hosted.leader_mut().ok()?;
        let moved = match result {
            // Wait for the metadata record, which follows the configs that the decision was based on: a changed
            // `min.insync.replicas` may make other replicas eligible to lead.
            Ok((_, partition_epoch, _)) if partition_epoch > known_epoch => return None,
            Ok((leader_epoch, partition_epoch, isr)) => {
                // Followers that caught up meanwhile were waiting for this result.
                self.due.insert(log);
                leader.isr_accepted(leader_epoch, partition_epoch, isr)
            }
            Err(code) => {
                // Each such refusal writes a metadata record, which may arrive first and end the proposal.
                if code == ErrorCode::IneligibleReplica {
                    let ends = leader.back_off(cx.now, proposed, cx.settings.cluster.broker_session_timeout_ms);
                    if !ends.is_empty() {
                        // The rest of the change need not wait.
                        self.due.insert(log);
                    }
                    self.retries.extend(ends.into_iter().map(|at| (at, log)));
                }
                let (refused, moved) = leader.isr_rejected(proposed, code);
                match refused {
                    Refused::Late => {}
                    Refused::Resend | Refused::Dropped => {
                        self.retries.insert((cx.now.saturating_add(RETRY_MS), log));
                    }
                    Refused::Waits => {
                        let message = format!("{name}: the controller rejected an ISR change: {code}");
                        cx.log(Level::Debug, message);
                    }
                }
                moved
            }
        };
        Some(moved)
    }
}
