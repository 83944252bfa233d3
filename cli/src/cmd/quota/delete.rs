//! `kq quota delete`.

use super::{COLUMNS, EntityArgs, Row};
use crate::args::{ChangeArgs, CommonArgs};
use crate::cmd::Ctx;
use crate::output::{OutputSchema, Ui};
use kq_base::collections::SharedSort;
use kq_cli_base::failure::Failure;
use kq_client::admin::configs::Bootstrap;
use kq_client::admin::quotas::{alter_quotas, limit_of, quotas_of};
use kq_client::connection::To;

/// Delete quotas of a user, a client.id or an IP address
#[derive(clap::Args, Debug)]
#[command(after_help = "The entity falls back to a less specific quota, if there is one. Asks for confirmation; \
         without a terminal, -y is required.\n\nExamples:\n  kq quota delete --user alice producer_byte_rate\n  \
         kq quota delete --default-ip -y")]
pub(crate) struct Args {
    /// The quotas to delete [default: all of the entity]
    #[arg(value_name = "QUOTA")]
    quotas: Vec<String>,
    #[command(flatten)]
    entity: EntityArgs,
    /// Do not fail if a quota is not set
    #[arg(long)]
    if_exists: bool,
    #[command(flatten)]
    change: ChangeArgs,
    #[command(flatten)]
    pub common: CommonArgs,
}

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(COLUMNS)
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let entity = args.entity.require()?;
    args.quotas.iter().try_for_each(|name| entity.quota_kind(name).map(drop))?;
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    let mut limits = quotas_of(&mut kafka, To::Any, &entity)?;
    limits.retain(|(name, _)| args.quotas.is_empty() || args.quotas.contains(name));
    limits.shared_sort_by(|a, b| a.0.cmp(&b.0));
    let missing = args.quotas.iter().find(|name| limit_of(&limits, name).is_none());
    if (limits.is_empty() || missing.is_some()) && !args.if_exists {
        let what = missing.map_or("quota", String::as_str);
        return Err(Failure::new("NO_MATCH", format!("{entity} has no {what}")).hint("see `kq quota list`"));
    }
    if !limits.is_empty() {
        let names: Vec<&str> = limits.iter().map(|(name, _)| name.as_str()).collect();
        if !args.change.dry_run {
            args.change.confirm(ui, &format!("delete {} of {entity}?", names.join(", ")))?;
            kafka.reset_deadline();
        }
        let changes: Vec<(&str, Option<f64>)> = names.into_iter().map(|name| (name, None)).collect();
        alter_quotas(&mut kafka, Bootstrap::Brokers, &entity, &changes, args.change.dry_run)?;
    }
    let result = if args.change.dry_run { "valid" } else { "deleted" };
    let rows = limits.into_iter().map(|(quota, limit)| Row { entity: entity.clone(), quota, limit, result });
    ui.rows(COLUMNS, &rows.collect::<Vec<_>>())
}
