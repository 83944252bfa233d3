//! `kq broker api-versions`.

use crate::args::CommonArgs;
use crate::cmd::Ctx;
use crate::output::{Column, OutputSchema, Ui};
use kq::client::Version;
use kq_cli_base::failure::Failure;
use kq_client::connection::{To, api_keys};
use serde_json::json;

/// Show the APIs and versions that a broker supports
#[derive(clap::Args, Debug)]
#[command(after_help = "Example:\n  kq broker api-versions 1")]
pub(crate) struct Args {
    /// Broker id [default: any broker]
    #[arg(value_name = "ID")]
    id: Option<i32>,
    #[command(flatten)]
    pub common: CommonArgs,
}

struct Row {
    key: i16,
    theirs: Version,
}

impl Row {
    fn ours(&self) -> Option<Version> {
        kq::api::find(self.key).map(|row| row.served)
    }
}

fn name_of(key: i16) -> Option<&'static str> {
    let ours = kq::api::find(key).map(|row| row.name);
    ours.or_else(|| api_keys::find(key).map(|(name, _)| name))
}

const COLUMNS: &[Column<Row>] = &[
    Column::new("key", "integer: the API key", |r| json!(r.key)),
    Column::new("api", "string or null: Kafka's name for the API", |r| json!(name_of(r.key))),
    Column::new("min", "integer: lowest version the broker supports", |r| json!(r.theirs.0)),
    Column::new("max", "integer: highest version the broker supports", |r| json!(r.theirs.1)),
    Column::wide("kq_max", "integer or null: highest version kq supports", |r| json!(r.ours().map(|ours| ours.1))),
];

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(COLUMNS)
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    let to = match args.id {
        Some(id) => {
            kafka.refresh::<&str>(&[])?;
            To::Broker(id)
        }
        None => To::Any,
    };
    let versions = kafka.link(to)?.connection().versions().cloned().unwrap_or_default();
    ui.rows(COLUMNS, &versions.into_iter().map(|(key, theirs)| Row { key, theirs }).collect::<Vec<_>>())
}
