//! Executes one run of one row, on a shared broker or on brokers that the run starts itself.

use super::broker::{Broker, BrokerSetup, Kind, PROBE};
use super::child::pause;
use super::disk::sync_filesystem;
use super::load::{Length, consume, produce};
use super::measure::Measure;
use super::measure::Measure::*;
use super::plan::{ClusterWorkload, Durability, Preset, Produce, Workload};
use super::readiness::{client, end_offsets, make_topic};
use super::rows::{MEMORY_LOADS, ONE as FILL, Row};
use super::shared::{SharedBroker, SharedBrokers};
use super::target::Sample;
use super::throughput::{
    FOUR_IN_64K, measure_cold_read, measure_consumer_tool, measure_disk_bytes, measure_fetch, measure_produce,
    measure_producer_tool,
};
use super::tools::whole_process;
use super::trio::{self, WarmCluster};
use super::{
    bare, compaction, groups, mirror, scaling, secure, serial, share, share_waits, steady, transactions, volume,
};
use crate::compare::bench::Bench;
use kq_base::collections::CollectMap;
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Reporter;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::time::Duration;

const TOPIC: &str = "compare";
/// Records written to each partition before a restart.
const RECORDS_PER_PARTITION: u64 = 100;
/// Passes of the `kill-wal` row. Each appends 16 KB to every partition and has its own timeout, for slow disks.
const APPEND_PASSES: u64 = 6;
/// Delay between startup and the idle memory reading.
const SETTLE_TIME: Duration = Duration::from_secs(1);
/// Duration of each workload of the `memory` row.
const MEMORY_SECONDS: f64 = 1.0;
/// Number of topics created for the `topic-list` row.
const LISTED: u32 = 10;
/// Number of times that `kq topic list` is executed per run.
const LISTINGS: usize = 9;

/// Broker directories whose data is reused across runs, by row name and broker kind.
pub type ReusedSetups = BTreeMap<(&'static str, Kind), BrokerSetup>;

/// The brokers that outlive a row.
#[derive(Default)]
pub struct RunningBrokers {
    pub shared: SharedBrokers,
    /// The Kafka cluster of the three-broker produce rows.
    cluster: Option<WarmCluster>,
    /// Remarks on the runs of the current row.
    pub notes: Vec<String>,
}

/// Runs the row once. Returns `None` if the broker does not support its workload.
///
/// # Errors
/// Fails if the broker or the workload fails.
pub fn sample(
    reporter: &dyn Reporter,
    bench: &Bench<'_>,
    row: &Row,
    kind: Kind,
    kept: &mut ReusedSetups,
    running: &mut RunningBrokers,
) -> Result<Option<Sample>, Failure> {
    let brokers = &mut running.shared;
    let mut turn = |work: &dyn Fn(&SharedBroker) -> Result<Option<Sample>, Failure>| {
        brokers.take_turn(bench, kind, row.work.presets()[0], work)
    };
    match row.work {
        Workload::Produce(plan, _) if row.has_target(DiskBytesPerByte) => {
            turn(&|broker| measure_disk_bytes(bench, broker, &plan).map(Some))
        }
        Workload::Produce(plan, _) | Workload::SecureProduce(plan) => {
            let mut sample = turn(&|broker| measure_produce(bench, broker, &plan).map(Some))?;
            if kind == Kind::Kqd
                && row.has_target(ShareOfBare)
                && let (Some(program), Some(sample)) = (&bench.bare_server, &mut sample)
            {
                bare::compare(bench, program, &plan, sample)?;
            }
            Ok(sample)
        }
        Workload::Serial(load) if kind == Kind::Kqd => {
            let run = |cores: u32| serial::run(bench, &SharedBroker::start_with_cores(bench, cores)?, load);
            serial::measure_kqd(&mut running.notes, run).map(Some)
        }
        Workload::Serial(load) => turn(&|broker| serial::run(bench, broker, load).map(|run| Some(run.sample))),
        Workload::OpenLoop(plan) => measure_open_loop(bench, kind, &plan, brokers).map(Some),
        Workload::Fetch(bytes) => turn(&|broker| measure_fetch(bench, broker, &FOUR_IN_64K, bytes, 1).map(Some)),
        Workload::SecureFetch(bytes, connections) => {
            turn(&|broker| measure_fetch(bench, broker, &FILL, bytes, connections).map(Some))
        }
        Workload::Steady(partitions) => turn(&|broker| {
            let is_warm = broker.previous.is_some();
            steady::sample(bench, broker, partitions, steady::RECORDS_PER_SEC, steady::Readers::One, is_warm).map(Some)
        }),
        Workload::Tail { groups, partitions, records_per_sec } => turn(&|broker| {
            let readers = steady::Readers::Groups(groups);
            steady::sample(bench, broker, partitions, records_per_sec, readers, broker.previous.is_some()).map(Some)
        }),
        Workload::Volume(load, partitions) => turn(&|broker| volume::sample(bench, broker, load, partitions).map(Some)),
        Workload::ColdRead(plan) => turn(&|broker| measure_cold_read(bench, broker, &plan).map(Some)),
        Workload::Compaction(keys) => turn(&|broker| compaction::sample(reporter, bench, broker, keys).map(Some)),
        Workload::ProducerTool(records, bytes, partitions) => {
            turn(&|broker| measure_producer_tool(bench, broker, (records, bytes), partitions).map(Some))
        }
        Workload::ConsumerTool(records, bytes) => turn(&|broker| measure_consumer_tool(bench, broker, records, bytes)),
        Workload::GroupJoin(members) => turn(&|broker| groups::join(bench, &broker.process, members as usize)),
        Workload::GroupCommits(groups, rate) => turn(&|broker| groups::commits(bench, broker, groups as usize, rate)),
        Workload::Transactions(plan) => turn(&|broker| transactions::sample(reporter, bench, broker, &plan)),
        Workload::Share(plan) => turn(&|broker| share::sample(bench, broker, &plan)),
        Workload::ShareWaiting(plan, others) => share_waits::measure_waiting(bench, &plan, others).map(Some),
        Workload::ShareKeys(plan, keys) => share_waits::measure_keys(bench, &plan, keys).map(Some),
        Workload::TopicList => turn(&|broker| measure_topic_list(bench, &broker.process).map(Some)),
        Workload::Acls(plan, count) => secure::measure_acls(bench, kind, &plan, count).map(Some),
        Workload::Scaling(topics, partitions) => scaling::sample(bench, kind, topics, partitions).map(Some),
        Workload::Mirror(load) => mirror::sample(bench, kind, brokers.mirror_source(bench)?, load).map(Some),
        Workload::Memory => memory(bench, kind).map(Some),
        Workload::Start(partitions) => measure_startup(bench, row, kind, partitions, kept).map(Some),
        Workload::Killed(partitions) => measure_crash_recovery(bench, row, kind, partitions, kept).map(Some),
        Workload::KilledAfterAppends(partitions) => measure_replay(bench, kind, partitions).map(Some),
        Workload::GroupLoad(groups) => {
            let site = || BrokerSetup::new(bench, kind, Durability::PageCache, row.name);
            groups::load(bench, (row.name, kind), site, groups, kept)
        }
        Workload::Day(_) => unreachable!("the day rows run together, in `day::run`"),
        Workload::Cluster(ClusterWorkload::Syncs) if kind == Kind::Kafka => Ok(None),
        Workload::Cluster(work) => trio::sample(bench, kind, work, &mut running.cluster, &mut running.notes).map(Some),
    }
}

fn measure_open_loop(
    bench: &Bench<'_>,
    kind: Kind,
    plan: &Produce,
    brokers: &mut SharedBrokers,
) -> Result<Sample, Failure> {
    let work = |broker: &SharedBroker| measure_produce(bench, broker, plan).map(Some);
    let mut all = brokers.take_turn(bench, kind, Preset::PageCache, &work)?.unwrap_or_default();
    let synced = brokers.take_turn(bench, kind, Preset::Synced, &work)?.unwrap_or_default();
    for (from, to) in [(P50, SyncedP50), (P99, SyncedP99), (P999, SyncedP999)] {
        all.extend(synced.get(&from).map(|value| (to, *value)));
    }
    Ok(all)
}

fn memory(bench: &Bench<'_>, kind: Kind) -> Result<Sample, Failure> {
    let site = BrokerSetup::new(bench, kind, Durability::Synced, "run")?;
    let broker = site.start(bench, PROBE, 0)?;
    pause(SETTLE_TIME, &bench.stop)?;
    let idle = broker.memory_mib().0;
    let mut kafka = client(broker.address)?;
    for (index, plan) in MEMORY_LOADS.iter().enumerate() {
        let topic = format!("{TOPIC}-{index}");
        make_topic(&mut kafka, &topic, plan.partitions)?;
        produce(bench, &broker, &topic, plan, Length::Time(MEMORY_SECONDS))?;
        if plan.partitions == 1 {
            for bytes in [64 << 10, 1 << 20] {
                consume(bench, &broker, &topic, bytes, 1, MEMORY_SECONDS)?;
            }
        }
    }
    Ok(Sample::from([(IdleMemory, idle), (PeakMemory, broker.memory_mib().1)]))
}

fn ms(time: Duration) -> f64 {
    time.as_secs_f64() * 1e3
}

/// Writes to every partition of the topic, creating it if needed.
fn fill(bench: &Bench<'_>, broker: &Broker, partitions: u32) -> Result<(), Failure> {
    make_topic(&mut client(broker.address)?, TOPIC, partitions)?;
    let plan = Produce { records_per_batch: 10, connections: 4, partitions, ..FILL };
    let records = u64::from(partitions) * RECORDS_PER_PARTITION;
    produce(bench, broker, TOPIC, &plan, Length::Records(records)).map(drop)
}

/// Returns a broker directory with data in all partitions. The first round fills it and ends the broker with `stop`;
/// later rounds reuse it.
fn reused_setup<'a>(
    bench: &Bench<'_>,
    row: &Row,
    kind: Kind,
    partitions: u32,
    kept: &'a mut ReusedSetups,
    stop: impl FnOnce(Broker) -> Result<(), Failure>,
) -> Result<&'a BrokerSetup, Failure> {
    match kept.entry((row.name, kind)) {
        Entry::Occupied(there) => Ok(there.into_mut()),
        Entry::Vacant(free) => {
            let site = BrokerSetup::new(bench, kind, Durability::PageCache, row.name)?;
            let broker = site.start(bench, PROBE, 0)?;
            fill(bench, &broker, partitions)?;
            stop(broker)?;
            Ok(free.insert(site))
        }
    }
}

/// The highest partition index, which is loaded last if partitions are loaded in order.
fn last(partitions: u32) -> i32 {
    i32::try_from(partitions).unwrap_or(i32::MAX) - 1
}

fn measure_startup(
    bench: &Bench<'_>,
    row: &Row,
    kind: Kind,
    partitions: u32,
    sites: &mut ReusedSetups,
) -> Result<Sample, Failure> {
    let empty = BrokerSetup::new(bench, kind, Durability::PageCache, "run")?.start(bench, PROBE, 0)?.started;
    let site = reused_setup(bench, row, kind, partitions, sites, |broker| broker.stop(bench))?;
    sync_filesystem(&bench.work);
    let broker = site.start(bench, TOPIC, last(partitions))?;
    let full = broker.started;
    broker.stop(bench)?;
    Ok(Sample::from([(StartEmpty, ms(empty)), (StartFull, ms(full))]))
}

fn measure_crash_recovery(
    bench: &Bench<'_>,
    row: &Row,
    kind: Kind,
    partitions: u32,
    sites: &mut ReusedSetups,
) -> Result<Sample, Failure> {
    let kill = |broker: Broker| {
        drop(broker);
        Ok(())
    };
    let site = reused_setup(bench, row, kind, partitions, sites, kill)?;
    let broker = site.start(bench, TOPIC, last(partitions))?;
    let time = broker.started;
    if kind == Kind::Kqd || row.kafka_rounds_max > 1 {
        // Write new data for the next round to recover.
        fill(bench, &broker, partitions)?;
    }
    Ok(Sample::from([(StartKilled, ms(time))]))
}

/// Kills a new broker right after small synced appends to every partition, and times its restart.
fn measure_replay(bench: &Bench<'_>, kind: Kind, partitions: u32) -> Result<Sample, Failure> {
    let site = BrokerSetup::new(bench, kind, Durability::Synced, "replay")?;
    let broker = site.start(bench, PROBE, 0)?;
    let mut kafka = client(broker.address)?;
    make_topic(&mut kafka, TOPIC, partitions)?;
    end_offsets(&mut kafka, TOPIC)?;
    let plan = Produce { records_per_batch: 4, connections: 4, in_flight: 64, partitions, ..FILL };
    let records = u64::from(partitions * plan.records_per_batch) * u64::from(plan.connections);
    for _ in 0..APPEND_PASSES {
        produce(bench, &broker, TOPIC, &plan, Length::Records(records))?;
    }
    let acknowledged = end_offsets(&mut kafka, TOPIC)?;
    drop(broker);
    let broker = site.start(bench, TOPIC, last(partitions))?;
    let recovered = end_offsets(&mut client(broker.address)?, TOPIC)?;
    if recovered.iter().zip(&acknowledged).any(|(after, before)| after < before) {
        return Err(Failure::new("LOAD", format!("{kind} lost acknowledged records after kill -9")));
    }
    Ok(Sample::from([(StartKilled, ms(broker.started))]))
}

fn measure_topic_list(bench: &Bench<'_>, broker: &Broker) -> Result<Sample, Failure> {
    let mut kafka = client(broker.address)?;
    for index in 0..LISTED {
        make_topic(&mut kafka, &format!("topic-{index}"), 1)?;
    }
    let address = broker.address.to_string();
    let times = match broker.kind {
        Kind::Kqd => {
            let mut list = bench.kq();
            list.args(["topic", "list", "-b", &address]);
            (0..LISTINGS).map(|_| whole_process(bench, &mut list)).collect::<Result<Vec<f64>, Failure>>()?
        }
        Kind::Kafka => {
            let mut list = bench.jars()?.tool("org.apache.kafka.tools.TopicCommand");
            list.args(["--bootstrap-server", &address, "--list"]);
            vec![whole_process(bench, &mut list)?]
        }
    };
    let measure: Measure = WholeProcess;
    Ok(super::target::median(&times).map(|time| (measure, time)).into_iter().collect_map())
}
