//! The workload of `kq bench produce`: schedules requests over the connections and tracks their results.
//!
//! Every record is counted as acknowledged, failed or unsent. At a fixed rate (open loop), latency is measured from the
//! request's scheduled time, even if it was sent later.

mod setup;

use super::engine::Load;
use super::frame::{FixedFields, Producer, Template, error_at};
use super::outbox::Outbox;
use super::payload::Values;
use super::stats::{Errors, Reporter, Stats, summarize_errors};
use kq::api::Api;
use kq::api::api_versions::ApiVersions;
use kq::api::produce::{Produce, ProduceResponse};
use kq::client::ClientError;
use kq_base::record::Codec;
use kq_base::record::batch::add_sequence;
use kq_base::types::ErrorCode;
use kq_base::wire::header::{RequestHeader, decode_response};
use kq_base::wire::{Message, Reader, Writer};
use kq_cli_base::failure::Failure;
use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// Parameters of the produce workload.
pub struct Plan {
    pub fixed: FixedFields,
    pub codec: Codec,
    /// Stop after this many records.
    pub records: u64,
    pub records_per_batch: u64,
    /// Number of initial records excluded from the steady-state statistics.
    pub warmup_records: u64,
    /// Records per second, or `None` for unthrottled.
    pub rate: Option<f64>,
    /// Stop sending after this duration.
    pub duration: Option<Duration>,
    /// Maximum in-flight requests per connection.
    pub in_flight: usize,
    /// Timeout for each request.
    pub request_timeout: Duration,
}

/// A request that is waiting for its response.
struct InFlightRequest {
    since: Instant,
    at: Instant,
    correlation_id: i32,
    records: u64,
    bytes: u64,
    steady: bool,
}

/// The state of one connection.
pub struct ProducerConnection {
    partitions: Vec<i32>,
    turn: usize,
    producer: Option<(i64, i16)>,
    sequences: Vec<i32>,
    pending: VecDeque<InFlightRequest>,
    correlation_id: i32,
    alive: bool,
    /// Records sent on this connection. With acks=0, all of them count as failed if it closes.
    records_sent: u64,
}

impl ProducerConnection {
    /// Creates the state of a connection that cycles through `partitions` from index `turn`. `producer` is the ID and
    /// epoch of an idempotent producer.
    pub fn new(partitions: Vec<i32>, turn: usize, producer: Option<(i64, i16)>) -> ProducerConnection {
        let sequences = vec![0; partitions.len()];
        ProducerConnection {
            partitions,
            turn,
            producer,
            sequences,
            pending: VecDeque::new(),
            correlation_id: 0,
            alive: true,
            records_sent: 0,
        }
    }
}

/// The state of a running produce benchmark.
pub struct ProduceLoad {
    plan: Plan,
    values: Values,
    full: Vec<Template>,
    connections: Vec<ProducerConnection>,
    /// One connection index for each free in-flight slot.
    slots: VecDeque<usize>,
    /// Connections that still have to send their barrier request (acks=0).
    barriers: VecDeque<usize>,
    barriers_queued: bool,
    /// No more records will be sent.
    over: bool,
    error_at: usize,
    started: Option<Instant>,
    sent: u64,
    turn: usize,
    reporter: Reporter,
    /// Statistics of all acknowledged records.
    pub all: Stats,
    /// Statistics excluding the warm-up.
    pub steady: Stats,
    /// Number of failed records.
    pub failed: u64,
    /// Number of failed requests, by error.
    pub errors: Errors,
    /// The first failure, for the error message.
    pub first_failure: Option<Failure>,
}

impl ProduceLoad {
    pub fn new(
        plan: Plan,
        mut values: Values,
        connections: Vec<ProducerConnection>,
        reporter: Reporter,
    ) -> ProduceLoad {
        let per_batch = plan.records_per_batch;
        let full = (0..values.batches(per_batch)).map(|_| {
            let (batch, bytes) = values.batch(plan.codec, per_batch);
            Template::new(&plan.fixed, batch, per_batch, bytes)
        });
        let full: Vec<Template> = full.collect();
        let slots = (0..plan.in_flight).flat_map(|_| 0..connections.len()).collect();
        ProduceLoad {
            error_at: error_at(&plan.fixed.topic, plan.fixed.version),
            plan,
            values,
            full,
            connections,
            slots,
            barriers: VecDeque::new(),
            barriers_queued: false,
            over: false,
            started: None,
            sent: 0,
            turn: 0,
            reporter,
            all: Stats::default(),
            steady: Stats::default(),
            failed: 0,
            errors: Errors::new(),
            first_failure: None,
        }
    }

    /// Size of a full request.
    pub fn request_bytes(&self) -> usize {
        self.full.iter().map(Template::len).max().unwrap_or(0)
    }

    /// Number of records that were never sent. Always zero for a run with a time limit.
    pub fn unsent(&self) -> u64 {
        if self.plan.duration.is_some() { 0 } else { self.plan.records - self.sent }
    }

    /// Number of records that are still in flight, for example after an interrupt.
    pub(crate) fn in_flight_records(&self) -> u64 {
        self.connections.iter().flat_map(|connection| &connection.pending).map(|sent| sent.records).sum()
    }

    /// Whether no connection was lost.
    pub fn is_connected(&self) -> bool {
        self.connections.iter().all(|connection| connection.alive)
    }

    /// The outcome of the run.
    ///
    /// # Errors
    /// Fails if any record failed.
    pub fn result(&self) -> Result<(), Failure> {
        let Some((code, words)) = summarize_errors(&self.errors) else { return Ok(()) };
        let sent = self.all.records + self.failed + self.in_flight_records();
        let mut failure = Failure::new(code, format!("{} of {sent} records failed: {words}", self.failed));
        if self.unsent() > 0 {
            failure.message.push_str(&format!("; {} were never sent", self.unsent()));
        }
        if let Some(first) = &self.first_failure {
            failure.causes.push(first.message.clone());
            failure.causes.extend(first.causes.iter().cloned());
            failure.hint = first.hint.clone();
        }
        Err(failure)
    }

    fn due_at(&self, started: Instant) -> Option<Instant> {
        let rate = self.plan.rate?;
        Some(started + Duration::from_secs_f64((self.sent as f64 / rate).min(1e9)))
    }

    /// Whether sending has ended because the record or time limit is reached, or all connections have closed.
    fn is_over(&self, now: Instant) -> bool {
        let late =
            |limit: Duration| self.started.is_some_and(|started| now.saturating_duration_since(started) >= limit);
        self.sent >= self.plan.records
            || self.plan.duration.is_some_and(late)
            || self.connections.iter().all(|connection| !connection.alive)
    }

    fn is_drained(&self) -> bool {
        self.connections.iter().all(|connection| connection.pending.is_empty())
    }

    fn fail(&mut self, failure: Failure, requests: usize, records: u64) {
        *self.errors.entry(failure.code.clone()).or_default() += requests as u64;
        self.failed += records;
        self.first_failure.get_or_insert(failure);
    }

    fn acknowledged(&mut self, now: Instant, sent: &InFlightRequest) {
        self.all.add(sent.since, now, sent.records, sent.bytes, sent.records);
        self.reporter.add(sent.since, now, sent.records, sent.bytes);
        if sent.steady && self.plan.warmup_records > 0 {
            self.steady.add(sent.since, now, sent.records, sent.bytes, sent.records);
        }
    }

    /// Sends an ApiVersions request as a barrier: its response proves that the broker has read all earlier requests.
    fn put_barrier(&mut self, now: Instant, connection: usize, out: &mut Outbox) {
        let state = &mut self.connections[connection];
        state.correlation_id = state.correlation_id.wrapping_add(1);
        let header = RequestHeader {
            api_key: ApiVersions::KEY,
            api_version: 0,
            correlation_id: state.correlation_id,
            client_id: Some(self.plan.fixed.client_id.as_str().into()),
        };
        let mut writer = Writer::new();
        writer.u32(0);
        header.encode(&mut writer, false);
        let length = writer.len() - 4;
        writer.patch_u32(0, u32::try_from(length).unwrap_or(0));
        out.put(writer.as_bytes());
        let correlation_id = state.correlation_id;
        state.pending.push_back(InFlightRequest {
            since: now,
            at: now,
            correlation_id,
            records: 0,
            bytes: 0,
            steady: false,
        });
    }

    /// Decodes a response to get the partition's error and the broker's message.
    fn decode_error(&self, frame: &[u8]) -> Result<Failure, Failure> {
        let version = self.plan.fixed.version;
        let mut reader = Reader::new(frame);
        decode_response(&mut reader, Produce::KEY, version >= <ProduceResponse<'_> as Message<'_>>::FLEXIBLE_FROM)?;
        let body = frame.get(reader.position()..).unwrap_or_default();
        let response = ProduceResponse::read(body, version)?;
        let mut parts = response.responses.iter().flat_map(|topic| &topic.partition_responses);
        let part = parts.find(|part| !ErrorCode::from_code(part.error_code).is_none());
        let part = part.ok_or_else(|| {
            Failure::new("BAD_ANSWER", "the Produce response does not match the requested partitions")
        })?;
        let what = format!("topic {}, partition {}", self.plan.fixed.topic, part.index);
        Ok(Failure::from_error_code(ErrorCode::from_code(part.error_code), what, part.error_message.as_deref()))
    }
}

impl Load for ProduceLoad {
    fn ready(&mut self, now: Instant) -> Option<usize> {
        self.over = self.over || self.is_over(now);
        if self.over {
            if self.plan.fixed.acks == 0 && !self.barriers_queued && self.is_drained() {
                self.barriers_queued = true;
                self.barriers = (0..self.connections.len()).filter(|&index| self.connections[index].alive).collect();
            }
            return self.barriers.front().copied();
        }
        let started = *self.started.get_or_insert(now);
        if self.due_at(started).is_some_and(|due| due > now) {
            return None;
        }
        while let Some(connection) = self.slots.pop_front() {
            if self.connections[connection].alive {
                return Some(connection);
            }
        }
        None
    }

    fn put(&mut self, now: Instant, connection: usize, out: &mut Outbox) {
        if self.barriers.pop_front().is_some() {
            return self.put_barrier(now, connection, out);
        }
        let since = self.started.and_then(|started| self.due_at(started)).unwrap_or(now);
        // A batch ends with the warm-up, so that the steady state has exactly the remaining records.
        let end = if self.sent < self.plan.warmup_records { self.plan.warmup_records } else { self.plan.records };
        let count = self.plan.records_per_batch.min(end - self.sent);
        let mut last;
        let template = if count == self.plan.records_per_batch && !self.full.is_empty() {
            let at = self.turn % self.full.len();
            self.turn += 1;
            &mut self.full[at]
        } else {
            let (batch, bytes) = self.values.batch(self.plan.codec, count);
            last = Template::new(&self.plan.fixed, batch, count, bytes);
            &mut last
        };
        let state = &mut self.connections[connection];
        let at = state.turn % state.partitions.len();
        state.turn += 1;
        state.correlation_id = state.correlation_id.wrapping_add(1);
        let producer = state.producer.map(|(id, epoch)| Producer { id, epoch, sequence: state.sequences[at] });
        state.sequences[at] = add_sequence(state.sequences[at], i32::try_from(count).unwrap_or(i32::MAX));
        template.put(state.correlation_id, state.partitions[at], producer, out);
        state.records_sent += count;
        state.pending.push_back(InFlightRequest {
            since,
            at: now,
            correlation_id: state.correlation_id,
            records: template.records,
            bytes: template.value_bytes,
            steady: self.sent >= self.plan.warmup_records,
        });
        self.sent += count;
    }

    fn due(&self) -> Option<Instant> {
        if self.slots.is_empty() || self.over {
            return None;
        }
        self.due_at(self.started?)
    }

    fn answered(&mut self, now: Instant, connection: usize, frame: &[u8]) -> Result<(), Failure> {
        let got = frame.first_chunk::<4>().map_or(-1, |bytes| i32::from_be_bytes(*bytes));
        let state = &mut self.connections[connection];
        let expected = state.pending.front().map(|sent| sent.correlation_id);
        let Some(sent) = state.pending.pop_front().filter(|sent| sent.correlation_id == got) else {
            return Err(ClientError::OutOfOrder { expected, got }.into());
        };
        if sent.records == 0 {
            // The barrier response confirms that the broker has read all records.
            [&mut self.all, &mut self.steady].into_iter().for_each(|stats| stats.ended = stats.ended.map(|_| now));
            return Ok(());
        }
        self.slots.push_back(connection);
        match frame.get(self.error_at..self.error_at + 2) {
            Some([0, 0]) => self.acknowledged(now, &sent),
            _ => match self.decode_error(frame) {
                Ok(failure) => self.fail(failure, 1, sent.records),
                Err(failure) => {
                    self.failed += sent.records;
                    return Err(failure);
                }
            },
        }
        Ok(())
    }

    fn written(&mut self, now: Instant, connection: usize) -> bool {
        if self.plan.fixed.acks != 0 {
            return false;
        }
        while let Some(sent) = self.connections[connection].pending.pop_front_if(|sent| sent.records > 0) {
            self.acknowledged(now, &sent);
            self.slots.push_back(connection);
        }
        true
    }

    fn lost(&mut self, connection: usize, why: Failure) {
        let state = &mut self.connections[connection];
        state.alive = false;
        let requests = state.pending.len().max(1);
        let open: u64 = state.pending.drain(..).map(|sent| sent.records).sum();
        // With acks=0, a broker reports errors by closing the connection, so any record sent on it may be lost.
        let unconfirmed = if self.plan.fixed.acks == 0 { state.records_sent } else { open };
        self.barriers.retain(|&sign| sign != connection);
        self.fail(why, requests, unconfirmed);
    }

    fn tick(&mut self, now: Instant) -> Option<usize> {
        self.reporter.at(now, self.all.records, "sent");
        let timeout = self.plan.request_timeout;
        let late = |connection: &ProducerConnection| {
            connection.pending.front().is_some_and(|sent| now.saturating_duration_since(sent.at) > timeout)
        };
        self.connections.iter().position(late)
    }

    fn is_done(&self) -> bool {
        let signs = self.plan.fixed.acks != 0 || (self.barriers_queued && self.barriers.is_empty());
        self.over && signs && self.is_drained()
    }
}

#[cfg(test)]
mod tests;
