//! [`ProducerGaps`]: what the producer state of a replica's log may lack.
//!
//! A leader accepts any sequence from a producer that it does not know. So the replica remembers for which producers that
//! would be wrong, and keeps their later batches from overtaking the first one after a change of leader, a failed append or
//! a lack of memory.

use super::State;
use crate::broker::NodeState;
use kq_base::record::BatchHeader;
use kq_base::record::producer::Producers;
use kq_base::types::{ErrorCode, Millis, NodeId, ProducerId};
use kq_replica::Leader;
use std::collections::BTreeMap;

/// Maximum number of producers remembered whose first batch was rejected.
const REJECTED_PRODUCERS_MAX: usize = 10_000;
/// Time within which all batches that were in flight with a rejected one have arrived, in milliseconds.
pub(crate) const IN_FLIGHT_WINDOW_MS: Millis = 30_000;
/// The Java producer's default `request.timeout.ms`, and time for its retry. A batch that was sent to a dead host returns
/// only then.
const FIRST_BATCH_WAIT_MS: Millis = 35_000;
/// The time for a retry alone, once no former leader can have the batch. The clients' longest default back-off is 1 s.
const FIRST_BATCH_RETRY_MS: Millis = 2_000;

#[derive(Debug)]
pub(super) struct ProducerGaps {
    /// Producer state is complete for ids from this one up: such a producer has written nothing if it is unknown here.
    /// Ids are allocated in order, and no higher one had been allocated when the log was opened.
    complete_from: ProducerId,
    /// Idempotent producers that lost a batch to a failed append or because this node was not the leader yet. Kept
    /// until it leads.
    rejected: Producers,
    delayed: DelayedProducers,
    /// During a truncation, the producers of the records that the log has deleted. Their snapshot may be truncated too.
    kept: Option<Box<Producers>>,
}

impl Default for ProducerGaps {
    fn default() -> Self {
        ProducerGaps {
            complete_from: ProducerId::MAX,
            rejected: Producers::new(),
            delayed: DelayedProducers::default(),
            kept: None,
        }
    }
}

/// Which producers the state may lack.
impl ProducerGaps {
    /// Whether a producer may have written batches that the producer state lacks.
    pub(crate) fn may_lack(&self, producer: ProducerId) -> bool {
        producer < self.complete_from
    }

    /// `has_gap`: the state could not be rebuilt from all batches, because some are damaged.
    pub(crate) fn log_opened(&mut self, next_producer_id: ProducerId, has_gap: bool) {
        if self.complete_from == ProducerId::MAX || has_gap {
            self.complete_from = next_producer_id;
        }
    }

    /// The log may lack batches of any existing producer.
    pub(crate) fn batches_missed(&mut self, next_producer_id: ProducerId) {
        self.complete_from = self.complete_from.max(next_producer_id);
    }

    /// `kept` are the producers to restore afterwards. `loses_batches` means that no producer will resend the removed
    /// batches.
    pub(crate) fn truncation_begun(&mut self, kept: Option<Box<Producers>>, loses_batches: bool) {
        self.kept = kept;
        if loses_batches {
            self.complete_from = ProducerId::MAX;
        }
    }

    pub(crate) fn take_kept(&mut self) -> Option<Box<Producers>> {
        self.kept.take()
    }

    /// Expires the producers that have been idle for `expire_ms`, and returns whether there were any.
    pub(crate) fn expire_idle(&mut self, replica: &mut State, now: Millis, expire_ms: i64) -> bool {
        let highest = replica.expire_producers(now, expire_ms);
        if let Some(highest) = highest {
            self.producers_expired(highest);
        }
        highest.is_some()
    }

    /// Producers with IDs up to `highest` have expired, here or on the leader.
    pub(crate) fn producers_expired(&mut self, highest: ProducerId) {
        self.complete_from = self.complete_from.max(highest.saturating_add(1));
    }
}

/// The order of a producer's first batches.
impl ProducerGaps {
    /// The error for a batch that may have overtaken its producer's first batch, which is probably still in flight to
    /// the previous leader. The producer then retries in order.
    pub(crate) fn check_order(&mut self, state: &NodeState, replica: &State, batch: &BatchHeader) -> Option<ErrorCode> {
        let leader = replica.leader().ok()?;
        let is_answered = || have_former_leaders_answered(state, leader);
        self.delayed.check(state.now, batch, leader, self.complete_from, is_answered)
    }

    /// Records a producer's first batch that is rejected because this node is not the leader yet, so that later in-flight
    /// batches are not accepted ahead of it after the election.
    pub(crate) fn record_pre_leadership_batch(&mut self, now: Millis, replica: &State, batch: &[u8]) {
        // Bytes that are no batch name no producer.
        let Ok(header) = BatchHeader::peek(batch) else { return };
        if header.base_sequence != 0 || !matches!(replica, State::Opening | State::Following(_)) {
            return;
        }
        if self.rejected.len() >= REJECTED_PRODUCERS_MAX {
            self.expire_rejected(now);
        }
        if self.rejected.len() < REJECTED_PRODUCERS_MAX {
            self.rejected.apply_rejected(&header, now);
        }
    }

    /// A batch was rejected while there was no memory to remember its producer.
    pub(crate) fn rejected_without_memory(&mut self, now: Millis, producer: ProducerId) {
        let lowest = self.delayed.lowest_refused(now).map_or(producer, |lowest| lowest.min(producer));
        self.delayed.refused = Some((now, lowest));
    }

    /// Replaces the producers whose first batches the next leader must wait for.
    pub(crate) fn set_rejected(&mut self, rejected: Producers) {
        self.rejected = rejected;
    }

    /// Forgets the rejected batches whose successors can no longer be in flight.
    pub(crate) fn expire_rejected(&mut self, now: Millis) {
        self.rejected.expire(now, IN_FLIGHT_WINDOW_MS);
    }

    pub(crate) fn take_rejected(&mut self) -> Producers {
        std::mem::take(&mut self.rejected)
    }
}

/// Producers held back because their first batch may still be in flight: the lowest rejected sequence, and the time until
/// which all of their later batches are rejected.
#[derive(Debug, Default)]
struct DelayedProducers {
    held: BTreeMap<ProducerId, (i32, Millis)>,
    /// When a batch was last rejected while there was no memory to remember its producer, and the lowest ID of such producers.
    /// The refusal of new producers, whose IDs are the highest, then delays no older one.
    refused: Option<(Millis, ProducerId)>,
}

impl DelayedProducers {
    /// The lowest ID of a producer that may still have batches in flight behind one that was rejected without memory.
    fn lowest_refused(&self, now: Millis) -> Option<ProducerId> {
        let (at, lowest) = self.refused?;
        if now - at < IN_FLIGHT_WINDOW_MS { Some(lowest) } else { None }
    }

    /// The error for a batch that may have overtaken its producer's first batch, which is probably still in flight to
    /// the previous leader. The producer then retries in order. The leader knows all producers from `complete_from` up.
    /// `is_answered` is [`have_former_leaders_answered`].
    fn check(
        &mut self,
        now: Millis,
        batch: &BatchHeader,
        leader: &Leader,
        complete_from: ProducerId,
        is_answered: impl FnOnce() -> bool,
    ) -> Option<ErrorCode> {
        if batch.base_sequence <= 0 || leader.producers().get(batch.producer_id).is_some() {
            self.held.remove(&batch.producer_id);
            return None;
        }
        if batch.producer_id >= complete_from {
            return Some(ErrorCode::OutOfOrderSequenceNumber);
        }
        // The producer's state may instead have expired here. Such a producer would treat a sequence error as data
        // loss, so it is only delayed briefly. After the delay, the lowest rejected sequence is accepted first.
        // The delay counts from the first rejection, because the producer may learn of this leader long after its election.
        let has_refused = self.lowest_refused(now).is_some_and(|lowest| batch.producer_id >= lowest);
        let is_recent = has_refused || leader.took_over_within(now, IN_FLIGHT_WINDOW_MS);
        let is_remembered = |until: Millis| now < until.saturating_add(IN_FLIGHT_WINDOW_MS);
        let held = self.held.get(&batch.producer_id).copied().filter(|(_, until)| is_remembered(*until));
        if held.map_or(!is_recent, |(first, until)| until <= now && batch.base_sequence <= first) {
            self.held.remove(&batch.producer_id);
            return None;
        }
        let first = held.map_or(batch.base_sequence, |(first, _)| first.min(batch.base_sequence));
        let mut until = held.map_or(now.saturating_add(FIRST_BATCH_WAIT_MS), |(_, until)| until);
        if !has_refused && is_answered() {
            until = until.min(now.saturating_add(FIRST_BATCH_RETRY_MS));
        }
        if self.held.len() >= REJECTED_PRODUCERS_MAX {
            self.held.retain(|_, (_, until)| is_remembered(*until));
        }
        if self.held.len() < REJECTED_PRODUCERS_MAX || self.held.contains_key(&batch.producer_id) {
            self.held.insert(batch.producer_id, (first, until));
        }
        Some(ErrorCode::NotEnoughReplicas)
    }
}

/// Whether no broker can still hold a request from its time as the leader. Each replica must have stopped cleanly, or follow this
/// leader, which it does only after it has failed its waiting requests. A lost broker's clients wait even after its restart.
fn have_former_leaders_answered(state: &NodeState, leader: &Leader) -> bool {
    let since = state.now.saturating_sub(IN_FLIGHT_WINDOW_MS + FIRST_BATCH_WAIT_MS);
    let is_stopped = |node: NodeId| state.image.broker(node).is_none_or(|broker| broker.fenced);
    !state.departures.has_unclean_since(since)
        && leader.fetch_states().all(|(node, has_fetched)| has_fetched || is_stopped(node))
}
