//! `kq bench consume`: reads a topic from the beginning. The output has the format of Kafka's `ConsumerPerformance`.

use super::flags::{DialArgs, KafkaArgs, TOPIC, cpu_seconds};
use super::interrupted;
use crate::args::CommonArgs;
use crate::cmd::Ctx;
use crate::output::{Format, OutputSchema, Ui};
use kq::api::fetch::Fetch;
use kq_cli_base::failure::Failure;
use kq_cli_base::signal::stop_flag;
use kq_cli_base::time::now_ms;
use kq_client::connection::{FETCH_VERSION_MAX, Kafka, Stream, TopicPartition};
use kq_client::records::offsets::{EARLIEST, LATEST, list_offsets};
use kq_perf::engine::Engine;
use kq_perf::reader::{AtEnd, ConsumeLoad, ConsumerConnection, PartitionCursor, Plan, Verify};
use kq_perf::stats;
use kq_perf::stats::{CONSUMER_COLUMNS, CONSUMER_TIME_FORMAT, Consumed, Stats, consumer_time, summarize_errors};
use kq_perf::targets::ConnectionTarget;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;

/// Measure consumer throughput by reading a topic from the beginning to its current end
#[derive(clap::Args, Debug)]
#[command(after_help = "Examples:\n  \
        kq bench consume -t orders --connections 4 --fetch-size 1048576\n  \
        kq bench consume -t orders --repeat --duration 3s   # reread from the cache")]
pub(crate) struct Args {
    /// Topic to read
    #[arg(short = 't', long, value_name = "NAME", default_value = TOPIC)]
    topic: String,
    /// Stop after this many records [default: all]
    #[arg(long, alias = "messages", value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    num_records: Option<u64>,
    /// Maximum bytes per partition in each Fetch response
    #[arg(long, value_name = "BYTES", default_value_t = 1_048_576, value_parser = clap::value_parser!(i32).range(1..))]
    fetch_size: i32,
    #[command(flatten)]
    dial: DialArgs,
    /// Restart from the beginning on reaching the end, until --num-records or --duration is reached
    #[arg(long)]
    repeat: bool,
    /// Stop after this long
    #[arg(long, value_name = "TIME", value_parser = kq_cli_base::time::parse_duration)]
    duration: Option<Duration>,
    /// Verify the checksum of every batch
    #[arg(long)]
    verify: bool,
    /// Do not print the header line
    #[arg(long)]
    hide_header: bool,
    /// Print a histogram of request latencies to stderr
    #[arg(long)]
    histogram: bool,
    #[command(flatten)]
    kafka: KafkaArgs,
    #[command(flatten)]
    pub common: CommonArgs,
}

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::Text(stats::SCHEMA.to_owned())
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    if args.repeat && args.num_records.is_none() && args.duration.is_none() {
        return Err(Failure::usage("--repeat requires --num-records or --duration"));
    }
    let stop = stop_flag()?;
    let connect = args.kafka.connect(ui, &args.common.connect)?;
    let mut kafka = ctx.kafka(ui, &connect, args.common.timeout.get())?;
    kafka.require_topics(&[&args.topic])?;
    let broker_targets = args.dial.targets(ui, &kafka, &args.topic)?;
    let cursors = partition_cursors(&mut kafka, &args.topic, &broker_targets)?;
    let mut plan = plan(args, &kafka)?;
    let mut streams: Vec<(Stream, String)> = Vec::new();
    let mut connection_states = Vec::new();
    for target in &broker_targets {
        kafka.reset_deadline();
        let link = kafka.open(target.leader)?;
        plan.version = plan.version.min(link.connection().version_of::<Fetch>()?);
        let (stream, address) = link.into_stream();
        args.dial.prepare(stream.socket())?;
        streams.push((stream, address));
        connection_states.push(ConsumerConnection::new(
            assigned_partitions(target).iter().filter_map(|partition| cursors.get(partition).copied()).collect(),
        ));
    }
    let there: u64 = total_records(&broker_targets, &cursors);
    if args.repeat && there == 0 {
        return Err(Failure::new("EMPTY", format!("topic {} is empty", args.topic))
            .hint(format!("write records with `kq bench produce -t {}`", args.topic)));
    }
    let mut engine = Engine::new(streams)?;
    let total = args.num_records.unwrap_or(if args.repeat { 0 } else { there });
    let mut reading = ConsumeLoad::new(plan, connection_states, args.kafka.reporter(ui, "consuming", total));
    let began_ms = now_ms();
    let cpu_before = cpu_seconds();
    let ran = engine.run(&mut reading, &stop);
    let cpu = cpu_seconds().zip(cpu_before).map(|(after, before)| after - before);
    drop(engine);
    let mut document = reading.all.to_json();
    document.insert("topic".into(), json!(args.topic));
    document.insert("partitions".into(), json!(cursors.len()));
    document.insert("connections".into(), json!(broker_targets.len()));
    document.insert("errors".into(), json!(reading.errors));
    document.insert("client_cpu_seconds".into(), json!(cpu));
    if args.histogram && reading.all.requests > 0 {
        eprintln!("{}", reading.all.latency_report("request latency"));
    }
    report(ui, args, began_ms, &reading.all, document.into())?;
    ran?;
    if let Some((code, words)) = summarize_errors(&reading.errors) {
        let mut failure = Failure::new(code, format!("consuming stopped early: {words}"));
        if let Some(first) = &reading.first_failure {
            failure.causes.push(first.message.clone());
            failure.causes.extend(first.causes.iter().cloned());
            failure.hint = first.hint.clone();
        }
        return Err(failure);
    }
    interrupted(&stop)?;
    match args.num_records {
        Some(wanted) if reading.all.records < wanted && args.duration.is_none() => Err(Failure::new(
            "TOO_FEW",
            format!("topic {}: only {} of {wanted} requested records were available", args.topic, reading.all.records),
        )
        .hint("use --repeat to read the same records again")),
        _ => Ok(()),
    }
}

fn plan(args: &Args, kafka: &Kafka) -> Result<Plan, Failure> {
    let settings = kafka.settings();
    let answer_bytes_max = settings.number(kq_config::declared!(Client, "fetch.max.bytes"))?.unwrap_or(50 << 20);
    Ok(Plan {
        topic: args.topic.clone(),
        client_id: settings.client_id().into(),
        version: FETCH_VERSION_MAX,
        records: args.num_records.unwrap_or(u64::MAX),
        fetch_bytes: args.fetch_size,
        response_bytes_max: i32::try_from(answer_bytes_max).unwrap_or(i32::MAX).max(args.fetch_size),
        duration: args.duration,
        request_timeout: settings.request_timeout,
        verify: if args.verify { Verify::Checksums } else { Verify::Nothing },
        at_end: if args.repeat { AtEnd::Restart } else { AtEnd::Stop },
    })
}

/// The partitions that one connection reads. With more connections than partitions, it shares a partition with others.
fn assigned_partitions(target: &ConnectionTarget) -> Vec<i32> {
    let share: Vec<i32> = target.partitions.iter().skip(target.index).step_by(target.count.max(1)).copied().collect();
    match share.is_empty() {
        true => target.partitions.get(target.index % target.partitions.len().max(1)).copied().into_iter().collect(),
        false => share,
    }
}

fn total_records(broker_targets: &[ConnectionTarget], cursors: &BTreeMap<i32, PartitionCursor>) -> u64 {
    let length = |cursor: &PartitionCursor| u64::try_from(cursor.end - cursor.start).unwrap_or(0);
    broker_targets
        .iter()
        .flat_map(assigned_partitions)
        .filter_map(|partition| cursors.get(&partition))
        .map(length)
        .sum()
}

/// Looks up the start and end offsets of the partitions.
fn partition_cursors(
    kafka: &mut Kafka,
    topic: &str,
    broker_targets: &[ConnectionTarget],
) -> Result<BTreeMap<i32, PartitionCursor>, Failure> {
    let mut keys: Vec<TopicPartition> = broker_targets
        .iter()
        .flat_map(|target| &target.partitions)
        .map(|partition| (topic.to_string(), *partition))
        .collect();
    keys.sort_unstable();
    keys.dedup();
    let starts = list_offsets(kafka, &keys, EARLIEST)?;
    let ends = list_offsets(kafka, &keys, LATEST)?;
    let mut cursors = BTreeMap::new();
    for key in &keys {
        let what = || format!("topic {topic}, partition {}", key.1);
        let (Some(start), Some(end)) = (starts.get(key), ends.get(key)) else {
            return Err(Failure::new("BAD_ANSWER", format!("{}: the broker returned no offsets", what())));
        };
        let (start, _) = start.map_err(|code| Failure::from_error_code(code, what(), None))?;
        let (end, _) = end.map_err(|code| Failure::from_error_code(code, what(), None))?;
        cursors.insert(key.1, PartitionCursor { partition: key.1, start, next: start, end });
    }
    Ok(cursors)
}

fn report(ui: &mut Ui, args: &Args, began_ms: i64, all: &Stats, document: Value) -> Result<(), Failure> {
    if matches!(ui.format(), Format::Json | Format::Yaml) {
        return ui.document(document);
    }
    if !args.hide_header {
        ui.text(&format!("start.time, end.time, {CONSUMER_COLUMNS}\n"))?;
    }
    let ended_ms = began_ms.saturating_add(i64::try_from(all.elapsed().as_millis()).unwrap_or(i64::MAX));
    let [start, end] = [began_ms, ended_ms].map(|ms| consumer_time(CONSUMER_TIME_FORMAT, ms));
    let consumed = Consumed { records: all.records, bytes: all.bytes };
    ui.text(&format!("{start}, {end}, {}\n", consumed.columns(Consumed::default(), all.elapsed(), Duration::ZERO)))
}
