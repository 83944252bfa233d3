//! `kq cluster list`.

use crate::args::OutputArgs;
use crate::output::{Column, OutputSchema, Ui};
use kq_cli_base::failure::Failure;
use kq_fleet::addressing;
use kq_fleet::topology::Topology;
use serde_json::json;
use std::path::{Path, PathBuf};

/// List the clusters that this machine knows, without contacting any host
#[derive(clap::Args, Debug)]
#[command(after_help = "Example:\n  kq cluster list")]
pub(crate) struct Args {
    #[command(flatten)]
    pub output: OutputArgs,
}

struct Row {
    name: Option<String>,
    is_default: bool,
    path: PathBuf,
    topology: Option<Topology>,
}

const COLUMNS: &[Column<Row>] = &[
    Column::new("name", "string or null: the name for -C; null if it selects another cluster", |r| json!(r.name)),
    Column::new("default", "boolean: whether a cluster command without a name uses it here", |r| json!(r.is_default)),
    Column::new("hosts", "list of strings or null: ssh host names; null if the file is unusable", |r| {
        json!(r.topology.as_ref().map(|topology| topology.nodes.iter().map(|node| &node.host).collect::<Vec<_>>()))
    }),
    Column::new("topology", "string: path of the topology file", |r| json!(r.path.to_string_lossy())),
    Column::wide("bootstrap", "string or null: addresses of the brokers", |r| {
        json!(r.topology.as_ref().map(Topology::bootstrap))
    }),
];

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(COLUMNS)
}

pub(crate) fn run(ui: &mut Ui) -> Result<(), Failure> {
    let resolve = |path: &Path| path.canonicalize().unwrap_or_else(|_| path.to_owned());
    let nearby = addressing::find(None, None).ok().map(|path| resolve(&path));
    let default = addressing::default_cluster().map(|(name, _)| name);
    let named = addressing::known_files()?.into_iter().map(|(name, path)| (Some(name), resolve(&path)));
    let mut rows: Vec<Row> = Vec::new();
    for (name, path) in named.chain(nearby.clone().map(|path| (None, path))) {
        if rows.iter().any(|row| if name.is_some() { row.name == name } else { row.path == path }) {
            continue;
        }
        let is_default = nearby.as_ref() == Some(&path) || (name.is_some() && name == default);
        let topology = Topology::load(&path).map_err(|failure| ui.warn(failure.message)).ok();
        rows.push(Row { name, is_default, path, topology });
    }
    if rows.is_empty() {
        ui.note("this machine knows no cluster; next: kq cluster init --hosts a,b,c, or kq cluster pull HOST");
    }
    ui.rows(COLUMNS, &rows)
}
