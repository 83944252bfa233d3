//! `kq doctor`: checks connectivity from this machine to the cluster, step by step, or collects a diagnostic bundle.

use crate::args::CommonArgs;
use crate::cmd::Ctx;
use crate::output::{Column, OutputSchema, Ui};
use kq_cli_base::failure::{Failure, Kind};
use kq_client::procedures::doctor::{Outcome, Row, diagnose};
use kq_fleet::addressing;
use kq_fleet::bundle::{self, Item, Sources};
use kq_fleet::host::SshArgs;
use kq_fleet::topology::HostArgs;
use serde_json::json;
use std::path::{Path, PathBuf};

/// Check connectivity to the cluster: DNS, ports, TLS, SASL, advertised addresses and leaders
#[derive(clap::Args, Debug)]
#[command(after_help = "Exit code 3 when a check fails.\n\n\
         A bundle holds the cluster's metadata and each host's logs, metrics and settings. It contains no records, \
         and secret settings are removed. The hosts are those of the topology, or of -N; with -b, only --topology \
         selects a topology. If a host is unreachable, the bundle is written without it and the exit code is 4.\n\n\
         Examples:\n  kq doctor -b kq1:9092\n  kq doctor --topic demo      # writes one record and reads it back\n  \
         kq doctor --bundle prod.tar.gz -C prod\n  kq doctor --bundle bundle.tar.gz -b kq1:9092 -N kq1,kq2,kq3")]
pub(crate) struct Args {
    /// Write one record to this topic and read it back
    #[arg(long, value_name = "NAME")]
    topic: Option<String>,
    /// Instead of running the checks, collect logs, settings, metrics and metadata into this new .tar.gz file
    #[arg(long, value_name = "FILE", conflicts_with = "topic")]
    bundle: Option<PathBuf>,
    /// Collect the bundle from these hosts; names not in the topology are used as ssh destinations
    #[arg(short = 'N', long = "node", value_name = "HOSTS", requires = "bundle", help_heading = "Hosts")]
    nodes: Vec<String>,
    /// The topology file that lists the hosts [env: KQ_TOPOLOGY] [default: ./cluster.toml]
    #[arg(long, value_name = "FILE", requires = "bundle", help_heading = "Hosts")]
    topology: Option<PathBuf>,
    #[command(flatten)]
    ssh: SshArgs,
    #[command(flatten)]
    pub common: CommonArgs,
}

const COLUMNS: &[Column<Row>] = &[
    Column::new("check", "string: name of the check", |r| json!(r.check)),
    Column::new("result", "string: Pass, Warn or Fail", |r| json!(r.result.name())),
    Column::new("value", "string: observed value", |r| json!(r.value)),
    Column::new("fix", "string or null: suggested fix", |r| json!(r.fix)),
];

const BUNDLE_COLUMNS: &[Column<Item>] = &[
    Column::new("file", "string: path in the bundle", |item| json!(item.file)),
    Column::new("bytes", "integer or null: uncompressed size; null if it is missing", |item| json!(item.bytes)),
    Column::new("error", "string or null: why it is missing", |item| json!(item.error)),
];

pub(crate) fn schema(args: &Args) -> OutputSchema {
    if args.bundle.is_some() { OutputSchema::rows(BUNDLE_COLUMNS) } else { OutputSchema::rows(COLUMNS) }
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    if let Some(path) = &args.bundle {
        return run_bundle(ui, ctx, args, path);
    }
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    let rows = diagnose(&mut kafka, args.topic.as_deref());
    ui.rows(COLUMNS, &rows)?;
    let failed = rows.iter().filter(|row| row.result == Outcome::Fail).count();
    match failed {
        0 => Ok(()),
        failed => Err(Failure {
            kind: Kind::Preflight,
            ..Failure::new("CHECK_FAILED", format!("{failed} of {} checks failed", rows.len()))
        }),
    }
}

fn run_bundle(ui: &mut Ui, ctx: &Ctx, args: &Args, path: &Path) -> Result<(), Failure> {
    args.ssh.resolve()?;
    let connect = &args.common.connect;
    let has_bootstrap = connect.bootstrap_server.is_some();
    let topology = match args.topology.as_deref() {
        // A topology that is found by default may describe another cluster than -b.
        None if has_bootstrap => None,
        flag => addressing::optional_topology(ui, flag, connect.cluster.as_deref())?,
    };
    let hosts = HostArgs { nodes: args.nodes.clone(), ssh: args.ssh, ..HostArgs::default() };
    let targets = if topology.is_none() && hosts.nodes.is_empty() {
        ui.warn("no hosts are known, so the bundle has no logs or metrics (hint: name them with -N or --topology)");
        Vec::new()
    } else {
        hosts.choose(topology.as_ref())?
    };
    let uses_client = has_bootstrap || targets.iter().all(|target| target.id.is_none());
    let kafka = if uses_client { Some(ctx.kafka(ui, connect, args.common.timeout.get())?) } else { None };
    let sources = Sources { topology: topology.as_ref(), targets: &targets, hosts: &hosts, kafka };
    let (items, failures) = bundle::write(path, sources)?;
    ui.rows(BUNDLE_COLUMNS, &items)?;
    ui.flush()?;
    ui.note(format!("wrote {}; it names hosts, users, topics and groups, so review it before sharing", path.display()));
    Failure::of_hosts(ui, failures, targets.len())
}
