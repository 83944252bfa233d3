//! Configures, starts, monitors and stops the brokers under test (kqd and Apache Kafka).

use super::broker_config::{NodePorts, allocate_ports, properties};
use super::child::{KillOnDrop, last_lines, run, wait};
use super::disk::{copy, recreate_dir};
use super::load::LoadTarget;
use super::plan::Durability;
use super::process::{ThreadTime, compiler_ticks, field, process_seconds, thread_times};
use super::readiness;
use super::readiness::ReadinessCheck;
use crate::compare::bench::Bench;
use kq_cli_base::failure::Failure;
use kq_config::SecurityProtocol;
use rustix::process::{Pid, Signal, kill_process};
use std::fmt;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

/// Time allowed for a broker to become ready. Kafka needs about 15 seconds after kill -9.
const START_TIMEOUT: Duration = Duration::from_secs(120);
const STOP_TIMEOUT: Duration = Duration::from_secs(60);
/// An arbitrary cluster ID for these short-lived clusters.
const CLUSTER_ID: &str = "MkU3OEVBNTcwNTJENDM2Qk";
/// The topic used for the readiness check.
pub(crate) const PROBE: &str = "probe";

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, clap::ValueEnum)]
pub enum Kind {
    /// kq's broker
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

/// A broker's configuration and data directory, which are deleted on drop.
pub struct BrokerSetup {
    pub kind: Kind,
    /// The broker's `node.id`.
    pub id: i32,
    /// The client listener address.
    pub address: SocketAddr,
    /// The number of cores that kqd assumes, instead of the machine's.
    pub cores: Option<u32>,
    /// A program and its arguments, which start the broker if they are given.
    pub wrapper: Vec<String>,
    dir: PathBuf,
}

impl Drop for BrokerSetup {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.dir);
    }
}

pub(super) fn cannot_write(path: &Path) -> impl FnOnce(std::io::Error) -> Failure {
    let what = format!("cannot write {}", path.display());
    move |error| Failure::new("DATA_DIR", what).because(error)
}

impl BrokerSetup {
    /// Sets up a new standalone broker.
    ///
    /// # Errors
    /// Fails if its files cannot be written.
    pub fn new(bench: &Bench<'_>, kind: Kind, durability: Durability, name: &str) -> Result<BrokerSetup, Failure> {
        BrokerSetup::in_cluster(bench, kind, durability, name, (&allocate_ports(1)?, 0))
    }

    /// Sets up a new broker as node `seats[at]` of a cluster.
    ///
    /// # Errors
    /// Fails if its files cannot be written.
    pub(crate) fn in_cluster(
        bench: &Bench<'_>,
        kind: Kind,
        durability: Durability,
        name: &str,
        (all_ports, at): (&[NodePorts], usize),
    ) -> Result<BrokerSetup, Failure> {
        let ports = all_ports[at];
        let dir = bench.data_dirs().get(at).unwrap_or(&bench.work).join(format!("{kind}-{name}-{}", ports.id));
        recreate_dir(&dir)?;
        let site = BrokerSetup {
            kind,
            id: ports.id,
            address: (Ipv4Addr::LOCALHOST, ports.port).into(),
            cores: None,
            wrapper: Vec::new(),
            dir,
        };
        let text = properties(kind, all_ports, at, &site.data(), durability);
        std::fs::write(site.config(), text).map_err(cannot_write(&site.config()))?;
        if kind == Kind::Kafka {
            let template = bench.work.join(format!("kafka-template-{}", ports.id));
            if !template.join("meta.properties").exists() {
                format_template(bench, &template, (all_ports, at))?;
            }
            copy(&template, &site.data())?;
        }
        Ok(site)
    }

    /// Adds a listener that is named after its protocol, and the lines in `settings`.
    ///
    /// # Errors
    /// Fails if the configuration cannot be rewritten.
    pub(crate) fn add_listener(&self, protocol: SecurityProtocol, port: u16, settings: &str) -> Result<(), Failure> {
        let path = self.config();
        let name = protocol.name();
        let plaintext = format!("PLAINTEXT://{}", self.address);
        let text = std::fs::read_to_string(&path)
            .map_err(cannot_write(&path))?
            .replace(&plaintext, &format!("{plaintext},{name}://{}:{port}", self.address.ip()))
            .replace("protocol.map=", &format!("protocol.map={name}:{name},"));
        std::fs::write(&path, text + settings).map_err(cannot_write(&path))
    }

    /// Appends the lines in `settings` to the configuration.
    ///
    /// # Errors
    /// Fails if the configuration cannot be rewritten.
    pub(crate) fn add_settings(&self, settings: &str) -> Result<(), Failure> {
        let path = self.config();
        let text = std::fs::read_to_string(&path).map_err(cannot_write(&path))?;
        std::fs::write(&path, text + settings).map_err(cannot_write(&path))
    }

    pub(super) fn replace_in_config(&self, from: &str, to: &str) -> Result<(), Failure> {
        let path = self.config();
        let text = std::fs::read_to_string(&path).map_err(cannot_write(&path))?;
        std::fs::write(&path, text.replace(from, to)).map_err(cannot_write(&path))
    }

    /// The broker's log directory.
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
                command.arg(kq_cli_base::DAEMON_FLAG);
                command
            }
        };
        if let Some((program, words)) = self.wrapper.split_first() {
            let broker = std::mem::replace(&mut command, Command::new(program));
            command.args(words).arg(broker.get_program()).args(broker.get_args());
        }
        if self.kind == Kind::Kqd {
            command.arg("--config").arg(self.config()).args(["--quiet", "--exit-with-parent"]);
            command.envs(self.cores.map(|cores| ("KQD_CORES", cores.to_string())));
        }
        Ok(command)
    }

    /// Starts the broker and waits until `partition` of `topic` accepts writes.
    ///
    /// # Errors
    /// Fails if the broker does not become ready. The error includes its last output.
    pub fn start(&self, bench: &Bench<'_>, topic: &str, partition: i32) -> Result<Broker, Failure> {
        let mut broker = self.launch(bench)?;
        self.await_ready(bench, &mut broker, &ReadinessCheck { topic, partition, brokers: 1 })?;
        Ok(broker)
    }

    /// Starts the broker without waiting for it to become ready.
    ///
    /// # Errors
    /// Fails if the process cannot be spawned.
    pub fn launch(&self, bench: &Bench<'_>) -> Result<Broker, Failure> {
        let log = self.output();
        let open = || std::fs::OpenOptions::new().create(true).append(true).open(&log).map_err(cannot_write(&log));
        let mut command = self.command(bench)?;
        command.current_dir(&self.dir).stdin(Stdio::null()).stdout(open()?).stderr(open()?);
        let began = Instant::now();
        let child = command
            .spawn()
            .map_err(|error| Failure::new("BROKER", format!("cannot start {}", self.kind)).because(error))?;
        Ok(Broker { kind: self.kind, address: self.address, began, started: Duration::ZERO, child: KillOnDrop(child) })
    }

    /// Waits until the broker passes the readiness check, and records its startup time.
    ///
    /// # Errors
    /// Fails if the broker does not become ready. The error includes its last output.
    pub fn await_ready(
        &self,
        bench: &Bench<'_>,
        broker: &mut Broker,
        sign: &ReadinessCheck<'_>,
    ) -> Result<(), Failure> {
        let kind = self.kind;
        let mut alive = || match broker.child.0.try_wait() {
            Ok(None) => Ok(()),
            Ok(Some(status)) => Err(Failure::new("BROKER", format!("{kind} exited: {status}"))),
            Err(error) => {
                Err(Failure::new("BROKER", format!("cannot get the process status of {kind}")).because(error))
            }
        };
        let serving = readiness::wait(self.address, sign, START_TIMEOUT, &bench.stop, &mut alive);
        broker.started = broker.began.elapsed();
        serving.map_err(|mut failure| {
            failure.causes.extend(last_lines(&std::fs::read_to_string(self.output()).unwrap_or_default()));
            failure
        })
    }

    pub(super) fn output(&self) -> PathBuf {
        self.dir.join("output.log")
    }
}

/// Formats a Kafka log directory. This takes about a second, so it is done once and the result is copied.
fn format_template(bench: &Bench<'_>, template: &Path, (all_ports, at): (&[NodePorts], usize)) -> Result<(), Failure> {
    recreate_dir(template)?;
    let config = bench.work.join("format.properties");
    let text = properties(Kind::Kafka, all_ports, at, template, Durability::PageCache);
    std::fs::write(&config, text).map_err(cannot_write(&config))?;
    let mut command = bench.jars()?.tool("kafka.tools.StorageTool");
    command.args(["format", "-t", CLUSTER_ID, "-c"]).arg(&config);
    let ended = run(&mut command, START_TIMEOUT, &bench.stop)?;
    if ended.status.success() {
        return Ok(());
    }
    let mut failure = Failure::new("KAFKA", format!("Kafka's StorageTool failed: {}", ended.status));
    failure.causes.extend(last_lines(&ended.stderr));
    Err(failure)
}

/// A running broker process, which is killed on drop.
pub struct Broker {
    pub kind: Kind,
    /// The client listener address.
    pub address: SocketAddr,
    /// Time from process start until the broker was ready.
    pub started: Duration,
    began: Instant,
    child: KillOnDrop,
}

impl LoadTarget for Broker {
    fn kind(&self) -> Kind {
        self.kind
    }

    fn bootstrap(&self) -> String {
        self.address.to_string()
    }

    fn cpu_seconds(&self) -> f64 {
        process_seconds(self.child.0.id())
    }

    fn process_ids(&self) -> Vec<u32> {
        vec![self.child.0.id()]
    }

    fn threads(&self) -> Vec<ThreadTime> {
        if self.kind == Kind::Kqd { thread_times(self.child.0.id()) } else { Vec::new() }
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

    /// Current and peak resident memory, in MiB.
    pub(crate) fn memory_mib(&self) -> (f64, f64) {
        let status = self.proc("status");
        (field(&status, "VmRSS:").unwrap_or(0.0) / 1024.0, field(&status, "VmHWM:").unwrap_or(0.0) / 1024.0)
    }

    /// Lowers the peak resident memory to the current value. See `clear_refs` in proc(5).
    pub(crate) fn reset_peak_memory(&self) {
        let _ = std::fs::write(format!("/proc/{}/clear_refs", self.child.0.id()), "5");
    }

    /// Bytes read from the disk so far, if the kernel counts them.
    pub(crate) fn disk_read_bytes(&self) -> Option<f64> {
        field(&self.proc("io"), "read_bytes:")
    }

    /// `None` while the process is running.
    pub(super) fn exit_status(&mut self) -> Option<ExitStatus> {
        self.child.0.try_wait().ok().flatten()
    }

    /// Shuts the broker down cleanly.
    ///
    /// # Errors
    /// Fails if it does not exit in time.
    pub fn stop(mut self, bench: &Bench<'_>) -> Result<(), Failure> {
        let _ = kill_process(Pid::from_child(&self.child.0), Signal::TERM);
        match wait(&mut self.child.0, STOP_TIMEOUT, &bench.stop)? {
            Some(_) => Ok(()),
            None => Err(Failure::timed_out(format!("{} did not stop within {STOP_TIMEOUT:?}", self.kind))),
        }
    }
}
