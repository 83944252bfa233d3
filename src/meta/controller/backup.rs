//! The controller's decisions that protect the bucket: grace periods, and the merge of its metadata after a recovery.

use super::Controller;
use crate::meta::Image;
use crate::meta::backup::TopicBackup;
use crate::meta::backup_state::{HELD, RECOVERED, WAITED, WRITES, set};
use crate::meta::image::{Overrides, ResourceType};
use crate::meta::record::Record;
use crate::meta::tables::Table;

impl Controller {
    /// Drops the records of rows that do not exist.
    pub(crate) fn only_for_existing_rows(&self, mut records: Vec<Record>) -> Vec<Record> {
        let tables = self.state.tables();
        records.retain(|record| Table::changed_by(record).is_some_and(|(table, key)| tables.row(table, key).is_some()));
        records
    }

    /// Ends a recovery, with the settings and topics of the bucket's metadata if that is `newer`.
    pub(crate) fn merge_backup(&self, newer: Option<&Image>) -> Vec<Record> {
        let mut records = Vec::new();
        for topic in newer.into_iter().flat_map(TopicBackup::all) {
            if let Some(live) = self.state.topic_by_id(topic.id) {
                records.extend(self.replace_configs(ResourceType::Topic, &live.name, &topic.configs));
                continue;
            }
            let (key, is_lost) = (topic.id.to_text(), topic.is_lost || topic.deleted_at.is_none());
            let row = TopicBackup { is_lost, deleted_at: topic.deleted_at.or(Some(self.now)), ..topic }.row();
            records.extend(self.state.tables().replace(Table::RemoteTopics, &key, &row));
        }
        if let Some(newer) = newer {
            let removed =
                self.state.portable_configs().filter(|(kind, name, _)| newer.overrides(*kind, name).is_empty());
            for (kind, name, _) in newer.portable_configs().chain(removed) {
                records.extend(self.replace_configs(kind, name, newer.overrides(kind, name)));
            }
            let writes = newer.backup_writes().max(self.state.backup_writes());
            records.push(set(WRITES, writes.map(|writes| writes.to_string())));
        }
        // The brokers resume retention at the last record.
        records.extend([set(HELD, Some(String::new())), set(WAITED, None), set(RECOVERED, None)]);
        records
    }

    fn replace_configs(&self, kind: ResourceType, name: &str, wanted: &Overrides) -> Vec<Record> {
        let stored = self.state.overrides(kind, name);
        let keys = wanted.keys().chain(stored.keys().filter(|key| !wanted.contains_key(*key)));
        let changed = keys.filter(|key| stored.get(*key) != wanted.get(*key));
        changed.map(|key| Record::config(kind, name, key.clone(), wanted.get(key).cloned())).collect()
    }
}
