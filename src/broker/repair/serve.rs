//! The calls between the replicas of a partition, and the checks that a reader's suspicion causes.

use super::{READ_BYTES_MAX, Repairs, repair_call, retry_interval_ms_max, send};
use crate::broker::peer_queue::PeerCall;
use crate::broker::replica_manager::PendingRestart;
use crate::broker::{Callback, Cx, HostedReplica, ReplicaManager, Replicas};
use kq_base::event::StorageError;
use kq_base::types::{ErrorCode, LogId, Millis, NodeId, Offset, Partition, TopicId};
use kq_step::ScrubCommand;
use std::collections::BTreeMap;
use std::ops::Range;

/// Maximum number of reads that wait for storage. Callers repeat theirs while a disk hangs.
const READS_MAX: usize = 64;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    /// Returns intact batches. CORRUPT_MESSAGE, OFFSET_OUT_OF_RANGE and OFFSET_NOT_AVAILABLE mean that the first offset
    /// is damaged, deleted, or not replicated yet.
    Read = 0,
    /// The caller has received a bad batch.
    Verify = 1,
    /// Asks whether the leader's whole log is intact. The result is a [`RecopyAnswer`].
    ApproveRecopy = 2,
    /// Returns a snapshot of the producers of the records below the first offset.
    Producers = 3,
}

#[derive(Debug)]
pub(crate) struct ReplicaCall {
    pub caller: NodeId,
    pub topic_id: TopicId,
    pub partition: Partition,
    pub action: Action,
    pub offsets: Range<Offset>,
}

pub(crate) type ReplicaResult = Result<Vec<u8>, ErrorCode>;

/// A leader's answer to [`Action::ApproveRecopy`], unless it refuses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RecopyAnswer {
    Approved,
    /// The leader is still checking its log, or it is another follower's turn.
    RetryLater,
}

impl RecopyAnswer {
    pub(super) fn parse(result: ReplicaResult) -> Result<RecopyAnswer, ErrorCode> {
        match result {
            Ok(_) => Ok(RecopyAnswer::Approved),
            Err(ErrorCode::OperationNotAttempted) => Ok(RecopyAnswer::RetryLater),
            Err(code) => Err(code),
        }
    }

    fn into_reply(self) -> ReplicaResult {
        match self {
            RecopyAnswer::Approved => Ok(Vec::new()),
            RecopyAnswer::RetryLater => Err(ErrorCode::OperationNotAttempted),
        }
    }
}

impl ReplicaCall {
    pub(super) fn new(cx: &Cx<'_, '_>, hosted: &HostedReplica, action: Action, offsets: Range<Offset>) -> Self {
        let name = &hosted.name;
        ReplicaCall { caller: cx.node, topic_id: name.topic_id, partition: name.partition, action, offsets }
    }
}

impl PeerCall for ReplicaCall {
    type Output = ReplicaResult;

    fn lost(&self) -> ReplicaResult {
        Err(ErrorCode::NetworkException)
    }

    fn conflicts_with(&self, _: &Self) -> bool {
        true
    }
}

#[derive(Debug, Default)]
pub(super) struct Server {
    reads: BTreeMap<u64, (LogId, Offset, Callback<ReplicaResult>)>,
    last_token: u64,
    /// Until when further suspicions are ignored, because readers repeat them with each attempt.
    quiet_until: BTreeMap<LogId, Millis>,
    approvals: BTreeMap<LogId, Approval>,
}

/// A leader's check of its whole log. It is for one follower, so that two do not leave the ISR together.
#[derive(Debug)]
struct Approval {
    follower: NodeId,
    offsets: Range<Offset>,
    /// `None` while the check runs.
    expires_at: Option<Millis>,
}

impl Server {
    /// The log's damage has changed, so earlier checks say nothing about it.
    pub(crate) fn forget(&mut self, log: LogId) {
        self.quiet_until.remove(&log);
        self.approvals.remove(&log);
    }
}

pub(super) fn is_up(cx: &Cx<'_, '_>, node: NodeId) -> bool {
    cx.image.broker(node).is_some_and(|broker| !broker.fenced)
}

impl Repairs {
    /// Has storage check offsets that a reader could not use.
    pub(crate) fn suspect(&mut self, cx: &mut Cx<'_, '_>, log: LogId, offsets: Range<Offset>) {
        if offsets.is_empty() || self.server.quiet_until.get(&log).is_some_and(|until| *until > cx.now) {
            return;
        }
        self.server.quiet_until.insert(log, Millis::MAX);
        send(cx, ScrubCommand::Verify { log, offsets });
    }

    /// Has the leader check the batch at a follower's fetch offset.
    pub(crate) fn report_bad_batch(
        &mut self,
        cx: &Cx<'_, '_>,
        replicas: &Replicas,
        log: LogId,
        leader: NodeId,
        offset: Offset,
    ) {
        if let Some(hosted) = replicas.hosted(log).filter(|_| is_up(cx, leader)) {
            let call = ReplicaCall::new(cx, hosted, Action::Verify, offset..offset.saturating_add(1));
            self.peers.push(leader, call, repair_call(|_, _, _, _| {}));
        }
    }

    pub(crate) fn request_producers(
        &mut self,
        cx: &mut Cx<'_, '_>,
        replicas: &mut ReplicaManager,
        restart: PendingRestart,
    ) {
        let Some(hosted) = replicas.table().hosted(restart.log) else { return };
        if !is_up(cx, restart.leader) {
            return replicas.restart_follower(cx, restart, Err(ErrorCode::InvalidRequest));
        }
        let call = ReplicaCall::new(cx, hosted, Action::Producers, restart.start..restart.start);
        self.peers.push(
            restart.leader,
            call,
            repair_call(move |_, cx, replicas, result| replicas.restart_follower(cx, restart, result)),
        );
    }

    pub(crate) fn serve(
        &mut self,
        cx: &mut Cx<'_, '_>,
        replicas: &Replicas,
        call: ReplicaCall,
        operation: Callback<ReplicaResult>,
    ) {
        let hosted = replicas.find(call.topic_id, call.partition).and_then(|log| replicas.hosted(log));
        let Some((view, _)) = hosted.and_then(HostedReplica::open_replica) else {
            return cx.complete(operation, Err(ErrorCode::NotLeaderOrFollower));
        };
        let log = view.log();
        let offsets = call.offsets.start..call.offsets.end.min(view.appended());
        let result = match call.action {
            Action::ApproveRecopy => {
                self.approve_recopy(cx, replicas, log, call.caller).and_then(RecopyAnswer::into_reply)
            }
            Action::Producers => Ok(view.producers().below(offsets.start).encode()),
            _ if offsets.start >= view.end() => Err(ErrorCode::OffsetNotAvailable),
            _ if offsets.start < view.start() || call.offsets.is_empty() => Err(ErrorCode::OffsetOutOfRange),
            _ if self.is_damaged_at(log, offsets.start) => Err(ErrorCode::CorruptMessage),
            Action::Verify => {
                self.suspect(cx, log, offsets);
                Ok(Vec::new())
            }
            Action::Read if offsets.is_empty() || self.server.reads.len() >= READS_MAX => {
                Err(ErrorCode::OperationNotAttempted)
            }
            Action::Read => {
                self.server.last_token += 1;
                let token = self.server.last_token;
                self.server.reads.insert(token, (log, offsets.start, operation));
                return send(cx, ScrubCommand::Read { token, log, offsets, bytes_max: READ_BYTES_MAX });
            }
        };
        cx.complete(operation, result);
    }

    pub(super) fn on_read(&mut self, cx: &mut Cx<'_, '_>, token: u64, result: Result<Vec<u8>, StorageError>) {
        let Some((log, offset, operation)) = self.server.reads.remove(&token) else { return };
        if result.is_err() {
            // Only confirmed damage counts as a missing copy. The caller's next round learns of it.
            self.suspect(cx, log, offset..offset + 1);
        }
        cx.complete(operation, result.map_err(|_| ErrorCode::KafkaStorageError));
    }

    pub(super) fn on_verified(&mut self, cx: &Cx<'_, '_>, log: LogId, offsets: &Range<Offset>, is_complete: bool) {
        let until = if is_complete { cx.now.saturating_add(retry_interval_ms_max(cx)) } else { cx.now };
        self.server.quiet_until.entry(log).and_modify(|quiet| *quiet = until);
        self.server.quiet_until.retain(|_, until| *until > cx.now);
        if let Some(approval) = self.server.approvals.get_mut(&log).filter(|approval| approval.offsets == *offsets) {
            approval.expires_at = Some(until);
        }
    }

    fn approve_recopy(
        &mut self,
        cx: &mut Cx<'_, '_>,
        replicas: &Replicas,
        log: LogId,
        follower: NodeId,
    ) -> Result<RecopyAnswer, ErrorCode> {
        let leader = replicas.leader_at(log, -1)?;
        if self.tasks.contains_key(&log) {
            return Err(ErrorCode::CorruptMessage);
        }
        let approvals = &mut self.server.approvals;
        approvals.retain(|_, approval| approval.expires_at.is_none_or(|at| at > cx.now));
        let approval = approvals.entry(log).or_insert_with(|| {
            let offsets = leader.start()..leader.high_watermark();
            send(cx, ScrubCommand::Verify { log, offsets: offsets.clone() });
            Approval { follower, offsets, expires_at: None }
        });
        if approval.follower != follower || approval.expires_at.is_none() {
            return Ok(RecopyAnswer::RetryLater);
        }
        // The follower needs time to leave the ISR.
        approval.expires_at = Some(cx.now.saturating_add(retry_interval_ms_max(cx)));
        Ok(RecopyAnswer::Approved)
    }

    fn is_damaged_at(&self, log: LogId, offset: Offset) -> bool {
        self.tasks.get(&log).is_some_and(|task| task.entries.iter().any(|entry| entry.range.contains(&offset)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pending_approval_is_no_refusal() {
        assert_eq!(RecopyAnswer::RetryLater.into_reply(), Err(ErrorCode::OperationNotAttempted));
        assert_eq!(RecopyAnswer::parse(Err(ErrorCode::CorruptMessage)), Err(ErrorCode::CorruptMessage));
        for answer in [RecopyAnswer::Approved, RecopyAnswer::RetryLater] {
            assert_eq!(RecopyAnswer::parse(answer.into_reply()), Ok(answer));
        }
    }
}
