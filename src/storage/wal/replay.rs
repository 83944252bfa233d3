//! Writes the write-ahead log's appends to their segments again, before any log is opened, and then removes it.
//!
//! An entry is written only once the previous one is durable. An incomplete last entry was therefore never
//! acknowledged, and any other is lost data.

use super::format::{BLOCK_BYTES, Block, CONTROL_FILE, Control, Record, decode_records, file_name, has_header};
use crate::log::checkpoint::{META_PROPERTIES, WRITE_AHEAD_PREFIX, has_write_ahead_mark, remove_write_ahead_mark};
use crate::log::{
    Disk, DiskError, DiskErrorKind, DiskFile, DiskResult, open_if_active, read_optional, remove_optional,
};
use crate::record::crc::crc32c;
use crate::types::{Offset, TopicId};
use std::collections::BTreeMap;

/// Exists from the replay of a damaged write-ahead log until the node has reported its partitions as damaged.
pub(in crate::storage) const DAMAGED_FILE: &str = "write-ahead.damaged";
const READ_BYTES: usize = 64 * BLOCK_BYTES;
/// The number of segments that are open and synced together.
const SYNC_FILES: usize = 256;

/// What the write-ahead log has for one log's active segment.
struct Appends<'a> {
    segment: (TopicId, Offset),
    /// Each with its position.
    batches: Vec<(u64, &'a [u8])>,
    /// The number of `batches` that precede a lost entry, which may have cancelled them.
    doubtful: usize,
}

#[derive(Default)]
struct Entries {
    /// The payload of each complete entry, by its number.
    complete: BTreeMap<i64, Vec<u8>>,
    /// The highest number in any block.
    last: i64,
    /// The total size of the files.
    file_bytes: u64,
}

#[derive(Clone, Copy, Debug, Default)]
pub(in crate::storage) struct Replayed {
    pub logs: usize,
    /// Entries were lost, in this start or in one that could not report it. Any log may lack synced data.
    pub is_damaged: bool,
}

/// Without `accepts_damage`, lost entries are an error of the kind `Damaged`, and nothing is changed.
pub(in crate::storage) fn replay<D: Disk>(disk: &D, accepts_damage: bool) -> DiskResult<Replayed> {
    let (names, is_marked) = (file_names(disk)?, has_write_ahead_mark(disk)?);
    if names.is_empty() && !is_marked {
        return Ok(Replayed::default());
    }
    let stored = read_optional(disk, CONTROL_FILE, READ_BYTES)?;
    let (control, mut is_damaged) = match stored.as_deref().and_then(Control::decode) {
        Some(control) => (control, false),
        None if stored.is_some() || is_marked => (Control { files: names.len() as u32, ..Control::default() }, true),
        None => (Control::default(), false),
    };
    let (mut entries, mut lacks_file) = (Entries::default(), false);
    for index in 0..control.files {
        match disk.open(&file_name(index)) {
            Err(error) if error.kind == DiskErrorKind::NotFound => lacks_file = true,
            file => lacks_file |= !entries.read(&file?, control.first)?,
        }
    }
    let (mut logs, mut next) = (BTreeMap::new(), control.first);
    let mut lose = |logs: &mut BTreeMap<&str, Appends<'_>>| {
        is_damaged = true;
        doubt(logs);
    };
    for (number, records) in entries.complete.iter().filter_map(|(n, payload)| Some((*n, decode_records(payload)?))) {
        if number > next {
            lose(&mut logs);
        }
        next = number + 1;
        records.into_iter().for_each(|record| collect(&mut logs, record));
    }
    if lacks_file || entries.file_bytes < control.bytes || entries.last > next {
        lose(&mut logs);
    }
    if !is_marked && disk.open(META_PROPERTIES).is_ok() {
        // The mark was removed by hand, so an earlier release may have written other records since.
        doubt(&mut logs);
    }
    if is_damaged && !accepts_damage {
        let what = "the write-ahead log is damaged or incomplete, and holds acknowledged records".to_owned();
        return Err(DiskError { kind: DiskErrorKind::Damaged, what });
    } else if is_damaged {
        disk.create(DAMAGED_FILE)?;
        disk.sync_dir("")?;
    }
    let replayed =
        Replayed { logs: logs.len(), is_damaged: is_damaged || names.iter().any(|name| name == DAMAGED_FILE) };
    write_segments(disk, logs.into_iter().collect())?;
    remove_files(disk)?;
    Ok(replayed)
}

fn doubt(logs: &mut BTreeMap<&str, Appends<'_>>) {
    logs.values_mut().for_each(|appends| appends.doubtful = appends.batches.len());
}

impl Entries {
    /// Adds a file's entries from number `first` on. Returns false if the file has been cut off or overwritten.
    fn read<F: DiskFile>(&mut self, file: &F, first: i64) -> DiskResult<bool> {
        let (mut buffer, mut payload, length) = (vec![0; READ_BYTES], Vec::new(), file.len()?);
        self.file_bytes += length;
        let mut is_whole = length > 0 && length.is_multiple_of(BLOCK_BYTES as u64);
        for position in (0..length).step_by(READ_BYTES) {
            let read = file.read_at(&mut buffer, position)?;
            for bytes in buffer[..read].chunks(BLOCK_BYTES) {
                is_whole &= has_header(bytes);
                let Some(block) = Block::decode(bytes) else { continue };
                if block.number < first {
                    // The rest is unused, or left from an earlier use of the file.
                    return Ok(is_whole);
                }
                self.last = self.last.max(block.number);
                if block.index == 0 {
                    payload.clear();
                }
                payload.extend_from_slice(block.payload);
                if payload.len() == block.entry.1 && crc32c(&payload) == block.entry.0 {
                    self.complete.insert(block.number, std::mem::take(&mut payload));
                }
            }
        }
        Ok(is_whole)
    }
}

fn collect<'a>(logs: &mut BTreeMap<&'a str, Appends<'a>>, record: Record<'a>) {
    match record {
        Record::Cancel { dir } => _ = logs.remove(dir),
        Record::Append { dir, topic_id, base, position, batches } => {
            let new = || Appends { segment: (topic_id, base), batches: Vec::new(), doubtful: 0 };
            let appends = logs.entry(dir).or_insert_with(new);
            if appends.segment != (topic_id, base) {
                *appends = new();
            }
            appends.batches.push((u64::from(position), batches));
        }
    }
}

fn write_segments<D: Disk>(disk: &D, logs: Vec<(&str, Appends<'_>)>) -> DiskResult<()> {
    for group in logs.chunks(SYNC_FILES) {
        let mut files = Vec::new();
        for (dir, Appends { segment: (topic_id, base), batches, doubtful }) in group {
            let Some(file) = open_if_active(disk, dir, *topic_id, *base)? else { continue };
            for (position, bytes) in &batches[..*doubtful] {
                if holds_nothing_else(&file, *position, bytes)? {
                    file.write_at(&[bytes], *position)?;
                }
            }
            // Bytes that are in the page cache are written too, because the kernel may have failed to write them.
            for run in batches[*doubtful..].chunk_by(|a, b| a.0 + a.1.len() as u64 == b.0) {
                file.write_at(&run.iter().map(|(_, bytes)| *bytes).collect::<Vec<_>>(), run[0].0)?;
            }
            file.start_writeback();
            files.push(file);
        }
        if files.len() < SYNC_FILES || !disk.try_sync_file_system() {
            files.iter().try_for_each(DiskFile::sync)?;
        }
    }
    Ok(())
}

/// Whether writing `bytes` would only fill holes.
fn holds_nothing_else<F: DiskFile>(file: &F, position: u64, bytes: &[u8]) -> DiskResult<bool> {
    let mut stored = vec![0; bytes.len()];
    file.read_at(&mut stored, position)?;
    Ok(stored.iter().zip(bytes).all(|(stored, byte)| *stored == 0 || stored == byte))
}

fn file_names<D: Disk>(disk: &D) -> DiskResult<Vec<String>> {
    let mut names = disk.list("")?;
    // A topic's name may have the same prefix.
    names.retain(|name| name.starts_with(WRITE_AHEAD_PREFIX) && !disk.is_dir(name));
    Ok(names)
}

/// Removes a write-ahead log whose appends are all synced in their segments. It is emptied first: once the mark is gone,
/// an earlier release may change the segments.
pub(super) fn remove_files<D: Disk>(disk: &D) -> DiskResult<()> {
    let mut names = file_names(disk)?;
    names.retain(|name| name != DAMAGED_FILE);
    if names.iter().any(|name| name == CONTROL_FILE) {
        Control::default().write(&disk.open(CONTROL_FILE)?)?;
    }
    remove_write_ahead_mark(disk)?;
    names.iter().try_for_each(|name| remove_optional(disk, name))?;
    if names.is_empty() { Ok(()) } else { disk.sync_dir("") }
}
