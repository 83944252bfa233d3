//! Decides which records to acquire, send, retry and give up. It performs no I/O.
//!
//! A record that is retried for ever blocks its partition, because the broker hands out only a limited range of
//! offsets beyond it. But an outage of the receiver must not cost records, and any response can be the sign of one. So
//! a record is given up only with evidence that the receiver accepts others:
//!
//! | Response | Evidence | Result |
//! |---|---|---|
//! | [`Outcome::Refused`] | A later request is accepted, and the record is then refused again | Rejected |
//! | [`Outcome::Failed`] | Later requests are accepted, and it fails too often for chance to explain | Rejected |
//! | Any but [`Outcome::Unreachable`] | After [`Limits::hold_max`], its partition has stopped for it | Released |
//!
//! The last kind of evidence comes from the broker, so it outlasts a restart.
//!
//! Under key order, a failing record holds back those that could be the evidence. So
//! [`Scheduler::cancel_ordered_retry`] needs none for a refusal, or after [`Limits::hold_max`].

use super::concurrency::ConcurrencyLimit;
use super::endpoint::{Outcome, Response};
use super::history::History;
use super::message::Message;
use crate::client::share::{AcknowledgeType, RecordId};
use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// The pause after the first failure. It doubles with each further one.
const BACKOFF_INITIAL: Duration = Duration::from_millis(100);
/// A batch is closed before it exceeds this size, unless it has a single record.
const BATCH_BYTES_MAX: usize = 1 << 20;
/// No records are acquired while those in memory have this size.
const HELD_BYTES_MAX: usize = 64 << 20;
/// How many requests may wait for a retry before acquisition stops.
const RETRIES_MAX: usize = 64;
/// The same for a group with a back-off or key order. Its broker is kqd, on which holding a record uses no attempt.
const WAITING_RETRIES_MAX: usize = 1_000;
/// The number of requests in a row that find the receiver unavailable before acquisition stops.
const UNAVAILABLE_REQUESTS_MAX: usize = 4;
/// Beyond those limits, one new request follows this many failed rounds, in case only the held records fail.
const ROUNDS_PER_PROBE: u32 = 8;
/// The number of requests in a row that are refused before delivery slows down.
const REFUSED_REQUESTS_MAX: usize = 32;
/// A batch that fails this often is split, to find the record that causes it.
const BATCH_FAILURES_MAX: u32 = 3;
/// A record is rejected after at least this many failures of its own, and only if a run of that length is less
/// likely than [`CHANCE_MAX`] at the failure rate of recent first attempts.
const OWN_FAILURES_MIN: i32 = 10;
const CHANCE_MAX: f64 = 1e-9;

#[derive(Clone, Copy, Debug)]
pub struct Limits {
    pub in_flight_max: usize,
    /// Maximum number of records per request, if records are sent in batches.
    pub batch: Option<usize>,
    pub backoff_max: Duration,
    /// How long a record that blocks its partition may fail before it is released.
    pub hold_max: Duration,
    /// Whether a refused record is rejected without evidence.
    pub rejects_immediately: bool,
    /// Whether records are acquired while a request runs. A slow command leaves them to the other members.
    pub acquires_ahead: bool,
}

pub struct Request {
    pub messages: Vec<Message>,
    /// Orders requests by their first attempt.
    sequence: u64,
    /// The sequence number of the batch that this request was split from.
    batch_sequence: Option<u64>,
    /// The start of the current attempt, or the earliest start of the next one.
    start_at: Instant,
    failures: u32,
    /// Failures while the receiver accepted other records.
    own_failures: i32,
    /// The start of the current run of failures, other than [`Outcome::Unreachable`].
    failing_since: Option<Instant>,
    /// The start of the current run of failures that show no outage.
    suspect_since: Option<Instant>,
    /// The number of the current attempt, among those of all requests.
    attempt: u64,
    /// The number of attempts that had started when the current run of refusals began.
    refused_after: Option<u64>,
    /// Whether a refusal of the current attempt rejects the record.
    is_refusal_final: bool,
}

impl Request {
    fn new(messages: Vec<Message>, now: Instant) -> Request {
        Request {
            messages,
            sequence: 0,
            batch_sequence: None,
            start_at: now,
            failures: 0,
            own_failures: 0,
            failing_since: None,
            suspect_since: None,
            attempt: 0,
            refused_after: None,
            is_refusal_final: false,
        }
    }

    /// Whether its records have failed in an earlier delivery. Another failure then says little about the receiver.
    fn has_failed_before(&self) -> bool {
        self.messages.iter().all(|message| message.delivery_count > 1)
    }

    pub fn failures(&self) -> u32 {
        self.failures
    }

    /// The sequence number with which its records were first sent.
    fn first_sequence(&self) -> u64 {
        self.batch_sequence.unwrap_or(self.sequence)
    }

    fn bytes(&self) -> usize {
        self.messages.iter().map(Message::bytes).sum()
    }
}

/// The failures since the last success.
#[derive(Default)]
struct Outage {
    /// The latest outcome that slowed delivery down.
    cause: Option<Outcome>,
    /// Requests whose first attempt failed.
    requests: usize,
    /// Rounds of concurrent requests that failed, and their number when a record was last acquired.
    rounds: u32,
    probed_round: u32,
}

pub struct Scheduler {
    limits: Limits,
    concurrency: ConcurrencyLimit,
    history: History,
    /// Records that have not been sent yet.
    unsent: VecDeque<Message>,
    unsent_bytes: usize,
    /// Requests with the same start time keep their order, so that the lowest offsets are sent first.
    retries: Vec<Request>,
    /// Unsent records and retries take turns, so that neither starves the other.
    prefers_retry: bool,
    sequence: u64,
    attempts: u64,
    in_flight: usize,
    in_flight_bytes: usize,
    /// No request starts before this time.
    paused_until: Instant,
    /// When the latest round failed.
    failed_at: Instant,
    outage: Outage,
    has_delivered: bool,
    is_ordered: bool,
    has_backoff: bool,
}

impl Scheduler {
    pub fn new(limits: Limits, now: Instant) -> Scheduler {
        Scheduler {
            limits,
            concurrency: ConcurrencyLimit::new(limits.in_flight_max, now),
            history: History::default(),
            unsent: VecDeque::new(),
            unsent_bytes: 0,
            retries: Vec::new(),
            prefers_retry: false,
            sequence: 0,
            attempts: 0,
            in_flight: 0,
            in_flight_bytes: 0,
            paused_until: now,
            failed_at: now,
            outage: Outage::default(),
            has_delivered: false,
            is_ordered: false,
            has_backoff: false,
        }
    }

    pub fn set_waits(&mut self, is_ordered: bool, has_backoff: bool) {
        (self.is_ordered, self.has_backoff) = (is_ordered, has_backoff);
    }

    /// Whether a request is in flight.
    pub fn is_busy(&self) -> bool {
        self.in_flight > 0
    }

    /// Ends all retries. Returns each record, and whether the receiver has accepted a later one.
    pub fn take_retries(&mut self) -> Vec<(Message, bool)> {
        let retries = std::mem::take(&mut self.retries).into_iter();
        let records = retries.flat_map(|request| {
            let is_overtaken = self.history.has_accepted_since(request.first_sequence());
            request.messages.into_iter().map(move |message| (message, is_overtaken))
        });
        records.collect()
    }

    fn retries_max(&self) -> usize {
        if self.is_ordered || self.has_backoff { WAITING_RETRIES_MAX } else { RETRIES_MAX }
    }

    /// Whether the receiver has taken a record, and has not failed since.
    pub fn is_receiver_working(&self) -> bool {
        self.has_delivered && self.outage.cause.is_none()
    }

    /// Whether requests start only as probes, one per backoff.
    pub fn is_paused(&self) -> bool {
        self.outage.rounds > 1
    }

    /// The number of records to acquire: enough for one more round of requests. Other instances get the rest.
    pub fn wanted(&self) -> usize {
        let batch = self.limits.batch.unwrap_or(1);
        let retry_bytes: usize = self.retries.iter().map(Request::bytes).sum();
        if self.unsent_bytes + self.in_flight_bytes + retry_bytes >= HELD_BYTES_MAX
            || (!self.limits.acquires_ahead && (self.is_busy() || !self.unsent.is_empty()))
        {
            return 0;
        }
        if !self.is_receiver_working() {
            return if self.needs_probe() { batch } else { 0 };
        }
        let round = self.concurrency.get() * batch;
        // Waiting until half of the round is sent makes for fewer, larger fetches.
        if self.retries.len() >= self.retries_max() || self.unsent.len() * 2 > round {
            0
        } else {
            round - self.unsent.len()
        }
    }

    pub fn add(&mut self, message: Message) {
        self.outage.probed_round = self.outage.rounds;
        self.unsent_bytes += message.bytes();
        self.unsent.push_back(message);
    }

    /// The time after `now` at which a pause or a backoff ends.
    pub fn next_start(&self, now: Instant) -> Option<Instant> {
        self.retries.iter().map(|request| request.start_at).chain([self.paused_until]).filter(|at| *at > now).min()
    }

    /// Returns a request that may start now. Records whose lock was lost are dropped: they are delivered again.
    pub fn start(&mut self, now: Instant, is_held: &dyn Fn(RecordId) -> bool) -> Option<Request> {
        while self.in_flight < self.concurrency.get() && self.paused_until <= now {
            let oldest = self.retries.iter().enumerate().min_by_key(|(_, request)| request.start_at);
            let due = oldest.filter(|(_, request)| request.start_at <= now).map(|(index, _)| index);
            // During a pause, a new record is the better test of the receiver.
            let mut request = match due.filter(|_| (self.prefers_retry && !self.is_paused()) || self.unsent.is_empty())
            {
                Some(index) => self.retries.remove(index),
                None => Request::new(self.take_batch()?, now),
            };
            self.prefers_retry = !self.prefers_retry;
            request.messages.retain(|message| is_held(message.id));
            if request.messages.is_empty() {
                continue;
            }
            if request.failures == 0 {
                self.sequence += 1;
                request.sequence = self.sequence;
            }
            self.attempts += 1;
            (request.attempt, request.start_at) = (self.attempts, now);
            request.is_refusal_final = request.refused_after.is_some_and(|at| self.history.works_after_refusal(at));
            self.in_flight += 1;
            self.in_flight_bytes += request.bytes();
            return Some(request);
        }
        None
    }

    /// Returns how to acknowledge the request's records, or `None` if they will be sent again. `is_blocking` tells
    /// whether a partition has stopped for a record.
    pub fn finish(
        &mut self,
        mut request: Request,
        response: &Response,
        now: Instant,
        is_blocking: &mut dyn FnMut(RecordId) -> bool,
    ) -> Option<AcknowledgeType> {
        self.in_flight -= 1;
        self.in_flight_bytes -= request.bytes();
        let (outcome, is_first, is_single) = (response.outcome, request.failures == 0, request.messages.len() == 1);
        let is_refused = outcome == Outcome::Refused;
        if is_first && !is_refused && (outcome == Outcome::Accepted || !request.has_failed_before()) {
            self.history.record_first_attempt(request.sequence, outcome != Outcome::Accepted);
        }
        if outcome == Outcome::Accepted || (is_refused && self.limits.rejects_immediately) {
            (self.outage, self.has_delivered) = (Outage::default(), true);
        }
        if outcome == Outcome::Accepted {
            self.history.record_success(request.attempt);
            self.concurrency.succeeded(request.start_at, now);
            return Some(AcknowledgeType::Accept);
        }
        if is_refused && is_single && (request.is_refusal_final || self.limits.rejects_immediately) {
            return Some(AcknowledgeType::Reject);
        }
        if is_first || (is_refused && request.refused_after.is_none()) {
            self.history.record_new_failure(request.attempt);
        }
        self.outage.requests += usize::from(is_first);
        self.count_failure(&mut request, response, now);
        let is_overdue = request.failing_since.is_some_and(|since| now >= since + self.limits.hold_max);
        if !is_single {
            if is_refused || is_overdue || (outcome == Outcome::Failed && request.failures >= BATCH_FAILURES_MAX) {
                self.split(request, now);
                return None;
            }
        } else if outcome == Outcome::Failed && self.is_hopeless(&request) {
            return Some(AcknowledgeType::Reject);
        } else if is_overdue {
            if is_blocking(request.messages[0].id) {
                return Some(AcknowledgeType::Release);
            }
            request.failing_since = Some(now);
        }
        self.retries.push(request);
        None
    }

    /// Cancels the retry that [`Scheduler::finish`] has just scheduled, if its only record fails while the receiver
    /// accepts others and `can_release` agrees. The caller then releases the record.
    pub fn cancel_own_retry(&mut self, can_release: &mut dyn FnMut() -> bool) -> bool {
        let is_own = self.retries.last().is_some_and(|request| {
            request.messages.len() == 1
                && request.own_failures > 0
                && self.history.works_since(request.first_sequence())
        });
        is_own && can_release() && self.retries.pop().is_some()
    }

    /// Under key order, cancels the retry that [`Scheduler::finish`] has just scheduled, if its only record has failed
    /// for long enough outside an outage. The caller then releases the record.
    pub fn cancel_ordered_retry(&mut self, response: &Response, has_backoff: bool, now: Instant) -> bool {
        let has_evidence =
            self.retries.last().is_some_and(|request| self.history.works_since(request.first_sequence()));
        let blames_record = response.outcome == Outcome::Refused || (response.status.is_some() && has_evidence);
        let hold = match (blames_record, has_backoff) {
            (true, true) => Duration::ZERO,
            // The broker delivers the record again at once, so a brief fault would use all of its attempts.
            (true, false) => self.limits.backoff_max.min(self.limits.hold_max),
            (false, _) => self.limits.hold_max,
        };
        let is_due = self.retries.last().is_some_and(|request| {
            request.messages.len() == 1 && request.suspect_since.is_some_and(|since| now >= since + hold)
        });
        is_due && self.retries.pop().is_some()
    }

    /// Whether a new request should test the receiver. Few records are held meanwhile, because Kafka takes an attempt
    /// from each of them if kq stops.
    fn needs_probe(&self) -> bool {
        let outage = &self.outage;
        if self.in_flight > 0 || !self.unsent.is_empty() {
            return false;
        }
        if outage.cause == Some(Outcome::Unreachable) {
            return self.retries.is_empty();
        }
        let is_unavailable = outage.cause == Some(Outcome::Unavailable) && outage.requests >= UNAVAILABLE_REQUESTS_MAX;
        let is_full = is_unavailable || self.retries.len() >= self.retries_max();
        !is_full || self.retries.is_empty() || outage.rounds - outage.probed_round >= ROUNDS_PER_PROBE
    }

    /// Blames the record or the receiver for a failure, and sets the time of the next attempt.
    fn count_failure(&mut self, request: &mut Request, response: &Response, now: Instant) {
        let outcome = response.outcome;
        request.failures = request.failures.saturating_add(1);
        match outcome {
            Outcome::Failed if self.history.works_since(request.first_sequence()) => {
                request.own_failures = request.own_failures.saturating_add(1);
            }
            // The broker delivers such records before new ones, which a pause would keep from ever being tried.
            Outcome::Failed
                if request.has_failed_before()
                    && !response.is_outage()
                    && self.retries.len() + 1 < self.retries_max() => {}
            Outcome::Failed => self.slow_down(request.start_at, outcome, now),
            // Such a status is about one key, which must not stop the others.
            Outcome::Unavailable
                if self.is_ordered
                    && !response.is_outage()
                    && self.retries.len() < WAITING_RETRIES_MAX
                    && (matches!(response.status, Some(404 | 410))
                        || request.has_failed_before()
                        || self.history.works_since(request.first_sequence())) => {}
            // Other records go on at full speed, because one of them must succeed before this one is rejected.
            Outcome::Refused => {
                let is_stalled = request.failures > 1 && self.retries.len() + 1 >= self.retries_max();
                if is_stalled || self.outage.requests >= REFUSED_REQUESTS_MAX {
                    self.slow_down(request.start_at, outcome, now);
                }
            }
            _ => {
                request.own_failures = 0;
                self.slow_down(request.start_at, outcome, now);
            }
        }
        self.paused_until = self.paused_until.max(now + response.retry_after.unwrap_or_default());
        request.refused_after = (outcome == Outcome::Refused).then_some(request.refused_after.unwrap_or(self.attempts));
        request.failing_since = (outcome != Outcome::Unreachable).then_some(request.failing_since.unwrap_or(now));
        request.suspect_since = (!response.is_outage()).then_some(request.suspect_since.unwrap_or(now));
        request.start_at = now + self.backoff(request.failures, request.sequence);
    }

    fn is_hopeless(&self, request: &Request) -> bool {
        request.own_failures >= OWN_FAILURES_MIN
            && self.history.works_since(request.first_sequence())
            && self.history.failure_rate().powi(request.own_failures) < CHANCE_MAX
    }

    /// Lowers the concurrency. From the second failed round on, also pauses all requests.
    fn slow_down(&mut self, started_at: Instant, cause: Outcome, now: Instant) {
        self.concurrency.failed(started_at, now);
        self.outage.cause = Some(cause);
        if started_at >= self.failed_at {
            if self.outage.rounds > 0 {
                self.paused_until = self.paused_until.max(now + self.backoff(self.outage.rounds, self.sequence));
            }
            (self.outage.rounds, self.failed_at) = (self.outage.rounds.saturating_add(1), now);
        }
    }

    /// The pause after `failures` failures. `spread` shortens it by up to a quarter, so that requests that failed
    /// together are not retried together.
    fn backoff(&self, failures: u32, spread: u64) -> Duration {
        let full = BACKOFF_INITIAL.saturating_mul(2_u32.saturating_pow(failures - 1)).min(self.limits.backoff_max);
        full - full / 64 * (spread % 16) as u32
    }

    /// Sends the records of a batch one at a time, as new requests.
    fn split(&mut self, request: Request, now: Instant) {
        let batch_sequence = Some(request.sequence);
        let single = |message| Request { batch_sequence, ..Request::new(vec![message], now) };
        self.retries.extend(request.messages.into_iter().map(single));
    }

    fn take_batch(&mut self) -> Option<Vec<Message>> {
        let first = self.unsent.pop_front()?;
        let mut bytes = first.bytes();
        let mut batch = vec![first];
        while batch.len() < self.limits.batch.unwrap_or(1)
            && let Some(next) = self.unsent.front()
            && bytes + next.bytes() <= BATCH_BYTES_MAX
        {
            bytes += next.bytes();
            batch.extend(self.unsent.pop_front());
        }
        self.unsent_bytes -= bytes;
        Some(batch)
    }
}

#[cfg(test)]
mod tests;
