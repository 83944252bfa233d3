//! Sends the buffered records while the input is idle.

use super::sender::Sender;
use super::source::Source;
use crate::client::Kafka;
use crate::failure::Failure;
use crate::output::Ui;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// Flushes the sender if no input arrives within `linger`. It stops when input arrives, so that an undeliverable batch
/// does not block new records.
///
/// # Errors
/// Same as [`Sender::push`].
pub fn flush_until_input(
    sender: &mut Sender,
    kafka: &mut Kafka,
    ui: &mut Ui,
    source: &Source,
    linger: Duration,
    interrupted: &AtomicBool,
) -> Result<(), Failure> {
    if sender.is_idle() || source.is_ready(Some(linger)) {
        return Ok(());
    }
    while !sender.is_idle() && !source.is_ready(Some(Duration::ZERO)) && !interrupted.load(Ordering::Relaxed) {
        sender.flush_some(kafka, ui)?;
    }
    Ok(())
}
