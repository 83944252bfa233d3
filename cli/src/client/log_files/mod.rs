//! Reads, decodes and verifies the files of a log directory, written by kqd or Apache Kafka.

pub mod index;
pub mod metadata;
pub mod segment;
pub mod share_state;
pub mod snapshot;
pub mod transaction_state;

use kq_cli_base::failure::Failure;
use std::path::Path;

/// Maximum decompressed size of a batch.
pub const BATCH_BYTES_MAX: usize = 1 << 30;
/// Maximum size of an index or producer snapshot file.
const SIDE_FILE_BYTES_MAX: u64 = 256 << 20;

/// Parses the base offset from a file name.
pub fn base_offset(path: &Path) -> Result<i64, Failure> {
    let stem = path.file_stem().and_then(|stem| stem.to_str()).unwrap_or_default();
    stem.split('-').next().unwrap_or_default().parse().map_err(|_| {
        Failure::usage(format!("{}: the file name does not start with an offset", path.display()))
            .hint("log files have names like 00000000000000000000.log")
    })
}

/// Reads an index or a producer snapshot.
fn read_side_file(path: &Path) -> Result<Vec<u8>, Failure> {
    kq_connect::input::read_bytes(path, SIDE_FILE_BYTES_MAX).map_err(|error| unreadable(path, &error))
}

fn unreadable(path: &Path, error: &dyn std::fmt::Display) -> Failure {
    Failure::new("UNREADABLE", format!("{}: cannot be read", path.display())).because(error)
}
