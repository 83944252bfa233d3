//! `kq topic list`.

use crate::args::CommonArgs;
use crate::cmd::Ctx;
use crate::output::{Column, Format, OutputSchema, Ui};
use kq::client::Topic;
use kq_cli_base::failure::Failure;
use kq_cli_base::time::{format_time, now_ms, parse_duration};
use kq_client::admin::moves::{moves_if_under_replicated, under_replicated};
use kq_client::admin::topics::select::full_match_regex;
use kq_client::connection::Kafka;
use kq_client::procedures::retention::storage::leader_bytes;
use kq_client::procedures::usage::{Query, Usage, topic_usage};
use serde_json::json;
use std::time::Duration;

/// List topics
#[derive(clap::Args, Debug)]
#[command(
    after_help = "Examples:\n  kq topic list\n  kq topic list -d -r 'orders-.*'\n  kq topic list --unused 30d\n  \
        kq topic list -o tsv | cut -f1"
)]
pub(crate) struct Args {
    /// Also show replica health, topic ids and sizes
    #[arg(short = 'd', long)]
    detailed: bool,
    /// Include internal topics
    #[arg(short = 'i', long)]
    internal: bool,
    /// Only topics whose full name matches this regex
    #[arg(short = 'r', long, value_name = "RE")]
    regex: Option<String>,
    /// Only topics that no client has written or read for this long, and those for which that is unknown (preview)
    #[arg(long, value_name = "TIME", value_parser = parse_duration, conflicts_with_all = ["detailed", "internal"])]
    unused: Option<Duration>,
    #[command(flatten)]
    pub common: CommonArgs,
}

struct Row {
    topic: Topic,
    under_replicated: usize,
    leader_bytes: Option<i64>,
}

const COLUMNS: &[Column<Row>] = &[
    Column::new("topic", "string: topic name", |r| json!(r.topic.name)),
    Column::new("partitions", "integer: number of partitions", |r| json!(r.topic.partitions.len())),
    Column::new("replication_factor", "integer: number of replicas of partition 0", |r| {
        json!(replication_factor(&r.topic))
    }),
    Column::wide("under_replicated", "integer: partitions with out-of-sync replicas", |r| json!(r.under_replicated)),
    Column::wide("leaderless", "integer: partitions without a leader", |r| {
        json!(r.topic.partitions.iter().filter(|p| p.leader.is_none()).count())
    }),
    Column::wide("internal", "boolean: whether this is an internal topic", |r| json!(r.topic.internal)),
    Column::wide("id", "string: topic id, which never changes", |r| json!(r.topic.id.to_text())),
    Column::wide("leader_size_bytes", "integer or null: size on the leaders' disks", |r| json!(r.leader_bytes)),
];

// The verdict comes first, so that a script cannot take an unknown topic for an unused one without reading it.
const UNUSED: &[Column<Usage>] = &[
    Column::new("usage", "string: unused, or unknown", |r| {
        json!(if r.why_unknown.is_some() { "unknown" } else { "unused" })
    }),
    Column::new("topic", "string: topic name", |r| json!(r.topic)),
    Column::new("last_used", "string or null: the last known write or read", |r| {
        json!(r.used_ms_ago.map(|ms| format_time(now_ms() - ms)))
    }),
    Column::new("idle_seconds", "integer: the time for which it has certainly not been used", |r| {
        json!(r.idle_ms / 1000)
    }),
    Column::new("reason", "string or null: why its use is unknown", |r| json!(r.why_unknown)),
];

/// Returns the replica count of the first partition.
pub(crate) fn replication_factor(topic: &Topic) -> usize {
    topic.partitions.first().map_or(0, |partition| partition.replicas.len())
}

pub(crate) fn schema(args: &Args) -> OutputSchema {
    if args.unused.is_some() { OutputSchema::rows(UNUSED) } else { OutputSchema::rows(COLUMNS) }
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    if args.detailed {
        ui.widen();
    }
    let regex = args.regex.as_deref().map(full_match_regex).transpose()?;
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    kafka.refresh_all()?;
    let shown = |topic: &&Topic| {
        (args.internal || !topic.internal) && regex.as_ref().is_none_or(|regex| regex.is_match(&topic.name))
    };
    if let Some(period) = args.unused {
        let names: Vec<String> = kafka.cluster.topics.values().filter(shown).map(|topic| topic.name.clone()).collect();
        return list_unused(ui, &mut kafka, &names, period);
    }
    let row = |topic: &Topic| Row { topic: topic.clone(), under_replicated: 0, leader_bytes: None };
    let mut rows: Vec<Row> = kafka.cluster.topics.values().filter(shown).map(row).collect();
    if ui.format() != Format::Table {
        add_details(ui, &mut kafka, &mut rows);
    }
    ui.rows(COLUMNS, &rows)?;
    if rows.is_empty() && ui.is_for_people() {
        let none =
            if regex.is_some() { "no topic matches" } else { "no topics; create one with `kq topic create NAME`" };
        ui.note(none);
    }
    Ok(())
}

/// Fills in the columns that need more requests, and that the default table omits.
fn add_details(ui: &Ui, kafka: &mut Kafka, rows: &mut [Row]) {
    let moves = moves_if_under_replicated(kafka);
    let topics: Vec<&Topic> = rows.iter().map(|row| &row.topic).collect();
    let mut failures = Vec::new();
    let sizes = leader_bytes(kafka, &topics, &mut failures);
    for (row, bytes) in rows.iter_mut().zip(sizes) {
        row.under_replicated = under_replicated(&row.topic, &moves);
        row.leader_bytes = bytes;
    }
    if let Some(failure) = failures.first() {
        let doubt = if failure.is_authorization() { "" } else { ", and the partitions' health may be out of date" };
        ui.warn(format!("some sizes are unknown{doubt}: {}", failure.message));
    }
}

fn list_unused(ui: &mut Ui, kafka: &mut Kafka, names: &[String], period: Duration) -> Result<(), Failure> {
    let query = Query { period, timeout: Duration::MAX, will_resume: &|_| false };
    let report = topic_usage(kafka, names, &query)?;
    let mut rows = Vec::new();
    for usage in report.topics.into_values().filter(|usage| usage.activity.is_none()) {
        match usage.reasons() {
            Some(reasons) => ui.note(format!("topic {} is not listed: {reasons}", usage.topic)),
            None => rows.push(usage),
        }
    }
    ui.rows(UNUSED, &rows)?;
    if rows.is_empty() && ui.is_for_people() {
        ui.note("no topic has been unused for that long");
    }
    Ok(())
}
