//! `kq quorum add`, `remove` and `transfer`.

use crate::args::CommonArgs;
use crate::cmd::Ctx;
use crate::output::{Column, OutputSchema, Ui};
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_client::admin::quorum::{MemberRole, describe, leader};
use kq_client::admin::voters;
use serde_json::json;

/// Promote a running observer controller to a voter
#[derive(clap::Args, Debug)]
#[command(after_help = "Start the new controller with controller.quorum.bootstrap.servers first, so that `kq quorum \
         status` lists it as an observer.\n\nExample:\n  kq quorum add 4")]
pub(crate) struct AddArgs {
    /// The controller's node.id
    id: i32,
    /// Show what would be done without changing anything
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    pub common: CommonArgs,
}

/// Remove a voter. The node becomes an observer and can be shut down permanently
#[derive(clap::Args, Debug)]
#[command(after_help = "Example:\n  kq quorum remove 3")]
pub(crate) struct RemoveArgs {
    /// The voter's node.id
    id: i32,
    /// Show what would be done without changing anything
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    pub common: CommonArgs,
}

/// Transfer quorum leadership to another voter, making it the active controller
#[derive(clap::Args, Debug)]
#[command(after_help = "Apache Kafka does not support this operation.\n\nExample:\n  kq quorum transfer 2")]
pub(crate) struct TransferArgs {
    /// The new leader's node.id
    id: i32,
    #[command(flatten)]
    pub common: CommonArgs,
}

/// The result for a node.
struct Row {
    id: i32,
    result: &'static str,
}

const COLUMNS: &[Column<Row>] = &[
    Column::new("id", "integer: node id", |r| json!(r.id)),
    Column::new("result", "string: added, removed, leads, same (no change needed), or planned (--dry-run)", |r| {
        json!(r.result)
    }),
];

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(COLUMNS)
}

pub(crate) fn add(ui: &mut Ui, ctx: &Ctx, args: &AddArgs) -> Result<(), Failure> {
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    let Some(candidate) = voters::candidate(&mut kafka, args.id)? else {
        return ui.rows(COLUMNS, &[Row { id: args.id, result: "same" }]);
    };
    if args.dry_run {
        return ui.rows(COLUMNS, &[Row { id: args.id, result: "planned" }]);
    }
    voters::add(&mut kafka, candidate)?;
    ui.rows(COLUMNS, &[Row { id: args.id, result: "added" }])
}

pub(crate) fn remove(ui: &mut Ui, ctx: &Ctx, args: &RemoveArgs) -> Result<(), Failure> {
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    let (_, members) = describe(&mut kafka)?;
    let Some(voter) = members.iter().find(|member| member.id == args.id && member.role != MemberRole::Observer) else {
        return ui.rows(COLUMNS, &[Row { id: args.id, result: "same" }]);
    };
    if args.dry_run {
        if members.iter().all(|member| member.id == args.id || member.role == MemberRole::Observer) {
            let why = format!("Cannot remove node {}: it is the only voter.", args.id);
            return Err(Failure::from_error_code(ErrorCode::VoterNotFound, format!("node {}", args.id), Some(&why)));
        }
        return ui.rows(COLUMNS, &[Row { id: args.id, result: "planned" }]);
    }
    voters::remove(&mut kafka, voter)?;
    ui.rows(COLUMNS, &[Row { id: args.id, result: "removed" }])
}

pub(crate) fn transfer(ui: &mut Ui, ctx: &Ctx, args: &TransferArgs) -> Result<(), Failure> {
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    if leader(&mut kafka)?.0 == Some(args.id) {
        return ui.rows(COLUMNS, &[Row { id: args.id, result: "same" }]);
    }
    voters::transfer_leadership(&mut kafka, args.id)?;
    ui.rows(COLUMNS, &[Row { id: args.id, result: "leads" }])
}
