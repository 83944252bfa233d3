//! `kq topic alter`.

use crate::args::{CommonArgs, DataLossArgs, setting};
use crate::cmd::Ctx;
use crate::cmd::reassigning::follow;
use crate::output::{Column, OutputSchema, Ui};
use kq_base::collections::CollectMap;
use kq_cli_base::failure::Failure;
use kq_cli_base::loss::LossKind;
use kq_cli_base::units::format_size;
use kq_client::admin::configs::{Alteration, Change, Entity, ineffective_settings};
use kq_client::admin::share::wait_settings::{loss_of_waits, ordering_warnings};
use kq_client::admin::topics::alter::alter;
use kq_client::admin::topics::min_isr::MIN_ISR;
use kq_client::connection::Kafka;
use kq_client::procedures::rebalance::THROTTLE_DEFAULT;
use kq_client::procedures::rebalance::resize::{Factors, Resize};
use kq_client::procedures::retention::loss_of_change;
use kq_client::procedures::topics::replication::{BrokerDefaults, min_isr_warning};
use kq_client::procedures::topics::split_keys::loss_of_more_partitions;
use kq_config::guard_rails::RETENTION;
use serde_json::json;
use std::collections::BTreeMap;

/// The flags that cannot accompany a new replication factor, because that command must be safe to repeat.
const OTHER_CHANGES: [&str; 6] = ["set", "unset", "append", "subtract", "partitions", "add_partitions"];
/// The hint after Ctrl-C or a timeout.
const UNFINISHED_HINT: &str = "unfinished reassignments stay throttled (see `kq topic move --status`); \
     run the same command again to finish the change and remove the throttle";

/// Change the settings, partition count or replication factor of topics
#[derive(clap::Args, Debug)]
#[command(
    after_help = "Examples:\n  kq topic alter orders --set retention.ms=7d --unset segment.bytes\n  kq topic alter orders --append cleanup.policy=compact\n  kq topic alter orders --partitions 24\n  kq topic alter orders --replication-factor 3"
)]
#[group(id = "what", required = true, multiple = true, args = ["set", "unset", "append", "subtract", "partitions", "add_partitions", "replication_factor"])]
pub(crate) struct Args {
    /// Topic names
    #[arg(required = true, value_name = "NAME")]
    names: Vec<String>,
    /// Set a topic setting
    #[arg(long, value_name = "K=V")]
    set: Vec<String>,
    /// Reset a setting to its default
    #[arg(long, value_name = "K")]
    unset: Vec<String>,
    /// Add values to a list setting
    #[arg(long, value_name = "K=V")]
    append: Vec<String>,
    /// Remove values from a list setting
    #[arg(long, value_name = "K=V")]
    subtract: Vec<String>,
    /// Increase the partition count to this total
    #[arg(long, value_name = "TOTAL", conflicts_with = "add_partitions", value_parser = clap::value_parser!(i32).range(1..))]
    partitions: Option<i32>,
    /// Add this many partitions
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(i32).range(1..))]
    add_partitions: Option<i32>,
    /// Add or remove replicas until each partition has this many, and wait for that, up to --timeout if given. After an
    /// interruption, run the same command again
    #[arg(short = 'r', long, value_name = "N", conflicts_with_all = OTHER_CHANGES, value_parser = clap::value_parser!(u16).range(1..))]
    replication_factor: Option<u16>,
    /// Limit the copying of new replicas to this many bytes per second for each broker; 0 for no limit. It must exceed
    /// the rate at which the topics are written
    #[arg(long, value_name = "BYTES", conflicts_with_all = OTHER_CHANGES, default_value_t = THROTTLE_DEFAULT)]
    throttle: u64,
    /// Do not ask for confirmation
    #[arg(short = 'y', long)]
    yes: bool,
    #[command(flatten)]
    loss: DataLossArgs,
    /// Add partitions to a compacted topic without asking, although its keys then move to other partitions
    #[arg(long)]
    split_keys: bool,
    /// Validate the change on the broker without applying it
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    pub common: CommonArgs,
}

struct Row {
    topic: String,
    result: String,
}

const COLUMNS: &[Column<Row>] = &[
    Column::new("topic", "string: topic name", |r| json!(r.topic)),
    Column::new("result", "string: altered, valid (--dry-run), or the Kafka error name", |r| json!(r.result)),
];

/// Parses `--set`, `--unset`, `--append` and `--subtract`.
///
/// # Errors
/// A usage error if a pair has no `=`, or its value does not fit the setting's unit.
pub(crate) fn changes(
    set: &[String],
    unset: &[String],
    append: &[String],
    subtract: &[String],
) -> Result<Vec<(Change, String, Option<String>)>, Failure> {
    let mut all = Vec::new();
    for (change, flag, texts) in
        [(Change::Set, "--set", set), (Change::Append, "--append", append), (Change::Subtract, "--subtract", subtract)]
    {
        for text in texts {
            let (name, value) = setting(flag, text)?;
            all.push((change, name.to_string(), Some(value)));
        }
    }
    all.extend(unset.iter().map(|name| (Change::Unset, name.clone(), None)));
    Ok(all)
}

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(COLUMNS)
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let changes = changes(&args.set, &args.unset, &args.append, &args.subtract)?;
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    // Do not wait for leaders: a leaderless partition must not block a config change.
    kafka.refresh(&args.names)?;
    args.names.iter().try_for_each(|name| kafka.topic(name).map(drop))?;
    if let Some(factor) = args.replication_factor {
        set_replication_factor(ui, &mut kafka, args, usize::from(factor))?;
        let result = if args.dry_run { "valid" } else { "altered" };
        let rows: Vec<Row> = args.names.iter().map(|name| Row { topic: name.clone(), result: result.into() }).collect();
        return ui.rows(COLUMNS, &rows);
    }
    let refused = accept_losses(ui, &mut kafka, args, &changes)?;
    if args.partitions.or(args.add_partitions).is_some() {
        let warnings: Vec<String> = args.names.iter().flat_map(|name| ordering_warnings(&mut kafka, name)).collect();
        warnings.iter().for_each(|warning| ui.warn(warning));
        if !warnings.is_empty() && !args.dry_run && !args.yes && ui.can_prompt() {
            ui.confirm("add the partitions now?")?;
        }
        kafka.reset_deadline();
    }
    let mut rows = Vec::new();
    let mut failures = Vec::new();
    for name in &args.names {
        let result = match refused.get(name).cloned() {
            Some(failure) => Err(failure),
            None => alter(&mut kafka, name, &changes, args.partitions, args.add_partitions, args.dry_run),
        };
        let word = match &result {
            Ok(()) if args.dry_run => "valid".to_string(),
            Ok(()) => "altered".to_string(),
            Err(failure) => failure.code.clone(),
        };
        if result.is_ok()
            && !args.dry_run
            && changes.iter().any(|change| change.1 == MIN_ISR)
            && let Some(warning) = min_isr_warning(&mut kafka, name)
        {
            ui.warn(warning);
        }
        rows.push(Row { topic: name.clone(), result: word });
        failures.extend(result.err());
    }
    let set = changes.iter().filter(|change| change.2.is_some()).map(|change| &*change.1);
    for warning in ineffective_settings(&mut kafka, &Entity::Topic(String::new()), set) {
        ui.warn(warning);
    }
    ui.rows(COLUMNS, &rows)?;
    Failure::of_many(failures, args.names.len())
}

/// Asks about the topics for which the broker would accept the whole change. Returns why it refuses the others, which must stay
/// as they are.
fn accept_losses(
    ui: &Ui,
    kafka: &mut Kafka,
    args: &Args,
    changes: &[Alteration],
) -> Result<BTreeMap<String, Failure>, Failure> {
    let adds_partitions = args.partitions.or(args.add_partitions).is_some();
    if !adds_partitions && !changes.iter().any(|(_, name, _)| RETENTION.contains(&name.as_str())) {
        return Ok(BTreeMap::new());
    }
    let validate = |name: &String| {
        Some((name.clone(), alter(kafka, name, changes, args.partitions, args.add_partitions, true).err()?))
    };
    let refused: BTreeMap<String, Failure> = args.names.iter().filter_map(validate).collect();
    let valid: Vec<String> = args.names.iter().filter(|name| !refused.contains_key(*name)).cloned().collect();
    let topics: Vec<Entity> = valid.iter().cloned().map(Entity::Topic).collect();

    let mut losses = Vec::from_iter(loss_of_change(kafka, &topics, changes));
    losses.extend(topics.iter().filter_map(|topic| loss_of_waits(kafka, topic, changes)));
    if adds_partitions {
        losses.extend(loss_of_more_partitions(kafka, &valid, changes));
    }
    ui.accept(losses, &args.loss.consent(args.dry_run).with(LossKind::SplitKeys, args.split_keys))?;
    kafka.reset_deadline();
    Ok(refused)
}

fn set_replication_factor(ui: &mut Ui, kafka: &mut Kafka, args: &Args, factor: usize) -> Result<(), Failure> {
    let factors: Factors<'_> = args.names.iter().map(|name| (name.as_str(), factor)).collect_map();
    let mut resize = Resize::new(kafka, &factors)?;
    resize.require_space()?;
    let defaults = BrokerDefaults::fetch(kafka)?;
    for name in &args.names {
        if let Some(warning) = defaults.check(kafka, &resize, name, factor)? {
            ui.warn(warning);
        }
    }

    describe(ui, &resize, args.throttle);
    if args.dry_run {
        return Ok(());
    }
    if resize.removals() > 0 && !args.yes {
        ui.confirm(&format!("lower the replication factor of {} to {factor}?", args.names.join(", ")))?;
        // Replicas may have fallen out of sync while the question was open.
        resize = Resize::new(kafka, &factors)?;
    }

    let ui: &Ui = ui;
    let timeout = args.common.timeout.get();
    follow(ui, &resize.plan, timeout, "the change of the replication factor", UNFINISHED_HINT, |report| {
        resize.execute(ui, kafka, Some(args.throttle), report)
    })?;
    for note in defaults.raise_min_isr(kafka, &factors)? {
        ui.note(note);
    }
    for name in &args.names {
        if let Some(warning) = defaults.low_minimum_warning(kafka, name, factor)? {
            ui.warn(warning);
        }
    }
    Ok(())
}

/// Says how much the plan copies and deletes.
fn describe(ui: &Ui, resize: &Resize, rate: u64) {
    let copies = resize.plan.replica_moves();
    let size = format_size(resize.plan.bytes());
    ui.note(format!("replicas to copy: {copies} ({size}); replicas to delete: {}", resize.removals()));
    if copies > 0 && rate > 0 {
        ui.note(format!(
            "--throttle limits copying to {}/s for each broker, unless another reassignment has set a rate",
            format_size(rate)
        ));
    }
    for warning in &resize.plan.warnings {
        ui.warn(warning);
    }
}
