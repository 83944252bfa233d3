//! The controller's decisions that protect the bucket: grace periods, and the merge of its metadata after a recovery.

use super::Controller;
use crate::meta::backup::TopicBackup;
use crate::meta::backup_state::{BackupField, set};
use crate::meta::image::{Overrides, ResourceType};
use crate::meta::{Image, MetadataRecord};

impl Controller {
    /// Drops the records of rows that do not exist.
    pub(crate) fn only_for_existing_rows(&self, mut records: Vec<MetadataRecord>) -> Vec<MetadataRecord> {
        let tables = self.state.tables();
        records.retain(|record| matches!(record, MetadataRecord::Table(r) if tables.has_row_of(r)));
        records
    }

    /// Ends a recovery, with the settings and topics of the bucket's metadata if that is `newer`.
    pub(crate) fn merge_backup(&self, newer: Option<&Image>) -> Vec<MetadataRecord> {
        let mut records = Vec::new();
        for topic in newer.into_iter().flat_map(TopicBackup::all) {
            if let Some(live) = self.state.topic_by_id(topic.id) {
                records.extend(self.replace_configs(ResourceType::Topic, &live.name, &topic.configs));
                continue;
            }
            let is_lost = topic.is_lost || topic.deleted_at.is_none();
            let row = TopicBackup { is_lost, deleted_at: topic.deleted_at.or(Some(self.now)), ..topic };
            records.extend(row.into_records(&self.state));
        }
        if let Some(newer) = newer {
            let removed =
                self.state.portable_configs().filter(|(kind, name, _)| newer.overrides(*kind, name).is_empty());
            for (kind, name, _) in newer.portable_configs().chain(removed) {
                records.extend(self.replace_configs(kind, name, newer.overrides(kind, name)));
            }
            let writes = newer.backup_writes().max(self.state.backup_writes());
            records.push(set(BackupField::Writes(writes)));
        }
        // The brokers resume retention at the last record.
        records.extend([BackupField::Held(true), BackupField::Waited(None), BackupField::Recovered(None)].map(set));
        records
    }

    fn replace_configs(&self, kind: ResourceType, name: &str, wanted: &Overrides) -> Vec<MetadataRecord> {
        let stored = self.state.overrides(kind, name);
        let keys = wanted.keys().chain(stored.keys().filter(|key| !wanted.contains_key(*key)));
        let changed = keys.filter(|key| stored.get(*key) != wanted.get(*key));
        changed.map(|key| MetadataRecord::config(kind, name, key.clone(), wanted.get(key).cloned())).collect()
    }
}
