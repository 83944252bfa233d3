//! The iteration order of Java's `HashMap`, in which Kafka's tool prints groups and partitions.

use crate::scripts::java_library::{DEFAULT_CAPACITY, sort_by_bucket, string_hash};
use kq_client::connection::TopicPartition;
use std::collections::BTreeSet;

/// A key with Java's `hashCode`.
pub(crate) trait JavaHash: Clone + Ord {
    fn java_hash(&self) -> u32;
}

impl JavaHash for i32 {
    fn java_hash(&self) -> u32 {
        self.cast_unsigned()
    }
}

impl JavaHash for String {
    fn java_hash(&self) -> u32 {
        string_hash(self)
    }
}

impl JavaHash for TopicPartition {
    fn java_hash(&self) -> u32 {
        self.1.cast_unsigned().wrapping_add(31).wrapping_mul(31).wrapping_add(self.0.java_hash())
    }
}

/// Returns the distinct keys in the order of a map that they were inserted into.
pub(crate) fn hash_order<K: JavaHash>(keys: impl IntoIterator<Item = K>) -> Vec<K> {
    hash_order_with_capacity(keys, DEFAULT_CAPACITY)
}

/// Like [`hash_order`], for a map that was created with an initial capacity.
pub(crate) fn hash_order_with_capacity<K: JavaHash>(keys: impl IntoIterator<Item = K>, capacity: usize) -> Vec<K> {
    let mut seen = BTreeSet::new();
    let mut keys: Vec<K> = keys.into_iter().filter(|key| seen.insert(key.clone())).collect();
    sort_by_bucket(&mut keys, capacity, K::java_hash);
    keys
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_are_in_the_order_that_kafka_prints() {
        let partitions = |topic: &'static str, count: i32| (0..count).map(move |index| (topic.to_string(), index));
        let ordered = hash_order(partitions("t", 3).chain(partitions("u", 12)).chain(partitions("t", 1)));
        let names: Vec<String> = ordered.iter().map(|(topic, index)| format!("{topic}{index}")).collect();
        assert_eq!(names.join(" "), "u11 u10 u9 u8 u7 u6 u5 u4 t2 u3 t1 u2 t0 u1 u0");
    }
}
