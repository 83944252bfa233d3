//! The disk cache of remote objects, with read-ahead.
//!
//! Objects are cached in chunks. Each chunk has a slot in one file, and the least recently used gives its slot up. The
//! file has no name, so nothing is left after a crash, and brokers can share the directory. A read that cannot use the
//! cache goes to the store.
//!
//! A chunk is reserved until its reader has passed it, so that many readers do not evict each other's unread chunks.

use super::client::Client;
use crate::logging::LogLimit;
use kq_base::event::Level;
use kq_config::StoreSettings;
use kq_remote::StoreResult;
use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};
use tokio::sync::OnceCell;

/// How long the cache is bypassed after its disk has failed.
const BYPASS: Duration = Duration::from_secs(60);
/// A reservation ends after this long without a read, because the reader may have left.
const RESERVATION: Duration = Duration::from_secs(120);

static DISK_ERRORS: LogLimit = LogLimit::new();

/// An object's key and the index of one of its chunks.
type ChunkId = (String, u64);

pub(super) struct Cache {
    client: Arc<Client>,
    dir: PathBuf,
    /// Created by the first download.
    file: OnceLock<File>,
    chunk_bytes: u64,
    read_ahead_bytes: u64,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    slots: u64,
    /// The chunk in each slot, by the number of its last use. A chunk keeps its slot while a reader or a download has it.
    by_use: BTreeMap<u64, Arc<Chunk>>,
    /// The last use of each chunk that may be served.
    uses: BTreeMap<ChunkId, u64>,
    /// The chunks that must not be evicted, each with the end of its reservation.
    reserved: BTreeMap<ChunkId, Instant>,
    use_count: u64,
    downloads: u64,
    bypassed_until: Option<Instant>,
}

struct Chunk {
    id: ChunkId,
    /// The position in the object.
    range: Range<u64>,
    slot: u64,
    /// Whether the download has been written to the slot.
    stored: OnceCell<StoreResult<bool>>,
}

/// When a missing chunk is downloaded.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Admission {
    /// The chunk is not reserved either.
    Never,
    /// While less than half of the slots are reserved.
    Spare,
    /// Whenever a slot is available.
    Always,
}

impl Cache {
    pub(crate) fn new(client: Arc<Client>, settings: &StoreSettings) -> Cache {
        Cache {
            client,
            dir: PathBuf::from(&settings.cache_dir),
            file: OnceLock::new(),
            chunk_bytes: settings.chunk_bytes,
            // More would evict chunks before they are read.
            read_ahead_bytes: settings.read_ahead_bytes.min(settings.cache_bytes / 2),
            state: Mutex::new(State { slots: settings.cache_bytes / settings.chunk_bytes, ..State::default() }),
        }
    }

    /// Only a sequential read adds chunks, so that an index costs one small request. This blocks on the disk.
    pub(crate) async fn read(
        self: &Arc<Self>,
        key: &str,
        object_bytes: u64,
        range: Range<u64>,
        is_sequential: bool,
    ) -> StoreResult<Vec<u8>> {
        if range.is_empty() {
            return Ok(Vec::new());
        }
        if is_sequential {
            self.lock().release(key, range.start / self.chunk_bytes);
        }
        let chunk = |index: u64| {
            let admission = match is_sequential {
                false => Admission::Never,
                // The reader may have downloaded the start of this chunk already.
                true if index * self.chunk_bytes < range.start => Admission::Spare,
                true => Admission::Always,
            };
            self.chunk(key, object_bytes, index, admission)
        };
        let chunks: Vec<Arc<Chunk>> = self.indexes(&range).filter_map(chunk).collect();
        if is_sequential {
            let next = range.end.next_multiple_of(self.chunk_bytes);
            self.read_ahead(key, object_bytes, next..next);
            // A segment ends with its index, so its reader stops shortly before the end of the object.
            if range.end + self.chunk_bytes / 8 >= object_bytes {
                self.lock().release(key, u64::MAX);
            }
        }
        if !chunks.is_empty()
            && range.end <= object_bytes
            && let Some(bytes) = self.read_chunks(key, &chunks, &range).await?
        {
            return Ok(bytes);
        }
        self.client.read(key, range).await.map(Vec::from)
    }

    /// Starts to download `range` and the bytes after it.
    pub(crate) fn read_ahead(self: &Arc<Self>, key: &str, object_bytes: u64, range: Range<u64>) {
        let end = range.end.saturating_add(self.read_ahead_bytes).min(object_bytes);
        // Read-ahead pauses while downloads fill their pool, unless one reader's read-ahead is larger.
        let pool_bytes = crate::runtime::memory::limit().of(kq_base::limits::Pool::RemoteDownloads) as u64;
        let downloads_max = pool_bytes.max(self.read_ahead_bytes) / self.chunk_bytes;
        for index in self.indexes(&(range.start..end)) {
            let may_add = self.read_ahead_bytes > 0 && self.lock().downloads < downloads_max;
            let admission = if may_add { Admission::Spare } else { Admission::Never };
            if self.chunk(key, object_bytes, index, admission).is_none() {
                return;
            }
        }
    }

    pub(crate) fn evict(&self, key: &str) {
        let mut state = self.lock();
        state.uses.retain(|(other, _), _| other != key);
        state.release(key, u64::MAX);
    }

    fn indexes(&self, range: &Range<u64>) -> Range<u64> {
        range.start / self.chunk_bytes..range.end.div_ceil(self.chunk_bytes)
    }

    /// Finds a chunk, or starts its download if `admission` allows that and a slot is available.
    fn chunk(self: &Arc<Self>, key: &str, object_bytes: u64, index: u64, admission: Admission) -> Option<Arc<Chunk>> {
        let id = (key.to_owned(), index);
        let start = index * self.chunk_bytes;
        let mut state = self.lock();
        if start >= object_bytes || state.bypassed_until.is_some_and(|until| Instant::now() < until) {
            return None;
        }
        let may_add = match admission {
            Admission::Never => false,
            Admission::Spare => (state.reserved.len() as u64) < state.slots.div_ceil(2),
            Admission::Always => true,
        };
        let last_use = state.uses.get(&id).copied();
        let chunk = match last_use {
            Some(last_use) => state.by_use.remove(&last_use).expect("a chunk that may be served has a slot"),
            None if may_add => {
                let slot = state.free_slot()?;
                let range = start..object_bytes.min(start + self.chunk_bytes);
                let chunk = Arc::new(Chunk { id: id.clone(), range, slot, stored: OnceCell::new() });
                let cache = Arc::clone(self);
                let wanted = Arc::clone(&chunk);
                state.downloads += 1;
                tokio::spawn(async move { drop(cache.load(&wanted).await) });
                chunk
            }
            None => return None,
        };
        if admission != Admission::Never {
            state.reserved.insert(id.clone(), Instant::now() + RESERVATION);
        }
        state.use_count += 1;
        let this_use = state.use_count;
        state.uses.insert(id, this_use);
        state.by_use.insert(this_use, Arc::clone(&chunk));
        Some(chunk)
    }

    /// Bytes outside `chunks` come from the store. Returns `None` if the disk has failed.
    async fn read_chunks(
        self: &Arc<Self>,
        key: &str,
        chunks: &[Arc<Chunk>],
        range: &Range<u64>,
    ) -> StoreResult<Option<Vec<u8>>> {
        let mut bytes = vec![0; (range.end - range.start) as usize];
        let mut gaps = Vec::new();
        let mut next = range.start;
        for chunk in chunks {
            if !self.load(chunk).await? {
                return Ok(None);
            }
            let start = range.start.max(chunk.range.start);
            let end = range.end.min(chunk.range.end);
            gaps.push(next..start);
            next = end;
            let part = &mut bytes[(start - range.start) as usize..(end - range.start) as usize];
            let position = chunk.slot * self.chunk_bytes + start - chunk.range.start;
            if let Err(error) = self.file().and_then(|file| file.read_exact_at(part, position)) {
                self.bypass(&error);
                return Ok(None);
            }
        }
        gaps.push(next..range.end);
        for gap in gaps.into_iter().filter(|gap| gap.start < gap.end) {
            let part = (gap.start - range.start) as usize..(gap.end - range.start) as usize;
            let downloaded = self.client.read(key, gap).await?;
            bytes[part].copy_from_slice(&downloaded);
        }
        Ok(Some(bytes))
    }

    /// Waits for the chunk's one download.
    async fn load(self: &Arc<Self>, chunk: &Arc<Chunk>) -> StoreResult<bool> {
        let download = || async move {
            let stored = self.download(chunk).await;
            let mut state = self.lock();
            state.downloads -= 1;
            if stored != Ok(true) {
                state.uses.remove(&chunk.id);
                state.reserved.remove(&chunk.id);
            }
            stored
        };
        chunk.stored.get_or_init(download).await.clone()
    }

    async fn download(self: &Arc<Self>, chunk: &Arc<Chunk>) -> StoreResult<bool> {
        let bytes = self.client.read(&chunk.id.0, chunk.range.clone()).await?;
        let cache = Arc::clone(self);
        let chunk = Arc::clone(chunk);
        let write = move || cache.file()?.write_all_at(&bytes, chunk.slot * cache.chunk_bytes);
        let written = tokio::task::spawn_blocking(write).await.unwrap_or_else(|error| Err(error.into()));
        Ok(written.inspect_err(|error| self.bypass(error)).is_ok())
    }

    fn file(&self) -> io::Result<&File> {
        if let Some(file) = self.file.get() {
            return Ok(file);
        }
        std::fs::create_dir_all(&self.dir)?;
        let file = tempfile::tempfile_in(&self.dir)?;
        // The logs may be on the same disk, so even an unlimited cache takes at most half of its free space.
        let space = rustix::fs::fstatvfs(&file)?;
        let mut state = self.lock();
        state.slots = state.slots.min(space.f_bavail.saturating_mul(space.f_frsize) / 2 / self.chunk_bytes);
        Ok(self.file.get_or_init(|| file))
    }

    fn bypass(&self, error: &io::Error) {
        self.lock().bypassed_until = Some(Instant::now() + BYPASS);
        let dir = self.dir.display();
        let seconds = BYPASS.as_secs();
        let message = format!(
            "remote reads bypass the cache in {dir} for {seconds} s: {error} (hint: check remote.log.cache.dir and its \
             free space)"
        );
        DISK_ERRORS.log(Level::Warn, &message);
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    /// Ends the reservations of an object's chunks below the index `end`, and all that have expired.
    fn release(&mut self, key: &str, end: u64) {
        let now = Instant::now();
        self.reserved.retain(|(other, index), until| now < *until && (*index >= end || other != key));
    }

    fn free_slot(&mut self) -> Option<u64> {
        if (self.by_use.len() as u64) < self.slots {
            return Some(self.by_use.len() as u64);
        }
        let is_free = |chunk: &Arc<Chunk>| Arc::strong_count(chunk) == 1 && !self.reserved.contains_key(&chunk.id);
        let last_use = *self.by_use.iter().find(|(_, chunk)| is_free(chunk))?.0;
        let chunk = self.by_use.remove(&last_use)?;
        if self.uses.get(&chunk.id) == Some(&last_use) {
            self.uses.remove(&chunk.id);
        }
        Some(chunk.slot)
    }
}
