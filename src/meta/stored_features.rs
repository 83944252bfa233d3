//! The stored features that limit a rollback. This module is internal to kq's own crates, and is no interface.

use super::{Image, feature};

/// kqd exports these as gauges, and kq reads them from the metadata of a stopped node.
#[derive(Clone, Copy, Debug)]
pub struct StoredFeatures {
    pub has_transactions: bool,
    pub has_share_groups: bool,
    pub has_streams_groups: bool,
    pub security_entries: usize,
    pub table_rows: usize,
    pub reversed_topics: usize,
    pub adopted_topics: usize,
    pub groups_with_waits: usize,
    pub guard_rails: usize,
    pub commit_sets: usize,
}

impl StoredFeatures {
    pub fn of(image: &Image) -> StoredFeatures {
        let is_enabled = |name: &str| image.feature_level(name).is_some_and(|level| level > 0);
        StoredFeatures {
            has_transactions: image.feature_level(feature::TRANSACTION.name).is_some(),
            has_share_groups: is_enabled(feature::SHARE.name),
            has_streams_groups: is_enabled(feature::STREAMS.name),
            security_entries: image.security_entries(),
            table_rows: image.tables().row_count(),
            reversed_topics: image.reversed_topics(),
            adopted_topics: image.adopted_topics(),
            groups_with_waits: image.groups_with_waits().count(),
            guard_rails: image.guard_rail_count(),
            commit_sets: image.commit_set_count(),
        }
    }
}
