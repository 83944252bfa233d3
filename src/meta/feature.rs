//! Cluster-wide feature levels (KIP-584). Every broker must support a level before it can be set.

pub use super::deprecated::feature_items::*;
use super::image::Image;

/// A feature and the levels that this kqd supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Feature {
    /// Kafka's name for the feature.
    pub name: &'static str,
    /// The lowest supported level.
    pub min: i16,
    /// The highest supported level. It applies if no level has been set.
    pub max: i16,
}

/// Replicas that left the ISR while it was below the minimum stay eligible to lead (KIP-966).
pub const ELIGIBLE_LEADER_REPLICAS: Feature = Feature { name: "eligible.leader.replicas.version", min: 1, max: 1 };
/// The consumer group protocol with server-side assignment (KIP-848). Level 0 disables it.
pub const GROUP: Feature = Feature { name: "group.version", min: 0, max: 1 };

/// The Kafka release whose behaviour kqd follows, 4.3-IV0. Tools ask for it; it has one level, and nothing depends on it.
pub const METADATA: Feature = Feature { name: "metadata.version", min: 30, max: 30 };

/// Share groups (KIP-932). Level 0 disables them. The level is recorded when they are first used.
pub const SHARE: Feature = Feature { name: "share.version", min: 0, max: 1 };

/// Transactions. Level 2 offers the protocol of KIP-890, and level 0 keeps the state log in its oldest format. The
/// level is recorded when transactions are first used.
pub const TRANSACTION: Feature = Feature { name: "transaction.version", min: 0, max: 2 };

/// All supported features, sorted by name.
pub const SUPPORTED: &[Feature] = &[ELIGIBLE_LEADER_REPLICAS, GROUP, METADATA, SHARE, TRANSACTION];

impl Feature {
    /// Looks up a feature by name.
    pub fn find(name: &str) -> Option<Feature> {
        SUPPORTED.iter().copied().find(|feature| feature.name == name)
    }

    /// The level in effect in the cluster. 0 means disabled, except for [`TRANSACTION`].
    pub fn level(self, image: &Image) -> i16 {
        image.feature_level(self.name).unwrap_or(self.max)
    }
}

/// Explains why a node that supports `range` cannot run at `level`, or returns `None` if it can.
pub(super) fn unsupported_reason(node: &str, name: &str, range: Option<(i16, i16)>, level: i16) -> Option<String> {
    match range {
        // Level 0 means disabled, which every node supports. Transactions work at every recorded level.
        None if level == 0 && name != TRANSACTION.name => None,
        None => Some(format!("{node} does not support this feature.")),
        Some((min, max)) if (min..=max).contains(&level) => None,
        Some((only, max)) if only == max => Some(format!("{node} only supports versions {only}")),
        Some((min, max)) => Some(format!("{node} only supports versions {min}-{max}")),
    }
}
