//! Receives file contents on the host. Each file is assembled next to its destination from received data and blocks of
//! the old file.

use super::blocks::{Block, Blocks};
use super::compare::{Need, State};
use super::entry::{Entry, Kind, Meta};
use super::fs_ops::{touch, with_parent};
use super::op::{Op, PIECE_BYTES, unpacked};
use super::receive::FileReceiver;
use super::replace::Partial;
use crate::agent::Link;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Seek, SeekFrom, Write};
use std::os::unix::fs::FileExt;

/// A file that is being received.
struct IncomingFile<'a> {
    entry: &'a Entry,
    new: bool,
    partial: Partial,
    old: Option<(File, Blocks)>,
    /// Whether the file may end in a hole, in which case its length must be set explicitly.
    holes: bool,
}

impl FileReceiver {
    /// Receives the contents of a batch, up to [`Op::End`].
    pub(super) fn contents(
        &mut self,
        link: &mut Link,
        entries: &[Entry],
        states: &[State],
        lacks: &[u8],
    ) -> io::Result<()> {
        let mut frame = Vec::new();
        let mut incoming = None::<IncomingFile>;
        let garbled = |error: &dyn std::fmt::Display| io::Error::new(ErrorKind::InvalidData, error.to_string());
        loop {
            link.receive(&mut frame)?;
            let entry = incoming.as_ref().map(|file| file.entry);
            let written = match Op::decode(&frame).map_err(|error| garbled(&error))? {
                Op::Begin(number) => {
                    drop(incoming.take());
                    let at = number as usize;
                    let entry = entries.get(at).ok_or_else(|| garbled(&"the file is not in the listing"))?;
                    incoming = self.begin(link, entry, states[at], lacks[at] == Need::Blocks as u8)?;
                    continue;
                }
                Op::Show(number) => {
                    let entry =
                        entries.get(number as usize).ok_or_else(|| garbled(&"the file is not in the listing"))?;
                    let short = fs::symlink_metadata(&entry.path)
                        .is_ok_and(|meta| meta.is_file() && meta.len() <= PIECE_BYTES as u64);
                    link.send(&if short { fs::read(&entry.path).unwrap_or_default() } else { Vec::new() })?;
                    link.flush()?;
                    continue;
                }
                Op::Commit => {
                    self.commit();
                    continue;
                }
                Op::End => {
                    drop(incoming.take());
                    self.commit();
                    return Ok(());
                }
                Op::Abort => {
                    incoming = None;
                    continue;
                }
                Op::Data(bytes) => incoming.as_mut().map(|file| file.partial.file.write_all(bytes)),
                Op::Packed(bytes) => {
                    let bytes = unpacked(bytes)?;
                    incoming.as_mut().map(|file| file.partial.file.write_all(&bytes))
                }
                Op::Hole(length) => incoming.as_mut().map(|file| {
                    file.holes = true;
                    let length = i64::try_from(length).map_err(|_| ErrorKind::FileTooLarge)?;
                    file.partial.file.seek(SeekFrom::Current(length)).map(drop)
                }),
                Op::Copy { first, count } => incoming.as_mut().map(|file| file.copy(first, count)),
                Op::Done(meta) => incoming.take().map(|file| self.done(file, &meta)),
                Op::Keep(meta) => incoming.take().map(|file| {
                    touch(&file.entry.path, &file.entry.kind, &meta)?;
                    self.record_change("touch", &file.entry.path);
                    Ok(())
                }),
            };
            if let (Some(Err(error)), Some(entry)) = (written, entry) {
                incoming = None;
                self.fail(&entry.path, &error);
            }
        }
    }

    /// Opens the temporary file and the old file. For a delta transfer the sender waits for block checksums, so they
    /// are sent even on failure.
    fn begin<'a>(
        &mut self,
        link: &mut Link,
        entry: &'a Entry,
        state: State,
        blocks: bool,
    ) -> io::Result<Option<IncomingFile<'a>>> {
        let mut old = None;
        if blocks {
            let size = if let Kind::File { size, .. } = entry.kind { size } else { 0 };
            let sums = |mut file: File| {
                let larger = size.max(file.metadata()?.len());
                Ok((Blocks::of(&mut file, larger)?, file))
            };
            old = File::open(&entry.path).and_then(sums).ok();
            let none = Blocks::of(&mut io::empty(), 0)?;
            link.send(&old.as_ref().map_or(&none, |(blocks, _)| blocks).encode())?;
            link.flush()?;
        }
        let State::Differs { new, .. } = state else { return Ok(None) };
        if self.stopped {
            return Ok(None);
        }
        let partial = with_parent(&entry.path, || self.replacing.begin(&entry.path));
        Ok(match partial {
            Ok(partial) => Some(IncomingFile { entry, new, partial, old: old.map(|(b, f)| (f, b)), holes: false }),
            Err(error) => {
                self.fail(&entry.path, &error);
                None
            }
        })
    }

    fn done(&mut self, mut incoming: IncomingFile, meta: &Meta) -> io::Result<()> {
        if incoming.holes {
            let end = incoming.partial.file.stream_position()?;
            incoming.partial.file.set_len(end)?;
        }
        self.replacing.finish(incoming.partial, meta)?;
        self.note(if incoming.new { "new" } else { "change" }, &incoming.entry.path);
        Ok(())
    }

    fn commit(&mut self) {
        let mut replacing = std::mem::take(&mut self.replacing);
        let (placed, failures) = replacing.commit(|destination| self.make_way(destination));
        self.replacing = replacing;
        self.outcome.changed += placed;
        for (destination, error) in failures {
            self.fail(&destination, &error);
        }
    }
}

impl IncomingFile<'_> {
    /// Copies blocks from the old file, verifying that their checksums have not changed.
    fn copy(&mut self, first: u32, count: u32) -> io::Result<()> {
        let changed = || io::Error::new(ErrorKind::ResourceBusy, "the existing file changed during the transfer");
        let (old, blocks) = self.old.as_ref().ok_or_else(changed)?;
        let mut buffer = Vec::new();
        for number in first..first.saturating_add(count) {
            let sums = blocks.blocks.get(number as usize).ok_or_else(changed)?;
            let offset = u64::from(number) * u64::from(blocks.block_bytes);
            buffer.resize((blocks.size - offset).min(blocks.block_bytes.into()) as usize, 0);
            old.read_exact_at(&mut buffer, offset)?;
            if Block::of(&buffer) != *sums {
                return Err(changed());
            }
            self.partial.file.write_all(&buffer)?;
        }
        Ok(())
    }
}
