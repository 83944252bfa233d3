//! Brokers that keep running across rows and rounds, so that Kafka starts and warms up only once for each [`Preset`].
//!
//! kqd and Kafka take turns. A turn ends when the broker has removed its temporary topics and is idle.

use super::bench::Bench;
use super::broker::{Broker, BrokerSetup, Kind, PROBE};
use super::child::check_interrupt;
use super::load::{Length, LoadTarget, produce};
use super::measure::Measure::PeakMemory;
use super::plan::{Durability, Preset, Produce};
use super::process::ThreadTime;
use super::readiness::{TEMPORARY_PREFIX, client, end_offsets, make_topic};
use super::secure;
use super::target::Sample;
use kq_cli_base::failure::Failure;
use kq_cli_base::wait::Wait;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

/// By default Kafka removes no deleted topic in its first 30 seconds, and syncs a no-op metadata record twice a second,
/// which would disturb kqd's turn.
pub(crate) const KAFKA_SETTINGS: &str = "log.initial.task.delay.ms=1000\nmetadata.max.idle.interval.ms=0\n";
/// Keeps the cleaner's sleep out of the measured time.
const CLEANER_SETTINGS: &str = "log.cleaner.backoff.ms=100\n";
/// Time allowed for removing the files of a deleted topic.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(180);
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// A JVM is idle when it uses less than [`IDLE_CPU_SECONDS`] during this time.
const IDLE_PERIOD: Duration = Duration::from_millis(250);
const IDLE_CPU_SECONDS: f64 = 0.025;
/// Maximum wait for a JVM to become idle.
const IDLE_WAIT_MAX: Duration = Duration::from_secs(10);

/// A running broker that several rows use.
pub(crate) struct SharedBroker {
    /// As a [`LoadTarget`], this addresses the plaintext listener.
    pub process: Broker,
    /// Deletes the files, after `process` has been dropped.
    pub setup: BrokerSetup,
    /// The broker's result in the previous round of the current row. Without one, it needs a warm-up.
    pub previous: Option<Sample>,
    /// The `client.properties` for the SASL_SSL listener, if there is one.
    client_config: Option<PathBuf>,
}

impl LoadTarget for SharedBroker {
    fn kind(&self) -> Kind {
        self.process.kind
    }

    fn bootstrap(&self) -> String {
        self.process.bootstrap()
    }

    fn connect_args(&self) -> [OsString; 2] {
        match &self.client_config {
            Some(path) => ["--command-config".into(), path.into()],
            None => self.process.connect_args(),
        }
    }

    fn cpu_seconds(&self) -> f64 {
        self.process.cpu_seconds()
    }

    fn compiler_seconds(&self) -> f64 {
        self.process.compiler_seconds()
    }

    fn threads(&self) -> Vec<ThreadTime> {
        self.process.threads()
    }

    fn settle(&self, bench: &Bench<'_>) -> Result<(), Failure> {
        await_idle(bench, self, std::slice::from_ref(&self.setup))
    }
}

/// Waits until the brokers have removed their temporary topics and, for Kafka, until their CPU is idle.
///
/// # Errors
/// Fails if a topic is not removed in time, or the user interrupts.
pub(crate) fn await_idle(bench: &Bench<'_>, brokers: &dyn LoadTarget, setups: &[BrokerSetup]) -> Result<(), Failure> {
    let wait = Wait::every(POLL_INTERVAL).within(REMOVAL_TIMEOUT).stop_on(&bench.stop);
    while setups.iter().any(has_temporary_files) {
        if wait.is_expired() {
            let message = format!("{} did not remove a deleted topic within {REMOVAL_TIMEOUT:?}", brokers.kind());
            return Err(Failure::timed_out(message));
        }
        wait.pause();
        check_interrupt(&bench.stop)?;
    }
    // JIT compilation and garbage collection continue after the load has ended.
    let wait = Wait::every(IDLE_PERIOD).within(IDLE_WAIT_MAX).stop_on(&bench.stop);
    let mut is_busy = brokers.kind() == Kind::Kafka;
    while is_busy && !wait.is_expired() {
        let before = brokers.cpu_seconds();
        wait.pause();
        check_interrupt(&bench.stop)?;
        is_busy = brokers.cpu_seconds() - before >= IDLE_CPU_SECONDS * f64::from(brokers.broker_count());
    }
    Ok(())
}

/// Both brokers keep a partition's name at the start of its directory name until they have removed its files.
fn has_temporary_files(setup: &BrokerSetup) -> bool {
    let entries = std::fs::read_dir(setup.data()).into_iter().flatten().flatten();
    entries
        .filter(|entry| entry.file_name().to_string_lossy().starts_with(TEMPORARY_PREFIX))
        .any(|entry| std::fs::read_dir(entry.path()).is_ok_and(|mut files| files.next().is_some()))
}

impl SharedBroker {
    fn start(bench: &Bench<'_>, kind: Kind, preset: Preset) -> Result<SharedBroker, Failure> {
        let common = if kind == Kind::Kafka { KAFKA_SETTINGS } else { "" };
        let (name, durability, more) = match preset {
            Preset::PageCache => ("page-cache", Durability::PageCache, ""),
            Preset::Synced => ("synced", Durability::Synced, ""),
            Preset::Defaults => ("defaults", Durability::Defaults, ""),
            Preset::Cleaner => ("cleaner", Durability::PageCache, CLEANER_SETTINGS),
            Preset::MirrorSource => ("mirror-source", Durability::PageCache, ""),
            Preset::Tls => {
                let (process, setup, client_config) = secure::start_tls(bench, kind, common)?;
                return Ok(SharedBroker { process, setup, previous: None, client_config: Some(client_config) });
            }
        };
        let setup = BrokerSetup::new(bench, kind, durability, name)?;
        setup.add_settings(&format!("{common}{more}"))?;
        let process = setup.start(bench, PROBE, 0)?;
        Ok(SharedBroker { process, setup, previous: None, client_config: None })
    }

    /// Starts a kqd that acknowledges from the page cache and assumes `cores` cores. It serves only one run.
    ///
    /// # Errors
    /// Fails if it does not start.
    pub(crate) fn start_with_cores(bench: &Bench<'_>, cores: u32) -> Result<SharedBroker, Failure> {
        let mut setup = BrokerSetup::new(bench, Kind::Kqd, Durability::PageCache, "cores")?;
        setup.cores = Some(cores);
        let process = setup.start(bench, PROBE, 0)?;
        Ok(SharedBroker { process, setup, previous: None, client_config: None })
    }

    /// Creates a topic with `records` records, unless an earlier turn did. It is never deleted.
    ///
    /// # Errors
    /// Fails if the broker rejects a request.
    pub(crate) fn fill_once(
        &self,
        bench: &Bench<'_>,
        topic: &str,
        plan: &Produce,
        records: u64,
    ) -> Result<(), Failure> {
        let mut kafka = client(self.bootstrap())?;
        make_topic(&mut kafka, topic, plan.partitions)?;
        if end_offsets(&mut kafka, topic)?.iter().all(|end| *end == 0) {
            produce(bench, &self.process, topic, plan, Length::Records(records))?;
        }
        Ok(())
    }
}

/// The running brokers. Each is started for its first turn.
#[derive(Default)]
pub struct SharedBrokers(BTreeMap<(Kind, Preset), SharedBroker>);

impl SharedBrokers {
    /// Stops the brokers that the next row does not use.
    pub fn begin_row(&mut self, presets: &[Preset]) {
        self.0.retain(|(_, preset), _| presets.contains(preset));
        self.0.values_mut().for_each(|broker| broker.previous = None);
    }

    /// Returns the Kafka that mirrors copy from, in the turns of both brokers.
    ///
    /// # Errors
    /// Fails if it does not start.
    pub(crate) fn mirror_source(&mut self, bench: &Bench<'_>) -> Result<&mut SharedBroker, Failure> {
        Ok(match self.0.entry((Kind::Kafka, Preset::MirrorSource)) {
            Entry::Occupied(running) => running.into_mut(),
            Entry::Vacant(free) => free.insert(SharedBroker::start(bench, Kind::Kafka, Preset::MirrorSource)?),
        })
    }

    /// Runs `work` on a broker, and adds its peak memory during the turn to the sample.
    ///
    /// # Errors
    /// Fails if the broker or `work` fails. The broker is then stopped, and the next turn starts a new one.
    pub(crate) fn take_turn(
        &mut self,
        bench: &Bench<'_>,
        kind: Kind,
        preset: Preset,
        work: &dyn Fn(&SharedBroker) -> Result<Option<Sample>, Failure>,
    ) -> Result<Option<Sample>, Failure> {
        let mut broker = match self.0.remove(&(kind, preset)) {
            Some(broker) => broker,
            None => SharedBroker::start(bench, kind, preset)?,
        };
        broker.process.reset_peak_memory();
        let mut sample = work(&broker)?;
        if let Some(sample) = &mut sample {
            sample.insert(PeakMemory, broker.process.memory_mib().1);
        }
        broker.settle(bench)?;
        broker.previous.clone_from(&sample);
        self.0.insert((kind, preset), broker);
        Ok(sample)
    }
}
