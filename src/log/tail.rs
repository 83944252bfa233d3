//! The end of the active segment, which a write-ahead log may make durable in place of a sync.
//!
//! The write-ahead log serves only while nothing else in the log has changed since its last sync. A roll syncs the segment
//! before it creates the next one, so a write-ahead log never holds the only copy of anything in a closed segment. Compaction
//! and retention can therefore ignore it.

use super::disk::{Disk, DiskError, DiskErrorKind, DiskFile, DiskResult};
use super::names::{LOG, parse_file_name, segment_path, topic_id_of};
use kq_base::types::{Offset, TopicId};
use std::ops::Range;
use std::sync::atomic::AtomicI64;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

pub const NO_ENTRY: i64 = -1;

/// The part of a log's active segment that was handed to the write-ahead log and is not synced in the segment yet.
pub struct UnsyncedTail<F> {
    /// The name of the log's directory.
    pub dir: String,
    pub topic_id: TopicId,
    /// The number of the last entry with an append of this log, or [`NO_ENTRY`]. Only the flusher uses it.
    pub last_entry: AtomicI64,
    /// The file and the number of bytes. Never locked during I/O, because the event loop uses it.
    unsynced: Mutex<Option<(F, u64)>>,
    /// Locked during a sync. Linux reports a write error only once, so the other threads learn of it here.
    failure: Mutex<Option<DiskError>>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl<F: DiskFile> UnsyncedTail<F> {
    pub(super) fn new(dir: String, topic_id: TopicId) -> Self {
        let last_entry = AtomicI64::new(NO_ENTRY);
        UnsyncedTail { dir, topic_id, last_entry, unsynced: Mutex::default(), failure: Mutex::default() }
    }

    /// Adds `bytes` of the active segment, which has this file.
    pub(super) fn add(&self, file: F, bytes: u64) {
        let bytes = self.bytes() + bytes;
        *lock(&self.unsynced) = Some((file, bytes));
    }

    pub fn bytes(&self) -> u64 {
        lock(&self.unsynced).as_ref().map_or(0, |(_, bytes)| *bytes)
    }

    pub fn start_writeback(&self) {
        let unsynced = lock(&self.unsynced).clone();
        if let Some((file, _)) = unsynced {
            file.start_writeback();
        }
    }

    /// Syncs the segment, unless it has been synced since the last append was taken.
    pub fn sync(&self) -> DiskResult<()> {
        let mut failure = lock(&self.failure);
        let unsynced = lock(&self.unsynced).take();
        if let (Some((file, _)), None) = (unsynced, &*failure) {
            *failure = file.sync().map_err(DiskError::unsynced).err();
        }
        failure.clone().map_or(Ok(()), Err)
    }

    /// Call this after any other sync of the segment, whose error [`UnsyncedTail::sync`] may have taken.
    pub fn check(&self) -> DiskResult<()> {
        lock(&self.failure).clone().map_or(Ok(()), Err)
    }

    /// Releases the file of a deleted log.
    pub fn discard(&self) {
        let unsynced = lock(&self.unsynced).take();
        drop(unsynced);
    }
}

/// The batches that a log has gained since its last sync.
pub struct TailAppend<F> {
    pub tail: Arc<UnsyncedTail<F>>,
    pub file: F,
    /// The segment's base offset.
    pub base: Offset,
    pub positions: Range<u32>,
    /// Their bytes, if they need not be read from the file.
    pub copy: Option<Vec<u8>>,
    /// The offset to pass to [`Log::synced`](super::Log::synced) afterwards.
    pub end: Offset,
}

/// Opens segment `base` of a log that is not open, if it is still the active segment of that topic's log.
pub fn open_if_active<D: Disk>(disk: &D, dir: &str, id: TopicId, base: Offset) -> DiskResult<Option<D::File>> {
    let names = match disk.list(dir) {
        Err(error) if error.kind == DiskErrorKind::NotFound => return Ok(None),
        names => names?,
    };
    let last = names.iter().filter_map(|name| parse_file_name(name)).filter(|(_, ext)| *ext == LOG).max();
    if last != Some((base, LOG)) || topic_id_of(disk, dir)?.is_some_and(|stored| !super::is_same_topic(stored, id)) {
        return Ok(None);
    }
    disk.open(&segment_path(dir, base, LOG)).map(Some)
}

/// Whether the log has a segment after `base`. The roll has then synced that one.
pub fn is_superseded<D: Disk>(disk: &D, dir: &str, id: TopicId, base: Offset) -> DiskResult<bool> {
    let names = match disk.list(dir) {
        Err(error) if error.kind == DiskErrorKind::NotFound => return Ok(false),
        names => names?,
    };
    let has_later =
        names.iter().filter_map(|name| parse_file_name(name)).any(|(other, ext)| ext == LOG && other > base);
    Ok(has_later && topic_id_of(disk, dir)?.is_none_or(|stored| super::is_same_topic(stored, id)))
}
