//! `.kq_start_reasons`: why each log of a directory starts where it does. It is written before the log start offsets.
//!
//! A line is `topic partition start-offset reason agreed-offset`, followed by `kept` if the log has records that its
//! leader lacks. A line that cannot be read gives no reason.

use super::checkpoint::{CHECKPOINT_BYTES_MAX, Offsets};
use super::disk::{Disk, DiskResult};
use super::names::{read_optional, replace_file};
use crate::removal::{LogStart, StartReason};
use kq_base::collections::CollectMap;
use kq_base::types::Partition;
use std::collections::BTreeMap;
use std::fmt::Write as _;

pub const FILE: &str = ".kq_start_reasons";
const KEPT: &str = " kept";

/// By topic and partition. A log that starts at offset 0 needs no entry.
pub type StartReasons = BTreeMap<(String, Partition), LogStart>;

/// With `lacks_reasons`, `log_starts` come from an earlier release, or were moved here without this file.
pub fn read<D: Disk>(disk: &D, log_starts: &Offsets, lacks_reasons: bool) -> DiskResult<StartReasons> {
    let bytes = read_optional(disk, FILE, CHECKPOINT_BYTES_MAX)?;

    let mut reasons = String::from_utf8_lossy(&bytes.unwrap_or_default()).lines().filter_map(parse_line).collect_map();
    for (key, offset) in log_starts {
        if lacks_reasons && *offset > reasons.get(key).map_or(0, |known| known.offset()) {
            reasons.insert(key.clone(), LogStart::new(*offset, StartReason::EarlierRelease));
        }
    }
    Ok(reasons)
}

pub fn write<D: Disk>(disk: &D, reasons: &StartReasons) -> DiskResult<()> {
    let mut text = String::new();
    for ((topic, partition), start) in reasons {
        let kept = if start.is_before_leader() { KEPT } else { "" };
        let _ =
            writeln!(text, "{topic} {partition} {} {} {}{kept}", start.offset(), start.reason().name(), start.agreed());
    }
    replace_file(disk, "", FILE, text.as_bytes())
}

fn parse_line(line: &str) -> Option<((String, Partition), LogStart)> {
    let [topic, partition, offset, reason, agreed] = line.trim_end_matches(KEPT).split(' ').collect::<Vec<_>>()[..]
    else {
        return None;
    };
    let start = LogStart::from_parts(offset.parse().ok()?, reason, agreed.parse().ok()?);
    Some(((topic.to_owned(), partition.parse().ok()?), start.before_leader(line.ends_with(KEPT))))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory::MemoryDisk;

    #[test]
    fn only_a_directory_of_an_earlier_release_is_trusted_without_reasons() {
        let disk = MemoryDisk::new();
        let key = ("orders".to_owned(), 3);
        let starts = Offsets::from([(key.clone(), 30)]);
        assert_eq!(read(&disk, &starts, true).unwrap()[&key].agreed(), 30);
        assert_eq!(read(&disk, &starts, false), Ok(StartReasons::new()));

        let start = LogStart::new(10, StartReason::Request).moved_to(30, StartReason::OwnRetention);
        let reasons = StartReasons::from([(key.clone(), start.before_leader(true))]);
        write(&disk, &reasons).unwrap();
        assert_eq!(read(&disk, &starts, false), Ok(reasons));

        let moved = Offsets::from([(key.clone(), 40)]);
        assert_eq!(read(&disk, &moved, false).unwrap()[&key].agreed(), 10);
        assert_eq!(read(&disk, &moved, true).unwrap()[&key].agreed(), 40);
        assert_eq!(read(&disk, &starts, true).unwrap()[&key].agreed(), 10);

        disk.tamper(FILE, |bytes| bytes.truncate(12));
        assert_eq!(read(&disk, &starts, false), Ok(StartReasons::new()));
    }
}
