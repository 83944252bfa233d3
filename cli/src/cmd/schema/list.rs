//! `kq schema list`.

use super::TargetArgs;
use crate::cmd::Ctx;
use crate::output::{Column, OutputSchema, Ui};
use kq_cli_base::failure::Failure;
use kq_client::records::registry::SubjectVersion;
use serde_json::json;

/// List the subjects with their latest versions, or all versions of one subject
#[derive(clap::Args, Debug)]
#[command(after_help = "Examples:\n  kq schema list\n  kq schema list orders-value --deleted")]
pub(crate) struct Args {
    /// Subject whose versions to list
    subject: Option<String>,
    /// List only subjects that start with this text
    #[arg(long, value_name = "TEXT", conflicts_with = "subject")]
    prefix: Option<String>,
    /// Include soft-deleted subjects and versions
    #[arg(long)]
    deleted: bool,
    #[command(flatten)]
    pub(super) target: TargetArgs,
}

const COLUMNS: &[Column<SubjectVersion>] = &[
    Column::new("subject", "string: subject name", |v| json!(v.subject)),
    Column::new("version", "integer: version within the subject", |v| json!(v.version)),
    Column::new("id", "integer: schema ID, as in records", |v| json!(v.id)),
    Column::new("type", "string: AVRO, JSON or PROTOBUF", |v| json!(v.schema.schema_type.name())),
    Column::wide("references", "list of strings: referenced schemas, as NAME=SUBJECT@VERSION", |v| {
        v.schema.references.iter().map(|it| format!("{}={}@{}", it.name, it.subject, it.version)).collect()
    }),
];

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(COLUMNS)
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let registry = args.target.open(ui, ctx)?;
    let rows = match &args.subject {
        None => registry.latest_versions(args.prefix.as_deref().unwrap_or_default(), args.deleted)?,
        Some(subject) => {
            let versions = registry.versions(subject, args.deleted)?.into_iter();
            versions.map(|version| registry.version(subject, Some(version), args.deleted)).collect::<Result<_, _>>()?
        }
    };
    ui.rows(COLUMNS, &rows)?;
    if rows.is_empty() && ui.is_for_people() {
        ui.note("no subjects found");
    }
    Ok(())
}
