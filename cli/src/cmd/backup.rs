//! `kq backup`: shows, updates and checks the cluster's backup in the remote store.

use super::{Ctx, perform};
use crate::args::{ChangeArgs, CommonArgs};
use crate::output::{Column, OutputSchema, Ui, section};
use kq::api::alter_backup::AlterBackupRequest;
use kq_cli_base::failure::{Failure, Kind};
use kq_cli_base::report::Reporter;
use kq_cli_base::time::{format_time, now_ms};
use kq_client::admin::backup::{
    Gap, Status, alter_backup, back_up_now, backup_status, inspect_backup, verify_partition,
};
use kq_client::admin::remote_logs::{describe_remote_logs, remote_store_error};
use kq_client::connection::Kafka;
use kq_client::procedures::health::fetch_health;
use kq_client::procedures::restore::{self, select};
use kq_client::records::offsets::{LATEST, list_offsets};
use serde_json::json;
use std::collections::BTreeMap;

/// Subcommands of `kq backup`.
#[derive(clap::Subcommand, Debug)]
pub(crate) enum Verb {
    /// Show what a restore would lose right now
    #[command(after_help = "Exits with 10 if the backup is too old or has a problem.\n\nExample:\n  kq backup status")]
    Status(Args),
    /// Upload everything, and wait for the restore point
    #[command(after_help = "Example:\n  kq backup now --timeout 10m")]
    Now(Args),
    /// Check the bucket for missing and damaged objects, without changing it
    #[command(
        after_help = "Exits with 10 if it finds any.\n\nExamples:\n  kq backup verify\n  kq backup verify --deep"
    )]
    Verify(VerifyArgs),
    /// Use a store that lacks this cluster's backup, because the former one is lost
    #[command(after_help = "Example:\n  kq backup reset")]
    Reset(ResetArgs),
}

#[derive(clap::Args, Debug)]
pub(crate) struct Args {
    #[command(flatten)]
    common: CommonArgs,
}

#[derive(clap::Args, Debug)]
pub(crate) struct VerifyArgs {
    /// Read every record and compare its checksum, instead of only listing the objects
    #[arg(long)]
    deep: bool,
    /// Check this backup, by its id or its cluster's id [default: this cluster's]
    #[arg(long, value_name = "BACKUP", allow_hyphen_values = true)]
    from: Option<String>,
    #[command(flatten)]
    common: CommonArgs,
}

#[derive(clap::Args, Debug)]
pub(crate) struct ResetArgs {
    #[command(flatten)]
    change: ChangeArgs,
    #[command(flatten)]
    common: CommonArgs,
}

const POINT: &[Column<Status>] = &[
    Column::new("restore_point", "string or null: time of the last restore point", |s| {
        json!((s.point > 0).then(|| format_time(now_ms() - s.age_ms)))
    }),
    Column::new("age_ms", "integer or null: its age", |s| json!((s.point > 0).then_some(s.age_ms))),
    Column::new("max_age_ms", "integer: remote.log.backup.max.age.ms", |s| json!(s.max_age_ms)),
    Column::new("waiting_for", "string or null: why the next one is not complete", |s| json!(s.obstacle)),
];

const TOPICS: &[Column<(String, Option<i64>)>] = &[
    Column::new("topic", "string: topic name", |t| json!(t.0)),
    Column::new("backed_up", "boolean: a leader uploads each of its partitions", |t| json!(t.1.is_some())),
    Column::new("missing_offsets", "integer or null: offsets that are not in the bucket yet", |t| json!(t.1)),
];

const GAPS: &[Column<Gap>] = &[
    Column::new("topic", "string or null: topic name; null for the metadata", |g| {
        json!((g.partition >= 0).then_some(&g.topic))
    }),
    Column::new("partition", "integer or null: partition", |g| json!((g.partition >= 0).then_some(g.partition))),
    Column::new("first", "integer or null: first lost offset", |g| json!(g.offsets.as_ref().map(|all| all.start()))),
    Column::new("last", "integer or null: last lost offset", |g| json!(g.offsets.as_ref().map(|all| all.end()))),
    Column::new("problem", "string: what is wrong", |g| json!(g.reason)),
];

impl Verb {
    /// Runs the subcommand and returns the exit code.
    pub(crate) fn run(self, ctx: &Ctx) -> u8 {
        match self {
            Verb::Status(args) => {
                perform("backup.status", args.common.settings(), status_schema(), |ui| status(ui, ctx, &args))
            }
            Verb::Now(args) => {
                perform("backup.now", args.common.settings(), OutputSchema::rows(POINT), |ui| now(ui, ctx, &args))
            }
            Verb::Verify(args) => {
                perform("backup.verify", args.common.settings(), OutputSchema::rows(GAPS), |ui| verify(ui, ctx, &args))
            }
            Verb::Reset(args) => {
                perform("backup.reset", args.common.settings(), OutputSchema::rows(POINT), |ui| reset(ui, ctx, &args))
            }
        }
    }
}

fn connect(ui: &mut Ui, ctx: &Ctx, common: &CommonArgs) -> Result<(Kafka, Status), Failure> {
    let mut kafka = ctx.kafka(ui, &common.connect, common.timeout.get())?;
    let status = backup_status(&mut kafka)?.ok_or_else(no_store)?;
    Ok((kafka, status))
}

fn no_store() -> Failure {
    Failure::new("NO_REMOTE_STORE", "the broker has no remote store, or is no kqd of release 0.4.0 or later")
        .hint("set remote.log.storage.url on every node")
}

fn status_schema() -> OutputSchema {
    OutputSchema::sections(&[section("summary", POINT, &[]), section("topics", TOPICS, &[])])
}

fn status(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let (mut kafka, status) = connect(ui, ctx, &args.common)?;
    let problems = fetch_health(&mut kafka)?.remote_problems;
    let names: Vec<String> = kafka.cluster.topics.keys().filter(|name| !name.starts_with("__")).cloned().collect();
    let (logs, failures) = describe_remote_logs(&mut kafka, &names)?;
    failures.iter().for_each(|failure| ui.warn(&failure.message));
    let ends: BTreeMap<_, _> = list_offsets(&mut kafka, &logs.keys().cloned().collect::<Vec<_>>(), LATEST)?;
    let missing = |name: &String| {
        let keys = (0..kafka.cluster.topics.get(name)?.partitions.len() as i32).map(|index| (name.clone(), index));
        keys.map(|key| {
            let log = logs.get(&key)?;
            let end = ends.get(&key)?.as_ref().ok()?.0;
            Some((end - log.remote_end.unwrap_or(0).max(log.start)).max(0))
        })
        .sum()
    };
    let topics: Vec<(String, Option<i64>)> = names.iter().map(|name| (name.clone(), missing(name))).collect();
    ui.sections(&[section("summary", POINT, &[status]), section("topics", TOPICS, &topics)])?;
    match problems.is_empty() {
        true => Ok(()),
        false => Err(Failure { kind: Kind::OverLimit, ..Failure::new("UNHEALTHY", problems.join("; ")) }),
    }
}

fn now(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let status = back_up_now(&mut connect(ui, ctx, &args.common)?.0)?.ok_or_else(no_store)?;
    ui.rows(POINT, &[Status { obstacle: None, ..status }])
}

fn verify(ui: &mut Ui, ctx: &Ctx, args: &VerifyArgs) -> Result<(), Failure> {
    let (mut kafka, _) = connect(ui, ctx, &args.common)?;
    let all = restore::list(&mut kafka)?;
    if let Some(error) = remote_store_error(&mut kafka) {
        ui.warn(error);
    }
    let mut backups = select::backups(&all, args.from.as_deref())?;
    backups.retain(|backup| backup.is_own || args.from.is_some());
    if backups.is_empty() {
        return Err(Failure::new("BACKUP_NOT_FOUND", "this cluster has no backup yet").hint("see `kq backup status`"));
    }
    let mut gaps = Vec::new();
    let mut partitions = Vec::new();
    for backup in backups {
        let findings = inspect_backup(&mut kafka, backup.id)?;
        if findings.point_at.is_none() {
            let reason = format!("backup {} has no restore point", backup.id.to_text());
            gaps.push(Gap { topic: String::new(), partition: -1, offsets: None, reason });
        }
        gaps.extend(findings.gaps);
        let topics = backup.topics.iter().filter(|topic| topic.deleted_at.is_none());
        kafka.refresh(&topics.clone().map(|topic| topic.name.as_str()).collect::<Vec<_>>())?;
        partitions.extend(topics.flat_map(|topic| (0..topic.partitions).map(move |index| (topic, index))));
    }
    let progress = Reporter::progress(&*ui, "checking partitions", partitions.len() as u64);
    for (done, (topic, index)) in (1..).zip(&partitions) {
        kafka.reset_deadline();
        gaps.extend(verify_partition(&mut kafka, topic, *index, args.deep)?);
        progress(done);
    }
    drop(progress);
    ui.rows(GAPS, &gaps)?;
    if gaps.is_empty() {
        ui.note(format!(
            "the uploaded objects of {} partition(s) {}; `kq backup status` shows what is not uploaded",
            partitions.len(),
            if args.deep { "are intact" } else { "exist" }
        ));
        return Ok(());
    }
    let failure = Failure::new("BACKUP_DAMAGED", format!("the backup has {} problem(s)", gaps.len()));
    let hint = "a leader whose disk has the records uploads them again once it can use the store; otherwise put good \
                copies of the objects back";
    Err(Failure { kind: Kind::OverLimit, ..failure }.hint(hint))
}

fn reset(ui: &mut Ui, ctx: &Ctx, args: &ResetArgs) -> Result<(), Failure> {
    let (mut kafka, status) = connect(ui, ctx, &args.common)?;
    ui.warn("records of tiered topics that only the former store has are given up, and consumers skip them");
    if !args.change.dry_run {
        args.change.confirm(ui, "use the configured store?")?;
        kafka.reset_deadline();
        alter_backup(&mut kafka, &AlterBackupRequest { reset_store: true, ..Default::default() })?;
        ui.note("next: kq backup now");
    }
    ui.rows(POINT, &[status])
}
