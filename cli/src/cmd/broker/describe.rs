//! `kq broker describe`.

use super::{list, logdirs};
use crate::args::CommonArgs;
use crate::cmd::Ctx;
use crate::output::{Column, OutputSchema, Ui, section};
use kq_cli_base::failure::Failure;
use kq_client::admin::brokers;
use kq_client::admin::configs::{Documented, Entity, Setting, Source, describe_configs};
use kq_client::connection::unknown_broker;
use serde_json::json;

/// Show a broker's address, load, log directories and settings
#[derive(clap::Args, Debug)]
#[command(after_help = "Example:\n  kq broker describe 1")]
pub(crate) struct Args {
    /// Broker id
    #[arg(value_name = "ID")]
    id: i32,
    #[command(flatten)]
    pub common: CommonArgs,
}

const SETTINGS: &[Column<Setting>] = &[
    Column::new("name", "string: Kafka setting name", |s| json!(s.name)),
    Column::new("value", "string or null: value; null if sensitive or unset", |s| json!(s.value)),
    Column::new("source", "string: source of the value", |s| json!(s.source.name())),
];

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::sections(&[
        section("summary", list::COLUMNS, &[]),
        section("logdirs", logdirs::DIRS, &[]),
        section("configs", SETTINGS, &[]),
    ])
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    let mut brokers = brokers::rows_with_demotions(&mut kafka)?;
    brokers.retain(|row| row.broker.id == args.id);
    let Some(broker) = brokers.first() else {
        return Err(unknown_broker(args.id));
    };
    let mut dirs = Vec::new();
    let mut settings = Vec::new();
    if broker.fenced {
        ui.note(format!("broker {} is down: its log directories and settings are unavailable", args.id));
    } else {
        dirs = brokers::log_dirs(&mut kafka, args.id)?;
        settings = describe_configs(&mut kafka, &[Entity::Broker(args.id)], Documented::No)?.remove(0)?;
        settings.retain(|setting| setting.source != Source::DEFAULT);
    }
    ui.sections(&[
        section("summary", list::COLUMNS, &brokers),
        section("logdirs", logdirs::DIRS, &dirs),
        section("configs", SETTINGS, &settings),
    ])
}
