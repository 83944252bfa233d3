//! `kq feature`: cluster-wide feature levels.

use super::{Ctx, perform};
use crate::args::{ChangeArgs, CommonArgs, key_value};
use crate::client::{Kafka, To};
use crate::output::failure::Failure;
use crate::output::{Column, Ui};
use clap::Subcommand;
use kq::api::api_versions::{ApiVersions, ApiVersionsRequest};
use kq::api::update_features::{FeatureUpdateKey, UpdateFeatures, UpdateFeaturesRequest};
use kq::error::ErrorCode;
use serde_json::json;

/// Subcommands of `kq feature`.
#[derive(Subcommand, Debug)]
pub enum Verb {
    #[command(alias = "describe")]
    List(ListArgs),
    Upgrade(UpgradeArgs),
    Downgrade(DowngradeArgs),
}

/// Show each feature's current level and the levels the broker supports
#[derive(clap::Args, Debug)]
#[command(after_help = "Example:\n  kq feature list")]
pub struct ListArgs {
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
pub struct UpgradeArgs {
    /// Features and their new levels
    #[arg(value_name = "NAME=LEVEL")]
    updates: Vec<String>,
    /// Validate the change on the cluster without applying it
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    pub common: CommonArgs,
}

/// Lower feature levels; level 0 disables a feature
#[derive(clap::Args, Debug)]
#[command(after_help = "Example:\n  kq feature downgrade group.version=0")]
pub struct DowngradeArgs {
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
    pub fn run(self, ctx: &Ctx) -> u8 {
        match self {
            Verb::List(args) => perform("feature.list", args.common.settings(), |ui| list(ui, ctx, &args)),
            Verb::Upgrade(args) => perform("feature.upgrade", args.common.settings(), |ui| upgrade(ui, ctx, &args)),
            Verb::Downgrade(args) => {
                perform("feature.downgrade", args.common.settings(), |ui| downgrade(ui, ctx, &args))
            }
        }
    }
}

struct Row {
    name: String,
    level: i16,
    min: i16,
    max: i16,
}

const FEATURES: &[Column<Row>] = &[
    Column::new("feature", "string: feature name", |r| json!(r.name)),
    Column::new("level", "integer: finalized level; 0 means disabled", |r| json!(r.level)),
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

/// Values of the `UpgradeType` field in UpdateFeatures.
const UPGRADE: i8 = 1;
const SAFE_DOWNGRADE: i8 = 2;

fn list(ui: &mut Ui, ctx: &Ctx, args: &ListArgs) -> Result<(), Failure> {
    if ui.wants_schema() {
        return ui.rows(FEATURES, &[]);
    }
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    let features = fetch_features(&mut kafka)?;
    ui.rows(FEATURES, &features)
}

fn upgrade(ui: &mut Ui, ctx: &Ctx, args: &UpgradeArgs) -> Result<(), Failure> {
    if ui.wants_schema() {
        return ui.rows(CHANGES, &[]);
    }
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
    if ui.wants_schema() {
        return ui.rows(CHANGES, &[]);
    }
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

fn fetch_features(kafka: &mut Kafka) -> Result<Vec<Row>, Failure> {
    let version = env!("CARGO_PKG_VERSION");
    let request = ApiVersionsRequest { client_software_name: "kq".into(), client_software_version: version.into() };
    let answer = kafka.call::<ApiVersions>(To::Any, &request)?;
    let response = answer.read()?;
    let code = ErrorCode::from_code(response.error_code);
    if !code.is_none() {
        return Err(Failure::from_error_code(code, "the cluster's features", None));
    }
    let level = |name: &str| {
        let chosen = response.finalized_features.iter().find(|feature| feature.name == name);
        chosen.map_or(0, |feature| feature.max_version_level)
    };
    let row = |feature: &kq::api::api_versions::SupportedFeatureKey<'_>| Row {
        name: feature.name.to_string(),
        level: level(&feature.name),
        min: feature.min_version,
        max: feature.max_version,
    };
    let mut rows: Vec<Row> = response.supported_features.iter().map(row).collect();
    rows.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(rows)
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
        let update = |(name, level): &(String, i16)| FeatureUpdateKey {
            feature: name.clone().into(),
            max_version_level: *level,
            upgrade_type: way,
            ..Default::default()
        };
        let request = UpdateFeaturesRequest {
            timeout_ms: kafka.timeout_ms(),
            feature_updates: wanted.iter().map(update).collect(),
            validate_only: dry_run,
        };
        let answer = kafka.call::<UpdateFeatures>(To::Controller, &request)?;
        let response = answer.read()?;
        let one_by_one = response.results.iter().map(|r| (r.error_code, r.error_message.as_deref()));
        let refused = std::iter::once((response.error_code, response.error_message.as_deref()))
            .chain(one_by_one)
            .find(|(code, _)| *code != 0);
        if let Some((code, words)) = refused {
            return Err(Failure::from_error_code(ErrorCode::from_code(code), "no features were changed", words));
        }
    }
    let result = if dry_run { "valid" } else { "changed" };
    let row = |(name, after): (String, i16)| {
        let before = features.iter().find(|feature| feature.name == name).map_or(0, |feature| feature.level);
        Changed { name, before, after, result }
    };
    ui.rows(CHANGES, &wanted.into_iter().map(row).collect::<Vec<_>>())
}
