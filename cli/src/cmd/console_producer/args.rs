//! Flags of `kq console-producer`: Kafka's current and deprecated long flags, plus short options.

use crate::args::{ConnectArgs, RegistryArgs, VerbosityArgs};
use crate::cmd::help::EXAMPLES_FIRST;
use crate::cmd::proto_args::ProtoArgs;
use clap::{Args, ValueEnum};
use kq_base::record::Codec;
use kq_cli_base::failure::Failure;
use kq_cli_base::time;
use kq_client::connection::{Settings, URL_SETTING};
use kq_client::records::console::{Properties, Template};
use kq_client::records::producer::config::{Compression, ProducerConfig};
use kq_client::records::producer::transaction::TransactionConfig;
use kq_client::records::registry::{Encoder, Part, Registry, SchemaChoice};
use kq_txn::ID_BYTES_MAX;
use std::path::PathBuf;
use std::time::Duration;

/// Default for `batch.size`.
const BATCH_BYTES_DEFAULT: usize = 256 << 10;
/// Default for `linger.ms`.
const LINGER_DEFAULT: Duration = Duration::from_millis(5);
/// Default for `delivery.timeout.ms`, the same as in Kafka's clients.
const DELIVERY_DEFAULT: Duration = Duration::from_secs(120);
/// Default for `transaction.timeout.ms`, the same as in Kafka's clients.
const TRANSACTION_TIMEOUT_DEFAULT: Duration = Duration::from_secs(60);

/// The flags that need a schema registry.
const SCHEMA_FLAGS: [&str; 5] = ["registry", "value_schema", "key_schema", "value_message", "key_message"];

/// The flags that say how the input is read.
const INPUT_FLAGS: [&str; 7] = ["file", "whole", "input", "format", "reader_property", "property", "reader_config"];

/// The input format.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, ValueEnum)]
pub(crate) enum InputFormat {
    /// One record per line, parsed according to the reader properties
    #[default]
    Raw,
    /// One JSON object per line, as written by `kq console-consumer --output json`
    Json,
    /// CSV (comma, semicolon or tab) with a header row: key, value, partition, timestamp, header.NAME
    Csv,
}

/// A header that is added to every record.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Header {
    pub key: String,
    pub value: String,
}

impl std::str::FromStr for Header {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (key, value) = text.split_once(':').or_else(|| text.split_once('=')).ok_or("expected NAME:VALUE")?;
        Ok(Header { key: key.into(), value: value.into() })
    }
}

fn rate(text: &str) -> Result<f64, String> {
    let number = text.strip_suffix("/s").unwrap_or(text);
    match number.parse::<f64>() {
        Ok(rate) if rate > 0.0 && rate.is_finite() => Ok(rate),
        _ => Err("expected records per second, such as 1000 or 1000/s".into()),
    }
}

fn moment(text: &str) -> Result<i64, String> {
    time::parse_time(text, time::now_ms())
}

fn acks(text: &str) -> Result<i16, String> {
    match text {
        "all" | "-1" => Ok(-1),
        "1" => Ok(1),
        "0" => Ok(0),
        _ => Err("expected all (-1), 1 or 0".into()),
    }
}

const EXAMPLES: &str = "\
Examples:
  kq produce orders                         type one record on each line
  kq produce orders -k 17 --value hello     write one record
  kq produce orders --file orders.txt       one record for each line
  kq produce orders --file a.json --whole   the whole file as one record
  kq produce orders -f '%k %v\\n'            a key and a value on each line
  kq produce orders --proto order.proto     encode JSON lines as Protobuf";

const NOTES: &str = "If a schema registry is known and has the subject TOPIC-value or TOPIC-key, that part is read as JSON \
    and encoded. The flags of kafka-console-producer.sh work too. The exit code is 1 if any record could not be sent.";

/// Write records to a topic
#[derive(Args, Clone, Debug, Default)]
#[command(before_help = EXAMPLES, after_help = NOTES, help_template = EXAMPLES_FIRST)]
pub(crate) struct ProducerArgs {
    /// Topic to write to; the flag may be left out, as in `kq produce orders`
    #[arg(short = 't', long, value_name = "TOPIC", help_heading = "Records")]
    pub topic: String,
    /// Write this value instead of reading the input; can be repeated
    #[arg(long = "value", value_name = "TEXT", allow_hyphen_values = true, conflicts_with_all = INPUT_FLAGS, help_heading = "Records")]
    pub values: Vec<String>,
    /// Key for every record
    #[arg(short = 'k', long, value_name = "KEY", help_heading = "Records")]
    pub key: Option<String>,
    /// Header to add to every record; may be repeated
    #[arg(short = 'H', long = "header", value_name = "NAME:VALUE", help_heading = "Records")]
    pub headers: Vec<Header>,
    /// Partition for every record [default: by key hash, or sticky partitioning for records without a key]
    #[arg(short = 'p', long, value_name = "N", help_heading = "Records")]
    pub partition: Option<i32>,
    /// Compression codec: none, gzip, snappy, lz4 or zstd, with an optional level as in zstd:9
    #[arg(short = 'z', long, visible_alias = "compress", value_name = "CODEC", num_args = 0..=1, default_missing_value = "gzip", help_heading = "Sending")]
    pub compression_codec: Option<Compression>,
    /// Let the broker create the topic although its name is within a typo of an existing one
    #[arg(short = 'y', long, help_heading = "Sending")]
    pub yes: bool,
    /// Send empty values as tombstones (null). CSV or a template without a value needs this
    #[arg(short = 'Z', long, help_heading = "Records")]
    pub tombstone: bool,
    /// Timestamp for every record: epoch milliseconds, 2026-11-23T01:02:03Z or -1h [default: from the input, or now]
    #[arg(long, value_name = "TIME", value_parser = moment, allow_hyphen_values = true, help_heading = "Records")]
    pub timestamp: Option<i64>,
    /// Required acknowledgements: all (-1), 1 or 0
    #[arg(long, visible_alias = "request-required-acks", value_name = "N", value_parser = acks, allow_hyphen_values = true, help_heading = "Sending")]
    pub acks: Option<i16>,
    /// Read from a file instead of standard input
    #[arg(long, value_name = "FILE", help_heading = "Input")]
    pub file: Option<PathBuf>,
    /// Write all of the input as one record, such as a file or a JSON document of several lines
    #[arg(long, conflicts_with = "format", help_heading = "Input")]
    pub whole: bool,
    /// Maximum number of records per second
    #[arg(long, value_name = "N/s", value_parser = rate, help_heading = "Sending")]
    pub rate: Option<f64>,
    /// Send every record N times
    #[arg(long, value_name = "N", default_value_t = 1, help_heading = "Input")]
    pub repeat: u32,
    /// Print a line for each acknowledged record: %t topic, %p partition, %o offset, %T append time; \n
    #[arg(long, value_name = "TEMPLATE", help_heading = "Output")]
    pub ack_format: Option<Template>,
    /// Write all of the input or none, in one transaction. Fences any other producer with this ID
    #[arg(long, value_name = "ID", help_heading = "Sending")]
    pub transactional_id: Option<String>,
    /// Abort the transaction if it is still open this long after its first batch (30s, 10m) [default: 60s]
    #[arg(long, value_name = "TIME", value_parser = time::parse_duration, help_heading = "Sending")]
    pub transaction_timeout: Option<Duration>,

    /// Input format: raw (one record per line), json (as `kq consume -o json` writes it), or csv with a header row of key,
    /// value, partition, timestamp and header.NAME
    #[arg(long, value_name = "FORM", value_enum, hide_possible_values = true, help_heading = "Input")]
    pub input: Option<InputFormat>,
    /// Input template: %k key, %v value, %h headers (a=1,b=2), %p partition, %T timestamp; \t and \n are allowed as
    /// separators. The trailing literal text terminates a record
    #[arg(short = 'f', long, value_name = "TEMPLATE", conflicts_with = "input", help_heading = "Input")]
    pub format: Option<Template>,
    /// Treat keys, values and header values equal to this text as null
    #[arg(long, value_name = "TEXT", help_heading = "Input")]
    pub null_value: Option<String>,
    /// Reader property: parse.key, parse.headers, ignore.error, key.separator, headers.delimiter, headers.separator,
    /// headers.key.separator, null.marker
    #[arg(long, value_name = "K=V", conflicts_with = "property", help_heading = "Input")]
    pub reader_property: Vec<String>,
    /// Old name of --reader-property
    #[arg(long, value_name = "K=V", hide = true)]
    pub property: Vec<String>,
    /// Properties file for the reader
    #[arg(long, value_name = "FILE", help_heading = "Input")]
    pub reader_config: Option<PathBuf>,
    /// Kafka reader class; only LineMessageReader is supported
    #[arg(long, value_name = "CLASS", hide = true)]
    pub line_reader: Option<String>,

    /// Encode values with this schema [default: the latest of TOPIC-value, if it exists]
    #[arg(long, value_name = "SUBJECT[@VERSION]", conflicts_with = "proto", help_heading = "Schemas")]
    pub value_schema: Option<SchemaChoice>,
    /// Encode keys with this schema [default: the latest of TOPIC-key, if it exists]
    #[arg(long, value_name = "SUBJECT[@VERSION]", conflicts_with = "proto", help_heading = "Schemas")]
    pub key_schema: Option<SchemaChoice>,
    /// Protobuf message of the values [default: the schema's first]
    #[arg(long, value_name = "NAME", help_heading = "Schemas")]
    pub value_message: Option<String>,
    /// Protobuf message of the keys [default: the schema's first]
    #[arg(long, value_name = "NAME", help_heading = "Schemas")]
    pub key_message: Option<String>,
    #[command(flatten)]
    pub proto: ProtoArgs,
    /// Write the input as it is, although the topic has a schema
    #[arg(long, conflicts_with_all = SCHEMA_FLAGS, help_heading = "Schemas")]
    pub no_registry: bool,

    /// Send one record at a time and wait for its acknowledgement
    #[arg(long, help_heading = "Sending")]
    pub sync: bool,
    /// Batch size in bytes [default: 262144]
    #[arg(long, value_name = "BYTES", conflicts_with = "max_partition_memory_bytes", help_heading = "Sending")]
    pub batch_size: Option<usize>,
    /// Old name of --batch-size
    #[arg(long, value_name = "BYTES", hide = true)]
    pub max_partition_memory_bytes: Option<usize>,
    /// Milliseconds to wait for a batch to fill (linger.ms) [default: 5]
    #[arg(long, value_name = "MS", help_heading = "Sending")]
    pub timeout: Option<u64>,
    /// Maximum number of retries after a retriable error
    #[arg(long, value_name = "N", help_heading = "Sending")]
    pub message_send_max_retries: Option<u64>,
    /// Delay before each retry
    #[arg(long, value_name = "MS", help_heading = "Sending")]
    pub retry_backoff_ms: Option<u64>,
    /// Timeout for each request
    #[arg(long, value_name = "MS", help_heading = "Sending")]
    pub request_timeout_ms: Option<u64>,
    /// Maximum time to block, for example while waiting for topic metadata
    #[arg(long, value_name = "MS", help_heading = "Sending")]
    pub max_block_ms: Option<u64>,
    /// Maximum bytes of buffered records waiting to be sent
    #[arg(long, value_name = "BYTES", help_heading = "Sending")]
    pub max_memory_bytes: Option<usize>,
    /// Ignored, for Kafka compatibility. Metadata is refreshed when it is found to be stale
    #[arg(long, value_name = "MS", hide = true)]
    pub metadata_expiry_ms: Option<u64>,
    /// Ignored, for Kafka compatibility. The kernel sizes socket buffers
    #[arg(long, value_name = "BYTES", hide = true)]
    pub socket_buffer_size: Option<i64>,

    /// Client setting, same as -X
    #[arg(long, value_name = "K=V", conflicts_with = "producer_property", help_heading = "Connection")]
    pub command_property: Vec<String>,
    /// Old name of --command-property
    #[arg(long, value_name = "K=V", hide = true)]
    pub producer_property: Vec<String>,
    /// Old name of --command-config
    #[arg(long = "producer.config", value_name = "FILE", hide = true, conflicts_with = "command_config")]
    pub producer_config: Option<PathBuf>,

    #[command(flatten)]
    pub schemas: RegistryArgs,
    #[command(flatten)]
    pub connect: ConnectArgs,
    #[command(flatten)]
    pub verbosity: VerbosityArgs,
}

impl ProducerArgs {
    /// The connection flags, merged with the values of their Kafka-style aliases.
    pub(crate) fn connect(&self) -> ConnectArgs {
        let mut connect = self.connect.clone();
        connect.settings.extend(self.command_property.iter().chain(&self.producer_property).cloned());
        connect.settings.extend(self.request_timeout_ms.map(|ms| format!("request.timeout.ms={ms}")));
        connect.command_config = connect.command_config.or_else(|| self.producer_config.clone());
        self.schemas.add_to(connect)
    }

    /// The encoders for the parts that have a schema.
    ///
    /// # Errors
    /// The registry fails, or a flag names a schema that does not exist.
    pub(crate) fn encoders(&self, settings: &Settings) -> Result<Vec<Encoder>, Failure> {
        if self.proto.proto.is_some() {
            let messages = self.proto.messages(self.key_message.as_deref(), self.value_message.as_deref())?;
            return Ok(messages.into_iter().map(|(part, message)| Encoder::plain(part, message)).collect());
        }
        let parts =
            [(Part::Key, &self.key_schema, &self.key_message), (Part::Value, &self.value_schema, &self.value_message)];
        let is_asked_for = parts.iter().any(|(_, schema, message)| schema.is_some() || message.is_some());
        if self.no_registry || (!is_asked_for && settings.get(URL_SETTING).is_none_or(str::is_empty)) {
            return Ok(Vec::new());
        }
        let registry = Registry::required(settings)?;
        let mut encoders = Vec::new();
        for (part, schema, message) in parts {
            encoders.extend(Encoder::new(&registry, &self.topic, part, schema.as_ref(), message.as_deref())?);
        }
        Ok(encoders)
    }

    /// Resolves the producer settings. Flags override client settings, which override the defaults.
    ///
    /// # Errors
    /// Returns a usage error for invalid or conflicting settings.
    pub(crate) fn producer_config(&self, settings: &Settings) -> Result<ProducerConfig, Failure> {
        let setting = |name: &str, parse: fn(&str) -> Result<i16, String>| {
            settings.get(name).map(parse).transpose().map_err(|why| Failure::usage(format!("{name}: {why}")))
        };
        let compression = match (self.compression_codec, settings.get(kq_config::declared!(Client, "compression.type")))
        {
            (Some(compression), _) => compression,
            (None, Some(text)) => {
                let Compression { codec, level } =
                    text.parse().map_err(|why| Failure::usage(format!("compression.type={text}: {why}")))?;
                let set = match codec {
                    Codec::Gzip => settings.get(kq_config::declared!(Client, "compression.gzip.level")),
                    Codec::Lz4 => settings.get(kq_config::declared!(Client, "compression.lz4.level")),
                    Codec::Zstd => settings.get(kq_config::declared!(Client, "compression.zstd.level")),
                    Codec::None | Codec::Snappy => None,
                };
                let set = set.and_then(|level| level.parse().ok());
                // -1 is gzip's default level.
                Compression { codec, level: level.or(set.filter(|level| codec != Codec::Gzip || *level != -1)) }
            }
            (None, None) => Compression { codec: Codec::None, level: None },
        };
        let acks = self.acks.or(setting(kq_config::declared!(Client, "acks"), acks)?).unwrap_or(-1);
        let wants_idempotence = settings.get(kq_config::declared!(Client, "enable.idempotence"));
        if wants_idempotence == Some("true") && acks != -1 {
            return Err(Failure::usage("enable.idempotence=true requires --acks all"));
        }
        let idempotent = acks == -1 && wants_idempotence != Some("false");
        let transaction = self.transaction_config(settings)?;
        if transaction.is_some() && !idempotent {
            return Err(Failure::usage("a transactional id requires --acks all and enable.idempotence=true"));
        }
        let bytes = |name: &str, default: usize| -> Result<usize, Failure> {
            Ok(settings.number(name)?.map_or(default, |n| usize::try_from(n).unwrap_or(usize::MAX)))
        };
        let request_bytes_max = bytes(kq_config::declared!(Client, "max.request.size"), 1 << 20)?;
        let batch_bytes = match self.batch_size.or(self.max_partition_memory_bytes) {
            Some(bytes) => bytes,
            None => bytes(kq_config::declared!(Client, "batch.size"), BATCH_BYTES_DEFAULT)?,
        };
        Ok(ProducerConfig {
            compression,
            changes_codec: false,
            acks,
            idempotent,
            batch_bytes: batch_bytes.min(request_bytes_max),
            linger: self.timeout.map_or(
                settings.millis(kq_config::declared!(Client, "linger.ms"), LINGER_DEFAULT)?,
                Duration::from_millis,
            ),
            retries: self
                .message_send_max_retries
                .or(settings.number(kq_config::declared!(Client, "retries"))?)
                .unwrap_or(u64::MAX),
            backoff: match self.retry_backoff_ms {
                Some(ms) => Duration::from_millis(ms),
                None => {
                    settings.millis(kq_config::declared!(Client, "retry.backoff.ms"), Duration::from_millis(100))?
                }
            },
            delivery_timeout: settings.millis(kq_config::declared!(Client, "delivery.timeout.ms"), DELIVERY_DEFAULT)?,
            in_flight_max: bytes(kq_config::declared!(Client, "max.in.flight.requests.per.connection"), 5)?.clamp(1, 5),
            memory_bytes: self
                .max_memory_bytes
                .unwrap_or(bytes(kq_config::declared!(Client, "buffer.memory"), 32 << 20)?),
            request_bytes_max,
            transaction,
        })
    }

    fn transaction_config(&self, settings: &Settings) -> Result<Option<TransactionConfig>, Failure> {
        let Some(id) =
            self.transactional_id.as_deref().or(settings.get(kq_config::declared!(Client, "transactional.id")))
        else {
            return match self.transaction_timeout {
                Some(_) => Err(Failure::usage("--transaction-timeout requires --transactional-id")),
                None => Ok(None),
            };
        };
        if id.is_empty() || id.len() > ID_BYTES_MAX {
            return Err(Failure::usage(format!("a transactional id must have 1 to {ID_BYTES_MAX} bytes")));
        }
        let timeout = match self.transaction_timeout {
            Some(timeout) => timeout,
            None => {
                settings.millis(kq_config::declared!(Client, "transaction.timeout.ms"), TRANSACTION_TIMEOUT_DEFAULT)?
            }
        };
        let timeout_ms = i32::try_from(timeout.as_millis()).ok().filter(|ms| *ms > 0);
        let timeout_ms = timeout_ms
            .ok_or_else(|| Failure::usage(format!("the transaction timeout must be 1 to {} ms", i32::MAX)))?;
        Ok(Some(TransactionConfig { id: id.to_owned(), timeout_ms }))
    }

    /// Loads the reader properties.
    ///
    /// # Errors
    /// Returns a usage error for invalid properties or an unsupported reader class.
    pub(crate) fn properties(&self) -> Result<Properties, Failure> {
        match self.line_reader.as_deref().map(|class| class.rsplit('.').next().unwrap_or(class)) {
            None | Some("LineMessageReader") => {}
            Some(other) => return Err(Failure::usage(format!("--line-reader {other}: kq cannot load Java classes"))),
        }
        let flags: Vec<String> = self.reader_property.iter().chain(&self.property).cloned().collect();
        Properties::load(self.reader_config.as_deref(), "--reader-property", &flags)
    }
}
