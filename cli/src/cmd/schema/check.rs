//! `kq schema check`.

use super::{FileArgs, TargetArgs, parse_version};
use crate::cmd::Ctx;
use crate::output::{Column, OutputSchema, Ui};
use kq_cli_base::failure::{Failure, Kind};
use serde_json::json;

/// Check that a subject would accept a schema; exits with code 3 if it is incompatible
#[derive(clap::Args, Debug)]
#[command(after_help = "Examples:\n  kq schema check orders-value order.avsc\n  \
        kq schema check orders-value order.avsc --version 1")]
pub(crate) struct Args {
    /// Subject name
    subject: String,
    #[command(flatten)]
    schema: FileArgs,
    /// Check against this version only [default: those that the subject's compatibility level selects]
    #[arg(long, value_name = "N", value_parser = parse_version)]
    version: Option<i32>,
    #[command(flatten)]
    pub(super) target: TargetArgs,
}

const COLUMNS: &[Column<Vec<String>>] = &[
    Column::new("compatible", "boolean: whether the schema is compatible", |reasons| json!(reasons.is_empty())),
    Column::new("reasons", "list of strings: the registry's explanations", |reasons| json!(reasons)),
];

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(COLUMNS)
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let registry = args.target.open(ui, ctx)?;
    let schema = args.schema.read(&registry)?;
    let reasons = registry.check(&args.subject, &schema, args.schema.normalize, args.version)?;
    if !ui.is_for_people() {
        ui.rows(COLUMNS, std::slice::from_ref(&reasons))?;
    }
    if reasons.is_empty() {
        ui.note(format!("the schema is compatible with {}", args.subject));
        return Ok(());
    }
    let failure = Failure::new("INCOMPATIBLE_SCHEMA", format!("the schema is incompatible with {}", args.subject));
    Err(Failure { kind: Kind::Preflight, causes: reasons, ..failure })
}
