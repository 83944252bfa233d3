//! The clients that move many bytes: writers of prebuilt batches, and readers that do not decode records.

use super::client::{PartitionClient, retry};
use crate::compare::child::pause;
use crate::compare::groups::run_threads;
use crate::compare::readiness::Acks;
use kq_base::record::{Builder, Codec};
use kq_cli_base::failure::Failure;
use kq_cli_base::time::now_ms;
use kq_client::connection::Settings;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

/// The size of a batch's values.
pub(super) const BATCH_BYTES: u64 = BATCH_RECORDS * VALUE.len() as u64;
pub(super) const BATCH_RECORDS: u64 = 100;
const VALUE: &[u8] = &[b'x'; 10_000];
/// Limit on the number of partitions that are written at once.
const WRITERS_MAX: usize = 12;

/// A job that writes the same batches to each partition of a topic.
#[derive(Clone, Copy)]
pub(super) struct WriteJob {
    pub topic: &'static str,
    pub partitions: u32,
    pub batches_per_partition: u32,
    /// The keys repeat after this many batches.
    pub distinct_batches: u32,
    pub acks: Acks,
    /// The time between two batches of a partition, unless the broker is slower.
    pub interval: Duration,
    /// The job ends after this time, even if batches are left.
    pub time_max: Duration,
}

impl WriteJob {
    /// A job at full speed with acks=all.
    pub(crate) fn new(topic: &'static str, partitions: u32, batches_per_partition: u32) -> WriteJob {
        WriteJob {
            topic,
            partitions,
            batches_per_partition,
            distinct_batches: 1,
            acks: Acks::All,
            interval: Duration::ZERO,
            time_max: Duration::MAX,
        }
    }

    /// Returns the acknowledged bytes.
    pub(crate) fn run(&self, settings: &Settings, stop: &AtomicBool) -> Result<u64, Failure> {
        let batches: Vec<Vec<u8>> = (0..self.distinct_batches).map(build_batch).collect();
        let writers = WRITERS_MAX.min(self.partitions as usize);
        let began = Instant::now();
        let written = run_threads(writers, |writer| {
            let mut bytes: u64 = 0;
            for partition in (writer as u32..self.partitions).step_by(writers) {
                let mut client = PartitionClient::new(settings, self.topic, partition.cast_signed());
                // The partitions take turns, so that a paced job has no bursts.
                let mut due = self.interval * partition / self.partitions;
                for batch in batches.iter().cycle().take(self.batches_per_partition as usize) {
                    if due.max(began.elapsed()) >= self.time_max {
                        break;
                    }
                    pause(due.saturating_sub(began.elapsed()), stop)?;
                    retry(stop, || client.produce(batch, self.acks))?;
                    bytes += BATCH_BYTES;
                    due += self.interval;
                }
            }
            Ok(bytes)
        })?;
        Ok(written.iter().sum())
    }
}

/// Reads each partition with its own consumer for `time`, starting over at the end. Returns the bytes received.
pub(super) fn read_from_start(
    settings: &Settings,
    topic: &'static str,
    partitions: u32,
    time: Duration,
    stop: &AtomicBool,
) -> Result<u64, Failure> {
    let began = Instant::now();
    let received = run_threads(partitions as usize, |partition| {
        let mut client = PartitionClient::new(settings, topic, partition as i32);
        let mut offset: i64 = 0;
        let mut bytes: u64 = 0;
        while began.elapsed() < time {
            let high_watermark = retry(stop, || client.fetch(&mut offset, |batch| bytes += batch.len() as u64))?;
            if offset >= high_watermark {
                offset = 0;
            }
        }
        Ok(bytes)
    })?;
    match received.iter().position(|bytes| *bytes == 0) {
        Some(partition) => Err(Failure::new("LOAD", format!("the consumer of {topic}-{partition} received nothing"))),
        None => Ok(received.iter().sum()),
    }
}

/// Batches with different numbers have no key in common.
fn build_batch(number: u32) -> Vec<u8> {
    let mut builder = Builder::new(Codec::None, None);
    let first_key = u64::from(number) * BATCH_RECORDS;
    for key in first_key..first_key + BATCH_RECORDS {
        builder.push(now_ms(), Some(key.to_be_bytes().as_slice()), Some(VALUE), &[]);
    }
    builder.finish()
}
