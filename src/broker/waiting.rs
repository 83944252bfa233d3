//! Delayed requests that wait on a partition: for offsets to be written or committed, for new data, or for the log to
//! open.

use super::{Broker, HostedPartition, partition};
use crate::error::ErrorCode;
use crate::event::Effect;
use crate::purgatory::{Callback, PartitionStatus, Token, Waiting, WakeReason};
use crate::replica::{Leader, Moved};
use crate::types::{LogId, Millis, NodeId, Offset};

/// The kind of reader. Replicas see appended records, and consumers only committed ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reader {
    Consumer,
    /// The replica on the given node.
    Replica(NodeId),
}

impl Broker {
    /// Completes waiting fetches as if they had timed out. Requests that wait for the disk are left to finish.
    pub fn drain_fetches(&mut self, out: &mut Vec<Effect<'_>>) {
        for token in self.purgatory.fetches() {
            if let Some(waiting) = self.purgatory.take(token) {
                self.expire_request(token, waiting, out);
            }
        }
    }

    /// Completes all waiting requests as if they had timed out.
    pub fn drain_all(&mut self, out: &mut Vec<Effect<'_>>) {
        for token in self.purgatory.all() {
            if let Some(waiting) = self.purgatory.take(token) {
                self.expire_request(token, waiting, out);
            }
        }
    }

    /// Delays a request until all its parts complete. The caller queues each part on its partition.
    pub fn delay_until_all(
        &mut self,
        parts: Vec<PartitionStatus>,
        deadline: Option<Millis>,
        then: Callback<Vec<PartitionStatus>>,
    ) -> Token {
        let open = parts.iter().filter(|part| **part == PartitionStatus::Open).count();
        self.purgatory.put(Waiting::All { parts, open, then }, deadline)
    }

    /// Delays a fetch until one of `logs` grows.
    pub fn delay_until_any(&mut self, logs: Vec<LogId>, deadline: Millis, then: Callback<WakeReason>) {
        let token = self.purgatory.put(Waiting::Any { logs: logs.clone(), then }, Some(deadline));
        for log in logs {
            if let Some(hosted) = self.hosted_mut(log) {
                hosted.fetches.insert(token);
            }
        }
    }

    /// Completes one part of a request, and runs its callback if that was the last.
    pub fn complete_part(&mut self, token: Token, index: usize, part: PartitionStatus, out: &mut Vec<Effect<'_>>) {
        if let Some((parts, then)) = self.purgatory.settle(token, index, part) {
            then(self, parts, out);
        }
    }

    pub(super) fn expire_request(&mut self, token: Token, waiting: Waiting, out: &mut Vec<Effect<'_>>) {
        match waiting {
            Waiting::All { parts, then, .. } => then(self, parts, out),
            Waiting::Any { logs, then } => {
                self.unwatch_fetch(token, &logs);
                then(self, WakeReason::Late, out);
            }
            Waiting::Answer(_) => {}
            Waiting::Meta(then) => then(self, None, out),
            Waiting::Group(then) => then(self, Err(ErrorCode::CoordinatorNotAvailable), out),
        }
    }

    fn unwatch_fetch(&mut self, token: Token, logs: &[LogId]) {
        for log in logs {
            if let Some(hosted) = self.hosted_mut(*log) {
                hosted.fetches.remove(&token);
            }
        }
    }

    /// Reacts to a leader's progress: requests a flush, and completes produce requests and fetches.
    pub(super) fn on_leader_progress(&mut self, log: LogId, moved: Moved, out: &mut Vec<Effect<'_>>) {
        let Some(hosted) = self.hosted(log) else { return };
        let Ok(leader) = hosted.leader() else { return };
        let (appended, high_watermark) = (leader.appended(), leader.high_watermark());
        if moved.sync {
            out.push(Effect::Sync { log, generation: hosted.generation });
        }
        self.complete_queue(log, |hosted| &mut hosted.until_appended, appended, out);
        if moved.high_watermark {
            self.complete_queue(log, |hosted| &mut hosted.until_committed, high_watermark, out);
            self.group_log_committed(log, out);
            self.wake_fetches(log, out);
        }
        self.complete_delete_records(log, out);
        self.schedule_follower_wakeups(log, appended, out);
    }

    /// Completes DeleteRecords requests once no in-sync replica has the records.
    pub(super) fn complete_delete_records(&mut self, log: LogId, out: &mut Vec<Effect<'_>>) {
        let Some(hosted) = self.hosted(log).filter(|hosted| !hosted.until_trimmed.is_empty()) else { return };
        let Ok(start) = hosted.leader().map(Leader::lowest_start) else { return };
        self.complete_queue(log, |hosted| &mut hosted.until_trimmed, start, out);
    }

    /// Wakes consumer fetches after the high watermark advances, on a leader or a follower.
    pub(super) fn wake_fetches(&mut self, log: LogId, out: &mut Vec<Effect<'_>>) {
        let Some(hosted) = self.hosted_mut(log) else { return };
        for token in std::mem::take(&mut hosted.fetches) {
            if let Some(Waiting::Any { logs, then }) = self.purgatory.take(token) {
                self.unwatch_fetch(token, &logs);
                then(self, WakeReason::Grown, out);
            }
        }
    }

    pub(super) fn complete_queue(
        &mut self,
        log: LogId,
        queue: fn(&mut HostedPartition) -> &mut partition::OffsetQueue,
        reached: Offset,
        out: &mut Vec<Effect<'_>>,
    ) {
        while let Some(hosted) = self.hosted_mut(log) {
            let Some((_, token, index)) = queue(hosted).pop_front_if(|(until, _, _)| *until <= reached) else { break };
            self.complete_part(token, index, PartitionStatus::Done, out);
        }
    }

    pub(super) fn fail_queue(
        &mut self,
        log: LogId,
        queue: fn(&mut HostedPartition) -> &mut partition::OffsetQueue,
        code: ErrorCode,
        out: &mut Vec<Effect<'_>>,
    ) {
        let Some(hosted) = self.hosted_mut(log) else { return };
        for (_, token, index) in std::mem::take(queue(hosted)) {
            self.complete_part(token, index, PartitionStatus::Failed(code), out);
        }
    }

    /// Fails all requests that wait on this log.
    pub(super) fn fail_waiters(&mut self, log: LogId, code: ErrorCode, out: &mut Vec<Effect<'_>>) {
        self.unload_coordinator(log, out);
        self.fail_queue(log, |hosted| &mut hosted.until_appended, code, out);
        self.fail_queue(log, |hosted| &mut hosted.until_committed, code, out);
        self.fail_queue(log, |hosted| &mut hosted.until_trimmed, code, out);
        self.wake_fetches(log, out);
        self.schedule_follower_wakeups(log, Offset::MAX, out);
    }
}
