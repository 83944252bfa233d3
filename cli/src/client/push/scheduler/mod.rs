//! Decides which records to acquire, and when to send and retry them. It performs no I/O.
//!
//! Only a later record can show whether a failure is a record's own. So while nothing succeeds, the retries slow down
//! and new records do not, unless the receiver is known to be down. The [`Rule`] decides when a record is given up.

use super::concurrency::ConcurrencyLimit;
use super::endpoint::{Outcome, Response};
use super::message::Message;
use super::rule::{Cause, Failures, Group, Rule, Verdict};
use crate::records::share::RecordId;
use kq_base::limits::Backoff;
use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

/// The pause after a failure. [`Limits::backoff_max`] caps it.
const RETRY_BACKOFF: Backoff = Backoff::uncapped(100);
/// A batch is closed before it exceeds this size, unless it has a single record.
const BATCH_BYTES_MAX: usize = 1 << 20;
/// No records are acquired while those in memory have this size.
const HELD_BYTES_MAX: usize = 64 << 20;
/// While this many records wait for a retry, new records slow down as the retries do.
const FAILED_RECORDS_MAX: usize = 2_000;
/// After this many new requests have failed in a row, requests are spaced by the first [`RETRY_BACKOFF`].
const FAILED_REQUESTS_MAX: usize = 32;
/// A batch that fails this often is split, to find the record that causes it.
const BATCH_FAILURES_MAX: u32 = 3;

#[derive(Clone, Copy, Debug)]
pub struct Limits {
    pub in_flight_max: usize,
    /// Maximum number of records per request, if records are sent in batches.
    pub batch: Option<usize>,
    pub backoff_max: Duration,
    /// How long a record that blocks others may fail before it is released, if the user has set that.
    pub hold_max: Option<Duration>,
    /// Whether a refused record is rejected without evidence.
    pub rejects_immediately: bool,
    /// Whether records are acquired while a request runs. A slow command leaves them to the other members.
    pub acquires_ahead: bool,
}

pub(crate) struct Request {
    pub messages: Vec<Message>,
    /// The start of the current attempt, or the earliest start of the next one.
    start_at: Instant,
    /// The number of the current attempt, among those of all requests.
    attempt: u64,
    failures: Failures,
}

impl Request {
    fn new(messages: Vec<Message>, now: Instant) -> Request {
        Request { messages, start_at: now, attempt: 0, failures: Failures::default() }
    }

    /// Whether it has a record that has never failed, even in an earlier delivery.
    fn is_new(&self) -> bool {
        self.failures.count == 0 && self.messages.iter().any(|message| message.delivery_count <= 1)
    }

    /// Whether its only record has failed. A failed batch may still have good records.
    fn is_repeat(&self) -> bool {
        self.failures.count > 0 && self.messages.len() == 1
    }

    pub(crate) fn failures(&self) -> u32 {
        self.failures.count
    }

    fn bytes(&self) -> usize {
        self.messages.iter().map(Message::bytes).sum()
    }
}

/// The failures since the last success that were not a record's own.
#[derive(Default)]
struct Outage {
    latest: Option<Outcome>,
    /// New requests that failed.
    requests: usize,
    /// Rounds of concurrent requests that failed and lengthened the pause.
    rounds: u32,
    /// The end of the pause.
    resumes_at: Option<Instant>,
    /// Whether the pause also applies to new records.
    is_total: bool,
}

pub(crate) struct Scheduler {
    limits: Limits,
    concurrency: ConcurrencyLimit,
    rule: Rule,
    /// Records that have not been sent yet.
    unsent: VecDeque<Message>,
    unsent_bytes: usize,
    /// Requests with the same start time keep their order, so that the lowest offsets are sent first.
    retries: Vec<Request>,
    /// Unsent records and retries take turns, so that neither starves the other.
    prefers_retry: bool,
    in_flight: usize,
    in_flight_bytes: usize,
    /// No request starts before this time, even after a success.
    paused_until: Instant,
    outage: Outage,
    has_delivered: bool,
}

impl Scheduler {
    pub(crate) fn new(limits: Limits, now: Instant) -> Scheduler {
        Scheduler {
            limits,
            concurrency: ConcurrencyLimit::new(limits.in_flight_max, now),
            rule: Rule::new(limits.hold_max),
            unsent: VecDeque::new(),
            unsent_bytes: 0,
            retries: Vec::new(),
            prefers_retry: false,
            in_flight: 0,
            in_flight_bytes: 0,
            paused_until: now,
            outage: Outage::default(),
            has_delivered: false,
        }
    }

    /// Whether a request is in flight.
    pub(crate) fn is_busy(&self) -> bool {
        self.in_flight > 0
    }

    /// Ends all retries. Returns each record, and whether the receiver has accepted a later one.
    pub(crate) fn take_retries(&mut self) -> Vec<(Message, bool)> {
        let retries = std::mem::take(&mut self.retries).into_iter();
        let records = retries.flat_map(|request| {
            let is_overtaken = self.rule.is_overtaken(&request.failures);
            request.messages.into_iter().map(move |message| (message, is_overtaken))
        });
        records.collect()
    }

    /// Whether the receiver has taken a record, and has not failed since.
    pub(crate) fn is_receiver_working(&self) -> bool {
        self.has_delivered && self.outage.latest.is_none()
    }

    /// Whether the retries take turns, one per backoff.
    pub(crate) fn is_paused(&self) -> bool {
        self.outage.rounds > 1
    }

    /// Whether a failing record that blocks others is eventually released.
    pub(crate) fn releases_blockers(&self, group: &mut dyn Group) -> bool {
        self.rule.hold(group).is_some()
    }

    /// The number of records to acquire: enough for one more round of requests. Other instances get the rest.
    pub(crate) fn wanted(&self) -> usize {
        let batch = self.limits.batch.unwrap_or(1);
        let retry_bytes: usize = self.retries.iter().map(Request::bytes).sum();
        let is_unreachable = self.outage.latest == Some(Outcome::Unreachable);
        if self.unsent_bytes + self.in_flight_bytes + retry_bytes >= HELD_BYTES_MAX
            || (is_unreachable && (self.is_busy() || !self.retries.is_empty()))
        {
            return 0;
        }

        if !self.limits.acquires_ahead || !self.is_receiver_working() {
            // A record is also acquired during a retry, because slow retries can follow each other without a gap.
            let has_new_record = !self.unsent.is_empty() || (self.is_busy() && self.prefers_retry);
            return if has_new_record { 0 } else { batch };
        }

        let round = self.concurrency.get() * batch;
        // Waiting until half of the round is sent makes for fewer, larger fetches.
        if self.unsent.len() * 2 > round { 0 } else { round - self.unsent.len() }
    }

    pub(crate) fn add(&mut self, message: Message) {
        self.unsent_bytes += message.bytes();
        self.unsent.push_back(message);
    }

    /// The time after `now` at which a pause or a backoff ends.
    pub(crate) fn next_start(&self, now: Instant) -> Option<Instant> {
        let backoffs = self.retries.iter().map(|request| request.start_at);
        backoffs.chain([self.paused_until]).chain(self.outage.resumes_at).filter(|at| *at > now).min()
    }

    /// Returns a request that may start now. Records whose lock was lost are dropped: they are delivered again.
    pub(crate) fn start(&mut self, now: Instant, is_held: &dyn Fn(RecordId) -> bool) -> Option<Request> {
        let is_pausing = self.outage.resumes_at.is_some_and(|at| now < at);
        if now < self.paused_until || (is_pausing && self.outage.is_total) {
            return None;
        }
        while self.in_flight < self.concurrency.get() {
            // The records of a split batch go first, so that later records are left to confirm their failures.
            let split = self.retries.iter().position(|request| request.failures() == 0);
            let takes_retry = self.prefers_retry || self.unsent.is_empty();
            let due = split.or_else(|| self.due_retry(is_pausing, now).filter(|_| takes_retry));
            let mut request = match due {
                Some(index) => self.retries.remove(index),
                None => Request::new(self.take_batch()?, now),
            };
            self.prefers_retry = due.is_none();
            request.messages.retain(|message| is_held(message.id));
            if request.messages.is_empty() {
                continue;
            }

            request.attempt = self.rule.start(&mut request.failures);
            request.start_at = now;
            self.in_flight += 1;
            self.in_flight_bytes += request.bytes();
            return Some(request);
        }
        None
    }

    /// Returns what becomes of the request's records, and schedules their retry if that is the verdict.
    pub(crate) fn finish(
        &mut self,
        mut request: Request,
        response: &Response,
        now: Instant,
        group: &mut dyn Group,
    ) -> Verdict {
        self.in_flight -= 1;
        self.in_flight_bytes -= request.bytes();
        let is_single = request.messages.len() == 1;
        let is_refused = response.outcome == Outcome::Refused;
        if response.outcome == Outcome::Accepted {
            self.end_outage();
            self.rule.succeeded(request.attempt, &request.failures);
            self.concurrency.succeeded(request.start_at, now);
            return Verdict::Accept;
        }
        let is_invalid =
            response.outcome == Outcome::Invalid || (is_refused && is_single && self.limits.rejects_immediately);
        if is_invalid && group.may_give_up() {
            self.end_outage();
            return Verdict::Reject;
        }

        let cause = self.count_failure(&mut request, response, now);
        if is_single {
            let message = &request.messages[0];
            if cause == Cause::Record
                && let Some(verdict) = self.rule.blame(message, &request.failures, group)
            {
                return verdict;
            }
            if self.rule.unblocks(message.id, &mut request.failures, group, now) {
                return Verdict::Unblock;
            }
        } else if is_refused || (cause != Cause::Outage && request.failures() >= BATCH_FAILURES_MAX) {
            self.split(request, now);
            return Verdict::Retry;
        }
        self.retries.push(request);
        Verdict::Retry
    }

    fn end_outage(&mut self) {
        self.outage = Outage::default();
        self.has_delivered = true;
    }

    /// The index of the retry that has been due for longest. The first record of each partition may block the others,
    /// so a pause does not apply to it.
    fn due_retry(&self, is_pausing: bool, now: Instant) -> Option<usize> {
        let first_offsets = is_pausing.then(|| self.first_offsets());
        let can_start = |request: &Request| {
            let (partition, offset) = request.messages[0].id.position();
            !request.is_repeat() || first_offsets.as_ref().is_none_or(|first| first[&partition] == offset)
        };
        let due = self.retries.iter().enumerate().filter(|(_, request)| request.start_at <= now && can_start(request));
        due.min_by_key(|(_, request)| request.start_at).map(|(index, _)| index)
    }

    /// The lowest offset that waits for a retry, by partition.
    fn first_offsets(&self) -> BTreeMap<i32, i64> {
        let mut offsets = BTreeMap::new();
        for (partition, offset) in self.retries.iter().map(|request| request.messages[0].id.position()) {
            let first = offsets.entry(partition).or_insert(offset);
            *first = offset.min(*first);
        }
        offsets
    }

    /// Records a failure, and sets the time of the next attempt.
    fn count_failure(&mut self, request: &mut Request, response: &Response, now: Instant) -> Cause {
        let is_new = request.is_new();
        let is_repeat = request.is_repeat();
        let cause = self.rule.failed(&mut request.failures, is_new.then_some(request.attempt), response, now);
        // A record that returns from the broker is expected to fail again, which says little about the receiver.
        let has_returned = !is_new && request.failures() == 1;
        if cause == Cause::Outage || (cause == Cause::Unknown && !has_returned) {
            let failed_records: usize = self.retries.iter().map(|retry| retry.messages.len()).sum();
            self.outage.is_total = cause == Cause::Outage || failed_records >= FAILED_RECORDS_MAX;
            self.outage.requests += usize::from(is_new);
            self.slow_down(request, response.outcome, now);
            if is_repeat || self.outage.is_total {
                self.lengthen_pause(request, now);
            }
        }

        self.paused_until = self.paused_until.max(now + response.retry_after.unwrap_or_default());
        request.start_at = now + self.backoff(request.failures(), request.attempt);
        cause
    }

    /// Lowers the concurrency, and the rate after many failures. A few refusals are no sign of overload.
    fn slow_down(&mut self, request: &Request, outcome: Outcome, now: Instant) {
        if self.outage.requests >= FAILED_REQUESTS_MAX {
            self.paused_until = self.paused_until.max(now + self.backoff(1, 0));
        } else if outcome == Outcome::Refused && self.outage.latest.is_none() {
            return;
        }
        self.concurrency.failed(request.start_at, now);
        self.outage.latest = Some(outcome);
    }

    /// Pauses from the second failed round on. A request that started before the last pause ended begins no round.
    fn lengthen_pause(&mut self, request: &Request, now: Instant) {
        if self.outage.resumes_at.is_none_or(|at| request.start_at >= at) {
            let rounds = self.outage.rounds;
            let pause = if rounds == 0 { Duration::ZERO } else { self.backoff(rounds, request.attempt) };
            self.outage.resumes_at = Some(now + pause);
            self.outage.rounds = rounds.saturating_add(1);
        }
    }

    /// The pause after `failures` failures. `spread` shortens it by up to a quarter, so that requests that failed
    /// together are not retried together.
    fn backoff(&self, failures: u32, spread: u64) -> Duration {
        let full = RETRY_BACKOFF.delay(failures - 1).min(self.limits.backoff_max);
        full - full / 64 * (spread % 16) as u32
    }

    /// Sends the records of a batch one at a time, as new requests.
    fn split(&mut self, request: Request, now: Instant) {
        let failures = request.failures.after_split();
        let single = |message| Request { failures, ..Request::new(vec![message], now) };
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
