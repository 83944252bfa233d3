//! Finds the records of a key, and the newest of them, for `kq consume --key` and the web console.
//!
//! A search reads every partition. Hashing the key to one partition would miss the records that another partitioner
//! has placed, and those that were written before the topic got more partitions.

use super::fetcher::Fetched;
use std::collections::BTreeMap;

/// Whether a record's key is `wanted`, either as it is `stored` or as it is `decoded`. A key that decodes to a JSON
/// string matches without its quotes too.
pub fn is_key(wanted: &str, stored: Option<&[u8]>, decoded: Option<&[u8]>) -> bool {
    let is_string = |json: &[u8]| serde_json::from_slice::<String>(json).is_ok_and(|text| text == wanted);
    [stored, decoded].contains(&Some(wanted.as_bytes())) || decoded.is_some_and(is_string)
}

/// Selects the newest of a topic's records. Offsets decide within a partition, and timestamps between partitions.
pub struct Newest<T> {
    by_partition: BTreeMap<i32, Candidate<T>>,
}

/// The last record that was offered of one partition.
pub struct Candidate<T> {
    pub partition: i32,
    pub offset: i64,
    timestamp: i64,
    pub kept: T,
}

impl<T> Default for Newest<T> {
    fn default() -> Self {
        Newest { by_partition: BTreeMap::new() }
    }
}

impl<T> Newest<T> {
    /// Records may be offered in any order.
    pub fn offer(&mut self, fetched: &Fetched<'_>, kept: T) {
        let partition = fetched.partition;
        let offset = fetched.record.offset;
        if self.by_partition.get(&partition).is_none_or(|known| known.offset < offset) {
            self.by_partition
                .insert(partition, Candidate { partition, offset, timestamp: fetched.record.timestamp, kept });
        }
    }

    pub fn candidates(&self) -> impl Iterator<Item = &Candidate<T>> {
        self.by_partition.values()
    }

    /// Says so if the choice depends on timestamps, which producers may set as they like.
    pub fn caveat(&self) -> Option<String> {
        if self.by_partition.len() < 2 {
            return None;
        }
        let partitions: Vec<String> = self.by_partition.keys().map(i32::to_string).collect();
        Some(format!(
            "partitions {} have this key, so the timestamps decide which record is the newest",
            partitions.join(", ")
        ))
    }

    pub fn finish(self) -> Option<Candidate<T>> {
        self.by_partition.into_values().max_by_key(|candidate| candidate.timestamp)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_matches_whole_as_stored_or_as_decoded() {
        let matches =
            |stored: &str, decoded: Option<&str>| is_key("42", Some(stored.as_bytes()), decoded.map(str::as_bytes));
        assert!(matches("42", None) && matches("*", Some("42")) && matches("*", Some("\"42\"")));
        assert!(!matches("421", None) && !matches("\"42\"", None) && !is_key("", None, None));
    }
}
