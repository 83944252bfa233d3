//! The `tools` rows: Kafka's performance tools against three brokers with their default settings.

use super::{BROKERS, LocalCluster};
use crate::compare::bench::Bench;
use crate::compare::broker::{Broker, Kind};
use crate::compare::cluster_security::{ClusterSecurity, create_user};
use crate::compare::device::count_writes;
use crate::compare::measure::Measure::*;
use crate::compare::plan::{Durability, ToolSetup};
use crate::compare::readiness::with_new_topic;
use crate::compare::target::Sample;
use crate::compare::throughput::prepare_page_cache;
use crate::compare::tools::{consumer_tool, producer_tool};
use crate::compare::warm_up::warm_up;
use kq_cli_base::failure::Failure;
use std::net::Ipv4Addr;

const PARTITIONS: u32 = 30;
const RECORD_BYTES: u32 = 1024;
/// The size of a run for each of its `--seconds`, which makes 600 MB by default. The rate is not limited.
const RECORDS_PER_SECOND: f64 = 30.0 * 1024.0;

/// Starts a cluster and warms it up with both tools.
pub(super) fn start(bench: &Bench<'_>, kind: Kind, setup: ToolSetup) -> Result<LocalCluster, Failure> {
    bench.jars()?;
    let cluster = match setup {
        ToolSetup::Plaintext => LocalCluster::start(bench, kind, Durability::Defaults, None)?,
        ToolSetup::Cores(cores) => LocalCluster::start(bench, kind, Durability::Defaults, Some(cores))?,
        ToolSetup::Tls => start_secured(bench, kind)?,
    };
    warm_up(bench, &cluster, |seconds| measure(bench, &cluster, seconds))?;
    Ok(cluster)
}

fn start_secured(bench: &Bench<'_>, kind: Kind) -> Result<LocalCluster, Failure> {
    let security = ClusterSecurity::new(bench, kind, &[Ipv4Addr::LOCALHOST; BROKERS as usize])?;
    let mut cluster = LocalCluster::start_with(bench, kind, Durability::Defaults, |setup| security.configure(setup))?;
    create_user(&mut cluster.client()?)?;
    cluster.tool_args = security.tool_args();
    Ok(cluster)
}

/// Fills a new topic and then consumes it.
pub(super) fn measure(bench: &Bench<'_>, cluster: &LocalCluster, seconds: f64) -> Result<Sample, Failure> {
    let records = (seconds * RECORDS_PER_SECOND).ceil() as u32;
    let stored_bytes = f64::from(records) * f64::from(RECORD_BYTES) * f64::from(BROKERS);
    with_new_topic(bench, cluster, PARTITIONS, |topic| {
        cluster.await_in_sync(bench, topic)?;
        prepare_page_cache(bench, stored_bytes as u64)?;
        cluster.up().for_each(Broker::reset_peak_memory);
        let (mut sample, writes) =
            count_writes(bench, || producer_tool(bench, cluster, topic, (records, RECORD_BYTES)))?;
        sample.extend(writes.map(|writes| (DiskBytesPerByte, writes.bytes / stored_bytes)));

        let consumed = consumer_tool(bench, cluster, topic, records)?;
        sample.insert(ConsumeCpuPerGb, consumed[&CpuPerGb]);
        sample.entry(FailedRecords).and_modify(|failed| *failed = failed.max(consumed[&FailedRecords]));
        sample.insert(TotalPeakMemory, cluster.up().map(|broker| broker.memory_mib().1).sum());
        Ok(sample)
    })
}
