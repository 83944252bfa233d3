//! `kq console-consumer --queue`: prints the records of a share group, or runs a command for each.

use super::undecoded;
use crate::output::stdout::{OUT_BYTES, is_stdout_closed, write_out};
use crate::output::{Ui, no_reader};
use kq_cli_base::failure::Failure;
use kq_client::admin::share::group::ShareGroup;
use kq_client::push::{self, Ending, Limits, ShellCommand, Totals};
use kq_client::records::consumer::json;
use kq_client::records::consumer::output::Output;
use kq_client::records::registry::{Decoded, Decoder};
use kq_client::records::share::{AcknowledgeType, RecordId, ShareConsumer, ShareRecord};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// Maximum number of records acquired at once for printing: the default of Kafka's `max.poll.records`.
const PRINT_RECORDS_MAX: u64 = 500;
/// Interval between checks for a signal, a closed stdout and the idle timeout.
const POLL_TIMEOUT: Duration = Duration::from_millis(100);
/// A command that fails is retried for as long as an outage lasts, so its runs are at least this far apart.
const BACKOFF_MIN: Duration = Duration::from_millis(100);

pub(crate) struct QueueOptions<'a> {
    pub topic: &'a str,
    pub output: &'a Output,
    /// A shell command to run for each record instead of printing it.
    pub exec: Option<&'a str>,
    pub reject_exit_codes: &'a [i32],
    /// The longest pause after a failed command.
    pub backoff_max: Duration,
    pub hold_max: Option<Duration>,
    pub max_messages: Option<u64>,
    pub idle_timeout: Option<Duration>,
    /// Whether a record that cannot be formatted is rejected instead of ending the command.
    pub skip_on_error: bool,
    pub embeds_json: bool,
}

/// Processes records until a limit is reached or `stop` is set, and counts them in `processed`.
///
/// # Errors
/// The consumer fails, a record cannot be printed, or the command cannot be run.
pub(crate) fn consume(
    ui: &Ui,
    consumer: &ShareConsumer,
    group: &mut ShareGroup,
    decoder: &mut Decoder,
    options: &QueueOptions<'_>,
    stop: &AtomicBool,
    processed: &mut u64,
) -> Result<(), Failure> {
    if let Some(script) = options.exec {
        let command = ShellCommand { script, reject_exit_codes: options.reject_exit_codes };
        let limits = Limits {
            in_flight_max: 1,
            batch: None,
            backoff_max: options.backoff_max.max(BACKOFF_MIN),
            hold_max: options.hold_max,
            rejects_immediately: false,
            acquires_ahead: false,
        };
        let ending = Ending { stop, attempts_max: options.max_messages, idle_timeout: options.idle_timeout };
        let mut totals = Totals::default();
        let result = push::run(ui, (consumer, group, options.topic), (&command, decoder), limits, &ending, &mut totals);
        *processed = totals.attempts;
        if let Some(warning) = totals.is_idle.then(|| group.waiting_warning(options.topic)).flatten() {
            ui.warn(warning);
        }
        return result;
    }
    let limit = options.max_messages.unwrap_or(u64::MAX);
    consumer.allow_whole_batches(options.max_messages.is_none());
    consumer.set_ordered(group.orders_by_key());
    let mut printer = Printer { consumer, buffer: Vec::new(), records: Vec::new() };
    let mut active_at = Instant::now();
    while *processed < limit && !stop.load(Ordering::Relaxed) {
        let wanted = (limit - *processed).min(PRINT_RECORDS_MAX) as usize;
        let mut is_idle = true;
        let result = consumer.poll(ui, wanted, POLL_TIMEOUT, &mut |record| {
            is_idle = false;
            if *processed < limit {
                let mut decoded = decoder.decode(ui, record.data.topic, record.data.record).map_err(undecoded)?;
                if options.embeds_json {
                    json::embed(record.data.record, &mut decoded);
                }
                *processed += u64::from(printer.print(ui, options, &record, &decoded)?);
            }
            Ok(())
        });
        result.and(printer.flush())?;
        if !is_idle {
            active_at = Instant::now();
        } else if is_stdout_closed() {
            return Err(no_reader());
        } else if options.idle_timeout.is_some_and(|timeout| active_at.elapsed() >= timeout) {
            if let Some(warning) = group.waiting_warning(options.topic) {
                ui.warn(warning);
            }
            break;
        }
    }
    Ok(())
}

/// Buffers formatted records, and accepts them once they are written.
struct Printer<'a> {
    consumer: &'a ShareConsumer,
    buffer: Vec<u8>,
    records: Vec<RecordId>,
}

impl Printer<'_> {
    /// Returns false if the record was skipped.
    fn print(
        &mut self,
        ui: &Ui,
        options: &QueueOptions<'_>,
        record: &ShareRecord<'_>,
        decoded: &Decoded,
    ) -> Result<bool, Failure> {
        let length = self.buffer.len();
        if let Err(why) = options.output.write_decoded(&record.data, decoded, &mut self.buffer) {
            self.buffer.truncate(length);
            let origin = format!("{}{}", record.data.topic, record.id);
            if !options.skip_on_error {
                return Err(Failure::new("DESERIALIZATION", format!("{origin}: {why}"))
                    .hint("use --skip-message-on-error to reject such records"));
            }
            ui.warn(format!("{origin} rejected: {why}"));
            self.consumer.acknowledge(&[record.id], AcknowledgeType::Reject);
            return Ok(false);
        }
        self.records.push(record.id);
        if self.buffer.len() >= OUT_BYTES {
            self.flush()?;
        }
        Ok(true)
    }

    fn flush(&mut self) -> Result<(), Failure> {
        let written = write_out(&mut self.buffer);
        if written.is_ok() {
            self.consumer.acknowledge(&self.records, AcknowledgeType::Accept);
        }
        self.buffer.clear();
        self.records.clear();
        written
    }
}
