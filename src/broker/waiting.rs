//! Delayed requests that wait on a partition: for offsets to be written or committed, for new data, or for the log to
//! open.

use super::{Broker, Hosted, partition};
use crate::error::ErrorCode;
use crate::event::Effect;
use crate::parked::{Part, Then, Token, Waiting, Woken};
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
        for token in self.parked.fetches() {
            if let Some(waiting) = self.parked.take(token) {
                self.run_late(token, waiting, out);
            }
        }
    }

    /// Completes all waiting requests as if they had timed out.
    pub fn drain_all(&mut self, out: &mut Vec<Effect<'_>>) {
        for token in self.parked.all() {
            if let Some(waiting) = self.parked.take(token) {
                self.run_late(token, waiting, out);
            }
        }
    }

    /// Delays a request until all its parts complete. The caller queues each part on its partition.
    pub fn park_all(&mut self, parts: Vec<Part>, deadline: Option<Millis>, then: Then<Vec<Part>>) -> Token {
        let open = parts.iter().filter(|part| **part == Part::Open).count();
        self.parked.put(Waiting::All { parts, open, then }, deadline)
    }

    /// Delays a fetch until one of `logs` grows.
    pub fn park_any(&mut self, logs: Vec<LogId>, deadline: Millis, then: Then<Woken>) {
        let token = self.parked.put(Waiting::Any { logs: logs.clone(), then }, Some(deadline));
        for log in logs {
            if let Some(hosted) = self.hosted_mut(log) {
                hosted.fetches.insert(token);
            }
        }
    }

    /// Completes one part of a request, and runs its callback if that was the last.
    pub fn settle(&mut self, token: Token, index: usize, part: Part, out: &mut Vec<Effect<'_>>) {
        if let Some((parts, then)) = self.parked.settle(token, index, part) {
            then(self, parts, out);
        }
    }

    pub(super) fn run_late(&mut self, token: Token, waiting: Waiting, out: &mut Vec<Effect<'_>>) {
        match waiting {
            Waiting::All { parts, then, .. } => then(self, parts, out),
            Waiting::Any { logs, then } => {
                self.forget_fetch(token, &logs);
                then(self, Woken::Late, out);
            }
            Waiting::Answer(_) => {}
            Waiting::Meta(then) => then(self, None, out),
            Waiting::Group(then) => then(self, Err(ErrorCode::CoordinatorNotAvailable), out),
        }
    }

    fn forget_fetch(&mut self, token: Token, logs: &[LogId]) {
        for log in logs {
            if let Some(hosted) = self.hosted_mut(*log) {
                hosted.fetches.remove(&token);
            }
        }
    }

    /// Reacts to a leader's progress: requests a flush, and completes produce requests and fetches.
    pub(super) fn wake(&mut self, log: LogId, moved: Moved, out: &mut Vec<Effect<'_>>) {
        let Some(hosted) = self.hosted(log) else { return };
        let Ok(leader) = hosted.leader() else { return };
        let (appended, high_watermark) = (leader.appended(), leader.high_watermark());
        if moved.sync {
            out.push(Effect::Sync { log, generation: hosted.generation });
        }
        self.settle_queue(log, |hosted| &mut hosted.until_appended, appended, out);
        if moved.high_watermark {
            self.settle_queue(log, |hosted| &mut hosted.until_committed, high_watermark, out);
            self.group_log_committed(log, out);
            self.wake_fetches(log, out);
        }
        self.settle_trimmed(log, out);
        self.feeds_grow(log, appended, out);
    }

    /// Completes DeleteRecords requests once no in-sync replica has the records.
    pub(super) fn settle_trimmed(&mut self, log: LogId, out: &mut Vec<Effect<'_>>) {
        let Some(hosted) = self.hosted(log).filter(|hosted| !hosted.until_trimmed.is_empty()) else { return };
        let Ok(start) = hosted.leader().map(Leader::lowest_start) else { return };
        self.settle_queue(log, |hosted| &mut hosted.until_trimmed, start, out);
    }

    /// Wakes consumer fetches after the high watermark advances, on a leader or a follower.
    pub(super) fn wake_fetches(&mut self, log: LogId, out: &mut Vec<Effect<'_>>) {
        let Some(hosted) = self.hosted_mut(log) else { return };
        for token in std::mem::take(&mut hosted.fetches) {
            if let Some(Waiting::Any { logs, then }) = self.parked.take(token) {
                self.forget_fetch(token, &logs);
                then(self, Woken::Grown, out);
            }
        }
    }

    pub(super) fn settle_queue(
        &mut self,
        log: LogId,
        queue: fn(&mut Hosted) -> &mut partition::OffsetQueue,
        reached: Offset,
        out: &mut Vec<Effect<'_>>,
    ) {
        while let Some(hosted) = self.hosted_mut(log) {
            let Some((_, token, index)) = queue(hosted).pop_front_if(|(until, _, _)| *until <= reached) else { break };
            self.settle(token, index, Part::Done, out);
        }
    }

    pub(super) fn fail_queue(
        &mut self,
        log: LogId,
        queue: fn(&mut Hosted) -> &mut partition::OffsetQueue,
        code: ErrorCode,
        out: &mut Vec<Effect<'_>>,
    ) {
        let Some(hosted) = self.hosted_mut(log) else { return };
        for (_, token, index) in std::mem::take(queue(hosted)) {
            self.settle(token, index, Part::Failed(code), out);
        }
    }

    /// Fails all requests that wait on this log.
    pub(super) fn fail_waiters(&mut self, log: LogId, code: ErrorCode, out: &mut Vec<Effect<'_>>) {
        self.group_log_lost(log, out);
        self.fail_queue(log, |hosted| &mut hosted.until_appended, code, out);
        self.fail_queue(log, |hosted| &mut hosted.until_committed, code, out);
        self.fail_queue(log, |hosted| &mut hosted.until_trimmed, code, out);
        self.wake_fetches(log, out);
        self.feeds_grow(log, Offset::MAX, out);
    }
}
