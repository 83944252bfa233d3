//! `kq console-consumer --queue`: prints the records of a share group, or runs a command for each.

use super::undecoded;
use crate::client::consumer::output::{Output, OutputRecord};
use crate::client::registry::{Decoded, Decoder};
use crate::client::share::{AcknowledgeType, RecordId, ShareConsumer, ShareGroup, ShareRecord};
use crate::failure::Failure;
use crate::output::stdout::{OUT_BYTES, is_stdout_closed, write_out};
use crate::output::{Ui, no_reader};
use std::io::{self, Write};
use std::process::{Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// Maximum number of records acquired at once for printing: the default of Kafka's `max.poll.records`.
const PRINT_RECORDS_MAX: u64 = 500;
/// Interval between checks for a signal, a closed stdout and the idle timeout.
const POLL_TIMEOUT: Duration = Duration::from_millis(100);
/// The pause after a record's first failed command. It doubles with each further delivery.
const BACKOFF_INITIAL: Duration = Duration::from_secs(1);
/// The shell's exit codes for a command that is not executable or does not exist.
const CANNOT_RUN: [i32; 2] = [126, 127];

pub struct QueueOptions<'a> {
    pub topic: &'a str,
    pub output: &'a Output,
    /// A shell command to run for each record instead of printing it.
    pub exec: Option<&'a str>,
    /// The longest pause after a failed command.
    pub backoff_max: Duration,
    pub max_messages: Option<u64>,
    pub idle_timeout: Option<Duration>,
    /// Whether a record that cannot be formatted is rejected instead of ending the command.
    pub skip_on_error: bool,
}

/// Processes records until a limit is reached or `stop` is set, and counts them in `processed`.
///
/// # Errors
/// The consumer fails, a record cannot be printed, or the command cannot be run.
pub fn consume(
    ui: &Ui,
    consumer: &ShareConsumer,
    group: &mut ShareGroup,
    decoder: &mut Decoder,
    options: &QueueOptions<'_>,
    stop: &AtomicBool,
    processed: &mut u64,
) -> Result<(), Failure> {
    let limit = options.max_messages.unwrap_or(u64::MAX);
    // A command may be slow, so its next record stays available to the other members.
    let records_max = if options.exec.is_some() { 1 } else { PRINT_RECORDS_MAX };
    consumer.allow_whole_batches(options.exec.is_none() && options.max_messages.is_none());
    let mut printer = Printer { consumer, buffer: Vec::new(), records: Vec::new() };
    let mut active_at = Instant::now();
    while *processed < limit && !stop.load(Ordering::Relaxed) {
        let wanted = (limit - *processed).min(records_max) as usize;
        let mut is_idle = true;
        let result = consumer.poll(ui, wanted, POLL_TIMEOUT, &mut |record| {
            is_idle = false;
            if *processed < limit {
                let decoded = decoder.decode(ui, record.data.topic, record.data.record).map_err(undecoded)?;
                let counts = match options.exec {
                    Some(command) => {
                        let data = OutputRecord { record: &decoded.apply(record.data.record), ..record.data };
                        let record = ShareRecord { data, ..record };
                        let kind = execute(ui, group, command, options.backoff_max, &record, stop)?;
                        consumer.acknowledge(&[record.id], kind);
                        true
                    }
                    None => printer.print(ui, options, &record, &decoded)?,
                };
                *processed += u64::from(counts);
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

/// Runs the command, and returns whether to accept or release the record. A command that cannot run at all is an
/// error, because it would use up the delivery attempts of every record in the topic.
fn execute(
    ui: &Ui,
    group: &mut ShareGroup,
    command: &str,
    backoff_max: Duration,
    record: &ShareRecord<'_>,
    stop: &AtomicBool,
) -> Result<AcknowledgeType, Failure> {
    let (origin, count) = (format!("{}{}", record.data.topic, record.id), record.delivery_count);
    let mut fatal = |failure: Failure, advice: &str| {
        failure.hint(format!("{origin} was {}", group.describe_release(count, advice)))
    };
    let problem = match run_shell(command, record) {
        Ok(status) if status.success() => return Ok(AcknowledgeType::Accept),
        Ok(status) if status.code().is_some_and(|code| CANNOT_RUN.contains(&code)) => {
            let failure = Failure::new("EXEC", format!("--exec: the shell cannot run the command ({status})"));
            return Err(fatal(failure, "check the command's name and permissions"));
        }
        Ok(status) => format!("the command failed ({status})"),
        Err(error) if error.kind() == io::ErrorKind::ArgumentListTooLong => {
            "its key or headers are too large for an environment variable".to_owned()
        }
        Err(error) => return Err(fatal(Failure::new("EXEC", "--exec: cannot run sh").because(error), "check PATH")),
    };
    ui.warn(format!("{origin} {}", group.describe_release(count, &problem)));
    // Without a back-off, the broker delivers a released record again at once, so it stays locked for the pause.
    if group.is_last_delivery(count) != Some(true) && !group.has_backoff() {
        let (failed_at, pause) = (Instant::now(), backoff(count, backoff_max));
        while failed_at.elapsed() < pause && !stop.load(Ordering::Relaxed) {
            std::thread::sleep(pause.saturating_sub(failed_at.elapsed()).min(POLL_TIMEOUT));
        }
    }
    Ok(AcknowledgeType::Release)
}

fn backoff(delivery_count: i16, max: Duration) -> Duration {
    let doublings = u32::from(delivery_count.unsigned_abs()).saturating_sub(1);
    BACKOFF_INITIAL.saturating_mul(2_u32.saturating_pow(doublings)).min(max)
}

/// The record reaches the command only through stdin and the environment, so it never becomes shell code.
fn run_shell(command: &str, record: &ShareRecord<'_>) -> io::Result<ExitStatus> {
    let mut shell = Command::new("sh");
    shell.args(["-c", command]).stdin(Stdio::piped());
    for (name, value) in record.metadata() {
        let name = format!("KQ_{}", name.to_uppercase().replace('-', "_"));
        match value {
            Some(value) => shell.env(name, value),
            None => shell.env_remove(name),
        };
    }
    let mut child = shell.spawn()?;
    if let Some(mut stdin) = child.stdin.take() {
        // A command may exit without reading its input. Its exit code decides.
        let _ = stdin.write_all(record.data.record.value.unwrap_or_default());
    }
    child.wait()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pause_doubles_up_to_its_limit() {
        let pauses = [1, 2, 5, 6, i16::MAX].map(|count| backoff(count, Duration::from_secs(30)).as_secs());
        assert_eq!(pauses, [1, 2, 16, 30, 30]);
    }
}
