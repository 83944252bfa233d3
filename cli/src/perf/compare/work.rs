//! Executes one run of one row: starts a new broker, warms it up, measures it and removes it.

use super::broker::{Broker, BrokerSetup, Kind, PROBE};
use super::child::pause;
use super::disk::{sync_filesystem, warm_page_cache};
use super::groups;
use super::load::{Length, consume, produce};
use super::measure::Measure;
use super::measure::Measure::*;
use super::plan::{Durability, Produce, Workload};
use super::readiness::{client, has_groups, make_topic};
use super::rows::{MEMORY_LOADS, ONE as FILL, Row};
use super::secure;
use super::share;
use super::target::Sample;
use super::tools::{consumer_tool, producer_tool, whole_process};
use super::transactions;
use super::trio::{self, LocalCluster};
use super::warm_up::{warm_up, warm_up_producing};
use crate::output::Ui;
use crate::output::failure::Failure;
use crate::perf::compare::bench::Bench;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::time::Duration;

const TOPIC: &str = "compare";
/// Number of 1 KB records that the fetch rows read from the page cache (half a gigabyte).
pub const CACHED_RECORDS: u64 = 512 << 10;
/// Records written to each partition before a restart.
const RECORDS_PER_PARTITION: u64 = 100;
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

/// Four of these batches nearly fill a 64 KB fetch.
const FOUR_IN_64K: Produce = Produce { records_per_batch: 15, ..FILL };

/// Runs the row once. Returns `None` if the broker does not support its workload.
///
/// # Errors
/// Fails if the broker or the workload fails.
pub fn sample(
    ui: &Ui,
    bench: &Bench<'_>,
    row: &Row,
    kind: Kind,
    kept: &mut ReusedSetups,
    jvms: &mut Option<LocalCluster>,
) -> Result<Option<Sample>, Failure> {
    match row.work {
        Workload::Produce(plan, promise) => measure_produce(bench, kind, &plan, promise).map(Some),
        Workload::OpenLoop(plan) => {
            let mut all = measure_produce(bench, kind, &plan, Durability::PageCache)?;
            let synced = measure_produce(bench, kind, &plan, Durability::Synced)?;
            for (from, to) in [(P50, SyncedP50), (P99, SyncedP99), (P999, SyncedP999)] {
                all.extend(synced.get(&from).map(|value| (to, *value)));
            }
            Ok(Some(all))
        }
        Workload::Fetch(bytes) => measure_fetch(bench, kind, bytes).map(Some),
        Workload::SecureProduce(plan) => secure::measure_produce(bench, kind, &plan).map(Some),
        Workload::SecureFetch(bytes) => secure::measure_fetch(bench, kind, bytes).map(Some),
        Workload::Acls(plan, count) => secure::measure_acls(bench, kind, &plan, count).map(Some),
        Workload::ProducerTool(records, bytes, partitions) => {
            with_broker(bench, kind, Durability::PageCache, partitions, &FILL, |broker| {
                producer_tool(bench, broker, TOPIC, (records, bytes))
            })
            .map(Some)
        }
        Workload::ConsumerTool(records, bytes) => measure_consumer_tool(bench, kind, records, bytes),
        Workload::Memory => memory(bench, kind).map(Some),
        Workload::Start(partitions) => measure_startup(bench, row, kind, partitions, kept).map(Some),
        Workload::Killed(partitions) => measure_crash_recovery(bench, row, kind, partitions, kept).map(Some),
        Workload::GroupJoin(members) => {
            groups::join(bench, &BrokerSetup::new(bench, kind, Durability::PageCache, "run")?, members as usize)
        }
        Workload::GroupCommits(groups, rate) => {
            groups::commits(bench, &BrokerSetup::new(bench, kind, Durability::PageCache, "run")?, groups as usize, rate)
        }
        Workload::GroupLoad(groups) => {
            let site = || BrokerSetup::new(bench, kind, Durability::PageCache, row.name);
            groups::load(bench, (row.name, kind), site, groups, kept)
        }
        Workload::Transactions(plan) => transactions::sample(ui, bench, kind, &plan),
        Workload::Share(plan) => share::sample(bench, kind, &plan),
        Workload::TopicList => measure_topic_list(bench, kind).map(Some),
        Workload::Cluster(work) => trio::sample(bench, kind, work, jvms).map(Some),
    }
}

/// Starts a new broker, creates the topic, warms up with `plan` and calls `measured`. Adds peak memory to the sample.
fn with_broker(
    bench: &Bench<'_>,
    kind: Kind,
    promise: Durability,
    partitions: u32,
    plan: &Produce,
    measured: impl FnOnce(&Broker) -> Result<Sample, Failure>,
) -> Result<Sample, Failure> {
    let site = BrokerSetup::new(bench, kind, promise, "run")?;
    let broker = site.start(bench, PROBE, 0)?;
    make_topic(&mut client(broker.address)?, TOPIC, partitions)?;
    warm_up_producing(bench, &broker, plan)?;
    sync_filesystem(&bench.work);
    warm_page_cache(&bench.work, bench.warm_bytes, &bench.stop)?;
    let mut sample = measured(&broker)?;
    sample.insert(PeakMemory, broker.memory_mib().1);
    Ok(sample)
}

fn measure_produce(bench: &Bench<'_>, kind: Kind, plan: &Produce, promise: Durability) -> Result<Sample, Failure> {
    with_broker(bench, kind, promise, plan.partitions, plan, |broker| {
        produce(bench, broker, TOPIC, plan, Length::Time(bench.seconds))
    })
}

fn measure_fetch(bench: &Bench<'_>, kind: Kind, bytes: u32) -> Result<Sample, Failure> {
    with_broker(bench, kind, Durability::PageCache, 1, &FILL, |broker| {
        produce(bench, broker, TOPIC, &FOUR_IN_64K, Length::Records(CACHED_RECORDS))?;
        sync_filesystem(&bench.work);
        warm_up(bench, broker, |seconds| consume(bench, broker, TOPIC, bytes, seconds))?;
        consume(bench, broker, TOPIC, bytes, bench.seconds)
    })
}

fn measure_consumer_tool(bench: &Bench<'_>, kind: Kind, records: u32, bytes: u32) -> Result<Option<Sample>, Failure> {
    let mut groups = true;
    let sample = with_broker(bench, kind, Durability::PageCache, 1, &FILL, |broker| {
        groups = has_groups(broker.address)?;
        if !groups {
            return Ok(Sample::new());
        }
        let plan = Produce { record_bytes: bytes, ..FILL };
        produce(bench, broker, TOPIC, &plan, Length::Records(records.into()))?;
        sync_filesystem(&bench.work);
        consumer_tool(bench, broker, TOPIC, records)
    })?;
    Ok(groups.then_some(sample))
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
                consume(bench, &broker, &topic, bytes, MEMORY_SECONDS)?;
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
    // Write new data for the next round to recover.
    fill(bench, &broker, partitions)?;
    Ok(Sample::from([(StartKilled, ms(time))]))
}

fn measure_topic_list(bench: &Bench<'_>, kind: Kind) -> Result<Sample, Failure> {
    let site = BrokerSetup::new(bench, kind, Durability::PageCache, "run")?;
    let broker = site.start(bench, PROBE, 0)?;
    let mut kafka = client(broker.address)?;
    for index in 0..LISTED {
        make_topic(&mut kafka, &format!("topic-{index}"), 1)?;
    }
    let address = broker.address.to_string();
    let times = match kind {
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
    Ok(super::target::median(&times).map(|time| (measure, time)).into_iter().collect())
}
