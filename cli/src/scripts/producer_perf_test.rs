//! `kafka-producer-perf-test.sh`: runs the workload of `kq bench produce`, with one connection to each leader.

use super::admin::print;
use super::console_shared::{Signals, client_settings, retry, run_until_signal};
use super::options::{self, ClusterOptions};
use crate::args::{ConnectArgs, key_value};
use crate::output::Ui;
use clap::{ArgGroup, Parser, value_parser};
use kq_cli_base::failure::Failure;
use kq_client::connection::{Kafka, Settings};
use kq_perf::engine::{Engine, disable_timer_slack};
use kq_perf::payload::Values;
use kq_perf::stats::Reporter;
use kq_perf::targets;
use kq_perf::writer::{Plan, ProduceLoad};
use std::ffi::OsString;
use std::io::Write;
use std::path::PathBuf;
use std::time::{Duration, Instant};

/// Default for `max.block.ms`.
const MAX_BLOCK_DEFAULT: Duration = Duration::from_secs(60);
/// The default of `linger.ms`, and its minimum here, because a batch does not grow while it waits to be sent.
const LINGER_MIN: Duration = Duration::from_millis(5);
/// Number of generated values. Values that repeat within a batch would compress too well.
const DISTINCT_VALUES: u64 = 4_096;
/// The most requests in flight that an idempotent producer may have.
const IDEMPOTENT_IN_FLIGHT_MAX: usize = 5;
/// The largest `--record-size`, far above the limits that brokers use.
const RECORD_BYTES_MAX: i64 = 256 << 20;

/// Measure a producer's throughput and latency
#[derive(Parser, Debug)]
#[command(name = "kafka-producer-perf-test.sh", args_override_self = true)]
#[command(group(ArgGroup::new("payload").required(true)))]
struct Options {
    #[command(flatten)]
    cluster: ClusterOptions,
    /// The topic to write to
    #[arg(long)]
    topic: String,
    /// Number of records to write
    #[arg(long, alias = "messages", value_name = "N", value_parser = value_parser!(u64).range(1..))]
    num_records: u64,
    /// Records per second, or -1 for no limit
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    throughput: f64,
    /// Write random values of this size
    #[arg(long, alias = "message-size", value_name = "BYTES", group = "payload")]
    #[arg(value_parser = value_parser!(u32).range(1..=RECORD_BYTES_MAX))]
    record_size: Option<u32>,
    /// Write the values in this file
    #[arg(long, value_name = "FILE", group = "payload")]
    payload_file: Option<PathBuf>,
    /// Write the numbers from 0 upwards
    #[arg(long, group = "payload")]
    payload_monotonic: bool,
    /// The text between the values of --payload-file
    #[arg(long, value_name = "TEXT", default_value = "\\n")]
    payload_delimiter: String,
    /// Client settings, which override the file
    #[arg(long, value_name = "K=V", num_args = 1..)]
    command_property: Vec<String>,
    /// Number of initial records to leave out of a second summary
    #[arg(long, value_name = "N", default_value_t = 0)]
    warmup_records: u64,
    /// Milliseconds between progress reports
    #[arg(long, value_name = "MS", default_value_t = 5_000, value_parser = value_parser!(u64).range(1..))]
    reporting_interval: u64,
    /// Old name of --command-property
    #[arg(long, value_name = "K=V", num_args = 1.., conflicts_with = "command_property")]
    producer_props: Vec<String>,
    /// Old name of --command-config
    #[arg(long = "producer.config", value_name = "FILE", conflicts_with = "command_config")]
    producer_config: Option<PathBuf>,
    #[arg(long, hide = true)]
    print_metrics: bool,
    #[arg(long, hide = true)]
    transactional_id: Option<String>,
    #[arg(long, hide = true)]
    transaction_duration_ms: Option<u64>,
}

pub(crate) fn main(words: &[OsString]) -> u8 {
    match options::parse::<Options>(words) {
        Ok(options) => run_until_signal(|ui, signals| run(ui, signals, &options)),
        Err(code) => code,
    }
}

fn run(ui: &mut Ui, signals: &Signals, options: &Options) -> Result<(), Failure> {
    let settings = settings(ui, options)?;
    let mut plan = Plan::new(&options.topic, &settings, None, None)?;
    plan.set_load(options.num_records, options.warmup_records, options.throughput)?;
    let values = values(ui, options)?;
    plan.set_batch(&settings, &values, None, None)?;
    if let Some(rate) = plan.rate {
        // A throttled producer sends the records that accumulate within `linger.ms`, not a full batch.
        let linger = settings.millis(kq_config::declared!(Client, "linger.ms"), LINGER_MIN)?.max(LINGER_MIN);
        plan.records_per_batch = plan.records_per_batch.min((rate * linger.as_secs_f64()).ceil() as u64).max(1);
    }
    let idempotent = is_idempotent(&settings, &plan)?;
    print_notices(ui, options)?;

    let max_block = settings.millis(kq_config::declared!(Client, "max.block.ms"), MAX_BLOCK_DEFAULT)?;
    let mut kafka = Kafka::new(settings);
    let targets = retry(ui, signals, Instant::now().checked_add(max_block), || {
        kafka.reset_deadline();
        kafka.with_timeout(max_block.min(MAX_BLOCK_DEFAULT), |kafka| {
            kafka.refresh_creating(&[&options.topic])?;
            kafka.topic(&options.topic)?;
            targets::await_leaders(kafka, &options.topic)?;
            targets::for_topic(kafka, &options.topic, None, 1)
        })
    })?;
    let (streams, connections) = plan.connect(&mut kafka, &targets, idempotent)?;
    disable_timer_slack();
    let mut load = ProduceLoad::new(plan, values, connections, reporter(options));
    Engine::new(streams)?.run(&mut load, &signals.stop)?;

    ui.text(&load.all.producer_line(""))?;
    if options.warmup_records > 0 {
        ui.text(&load.steady.producer_line(" steady state"))?;
    }
    ui.flush()?;
    match load.result() {
        // As in Kafka, records that the broker rejects do not change the exit code.
        Err(failure) if load.is_connected() => {
            ui.error(&failure);
            Ok(())
        }
        result => result,
    }
}

fn settings(ui: &Ui, options: &Options) -> Result<Settings, Failure> {
    let cluster = &options.cluster;
    // Without these options, the brokers are in the properties or the file.
    let has_address = cluster.bootstrap_server.is_some() || cluster.zookeeper.is_some();
    let mut connect = if has_address { cluster.connect_args()? } else { ConnectArgs::default() };
    connect.command_config = cluster.command_config.clone().or_else(|| options.producer_config.clone());
    let properties = [options.command_property.as_slice(), options.producer_props.as_slice()].concat();
    for property in &properties {
        key_value("--command-property", property)?;
    }
    let mut settings = client_settings(ui, &connect, &properties)?;
    settings.set_default(kq_config::declared!(Client, "client.id"), "perf-producer-client");
    let transactional_id =
        options.transactional_id.as_deref().or(settings.get(kq_config::declared!(Client, "transactional.id")));
    if transactional_id.is_some() || options.transaction_duration_ms.is_some() {
        return Err(Failure::usage("this script does not support transactions")
            .hint("remove --transactional-id, --transaction-duration-ms and transactional.id"));
    }
    Ok(settings)
}

fn values(ui: &mut Ui, options: &Options) -> Result<Values, Failure> {
    if let Some(path) = &options.payload_file {
        let absolute = std::path::absolute(path).unwrap_or_else(|_| path.clone());
        print(ui, &format!("Reading payloads from: {}", absolute.display()))?;
        let values = Values::of_file(path, &options.payload_delimiter)?;
        print(ui, &format!("Number of records read: {}", values.count()))?;
        return Ok(values);
    }
    let distinct = options.num_records.min(DISTINCT_VALUES);
    Ok(options.record_size.map_or_else(Values::monotonic, |size| Values::of_size(size as usize, distinct)))
}

/// As in Kafka, the producer is idempotent by default if its other settings allow it.
fn is_idempotent(settings: &Settings, plan: &Plan) -> Result<bool, Failure> {
    let is_possible = plan.fixed.acks == -1 && plan.in_flight <= IDEMPOTENT_IN_FLIGHT_MAX;
    match settings.get(kq_config::declared!(Client, "enable.idempotence")) {
        Some("false") => Ok(false),
        Some(_) if !is_possible => Err(Failure::usage(format!(
            "enable.idempotence requires acks=all and at most {IDEMPOTENT_IN_FLIGHT_MAX} requests in flight"
        ))),
        _ => Ok(is_possible),
    }
}

fn print_notices(ui: &mut Ui, options: &Options) -> Result<(), Failure> {
    let deprecated = [
        (!options.producer_props.is_empty(), "producer-props", "command-property"),
        (options.producer_config.is_some(), "producer.config", "command-config"),
    ];
    for (_, old, new) in deprecated.into_iter().filter(|option| option.0) {
        let notice = "has been deprecated and will be removed in a future version";
        print(ui, &format!("Option --{old} {notice}. Use --{new} instead."))?;
    }
    if options.warmup_records > 0 {
        let notice = "Steady state results will print after the complete test summary";
        print(ui, &format!("Warmup first {} records. {notice}.", options.warmup_records))?;
    }
    if options.print_metrics {
        ui.warn("--print-metrics is ignored, because kq's producer has no metrics");
    }
    ui.flush()
}

/// Prints a line to stdout for each reporting interval. Records are sent even if stdout is closed.
fn reporter(options: &Options) -> Reporter {
    let mut warmup = Some(options.warmup_records).filter(|records| *records > 0);
    Reporter::new(Duration::from_millis(options.reporting_interval), move |done, line| {
        let Some(line) = line else { return };
        let heading = if warmup.take_if(|records| done > *records).is_some() { "In steady state.\n" } else { "" };
        let _ = writeln!(std::io::stdout(), "{heading}{line}");
    })
}
