//! Runs `kcat` as an unmodified librdkafka producer with default settings, and records when each record is
//! acknowledged.

use crate::compare::child::KillOnDrop;
use kq_cli_base::failure::Failure;
use std::io::{BufRead, BufReader, Write};
use std::process::{ChildStdin, Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// Interval between records, which is also the resolution of gap measurements.
const RECORD_INTERVAL: Duration = Duration::from_millis(2);
/// kcat reads its input in 1 KiB blocks. A longer line is sent without waiting for the next one.
const VALUE_BYTES: usize = 1100;
/// Number of keys to cycle through, enough to reach every partition of a small topic.
const KEYS: u64 = 64;

/// A `kcat` process that produces records until it is dropped.
pub(crate) struct KcatProducer {
    acknowledged: Arc<Mutex<Vec<Instant>>>,
    stop: Arc<AtomicBool>,
    feeder: Option<JoinHandle<()>>,
    child: KillOnDrop,
}

impl KcatProducer {
    /// Starts `kcat`.
    ///
    /// # Errors
    /// Fails if `kcat` is not installed.
    pub(crate) fn start(bootstrap: &str, topic: &str) -> Result<KcatProducer, Failure> {
        let mut command = Command::new("kcat");
        // `-vvv` makes kcat report the delivery of every record.
        command.args(["-P", "-vvv", "-K:", "-b", bootstrap, "-t", topic]);
        command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped());
        let mut child = command.spawn().map_err(|error| {
            Failure::new("NO_KCAT", "cannot start kcat, which this row uses as its producer").because(error).hint(
                "install the Debian package kcat, or select rows that do not need it, such as --row tiny or \
                     --row create",
            )
        })?;
        let acknowledged = Arc::new(Mutex::new(Vec::new()));
        let ends = Arc::new(AtomicBool::new(false));
        if let Some(stderr) = child.stderr.take() {
            let acknowledged = Arc::clone(&acknowledged);
            std::thread::spawn(move || {
                for line in BufReader::new(stderr).lines().map_while(Result::ok) {
                    if line.contains("Message delivered to partition") {
                        acknowledged.lock().unwrap_or_else(PoisonError::into_inner).push(Instant::now());
                    }
                }
            });
        }
        let feeder = child.stdin.take().map(|stdin| {
            let ends = Arc::clone(&ends);
            std::thread::spawn(move || feed(stdin, &ends))
        });
        Ok(KcatProducer { acknowledged, stop: ends, feeder, child: KillOnDrop(child) })
    }

    /// The acknowledgement times, oldest first.
    pub(crate) fn acknowledged(&self) -> Vec<Instant> {
        self.acknowledged.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

impl Drop for KcatProducer {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        // The feeder may be blocked on a full pipe.
        let _ = self.child.0.kill();
        if let Some(feeder) = self.feeder.take() {
            let _ = feeder.join();
        }
    }
}

fn feed(mut stdin: ChildStdin, ends: &AtomicBool) {
    let mut number = 0u64;
    let mut due = Instant::now();
    while !ends.load(Ordering::Relaxed) && writeln!(stdin, "{}:{number:0VALUE_BYTES$}", number % KEYS).is_ok() {
        number += 1;
        due += RECORD_INTERVAL;
        std::thread::sleep(due.saturating_duration_since(Instant::now()));
    }
}

/// The longest gap between events that ends after `since`, including the gap from the last event to `now`.
pub(crate) fn longest_gap(events: &[Instant], since: Instant, now: Instant) -> Duration {
    let ends = events.iter().skip(1).copied().chain([now]);
    let gaps = events.iter().zip(ends).filter(|(_, end)| *end > since);
    gaps.map(|(begin, end)| end.saturating_duration_since(*begin)).max().unwrap_or(now - since)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gaps_before_the_fault_do_not_count() {
        let zero = Instant::now();
        let at = |ms| zero + Duration::from_millis(ms);
        let events = [at(0), at(900), at(910), at(1200), at(1210)];
        let gap = |since, now| longest_gap(&events, at(since), at(now)).as_millis();
        assert_eq!(gap(950, 1215), 290);
        assert_eq!(gap(0, 1215), 900);
        assert_eq!(gap(950, 3210), 2000);
        assert_eq!(longest_gap(&[], at(5), at(7)).as_millis(), 2);
    }
}
