//! Writes producer snapshots, and deletes those that recovery no longer needs.

use super::deferred::DeferredIo;
use super::disk::{Disk, DiskErrorKind, DiskFile, DiskResult};
use super::names::{SNAPSHOT, parse_file_name, read_optional, remove_optional, segment_path};
use super::partition::Log;
use super::recover::SNAPSHOT_BYTES_MAX;
use crate::types::Offset;

impl<D: Disk> Log<D> {
    /// Writes the producer snapshot for `offset`, durable after the next sync. Deletes snapshots that recovery no
    /// longer needs.
    ///
    /// # Errors
    /// Any disk error.
    pub fn save_producers(&mut self, offset: Offset, bytes: &[u8]) -> DiskResult<()> {
        if self.has_state_gap() {
            return Ok(());
        }
        self.queue_txn_checkpoint();
        self.write_side_files()?;
        let files = write_snapshot(&self.disk, &self.dir, offset, bytes, self.recovery_point)?;
        self.dir_dirty |= !files.is_empty();
        self.dirty.extend(files);
        Ok(())
    }

    /// Like [`Log::save_producers`], but leaves the snapshot files to a worker. The caller has written the transaction
    /// checkpoint.
    pub(crate) fn defer_save_producers(&mut self, offset: Offset, bytes: Vec<u8>) -> DeferredIo<D> {
        if self.has_state_gap() {
            return self.defer(|_, _| Ok(Vec::new()));
        }
        let recovery_point = self.recovery_point;
        self.defer(move |disk, dir| write_snapshot(disk, dir, offset, &bytes, recovery_point))
    }
}

/// Returns the file, if it was written.
fn write_snapshot<D: Disk>(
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
