//! `kq quota list`.

use super::{COLUMNS, EntityArgs, Row};
use crate::args::CommonArgs;
use crate::cmd::Ctx;
use crate::output::{OutputSchema, Ui, without_result};
use kq_cli_base::failure::Failure;
use kq_client::admin::quotas::{Matching, list_quotas};
use kq_client::connection::To;
use kq_security::quota_config::{CLIENT_ID, IP, USER};

/// List quotas
#[derive(clap::Args, Debug)]
#[command(after_help = "With an entity, lists the quotas that name it, but not the defaults that it may fall back \
         to.\n\nExamples:\n  kq quota list\n  kq quota list --user alice -o json")]
pub(crate) struct Args {
    #[command(flatten)]
    entity: EntityArgs,
    #[command(flatten)]
    pub common: CommonArgs,
}

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(without_result(COLUMNS))
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    let selected = args.entity.get();
    let mut rows = Vec::new();
    for (entity, limits) in list_quotas(&mut kafka, To::Any, &selected.filter(), Matching::Contains)? {
        for (quota, limit) in limits {
            rows.push(Row { entity: entity.clone(), quota, limit, result: "set" });
        }
    }
    rows.sort_by_cached_key(|row: &Row| {
        ([IP, USER, CLIENT_ID].map(|entity_type| row.entity.name(entity_type).map(str::to_owned)), row.quota.clone())
    });
    ui.rows(without_result(COLUMNS), &rows)?;
    if rows.is_empty() && ui.is_for_people() {
        ui.note("no quotas found");
    }
    Ok(())
}
