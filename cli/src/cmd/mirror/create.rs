//! `kq mirror create`.

use super::cutover::show_differences;
use super::list::MIRRORS;
use super::settings::{SettingArgs, source_client};
use crate::args::CommonArgs;
use crate::cmd::Ctx;
use crate::output::{Column, OutputSchema, Ui, section};
use kq::api::alter_mirror::MirrorAction;
use kq_base::collections::CollectMap;
use kq_cli_base::failure::{Failure, Kind};
use kq_client::admin::configs::ValidateOnly;
use kq_client::admin::mirror::{Change, alter_mirror, await_source_contact};
use kq_client::connection::{Kafka, UNREACHABLE};
use kq_client::procedures::mirror::plan::{Plan, PlannedTopic, plan};
use kq_client::procedures::mirror::source::{at_source, inline_security, zookeeper_warning};
use serde_json::json;
use std::path::PathBuf;
use std::time::Duration;

/// Time limit for this machine's first contact with the source, and for the controller's.
const CONTACT_TIMEOUT: Duration = Duration::from_secs(10);

/// Start copying topics and group offsets from another cluster
#[derive(clap::Args, Debug)]
#[command(after_help = "The copies have the source's offsets and are read-only until `kq mirror promote`. Topics, \
         partitions and groups that appear later are copied too. The brokers and controllers connect to the source, \
         and only read from it.\n\nExamples:\n  kq mirror create old --from kafka1:9092 --dry-run\n  kq mirror create \
         old --from kafka1:9093 --from-config old.properties --acls\n  kq mirror create eu --from kafka1:9092 \
         --topics 'orders.*' --max-rate 50M")]
pub(crate) struct Args {
    /// A name for the mirror
    #[arg(value_name = "NAME")]
    name: String,
    /// The source's bootstrap servers, comma-separated
    #[arg(long, value_name = "HOST:PORT")]
    from: String,
    /// Client settings for the source. Its TLS and SASL settings, with the stores that they name, go to the brokers
    #[arg(long, value_name = "FILE")]
    from_config: Option<PathBuf>,
    #[command(flatten)]
    settings: SettingArgs,
    /// Show what would be copied, the disk space needed, missing rights, and what would differ after a cutover
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    pub common: CommonArgs,
}

const TOTALS: &[Column<Plan>] = &[
    Column::new("topics", "integer: topics to copy", |p| json!(p.topics.len())),
    Column::new("groups", "integer: groups whose offsets are copied", |p| json!(p.groups.len())),
    Column::new("acls", "integer or null: ACLs at the source, with --acls", |p| json!(p.acls)),
    Column::new("disk_bytes", "integer: disk space needed, with all replicas", |p| json!(p.disk_bytes())),
    Column::new("free_bytes", "integer or null: free disk space of all brokers", |p| json!(p.free_bytes)),
    Column::wide("group_ids", "list of strings: the groups", |p| json!(p.groups)),
];

const TOPICS: &[Column<PlannedTopic>] = &[
    Column::new("topic", "string: topic name", |t| json!(t.name)),
    Column::new("partitions", "integer: number of partitions", |t| json!(t.partitions)),
    Column::new("replicas", "integer: replication factor of the copy", |t| json!(t.replication_factor)),
    Column::new("offsets", "integer: offsets between the log start and the log end", |t| json!(t.offsets)),
    Column::new("disk_bytes", "integer: disk space needed, with all replicas", |t| json!(t.disk_bytes())),
    Column::wide("estimated", "boolean: the size is extrapolated", |t| json!(t.is_estimate)),
    Column::new("skipped_settings", "list of strings: overrides that are not copied", |t| json!(t.skipped_settings)),
    Column::wide("ineffective_settings", "list of strings: copied settings without effect in kqd", |t| {
        json!(t.ineffective_settings)
    }),
];

const PROBLEMS: &[Column<String>] =
    &[Column::new("problem", "string: what would not be copied, and why", |p| json!(p))];

const DIFFERENCES: &[Column<String>] =
    &[Column::new("difference", "string: what would differ after a cutover, or was not compared", |d| json!(d))];

pub(crate) fn schema(args: &Args) -> OutputSchema {
    if !args.dry_run {
        return OutputSchema::rows(MIRRORS);
    }
    OutputSchema::sections(&[
        section("totals", TOTALS, &[]),
        section("topics", TOPICS, &[]),
        section("problems", PROBLEMS, &[]),
        section("differences", DIFFERENCES, &[]),
    ])
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let name = args.name.as_str();
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    let mut source = source_client(ui, &args.from, args.from_config.as_deref(), args.common.timeout.get())?;
    let settings = args.settings.values(Some(&args.from))?;
    let change = Change {
        settings: settings.iter().map(|(name, value)| (name.clone(), Some(value.clone()))).collect_map(),
        security: Some(inline_security(source.settings())?),
        ..Change::default()
    };
    alter_mirror(&mut kafka, name, MirrorAction::Create, &change, ValidateOnly::Yes)?;
    if args.dry_run {
        check_source(&kafka, &mut source)?;
    } else {
        check_reachable_source(ui, &kafka, &mut source)?;
    }
    if args.dry_run {
        let plan = plan(&mut kafka, &mut source, name, &settings)?;
        return show_plan(ui, &plan);
    }
    kafka.reset_deadline();
    alter_mirror(&mut kafka, name, MirrorAction::Create, &change, ValidateOnly::No)?;
    let mirror = await_source_contact(&mut kafka, name, CONTACT_TIMEOUT)?;
    ui.rows(MIRRORS, std::slice::from_ref(&mirror))?;
    ui.flush()?;
    if mirror.source_cluster_id.is_none() {
        let message = format!("mirror {name} is created, but the controller has not reached the source");
        let failure = Failure { causes: mirror.problems, ..Failure::new("SOURCE_NOT_REACHED", message) };
        return Err(failure.hint(format!(
            "it keeps trying; correct it with `kq mirror update {name}`, or run `kq mirror delete {name}`"
        )));
    }
    mirror.problems.iter().for_each(|problem| ui.warn(problem));
    ui.note(format!("follow the progress with `kq mirror status {name} --watch`"));
    Ok(())
}

/// Only warns about an unreachable source, because the brokers may have a route that this machine lacks.
pub(super) fn check_reachable_source(ui: &mut Ui, kafka: &Kafka, source: &mut Kafka) -> Result<(), Failure> {
    match check_source(kafka, source) {
        Err(failure) if failure.code == UNREACHABLE || failure.kind == Kind::TimedOut => {
            ui.warn(format!("{failure}; the brokers will try"))
        }
        Err(failure) => return Err(failure),
        Ok(()) => zookeeper_warning(source).into_iter().for_each(|warning| ui.warn(warning)),
    }
    Ok(())
}

fn check_source(kafka: &Kafka, source: &mut Kafka) -> Result<(), Failure> {
    source.reset_deadline();
    source.with_timeout(CONTACT_TIMEOUT, |source| source.refresh::<&str>(&[])).map_err(at_source)?;
    match &source.cluster.id {
        Some(id) if kafka.cluster.id.as_ref() == Some(id) => {
            Err(Failure::usage(format!("the source has this cluster's ID, {id}"))
                .hint("--from names the cluster to copy, and -b the one that holds the copy"))
        }
        _ => Ok(()),
    }
}

fn show_plan(ui: &mut Ui, plan: &Plan) -> Result<(), Failure> {
    let mut sections =
        vec![section("totals", TOTALS, std::slice::from_ref(plan)), section("topics", TOPICS, &plan.topics)];
    if !plan.problems.is_empty() || !ui.is_for_people() {
        sections.push(section("problems", PROBLEMS, &plan.problems));
    }
    if !ui.is_for_people() {
        sections.push(section("differences", DIFFERENCES, &plan.differences));
    }
    ui.sections(&sections)?;
    ui.flush()?;
    if ui.is_for_people() {
        show_differences(ui, &plan.differences);
    }
    for topic in &plan.topics {
        topic.ineffective_settings.iter().for_each(|remark| ui.warn(format!("topic {}: {remark}", topic.name)));
    }
    ui.note("dry run: nothing was changed");
    Ok(())
}
