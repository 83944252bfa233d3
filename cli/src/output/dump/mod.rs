//! Decodes and prints the files of a log directory.

pub mod index;
pub mod metadata;
pub mod segment;
mod share_state;
pub mod snapshot;
mod transaction_state;

use crate::failure::Failure;
use std::path::Path;

/// Maximum size of an index or producer snapshot file.
const SIDE_FILE_BYTES_MAX: u64 = 256 << 20;

/// Parses the base offset from a file name.
fn base_offset(path: &Path) -> Result<i64, Failure> {
    let stem = path.file_stem().and_then(|stem| stem.to_str()).unwrap_or_default();
    stem.split('-').next().unwrap_or_default().parse().map_err(|_| {
        Failure::usage(format!("{}: the file name does not start with an offset", path.display()))
            .hint("log files have names like 00000000000000000000.log")
    })
}

fn unreadable(path: &Path, error: &dyn std::fmt::Display) -> Failure {
    Failure::new("UNREADABLE", format!("{}: cannot be read", path.display())).because(error)
}
