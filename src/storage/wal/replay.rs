//! Writes the write-ahead log's appends to their segments again, before any log is opened, and then removes it.
//!
//! An entry is written only once the previous one is durable. An incomplete last entry was therefore never
//! acknowledged, and any other is lost data. The entries are read one at a time: once to find each log's appends, and
//! once more to write them.

use super::entries::Entries;
use super::format::{BLOCK_BYTES, CONTROL_FILE, Control, Record, decode_records};
use kq_base::event::{Level, LogName, Opened};
use kq_base::record::batch::{batches, check};
use kq_base::types::{Offset, Partition, TopicId};
use kq_log::checkpoint::{META_PROPERTIES, WRITE_AHEAD_PREFIX, has_write_ahead_marker, remove_write_ahead_marker};
use kq_log::removal::Cause;
use kq_log::{
    Disk, DiskError, DiskErrorKind, DiskFile, DiskResult, StrayWriter, deleted_dir_name, is_superseded, open_if_active,
    parse_dir_name, read_or_zeros, remove_optional,
};
use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;

/// Exists from the replay of a damaged write-ahead log until the node has reported its partitions as damaged.
pub(crate) const DAMAGED_FILE: &str = "write-ahead.damaged";
/// The number of segments from which one `syncfs` replaces their syncs.
const SYNCFS_FILES: usize = 256;

/// A larger length in a batch header is taken for damage, so that it is not allocated.
const BATCH_BYTES_MAX: u64 = 256 << 20;

/// The number of an entry, and the index of a record in it.
type Place = (i64, usize);

/// What the write-ahead log has for one log's active segment.
struct Appends {
    segment: (TopicId, Offset),
    first: Place,
    /// The appends in lower entries precede a lost entry, which may have cancelled them.
    certain_from: i64,
}

/// Where a log's appends go.
enum Target<D: Disk> {
    Segment(D::File),
    /// The segment in the log directory that has the log now, if it holds nothing else in their place.
    /// With the length of its valid batches. What a power cut has left after those may be overwritten.
    Moved(D::File, u64),
    Stray(StrayWriter<D>, D::File, Option<Range<Offset>>),
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Replayed {
    logs: usize,
    is_damaged: bool,
    warnings: Vec<String>,
    /// The logs whose appends had to be set aside, each with the offset after them.
    missing_logs: BTreeMap<(TopicId, Partition), Offset>,
}

impl Replayed {
    /// Whether entries were lost, in this start or in one that could not report it. Any log may lack synced data.
    pub(crate) fn is_damaged(&self) -> bool {
        self.is_damaged
    }

    /// Takes the lines for `server.log`. `path` is that of the log directory.
    pub(crate) fn take_log_events(&mut self, path: &Path) -> Vec<(Level, String)> {
        let path = path.display();
        let mut events = Vec::new();
        if let logs @ 1.. = self.logs {
            events.push((Level::Info, format!("replayed the write-ahead log in {path} for {logs} partitions")));
        }
        for warning in std::mem::take(&mut self.warnings) {
            events.push((Level::Warn, format!("the write-ahead log in {path} {warning}")));
        }
        if self.is_damaged {
            let message = format!(
                "the write-ahead log in {path} is damaged, so any partition there may have lost its last records; those \
                 with other replicas copy them from there (hint: check the disk, and never delete write-ahead.* files)"
            );
            events.push((Level::Error, message));
        }
        events
    }

    /// Returns whether a log that was opened may lack appends that were in the write-ahead log.
    pub(crate) fn on_opened(&mut self, name: &LogName, opened: &Opened) -> bool {
        let replayed_end = self.missing_logs.remove(&(name.topic_id, name.partition));
        (self.is_damaged && opened.unclean) || replayed_end > Some(opened.end)
    }
}

/// `others` are the node's other log directories. Without `accepts_damage`, lost entries are an error of the kind
/// `Damaged`, and nothing is changed.
pub(crate) fn replay<D: Disk>(disk: &D, others: &[D], accepts_damage: bool) -> DiskResult<Replayed> {
    let names = file_names(disk)?;
    let has_marker = has_write_ahead_marker(disk)?;
    if names.is_empty() && !has_marker {
        return Ok(Replayed::default());
    }
    let stored = match disk.open(CONTROL_FILE) {
        Err(error) if error.kind == DiskErrorKind::NotFound => None,
        file => {
            let mut bytes = vec![0; 2 * BLOCK_BYTES];
            read_or_zeros(&file?, &mut bytes, 0)?;
            Some(bytes)
        }
    };
    let (control, mut is_damaged) = match stored.as_deref().and_then(Control::decode) {
        Some(control) => (control, false),
        None if stored.is_some() || has_marker => (Control { files: names.len() as u32, ..Control::default() }, true),
        None => (Control::default(), false),
    };
    let has_bad_control = is_damaged;
    let entries = Entries::find(disk, control)?;
    let mut logs = BTreeMap::new();
    let mut next = control.first;
    entries.for_each(|number, payload| {
        // An unreadable entry leaves a gap in the numbers, and so counts as lost.
        let Some(records) = decode_records(payload) else { return Ok(()) };
        if std::mem::replace(&mut next, number + 1) < number {
            is_damaged = true;
            logs.values_mut().for_each(|appends: &mut Appends| appends.certain_from = number);
        }
        (0..).zip(records).for_each(|(index, record)| collect(&mut logs, (number, index), &record));
        Ok(())
    })?;
    let lacks_end = !entries.is_whole || entries.last > next;
    // If the marker was removed by hand, an earlier release may have written other records since.
    if lacks_end || (!has_marker && disk.open(META_PROPERTIES).is_ok()) {
        logs.values_mut().for_each(|appends| appends.certain_from = i64::MAX);
    }
    is_damaged |= lacks_end;
    if is_damaged && !accepts_damage {
        let cause = match (has_bad_control, entries.is_whole) {
            (true, _) => "its control file is missing or unreadable",
            (_, false) => "a file is missing, shortened or overwritten",
            _ => "an entry is lost",
        };
        let what = format!("the write-ahead log is damaged or incomplete, and holds acknowledged records: {cause}");
        return Err(DiskError { kind: DiskErrorKind::Damaged, what });
    } else if is_damaged {
        disk.create(DAMAGED_FILE)?;
        disk.sync_dir("")?;
    }
    let replayed = write_segments(disk, others, &entries, &logs)?;
    remove_files(disk)?;
    Ok(Replayed { is_damaged: is_damaged || names.iter().any(|name| name == DAMAGED_FILE), ..replayed })
}

fn collect(logs: &mut BTreeMap<String, Appends>, place: Place, record: &Record<'_>) {
    match *record {
        Record::Cancel { dir } => _ = logs.remove(dir),
        Record::Append { dir, topic_id, base, .. } => {
            if logs.get(dir).is_none_or(|appends| appends.segment != (topic_id, base)) {
                logs.insert(dir.to_owned(), Appends { segment: (topic_id, base), first: place, certain_from: 0 });
            }
        }
    }
}

/// Visits the appends that no later record has cancelled, each with its log, its position and whether it is certain.
fn for_each_append<F: DiskFile>(
    entries: &Entries<F>,
    logs: &BTreeMap<String, Appends>,
    mut visit: impl FnMut(&str, u64, &[u8], bool) -> DiskResult<()>,
) -> DiskResult<()> {
    entries.for_each(|number, payload| {
        for (index, record) in (0..).zip(decode_records(payload).unwrap_or_default()) {
            if let Record::Append { dir, position, batches, .. } = record
                && let Some(appends) = logs.get(dir).filter(|appends| (number, index) >= appends.first)
            {
                visit(dir, u64::from(position), batches, number >= appends.certain_from)?;
            }
        }
        Ok(())
    })
}

fn write_segments<D: Disk>(
    disk: &D,
    others: &[D],
    entries: &Entries<D::File>,
    logs: &BTreeMap<String, Appends>,
) -> DiskResult<Replayed> {
    let name_of = |dir: &str| {
        let (topic, partition) = parse_dir_name(dir).unwrap_or((dir, 0));
        LogName { topic: topic.to_owned(), topic_id: logs[dir].segment.0, partition }
    };
    let stray = |dir: &str| {
        let writer = StrayWriter::begin(disk, &name_of(dir))?;
        let file = writer.create_segment(logs[dir].segment.1)?;
        Ok(Target::Stray(writer, file, None))
    };
    let mut targets = BTreeMap::new();
    for (dir, Appends { segment: (id, base), .. }) in logs {
        let moved = |other: &D| {
            let file = open_if_active(other, dir, *id, *base).ok()??;
            let length = valid_length(&file).ok()?;
            Some(Target::Moved(file, length))
        };
        let target = match open_if_active(disk, dir, *id, *base)? {
            Some(file) => Target::Segment(file),
            None if is_superseded(disk, dir, *id, *base)? || disk.is_dir(&deleted_dir_name(&name_of(dir))) => continue,
            None => others.iter().find_map(moved).map_or_else(|| stray(dir), Ok)?,
        };
        targets.insert(dir.as_str(), target);
    }
    if targets.values().any(|target| matches!(target, Target::Moved(..))) {
        // The log may have been used there, while this directory was offline.
        let mut first_positions = BTreeMap::new();
        for_each_append(entries, logs, |dir, position, bytes, is_certain| {
            let Some(Target::Moved(file, length)) = targets.get(dir) else { return Ok(()) };
            let first = *first_positions.entry(dir.to_owned()).or_insert(position);

            let compared = if is_certain && first <= *length {
                length.saturating_sub(position).min(bytes.len() as u64)
            } else {
                bytes.len() as u64
            };
            if holds_nothing_else(file, position, &bytes[..compared as usize]) != Ok(true) {
                *targets.get_mut(dir).expect("the target was just found") = stray(dir)?;
            }
            Ok(())
        })?;
    }
    for_each_append(entries, logs, |dir, position, bytes, is_certain| match targets.get_mut(dir) {
        // Bytes that are in the page cache are written too, because the kernel may have failed to write them.
        Some(Target::Segment(file)) if is_certain || holds_nothing_else(file, position, bytes)? => {
            file.write_at(&[bytes], position)
        }
        Some(Target::Moved(file, _)) => file.write_at(&[bytes], position),
        Some(Target::Stray(_, file, offsets)) => {
            for (header, _) in batches(bytes).map_while(Result::ok) {
                offsets.get_or_insert(header.base_offset..0).end = header.next_offset();
            }
            file.write_at(&[bytes], file.len()?)
        }
        Some(Target::Segment(_)) | None => Ok(()),
    })?;
    let is_synced = targets.len() >= SYNCFS_FILES && disk.try_sync_file_system();
    if !is_synced {
        for target in targets.values() {
            if let Target::Segment(file) = target {
                file.start_writeback();
            }
        }
    }
    let mut replayed = Replayed { logs: logs.len(), ..Replayed::default() };
    for (dir, target) in targets {
        match target {
            Target::Segment(_) if is_synced => {}
            Target::Segment(file) => file.sync()?,
            Target::Moved(file, _) => {
                file.sync()?;
                replayed.warnings.push(format!(
                    "had records of {dir}, which has moved to another log directory, and wrote them there"
                ));
            }
            Target::Stray(writer, _, offsets) => {
                let offsets = offsets.unwrap_or_default();
                let name = name_of(dir);
                replayed.missing_logs.insert((name.topic_id, name.partition), offsets.end);
                let folder = writer.finish(Cause::MissingLog, None, offsets)?;
                replayed.warnings.push(format!(
                    "had records of {dir}, whose segment is missing; they are set aside in {folder} (hint: kq set-aside list)"
                ));
            }
        }
    }
    Ok(replayed)
}

/// The length of the intact batches with which a segment begins.
fn valid_length<F: DiskFile>(file: &F) -> DiskResult<u64> {
    let mut position = 0;
    let length = file.len()?;
    let mut bytes = Vec::new();
    loop {
        let mut prefix = [0; 12];
        read_or_zeros(file, &mut prefix, position)?;
        let size = prefix.len() as u64 + u64::from(u32::from_be_bytes([prefix[8], prefix[9], prefix[10], prefix[11]]));
        if position + size > length || size > BATCH_BYTES_MAX {
            return Ok(position);
        }
        bytes.resize(size as usize, 0);
        read_or_zeros(file, &mut bytes, position)?;
        if check(&bytes).is_err() {
            return Ok(position);
        }
        position += size;
    }
}

/// Whether writing `bytes` would only fill holes.
fn holds_nothing_else<F: DiskFile>(file: &F, position: u64, bytes: &[u8]) -> DiskResult<bool> {
    let mut stored = vec![0; bytes.len()];
    read_or_zeros(file, &mut stored, position)?;
    Ok(stored.iter().zip(bytes).all(|(stored, byte)| *stored == 0 || stored == byte))
}

fn file_names<D: Disk>(disk: &D) -> DiskResult<Vec<String>> {
    let mut names = disk.list("")?;
    // A topic's name may have the same prefix.
    names.retain(|name| name.starts_with(WRITE_AHEAD_PREFIX) && !disk.is_dir(name));
    Ok(names)
}

/// Removes a write-ahead log whose appends are all synced in their segments. It is emptied first: once the marker is
/// gone, an earlier release may change the segments.
pub(super) fn remove_files<D: Disk>(disk: &D) -> DiskResult<()> {
    let mut names = file_names(disk)?;
    names.retain(|name| name != DAMAGED_FILE);
    if names.iter().any(|name| name == CONTROL_FILE) {
        Control::default().write(&disk.open(CONTROL_FILE)?)?;
    }
    if !names.is_empty() || has_write_ahead_marker(disk)? {
        remove_write_ahead_marker(disk)?;
    }
    names.iter().try_for_each(|name| remove_optional(disk, name))?;
    if names.is_empty() { Ok(()) } else { disk.sync_dir("") }
}
