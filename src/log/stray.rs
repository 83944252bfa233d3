//! Records that are [set aside](crate::removal): a `-stray` directory with segment files, which every release leaves alone.
//!
//! `.kq_set_aside` has a `key=value` line for the cause, the time, the topic and the offsets. A directory without it is a
//! whole log that the metadata does not know. A directory has a `-delete` name until it is complete, so a start after a
//! crash removes it, and the records are then still in their log.

use super::checkpoint::format_epochs;
use super::damage::visit_intact;
use super::disk::{Disk, DiskErrorKind, DiskFile, DiskResult, read_or_zeros};
use super::epochs::read_epochs;
use super::names::{
    CLEANED, EPOCHS_FILE, LOG, METADATA_BYTES_MAX, METADATA_FILE, deleted_dir_name, metadata_text, numbered_name,
    parse_dir_name, parse_file_name, read_optional, segment_path, stray_dir_name, topic_id_of,
};
use super::segment::Segment;
use super::segments::{Indexer, Segments};
use crate::removal::Cause;
use kq_base::event::LogName;
use kq_base::types::{Epoch, Millis, Offset, TopicId};
use std::ops::Range;

const NOTE_FILE: &str = ".kq_set_aside";
/// An empty file, which keeps [`Stray::is_put_back`] true after a crash.
const PUT_BACK_FILE: &str = ".kq_put_back";
const CHUNK_BYTES: u64 = 1 << 20;
/// How far a preallocated segment is searched for batches after a cut. The rest is usually unused.
const PREALLOCATED_SEARCH_BYTES: u64 = 4 << 20;

/// A directory with records that no replica serves.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stray {
    pub folder: String,
    pub name: LogName,
    pub cause: Cause,
    pub set_aside_at: Option<Millis>,
    pub offsets: Range<Offset>,
    pub bytes: u64,
    /// The leader epoch of the last record, if the directory is a whole log.
    pub last_epoch: Option<Epoch>,
    /// The directory is a replica that has kept records which its leader lacked.
    pub has_older_records: bool,
    /// The directory has appeared since a clean stop, so an operator has put it there.
    pub is_put_back: bool,
}

/// An order to set a whole log aside, before its directory is emptied or deleted.
#[derive(Clone, Copy, Debug)]
pub struct WholeLog {
    pub cause: Cause,
    /// The log start offset.
    pub start: Offset,
    pub now: Millis,
}

/// A position in the segment with this base offset, or else the start of the next segment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StrayCursor {
    pub segment: Offset,
    pub position: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StrayBatches {
    /// Intact batches.
    pub batches: Vec<u8>,
    pub damaged_bytes: u64,
    /// `None` at the end.
    pub next: Option<StrayCursor>,
}

fn segment_bases<D: Disk>(disk: &D, folder: &str) -> DiskResult<Vec<Offset>> {
    let names = disk.list(folder)?;
    let files = names.iter().filter_map(|name| parse_file_name(name));
    Ok(files.filter(|(_, extension)| *extension == LOG).map(|(base, _)| base).collect())
}

impl Stray {
    /// Records that an operator has put the directory there. If that fails, only this process knows. Blocks.
    pub fn record_put_back<D: Disk>(&mut self, disk: &D) {
        if self.bytes > 0 && !std::mem::replace(&mut self.is_put_back, true) {
            let _ = disk.create(&format!("{}/{PUT_BACK_FILE}", self.folder)).and_then(|_| disk.sync_dir(&self.folder));
        }
    }

    /// Describes a stray directory, or a partition directory that is not open. Blocks.
    pub fn describe<D: Disk>(disk: &D, folder: &str) -> DiskResult<Stray> {
        let note = read_optional(disk, &format!("{folder}/{NOTE_FILE}"), METADATA_BYTES_MAX)?.unwrap_or_default();
        let note = String::from_utf8_lossy(&note);
        let field = |key: &str| note.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix('='));
        let number = |key: &str| field(key)?.parse::<i64>().ok();
        // A stray's name has one or two more parts, after dots.
        let mut stems = std::iter::successors(Some(folder), |name| Some(name.rsplit_once('.')?.0));
        let (topic, partition) = stems.find_map(parse_dir_name).unwrap_or((folder, -1));
        let mut bytes = 0;
        let mut last = None;
        let bases = segment_bases(disk, folder)?;
        for &base in &bases {
            let size = disk.open(&segment_path(folder, base, LOG))?.len()?;
            bytes += size;
            if size > 0 {
                last = Some((base, size));
            }
        }
        let first = number("first").or(bases.first().copied()).unwrap_or(0);
        let end = match (number("end"), last) {
            (Some(end), _) => end,
            (None, Some((base, size))) => end_of_segment(disk, folder, base, size)?,
            (None, None) => first,
        };
        let topic_id = topic_id_of(disk, folder)?.unwrap_or(TopicId::ZERO);
        let epochs = read_epochs(disk, folder)?.unwrap_or_default();
        Ok(Stray {
            is_put_back: disk.open(&format!("{folder}/{PUT_BACK_FILE}")).is_ok(),
            folder: folder.to_owned(),
            last_epoch: epochs.iter().rfind(|(_, start)| *start < end).map(|(epoch, _)| *epoch),
            has_older_records: false,
            name: LogName { topic: field("topic").unwrap_or(topic).to_owned(), topic_id, partition },
            cause: Cause::from_name(field("cause").unwrap_or_default()),
            set_aside_at: number("time"),
            offsets: first..end,
            bytes,
        })
    }

    /// Reads about `bytes_max`, from one segment. Blocks.
    pub fn read<D: Disk>(disk: &D, folder: &str, from: StrayCursor, bytes_max: usize) -> DiskResult<StrayBatches> {
        let mut bases = segment_bases(disk, folder)?.into_iter().filter(|base| *base >= from.segment);
        let Some(segment) = bases.next() else { return Ok(StrayBatches::default()) };
        let file = disk.open(&segment_path(folder, segment, LOG))?;
        let mut batches = Vec::new();
        let start = if segment == from.segment { from.position } else { 0 };
        let size = file.len()?;
        let (position, damaged_bytes) = visit_intact(&file, start.min(size)..size, |_, _, batch| {
            batches.extend_from_slice(batch);
            batches.len() < bytes_max
        })?;
        let next = match position < size {
            true => Some(StrayCursor { segment, position }),
            false => bases.next().map(|segment| StrayCursor { segment, position: 0 }),
        };
        Ok(StrayBatches { batches, damaged_bytes, next })
    }
}

impl WholeLog {
    /// Links the segments into a stray directory. Returns a warning, unless there are no records. Blocks.
    pub fn set_aside<D: Disk>(self, disk: &D, name: &LogName) -> DiskResult<Option<String>> {
        let dir = name.dir_name();
        if !disk.is_dir(&dir) {
            return Ok(None);
        }
        let found = Stray::describe(disk, &dir)?;
        let offsets = found.offsets.start.max(self.start)..found.offsets.end;
        if offsets.is_empty() {
            return Ok(None);
        }

        let write = || {
            let writer = StrayWriter::begin(disk, name)?;
            let bases = segment_bases(disk, &dir)?;
            let first = bases.partition_point(|base| *base <= offsets.start).saturating_sub(1);
            for &base in &bases[first..] {
                writer.link(&segment_path(&dir, base, LOG), base)?;
            }

            let epochs = format_epochs(&read_epochs(disk, &dir)?.unwrap_or_default());
            disk.create(&format!("{}/{EPOCHS_FILE}", writer.staged))?.write_at(&[epochs.as_bytes()], 0)?;
            writer.finish(self.cause, Some(self.now), offsets.clone())
        };
        report(&dir, self.cause, &offsets, write()).map(Some)
    }
}

/// Follows the headers from the last index entry, or from the start.
fn end_of_segment<D: Disk>(disk: &D, folder: &str, base: Offset, size: u64) -> DiskResult<Offset> {
    let mut segment = Segment::unread(base, size.min(u64::from(u32::MAX)) as u32, 0);
    let from = if segment.load_indexes(disk, folder, u32::MAX)? { segment.last_indexed(disk, folder)? } else { 0 };
    let file = disk.open(&segment_path(folder, base, LOG))?;
    let mut walk = super::scanner::BatchScanner::new(&file, u64::from(from), size, super::scanner::HEADER_SCAN_BYTES);
    let mut end = base;
    while let Some((_, head)) = walk.next()? {
        end = head.last_offset + 1;
    }
    Ok(end)
}

/// A stray directory that is being written. Dropping it before [`StrayWriter::finish`] removes it.
pub struct StrayWriter<D: Disk> {
    disk: D,
    name: LogName,
    staged: String,
    folder: String,
}

impl<D: Disk> StrayWriter<D> {
    pub fn begin(disk: &D, name: &LogName) -> DiskResult<StrayWriter<D>> {
        let names =
            |number| (numbered_name(&deleted_dir_name(name), number), numbered_name(&stray_dir_name(name), number));
        let mut unused = (1..).map(names).filter(|(staged, folder)| !disk.is_dir(staged) && !disk.is_dir(folder));
        let (staged, folder) = unused.next().expect("a directory has fewer entries than there are numbers");
        disk.create_dir(&staged)?;
        Ok(StrayWriter { disk: disk.clone(), name: name.clone(), staged, folder })
    }

    pub fn create_segment(&self, base: Offset) -> DiskResult<D::File> {
        self.disk.create(&segment_path(&self.staged, base, LOG))
    }

    /// Takes a whole file, which must not be changed in place afterwards.
    fn link(&self, path: &str, base: Offset) -> DiskResult<()> {
        if self.disk.try_link(path, &segment_path(&self.staged, base, LOG)) {
            return Ok(());
        }
        let file = self.disk.open(path)?;
        copy(&file, 0..file.len()?, &self.create_segment(base)?)
    }

    /// Makes the directory durable under its final name, which it returns.
    pub fn finish(mut self, cause: Cause, now: Option<Millis>, offsets: Range<Offset>) -> DiskResult<String> {
        let topic = &self.name.topic;
        let time = now.map(|now| format!("time={now}\n")).unwrap_or_default();
        let note =
            format!("cause={}\n{time}topic={topic}\nfirst={}\nend={}\n", cause.name(), offsets.start, offsets.end);
        for (file, text) in [(NOTE_FILE, note), (METADATA_FILE, metadata_text(self.name.topic_id))] {
            self.disk.create(&format!("{}/{file}", self.staged))?.write_at(&[text.as_bytes()], 0)?;
        }
        for file in self.disk.list(&self.staged)? {
            self.disk.open(&format!("{}/{file}", self.staged))?.sync()?;
        }
        self.disk.sync_dir(&self.staged)?;
        self.disk.rename(&self.staged, &self.folder)?;
        self.staged.clear();
        self.disk.sync_dir("")?;
        Ok(std::mem::take(&mut self.folder))
    }
}

impl<D: Disk> Drop for StrayWriter<D> {
    fn drop(&mut self) {
        if !self.staged.is_empty() {
            // The next start removes whatever is left.
            let _ = self.disk.remove_dir(&self.staged);
        }
    }
}

fn copy<F: DiskFile>(from: &F, bytes: Range<u64>, to: &F) -> DiskResult<()> {
    for position in bytes.clone().step_by(CHUNK_BYTES as usize) {
        let mut chunk = vec![0; CHUNK_BYTES.min(bytes.end - position) as usize];
        let read = read_or_zeros(from, &mut chunk, position)?;
        to.write_at(&[&chunk[..read]], position - bytes.start)?;
    }
    Ok(())
}

fn is_readable<F: DiskFile>(file: &F, bytes: Range<u64>) -> DiskResult<bool> {
    let mut chunk = vec![0; CHUNK_BYTES.min(bytes.end - bytes.start) as usize];
    for position in bytes.step_by(CHUNK_BYTES as usize) {
        match file.read_at(&mut chunk, position) {
            Err(error) if error.kind == DiskErrorKind::Damaged => return Ok(false),
            result => _ = result?,
        }
    }
    Ok(true)
}

/// The line for `server.log`. Records whose grace period begins at once are deleted if the disk is full.
fn report(dir: &str, cause: Cause, offsets: &Range<Offset>, result: DiskResult<String>) -> DiskResult<String> {
    let records = format!("{dir}: offsets {} to {}", offsets.start, offsets.end - 1);
    match result {
        Ok(folder) => Ok(format!("{records} are set aside in {folder} (hint: kq set-aside list)")),
        Err(error) if error.kind == DiskErrorKind::Full && cause.has_grace_period() && cause != Cause::Outdated => {
            Ok(format!("{records} are deleted, because there is no space to set them aside: {error}"))
        }
        Err(error) => Err(error),
    }
}

/// Sets aside the last records of a log, which have these `offsets`. Returns a warning.
pub(super) fn set_aside_tail<D: Disk>(
    segments: &mut Segments<D>,
    mut offsets: Range<Offset>,
    cause: Cause,
    now: Millis,
) -> DiskResult<String> {
    let i = segments.floor(offsets.start);
    // The truncation stops at the same batch, or at the same damage.
    let (kept, end) = Indexer::new(segments, i).index_up_to(offsets.start)?;
    offsets.start = offsets.start.min(end).max(segments.start());
    let bytes = u64::from(kept.size)..u64::from(segments.all()[i].size);
    let write = |segments: &mut Segments<D>| {
        let writer = StrayWriter::begin(segments.disk(), segments.name())?;
        copy(&segments.file(kept.base)?, bytes, &writer.create_segment(end)?)?;
        link_after(segments, i, &writer)?;
        writer.finish(cause, Some(now), offsets.clone())
    };
    let result = write(segments);
    report(segments.dir(), cause, &offsets, result)
}

/// Sets all records of a synced log aside, before it starts again at `new_start`.
pub(super) fn set_aside_all<D: Disk>(
    segments: &Segments<D>,
    new_start: Offset,
    cause: Cause,
    now: Millis,
) -> DiskResult<Option<String>> {
    let warning = WholeLog { cause, start: segments.start(), now }.set_aside(segments.disk(), segments.name())?;

    // The restart empties these files in place, which would also empty their links.
    let is_linked = warning.is_some();
    for segment in
        segments.all().iter().filter(|segment| is_linked && [segments.start(), new_start].contains(&segment.base))
    {
        let path = segment_path(segments.dir(), segment.base, LOG);
        let staged = format!("{path}{CLEANED}");
        segments.disk().create(&staged)?;
        segments.disk().rename(&staged, &path)?;
    }
    Ok(warning)
}

/// Sets aside what recovery is about to cut: segment `i` from `position` on, and the later ones. A torn write that no
/// intact batch follows was never acknowledged. Returns a warning, and whether the bytes were all readable.
pub(super) fn set_aside_cut<D: Disk>(
    segments: &Segments<D>,
    (i, position): (usize, u64),
    recovery_point: Offset,
    cause: Cause,
    now: Millis,
) -> DiskResult<(Option<String>, bool)> {
    let mut end = None;
    let mut cut = position..position;
    let mut has_bytes = false;
    for (n, segment) in segments.all().iter().enumerate().skip(i) {
        let file = segments.disk().open(&segment_path(segments.dir(), segment.base, LOG))?;
        let from = if n == i { position } else { 0 };
        let size = file.len()?;
        let near = if segments.config().preallocate { size.min(from + PREALLOCATED_SEARCH_BYTES) } else { size };
        let mut used = from;
        for limit in [near, size] {
            visit_intact(&file, used..limit, |at, head, _| {
                end = Some(head.last_offset + 1);
                used = at + u64::from(head.size);
                true
            })?;
            if used == from {
                break;
            }
        }
        has_bytes |= size > from;
        cut.end = if n == i { used.max(near) } else { cut.end };
    }
    let path = segment_path(segments.dir(), segments.all()[i].base, LOG);
    let file = segments.disk().open(&path)?;
    let is_whole = is_readable(&file, cut.clone())?;
    if end.is_none() && is_whole && !(has_bytes && segments.end() < recovery_point) {
        return Ok((None, true));
    }
    let offsets = segments.end()..end.unwrap_or(0).max(recovery_point).max(segments.end() + 1);
    let write = || {
        let writer = StrayWriter::begin(segments.disk(), segments.name())?;
        // A sector may be readable again later, so the file itself is kept, and the log gets a copy of its start.
        if !is_whole && segments.disk().try_link(&path, &format!("{}/unreadable", writer.staged)) {
            let staged = format!("{path}{CLEANED}");
            let replacement = segments.disk().create(&format!("{path}{CLEANED}"))?;
            copy(&file, 0..cut.end, &replacement)?;
            replacement.sync()?;
            segments.disk().sync_dir(&writer.staged)?;
            segments.disk().rename(&staged, &path)?;
        }
        if !cut.is_empty() {
            copy(&file, cut, &writer.create_segment(segments.end())?)?;
        }
        link_after(segments, i, &writer)?;
        writer.finish(cause, Some(now), offsets.clone())
    };
    Ok((Some(report(segments.dir(), cause, &offsets, write())?), is_whole))
}

fn link_after<D: Disk>(segments: &Segments<D>, i: usize, writer: &StrayWriter<D>) -> DiskResult<()> {
    for segment in segments.all()[i + 1..].iter().filter(|segment| segment.size > 0) {
        match writer.link(&segment_path(segments.dir(), segment.base, LOG), segment.base) {
            Err(error) if error.kind == DiskErrorKind::NotFound => {}
            linked => linked?,
        }
    }
    Ok(())
}
