//! A cache of file chunks. The first sender that needs a chunk reads and compresses it for all hosts. A host that lags
//! by more than the cache size has its chunks read again.

use super::op::{Op, PIECE_BYTES, packed};
use rustix::fs::{SeekFrom, seek};
use std::collections::{BTreeMap, VecDeque};
use std::fs::{File, Metadata};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

/// Capacity of the cache, in uncompressed bytes.
const CACHE_BYTES: u64 = 64 << 20;

/// Identifies a chunk of one version of a file: device, inode, ctime in seconds and nanoseconds, and offset.
type Key = (u64, u64, i64, i64, u64);

/// A chunk as an encoded operation, and the number of file bytes that it covers.
#[derive(Clone)]
pub(crate) struct Chunk {
    pub encoded: Arc<[u8]>,
    pub length: u64,
}

type ChunkSlot = Arc<OnceLock<Result<Chunk, (io::ErrorKind, String)>>>;

pub(crate) struct ChunkCache {
    hosts: usize,
    kept: Mutex<CacheState>,
}

#[derive(Default)]
struct CacheState {
    pieces: BTreeMap<Key, (ChunkSlot, usize)>,
    order: VecDeque<(Key, u64)>,
    bytes: u64,
}

impl ChunkCache {
    /// Creates a cache shared by `hosts` senders.
    pub(crate) fn new(hosts: usize) -> ChunkCache {
        ChunkCache { hosts, kept: Mutex::default() }
    }

    /// The chunk of `file` at `offset`. `meta` is from when the file was opened; its length may have changed since.
    pub(crate) fn get(&self, file: &File, meta: &Metadata, offset: u64) -> io::Result<Chunk> {
        if self.hosts == 1 {
            return make(file, meta, offset);
        }
        let key = (meta.dev(), meta.ino(), meta.ctime(), meta.ctime_nsec(), offset);
        let making = self.slot(key, meta.len().saturating_sub(offset).min(PIECE_BYTES as u64));
        let made = making.get_or_init(|| make(file, meta, offset).map_err(|error| (error.kind(), error.to_string())));
        made.clone().map_err(|(kind, text)| io::Error::new(kind, text))
    }

    fn slot(&self, key: Key, length: u64) -> ChunkSlot {
        let mut kept = self.kept.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((making, left)) = kept.pieces.get_mut(&key) {
            let making = Arc::clone(making);
            *left -= 1;
            if *left == 0 {
                kept.pieces.remove(&key);
            }
            return making;
        }
        let making = ChunkSlot::default();
        kept.pieces.insert(key, (Arc::clone(&making), self.hosts - 1));
        // Add the bookkeeping overhead.
        let length = length + 256;
        kept.order.push_back((key, length));
        kept.bytes += length;
        // Chunks that all hosts have consumed stay in `order` and still count, so this is an upper bound.
        while kept.bytes > CACHE_BYTES
            && let Some((oldest, length)) = kept.order.pop_front()
        {
            kept.bytes -= length;
            kept.pieces.remove(&oldest);
        }
        making
    }
}

fn make(file: &File, meta: &Metadata, offset: u64) -> io::Result<Chunk> {
    let mut most = PIECE_BYTES as u64;
    if meta.blocks() * 512 < meta.len() {
        let data = match seek(file, SeekFrom::Data(offset)) {
            Ok(data) => data,
            // No more data: the hole extends to the end of the file.
            Err(rustix::io::Errno::NXIO) => meta.len(),
            // The file system does not support sparse files.
            Err(_) => offset,
        };
        if data > offset {
            let length = data.min(meta.len()) - offset;
            return Ok(Chunk { encoded: Op::Hole(length).encode().into(), length });
        }
        most = seek(file, SeekFrom::Hole(offset)).map_or(most, |hole| (hole - offset).clamp(1, most));
    }
    let mut buffer = vec![0; most.min(meta.len() - offset) as usize];
    let mut read = 0;
    while read < buffer.len() {
        match file.read_at(&mut buffer[read..], offset + read as u64) {
            Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
            Ok(more) => read += more,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(Chunk { encoded: packed(&buffer).into(), length: read as u64 })
}
