//! Leadership checks, which prevent stale reads. A deposed controller or partition leader may not know that it was
//! replaced, and would answer clients from outdated state. The controller therefore confirms its leadership with the
//! quorum before it responds (like Raft's read index), and a partition leader confirms with the controller.

use crate::broker::context::{Cx, Event};
use crate::broker::continuation::ControllerCall;
use crate::broker::purgatory::{Callback, Token, Waiting};
use crate::broker::{Connections, DeferredRequest, MetadataLog, Replicas};
use kq_base::types::{ConnId, LogId, Millis};
use kq_meta::isr_intent::{IsrOutcome, UNCHECKED_BROKER_EPOCH};
use kq_meta::{Command, IsrChange, Reply};
use kq_step::Effect;
use std::collections::VecDeque;

/// Maximum number of requests waiting for a check. Further requests close their connection.
const WAITING_MAX: usize = 10_000;
/// Timeout for confirming partition leadership.
const LEADER_CHECK_TIMEOUT_MS: Millis = 1_000;

/// Requests waiting for confirmation that this node is still the controller.
#[derive(Debug, Default)]
pub(crate) struct LeadershipChecks {
    last_check_id: u64,
    /// Deferred requests, each with the id of the check it waits for.
    requests: VecDeque<(u64, DeferredRequest)>,
    /// The same for operations in the purgatory.
    operations: VecDeque<(u64, Token)>,
}

impl LeadershipChecks {
    /// Drops the requests of a closed connection.
    pub(crate) fn disconnected(&mut self, conn: ConnId) {
        self.requests.retain(|(_, request)| request.conn != conn);
    }

    /// Defers a request until this node's controller leadership is confirmed or lost. It is then dispatched again.
    pub(crate) fn defer_until_confirmed(
        &mut self,
        cx: &mut Cx<'_, '_>,
        metadata: &mut MetadataLog,
        request: DeferredRequest,
    ) {
        if self.requests.len() >= WAITING_MAX {
            let reason = "too many requests are waiting for the controller".to_owned();
            return cx.out.push(Effect::close_invalid(request.conn, reason));
        }
        match self.start_check(cx, metadata) {
            Some(id) => self.requests.push_back((id, request)),
            None => cx.out.push(request.redispatch()),
        }
    }

    /// Asks the controller whether this node still leads the given partitions. `operation` gets the logs whose
    /// leadership was confirmed at some point after this call.
    pub(crate) fn confirm_partitions(
        cx: &mut Cx<'_, '_>,
        replicas: &Replicas,
        logs: &[LogId],
        operation: Callback<Vec<LogId>>,
    ) {
        // Propose the unchanged ISR: the controller rejects it if the leader has changed.
        let part = |log: &LogId| {
            let hosted = replicas.hosted(*log)?;
            let known = cx.image.partition(hosted.name.topic_id, hosted.name.partition)?;
            Some(IsrChange {
                topic: hosted.name.topic_id,
                partition: hosted.name.partition,
                leader_epoch: hosted.leader().ok()?.epoch,
                partition_epoch: known.partition_epoch,
                isr: known.isr.iter().map(|id| (*id, UNCHECKED_BROKER_EPOCH)).collect(),
                recovering: known.recovering,
            })
        };
        let (logs, parts) = logs.iter().filter_map(|log| Some((*log, part(log)?))).unzip();
        let command = Command::AlterPartition { broker: cx.node, epoch: cx.status.broker_epoch, parts };
        let deadline = cx.now.saturating_add(LEADER_CHECK_TIMEOUT_MS);
        cx.send_to_controller_until(deadline, command, ControllerCall::PartitionLeadership { logs, operation });
    }

    /// Handles the controller's reply to [`LeadershipChecks::confirm_partitions`].
    pub(crate) fn on_partitions_checked(
        &mut self,
        cx: &mut Cx<'_, '_>,
        metadata: &mut MetadataLog,
        logs: Vec<LogId>,
        operation: Callback<Vec<LogId>>,
        reply: Option<Reply>,
    ) {
        let Some(Reply::Altered(results)) = reply else { return cx.complete(operation, Vec::new()) };
        let outcomes = logs.into_iter().zip(results.into_iter().map(IsrOutcome::parse));
        let logs = outcomes
            .filter(|(_, outcome)| matches!(outcome, Ok(IsrOutcome::SameLeader(_))))
            .map(|(log, _)| log)
            .collect();
        if !cx.status.is_controller {
            return cx.complete(operation, logs);
        }
        // The reply may be from the local controller, which may itself be deposed.
        let Some(id) = self.start_check(cx, metadata) else { return cx.complete(operation, Vec::new()) };
        let waiting = Waiting::Controller(Box::new(ControllerCall::ControllerLeadership { logs, operation }));
        let token = cx.purgatory.put(waiting, Some(cx.now.saturating_add(LEADER_CHECK_TIMEOUT_MS)));
        self.operations.push_back((id, token));
    }

    /// `None` if the metadata log is not open.
    fn start_check(&mut self, cx: &mut Cx<'_, '_>, metadata: &mut MetadataLog) -> Option<u64> {
        self.last_check_id += 1;
        cx.emit(Event::DriveQuorum);
        metadata.confirm_leadership(self.last_check_id).then_some(self.last_check_id)
    }

    /// Check `id` is confirmed: releases the requests that wait on it or on an earlier one.
    pub(crate) fn on_confirmed(&mut self, cx: &mut Cx<'_, '_>, connections: &mut Connections, id: u64) {
        while let Some((_, token)) = self.operations.pop_front_if(|(check, _)| *check <= id) {
            cx.complete_command(token, Some(Reply::Done));
        }
        while let Some((_, request)) = self.requests.pop_front_if(|(check, _)| *check <= id) {
            connections.confirm_leadership(request.conn, request.slot);
            cx.out.push(request.redispatch());
        }
    }

    /// Controller leadership is lost: dispatches the requests again, so that they are forwarded, and fails the rest.
    pub(crate) fn abort(&mut self, cx: &mut Cx<'_, '_>) {
        cx.out.extend(self.requests.drain(..).map(|(_, request)| request.redispatch()));
        self.operations.drain(..).for_each(|(_, token)| cx.complete_command(token, None));
    }
}
