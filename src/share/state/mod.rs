//! The share coordinator's state machine: the stored state of the share-partitions in one partition of
//! `__share_group_state`.
//!
//! The state of a share-partition is its latest snapshot and the updates after it. The topic is not compacted, because
//! all updates have the same key. Instead, the coordinator deletes the records before the oldest snapshot in use.

mod batches;
pub mod record;
mod shard;

pub use batches::{clip, from_text, to_text};
pub use shard::{Cx, Shard};

#[cfg(test)]
pub(crate) use batches::combine;

use super::SharePartitionKey;
use kq_base::types::Uuid;

/// The key by which FindCoordinator names a share-partition, and whose hash selects the state topic's partition.
pub fn coordinator_key(key: &SharePartitionKey) -> String {
    format!("{}:{}:{}", key.group, key.topic_id, key.partition)
}

/// The inverse of [`coordinator_key`]. The group id may contain colons.
pub fn parse_coordinator_key(text: &str) -> Option<SharePartitionKey> {
    let (rest, partition) = text.rsplit_once(':')?;
    let (group, topic_id) = rest.rsplit_once(':').filter(|(group, _)| !group.trim().is_empty())?;
    let topic_id = Uuid::from_text(topic_id)?;
    let partition = partition.parse().ok()?;
    Some(SharePartitionKey { group: group.into(), topic_id, partition })
}

#[cfg(test)]
mod tests;
