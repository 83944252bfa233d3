//! `kq cluster pull`.

use super::start::announce_profile;
use crate::args::OutputArgs;
use crate::output::{Column, OutputSchema, Ui};
use kq_cli_base::failure::Failure;
use kq_cli_base::time::parse_duration;
use kq_fleet::host::SshArgs;
use kq_fleet::revision::Revision;
use kq_fleet::revision::pull::{Pull, Pulled};
use kq_fleet::topology::{FILE, HostArgs, Topology};
use serde_json::json;
use std::path::PathBuf;
use std::time::Duration;

/// Get a cluster's current cluster.toml from its hosts, and save its profile
#[derive(clap::Args, Debug)]
#[command(after_help = "An existing file is updated, and keeps its comments. If it has changes of its own, they are \
         saved in a copy beside it. No host changes.\n\nExit codes: 0 success, 3 the host has no topology or the file \
         is another cluster's, 4 the host is unreachable.\n\nExamples:\n  kq cluster pull kq1\n  kq cluster pull kq1 \
         --dry-run")]
pub(crate) struct Args {
    /// Any host of the cluster
    #[arg(value_name = "HOST")]
    host: String,
    /// The file to write [env: KQ_TOPOLOGY] [default: ./cluster.toml]
    #[arg(long, value_name = "FILE")]
    topology: Option<PathBuf>,
    /// The cluster's deploy_dir [default: the one in the file, else that of the running kqd, else /opt/kq]
    #[arg(long, value_name = "DIR")]
    deploy_dir: Option<PathBuf>,
    /// Also copy the passwords and keys in the file, from the hosts' server.properties
    #[arg(long)]
    with_secrets: bool,
    /// Show the changes without writing anything
    #[arg(long)]
    dry_run: bool,
    /// Treat a host as unreachable if it does not respond within this time [default: 5s]
    #[arg(long, value_name = "TIME", value_parser = parse_duration, help_heading = "Hosts")]
    connect_timeout: Option<Duration>,
    #[command(flatten)]
    ssh: SshArgs,
    #[command(flatten)]
    pub output: OutputArgs,
}

const COLUMNS: &[Column<(Topology, Revision)>] = &[
    Column::new("name", "string: cluster name", |r| json!(r.0.name)),
    Column::new("revision", "integer: revision of the topology", |r| json!(r.1.number)),
    Column::new("id", "string or null: cluster id", |r| json!(r.1.cluster_id)),
    Column::new("profile", "string: the name for -C", |r| json!(r.0.profile_name())),
    Column::new("file", "string: path of the topology file", |r| json!(r.0.path.display().to_string())),
];

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(COLUMNS)
}

pub(crate) fn run(ui: &mut Ui, args: &Args) -> Result<(), Failure> {
    args.ssh.resolve()?;
    let path = &kq_fleet::addressing::find(args.topology.as_deref(), None).unwrap_or_else(|_| FILE.into());
    let hosts = &HostArgs { connect_timeout: args.connect_timeout, ssh: args.ssh, ..HostArgs::default() };
    let deploy_dir = args.deploy_dir.as_deref();
    let with_secrets = args.with_secrets;
    let dry_run = args.dry_run;
    let Pulled { revision, diff, backup, failures, topology } =
        Pull { host: &args.host, path, deploy_dir, with_secrets, dry_run, hosts }.run()?;
    for failure in failures {
        ui.warn(format!("{}: it may have a later revision", failure.message_with_host()));
    }
    ui.note_lines(diff.unwrap_or_default());
    ui.note(format!("{} {} {revision}", path.display(), if dry_run { "would get" } else { "has" }));
    if let Some(backup) = backup {
        ui.warn(format!("the file had values that the hosts lack; its copy is {}", backup.display()));
    }
    let topology = topology?;
    if topology.require_secrets().is_err() {
        ui.warn("the file's secrets are hidden: before you deploy it, enter them, or pull again with --with-secrets");
    }
    if let Some(security) = topology.security.as_ref().filter(|security| !security.secrets.admin_file().exists()) {
        let dir = security.secrets.0.display();
        ui.warn(format!(
            "to log in as the admin or issue certificates, copy {dir} from another operator and pull again; if it is \
             lost, follow the runbook \"Replace a lost operator's machine\""
        ));
    }
    announce_profile(ui, &topology);
    ui.rows(COLUMNS, &[(topology, revision)])
}
