//! Segments that are missing at the start of a log. The log start offset moves only for a recorded reason, so their
//! offsets become damage, which is repaired from another copy. Otherwise the followers would delete theirs.

use super::{DAMAGE_FILE, DAMAGE_FILE_BYTES_MAX};
use crate::disk::{Disk, DiskResult};
use crate::epochs::read_epochs;
use crate::names::{
    INDEX, LOG, START, TIME_INDEX, parse_file_name, read_optional, remove_optional, replace_file, segment_path,
};
use crate::recover::Opening;
use crate::segment::open_optional;
use kq_base::simulation::Flaw;
use kq_base::types::Offset;

/// If records are missing before the first of `bases`, puts an empty, damaged segment in their place. Unless
/// `is_recorded`, no checkpoint has the start: an operator may have removed it, or moved the log here.
pub(crate) fn record_lost_start<D: Disk>(
    disk: &D,
    dir: &str,
    bases: &mut Vec<Offset>,
    opening: Opening,
    is_recorded: bool,
) -> DiskResult<()> {
    let log_start = opening.log_start;
    let Some(&first) = bases.first().filter(|first| **first > log_start) else { return Ok(()) };
    // Apache Kafka, and a replica that begins at its leader's start, record the start in the leader epochs first.
    let first_epoch_start = match read_epochs(disk, dir)?.as_deref() {
        Some([(_, offset), ..]) => *offset,
        // A log that was synced there had the file, so it has gone with the segments.
        None if opening.recovery_point >= first && !Flaw::LostStartNotRepaired.is_planted() => log_start,
        _ => return Ok(()),
    };
    // On a full disk, segments are deleted before the checkpoint can be written.
    let names = disk.list(dir)?;
    let deleted_to = names.iter().filter_map(|name| parse_file_name(name)).filter(|(_, ext)| *ext == START);
    let start = deleted_to.map(|(offset, _)| offset).fold(log_start.max(first_epoch_start), Offset::max);
    // Retention would have deleted the index too.
    if start >= first || (!is_recorded && open_optional(disk, &segment_path(dir, start, INDEX))?.is_none()) {
        return Ok(());
    }
    // With this line, the repair begins before a reader or the scrub finds the empty segment.
    let mut lines = read_optional(disk, &format!("{dir}/{DAMAGE_FILE}"), DAMAGE_FILE_BYTES_MAX)?.unwrap_or_default();
    lines.extend(format!("{start} {start} {first}\n").bytes());
    replace_file(disk, dir, DAMAGE_FILE, &lines)?;
    for ext in [INDEX, TIME_INDEX] {
        remove_optional(disk, &segment_path(dir, start, ext))?;
    }
    disk.create(&segment_path(dir, start, LOG))?;
    disk.sync_dir(dir)?;
    bases.insert(0, start);
    Ok(())
}
