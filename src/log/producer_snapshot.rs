//! Lists and writes producer snapshots, and deletes those that recovery no longer needs.

use super::disk::{Disk, DiskErrorKind, DiskFile, DiskResult};
use super::names::{SNAPSHOT, parse_file_name, read_optional, remove_optional, segment_path};
use super::segments::Segments;
use kq_base::types::Offset;

/// Maximum size of a producer snapshot that is read.
pub(super) const SNAPSHOT_BYTES_MAX: usize = 16 << 30;

/// The offsets of the producer snapshots, ascending.
pub(super) fn list_snapshots<D: Disk>(segments: &Segments<D>) -> DiskResult<Vec<Offset>> {
    Ok(snapshot_offsets(&segments.disk().list(segments.dir())?))
}

pub(super) fn snapshot_offsets(names: &[String]) -> Vec<Offset> {
    let files = names.iter().filter_map(|name| parse_file_name(name));
    let mut offsets: Vec<Offset> = files.filter(|(_, ext)| *ext == SNAPSHOT).map(|(offset, _)| offset).collect();
    offsets.sort_unstable();
    offsets
}

pub(super) fn remove_snapshots_above<D: Disk>(segments: &Segments<D>, end: Offset) -> DiskResult<()> {
    for offset in list_snapshots(segments)?.into_iter().filter(|offset| *offset > end) {
        remove_optional(segments.disk(), &segment_path(segments.dir(), offset, SNAPSHOT))?;
    }
    Ok(())
}

/// Returns the file, if it was written.
pub(super) fn write_snapshot<D: Disk>(
    disk: &D,
    dir: &str,
    offset: Offset,
    bytes: &[u8],
    recovery_point: Offset,
) -> DiskResult<Vec<D::File>> {
    let path = segment_path(dir, offset, SNAPSHOT);
    let stored = read_optional(disk, &path, SNAPSHOT_BYTES_MAX).ok().flatten();
    if stored.is_some_and(|stored| stored == bytes) {
        // Do not rewrite it: it may be the only durable producer state for records that were deleted.
        return Ok(Vec::new());
    }
    let file = disk.create(&path)?;
    file.write_at(&[bytes], 0)?;
    match remove_old_snapshots(disk, dir, offset, recovery_point) {
        Err(error) if error.kind == DiskErrorKind::Io => Err(error),
        // The new file must still be synced, and the next snapshot removes the old ones.
        Ok(()) | Err(_) => Ok(vec![file]),
    }
}

fn remove_old_snapshots<D: Disk>(disk: &D, dir: &str, newest: Offset, recovery_point: Offset) -> DiskResult<()> {
    let names = disk.list(dir)?;
    let mut old: Vec<Offset> = names
        .iter()
        .filter_map(|name| parse_file_name(name))
        .filter(|(at, ext)| *ext == SNAPSHOT && *at <= recovery_point && *at != newest)
        .map(|(at, _)| at)
        .collect();
    old.sort_unstable();
    // Keep one extra snapshot in case the newest is corrupt.
    old.truncate(old.len().saturating_sub(2));
    old.iter().try_for_each(|at| remove_optional(disk, &segment_path(dir, *at, SNAPSHOT)))
}
