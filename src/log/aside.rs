//! Renames partition directories that are not in use: logs set aside for another topic of the same name, stray logs and
//! deleted logs.

use super::disk::{Disk, DiskErrorKind, DiskFile, DiskResult};
use super::names::{
    LOG, METADATA_BYTES_MAX, aside_dir_name, deleted_dir_name, numbered_name, parse_file_name, read_optional,
    remove_optional, replace_file,
};
use super::recover::Opening;
use kq_base::event::LogName;
use kq_base::types::{Offset, TopicId};

/// File in a set-aside log's directory that holds its checkpointed offsets.
const KNOWN_FILE: &str = "known";

/// Durably sets aside the log that occupies the directory of `name`. That log belongs to topic `id`, which is either
/// deleted or newer than this node's metadata. Its checkpointed state and high watermark (`known`) are saved with it.
///
/// # Errors
/// Any disk error.
pub fn set_aside<D: Disk>(disk: &D, name: &LogName, id: TopicId, known: (Opening, Offset)) -> DiskResult<()> {
    let (Opening { clean, recovery_point, log_start }, high_watermark) = known;
    let text = format!("{} {recovery_point} {log_start} {high_watermark}\n", u8::from(clean));
    let aside = aside_dir_name(&LogName { topic_id: id, ..name.clone() });
    replace_file(disk, &name.dir_name(), KNOWN_FILE, text.as_bytes())?;
    rename_durably(disk, &name.dir_name(), &aside)
}

/// Restores a log that was set aside and returns its saved checkpoint state, or `None` if there is no such log.
///
/// # Errors
/// Any disk error.
pub fn restore_aside<D: Disk>(disk: &D, name: &LogName) -> DiskResult<Option<(Opening, Offset)>> {
    match rename_durably(disk, &aside_dir_name(name), &name.dir_name()) {
        Err(error) if error.kind == DiskErrorKind::NotFound => return Ok(None),
        done => done?,
    }
    let path = format!("{}/{KNOWN_FILE}", name.dir_name());
    let bytes = read_optional(disk, &path, METADATA_BYTES_MAX)?.unwrap_or_default();
    remove_optional(disk, &path)?;
    let text = String::from_utf8_lossy(&bytes);
    let numbers: Vec<Offset> = text.split_whitespace().filter_map(|word| word.parse().ok()).collect();
    Ok(Some(match numbers[..] {
        [clean, recovery_point, log_start, high_watermark] => {
            (Opening { clean: clean == 1, recovery_point, log_start }, high_watermark)
        }
        _ => Default::default(),
    }))
}

/// Clears away a partition directory that belongs to no known topic. It may be a deleted topic's, but it may as well have
/// been copied here, so it is removed only if it holds no records. Otherwise it is renamed to `stray`, or to a numbered
/// variant if that name is taken. Returns the new name.
///
/// # Errors
/// Any disk error.
pub fn quarantine<D: Disk>(disk: &D, dir: &str, stray: &str) -> DiskResult<Option<String>> {
    let mut kept = None;
    if has_records(disk, dir)? {
        let taken = disk.list("")?;
        let mut names = std::iter::once(stray.to_owned()).chain((1..).map(|n| numbered_name(stray, n)));
        kept = names.find(|name| !taken.contains(name));
    }
    match &kept {
        Some(name) => disk.rename(dir, name)?,
        None => disk.remove_dir(dir)?,
    }
    disk.sync_dir("")?;
    Ok(kept)
}

pub fn has_records<D: Disk>(disk: &D, dir: &str) -> DiskResult<bool> {
    for name in disk.list(dir)? {
        if parse_file_name(&name).is_some_and(|(_, extension)| extension.starts_with(LOG))
            && !disk.open(&format!("{dir}/{name}"))?.is_empty()?
        {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Renames a directory durably.
fn rename_durably<D: Disk>(disk: &D, from: &str, to: &str) -> DiskResult<()> {
    rename_over(disk, from, to)?;
    disk.sync_dir("")
}

/// Renames a directory, replacing any leftover of an interrupted earlier attempt.
fn rename_over<D: Disk>(disk: &D, from: &str, to: &str) -> DiskResult<()> {
    match disk.rename(from, to) {
        Err(error) if error.kind == DiskErrorKind::Exists => {
            disk.remove_dir(to)?;
            disk.rename(from, to)
        }
        renamed => renamed,
    }
}

/// Renames a log's directory for deletion and returns the new name. Durable after the next [`Disk::sync_dir`].
///
/// # Errors
/// Any disk error.
pub fn move_away<D: Disk>(disk: &D, name: &LogName) -> DiskResult<String> {
    let dir = name.dir_name();
    let deleted = deleted_dir_name(name);
    match rename_over(disk, &dir, &deleted) {
        // There is no space for the longer name, so delete the directory immediately.
        Err(error) if error.kind == DiskErrorKind::Full => disk.remove_dir(&dir)?,
        // The directory was already removed.
        Err(error) if error.kind == DiskErrorKind::NotFound => {}
        renamed => renamed?,
    }
    Ok(deleted)
}
