//! The life cycle that the admin scripts share: waiting for the cluster, printing, and the exit code.

use super::options::FAILED;
use crate::output::{Settings, Ui, printable_field};
use kq_cli_base::failure::Failure;
use kq_client::admin::configs::{Bootstrap, refresh_nodes};
use kq_client::connection::{DISCONNECTED, Kafka, UNREACHABLE};

/// Runs a script's work, prints its failure to stderr and returns the exit code. Like Kafka's tools, the scripts ignore
/// `stray` words that belong to no option.
pub(crate) fn run(stray: &[String], work: impl FnOnce(&mut Ui) -> Result<(), Failure>) -> u8 {
    let mut ui = Ui::new("script", Settings::default());
    for word in stray {
        ui.warn(format!("ignoring '{word}', which belongs to no option"));
    }
    let result = work(&mut ui);
    // Flush also after a failure, so that the error follows the output.
    let flushed = ui.flush();
    ui.finish(result.and(flushed)).min(FAILED)
}

/// Prints one line to stdout.
///
/// # Errors
/// Writing to stdout fails.
pub(crate) fn print(ui: &mut Ui, text: &str) -> Result<(), Failure> {
    print_fields(ui, &[text])
}

/// Prints one line of tab-separated fields to stdout.
///
/// # Errors
/// Writing to stdout fails.
pub(crate) fn print_fields(ui: &mut Ui, fields: &[impl AsRef<str>]) -> Result<(), Failure> {
    ui.text(&line(fields))
}

/// Formats a line of a script's output. Names and values come from other clients, so their control characters are
/// escaped, also in a pipe: they could forge a line or a field, or reach a terminal later.
pub(crate) fn line(fields: &[impl AsRef<str>]) -> String {
    fields.iter().map(|field| printable_field(field.as_ref())).collect::<Vec<_>>().join("\t") + "\n"
}

/// Connects to the cluster. Like Kafka's admin client, keeps trying until `default.api.timeout.ms`, because scripts
/// often run a tool right after starting the brokers.
///
/// # Errors
/// If no node responds in time.
pub(crate) fn connect(ui: &Ui, kafka: &mut Kafka, bootstrap: Bootstrap) -> Result<(), Failure> {
    let mut retry = kafka.retry();
    let mut has_warned = false;
    while let Err(failure) = refresh_nodes(kafka, bootstrap) {
        if failure.is_authentication() {
            return Err(failure);
        }
        let is_transient = matches!(failure.code.as_str(), UNREACHABLE | DISCONNECTED);
        if !is_transient || !retry.after(&failure) {
            return Err(failure.hint("check the bootstrap address, and that the cluster is running"));
        }
        if !std::mem::replace(&mut has_warned, true) {
            let cause = failure.causes.first().map(|cause| format!(": {cause}")).unwrap_or_default();
            ui.warn(format!("{failure}{cause}; retrying for up to {} ms", kafka.settings().timeout.as_millis()));
        }
    }
    kafka.reset_deadline();
    Ok(())
}
