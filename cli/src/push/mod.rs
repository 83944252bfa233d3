//! Delivers the records of a share group to an HTTP receiver.
//!
//! One thread polls the share consumer and asks the [`Scheduler`] which requests to start. Each request runs on a
//! thread of its own. A failed request is retried while its records stay locked, so an outage of the receiver uses no
//! delivery attempts, and the backlog stays on the brokers. If the group has a back-off, a record that fails while
//! others succeed is released to wait there. Under key order, a failing record is released even if none succeed,
//! provided that the group has a dead-letter topic.

mod concurrency;
mod endpoint;
mod history;
mod message;
mod scheduler;

pub use endpoint::{Endpoint, extra_headers, signing_key};
pub use scheduler::Limits;

use crate::client::registry::{Decoded, Decoder};
use crate::client::share::{AcknowledgeType, RecordId, ShareConsumer, ShareGroup, ShareRecord};
use crate::failure::Failure;
use crate::report::Reporter;
use endpoint::{Outcome, Response};
use message::Message;
use scheduler::{Request, Scheduler};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::channel;
use std::time::{Duration, Instant};

/// Interval between checks for a signal.
const POLL_TIMEOUT: Duration = Duration::from_millis(100);
/// The pause before a failed request to the schema registry is repeated.
const REGISTRY_BACKOFF: Duration = Duration::from_millis(500);
/// Minimum interval between warnings about retries.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

/// Delivers records until `stop` is set, and then waits for the requests in flight.
///
/// # Errors
/// The consumer fails, or a thread cannot be started.
pub fn run(
    reporter: &dyn Reporter,
    consumer: &ShareConsumer,
    group: ShareGroup,
    (endpoint, mut decoder): (&Endpoint, Decoder),
    topic: &str,
    limits: Limits,
    stop: &AtomicBool,
) -> Result<(), Failure> {
    let scheduler = Scheduler::new(limits, Instant::now());
    let mut pusher = Pusher {
        reporter,
        consumer,
        group,
        topic,
        scheduler,
        accepted: 0,
        rejected: 0,
        warned_at: None,
        is_paused: false,
    };
    let is_batch = limits.batch.is_some();
    let (sender, responses) = channel::<(Request, Response, Instant)>();
    let result = std::thread::scope(|scope| -> Result<(), Failure> {
        while !stop.load(Ordering::Relaxed) {
            responses.try_iter().for_each(|(request, response, at)| pusher.finish(request, response, at));
            let now = Instant::now();
            while let Some(request) = pusher.scheduler.start(now, &|id| consumer.holds(id)) {
                let sender = sender.clone();
                let post = move || {
                    let response = endpoint.post(&request.messages, is_batch);
                    let _ = sender.send((request, response, Instant::now()));
                    consumer.wake();
                };
                let spawned = std::thread::Builder::new().spawn_scoped(scope, post);
                spawned.map_err(|error| {
                    Failure::new("THREAD", "cannot start a request thread").because(error).hint("lower --max-in-flight")
                })?;
            }
            let timeout = pusher.scheduler.next_start(now).map_or(POLL_TIMEOUT, |at| (at - now).min(POLL_TIMEOUT));
            consumer.allow_whole_batches(pusher.scheduler.is_receiver_working());
            consumer.poll(reporter, pusher.scheduler.wanted(), timeout, &mut |record| {
                if let Some(decoded) = decode(reporter, &mut decoder, &record, stop) {
                    pusher.add(&record, &decoded, is_batch);
                }
                Ok(())
            })?;
        }
        // Acquire no more. Records that were not sent are released when the consumer closes.
        consumer.poll(reporter, 0, Duration::ZERO, &mut |_| Ok(()))
    });
    responses.try_iter().for_each(|(request, response, at)| pusher.finish(request, response, at));
    reporter.note(&format!("Delivered {} records and rejected {}", pusher.accepted, pusher.rejected));
    result
}

/// Decodes a record, and keeps its lock for as long as the registry fails. Returns `None` if `stop` is set meanwhile.
fn decode(
    reporter: &dyn Reporter,
    decoder: &mut Decoder,
    record: &ShareRecord<'_>,
    stop: &AtomicBool,
) -> Option<Decoded> {
    let (topic, mut warned_at) = (record.data.topic, None::<Instant>);
    while !stop.load(Ordering::Relaxed) {
        match decoder.decode(reporter, topic, record.data.record) {
            Ok(decoded) => return Some(decoded),
            Err(failure) if warned_at.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) => {
                warned_at = Some(Instant::now());
                reporter
                    .warn(&format!("delivery is paused at {topic}{}, and no attempts are used: {failure}", record.id));
            }
            Err(_) => std::thread::sleep(REGISTRY_BACKOFF),
        }
    }
    None
}

struct Pusher<'a> {
    reporter: &'a dyn Reporter,
    consumer: &'a ShareConsumer,
    group: ShareGroup,
    topic: &'a str,
    scheduler: Scheduler,
    accepted: usize,
    rejected: usize,
    warned_at: Option<Instant>,
    /// Whether a pause was reported, and its end was not.
    is_paused: bool,
}

impl Pusher<'_> {
    fn add(&mut self, record: &ShareRecord<'_>, decoded: &Decoded, is_batch: bool) {
        if self.group.is_last_delivery(record.delivery_count) == Some(true) && !self.group.has_backoff() {
            self.reporter.warn(&format!(
                "{}{} is in its last delivery attempt; Apache Kafka drops such a record if kq push stops too early",
                self.topic, record.id
            ));
        }
        self.scheduler.add(Message::new(record, decoded, is_batch));
    }

    /// Acknowledges the records of a finished request, unless it is retried.
    fn finish(&mut self, request: Request, mut response: Response, now: Instant) {
        let ids: Vec<RecordId> = request.messages.iter().map(|message| message.id).collect();
        let Some(&Message { id: first, delivery_count, .. }) = request.messages.first() else { return };
        let is_ordered = response.outcome != Outcome::Accepted && self.group.orders_by_key();
        // With few keys, too few records fail in an outage to outweigh the earlier successes.
        if is_ordered && response.outcome == Outcome::Failed && response.is_outage() {
            response.outcome = Outcome::Unavailable;
        }
        // Other keys run far ahead of a busy one, so their progress is no evidence against its record.
        let mut is_blocking = |id: RecordId| !is_ordered && self.group.is_blocked_by(self.topic, id);
        let result = self.scheduler.finish(request, &response, now, &mut is_blocking);
        // Without a dead-letter topic, a receiver that fails every request would empty the queue.
        if result.is_none()
            && is_ordered
            && self.group.has_dead_letter_topic()
            && self.scheduler.cancel_ordered_retry(&response, self.group.has_backoff(), now)
        {
            self.consumer.acknowledge(&ids, AcknowledgeType::Release);
            let action = self.group.describe_release(delivery_count, &response.description);
            return self.reporter.warn(&format!("{}{first} {action}", self.topic));
        }
        // A record in its last attempt is kept, so that giving it up needs the same evidence as without a back-off.
        let mut can_release = || self.group.has_backoff() && self.group.is_last_delivery(delivery_count) == Some(false);
        if result.is_none() && response.outcome == Outcome::Failed && self.scheduler.cancel_own_retry(&mut can_release)
        {
            self.consumer.acknowledge(&ids, AcknowledgeType::Release);
        }
        let Some(kind) = result else { return self.report_retry(first, &response, is_ordered, now) };
        self.consumer.acknowledge(&ids, kind);
        let why = &response.description;
        let action = match kind {
            AcknowledgeType::Accept => {
                self.accepted += ids.len();
                if std::mem::take(&mut self.is_paused) {
                    self.reporter.note("Delivery has resumed");
                }
                return;
            }
            AcknowledgeType::Reject => {
                self.rejected += ids.len();
                let is_refused = response.outcome == Outcome::Refused;
                let evidence = if is_refused { "" } else { "it keeps failing while others succeed: " };
                self.group.describe_rejection(&format!("{evidence}{why}"))
            }
            _ => {
                let why = format!("it has failed for --max-hold and blocks its partition: {why}");
                self.group.describe_release(delivery_count, &why)
            }
        };
        self.reporter.warn(&format!("{}{first} {action}", self.topic));
    }

    fn report_retry(&mut self, record: RecordId, response: &Response, is_ordered: bool, now: Instant) {
        let (topic, why, is_paused) = (self.topic, &response.description, self.scheduler.is_paused());
        let paused = format!("delivery is paused at {topic}{record}, and no attempts are used: {why}");
        let message = match (is_paused, response.outcome == Outcome::Refused) {
            _ if is_ordered && !response.is_outage() && !self.group.has_dead_letter_topic() => format!(
                "{topic}{record} blocks its key: {why}; fix the receiver, or set the group config \
                 errors.deadletterqueue.topic.name to let later records pass"
            ),
            _ if is_ordered && !response.is_outage() => {
                format!("{topic}{record} blocks its key, and uses an attempt if it keeps failing: {why}")
            }
            (true, true) => format!("{paused} to every record; if they are all invalid, use --reject-immediately"),
            (true, false) => paused,
            (false, true) => format!("{topic}{record} is kept until the receiver accepts another record: {why}"),
            (false, false) => format!("{topic}{record} will be retried: {why}"),
        };
        if (is_paused && !self.is_paused) || self.warned_at.is_none_or(|at| now >= at + WARNING_INTERVAL) {
            self.warned_at = Some(now);
            self.is_paused |= is_paused;
            self.reporter.warn(&message);
        } else {
            tracing::debug!("{message}");
        }
    }
}
