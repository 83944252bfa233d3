//! Which features a cluster has used, for its gauges.

use super::{Image, ResourceType, feature};
use kq_config::share_waits;

#[derive(Clone, Copy, Debug)]
pub struct StoredFeatures {
    pub has_streams_groups: bool,
    pub table_rows: usize,
    pub reversed_topics: usize,
    pub adopted_topics: usize,
    pub groups_with_waits: usize,
    pub guard_rails: usize,
    pub commit_sets: usize,
}

impl Image {
    /// The groups that have a setting for back-off, delay or key order.
    pub fn groups_with_waits(&self) -> impl Iterator<Item = &str> {
        self.configured(ResourceType::Group)
            .filter(move |group| share_waits::are_set(self.overrides(ResourceType::Group, group)))
    }
}

impl StoredFeatures {
    pub fn of(image: &Image) -> StoredFeatures {
        let is_enabled = |name: &str| image.feature_level(name).is_some_and(|level| level > 0);
        StoredFeatures {
            has_streams_groups: is_enabled(feature::STREAMS.name),
            table_rows: image.tables().row_count(),
            reversed_topics: image.reversed_topics(),
            adopted_topics: image.adopted_topics(),
            groups_with_waits: image.groups_with_waits().count(),
            guard_rails: image.guard_rail_count(),
            commit_sets: image.commit_set_count(),
        }
    }
}
