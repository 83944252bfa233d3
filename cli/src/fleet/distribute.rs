//! Copies local paths, or a release and each host's configuration, to many hosts in parallel.

use crate::failure::{Failure, Kind};
use crate::fleet::agent::service::{CONFIG_MODE, Chown, Deployment, State};
use crate::fleet::config_change::hide_secrets;
use crate::fleet::host::{Agent, connect, each};
use crate::fleet::plan::{Record, start_agent};
use crate::fleet::release::{Home, Release, Version};
use crate::fleet::sync::{Excludes, Item, Options, Outcome, Source, Switch, put_with};
use crate::fleet::topology::{HostArgs, Node, Target, Topology};
use crate::output::Ui;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// Step name in the journal.
pub const STEP: &str = "Copy";

/// The result of the copy to one host.
pub struct Row {
    pub host: String,
    pub outcome: Outcome,
    pub took: Duration,
}

/// The content to distribute.
pub struct Payload {
    items: Vec<Item>,
    /// The topology that generates each host's configuration, and the release to switch to.
    pub cluster: Option<(Topology, Option<Version>)>,
    /// The release was chosen explicitly, so it may replace a different running release.
    is_explicit: bool,
    /// Keeps the files of a release that was assembled for this run.
    _local_build: Option<Release>,
}

/// The result of the copy to all hosts.
pub struct Copied {
    pub source: Source,
    pub rows: Vec<Row>,
    /// One failure for each host that has no row.
    pub failures: Vec<Failure>,
}

/// Scans the local files once and copies them to every target.
pub fn copy(
    ui: &Ui,
    hosts: &HostArgs,
    cargo: &Payload,
    targets: &[Target],
    exclude_path: &[String],
    options: &Options,
    record: Option<&Record>,
) -> Result<Copied, Failure> {
    let excludes = Excludes::new(exclude_path)?;
    let source: OnceLock<Result<Source, Failure>> = OnceLock::new();
    let (progress, ended) = (ui.transfer("Copying", 0), AtomicBool::new(false));
    let answers = std::thread::scope(|scope| {
        scope.spawn(|| {
            // Scan the local files while the connections are being set up.
            let source = source.get_or_init(|| Source::scan(&cargo.items, &excludes, options, targets.len()));
            while let (Ok(source), false) = (source, ended.load(Ordering::Relaxed)) {
                progress.at(source.bytes_sent.load(Ordering::Relaxed));
                std::thread::park_timeout(Duration::from_millis(100));
            }
        });
        let answers = each(targets, hosts.concurrency(), |target| {
            let began = Instant::now();
            let host = connect(&target.host, hosts.connect_options())?;
            let (mut agent, deployment, _lock) = match &cargo.cluster {
                None => (Agent::start(&host)?, None, None),
                Some((cluster, _)) => {
                    let (agent, deployment) = start_agent(cluster, node(cluster, target), &host)?;
                    (agent, Some(deployment), record.map(|record| record.lock(&host, cluster)).transpose()?)
                }
            };
            // A scan failure affects all hosts, so it is reported once, below.
            let Ok(source) = source.wait() else { return Ok::<_, Failure>(None) };
            let outcome = cargo.deliver(&mut agent, source, target, deployment, options);
            if let Some(record) = record {
                let summary = outcome.as_ref().map(|outcome| format!("{} changed", outcome.changed));
                record.record_step(STEP, &target.host, summary, began.elapsed())?;
            }
            Ok(Some(Row { host: target.host.clone(), outcome: outcome?, took: began.elapsed() }))
        });
        ended.store(true, Ordering::Relaxed);
        answers
    });
    drop(progress);
    let source = source.into_inner().expect("the scan thread has finished")?;
    let (mut rows, mut failures) = (Vec::new(), Vec::new());
    for (target, answer) in targets.iter().zip(answers) {
        match answer {
            Ok(row) => rows.extend(row),
            Err(failure) => failures.push(failure.on(&target.host)),
        }
    }
    Ok(Copied { source, rows, failures })
}

fn node<'a>(topology: &'a Topology, target: &Target) -> &'a Node {
    topology.node(&target.host).expect("targets come from the topology")
}

impl Payload {
    /// Maps each local path to its destination. Like the classic `xsync` script, it resolves symlinks in the parent
    /// directories but not in the last component.
    pub fn of_paths(paths: &[PathBuf], to_dir: Option<&Path>) -> Result<Payload, Failure> {
        let mut items: Vec<Item> = Vec::new();
        for path in paths {
            let wrong =
                |error: std::io::Error| Failure::usage(format!("{} cannot be copied", path.display())).because(error);
            fs::symlink_metadata(path).map_err(wrong)?;
            let from = match path.file_name() {
                // `.`, `..` and paths that end in them have no file name.
                None => fs::canonicalize(path).map_err(wrong)?,
                Some(name) => {
                    let above = path.parent().filter(|above| !above.as_os_str().is_empty()).unwrap_or(Path::new("."));
                    fs::canonicalize(above).map_err(wrong)?.join(name)
                }
            };
            let Some(name) = from.file_name() else {
                return Err(
                    Failure::usage("cannot copy the root directory").hint("specify directories under / instead")
                );
            };
            let to = to_dir.map_or_else(|| from.clone(), |to| to.join(name));
            if let Some(other) = items.iter().find(|item| item.to == to && item.from != from) {
                let (one, two) = (other.from.display(), from.display());
                return Err(Failure::usage(format!("{one} and {two} would both be copied to {}", to.display())));
            }
            if !items.iter().any(|item| item.to == to) {
                items.push(Item { from, to });
            }
        }
        Ok(Payload { items, cluster: None, is_explicit: true, _local_build: None })
    }

    /// Selects the cluster's nodes and, unless `config_only` is set, a release from the installation in `dir`.
    pub fn of_cluster(
        hosts: &HostArgs,
        config_only: bool,
        release: Option<&str>,
        dir: Option<&Path>,
    ) -> Result<(Payload, Vec<Target>), Failure> {
        let topology = hosts.topology()?;
        let targets = hosts.choose(Some(&topology))?;
        if let Some(stranger) = targets.iter().find(|target| target.id.is_none()) {
            let message = format!("{} is not a node in {}", stranger.host, topology.path.display());
            return Err(Failure::usage(message).hint("specify the paths to copy, or add the node to the topology file"));
        }
        if config_only {
            return Ok((
                Payload { items: Vec::new(), cluster: Some((topology, None)), is_explicit: true, _local_build: None },
                targets,
            ));
        }
        let home = Home::find(dir);
        let named = release.or(topology.version.as_deref());
        let version = named.map(str::parse::<Version>).transpose()?.or_else(|| home.current());
        let is_installed = version.as_ref().is_some_and(|version| home.find_installed(version).is_ok());
        // Like `kq cluster deploy`, fall back to this executable and the kqd next to it.
        let local_build = if is_installed || dir.is_some() { None } else { Release::find(named).ok() };
        let (from, version) = match (&local_build, version) {
            (Some(build), _) => (build.dir.clone(), build.version.parse::<Version>()?),
            (None, Some(version)) => (home.find_installed(&version)?, version),
            (None, None) => {
                let message = format!("no release is installed on this machine in {}", home.dir().display());
                return Err(Failure::new("NOT_INSTALLED", message)
                    .hint("run `kq install`, or use --config-only to copy only the configuration"));
            }
        };
        let items = vec![Item { from, to: Home::at(&topology.global.deploy_dir).release(&version) }];
        let is_explicit = named.is_some();
        Ok((
            Payload { items, cluster: Some((topology, Some(version))), is_explicit, _local_build: local_build },
            targets,
        ))
    }

    fn deliver(
        &self,
        agent: &mut Agent,
        source: &Source,
        target: &Target,
        deployment: Option<Deployment>,
        options: &Options,
    ) -> Result<Outcome, Failure> {
        let (Some((topology, version)), Some(deployment)) = (&self.cluster, deployment) else {
            return source.push(agent, options);
        };
        if let Some(version) = version.as_ref().filter(|_| !self.is_explicit) {
            let running = agent.call(&State(deployment.clone()))?.running.and_then(|running| running.release);
            if let Some(other) = running.filter(|other| *other != version.to_string()) {
                let message =
                    format!("the host runs kqd {other}, which would be replaced by the local release {version}");
                return Err(Failure { kind: Kind::Preflight, ..Failure::new("RUNNING", message) }.hint(format!(
                    "run `kq install --use {other}` first, or pass `--release {version}` to replace it"
                )));
            }
        }
        let mut outcome = match version {
            Some(_) => source.push_atomic(agent, options)?,
            None => Outcome::default(),
        };
        if !outcome.failures.is_empty() || outcome.failed > 0 {
            return Ok(outcome);
        }
        let node = node(topology, target);
        let deploy_dir = &topology.global.deploy_dir;
        let config = deployment.config();
        let text = topology.server_properties(node);
        let (changed, diff) = put_with(agent, &config, text.as_bytes(), CONFIG_MODE, options)?;
        if changed && !options.dry_run {
            agent.call(&Chown { place: deployment.clone(), path: config.clone() })?;
        }
        outcome.diffs.extend(diff.as_deref().map(hide_secrets));
        outcome.count(changed, &format!("change {}", config.display()));
        if let Some(version) = version {
            let changed = match options.dry_run {
                true => agent.call(&State(deployment))?.release != Some(version.to_string()),
                false => agent.call(&Switch { dir: deploy_dir.clone(), version: version.clone() })?,
            };
            outcome.count(changed, &format!("switch {}/current to {version}", deploy_dir.display()));
        }
        Ok(outcome)
    }
}
