//! The cluster id in the metadata log, from which the nodes of a new or recovered quorum learn it.
//!
//! It is stored in the name of a feature, because every release replays and keeps such a record, and lists only the
//! features that it knows.

use super::Image;
use super::record::Record;
use crate::types::Uuid;

const FEATURE_PREFIX: &str = "kq.cluster.id.";

impl Record {
    pub(crate) fn cluster_id(id: Uuid) -> Record {
        Record::feature(&format!("{FEATURE_PREFIX}{id}"), 1)
    }
}

impl Image {
    /// The recorded cluster id. A quorum that was formed before 0.3.0 has none, nor has a single node or ZooKeeper.
    pub(crate) fn cluster_id(&self) -> Option<Uuid> {
        self.feature_levels().find_map(|(name, _)| Uuid::from_text(name.strip_prefix(FEATURE_PREFIX)?))
    }
}
