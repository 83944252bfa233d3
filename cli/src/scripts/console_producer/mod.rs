//! `kafka-console-producer.sh`: writes each line of standard input to a topic.
//!
//! Unlike Kafka's tool, it exits with code 1 if a record was not delivered, and it does not replace invalid UTF-8.

mod options;

use super::console_shared::{Signals, retry};
use super::options::{FAILED, parse};
use crate::cmd::console_producer::args::ProducerArgs;
use crate::input::records::{Delimiter, Source};
use crate::output::{Settings as UiSettings, Ui};
use kq_cli_base::failure::{BAD_INPUT, Failure, NOT_SENT};
use kq_cli_base::time::now_ms;
use kq_client::connection::Kafka;
use kq_client::records::producer::config::ProducerConfig;
use kq_client::records::producer::message::{LineReader, Message};
use kq_client::records::producer::sender::Sender;
use options::Options;
use std::ffi::OsString;
use std::io::IsTerminal;
use std::time::{Duration, Instant};

/// Default for `max.block.ms`.
const MAX_BLOCK_DEFAULT: Duration = Duration::from_secs(60);
/// Default for `metadata.max.age.ms`.
const METADATA_AGE_DEFAULT: Duration = Duration::from_secs(300);
/// Maximum wait for input between checks for a signal.
const INPUT_WAIT_MAX: Duration = Duration::from_secs(1);

pub(crate) fn main(words: &[OsString]) -> u8 {
    let options: Options = match parse(words) {
        Ok(options) => options,
        Err(code) => return code,
    };
    let mut ui = Ui::new("console-producer", UiSettings::default());
    run(&mut ui, &options).unwrap_or_else(|failure| {
        ui.error(&failure);
        FAILED
    })
}

fn run(ui: &mut Ui, options: &Options) -> Result<u8, Failure> {
    print(ui, &options.deprecation_notices());
    let reader = options.reader()?;
    let settings = options.settings(ui)?;
    let mut producer = Producer {
        options,
        config: ProducerArgs::default().producer_config(&settings)?,
        max_block: settings.millis(kq_config::declared!(Client, "max.block.ms"), MAX_BLOCK_DEFAULT)?,
        metadata_age: settings.millis(kq_config::declared!(Client, "metadata.max.age.ms"), METADATA_AGE_DEFAULT)?,
        refreshed_at: Instant::now(),
        kafka: Kafka::new(settings),
        signals: Signals::install()?,
        sender: None,
        failed: 0,
    };
    let sent = producer.send_input(ui, &reader);
    // The records before an invalid line or a signal are still sent.
    let closed = producer.close_sender(ui);
    let failure = match sent.and(closed) {
        Err(failure) => failure,
        Ok(()) if producer.failed == 0 => return Ok(producer.signals.exit_code(0)),
        Ok(()) => Failure::new(NOT_SENT, format!("{} records were not written to {}", producer.failed, options.topic)),
    };
    ui.error(&failure);
    Ok(producer.signals.exit_code(FAILED))
}

/// Prints a notice or the prompt. Records are sent even if stdout is closed.
fn print(ui: &mut Ui, text: &str) {
    let _ = ui.text(text).and_then(|()| ui.flush());
}

struct Producer<'a> {
    options: &'a Options,
    config: ProducerConfig,
    max_block: Duration,
    metadata_age: Duration,
    refreshed_at: Instant,
    kafka: Kafka,
    signals: Signals,
    /// Created for the first record, so that empty input needs no broker and creates no topic.
    sender: Option<Sender>,
    /// Number of records that closed senders did not deliver.
    failed: u64,
}

impl Producer<'_> {
    fn send_input(&mut self, ui: &mut Ui, reader: &LineReader) -> Result<(), Failure> {
        let mut source = Source::open(None, Delimiter::JavaLine)?;
        let prompts = std::io::stdin().is_terminal() && std::io::stdout().is_terminal();
        let mut line_number = 0u64;
        if prompts {
            print(ui, ">");
        }
        while !source.is_done() && !self.signals.received() {
            if let Some(sender) = &mut self.sender {
                sender.send_lingered(&mut self.kafka, ui)?;
                source.flush_until_input(sender, self.config.linger, &self.signals.stop, |sender| {
                    sender.flush_some(&mut self.kafka, ui)
                })?;
            }
            if !source.is_ready(Some(INPUT_WAIT_MAX)) {
                continue;
            }
            source.fill()?;
            self.check_partitions(ui)?;
            while let Some(range) = source.next().filter(|_| !self.signals.received()) {
                line_number += 1;
                let message = reader
                    .parse(source.bytes(range))
                    .map_err(|why| Failure::new(BAD_INPUT, format!("line {line_number} of the input: {why}")))?;
                self.send(ui, &message)?;
                if self.options.sync && self.sender.as_ref().is_some_and(|sender| sender.failed > 0) {
                    return Ok(());
                }
                if prompts {
                    print(ui, ">");
                }
            }
        }
        Ok(())
    }

    fn send(&mut self, ui: &mut Ui, message: &Message<'_>) -> Result<(), Failure> {
        if self.sender.is_none() {
            self.sender = Some(self.open_sender(ui)?);
        }
        let Some(sender) = &mut self.sender else { return Ok(()) };
        let key = message.key.as_deref();
        let value = message.value.as_deref();
        sender.push(&mut self.kafka, ui, None, now_ms(), key, value, &message.header_refs())?;
        if self.options.sync { sender.flush(&mut self.kafka, ui) } else { Ok(()) }
    }

    /// Waits up to `max.block.ms` for a broker and the topic.
    fn open_sender(&mut self, ui: &Ui) -> Result<Sender, Failure> {
        let deadline = Instant::now().checked_add(self.max_block);
        retry(ui, &self.signals, deadline, || {
            self.kafka.reset_deadline();
            self.kafka.with_timeout(self.max_block.min(MAX_BLOCK_DEFAULT), |kafka| {
                Sender::new(kafka, &self.options.topic, self.config.clone())
            })
        })
    }

    /// Closes the sender if the topic has gained partitions, so that the next one hashes keys over all of them.
    fn check_partitions(&mut self, ui: &mut Ui) -> Result<(), Failure> {
        let Some(sender) = &self.sender else { return Ok(()) };
        if self.refreshed_at.elapsed() < self.metadata_age {
            return Ok(());
        }
        self.refreshed_at = Instant::now();
        self.kafka.reset_deadline();
        // After a failure, the cached metadata remains in use until the next check.
        let _ = self.kafka.refresh(&[self.options.topic.as_str()]);
        let topic = self.kafka.topic(&self.options.topic);
        if topic.is_ok_and(|topic| topic.partitions.iter().any(|partition| !sender.has_partition(partition.index))) {
            self.close_sender(ui)?;
        }
        Ok(())
    }

    fn close_sender(&mut self, ui: &mut Ui) -> Result<(), Failure> {
        let Some(mut sender) = self.sender.take() else { return Ok(()) };
        let flushed = sender.flush(&mut self.kafka, ui);
        self.failed += sender.failed;
        flushed
    }
}
