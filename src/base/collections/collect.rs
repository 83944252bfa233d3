//! Collects into a `BTreeMap` or a `BTreeSet` by insertion. `Iterator::collect` compiles a sort for each call site instead.

use std::collections::{BTreeMap, BTreeSet};

pub trait CollectMap: Iterator + Sized {
    /// Of several values for one key, the last one stays.
    fn collect_map<K: Ord, V>(self) -> BTreeMap<K, V>
    where
        Self: Iterator<Item = (K, V)>,
    {
        let mut map = BTreeMap::new();
        for (key, value) in self {
            map.insert(key, value);
        }
        map
    }
}

impl<I: Iterator> CollectMap for I {}

pub trait CollectSet: Iterator + Sized {
    fn collect_set(self) -> BTreeSet<Self::Item>
    where
        Self::Item: Ord,
    {
        let mut set = BTreeSet::new();
        for item in self {
            set.insert(item);
        }
        set
    }
}

impl<I: Iterator> CollectSet for I {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_keys_give_the_same_result_as_collect() {
        let pairs = [(3, 0), (1, 1), (3, 2), (1, 1)];
        assert_eq!(pairs.into_iter().collect_map(), pairs.into_iter().collect());
        assert_eq!(pairs.into_iter().collect_set(), pairs.into_iter().collect());
    }
}
