//! What the sender does after an error.
//!
//! Each partition's batches carry sequence numbers. After an error, the sender waits for all in-flight requests and
//! then resends in the original order with the original sequence numbers, so that the broker can detect duplicates. A
//! batch that fails permanently leaves a sequence gap, so the sender then gets a new producer ID. In a
//! transaction it stops instead.

use super::Sender;
use crate::client::connection::Kafka;
use crate::client::records::producer::queue::Batch;
use crate::client::records::producer::startup::request_producer_id;
use crate::client::records::transactions::explain;
use crate::failure::{Failure, INTERRUPTED, Kind};
use crate::report::Reporter;
use crate::stall;
use crate::wait;
use kq::client::{Verdict, verdict};
use kq::error::ErrorCode;
use kq::record::batch::add_sequence;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

/// Maximum number of failures that are reported individually.
const FAILURES_REPORTED_MAX: u64 = 10;

impl Sender {
    /// Splits, retries or fails a batch that the broker rejected.
    pub(super) fn handle_error(
        &mut self,
        reporter: &dyn Reporter,
        at: usize,
        mut batch: Batch,
        code: ErrorCode,
        words: Option<&str>,
    ) {
        let what = format!("{}-{}: {} records", self.topic, self.queues[at].index, batch.records());
        let failure = match self.transaction {
            Some(_) => explain(code, what, words),
            None => Failure::from_error_code(code, what, words),
        };
        batch.tries += 1;
        let in_time = batch.tries <= self.config.retries && batch.sealed_at.elapsed() < self.config.delivery_timeout;
        // Either an earlier batch is about to be retried, or the broker no longer knows this producer ID.
        let sequence = matches!(
            code,
            ErrorCode::OutOfOrderSequenceNumber | ErrorCode::UnknownProducerId | ErrorCode::InvalidProducerEpoch
        );
        let follows_retry = self.to_retry.iter().any(|(queue_index, _)| *queue_index == at);
        // A transaction cannot continue under a new producer ID.
        let recoverable = follows_retry || self.transaction.is_none();
        let may_shrink = code == ErrorCode::MessageTooLarge && self.config.changes_codec;
        if code == ErrorCode::MessageTooLarge && batch.records() > 1 {
            self.to_retry.extend(batch.halves(self.config.compression).into_iter().map(|half| (at, half)));
        } else if let Some(smaller) = may_shrink.then(|| batch.shrunk()).flatten() {
            self.to_retry.push((at, smaller));
        } else if sequence && self.producer.is_some() && recoverable && in_time {
            self.sequence_gap |= !follows_retry;
            self.to_retry.push((at, batch));
        } else if verdict(code) != Verdict::Fail && in_time {
            tracing::debug!("{}; retrying", failure.message);
            stall::retrying(batch.sealed_at, stall::describe(&failure));
            self.to_retry.push((at, batch));
        } else {
            self.sequence_gap |= self.producer.is_some();
            self.fail_records(reporter, batch.records(), failure);
        }
    }

    pub(super) fn fail_records(&mut self, reporter: &dyn Reporter, records: u64, failure: Failure) {
        self.failed += records;
        self.failure_count += 1;
        match self.failure_count {
            ..=FAILURES_REPORTED_MAX => reporter.error(&failure),
            n if n == FAILURES_REPORTED_MAX + 1 => reporter.warn("further failures are counted but not printed"),
            _ => {}
        }
    }

    /// Handles a lost connection. The outcome of its in-flight batches is unknown, so they are retried unless expired.
    pub(super) fn handle_disconnect(&mut self, reporter: &dyn Reporter, leader: i32, failure: Failure) {
        let unanswered = self.connections.remove(&leader).into_iter().flat_map(|wire| wire.in_flight).flatten();
        self.to_retry.extend(unanswered);
        self.disconnected = Some(leader);
        let failure = self.suspect_request_limit(leader, failure);
        let is_interrupted = failure.kind == Kind::Interrupted;
        let expired = |batch: &Batch| is_interrupted || batch.sealed_at.elapsed() >= self.config.delivery_timeout;
        let again = std::mem::take(&mut self.to_retry);
        let (late, again): (Vec<_>, Vec<_>) = again.into_iter().partition(|(_, batch)| expired(batch));
        self.to_retry = again;
        if late.is_empty() {
            tracing::debug!("{}; retrying", failure.message);
            explain_wait(self.to_retry.iter().map(|(_, batch)| batch), &failure);
            return;
        }
        self.sequence_gap |= self.producer.is_some();
        let records = late.iter().map(|(_, batch)| batch.records()).sum();
        self.fail_records(reporter, records, failure);
    }

    /// Waits for all in-flight requests, backs off, requeues the batches to retry in order, and refreshes metadata.
    pub(super) fn recover(&mut self, kafka: &mut Kafka, reporter: &dyn Reporter) -> Result<(), Failure> {
        self.receive_all(kafka, reporter)?;
        if let Some(leader) = self.disconnected.take() {
            kafka.reset_deadline();
            self.look_up_request_limit(kafka, leader);
        }
        self.check_failures()?;
        if self.interrupt.as_ref().is_some_and(|flag| flag.load(Ordering::Relaxed)) {
            let message = format!("interrupted while records for {} were being retried", self.topic);
            return Err(Failure { kind: Kind::Interrupted, ..Failure::new(INTERRUPTED, message) });
        }
        wait::pause(self.config.backoff);
        for (at, batch) in std::mem::take(&mut self.to_retry) {
            self.queues[at].ready.push_back(batch);
        }
        for queue in &mut self.queues {
            queue.ready.make_contiguous().sort_by_key(|batch| batch.order);
        }
        kafka.set_deadline(Instant::now() + self.config.delivery_timeout.min(Duration::from_secs(5)));
        let refreshed = kafka.refresh(&[self.topic.as_str()]);
        let ready = match refreshed {
            Ok(()) if self.sequence_gap && self.producer.is_some() => self.init_producer_id(kafka),
            refreshed => refreshed,
        };
        match ready {
            Ok(()) => {
                self.update_leaders(kafka);
                let led = self.queues.iter().all(|queue| queue.has_leader);
                self.sequence_gap = false;
                self.leaderless = false;
                if !led {
                    self.expire(
                        reporter,
                        Failure::from_error_code(ErrorCode::LeaderNotAvailable, self.topic.clone(), None),
                    );
                }
            }
            Err(failure) if failure.is_authentication() => return Err(failure),
            Err(failure) => self.expire(reporter, failure),
        }
        kafka.set_deadline(Instant::now() + kafka.settings().timeout);
        Ok(())
    }

    /// Fails the batches that have exceeded the delivery timeout.
    fn expire(&mut self, reporter: &dyn Reporter, failure: Failure) {
        let timeout = self.config.delivery_timeout;
        let mut late = 0;
        for queue in &mut self.queues {
            while queue.ready.front().is_some_and(|batch| batch.sealed_at.elapsed() >= timeout) {
                late += queue.ready.pop_front().map_or(0, |batch| batch.records());
            }
        }
        if late > 0 {
            self.sequence_gap |= self.producer.is_some();
            self.fail_records(reporter, late, failure);
        } else {
            explain_wait(self.queues.iter().filter_map(|queue| queue.ready.front()), &failure);
        }
    }

    /// Gets a new producer ID and reassigns the sequence numbers of all queued batches.
    pub(super) fn init_producer_id(&mut self, kafka: &mut Kafka) -> Result<(), Failure> {
        if !self.config.idempotent || self.transaction.is_some() {
            return Ok(());
        }
        self.producer = request_producer_id(kafka)?;
        self.config.idempotent = self.producer.is_some();
        for queue in &mut self.queues {
            queue.next_sequence = 0;
            for batch in &mut queue.ready {
                let count = batch.header().count;
                if let Some((id, epoch)) = self.producer {
                    kq::record::batch::set_producer(&mut batch.bytes, id, epoch, queue.next_sequence);
                }
                queue.next_sequence = add_sequence(queue.next_sequence, count);
            }
        }
        Ok(())
    }
}

fn explain_wait<'a>(batches: impl Iterator<Item = &'a Batch>, failure: &Failure) {
    if let Some(oldest) = batches.map(|batch| batch.sealed_at).min() {
        stall::retrying(oldest, stall::describe(failure));
    }
}
