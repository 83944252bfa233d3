//! Flags of `kq console-consumer`: Kafka's current and deprecated long flags, plus short options.

use crate::args::{ConnectArgs, RegistryArgs, VerbosityArgs};
use crate::cmd::help::EXAMPLES_FIRST;
use crate::cmd::proto_args::ProtoArgs;
use clap::{Args, ValueEnum};
use kq_cli_base::failure::Failure;
use kq_cli_base::pattern::Regex;
use kq_cli_base::shell::quoted;
use kq_cli_base::time::{now_ms, parse_duration};
use kq_client::admin::share::wait_settings::WaitOptions;
use kq_client::connection::Settings;
use kq_client::push::parse_reject_exit_code;
use kq_client::records::console::{Properties, Template};
use kq_client::records::consumer::filter::{Filter, whole_name};
use kq_client::records::consumer::output::{Output, Text};
use kq_client::records::consumer::range::{Point, Range};
use kq_client::records::registry::{Decoder, Part, Registry};
use std::path::PathBuf;
use std::time::Duration;

/// The flags that only affect how records are printed.
const FORMAT_FLAGS: [&str; 10] = [
    "output",
    "format",
    "print",
    "meta_only",
    "key_deserializer",
    "value_deserializer",
    "formatter",
    "formatter_config",
    "formatter_property",
    "property",
];

/// The output format for records.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub(crate) enum OutputFormat {
    /// Like Kafka's console consumer: the value, plus any fields enabled by formatter properties
    Text,
    /// One JSON object per line, readable by `kq console-producer --input json`
    Json,
    /// Pretty-printed JSON
    Pretty,
    /// Key, headers and value in hex
    Hex,
    /// Values only, without separators
    Raw,
}

/// The `isolation.level` of the consumer.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
#[value(rename_all = "snake_case")]
pub(crate) enum Isolation {
    /// All records
    ReadUncommitted,
    /// Exclude records of open or aborted transactions
    ReadCommitted,
}

const EXAMPLES: &str = "\
Examples:
  kq consume orders                          wait for new records
  kq consume orders --from-beginning -e      read all records, then exit
  kq consume orders --tail 10                the last ten of each partition
  kq consume orders -o -1h --grep v:refund   search the last hour
  kq consume orders --key o-17 --last        the latest value of a key
  kq consume orders -o json --embed-json     one JSON object per line, for jq
  kq consume orders -g billing               join a group, and commit offsets
  kq consume orders --from-group billing -e  see what a group has not read";

const NOTES: &str = "Without a start position, kq waits for new records. If a schema registry is known, keys and values that \
    name a schema are printed as JSON. The flags of kafka-console-consumer.sh work too.";

/// Read records from topics
#[derive(Args, Clone, Debug)]
#[command(before_help = EXAMPLES, after_help = NOTES, help_template = EXAMPLES_FIRST)]
pub(crate) struct ConsumerArgs {
    /// Topic to read; the flag may be left out, as in `kq consume orders`
    #[arg(
        short = 't',
        long,
        value_name = "TOPIC",
        conflicts_with = "include",
        required_unless_present = "include",
        help_heading = "Topics"
    )]
    pub topic: Option<String>,
    /// Read every topic whose entire name matches this regular expression
    #[arg(long, value_name = "REGEX", value_parser = whole_name, help_heading = "Topics")]
    pub include: Option<Regex>,
    /// Read only these partitions
    #[arg(short = 'p', long, value_name = "N", value_delimiter = ',', help_heading = "Topics")]
    pub partition: Vec<i32>,
    /// Start position, or a range A:B: beginning, end, 42, -10 (before the end), +10 (after the start), -1h, a date. With
    /// the name of a format, as in `-o json`, -o is short for --output
    #[arg(short = 'o', long, value_name = "PLACE", allow_hyphen_values = true, conflicts_with_all = ["from_beginning", "tail"], help_heading = "Start and end")]
    pub offset: Option<String>,
    /// Start from the earliest record
    #[arg(long, help_heading = "Start and end")]
    pub from_beginning: bool,
    /// Read the last N records of each partition, then exit
    #[arg(long, value_name = "N", conflicts_with = "from_beginning", help_heading = "Start and end")]
    pub tail: Option<i64>,
    /// Exit after this many records
    #[arg(short = 'n', long, value_name = "N", help_heading = "Start and end")]
    pub max_messages: Option<u64>,
    /// Exit on reaching the current end of all partitions
    #[arg(short = 'e', long, help_heading = "Start and end")]
    pub exit_at_end: bool,
    /// Exit if no record arrives for this many milliseconds
    #[arg(long, value_name = "MS", help_heading = "Start and end")]
    pub timeout_ms: Option<u64>,
    /// Join this consumer group, sharing partitions with its members and resuming from its committed offsets
    #[arg(short = 'g', long, value_name = "GROUP", help_heading = "Consumer group")]
    pub group: Option<String>,
    /// Start at this group's committed offsets, without joining the group or moving it
    #[arg(long, value_name = "GROUP", conflicts_with_all = ["group", "queue", "offset", "from_beginning", "tail"], help_heading = "Consumer group")]
    pub from_group: Option<String>,
    /// Join this share group: each record goes to one member, and is accepted once it is printed
    #[arg(long, value_name = "GROUP", help_heading = "Share group")]
    pub queue: Option<String>,
    /// With --queue, run this shell command for each record. The value is on stdin, and KQ_TOPIC, KQ_PARTITION,
    /// KQ_OFFSET, KQ_TIMESTAMP, KQ_DELIVERY_COUNT, KQ_KEY and KQ_HEADERS (both percent-encoded) are set. Exit code 0
    /// accepts the record; after any other, kq retries it, and gives it up if later records succeed or after
    /// --max-hold. This retry policy is a preview
    #[arg(long, value_name = "CMD", requires = "queue", conflicts_with_all = FORMAT_FLAGS, help_heading = "Share group")]
    pub exec: Option<String>,
    /// Exit codes with which the --exec command rejects a record at once. That needs a dead-letter topic, which a new
    /// group gets, or --drop-failed (preview)
    #[arg(long, value_name = "CODE,...", value_delimiter = ',', value_parser = parse_reject_exit_code, requires = "exec", help_heading = "Share group")]
    pub reject_exit_code: Vec<i32>,
    /// Longest pause after a failed --exec command. The pause starts at 100ms and doubles with each failure (preview)
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = parse_duration, requires = "exec", help_heading = "Share group")]
    pub max_backoff: Duration,
    /// Release a failing record that has blocked later records for this long, until its delivery attempts are used up.
    /// The default is 2m with a dead-letter topic. Without one it needs --drop-failed, and key order ignores it
    /// (preview)
    #[arg(long, value_name = "TIME", value_parser = parse_duration, requires = "exec", help_heading = "Share group")]
    pub max_hold: Option<Duration>,
    /// Without a dead-letter topic, drop the records that are given up. By default they stay in the queue
    #[arg(long, requires = "exec", help_heading = "Share group")]
    pub drop_failed: bool,
    /// Set a delay or a back-off without asking, although retention then deletes records while they wait
    #[arg(long, requires = "queue", help_heading = "Share group")]
    pub allow_data_loss: bool,
    /// Wait for a topic that does not exist yet
    #[arg(long, help_heading = "Topics")]
    pub wait_topic: bool,
    /// read_committed (the default), which hides aborted records and stops at the oldest open transaction, or read_uncommitted
    #[arg(long, value_name = "LEVEL", value_enum, hide_possible_values = true, help_heading = "Filters")]
    pub isolation_level: Option<Isolation>,
    /// Print only the records with exactly this key. Without a start position, kq searches all partitions from the
    /// beginning, then exits
    #[arg(long, value_name = "KEY", allow_negative_numbers = true, conflicts_with_all = ["group", "queue"], help_heading = "Filters")]
    pub key: Option<String>,
    /// With --key, print only the newest record, then exit
    #[arg(long, requires = "key", conflicts_with_all = ["group", "queue", "include", "max_messages", "timeout_ms"], help_heading = "Filters")]
    pub last: bool,
    /// Print only records that match k:REGEX (key), v:REGEX (value), h:NAME=REGEX (header) or a test of a JSON field,
    /// such as 'v.total>100'; if repeated or joined with &&, all must match
    #[arg(long, value_name = "WHAT:REGEX", help_heading = "Filters")]
    pub grep: Vec<Filter>,

    /// Output format: text, json (one object per line), pretty, hex or raw (values without separators)
    #[arg(long, value_name = "FORM", value_enum, hide_possible_values = true, help_heading = "Output")]
    pub output: Option<OutputFormat>,
    /// In json and pretty, write a key or value that is a JSON object or array as that, and not as a string
    #[arg(long, help_heading = "Output")]
    pub embed_json: bool,
    /// Template: %k key, %v value, %t topic, %p partition, %o offset, %T timestamp, %h headers, %K and %V lengths; \t \n
    #[arg(short = 'f', long, value_name = "TEMPLATE", conflicts_with = "output", help_heading = "Output")]
    pub format: Option<Template>,
    /// Fields to print: topic, partition, offset, ts, epoch, headers, key, value
    #[arg(long, value_name = "PARTS", value_delimiter = ',', conflicts_with_all = ["output", "format"], help_heading = "Output")]
    pub print: Vec<String>,
    /// Print only the topic, partition, offset, timestamp, key size, value size and header count
    #[arg(long, conflicts_with_all = ["output", "format", "print"], help_heading = "Output")]
    pub meta_only: bool,
    /// Skip records that the deserializer rejects and batches that cannot be read, with a warning
    #[arg(long, help_heading = "Output")]
    pub skip_message_on_error: bool,
    /// Do not decode records with the schema registry
    #[arg(long, conflicts_with = "registry", help_heading = "Schemas")]
    pub no_registry: bool,
    #[command(flatten)]
    pub proto: ProtoArgs,
    /// Protobuf message of the values in --proto [default: its only one]
    #[arg(long, value_name = "NAME", requires = "proto", help_heading = "Schemas")]
    pub value_message: Option<String>,
    /// Protobuf message of the keys in --proto
    #[arg(long, value_name = "NAME", requires = "proto", help_heading = "Schemas")]
    pub key_message: Option<String>,
    /// Kafka deserializer class for keys (String, Long, …)
    #[arg(long, value_name = "CLASS", help_heading = "Kafka's formatter")]
    pub key_deserializer: Option<String>,
    /// Kafka deserializer class for values (String, Long, …)
    #[arg(long, value_name = "CLASS", help_heading = "Kafka's formatter")]
    pub value_deserializer: Option<String>,
    /// Kafka formatter class; DefaultMessageFormatter and NoOpMessageFormatter are supported
    #[arg(long, value_name = "CLASS", help_heading = "Kafka's formatter")]
    pub formatter: Option<String>,
    /// Properties file for the formatter
    #[arg(long, value_name = "FILE", help_heading = "Kafka's formatter")]
    pub formatter_config: Option<PathBuf>,
    /// Formatter property: print.key, print.timestamp, print.partition, print.offset, print.epoch, print.headers,
    /// print.value, key.separator, line.separator, headers.separator, null.literal, key.deserializer,
    /// value.deserializer, headers.deserializer
    #[arg(long, value_name = "K=V", conflicts_with = "property", help_heading = "Kafka's formatter")]
    pub formatter_property: Vec<String>,
    /// Old name of --formatter-property
    #[arg(long, value_name = "K=V", hide = true)]
    pub property: Vec<String>,
    /// Client setting, same as -X
    #[arg(long, value_name = "K=V", conflicts_with = "consumer_property", help_heading = "Connection")]
    pub command_property: Vec<String>,
    /// Old name of --command-property
    #[arg(long, value_name = "K=V", hide = true)]
    pub consumer_property: Vec<String>,
    /// Old name of --command-config
    #[arg(long = "consumer.config", value_name = "FILE", hide = true, conflicts_with = "command_config")]
    pub consumer_config: Option<PathBuf>,
    /// Print a shutdown event, for Kafka's system tests
    #[arg(long, hide = true)]
    pub enable_systest_events: bool,

    #[command(flatten)]
    pub waits: WaitOptions,
    #[command(flatten)]
    pub schemas: RegistryArgs,
    #[command(flatten)]
    pub connect: ConnectArgs,
    #[command(flatten)]
    pub verbosity: VerbosityArgs,
}

impl ConsumerArgs {
    /// The connection flags, merged with the values of their Kafka-style aliases.
    pub(crate) fn connect(&self) -> ConnectArgs {
        let mut connect = self.connect.clone();
        connect.settings.extend(self.command_property.iter().chain(&self.consumer_property).cloned());
        connect.command_config = connect.command_config.or_else(|| self.consumer_config.clone());
        self.schemas.add_to(connect)
    }

    /// The decoder for the keys and values that are printed, matched or passed to a command.
    ///
    /// # Errors
    /// Returns a usage error for an invalid setting of the registry.
    pub(crate) fn decoder(&self, settings: &Settings, output: &Output) -> Result<Decoder, Failure> {
        self.decoder_of(settings, &output.parts_to_decode(!self.grep.is_empty() || self.exec.is_some()))
    }

    /// The decoder for these parts of a record.
    ///
    /// # Errors
    /// Returns a usage error for an invalid setting of the registry.
    pub(crate) fn decoder_of(&self, settings: &Settings, parts: &[Part]) -> Result<Decoder, Failure> {
        let registry = if self.no_registry { None } else { Registry::from_settings(settings)? };
        let plain = self.proto.messages(self.key_message.as_deref(), self.value_message.as_deref())?;
        Ok(Decoder::new(registry, parts).with_plain(plain))
    }

    /// The consumer group to join, if any.
    ///
    /// # Errors
    /// Returns a usage error if a group is combined with flags that select partitions or offsets, or for a flag
    /// that needs `--queue`.
    pub(crate) fn group(&self, group_id: Option<&str>) -> Result<Option<String>, Failure> {
        if let Some((flag, ..)) = self.waits.given().first().filter(|_| self.queue.is_none()) {
            return Err(Failure::usage(format!("{flag} needs --queue, because it configures a share group")));
        }
        let group_id = if self.from_group.is_some() || self.key.is_some() { None } else { group_id };
        let Some(group) = self.group.as_deref().or(group_id).filter(|group| !group.is_empty()) else { return Ok(None) };
        if let Some(id) = group_id.filter(|id| *id != group) {
            return Err(Failure::usage(format!("--group {group} conflicts with group.id={id}")));
        }
        for (given, flag) in [
            (!self.partition.is_empty(), "--partition"),
            (self.offset.is_some(), "--offset"),
            (self.tail.is_some(), "--tail"),
        ] {
            if given {
                return Err(Failure::usage(format!(
                    "{flag} cannot be used with a consumer group, which determines the partitions and offsets"
                ))
                .hint(format!(
                    "reset the group's offsets with `kq group seek {}`, or use {flag} without --group",
                    quoted(group)
                )));
            }
        }
        Ok(Some(group.into()))
    }

    /// Checks that the other flags make sense for share group `group`, and returns the topic.
    ///
    /// # Errors
    /// Returns a usage error that explains why a flag cannot be used.
    pub(crate) fn queue_topic(&self, group: &str) -> Result<&str, Failure> {
        let seek = format!(
            "the broker chooses the records; `kq group seek {}` moves the group's start offsets",
            quoted(group)
        );
        let isolation =
            format!("set it for the whole group: `kq config set group {} share.isolation.level=LEVEL`", quoted(group));
        let refused = [
            (self.group.is_some(), "--group", "--group joins a consumer group and --queue a share group; choose one"),
            (!self.partition.is_empty(), "--partition", "the group coordinator assigns the partitions"),
            (self.offset.is_some(), "--offset", seek.as_str()),
            (self.tail.is_some(), "--tail", seek.as_str()),
            (self.exit_at_end, "--exit-at-end", "use --timeout-ms to exit when no more records arrive"),
            (self.isolation_level.is_some(), "--isolation-level", isolation.as_str()),
            (!self.grep.is_empty(), "--grep", "records that do not match would leave the queue unseen"),
        ];
        let refuse = |flag: &str, hint: &str| Failure::usage(format!("{flag} cannot be used with --queue")).hint(hint);
        match refused.into_iter().find(|(is_given, ..)| *is_given) {
            Some((_, flag, hint)) => Err(refuse(flag, hint)),
            None => self.topic.as_deref().ok_or_else(|| refuse("--include", "name the topic with --topic")),
        }
    }

    /// The range of offsets to read.
    ///
    /// # Errors
    /// Returns a usage error for an invalid position.
    pub(crate) fn range(&self, auto_offset_reset: Option<&str>) -> Result<Range, Failure> {
        let mut range = match &self.offset {
            Some(text) if ["yaml", "table", "wide", "tsv", "csv"].contains(&text.as_str()) => {
                let failure = Failure::usage(format!("-o {text}: records cannot be printed in that format"));
                return Err(failure.hint("use -o json, pretty, text, hex or raw, or a template with -f"));
            }
            Some(text) => Range::parse(text, now_ms()).map_err(|why| Failure::usage(format!("--offset: {why}")))?,
            None if self.from_beginning || self.from_group.is_some() => Range { from: Point::Start, to: None },
            None if self.tail.is_some() => {
                Range { from: Point::BeforeEnd(self.tail.unwrap_or(0).max(0)), to: Some(Point::End) }
            }
            None if self.key.is_some() => Range { from: Point::Start, to: None },
            None => match auto_offset_reset {
                Some("earliest") => Range { from: Point::Start, to: None },
                None | Some("latest" | "none") => Range { from: Point::End, to: None },
                Some(other) => {
                    return Err(Failure::usage(format!("auto.offset.reset={other}: expected earliest or latest")));
                }
            },
        };
        if self.exits_at_end() && range.to.is_none() {
            range.to = Some(Point::End);
        }
        Ok(range)
    }

    /// Whether the command exits at the current end of the partitions.
    pub(crate) fn exits_at_end(&self) -> bool {
        let has_start = self.offset.is_some() || self.from_beginning || self.from_group.is_some();
        self.exit_at_end || self.last || (self.key.is_some() && !has_start)
    }

    /// The output format selected by the flags.
    ///
    /// # Errors
    /// Returns a usage error for unknown classes or fields, or invalid properties.
    pub(crate) fn output(&self) -> Result<Output, Failure> {
        if self.embed_json && !matches!(self.output, Some(OutputFormat::Json | OutputFormat::Pretty)) {
            return Err(Failure::usage("--embed-json needs -o json or -o pretty"));
        }
        let flags: Vec<String> = self.formatter_property.iter().chain(&self.property).cloned().collect();
        let properties = Properties::load(self.formatter_config.as_deref(), "--formatter-property", &flags)?;
        let key = self.key_deserializer.as_deref();
        let value = self.value_deserializer.as_deref();
        let mut text = Text::new(&properties, key, value)?;
        text.print(&self.print)?;
        match self.formatter.as_deref().map(|class| class.rsplit('.').next().unwrap_or(class)) {
            None | Some("DefaultMessageFormatter" | "LoggingMessageFormatter") => {}
            Some("NoOpMessageFormatter") => return Ok(Output::Silent),
            Some(other) => {
                return Err(Failure::usage(format!(
                    "--formatter {other}: unsupported formatter; kq cannot load Java classes"
                ))
                .hint("use --output json, -f TEMPLATE, or `kq dump-log` with its decoders"));
            }
        }
        if let Some(template) = &self.format {
            return Ok(Output::Template(template.clone()));
        }
        Ok(match self.output {
            _ if self.meta_only => Output::Meta,
            None | Some(OutputFormat::Text) => Output::Text(Box::new(text)),
            Some(OutputFormat::Json) => Output::Json,
            Some(OutputFormat::Pretty) => Output::Pretty,
            Some(OutputFormat::Hex) => Output::Hex,
            Some(OutputFormat::Raw) => Output::Raw,
        })
    }

    /// The idle timeout set by `--timeout-ms`.
    pub(crate) fn idle_timeout(&self) -> Option<Duration> {
        self.timeout_ms.map(Duration::from_millis)
    }
}
