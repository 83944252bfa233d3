//! Decides which records to acquire, send, retry and give up. It performs no I/O.
//!
//! A record that is retried for ever blocks its partition, because the broker hands out only a limited range of
//! offsets beyond it. But an outage of the receiver must not cost records. So a record is rejected only if the receiver
//! accepted records that were sent after it, and it has failed too often for chance to explain. Without such
//! evidence, it is released after [`Limits::hold_max`], and the group's delivery limit ends the retries.

use super::concurrency::ConcurrencyLimit;
use super::endpoint::{Outcome, Response};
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
/// How many requests may wait for a retry before acquisition stops, and the same while the receiver is unavailable.
const RETRIES_MAX: usize = 64;
const RETRIES_WHILE_UNAVAILABLE_MAX: usize = 4;
/// A batch that fails this often is split, to find the record that causes it.
const BATCH_FAILURES_MAX: u32 = 3;
/// The number of first attempts whose outcome shows that the receiver works, or that it does not.
const EVIDENCE_REQUESTS: usize = 3;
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
    /// How long a record may fail for an unknown reason before it is released.
    pub hold_max: Duration,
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
    /// The start of the current run of [`Outcome::Failed`].
    failing_since: Option<Instant>,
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
        }
    }

    /// The sequence number with which its records were first sent.
    fn first_sequence(&self) -> u64 {
        self.batch_sequence.unwrap_or(self.sequence)
    }

    fn bytes(&self) -> usize {
        self.messages.iter().map(Message::bytes).sum()
    }
}

/// The outcomes of recent first attempts. Retries are left out, because failing records dominate them.
#[derive(Default)]
struct History {
    /// One bit per attempt, set for a failure. The lowest bit is the latest.
    failures: u64,
    attempts: u32,
    /// The highest sequence numbers that succeeded, ascending.
    accepted: [u64; EVIDENCE_REQUESTS],
}

impl History {
    fn record(&mut self, sequence: u64, has_failed: bool) {
        self.failures = (self.failures << 1) | u64::from(has_failed);
        self.attempts = (self.attempts + 1).min(u64::BITS);
        if !has_failed {
            self.accepted[0] = self.accepted[0].max(sequence);
            self.accepted.sort_unstable();
        }
    }

    /// Whether the receiver accepted requests that started after request `sequence`, and has not begun to fail since.
    fn works_since(&self, sequence: u64) -> bool {
        self.accepted[0] > sequence && (self.failures.trailing_ones() as usize) < EVIDENCE_REQUESTS
    }

    fn failure_rate(&self) -> f64 {
        f64::from(self.failures.count_ones()) / f64::from(self.attempts.max(1))
    }
}

pub struct Scheduler {
    limits: Limits,
    concurrency: ConcurrencyLimit,
    history: History,
    /// Records that have not been sent yet.
    unsent: VecDeque<Message>,
    /// Requests with the same start time keep their order, so that the lowest offsets are sent first.
    retries: Vec<Request>,
    /// Unsent records and retries take turns, so that neither starves the other.
    prefers_retry: bool,
    sequence: u64,
    in_flight: usize,
    in_flight_bytes: usize,
    /// No request starts before this time.
    paused_until: Instant,
    /// Rounds of requests that failed since the last success, and when the latest failed.
    failed_rounds: u32,
    failed_at: Instant,
    is_unavailable: bool,
}

impl Scheduler {
    pub fn new(limits: Limits, now: Instant) -> Scheduler {
        Scheduler {
            limits,
            concurrency: ConcurrencyLimit::new(limits.in_flight_max, now),
            history: History::default(),
            unsent: VecDeque::new(),
            retries: Vec::new(),
            prefers_retry: false,
            sequence: 0,
            in_flight: 0,
            in_flight_bytes: 0,
            paused_until: now,
            failed_rounds: 0,
            failed_at: now,
            is_unavailable: false,
        }
    }

    /// The number of records to acquire: enough for one more round of requests. Other instances get the rest.
    pub fn wanted(&self) -> usize {
        let round = self.concurrency.get() * self.limits.batch.unwrap_or(1);
        let retries_max = if self.is_unavailable { RETRIES_WHILE_UNAVAILABLE_MAX } else { RETRIES_MAX };
        let waiting = self.unsent.iter().map(Message::bytes).chain(self.retries.iter().map(Request::bytes));
        let is_full =
            self.retries.len() >= retries_max || waiting.sum::<usize>() + self.in_flight_bytes >= HELD_BYTES_MAX;
        // Waiting until half of the round is sent makes for fewer, larger fetches.
        if is_full || self.unsent.len() * 2 > round { 0 } else { round - self.unsent.len() }
    }

    pub fn add(&mut self, message: Message) {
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
            let mut request = match due.filter(|_| self.prefers_retry || self.unsent.is_empty()) {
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
            request.start_at = now;
            self.in_flight += 1;
            self.in_flight_bytes += request.bytes();
            return Some(request);
        }
        None
    }

    /// Returns how to acknowledge the request's records, or `None` if they will be sent again.
    pub fn finish(&mut self, mut request: Request, response: &Response, now: Instant) -> Option<AcknowledgeType> {
        self.in_flight -= 1;
        self.in_flight_bytes -= request.bytes();
        let has_failed = matches!(response.outcome, Outcome::Failed | Outcome::Unavailable);
        if request.failures == 0 {
            self.history.record(request.sequence, has_failed);
        }
        if has_failed {
            request.failures = request.failures.saturating_add(1);
            return self.retry(request, response, now);
        }
        (self.failed_rounds, self.is_unavailable) = (0, false);
        if response.outcome == Outcome::Accepted {
            self.concurrency.succeeded(request.start_at, now);
            Some(AcknowledgeType::Accept)
        } else if request.messages.len() == 1 {
            Some(AcknowledgeType::Reject)
        } else {
            self.split(request, now);
            None
        }
    }

    fn retry(&mut self, mut request: Request, response: &Response, now: Instant) -> Option<AcknowledgeType> {
        let is_ambiguous = response.outcome == Outcome::Failed;
        if is_ambiguous && self.history.works_since(request.first_sequence()) {
            request.own_failures = request.own_failures.saturating_add(1);
        } else {
            self.slow_down(request.start_at, !is_ambiguous, now);
        }
        self.paused_until = self.paused_until.max(now + response.retry_after.unwrap_or_default());
        request.failing_since = is_ambiguous.then(|| request.failing_since.unwrap_or(now));
        request.start_at = now + self.backoff(request.failures, request.sequence);
        if request.messages.len() > 1 {
            if is_ambiguous && request.failures >= BATCH_FAILURES_MAX {
                self.split(request, now);
                return None;
            }
        } else if is_ambiguous && self.is_hopeless(&request) {
            return Some(AcknowledgeType::Reject);
        } else if request.failing_since.is_some_and(|since| now >= since + self.limits.hold_max) {
            return Some(AcknowledgeType::Release);
        }
        self.retries.push(request);
        None
    }

    fn is_hopeless(&self, request: &Request) -> bool {
        request.own_failures >= OWN_FAILURES_MIN
            && self.history.works_since(request.first_sequence())
            && self.history.failure_rate().powi(request.own_failures) < CHANCE_MAX
    }

    /// Lowers the concurrency. From the second failed round on, also pauses all requests.
    fn slow_down(&mut self, started_at: Instant, is_unavailable: bool, now: Instant) {
        self.concurrency.failed(started_at, now);
        self.is_unavailable = is_unavailable;
        if started_at >= self.failed_at {
            if self.failed_rounds > 0 {
                self.paused_until = self.paused_until.max(now + self.backoff(self.failed_rounds, self.sequence));
            }
            (self.failed_rounds, self.failed_at) = (self.failed_rounds.saturating_add(1), now);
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
        Some(batch)
    }
}

#[cfg(test)]
mod tests {
    use super::AcknowledgeType::{Accept, Reject, Release};
    use super::*;

    const HOUR_S: u64 = 3600;

    #[derive(Default)]
    struct Run {
        /// The acknowledgement of each record.
        results: Vec<Option<AcknowledgeType>>,
        requests: usize,
        held_max: usize,
    }

    impl Run {
        fn not_accepted(&self) -> Vec<(usize, Option<AcknowledgeType>)> {
            self.results.iter().copied().enumerate().filter(|(_, result)| *result != Some(Accept)).collect()
        }
    }

    /// Delivers records 0 to 249 for three simulated hours. As on a broker, only 100 offsets from the first
    /// unacknowledged one can be acquired. `receiver` is given the second and the request's records.
    fn run(batch: Option<usize>, receiver: &mut dyn FnMut(u64, &[u8]) -> Outcome) -> Run {
        let limits = Limits {
            in_flight_max: 8,
            batch,
            backoff_max: Duration::from_secs(30),
            hold_max: Duration::from_secs(2 * HOUR_S),
        };
        let start = Instant::now();
        let mut scheduler = Scheduler::new(limits, start);
        let (mut run, mut next) = (Run { results: vec![None; 250], ..Run::default() }, 0_usize);
        for second in 0..3 * HOUR_S {
            let Some(first_open) = run.results.iter().position(Option::is_none) else { break };
            let end = (next + scheduler.wanted()).min(first_open + 100).min(run.results.len());
            (next..end).for_each(|index| scheduler.add(Message { body: vec![index as u8], ..Message::default() }));
            next = end;
            run.held_max = run.held_max.max(run.results[..next].iter().filter(|result| result.is_none()).count());
            let now = start + Duration::from_secs(second);
            let requests: Vec<Request> = std::iter::from_fn(|| scheduler.start(now, &|_| true)).collect();
            assert!(requests.len() <= limits.in_flight_max);
            for request in requests {
                let records: Vec<u8> = request.messages.iter().map(|message| message.body[0]).collect();
                let outcome = receiver(second, &records);
                let response = Response { outcome, retry_after: None, description: String::new() };
                let result = scheduler.finish(request, &response, now + Duration::from_millis(1));
                records.iter().for_each(|index| run.results[usize::from(*index)] = result);
                run.requests += 1;
            }
        }
        run
    }

    #[test]
    fn an_outage_of_an_hour_costs_no_record_and_few_requests() {
        for (outcome, held_max) in [(Outcome::Unavailable, 24), (Outcome::Failed, 80)] {
            let run =
                run(None, &mut |second, _| if (8..HOUR_S).contains(&second) { outcome } else { Outcome::Accepted });
            assert_eq!(run.not_accepted(), []);
            assert!(run.requests < 450 && run.held_max <= held_max, "{} {}", run.requests, run.held_max);
        }
    }

    #[test]
    fn frequent_random_failures_cost_no_record() {
        let mut random = 1_u64;
        let run = run(None, &mut |_, _| {
            random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            if random >> 62 == 0 { Outcome::Accepted } else { Outcome::Failed }
        });
        assert!(run.results.contains(&Some(Accept)) && !run.results.contains(&Some(Reject)));
    }

    #[test]
    fn a_record_that_always_fails_is_given_up_alone() {
        for batch in [None, Some(10), Some(200)] {
            for outcome in [Outcome::Failed, Outcome::Refused] {
                let run = run(batch, &mut |_, records| if records.contains(&5) { outcome } else { Outcome::Accepted });
                assert_eq!(run.not_accepted(), [(5, Some(Reject))], "{batch:?} {outcome:?}");
            }
        }
        // Nothing follows the last record, so its failures look like an outage.
        let run = run(None, &mut |_, records| if records == [249] { Outcome::Failed } else { Outcome::Accepted });
        assert_eq!(run.not_accepted(), [(249, Some(Release))]);
    }

    #[test]
    fn retry_after_pauses_all_requests_and_lost_locks_end_retries() {
        let (now, pause) = (Instant::now(), Duration::from_secs(60));
        let limits = Limits { in_flight_max: 8, batch: None, backoff_max: BACKOFF_INITIAL, hold_max: pause };
        let mut scheduler = Scheduler::new(limits, now);
        (0..2).for_each(|_| scheduler.add(Message::default()));
        let request = scheduler.start(now, &|_| true).unwrap();
        let response = Response { outcome: Outcome::Unavailable, retry_after: Some(pause), description: String::new() };
        assert_eq!(scheduler.finish(request, &response, now), None);
        assert!(scheduler.start(now + pause / 2, &|_| true).is_none());
        assert!(scheduler.start(now + pause, &|_| false).is_none());
        assert!(scheduler.unsent.is_empty() && scheduler.retries.is_empty());
    }
}
