//! [`Persister`]: takes a command to the coordinator of its share-partition, on this broker or another, and retries
//! while that coordinator is unavailable.

use super::coordinator::ShareCoordinator;
use crate::broker::peer_queue::{PeerCall, PeerQueue};
use crate::broker::purgatory::{Callback, map};
use crate::broker::{Cx, ReplicaManager};
use kq_base::limits::Backoff;
use kq_base::types::{ErrorCode, Millis};
use kq_share::{ShareError, SharePartitionKey, StateBatch, StateCommand, StateRequest, StateResult};
use std::collections::BTreeMap;
use std::mem::discriminant;

/// How long a call is retried. This outlasts the fencing of a failed broker, and leaves time for one more attempt
/// within a client's default request timeout.
const RETRY_MS_MAX: Millis = 15_000;
const RETRY_BACKOFF: Backoff = Backoff::new(10, 500);
/// Minimum interval between requests to create the state topic.
const CREATE_INTERVAL_MS: Millis = 1_000;

/// A command for the coordinator of a share-partition.
#[derive(Clone, Debug)]
pub(crate) struct StateCall {
    pub key: SharePartitionKey,
    pub(crate) command: StateRequest,
}

impl PeerCall for StateCall {
    type Output = StateResult;
    const ALLOWS_REORDERING: bool = true;

    fn lost(&self) -> StateResult {
        Err(ErrorCode::NetworkException.into())
    }

    /// A request names one group, and each command has its own API.
    fn conflicts_with(&self, other: &Self) -> bool {
        let kind = |call: &StateCall| match &call.command {
            StateRequest::Command(command) => Some(discriminant(command)),
            StateRequest::Reconcile(_) => None,
        };
        kind(self) != kind(other) || self.key.group != other.key.group
    }

    fn size_bytes(&self) -> usize {
        match &self.command {
            StateRequest::Command(StateCommand::Write(change)) => change.batches.len() * size_of::<StateBatch>(),
            StateRequest::Reconcile(log) => size_of_val(log.starts.as_slice()),
            _ => 0,
        }
    }
}

/// A call that has not completed yet.
#[derive(Debug)]
pub(crate) struct Attempt {
    call: StateCall,
    operation: Callback<StateResult>,
    retry_until: Millis,
    backoff_ms: Millis,
}

#[derive(Debug, Default)]
pub(crate) struct Persister {
    peers: PeerQueue<StateCall>,
    /// The calls that wait for a retry, by its time and a sequence number.
    retries: BTreeMap<(Millis, u64), Attempt>,
    last_sequence: u64,
    /// The earliest time of the next request to create the state topic.
    create_at: Millis,
}

impl Persister {
    /// The calls to other brokers.
    pub(crate) fn peers(&mut self) -> &mut PeerQueue<StateCall> {
        &mut self.peers
    }

    pub(crate) fn deadline(&self) -> Option<Millis> {
        let retry_at = self.retries.first_key_value().map(|((at, _), _)| *at);
        [self.peers.deadline(), retry_at].into_iter().flatten().min()
    }

    pub(crate) fn submit(
        &mut self,
        cx: &mut Cx<'_, '_>,
        coordinator: &mut ShareCoordinator,
        replicas: &mut ReplicaManager,
        call: StateCall,
        operation: Callback<StateResult>,
    ) {
        let retry_until = cx.now.saturating_add(RETRY_MS_MAX);
        self.send(cx, coordinator, replicas, Attempt { call, operation, retry_until, backoff_ms: 0 });
    }

    /// Sends the retries that are due.
    pub(crate) fn tick(
        &mut self,
        cx: &mut Cx<'_, '_>,
        coordinator: &mut ShareCoordinator,
        replicas: &mut ReplicaManager,
    ) {
        while let Some(attempt) = self.take_due(cx.now) {
            self.send(cx, coordinator, replicas, attempt);
        }
    }

    /// Completes a call, or schedules its retry.
    pub(crate) fn on_result(&mut self, cx: &mut Cx<'_, '_>, mut attempt: Attempt, result: StateResult) {
        let key = &attempt.call.key;
        let is_retriable = result.as_ref().is_err_and(|error| match error.code {
            ErrorCode::NotCoordinator
            | ErrorCode::CoordinatorNotAvailable
            | ErrorCode::CoordinatorLoadInProgress
            | ErrorCode::NetworkException => true,
            // One of the two brokers has not seen the topic's creation or deletion yet.
            ErrorCode::UnknownTopicOrPartition => cx.image.partition(key.topic_id, key.partition).is_some(),
            _ => false,
        });
        if !is_retriable {
            return cx.complete(attempt.operation, result);
        }
        attempt.backoff_ms = RETRY_BACKOFF.next_ms(attempt.backoff_ms);
        let retry_at = cx.now.saturating_add(attempt.backoff_ms);
        if retry_at > attempt.retry_until || cx.status.is_shut_down {
            return cx.complete(attempt.operation, Err(unavailable()));
        }
        self.last_sequence += 1;
        self.retries.insert((retry_at, self.last_sequence), attempt);
    }

    /// Fails the calls that wait for a retry, at shutdown.
    pub(crate) fn drain(&mut self, cx: &mut Cx<'_, '_>) {
        for attempt in std::mem::take(&mut self.retries).into_values() {
            cx.complete(attempt.operation, Err(unavailable()));
        }
    }

    fn take_due(&mut self, now: Millis) -> Option<Attempt> {
        self.retries.first_entry().filter(|entry| entry.key().0 <= now).map(|entry| entry.remove())
    }

    fn send(
        &mut self,
        cx: &mut Cx<'_, '_>,
        coordinator: &mut ShareCoordinator,
        replicas: &mut ReplicaManager,
        attempt: Attempt,
    ) {
        let call = attempt.call.clone();
        let operation: Callback<StateResult> = Box::new(attempt);
        match ShareCoordinator::locate(cx.image, &call.key) {
            Some(node) if node != cx.node => self.peers.push(node, call, operation),
            None if self.create_at <= cx.now => {
                self.create_at = cx.now.saturating_add(CREATE_INTERVAL_MS);
                let retry = |prepared: Result<(), ShareError>| Err(prepared.err().unwrap_or_else(unavailable));
                ShareCoordinator::ensure_topic(cx, map(operation, retry));
            }
            // If no coordinator is known, the local one refuses the call with the right error.
            _ => coordinator.submit(cx, replicas, &call.key, call.command, operation),
        }
    }
}

fn unavailable() -> ShareError {
    ShareError::new(ErrorCode::CoordinatorNotAvailable, "The share coordinator is not available.")
}
