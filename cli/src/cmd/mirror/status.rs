//! `kq mirror status`.

use super::list::{MIRRORS, seconds};
use crate::args::CommonArgs;
use crate::cmd::Ctx;
use crate::output::{Column, Format, OutputSchema, Section, Ui, printable, section};
use kq_base::collections::SharedSort;
use kq_cli_base::failure::{Failure, Kind};
use kq_cli_base::signal::stop_flag;
use kq_cli_base::time::parse_duration;
use kq_cli_base::wait::Wait;
use kq_client::admin::mirror::find_mirror;
use kq_client::admin::mirror::state::{Finding, Mirror, MirrorPartition, MirrorTopic, Severity};
use kq_client::connection::{Kafka, UNREACHABLE, is_no_response};
use kq_client::procedures::mirror::time_left::LagHistory;
use serde_json::json;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::io::IsTerminal;
use std::time::{Duration, Instant};

const BAR_CHARS: usize = 20;
/// A watch on a terminal shows at most this many rows of each table.
const WATCH_ROWS_MAX: usize = 15;
const CLEAR_SCREEN: &str = "\x1b[H\x1b[2J";

/// Show a mirror's progress, lag and failures; exit with 10 if something is not copied
#[derive(clap::Args, Debug)]
#[command(after_help = "The lag counts offsets, so in compacted and transactional topics it can exceed the number of \
         records. The time left needs --watch.\n\nExamples:\n  kq mirror status old --watch\n  kq mirror status old -t \
         orders --partitions\n  kq mirror status old -o json")]
pub(crate) struct Args {
    /// The mirror's name
    #[arg(value_name = "NAME")]
    name: String,
    /// Show only this topic; can be repeated
    #[arg(short = 't', long = "topic", value_name = "TOPIC")]
    topics: Vec<String>,
    /// Also show each partition
    #[arg(long)]
    partitions: bool,
    /// Repeat until interrupted
    #[arg(long)]
    watch: bool,
    /// Refresh interval for --watch
    #[arg(long, value_name = "TIME", value_parser = parse_duration, default_value = "1s", requires = "watch")]
    interval: Duration,
    #[command(flatten)]
    pub common: CommonArgs,
}

struct TopicRow<'a> {
    topic: &'a MirrorTopic,
    seconds_left: Option<u64>,
}

fn topic_section(rows: &[TopicRow<'_>], has_bars: bool) -> Section {
    let mut columns: [Column<TopicRow<'_>>; 9] = [
        Column::new("topic", "string: topic name", |r| json!(r.topic.name)),
        Column::new(
            "state",
            "string: mirroring, paused, failed, promoting, stopping, stopped, fencing, fenced or truncating",
            |r| json!(r.topic.state),
        ),
        Column::new("partitions", "integer: number of partitions", |r| json!(r.topic.partitions.len())),
        Column::new("percent", "integer or null: the share of the source's offsets that is copied", |r| {
            json!(r.topic.percent())
        }),
        Column::new("lag", "integer or null: offsets left to copy", |r| json!(r.topic.lag())),
        Column::new("lag_s", "number or null: seconds that the slowest partition is behind", |r| {
            seconds(r.topic.lag_ms())
        }),
        Column::new("left_s", "integer or null: estimated seconds until the lag is 0", |r| json!(r.seconds_left)),
        Column::new("contact_s", "number or null: longest time since the source answered a fetch", |r| {
            seconds(r.topic.contact_age_ms())
        }),
        Column::wide("skipped_settings", "list of strings: the source's overrides that are not copied", |r| {
            json!(r.topic.skipped_settings)
        }),
    ];
    if has_bars {
        columns[3] = Column::new("progress", "", |r| json!(r.topic.percent().map(bar)));
    }
    section("topics", &columns, rows)
}

fn bar(percent: i64) -> String {
    let done = usize::try_from(percent).unwrap_or(0).min(100) * BAR_CHARS / 100;
    format!("[{}{}] {percent:>3}%", "=".repeat(done), ".".repeat(BAR_CHARS - done))
}

fn partition_section(topics: &[&MirrorTopic]) -> Section {
    let columns: &[Column<(&str, &MirrorPartition)>] = &[
        Column::new("topic", "string: topic name", |r| json!(r.0)),
        Column::new("partition", "integer: partition index", |r| json!(r.1.index)),
        Column::new("leader", "integer or null: the broker that copies it", |r| json!(r.1.leader)),
        Column::new("source_start", "integer or null: the source's log start offset", |r| {
            json!(r.1.source_start_offset)
        }),
        Column::new("copied", "integer or null: everything below this offset is copied", |r| json!(r.1.copied_offset)),
        Column::new("source_end", "integer or null: the source's high watermark at the last contact", |r| {
            json!(r.1.source_end_offset)
        }),
        Column::new("lag", "integer or null: offsets left to copy", |r| json!(r.1.lag())),
        Column::new("lag_s", "number or null: seconds that the copy is behind", |r| seconds(r.1.lag_ms)),
        Column::new("contact_s", "number or null: seconds since the source answered a fetch", |r| {
            seconds(r.1.contact_age_ms)
        }),
    ];
    let mut rows = Vec::new();
    for topic in topics {
        rows.extend(topic.partitions.iter().map(|partition| (topic.name.as_str(), partition)));
    }
    section("partitions", columns, &rows)
}

const PROBLEMS: &[Column<Finding>] = &[
    Column::new("severity", "string: failed (until resumed), delayed (retried) or warning", |f| {
        json!(f.severity.name())
    }),
    Column::new("topic", "string or null: null for the whole mirror", |f| json!(f.topic)),
    Column::new("partitions", "list of integers: empty for the whole topic", |f| json!(f.partitions)),
    Column::new("reason", "string: the reason", |f| json!(f.reason)),
];

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::sections(&[
        section("mirror", MIRRORS, &[]),
        topic_section(&[], false),
        partition_section(&[]),
        section("problems", PROBLEMS, &[]),
    ])
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    if args.watch && matches!(ui.format(), Format::Json | Format::Yaml) {
        return Err(Failure::usage("--watch does not support JSON or YAML output")
            .hint("use -o tsv, or run the command repeatedly"));
    }
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    let mirror = find_mirror(&mut kafka, &args.name)?;
    if args.watch {
        return watch(ui, &mut kafka, args, &mirror);
    }
    show(ui, args, &mirror, &mut Histories::default(), usize::MAX)?;
    let findings = mirror.findings(&mirror.select(&args.topics)?);
    match findings.iter().filter(|finding| finding.severity != Severity::Warning).count() {
        0 => Ok(()),
        count => {
            let message = format!("mirror {} has {count} problem(s)", mirror.name);
            Err(Failure { kind: Kind::OverLimit, ..Failure::new("MIRROR_UNHEALTHY", message) })
        }
    }
}

#[derive(Default)]
struct Histories {
    total: LagHistory,
    topics: BTreeMap<String, LagHistory>,
}

fn watch(ui: &mut Ui, kafka: &mut Kafka, args: &Args, first: &Mirror) -> Result<(), Failure> {
    let interrupted = stop_flag()?;
    let redraws = ui.is_for_people() && std::io::stdout().is_terminal();
    let mut histories = Histories::default();
    let mut draw = |ui: &mut Ui, mirror: &Mirror| {
        if redraws {
            ui.text(CLEAR_SCREEN)?;
        }
        show(ui, args, mirror, &mut histories, if redraws { WATCH_ROWS_MAX } else { usize::MAX })?;
        if ui.is_for_people() && !redraws {
            ui.text("\n")?;
        }
        ui.flush()
    };
    draw(ui, first)?;
    let wait = Wait::every(args.interval).stop_on(&interrupted);
    loop {
        wait.pause();
        if wait.is_interrupted() {
            return Err(Failure::stopped_watching());
        }
        kafka.reset_deadline();
        match find_mirror(kafka, &args.name) {
            Ok(mirror) => draw(ui, &mirror)?,
            Err(failure) if is_no_response(&failure) || failure.code == UNREACHABLE => {
                ui.warn(format!("{failure}; retrying"));
            }
            Err(failure) => return Err(failure),
        }
    }
}

/// A line for each topic setting that does not follow the source, with up to `names_max` of its topics.
fn unfollowed_settings(topics: &[&MirrorTopic], names_max: usize) -> Vec<String> {
    let mut by_setting: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for topic in topics.iter().filter(|topic| !topic.is_stopped()) {
        for setting in &topic.skipped_settings {
            by_setting.entry(setting.as_str()).or_default().push(topic.name.as_str());
        }
    }

    let mut lines = Vec::new();
    for (setting, mut names) in by_setting {
        let count = names.len();
        names.truncate(names_max);
        lines.push(format!("warning: {setting} does not follow the source in {count} topic(s): {}", names.join(", ")));
    }
    lines
}

/// Prints the status. If there are more than `rows_max` topics, those with an unknown or the largest lag are shown.
fn show(ui: &mut Ui, args: &Args, mirror: &Mirror, histories: &mut Histories, rows_max: usize) -> Result<(), Failure> {
    let now = Instant::now();
    let topics = mirror.select(&args.topics)?;
    let mut rows = Vec::new();
    for &topic in &topics {
        let history = histories.topics.entry(topic.name.clone()).or_default();
        rows.push(TopicRow { topic, seconds_left: history.seconds_left(now, topic.lag()) });
    }
    if rows.len() > rows_max {
        rows.shared_sort_by_key(|row| Reverse(row.topic.lag().unwrap_or(i64::MAX)));
    }
    let findings = mirror.findings(&topics);
    let mut sections =
        vec![section("mirror", MIRRORS, std::slice::from_ref(mirror)), topic_section(&rows, ui.is_for_people())];
    if args.partitions {
        sections.push(partition_section(&topics));
    }
    if !ui.is_for_people() {
        sections.push(section("problems", PROBLEMS, &findings));
        return ui.sections(&sections);
    }
    let lengths = sections.iter().map(|section| section.rows.len()).chain([findings.len()]);
    let hidden: usize = lengths.map(|length| length.saturating_sub(rows_max)).sum();
    sections.iter_mut().for_each(|section| section.rows.truncate(rows_max));
    ui.sections(&sections)?;
    let age = |ms: Option<i64>| ms.map_or("never".to_owned(), |ms| format!("{} s ago", seconds(Some(ms))));
    let mut lines = Vec::new();
    if let Some(note) = mirror.reversal_note() {
        lines.push(format!("{}: {note}", mirror.state));
    } else if !mirror.is_stopped() {
        let topics = age(mirror.topic_sync_age_ms);
        let groups = age(mirror.group_sync_age_ms);
        lines.push(format!("last sync: topics {topics}, group offsets {groups}"));
    }
    let left = histories.total.seconds_left(now, mirror.lag()).filter(|left| *left > 0);
    lines.extend(left.map(|left| format!("time left: {}:{:02}:{:02}", left / 3600, left / 60 % 60, left % 60)));
    lines.extend(mirror.promotion_step.iter().map(|step| format!("promotion: {step}")));
    lines.extend(findings.iter().take(rows_max).map(|f| format!("{}: {}", f.severity.name(), f.text())));
    lines.extend(unfollowed_settings(&topics, rows_max));
    lines.extend((hidden > 0).then(|| format!("{hidden} more rows are shown without --watch")));
    for (index, line) in lines.iter().enumerate() {
        ui.text(&format!("{}{}\n", if index == 0 { "\n" } else { "" }, printable(line)))?;
    }
    ui.flush()
}
