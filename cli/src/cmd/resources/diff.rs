//! `kq diff`.

use super::PlanArgs;
use super::plan_text::{print_failures, print_rows, summary};
use crate::cmd::Ctx;
use crate::failure::Failure;
use crate::output::Ui;

/// Show how the cluster's topics, users, ACLs, quotas and schemas differ from files
#[derive(clap::Args, Debug)]
#[command(
    after_help = "Exits with 3 if `kq apply` would change something, and with 0 if not. Resources that the files \
        do not name count only with --prune.\n\nExamples:\n  kq diff -f resources.toml\n  \
        kq diff -f kafka/ --prune topics,acls --scope '.*' -o json"
)]
pub struct Args {
    #[command(flatten)]
    pub plan: PlanArgs,
}

pub fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    if ui.wants_schema() {
        return print_rows(ui, &[], &[]);
    }
    let plan = args.plan.plan(ui, ctx, &[])?.plan;
    let printed = print_rows(ui, &plan.changes, &[]);
    if plan.changes.is_empty() {
        ui.note(if plan.warnings.is_empty() { "no differences" } else { "nothing to apply, but see the warnings" });
        return printed;
    }
    print_failures(ui, &plan.refusals);
    Err(Failure::refusal("DRIFT", format!("the cluster differs from the files: {}", summary(&plan.changes))))
}
