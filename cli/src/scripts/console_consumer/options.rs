//! The options of `kafka-console-consumer.sh`.

use crate::output::Ui;
use crate::scripts::console_shared::{ClientOptions, refuse_setting};
use crate::scripts::topic_filter::TopicFilter;
use clap::Parser;
use kq_cli_base::failure::Failure;
use kq_cli_base::time::{iso_age_ms, now_ms};
use kq_client::connection::Settings;
use kq_client::records::console::Properties;
use kq_client::records::consumer::limits::OutOfRange;
use kq_client::records::consumer::offset_commits::CommitFormat;
use kq_client::records::consumer::output::{Output, Text};
use kq_client::records::consumer::range::Point;
use kq_config::java_regex::{Regex, compile_whole};
use std::hash::{BuildHasher, RandomState};
use std::path::PathBuf;
use std::time::Duration;

/// The packages that Kafka's formatters have been in.
const FORMATTER_PACKAGES: [&str; 2] = ["org.apache.kafka.tools.consumer.", "kafka.tools."];
/// The names of the class that prints offset commits in Kafka 0.11 to 3, in 0.9 and 0.10, and in 0.8.
const OLD_OFFSETS_FORMATTERS: [&str; 3] = [
    "kafka.coordinator.group.GroupMetadataManager$OffsetsMessageFormatter",
    "kafka.coordinator.GroupMetadataManager$OffsetsMessageFormatter",
    "kafka.server.OffsetManager$OffsetsMessageFormatter",
];
/// The number in the name of a generated group is below this.
const GROUP_NUMBERS: u64 = 100_000;

/// Print the records of a topic to standard output
#[derive(Parser, Debug)]
#[command(name = "kafka-console-consumer.sh")]
pub(crate) struct Options {
    #[command(flatten)]
    client: ClientOptions,
    /// The topic to read
    #[arg(long, value_name = "TOPIC", conflicts_with = "include", required_unless_present_any = ["include", "blacklist"])]
    pub topic: Option<String>,
    /// Read every topic whose entire name matches
    #[arg(long, alias = "whitelist", value_name = "REGEX", value_parser = compile_whole)]
    pub include: Option<Regex>,
    /// Read every topic whose entire name does not match, as in Kafka 0.11
    #[arg(long, hide = true, value_name = "REGEX", conflicts_with_all = ["topic", "include", "partition"])]
    #[arg(value_parser = blacklist)]
    blacklist: Option<TopicFilter>,
    /// Read only this partition, without a group
    #[arg(long, value_name = "N", conflicts_with = "include")]
    pub partition: Option<i32>,
    /// Where to start in the partition: an offset, earliest or latest [default: latest]
    #[arg(long, value_name = "OFFSET", value_parser = offset, conflicts_with = "from_beginning")]
    offset: Option<Point>,
    /// Start at the earliest record, unless the group has committed an offset
    #[arg(long)]
    from_beginning: bool,
    /// The consumer group to join [default: a new group that commits no offsets]
    #[arg(long, value_name = "GROUP")]
    group: Option<String>,
    /// Exit after this many records
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    max_messages: Option<i32>,
    /// Exit if no record arrives for this long
    #[arg(long, value_name = "MS", allow_negative_numbers = true)]
    timeout_ms: Option<i64>,
    /// read_uncommitted or read_committed
    #[arg(long, value_name = "LEVEL")]
    isolation_level: Option<String>,
    /// Continue after a record that the formatter rejects
    #[arg(long)]
    pub skip_message_on_error: bool,
    /// Kafka's DefaultMessageFormatter, LoggingMessageFormatter, NoOpMessageFormatter or OffsetsMessageFormatter
    #[arg(long, value_name = "CLASS")]
    formatter: Option<String>,
    /// A formatter property: print.timestamp, print.partition, print.offset, print.headers, print.key, print.value,
    /// key.separator, line.separator, headers.separator, null.literal, key.deserializer, value.deserializer or
    /// headers.deserializer; may be repeated
    #[arg(long, value_name = "K=V")]
    formatter_property: Vec<String>,
    /// A file with formatter properties
    #[arg(long, value_name = "FILE")]
    formatter_config: Option<PathBuf>,
    /// One of Kafka's deserializers, for keys
    #[arg(long, value_name = "CLASS")]
    key_deserializer: Option<String>,
    /// One of Kafka's deserializers, for values
    #[arg(long, value_name = "CLASS")]
    value_deserializer: Option<String>,
    /// Print shutdown_complete on exit, for Kafka's system tests
    #[arg(long)]
    pub enable_systest_events: bool,
    /// Old name of --formatter-property
    #[arg(long, value_name = "K=V", conflicts_with = "formatter_property")]
    property: Vec<String>,
    /// Old name of --command-property
    #[arg(long, value_name = "K=V", conflicts_with = "command_property")]
    consumer_property: Vec<String>,
    /// Old name of --command-config
    #[arg(long = "consumer.config", value_name = "FILE", conflicts_with = "command_config")]
    consumer_config: Option<PathBuf>,
    /// Has no effect; Kafka required it before 0.10.1
    #[arg(long, hide = true)]
    new_consumer: bool,
}

impl Options {
    /// The lines about deprecated options that Kafka prints to stdout.
    pub(crate) fn deprecation_notices(&self) -> String {
        let options = [
            (!self.consumer_property.is_empty(), "consumer-property", "command-property"),
            (self.consumer_config.is_some(), "consumer.config", "command-config"),
            (!self.property.is_empty(), "property", "formatter-property"),
        ];
        let notices = options.into_iter().filter(|option| option.0).map(|(_, old, new)| {
            format!("Option --{old} is deprecated and will be removed in a future version. Use --{new} instead.\n")
        });
        notices.collect()
    }

    /// Resolves the client settings, including `group.id` and `auto.offset.reset`.
    ///
    /// # Errors
    /// A setting is invalid, not supported or in conflict with an option.
    pub(crate) fn settings(&self, ui: &Ui) -> Result<Settings, Failure> {
        if self.offset.is_some() && self.partition.is_none() {
            return Err(Failure::usage("--offset requires --partition"));
        }
        let mut overrides = self.consumer_property.clone();
        overrides.extend(self.isolation_level.as_ref().map(|level| format!("isolation.level={level}")));
        let mut settings = self.client.settings(ui, self.consumer_config.as_deref(), &overrides)?;
        refuse_setting(
            &settings,
            kq_config::declared!(Client, "partition.assignment.strategy"),
            "kq has only the range assignor",
            |classes| classes.split(',').any(|class| class.trim() == "org.apache.kafka.clients.consumer.RangeAssignor"),
        )?;
        settings.set_default(kq_config::declared!(Client, "client.id"), "console-consumer");
        if self.from_beginning {
            set_from_option(
                &mut settings,
                "--from-beginning",
                kq_config::declared!(Client, "auto.offset.reset"),
                "earliest",
            )?;
        }
        if let Some(group) = &self.group {
            set_from_option(
                &mut settings,
                &format!("--group {group}"),
                kq_config::declared!(Client, "group.id"),
                group,
            )?;
        }
        match settings.get(kq_config::declared!(Client, "group.id")) {
            Some("") => return Err(Failure::usage("the group id must not be empty")),
            Some(group) if self.partition.is_some() => {
                return Err(Failure::usage(format!("--partition cannot be used with the consumer group {group}")));
            }
            Some(_) => {}
            None => {
                let number = RandomState::new().hash_one(std::process::id()) % GROUP_NUMBERS;
                settings.set_default(kq_config::declared!(Client, "group.id"), &format!("console-consumer-{number}"));
                settings.set_default(kq_config::declared!(Client, "enable.auto.commit"), "false");
            }
        }
        Ok(settings)
    }

    /// Builds the formatter.
    ///
    /// # Errors
    /// A class is not supported, or the file cannot be read.
    pub(crate) fn output(&self) -> Result<Output, Failure> {
        let mut flags: Vec<String> = Vec::new();
        for (part, class) in [("key", &self.key_deserializer), ("value", &self.value_deserializer)] {
            let class = class.as_deref().filter(|class| !class.is_empty());
            flags.extend(class.map(|class| format!("{part}.deserializer={class}")));
        }
        flags.extend(self.formatter_property.iter().chain(&self.property).cloned());
        let properties = Properties::load_literal(self.formatter_config.as_deref(), &flags)?;
        let class = self.formatter.as_deref().unwrap_or("org.apache.kafka.tools.consumer.DefaultMessageFormatter");
        match FORMATTER_PACKAGES.into_iter().find_map(|package| class.strip_prefix(package)) {
            Some("DefaultMessageFormatter" | "LoggingMessageFormatter") => {
                Ok(Output::Text(Box::new(Text::exact(&properties)?)))
            }
            Some("NoOpMessageFormatter") => Ok(Output::Silent),
            Some("OffsetsMessageFormatter") => Ok(Output::OffsetCommits(CommitFormat::Json)),
            _ if OLD_OFFSETS_FORMATTERS.contains(&class) => Ok(Output::OffsetCommits(CommitFormat::Lines)),
            _ => {
                Err(Failure::usage(format!("--formatter {class}: unsupported formatter; kq cannot load Java classes"))
                    .hint("--help lists the supported formatters"))
            }
        }
    }

    /// Whether `--include` or `--blacklist` selects a topic.
    pub(crate) fn selects(&self, topic: &str) -> bool {
        self.include.as_ref().is_some_and(|pattern| pattern.is_match(topic))
            || self.blacklist.as_ref().is_some_and(|filter| !filter.matches(topic))
    }

    /// The start position for `--partition`.
    pub(crate) fn partition_start(&self) -> Point {
        self.offset.unwrap_or(if self.from_beginning { Point::Start } else { Point::End })
    }

    /// The number of records after which the consumer exits. -1 means no limit.
    pub(crate) fn records_max(&self) -> u64 {
        match self.max_messages {
            None | Some(-1) => u64::MAX,
            Some(count) => u64::try_from(count).unwrap_or(0),
        }
    }

    /// The value of `--timeout-ms`. A negative one means no timeout.
    pub(crate) fn idle_timeout(&self) -> Option<Duration> {
        self.timeout_ms.and_then(|ms| u64::try_from(ms).ok()).map(Duration::from_millis)
    }
}

/// Parses `auto.offset.reset`, including `by_duration` (KIP-1106).
///
/// # Errors
/// The value is invalid.
pub(crate) fn offset_reset(settings: &Settings) -> Result<OutOfRange, Failure> {
    let reset_to_age = |age_ms: i64| OutOfRange::Reset(Point::Time(now_ms().saturating_sub(age_ms).max(0)));
    match settings.get(kq_config::declared!(Client, "auto.offset.reset")).unwrap_or("latest") {
        "earliest" => Ok(OutOfRange::Reset(Point::Start)),
        "latest" => Ok(OutOfRange::Reset(Point::End)),
        "none" => Ok(OutOfRange::Fail),
        other => other.strip_prefix("by_duration:").and_then(iso_age_ms).map(reset_to_age).ok_or_else(|| {
            Failure::usage(format!("auto.offset.reset={other}: expected earliest, latest, none or by_duration:PT1H"))
        }),
    }
}

/// Applies the setting that an option stands for. As in Kafka, a property with another value is an error.
fn set_from_option(settings: &mut Settings, option: &str, name: &str, value: &str) -> Result<(), Failure> {
    settings.set_default(name, value);
    match settings.get(name) {
        Some(other) if other != value => Err(Failure::usage(format!("{option} conflicts with {name}={other}"))),
        _ => Ok(()),
    }
}

fn blacklist(pattern: &str) -> Result<TopicFilter, String> {
    TopicFilter::new(Some(pattern)).map_err(|failure| failure.message)
}

fn offset(text: &str) -> Result<Point, String> {
    match (text.to_ascii_lowercase().as_str(), text.parse::<i64>()) {
        ("earliest", _) => Ok(Point::Start),
        ("latest", _) => Ok(Point::End),
        (_, Ok(offset)) if offset >= 0 => Ok(Point::At(offset)),
        _ => Err("expected earliest, latest or a number that is not negative".into()),
    }
}
