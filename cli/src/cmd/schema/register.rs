//! `kq schema register`.

use super::{FileArgs, TargetArgs, parse_version};
use crate::cmd::Ctx;
use crate::output::{Column, OutputSchema, Ui};
use kq_cli_base::failure::Failure;
use serde_json::json;

/// Add a schema to a subject, unless the subject already has it
#[derive(clap::Args, Debug)]
#[command(after_help = "Producers and consumers use the subjects TOPIC-value and TOPIC-key.\n\n\
        Examples:\n  kq schema register orders-value order.avsc\n  \
        kq schema register orders-value order.proto -r money.proto=money@1")]
pub(crate) struct Args {
    /// Subject name
    subject: String,
    #[command(flatten)]
    schema: FileArgs,
    /// ID to give the schema. The subject must be in IMPORT mode
    #[arg(long, value_name = "N", value_parser = parse_version)]
    id: Option<i32>,
    /// Version to give the schema, with --id
    #[arg(long, value_name = "N", value_parser = parse_version, requires = "id")]
    version: Option<i32>,
    #[command(flatten)]
    pub(super) target: TargetArgs,
}

const COLUMNS: &[Column<(String, Option<i32>, i32)>] = &[
    Column::new("subject", "string: subject name", |r| json!(r.0)),
    Column::new("version", "integer or null: the version that has the schema", |r| json!(r.1)),
    Column::new("id", "integer: schema ID", |r| json!(r.2)),
];

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(COLUMNS)
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let registry = args.target.open(ui, ctx)?;
    let schema = args.schema.read(&registry)?;
    let (id, version) = registry.register(&args.subject, &schema, args.schema.normalize, (args.id, args.version))?;
    ui.rows(COLUMNS, &[(args.subject.clone(), version, id)])
}
