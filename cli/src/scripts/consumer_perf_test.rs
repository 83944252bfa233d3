//! `kafka-consumer-perf-test.sh`: counts the records that a member of a consumer group reads.
//!
//! It prints the figures of `kq bench consume`, but reads with the group consumer, because Kafka's tool shares
//! partitions with other members, commits offsets, waits for new records and counts uncompressed bytes.

use super::admin::print;
use super::console_shared::{ClientOptions, Signals, partition_counts, retry, run_until_signal};
use super::options;
use crate::output::Ui;
use clap::{ArgGroup, Parser, value_parser};
use kq_cli_base::failure::Failure;
use kq_cli_base::time::now_ms;
use kq_client::connection::Kafka;
use kq_client::connection::transient::is_transient;
use kq_client::records::consumer::fetcher::{Fetched, Next};
use kq_client::records::consumer::group_consumer::GroupConsumer;
use kq_client::records::consumer::limits::{Limits, OutOfRange};
use kq_client::records::consumer::range::{Point, Range};
use kq_config::java_regex::{Regex, compile_whole};
use kq_perf::stats::{CONSUMER_COLUMNS, CONSUMER_TIME_FORMAT, Consumed, consumer_time};
use std::ffi::OsString;
use std::hash::{BuildHasher, RandomState};
use std::path::PathBuf;
use std::time::{Duration, Instant};

/// The number in the name of a generated group is below this.
const GROUP_NUMBERS: u64 = 100_000;
/// The supported fields of Java's `SimpleDateFormat`, and their `strftime` notation.
const DATE_FIELDS: [(&str, &str); 8] = [
    ("yyyy", "%Y"),
    ("yy", "%y"),
    ("MM", "%m"),
    ("dd", "%d"),
    ("HH", "%H"),
    ("mm", "%M"),
    ("ss", "%S"),
    ("SSS", "%3f"),
];

/// Measure a consumer's throughput
#[derive(Parser, Debug)]
#[command(name = "kafka-consumer-perf-test.sh")]
#[command(group(ArgGroup::new("topics").required(true)), group(ArgGroup::new("count").required(true)))]
struct Options {
    #[command(flatten)]
    client: ClientOptions,
    /// The topic to read
    #[arg(long, group = "topics")]
    topic: Option<String>,
    /// Read every topic whose entire name matches
    #[arg(long, value_name = "REGEX", value_parser = compile_whole, group = "topics")]
    include: Option<Regex>,
    /// Number of records to read
    #[arg(long, value_name = "N", group = "count")]
    num_records: Option<u64>,
    /// The consumer group to join [default: a new group]
    #[arg(long = "group", value_name = "GROUP")]
    group_id: Option<String>,
    /// Start at the end of a partition for which the group has no offset
    #[arg(long)]
    from_latest: bool,
    /// Maximum bytes per partition in each Fetch response
    #[arg(long, value_name = "BYTES", default_value_t = 1_048_576)]
    fetch_size: u32,
    /// Stop if no record arrives for this long
    #[arg(long, value_name = "MS", num_args = 0..=1, default_value = "10000", default_missing_value = "10000")]
    timeout: u64,
    /// Print a line for each reporting interval instead of a summary
    #[arg(long)]
    show_detailed_stats: bool,
    /// Milliseconds between those lines
    #[arg(long, value_name = "MS", default_value_t = 5_000, value_parser = value_parser!(u64).range(1..))]
    reporting_interval: u64,
    /// The format of times, which are in UTC [default: yyyy-MM-dd HH:mm:ss:SSS]
    #[arg(long, value_name = "PATTERN", value_parser = to_strftime)]
    date_format: Option<String>,
    /// Do not print the header line
    #[arg(long)]
    hide_header: bool,
    /// Old name of --num-records
    #[arg(long, value_name = "N", group = "count")]
    messages: Option<u64>,
    /// Old name of --command-config
    #[arg(long = "consumer.config", value_name = "FILE", conflicts_with = "command_config")]
    consumer_config: Option<PathBuf>,
    #[arg(long, hide = true)]
    print_metrics: bool,
    // The remaining options have no effect.
    #[arg(long, hide = true, allow_negative_numbers = true)]
    socket_buffer_size: Option<i32>,
    #[arg(long, hide = true)]
    threads: Option<u32>,
    #[arg(long, hide = true)]
    num_fetch_threads: Option<u32>,
    #[arg(long, hide = true)]
    new_consumer: bool,
}

impl Options {
    fn includes(&self, topic: &str) -> bool {
        self.include.as_ref().is_some_and(|pattern| pattern.is_match(topic))
    }

    fn records(&self) -> u64 {
        self.num_records.or(self.messages).unwrap_or_default()
    }

    fn time(&self, ms: i64) -> String {
        consumer_time(self.date_format.as_deref().unwrap_or(CONSUMER_TIME_FORMAT), ms)
    }
}

pub(crate) fn main(words: &[OsString]) -> u8 {
    match options::parse::<Options>(words) {
        Ok(options) => run_until_signal(|ui, signals| run(ui, signals, &options)),
        Err(code) => code,
    }
}

fn run(ui: &mut Ui, signals: &Signals, options: &Options) -> Result<(), Failure> {
    let generated = || format!("perf-consumer-{}", RandomState::new().hash_one(std::process::id()) % GROUP_NUMBERS);
    let overrides = [
        format!("group.id={}", options.group_id.clone().unwrap_or_else(generated)),
        format!("max.partition.fetch.bytes={}", options.fetch_size),
        format!("auto.offset.reset={}", if options.from_latest { "latest" } else { "earliest" }),
    ];
    let mut settings = options.client.settings(ui, options.consumer_config.as_deref(), &overrides)?;
    settings.set_default(kq_config::declared!(Client, "client.id"), "perf-consumer-client");
    print_header(ui, options)?;

    let mut kafka = Kafka::new(settings);
    let started_ms = now_ms();
    let mut test = Test { options, signals, started: Instant::now(), rebalance: None, total: Consumed::default() };
    let mut member = test.subscribe(ui, &mut kafka)?;
    let result = member.as_mut().map_or(Ok(()), |member| test.consume(ui, &mut kafka, member));
    let elapsed = test.started.elapsed();
    let ended_ms = now_ms();
    if let Some(Err(failure)) = member.map(|mut member| member.close(&mut kafka, true)) {
        ui.error(&failure);
    }
    result?;

    if test.total.records < options.records() && !signals.received() {
        let warning = format!(
            "WARNING: Exiting before consuming the expected number of records: timeout ({} ms) exceeded. \
             You can use the --timeout option to increase the timeout.",
            options.timeout
        );
        print(ui, &warning)?;
    }
    if options.show_detailed_stats {
        return Ok(());
    }
    let columns = test.total.columns(Consumed::default(), elapsed, test.rebalance.unwrap_or_default());
    print(ui, &format!("{}, {}, {columns}", options.time(started_ms), options.time(ended_ms)))
}

fn print_header(ui: &mut Ui, options: &Options) -> Result<(), Failure> {
    if options.print_metrics {
        ui.warn("--print-metrics is ignored, because kq's consumer has no metrics");
    }
    if options.messages.is_some() {
        print(ui, "Warning: --messages is deprecated. Use --num-records instead.")?;
    }
    if options.consumer_config.is_some() {
        print(ui, "Warning: --consumer.config is deprecated. Use --command-config instead.")?;
    }
    if !options.hide_header {
        let first = if options.show_detailed_stats { "time, threadId" } else { "start.time, end.time" };
        print(ui, &format!("{first}, {CONSUMER_COLUMNS}"))?;
    }
    ui.flush()
}

/// A running test.
struct Test<'a> {
    options: &'a Options,
    signals: &'a Signals,
    started: Instant,
    /// The time that it took to join the group.
    rebalance: Option<Duration>,
    total: Consumed,
}

impl Test<'_> {
    /// Looks up the topics. Returns `None` if no broker or topic appears before the timeout.
    fn subscribe(&self, ui: &Ui, kafka: &mut Kafka) -> Result<Option<GroupConsumer>, Failure> {
        let options = self.options;
        let timeout = Duration::from_millis(options.timeout);
        let found = retry(ui, self.signals, self.started.checked_add(timeout), || {
            kafka.reset_deadline();
            partition_counts(kafka, options.topic.as_deref(), &|name| options.includes(name))
        });
        let topics = match found {
            Err(failure) if is_transient(&failure) => return Ok(None),
            found => found?,
        };
        let settings = kafka.settings();
        let from = if options.from_latest { Point::End } else { Point::Start };
        let limits = Limits::from_settings(settings, Some(timeout))?;
        let limits = Limits { retry_forever: true, out_of_range: OutOfRange::Reset(from), ..limits };
        let group = settings.get(kq_config::declared!(Client, "group.id")).unwrap_or_default();
        GroupConsumer::new(group, settings, limits, Range { from, to: None }, topics, &self.signals.stop).map(Some)
    }

    /// Reads until the number of records or the timeout is reached.
    fn consume(&mut self, ui: &mut Ui, kafka: &mut Kafka, member: &mut GroupConsumer) -> Result<(), Failure> {
        let options = self.options;
        let records = options.records();
        let timeout = Duration::from_millis(options.timeout);
        let interval = Duration::from_millis(options.reporting_interval);
        let mut active_at = self.started;
        let mut reported_at = self.started;
        let mut reported = Consumed::default();
        while self.total.records < records && active_at.elapsed() <= timeout && !self.signals.received() {
            let before = self.total.records;
            let total = &mut self.total;
            let mut lookup =
                |kafka: &mut Kafka| partition_counts(kafka, options.topic.as_deref(), &|name| options.includes(name));
            let mut count = |fetched: Fetched<'_>| -> Result<Next, Failure> {
                let [key, value] = [fetched.record.key, fetched.record.value].map(Option::unwrap_or_default);
                total.bytes += (key.len() + value.len()) as u64;
                total.records += 1;
                Ok(if total.records < records { Next::More } else { Next::Done })
            };
            match member.poll(kafka, ui, &mut lookup, &mut count) {
                Err(failure) if !is_transient(&failure) => return Err(failure),
                Err(failure) => ui.warn(format!("{failure}; retrying")),
                Ok(_) => {}
            }
            let now = Instant::now();
            if self.rebalance.is_none() && member.has_joined() {
                self.rebalance = Some(now - self.started);
                active_at = now;
            }
            if self.total.records == before {
                continue;
            }
            active_at = now;
            if options.show_detailed_stats && now - reported_at >= interval {
                let rebalance = self.rebalance.filter(|_| reported.records == 0).unwrap_or_default();
                let columns = self.total.columns(reported, now - reported_at, rebalance);
                print(ui, &format!("{}, 0, {columns}", options.time(now_ms())))?;
                ui.flush()?;
                reported_at = now;
                reported = self.total;
            }
        }
        Ok(())
    }
}

/// Translates a pattern of Java's `SimpleDateFormat`.
fn to_strftime(pattern: &str) -> Result<String, String> {
    let mut format = String::new();
    let mut is_quoted = false;
    let characters: Vec<char> = pattern.chars().collect();
    for run in characters.chunk_by(|a, b| a == b) {
        let text: String = run.iter().collect();
        if run[0] == '\'' {
            // Two quotes stand for one.
            format.push_str(&text[..run.len() / 2]);
            is_quoted ^= run.len() % 2 == 1;
        } else if is_quoted || !run[0].is_ascii_alphabetic() {
            format.push_str(&text.replace('%', "%%"));
        } else if let Some((_, field)) = DATE_FIELDS.into_iter().find(|(name, _)| *name == text) {
            format.push_str(field);
        } else {
            return Err(format!("the supported fields are {}", DATE_FIELDS.map(|(name, _)| name).join(", ")));
        }
    }
    if is_quoted { Err("a quote is not closed".into()) } else { Ok(format) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn date_patterns_are_translated() {
        assert_eq!(to_strftime("yyyy-MM-dd HH:mm:ss:SSS").unwrap(), CONSUMER_TIME_FORMAT);
        assert_eq!(consumer_time(&to_strftime("yy'T'HH 'o''clock' %").unwrap(), 3_600_000), "70T01 o'clock %");
        for pattern in ["EEE", "MMM", "'open"] {
            assert!(to_strftime(pattern).is_err(), "{pattern}");
        }
    }
}
