//! `kq config set` and `kq config unset`.

use super::EntityArgs;
use crate::args::{self, CommonArgs, DataLossArgs};
use crate::cmd::Ctx;
use crate::output::{Column, OutputSchema, Ui};
use kq_cli_base::failure::Failure;
use kq_cli_base::loss::Consent;
use kq_client::admin::configs::{
    Change, Documented, Entity, Setting, ValidateOnly, alter_configs, check_names, describe_configs,
    ineffective_settings,
};
use kq_client::admin::share::wait_settings::{check_wait_settings, loss_of_waits};
use kq_client::procedures::retention::loss_of_change;
use serde_json::json;

/// Change settings without a restart. Asks first if that deletes existing records
#[derive(clap::Args, Debug)]
#[command(
    after_help = "Examples:\n  kq config set topic orders retention.ms=7d retention.bytes=1GiB\n  kq config set broker 1 num.io.threads=16\n  kq config set cluster log.retention.ms=3600000 --dry-run"
)]
pub(crate) struct SetArgs {
    #[command(flatten)]
    entity: EntityArgs,
    /// Validate the change on the broker without applying it
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    loss: DataLossArgs,
    #[command(flatten)]
    pub common: CommonArgs,
}

/// Reset settings to their defaults
#[derive(clap::Args, Debug)]
#[command(after_help = "Example:\n  kq config unset topic orders retention.ms")]
pub(crate) struct UnsetArgs {
    #[command(flatten)]
    entity: EntityArgs,
    /// Validate the change on the broker without applying it
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    loss: DataLossArgs,
    #[command(flatten)]
    pub common: CommonArgs,
}

struct Row {
    name: String,
    before: Option<String>,
    after: Option<String>,
    result: &'static str,
}

const COLUMNS: &[Column<Row>] = &[
    Column::new("name", "string: setting name", |r| json!(r.name)),
    Column::new("before", "string or null: old value", |r| json!(r.before)),
    Column::new("after", "string or null: new value, unless it is a secret", |r| json!(r.after)),
    Column::new("result", "string: set, unset, or valid (--dry-run)", |r| json!(r.result)),
];

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(COLUMNS)
}

pub(crate) fn set(ui: &mut Ui, ctx: &Ctx, args: &SetArgs) -> Result<(), Failure> {
    let (entity, words) = args.entity.entity()?;
    let pair = |text: &String| {
        let (name, value) = args::setting("setting", text)?;
        Ok((Change::Set, name.to_string(), Some(value)))
    };
    let changes = words.iter().map(pair).collect::<Result<Vec<_>, Failure>>()?;
    change(ui, ctx, &args.common, &entity, &changes, &args.loss.consent(args.dry_run))
}

pub(crate) fn unset(ui: &mut Ui, ctx: &Ctx, args: &UnsetArgs) -> Result<(), Failure> {
    let (entity, words) = args.entity.entity()?;
    let changes: Vec<_> = words.iter().map(|name| (Change::Unset, name.clone(), None)).collect();
    change(ui, ctx, &args.common, &entity, &changes, &args.loss.consent(args.dry_run))
}

fn change(
    ui: &mut Ui,
    ctx: &Ctx,
    common: &CommonArgs,
    entity: &Entity,
    changes: &[(Change, String, Option<String>)],
    consent: &Consent,
) -> Result<(), Failure> {
    let validate = ValidateOnly::from(consent.is_dry_run);
    if changes.is_empty() {
        return Err(Failure::usage(format!("{entity}: no settings given")));
    }
    let mut kafka = ctx.kafka(ui, &common.connect, common.timeout.get())?;
    let before = describe_configs(&mut kafka, std::slice::from_ref(entity), Documented::No)?.remove(0)?;
    let find = |name: &str| before.iter().find(|setting: &&Setting| setting.name == name);
    if let Some((_, name, _)) = changes.iter().find(|(_, name, _)| find(name).is_some_and(|s| s.read_only)) {
        return Err(Failure::new(
            "READ_ONLY",
            format!("{entity}: {name} cannot be changed while the broker is running"),
        )
        .hint(format!("set {name} in the broker's configuration file, then restart the broker")));
    }
    let set = changes.iter().filter(|change| change.2.is_some()).map(|change| &*change.1);
    check_names(&mut kafka, entity, set.clone())?;
    let entities = std::slice::from_ref(entity);
    let losses = [loss_of_change(&mut kafka, entities, changes), loss_of_waits(&mut kafka, entity, changes)];
    if losses.iter().any(Option::is_some) {
        // A change that the broker refuses anyway needs no question.
        alter_configs(&mut kafka, entity, changes, ValidateOnly::Yes)?;
        ui.accept(losses.into_iter().flatten(), consent)?;
    }
    kafka.reset_deadline();
    alter_configs(&mut kafka, entity, changes, validate)?;
    for warning in ineffective_settings(&mut kafka, entity, set) {
        ui.warn(warning);
    }
    let row = |(change, name, value): &(Change, String, Option<String>)| {
        let setting = find(name);
        let is_secret = match setting {
            Some(setting) => setting.sensitive,
            // A broker lists a listener's setting only once it has a value.
            None => matches!(entity, Entity::Broker(_) | Entity::Cluster) && kq_config::table::is_sensitive(name),
        };
        let after = value.clone().or_else(|| setting.and_then(|setting| setting.inherited.clone()));
        Row {
            name: name.clone(),
            before: setting.and_then(|setting| setting.value.clone()),
            after: if is_secret { None } else { after },
            result: match (validate, change) {
                (ValidateOnly::Yes, _) => "valid",
                (ValidateOnly::No, Change::Unset) => "unset",
                (ValidateOnly::No, _) => "set",
            },
        }
    };
    let rows: Vec<Row> = changes.iter().map(row).collect();
    let values: Vec<_> = rows.iter().filter_map(|row| Some((row.name.as_str(), row.after.as_deref()?))).collect();
    check_wait_settings(&mut kafka, ui, entity, &values);
    ui.rows(COLUMNS, &rows)
}
