//! `kq bench produce`: sends pipelined, prebuilt Produce requests. The summary line has the format of Kafka's
//! `ProducerPerformance`.

use super::flags::{DialArgs, KafkaArgs, TopicArgs, cpu_seconds};
use super::interrupted;
use crate::args::CommonArgs;
use crate::cmd::Ctx;
use crate::output::{Format, OutputSchema, Ui};
use clap::ValueEnum;
use kq_cli_base::failure::Failure;
use kq_cli_base::signal::stop_flag;
use kq_client::connection::Kafka;
use kq_perf::engine::{Engine, disable_timer_slack};
use kq_perf::payload::Values;
use kq_perf::stats;
use kq_perf::writer::{Plan, ProduceLoad};
use serde_json::{Value, json};
use std::path::PathBuf;
use std::time::Duration;

/// Which partitions a connection writes to.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub(crate) enum Spread {
    /// Each connection cycles through all partitions that its broker leads
    RoundRobin,
    /// Each connection writes to a single partition
    Sticky,
}

/// Measure producer throughput and latency with pipelined requests over one or more connections
#[derive(clap::Args, Debug)]
#[command(after_help = "Examples:\n  \
        kq bench produce --num-records 1000000 --record-size 100\n  \
        kq bench produce --connections 16 --in-flight 5 --batch-size 64K --acks all\n  \
        # An open loop, whose latency counts from the scheduled send time:\n  \
        kq bench produce --throughput 2000 --records-per-batch 1")]
pub(crate) struct Args {
    #[command(flatten)]
    topic: TopicArgs,
    /// Number of records to write [default: 1000000, or unlimited with --duration]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    num_records: Option<u64>,
    /// Size of each record value in bytes
    #[arg(long, value_name = "BYTES", default_value_t = 100, conflicts_with = "payload_file")]
    record_size: usize,
    /// Read the record values from this file
    #[arg(long, value_name = "FILE")]
    payload_file: Option<PathBuf>,
    /// Delimiter between values in the payload file
    #[arg(long, value_name = "TEXT", default_value = "\\n")]
    payload_delimiter: String,
    /// Total records per second across all connections; -1 for unthrottled
    #[arg(long, value_name = "N", default_value_t = -1.0, allow_hyphen_values = true)]
    throughput: f64,
    /// Batch size per request in bytes [default: batch.size, 16384]
    #[arg(long, value_name = "BYTES")]
    batch_size: Option<usize>,
    /// Records per request, instead of --batch-size
    #[arg(long, value_name = "N", conflicts_with = "batch_size", value_parser = clap::value_parser!(u64).range(1..=1_000_000))]
    records_per_batch: Option<u64>,
    #[command(flatten)]
    dial: DialArgs,
    /// Maximum in-flight requests per connection [default: 5]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1024))]
    in_flight: Option<u16>,
    /// How connections are mapped to partitions
    #[arg(long, value_name = "HOW", value_enum, default_value_t = Spread::RoundRobin)]
    partitions_spread: Spread,
    /// Required acknowledgements: all, 1, or 0 (no response) [default: all]
    #[arg(long, value_name = "ACKS", allow_hyphen_values = true, value_parser = ["all", "-1", "1", "0"], hide_possible_values = true)]
    acks: Option<String>,
    /// Use an idempotent producer on each connection, which computes a sequence number and checksum per request
    #[arg(long)]
    idempotent: bool,
    /// Compression codec: none, gzip, snappy, lz4 or zstd [default: none]
    #[arg(short = 'z', long, value_name = "CODEC")]
    compression: Option<String>,
    /// Number of initial records to exclude from the steady-state results
    #[arg(long, value_name = "N", default_value_t = 0)]
    warmup_records: u64,
    /// Stop sending after this long
    #[arg(long, value_name = "TIME", value_parser = kq_cli_base::time::parse_duration)]
    duration: Option<Duration>,
    /// Print the latency histogram to stderr for every output format, not only for tables
    #[arg(long)]
    histogram: bool,
    #[command(flatten)]
    kafka: KafkaArgs,
    #[command(flatten)]
    pub common: CommonArgs,
}

const SCHEMA: &str = "\
failed_records     integer: records rejected, or in flight when their connection closed
unsent_records     integer: records not sent because all connections had closed
steady             object or null: the same statistics, excluding the warm-up
topic              string
partitions         integer: number of partitions written to
acks               integer: -1 means all
in_flight          integer: maximum per connection
records_per_batch  integer
request_bytes      integer: size of a full request
";

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::Text(format!("{}{SCHEMA}", stats::SCHEMA))
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let stop = stop_flag()?;
    let connect = args.kafka.connect(ui, &args.common.connect)?;
    let mut kafka = ctx.kafka(ui, &connect, args.common.timeout.get())?;
    let mut plan = plan(args, &kafka)?;
    let values = match &args.payload_file {
        Some(path) => Values::of_file(path, &args.payload_delimiter)?,
        None => Values::of_size(args.record_size, args.records_per_batch.unwrap_or(64)),
    };
    plan.set_batch(kafka.settings(), &values, args.batch_size, args.records_per_batch)?;
    args.topic.ensure(ui, &mut kafka)?;
    let mut broker_targets = args.dial.targets(ui, &kafka, &args.topic.topic)?;
    let idempotent =
        args.idempotent || kafka.settings().get(kq_config::declared!(Client, "enable.idempotence")) == Some("true");
    if idempotent && plan.fixed.acks != -1 {
        return Err(Failure::usage("--idempotent requires --acks all"));
    }
    let mut partitions: Vec<i32> = broker_targets.iter().flat_map(|target| target.partitions.clone()).collect();
    partitions.sort_unstable();
    partitions.dedup();
    if args.partitions_spread == Spread::Sticky {
        for target in &mut broker_targets {
            target.partitions = vec![target.partitions[target.index % target.partitions.len()]];
        }
    }
    let (streams, connection_states) = plan.connect(&mut kafka, &broker_targets, idempotent)?;
    streams.iter().try_for_each(|(stream, _)| args.dial.prepare(stream.socket()))?;
    let mut engine = Engine::new(streams)?;
    disable_timer_slack();
    let total = if plan.records == u64::MAX { 0 } else { plan.records };
    let acks = plan.fixed.acks;
    let in_flight = plan.in_flight;
    let per_batch = plan.records_per_batch;
    let warmup = plan.warmup_records;
    let mut writing = ProduceLoad::new(plan, values, connection_states, args.kafka.reporter(ui, "producing", total));
    let cpu_before = cpu_seconds();
    let ran = engine.run(&mut writing, &stop);
    let cpu = cpu_seconds().zip(cpu_before).map(|(after, before)| after - before);
    drop(engine);
    let steady = (warmup > 0).then_some(&writing.steady);
    let mut document = writing.all.to_json();
    let mut put = |name: &str, value: Value| drop(document.insert(name.into(), value));
    put("failed_records", json!(writing.failed));
    put("unsent_records", json!(writing.unsent()));
    put("errors", json!(writing.errors));
    put("steady", json!(steady.map(|steady| steady.to_json())));
    put("topic", json!(args.topic.topic));
    put("partitions", json!(partitions.len()));
    put("connections", json!(broker_targets.len()));
    put("acks", json!(acks));
    put("in_flight", json!(in_flight));
    put("records_per_batch", json!(per_batch));
    put("request_bytes", json!(writing.request_bytes()));
    put("client_cpu_seconds", json!(cpu));
    let stats = steady.unwrap_or(&writing.all);
    if (args.histogram || ui.is_for_people()) && stats.records > 0 {
        let latency_report = stats.latency_report("record latency");
        if args.histogram { eprintln!("{latency_report}") } else { ui.note_lines(latency_report) }
    }
    match ui.format() {
        Format::Json | Format::Yaml => ui.document(Value::Object(document))?,
        _ => {
            ui.text(&writing.all.producer_line(""))?;
            steady.map_or(Ok(()), |steady| ui.text(&steady.producer_line(" steady state")))?;
        }
    }
    ran?;
    writing.result()?;
    interrupted(&stop)
}

fn plan(args: &Args, kafka: &Kafka) -> Result<Plan, Failure> {
    let mut plan = Plan::new(&args.topic.topic, kafka.settings(), args.compression.as_deref(), args.acks.as_deref())?;
    let records = args.num_records.unwrap_or(if args.duration.is_some() { u64::MAX } else { 1_000_000 });
    plan.set_load(records, args.warmup_records, args.throughput)?;
    Ok(Plan { duration: args.duration, in_flight: args.in_flight.map_or(plan.in_flight, usize::from), ..plan })
}
