//! Consumer group benchmarks: joining a group, committing offsets at a fixed rate, and loading committed offsets at
//! startup. Each member is a thread with its own connection and uses the classic group protocol.

use super::broker::{Broker, BrokerSetup, Kind, PROBE};
use super::child::check_interrupt;
use super::disk::sync_filesystem;
use super::load::measure_cpu;
use super::measure::Measure::*;
use super::readiness::{client, has_groups, make_topic};
use super::shared::SharedBroker;
use super::target::{Sample, median};
use super::warm_up::{measure_warm, warm_up};
use super::work::ReusedSetups;
use crate::compare::bench::Bench;
use crate::histogram::Histogram;
use kq::api::heartbeat::{Heartbeat, HeartbeatRequest};
use kq::api::join_group::{JoinGroup, JoinGroupRequest, JoinGroupRequestProtocol};
use kq::api::offset_commit::{
    OffsetCommit, OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kq::api::offset_fetch::{OffsetFetch, OffsetFetchRequest, OffsetFetchRequestGroup};
use kq::api::sync_group::{SyncGroup, SyncGroupRequest, SyncGroupRequestAssignment};
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_cli_base::time::now_ms;
use kq_cli_base::wait::{self, Wait};
use kq_client::connection::{Link, OFFSET_COMMIT_VERSION_MAX, OFFSET_FETCH_VERSION_MAX};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Mutex;
use std::thread;
use std::time::{Duration, Instant};

/// The topic that offsets are committed for.
const TOPIC: &str = "compare";
/// Number of partitions for which each group has committed offsets.
pub(crate) const PARTITIONS: u32 = 1_000;
/// Timeout for a single join, commit or offset fetch.
const STEP_TIMEOUT: Duration = Duration::from_secs(60);
/// Heartbeat interval of a member that is waiting for the others.
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(5);
/// Number of unmeasured warm-up groups, for both Kafka and kqd.
const JOIN_WARMUPS: usize = 8;
/// Number of measured groups per run.
const JOINS: usize = 3;

fn deadline() -> Instant {
    Instant::now() + STEP_TIMEOUT
}

/// Opens a connection to the only broker.
fn link(broker: &Broker) -> Result<Link, Failure> {
    let mut kafka = client(broker.address)?;
    kafka.refresh::<&str>(&[])?;
    let id = kafka.cluster.brokers.keys().next().copied();
    kafka.open(id.ok_or_else(|| Failure::new("NOT_READY", "the broker is missing from its own Metadata response"))?)
}

/// Runs `work` on `count` threads and returns all results, or the first failure.
pub(super) fn run_threads<T: Send>(
    count: usize,
    work: impl Fn(usize) -> Result<T, Failure> + Sync,
) -> Result<Vec<T>, Failure> {
    thread::scope(|scope| {
        let work = &work;
        let threads: Vec<_> = (0..count).map(|index| scope.spawn(move || work(index))).collect();
        let lost = || Err(Failure::new("LOAD", "a load generator thread panicked"));
        threads.into_iter().map(|thread| thread.join().unwrap_or_else(|_| lost())).collect()
    })
}

/// Number of members that have received their assignment, by generation.
#[derive(Default)]
struct SyncedMembers(Mutex<BTreeMap<i32, usize>>);

impl SyncedMembers {
    fn add(&self, generation: i32) {
        *self.0.lock().unwrap_or_else(|poison| poison.into_inner()).entry(generation).or_default() += 1;
    }

    fn has_all(&self, generation: i32, members: usize) -> bool {
        let counts = self.0.lock().unwrap_or_else(|poison| poison.into_inner());
        counts.get(&generation).is_some_and(|count| *count == members)
    }
}

/// Measures the time, in milliseconds, until `members` members of one group all have an assignment in the same
/// generation.
pub(crate) fn join(bench: &Bench<'_>, broker: &Broker, members: usize) -> Result<Option<Sample>, Failure> {
    if !has_groups(broker.address)? {
        return Ok(None);
    }
    let mut times = Vec::new();
    for round in 0..JOIN_WARMUPS + JOINS {
        check_interrupt(&bench.stop)?;
        let group = format!("join-{}-{round}", now_ms());
        let links: Vec<Mutex<Option<Link>>> =
            (0..members).map(|_| Ok(Mutex::new(Some(link(broker)?)))).collect::<Result<_, Failure>>()?;
        let synced = SyncedMembers::default();
        let began = Instant::now();
        let stable = run_threads(members, |index| {
            let link = links[index].lock().unwrap_or_else(|poison| poison.into_inner()).take();
            let mut link = link.ok_or_else(|| Failure::new("LOAD", "a connection was used twice"))?;
            member(&mut link, &group, members, &synced)
        })?;
        if round >= JOIN_WARMUPS {
            let last = stable.into_iter().max().unwrap_or(began);
            times.push((last - began).as_secs_f64() * 1e3);
        }
    }
    Ok(median(&times).map(|time| Sample::from([(Stable, time)])))
}

/// Runs one member until all members have an assignment in its generation. Returns the time at which it received its
/// own.
fn member(link: &mut Link, group: &str, members: usize, synced: &SyncedMembers) -> Result<Instant, Failure> {
    let mut id = String::new();
    let end = deadline();
    loop {
        let request = JoinGroupRequest {
            group_id: group.into(),
            session_timeout_ms: 30_000,
            rebalance_timeout_ms: 30_000,
            member_id: id.clone().into(),
            protocol_type: "consumer".into(),
            protocols: vec![JoinGroupRequestProtocol { name: "range".into(), metadata: (&[][..]).into() }],
            ..Default::default()
        };
        let answer = link.call::<JoinGroup>(&request, end)?;
        let joined = answer.read()?;
        match ErrorCode::from_code(joined.error_code) {
            ErrorCode::None => {}
            ErrorCode::MemberIdRequired => {
                id = joined.member_id.into_owned();
                continue;
            }
            // A newly created `__consumer_offsets` partition may not have a leader or be loaded yet.
            ErrorCode::NotCoordinator | ErrorCode::CoordinatorLoadInProgress => {
                wait::pause(HEARTBEAT_INTERVAL);
                continue;
            }
            code => return Err(Failure::from_error_code(code, format!("group {group}"), None)),
        }
        id = joined.member_id.to_string();
        let assignments = joined.members.iter().map(|member| SyncGroupRequestAssignment {
            member_id: member.member_id.clone(),
            assignment: (&[0; 16][..]).into(),
        });
        let request = SyncGroupRequest {
            group_id: group.into(),
            generation_id: joined.generation_id,
            member_id: id.clone().into(),
            protocol_type: Some("consumer".into()),
            protocol_name: Some("range".into()),
            assignments: assignments.collect(),
            ..Default::default()
        };
        let answer = link.call::<SyncGroup>(&request, end)?;
        match ErrorCode::from_code(answer.read()?.error_code) {
            ErrorCode::None => {}
            ErrorCode::RebalanceInProgress => continue,
            code => return Err(Failure::from_error_code(code, format!("group {group}"), None)),
        }
        let stable = Instant::now();
        let generation = joined.generation_id;
        synced.add(generation);
        loop {
            if synced.has_all(generation, members) {
                return Ok(stable);
            }
            let request = HeartbeatRequest {
                group_id: group.into(),
                generation_id: generation,
                member_id: id.clone().into(),
                ..Default::default()
            };
            let answer = link.call::<Heartbeat>(&request, end)?;
            match ErrorCode::from_code(answer.read()?.error_code) {
                ErrorCode::None => thread::sleep(HEARTBEAT_INTERVAL),
                ErrorCode::RebalanceInProgress => break,
                code => return Err(Failure::from_error_code(code, format!("group {group}"), None)),
            }
        }
    }
}

fn commit<'a>(group: &'a str, partitions: std::ops::Range<u32>, offset: i64) -> OffsetCommitRequest<'a> {
    let partitions = partitions.map(|index| OffsetCommitRequestPartition {
        partition_index: index.cast_signed(),
        committed_offset: offset,
        ..Default::default()
    });
    let topic = OffsetCommitRequestTopic { name: TOPIC.into(), partitions: partitions.collect(), ..Default::default() };
    OffsetCommitRequest { group_id: group.into(), topics: vec![topic], ..Default::default() }
}

fn send_commit(link: &mut Link, request: &OffsetCommitRequest<'_>) -> Result<(), Failure> {
    link.send_up_to::<OffsetCommit>(request, OFFSET_COMMIT_VERSION_MAX)?;
    let answer = link.receive::<OffsetCommit>(deadline())?;
    let response = answer.read()?;
    let codes = response.topics.iter().flat_map(|topic| &topic.partitions).map(|part| part.error_code);
    match codes.map(ErrorCode::from_code).find(|code| !code.is_none()) {
        Some(code) => Err(Failure::from_error_code(code, "offset commit", None)),
        None => Ok(()),
    }
}

/// Sends single-offset commits at a total of `rate` per second, with one connection per group.
pub(crate) fn commits(
    bench: &Bench<'_>,
    shared: &SharedBroker,
    groups: usize,
    rate: u32,
) -> Result<Option<Sample>, Failure> {
    let broker = &shared.process;
    if !has_groups(broker.address)? {
        return Ok(None);
    }
    make_topic(&mut client(broker.address)?, TOPIC, 1)?;
    let run = |seconds: f64| -> Result<Sample, Failure> {
        check_interrupt(&bench.stop)?;
        sync_filesystem(&bench.work);
        let began = Instant::now();
        let (latencies, cpu) = measure_cpu(broker, || commit_at_rate(broker, groups, rate, seconds))?;
        let count = latencies.count() as f64;
        let mut sample = Sample::from([
            (RequestsPerSec, count / began.elapsed().as_secs_f64()),
            (CpuPerRequest, cpu.seconds * 1e6 / count),
            (P50, latencies.quantile_ms(0.5)),
            (P99, latencies.quantile_ms(0.99)),
        ]);
        sample.extend(cpu.compiling_percent.map(|percent| (Compiling, percent)));
        Ok(sample)
    };
    if shared.previous.is_none() {
        warm_up(bench, shared, run)?;
    }
    measure_warm(bench, || run(bench.seconds)).map(Some)
}

/// Generates the commit load. Latency is measured from each commit's scheduled time.
fn commit_at_rate(broker: &Broker, groups: usize, rate: u32, seconds: f64) -> Result<Histogram, Failure> {
    let all = Mutex::new(Histogram::default());
    let pause = Duration::from_secs_f64(groups as f64 / f64::from(rate.max(1)));
    let count = (seconds / pause.as_secs_f64()) as u32;
    run_threads(groups, |index| {
        let mut link = link(broker)?;
        let group = format!("commit-{index}");
        let mut own = Histogram::default();
        let began = Instant::now() + pause.mul_f64(index as f64 / groups as f64);
        for nth in 0..count {
            let due = began + pause * nth;
            thread::sleep(due.saturating_duration_since(Instant::now()));
            send_commit(&mut link, &commit(&group, 0..1, i64::from(nth)))?;
            own.add(due.elapsed(), 1);
        }
        all.lock().unwrap_or_else(|poison| poison.into_inner()).merge(&own);
        Ok(())
    })?;
    Ok(all.into_inner().unwrap_or_else(|poison| poison.into_inner()))
}

/// Measures the time from process start until the offsets of all groups can be fetched, for `groups` groups of
/// [`PARTITIONS`] offsets each. The data is written in the first round and reused.
pub(crate) fn load(
    bench: &Bench<'_>,
    key: (&'static str, Kind),
    site: impl FnOnce() -> Result<BrokerSetup, Failure>,
    groups: u32,
    sites: &mut ReusedSetups,
) -> Result<Option<Sample>, Failure> {
    let site = match sites.entry(key) {
        Entry::Occupied(there) => there.into_mut(),
        Entry::Vacant(free) => {
            let site = site()?;
            if !fill_offsets(bench, &site, groups)? {
                return Ok(None);
            }
            free.insert(site)
        }
    };
    let broker = site.start(bench, PROBE, 0)?;
    let mut link = link(&broker)?;
    let mut loaded = broker.started;
    let began = Instant::now();
    for group in 0..groups {
        await_offsets(&mut link, &format!("load-{group}"))?;
    }
    loaded += began.elapsed();
    broker.stop(bench)?;
    Ok(Some(Sample::from([(StartLoaded, loaded.as_secs_f64() * 1e3)])))
}

/// Commits the offsets of all groups and stops the broker. Returns false if it does not support consumer groups.
fn fill_offsets(bench: &Bench<'_>, site: &BrokerSetup, groups: u32) -> Result<bool, Failure> {
    let broker = site.start(bench, PROBE, 0)?;
    if !has_groups(broker.address)? {
        return Ok(false);
    }
    make_topic(&mut client(broker.address)?, TOPIC, PARTITIONS)?;
    let mut link = link(&broker)?;
    for group in 0..groups {
        check_interrupt(&bench.stop)?;
        send_commit(&mut link, &commit(&format!("load-{group}"), 0..PARTITIONS, i64::from(group)))?;
    }
    broker.stop(bench)?;
    Ok(true)
}

/// Fetches all offsets of a group, retrying while the coordinator loads them.
fn await_offsets(link: &mut Link, group: &str) -> Result<(), Failure> {
    let end = deadline();
    let wait = Wait::every(Duration::from_millis(1)).until(end);
    loop {
        let asked = OffsetFetchRequestGroup { group_id: group.into(), topics: None, ..Default::default() };
        let request = OffsetFetchRequest { groups: vec![asked], ..Default::default() };
        link.send_up_to::<OffsetFetch>(&request, OFFSET_FETCH_VERSION_MAX)?;
        let answer = link.receive::<OffsetFetch>(end)?;
        let response = answer.read()?;
        let found = response
            .groups
            .first()
            .ok_or_else(|| Failure::new("LOAD", "the OffsetFetch response does not contain the group"))?;
        match ErrorCode::from_code(found.error_code) {
            ErrorCode::None => {
                let offsets: usize = found.topics.iter().map(|topic| topic.partitions.len()).sum();
                if offsets == PARTITIONS as usize {
                    return Ok(());
                }
                return Err(Failure::new(
                    "LOAD",
                    format!("group {group} has {offsets} offsets instead of {PARTITIONS}"),
                ));
            }
            code if code.is_retriable() && !wait.is_expired() => wait.pause(),
            code => return Err(Failure::from_error_code(code, format!("group {group}"), None)),
        }
    }
}
