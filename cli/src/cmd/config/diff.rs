//! `kq config diff`.

use super::{EntityArgs, Kind, parse_entity};
use crate::args::CommonArgs;
use crate::cmd::Ctx;
use crate::output::{Column, OutputSchema, Ui};
use kq_base::collections::{CollectMap, CollectSet};
use kq_cli_base::failure::Failure;
use kq_client::admin::configs::{Documented, Entity, Source, describe_configs};
use kq_fleet::addressing::profile_topology;
use kq_fleet::config_change::{Action, Differences, NodeSettings};
use kq_fleet::topology::{Node, Topology};
use serde_json::json;
use std::collections::BTreeMap;

/// Compare the settings of two topics or brokers, or of one against the defaults
#[derive(clap::Args, Debug)]
#[command(
    after_help = "For brokers of a profile with a topology file, kq also connects to their hosts with ssh, and warns where that \
         file, server.properties, the running broker and the dynamic configuration differ. Only the table output \
         does this.\n\n\
         Examples:\n  kq config diff topic orders payments\n  kq config diff broker 1 2\n  kq config diff \
         topic orders        # against the defaults"
)]
pub(crate) struct Args {
    #[command(flatten)]
    entity: EntityArgs,
    #[command(flatten)]
    pub common: CommonArgs,
}

struct Row {
    name: String,
    left: Option<String>,
    right: Option<String>,
}

const COLUMNS: &[Column<Row>] = &[
    Column::new("name", "string: setting name", |r| json!(r.name)),
    Column::new("left", "string or null: value of the first entity", |r| json!(r.left)),
    Column::new("right", "string or null: value of the second entity, or the default", |r| json!(r.right)),
];

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(COLUMNS)
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let (kind, names) = args.entity.kind()?;
    if names.is_empty() != (kind == Kind::Cluster) || names.len() > 2 {
        return Err(Failure::usage("expected one name (compared with the defaults) or two"));
    }
    let mut entities = names.iter().map(|name| parse_entity(kind, name)).collect::<Result<Vec<_>, _>>()?;
    if kind == Kind::Cluster {
        entities.push(parse_entity(kind, "")?);
    }
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    let mut sides = Vec::new();
    for settings in describe_configs(&mut kafka, &entities, Documented::No)? {
        sides.push(settings?);
    }
    let left: BTreeMap<_, _> = sides[0].iter().map(|s| (s.name.clone(), s.value.clone())).collect_map();
    let right: BTreeMap<_, _> = match sides.get(1) {
        Some(right) => right.iter().map(|s| (s.name.clone(), s.value.clone())).collect_map(),
        // An unset setting is at its default, even if the broker does not report the default separately.
        None => sides[0]
            .iter()
            .map(|s| {
                let at_default = s.source == Source::DEFAULT;
                (s.name.clone(), if at_default { s.value.clone() } else { s.default.clone() })
            })
            .collect_map(),
    };
    let names: std::collections::BTreeSet<&String> = left.keys().chain(right.keys()).collect_set();
    let value = |side: &BTreeMap<String, Option<String>>, name: &str| side.get(name).cloned().flatten();
    let rows: Vec<Row> = names
        .into_iter()
        .map(|name| Row { name: name.clone(), left: value(&left, name), right: value(&right, name) })
        .filter(|row| row.left != row.right)
        .collect();
    ui.rows(COLUMNS, &rows)?;
    if rows.is_empty() && ui.is_for_people() {
        ui.note("no difference");
    }
    if matches!(kind, Kind::Broker | Kind::Cluster)
        && ui.is_for_people()
        && ui.prints_notices()
        && let Some(topology) = profile_topology(kafka.settings())
    {
        ui.flush()?;
        compare_hosts(ui, &topology, &entities);
    }
    Ok(())
}

/// The comparison of the entities is complete without the hosts, so a failure is only a warning.
fn compare_hosts(ui: &Ui, topology: &Topology, entities: &[Entity]) {
    let is_selected = |node: &&Node| {
        entities.iter().any(|entity| match entity {
            Entity::Broker(id) => *id == node.id,
            _ => true,
        })
    };
    let nodes: Vec<&Node> = topology.nodes.iter().filter(is_selected).collect();
    match NodeSettings::read_all(ui, topology, &nodes) {
        Ok(settings) => Differences::of(topology, &settings).report(ui, Action::Inspect),
        Err(failure) => ui.warn(format!("the hosts' files are not compared: {}", failure.message)),
    }
}
