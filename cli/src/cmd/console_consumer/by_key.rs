//! `--key` and `--last`.

use super::{ConsumerArgs, undecoded};
use crate::output::Ui;
use crate::output::stdout::write_out;
use kq_cli_base::failure::Failure;
use kq_client::connection::Settings;
use kq_client::records::consumer::fetcher::Fetched;
use kq_client::records::consumer::key_search::{Newest, is_key};
use kq_client::records::consumer::output::Output;
use kq_client::records::registry::{Decoder, Part};

pub(super) struct KeyFilter<'a> {
    wanted: &'a str,
    output: &'a Output,
    /// Decodes keys even if the output shows only their bytes.
    decoder: Decoder,
}

impl<'a> KeyFilter<'a> {
    /// `None` without `--key`.
    pub(super) fn from_args(
        args: &'a ConsumerArgs,
        settings: &Settings,
        output: &'a Output,
    ) -> Result<Option<KeyFilter<'a>>, Failure> {
        let Some(wanted) = args.key.as_deref() else { return Ok(None) };
        Ok(Some(KeyFilter { wanted, output, decoder: args.decoder_of(settings, &[Part::Key])? }))
    }

    pub(super) fn accepts(&mut self, ui: &Ui, fetched: &Fetched<'_>) -> Result<bool, Failure> {
        let decoded = match self.output.deserialized_key(fetched.record.key) {
            Some(text) => Some(text),
            None => self.decoder.decode(ui, fetched.topic, fetched.record).map_err(undecoded)?.key,
        };
        Ok(is_key(self.wanted, fetched.record.key, decoded.as_deref()))
    }
}

/// Prints the newest of the formatted records, and returns the number of printed records.
pub(super) fn print_last(ui: &Ui, newest: Newest<Vec<u8>>) -> Result<u64, Failure> {
    if let Some(caveat) = newest.caveat() {
        ui.warn(caveat);
    }
    let Some(mut last) = newest.finish() else { return Ok(0) };
    write_out(&mut last.kept)?;
    ui.note(format!("The newest match that was read is in partition {} at offset {}", last.partition, last.offset));
    Ok(1)
}
