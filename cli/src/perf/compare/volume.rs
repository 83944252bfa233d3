//! The `full-*` rows: how much of a volume's bandwidth becomes records, until all of them are on disk.

use super::bench::Bench;
use super::broker::cannot_write;
use super::device::count_writes;
use super::disk::sync_filesystem;
use super::load::{Length, MB, produce};
use super::measure::Measure::*;
use super::plan::{Produce, VolumeLoad};
use super::readiness::with_new_topic;
use super::rows::{ONE, SIXTEEN};
use super::shared::SharedBroker;
use super::target::Sample;
use super::throughput::prepare_page_cache;
use super::tools::producer_tool;
use super::warm_up::warm_up_producing;
use kq_cli_base::failure::Failure;
use std::fs::File;
use std::io::Write;
use std::time::{Duration, Instant};

/// A run sends what the volume takes in its `--seconds`, and at most this.
const RUN_BYTES_MAX: f64 = 1.5e9;
const PROBE_TIME: Duration = Duration::from_secs(2);
const PROBE_CHUNK_BYTES: usize = 4 << 20;

/// Measures one run on a new topic.
///
/// # Errors
/// Fails if the broker or the workload fails.
pub(crate) fn sample(
    bench: &Bench<'_>,
    broker: &SharedBroker,
    load: VolumeLoad,
    partitions: u32,
) -> Result<Sample, Failure> {
    if broker.previous.is_none() {
        warm_up_producing(bench, broker, &Produce { idempotent: true, ..ONE })?;
    }
    let volume_rate = probe(bench)?;
    let records = ((volume_rate * bench.steady_seconds).min(RUN_BYTES_MAX) / f64::from(ONE.record_bytes)).ceil();
    let bytes = records * f64::from(ONE.record_bytes);
    with_new_topic(bench, broker, partitions, |topic| {
        prepare_page_cache(bench, bytes as u64)?;
        let ((mut sample, sync_time), writes) = count_writes(bench, || {
            let sample = match load {
                VolumeLoad::ProducerTool => {
                    producer_tool(bench, &broker.process, topic, (records as u32, ONE.record_bytes))?
                }
                VolumeLoad::Batches => {
                    produce(bench, broker, topic, &Produce { partitions, ..SIXTEEN }, Length::Records(records as u64))?
                }
            };
            let began = Instant::now();
            sync_filesystem(&bench.work);
            Ok((sample, began.elapsed()))
        })?;
        if let Some(acknowledged_rate) = sample.get(&MbPerSec) {
            let seconds = bytes / MB / acknowledged_rate + sync_time.as_secs_f64();
            sample.insert(ShareOfVolume, 100.0 * bytes / seconds / volume_rate);
        }
        sample.extend(writes.map(|writes| (DiskBytesPerByte, writes.bytes / bytes)));
        Ok(sample)
    })
}

/// The bytes per second of large synced writes to one file.
fn probe(bench: &Bench<'_>) -> Result<f64, Failure> {
    let path = bench.work.join("probe");
    sync_filesystem(&bench.work);
    let write = || {
        let mut file = File::create(&path)?;
        let chunk = vec![0x5a; PROBE_CHUNK_BYTES];
        let began = Instant::now();
        let mut bytes = 0.0;
        while began.elapsed() < PROBE_TIME.min(Duration::from_secs_f64(bench.steady_seconds)) && bytes < RUN_BYTES_MAX {
            file.write_all(&chunk)?;
            file.sync_data()?;
            bytes += chunk.len() as f64;
        }
        Ok(bytes / began.elapsed().as_secs_f64())
    };
    let rate = write().map_err(cannot_write(&path));
    let _ = std::fs::remove_file(&path);
    rate
}
