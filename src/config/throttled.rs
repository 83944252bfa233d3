//! The replicas that a replication throttle applies to: `leader.replication.throttled.replicas` and
//! `follower.replication.throttled.replicas` (KIP-73).

use super::setting::list;
use kq_base::types::{NodeId, Partition};

/// The throttled replicas of one topic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum ThrottledReplicas {
    /// All replicas (`*`).
    All,
    /// `partition:broker` pairs.
    These(Vec<(Partition, NodeId)>),
    /// No replicas.
    #[default]
    None,
}

impl ThrottledReplicas {
    /// Parses a value that was validated when it was set.
    pub(super) fn read(value: &str) -> ThrottledReplicas {
        let pair = |text: &str| {
            let (partition, broker) = text.split_once(':')?;
            Some((partition.parse().ok()?, broker.parse().ok()?))
        };
        match value.trim() {
            "" => ThrottledReplicas::None,
            "*" => ThrottledReplicas::All,
            pairs => ThrottledReplicas::These(list(pairs).filter_map(pair).collect()),
        }
    }

    /// Whether this replica is throttled.
    #[inline]
    pub fn has(&self, partition: Partition, broker: NodeId) -> bool {
        match self {
            ThrottledReplicas::All => true,
            ThrottledReplicas::These(pairs) => pairs.contains(&(partition, broker)),
            ThrottledReplicas::None => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::ThrottledReplicas;

    #[test]
    fn parses_pairs_the_wildcard_and_an_empty_list() {
        let has = |value: &str, partition, broker| ThrottledReplicas::read(value).has(partition, broker);
        assert!(has("*", 3, 1) && has("0:1, 3:1", 3, 1));
        assert!(!has("", 3, 1) && !has("0:1,3:2", 3, 1));
    }
}
