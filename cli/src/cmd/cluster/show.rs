//! `kq cluster show` and `validate`: read the topology without contacting any host.

use crate::args::OutputArgs;
use crate::output::{Column, OutputSchema, Ui, printable};
use kq_cli_base::failure::Failure;
use kq_fleet::addressing;
use kq_fleet::topology::shared::is_secret;
use kq_fleet::topology::{HostArgs, Node, Topology};
use serde_json::json;
use std::io::{self, IsTerminal};
use std::path::PathBuf;

/// Show the nodes in cluster.toml, or the configuration generated for one node
#[derive(clap::Args, Debug)]
#[command(after_help = "Examples:\n  kq cluster show\n  kq cluster show --rendered kq2")]
pub(crate) struct Args {
    /// Print this node's server.properties (a host name, or id=2). Secrets are hidden on a terminal
    #[arg(long, value_name = "NODE")]
    rendered: Option<String>,
    #[command(flatten)]
    source: SourceArgs,
    #[command(flatten)]
    pub output: OutputArgs,
}

/// Validate cluster.toml and report errors with their line numbers
#[derive(clap::Args, Debug)]
#[command(after_help = "Exit codes: 0 valid, 2 invalid.\n\nExample:\n  kq cluster validate --topology prod.toml")]
pub(crate) struct ValidateArgs {
    #[command(flatten)]
    source: SourceArgs,
    #[command(flatten)]
    pub output: OutputArgs,
}

/// Selects the topology.
#[derive(clap::Args, Debug)]
struct SourceArgs {
    /// Use the cluster with this name, as `kq cluster list` shows it
    #[arg(short = 'C', long, value_name = "NAME")]
    cluster: Option<String>,
    /// Topology file [env: KQ_TOPOLOGY] [default: ./cluster.toml]
    #[arg(long, value_name = "FILE")]
    topology: Option<PathBuf>,
}

impl SourceArgs {
    fn load(&self, ui: &Ui) -> Result<Topology, Failure> {
        addressing::topology_file(ui, self.topology.as_deref(), self.cluster.as_deref())
    }
}

const COLUMNS: &[Column<Node>] = &[
    Column::new("id", "integer: node.id", |n| json!(n.id)),
    Column::new("host", "string: ssh host name", |n| json!(n.host)),
    Column::new("roles", "list of strings: broker, controller", |n| {
        json!(n.roles.iter().map(|role| format!("{role:?}").to_lowercase()).collect::<Vec<_>>())
    }),
    Column::new("rack", "string or null", |n| json!(n.rack)),
    Column::new("address", "string: address used by clients and other nodes", |n| json!(n.address)),
    Column::new("port", "integer: client port", |n| json!(n.client_port())),
    Column::new("controller_port", "integer or null: metadata quorum port; null with ZooKeeper", |n| {
        json!(n.quorum_port())
    }),
    Column::new("data_dirs", "list of strings: log.dirs", |n| json!(n.data_dirs)),
];

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(COLUMNS)
}

pub(crate) fn run(ui: &mut Ui, args: &Args) -> Result<(), Failure> {
    let topology = args.source.load(ui)?;
    let Some(wanted) = &args.rendered else { return ui.rows(COLUMNS, &topology.nodes) };
    let hosts = HostArgs { nodes: vec![wanted.clone()], ..HostArgs::default() };
    for target in hosts.choose(Some(&topology))? {
        let node = topology.node(&target.host).ok_or_else(|| Failure::usage(format!("there is no node {wanted}")))?;
        let properties = topology.server_properties(node);
        ui.text(&if io::stdout().is_terminal() { hide_secrets(&properties) } else { properties })?;
    }
    Ok(())
}

/// kq writes one `name=value` on each line.
fn hide_secrets(properties: &str) -> String {
    let lines = properties.lines().map(|line| match line.split_once('=') {
        Some((name, value)) if !line.starts_with('#') && is_secret(name, &value.replace('\\', "")) => {
            format!("{name}=(hidden; pipe the output to see it)\n")
        }
        _ => format!("{line}\n"),
    });
    lines.collect()
}

pub(crate) fn validate(ui: &mut Ui, args: &ValidateArgs) -> Result<(), Failure> {
    let topology = args.source.load(ui)?;
    topology.warnings.iter().for_each(|warning| ui.warn(warning));
    if !ui.is_for_people() {
        return ui.rows(COLUMNS, &topology.nodes);
    }
    let hosts: Vec<&str> = topology.nodes.iter().map(|node| node.host.as_str()).collect();
    let zookeeper = topology.zookeeper().map(|connect| format!(", with ZooKeeper at {}", printable(connect)));
    let path = topology.path.display();
    let zookeeper = zookeeper.unwrap_or_default();
    ui.text(&format!("{path} is valid: cluster {} on {}{zookeeper}\n", topology.name, hosts.join(", ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_hidden_and_references_are_not() {
        let shown = "# a=b\nnode.id=1\nssl.keystore.password=${file:/etc/kq/secrets:store}\n";
        let hidden = hide_secrets(&format!("{shown}ssl.key.password=hunter2\nunknown.url=https://a:hunter2@host\n"));
        assert!(hidden.starts_with(shown) && hidden.contains("ssl.key.password=(hidden"), "{hidden}");
        assert!(!hidden.contains("hunter2"), "{hidden}");
    }
}
