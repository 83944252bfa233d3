//! `kq apply`.

use super::plan_text::{self, print_failures, print_rows, summary};
use super::{PlanArgs, Planned};
use crate::args::ChangeArgs;
use crate::cmd::Ctx;
use crate::output::{LoggedProgress, Ui};
use kq_cli_base::failure::{Failure, Kind};
use kq_cli_base::loss::{Consent, LossKind};
use kq_client::connection::Outcomes;
use kq_client::procedures::rebalance::THROTTLE_DEFAULT;
use kq_client::resources::change::Step;
use kq_client::resources::execute::{Run, validate};
use kq_client::resources::{passwords, plan};
use kq_fleet::addressing::save_password;

/// Create and change topics, users, ACLs, quotas and schemas as files declare them
#[derive(clap::Args, Debug)]
#[command(after_help = "Prints the plan and asks. After an interruption or a failure, run it again. For hosts and \
        broker settings, see `kq cluster apply`.\n\nExamples:\n  kq apply -f resources.toml\n  \
        kq apply -f strimzi/ --password-dir /run/secrets -y\n  \
        kq apply -f shop.toml --prune topics --scope 'shop-.*' --allow-data-loss")]
pub(crate) struct Args {
    /// Allow changes that delete records: pruned topics, a shorter retention, another cleanup policy
    #[arg(long)]
    allow_data_loss: bool,
    /// Allow more partitions for a compacted topic, although its keys then move to other partitions
    #[arg(long)]
    split_keys: bool,
    /// Set this user's password although the user exists; can be repeated
    #[arg(long, value_name = "NAME")]
    reset_password: Vec<String>,
    /// Limit the copying for a new replication factor to this many bytes per second for each broker; 0 for no limit
    #[arg(long, value_name = "BYTES", default_value_t = THROTTLE_DEFAULT)]
    throttle: u64,
    #[command(flatten)]
    change: ChangeArgs,
    #[command(flatten)]
    pub plan: PlanArgs,
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let mut planned = args.plan.plan(ui, ctx, &args.reset_password)?;
    let mut outcomes = Outcomes::new();
    let result = apply(ui, args, &mut planned, &mut outcomes);
    result.and(print_rows(ui, &planned.plan.changes, &outcomes))
}

fn apply(ui: &mut Ui, args: &Args, planned: &mut Planned, outcomes: &mut Outcomes) -> Result<(), Failure> {
    let Planned { target, declared, options, plan } = planned;
    let mut refusals = plan.refusals.clone();
    let consent =
        Consent::default().with(LossKind::Records, args.allow_data_loss).with(LossKind::SplitKeys, args.split_keys);
    // The question about the plan does not stand for these, because a pipeline answers it with -y.
    let losses = plan.losses(&mut target.kafka).into_iter().filter(|loss| !consent.covers(loss));
    refusals.extend(losses.map(|loss| Failure { message: loss.summary.clone(), ..loss.refusal() }));
    let passwords = passwords::read(ui, declared, plan, options.password_dir.as_deref());
    let passwords = passwords.map_err(|failures| refusals.extend(failures)).unwrap_or_default();
    refusals.extend(validate(&LoggedProgress(ui), target, plan)?);
    if let Some((last, others)) = refusals.split_last() {
        print_failures(ui, others);
        let message = format!("{}; nothing was changed", last.message.trim_end_matches('.'));
        let kind = if last.kind == Kind::Failed { Kind::Preflight } else { last.kind };
        return Err(Failure { kind, message, ..last.clone() });
    }
    let total = plan.changes.len();
    let summary = summary(&plan.changes);
    if args.change.dry_run {
        ui.note(if total == 0 { "no changes".to_owned() } else { format!("dry run: {summary}; nothing was changed") });
        return Ok(());
    }
    if total > 0 && !args.change.yes {
        if !ui.is_for_people() && ui.can_prompt() {
            ui.note_lines(plan_text::text(&plan.changes, false));
        }
        ui.confirm(&format!("apply the plan ({summary})?"))?;
        let now = plan::plan(target, declared, options)?;
        if !now.refusals.is_empty()
            || now.changes.len() != total
            || !now.changes.iter().zip(&plan.changes).all(|(a, b)| a.is_same(b))
        {
            let failure =
                Failure::refusal("PLAN_OUTDATED", "the cluster has changed since the plan; nothing was changed");
            return Err(failure.hint("run the command again"));
        }
    }
    let run =
        Run { declared, options, plan, passwords: &passwords, throttle: Some(args.throttle).filter(|rate| *rate > 0) };
    let result = run.execute(&LoggedProgress(ui), target, outcomes);
    for (change, outcome) in plan.changes.iter().zip(outcomes.iter()) {
        if let Step::SetCredentials(credentials) = &change.step
            && outcome.is_ok()
        {
            save_password(ui, target.kafka.settings(), credentials, &passwords[&change.name]);
        }
    }
    let applied = outcomes.iter().filter(|outcome| outcome.is_ok()).count();
    if total > 0 {
        ui.note(format!("applied {applied} of {total} changes"));
    } else if result.is_ok() {
        ui.note("no changes");
    }
    result.map_err(|failure| {
        let others = outcomes.iter().filter_map(|outcome| outcome.as_ref().err());
        print_failures(ui, others.filter(|other| other.message != failure.message));
        failure.and_hint("the same command continues with what is left")
    })
}
