//! The two brokers: how each is configured, started, watched and stopped.

use super::Bench;
use super::child::{Guard, last_lines, run, wait};
use super::disk::{copy, fresh};
use super::load::Loaded;
use super::plan::Promise;
use super::process::{compiler_ticks, kib, ticks};
use super::seat::{Seat, properties, seats};
use super::serving::{self, Sign};
use crate::failure::Failure;
use rustix::process::{Pid, Signal, kill_process};
use std::fmt;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

/// How long a broker may take to serve: Kafka takes a quarter of a minute after kill -9.
const START_PATIENCE: Duration = Duration::from_secs(120);
/// How long it may take to stop.
const STOP_PATIENCE: Duration = Duration::from_secs(60);
/// Any id will do: the cluster lives for seconds.
const CLUSTER: &str = "MkU3OEVBNTcwNTJENDM2Qk";
/// The topic that tells whether a broker serves.
pub const PROBE: &str = "probe";

/// Which broker.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, clap::ValueEnum)]
pub enum Kind {
    /// This one
    Kqd,
    /// Apache Kafka
    Kafka,
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Kind::Kqd => "kqd",
            Kind::Kafka => "kafka",
        })
    }
}

/// A broker's configuration and data, running or not. Its files go when it goes.
pub struct Site {
    /// Which.
    pub kind: Kind,
    /// Its `node.id`.
    pub id: i32,
    /// Where clients come to.
    pub address: SocketAddr,
    dir: PathBuf,
}

impl Drop for Site {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.dir);
    }
}

fn cannot_write(path: &Path) -> impl FnOnce(std::io::Error) -> Failure {
    let what = format!("cannot write {}", path.display());
    move |error| Failure::new("DATA_DIR", what).because(error)
}

impl Site {
    /// A broker that has never run, and is alone.
    ///
    /// # Errors
    /// When its files cannot be written.
    pub fn new(bench: &Bench<'_>, kind: Kind, promise: Promise, name: &str) -> Result<Site, Failure> {
        Site::among(bench, kind, promise, name, (&seats(1)?, 0))
    }

    /// A broker that has never run, on one of these seats.
    ///
    /// # Errors
    /// When its files cannot be written.
    pub fn among(
        bench: &Bench<'_>,
        kind: Kind,
        promise: Promise,
        name: &str,
        (seats, at): (&[Seat], usize),
    ) -> Result<Site, Failure> {
        let seat = seats[at];
        let dir = bench.work.join(format!("{kind}-{name}-{}", seat.id));
        fresh(&dir)?;
        let site = Site { kind, id: seat.id, address: (Ipv4Addr::LOCALHOST, seat.port).into(), dir };
        let text = properties(kind, seats, at, &site.data(), promise);
        std::fs::write(site.config(), text).map_err(cannot_write(&site.config()))?;
        if kind == Kind::Kafka {
            let template = bench.work.join(format!("kafka-template-{}", seat.id));
            if !template.join("meta.properties").exists() {
                format_template(bench, &template, (seats, at))?;
            }
            copy(&template, &site.data())?;
        }
        Ok(site)
    }

    /// Its log directory.
    pub fn data(&self) -> PathBuf {
        self.dir.join("data")
    }

    fn config(&self) -> PathBuf {
        self.dir.join("server.properties")
    }

    fn command(&self, bench: &Bench<'_>) -> Result<Command, Failure> {
        let mut command = match (self.kind, &bench.kqd) {
            (Kind::Kafka, _) => bench.jars()?.server(&self.config()),
            (Kind::Kqd, Some(program)) => Command::new(program),
            (Kind::Kqd, None) => {
                let mut command = Command::new(&bench.program);
                command.arg(crate::DAEMON_WORD);
                command
            }
        };
        if self.kind == Kind::Kqd {
            command.arg("--config").arg(self.config()).args(["--quiet", "--exit-with-parent"]);
        }
        Ok(command)
    }

    /// Starts it, and waits until it serves `partition` of `topic`.
    ///
    /// # Errors
    /// When it does not, with what it said.
    pub fn start(&self, bench: &Bench<'_>, topic: &str, partition: i32) -> Result<Broker, Failure> {
        let mut broker = self.launch(bench)?;
        self.await_serving(bench, &mut broker, &Sign { topic, partition, brokers: 1 })?;
        Ok(broker)
    }

    /// Starts it, and does not wait.
    ///
    /// # Errors
    /// When there is no process.
    pub fn launch(&self, bench: &Bench<'_>) -> Result<Broker, Failure> {
        let log = self.output();
        let open = || std::fs::OpenOptions::new().create(true).append(true).open(&log).map_err(cannot_write(&log));
        let mut command = self.command(bench)?;
        command.current_dir(&self.dir).stdin(Stdio::null()).stdout(open()?).stderr(open()?);
        let began = Instant::now();
        let child = command
            .spawn()
            .map_err(|error| Failure::new("BROKER", format!("cannot start {}", self.kind)).because(error))?;
        Ok(Broker { kind: self.kind, address: self.address, began, started: Duration::ZERO, child: Guard(child) })
    }

    /// Waits until a broker of this site gives the sign; that is how long it took to start.
    ///
    /// # Errors
    /// When it does not, with what it said.
    pub fn await_serving(&self, bench: &Bench<'_>, broker: &mut Broker, sign: &Sign<'_>) -> Result<(), Failure> {
        let kind = self.kind;
        let mut alive = || match broker.child.0.try_wait() {
            Ok(None) => Ok(()),
            Ok(Some(status)) => Err(Failure::new("BROKER", format!("{kind} ended: {status}"))),
            Err(error) => Err(Failure::new("BROKER", format!("cannot watch {kind}")).because(error)),
        };
        let serving = serving::wait(self.address, sign, START_PATIENCE, &bench.stop, &mut alive);
        broker.started = broker.began.elapsed();
        serving.map_err(|mut failure| {
            failure.causes.extend(last_lines(&std::fs::read_to_string(self.output()).unwrap_or_default()));
            failure
        })
    }

    fn output(&self) -> PathBuf {
        self.dir.join("output.log")
    }
}

/// Kafka wants its directories formatted, which takes a second: once, then copied.
fn format_template(bench: &Bench<'_>, template: &Path, (seats, at): (&[Seat], usize)) -> Result<(), Failure> {
    fresh(template)?;
    let config = bench.work.join("format.properties");
    let text = properties(Kind::Kafka, seats, at, template, Promise::PageCache);
    std::fs::write(&config, text).map_err(cannot_write(&config))?;
    let mut command = bench.jars()?.tool("kafka.tools.StorageTool");
    command.args(["format", "-t", CLUSTER, "-c"]).arg(&config);
    let ended = run(&mut command, START_PATIENCE, &bench.stop)?;
    if ended.status.success() {
        return Ok(());
    }
    let mut failure = Failure::new("KAFKA", format!("Kafka's StorageTool failed: {}", ended.status));
    failure.causes.extend(last_lines(&ended.stderr));
    Err(failure)
}

/// A broker that serves. It is killed when it goes.
pub struct Broker {
    /// Which.
    pub kind: Kind,
    /// Where clients come to.
    pub address: SocketAddr,
    /// From the start of the process to serving.
    pub started: Duration,
    began: Instant,
    child: Guard,
}

impl Loaded for Broker {
    fn kind(&self) -> Kind {
        self.kind
    }

    fn bootstrap(&self) -> String {
        self.address.to_string()
    }

    fn cpu_seconds(&self) -> f64 {
        ticks(&self.proc("stat")).unwrap_or(0.0) / rustix::param::clock_ticks_per_second() as f64
    }

    fn compiler_seconds(&self) -> f64 {
        let threads = std::fs::read_dir(format!("/proc/{}/task", self.child.0.id())).into_iter().flatten().flatten();
        let stats = threads.filter_map(|thread| std::fs::read_to_string(thread.path().join("stat")).ok());
        stats.filter_map(|stat| compiler_ticks(&stat)).sum::<f64>() / rustix::param::clock_ticks_per_second() as f64
    }
}

impl Broker {
    fn proc(&self, file: &str) -> String {
        std::fs::read_to_string(format!("/proc/{}/{file}", self.child.0.id())).unwrap_or_default()
    }

    /// Resident memory now, and the most so far, in MiB.
    pub fn memory_mib(&self) -> (f64, f64) {
        let status = self.proc("status");
        (kib(&status, "VmRSS:").unwrap_or(0.0) / 1024.0, kib(&status, "VmHWM:").unwrap_or(0.0) / 1024.0)
    }

    /// Stops it cleanly.
    ///
    /// # Errors
    /// When it does not stop.
    pub fn stop(mut self, bench: &Bench<'_>) -> Result<(), Failure> {
        let _ = kill_process(Pid::from_child(&self.child.0), Signal::TERM);
        match wait(&mut self.child.0, STOP_PATIENCE, &bench.stop)? {
            Some(_) => Ok(()),
            None => Err(Failure::timed_out(format!("{} did not stop within {STOP_PATIENCE:?}", self.kind))),
        }
    }
}
