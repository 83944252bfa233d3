//! `KeyMap`: the last offset of each key, for one round of compaction.
//!
//! The map stores and compares whole keys, so a hash collision costs time but never a record. It is an open-addressing
//! table that points into a buffer of entries. Both grow with the number of keys.

use kq_base::types::Offset;

/// The upper bound on the map's memory, which keeps the address of an entry within 32 bits.
const BYTES_MAX: usize = (1 << 31) - 1;
/// The largest buffer that is allocated at its own size.
const SMALL_BYTES_MAX: usize = 64 << 10;
/// The least capacity of a larger buffer. glibc maps an allocation above 32 MiB separately, grows it without copying
/// and unmaps it when it is freed, whereas it may keep smaller ones in a thread's arena. Unused pages take no memory.
const MAPPED_BYTES_MIN: usize = 33 << 20;
/// An entry is an offset (8 bytes), the key's length (4 bytes) and the key.
const ENTRY_HEADER_BYTES: usize = 12;
const SLOT_BYTES: usize = size_of::<Slot>();
const SLOTS_MIN: usize = 16;

#[derive(Clone, Copy, Default)]
struct Slot {
    /// The key's hash, which is never 0, or 0 in a free slot.
    hash: u32,
    /// The entry's position in `entries`.
    address: u32,
}

pub(super) struct KeyMap {
    slots: Vec<Slot>,
    entries: Vec<u8>,
    keys: usize,
    bytes_max: usize,
    seed: u64,
}

impl KeyMap {
    /// A `seed` that differs between rounds keeps a producer from preparing keys that collide.
    pub(super) fn new(bytes_max: usize, seed: u64) -> KeyMap {
        KeyMap {
            slots: vec![Slot::default(); SLOTS_MIN],
            entries: Vec::new(),
            keys: 0,
            bytes_max: bytes_max.min(BYTES_MAX),
            seed: mix(seed),
        }
    }

    /// Whether the map is below its memory limit, and stays there if the table has to grow for `keys` more keys. The
    /// keys themselves may exceed the limit, because a batch is mapped as a whole.
    pub(super) fn has_capacity_for(&self, keys: usize) -> bool {
        let needed = slots_for(self.keys + keys);
        // Both tables exist while the slots are moved.
        let slots = self.slots.len() + if needed > self.slots.len() { needed } else { 0 };
        self.entries.len() + slots * SLOT_BYTES < self.bytes_max
    }

    /// Loads the memory that lookups of these keys will need. The cache misses of this short loop overlap, whereas
    /// those of consecutive lookups do not.
    pub(super) fn prefetch<'k>(&self, keys: impl Iterator<Item = &'k [u8]>) {
        let mut sum = 0;
        for key in keys {
            let hash = self.hash(key);
            let slot = self.slots[self.first_slot(hash)];
            let address = std::hint::select_unpredictable(slot.hash == hash, slot.address, 0);
            sum ^= self.entries.get(address as usize).copied().unwrap_or(0);
        }
        std::hint::black_box(sum);
    }

    pub(super) fn get(&self, key: &[u8]) -> Option<Offset> {
        let address = self.find(self.hash(key), key).ok()?;
        self.entries[address as usize..].first_chunk().map(|bytes| Offset::from_be_bytes(*bytes))
    }

    pub(super) fn insert(&mut self, key: &[u8], offset: Offset) {
        let hash = self.hash(key);
        match self.find(hash, key) {
            Ok(address) => self.entries[address as usize..][..8].copy_from_slice(&offset.to_be_bytes()),
            Err(free) => {
                let address = self.push_entry(key, offset);
                self.slots[free] = Slot { hash, address };
                self.keys += 1;
                if slots_for(self.keys) > self.slots.len() {
                    self.grow();
                }
            }
        }
    }

    /// The address of the key's entry, or else the index of the free slot for it.
    #[inline]
    fn find(&self, hash: u32, key: &[u8]) -> Result<u32, usize> {
        let mut index = self.first_slot(hash);
        loop {
            let slot = self.slots[index];
            if slot.hash == 0 {
                return Err(index);
            }
            if slot.hash == hash && self.has_key(slot.address, key) {
                return Ok(slot.address);
            }
            index = (index + 1) & (self.slots.len() - 1);
        }
    }

    fn has_key(&self, address: u32, key: &[u8]) -> bool {
        let (header, rest) = self.entries[address as usize..].split_at(ENTRY_HEADER_BYTES);
        header[8..] == (key.len() as u32).to_be_bytes() && rest.starts_with(key)
    }

    fn push_entry(&mut self, key: &[u8], offset: Offset) -> u32 {
        let used = self.entries.len();
        let needed = used + ENTRY_HEADER_BYTES + key.len();
        if needed > self.entries.capacity() {
            // mimalloc copies a buffer that grows, so a large one gets room for the limit at once.
            let wanted = if needed > SMALL_BYTES_MAX { needed.max(self.bytes_max) } else { needed };
            self.entries.reserve_exact(capacity_for(wanted) - used);
        }
        let address = u32::try_from(used).expect("one batch adds less than 2 GiB");
        self.entries.extend_from_slice(&offset.to_be_bytes());
        self.entries.extend_from_slice(&(key.len() as u32).to_be_bytes());
        self.entries.extend_from_slice(key);
        address
    }

    fn grow(&mut self) {
        let slots = 2 * self.slots.len();
        let old = std::mem::replace(&mut self.slots, Vec::with_capacity(capacity_for(slots * SLOT_BYTES) / SLOT_BYTES));
        self.slots.resize(slots, Slot::default());
        for slot in old.into_iter().filter(|slot| slot.hash != 0) {
            let mut index = self.first_slot(slot.hash);
            while self.slots[index].hash != 0 {
                index = (index + 1) & (slots - 1);
            }
            self.slots[index] = slot;
        }
    }

    /// Uses the hash's high bits, so that growing moves the slots in order.
    #[inline]
    fn first_slot(&self, hash: u32) -> usize {
        ((u64::from(hash) * self.slots.len() as u64) >> 32) as usize
    }

    #[inline]
    fn hash(&self, key: &[u8]) -> u32 {
        let (words, rest) = key.as_chunks::<8>();
        let state = words.iter().fold(self.seed, |state, word| mix(state ^ u64::from_be_bytes(*word)));
        let last = rest.iter().fold(key.len() as u64, |word, byte| (word << 8) | u64::from(*byte));
        ((mix(mix(state ^ last)) >> 32) as u32).max(1)
    }
}

/// The table size, a power of two, that `keys` fill to at most four fifths.
fn slots_for(keys: usize) -> usize {
    (keys + keys / 4 + 1).next_power_of_two()
}

/// The size to allocate for a buffer that needs `bytes`.
fn capacity_for(bytes: usize) -> usize {
    let rounded = bytes.next_power_of_two();
    if rounded <= SMALL_BYTES_MAX { rounded } else { rounded.max(MAPPED_BYTES_MIN) }
}

/// Multiplies by an odd constant and folds the two halves of the product together.
#[inline]
fn mix(value: u64) -> u64 {
    let product = u128::from(value) * 0x9e37_79b9_7f4a_7c15;
    (product >> 64) as u64 ^ product as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_with_the_same_hash_stay_distinct() {
        let mut map = KeyMap::new(BYTES_MAX, 1);
        let key = |i: u64| mix(i).to_be_bytes();
        let mut hashes: Vec<(u32, u64)> = (0..300_000).map(|i| (map.hash(&key(i)), i)).collect();
        hashes.sort_unstable();
        let pair = hashes.windows(2).find(|pair| pair[0].0 == pair[1].0).expect("about ten pairs collide");
        let first = key(pair[0].1);
        let second = key(pair[1].1);
        map.insert(&first, 1);
        assert_eq!(map.get(&second), None);
        map.insert(&second, 2);
        assert_eq!((map.get(&first), map.get(&second)), (Some(1), Some(2)));
    }

    #[test]
    fn keys_of_any_size_survive_growth() {
        let mut keys: Vec<Vec<u8>> = (0..10_000).map(|i| format!("key-{i}").into_bytes()).collect();
        keys.splice(50..50, [0, 1, 8, SMALL_BYTES_MAX, 3 * SMALL_BYTES_MAX].map(|size| vec![0; size]));
        let mut map = KeyMap::new(BYTES_MAX, 1);
        for (offset, key) in (0..).zip(keys.iter().chain(&keys)) {
            map.insert(key, offset);
        }
        map.prefetch(keys.iter().map(Vec::as_slice));
        for (offset, key) in (keys.len() as Offset..).zip(&keys) {
            assert_eq!(map.get(key), Some(offset));
        }
        assert_eq!((map.keys, map.get(b"key-")), (keys.len(), None));
    }

    #[test]
    fn no_buffer_has_a_size_that_the_allocator_would_keep() {
        let mut map = KeyMap::new(BYTES_MAX, 1);
        for offset in 0..20_000_i64 {
            map.insert(&offset.to_be_bytes(), offset);
            for bytes in [map.entries.capacity(), map.slots.capacity() * SLOT_BYTES] {
                assert!(bytes <= SMALL_BYTES_MAX || (offset > 1000 && bytes >= MAPPED_BYTES_MIN), "{bytes} bytes");
            }
        }
    }

    #[test]
    fn memory_stays_within_the_limit() {
        let limit: usize = 1 << 20;
        let mut offset: Offset = 0;
        let mut map = KeyMap::new(limit, 1);
        while map.has_capacity_for(1) {
            map.insert(&offset.to_be_bytes(), offset);
            offset += 1;
        }
        let bytes = map.slots.len() * SLOT_BYTES + map.entries.len();
        assert!((limit / 2..limit + 20).contains(&bytes), "{bytes} bytes for {offset} keys");
    }
}
