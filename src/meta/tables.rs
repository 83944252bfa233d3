//! Metadata that Kafka has no records for, as tables of rows with named fields.
//!
//! A record sets or removes one field. It has the fields of a `ConfigRecord`: the resource type is the table's code, and
//! the resource name is the row's key. On disk it has its own record type, so that an older kqd stops instead of
//! ignoring it. A row without fields does not exist.

use super::record::{ConfigRecord, Record};
use std::collections::BTreeMap;
use std::ops::Bound;

/// The fields of a row, by name.
pub(crate) type Row = BTreeMap<String, String>;

/// Codes above this one belong to configs and to the security metadata.
const CODE_MAX: i8 = -32;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Table {
    /// Mirrors, by name.
    Mirrors = -32,
    /// The settings with which a mirror connects to its source, by the mirror's name. They include secrets.
    MirrorSources = -33,
    /// Topics that are or were mirrored, by name.
    MirroredTopics = -34,
    /// The ACLs that a mirror has created, by the mirror's name.
    MirroredAcls = -35,
    /// Topics that have objects in the remote store, by topic id. A row outlives its topic until they are deleted.
    RemoteTopics = -40,
    /// Topics that are restored from the remote store, by topic id.
    RestoredTopics = -41,
    /// Delegation tokens, by a hash of their HMAC.
    DelegationTokens = -48,
    /// The ids of each user's delegation tokens, by the user's name.
    TokenOwners = -49,
}

impl Table {
    const ALL: [Table; 8] = [
        Table::Mirrors,
        Table::MirrorSources,
        Table::MirroredTopics,
        Table::MirroredAcls,
        Table::RemoteTopics,
        Table::RestoredTopics,
        Table::DelegationTokens,
        Table::TokenOwners,
    ];

    pub(super) fn from_code(code: i8) -> Option<Table> {
        Table::ALL.into_iter().find(|table| *table as i8 == code)
    }

    pub(super) fn has_secrets(self) -> bool {
        self == Table::MirrorSources
    }

    /// The record that sets a field, or removes it if `value` is `None`.
    pub fn record(self, key: &str, field: &str, value: Option<String>) -> Record {
        Record::Config(ConfigRecord {
            resource_type: self as i8,
            resource_name: key.to_owned().into(),
            name: field.to_owned().into(),
            value: value.map(Into::into),
        })
    }

    /// The table and the key of the row that a record changes.
    pub fn changed_by(record: &Record) -> Option<(Table, &str)> {
        let Record::Config(r) = record else { return None };
        Some((Table::from_code(r.resource_type)?, &r.resource_name))
    }
}

impl ConfigRecord<'_> {
    pub(super) fn is_table_record(&self) -> bool {
        self.resource_type <= CODE_MAX
    }
}

/// The tables of an image.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Tables(BTreeMap<Table, BTreeMap<String, Row>>);

impl Tables {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn row_count(&self) -> usize {
        self.0.values().map(BTreeMap::len).sum()
    }

    /// The number of rows of one table.
    pub fn count(&self, table: Table) -> usize {
        self.0.get(&table).map_or(0, BTreeMap::len)
    }

    pub fn row(&self, table: Table, key: &str) -> Option<&Row> {
        self.0.get(&table)?.get(key)
    }

    /// The rows of a table, in key order.
    pub fn rows(&self, table: Table) -> impl Iterator<Item = (&str, &Row)> {
        self.rows_from(table, "")
    }

    /// The rows of a table in key order, starting at `from` inclusive.
    pub fn rows_from<'a>(&'a self, table: Table, from: &str) -> impl Iterator<Item = (&'a str, &'a Row)> + use<'a> {
        let rows = self.0.get(&table).map(|rows| rows.range::<str, _>((Bound::Included(from), Bound::Unbounded)));
        rows.into_iter().flatten().map(|(key, row)| (key.as_str(), row))
    }

    /// The records that turn a row into `wanted`. An empty `wanted` deletes it.
    pub fn replace(&self, table: Table, key: &str, wanted: &Row) -> Vec<Record> {
        let empty = Row::new();
        let stored = self.row(table, key).unwrap_or(&empty);
        let removed = stored.keys().filter(|field| !wanted.contains_key(*field));
        let set = wanted.iter().filter(|(field, value)| stored.get(*field) != Some(value));
        let removed = removed.map(|field| table.record(key, field, None));
        set.map(|(field, value)| table.record(key, field, Some(value.clone()))).chain(removed).collect()
    }

    pub(super) fn replay(&mut self, record: &ConfigRecord<'_>) {
        // Reading the log fails on a record of an unknown table, so none is skipped here.
        let Some(table) = Table::from_code(record.resource_type) else { return };
        let rows = self.0.entry(table).or_default();
        let row = rows.entry(record.resource_name.to_string()).or_default();
        match &record.value {
            Some(value) => row.insert(record.name.to_string(), value.to_string()),
            None => row.remove(&*record.name),
        };
        if row.is_empty() {
            rows.remove(&*record.resource_name);
        }
        if rows.is_empty() {
            self.0.remove(&table);
        }
    }

    /// Appends the records of a snapshot.
    pub(super) fn snapshot(&self, records: &mut Vec<Record>) {
        for table in Table::ALL {
            for (key, row) in self.rows(table) {
                records.extend(row.iter().map(|(field, value)| table.record(key, field, Some(value.clone()))));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::meta::Image;
    use crate::meta::record::{decode_log, encode_batch};

    fn replayed(records: &[Record]) -> Image {
        let mut image = Image::default();
        decode_log(&encode_batch(0, records)).unwrap().iter().for_each(|record| image.replay(record));
        image
    }

    #[test]
    fn rows_survive_a_snapshot_and_vanish_with_their_last_field() {
        let row = Row::from([("a".to_owned(), "1".to_owned()), ("b".to_owned(), String::new())]);
        let mut image = replayed(&Tables::default().replace(Table::Mirrors, "old", &row));
        assert_eq!(replayed(&image.records()).tables().rows(Table::Mirrors).collect::<Vec<_>>(), [("old", &row)]);
        assert_eq!(image.security_entries(), 0);
        assert_eq!(image.tables().replace(Table::Mirrors, "old", &row), []);
        image.tables().replace(Table::Mirrors, "old", &Row::new()).iter().for_each(|record| image.replay(record));
        assert_eq!(image, Image::default());
    }

    #[test]
    fn a_record_of_an_unknown_table_stops_the_replay() {
        let record = Record::Config(ConfigRecord { resource_type: -100, ..ConfigRecord::default() });
        assert!(decode_log(&encode_batch(0, &[record])).unwrap_err().to_string().contains("newer kqd"));
    }
}
