//! `kq dist` (alias `kq xsync`): copies paths to all hosts. Without paths, copies the release and each host's
//! configuration.

use crate::args::OutputArgs;
use crate::cmd::Ctx;
use crate::fleet::agent::service::{CONFIG_MODE, Chown, Deployment, State};
use crate::fleet::host::{Agent, connect, each};
use crate::fleet::plan::{Intent, Record, start_agent};
use crate::fleet::release::{Home, Version};
use crate::fleet::sync::{Excludes, Item, Options, Outcome, Source, Switch, put_with};
use crate::fleet::topology::{HostArgs, Node, Target, Topology};
use crate::output::failure::{Failure, Kind};
use crate::output::{Column, Ui};
use serde_json::json;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// Copy files and directories to the same path on all hosts; without paths, copy the active release and each host's
/// configuration
#[derive(clap::Args, Debug)]
#[command(
    alias = "xsync",
    after_help = "Only files that differ in size or modification time are copied, and for large files only the changed blocks. Each file is \
replaced atomically; permissions, symlinks and times are preserved. Broker data directories, local or remote, are never copied, \
overwritten or deleted. The hosts only need sshd. Without paths, the hosts receive \
DIR/releases/VERSION, DIR/current and DIR/config/server.properties, where DIR is `deploy_dir` in cluster.toml.

Exit codes: 0 the hosts are in sync, 1 something could not be copied, 2 usage error, 4 a host is unreachable.

Examples:
  kq dist
  kq dist /etc/hosts /opt/tools -N kq[1-3]
  kq dist --delete --dry-run --exclude-path '*.log' /srv/app
  kq dist --diff -N kq2 /etc/sysctl.d/kq.conf"
)]
pub struct Args {
    /// Local files and directories to copy
    #[arg(value_name = "PATH")]
    pub paths: Vec<PathBuf>,
    /// Copy into this directory on the hosts instead of the same path
    #[arg(long, value_name = "DIR", requires = "paths")]
    to: Option<PathBuf>,
    /// Do not copy or delete matching files: a name at any depth (*.tmp), or a path inside the copied directory
    /// (config/local.*)
    #[arg(long, value_name = "PATTERN", requires = "paths")]
    pub exclude_path: Vec<String>,
    /// Compare file contents instead of sizes and times
    #[arg(long)]
    checksum: bool,
    /// Delete files in the remote directories that do not exist locally
    #[arg(long)]
    delete: bool,
    /// Show what would be copied without changing anything
    #[arg(long)]
    dry_run: bool,
    /// Show a diff of the text files that differ on the hosts
    #[arg(long)]
    pub diff: bool,
    /// Limit the total bytes per second sent to all hosts: 500K, 20M (K is 1024)
    #[arg(long, value_name = "RATE", value_parser = parse_rate)]
    bwlimit: Option<u64>,
    /// Copy this release instead of the active one
    #[arg(long, value_name = "VERSION", conflicts_with_all = ["paths", "config_only"])]
    release: Option<String>,
    /// Copy only the configuration
    #[arg(long, conflicts_with = "paths")]
    config_only: bool,
    /// Local installation directory [env: KQ_HOME] [default: /opt/kq for root, else ~/.local/share/kq]
    #[arg(long, value_name = "DIR", conflicts_with = "paths")]
    dir: Option<PathBuf>,
    #[command(flatten)]
    pub hosts: HostArgs,
    #[command(flatten)]
    pub output: OutputArgs,
}

/// Step name in the journal.
const STEP: &str = "Copy";

struct Row {
    host: String,
    outcome: Outcome,
    took: Duration,
}

const COLUMNS: &[Column<Row>] = &[
    Column::new("host", "string: ssh host name", |r| json!(r.host)),
    Column::new("changed", "integer: files, links and directories updated", |r| json!(r.outcome.changed)),
    Column::new("unchanged", "integer: entries that were already up to date", |r| json!(r.outcome.unchanged)),
    Column::new("deleted", "integer: entries deleted; a directory counts as one", |r| json!(r.outcome.deleted)),
    Column::new("failed", "integer: entries that could not be updated", |r| json!(r.outcome.failed)),
    Column::new("sent_bytes", "integer: content bytes sent, after compression", |r| json!(r.outcome.sent_bytes)),
    Column::new("seconds", "number: total time for this host", |r| {
        json!((r.took.as_secs_f64() * 100.0).round() / 100.0)
    }),
];

/// The content to distribute.
struct Payload {
    items: Vec<Item>,
    /// The topology that generates each host's configuration, and the release to switch to.
    cluster: Option<(Topology, Option<Version>)>,
    /// The release was chosen explicitly, so it may replace a different running release.
    is_explicit: bool,
}

pub fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    if ui.wants_schema() {
        return ui.rows(COLUMNS, &[]);
    }
    let (cargo, targets) = match args.paths.is_empty() {
        true => args.cluster()?,
        false => (Payload { items: args.items()?, cluster: None, is_explicit: true }, args.hosts.targets()?),
    };
    // Changes to the cluster's own files take the cluster lock and are recorded in the journal.
    let record = match &cargo.cluster {
        Some((cluster, version)) if !args.dry_run => {
            let what = version.as_ref().map_or("the configuration".to_owned(), |version| format!("release {version}"));
            let title = format!("distribute {what} to cluster {}", cluster.name);
            let steps = vec![(STEP.to_owned(), targets.iter().map(|target| target.host.clone()).collect())];
            Some(Record::open(Intent { cluster, title: &title, steps, resume_args: &[] }, ctx.resumes.as_deref())?)
        }
        _ => None,
    };
    let result = copy(ui, args, &cargo, &targets, record.as_ref());
    match record {
        Some(record) => record.end(result),
        None => result,
    }
}

fn copy(ui: &mut Ui, args: &Args, cargo: &Payload, targets: &[Target], record: Option<&Record>) -> Result<(), Failure> {
    let options = Options {
        checksum: args.checksum,
        delete: args.delete,
        dry_run: args.dry_run,
        bytes_per_s: args.bwlimit,
        diff: args.diff,
    };
    let excludes = Excludes::new(&args.exclude_path)?;
    let source: OnceLock<Result<Source, Failure>> = OnceLock::new();
    let (progress, ended) = (ui.transfer("Copying", 0), AtomicBool::new(false));
    let answers = std::thread::scope(|scope| {
        scope.spawn(|| {
            // Scan the local files while the connections are being set up.
            let source = source.get_or_init(|| Source::scan(&cargo.items, &excludes, &options, targets.len()));
            while let (Ok(source), false) = (source, ended.load(Ordering::Relaxed)) {
                progress.at(source.bytes_sent.load(Ordering::Relaxed));
                std::thread::park_timeout(Duration::from_millis(100));
            }
        });
        let answers = each(targets, args.hosts.concurrency(), |target| {
            let began = Instant::now();
            let host = connect(&target.host, args.hosts.connect_options())?;
            let (mut agent, place, _lock) = match &cargo.cluster {
                None => (Agent::start(&host)?, None, None),
                Some((cluster, _)) => {
                    let (agent, place) = start_agent(cluster, node(cluster, target), &host)?;
                    (agent, Some(place), record.map(|record| record.lock(&host, cluster)).transpose()?)
                }
            };
            // A scan failure affects all hosts, so it is reported once, below.
            let Ok(source) = source.wait() else { return Ok::<_, Failure>(None) };
            let outcome = cargo.deliver(&mut agent, source, target, place, &options);
            if let Some(record) = record {
                let came = outcome.as_ref().map(|outcome| format!("{} changed", outcome.changed));
                record.record_step(STEP, &target.host, came, began.elapsed())?;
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
    print_changes(ui, args, &rows)?;
    ui.rows(COLUMNS, &rows)?;
    ui.flush()?;
    for dir in &source.data_dirs {
        ui.warn(format!("skipped {}: it is a broker's data directory", dir.display()));
    }
    for (host, dir) in rows.iter().flat_map(|row| row.outcome.data_dirs.iter().map(|dir| (&row.host, dir))) {
        ui.warn(format!("{host}: skipped {}: it is a broker's data directory", dir.display()));
    }
    if !source.special.is_empty() {
        let (first, count) = (source.special[0].display(), source.special.len());
        ui.warn(format!("skipped {count} special files (pipes, sockets, devices), such as {first}"));
    }
    if args.delete && !source.complete {
        ui.warn("nothing was deleted, because some local files could not be read");
    }
    let file_errors = source.read_failures();
    file_errors.iter().for_each(|file_error| ui.error(file_error));
    failures.extend(rows.iter().filter_map(|row| row.outcome.failure(ui, &row.host)));
    Failure::of_hosts(ui, failures, targets.len())?;
    match file_errors.len() {
        0 => Ok(()),
        count => {
            Err(Failure::new("FILE", format!("{count} local path(s) could not be read; everything else was copied")))
        }
    }
}

fn node<'a>(topology: &'a Topology, target: &Target) -> &'a Node {
    topology.node(&target.host).expect("targets come from the topology")
}

/// Prints the per-path changes and diffs, if requested.
fn print_changes(ui: &mut Ui, args: &Args, rows: &[Row]) -> Result<(), Failure> {
    for Row { host, outcome, .. } in rows {
        for path in &outcome.paths {
            if args.dry_run {
                ui.note(format!("{host}  {path}"));
            } else {
                tracing::debug!("{host}  {path}");
            }
        }
        for diff in &outcome.diffs {
            ui.note_lines(format!("{host}\n{}", diff.trim_end()));
        }
    }
    Ok(())
}

impl Args {
    /// Maps each local path to its destination. Like the classic `xsync` script, it resolves symlinks in the parent
    /// directories but not in the last component.
    fn items(&self) -> Result<Vec<Item>, Failure> {
        let mut items: Vec<Item> = Vec::new();
        for path in &self.paths {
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
            let to = self.to.as_ref().map_or_else(|| from.clone(), |to| to.join(name));
            if let Some(other) = items.iter().find(|item| item.to == to && item.from != from) {
                let (one, two) = (other.from.display(), from.display());
                return Err(Failure::usage(format!("{one} and {two} would both be copied to {}", to.display())));
            }
            if !items.iter().any(|item| item.to == to) {
                items.push(Item { from, to });
            }
        }
        Ok(items)
    }

    fn cluster(&self) -> Result<(Payload, Vec<Target>), Failure> {
        let topology = self.hosts.topology()?;
        let targets = self.hosts.choose(Some(&topology))?;
        if let Some(stranger) = targets.iter().find(|target| target.id.is_none()) {
            let message = format!("{} is not a node in {}", stranger.host, topology.path.display());
            return Err(Failure::usage(message).hint("specify the paths to copy, or add the node to the topology file"));
        }
        if self.config_only {
            return Ok((Payload { items: Vec::new(), cluster: Some((topology, None)), is_explicit: true }, targets));
        }
        let home = Home::find(self.dir.as_deref());
        let named = self.release.as_ref().or(topology.version.as_ref()).map(|text| text.parse()).transpose()?;
        let is_named = named.is_some();
        let version = named.or_else(|| home.current()).ok_or_else(|| {
            Failure::new("NOT_INSTALLED", format!("no release is installed in {}", home.dir().display()))
                .hint("run `kq install`, or use --config-only to copy only the configuration")
        })?;
        let from = home.find_installed(&version)?;
        let to = Home::at(&topology.global.deploy_dir).release(&version);
        Ok((
            Payload { items: vec![Item { from, to }], cluster: Some((topology, Some(version))), is_explicit: is_named },
            targets,
        ))
    }
}

impl Payload {
    fn deliver(
        &self,
        agent: &mut Agent,
        source: &Source,
        target: &Target,
        place: Option<Deployment>,
        options: &Options,
    ) -> Result<Outcome, Failure> {
        let (Some((topology, version)), Some(place)) = (&self.cluster, place) else {
            return source.push(agent, options);
        };
        if let Some(version) = version.as_ref().filter(|_| !self.is_explicit) {
            let running = agent.call(&State(place.clone()))?.running.and_then(|running| running.release);
            if let Some(other) = running.filter(|other| *other != version.to_string()) {
                let message =
                    format!("the host runs kqd {other}, which would be replaced by the active local release {version}");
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
        let config = place.config();
        let text = topology.server_properties(node);
        let (changed, diff) = put_with(agent, &config, text.as_bytes(), CONFIG_MODE, options)?;
        if changed && !options.dry_run {
            agent.call(&Chown { place: place.clone(), path: config.clone() })?;
        }
        outcome.diffs.extend(diff);
        outcome.count(changed, &format!("change {}", config.display()));
        if let Some(version) = version {
            let changed = match options.dry_run {
                true => agent.call(&State(place))?.release != Some(version.to_string()),
                false => agent.call(&Switch { dir: deploy_dir.clone(), version: version.clone() })?,
            };
            outcome.count(changed, &format!("switch {}/current to {version}", deploy_dir.display()));
        }
        Ok(outcome)
    }
}

/// Parses a rate in bytes per second: `500K`, `20M`, `1G` or a plain number.
fn parse_rate(text: &str) -> Result<u64, String> {
    let (number, unit) = text.split_at(text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len()));
    let wrong = || format!("`{text}` is not a valid rate: expected a value such as 500K, 20M or 1G");
    let factor = match unit.trim_end_matches("/s").trim_end_matches(['B', 'b']).trim_end_matches('i') {
        "" => 1u64,
        "k" | "K" => 1 << 10,
        "m" | "M" => 1 << 20,
        "g" | "G" => 1 << 30,
        _ => return Err(wrong()),
    };
    let bytes = number.parse::<f64>().map_err(|_| wrong())? * factor as f64;
    if bytes >= 1.0 { Ok(bytes as u64) } else { Err(wrong()) }
}

#[cfg(test)]
mod tests {
    use super::parse_rate;

    #[test]
    fn rates() {
        let rates = ["1", "500K", "1.5M", "2GiB/s"].map(parse_rate);
        assert_eq!(rates, [Ok(1), Ok(512_000), Ok(1_572_864), Ok(2 << 30)]);
        assert!(["", "0", "x", "5T", "-1"].iter().all(|text| parse_rate(text).is_err()));
    }
}
