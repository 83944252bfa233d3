//! Counts the reads and writes of the block devices that hold the brokers' data.

use super::bench::Bench;
use super::disk::sync_filesystem;
use kq_cli_base::failure::Failure;
use rustix::fs::{major, minor, stat};
use std::collections::BTreeSet;
use std::path::PathBuf;

/// The kernel's statistics use this unit on every device.
const SECTOR_BYTES: f64 = 512.0;

/// Completed writes, by any process.
#[derive(Default, PartialEq, Debug)]
pub(crate) struct Writes {
    pub requests: f64,
    pub bytes: f64,
}

/// Runs `work` and counts the writes, including those of the pages that it leaves dirty. There is no count for a file
/// system without a block device, such as tmpfs.
///
/// # Errors
/// Fails if `work` fails.
pub(crate) fn count_writes<T>(
    bench: &Bench<'_>,
    work: impl FnOnce() -> Result<T, Failure>,
) -> Result<(T, Option<Writes>), Failure> {
    let before = sync_and_count(bench.data_dirs());
    let result = work()?;
    let writes = sync_and_count(bench.data_dirs()).zip(before).map(|(after, before)| Writes {
        requests: after.requests - before.requests,
        bytes: after.bytes - before.bytes,
    });
    Ok((result, writes))
}

/// A counter of the bytes read from the device `MAJOR:MINOR`.
pub(super) fn read_bytes(device: &str) -> Option<f64> {
    let text = std::fs::read_to_string(format!("/sys/dev/block/{device}/stat")).ok()?;
    let sectors: f64 = text.split_whitespace().nth(2)?.parse().ok()?;
    Some(sectors * SECTOR_BYTES)
}

fn sync_and_count(dirs: &[PathBuf]) -> Option<Writes> {
    let mut devices = BTreeSet::new();
    for dir in dirs {
        sync_filesystem(dir);
        devices.insert(stat(dir.as_path()).ok()?.st_dev);
    }
    let mut total = Writes::default();
    for device in devices {
        let path = format!("/sys/dev/block/{}:{}/stat", major(device), minor(device));
        let writes = parse(&std::fs::read_to_string(path).ok()?)?;
        total.requests += writes.requests;
        total.bytes += writes.bytes;
    }
    Some(total)
}

/// See `Documentation/block/stat.rst` in Linux.
fn parse(text: &str) -> Option<Writes> {
    let field = |index: usize| text.split_whitespace().nth(index)?.parse::<f64>().ok();
    Some(Writes { requests: field(4)?, bytes: field(6)? * SECTOR_BYTES })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_and_sectors_are_read() {
        assert_eq!(parse("  1 2 3 4   50 6 8 9 0\n"), Some(Writes { requests: 50.0, bytes: 4096.0 }));
        assert_eq!(parse("1 2 3 4 5"), None);
    }
}
