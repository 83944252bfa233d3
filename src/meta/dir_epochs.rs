//! The broker epoch in which each log directory has last served. A broker reports an epoch only once the directory has
//! stored it, so a directory with a lower one is an outdated copy.

use super::codec::fields::row;
use super::healing::DirReport;
use super::rows::TableRow;
use super::{Image, MetadataRecord, directory};
use kq_base::types::{NodeId, Uuid};
use std::collections::BTreeMap;

row! {
    /// The log directories of one broker.
    struct DirEpochs, enum DirEpochsField {
        served: BTreeMap<Uuid, i64> => Served("served:"),
        /// The last epoch in which the directory had no outdated log.
        complete: BTreeMap<Uuid, i64> => Complete("complete:"),
    }
}

impl Image {
    pub fn dir_epochs(&self, node: NodeId) -> &DirEpochs {
        self.tables().dir_epochs.get_or_default(&node)
    }

    /// The records for what is new in a broker's report.
    pub(super) fn new_dir_epochs(&self, node: NodeId, dirs: &[DirReport]) -> Vec<MetadataRecord> {
        let known = self.dir_epochs(node);
        let mut fields = Vec::new();
        for dir in dirs.iter().filter(|dir| directory::is_known(dir.id)) {
            if dir.epoch > known.served.get(&dir.id).copied() {
                fields.push(DirEpochsField::Served((dir.id, dir.epoch)));
            }
            if !dir.has_outdated_logs && dir.epoch > known.complete.get(&dir.id).copied() {
                fields.push(DirEpochsField::Complete((dir.id, dir.epoch)));
            }
        }
        fields.into_iter().map(|field| DirEpochs::record(node, field)).collect()
    }
}
