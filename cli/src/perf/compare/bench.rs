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

/// How the benchmarked brokers are run.
#[derive(Debug)]
pub struct RunArgs {
    /// Duration of each run.
    pub seconds: f64,
    /// Duration of the unmeasured load before each workload.
    pub warm_seconds: f64,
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
    /// Set by Ctrl-C.
    pub stop: Arc<AtomicBool>,
    /// See [`RunArgs`].
    pub seconds: f64,
    warm_seconds: f64,
    /// See [`RunArgs`].
    pub warm_bytes: u64,
}

impl Drop for Bench<'_> {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.work);
    }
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
            work: base.join(format!("kq-compare-{}", std::process::id())),
            program: std::env::current_exe().map_err(failed)?,
            kqd: args.kqd.as_ref().map(absolute),
            bare_server: None,
            stop: stop_flag()?,
            seconds: args.seconds,
            warm_seconds: args.warm_seconds,
            warm_bytes: args.warm_bytes,
        };
        disk::recreate_dir(&bench.work)?;
        Ok(bench)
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
