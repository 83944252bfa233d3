//! Finds the complete entries in the files of a write-ahead log, and reads them in order, one at a time.

use super::format::{BLOCK_BYTES, Block, Control, file_name, has_header};
use kq_base::collections::SharedSort;
use kq_base::record::crc::crc32c;
use kq_log::{Disk, DiskErrorKind, DiskFile, DiskResult, read_or_zeros};

const READ_BYTES: usize = 64 * BLOCK_BYTES;

pub(super) struct Entries<F> {
    /// The files that a replay needs, by the number of their first entry.
    files: Vec<(i64, F)>,
    /// The highest number in any block.
    pub last: i64,
    /// No file is missing, shortened or overwritten.
    pub is_whole: bool,
    first: i64,
}

impl<F: DiskFile> Entries<F> {
    pub(crate) fn find<D: Disk<File = F>>(disk: &D, control: Control) -> DiskResult<Entries<F>> {
        let mut entries = Entries { files: Vec::new(), last: 0, is_whole: true, first: control.first };
        let mut bytes = 0;
        for index in 0..control.files {
            let file = match disk.open(&file_name(index)) {
                Err(error) if error.kind == DiskErrorKind::NotFound => {
                    entries.is_whole = false;
                    continue;
                }
                file => file?,
            };
            let length = file.len()?;
            let mut first = None;
            bytes += length;
            entries.is_whole &= length > 0 && length.is_multiple_of(BLOCK_BYTES as u64);
            visit_blocks(&file, control.first, |bytes, block| {
                entries.is_whole &= has_header(bytes);
                if let Some(block) = block {
                    first.get_or_insert(block.number);
                    entries.last = entries.last.max(block.number);
                }
                Ok(())
            })?;
            entries.files.extend(first.map(|first| (first, file)));
        }
        entries.is_whole &= bytes >= control.bytes;
        entries.files.shared_sort_by_key(|(first, _)| *first);
        Ok(entries)
    }

    /// Visits the number and the payload of each complete entry, ascending.
    pub(crate) fn for_each(&self, mut visit: impl FnMut(i64, &[u8]) -> DiskResult<()>) -> DiskResult<()> {
        let mut payload = Vec::new();
        for (_, file) in &self.files {
            visit_blocks(file, self.first, |_, block| {
                let Some(block) = block else { return Ok(()) };
                if block.index == 0 {
                    payload.clear();
                }
                payload.extend_from_slice(block.payload);
                let is_complete = payload.len() == block.entry.1 && crc32c(&payload) == block.entry.0;
                if is_complete { visit(block.number, &payload) } else { Ok(()) }
            })?;
        }
        Ok(())
    }
}

/// Stops at the first block of an entry below `first`. The rest is unused, or left from an earlier use of the file.
fn visit_blocks<F: DiskFile>(
    file: &F,
    first: i64,
    mut visit: impl FnMut(&[u8], Option<Block<'_>>) -> DiskResult<()>,
) -> DiskResult<()> {
    let mut buffer = vec![0; READ_BYTES];
    for position in (0..file.len()?).step_by(READ_BYTES) {
        let read = read_or_zeros(file, &mut buffer, position)?;
        for bytes in buffer[..read].chunks(BLOCK_BYTES) {
            match Block::decode(bytes) {
                Some(block) if block.number < first => return Ok(()),
                block => visit(bytes, block)?,
            }
        }
    }
    Ok(())
}
