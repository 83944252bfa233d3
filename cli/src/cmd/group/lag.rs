//! `kq group lag`.

use crate::args::CommonArgs;
use crate::cmd::Ctx;
use crate::output::{Column, Format, OutputSchema, Ui};
use clap::ValueEnum;
use kq_cli_base::failure::{Failure, Kind};
use kq_cli_base::signal::stop_flag_on;
use kq_cli_base::time::{format_age, parse_duration};
use kq_cli_base::wait::{self, PauseEnd};
use kq_client::admin::groups::lag::{LagSummary, by_topic, first_unknown_lag, sum, uncommitted_notice};
use kq_client::admin::groups::lag_time::{LagTime, add_times, retention_warnings};
use kq_client::admin::groups::positions::{GroupOffsets, PartitionLag, fetch_group_offsets, named_or_all};
use kq_client::connection::Kafka;
use serde_json::json;
use signal_hook::consts::SIGINT;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// How rows are grouped.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
enum By {
    /// One row per group
    Group,
    /// One row per group and topic
    Topic,
    /// One row per group and partition
    Partition,
}

/// Show the lag of groups in records and seconds; exit with 10 if it exceeds a limit
#[derive(clap::Args, Debug)]
#[command(after_help = "A partition of the group's topics that has no committed offset counts with all of its \
         records. The lag of a share group is the number of records that are neither acknowledged nor \
         archived. The lag in seconds is the age of the oldest record that a group has not processed, by \
                        that record's timestamp.\n\nExamples:\n  kq group lag\n  kq group lag billing --by partition\n  kq group lag billing \
         --max-lag 1000 || page-someone\n  kq group lag --max-age 10m\n  kq group lag --watch")]
pub(crate) struct Args {
    /// Group ids [default: all groups]
    #[arg(value_name = "GROUP")]
    groups: Vec<String>,
    /// Show one row per group, topic or partition
    #[arg(long, value_name = "WHAT", value_enum, default_value = "group", hide_possible_values = true)]
    by: By,
    /// Exit with 10 if the lag in any row exceeds N
    #[arg(long, value_name = "N")]
    max_lag: Option<i64>,
    /// Exit with 10 if the oldest unprocessed record in any row is older than this
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    max_age: Option<Duration>,
    /// Repeat until interrupted or until a limit is exceeded
    #[arg(long)]
    watch: bool,
    /// Refresh interval for --watch
    #[arg(long, value_name = "TIME", value_parser = parse_duration, default_value = "2s", requires = "watch")]
    interval: Duration,
    #[command(flatten)]
    pub common: CommonArgs,
}

/// How long the lag in seconds may delay the output.
const TIMES_TIMEOUT: Duration = Duration::from_secs(15);

const SECONDS: &str = "integer or null: age of the oldest record that is not processed";
const RETENTION: &str = "integer or null: how close retention is to that record; at 100 it may be deleted";

const GROUPS: &[Column<LagSummary>] = &[
    Column::new("group", "string: group id", |s| json!(s.group)),
    Column::new("state", "string: Stable, Empty, …", |s| json!(s.state)),
    Column::new("members", "integer: number of members", |s| json!(s.members)),
    Column::new("partitions", "integer: partitions that are assigned, or have a committed offset or lag", |s| {
        json!(s.partitions)
    }),
    Column::new(
        "lag",
        "integer or null: total lag of all partitions; null while it is unknown what the members read",
        |s| json!(Some(s.lag).filter(|_| !s.is_unknown)),
    ),
    Column::new("max_lag", "integer or null: largest lag of a single partition", |s| {
        json!(Some(s.max_lag).filter(|_| !s.is_unknown))
    }),
    Column::wide("uncommitted", "integer: partitions without a committed offset or a known log end offset", |s| {
        json!(s.uncommitted)
    }),
    Column::new("lag_seconds", SECONDS, |s| seconds(s.time)),
    Column::wide("retention_percent", RETENTION, |s| json!(s.time.map(LagTime::retention_percent))),
];

const TOPICS: &[Column<LagSummary>] = &[
    Column::new("group", "string: group id", |s| json!(s.group)),
    Column::new("topic", "string: topic name", |s| json!(s.topic)),
    Column::new("members", "integer: number of members that consume the topic", |s| json!(s.members)),
    Column::new("partitions", "integer: partitions that are assigned, or have a committed offset or lag", |s| {
        json!(s.partitions)
    }),
    Column::new("lag", "integer: total lag of all partitions", |s| json!(s.lag)),
    Column::new("max_lag", "integer: largest lag of a single partition", |s| json!(s.max_lag)),
    Column::wide("uncommitted", "integer: partitions without a committed offset or a known log end offset", |s| {
        json!(s.uncommitted)
    }),
    Column::new("lag_seconds", SECONDS, |s| seconds(s.time)),
    Column::wide("retention_percent", RETENTION, |s| json!(s.time.map(LagTime::retention_percent))),
];

const PARTITIONS: &[Column<PartitionLag>] = &[
    Column::new("group", "string: group id", |l| json!(l.group)),
    Column::new("topic", "string: topic name", |l| json!(l.partition.as_ref().map(|(topic, _)| topic))),
    Column::new("partition", "integer: partition index", |l| json!(l.partition.as_ref().map(|(_, index)| index))),
    Column::new("current_offset", "integer or null: committed offset, or start offset of a share group", |l| {
        json!(l.committed.as_ref().map(|committed| committed.offset))
    }),
    Column::new("log_end_offset", "integer or null: the offset after the last record", |l| json!(l.end)),
    Column::new("lag", "integer or null: records left to read", |l| json!(l.lag())),
    Column::new("lag_seconds", SECONDS, |l| seconds(l.time)),
    Column::wide("retention_percent", RETENTION, |l| json!(l.time.map(LagTime::retention_percent))),
];

/// TSV is read by position, so it has the two columns of the lag in seconds only with `--max-age`.
fn columns<T>(ui: &Ui, args: &Args, all: &'static [Column<T>]) -> &'static [Column<T>] {
    if ui.format() == Format::Tsv && args.max_age.is_none() { &all[..all.len() - 2] } else { all }
}

fn seconds(time: Option<LagTime>) -> serde_json::Value {
    json!(time.and_then(|time| time.age_ms).map(|ms| ms / 1000))
}

pub(crate) fn schema(args: &Args) -> OutputSchema {
    match args.by {
        By::Group => OutputSchema::rows(GROUPS),
        By::Topic => OutputSchema::rows(TOPICS),
        By::Partition => OutputSchema::rows(PARTITIONS),
    }
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    if !args.watch {
        let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
        return once(ui, &mut kafka, args);
    }
    if matches!(ui.format(), Format::Json | Format::Yaml) {
        return Err(Failure::usage("--watch does not support JSON or YAML output")
            .hint("use -o tsv, or run the command repeatedly"));
    }
    let interrupted = stop_flag_on(&[SIGINT])?;
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    loop {
        let next = Instant::now() + args.interval;
        kafka.set_deadline(Instant::now() + kafka.settings().timeout);
        once(ui, &mut kafka, args)?;
        ui.flush()?;
        if wait::pause_unless(&interrupted, next.saturating_duration_since(Instant::now())) == PauseEnd::Interrupted {
            return Err(Failure::stopped_watching());
        }
        if ui.is_for_people() {
            ui.text("\n")?;
        }
    }
}

/// Fetches and prints the lag once. Exceeding the limit is reported after all rows are printed.
fn once(ui: &mut Ui, kafka: &mut Kafka, args: &Args) -> Result<(), Failure> {
    let groups = named_or_all(kafka, &args.groups)?;
    let mut failures = Vec::new();
    let mut group_offsets = fetch_group_offsets(kafka, &groups, &mut failures)?;
    let unknown_time = add_times(kafka, &mut group_offsets, TIMES_TIMEOUT.min(kafka.settings().timeout));
    let warnings: Vec<String> = group_offsets.iter().flat_map(retention_warnings).collect();
    let times = || group_offsets.iter().map(|offsets| sum(offsets).time);
    let is_estimate = times().any(|time| time.is_some_and(|time| time.is_estimate));
    let lacks_age =
        group_offsets.iter().map(sum).any(|sum| !sum.is_unknown && sum.time.is_none_or(|time| time.age_ms.is_none()));
    // A group that was asked for by name is expected to read something, even while it has no members.
    let is_blank = |offsets: &&GroupOffsets| {
        (sum(offsets).is_unknown && !offsets.described.is_inactive())
            || (!args.groups.is_empty() && offsets.has_unknown_topics())
    };
    let blank = group_offsets.iter().find(is_blank).map(|offsets| offsets.described.group.clone());
    let unknown = first_unknown_lag(kafka, &group_offsets);
    let notice = uncommitted_notice(group_offsets.iter().flat_map(|offsets| &offsets.partitions));
    let none = group_offsets.is_empty() && !args.groups.is_empty() && ui.is_for_people();
    let over = if none { Vec::new() } else { show(ui, args, group_offsets)? };
    if let Some(notice) = notice.filter(|_| ui.is_for_people()) {
        ui.note(notice);
    }
    if is_estimate && ui.is_for_people() {
        ui.note("the age of records that are only in the remote store is an estimate");
    }
    warnings.iter().for_each(|warning| ui.warn(warning));
    unknown_time.iter().for_each(|failure| ui.warn(format!("some lag in seconds is unknown: {}", failure.message)));
    Failure::of_many(failures, groups.len())?;
    match over.first() {
        None => {
            let leaderless = unknown.map(|(topic, partition)| {
                let message = format!(
                    "the log end offset of topic {topic}, partition {partition} is unknown: its leader is unavailable"
                );
                Failure::new("LEADER_NOT_AVAILABLE", message)
                    .hint("run `kq cluster health` to see which brokers are down")
            });
            let blank = blank.map(|group| {
                Failure::new(
                    "LAG_UNKNOWN",
                    format!("the lag of group {group} is unknown: it has no offsets and no assignment"),
                )
                .hint("if this lasts, its consumers fail before their first commit; see `kq group describe`")
            });
            let is_check = !args.watch && (args.max_lag.is_some() || args.max_age.is_some());
            match leaderless.or(blank) {
                // A lag that is unknown must not pass a limit.
                Some(failure) if is_check => Err(failure),
                Some(failure) => {
                    ui.warn(failure.message);
                    Ok(())
                }
                None if is_check && lacks_age && args.max_age.is_some() => Err(Failure::new(
                    "LAG_UNKNOWN",
                    "--max-age cannot be checked, because some lag in seconds is unknown",
                )
                .hint("`kq group lag --by partition` shows where")),
                None => Ok(()),
            }
        }
        Some((what, excess)) => {
            let more = if over.len() > 1 { format!(", and {} more", over.len() - 1) } else { String::new() };
            let message = format!("{what} is {excess}{more}");
            Err(Failure { kind: Kind::OverLimit, ..Failure::new("MAX_LAG_EXCEEDED", message) }
                .hint("run `kq group describe --only-lag` to see which partitions lag"))
        }
    }
}

/// Prints the rows and returns those that exceed the limit.
fn show(ui: &mut Ui, args: &Args, group_offsets: Vec<GroupOffsets>) -> Result<Vec<(String, String)>, Failure> {
    let mut over: BTreeMap<String, String> = BTreeMap::new();
    let mut check = |what: String, lag: i64, time: Option<LagTime>| {
        let age_limit_ms = args.max_age.map(|age| i64::try_from(age.as_millis()).unwrap_or(i64::MAX));
        if let Some(limit) = args.max_lag.filter(|limit| lag > *limit) {
            over.insert(what, format!("{lag} records behind (limit {limit})"));
        } else if let Some((age, limit)) =
            time.and_then(|time| time.age_ms).zip(age_limit_ms).filter(|(age, limit)| age > limit)
        {
            over.insert(what, format!("{} behind (limit {})", format_age(age), format_age(limit)));
        }
    };
    match args.by {
        By::Group => {
            let sums: Vec<LagSummary> = group_offsets.iter().map(sum).collect();
            sums.iter().for_each(|sum| check(format!("group {}", sum.group), sum.lag, sum.time));
            ui.rows(columns(ui, args, GROUPS), &sums)?;
        }
        By::Topic => {
            let sums: Vec<LagSummary> = group_offsets.iter().flat_map(by_topic).collect();
            for sum in &sums {
                check(
                    format!("group {} in topic {}", sum.group, sum.topic.as_deref().unwrap_or_default()),
                    sum.lag,
                    sum.time,
                );
            }
            ui.rows(columns(ui, args, TOPICS), &sums)?;
        }
        By::Partition => {
            let lines = group_offsets.into_iter().flat_map(|offsets| offsets.partitions);
            let lines: Vec<PartitionLag> = lines.filter(|line| line.partition.is_some()).collect();
            for line in &lines {
                if let (Some((topic, partition)), Some(lag)) = (&line.partition, line.lag()) {
                    check(format!("group {} in topic {topic}, partition {partition}", line.group), lag, line.time);
                }
            }
            ui.rows(columns(ui, args, PARTITIONS), &lines)?;
        }
    }
    Ok(over.into_iter().collect())
}
