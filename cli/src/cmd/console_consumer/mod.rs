//! `kq console-consumer`: prints records from topics to stdout.
//!
//! Reads all partitions, or with --group only the assigned ones. Verifies every batch's checksum, and prints the record
//! count to stderr on exit. With --queue, it is a member of a share group instead.

mod args;
mod by_key;
mod held_back;
mod queue;
mod start;

pub(crate) use args::ConsumerArgs;

use crate::cmd::Ctx;
use crate::output::stdout::{OUT_BYTES, is_stdout_closed, write_out};
use crate::output::{Ui, no_reader};
use args::Isolation;
use by_key::KeyFilter;
use held_back::HeldBack;
use kq::client::{Verdict, verdict};
use kq_cli_base::failure::Failure;
use kq_cli_base::loss::{Consent, LossKind};
use kq_cli_base::shell::quoted;
use kq_cli_base::signal::stop_flag;
use kq_cli_base::wait::Wait;
use kq_client::admin::share::group::ShareGroup;
use kq_client::admin::share::new_group::{DeadLetters, configure_new_group};
use kq_client::admin::share::start::prepare_group;
use kq_client::connection::Kafka;
use kq_client::records::console::Template;
use kq_client::records::consumer::fetcher::{Fetched, Fetcher, Next};
use kq_client::records::consumer::group_consumer::GroupConsumer;
use kq_client::records::consumer::json;
use kq_client::records::consumer::key_search::Newest;
use kq_client::records::consumer::limits::Limits;
use kq_client::records::consumer::offset_resolver::TopicPartition;
use kq_client::records::consumer::output::OutputRecord;
use kq_client::records::consumer::range::Point;
use kq_client::records::consumer::standalone::StandaloneConsumer;
use kq_client::records::share::{Attempts, ShareConsumer};
use queue::{QueueOptions, consume};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// How long to wait for a missing topic without `--wait-topic`.
const MISSING_TOPIC_WAIT: Duration = Duration::from_secs(1);

/// Runs the command.
///
/// # Errors
/// Fails if a topic does not exist, a partition cannot be read, or data is corrupt.
pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &ConsumerArgs) -> Result<(), Failure> {
    args.format.iter().filter_map(Template::warning).for_each(|warning| ui.warn(warning));
    let mut kafka = ctx.kafka(ui, &args.connect(), None)?;
    if let Some(group) = &args.queue {
        return run_queue(ui, &mut kafka, args, group);
    }
    let group = args.group(kafka.settings().get(kq_config::declared!(Client, "group.id")))?;
    let settings = kafka.settings();
    let range = args.range(settings.get(kq_config::declared!(Client, "auto.offset.reset")))?;
    let output = args.output()?;
    let mut decoder = args.decoder(settings, &output)?;
    let mut key_filter = KeyFilter::from_args(args, settings, &output)?;
    let limits = limits(args, &kafka)?;
    let interrupted = stop_flag()?;
    let topic_partitions = partitions(args, &mut kafka, &interrupted)?;
    // Records received and records printed, which differ if some are filtered out.
    let mut come = 0u64;
    let mut shown = 0u64;
    let mut result = Ok(Next::More);
    if args.max_messages != Some(0) && !topic_partitions.is_empty() {
        let mut reader = match &group {
            None => {
                Reader::Standalone(Box::new(start::standalone(&mut kafka, ui, args, &topic_partitions, range, limits)?))
            }
            Some(group) => {
                let grouped = GroupConsumer::new(
                    group,
                    kafka.settings(),
                    limits,
                    range,
                    partition_counts(&topic_partitions),
                    &interrupted,
                )?;
                Reader::Group(Box::new(grouped))
            }
        };
        let mut all = |kafka: &mut Kafka| partitions(args, kafka, &interrupted);
        let mut wanted = |kafka: &mut Kafka| {
            partitions(args, kafka, &interrupted).map(|topic_partitions| partition_counts(&topic_partitions))
        };
        let mut out: Vec<u8> = Vec::with_capacity(OUT_BYTES * 2);
        let mut last = Instant::now();
        let mut written = true;
        let mut held_back = HeldBack::default();
        let mut newest = Newest::default();
        while matches!(result, Ok(Next::More)) && !interrupted.load(Ordering::Relaxed) {
            let before = come;
            let mut show = |fetched: Fetched<'_>| {
                come += 1;
                if let Some(filter) = &mut key_filter
                    && !filter.accepts(ui, &fetched)?
                {
                    return Ok(Next::More);
                }
                let mut decoded = decoder.decode(ui, fetched.topic, fetched.record).map_err(undecoded)?;
                if !args.grep.iter().all(|filter| filter.holds(&decoded.apply(fetched.record))) {
                    return Ok(Next::More);
                }
                if args.embed_json {
                    json::embed(fetched.record, &mut decoded);
                }
                let record = OutputRecord::from(&fetched);
                let length = out.len();
                if let Err(why) = output.write_decoded(&record, &decoded, &mut out) {
                    out.truncate(length);
                    let location =
                        format!("{}-{} at offset {}", fetched.topic, fetched.partition, fetched.record.offset);
                    if args.skip_message_on_error {
                        ui.warn(format!("{location} skipped: {why}"));
                        return Ok(Next::More);
                    }
                    return Err(Failure::new("DESERIALIZATION", format!("{location}: {why}"))
                        .hint("use --skip-message-on-error to skip such records"));
                }
                if args.last {
                    newest.offer(&fetched, out.drain(length..).collect::<Vec<u8>>());
                    return Ok(Next::More);
                }
                shown += 1;
                if out.len() >= OUT_BYTES {
                    write_out(&mut out)?;
                }
                let enough = args.max_messages.is_some_and(|max| shown >= max) || interrupted.load(Ordering::Relaxed);
                Ok(if enough { Next::Done } else { Next::More })
            };
            result = match &mut reader {
                Reader::Standalone(alone) => alone.poll(&mut kafka, ui, &mut all, &mut show),
                Reader::Group(grouped) => grouped.poll(&mut kafka, ui, &mut wanted, &mut show),
            };
            if let Err(failure) = write_out(&mut out) {
                result = Err(failure);
                written = false;
            } else if come > before {
                last = Instant::now();
            } else if is_stdout_closed() {
                result = Err(no_reader());
            } else if args.idle_timeout().is_some_and(|idle| last.elapsed() >= idle) {
                let failure = reader.fetcher().and_then(Fetcher::storage_failure);
                result = result.and_then(|next| failure.map_or(Ok(next), Err));
                break;
            }
            if let Some(fetcher) = reader.fetcher() {
                held_back.observe(ui, fetcher);
                if args.exits_at_end() && fetcher.is_held_back() {
                    break;
                }
            }
        }
        let has_all = args.max_messages.is_some_and(|max| shown >= max);
        let has_own_end = matches!(result, Ok(Next::Done)) && range.to != Some(Point::End);
        let wants_more = result.is_ok() && !(has_all || has_own_end || interrupted.load(Ordering::Relaxed));
        if let Some(fetcher) = reader.fetcher().filter(|_| wants_more && limits.isolation_level == 1) {
            held_back.finish(&mut kafka, ui, fetcher);
        }
        // An incomplete search may have found only an older record.
        if args.last && result.is_ok() && !interrupted.load(Ordering::Relaxed) {
            shown = by_key::print_last(ui, newest)?;
        }
        if let Reader::Group(grouped) = &mut reader {
            let closed = grouped.close(&mut kafka, written);
            result = result.and_then(|next| closed.map(|()| next));
        }
    }
    finish(ui, args, shown, &interrupted, result.map(drop))
}

fn run_queue(ui: &mut Ui, kafka: &mut Kafka, args: &ConsumerArgs, group: &str) -> Result<(), Failure> {
    let topic = args.queue_topic(group)?;
    let output = args.output()?;
    let mut decoder = args.decoder(kafka.settings(), &output)?;
    let options = QueueOptions {
        topic,
        output: &output,
        exec: args.exec.as_deref(),
        reject_exit_codes: &args.reject_exit_code,
        backoff_max: args.max_backoff,
        hold_max: args.max_hold,
        max_messages: args.max_messages,
        idle_timeout: args.idle_timeout(),
        skip_on_error: args.skip_message_on_error,
        embeds_json: args.embed_json,
    };
    let interrupted = stop_flag()?;
    let mut processed = 0;
    let mut result = Ok(());
    if !partitions(args, kafka, &interrupted)?.is_empty() {
        let consent = Consent::default().with(LossKind::Records, args.allow_data_loss);
        ui.accept(args.waits.loss(kafka, group, topic), &consent)?;
        args.waits.apply(kafka, ui, group, topic)?;
        prepare_group(kafka, ui, group, args.from_beginning)?;
        let can_fail = options.exec.is_some() || options.skip_on_error;
        configure_new_group(
            kafka,
            ui,
            group,
            if can_fail { DeadLetters::Needed(topic) } else { DeadLetters::NotNeeded },
        );
        // Skipping a record that cannot be printed is the user's decision to give it up.
        let drops_failed = args.drop_failed || options.exec.is_none();
        let mut share_group = ShareGroup::new(kafka.settings(), group, drops_failed);
        if can_fail && let Some(warning) = share_group.dead_letter_warning() {
            ui.warn(warning);
        }
        let attempts = if options.exec.is_some() { Attempts::OnlyReleases } else { Attempts::All };
        let consumer = ShareConsumer::join(kafka.settings(), group, topic, attempts, &interrupted)?;
        let consumed = consume(ui, &consumer, &mut share_group, &mut decoder, &options, &interrupted, &mut processed);
        result = consumed.and(consumer.close(ui));
    }
    finish(ui, args, processed, &interrupted, result)
}

/// Adds the way around a registry that fails.
fn undecoded(failure: Failure) -> Failure {
    failure.and_hint("--no-registry prints the records as they are")
}

/// Prints the record count, and exits with code 130 after a signal.
fn finish(
    ui: &mut Ui,
    args: &ConsumerArgs,
    shown: u64,
    interrupted: &AtomicBool,
    result: Result<(), Failure>,
) -> Result<(), Failure> {
    if args.enable_systest_events {
        ui.text("shutdown_complete\n")?;
        ui.flush()?;
    }
    if !result.as_ref().is_err_and(|failure| failure.code == no_reader().code) {
        ui.note(format!("Processed a total of {shown} messages"));
    }
    if interrupted.load(Ordering::Relaxed) && result.is_ok() {
        std::process::exit(130);
    }
    result
}

/// The source of records.
enum Reader {
    /// Reads all partitions without a group.
    Standalone(Box<StandaloneConsumer>),
    /// Reads the partitions assigned by a consumer group.
    Group(Box<GroupConsumer>),
}

impl Reader {
    fn fetcher(&self) -> Option<&Fetcher> {
        match self {
            Reader::Standalone(alone) => Some(alone.fetcher()),
            Reader::Group(grouped) => grouped.fetcher(),
        }
    }
}

/// The number of partitions per topic.
fn partition_counts(partitions: &[TopicPartition]) -> BTreeMap<String, usize> {
    let mut counts = BTreeMap::new();
    for (topic, _) in partitions {
        *counts.entry(topic.clone()).or_insert(0) += 1;
    }
    counts
}

fn limits(args: &ConsumerArgs, kafka: &Kafka) -> Result<Limits, Failure> {
    let limits = Limits::from_settings(kafka.settings(), args.idle_timeout())?;
    let isolation_level = match args.isolation_level {
        Some(Isolation::ReadUncommitted) => 0,
        Some(Isolation::ReadCommitted) => 1,
        None => {
            i8::from(kafka.settings().get(kq_config::declared!(Client, "isolation.level")) != Some("read_uncommitted"))
        }
    };
    Ok(Limits { isolation_level, skip_unreadable: args.skip_message_on_error, ..limits })
}

/// The partitions to read.
fn partitions(
    args: &ConsumerArgs,
    kafka: &mut Kafka,
    interrupted: &AtomicBool,
) -> Result<Vec<TopicPartition>, Failure> {
    let wait = Wait::every(Duration::from_millis(200)).within(MISSING_TOPIC_WAIT).stop_on(interrupted);
    loop {
        kafka.set_deadline(Instant::now() + kafka.settings().timeout);
        let missing = match (&args.topic, &args.include) {
            (Some(topic), _) => {
                kafka.refresh(&[topic.as_str()])?;
                let found = kafka.cluster.topics.get(topic);
                found.map(|found| found.error).filter(|code| !code.is_none()).map(|code| (topic.clone(), code))
            }
            (None, _) => {
                kafka.refresh_all()?;
                None
            }
        };
        let mut partitions: Vec<TopicPartition> = Vec::new();
        for topic in kafka.cluster.topics.values().filter(|topic| topic.error.is_none()) {
            let wanted = match &args.include {
                Some(regex) => !topic.internal && regex.is_match(&topic.name),
                None => args.topic.as_deref() == Some(topic.name.as_str()),
            };
            let all = topic.partitions.iter().map(|partition| partition.index);
            let chosen = all.filter(|index| args.partition.is_empty() || args.partition.contains(index));
            partitions.extend(chosen.filter(|_| wanted).map(|index| (topic.name.clone(), index)));
        }
        if let (None, Some(absent)) =
            (&missing, args.partition.iter().find(|index| !partitions.iter().any(|p| p.1 == **index)))
            && (!partitions.is_empty() || args.topic.is_some())
        {
            return Err(Failure::new("UNKNOWN_TOPIC_OR_PARTITION", format!("partition {absent} does not exist"))
                .hint("`kq topic describe` shows the partitions"));
        }
        if !partitions.is_empty() || wait.is_interrupted() {
            return Ok(partitions);
        }
        let failure = match (missing, &args.include) {
            (Some((topic, code)), _) if verdict(code) == Verdict::Fail => {
                return Err(Failure::from_error_code(code, format!("topic {topic}"), None));
            }
            (Some((topic, code)), _) => Failure::from_error_code(code, format!("topic {topic}"), None)
                .hint(format!("create it with `kq topic create {}`, or wait for it with --wait-topic", quoted(&topic))),
            (None, Some(_)) => Failure::new("UNKNOWN_TOPIC_OR_PARTITION", "no topic matches --include")
                .hint("list the topics with `kq topic list`, or wait for a match with --wait-topic"),
            (None, None) => Failure::new("UNKNOWN_TOPIC_OR_PARTITION", "the topic has no partitions"),
        };
        if !args.wait_topic && wait.is_expired() {
            return Err(failure);
        }
        wait.pause();
    }
}
