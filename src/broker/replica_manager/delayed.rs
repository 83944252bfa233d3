//! [`Waiters`]: the requests that wait on a partition, for offsets to be written or committed, or for the log to open.

use super::{Replicas, State};
use crate::broker::context::Cx;
use crate::broker::purgatory::{Callback, PartitionStatus, Token, Waiting};
use kq_base::types::{ErrorCode, LogId, Millis, NodeId, Offset};
use kq_replica::{Leader, Moved};
use std::collections::VecDeque;

/// The kind of reader. Replicas see appended records, and consumers only committed ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reader {
    Consumer,
    /// The replica on the given node.
    Replica(NodeId),
}

/// What a delayed operation waits for in one partition.
#[derive(Clone, Copy, Debug)]
pub(crate) enum WaitFor {
    /// The log is open.
    Open,
    /// The leader has written everything below this offset.
    Appended(Offset),
    /// The high watermark reaches this offset.
    Committed(Offset),
    /// The log start offset of every in-sync replica reaches this offset.
    LogStart(Offset),
}

/// Requests that wait for an offset: the offset, the request's token, and the index of the partition in the request.
type OffsetQueue = VecDeque<(Offset, Token, usize)>;

/// The requests that wait on one replica. Each queue is completed in the order of arrival.
#[derive(Debug, Default)]
pub(super) struct Waiters {
    /// Requests that wait for the log to open.
    until_open: Vec<(Token, usize)>,
    /// Produce requests with acks=1, which wait for the append to the page cache.
    until_appended: OffsetQueue,
    /// Produce requests with acks=all, which wait for the high watermark.
    until_committed: OffsetQueue,
    /// DeleteRecords requests, which wait for the log start offset.
    until_trimmed: OffsetQueue,
}

impl Waiters {
    /// Whether a DeleteRecords request is waiting.
    pub(crate) fn awaits_log_start(&self) -> bool {
        !self.until_trimmed.is_empty()
    }

    pub(crate) fn check_invariants(&self, leader: Option<&Leader>) {
        if let Some((until, ..)) = self.until_committed.front() {
            let leader = leader.expect("requests wait for a commit only on a leader");
            assert!(*until > leader.high_watermark(), "a request is answered once its records are committed");
        }
    }

    /// Adds the partition at `index` of a request, or completes it if the leader has reached the offset.
    #[inline]
    fn add(&mut self, cx: &mut Cx<'_, '_>, state: &State, wait: WaitFor, token: Token, index: usize) {
        let reached = |offset: fn(&Leader) -> Offset| state.leader().map_or(-1, offset);
        let (until, reached, queue) = match wait {
            WaitFor::Open => return self.until_open.push((token, index)),
            WaitFor::Appended(until) => (until, reached(Leader::appended), &mut self.until_appended),
            WaitFor::Committed(until) => (until, reached(Leader::high_watermark), &mut self.until_committed),
            WaitFor::LogStart(until) => (until, reached(Leader::lowest_start), &mut self.until_trimmed),
        };
        if reached >= until {
            cx.complete_part(token, index, PartitionStatus::Done);
        } else {
            queue.push_back((until, token, index));
        }
    }

    /// The log is open, has failed to open, or is removed.
    pub(crate) fn open_ended(&mut self, cx: &mut Cx<'_, '_>, status: PartitionStatus) {
        for (token, index) in std::mem::take(&mut self.until_open) {
            cx.complete_part(token, index, status);
        }
    }

    /// Completes the requests whose offsets the leader has reached.
    #[inline]
    pub(crate) fn leader_advanced(&mut self, cx: &mut Cx<'_, '_>, state: &State, moved: Moved) {
        let leader = state.leader().expect("only a leader acknowledges");
        complete_reached(cx, &mut self.until_appended, leader.appended());
        if moved.high_watermark {
            complete_reached(cx, &mut self.until_committed, leader.high_watermark());
        }
        self.log_start_advanced(cx, state);
    }

    /// Completes DeleteRecords requests once no in-sync replica has the records.
    #[inline]
    pub(crate) fn log_start_advanced(&mut self, cx: &mut Cx<'_, '_>, state: &State) {
        if self.awaits_log_start() {
            let start = state.leader().expect("DeleteRecords waits only on a leader").lowest_start();
            complete_reached(cx, &mut self.until_trimmed, start);
        }
    }

    pub(crate) fn trim_failed(&mut self, cx: &mut Cx<'_, '_>, code: ErrorCode) {
        fail_all(cx, &mut self.until_trimmed, code);
    }

    /// Fails all requests but those that wait for the log to open.
    pub(crate) fn leader_lost(&mut self, cx: &mut Cx<'_, '_>, code: ErrorCode) {
        fail_all(cx, &mut self.until_appended, code);
        fail_all(cx, &mut self.until_committed, code);
        fail_all(cx, &mut self.until_trimmed, code);
    }
}

/// Delays an operation until each of `waits` is reached, has failed, or `deadline` passes.
pub(crate) fn delay_until_all(
    cx: &mut Cx<'_, '_>,
    replicas: &mut Replicas,
    waits: impl ExactSizeIterator<Item = (LogId, WaitFor)>,
    deadline: Millis,
    operation: Callback<Vec<PartitionStatus>>,
) {
    let parts = cx.purgatory.open_parts(waits.len());
    let open = waits.len();
    let token = cx.purgatory.put(Waiting::Partitions { parts, open, operation }, Some(deadline));
    for (index, (log, wait)) in waits.enumerate() {
        if let Some(hosted) = replicas.hosted_mut(log) {
            hosted.waiters.add(cx, &hosted.state, wait, token, index);
        }
    }
}

fn complete_reached(cx: &mut Cx<'_, '_>, queue: &mut OffsetQueue, reached: Offset) {
    while let Some((_, token, index)) = queue.pop_front_if(|(until, _, _)| *until <= reached) {
        cx.complete_part(token, index, PartitionStatus::Done);
    }
}

fn fail_all(cx: &mut Cx<'_, '_>, queue: &mut OffsetQueue, code: ErrorCode) {
    for (_, token, index) in std::mem::take(queue) {
        cx.complete_part(token, index, PartitionStatus::Failed(code));
    }
}
