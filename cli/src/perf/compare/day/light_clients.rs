//! The light producers and their consumers. Each partition has its own, so that one leader does not delay the others.

use super::client::{PartitionClient, retry};
use super::ledger::{Ledger, Stage};
use crate::compare::child::pause;
use crate::compare::measure::Measure;
use crate::compare::readiness::Acks;
use crate::compare::target::Sample;
use crate::compare::trio::BROKERS;
use kq_base::record::{Builder, Codec, decode};
use kq_cli_base::failure::Failure;
use kq_cli_base::time::now_ms;
use kq_client::connection::Settings;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

pub(super) const ACKS_ONE_TOPIC: &str = "light_one";
pub(super) const ACKS_ALL_TOPIC: &str = "light_all";

/// The time between two records of a partition.
const RECORD_INTERVAL: Duration = Duration::from_millis(50);
const VALUE: &[u8] = &[b'x'; 1_000];
const BATCH_RECORDS_MAX: usize = 500;
const BATCH_BYTES_MAX: usize = 1 << 20;
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(45);

/// The state that a partition's producer and consumer share.
struct Flow {
    topic: &'static str,
    partition: i32,
    acks: Acks,
    ledger: Mutex<Ledger>,
    stop: AtomicBool,
}

pub(super) struct LightClients {
    flows: Vec<Arc<Flow>>,
    threads: Vec<JoinHandle<()>>,
}

impl LightClients {
    pub(crate) fn start(settings: &Settings) -> LightClients {
        let mut clients = LightClients { flows: Vec::new(), threads: Vec::new() };
        for (topic, acks) in [(ACKS_ONE_TOPIC, Acks::One), (ACKS_ALL_TOPIC, Acks::All)] {
            for partition in 0..i32::from(BROKERS) {
                let ledger = Mutex::new(Ledger::new(Instant::now(), RECORD_INTERVAL));
                let flow = Arc::new(Flow { topic, partition, acks, ledger, stop: AtomicBool::new(false) });
                clients.spawn(&flow, settings, Flow::produce);
                clients.spawn(&flow, settings, Flow::consume);
                clients.flows.push(flow);
            }
        }
        clients
    }

    /// Waits until every record that was due before `time` is either consumed or known to be lost.
    pub(crate) fn await_delivery(&self, time: Instant, stop: &AtomicBool) -> Result<(), Failure> {
        while let Some(flow) = self.flows.iter().find(|flow| !flow.ledger().is_settled(time)) {
            if time.elapsed() > DELIVERY_TIMEOUT {
                return Err(flow.undelivered());
            }
            pause(RECORD_INTERVAL, stop)?;
        }
        Ok(())
    }

    /// The 99th percentile and the maximum of the waits of the records that were due in `period`.
    pub(crate) fn waits(&self, period: &Range<Instant>) -> Sample {
        let now = Instant::now();
        let mut sample = Sample::new();
        for (acks, stage, p99, longest) in [
            (Some(Acks::One), Stage::Acknowledged, Measure::AcksOneP99, Measure::AcksOneLongest),
            (Some(Acks::All), Stage::Acknowledged, Measure::AcksAllP99, Measure::AcksAllLongest),
            (None, Stage::Consumed, Measure::EndToEndP99, Measure::EndToEndLongest),
        ] {
            let flows = self.flows.iter().filter(|flow| acks.is_none_or(|acks| acks == flow.acks));
            let mut waits: Vec<Duration> = flows.flat_map(|flow| flow.ledger().waits(stage, period, now)).collect();
            waits.sort_unstable();
            if let Some(last) = waits.last() {
                sample.insert(p99, waits[waits.len() * 99 / 100].as_secs_f64() * 1e3);
                sample.insert(longest, last.as_secs_f64() * 1e3);
            }
        }
        sample
    }

    /// The records that were acknowledged in `period`, and that the consumers have missed.
    pub(crate) fn losses(&self, period: &Range<Instant>) -> Sample {
        let mut sample = Sample::new();
        for flow in &self.flows {
            let measure = match flow.acks {
                Acks::One => Measure::AcksOneLost,
                Acks::All => Measure::AcksAllLost,
            };
            *sample.entry(measure).or_default() += flow.ledger().lost(period) as f64;
        }
        sample
    }

    /// Stops the clients, and replaces their deliveries with the records that the partitions hold now, up to `time`.
    pub(crate) fn read_again(&mut self, settings: &Settings, time: Instant, stop: &AtomicBool) -> Result<(), Failure> {
        self.stop();
        for flow in &self.flows {
            let mut ledger = flow.ledger().unread();
            let mut client = PartitionClient::new(settings, flow.topic, flow.partition);
            let mut offset = 0;
            let began = Instant::now();
            while !ledger.is_settled(time) {
                if began.elapsed() > DELIVERY_TIMEOUT {
                    return Err(flow.undelivered());
                }
                retry(stop, || client.fetch(&mut offset, |batch| record_delivery(&mut ledger, batch)))?;
            }
            *flow.ledger() = ledger;
        }
        Ok(())
    }

    fn spawn(&mut self, flow: &Arc<Flow>, settings: &Settings, role: fn(&Flow, &mut PartitionClient)) {
        let flow = Arc::clone(flow);
        let settings = settings.clone();
        self.threads.push(thread::spawn(move || {
            let mut client = PartitionClient::new(&settings, flow.topic, flow.partition);
            role(&flow, &mut client);
        }));
    }

    fn stop(&mut self) {
        for flow in &self.flows {
            flow.stop.store(true, Ordering::Relaxed);
        }
        for thread in self.threads.drain(..) {
            let _ = thread.join();
        }
    }
}

impl Drop for LightClients {
    fn drop(&mut self) {
        self.stop();
    }
}

impl Flow {
    fn ledger(&self) -> MutexGuard<'_, Ledger> {
        self.ledger.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn produce(&self, client: &mut PartitionClient) {
        while !self.stop.load(Ordering::Relaxed) {
            let pending = self.ledger().pending(Instant::now());
            if pending.is_empty() {
                let due = self.ledger().due_at(pending.start);
                thread::sleep(due.saturating_duration_since(Instant::now()));
                continue;
            }

            let end = pending.end.min(pending.start + BATCH_RECORDS_MAX);
            let mut builder = Builder::new(Codec::None, None);
            for serial in pending.start..end {
                builder.push(now_ms(), Some(serial.to_be_bytes().as_slice()), Some(VALUE), &[]);
            }
            let batch = builder.finish();

            if retry(&self.stop, || client.produce(&batch, self.acks)).is_ok() {
                self.ledger().acknowledge(end, Instant::now());
            }
        }
    }

    fn consume(&self, client: &mut PartitionClient) {
        let mut offset = 0;
        while !self.stop.load(Ordering::Relaxed) {
            // A lasting failure shows as records that are not delivered.
            let _ = retry(&self.stop, || client.fetch(&mut offset, |batch| record_delivery(&mut self.ledger(), batch)));
        }
    }

    fn undelivered(&self) -> Failure {
        let name = format!("{}-{}", self.topic, self.partition);
        Failure::timed_out(format!("the records of {name} were not delivered within {DELIVERY_TIMEOUT:?}"))
            .hint("the count of lost records may be too low; see the brokers' logs")
    }
}

/// Records that cannot be decoded count as lost.
fn record_delivery(ledger: &mut Ledger, batch: &[u8]) {
    let now = Instant::now();
    let Ok(decoded) = decode(batch, BATCH_BYTES_MAX) else { return };
    for record in decoded.iter().map_while(Result::ok) {
        if let Ok(serial) = record.key.unwrap_or_default().try_into().map(usize::from_be_bytes) {
            ledger.consume(serial, now);
        }
    }
}
