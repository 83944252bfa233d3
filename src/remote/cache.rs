//! Decoded pages, segment indexes and partly read blocks in memory, shared by all jobs of a node. All are immutable.

use super::manifest::RemoteSegment;
use super::segment::SegmentIndex;
use kq_base::limits::{MemoryLimit, Pool};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The memory of an entry besides its content.
const ENTRY_BYTES: u64 = 400;

#[derive(Clone, Debug)]
pub(super) enum Cached {
    Page(Arc<Vec<RemoteSegment>>),
    Index(Arc<SegmentIndex>),
    /// Its checksum has been verified.
    Block(Arc<[u8]>),
}

/// Evicts the least recently used entries. Clones share them.
#[derive(Clone, Debug)]
pub struct Cache {
    entries: Arc<Mutex<Entries>>,
    blocks: Arc<Mutex<Entries>>,
    bytes_max: u64,
}

#[derive(Debug, Default)]
struct Entries {
    /// The time of the last use, the size and the value.
    by_key: BTreeMap<String, (u64, u64, Cached)>,
    by_use: BTreeMap<u64, String>,
    uses: u64,
    bytes: u64,
}

impl Default for Cache {
    fn default() -> Self {
        // The setting cannot raise this. Kafka's is for files, and the store has its own cache on disk.
        let bytes_max = MemoryLimit::NONE.of(Pool::RemoteCache) as u64;
        Cache { entries: Arc::default(), blocks: Arc::default(), bytes_max }
    }
}

impl Cache {
    /// A handle to the same entries with a lower size limit.
    pub fn limited_to(&self, bytes_max: u64) -> Cache {
        Cache { bytes_max: bytes_max.min(self.bytes_max), ..self.clone() }
    }

    /// Drops all entries and blocks.
    pub fn clear(&self) {
        *self.lock() = Entries::default();
        *self.blocks().lock() = Entries::default();
    }

    /// The cache of blocks. The size limit applies to it separately, so that blocks do not evict indexes.
    pub(super) fn blocks(&self) -> Cache {
        Cache { entries: Arc::clone(&self.blocks), blocks: Arc::clone(&self.blocks), bytes_max: self.bytes_max }
    }

    pub(super) fn get(&self, key: &str) -> Option<Cached> {
        let mut guard = self.lock();
        let entries = &mut *guard;
        let (used, _, value) = entries.by_key.get_mut(key)?;
        let key = entries.by_use.remove(&*used).expect("every entry has a time of use");
        entries.uses += 1;
        *used = entries.uses;
        entries.by_use.insert(entries.uses, key);
        Some(value.clone())
    }

    pub(super) fn insert(&self, key: &str, bytes: u64, value: Cached) {
        let mut guard = self.lock();
        let entries = &mut *guard;
        // Another job may have read the same object meanwhile.
        if entries.by_key.contains_key(key) {
            return;
        }
        entries.uses += 1;
        entries.bytes += bytes + ENTRY_BYTES;
        entries.by_key.insert(key.to_owned(), (entries.uses, bytes + ENTRY_BYTES, value));
        entries.by_use.insert(entries.uses, key.to_owned());
        while entries.bytes > self.bytes_max {
            let (_, oldest) = entries.by_use.pop_first().expect("only entries count towards the size");
            entries.bytes -= entries.by_key.remove(&oldest).expect("every time of use has an entry").1;
        }
    }

    pub(super) fn remove(&self, key: &str) {
        let mut entries = self.lock();
        if let Some((used, bytes, _)) = entries.by_key.remove(key) {
            entries.by_use.remove(&used);
            entries.bytes -= bytes;
        }
    }

    fn lock(&self) -> MutexGuard<'_, Entries> {
        self.entries.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_least_recently_used_entry_is_evicted() {
        let cache = Cache::default().limited_to(2 * (ENTRY_BYTES + 10));
        let insert = |key: &str| cache.insert(key, 10, Cached::Page(Arc::default()));
        insert("a");
        insert("b");
        assert!(cache.get("a").is_some());
        insert("c");
        assert_eq!(["a", "b", "c"].map(|key| cache.get(key).is_some()), [true, false, true]);
    }
}
