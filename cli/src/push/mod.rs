//! Delivers the records of a share group to an HTTP receiver.
//!
//! One thread polls the share consumer and asks the [`Scheduler`] which requests to start. Each request runs on a
//! thread of its own. A failed request is retried while its records stay locked, so an outage of the receiver uses no
//! delivery attempts, and the backlog stays on the brokers.

mod concurrency;
mod endpoint;
mod message;
mod scheduler;

pub use endpoint::{Endpoint, extra_headers, signing_key};
pub use scheduler::Limits;

use crate::client::share::{AcknowledgeType, RecordId, ShareConsumer};
use crate::output::Ui;
use crate::output::failure::Failure;
use endpoint::{Outcome, Response};
use message::Message;
use scheduler::{Request, Scheduler};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::channel;
use std::time::{Duration, Instant};

/// Interval between checks for a signal.
const POLL_TIMEOUT: Duration = Duration::from_millis(100);
/// Minimum interval between warnings about retries.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

/// Delivers records until `stop` is set, and then waits for the requests in flight.
///
/// # Errors
/// The consumer fails, or a thread cannot be started.
pub fn run(
    ui: &Ui,
    consumer: &ShareConsumer,
    endpoint: &Endpoint,
    topic: &str,
    limits: Limits,
    stop: &AtomicBool,
) -> Result<(), Failure> {
    let scheduler = Scheduler::new(limits, Instant::now());
    let mut pusher = Pusher { ui, consumer, topic, scheduler, accepted: 0, rejected: 0, warned_at: None };
    let is_batch = limits.batch.is_some();
    let (sender, responses) = channel::<(Request, Response, Instant)>();
    let result = std::thread::scope(|scope| -> Result<(), Failure> {
        while !stop.load(Ordering::Relaxed) {
            responses.try_iter().for_each(|(request, response, at)| pusher.finish(request, &response, at));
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
            consumer.poll(ui, pusher.scheduler.wanted(), timeout, &mut |record| {
                pusher.scheduler.add(Message::new(&record, is_batch));
                Ok(())
            })?;
        }
        // Acquire no more. Records that were not sent are released when the consumer closes.
        consumer.poll(ui, 0, Duration::ZERO, &mut |_| Ok(()))
    });
    responses.try_iter().for_each(|(request, response, at)| pusher.finish(request, &response, at));
    ui.note(format!("Delivered {} records and rejected {}", pusher.accepted, pusher.rejected));
    result
}

struct Pusher<'a> {
    ui: &'a Ui,
    consumer: &'a ShareConsumer,
    topic: &'a str,
    scheduler: Scheduler,
    accepted: usize,
    rejected: usize,
    warned_at: Option<Instant>,
}

impl Pusher<'_> {
    /// Acknowledges the records of a finished request, unless it is retried.
    fn finish(&mut self, request: Request, response: &Response, now: Instant) {
        let ids: Vec<RecordId> = request.messages.iter().map(|message| message.id).collect();
        let Some(first) = ids.first() else { return };
        let report = |action: &str| format!("{}{first} {action}: {}", self.topic, response.description);
        let Some(kind) = self.scheduler.finish(request, response, now) else {
            if self.warned_at.is_none_or(|at| now >= at + WARNING_INTERVAL) {
                self.warned_at = Some(now);
                self.ui.warn(report("will be retried"));
            } else {
                tracing::debug!("{}", report("will be retried"));
            }
            return;
        };
        self.consumer.acknowledge(&ids, kind);
        match kind {
            AcknowledgeType::Accept => self.accepted += ids.len(),
            AcknowledgeType::Reject => {
                self.rejected += ids.len();
                let is_refused = response.outcome == Outcome::Refused;
                self.ui.warn(report(if is_refused {
                    "rejected"
                } else {
                    "rejected, since only this record keeps failing"
                }));
            }
            _ => self.ui.warn(report("released after failing for --max-hold")),
        }
    }
}
