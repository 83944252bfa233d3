//! The diagnostic bundle: a `.tar.gz` with the cluster's metadata and each host's logs, settings and metrics. It is
//! collected when something is broken, so a part that is unavailable is listed in the manifest and the rest is kept.

mod archive;
pub(crate) mod metadata;
pub(crate) mod settings;

pub use archive::Item;

use crate::agent::daemons::{Daemon, Daemons};
use crate::agent::diagnostics::ReadDiagnostic;
use crate::agent::service::{Deployment, State};
use crate::agent::tail::LocateLog;
use crate::host::{Agent, ConnectOptions, connect, each};
use crate::logs::source::start_log_reader;
use crate::plan::{start_agent_read_only, start_client_agent};
use crate::topology::{HostArgs, LOG_DIR, Node, Target, Topology};
use archive::Archive;
use kq_cli_base::failure::Failure;
use kq_cli_base::time::{format_time, now_ms};
use kq_client::connection::Kafka;
use serde_json::{Value, json};
use std::io::{self, Write};
use std::path::Path;

/// The part of each host's `server.log` and its rotated files that is collected, from the end.
const SERVER_LOG_BYTES_MAX: u64 = 64 << 20;
/// The same for kqd's standard error.
const STDERR_BYTES_MAX: u64 = 1 << 20;
/// The number of hosts that are asked for the metadata before the brokers count as unreachable.
const METADATA_HOSTS_MAX: usize = 3;
const METADATA_FILE: &str = "metadata.json";

/// Where the contents of a bundle come from.
pub struct Sources<'a> {
    pub topology: Option<&'a Topology>,
    pub targets: &'a [Target],
    pub hosts: &'a HostArgs,
    /// The client that fetches the metadata. Without one, an agent does, because this machine may not reach the
    /// brokers.
    pub kafka: Option<Kafka>,
}

/// Writes a bundle to a new file. Returns its items, and the failures of hosts that could not be read.
///
/// # Errors
/// The file exists or cannot be written, or there are no hosts and no broker responds. No new file is left behind.
pub fn write(path: &Path, sources: Sources<'_>) -> Result<(Vec<Item>, Vec<Failure>), Failure> {
    let Sources { topology, targets, hosts, kafka } = sources;
    let options = hosts.connect_options();
    let archive = Archive::create(path)?;
    let outcomes = each(targets, hosts.concurrency(), |target| {
        let outcome = collect_host(&archive, topology, target, options).map_err(|failure| failure.on(&target.host));
        outcome.inspect_err(|failure| archive.add_missing(&directory(target), failure))
    });
    let metadata = match (kafka, topology) {
        (Some(mut kafka), _) => metadata::fetch(&mut kafka).map(|value| archive.add_json(METADATA_FILE, &value)),
        (None, Some(topology)) => {
            let reachable = targets.iter().zip(&outcomes).filter(|(_, outcome)| outcome.is_ok());
            let nodes: Vec<&Node> = reachable.filter_map(|(target, _)| topology.node(&target.host)).collect();
            collect_metadata(&archive, topology, &nodes, options)
        }
        (None, None) => Err(no_metadata_source()),
    };
    if let Err(failure) = metadata {
        if targets.is_empty() {
            archive.discard();
            return Err(failure);
        }
        archive.add_missing(METADATA_FILE, &failure);
    }
    let manifest = json!({
        "kq_version": env!("CARGO_PKG_VERSION"),
        "created": format_time(now_ms()),
        "cluster": topology.map(|topology| &topology.name),
    });
    let items = archive.finish(manifest)?;
    Ok((items, outcomes.into_iter().filter_map(Result::err).collect()))
}

/// A host's directory in the bundle.
fn directory(target: &Target) -> String {
    let name = target.host.replace(|c: char| !c.is_ascii_alphanumeric() && !"-_.@".contains(c), "_");
    format!("hosts/{name}")
}

fn collect_host(
    archive: &Archive,
    topology: Option<&Topology>,
    target: &Target,
    options: ConnectOptions,
) -> Result<(), Failure> {
    let member = topology.and_then(|topology| Some((topology, topology.node(&target.host)?)));
    let (mut agent, deployment) = match member {
        Some((topology, node)) => {
            let (agent, deployment) = start_agent_read_only(topology, node, options)?;
            (agent, Some(deployment))
        }
        None => {
            let host = connect(&target.host, options)?;
            // Without the log, the bundle still gets the host's other parts.
            let reader = start_log_reader(&host, &Path::new(LOG_DIR).join("server.log"));
            (reader.or_else(|_| Agent::start(&host))?, None)
        }
    };
    let directory = directory(target);
    archive.add_json(&format!("{directory}/host.json"), &describe_host(&mut agent, target, deployment.as_ref())?);
    let log_dir = deployment.as_ref().map_or(Path::new(LOG_DIR), |deployment| deployment.log_dir.as_path());
    let path = agent.call(&LocateLog { expected: log_dir.join("server.log"), is_configured: deployment.is_some() })?;
    let mut requests = vec![
        ("metrics.txt", ReadDiagnostic::Metrics(deployment.clone())),
        ("server.log", ReadDiagnostic::Log { path, bytes_max: SERVER_LOG_BYTES_MAX }),
    ];
    if let Some(deployment) = deployment {
        requests.push(("kqd.err", ReadDiagnostic::Log { path: deployment.stderr_file(), bytes_max: STDERR_BYTES_MAX }));
        requests.push(("server.properties", ReadDiagnostic::Settings(deployment)));
    }
    for (name, request) in requests {
        let name = format!("{directory}/{name}");
        if let Some(failure) = download(archive, &mut agent, &name, &request)? {
            archive.add_missing(&name, &failure);
        }
    }
    Ok(())
}

fn describe_host(agent: &mut Agent, target: &Target, deployment: Option<&Deployment>) -> Result<Value, Failure> {
    let service = deployment.map(|deployment| agent.call(&State(deployment.clone()))).transpose()?;
    // The command line is left out, because `--override` may carry a secret.
    let process = |daemon: &Daemon| {
        let Daemon { pid, version, uptime_s, memory_bytes, ports, .. } = daemon;
        json!({ "pid": pid, "version": version, "uptime_s": uptime_s, "memory_bytes": memory_bytes, "ports": ports })
    };
    let processes: Vec<Value> = agent.call(&Daemons)?.iter().map(process).collect();
    Ok(json!({ "node_id": target.id, "host": agent.facts, "service": service, "processes": processes }))
}

/// Fetches the metadata on the first of `nodes` that reaches a broker.
fn collect_metadata(
    archive: &Archive,
    topology: &Topology,
    nodes: &[&Node],
    options: ConnectOptions,
) -> Result<(), Failure> {
    let mut last_failure = no_metadata_source();
    for node in nodes.iter().take(METADATA_HOSTS_MAX) {
        let request = ReadDiagnostic::Metadata(topology.access(node));
        let agent = start_client_agent(topology, node, options);
        match agent.and_then(|mut agent| download(archive, &mut agent, METADATA_FILE, &request)) {
            Ok(None) => return Ok(()),
            Ok(Some(failure)) | Err(failure) => last_failure = failure,
        }
    }
    Err(last_failure)
}

fn no_metadata_source() -> Failure {
    Failure::new("BUNDLE", "no host of the topology is available to fetch the metadata")
}

/// Adds the response to `request` to the archive, or returns the agent's reason for having none. After an `Err`, the
/// agent cannot be used again.
fn download(
    archive: &Archive,
    agent: &mut Agent,
    name: &str,
    request: &ReadDiagnostic,
) -> Result<Option<Failure>, Failure> {
    let failed = |error: io::Error| {
        Failure::new("BUNDLE", format!("cannot write a temporary copy of {name}"))
            .because(error)
            .hint("set TMPDIR to a directory with free space")
    };
    // A tar header needs the size in advance, and the logs of many hosts may not fit in memory.
    let mut file = tempfile::tempfile().map_err(failed)?;
    agent.begin(request)?;
    let mut frame = Vec::new();
    loop {
        if let Err(error) = agent.link().receive(&mut frame) {
            return Err(agent.connection_failure(error));
        }
        if frame.is_empty() {
            break;
        }
        file.write_all(&frame).map_err(failed)?;
    }
    Ok(agent.end::<ReadDiagnostic>().map(|()| archive.add_file(name, file)).err())
}
