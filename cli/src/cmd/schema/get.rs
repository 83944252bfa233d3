//! `kq schema get`.

use super::{TargetArgs, parse_version};
use crate::cmd::Ctx;
use crate::output::{Column, OutputSchema, Ui, printable_lines};
use kq_cli_base::failure::Failure;
use kq_client::records::registry::readable;
use kq_registry::Schema;
use kq_registry::frame::SchemaId;
use serde_json::json;

/// Print a schema, by subject or by ID
#[derive(clap::Args, Debug)]
#[command(
    after_help = "Examples:\n  kq schema get orders-value > order.avsc\n  kq schema get orders-value --version 1\n  \
        kq schema get --id 7 -o json"
)]
pub(crate) struct Args {
    /// Subject name
    #[arg(required_unless_present = "id")]
    subject: Option<String>,
    /// Version to print, even if it is soft-deleted [default: the latest]
    #[arg(long, value_name = "N", value_parser = parse_version)]
    version: Option<i32>,
    /// Schema ID, as in records
    #[arg(long, value_name = "N", conflicts_with = "version")]
    id: Option<i32>,
    #[command(flatten)]
    pub(super) target: TargetArgs,
}

struct Row {
    version: Option<(String, i32)>,
    id: i32,
    schema: Schema,
}

const COLUMNS: &[Column<Row>] = &[
    Column::new("subject", "string or null: subject name", |r| json!(r.version.as_ref().map(|it| &it.0))),
    Column::new("version", "integer or null: version within the subject", |r| json!(r.version.as_ref().map(|it| it.1))),
    Column::new("id", "integer: schema ID", |r| json!(r.id)),
    Column::new("type", "string: AVRO, JSON or PROTOBUF", |r| json!(r.schema.schema_type.name())),
    Column::new("references", "list of objects: name, subject and version of each referenced schema", |r| {
        let references = r.schema.references.iter();
        references.map(|it| json!({ "name": it.name, "subject": it.subject, "version": it.version })).collect()
    }),
    Column::new("schema", "string: the schema's text, as the registry has it", |r| json!(r.schema.text)),
];

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(COLUMNS)
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let registry = args.target.open(ui, ctx)?;
    let row = match args.id {
        Some(id) => Row { version: None, id, schema: registry.schema(SchemaId::Id(id), args.subject.as_deref())? },
        None => {
            let subject = args.subject.as_deref().unwrap_or_default();
            let found = registry.version(subject, args.version, args.version.is_some())?;
            Row { version: Some((found.subject, found.version)), id: found.id, schema: found.schema }
        }
    };
    if !ui.is_for_people() {
        return ui.rows(COLUMNS, &[row]);
    }
    for reference in &row.schema.references {
        ui.note(format!("reference {}={}@{}", reference.name, reference.subject, reference.version));
    }
    ui.text(&printable_lines(&readable(&row.schema)))
}
