//! The retry rule: what becomes of a record after an attempt. It implements the table in `docs/queues.md`.
//!
//! Any failure can be the sign of an outage. So a record is given up only if the receiver declares it invalid, if it
//! fails while later records succeed, or if it blocks the records that could show that. Without a dead-letter topic, no
//! record is given up unless the user has said so.

use super::endpoint::{Outcome, Response};
use super::history::History;
use super::message::Message;
use crate::records::share::RecordId;
use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// The default of `--max-hold` in a group with a dead-letter topic.
const HOLD_DEFAULT: Duration = Duration::from_secs(120);
/// A record is rejected after at least this many failures of its own, and only if a run of that length is less
/// likely than [`CHANCE_MAX`] at the failure rate of recent first attempts.
const OWN_FAILURES_MIN: i32 = 10;
const CHANCE_MAX: f64 = 1e-9;
/// The number of released blockers that are recognized when they return. An older one is held again.
const BLOCKERS_MAX: usize = 1_000;

/// The facts about the share group that the rule needs. Each may cost a request to a broker.
pub(crate) trait Group {
    fn has_dead_letter_topic(&mut self) -> bool;
    /// Whether a failed record gets a dead letter, or the user lets it be dropped.
    fn may_give_up(&mut self) -> bool;
    fn orders_by_key(&mut self) -> bool;
    /// Whether a record that is released after this delivery returns after a back-off.
    fn can_back_off(&mut self, delivery_count: i16) -> bool;
    fn is_partition_blocked_by(&mut self, record: RecordId) -> bool;
    /// Whether records wait for their key in the partition of `record`.
    fn has_blocked_keys(&mut self, record: RecordId) -> bool;
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Verdict {
    Accept,
    /// Keep the lock and try again, which uses no delivery attempt.
    Retry,
    /// Release the record, so that it waits on the broker.
    BackOff,
    /// Release the record, because others wait for it.
    Unblock,
    Reject,
}

/// The failures of one request.
#[derive(Clone, Copy, Default)]
pub(crate) struct Failures {
    pub count: u32,
    /// Failures while the receiver accepted later records.
    own: i32,
    /// The number of attempts that had started at the first failure.
    first_after: Option<u64>,
    /// The number of the latest attempt.
    attempt: u64,
    /// The outcome of the latest failure, and the attempt after which a success calls for its confirmation.
    latest: Option<(u64, Outcome)>,
    /// The outcome of the previous attempt, if another request succeeded between that and the current one.
    to_confirm: Option<Outcome>,
    /// The start of the current run of failures that are not a [`Cause::Outage`].
    since: Option<Instant>,
}

impl Failures {
    /// The state with which the records of a failed batch start.
    pub(crate) fn after_split(&self) -> Failures {
        Failures { first_after: self.first_after, ..Failures::default() }
    }
}

/// The cause of a failure, as far as the responses show it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Cause {
    /// The receiver has accepted a later record.
    Record,
    /// The receiver is unreachable, or reports that it is down or overloaded.
    Outage,
    Unknown,
}

#[derive(Default)]
pub(crate) struct Rule {
    hold_max: Option<Duration>,
    history: History,
    attempts: u64,
    /// The partitions and offsets of the latest records with [`Verdict::Unblock`].
    blockers: VecDeque<(i32, i64)>,
    /// When the latest of them was added, unless a request has succeeded since.
    unblocked_at: Option<Instant>,
}

impl Rule {
    pub(crate) fn new(hold_max: Option<Duration>) -> Rule {
        Rule { hold_max, ..Rule::default() }
    }

    /// Returns the number of the attempt that starts.
    pub(crate) fn start(&mut self, failures: &mut Failures) -> u64 {
        let overtaken = failures.latest.filter(|(attempts, _)| self.history.has_accepted_after(*attempts));
        failures.to_confirm = overtaken.map(|(_, outcome)| outcome);
        self.attempts += 1;
        failures.attempt = self.attempts;
        self.attempts
    }

    /// Whether a request has succeeded that started after the first of these failures.
    pub(crate) fn is_overtaken(&self, failures: &Failures) -> bool {
        failures.first_after.is_some_and(|attempts| self.history.has_accepted_after(attempts))
    }

    pub(crate) fn succeeded(&mut self, attempt: u64, failures: &Failures) {
        if failures.count == 0 {
            self.history.record_first_attempt(attempt, false);
        }
        self.history.record_success(attempt);
        self.unblocked_at = None;
    }

    /// Adds a failure. `new_attempt` is its number if the request's records have never failed before.
    pub(crate) fn failed(
        &mut self,
        failures: &mut Failures,
        new_attempt: Option<u64>,
        response: &Response,
        now: Instant,
    ) -> Cause {
        let outcome = response.outcome;
        if let Some(attempt) = new_attempt.filter(|_| outcome != Outcome::Refused) {
            self.history.record_first_attempt(attempt, true);
        }
        let first_after = *failures.first_after.get_or_insert(self.attempts);
        let cause = match outcome {
            Outcome::Unreachable => Cause::Outage,
            _ if failures.to_confirm == Some(outcome) => Cause::Record,
            Outcome::Failed if self.history.works_after(first_after) => Cause::Record,
            _ if response.is_outage() => Cause::Outage,
            _ => Cause::Unknown,
        };

        failures.count = failures.count.saturating_add(1);
        failures.own = match outcome {
            Outcome::Failed => failures.own.saturating_add(i32::from(cause == Cause::Record)),
            _ => 0,
        };
        // Requests that run beside a retry were sent after the first failure, so their success counts.
        let after = if failures.count == 1 { self.attempts } else { failures.attempt };
        failures.latest = Some((after, outcome));
        failures.since = (cause != Cause::Outage).then_some(failures.since.unwrap_or(now));
        cause
    }

    /// The verdict on a single record whose latest failure was a [`Cause::Record`], unless it is to be kept.
    pub(crate) fn blame(&self, message: &Message, failures: &Failures, group: &mut dyn Group) -> Option<Verdict> {
        match failures.latest?.1 {
            Outcome::Refused if group.may_give_up() => Some(Verdict::Reject),
            Outcome::Failed if group.can_back_off(message.delivery_count) => Some(Verdict::BackOff),
            Outcome::Failed if self.is_hopeless(failures) && group.may_give_up() => {
                let can_reject = group.has_dead_letter_topic() || can_drop(message.id, failures, group);
                can_reject.then_some(Verdict::Reject)
            }
            _ => None,
        }
    }

    /// Whether to release a record because it has blocked its partition or its key for too long. The broker supplies
    /// that fact, so it outlasts a restart. An outage can look the same, so the rate is limited while nothing succeeds.
    pub(crate) fn unblocks(
        &mut self,
        record: RecordId,
        failures: &mut Failures,
        group: &mut dyn Group,
        now: Instant,
    ) -> bool {
        let Some(since) = failures.since else { return false };
        let Some(hold) = self.hold(group) else { return false };
        let has_returned = group.has_dead_letter_topic() && self.blockers.contains(&record.position());
        let waits_from = self.unblocked_at.map_or(since, |at| at.max(since));
        if !has_returned && now.saturating_duration_since(waits_from) < hold {
            return false;
        }

        let blocks_key = group.orders_by_key() && group.has_blocked_keys(record);
        if !blocks_key && !group.is_partition_blocked_by(record) {
            failures.since = Some(now);
            return false;
        }

        if !has_returned {
            self.blockers.truncate(BLOCKERS_MAX - 1);
            self.blockers.push_front(record.position());
            self.unblocked_at = Some(now);
        }
        true
    }

    /// How long a failing record may block others. `None` means that there is no limit.
    pub(crate) fn hold(&self, group: &mut dyn Group) -> Option<Duration> {
        if group.has_dead_letter_topic() {
            return Some(self.hold_max.unwrap_or(HOLD_DEFAULT));
        }
        self.hold_max.filter(|_| group.may_give_up() && !group.orders_by_key())
    }

    fn is_hopeless(&self, failures: &Failures) -> bool {
        failures.own >= OWN_FAILURES_MIN && self.history.failure_rate().powi(failures.own) < CHANCE_MAX
    }
}

/// An outage may have begun since the last success. A drop is final, so it waits for another success if one is possible.
fn can_drop(record: RecordId, failures: &Failures, group: &mut dyn Group) -> bool {
    !group.orders_by_key() && (failures.to_confirm.is_some() || group.is_partition_blocked_by(record))
}
