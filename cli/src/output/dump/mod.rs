//! Prints the files of a log directory in the format of Kafka's `kafka-dump-log.sh`.

mod segment;
mod snapshot;

pub(crate) use segment::DumpOptions;

use super::Ui;
use kq_cli_base::failure::Failure;
use kq_client::log_files::index::{Index, IndexKind};
use std::path::Path;

/// Options for printing and verifying an index.
pub(crate) struct IndexOptions {
    /// Run only the broker's startup sanity check.
    pub sanity_check: bool,
    /// Check the entries against the log without printing them.
    pub verify_only: bool,
    /// Maximum size in bytes of a batch that an entry may point to.
    pub max_message_size: usize,
}

/// Prints a file, whose extension determines its type. Adds its mismatches and invalid batches to `problems`.
///
/// # Errors
/// The file cannot be read, or writing to stdout fails.
pub(crate) fn print_file(
    ui: &mut Ui,
    path: &Path,
    options: &DumpOptions,
    index_options: &IndexOptions,
    problems: &mut Vec<String>,
) -> Result<(), Failure> {
    ui.text(&format!("Dumping {}\n", path.display()))?;
    match path.extension().and_then(|extension| extension.to_str()) {
        Some("log" | "checkpoint") => segment::dump(ui, path, options, problems),
        Some("index") => print_index(ui, path, IndexKind::Offset, index_options, problems),
        Some("timeindex") => print_index(ui, path, IndexKind::Time, index_options, problems),
        Some("snapshot") => snapshot::dump_producers(ui, path),
        Some("txnindex") => snapshot::dump_transactions(ui, path),
        _ => {
            ui.note(format!("Ignoring unknown file {}", path.display()));
            Ok(())
        }
    }
}

fn print_index(
    ui: &mut Ui,
    path: &Path,
    kind: IndexKind,
    options: &IndexOptions,
    problems: &mut Vec<String>,
) -> Result<(), Failure> {
    let index = Index::read(path, kind)?;
    if options.sanity_check {
        index.sanity_check()?;
        return ui.text(&format!("{} passed sanity check.\n", path.display()));
    }
    if index.file_bytes == 0 {
        return ui.text(&format!("{} is empty.\n", path.display()));
    }
    problems.extend(index.verify(options.max_message_size)?);
    if options.verify_only {
        return Ok(());
    }
    index.entries.iter().try_for_each(|(key, value)| match kind {
        IndexKind::Offset => ui.text(&format!("offset: {key} position: {value}\n")),
        IndexKind::Time => ui.text(&format!("timestamp: {key} offset: {value}\n")),
    })
}
