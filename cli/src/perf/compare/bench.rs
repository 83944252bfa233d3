//! The settings and work directory shared by all runs of a benchmark.

use super::broker::Kind;
use super::disk;
use super::jars::Jars;
use crate::failure::Failure;
use crate::signal::stop_flag;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

const DEFAULT_SECONDS: f64 = 3.0;
/// Long enough to include checkpoints.
const DEFAULT_STEADY_SECONDS: f64 = 20.0;

/// How the benchmarked brokers are run.
#[derive(Debug)]
pub struct RunArgs {
    /// Duration of each run. The default depends on the workload.
    pub seconds: Option<f64>,
    /// Duration of the unmeasured load before each workload.
    pub warm_seconds: f64,
    /// Time after which a warm-up is not repeated.
    pub warm_max_seconds: f64,
    /// Maximum bytes to write and delete before each run, to pre-fault the memory of the page cache.
    pub warm_bytes: u64,
    /// Defaults to the system's temporary directory.
    pub data_dir: Option<PathBuf>,
    /// Defaults to the kqd built into kq.
    pub kqd: Option<PathBuf>,
}

/// State shared by all runs. The work directory is deleted on drop.
pub struct Bench<'a> {
    kafka_jars: Option<&'a Path>,
    /// The directory that holds all files of the benchmark.
    pub work: PathBuf,
    /// Path of the running `kq` binary.
    pub program: PathBuf,
    /// The binary given with `--kqd`.
    pub kqd: Option<PathBuf>,
    /// The program given with `--bare-server`.
    pub bare_server: Option<PathBuf>,
    /// The interpreter that runs the librdkafka clients.
    pub python: PathBuf,
    /// A work directory for each broker of a cluster, or none if they all use `work`.
    broker_dirs: Vec<PathBuf>,
    /// Set by Ctrl-C.
    pub stop: Arc<AtomicBool>,
    /// See [`RunArgs`].
    pub seconds: f64,
    /// Duration of each run of the `steady`, `full` and `tools` rows.
    pub steady_seconds: f64,
    warm_seconds: f64,
    /// See [`RunArgs`].
    pub warm_max_seconds: f64,
    /// See [`RunArgs`].
    pub warm_bytes: u64,
}

impl Drop for Bench<'_> {
    fn drop(&mut self) {
        for dir in self.broker_dirs.iter().chain([&self.work]) {
            let _ = std::fs::remove_dir_all(dir);
        }
    }
}

fn work_dir(base: &Path) -> PathBuf {
    base.join(format!("kq-compare-{}", std::process::id()))
}

impl<'a> Bench<'a> {
    /// Creates the work directory. Kafka's jars are not looked up until they are needed.
    ///
    /// # Errors
    /// Fails if the directory cannot be created.
    pub fn new(args: &RunArgs, kafka_jars: Option<&'a Path>) -> Result<Bench<'a>, Failure> {
        let failed = |error| Failure::new("PROGRAM", "cannot determine the path of the kq binary").because(error);
        let absolute = |path: &PathBuf| std::path::absolute(path).unwrap_or_else(|_| path.clone());
        let base = args.data_dir.as_ref().map_or_else(std::env::temp_dir, absolute);
        let bench = Bench {
            kafka_jars,
            work: work_dir(&base),
            program: std::env::current_exe().map_err(failed)?,
            kqd: args.kqd.as_ref().map(absolute),
            bare_server: None,
            python: std::env::var_os("KQ_PYTHON")
                .filter(|value| !value.is_empty())
                .map_or_else(|| PathBuf::from("python3"), PathBuf::from),
            broker_dirs: Vec::new(),
            stop: stop_flag()?,
            seconds: args.seconds.unwrap_or(DEFAULT_SECONDS),
            steady_seconds: args.seconds.unwrap_or(DEFAULT_STEADY_SECONDS),
            warm_seconds: args.warm_seconds,
            warm_max_seconds: args.warm_max_seconds,
            warm_bytes: args.warm_bytes,
        };
        disk::recreate_dir(&bench.work)?;
        Ok(bench)
    }

    /// Gives each broker of a cluster a work directory in one of `bases`, which are absolute paths.
    ///
    /// # Errors
    /// Fails if a directory cannot be created.
    pub(crate) fn place_brokers(&mut self, bases: &[PathBuf]) -> Result<(), Failure> {
        self.broker_dirs = bases.iter().map(|base| work_dir(base)).collect();
        self.broker_dirs.iter().try_for_each(|dir| disk::recreate_dir(dir))
    }

    /// The directories that hold the brokers' data.
    pub(crate) fn data_dirs(&self) -> &[PathBuf] {
        if self.broker_dirs.is_empty() { std::slice::from_ref(&self.work) } else { self.broker_dirs.as_slice() }
    }

    /// A command that runs kq without the user's profiles, whose security settings would not fit the brokers.
    pub fn kq(&self) -> Command {
        let mut command = Command::new(&self.program);
        command.env("KQ_CONFIG_HOME", &self.work).env_remove("KQ_CLUSTER");
        command
    }

    /// Duration of the warm-up load, in seconds.
    pub fn warm_seconds(&self, kind: Kind) -> f64 {
        if kind == Kind::Kqd { self.warm_seconds.min(1.0) } else { self.warm_seconds }
    }

    /// Locates Apache Kafka's jars.
    ///
    /// # Errors
    /// Fails if they are missing.
    pub fn jars(&self) -> Result<Jars, Failure> {
        let env = std::env::var_os("KAFKA_JARS").filter(|value| !value.is_empty()).map(PathBuf::from);
        Jars::find(self.kafka_jars.or(env.as_deref()), &self.work)
    }
}
