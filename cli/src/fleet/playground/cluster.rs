//! Manages the ports, settings and processes of a playground's brokers.

use super::daemon::Daemon;
use super::dir::PlaygroundDir;
use super::state::{BrokerEntry, StateDir};
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Reporter;
use kq_cli_base::wait;
use std::net::TcpListener;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// The preferred port.
const PORT: u16 = 9092;
/// The preferred port of the schema registry.
const REGISTRY_PORT: u16 = 8081;
/// Maximum attempts to find ports that stay free until the brokers bind them.
const PORT_ATTEMPTS: u16 = 20;
/// Start of the fallback range if port 9092 is in use. The range lies below the ephemeral ports.
const PORTS_FROM: u16 = 10_000;
const PORTS: u16 = 20_000;
/// Maximum default replication factor.
const REPLICAS_MAX: usize = 3;

/// The size, ports and broker settings of a playground.
pub struct ClusterOptions {
    /// Number of brokers.
    pub brokers: u16,
    /// First port to listen on. Without it, free ports are chosen.
    pub port: Option<u16>,
    /// Broker settings, as `NAME=VALUE`.
    pub overrides: Vec<String>,
}

/// The brokers of a playground.
pub struct LocalCluster<'a> {
    options: &'a ClusterOptions,
    data: &'a PlaygroundDir,
    brokers: Vec<LocalBroker>,
}

struct LocalBroker {
    id: usize,
    port: u16,
    controller_port: u16,
    registry_port: u16,
    /// Client address. Empty until the broker is ready.
    address: String,
    /// The URL of its schema registry, unless an override turns that off.
    registry: Option<String>,
    daemon: Option<Daemon>,
    restarts: u32,
    awaiting_quorum: bool,
    restart_error: Option<String>,
}

impl<'a> LocalCluster<'a> {
    /// Starts all brokers and waits until they are ready.
    pub fn start(
        options: &'a ClusterOptions,
        data: &'a PlaygroundDir,
        stop: &AtomicBool,
    ) -> Result<LocalCluster<'a>, Failure> {
        let mut attempt = 0;
        loop {
            let ports = ports(options, attempt)?;
            let registry_ports = registry_ports(options.brokers, attempt, &ports)?;
            let mut cluster = LocalCluster { options, data, brokers: Vec::new() };
            cluster.brokers.extend((1_usize..).zip(&ports).map(|(id, (port, controller_port))| LocalBroker {
                id,
                registry_port: registry_ports[id - 1],
                registry: None,
                port: *port,
                controller_port: *controller_port,
                address: String::new(),
                daemon: None,
                restarts: 0,
                awaiting_quorum: false,
                restart_error: None,
            }));
            let Err(failure) = cluster.start_all(stop) else { return Ok(cluster) };
            let _ = cluster.stop();
            let chosen = ports.iter().filter(|_| options.port.is_none()).flat_map(|(port, other)| [*port, *other]);
            if attempt == PORT_ATTEMPTS || !is_port_taken(&failure, chosen.chain(registry_ports)) {
                return Err(failure);
            }
            // Another process took a port first.
            attempt += 1;
        }
    }

    fn start_all(&mut self, stop: &AtomicBool) -> Result<(), Failure> {
        for index in 0..self.brokers.len() {
            self.brokers[index].daemon = Some(self.launch(index)?);
        }
        for member in &mut self.brokers {
            let Some(daemon) = &mut member.daemon else { continue };
            (member.address, member.registry) = daemon.wait_ready(stop)?;
        }
        Ok(())
    }

    /// Addresses for `-b`.
    pub fn addresses(&self) -> String {
        self.brokers.iter().map(|member| member.address.as_str()).collect::<Vec<_>>().join(",")
    }

    /// URLs for `--registry`. Empty if there is none.
    pub fn registry_urls(&self) -> String {
        self.brokers.iter().filter_map(|member| member.registry.as_deref()).collect::<Vec<_>>().join(",")
    }

    /// Runs until Ctrl-C, handling `kq playground restart` requests and broker exits. If the playground's only broker
    /// exits, that is an error.
    pub fn watch(
        &mut self,
        reporter: &dyn Reporter,
        post: Option<&StateDir>,
        stop: &AtomicBool,
    ) -> Result<(), Failure> {
        self.publish_state(post);
        while !stop.load(Ordering::Relaxed) {
            for index in 0..self.brokers.len() {
                self.check_exited(index, reporter, post)?;
                if post.is_some_and(|post| post.take_restart_request(self.brokers[index].id)) {
                    self.restart(index, reporter, stop);
                    self.publish_state(post);
                }
            }
            wait::pause(Duration::from_millis(50));
        }
        Ok(())
    }

    fn check_exited(&mut self, index: usize, reporter: &dyn Reporter, post: Option<&StateDir>) -> Result<(), Failure> {
        let alone = self.brokers.len() == 1;
        let member = &mut self.brokers[index];
        let Some(daemon) = &mut member.daemon else { return Ok(()) };
        let Some(status) = daemon.exited()? else { return Ok(()) };
        if alone {
            return Err(daemon.exit_failure("the broker exited", status));
        }
        let id = member.id;
        member.daemon = None;
        reporter.note(&format!("broker {id} exited: {status}; start it again with `kq playground restart {id}`"));
        self.publish_state(post);
        Ok(())
    }

    fn restart(&mut self, index: usize, reporter: &dyn Reporter, stop: &AtomicBool) {
        let outcome = self.try_restart(index, stop);
        let member = &mut self.brokers[index];
        member.restarts += 1;
        member.awaiting_quorum = matches!(outcome, Ok(false));
        member.restart_error = outcome.as_ref().err().map(ToString::to_string);
        match outcome {
            Ok(true) => reporter.note(&format!("broker {} is ready on {}", member.id, member.address)),
            Ok(false) => reporter.note(&format!("broker {} is running and waiting for a quorum", member.id)),
            Err(failure) => reporter.warn(&format!("broker {}: {failure}", member.id)),
        }
    }

    /// Returns true if the broker is ready, or false if it is running but has no quorum yet.
    fn try_restart(&mut self, index: usize, stop: &AtomicBool) -> Result<bool, Failure> {
        if let Some(mut daemon) = self.brokers[index].daemon.take() {
            daemon.request_stop()?;
            daemon.wait_stopped()?;
        }
        self.brokers[index].daemon = Some(self.launch(index)?);
        let running = self.brokers.iter().filter(|member| member.daemon.is_some()).count();
        if running <= self.brokers.len() / 2 {
            return Ok(false);
        }
        let member = &mut self.brokers[index];
        let Some(daemon) = &mut member.daemon else { return Ok(false) };
        match daemon.wait_ready(stop) {
            Ok(ready) => (member.address, member.registry) = ready,
            Err(failure) => {
                // Keep a broker that is only slow to start.
                if daemon.exited()?.is_some() {
                    member.daemon = None;
                }
                return Err(failure);
            }
        }
        Ok(true)
    }

    /// Stops all brokers cleanly, in parallel.
    pub fn stop(&mut self) -> Result<(), Failure> {
        let mut outcome = Ok(());
        for daemon in self.brokers.iter_mut().filter_map(|member| member.daemon.as_mut()) {
            outcome = outcome.and(daemon.request_stop());
        }
        for daemon in self.brokers.iter_mut().filter_map(|member| member.daemon.as_mut()) {
            outcome = outcome.and(daemon.wait_stopped());
        }
        outcome
    }

    fn publish_state(&self, post: Option<&StateDir>) {
        let Some(post) = post else { return };
        let known = self.brokers.iter().map(|member| BrokerEntry {
            id: member.id,
            address: member.address.clone(),
            log: format!("{}-logs/server.log", self.data_dir(member).display()).into(),
            pid: member.daemon.as_ref().map(Daemon::pid),
            restarts: member.restarts,
            waits: member.awaiting_quorum,
            trouble: member.restart_error.clone(),
        });
        post.publish(known.collect());
    }

    fn launch(&self, index: usize) -> Result<Daemon, Failure> {
        let member = &self.brokers[index];
        let mut settings = self.settings_of(member);
        settings.push(format!("schema.registry.listener=127.0.0.1:{}", member.registry_port));
        settings.extend(self.options.overrides.iter().cloned());
        Daemon::start(&self.data_dir(member), &settings)
    }

    /// Returns a broker's data directory. Its server log is written next to it.
    fn data_dir(&self, member: &LocalBroker) -> PathBuf {
        match self.brokers.len() {
            1 => self.data.data_dir(),
            _ => self.data.dir.join(format!("broker-{}", member.id)),
        }
    }

    fn settings_of(&self, member: &LocalBroker) -> Vec<String> {
        let port = member.port;
        if self.brokers.len() == 1 {
            return vec![format!("listeners=PLAINTEXT://127.0.0.1:{port}")];
        }
        let voters = self.brokers.iter().map(|m| format!("{}@127.0.0.1:{}", m.id, m.controller_port));
        let voters = voters.collect::<Vec<_>>().join(",");
        let replicas = self.brokers.len().min(REPLICAS_MAX);
        vec![
            format!("node.id={}", member.id),
            format!("controller.quorum.voters={voters}"),
            format!("listeners=PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{}", member.controller_port),
            format!("default.replication.factor={replicas}"),
            format!("min.insync.replicas={}", replicas.max(2) - 1),
        ]
    }
}

fn is_port_taken(failure: &Failure, mut ports: impl Iterator<Item = u16>) -> bool {
    ports.any(|port| failure.causes.iter().any(|cause| cause.contains(&format!("port {port} is in use"))))
}

fn is_taken(port: u16) -> bool {
    TcpListener::bind(("127.0.0.1", port)).is_err()
}

/// Returns each broker's client and controller port. The ports are consecutive, starting at `--port`, or at 9092 if
/// that range is free. A single broker falls back to an ephemeral port.
fn ports(options: &ClusterOptions, attempt: u16) -> Result<Vec<(u16, u16)>, Failure> {
    let brokers = options.brokers;
    let count = if brokers == 1 { 1 } else { brokers * 2 };
    let row = |first: u16| -> Vec<(u16, u16)> {
        (0..brokers).map(|i| (first.saturating_add(i), first.saturating_add(brokers + i))).collect()
    };
    if let Some(first) = options.port {
        for port in (0..count).map(|i| first.saturating_add(i)) {
            if let Err(error) = TcpListener::bind(("127.0.0.1", port)) {
                return Err(Failure::new("PORT", format!("cannot listen on 127.0.0.1:{port}"))
                    .because(error)
                    .hint("omit --port to use a free port"));
            }
        }
        return Ok(row(first));
    }
    let all_free = |first: u16| (0..count).all(|i| !is_taken(first + i));
    if attempt == 0 && all_free(PORT) {
        return Ok(row(PORT));
    }
    if brokers == 1 {
        return Ok(vec![(0, 0)]);
    }
    free_range(count, attempt, all_free).map(row)
}

/// Returns each broker's port for the schema registry. They are consecutive, and start at 8081 if that range is free.
fn registry_ports(brokers: u16, attempt: u16, reserved: &[(u16, u16)]) -> Result<Vec<u16>, Failure> {
    let is_free = |port: u16| !reserved.iter().any(|pair| pair.0 == port || pair.1 == port) && !is_taken(port);
    let all_free = |first: u16| (first..first + brokers).all(is_free);
    let first =
        if attempt == 0 && all_free(REGISTRY_PORT) { REGISTRY_PORT } else { free_range(brokers, attempt, all_free)? };
    Ok((first..first + brokers).collect())
}

/// Returns the first of `count` consecutive ports in the fallback range.
fn free_range(count: u16, attempt: u16, all_free: impl Fn(u16) -> bool) -> Result<u16, Failure> {
    // Start at a different port for each process and attempt.
    let start = std::process::id().wrapping_mul(31).wrapping_add(u32::from(attempt) * 997);
    let candidates = (0..u32::from(PORTS / count)).map(|step| (start + step * u32::from(count)) % u32::from(PORTS));
    let mut candidates = candidates.filter_map(|offset| u16::try_from(offset).ok()).map(|offset| PORTS_FROM + offset);
    candidates.find(|first| all_free(*first)).ok_or_else(|| {
        Failure::new("PORT", format!("cannot find {count} consecutive free ports"))
            .hint("choose the first port with --port")
    })
}
