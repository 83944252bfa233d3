//! Copies a log to another log directory while it is in use (KIP-113). Its files are append-only, so copied data stays
//! valid. The remainder is copied while writes are paused.
//!
//! The caller must prevent compaction and truncation during the copy. The copy keeps a `-future` name until it is
//! complete and synced. Such directories are removed at startup ([`super::is_deleted_dir`]).

use super::disk::{Disk, DiskErrorKind, DiskFile, DiskResult};
use super::names::{EPOCHS_FILE, LOG, METADATA_FILE, SNAPSHOT, future_dir_name, is_txn_file, parse_file_name};
use kq_base::event::LogName;
use kq_base::simulation::Flaw;
use kq_base::types::Offset;
use std::collections::BTreeMap;

/// Size of the copy buffer.
const CHUNK_BYTES: usize = 1 << 20;
/// Suffix of temporary files, which are not copied.
const STAGED: &str = ".tmp";
/// Whether the file may be replaced rather than appended to. Such files are copied last.
fn is_replaced(name: &str) -> bool {
    let is_snapshot = matches!(parse_file_name(name), Some((_, SNAPSHOT)));
    name == EPOCHS_FILE
        || name == METADATA_FILE
        || is_snapshot
        || is_txn_file(name)
        || name == super::damage::DAMAGE_FILE
        || name == super::resume::CHECKPOINT_FILE
}

/// A log copy in progress.
pub struct Transfer<D: Disk> {
    from: D,
    to: D,
    /// The partition directory's name in both log directories. The copy is named `future` until it is complete.
    dir: String,
    future: String,
    /// Bytes copied, by file.
    copied: BTreeMap<String, u64>,
    /// For a log that preallocates: the base offset and size of the active segment when the copy began.
    preallocated: Option<(Offset, u32)>,
}

impl<D: Disk> Transfer<D> {
    /// Starts a copy, removing any leftover of an earlier one.
    ///
    /// # Errors
    /// Any disk error.
    pub fn begin(from: D, to: D, name: &LogName) -> DiskResult<Transfer<D>> {
        let dir = name.dir_name();
        let future = future_dir_name(name);
        remove_folder(&to, &future)?;
        to.create_dir(&future)?;
        Ok(Transfer { from, to, dir, future, copied: BTreeMap::new(), preallocated: None })
    }

    /// Sets the base offset and size of the active segment of a log that preallocates. Preallocated space is written
    /// in place, so the last segment is copied only that far until [`Transfer::finish`].
    pub fn with_preallocation(self, preallocated: Option<(Offset, u32)>) -> Self {
        Transfer { preallocated, ..self }
    }

    /// Copies the data appended since the last call. Returns the number of bytes copied.
    ///
    /// # Errors
    /// Any disk error.
    pub fn catch_up(&mut self) -> DiskResult<u64> {
        self.copy_files(None)
    }

    /// Like [`Transfer::catch_up`], but copies at most `bytes_max`, and syncs them.
    pub fn step(&mut self, bytes_max: u64) -> DiskResult<u64> {
        self.copy_files(Some(bytes_max))
    }

    fn copy_files(&mut self, step_bytes: Option<u64>) -> DiskResult<u64> {
        let mut bytes = 0;
        let names = self.from.list(&self.dir)?;
        // A roll cuts a segment's file to its size before it creates the next one.
        let last = names.iter().filter_map(|name| segment_base(name)).max();
        for name in names.iter().filter(|name| !is_replaced(name) && !name.ends_with(STAGED)) {
            let end_max = match (self.preallocated, segment_base(name)) {
                (Some((active, size)), Some(base)) if Some(base) == last => {
                    u64::from(if base == active { size } else { 0 })
                }
                _ => u64::MAX,
            };
            let copied = self.copy(name, end_max, step_bytes.unwrap_or(u64::MAX) - bytes)?;
            if step_bytes.is_some() && copied > 0 {
                self.to.open(&format!("{}/{name}", self.future))?.sync()?;
            }
            bytes += copied;
            if step_bytes == Some(bytes) {
                break;
            }
        }
        Ok(bytes)
    }

    /// Syncs the data copied so far, to keep the final step short.
    ///
    /// # Errors
    /// Any disk error.
    pub fn sync(&self) -> DiskResult<()> {
        self.copied.keys().try_for_each(|name| self.to.open(&format!("{}/{name}", self.future))?.sync())
    }

    /// Copies the remainder, syncs the copy and gives it its final name. The source log must be closed and synced.
    ///
    /// # Errors
    /// Any disk error. The source log is unaffected.
    pub fn finish(mut self) -> DiskResult<()> {
        self.preallocated = None;
        self.catch_up()?;
        let names = self.from.list(&self.dir)?;
        for name in names.iter().filter(|name| is_replaced(name)) {
            self.copied.remove(name);
            self.copy(name, u64::MAX, u64::MAX)?;
        }
        for name in self.to.list(&self.future)? {
            let path = format!("{}/{name}", self.future);
            // Retention has since deleted the source file.
            if !names.contains(&name) {
                self.to.remove(&path)?;
                continue;
            }
            if !Flaw::FutureLogNotSynced.is_planted() {
                self.to.open(&path)?.sync()?;
            }
        }
        self.to.sync_dir(&self.future)?;
        // A crash may have left an earlier copy.
        remove_folder(&self.to, &self.dir)?;
        self.to.rename(&self.future, &self.dir)?;
        self.to.sync_dir("")
    }

    /// Removes the partial copy.
    ///
    /// # Errors
    /// Any disk error.
    pub fn abandon(self) -> DiskResult<()> {
        remove_folder(&self.to, &self.future)
    }

    /// Copies at most `bytes_max` of the new part of a file, up to the position `end_max`.
    fn copy(&mut self, name: &str, end_max: u64, bytes_max: u64) -> DiskResult<u64> {
        let source = match self.from.open(&format!("{}/{name}", self.dir)) {
            Ok(source) => source,
            Err(error) if error.kind == DiskErrorKind::NotFound => return Ok(0),
            Err(error) => return Err(error),
        };
        let path = format!("{}/{name}", self.future);
        let copied_bytes = self.copied.get(name).copied();
        let target = if copied_bytes.is_some() { self.to.open(&path)? } else { self.to.create(&path)? };
        let end = source.len()?.min(end_max);
        // A file that shrank was preallocated and has since been written in place, so copy it again.
        let from = copied_bytes.filter(|copied_bytes| *copied_bytes <= end).unwrap_or(0);
        let end = end.min(from.saturating_add(bytes_max));
        let mut at = from;
        let mut chunk = vec![0; CHUNK_BYTES.min(usize::try_from(end.saturating_sub(at)).unwrap_or(CHUNK_BYTES))];
        while at < end {
            let wanted = chunk.len().min(usize::try_from(end - at).unwrap_or(CHUNK_BYTES));
            let read = source.read_at(&mut chunk[..wanted], at)?;
            if read == 0 {
                break;
            }
            target.write_at(&[&chunk[..read]], at)?;
            at += read as u64;
        }
        if copied_bytes.is_some_and(|copied_bytes| copied_bytes > end) || at > end {
            target.set_len(end)?;
            at = end;
        }
        self.copied.insert(name.to_owned(), at);
        Ok(at.saturating_sub(from))
    }
}

fn segment_base(name: &str) -> Option<Offset> {
    parse_file_name(name).filter(|(_, extension)| *extension == LOG).map(|(base, _)| base)
}

fn remove_folder<D: Disk>(disk: &D, name: &str) -> DiskResult<()> {
    match disk.remove_dir(name) {
        Err(error) if error.kind != DiskErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}
