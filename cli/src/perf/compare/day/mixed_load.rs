//! The events in which two ordinary loads share the volumes.

use super::Scale;
use super::actions::Intent;
use super::client::{PartitionClient, retry};
use super::cluster::{DayCluster, Shutdown};
use super::events::{load_time, rate_since, verify};
use super::fill::{BULK, LOAD_PARTITIONS, STREAM, STREAM_PARTITIONS};
use super::heavy_load::{BATCH_RECORDS, WriteJob};
use crate::compare::child::pause;
use crate::compare::groups::run_threads;
use crate::compare::measure::Measure;
use crate::compare::target::Sample;
use kq_base::types::NodeId;
use kq_cli_base::failure::Failure;
use kq_client::connection::Settings;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

const FILE_MB: u32 = 600;

const RESTARTED_BROKER: NodeId = 1;
/// This makes 30 MB a second, which is what the volumes write.
const FULL_INTERVAL: Duration = Duration::from_millis(400);
/// Fractions of `--seconds`, which make 3 s and 8 s.
const DOWN_FRACTION: f64 = 0.15;
const BEHIND_FRACTION: f64 = 0.4;

/// This makes 6 MB a second.
const STREAM_INTERVAL: Duration = Duration::from_secs(1);
const CONSUMERS_PER_PARTITION: u32 = 4;
/// A consumer can work at this multiple of the stream's rate.
const CONSUMER_SPEED: u32 = 3;
const IMPORT_INTERVAL: Duration = Duration::from_secs(10);
/// The partitions and the batches of each import, which make 20 MB.
const IMPORT: (u32, u32) = (10, 2);
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(60);

/// Each volume has its turn, so that the controller's is among them.
pub(super) fn copy_files(cluster: &DayCluster<'_>, scale: Scale) -> Result<(), Failure> {
    cluster.hosts.all.iter().try_for_each(|host| host.write_file(scale.of(FILE_MB), &cluster.bench.stop))
}

/// The rate is that of the job while the broker catches up.
pub(super) fn restart_under_load(cluster: &mut DayCluster<'_>) -> Result<Sample, Failure> {
    let job = WriteJob { interval: FULL_INTERVAL, ..WriteJob::new(BULK, LOAD_PARTITIONS, u32::MAX) };
    let settings = cluster.load_settings.clone();
    let down_time = load_time(cluster).mul_f64(DOWN_FRACTION);
    let stored = |cluster: &DayCluster<'_>| cluster.hosts.all[RESTARTED_BROKER as usize].topic_bytes(BULK);
    let restart = |cluster: &mut DayCluster<'_>| {
        pause(down_time, &cluster.bench.stop)?;
        cluster.stop(RESTARTED_BROKER, Shutdown::Clean)?;
        pause(down_time, &cluster.bench.stop)?;
        let began = Instant::now();
        let before = stored(cluster);
        cluster.rejoin()?;
        let rate = rate_since(began, stored(cluster) - before);
        Ok(Sample::from([(Measure::CatchUpTime, began.elapsed().as_secs_f64()), (Measure::MbPerSec, rate)]))
    };
    beside(|done| job.run(&settings, done).map(drop), || cluster.operate(Intent::Restart(RESTARTED_BROKER), restart))
}

pub(super) fn lagging_consumers(cluster: &DayCluster<'_>) -> Result<Sample, Failure> {
    let settings = &cluster.load_settings;
    let stop = &cluster.bench.stop;
    let stream = WriteJob { interval: STREAM_INTERVAL, ..WriteJob::new(STREAM, STREAM_PARTITIONS, u32::MAX) };
    let import = |done: &AtomicBool| loop {
        let began = Instant::now();
        WriteJob::new(BULK, IMPORT.0, IMPORT.1).run(settings, done)?;
        pause(IMPORT_INTERVAL.saturating_sub(began.elapsed()), done)?;
    };
    let consume = || {
        pause(load_time(cluster).mul_f64(BEHIND_FRACTION), stop)?;
        let began = Instant::now();
        let consumers = (CONSUMERS_PER_PARTITION * STREAM_PARTITIONS) as usize;
        run_threads(consumers, |index| catch_up(settings, (index as u32 % STREAM_PARTITIONS).cast_signed(), stop))?;
        Ok(Sample::from([(Measure::CatchUpTime, began.elapsed().as_secs_f64())]))
    };
    beside(|done| stream.run(settings, done).map(drop), || beside(import, consume))
}

/// Works through a partition of the stream until at most one batch is left.
fn catch_up(settings: &Settings, partition: i32, stop: &AtomicBool) -> Result<(), Failure> {
    let mut client = PartitionClient::new(settings, STREAM, partition);
    let began = Instant::now();
    let mut offset = 0;
    loop {
        let mut batches = 0;
        let high_watermark = retry(stop, || client.fetch(&mut offset, |_| batches += 1))?;
        if offset > 0 && high_watermark - offset <= BATCH_RECORDS.cast_signed() {
            return Ok(());
        }
        verify(began.elapsed() < CATCH_UP_TIMEOUT, "the consumers do not catch up")?;
        pause(STREAM_INTERVAL * batches / CONSUMER_SPEED, stop)?;
    }
}

/// Runs an endless `load` for as long as `event` takes. The load gets the flag that ends it.
fn beside<T>(
    load: impl FnOnce(&AtomicBool) -> Result<(), Failure> + Send,
    event: impl FnOnce() -> Result<T, Failure>,
) -> Result<T, Failure> {
    let done = AtomicBool::new(false);
    thread::scope(|scope| {
        let load = scope.spawn(|| load(&done));
        let result = event();
        let has_failed = load.is_finished();
        done.store(true, Ordering::Relaxed);
        match load.join().expect("the load does not panic") {
            Err(failure) if has_failed => Err(failure),
            _ => result,
        }
    })
}
