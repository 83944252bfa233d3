//! `kafka-console-consumer.sh`: prints records to standard output.
//!
//! As in Kafka, the exit code is 1 only for invalid options and for a record that the formatter rejects. An error while
//! fetching, including the end of `--timeout-ms`, is reported on stderr and exits with code 0.

mod options;
mod reader;

use super::console_shared::{Signals, retry};
use super::options::{FAILED, parse};
use crate::output::stdout::{OUT_BYTES, is_stdout_closed, write_out};
use crate::output::{Settings as UiSettings, Ui, no_reader};
use kq_cli_base::failure::{Failure, TIMED_OUT};
use kq_client::connection::Kafka;
use kq_client::records::consumer::fetcher::{Fetched, Next};
use kq_client::records::consumer::limits::Limits;
use kq_client::records::consumer::output::{Output, OutputRecord};
use options::{Options, offset_reset};
use reader::Reader;
use std::ffi::OsString;
use std::time::Instant;

/// Failure code for a record that the formatter rejects.
const DESERIALIZATION: &str = "DESERIALIZATION";

pub(crate) fn main(words: &[OsString]) -> u8 {
    let options: Options = match parse(words) {
        Ok(options) => options,
        Err(code) => return code,
    };
    let ui = Ui::new("console-consumer", UiSettings::default());
    run(&ui, &options).unwrap_or_else(|failure| {
        ui.error(&failure);
        FAILED
    })
}

fn run(ui: &Ui, options: &Options) -> Result<u8, Failure> {
    print(&options.deprecation_notices());
    let output = options.output()?;
    let settings = options.settings(ui)?;
    let limits = Limits {
        retry_forever: true,
        out_of_range: offset_reset(&settings)?,
        ..Limits::from_settings(&settings, options.idle_timeout())?
    };
    let signals = Signals::install()?;
    let mut consumer = Consumer { ui, options, signals: &signals, output, buffer: Vec::new(), processed: 0 };
    let mut code = 0;
    if options.records_max() > 0
        && let Err(failure) = consumer.consume(&mut Kafka::new(settings), limits)
    {
        ui.error(&failure);
        if failure.code == DESERIALIZATION {
            code = FAILED;
        }
    }
    ui.note(format!("Processed a total of {} messages", consumer.processed));
    if options.enable_systest_events {
        print("shutdown_complete\n");
    }
    Ok(signals.exit_code(code))
}

/// Prints a notice. A closed stdout is detected when records are read.
fn print(text: &str) {
    let _ = write_out(&mut text.as_bytes().to_vec());
}

struct Consumer<'a> {
    ui: &'a Ui,
    options: &'a Options,
    signals: &'a Signals,
    output: Output,
    /// Formatted records that have not been written yet.
    buffer: Vec<u8>,
    /// Number of records passed to the formatter, including those that it rejected.
    processed: u64,
}

impl Consumer<'_> {
    fn consume(&mut self, kafka: &mut Kafka, limits: Limits) -> Result<(), Failure> {
        let ui = self.ui;
        let options = self.options;
        let signals = self.signals;
        let idle_timeout = options.idle_timeout();
        let deadline = idle_timeout.and_then(|timeout| Instant::now().checked_add(timeout));
        let mut reader = retry(ui, signals, deadline, || Reader::open(kafka, options, limits, &signals.stop))?;
        let mut active_at = Instant::now();
        let mut result = Ok(Next::More);
        let mut written = true;
        while matches!(result, Ok(Next::More)) && !signals.received() {
            let before = self.processed;
            let was_fetching = reader.is_fetching();
            result = reader.poll(kafka, ui, options, &mut |fetched: Fetched<'_>| self.format(&fetched));
            if let Err(failure) = write_out(&mut self.buffer) {
                result = Err(failure);
                written = false;
            } else if self.processed > before || (reader.is_fetching() && !was_fetching) {
                // The timeout restarts after a rebalance, so that it cannot expire before the first fetch.
                active_at = Instant::now();
            } else if is_stdout_closed() {
                result = Err(no_reader());
            } else if let Some(timeout) = idle_timeout.filter(|timeout| active_at.elapsed() >= *timeout) {
                let message = format!("TimeoutException: no record arrived for {} ms", timeout.as_millis());
                result = result.and(Err(Failure::new(TIMED_OUT, message)));
            }
        }
        if let Err(failure) = reader.close(kafka, written) {
            ui.error(&failure);
        }
        result.map(drop)
    }

    /// Formats one record. As in Kafka, the fields before one that cannot be deserialized are printed.
    fn format(&mut self, fetched: &Fetched<'_>) -> Result<Next, Failure> {
        self.processed += 1;
        if let Err(why) = self.output.write(&OutputRecord::from(fetched), &mut self.buffer) {
            let position = format!("{}-{} at offset {}", fetched.topic, fetched.partition, fetched.record.offset);
            if !self.options.skip_message_on_error {
                return Err(Failure::new(DESERIALIZATION, format!("{position}: {why}"))
                    .hint("use --skip-message-on-error to skip such records"));
            }
            self.ui.warn(format!("{position} skipped: {why}"));
        }
        if self.buffer.len() >= OUT_BYTES {
            write_out(&mut self.buffer)?;
        }
        let is_done = self.processed >= self.options.records_max() || self.signals.received();
        Ok(if is_done { Next::Done } else { Next::More })
    }
}
