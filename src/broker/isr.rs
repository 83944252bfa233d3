//! ISR changes that local leaders propose to the controller, and the handling of its responses (AlterPartition,
//! KIP-497). Expansion is triggered by a follower's fetch, and shrinking by a periodic check.

use super::Broker;
use crate::error::ErrorCode;
use crate::event::{Effect, Level};
use crate::meta::{BrokerImage, directory::is_online};
use crate::replica::{IsrChange, Refused};
use crate::types::{Epoch, LogId, Millis, NodeId};
use std::collections::BTreeSet;

/// Delay before retrying a proposal that timed out or failed with a retriable error, in milliseconds.
const RETRY_MS: i64 = 50;

/// Partitions that may need an ISR change.
#[derive(Debug, Default)]
pub(super) struct IsrProposals {
    /// Logs whose ISR must be checked.
    due: BTreeSet<LogId>,
    retries: BTreeSet<(Millis, LogId)>,
    /// Time of the next check for lagging followers.
    scan_at: Option<Millis>,
}

impl IsrProposals {
    pub(super) fn deadline(&self) -> Option<Millis> {
        [self.retries.first().map(|(at, _)| *at), self.scan_at].into_iter().flatten().min()
    }
}

impl Broker {
    /// Schedules an ISR check, because a follower may have caught up or may have to be removed.
    pub fn schedule_isr_check(&mut self, log: LogId) {
        self.proposals.due.insert(log);
    }

    /// Checks for lagging followers and for proposals that are due for a retry.
    pub(super) fn poll_isr_checks(&mut self, now: Millis, out: &mut Vec<Effect<'_>>) {
        while let Some((_, log)) = self.proposals.retries.first().copied().filter(|(at, _)| *at <= now) {
            self.proposals.retries.pop_first();
            self.proposals.due.insert(log);
            self.reapply_follower_positions(log, out);
        }
        let lag_max_ms = self.settings.cluster.replica.lag_time_max_ms;
        if !self.has_followers() {
            self.proposals.scan_at = None;
            return;
        }
        if self.proposals.scan_at.is_some_and(|at| at > now) {
            return;
        }
        if self.proposals.scan_at.is_some() {
            let behind = |(log, hosted): (LogId, &super::HostedPartition)| {
                let leader = hosted.leader().ok()?;
                leader.wants_isr_change(now, lag_max_ms).then_some(log)
            };
            let due: Vec<LogId> = self.all_hosted().filter_map(behind).collect();
            self.proposals.due.extend(due);
        }
        self.proposals.scan_at = Some(now.saturating_add((lag_max_ms / 2).max(1)));
    }

    /// The ISR changes to propose. Each stays pending until its result is passed to [`Broker::on_isr_change_result`],
    /// so the caller must send it or report a failure.
    pub fn isr_changes(&mut self, now: Millis, out: &mut Vec<Effect<'_>>) -> Vec<(LogId, IsrChange)> {
        let (due, mut freed) = (std::mem::take(&mut self.proposals.due), Vec::new());
        let lag_max_ms = self.settings.cluster.replica.lag_time_max_ms;
        let Broker { image, hosted, .. } = self;
        let change = |log: LogId| {
            let hosted = hosted.get_mut(log.0 as usize)?.as_mut()?;
            let known = image.partition(hosted.name.topic_id, hosted.name.partition)?;
            // Registered, neither fenced nor shutting down (KIP-841), not restarted since its fetch (KIP-903), and its
            // log directory is online (KIP-858).
            let may_join = |node: NodeId, epoch: i64| {
                let in_service = |b: &BrokerImage| is_online(known.directory(node), &b.log_dirs);
                image.broker(node).is_some_and(|b| b.is_active() && b.epoch == epoch && in_service(b))
            };
            let leader = hosted.leader_mut().ok()?;
            let change = leader.isr_change(now, lag_max_ms, &may_join);
            let moved = leader.recount();
            if moved.high_watermark {
                freed.push((log, moved));
            }
            Some((log, change?))
        };
        let changes = due.into_iter().filter_map(change).collect();
        freed.into_iter().for_each(|(log, moved)| self.on_leader_progress(log, moved, out));
        changes
    }

    /// Applies the result of a proposal: the current leader epoch, partition epoch and ISR, or an error from the
    /// controller or the channel. Ignored if the proposal is no longer pending.
    pub fn on_isr_change_result(
        &mut self,
        now: Millis,
        log: LogId,
        asked: &IsrChange,
        answer: Result<(Epoch, Epoch, Vec<NodeId>), ErrorCode>,
        out: &mut Vec<Effect<'_>>,
    ) {
        let Some(hosted) = self.hosted.get_mut(log.0 as usize).and_then(Option::as_mut) else { return };
        let name = hosted.name.dir_name();
        let known = self.image.partition(hosted.name.topic_id, hosted.name.partition);
        let known_epoch = known.map_or(-1, |known| known.partition_epoch);
        let Ok(leader) = hosted.leader_mut() else { return };
        let moved = match answer {
            // Wait for the metadata record, which follows the configs that the decision was based on: a changed
            // `min.insync.replicas` may make other replicas eligible to lead.
            Ok((_, partition_epoch, _)) if partition_epoch > known_epoch => return,
            Ok((leader_epoch, partition_epoch, isr)) => {
                // Followers that caught up meanwhile were waiting for this result.
                self.proposals.due.insert(log);
                leader.isr_accepted(leader_epoch, partition_epoch, isr)
            }
            Err(code) => {
                let (refused, moved) = leader.isr_rejected(asked, code);
                match refused {
                    Refused::Late => {}
                    Refused::Again | Refused::Dropped => {
                        self.proposals.retries.insert((now.saturating_add(RETRY_MS), log));
                    }
                    Refused::Waits => {
                        let message = format!("{name}: the controller rejected an ISR change: {code}");
                        out.push(Effect::Note { level: Level::Debug, message });
                    }
                }
                moved
            }
        };
        self.on_leader_progress(log, moved, out);
    }
}
