//! A map of limited size that forgets its oldest entries.

use std::collections::BTreeMap;

pub(super) struct Recent<V> {
    entries: BTreeMap<String, Entry<V>>,
    /// The keys by the sequence number of their latest insertion.
    order: BTreeMap<u64, String>,
    insertions: u64,
    weight: usize,
    weight_max: usize,
}

struct Entry<V> {
    value: V,
    sequence: u64,
    weight: usize,
}

impl<V> Recent<V> {
    /// The caller chooses the unit of weight, such as entries or bytes.
    pub(super) fn new(weight_max: usize) -> Recent<V> {
        Recent { entries: BTreeMap::new(), order: BTreeMap::new(), insertions: 0, weight: 0, weight_max }
    }

    pub(super) fn get(&self, key: &str) -> Option<&V> {
        self.entries.get(key).map(|entry| &entry.value)
    }

    pub(super) fn insert(&mut self, key: String, value: V, weight: usize) {
        self.remove(&key);
        self.insertions += 1;
        self.weight += weight;
        self.order.insert(self.insertions, key.clone());
        self.entries.insert(key, Entry { value, sequence: self.insertions, weight });
        while self.weight > self.weight_max
            && let Some((_, oldest)) = self.order.pop_first()
        {
            self.remove(&oldest);
        }
    }

    pub(super) fn remove(&mut self, key: &str) -> Option<V> {
        let entry = self.entries.remove(key)?;
        self.order.remove(&entry.sequence);
        self.weight -= entry.weight;
        Some(entry.value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_entry_that_was_inserted_longest_ago_is_forgotten() {
        let mut recent = Recent::new(4);
        for (value, key) in ["a", "b", "a", "c"].into_iter().enumerate() {
            recent.insert(key.to_owned(), value, 2);
        }
        assert_eq!(["a", "b", "c"].map(|key| recent.get(key).copied()), [Some(2), None, Some(3)]);
    }
}
