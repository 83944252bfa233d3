//! `.kq_synced`: the offset up to which the metadata log is on disk, written before a write is acknowledged.
//!
//! The checkpointed recovery point is up to a minute old, so damage in newer metadata would pass for a torn write. The
//! file is overwritten in place, which works on a full disk. If that tears, the checkpoint counts alone.

use super::disk::{Disk, DiskFile, DiskResult};
use super::names::{METADATA_BYTES_MAX, read_optional, remove_optional};
use super::segment::open_or_create;
use kq_base::types::Offset;

fn path(dir: &str) -> String {
    format!("{dir}/.kq_synced")
}

/// The offset twice, so that damage shows.
fn text(end: Offset) -> String {
    format!("{end:020} {end:020}\n")
}

pub fn read<D: Disk>(disk: &D, dir: &str) -> DiskResult<Option<Offset>> {
    let bytes = read_optional(disk, &path(dir), METADATA_BYTES_MAX)?.unwrap_or_default();
    let stored = String::from_utf8_lossy(&bytes);
    Ok(stored.split(' ').next().and_then(|end| end.parse().ok()).filter(|end| text(*end) == stored))
}

pub fn write<D: Disk>(disk: &D, dir: &str, end: Offset) -> DiskResult<()> {
    let file = open_or_create(disk, &path(dir))?;
    let is_new = file.is_empty()?;
    file.write_at(&[text(end).as_bytes()], 0)?;
    file.sync()?;
    if is_new { disk.sync_dir(dir) } else { Ok(()) }
}

pub(super) fn remove<D: Disk>(disk: &D, dir: &str) -> DiskResult<()> {
    remove_optional(disk, &path(dir))?;
    disk.sync_dir(dir)
}
