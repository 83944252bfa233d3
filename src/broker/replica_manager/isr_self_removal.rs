//! [`Resignations`]: a replica that cannot be written, usually because its disk is full, removes itself from the ISR if
//! enough replicas remain. Another replica takes over as leader, and producers do not wait for `replica.lag.time.max.ms`.
//! The replica rejoins by catching up like any follower.
//!
//! The removal is an AlterPartition request with the current ISR minus the sender. Leaving is always safe, so nothing
//! waits for the result: if the request is lost or rejected, the next failed write sends another.
//!
//! A follower that finds committed records missing on its leader asks in the same way to depose it.

use super::partition::effective_min_isr;
use super::{HostedReplica, Replicas, State};
use crate::broker::context::Cx;
use crate::broker::continuation::ControllerCall;
use kq_base::event::Level;
use kq_base::types::{Epoch, LogId, Millis, Offset};
use kq_meta::isr_intent::{IsrOutcome, isr_to_depose_leader, isr_to_resign};
use kq_meta::{Command, IsrChange, NO_LEADER, Reply};
use kq_replica::FOLLOW_BACKOFF_MS;
use std::collections::BTreeMap;

/// Minimum interval between resignations of a leader that has written nothing in between, in milliseconds. If all disks
/// are full, leadership would otherwise rotate endlessly, and its records would use up the space needed to delete a
/// topic.
const RESIGN_INTERVAL_MS: Millis = 60_000;
/// Maximum time that a leader waits for followers to replicate its `acks=1` records before resigning, in milliseconds.
const CATCH_UP_WAIT_MS: Millis = 1_000;
/// Minimum ISR size after a leader resigns. A single remaining replica may already have failed undetected, leaving no
/// leader.
const REMAINING_ISR_MIN: usize = 2;

/// Pending and recent ISR self-removals.
#[derive(Debug, Default)]
pub(crate) struct Resignations {
    /// Logs that should leave the ISR, with the time of the first failure.
    due: BTreeMap<LogId, Millis>,
    in_flight: bool,
    /// When each log last gave up leadership.
    resigned_at: BTreeMap<LogId, Millis>,
    /// The leader epoch whose leader each log has last reported.
    reports: BTreeMap<LogId, Epoch>,
}

impl Resignations {
    /// Records a failed open or append.
    pub(super) fn failed(&mut self, now: Millis, log: LogId) {
        self.due.entry(log).or_insert(now);
    }

    /// Clears a log's state after a successful append or its deletion.
    pub(super) fn forget(&mut self, log: LogId) {
        self.due.remove(&log);
        self.resigned_at.remove(&log);
        self.reports.remove(&log);
    }

    /// Keeps the log of a follower whose leader lacks the committed offsets from `from` on, and asks the controller to
    /// elect it. The next fetch repeats that.
    pub(super) fn report_leader(&mut self, cx: &mut Cx<'_, '_>, replicas: &mut Replicas, log: LogId, from: Offset) {
        let hosted = replicas.expect_mut(log);
        hosted.discard_stash();

        let State::Following(follower) = &hosted.state else { unreachable!("the role was checked") };
        if self.reports.insert(log, follower.epoch) != Some(follower.epoch) {
            let name = hosted.name.dir_name();
            let leader = follower.leader;
            let last = follower.high_watermark() - 1;
            cx.log(Level::Error, format!("{name}: its leader {leader} lacks the committed offsets {from} to {last}; asking for another election"));
        }
        replicas.pause_follower(
            log,
            cx.now.saturating_add(cx.settings.cluster.broker_heartbeat_interval_ms.min(FOLLOW_BACKOFF_MS)),
        );
        self.failed(cx.now, log);
    }

    /// Runs after every step: sends the removals that are due.
    pub(crate) fn send(&mut self, cx: &mut Cx<'_, '_>, replicas: &Replicas) {
        if self.due.is_empty() || self.in_flight || !cx.status.is_ready() {
            return;
        }
        let is_due = |(log, since): &(LogId, Millis)| {
            cx.now.saturating_sub(*since) >= CATCH_UP_WAIT_MS || followers_caught_up(replicas, *log)
        };
        let due: Vec<_> = self.due.iter().map(|(log, since)| (*log, *since)).filter(is_due).collect();
        for (log, _) in &due {
            self.due.remove(log);
        }
        let (logs, parts): (Vec<LogId>, Vec<_>) =
            due.into_iter().filter_map(|(log, _)| Some((log, self.resignation(cx, replicas, log)?))).unzip();
        if logs.is_empty() {
            return;
        }
        self.in_flight = true;
        let command = Command::AlterPartition { broker: cx.node, epoch: cx.status.broker_epoch, parts };
        cx.send_to_controller(command, ControllerCall::Resignations(logs));
    }

    pub(crate) fn on_response(
        &mut self,
        cx: &mut Cx<'_, '_>,
        replicas: &Replicas,
        logs: Vec<LogId>,
        reply: Option<Reply>,
    ) {
        self.in_flight = false;
        // Without a result, the next failed write asks again.
        let Some(Reply::Altered(results)) = reply else { return };
        for (log, result) in logs.into_iter().zip(results) {
            let Some(name) = replicas.hosted(log).map(|hosted| hosted.name.dir_name()) else { continue };
            match IsrOutcome::parse(result) {
                _ if self.is_reporting(replicas, log) => continue,
                Ok(IsrOutcome::NewLeader) if self.reports.remove(&log).is_some() => continue,
                Ok(IsrOutcome::NewLeader) => drop(self.resigned_at.insert(log, cx.now)),
                Ok(IsrOutcome::SameLeader(_)) => {}
                Err(_) => continue,
            }
            let message =
                format!("cannot write {name} on this broker; the replica has left the ISR until it catches up");
            cx.log(Level::Warn, message);
        }
    }

    /// Whether a follower has reported its current leader as incomplete.
    fn is_reporting(&self, replicas: &Replicas, log: LogId) -> bool {
        let epoch = replicas
            .hosted(log)
            .filter(|hosted| matches!(hosted.state, State::Following(_)))
            .and_then(HostedReplica::role_epoch);
        epoch.is_some_and(|epoch| self.reports.get(&log) == Some(&epoch))
    }

    /// The proposal to depose a reported leader, or else to leave the ISR if that benefits the partition.
    fn resignation(&self, cx: &Cx<'_, '_>, replicas: &Replicas, log: LogId) -> Option<IsrChange> {
        let hosted = replicas.hosted(log)?;
        let known = cx.image.partition(hosted.name.topic_id, hosted.name.partition)?;
        if known.leader == NO_LEADER {
            return None;
        }

        let is_recent = |at: &Millis| cx.now.saturating_sub(*at) < RESIGN_INTERVAL_MS;
        let keeps_leading = known.leader == cx.node && self.resigned_at.get(&log).is_some_and(is_recent);
        let remaining_min = effective_min_isr(&hosted.settings, Some(known)).max(if known.leader == cx.node {
            REMAINING_ISR_MIN
        } else {
            1
        });
        let is_removable = known.isr.contains(&cx.node) && known.isr.len() > remaining_min;

        let is_eligible = known.isr.contains(&cx.node) || known.elr.contains(&cx.node);
        let isr = match self.is_reporting(replicas, log) {
            true if is_eligible => isr_to_depose_leader(cx.node),
            false if is_removable && !keeps_leading => isr_to_resign(cx.node, known),
            _ => return None,
        };
        Some(IsrChange {
            topic: hosted.name.topic_id,
            partition: hosted.name.partition,
            leader_epoch: known.leader_epoch,
            partition_epoch: known.partition_epoch,
            isr,
            recovering: false,
        })
    }
}

/// Whether followers have fetched everything in the local log.
fn followers_caught_up(replicas: &Replicas, log: LogId) -> bool {
    replicas.hosted(log).is_none_or(|hosted| match &hosted.state {
        State::Leading(leader) => leader.high_watermark() >= leader.appended(),
        State::Opening => false,
        State::Following(_) | State::Offline(_) => true,
    })
}
