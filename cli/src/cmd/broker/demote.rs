//! `kq broker demote` and `kq broker promote`.

use super::list::COLUMNS;
use crate::args::CommonArgs;
use crate::cmd::Ctx;
use crate::output::{OutputSchema, Ui};
use kq_cli_base::failure::Failure;
use kq_client::admin::brokers::rows_with_demotions;
use kq_client::procedures::demotion::{ManualDemotion, set_demoted};
use kq_client::procedures::handover::warn_of_pending;
use kq_client::procedures::reassignment::format_partitions;

/// Move leadership off a broker, and keep it off until the broker is promoted
#[derive(clap::Args, Debug)]
#[command(after_help = "The broker keeps its replicas, and leads a partition only if no other replica can. The mark \
                        survives restarts. Writes still wait for the broker as a follower, unless you add \
                        --leave-isrs.\n\nExamples:\n  kq broker demote 3\n  kq broker demote 3 --leave-isrs")]
pub(crate) struct DemoteArgs {
    /// Broker id
    #[arg(value_name = "ID")]
    id: i32,
    /// For a slow broker: also leave the ISRs that can spare it, and stop leading the metadata quorum
    #[arg(long)]
    leave_isrs: bool,
    #[command(flatten)]
    pub common: CommonArgs,
}

/// End a broker's demotion, and move leadership back to it
#[derive(clap::Args, Debug)]
#[command(after_help = "A broker that still has a fault is demoted again.\n\nExample:\n  kq broker promote 3")]
pub(crate) struct PromoteArgs {
    /// Broker id
    #[arg(value_name = "ID")]
    id: i32,
    #[command(flatten)]
    pub common: CommonArgs,
}

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(COLUMNS)
}

pub(crate) fn demote(ui: &mut Ui, ctx: &Ctx, args: &DemoteArgs) -> Result<(), Failure> {
    let wanted = if args.leave_isrs { ManualDemotion::LeavesIsrs } else { ManualDemotion::KeepsIsrs };
    run(ui, ctx, &args.common, args.id, wanted)
}

pub(crate) fn promote(ui: &mut Ui, ctx: &Ctx, args: &PromoteArgs) -> Result<(), Failure> {
    run(ui, ctx, &args.common, args.id, ManualDemotion::None)
}

fn run(ui: &mut Ui, ctx: &Ctx, common: &CommonArgs, id: i32, wanted: ManualDemotion) -> Result<(), Failure> {
    let mut kafka = ctx.kafka(ui, &common.connect, common.timeout.get())?;
    let leadership = set_demoted(&mut kafka, id, wanted)?;
    let mut rows = rows_with_demotions(&mut kafka)?;
    rows.retain(|row| row.broker.id == id);
    ui.rows(COLUMNS, &rows)?;
    warn_of_pending(&*ui, &leadership.pending);
    if wanted != ManualDemotion::None && !leadership.kept.is_empty() {
        ui.warn(format!(
            "broker {id} still leads {}: no other replica is in sync and fit to lead",
            format_partitions(&leadership.kept)
        ));
    }
    if !leadership.behind.is_empty() {
        ui.warn(format!(
            "broker {id} has not rejoined the ISR of {} yet: once it has, `kq topic elect-leaders` moves leadership back",
            format_partitions(&leadership.behind)
        ));
    }
    Ok(())
}
