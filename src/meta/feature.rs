//! Abilities that a whole cluster switches on or off at once (KIP-584): each has a level, which every broker must know
//! before it is raised.

use super::image::Image;

/// An ability, and which of its levels this kqd knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Feature {
    /// Kafka's name.
    pub name: &'static str,
    /// The lowest level.
    pub min: i16,
    /// The highest level; where nobody has chosen one, it is the cluster's.
    pub max: i16,
}

/// Replicas that left the in-sync ones while these were too few may still lead (KIP-966).
pub const ELIGIBLE_LEADER_REPLICAS: Feature = Feature { name: "eligible.leader.replicas.version", min: 1, max: 1 };
/// Groups whose partitions the coordinator shares out (KIP-848); 0 is without.
pub const GROUP: Feature = Feature { name: "group.version", min: 0, max: 1 };

/// The Kafka release whose behaviour kqd follows, 4.3-IV0. Tools ask for it; it has one level, and nothing depends on it.
pub const METADATA: Feature = Feature { name: "metadata.version", min: 30, max: 30 };

/// All, by name.
pub const SUPPORTED: &[Feature] = &[ELIGIBLE_LEADER_REPLICAS, GROUP, METADATA];
/// The features of release 0.1.0.
#[deprecated(note = "use SUPPORTED, which lists every feature")]
pub const FEATURES: [Feature; 2] = [ELIGIBLE_LEADER_REPLICAS, GROUP];

impl Feature {
    /// The feature of a name.
    pub fn find(name: &str) -> Option<Feature> {
        SUPPORTED.iter().copied().find(|feature| feature.name == name)
    }

    /// The cluster's level; 0 is off.
    pub fn level(self, image: &Image) -> i16 {
        image.feature_level(self.name).unwrap_or(self.max)
    }
}

/// Why somebody who knows the levels `range` of a feature cannot have `level`.
pub(super) fn reason_against(who: &str, range: Option<(i16, i16)>, level: i16) -> Option<String> {
    match range {
        // Level 0 is the absence of the feature: whoever does not know it has that.
        None if level == 0 => None,
        None => Some(format!("{who} does not support this feature.")),
        Some((min, max)) if (min..=max).contains(&level) => None,
        Some((only, max)) if only == max => Some(format!("{who} only supports versions {only}")),
        Some((min, max)) => Some(format!("{who} only supports versions {min}-{max}")),
    }
}
