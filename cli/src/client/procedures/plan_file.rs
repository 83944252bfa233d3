//! Reads the files that describe a change to many partitions.

use kq_config::text::Legacy;
use std::path::Path;

/// The largest reassignment plan or offsets file, in bytes: about a million partitions.
const PLAN_BYTES_MAX: u64 = 64 << 20;

/// Reads a reassignment plan or an offsets file.
///
/// # Errors
/// The file cannot be read, is too large, or is not text.
pub fn read_plan(path: &Path) -> std::io::Result<String> {
    kq_connect::input::read_text(path, PLAN_BYTES_MAX, Legacy::Refuse)
}
