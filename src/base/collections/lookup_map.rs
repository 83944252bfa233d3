//! A hash map for the paths of records, where a `BTreeMap` moves its neighbours and allocates nodes for each batch.

use std::hash::{BuildHasherDefault, Hash, Hasher};

/// It cannot be iterated, so no result depends on its order. Its hash is not keyed, so clients must not choose the keys.
#[derive(Debug)]
pub struct LookupMap<K, V> {
    #[allow(clippy::disallowed_types, reason = "the order is never seen")]
    entries: std::collections::HashMap<K, V, BuildHasherDefault<IdHasher>>,
}

impl<K, V> Default for LookupMap<K, V> {
    fn default() -> Self {
        LookupMap { entries: Default::default() }
    }
}

impl<K: Hash + Eq, V> LookupMap<K, V> {
    pub fn contains_key(&self, key: &K) -> bool {
        self.entries.contains_key(key)
    }

    pub fn get(&self, key: &K) -> Option<&V> {
        self.entries.get(key)
    }

    pub fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        self.entries.get_mut(key)
    }

    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        self.entries.insert(key, value)
    }

    pub fn remove(&mut self, key: &K) -> Option<V> {
        self.entries.remove(key)
    }
}

/// Fibonacci hashing, which spreads consecutive numbers evenly.
#[derive(Default)]
struct IdHasher(u64);

impl Hasher for IdHasher {
    #[inline]
    fn write(&mut self, bytes: &[u8]) {
        let (words, rest) = bytes.as_chunks();
        words.iter().for_each(|word| self.write_u64(u64::from_be_bytes(*word)));
        rest.iter().for_each(|byte| self.write_u64(u64::from(*byte)));
    }

    #[inline]
    fn write_u32(&mut self, number: u32) {
        self.write_u64(u64::from(number));
    }

    #[inline]
    fn write_u64(&mut self, number: u64) {
        self.0 = self.0.wrapping_add(number).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    }

    /// The table takes the low bits for its index, and those of a product are the least mixed.
    #[inline]
    fn finish(&self) -> u64 {
        self.0.rotate_left(26)
    }
}
