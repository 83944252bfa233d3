//! Delayed requests that wait on a partition: for offsets to be written or committed, or for the log to open.

use super::{HostedReplica, ReplicaManager, partition};
use crate::broker::context::{Cx, Event};
use crate::broker::purgatory::{Callback, PartitionStatus, Waiting};
use crate::error::ErrorCode;
use crate::replica::{Leader, Moved};
use crate::step::Effect;
use crate::types::{LogId, Millis, NodeId, Offset};

/// The kind of reader. Replicas see appended records, and consumers only committed ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reader {
    Consumer,
    /// The replica on the given node.
    Replica(NodeId),
}

/// What a delayed operation waits for in one partition.
#[derive(Clone, Copy, Debug)]
pub enum WaitFor {
    /// The log is open.
    Open,
    /// The leader has written everything below this offset.
    Appended(Offset),
    /// The high watermark reaches this offset.
    Committed(Offset),
    /// The log start offset of every in-sync replica reaches this offset.
    LogStart(Offset),
}

impl ReplicaManager {
    /// Delays an operation until each of `waits` is reached, has failed, or `deadline` passes.
    pub fn delay_until_all(
        &mut self,
        cx: &mut Cx<'_, '_>,
        waits: impl ExactSizeIterator<Item = (LogId, WaitFor)>,
        deadline: Millis,
        operation: Callback<Vec<PartitionStatus>>,
    ) {
        let parts = cx.purgatory.open_parts(waits.len());
        let open = waits.len();
        let token = cx.purgatory.put(Waiting::Partitions { parts, open, operation }, Some(deadline));
        for (index, (log, wait)) in waits.enumerate() {
            let Some(hosted) = self.replicas.hosted_mut(log) else { continue };
            let reached = |offset: fn(&Leader) -> Offset| hosted.leader().map_or(-1, offset);
            let (until, reached, queue) = match wait {
                WaitFor::Open => {
                    hosted.until_open.push((token, index));
                    continue;
                }
                WaitFor::Appended(until) => (until, reached(Leader::appended), &mut hosted.until_appended),
                WaitFor::Committed(until) => (until, reached(Leader::high_watermark), &mut hosted.until_committed),
                WaitFor::LogStart(until) => (until, reached(Leader::lowest_start), &mut hosted.until_trimmed),
            };
            if reached >= until {
                cx.complete_part(token, index, PartitionStatus::Done);
            } else {
                queue.push_back((until, token, index));
            }
        }
    }

    /// Reacts to a leader's progress: requests a flush, and completes produce requests.
    pub(super) fn on_leader_progress(&mut self, cx: &mut Cx<'_, '_>, log: LogId, moved: Moved) {
        let hosted = self.replicas.expect_mut(log);
        let leader = hosted.leader().expect("only a leader commits");
        let appended = leader.appended();
        let high_watermark = leader.high_watermark();
        if moved.sync {
            cx.out.push(Effect::Sync { log, generation: hosted.generation });
        }
        if leader.has_followers() && leader.has_outdated_commit_set() {
            self.commit_sets.review(log);
        }
        self.flow.count_committed(cx.state, hosted);
        self.complete_queue(cx, log, |hosted| &mut hosted.until_appended, appended);
        if moved.high_watermark {
            self.complete_queue(cx, log, |hosted| &mut hosted.until_committed, high_watermark);
        }
        self.complete_delete_records(cx, log);
        cx.emit(Event::LeaderAdvanced { log, appended, committed: moved.high_watermark });
    }

    /// Completes DeleteRecords requests once no in-sync replica has the records.
    pub(super) fn complete_delete_records(&mut self, cx: &mut Cx<'_, '_>, log: LogId) {
        let hosted = self.replicas.expect(log);
        if !hosted.until_trimmed.is_empty() {
            let start = hosted.leader().expect("DeleteRecords waits only on a leader").lowest_start();
            self.complete_queue(cx, log, |hosted| &mut hosted.until_trimmed, start);
        }
    }

    pub(super) fn complete_queue(
        &mut self,
        cx: &mut Cx<'_, '_>,
        log: LogId,
        queue: fn(&mut HostedReplica) -> &mut partition::OffsetQueue,
        reached: Offset,
    ) {
        let hosted = self.replicas.expect_mut(log);
        assert!(hosted.leader().is_ok(), "only a leader acknowledges");
        let queue = queue(hosted);
        while let Some((_, token, index)) = queue.pop_front_if(|(until, _, _)| *until <= reached) {
            cx.complete_part(token, index, PartitionStatus::Done);
        }
    }

    pub(super) fn fail_queue(
        &mut self,
        cx: &mut Cx<'_, '_>,
        log: LogId,
        queue: fn(&mut HostedReplica) -> &mut partition::OffsetQueue,
        code: ErrorCode,
    ) {
        for (_, token, index) in std::mem::take(queue(self.replicas.expect_mut(log))) {
            cx.complete_part(token, index, PartitionStatus::Failed(code));
        }
    }

    /// Fails all requests that wait on this log.
    pub(super) fn fail_waiters(&mut self, cx: &mut Cx<'_, '_>, log: LogId, code: ErrorCode) {
        self.replicas.note_change();
        cx.emit(Event::LeaderLost(log));
        self.fail_queue(cx, log, |hosted| &mut hosted.until_appended, code);
        self.fail_queue(cx, log, |hosted| &mut hosted.until_committed, code);
        self.fail_queue(cx, log, |hosted| &mut hosted.until_trimmed, code);
    }
}
