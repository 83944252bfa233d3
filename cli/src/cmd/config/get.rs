//! `kq config get`.

use super::EntityArgs;
use crate::args::CommonArgs;
use crate::cmd::Ctx;
use crate::output::{Column, Format, OutputSchema, Ui};
use kq_cli_base::failure::Failure;
use kq_client::admin::configs::{Documented, Setting, Source, describe_configs};
use serde_json::json;

/// Show current settings: the named ones, or those that override a default
#[derive(clap::Args, Debug)]
#[command(
    after_help = "Examples:\n  kq config get topic orders\n  kq config get topic orders retention.ms cleanup.policy\n  kq config get broker 1 --all -o wide\n  kq config get cluster"
)]
pub(crate) struct Args {
    #[command(flatten)]
    entity: EntityArgs,
    /// Also show settings that are at their defaults
    #[arg(short = 'a', long)]
    all: bool,
    #[command(flatten)]
    pub common: CommonArgs,
}

const COLUMNS: &[Column<Setting>] = &[
    Column::new("name", "string: Kafka setting name", |s| json!(s.name)),
    Column::new("value", "string or null: value; null if sensitive or unset", |s| json!(s.value)),
    Column::new("source", "string: source of the value", |s| json!(s.source.name())),
    Column::wide("default", "string or null: default value, if the broker reports it", |s| json!(s.default)),
    Column::wide(
        "read_only",
        "boolean: can only be changed in the broker's configuration file (restart required)",
        |s| json!(s.read_only),
    ),
    Column::wide("about", "string or null: description of the setting", |s| json!(s.about)),
];

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(COLUMNS)
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let (entity, keys) = args.entity.entity()?;
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    let documented = if ui.format() == Format::Table { Documented::No } else { Documented::Yes };
    let all = describe_configs(&mut kafka, std::slice::from_ref(&entity), documented)?.remove(0)?;
    if let Some(missing) = keys.iter().find(|key| !all.iter().any(|setting| setting.name == **key)) {
        return Err(Failure::new("UNKNOWN_CONFIG", format!("{entity} has no setting named {missing}"))
            .hint("add --all to see every setting"));
    }
    let total = all.len();
    let shown = |setting: &Setting| {
        if keys.is_empty() { args.all || setting.source != Source::DEFAULT } else { keys.contains(&setting.name) }
    };
    let rows: Vec<Setting> = all.into_iter().filter(shown).collect();
    ui.rows(COLUMNS, &rows)?;
    if ui.is_for_people() && keys.is_empty() && !args.all && total > rows.len() {
        ui.note(format!("{} more at their defaults; --all shows them", total - rows.len()));
    }
    Ok(())
}
