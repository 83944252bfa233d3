//! Cluster-wide feature levels (KIP-584). Every broker must support a level before it can be set.

use super::MetadataRecord;
use super::commit_set::COMMIT_SETS_FEATURE;
use super::guard_rails::GUARD_RAILS_FEATURE;
use super::healing::LEAVE_ISRS_FEATURE;
use super::image::Image;
use super::topic_usage::USAGE_FEATURE;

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
pub(crate) const ELIGIBLE_LEADER_REPLICAS: Feature =
    Feature { name: "eligible.leader.replicas.version", min: 1, max: 1 };
/// The consumer group protocol with server-side assignment (KIP-848). Level 0 disables it.
pub const GROUP: Feature = Feature { name: "group.version", min: 0, max: 1 };

/// The quorum's voters can change (KIP-853). Kafka's tools set it when they upgrade to a release.
const KRAFT: Feature = Feature { name: "kraft.version", min: 1, max: 1 };

/// A Kafka release from 3.3-IV3 to 4.4-IV2. Tools read and set it; nothing in kqd depends on it.
pub(crate) const METADATA: Feature = Feature { name: "metadata.version", min: 7, max: 33 };

/// Share groups (KIP-932). Level 0 disables them. Kafka needs level 2 for dead letters (KIP-1191), which kqd also
/// serves at level 1. The level is recorded when share groups are first used.
pub const SHARE: Feature = Feature { name: "share.version", min: 0, max: 2 };

/// Holds the level of [`SHARE`], whose own record stays at 1, because release 0.2.0 refuses to run at level 2.
const SHARE_FULL_LEVEL: &str = "kq.share.level";

/// The last feature that the oldest supported release registers. A running broker without it is refused.
pub const REQUIRED_OF_PEERS: &str = "kq.leader.confirmation";

/// The features that every broker registers, oldest first. A node of release 0.8.0 uses each only if all brokers have its
/// name. For new behaviour between nodes, append a name, and start the behaviour once `Image::all_brokers_support` it.
pub const REGISTERED: [&str; 17] = [
    "kq.security.records",
    "kq.table.records",
    "kq.mirror.reversal",
    "kq.replica.repair",
    "kq.share.waits",
    COMMIT_SETS_FEATURE,
    "kq.slow.replicas",
    "kq.peer.identity",
    "kq.mirror.switch",
    "kq.share.reconcile",
    "kq.resource.owners",
    GUARD_RAILS_FEATURE,
    USAGE_FEATURE,
    "kq.lag.times",
    "kq.leader.handover",
    REQUIRED_OF_PEERS,
    LEAVE_ISRS_FEATURE,
];

impl Image {
    /// Also false while the stored registration of a stopped broker is that of an earlier release.
    pub(crate) fn all_brokers_support(&self, feature: &str) -> bool {
        self.brokers().all(|broker| broker.features.iter().any(|(name, ..)| name == feature))
    }
}

/// Streams groups (KIP-1071). Level 0 disables them. The level is recorded when they are first used.
pub const STREAMS: Feature = Feature { name: "streams.version", min: 0, max: 1 };

/// Transactions. Level 2 offers the protocol of KIP-890, and level 0 keeps the state log in its oldest format. The
/// level is recorded when transactions are first used.
pub const TRANSACTION: Feature = Feature { name: "transaction.version", min: 0, max: 2 };

/// All supported features, sorted by name.
pub const SUPPORTED: &[Feature] = &[ELIGIBLE_LEADER_REPLICAS, GROUP, KRAFT, METADATA, SHARE, STREAMS, TRANSACTION];

impl Feature {
    /// Looks up a feature by name.
    pub fn find(name: &str) -> Option<Feature> {
        SUPPORTED.iter().copied().find(|feature| feature.name == name)
    }

    /// The level in effect in the cluster. 0 means disabled, except for [`TRANSACTION`].
    pub fn level(self, image: &Image) -> i16 {
        match image.feature_level(self.name) {
            Some(1) if self.name == SHARE.name => image.feature_level(SHARE_FULL_LEVEL).unwrap_or(1),
            recorded => recorded.unwrap_or(self.max),
        }
    }

    /// This feature without the levels that a registered broker lacks. Brokers without the feature do not count.
    pub fn limited_to_brokers(self, image: &Image) -> Feature {
        let ranges = image.brokers().flat_map(|broker| &broker.features).filter(|(name, ..)| name == self.name);
        Feature { max: ranges.map(|(_, _, max)| *max).fold(self.max, i16::min), ..self }
    }
}

/// The records that set a level.
pub(super) fn level_records(name: &str, level: i16) -> Vec<MetadataRecord> {
    match name == SHARE.name && level > 0 {
        true => vec![MetadataRecord::feature(SHARE_FULL_LEVEL, level), MetadataRecord::feature(name, 1)],
        false => vec![MetadataRecord::feature(name, level)],
    }
}

/// Whether the level was the highest in release 0.2.0 and behaves like today's highest. Scripts may upgrade to it.
pub(super) fn equals_highest_level(name: &str, level: i16) -> bool {
    [(METADATA.name, 30), (SHARE.name, 1)].contains(&(name, level))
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
