//! The options of `kafka-console-producer.sh`.

use crate::output::Ui;
use crate::scripts::console_shared::{ClientOptions, refuse_setting};
use clap::Parser;
use kq_cli_base::failure::Failure;
use kq_client::connection::Settings;
use kq_client::records::console::Properties;
use kq_client::records::producer::message::LineReader;
use std::path::PathBuf;

/// The names that Kafka's default reader has had.
const LINE_READERS: [&str; 3] = [
    "org.apache.kafka.tools.LineMessageReader",
    "kafka.tools.LineMessageReader",
    "kafka.tools.ConsoleProducer$LineMessageReader",
];

/// Write each line of standard input to a topic
#[derive(Parser, Debug)]
#[command(name = "kafka-console-producer.sh")]
pub(crate) struct Options {
    #[command(flatten)]
    client: ClientOptions,
    /// The topic to write to
    #[arg(long, value_name = "TOPIC")]
    pub topic: String,
    /// Wait for each record's acknowledgement, and stop at the first failure
    #[arg(long)]
    pub sync: bool,
    /// none, gzip, snappy, lz4 or zstd; gzip if the value is omitted
    #[arg(long, value_name = "CODEC", num_args = 0..=1, default_missing_value = "gzip")]
    compression_codec: Option<String>,
    /// Sets acks: all (-1), 1 or 0
    #[arg(long, value_name = "ACKS", allow_negative_numbers = true)]
    request_required_acks: Option<String>,
    /// Sets batch.size
    #[arg(long, value_name = "BYTES")]
    batch_size: Option<u32>,
    /// Old name of --batch-size
    #[arg(long, value_name = "BYTES")]
    max_partition_memory_bytes: Option<u32>,
    /// Sets linger.ms
    #[arg(long, value_name = "MS")]
    timeout: Option<u64>,
    /// Sets retries
    #[arg(long, value_name = "N")]
    message_send_max_retries: Option<u32>,
    /// Sets retry.backoff.ms
    #[arg(long, value_name = "MS")]
    retry_backoff_ms: Option<u64>,
    /// Sets request.timeout.ms
    #[arg(long, value_name = "MS")]
    request_timeout_ms: Option<u32>,
    /// Sets max.block.ms: how long to wait for a broker and the topic
    #[arg(long, value_name = "MS")]
    max_block_ms: Option<u64>,
    /// Sets buffer.memory
    #[arg(long, value_name = "BYTES")]
    max_memory_bytes: Option<u64>,
    /// Sets metadata.max.age.ms: how often to look for new partitions
    #[arg(long, value_name = "MS")]
    metadata_expiry_ms: Option<u64>,
    /// Has no effect, because the kernel sizes socket buffers
    #[arg(long, value_name = "BYTES", allow_negative_numbers = true)]
    socket_buffer_size: Option<i32>,
    /// The reader class; only LineMessageReader is supported
    #[arg(long, value_name = "CLASS")]
    line_reader: Option<String>,
    /// A reader property: parse.key, parse.headers, ignore.error, key.separator, headers.delimiter, headers.separator,
    /// headers.key.separator or null.marker; may be repeated
    #[arg(long, value_name = "K=V")]
    reader_property: Vec<String>,
    /// A file with reader properties
    #[arg(long, value_name = "FILE")]
    reader_config: Option<PathBuf>,
    /// Old name of --reader-property
    #[arg(long, value_name = "K=V", conflicts_with = "reader_property")]
    property: Vec<String>,
    /// Old name of --command-property
    #[arg(long, value_name = "K=V", conflicts_with = "command_property")]
    producer_property: Vec<String>,
    /// Old name of --command-config
    #[arg(long = "producer.config", value_name = "FILE", conflicts_with = "command_config")]
    producer_config: Option<PathBuf>,
}

impl Options {
    /// The lines about deprecated options that Kafka prints to stdout.
    pub(crate) fn deprecation_notices(&self) -> String {
        let future = "a future version";
        let options = [
            (!self.producer_property.is_empty(), "producer-property", future, "command-property"),
            (self.producer_config.is_some(), "producer.config", future, "command-config"),
            (!self.property.is_empty(), "property", future, "reader-property"),
            (self.max_partition_memory_bytes.is_some(), "max-partition-memory-bytes", "Apache Kafka 5.0", "batch-size"),
        ];
        let notices = options.into_iter().filter(|option| option.0).map(|(_, old, release, new)| {
            format!("Warning: --{old} is deprecated and will be removed in {release}. Use --{new} instead.\n")
        });
        notices.collect()
    }

    /// Builds the parser for input lines.
    ///
    /// # Errors
    /// The reader class is not supported, or its properties are invalid.
    pub(crate) fn reader(&self) -> Result<LineReader, Failure> {
        if let Some(class) = self.line_reader.as_deref().filter(|class| !LINE_READERS.contains(class)) {
            return Err(Failure::usage(format!("--line-reader {class}: kq cannot load Java classes")));
        }
        let flags = [&self.reader_property[..], &self.property[..]].concat();
        let properties = Properties::load_literal(self.reader_config.as_deref(), &flags)?;
        LineReader::exact(&properties).map_err(Failure::usage)
    }

    /// Resolves the client settings. Options override properties, which override the file.
    ///
    /// # Errors
    /// A setting is invalid or not supported.
    pub(crate) fn settings(&self, ui: &Ui) -> Result<Settings, Failure> {
        let codec = self.compression_codec.as_deref().map(|codec| if codec.is_empty() { "gzip" } else { codec });
        let numbers = [
            (
                kq_config::declared!(Client, "batch.size"),
                self.max_partition_memory_bytes.or(self.batch_size).map(u64::from),
            ),
            (kq_config::declared!(Client, "linger.ms"), self.timeout),
            (kq_config::declared!(Client, "retries"), self.message_send_max_retries.map(u64::from)),
            (kq_config::declared!(Client, "retry.backoff.ms"), self.retry_backoff_ms),
            (kq_config::declared!(Client, "request.timeout.ms"), self.request_timeout_ms.map(u64::from)),
            (kq_config::declared!(Client, "max.block.ms"), self.max_block_ms),
            (kq_config::declared!(Client, "buffer.memory"), self.max_memory_bytes),
            (kq_config::declared!(Client, "metadata.max.age.ms"), self.metadata_expiry_ms),
        ];
        let mut overrides = self.producer_property.clone();
        overrides.extend(codec.map(|codec| format!("compression.type={codec}")));
        overrides.extend(self.request_required_acks.as_ref().map(|acks| format!("acks={acks}")));
        overrides.extend(numbers.into_iter().filter_map(|(name, value)| value.map(|value| format!("{name}={value}"))));
        let mut settings = self.client.settings(ui, self.producer_config.as_deref(), &overrides)?;
        refuse_setting(
            &settings,
            kq_config::declared!(Client, "partitioner.class"),
            "kq cannot load Java classes",
            |class| class == "org.apache.kafka.clients.producer.internals.DefaultPartitioner",
        )?;
        refuse_setting(
            &settings,
            kq_config::declared!(Client, "partitioner.ignore.keys"),
            "kq always partitions by key",
            |value| value.eq_ignore_ascii_case("false"),
        )?;
        refuse_setting(
            &settings,
            kq_config::declared!(Client, "transactional.id"),
            "use `kq console-producer` for transactions",
            |_| false,
        )?;
        settings.set_default(kq_config::declared!(Client, "client.id"), "console-producer");
        Ok(settings)
    }
}
