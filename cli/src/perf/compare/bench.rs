//! The settings and work directory shared by all runs of a benchmark.

use super::broker::Kind;
use super::disk;
use super::jars::Jars;
use kq_cli_base::failure::Failure;
use kq_cli_base::signal::stop_flag;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

const DEFAULT_SECONDS: f64 = 3.0;
/// Long enough to include checkpoints.
const DEFAULT_STEADY_SECONDS: f64 = 20.0;

/// Flags that control how the benchmarked brokers are run.
#[derive(Debug, clap::Args)]
pub struct RunArgs {
    /// Duration of each run in seconds. Above about 4, disk throughput affects the results [default: 3, or 20 for the
    /// steady, light, tail, full and tools rows of a comparison]
    #[arg(long, value_name = "S", value_parser = positive)]
    pub seconds: Option<f64>,
    /// Seconds of unmeasured warm-up load for each workload. For Kafka it is repeated until JIT compilation settles;
    /// for kqd it is capped at 1 second
    #[arg(long, value_name = "S", default_value_t = 8.0, value_parser = not_negative)]
    pub warm_seconds: f64,
    /// Stop repeating Kafka's warm-up load after this many seconds
    #[arg(long, value_name = "S", default_value_t = 300.0, value_parser = not_negative)]
    pub warm_max_seconds: f64,
    /// Maximum bytes to write and delete before each run, to pre-fault the memory used by the page cache
    #[arg(long, value_name = "BYTES", default_value_t = 4 << 30)]
    pub warm_bytes: u64,
    /// Directory for broker data, on the disk to measure [default: the system's temporary directory]
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
    /// kqd binary to measure [default: the kqd built into kq]
    #[arg(long, value_name = "FILE")]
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
    pub fn place_brokers(&mut self, bases: &[PathBuf]) -> Result<(), Failure> {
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
    pub(crate) fn warm_seconds(&self, kind: Kind) -> f64 {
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

fn not_negative(text: &str) -> Result<f64, String> {
    let seconds = text.parse::<f64>().map_err(|_| "expected a number of seconds".to_string())?;
    if (0.0..=3600.0).contains(&seconds) { Ok(seconds) } else { Err("expected 0 to 3600 seconds".into()) }
}

fn positive(text: &str) -> Result<f64, String> {
    not_negative(text).and_then(|seconds| if seconds > 0.0 { Ok(seconds) } else { Err("expected more than 0".into()) })
}
