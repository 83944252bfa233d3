//! `kq schema diff`.

use super::{TargetArgs, parse_version, read_schema};
use crate::cmd::Ctx;
use crate::output::{Column, OutputSchema, Ui, printable_lines};
use kq_cli_base::failure::Failure;
use kq_client::records::registry::{Registry, difference};
use kq_registry::Schema;
use serde_json::json;
use std::path::PathBuf;

/// Show the difference between two versions of a subject, or between a version and a file
#[derive(clap::Args, Debug)]
#[command(after_help = "Examples:\n  kq schema diff orders-value\n  kq schema diff orders-value 1 3\n  \
        kq schema diff orders-value --file order.avsc")]
pub(crate) struct Args {
    /// Subject name
    subject: String,
    /// Older version [default: the one before the latest; with --file, the latest]
    #[arg(value_parser = parse_version)]
    from: Option<i32>,
    /// Newer version [default: the latest]
    #[arg(value_parser = parse_version)]
    to: Option<i32>,
    /// Compare with the schema in this file, or - for standard input. It is given the version's references
    #[arg(long, value_name = "FILE", conflicts_with = "to")]
    file: Option<PathBuf>,
    #[command(flatten)]
    pub(super) target: TargetArgs,
}

const COLUMNS: &[Column<[String; 3]>] = &[
    Column::new("from", "string: the older schema, as SUBJECT@VERSION", |r| json!(r[0])),
    Column::new("to", "string: the newer schema or the file", |r| json!(r[1])),
    Column::new("diff", "string: a unified diff, which is empty if they are equal", |r| json!(r[2])),
];

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(COLUMNS)
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let registry = args.target.open(ui, ctx)?;
    let version = |number: Option<i32>| -> Result<(String, Schema), Failure> {
        let found = registry.version(&args.subject, number, number.is_some())?;
        Ok((format!("{}@{}", found.subject, found.version), found.schema))
    };
    let ((from, old), (to, new)) = match &args.file {
        Some(file) => {
            let (name, old) = version(args.from)?;
            let new = Schema { text: read_schema(file, None)?.text, ..old.clone() };
            (
                (name, reprinted(&registry, old, "the registry's schema")?),
                (file.display().to_string(), reprinted(&registry, new, "the file")?),
            )
        }
        None => {
            let from = match args.from {
                Some(from) => from,
                None => registry.versions(&args.subject, false)?.into_iter().nth_back(1).ok_or_else(|| {
                    Failure::new("VERSION_NOT_FOUND", format!("subject {} has only one version", args.subject))
                        .hint("compare it with a file, using --file")
                })?,
            };
            (version(Some(from))?, version(args.to)?)
        }
    };
    let diff = difference((&from, &old), (&to, &new));
    match diff {
        _ if !ui.is_for_people() => ui.rows(COLUMNS, &[[from, to, diff.unwrap_or_default()]]),
        Some(diff) => ui.text(&printable_lines(&diff)),
        None => {
            ui.note(format!("{from} and {to} are the same"));
            Ok(())
        }
    }
}

/// Gives both sides the same layout, so that white space and comments do not show as changes.
fn reprinted(registry: &Registry, schema: Schema, what: &str) -> Result<Schema, Failure> {
    let parsed = registry.parse(&schema).map_err(|it| Failure { message: format!("{what}: {}", it.message), ..it })?;
    Ok(Schema { text: parsed.reprint(false), ..schema })
}
