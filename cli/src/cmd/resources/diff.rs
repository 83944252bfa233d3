//! `kq diff`.

use super::PlanArgs;
use super::plan_text::{print_failures, print_rows, summary};
use crate::cmd::Ctx;
use crate::output::Ui;
use kq_cli_base::failure::Failure;
use kq_client::resources::plan::is_bookkeeping;

/// Show how the cluster's topics, users, ACLs, quotas and schemas differ from files
#[derive(clap::Args, Debug)]
#[command(
    after_help = "Exits with 3 if `kq apply` would change something or keep an entry that has no owner, and with 0 \
        if not. Resources that the files do not name count only with --prune.\n\nExamples:\n  \
        kq diff -f resources.toml\n  \
        kq diff -f kafka/ --prune topics,acls --scope '.*' -o json"
)]
pub(crate) struct Args {
    #[command(flatten)]
    pub plan: PlanArgs,
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let plan = args.plan.plan(ui, ctx, &[])?.plan;
    let printed = print_rows(ui, &plan.changes, &[]);
    if plan.changes.iter().all(is_bookkeeping) {
        if plan.unowned > 0 {
            let failure =
                Failure::refusal("DRIFT", "the cluster has entries that the files lack and that have no owner");
            return Err(
                failure.hint("apply the files of the other owners, and then declare or prune the remaining entries")
            );
        }
        ui.note(if plan.warnings.is_empty() { "no differences" } else { "nothing to apply, but see the warnings" });
        return printed;
    }
    print_failures(ui, &plan.refusals);
    Err(Failure::refusal("DRIFT", format!("the cluster differs from the files: {}", summary(&plan.changes))))
}
