//! The mirroring benchmarks. The source is Apache Kafka, and the target is a new kqd for each run.
//!
//! In kqd's turn, the target copies with a mirror. In Kafka's turn, MirrorMaker 2 copies into the target, and the CPU
//! time is that of both processes. The source's CPU time is never counted.

use super::bench::Bench;
use super::broker::{Broker, BrokerSetup, Kind, PROBE, cannot_write};
use super::child::{KillOnDrop, last_lines, pause};
use super::load::{GB, Length, LoadTarget, MB, consume, produce};
use super::measure::Measure::{CpuPerGb, IdleCpu, MbPerSec, MemoryGrowth, P50, P99, PeakMemory};
use super::plan::{Durability, MirrorLoad, Produce};
use super::process::process_seconds;
use super::readiness::{Acks, client, end_offsets, make_topic, with_new_topic, write_batch};
use super::rows::{ONE, PACED};
use super::shared::SharedBroker;
use super::target::Sample;
use super::throughput::prepare_page_cache;
use super::warm_up::warm_up;
use crate::histogram::Histogram;
use kq::api::alter_mirror::MirrorAction;
use kq_base::collections::CollectMap;
use kq_base::record::{Builder, Codec};
use kq_cli_base::failure::Failure;
use kq_cli_base::time::now_ms;
use kq_client::admin::configs::ValidateOnly;
use kq_client::admin::mirror::{Change, alter_mirror, find_mirror};
use kq_client::connection::Kafka;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::{Duration, Instant};

const MIRROR: &str = "bench";
const BACKLOG: Produce = Produce { partitions: 8, connections: 4, ..ONE };
/// The backlog has this many records for each second of `--seconds`: 2 GB by default.
const BACKLOG_RECORDS_PER_SECOND: f64 = 700_000.0;
/// Peak memory is compared with that for a backlog that is this many times smaller.
const SMALL_BACKLOG_DIVISOR: u64 = 10;
const COPY_TIMEOUT: Duration = Duration::from_secs(600);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The resolution of the measured lag.
const LAG_POLL_INTERVAL: Duration = Duration::from_millis(1);
const SETTLE_TIME: Duration = Duration::from_secs(5);
const IDLE_SAMPLE_TIME: Duration = Duration::from_secs(10);
/// MirrorMaker copies only records, with a task for each core and larger batches than by default.
const MIRROR_MAKER_SETTINGS: &str = "clusters=source,target\nsource->target.enabled=true\n\
    replication.policy.class=org.apache.kafka.connect.mirror.IdentityReplicationPolicy\n\
    emit.heartbeats.enabled=false\nemit.checkpoints.enabled=false\nsync.topic.acls.enabled=false\n\
    offset-syncs.topic.location=target\ntarget.producer.batch.size=262144\nreplication.factor=1\n\
    offset-syncs.topic.replication.factor=1\nheartbeats.topic.replication.factor=1\n\
    checkpoints.topic.replication.factor=1\nconfig.storage.replication.factor=1\n\
    offset.storage.replication.factor=1\nstatus.storage.replication.factor=1\n";

/// A target that copies one topic. The fields are dropped in order.
struct Target {
    /// MirrorMaker's process and output.
    mirror_maker: Option<(KillOnDrop, PathBuf)>,
    client: Kafka,
    broker: Broker,
    topic: String,
    _setup: BrokerSetup,
}

impl Target {
    fn start(bench: &Bench<'_>, kind: Kind, source: &SharedBroker, topic: &str) -> Result<Target, Failure> {
        let setup = BrokerSetup::new(bench, Kind::Kqd, Durability::PageCache, "mirror")?;
        let broker = setup.start(bench, PROBE, 0)?;
        let mut client = client(broker.address)?;
        let mirror_maker = if kind == Kind::Kafka {
            Some(start_mirror_maker(bench, source, &broker, topic)?)
        } else {
            let settings = [
                (kq_config::declared!(Mirror, "bootstrap.servers"), source.bootstrap()),
                (kq_config::declared!(Mirror, "topics.include"), topic.to_owned()),
            ];
            let settings = settings.into_iter().map(|(name, value)| (name.to_owned(), Some(value))).collect_map();
            let change = Change { settings, ..Change::default() };
            alter_mirror(&mut client, MIRROR, MirrorAction::Create, &change, ValidateOnly::No)?;
            None
        };
        Ok(Target { mirror_maker, client, broker, topic: topic.to_owned(), _setup: setup })
    }

    fn cpu_seconds(&self) -> f64 {
        let mirror_maker = self.mirror_maker.as_ref().map_or(0.0, |(child, _)| process_seconds(child.0.id()));
        self.broker.cpu_seconds() + mirror_maker
    }

    /// Polls until the topic has at least `wanted` records, and passes each smaller count to `observe`.
    fn await_records(
        &mut self,
        bench: &Bench<'_>,
        wanted: i64,
        interval: Duration,
        mut observe: impl FnMut(&Target, i64),
    ) -> Result<(), Failure> {
        let deadline = Instant::now() + COPY_TIMEOUT;
        loop {
            self.client.reset_deadline();
            self.client.refresh(&[&self.topic])?;
            let exists = self.client.topic(&self.topic).is_ok();
            let copied: i64 = if exists { end_offsets(&mut self.client, &self.topic)?.iter().sum() } else { 0 };
            if exists && copied >= wanted {
                return Ok(());
            }
            observe(self, copied);
            let has_exited =
                self.mirror_maker.as_mut().is_some_and(|(child, _)| !matches!(child.0.try_wait(), Ok(None)));
            if has_exited || Instant::now() > deadline {
                let output = self.mirror_maker.as_ref().and_then(|(_, log)| std::fs::read_to_string(log).ok());
                let failure = Failure::new("LOAD", format!("only {copied} of {wanted} records were copied"));
                return Err(Failure { causes: last_lines(&output.unwrap_or_default()), ..failure });
            }
            pause(interval, &bench.stop)?;
        }
    }
}

fn start_mirror_maker(
    bench: &Bench<'_>,
    source: &SharedBroker,
    target: &Broker,
    topic: &str,
) -> Result<(KillOnDrop, PathBuf), Failure> {
    let config = bench.work.join("mm2.properties");
    let log = bench.work.join("mm2.log");
    let tasks = std::thread::available_parallelism().map_or(1, usize::from);
    let text = format!(
        "{MIRROR_MAKER_SETTINGS}source.bootstrap.servers={}\ntarget.bootstrap.servers={}\n\
         source->target.topics={topic}\ntasks.max={tasks}\n",
        source.bootstrap(),
        target.address
    );
    std::fs::write(&config, text).map_err(cannot_write(&config))?;
    let output = std::fs::File::create(&log).map_err(cannot_write(&log))?;
    let mut command = bench.jars()?.mirror_maker(&config);
    let child = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(output).spawn();
    let child = child.map_err(|error| Failure::new("CHILD", "cannot start MirrorMaker").because(error))?;
    Ok((KillOnDrop(child), log))
}

/// Runs a row once.
///
/// # Errors
/// Fails if a broker or MirrorMaker fails, or the copy does not finish in time.
pub(crate) fn sample(
    bench: &Bench<'_>,
    kind: Kind,
    source: &mut SharedBroker,
    load: MirrorLoad,
) -> Result<Sample, Failure> {
    let sample = match load {
        MirrorLoad::Backlog => measure_backlog(bench, kind, source),
        MirrorLoad::Steady => with_new_topic(bench, &*source, 1, |topic| measure_lag(bench, kind, source, topic)),
        MirrorLoad::Idle(partitions) => measure_idle(bench, source, partitions),
    }?;
    source.previous = Some(sample.clone());
    Ok(sample)
}

fn measure_backlog(bench: &Bench<'_>, kind: Kind, source: &SharedBroker) -> Result<Sample, Failure> {
    let records = (bench.seconds * BACKLOG_RECORDS_PER_SECOND) as u64;
    source.fill_once(bench, "backlog", &BACKLOG, records)?;
    source.fill_once(bench, "small-backlog", &BACKLOG, records / SMALL_BACKLOG_DIVISOR)?;
    if source.previous.is_none() {
        warm_up(bench, source, |seconds| consume(bench, source, "backlog", 1 << 20, 1, seconds))?;
    }
    let mut sample = copy_backlog(bench, kind, source, "backlog")?;
    if kind == Kind::Kqd {
        let small = copy_backlog(bench, kind, source, "small-backlog")?;
        let growth = sample.get(&PeakMemory).zip(small.get(&PeakMemory)).map(|(large, small)| large / small);
        sample.extend(growth.map(|growth| (MemoryGrowth, growth)));
    }
    Ok(sample)
}

/// Only the second half of the copy is timed, which leaves out MirrorMaker's start and most of its JIT compilation.
fn copy_backlog(bench: &Bench<'_>, kind: Kind, source: &SharedBroker, topic: &str) -> Result<Sample, Failure> {
    let records: i64 = end_offsets(&mut client(source.bootstrap())?, topic)?.iter().sum();
    let record_bytes = f64::from(BACKLOG.record_bytes);
    source.settle(bench)?;
    prepare_page_cache(bench, (1.1 * records as f64 * record_bytes) as u64)?;
    let mut target = Target::start(bench, kind, source, topic)?;
    let mut half = (0, Instant::now(), target.cpu_seconds());
    target.await_records(bench, records, POLL_INTERVAL, |target, copied| {
        if copied <= records / 2 {
            half = (copied, Instant::now(), target.cpu_seconds());
        }
    })?;
    let (skipped, began, cpu_before) = half;
    let bytes = (records - skipped) as f64 * record_bytes;
    let mut sample = Sample::from([
        (MbPerSec, bytes / MB / began.elapsed().as_secs_f64()),
        (CpuPerGb, (target.cpu_seconds() - cpu_before) * GB / bytes),
    ]);
    if kind == Kind::Kqd {
        sample.insert(PeakMemory, target.broker.memory_mib().1);
    }
    Ok(sample)
}

/// Measures the time from sending a record to the source until the target has committed it, beside a steady load.
fn measure_lag(bench: &Bench<'_>, kind: Kind, source: &SharedBroker, topic: &str) -> Result<Sample, Failure> {
    let mut target = Target::start(bench, kind, source, topic)?;
    target.await_records(bench, 1, POLL_INTERVAL, |_, _| {})?;
    let mut writer = client(source.bootstrap())?;
    writer.require_topics(&[topic])?;
    let mut run = |seconds: f64| {
        std::thread::scope(|scope| -> Result<Histogram, Failure> {
            let load = scope.spawn(|| produce(bench, source, topic, &PACED, Length::Time(seconds)));
            let mut lags = Histogram::default();
            while !load.is_finished() {
                let mut batch = Builder::new(Codec::None, None);
                batch.push(now_ms(), None, Some(b"probe"), &[]);
                let began = Instant::now();
                write_batch(&mut writer, topic, 0, &batch.finish(), Acks::All)?;
                let written: i64 = end_offsets(&mut writer, topic)?.iter().sum();
                target.await_records(bench, written, LAG_POLL_INTERVAL, |_, _| {})?;
                lags.add(began.elapsed(), 1);
                pause(POLL_INTERVAL, &bench.stop)?;
            }
            load.join().unwrap_or_else(|_| Err(Failure::new("LOAD", "the producer's thread panicked")))?;
            Ok(lags)
        })
    };
    // The source is a JVM in both turns.
    if bench.warm_seconds(Kind::Kafka) > 0.0 {
        run(bench.warm_seconds(Kind::Kafka))?;
    }
    let lags = run(bench.seconds)?;
    Ok(Sample::from([(P50, lags.quantile_ms(0.5)), (P99, lags.quantile_ms(0.99))]))
}

fn measure_idle(bench: &Bench<'_>, source: &SharedBroker, partitions: u32) -> Result<Sample, Failure> {
    let mut kafka = client(source.bootstrap())?;
    make_topic(&mut kafka, "idle", partitions)?;
    end_offsets(&mut kafka, "idle")?;
    let mut target = Target::start(bench, Kind::Kqd, source, "idle")?;
    let deadline = Instant::now() + COPY_TIMEOUT;
    loop {
        target.client.reset_deadline();
        let mirror = find_mirror(&mut target.client, MIRROR)?;
        if !mirror.topics.is_empty() && mirror.lag() == Some(0) && mirror.problem_count() == 0 {
            break;
        }
        if Instant::now() > deadline {
            return Err(Failure::timed_out(format!("the mirror did not reach {partitions} partitions")));
        }
        pause(Duration::from_millis(250), &bench.stop)?;
    }
    pause(SETTLE_TIME, &bench.stop)?;
    let before = target.cpu_seconds();
    let began = Instant::now();
    pause(IDLE_SAMPLE_TIME, &bench.stop)?;
    let percent = 100.0 * (target.cpu_seconds() - before) / began.elapsed().as_secs_f64();
    Ok(Sample::from([(IdleCpu, percent), (PeakMemory, target.broker.memory_mib().1)]))
}
