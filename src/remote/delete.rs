//! The one place that deletes objects.

use super::manifest::Manifest;
use super::store::{Store, StoreResult};
use kq_log::removal::{ObjectIndex, ObsoleteObjects};
use std::collections::BTreeSet;

pub async fn delete_obsolete(store: &Store, objects: ObsoleteObjects) -> StoreResult<()> {
    if objects.keys().is_empty() { Ok(()) } else { store.delete(objects.keys()).await }
}

impl ObjectIndex for Manifest {
    fn is_deleted(&self) -> bool {
        self.is_deleted
    }

    fn prefix(&self) -> String {
        self.key_of("")
    }

    fn listed_keys(&self) -> BTreeSet<String> {
        let segments = self.segments.iter().map(|segment| &segment.name);
        let pages = self.pages.iter().map(|page| &page.name).chain(self.grace.pages());
        segments.chain(pages).map(|name| self.key_of(name)).collect()
    }
}
