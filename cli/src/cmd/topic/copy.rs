//! `kq topic copy`.

use crate::args::{ChangeArgs, CommonArgs, DataLossArgs, RegistryArgs};
use crate::cmd::Ctx;
use crate::output::{Column, OutputSchema, Ui};
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_cli_base::loss::LossKind;
use kq_cli_base::report::Reporter;
use kq_cli_base::safety::Safety;
use kq_cli_base::shell::quoted;
use kq_cli_base::signal::graceful_stop_flag_on;
use kq_cli_base::time::now_ms;
use kq_cli_base::units::format_size;
use kq_client::admin::topics::select::suggest_topic;
use kq_client::connection::profile::Profiles;
use kq_client::connection::{Kafka, SettingSources, Settings, URL_SETTING};
use kq_client::procedures::topics::copy::{
    Concerns, Progress, Ranges, Resumption, Sample, Side, Target, check, find_loss, transfer,
};
use kq_client::records::consumer::range::Range;
use kq_client::records::offsets::select_partitions;
use kq_fleet::addressing::cluster_label;
use serde_json::json;
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use std::path::PathBuf;

const RESUME: &str = "--resume=";

/// Copy a topic's committed records to another topic, in this cluster or another
#[derive(clap::Args, Debug)]
#[command(
    after_help = "Records keep their partitions, order, keys, values, headers and timestamps, but get new offsets. A \
    missing target is created. An interrupted copy prints the command that continues it.\n\nExamples:\n  kq topic copy orders \
    orders-copy\n  kq topic copy orders today --range -24h --dry-run\n  kq topic copy orders orders --to-cluster staging \
    --max-rate 10M"
)]
pub(crate) struct Args {
    /// The topic to read
    #[arg(value_name = "SOURCE")]
    source: String,
    /// The topic to write
    #[arg(value_name = "TARGET")]
    target: String,
    /// Start position, or a range A:B without B itself: beginning, end, an offset, -1h, a date
    #[arg(long, value_name = "PLACE", allow_hyphen_values = true, default_value = "beginning:end")]
    range: String,
    /// Only these partitions
    #[arg(short = 'p', long = "partition", value_name = "P", value_delimiter = ',')]
    partitions: Vec<i32>,
    /// Copy at most this many bytes per second, before compression
    #[arg(long, value_name = "BYTES", value_parser = clap::value_parser!(u64).range(1..))]
    max_rate: Option<u64>,
    /// The offsets that an interrupted copy has left, in place of --range and --partition
    #[arg(long, value_name = "P:FROM-TO,…", value_parser = parse_resumption, require_equals = true)]
    resume: Option<Resumption>,
    #[command(flatten)]
    change: ChangeArgs,
    #[command(flatten)]
    loss: DataLossArgs,
    /// Bootstrap servers of the target's cluster [default: the source's cluster]
    #[arg(long, value_name = "HOST:PORT", help_heading = "Target cluster")]
    to: Option<String>,
    /// Profile of the target's cluster
    #[arg(long, value_name = "NAME", help_heading = "Target cluster")]
    to_cluster: Option<String>,
    /// Client settings for the target's cluster, as a properties file
    #[arg(long, value_name = "FILE", help_heading = "Target cluster")]
    to_config: Option<PathBuf>,
    /// Schema registry of the target's cluster, to compare schema IDs with
    #[arg(long, value_name = "URL", help_heading = "Target cluster")]
    to_registry: Option<String>,
    #[command(flatten)]
    registry: RegistryArgs,
    #[command(flatten)]
    pub common: CommonArgs,
}

struct Row {
    partition: i32,
    start: i64,
    end: i64,
    records: Option<u64>,
}

const COLUMNS: &[Column<Row>] = &[
    Column::new("partition", "integer: the source's partition", |r| json!(r.partition)),
    Column::new("start", "integer: the first offset to copy", |r| json!(r.start)),
    Column::new("end", "integer: the offset after the last one to copy", |r| json!(r.end)),
    Column::new("records", "integer or null: the records that were copied; null with --dry-run", |r| json!(r.records)),
];

fn parse_resumption(text: &str) -> Result<Resumption, String> {
    let Some((ranges, end)) = text.split_once('@') else {
        return Ok(Resumption { ranges: parse_ranges(text)?, target_end: None });
    };
    let end = end.parse::<u64>().ok().and_then(|end| i64::try_from(end).ok()).ok_or("expected a number after the @")?;
    Ok(Resumption { ranges: parse_ranges(ranges)?, target_end: Some(end) })
}

fn parse_ranges(text: &str) -> Result<Ranges, String> {
    let parse = |item: &str| {
        let (partition, offsets) = item.split_once(':')?;
        let (start, end) = offsets.split_once('-')?;
        Some((partition.parse().ok()?, start.parse().ok()?..end.parse().ok()?))
    };
    let ranges = text.split(',').map(|item| parse(item).filter(|(_, range)| range.start <= range.end));
    let ranges = ranges.collect::<Option<Ranges>>().filter(|ranges| ranges.len() == text.split(',').count());
    ranges.ok_or_else(|| "expected one PARTITION:FROM-TO for each partition, as in 0:120-300,1:0-80".to_owned())
}

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(COLUMNS)
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let range = Range::parse(&args.range, now_ms()).map_err(|why| Failure::usage(format!("--range: {why}")))?;
    let connect = args.registry.add_to(args.common.connect.clone());
    // Questions and plans name the first cluster that is reported, which must be the one that changes.
    let other_cluster = target_settings(ui, args)?;
    other_cluster.iter().for_each(|settings| ui.set_cluster(&cluster_label(settings)));
    let kafka = ctx.kafka(ui, &connect, args.common.timeout.get())?;
    let settings = other_cluster.unwrap_or_else(|| kafka.settings().clone());
    let mut target = Side { kafka: Kafka::new(settings), topic: args.target.clone() };
    let mut source = Side { kafka, topic: args.source.clone() };
    require_source(&mut source)?;
    target.kafka.reset_deadline();
    target.kafka.refresh(&[&target.topic])?;
    refuse_own_topics(&source, &target)?;

    let ranges = select(ui, args, &mut source, range)?;
    let found = Target::find(&mut source, &mut target, &*ui)?;
    let resumed = args.resume.as_ref();
    let sample = Sample::read(&mut source, &ranges)?;
    let concerns = check(&mut source, &target, &found, &ranges, &sample, resumed);
    agree(ui, args, &found, &concerns)?;
    if args.change.dry_run {
        let verb = if found.is_new { "would be created" } else { "exists" };
        ui.note(format!("dry run: nothing was changed; {} {verb}", target.topic));
        return show(ui, &ranges, None);
    }

    found.ensure(&mut target)?;
    if found.is_new {
        ui.note(format!("created topic {}", target.topic));
    }
    let stop = graceful_stop_flag_on(&[SIGINT, SIGTERM, SIGHUP])?;
    let mut progress = Progress::new(ranges.clone());
    let result = transfer((&mut source, &mut target), &found, &*ui, (args.max_rate, &stop), &mut progress);
    let shown = show(ui, &ranges, Some(&progress)).and_then(|()| ui.flush());
    let records: u64 = progress.records.values().sum();
    ui.note(format!("copied {records} record(s), {}, to {}", format_size(progress.bytes), target.topic));
    result.map_err(|failure| with_continuation(failure, &found, &progress))?;

    // Later records may raise concerns that the first ones did not.
    let risks = check(&mut source, &target, &found, &ranges, &progress.seen, resumed).risks;
    risks.iter().filter(|risk| !concerns.risks.contains(risk)).for_each(|risk| ui.warn(risk));
    match Safety::of("the target still has all copied records", find_loss(&mut target, &found)) {
        Safety::Unsafe(loss) if !concerns.expects_deletion => return Err(loss),
        safety => safety.advise(ui),
    }
    shown
}

fn require_source(source: &mut Side) -> Result<(), Failure> {
    match source.kafka.require_topics(&[&source.topic]) {
        Err(failure) if failure.is(ErrorCode::UnknownTopicOrPartition) => {
            let similar = suggest_topic(&mut source.kafka, &source.topic)?;
            Err(failure.hint(similar.unwrap_or_else(|| "run `kq topic list` to see the existing topics".to_owned())))
        }
        result => result,
    }
}

/// `None` if the target is in the source's cluster. The source's login is never sent to another one.
fn target_settings(ui: &Ui, args: &Args) -> Result<Option<Settings>, Failure> {
    if args.to.is_none() && args.to_cluster.is_none() && args.to_config.is_none() {
        return Ok(None);
    }
    let sources = SettingSources {
        bootstrap_server: args.to.clone(),
        cluster: args.to_cluster.clone(),
        settings: args.to_registry.iter().map(|urls| format!("{URL_SETTING}={urls}")).collect(),
        command_config: args.to_config.clone(),
    };
    let profiles = if args.to_cluster.is_some() { Profiles::load()? } else { Profiles::default() };
    let settings = Settings::resolve(&sources, args.common.timeout.get(), &profiles).map_err(|failure| {
        let message = failure.message.replacen("--command-config", "--to-config", 1).replacen("flag -b", "--to", 1);
        Failure { message, ..failure }
    })?;
    let origin = settings.all.get(kq_config::declared!(Client, "bootstrap.servers"));
    if origin.is_none_or(|origin| origin.from.starts_with("env ")) {
        return Err(Failure::usage("the target's cluster has no address").hint("add --to HOST:PORT"));
    }
    settings.warnings.iter().for_each(|warning| ui.warn(warning));
    Ok(Some(settings))
}

fn refuse_own_topics(source: &Side, target: &Side) -> Result<(), Failure> {
    if source.topic == target.topic && source.kafka.cluster.id == target.kafka.cluster.id {
        let failure = Failure::usage(format!("topic {} cannot be copied onto itself", source.topic));
        return Err(failure.hint("name another target, or its cluster with --to"));
    }
    if kq::mirror::is_internal_topic(&target.topic) {
        return Err(Failure::usage(format!("{} is an internal topic, so it cannot be the target", target.topic)));
    }
    Ok(())
}

fn select(ui: &Ui, args: &Args, source: &mut Side, range: Range) -> Result<Ranges, Failure> {
    let named = args.resume.as_ref().map_or_else(|| args.partitions.clone(), |it| it.ranges.keys().copied().collect());
    let partitions: Vec<i32> =
        select_partitions(&source.kafka, &source.topic, &named)?.iter().map(|key| key.1).collect();
    if let Some(Resumption { ranges, .. }) = &args.resume {
        return source.require(ranges).map(|()| ranges.clone());
    }
    let (ranges, held_back) = source.resolve(&partitions, range)?;
    if held_back > 0 {
        ui.warn(format!("the last {held_back} offset(s) are not copied, because a transaction is still open"));
    } else if ranges.values().all(|offsets| offsets.is_empty()) {
        ui.warn(format!("{} has no records in the range {}", source.topic, args.range));
    }
    Ok(ranges)
}

fn agree(ui: &Ui, args: &Args, found: &Target, concerns: &Concerns) -> Result<(), Failure> {
    if !concerns.obstacles.is_empty() {
        let failure =
            Failure::refusal("COPY_REFUSED", format!("{} would reject records, so nothing was copied", args.target));
        let hint = match found.is_new {
            true => "it would get the source's settings, so create it first with `kq topic create`",
            false => "change its settings with `kq config set topic`, or copy to another topic",
        };
        return Err(Failure { causes: concerns.obstacles.clone(), ..failure }.hint(hint));
    }
    let accepts_risks = args.change.yes || args.loss.allow_data_loss;
    ui.accept(
        concerns.losses(&args.target),
        &args.loss.consent(args.change.dry_run).with(LossKind::Doubt, accepts_risks),
    )
}

fn show(ui: &mut Ui, ranges: &Ranges, progress: Option<&Progress>) -> Result<(), Failure> {
    let rows = ranges.iter().map(|(partition, range)| Row {
        partition: *partition,
        start: range.start,
        end: range.end,
        records: progress.map(|progress| progress.records.get(partition).copied().unwrap_or(0)),
    });
    ui.rows(COLUMNS, &rows.collect::<Vec<_>>())
}

/// Adds the command that goes on without a gap.
fn with_continuation(failure: Failure, found: &Target, progress: &Progress) -> Failure {
    let remaining = progress.remaining.iter().filter(|(_, range)| !range.is_empty());
    let remaining: Vec<String> =
        remaining.map(|(index, range)| format!("{index}:{}-{}", range.start, range.end)).collect();
    let typed = std::env::args_os().skip(1).map(|word| word.to_string_lossy().into_owned());
    let words: Vec<String> = typed.filter(|word| !word.starts_with(RESUME)).map(|word| without_secret(&word)).collect();
    let repeats = match progress.in_doubt {
        0 => "no record is repeated".to_owned(),
        count => format!("up to {count} record(s) may be repeated"),
    };
    let target_end =
        found.earlier_end().saturating_add_unsigned(progress.records.values().sum::<u64>() + progress.in_doubt);
    failure.and_hint(&format!(
        "this continues, and {repeats}: `kq {} {RESUME}{}@{target_end}`",
        words.join(" "),
        remaining.join(",")
    ))
}

fn without_secret(word: &str) -> String {
    let is_secret = |name: &str| name.contains('.') && kq_config::client::is_sensitive(name.trim_start_matches("-X"));
    match word.split_once('=').filter(|(name, _)| is_secret(name)) {
        Some((name, _)) => format!("{}=SECRET", quoted(name)),
        None => quoted(word).to_string(),
    }
}
