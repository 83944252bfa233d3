//! Writes to the files beside a log's segments: the offset, time and transaction indexes, and `txnindex-checkpoint`.
//!
//! The log queues them in order. Like an [append](super::partition), they are then taken, performed on any thread, and
//! committed. The queue must be empty before segments are rolled, replaced, truncated or deleted.
//!
//! These files are derived data, so a full disk is no error: the entries stay in memory, and a file that lacks some is
//! repaired when it is next loaded.

use super::disk::{Disk, DiskErrorKind, DiskFile, DiskResult, read_or_zeros};
use super::names::{INDEX, TIME_INDEX, TXN_INDEX, parse_file_name, read_optional, remove_optional, segment_path};
use super::segment::{Segment, open_or_create};
use super::segments::Segments;
use super::txn_index::{FILE_BYTES_MAX, Revision};
use kq_base::record::transactions::AbortedTxn;
use kq_base::types::Offset;

pub(super) enum SideWrite<F> {
    /// Writes entries of the offset or the time index, whichever has the extension `ext`.
    Index { base: Offset, ext: &'static str, file: IndexFile<F>, position: u64, entries: Vec<u8> },
    /// Makes a transaction index end with `entries`, which start with its entry number `first`.
    Aborts { base: Offset, first: usize, entries: Vec<u8>, revision: Revision },
    /// Removes the transaction indexes whose base offset is not in this ascending list.
    KeepTxnIndexes(Vec<Offset>),
    /// Gives a file these contents, unless it has them.
    Replace { path: String, bytes: Vec<u8> },
}

pub(super) enum IndexFile<F> {
    /// The file of the active segment. Recovery rebuilds it, so it needs no sync.
    Extended,
    /// The file of a segment that has just been closed.
    Closed(F),
    /// The file is missing or damaged, and is recreated.
    Rebuilt,
}

/// What a write has changed.
pub(super) enum Change<F> {
    /// An index file now has this many bytes of entries.
    IndexStored {
        base: Offset,
        ext: &'static str,
        bytes: u64,
    },
    /// A transaction index now has this many entries.
    AbortsStored {
        base: Offset,
        count: usize,
        revision: Revision,
    },
    Dirty(F),
    DirtyTxnIndex(Offset, F),
    Created,
    TxnIndexRemoved,
}

/// The writes that no thread has taken yet.
pub struct SideWriteQueue<F> {
    writes: Vec<SideWrite<F>>,
}

/// The writes that a log had queued.
pub struct SideWrites<D: Disk> {
    disk: D,
    dir: String,
    writes: Vec<SideWrite<D::File>>,
}

/// For [`Log::commit_side_writes`](super::Log::commit_side_writes).
pub struct SideResult<F> {
    pub(super) changes: Vec<Change<F>>,
    is_full: bool,
    pub result: DiskResult<()>,
}

impl<F: DiskFile> SideWriteQueue<F> {
    pub(super) fn new() -> Self {
        SideWriteQueue { writes: Vec::new() }
    }

    pub fn is_empty(&self) -> bool {
        self.writes.is_empty()
    }

    pub(super) fn push(&mut self, write: SideWrite<F>) {
        self.writes.push(write);
    }

    /// Queues the buffered entries of a segment for its offset index and its time index.
    pub(super) fn push_indexes(&mut self, segment: &Segment, files: [IndexFile<F>; 2]) {
        let buffered = [(INDEX, segment.offsets.buffered()), (TIME_INDEX, segment.times.buffered())];
        for (file, (ext, (position, entries))) in files.into_iter().zip(buffered) {
            self.writes.push(SideWrite::Index { base: segment.base, ext, file, position, entries });
        }
    }

    /// Takes the queued writes. Their result must be committed before any more are taken.
    pub fn take<D: Disk<File = F>>(&mut self, segments: &Segments<D>) -> Option<SideWrites<D>> {
        if self.is_empty() {
            return None;
        }
        let writes = std::mem::take(&mut self.writes);
        Some(SideWrites { disk: segments.disk().clone(), dir: segments.dir().to_owned(), writes })
    }
}

impl<D: Disk> SideWrites<D> {
    /// May block.
    pub fn perform(self) -> SideResult<D::File> {
        let mut done = SideResult { changes: Vec::new(), is_full: false, result: Ok(()) };
        for write in self.writes {
            let is_removal = matches!(write, SideWrite::KeepTxnIndexes(_));
            let Err(error) = perform(write, &self.disk, &self.dir, &mut done) else { continue };
            if error.kind != DiskErrorKind::Full {
                done.result = Err(error);
                break;
            }
            done.is_full = true;
            if is_removal {
                done.result = Err(error);
            }
        }
        done
    }
}

fn perform<D: Disk>(write: SideWrite<D::File>, disk: &D, dir: &str, done: &mut SideResult<D::File>) -> DiskResult<()> {
    let changes = &mut done.changes;
    match write {
        SideWrite::Index { base, ext, file, position, entries } => {
            let file = match file {
                IndexFile::Extended if entries.is_empty() => return Ok(()),
                IndexFile::Extended => open_or_create(disk, &segment_path(dir, base, ext))?,
                IndexFile::Rebuilt => disk.create(&segment_path(dir, base, ext))?,
                IndexFile::Closed(file) => {
                    changes.push(Change::Dirty(file.clone()));
                    file
                }
            };
            if !entries.is_empty() && !done.is_full {
                file.write_at(&[&entries[..]], position)?;
                changes.push(Change::IndexStored { base, ext, bytes: position + entries.len() as u64 });
            }
            Ok(())
        }
        SideWrite::Aborts { base, first, entries, revision } => {
            let file = open_or_create(disk, &segment_path(dir, base, TXN_INDEX))?;
            let position = (first * AbortedTxn::BYTES) as u64;
            let length = file.len()?;
            // An earlier write may have stored some of them, and readers rely on those already.
            let overlap = entries.len().min(length.saturating_sub(position) as usize);
            let kept = if has_bytes_at(&file, position, &entries[..overlap])? { overlap } else { 0 };
            let kept_end = position + kept as u64;

            if length == 0 {
                changes.push(Change::Created);
            }
            if length > kept_end || kept < entries.len() {
                changes.push(Change::DirtyTxnIndex(base, file.clone()));
            }
            if length > kept_end {
                file.set_len(kept_end)?;
            }
            if kept < entries.len() {
                file.write_at(&[&entries[kept..]], kept_end)?;
            }
            changes.push(Change::AbortsStored { base, count: first + entries.len() / AbortedTxn::BYTES, revision });
            Ok(())
        }
        SideWrite::KeepTxnIndexes(kept) => {
            for name in disk.list(dir)? {
                if let Some((base, TXN_INDEX)) = parse_file_name(&name)
                    && kept.binary_search(&base).is_err()
                {
                    remove_optional(disk, &segment_path(dir, base, TXN_INDEX))?;
                    changes.push(Change::TxnIndexRemoved);
                }
            }
            Ok(())
        }
        SideWrite::Replace { path, bytes } => {
            if read_optional(disk, &path, FILE_BYTES_MAX)?.is_some_and(|stored| stored == bytes) {
                return Ok(());
            }
            let file = disk.create(&path)?;
            changes.extend([Change::Dirty(file.clone()), Change::Created]);
            file.write_at(&[&bytes[..]], 0)
        }
    }
}

fn has_bytes_at<F: DiskFile>(file: &F, position: u64, bytes: &[u8]) -> DiskResult<bool> {
    let mut stored = vec![0; bytes.len()];
    Ok(bytes.is_empty() || (read_or_zeros(file, &mut stored, position)? == bytes.len() && stored == bytes))
}
