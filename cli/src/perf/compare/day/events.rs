//! Performs each event of the day, and verifies that it took place.

use super::actions::Intent;
use super::cluster::{DayCluster, Shutdown};
use super::fill::{BULK, COMPACTED, EXPIRING, HISTORY, INGEST, LOAD_PARTITIONS, MOVED, OBSOLETE, replicas};
use super::heavy_load::{WriteJob, read_from_start};
use super::rows::Event;
use super::{Scale, mixed_load};
use crate::compare::load::MB;
use crate::compare::measure::Measure;
use crate::compare::readiness::{Acks, delete_topic};
use crate::compare::target::Sample;
use crate::compare::trio::BROKERS;
use kq_base::collections::CollectMap;
use kq_base::types::NodeId;
use kq_cli_base::failure::Failure;
use kq_client::admin::configs::{Change, Entity, ValidateOnly, alter_configs};
use kq_client::admin::moves::{ReplicationFactorPolicy, alter_reassignments};
use kq_client::connection::TopicPartition;
use kq_client::procedures::scrub::Scrub;
use std::collections::BTreeMap;
use std::thread;
use std::time::{Duration, Instant};

/// The backfill lasts this multiple of `--seconds`, because kqd takes that long to judge a broker as slow.
const BACKFILL_TIME_FACTOR: f64 = 1.75;
/// This makes 6 MB a second, which is more than a follower's fair share of the link beside twelve consumers.
const INGEST_INTERVAL: Duration = Duration::from_secs(2);
/// The batches per partition, for 600 MB and 360 MB.
const BULK_BATCHES: u32 = 50;
const BACKLOG_BATCHES: u32 = 30;
/// Allows for the files that grow while retention frees space.
const GROWTH_BYTES_MAX: u64 = 256 << 20;
const KILLED_BROKER: NodeId = 2;
const LAGGING_BROKER: NodeId = 3;

/// Returns the figures that only this event has.
pub(super) fn run(cluster: &mut DayCluster<'_>, event: Event, scale: Scale) -> Result<Sample, Failure> {
    let rate = |mb_per_sec: f64| Sample::from([(Measure::MbPerSec, mb_per_sec)]);
    let none = |()| Sample::new();
    match event {
        Event::Backfill => backfill(cluster).map(rate),
        Event::BulkLoad => bulk_load(cluster, scale).map(rate),
        Event::Compaction => compact(cluster).map(none),
        Event::Scrub => scrub(cluster).map(rate),
        Event::Retention => expire_and_delete(cluster).map(none),
        Event::Reassignment => cluster.operate(Intent::Reassign(MOVED), reassign).map(rate),
        Event::RollingRestart => rolling_restart(cluster).map(none),
        Event::Kill => restart(cluster, KILLED_BROKER, Shutdown::Kill).map(none),
        Event::CatchUp => {
            cluster.operate(Intent::Restart(LAGGING_BROKER), |cluster| catch_up(cluster, scale)).map(rate)
        }
        Event::FileCopy => mixed_load::copy_files(cluster, scale).map(none),
        Event::BusyRestart => mixed_load::restart_under_load(cluster),
        Event::LaggingConsumers => mixed_load::lagging_consumers(cluster),
    }
}

fn backfill(cluster: &DayCluster<'_>) -> Result<f64, Failure> {
    let settings = &cluster.load_settings;
    let stop = &cluster.bench.stop;
    let time_max = load_time(cluster).mul_f64(BACKFILL_TIME_FACTOR);
    let endless = WriteJob::new(INGEST, LOAD_PARTITIONS, u32::MAX);
    let ingest = WriteJob { acks: Acks::One, interval: INGEST_INTERVAL, time_max, ..endless };
    let read_before = cluster.hosts.read_bytes();

    let rate = thread::scope(|scope| -> Result<f64, Failure> {
        let writer = scope.spawn(move || ingest.run(settings, stop));
        let began = Instant::now();
        let bytes = read_from_start(settings, HISTORY, LOAD_PARTITIONS, time_max, stop)?;
        let rate = rate_since(began, bytes);
        writer.join().expect("the writer does not panic")?;
        Ok(rate)
    })?;

    verify(cluster.hosts.read_bytes() > read_before, "the backfill read nothing from the volumes")?;
    await_replication(cluster, INGEST)?;
    Ok(rate)
}

fn bulk_load(cluster: &DayCluster<'_>, scale: Scale) -> Result<f64, Failure> {
    let whole = WriteJob::new(BULK, LOAD_PARTITIONS, scale.of(BULK_BATCHES));
    let job = WriteJob { acks: Acks::One, time_max: load_time(cluster), ..whole };
    let began = Instant::now();
    let bytes = job.run(&cluster.load_settings, &cluster.bench.stop)?;
    let rate = rate_since(began, bytes);

    await_replication(cluster, BULK)?;
    let is_stored = sizes(cluster, BULK).into_iter().any(|size| size >= bytes);
    verify(bytes > 0 && is_stored, "no broker holds the whole bulk load")?;
    Ok(rate)
}

/// A quarter of the records and the active segments remain.
fn compact(cluster: &mut DayCluster<'_>) -> Result<(), Failure> {
    let before = smallest_size(cluster, COMPACTED)?;
    set_config(cluster, COMPACTED, kq_config::declared!(Topic, "cleanup.policy"), "compact")?;
    await_size(cluster, COMPACTED, before / 2)
}

/// A scrub cannot be cancelled, so it covers only one topic.
fn scrub(cluster: &mut DayCluster<'_>) -> Result<f64, Failure> {
    let stored = smallest_size(cluster, HISTORY)?;
    let began = Instant::now();
    let mut scrub = Scrub::plan(cluster.admin(), Some(HISTORY), None)?;
    cluster.wait_for("the scrub to end", |cluster| {
        scrub.poll(cluster.admin(), &[]);
        Ok(!scrub.is_busy())
    })?;

    verify(scrub.findings().next().is_none(), "the scrub found damage")?;
    let mut checked = 0;
    for broker in scrub.brokers.into_values() {
        if let Some(failure) = broker.failure {
            return Err(failure);
        }
        verify(broker.checked_bytes >= stored / 2, "the scrub skipped most of the topic")?;
        checked += broker.checked_bytes;
    }
    Ok(rate_since(began, checked))
}

fn expire_and_delete(cluster: &mut DayCluster<'_>) -> Result<(), Failure> {
    let expiring = smallest_size(cluster, EXPIRING)?;
    let obsolete = smallest_size(cluster, OBSOLETE)?;
    let free_before = free_bytes(cluster)?;

    set_config(cluster, EXPIRING, kq_config::declared!(Topic, "retention.ms"), "1")?;
    delete_topic(cluster.admin(), OBSOLETE)?;
    await_size(cluster, EXPIRING, expiring / 4)?;
    await_size(cluster, OBSOLETE, 0)?;

    cluster.wait_for("the volumes to gain free space", |cluster| {
        let mut volumes = free_bytes(cluster)?.into_iter().zip(&free_before);
        Ok(volumes.all(|(now, before)| now + GROWTH_BYTES_MAX >= *before + expiring + obsolete))
    })
}

/// Each partition loses its leader, and gains a replica on the broker that had none.
fn reassign(cluster: &mut DayCluster<'_>) -> Result<f64, Failure> {
    let copied_bytes = smallest_size(cluster, MOVED)? / 2 * u64::from(BROKERS);
    let target = |index: i32| replicas(index + 1, 2);
    let wanted: BTreeMap<TopicPartition, Option<Vec<NodeId>>> =
        (0..i32::from(BROKERS)).map(|index| ((MOVED.to_owned(), index), Some(target(index)))).collect_map();

    let began = Instant::now();
    for result in alter_reassignments(cluster.admin(), &wanted, ReplicationFactorPolicy::MayChange)?.into_values() {
        result?;
    }
    cluster.wait_for("the reassignment to complete", |cluster| {
        let kafka = cluster.admin();
        kafka.refresh(&[MOVED])?;
        let mut partitions = kafka.topic(MOVED)?.partitions.iter();
        Ok(partitions
            .all(|partition| partition.replicas == target(partition.index) && !partition.is_under_replicated()))
    })?;
    Ok(rate_since(began, copied_bytes))
}

fn rolling_restart(cluster: &mut DayCluster<'_>) -> Result<(), Failure> {
    for id in 1..=i32::from(BROKERS) {
        restart(cluster, id, Shutdown::Clean)?;
        cluster.restore()?;
    }
    Ok(())
}

fn restart(cluster: &mut DayCluster<'_>, id: NodeId, shutdown: Shutdown) -> Result<(), Failure> {
    cluster.operate(Intent::Restart(id), |cluster| -> Result<(), Failure> {
        cluster.stop(id, shutdown)?;
        cluster.rejoin()
    })
}

/// The rate includes the broker's startup time.
fn catch_up(cluster: &mut DayCluster<'_>, scale: Scale) -> Result<f64, Failure> {
    let before = sizes(cluster, BULK).into_iter().min().unwrap_or(0);
    cluster.stop(LAGGING_BROKER, Shutdown::Clean)?;
    let whole = WriteJob::new(BULK, LOAD_PARTITIONS, scale.of(BACKLOG_BATCHES));
    let job = WriteJob { time_max: load_time(cluster), ..whole };
    let backlog = job.run(&cluster.load_settings, &cluster.bench.stop)?;

    let began = Instant::now();
    cluster.rejoin()?;
    let rate = rate_since(began, backlog);
    verify(smallest_size(cluster, BULK)? >= before + backlog, "a broker is in the ISRs without the backlog")?;
    Ok(rate)
}

pub(super) fn load_time(cluster: &DayCluster<'_>) -> Duration {
    Duration::from_secs_f64(cluster.bench.steady_seconds)
}

/// A write with acks=all returns once the ISR has all earlier records.
fn await_replication(cluster: &DayCluster<'_>, topic: &'static str) -> Result<(), Failure> {
    WriteJob::new(topic, LOAD_PARTITIONS, 1).run(&cluster.load_settings, &cluster.bench.stop).map(drop)
}

fn set_config(cluster: &mut DayCluster<'_>, topic: &str, name: &str, value: &str) -> Result<(), Failure> {
    let change = (Change::Set, name.to_owned(), Some(value.to_owned()));
    alter_configs(cluster.admin(), &Entity::Topic(topic.to_owned()), &[change], ValidateOnly::No)
}

/// The topic's bytes on each volume.
fn sizes(cluster: &DayCluster<'_>, topic: &str) -> Vec<u64> {
    cluster.hosts.all.iter().map(|host| host.topic_bytes(topic)).collect()
}

fn smallest_size(cluster: &DayCluster<'_>, topic: &str) -> Result<u64, Failure> {
    let smallest = sizes(cluster, topic).into_iter().min().unwrap_or(0);
    verify(smallest > 0, &format!("a broker has no data of topic {topic}"))?;
    Ok(smallest)
}

fn await_size(cluster: &mut DayCluster<'_>, topic: &str, bytes_max: u64) -> Result<(), Failure> {
    cluster.wait_for(&format!("topic {topic} to shrink to {bytes_max} bytes on every broker"), |cluster| {
        Ok(sizes(cluster, topic).into_iter().all(|size| size <= bytes_max))
    })
}

fn free_bytes(cluster: &DayCluster<'_>) -> Result<Vec<u64>, Failure> {
    cluster.hosts.all.iter().map(|host| host.free_bytes()).collect()
}

pub(super) fn rate_since(began: Instant, bytes: u64) -> f64 {
    bytes as f64 / MB / began.elapsed().as_secs_f64()
}

pub(super) fn verify(condition: bool, problem: &str) -> Result<(), Failure> {
    if condition { Ok(()) } else { Err(Failure::new("LOAD", problem)) }
}
