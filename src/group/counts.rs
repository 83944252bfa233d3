//! Reference counts by name, such as the number of members that subscribe to each topic.
//!
//! Members mostly have the same subscription, which then needs one pass and no lookups.

use std::collections::{BTreeMap, BTreeSet};

/// The memory of a typical name in a set or a map.
pub(crate) const NAME_BYTES: usize = 80;

pub(crate) type Counts = BTreeMap<String, usize>;

pub(super) fn add(counts: &mut Counts, key: &str) {
    match counts.get_mut(key) {
        Some(count) => *count += 1,
        None => {
            counts.insert(key.to_owned(), 1);
        }
    }
}

pub(super) fn sub(counts: &mut Counts, key: &str) {
    match counts.get_mut(key) {
        Some(count) if *count > 1 => *count -= 1,
        _ => {
            counts.remove(key);
        }
    }
}

pub(super) fn add_all(counts: &mut Counts, keys: &BTreeSet<String>) {
    match has_exactly(counts, keys) {
        true => counts.values_mut().for_each(|count| *count += 1),
        false => keys.iter().for_each(|key| add(counts, key)),
    }
}

pub(super) fn sub_all(counts: &mut Counts, keys: &BTreeSet<String>) {
    match has_exactly(counts, keys) {
        true => counts.retain(|_, count| {
            *count -= 1;
            *count > 0
        }),
        false => keys.iter().for_each(|key| sub(counts, key)),
    }
}

/// Whether each of `keys` has a count above `limit`.
pub(super) fn all_exceed(counts: &Counts, keys: &BTreeSet<String>, limit: usize) -> bool {
    match has_exactly(counts, keys) {
        true => counts.values().all(|count| *count > limit),
        false => keys.iter().all(|key| counts.get(key).is_some_and(|count| *count > limit)),
    }
}

fn has_exactly(counts: &Counts, keys: &BTreeSet<String>) -> bool {
    counts.len() == keys.len() && counts.keys().eq(keys)
}
