//! The cluster id in the metadata log, from which the nodes of a new or recovered quorum learn it, and the formation that
//! a recovered quorum descends from.
//!
//! Each is stored in the name of a feature, because every release replays and keeps such a record, and lists only the
//! features that it knows.

use super::{Image, MetadataRecord};
use kq_base::types::Uuid;

const CLUSTER_ID: &str = "kq.cluster.id.";
const FIRST_FORMATION: &str = "kq.first.formation.";

impl MetadataRecord {
    pub(crate) fn cluster_id(id: Uuid) -> MetadataRecord {
        MetadataRecord::feature(&format!("{CLUSTER_ID}{id}"), 1)
    }

    pub(super) fn first_formation(formation: u64) -> MetadataRecord {
        MetadataRecord::feature(&format!("{FIRST_FORMATION}{formation}"), 1)
    }
}

impl Image {
    /// The formation before the first recovery, if there has been one.
    pub(super) fn first_formation(&self) -> Option<u64> {
        self.feature_levels().find_map(|(name, _)| name.strip_prefix(FIRST_FORMATION)?.parse().ok())
    }

    /// The recorded cluster id. A quorum that was formed before 0.3.0 has none, nor has a single node. ZooKeeper
    /// has one only after a recovery from an export.
    pub fn cluster_id(&self) -> Option<Uuid> {
        self.feature_levels().find_map(|(name, _)| Uuid::from_text(name.strip_prefix(CLUSTER_ID)?))
    }
}
