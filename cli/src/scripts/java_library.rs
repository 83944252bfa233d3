//! Behaviour of Java's standard library that shows in the arguments and the output of Kafka's tools.

use kq_base::collections::SharedSort;

/// The initial capacity of a `HashMap` that is created without one.
pub(crate) const DEFAULT_CAPACITY: usize = 16;

/// Splits as `String.split` does: trailing empty items are dropped, but the empty text is one empty item.
pub(crate) fn split(text: &str, separator: char) -> Vec<&str> {
    match text.trim_end_matches(separator) {
        "" if !text.is_empty() => Vec::new(),
        trimmed => trimmed.split(separator).collect(),
    }
}

/// Sorts `items`, given in insertion order, into the iteration order of a `HashMap` with string keys and the initial
/// `capacity`. Kafka's tools print topics and configs in this order.
pub(crate) fn sort_as_hash_map<T>(items: &mut [T], capacity: usize, key: impl Fn(&T) -> &str) {
    sort_by_bucket(items, capacity, |item| string_hash(key(item)));
}

/// Like [`sort_as_hash_map`], for keys of any type. `hash_code` returns a key's `hashCode`.
pub(crate) fn sort_by_bucket<T>(items: &mut [T], capacity: usize, hash_code: impl Fn(&T) -> u32) {
    let mut buckets = capacity.next_power_of_two();
    while items.len() > buckets * 3 / 4 {
        buckets *= 2;
    }
    items.shared_sort_by_key(|item| {
        let hash = hash_code(item);
        (hash ^ (hash >> 16)) as usize % buckets
    });
}

/// `String.hashCode`.
pub(crate) fn string_hash(text: &str) -> u32 {
    text.encode_utf16().fold(0u32, |hash, unit| hash.wrapping_mul(31).wrapping_add(u32::from(unit)))
}

/// `Double.toString`, for finite values other than zero.
pub(crate) fn double_to_string(value: f64) -> String {
    if (1e-3..1e7).contains(&value.abs()) {
        return format!("{value:?}");
    }
    let text = format!("{value:E}");
    if text.contains('.') { text } else { text.replace('E', ".0E") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trailing_empty_items_are_dropped() {
        assert_eq!(split(",a,,b,,", ','), ["", "a", "", "b"]);
        assert_eq!(split("", ','), [""]);
        assert!(split(",,", ',').is_empty());
    }

    #[test]
    fn large_and_small_doubles_have_an_exponent() {
        let texts = [1024.0, 0.001, 0.0001, 1e7, 12_345_678_912.0].map(double_to_string);
        assert_eq!(texts, ["1024.0", "0.001", "1.0E-4", "1.0E7", "1.2345678912E10"]);
    }

    #[test]
    fn the_order_depends_on_the_capacity() {
        let sorted = |names: &[&str], capacity: usize| {
            let mut names: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
            sort_as_hash_map(&mut names, capacity, String::as_str);
            names.join(" ")
        };
        assert_eq!(sorted(&["b.c", "c", "q"], 3), "q b.c c");
        assert_eq!(sorted(&["a", "b.c", "c", "q"], 4), "a q c b.c");
        assert_eq!(sorted(&["a", "b.c", "c"], DEFAULT_CAPACITY), "a c b.c");
        assert_eq!(sorted(&[], 0), "");
    }
}
