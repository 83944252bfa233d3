//! `.kq_start_reasons`: why each log of a directory starts where it does. It is written before the log start offsets.
//!
//! A line is `topic partition start-offset reason agreed-offset`. A line that cannot be read gives no reason.

use super::checkpoint::{CHECKPOINT_BYTES_MAX, Offsets};
use super::disk::{Disk, DiskResult};
use super::names::{read_optional, replace_file};
use crate::collections::CollectMap;
use crate::removal::{LogStart, StartReason};
use crate::types::Partition;
use std::collections::BTreeMap;
use std::fmt::Write as _;

const FILE: &str = ".kq_start_reasons";

/// By topic and partition. A log that starts at offset 0 has no entry.
pub(crate) type StartReasons = BTreeMap<(String, Partition), LogStart>;

/// Without the file, an earlier release has checkpointed `log_starts`.
pub(crate) fn read<D: Disk>(disk: &D, log_starts: &Offsets) -> DiskResult<StartReasons> {
    let Some(bytes) = read_optional(disk, FILE, CHECKPOINT_BYTES_MAX)? else {
        let moved = log_starts.iter().filter(|(_, offset)| **offset > 0);
        return Ok(moved
            .map(|(key, offset)| (key.clone(), LogStart::new(*offset, StartReason::EarlierRelease)))
            .collect_map());
    };
    Ok(String::from_utf8_lossy(&bytes).lines().filter_map(parse_line).collect_map())
}

pub(crate) fn write<D: Disk>(disk: &D, reasons: &StartReasons) -> DiskResult<()> {
    let mut text = String::new();
    for ((topic, partition), start) in reasons {
        let _ = writeln!(text, "{topic} {partition} {} {} {}", start.offset(), start.reason().name(), start.agreed());
    }
    replace_file(disk, "", FILE, text.as_bytes())
}

fn parse_line(line: &str) -> Option<((String, Partition), LogStart)> {
    let [topic, partition, offset, reason, agreed] = line.split(' ').collect::<Vec<_>>()[..] else { return None };
    let start = LogStart::from_parts(offset.parse().ok()?, reason, agreed.parse().ok()?);
    Some(((topic.to_owned(), partition.parse().ok()?), start))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::memory::MemoryDisk;

    #[test]
    fn only_a_directory_of_an_earlier_release_is_trusted_without_reasons() {
        let disk = MemoryDisk::new();
        let key = ("orders".to_owned(), 3);
        let starts = Offsets::from([(key.clone(), 30)]);
        assert_eq!(read(&disk, &starts).unwrap()[&key].agreed(), 30);

        let start = LogStart::new(10, StartReason::Request).moved_to(30, StartReason::OwnRetention);
        let reasons = StartReasons::from([(key, start)]);
        write(&disk, &reasons).unwrap();
        assert_eq!(read(&disk, &starts), Ok(reasons));

        disk.tamper(FILE, |bytes| bytes.truncate(12));
        assert_eq!(read(&disk, &starts), Ok(StartReasons::new()));
    }
}
