//! `kq schema delete`.

use super::{TargetArgs, parse_version};
use crate::cmd::Ctx;
use crate::output::{Column, OutputSchema, Ui};
use kq_cli_base::failure::Failure;
use serde_json::json;

/// Delete a subject or one version. Its records can still be read, unless --permanent is given
#[derive(clap::Args, Debug)]
#[command(
    after_help = "Examples:\n  kq schema delete orders-value --version 3\n  kq schema delete test-value --permanent -y"
)]
pub(crate) struct Args {
    /// Subject name
    subject: String,
    /// Delete only this version
    #[arg(long, value_name = "N", value_parser = parse_version)]
    version: Option<i32>,
    /// Erase the schemas. Records that use them can no longer be decoded, unless another subject has them
    #[arg(long)]
    permanent: bool,
    /// Do not ask for confirmation
    #[arg(short = 'y', long)]
    yes: bool,
    /// Show the versions that would be deleted, without changing anything
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    pub(super) target: TargetArgs,
}

const COLUMNS: &[Column<(String, i32, &str)>] = &[
    Column::new("subject", "string: subject name", |r| json!(r.0)),
    Column::new("version", "integer: version within the subject", |r| json!(r.1)),
    Column::new("result", "string: soft-deleted or erased, after `would be` in a dry run", |r| json!(r.2)),
];

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(COLUMNS)
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let registry = args.target.open(ui, ctx)?;
    let subject = &args.subject;
    let mut versions = match args.version {
        Some(version) => vec![registry.version(subject, Some(version), args.permanent)?.version],
        None => registry.versions(subject, args.permanent)?,
    };
    if !args.dry_run {
        if !args.yes {
            let what = args.version.map_or_else(|| "every version".to_owned(), |version| format!("version {version}"));
            let effect = if args.permanent { " permanently, so that its records cannot be decoded" } else { "" };
            ui.confirm(&format!("delete {what} of subject {subject}{effect}?"))?;
        }
        versions = registry.delete(subject, args.version, args.permanent)?;
    }
    let result = match (args.dry_run, args.permanent) {
        (true, true) => "would be erased",
        (true, false) => "would be soft-deleted",
        (false, true) => "erased",
        (false, false) => "soft-deleted",
    };
    ui.rows(COLUMNS, &versions.into_iter().map(|version| (subject.clone(), version, result)).collect::<Vec<_>>())
}
