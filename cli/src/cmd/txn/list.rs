//! `kq txn list`.

use crate::args::{CommonArgs, canonicalize};
use crate::cmd::Ctx;
use crate::output::{Column, OutputSchema, Ui};
use kq_cli_base::failure::Failure;
use kq_cli_base::time::parse_duration;
use kq_client::admin::transactions::{Filter, Listing, list_transactions};
use kq_txn::State;
use serde_json::json;
use std::time::Duration;

/// List transactional ids
#[derive(clap::Args, Debug)]
#[command(after_help = "Examples:\n  kq txn list\n  kq txn list --state ongoing --older-than 5m\n  \
         kq txn list --pattern 'billing-.*' -o tsv | cut -f1")]
pub(crate) struct Args {
    /// Only ids in these states: empty, ongoing, prepare-commit, prepare-abort, complete-commit, complete-abort
    #[arg(long, value_name = "STATE", value_delimiter = ',')]
    state: Vec<String>,
    /// Only ids with one of these producer ids
    #[arg(long, value_name = "N", value_delimiter = ',')]
    producer_id: Vec<i64>,
    /// Only ids whose latest transaction began more than this long ago (30s, 5m)
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    older_than: Option<Duration>,
    /// Only ids that entirely match this regular expression
    #[arg(long, value_name = "REGEX")]
    pattern: Option<String>,
    #[command(flatten)]
    pub common: CommonArgs,
}

const COLUMNS: &[Column<Listing>] = &[
    Column::new("transactional_id", "string: transactional id", |t| json!(t.id)),
    Column::new("coordinator", "integer: broker id of the coordinator", |t| json!(t.coordinator)),
    Column::new("producer_id", "integer: producer id", |t| json!(t.producer_id)),
    Column::new("state", "string: Empty, Ongoing, CompleteCommit, …", |t| json!(t.state)),
];

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(COLUMNS)
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let filter = Filter {
        states: canonicalize("--state", &args.state, &State::ALL.map(State::name))?,
        producer_ids: args.producer_id.clone(),
        older_than: args.older_than,
        pattern: args.pattern.clone(),
    };
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    let listed = list_transactions(&mut kafka, &filter)?;
    ui.rows(COLUMNS, &listed)?;
    if listed.is_empty() && ui.is_for_people() {
        ui.note("no transactional ids found");
    }
    Ok(())
}
