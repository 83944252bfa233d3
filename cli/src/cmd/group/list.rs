//! `kq group list`.

use crate::args::{CommonArgs, canonicalize};
use crate::cmd::Ctx;
use crate::output::{Column, OutputSchema, Ui};
use kq_cli_base::failure::Failure;
use kq_client::admin::groups::{GroupListing, GroupState, list_groups};
use serde_json::json;

/// Kafka's group states. User input is matched case-insensitively.
const STATES: [&str; 8] =
    ["PreparingRebalance", "CompletingRebalance", "Stable", "Dead", "Empty", "Assigning", "Reconciling", "NotReady"];
/// Kafka's group types.
const KINDS: [&str; 4] = ["Classic", "Consumer", "Share", "Streams"];

/// List groups
#[derive(clap::Args, Debug)]
#[command(
    after_help = "Examples:\n  kq group list\n  kq group list --state stable,empty\n  kq group list --type classic -o tsv | cut -f1"
)]
pub(crate) struct Args {
    /// Only groups in these states: stable, empty, dead, preparing-rebalance, completing-rebalance, assigning, reconciling, not-ready
    #[arg(long, value_name = "STATE", value_delimiter = ',')]
    state: Vec<String>,
    /// Only groups of these types: classic, consumer, share, streams
    #[arg(long = "type", value_name = "TYPE", value_delimiter = ',')]
    kind: Vec<String>,
    #[command(flatten)]
    pub common: CommonArgs,
}

const COLUMNS: &[Column<GroupListing>] = &[
    Column::new("group", "string: group id", |g| json!(g.group)),
    Column::new("type", "string: Classic, Consumer, Share or Streams; empty if the broker does not report it", |g| {
        json!(g.kind)
    }),
    Column::new("protocol", "string: consumer, connect, …; empty for groups that only commit offsets", |g| {
        json!(g.protocol)
    }),
    Column::new("state", "string: Stable, Empty, …; empty if the broker does not report it", |g| json!(g.state)),
    Column::wide("coordinator", "integer: broker id of the coordinator", |g| json!(g.coordinator)),
];

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(COLUMNS)
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let states = canonicalize("--state", &args.state, &STATES)?;
    let kinds = canonicalize("--type", &args.kind, &KINDS)?;
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    let groups = list_groups(&mut kafka, &states, &kinds)?;
    if !states.is_empty() && groups.iter().any(|group| group.state == GroupState::Unreported) {
        ui.warn("--state has no effect on brokers before Kafka 2.6 (hint: `kq group describe` shows a group's state)");
    }
    ui.rows(COLUMNS, &groups)?;
    if groups.is_empty() && ui.is_for_people() {
        ui.note(if states.is_empty() && kinds.is_empty() { "no groups" } else { "no group matches" });
    }
    Ok(())
}
