//! `kq dist`, also `kq xsync`: files and folders to all hosts; without any, the release and each host's configuration.

use crate::agent::service::{CONFIG_MODE, Own, Place, State};
use crate::args::OutputArgs;
use crate::cmd::Ctx;
use crate::failure::{Failure, Kind};
use crate::host::{Agent, connect, each};
use crate::plan::{Intent, Record, enter};
use crate::release::{Home, Version};
use crate::sync::{Excludes, Item, Options, Outcome, Source, Switch, put_with};
use crate::topology::{HostArgs, Node, Target, Topology};
use crate::ui::{Column, Ui};
use serde_json::json;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// Copy files and folders to the same place on all hosts; without any, the active release and each host's configuration
#[derive(clap::Args, Debug)]
#[command(
    alias = "xsync",
    after_help = "Only what differs in size or time is copied, and of a big file only the blocks that changed. Each file is replaced whole \
or not at all; permissions, symlinks and times are kept. Brokers' data directories, here and on the hosts, are never copied, \
overwritten or deleted. Hosts need nothing but sshd. Without paths, hosts get \
DIR/releases/VERSION, DIR/current and DIR/config/server.properties, with DIR from `deploy_dir` in cluster.toml.

Exit codes: 0 hosts are as here, 1 something could not be copied, 2 wrong usage, 4 a host cannot be reached.

Examples:
  kq dist
  kq dist /etc/hosts /opt/tools -N kq[1-3]
  kq dist --delete --dry-run --exclude-path '*.log' /srv/app
  kq dist --diff -N kq2 /etc/sysctl.d/kq.conf"
)]
pub struct Args {
    /// Files and folders here
    #[arg(value_name = "PATH")]
    paths: Vec<PathBuf>,
    /// Put them into this folder on hosts, not where they are here
    #[arg(long, value_name = "DIR", requires = "paths")]
    to: Option<PathBuf>,
    /// Neither copy nor delete what matches: a name at any depth (*.tmp), or a path below the copied folder (config/local.*)
    #[arg(long, value_name = "PATTERN", requires = "paths")]
    exclude_path: Vec<String>,
    /// Compare contents, not sizes and times
    #[arg(long)]
    checksum: bool,
    /// Remove from the folders on hosts what is not in them here
    #[arg(long)]
    delete: bool,
    /// Say what would be done; change nothing
    #[arg(long)]
    dry_run: bool,
    /// Show how text files on hosts differ
    #[arg(long)]
    diff: bool,
    /// Send so many bytes in a second at most, to all hosts together: 500K, 20M (K is 1024)
    #[arg(long, value_name = "RATE", value_parser = parse_rate)]
    bwlimit: Option<u64>,
    /// This release, not the active one
    #[arg(long, value_name = "VERSION", conflicts_with_all = ["paths", "config_only"])]
    release: Option<String>,
    /// Only the configuration
    #[arg(long, conflicts_with = "paths")]
    config_only: bool,
    /// Where releases are on this machine [env: KQ_HOME] [default: /opt/kq for root, else ~/.local/share/kq]
    #[arg(long, value_name = "DIR", conflicts_with = "paths")]
    dir: Option<PathBuf>,
    #[command(flatten)]
    hosts: HostArgs,
    #[command(flatten)]
    pub output: OutputArgs,
}

/// What the journal calls it.
const STEP: &str = "Copy";

struct Row {
    host: String,
    outcome: Outcome,
    took: Duration,
}

const COLUMNS: &[Column<Row>] = &[
    Column::new("host", "string: its name for ssh", |r| json!(r.host)),
    Column::new("changed", "integer: files, links and folders that are as here now", |r| json!(r.outcome.changed)),
    Column::new("unchanged", "integer: those that were already", |r| json!(r.outcome.unchanged)),
    Column::new("deleted", "integer: removed there, a folder counts as one", |r| json!(r.outcome.deleted)),
    Column::new("failed", "integer: those that are not as here", |r| json!(r.outcome.failed)),
    Column::new("sent_bytes", "integer: of their contents, after compression", |r| json!(r.outcome.sent_bytes)),
    Column::new("seconds", "number: from the first word to the last", |r| {
        json!((r.took.as_secs_f64() * 100.0).round() / 100.0)
    }),
];

/// What goes to hosts.
struct Cargo {
    items: Vec<Item>,
    /// Each host's configuration, and the release to switch to.
    cluster: Option<(Topology, Option<Version>)>,
    /// Somebody has named the release: it may take the place of another one that runs.
    is_named: bool,
}

pub fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    if ui.wants_schema() {
        return ui.rows(COLUMNS, &[]);
    }
    let (cargo, targets) = match args.paths.is_empty() {
        true => args.cluster()?,
        false => (Cargo { items: args.items()?, cluster: None, is_named: true }, args.hosts.targets()?),
    };
    // What is the cluster's is changed by one operator at a time, and written down.
    let record = match &cargo.cluster {
        Some((cluster, version)) if !args.dry_run => {
            let what = version.as_ref().map_or("the configuration".to_owned(), |version| format!("release {version}"));
            let title = format!("distribute {what} to cluster {}", cluster.name);
            let steps = vec![(STEP.to_owned(), targets.iter().map(|target| target.host.clone()).collect())];
            Some(Record::open(Intent { cluster, title: &title, steps, settled: &[] }, ctx.resumes.as_deref())?)
        }
        _ => None,
    };
    let result = copy(ui, args, &cargo, &targets, record.as_ref());
    match record {
        Some(record) => record.end(result),
        None => result,
    }
}

fn copy(ui: &mut Ui, args: &Args, cargo: &Cargo, targets: &[Target], record: Option<&Record>) -> Result<(), Failure> {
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
            // Looked at while hosts are being connected.
            let source = source.get_or_init(|| Source::scan(&cargo.items, &excludes, &options, targets.len()));
            while let (Ok(source), false) = (source, ended.load(Ordering::Relaxed)) {
                progress.at(source.passed.load(Ordering::Relaxed));
                std::thread::park_timeout(Duration::from_millis(100));
            }
        });
        let answers = each(targets, args.hosts.concurrency(), |target| {
            let began = Instant::now();
            let host = connect(&target.host, args.hosts.reach())?;
            let (mut agent, place, _lock) = match &cargo.cluster {
                None => (Agent::start(&host)?, None, None),
                Some((cluster, _)) => {
                    let (agent, place) = enter(cluster, node(cluster, target), &host)?;
                    (agent, Some(place), record.map(|record| record.lock(&host, cluster)).transpose()?)
                }
            };
            // Its failure is the same for all hosts, and told once.
            let Ok(source) = source.wait() else { return Ok(None) };
            let outcome = cargo.deliver(&mut agent, source, target, place, &options);
            if let Some(record) = record {
                let came = outcome.as_ref().map(|outcome| format!("{} changed", outcome.changed));
                record.through(STEP, &target.host, came, began.elapsed())?;
            }
            Ok(Some(Row { host: target.host.clone(), outcome: outcome?, took: began.elapsed() }))
        });
        ended.store(true, Ordering::Relaxed);
        answers
    });
    drop(progress);
    let source = source.into_inner().expect("the thread above has filled it")?;
    let (mut rows, mut failures) = (Vec::new(), Vec::new());
    for answer in answers {
        match answer {
            Ok(row) => rows.extend(row),
            Err(failure) => failures.push(failure),
        }
    }
    tell(ui, args, &rows)?;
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
        ui.warn(format!("left out {count} that are no files (pipes, sockets, devices), as {first}"));
    }
    if args.delete && !source.complete {
        ui.warn("nothing was deleted, as not all that is here could be seen");
    }
    let troubles = source.troubles();
    troubles.iter().for_each(|trouble| ui.error(trouble));
    failures.extend(rows.iter().filter_map(|row| row.outcome.failure(ui, &row.host)));
    Failure::of_hosts(ui, failures, targets.len())?;
    match troubles.len() {
        0 => Ok(()),
        count => Err(Failure::new("FILE", format!("{count} could not be read here; everything else was copied"))),
    }
}

fn node<'a>(topology: &'a Topology, target: &Target) -> &'a Node {
    topology.node(&target.host).expect("a target of the topology")
}

/// What was done to which path, where that was asked for.
fn tell(ui: &mut Ui, args: &Args, rows: &[Row]) -> Result<(), Failure> {
    for Row { host, outcome, .. } in rows {
        for path in &outcome.paths {
            if args.dry_run { ui.note(format!("{host}  {path}")) } else { ui.detail(format!("{host}  {path}")) }
        }
        for diff in &outcome.diffs {
            ui.note_lines(format!("{host}\n{}", diff.trim_end()));
        }
    }
    Ok(())
}

impl Args {
    /// The paths here, each with its place there. As `xsync` always did, folders above a path are told by their real
    /// names, and the last part by the name it has.
    fn items(&self) -> Result<Vec<Item>, Failure> {
        let mut items: Vec<Item> = Vec::new();
        for path in &self.paths {
            let wrong =
                |error: std::io::Error| Failure::usage(format!("{} cannot be copied", path.display())).because(error);
            fs::symlink_metadata(path).map_err(wrong)?;
            let from = match path.file_name() {
                // `.`, `..` and what ends with them have no name of their own.
                None => fs::canonicalize(path).map_err(wrong)?,
                Some(name) => {
                    let above = path.parent().filter(|above| !above.as_os_str().is_empty()).unwrap_or(Path::new("."));
                    fs::canonicalize(above).map_err(wrong)?.join(name)
                }
            };
            let Some(name) = from.file_name() else {
                return Err(Failure::usage("the whole of / cannot be copied").hint("name folders below it"));
            };
            let to = self.to.as_ref().map_or_else(|| from.clone(), |to| to.join(name));
            if let Some(other) = items.iter().find(|item| item.to == to && item.from != from) {
                let (one, two) = (other.from.display(), from.display());
                return Err(Failure::usage(format!("{one} and {two} would both become {}", to.display())));
            }
            if !items.iter().any(|item| item.to == to) {
                items.push(Item { from, to });
            }
        }
        Ok(items)
    }

    fn cluster(&self) -> Result<(Cargo, Vec<Target>), Failure> {
        let topology = self.hosts.topology()?;
        let targets = self.hosts.choose(Some(&topology))?;
        if let Some(stranger) = targets.iter().find(|target| target.id.is_none()) {
            let message = format!("{} is no node of {}", stranger.host, topology.path.display());
            return Err(Failure::usage(message).hint("name paths to copy, or write the node into the file"));
        }
        if self.config_only {
            return Ok((Cargo { items: Vec::new(), cluster: Some((topology, None)), is_named: true }, targets));
        }
        let home = Home::find(self.dir.as_deref());
        let named = self.release.as_ref().or(topology.version.as_ref()).map(|text| text.parse()).transpose()?;
        let is_named = named.is_some();
        let version = named.or_else(|| home.current()).ok_or_else(|| {
            Failure::new("NOT_INSTALLED", format!("no release is installed in {}", home.dir().display()))
                .hint("`kq install` gets one; --config-only copies only the configuration")
        })?;
        let from = home.find_installed(&version)?;
        let to = Home::at(&topology.global.deploy_dir).release(&version);
        Ok((Cargo { items: vec![Item { from, to }], cluster: Some((topology, Some(version))), is_named }, targets))
    }
}

impl Cargo {
    fn deliver(
        &self,
        agent: &mut Agent,
        source: &Source,
        target: &Target,
        place: Option<Place>,
        options: &Options,
    ) -> Result<Outcome, Failure> {
        let (Some((topology, version)), Some(place)) = (&self.cluster, place) else {
            return source.push(agent, options);
        };
        if let Some(version) = version.as_ref().filter(|_| !self.is_named) {
            let running = agent.ask(&State(place.clone()))?.running.and_then(|running| running.release);
            if let Some(other) = running.filter(|other| *other != version.to_string()) {
                let message =
                    format!("kqd {other} runs there, and {version}, which is in use here, would take its place");
                return Err(Failure { kind: Kind::Preflight, ..Failure::new("RUNNING", message) }
                    .hint(format!("`kq install --use {other}` first; or `--release {version}`, if that is meant")));
            }
        }
        let mut outcome = match version {
            Some(_) => source.push_whole(agent, options)?,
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
            agent.ask(&Own { place: place.clone(), path: config.clone() })?;
        }
        outcome.diffs.extend(diff);
        outcome.count(changed, &format!("change {}", config.display()));
        if let Some(version) = version {
            let changed = match options.dry_run {
                true => agent.ask(&State(place))?.release != Some(version.to_string()),
                false => agent.ask(&Switch { dir: deploy_dir.clone(), version: version.clone() })?,
            };
            outcome.count(changed, &format!("switch {}/current to {version}", deploy_dir.display()));
        }
        Ok(outcome)
    }
}

/// Bytes in a second: `500K`, `20M`, `1G`, or a plain number.
fn parse_rate(text: &str) -> Result<u64, String> {
    let (number, unit) = text.split_at(text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len()));
    let wrong = || format!("`{text}` is no rate: write 500K, 20M or 1G");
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
