//! The rows of one table in an image.
//!
//! A record changes one field, so a row is incomplete between the records that create or delete it. Readers see only
//! complete rows, and a snapshot has exactly the fields that are set. A row without fields does not exist.

use super::MetadataRecord;
use super::codec::fields::{Row, Text};
use kq_base::collections::CollectMap;
use std::borrow::Borrow;
use std::collections::{BTreeMap, BTreeSet};

/// The row type of a table in [`tables`](super::tables).
pub trait TableRow: Row {
    type Key: Clone;

    /// The record that changes one field.
    fn record(key: Self::Key, field: Self::Field) -> MetadataRecord;

    /// The records that create this row where it does not exist.
    fn creation(&self, key: &Self::Key) -> Vec<MetadataRecord> {
        let fields = by_name::<Self>(self.fields(&BTreeMap::new()));
        fields.into_values().map(|field| Self::record(key.clone(), field)).collect()
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rows<K, R> {
    rows: BTreeMap<K, StoredRow<R>>,
    /// What [`Rows::get_or_default`] returns for a row that does not exist.
    absent: R,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct StoredRow<R> {
    row: R,
    /// The required fields that are not set.
    missing: BTreeSet<&'static str>,
    /// The fields of a newer release.
    unknown: BTreeMap<String, String>,
}

impl<K: Text + Ord, R: TableRow<Key = K>> Rows<K, R> {
    /// The number of rows, complete or not.
    pub fn count(&self) -> usize {
        self.rows.len()
    }

    /// Whether the row has any field.
    pub fn contains<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.rows.contains_key(key)
    }

    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&R>
    where
        K: Borrow<Q>,
    {
        self.rows.get(key)?.complete()
    }

    /// The row with defaults for the fields that are not set. This suits a row without required fields.
    pub fn get_or_default<Q: Ord + ?Sized>(&self, key: &Q) -> &R
    where
        K: Borrow<Q>,
    {
        self.rows.get(key).map_or(&self.absent, |stored| &stored.row)
    }

    /// The complete rows, in key order.
    pub fn iter(&self) -> impl Iterator<Item = (&K, &R)> {
        self.rows.iter().filter_map(|(key, stored)| Some((key, stored.complete()?)))
    }

    /// The complete rows in the order of their keys' text, which for ids differs from key order.
    pub(crate) fn in_stored_order(&self) -> impl Iterator<Item = (&K, &R)> {
        let mut rows: Vec<(&K, &R)> = self.iter().collect();
        rows.sort_by_cached_key(|row| K::to_stored(row.0));
        rows.into_iter()
    }

    /// The records that turn a row into `wanted`. They remove a newer release's fields, which may depend on the others.
    pub fn replace(&self, key: impl Into<K>, wanted: &R) -> Vec<MetadataRecord> {
        self.difference(&key.into(), wanted.fields(&BTreeMap::new()))
    }

    /// The records that delete a row.
    pub fn delete(&self, key: impl Into<K>) -> Vec<MetadataRecord> {
        self.difference(&key.into(), Vec::new())
    }

    /// Drops a row without a record. Every node does so at the same point of the log.
    pub(super) fn forget(&mut self, key: &K) {
        self.rows.remove(key);
    }

    pub(super) fn apply(&mut self, key: &K, field: &R::Field) {
        let stored = self.rows.entry(key.clone()).or_insert_with(StoredRow::empty);
        stored.apply(field);
        if stored.row == self.absent && *stored == StoredRow::<R>::empty() {
            self.rows.remove(key);
        }
    }

    /// The text of each row's key, and the records that rebuild the row.
    pub(super) fn snapshot(&self) -> impl Iterator<Item = (String, Vec<MetadataRecord>)> {
        self.rows.iter().map(|(key, stored)| {
            let records = stored.fields().into_values().map(|field| R::record(key.clone(), field));
            (key.to_stored(), records.collect::<Vec<_>>())
        })
    }

    fn difference(&self, key: &K, wanted: Vec<R::Field>) -> Vec<MetadataRecord> {
        let mut stored = self.rows.get(key).map(StoredRow::fields).unwrap_or_default();
        let mut changed = by_name::<R>(wanted);
        changed.retain(|name, field| stored.remove(name).is_none_or(|old| old != *field));
        let removed = stored.into_keys().map(|name| R::decode(&name, None).expect("a removal has no value to parse"));
        changed.into_values().chain(removed).map(|field| R::record(key.clone(), field)).collect()
    }
}

impl<R: Row> StoredRow<R> {
    fn empty() -> Self {
        let row = R::default();
        let unknown = BTreeMap::new();
        let missing = row.fields(&unknown).iter().filter_map(R::required).map(|(name, _)| name).collect();
        StoredRow { row, missing, unknown }
    }

    fn complete(&self) -> Option<&R> {
        self.missing.is_empty().then_some(&self.row)
    }

    fn apply(&mut self, field: &R::Field) {
        self.row.apply(field, &mut self.unknown);
        if let Some((name, is_set)) = R::required(field) {
            if is_set {
                self.missing.remove(name);
            } else {
                self.missing.insert(name);
            }
        }
    }

    fn fields(&self) -> BTreeMap<String, R::Field> {
        let mut fields = by_name::<R>(self.row.fields(&self.unknown));
        fields.retain(|name, _| !self.missing.contains(name.as_str()));
        fields
    }
}

/// A row's records are written in the order of the fields' names.
fn by_name<R: Row>(fields: Vec<R::Field>) -> BTreeMap<String, R::Field> {
    fields.into_iter().map(|field| (R::encode(&field).0, field)).collect_map()
}
