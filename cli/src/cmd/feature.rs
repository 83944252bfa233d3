//! `kq feature`: cluster-wide feature levels.

use super::{Ctx, perform};
use crate::args::{ChangeArgs, CommonArgs, key_value};
use crate::output::{Column, OutputSchema, Ui};
use clap::Subcommand;
use kq_cli_base::failure::Failure;
use kq_client::admin::features::{Row, SAFE_DOWNGRADE, UPGRADE, fetch_features, update_features};
use kq_client::connection::Kafka;
use serde_json::json;

/// Subcommands of `kq feature`.
#[derive(Subcommand, Debug)]
pub(crate) enum Verb {
    #[command(alias = "describe")]
    List(ListArgs),
    Upgrade(UpgradeArgs),
    Downgrade(DowngradeArgs),
}

/// Show each feature's current level and the levels the broker supports
#[derive(clap::Args, Debug)]
#[command(after_help = "Example:\n  kq feature list")]
pub(crate) struct ListArgs {
    #[command(flatten)]
    pub common: CommonArgs,
}

/// Raise feature levels; without arguments, raise every feature to its highest supported level
#[derive(clap::Args, Debug)]
#[command(
    after_help = "Run this after upgrading all brokers to enable new features. Every broker must support the new \
         level. Either all changes are applied or none.\n\nExamples:\n  kq feature upgrade\n  kq feature upgrade \
         group.version=1 --dry-run"
)]
pub(crate) struct UpgradeArgs {
    /// Features and their new levels
    #[arg(value_name = "NAME=LEVEL")]
    updates: Vec<String>,
    /// Validate the change on the cluster without applying it
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    pub common: CommonArgs,
}

/// Lower feature levels
#[derive(clap::Args, Debug)]
#[command(
    after_help = "Level 0 disables a feature, except transaction.version. Transactions work at all of its levels, and \
         setting any level rules out a rollback to a release without them.\n\nExample:\n  kq feature downgrade \
         group.version=0"
)]
pub(crate) struct DowngradeArgs {
    /// Features and their new levels
    #[arg(value_name = "NAME=LEVEL", required = true)]
    updates: Vec<String>,
    #[command(flatten)]
    change: ChangeArgs,
    #[command(flatten)]
    pub common: CommonArgs,
}

impl Verb {
    /// Runs the subcommand and returns the exit code.
    pub(crate) fn run(self, ctx: &Ctx) -> u8 {
        match self {
            Verb::List(args) => {
                perform("feature.list", args.common.settings(), OutputSchema::rows(FEATURES), |ui| list(ui, ctx, &args))
            }
            Verb::Upgrade(args) => {
                perform("feature.upgrade", args.common.settings(), OutputSchema::rows(CHANGES), |ui| {
                    upgrade(ui, ctx, &args)
                })
            }
            Verb::Downgrade(args) => {
                perform("feature.downgrade", args.common.settings(), OutputSchema::rows(CHANGES), |ui| {
                    downgrade(ui, ctx, &args)
                })
            }
        }
    }
}

const FEATURES: &[Column<Row>] = &[
    Column::new("feature", "string: feature name", |r| json!(r.name)),
    Column::new("level", "integer: finalized level; 0 means disabled, except for transaction.version", |r| {
        json!(r.level)
    }),
    Column::new("min", "integer: lowest level the broker supports", |r| json!(r.min)),
    Column::new("max", "integer: highest level the broker supports", |r| json!(r.max)),
];

struct Changed {
    name: String,
    before: i16,
    after: i16,
    result: &'static str,
}

const CHANGES: &[Column<Changed>] = &[
    Column::new("feature", "string: feature name", |r| json!(r.name)),
    Column::new("before", "integer: old level", |r| json!(r.before)),
    Column::new("after", "integer: new level", |r| json!(r.after)),
    Column::new("result", "string: changed, or valid (--dry-run)", |r| json!(r.result)),
];

fn list(ui: &mut Ui, ctx: &Ctx, args: &ListArgs) -> Result<(), Failure> {
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    let features = fetch_features(&mut kafka)?;
    ui.rows(FEATURES, &features)
}

fn upgrade(ui: &mut Ui, ctx: &Ctx, args: &UpgradeArgs) -> Result<(), Failure> {
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    let features = fetch_features(&mut kafka)?;
    let wanted = match &args.updates[..] {
        [] => features.iter().filter(|f| f.level < f.max).map(|f| (f.name.clone(), f.max)).collect(),
        updates => parse(updates)?,
    };
    if wanted.is_empty() && ui.is_for_people() {
        ui.note("every feature is already at the highest level the broker supports");
    }
    change(ui, &mut kafka, &features, wanted, UPGRADE, args.dry_run)
}

fn downgrade(ui: &mut Ui, ctx: &Ctx, args: &DowngradeArgs) -> Result<(), Failure> {
    let wanted = parse(&args.updates)?;
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    let features = fetch_features(&mut kafka)?;
    if !args.change.dry_run {
        let names: Vec<&str> = wanted.iter().map(|(name, _)| name.as_str()).collect();
        args.change.confirm(ui, &format!("downgrade {} for the whole cluster?", names.join(", ")))?;
        kafka.reset_deadline();
    }
    change(ui, &mut kafka, &features, wanted, SAFE_DOWNGRADE, args.change.dry_run)
}

fn parse(updates: &[String]) -> Result<Vec<(String, i16)>, Failure> {
    let one = |text: &String| {
        let (name, level) = key_value("feature", text)?;
        let level = level.parse().map_err(|_| Failure::usage(format!("{text}: expected a level, as in {name}=1")))?;
        Ok((name.to_owned(), level))
    };
    updates.iter().map(one).collect()
}

fn change(
    ui: &mut Ui,
    kafka: &mut Kafka,
    features: &[Row],
    wanted: Vec<(String, i16)>,
    way: i8,
    dry_run: bool,
) -> Result<(), Failure> {
    if !wanted.is_empty() {
        update_features(kafka, &wanted, way, dry_run)?;
    }
    let result = if dry_run { "valid" } else { "changed" };
    let row = |(name, after): (String, i16)| {
        let before = features.iter().find(|feature| feature.name == name).map_or(0, |feature| feature.level);
        Changed { name, before, after, result }
    };
    ui.rows(CHANGES, &wanted.into_iter().map(row).collect::<Vec<_>>())
}
