//! The metadata hash, which detects changes to a group's subscribed topics.

use crate::Topics;

/// Hashes the existing topics among `names`. The hash changes when one is created, is deleted or gains partitions.
///
/// It is a CRC-64 of id, name and partition count. Apache Kafka uses XXH3 (KIP-1101), so a group that moves between the
/// two has one extra, harmless rebalance. `names` must be sorted. Returns 0 if none of the topics exists.
pub(crate) fn metadata_hash<'n>(names: impl Iterator<Item = &'n str>, topics: &dyn Topics) -> i64 {
    let mut digest = crc_fast::Digest::new(crc_fast::CrcAlgorithm::Crc64Nvme);
    let mut any = false;
    for name in names {
        if let (Some(id), Some(partitions)) = (topics.id_of(name), topics.partitions_of(name)) {
            any = true;
            digest.update(&id.0);
            digest.update(&partitions.to_be_bytes());
            digest.update(&(name.len() as u32).to_be_bytes());
            digest.update(name.as_bytes());
        }
    }
    if any { digest.finalize() as i64 } else { 0 }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::consumer::tests::TopicTable;
    use kq_base::types::Uuid;

    #[test]
    fn the_hash_covers_topic_ids_and_partition_counts() {
        let mut topics = TopicTable::default();
        topics.put("a", Uuid([1; 16]), 3);
        topics.put("b", Uuid([2; 16]), 3);
        let hash = |topics: &TopicTable, names: &[&str]| metadata_hash(names.iter().copied(), topics);
        let both = hash(&topics, &["a", "b"]);
        assert_eq!(both, hash(&topics, &["a", "b", "missing"]));
        assert_ne!(both, hash(&topics, &["a"]));
        assert_eq!(0, hash(&topics, &["missing"]));
        topics.put("b", Uuid([2; 16]), 4);
        assert_ne!(both, hash(&topics, &["a", "b"]));
        topics.put("b", Uuid([3; 16]), 3);
        assert_ne!(both, hash(&topics, &["a", "b"]));
    }
}
