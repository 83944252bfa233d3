//! Delivers the records of a share group to a receiver: the HTTP service of `kq push`, or the command of `--exec`.
//!
//! One thread polls the share consumer and asks the [`Scheduler`] which requests to start. Each request runs on a
//! thread of its own. A failed request is retried while its records stay locked, so an outage of the receiver uses no
//! delivery attempts, and the backlog stays on the brokers. The module [`rule`] decides when the retries end.

mod command;
mod concurrency;
mod endpoint;
mod history;
mod message;
mod rule;
mod scheduler;

pub use command::{ShellCommand, parse_reject_exit_code};
pub use endpoint::{Endpoint, extra_headers, signing_key};
pub use scheduler::Limits;

use crate::admin::share::group::ShareGroup;
use crate::records::registry::{Decoded, Decoder};
use crate::records::share::{AcknowledgeType, RecordId, ShareConsumer, ShareRecord};
use endpoint::{Outcome, Response};
use kq_base::limits::Backoff;
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Reporter;
use kq_cli_base::wait::{self, Wait};
use message::Message;
use rule::{Group, Verdict};
use scheduler::{Request, Scheduler};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::channel;
use std::time::{Duration, Instant};

/// Interval between checks for a signal.
const POLL_TIMEOUT: Duration = Duration::from_millis(100);
/// The pause before a failed request to the schema registry is repeated.
const REGISTRY_BACKOFF: Duration = Duration::from_millis(500);
/// The pause before failed records are released, if the group has no backoff of its own. It doubles up to 16 times.
const RELEASE_BACKOFF: Backoff = Backoff::new(1_000, 1_000 << 16);
/// Minimum interval between warnings about retries.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

/// A retry after this many failures does not postpone the idle timeout, so that a worker with one ends during an outage.
const ACTIVE_FAILURES_MAX: u32 = 4;

const UNBLOCK_ADVICE: &str =
    "fix that, or set the group config errors.deadletterqueue.topic.name to let later records pass";

pub trait Receiver: Sync {
    /// Makes one attempt, and waits for its result.
    ///
    /// # Errors
    /// No attempt can succeed, so delivery ends.
    fn deliver(&self, messages: &[Message], earlier_failures: u32) -> Result<Response, Failure>;
}

impl Receiver for Endpoint {
    fn deliver(&self, messages: &[Message], _: u32) -> Result<Response, Failure> {
        Ok(self.post(messages, messages[0].is_line))
    }
}

/// When delivery ends.
pub struct Ending<'a> {
    pub stop: &'a AtomicBool,
    pub attempts_max: Option<u64>,
    pub idle_timeout: Option<Duration>,
}

#[derive(Default)]
pub struct Totals {
    pub attempts: u64,
    pub accepted: usize,
    pub rejected: usize,
    /// Whether the idle timeout has ended the run.
    pub is_idle: bool,
}

/// Delivers records until the `ending`, and then waits for the requests in flight.
///
/// # Errors
/// The consumer or the receiver fails, or a thread cannot be started.
pub fn run(
    reporter: &dyn Reporter,
    (consumer, group, topic): (&ShareConsumer, &mut ShareGroup, &str),
    (receiver, decoder): (&dyn Receiver, &mut Decoder),
    limits: Limits,
    ending: &Ending<'_>,
    totals: &mut Totals,
) -> Result<(), Failure> {
    let scheduler = Scheduler::new(limits, Instant::now());
    let active_at = Instant::now();
    let mut pusher =
        Pusher { reporter, consumer, group, topic, scheduler, totals, active_at, warned_at: None, is_paused: false };
    pusher.check_order();
    let attempts_max = ending.attempts_max.unwrap_or(u64::MAX);
    let (sender, responses) = channel::<(Request, Result<Response, Failure>, Instant)>();
    let result = std::thread::scope(|scope| -> Result<(), Failure> {
        while !ending.stop.load(Ordering::Relaxed) && pusher.totals.attempts < attempts_max {
            responses.try_iter().try_for_each(|(request, response, at)| pusher.take(request, response, at))?;
            let now = Instant::now();
            pusher.totals.is_idle = !pusher.scheduler.is_busy()
                && ending.idle_timeout.is_some_and(|timeout| now >= pusher.active_at + timeout);
            if pusher.totals.is_idle {
                break;
            }
            while let Some(request) = pusher.scheduler.start(now, &|id| consumer.holds(id)) {
                let sender = sender.clone();
                let attempt = move || {
                    let response = receiver.deliver(&request.messages, request.failures());
                    let _ = sender.send((request, response, Instant::now()));
                    consumer.wake();
                };
                let spawned = std::thread::Builder::new().spawn_scoped(scope, attempt);
                spawned.map_err(|error| {
                    Failure::new("THREAD", "cannot start a request thread").because(error).hint("lower --max-in-flight")
                })?;
                pusher.totals.attempts += 1;
            }
            let timeout = pusher.scheduler.next_start(now).map_or(POLL_TIMEOUT, |at| (at - now).min(POLL_TIMEOUT));
            consumer.allow_whole_batches(limits.acquires_ahead && pusher.scheduler.is_receiver_working());
            let wanted = if pusher.totals.attempts < attempts_max { pusher.scheduler.wanted() } else { 0 };
            consumer.poll(reporter, wanted, timeout, &mut |record| {
                if let Some(decoded) = decode(reporter, decoder, &record, ending.stop) {
                    pusher.add(&record, &decoded, limits.batch.is_some());
                }
                Ok(())
            })?;
        }
        // Acquire no more. Records that were not sent are released when the consumer closes.
        consumer.poll(reporter, 0, Duration::ZERO, &mut |_| Ok(()))
    });
    let rest = responses.try_iter().try_for_each(|(request, response, at)| pusher.take(request, response, at));
    if !ending.stop.load(Ordering::Relaxed) && result.is_ok() && rest.is_ok() {
        pusher.return_failed(limits.backoff_max, ending.stop);
    }
    result.and(rest)
}

/// Decodes a record, and keeps its lock for as long as the registry fails. Returns `None` if `stop` is set meanwhile.
fn decode(
    reporter: &dyn Reporter,
    decoder: &mut Decoder,
    record: &ShareRecord<'_>,
    stop: &AtomicBool,
) -> Option<Decoded> {
    let topic = record.data.topic;
    let mut warned_at = None::<Instant>;
    let wait = Wait::every(REGISTRY_BACKOFF).stop_on(stop);
    while !wait.is_interrupted() {
        match decoder.decode(reporter, topic, record.data.record) {
            Ok(decoded) => return Some(decoded),
            Err(failure) if warned_at.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) => {
                warned_at = Some(Instant::now());
                reporter
                    .warn(&format!("delivery is paused at {topic}{}, and no attempts are used: {failure}", record.id));
            }
            Err(_) => wait.pause(),
        }
    }
    None
}

/// A share group with the topic that this member reads.
struct Subscription<'a> {
    group: &'a mut ShareGroup,
    topic: &'a str,
}

impl Group for Subscription<'_> {
    fn has_dead_letter_topic(&mut self) -> bool {
        self.group.has_dead_letter_topic()
    }

    fn may_give_up(&mut self) -> bool {
        self.group.may_give_up()
    }

    fn orders_by_key(&mut self) -> bool {
        self.group.orders_by_key()
    }

    fn can_back_off(&mut self, delivery_count: i16) -> bool {
        self.group.has_backoff() && self.group.is_last_delivery(delivery_count) == Some(false)
    }

    fn is_partition_blocked_by(&mut self, record: RecordId) -> bool {
        self.group.is_blocked_by(self.topic, record)
    }

    fn has_blocked_keys(&mut self, record: RecordId) -> bool {
        self.group.has_blocked_keys(self.topic, record)
    }
}

struct Pusher<'a> {
    reporter: &'a dyn Reporter,
    consumer: &'a ShareConsumer,
    group: &'a mut ShareGroup,
    topic: &'a str,
    scheduler: Scheduler,
    totals: &'a mut Totals,
    /// When a record last arrived, succeeded, or failed one of its first attempts.
    active_at: Instant,
    warned_at: Option<Instant>,
    /// Whether a pause was reported, and its end was not.
    is_paused: bool,
}

impl Pusher<'_> {
    /// Returns whether the group has key order.
    fn check_order(&mut self) -> bool {
        let is_ordered = self.group.orders_by_key();
        self.consumer.set_ordered(is_ordered);
        is_ordered
    }

    /// Ends the retries of a worker that runs for a short time. A failed record uses an attempt if a later one has
    /// succeeded, or if the limit on attempts has left no chance to find that out. Otherwise each such worker would
    /// begin with it, and none would give it up. Only a later success lets that drop the record.
    fn return_failed(&mut self, backoff_max: Duration, stop: &AtomicBool) {
        let mut failed = self.scheduler.take_retries();
        let kept = failed.extract_if(.., |(_, is_overtaken)| self.totals.is_idle && !*is_overtaken).count();
        if kept > 0 {
            self.reporter
                .warn(&format!("failed records stay in the queue, because no later one has succeeded: {kept}"));
        }
        // Without a back-off, a loop around this worker would use all attempts within moments of an outage.
        if let Some((message, _)) = failed.iter().find(|(_, is_overtaken)| !is_overtaken)
            && !self.group.has_backoff()
            && self.group.is_last_delivery(message.delivery_count) != Some(true)
        {
            let retries = u32::try_from(message.delivery_count - 1).unwrap_or(0);
            wait::pause_unless(stop, RELEASE_BACKOFF.delay(retries).min(backoff_max));
        }
        for (Message { id, delivery_count, .. }, is_overtaken) in failed {
            if self.group.orders_by_key() && self.group.may_drop_on_release(delivery_count) {
                self.reporter.warn(&format!("{}{id} has failed and blocks its key; {UNBLOCK_ADVICE}", self.topic));
                continue;
            }
            let may_drop = is_overtaken && self.group.may_give_up();
            if !may_drop && self.group.may_drop_on_release(delivery_count) && self.group.is_kqd() {
                self.reporter
                    .warn(&format!("{}{id} has failed and keeps its last attempt; {UNBLOCK_ADVICE}", self.topic));
                continue;
            }
            self.consumer.acknowledge(&[id], AcknowledgeType::Release);
            let action = self.group.describe_release(delivery_count, "it has failed, and this worker ends");
            self.reporter.warn(&format!("{}{id} {action}", self.topic));
        }
    }

    fn add(&mut self, record: &ShareRecord<'_>, decoded: &Decoded, is_batch: bool) {
        self.active_at = Instant::now();
        if self.group.is_last_delivery(record.delivery_count) == Some(true)
            && !self.group.has_backoff()
            && !self.group.is_kqd()
        {
            self.reporter.warn(&format!(
                "{}{} is in its last delivery attempt; Apache Kafka drops such a record if kq stops too early",
                self.topic, record.id
            ));
        }
        self.scheduler.add(Message::new(record, decoded, is_batch));
    }

    /// A failure that ends delivery uses an attempt, unless that could drop the record. Its cause may be the record,
    /// which would stop every restart.
    fn take(&mut self, request: Request, response: Result<Response, Failure>, now: Instant) -> Result<(), Failure> {
        let Message { id, delivery_count, .. } = request.messages[0];
        let response = match response {
            // With Apache Kafka, the end of this worker would use the attempt.
            Err(failure) if self.group.may_drop_on_release(delivery_count) && !self.group.is_kqd() => Ok(Response {
                outcome: Outcome::Unreachable,
                status: None,
                retry_after: None,
                description: failure.to_string(),
            }),
            response => response,
        };
        let Err(mut failure) = response.map(|response| self.finish(request, &response, now)) else { return Ok(()) };
        if self.group.may_drop_on_release(delivery_count) {
            return Err(failure);
        }
        self.consumer.acknowledge(&[id], AcknowledgeType::Release);
        let advice = failure.hint.take().unwrap_or_default();
        Err(failure.hint(format!("{}{id} was {}", self.topic, self.group.describe_release(delivery_count, &advice))))
    }

    /// Acknowledges the records of a finished request, unless it is retried.
    fn finish(&mut self, request: Request, response: &Response, now: Instant) {
        let ids: Vec<RecordId> = request.messages.iter().map(|message| message.id).collect();
        let Some(&Message { id: first, delivery_count, .. }) = request.messages.first() else { return };
        if response.outcome == Outcome::Accepted || request.failures() < ACTIVE_FAILURES_MAX {
            self.active_at = now;
        }
        let is_ordered = response.outcome != Outcome::Accepted && self.check_order();
        let mut subscription = Subscription { group: self.group, topic: self.topic };
        let why = &response.description;
        let action = match self.scheduler.finish(request, response, now, &mut subscription) {
            Verdict::Accept => {
                self.consumer.acknowledge(&ids, AcknowledgeType::Accept);
                self.totals.accepted += ids.len();
                if std::mem::take(&mut self.is_paused) {
                    self.reporter.note("Delivery has resumed");
                }
                return;
            }
            Verdict::Retry => {
                let message = self.describe_retry(first, response, is_ordered);
                return self.report_retry(&message, now);
            }
            Verdict::BackOff => {
                self.consumer.acknowledge(&ids, AcknowledgeType::Release);
                let action = self.group.describe_release(delivery_count, why);
                let message = format!("{}{first} {action}", self.topic);
                return self.report_retry(&message, now);
            }
            Verdict::Unblock => {
                self.consumer.acknowledge(&ids, AcknowledgeType::Release);
                let why = format!("it has failed for --max-hold, and later records are blocked: {why}");
                self.group.describe_release(delivery_count, &why)
            }
            Verdict::Reject => {
                self.consumer.acknowledge(&ids, AcknowledgeType::Reject);
                self.totals.rejected += ids.len();
                let is_inferred = response.outcome == Outcome::Failed;
                let evidence = if is_inferred { "it keeps failing although later records succeeded: " } else { "" };
                self.group.describe_rejection(&format!("{evidence}{why}"))
            }
        };
        self.reporter.warn(&format!("{}{first} {action}", self.topic));
    }

    fn describe_retry(&mut self, id: RecordId, response: &Response, is_ordered: bool) -> String {
        let record = format!("{}{id}", self.topic);
        let why = &response.description;
        let mut subscription = Subscription { group: self.group, topic: self.topic };
        let is_released = self.scheduler.releases_blockers(&mut subscription);
        if is_ordered && !is_released && !response.is_outage() {
            return format!("{record} blocks its key: {why}; {UNBLOCK_ADVICE}");
        }

        let is_paused = self.scheduler.is_paused();
        let state = match response.outcome {
            Outcome::Refused | Outcome::Invalid if !self.group.may_give_up() => {
                return format!(
                    "{record} is held, because kq knows of no dead-letter topic, and --drop-failed is not given: {why}"
                );
            }
            Outcome::Refused => format!("{record} is kept until the receiver accepts another record: {why}"),
            Outcome::Unavailable | Outcome::Unreachable if is_paused => {
                format!("delivery is paused at {record}, and no attempts are used: {why}")
            }
            _ => format!("{record} will be retried: {why}"),
        };
        if !is_paused || response.is_outage() {
            state
        } else if is_released {
            format!("{state}; but if it blocks later records for --max-hold, it uses up its attempts")
        } else {
            format!("{state}; if it blocks its partition, {UNBLOCK_ADVICE}")
        }
    }

    fn report_retry(&mut self, message: &str, now: Instant) {
        let is_paused = self.scheduler.is_paused();
        if (is_paused && !self.is_paused) || self.warned_at.is_none_or(|at| now >= at + WARNING_INTERVAL) {
            self.warned_at = Some(now);
            self.is_paused |= is_paused;
            self.reporter.warn(message);
        } else {
            tracing::debug!("{message}");
        }
    }
}
