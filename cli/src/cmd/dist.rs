//! `kq dist` (alias `kq xsync`): copies paths to all hosts. Without paths, copies the release and each host's
//! configuration.

use crate::args::{DeployLossArgs, OutputArgs};
use crate::cmd::Ctx;
use crate::output::{Column, OutputSchema, Ui};
use kq_cli_base::failure::Failure;
use kq_cli_base::units::parse_size;
use kq_fleet::addressing;
use kq_fleet::distribute::{self, ClusterFiles, Copied, Row, STEP};
use kq_fleet::plan::{Intent, Record, RunOptions};
use kq_fleet::revision::RevisionArgs;
use kq_fleet::sync::Options;
use kq_fleet::topology::HostArgs;
use serde_json::json;
use std::path::PathBuf;

/// Copy files and directories to the same path on all hosts; without paths, copy the active release and each host's
/// configuration
#[derive(clap::Args, Debug)]
#[command(
    alias = "xsync",
    after_help = "Only files that differ in size or modification time are copied, and for large files only the changed blocks. Each file is \
replaced atomically; permissions, symlinks and times are preserved. Broker data directories, local or remote, are never copied, \
overwritten or deleted, and a broker with data keeps a configuration file whose copy has another ID or other log directories. The hosts only need sshd. Without paths, the hosts receive \
DIR/releases/VERSION, DIR/current and DIR/config/server.properties, where DIR is `deploy_dir` in cluster.toml. Missing \
directories, certificates and the service are set up too, so that `kq cluster start` can follow. A running kqd is not \
restarted; a warning names the changes that it lacks.

Exit codes: 0 the hosts are in sync, 1 something could not be copied, 2 usage error, 3 a preflight check failed, 4 a host is unreachable.

Examples:
  kq dist
  kq dist /etc/hosts /opt/tools -N kq[1-3]
  kq dist --delete --dry-run --exclude-path '*.log' /srv/app
  kq dist --diff --dry-run -N kq2 /etc/sysctl.d/kq.conf"
)]
pub(crate) struct Args {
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
    /// Show a diff of the text files that differ on the hosts, and copy them. On a terminal, kq asks before it
    /// overwrites; --dry-run only shows the diff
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
    loss: DeployLossArgs,
    #[command(flatten)]
    pub hosts: HostArgs,
    #[command(flatten)]
    revision: RevisionArgs,
    #[command(flatten)]
    pub output: OutputArgs,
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
    Column::wide("warnings", "list of strings: changes of a broker's ID or log directories, made or skipped", |r| {
        json!(r.outcome.warnings)
    }),
];

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(COLUMNS)
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let asks = args.diff && !args.dry_run && ui.can_prompt() && ctx.resumes.is_none();
    let options = Options {
        checksum: args.checksum,
        delete: args.delete,
        dry_run: args.dry_run,
        bytes_per_s: args.bwlimit,
        diff: args.diff && !asks,
    };
    let preview = if asks { Some(Options { dry_run: true, diff: true, ..options }) } else { None };
    if args.paths.is_empty() {
        return copy_cluster_files(ui, ctx, args, &options, preview);
    }
    let items = distribute::items(&args.paths, args.to.as_deref())?;
    let targets = addressing::hosts(ui, &args.hosts)?;
    ctx.begin_plan(ui);
    if let Some(preview) = preview {
        confirm(ui, &distribute::copy(ui, &args.hosts, &targets, &items, &args.exclude_path, &preview)?)?;
    }
    let copied = distribute::copy(ui, &args.hosts, &targets, &items, &args.exclude_path, &options)?;
    report(ui, args, copied)
}

/// Changes to the cluster's own files take the cluster lock and are recorded in the journal.
fn copy_cluster_files(
    ui: &mut Ui,
    ctx: &Ctx,
    args: &Args,
    options: &Options,
    preview: Option<Options>,
) -> Result<(), Failure> {
    let cluster = &addressing::topology(ui, &args.hosts)?;
    ctx.begin_plan(ui);
    cluster.warnings.iter().for_each(|warning| ui.warn(warning));
    if let Some(stranger) = args.hosts.choose(Some(cluster))?.iter().find(|target| target.id.is_none()) {
        let message = format!("{} is not a node in {}", stranger.host, cluster.path.display());
        return Err(Failure::usage(message).hint("specify the paths to copy, or add the node to the topology file"));
    }
    let files = match args.config_only {
        true => ClusterFiles::config_only(cluster),
        false => ClusterFiles::with_release(cluster, args.release.as_deref(), args.dir.as_deref())?,
    };
    args.revision.check(ui, cluster, &args.hosts)?;
    let nodes = args.hosts.nodes(cluster)?;
    let resumes = ctx.resumes.as_deref();
    if let Some(preview) = preview {
        let run = RunOptions { hosts: &args.hosts, dry_run: true, resumes, consent: args.loss.consent(true) };
        confirm(ui, &files.copy(ui, &nodes, &run, &preview, None)?)?;
    }
    let steps = vec![(STEP.to_owned(), nodes.iter().map(|node| node.host.clone()).collect())];
    let intent = Intent { cluster, title: &files.title(), steps, resume_args: &[] };
    let record = if args.dry_run { None } else { Some(Record::open(intent, resumes)?) };
    let run =
        RunOptions { hosts: &args.hosts, dry_run: args.dry_run, resumes, consent: args.loss.consent(args.dry_run) };
    let result = files.copy(ui, &nodes, &run, options, record.as_ref()).and_then(|copied| report(ui, args, copied));
    match record {
        Some(record) => record.end(result),
        None => result,
    }
}

/// Shows the result of a dry run, and asks before the real one unless every host is known to be up to date.
fn confirm(ui: &Ui, preview: &Copied) -> Result<(), Failure> {
    print_changes(ui, true, &preview.rows);
    for failure in &preview.failures {
        ui.warn(format!("a host's files are not compared: {}", failure.message_with_host()));
    }
    let is_current = |row: &Row| row.outcome.changed + row.outcome.deleted + row.outcome.failed == 0;
    if preview.failures.is_empty() && preview.rows.iter().all(is_current) {
        return Ok(());
    }
    ui.confirm("make these changes on the hosts?")
}

fn report(ui: &mut Ui, args: &Args, copied: Copied) -> Result<(), Failure> {
    let Copied { sources, rows, mut failures, differences, awaits_start } = copied;
    let hosts = rows.len() + failures.len();
    print_changes(ui, args.dry_run, &rows);
    ui.rows(COLUMNS, &rows)?;
    ui.flush()?;
    for dir in sources.iter().flat_map(|source| &source.data_dirs) {
        ui.warn(format!("skipped {}: it is a broker's data directory", dir.display()));
    }
    for (host, dir) in rows.iter().flat_map(|row| row.outcome.data_dirs.iter().map(|dir| (&row.host, dir))) {
        ui.warn(format!("{host}: skipped {}: it is a broker's data directory", dir.display()));
    }
    for Row { host, outcome, .. } in &rows {
        outcome.warnings.iter().for_each(|warning| ui.warn(format!("{host}: {warning}")));
    }
    for source in sources.iter().filter(|source| !source.special.is_empty()) {
        let first = source.special[0].display();
        let count = source.special.len();
        ui.warn(format!("skipped {count} special files (pipes, sockets, devices), such as {first}"));
    }
    if args.delete && !sources.iter().all(|source| source.complete) {
        ui.warn("nothing was deleted, because some local files could not be read");
    }
    let file_errors: Vec<Failure> = sources.iter().flat_map(|source| source.read_failures()).collect();
    file_errors.iter().for_each(|file_error| ui.error(file_error));
    failures.extend(rows.iter().filter_map(|row| row.outcome.failure(ui, &row.host)));
    differences.iter().for_each(|difference| ui.warn(difference));
    Failure::of_hosts(ui, failures, hosts)?;
    if awaits_start {
        ui.note("next: kq cluster start");
    }
    match file_errors.len() {
        0 => Ok(()),
        count => {
            Err(Failure::new("FILE", format!("{count} local path(s) could not be read; everything else was copied")))
        }
    }
}

/// Prints the per-path changes and diffs, if requested.
fn print_changes(ui: &Ui, is_dry_run: bool, rows: &[Row]) {
    for Row { host, outcome, .. } in rows {
        for path in &outcome.paths {
            if is_dry_run {
                ui.note(format!("{host}  {path}"));
            } else {
                tracing::debug!("{host}  {path}");
            }
        }
        for diff in &outcome.diffs {
            ui.note_lines(format!("{host}\n{}", diff.trim_end()));
        }
    }
}

/// Parses a rate in bytes per second: `500K`, `20M`, `1G` or a plain number.
fn parse_rate(text: &str) -> Result<u64, String> {
    match parse_size(text.trim_end_matches("/s")) {
        Some(bytes) if bytes >= 1.0 => Ok(bytes as u64),
        _ => Err(format!("`{text}` is not a valid rate: expected a value such as 500K, 20M or 1G")),
    }
}

#[cfg(test)]
mod tests {
    use super::parse_rate;

    #[test]
    fn rates() {
        let rates = ["1", "500K", "1.5M", "2GiB/s"].map(parse_rate);
        assert_eq!(rates, [Ok(1), Ok(512_000), Ok(1_572_864), Ok(2 << 30)]);
        assert!(["", "0", "x", "5X", "-1"].iter().all(|text| parse_rate(text).is_err()));
    }
}
