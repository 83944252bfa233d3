//! The permission to delete objects from the bucket.

use std::collections::BTreeSet;

/// A partition's manifest, as it is committed in the bucket.
pub trait ObjectIndex {
    /// Whether it records the deletion of its topic.
    fn is_deleted(&self) -> bool;

    /// The start of the keys of its partition's objects.
    fn prefix(&self) -> String;

    /// The segments and pages that it names itself.
    fn listed_keys(&self) -> BTreeSet<String>;
}

/// The keys of objects that may be deleted.
#[derive(Debug)]
pub struct ObsoleteObjects(Vec<String>);

impl ObsoleteObjects {
    /// Those of `keys` that belong to the partition of `committed`, and that it has given up.
    pub fn of_partition(mut keys: Vec<String>, committed: &impl ObjectIndex) -> ObsoleteObjects {
        let prefix = committed.prefix();
        let listed = if committed.is_deleted() { BTreeSet::new() } else { committed.listed_keys() };
        keys.retain(|key| key.starts_with(&prefix) && !listed.contains(key));
        ObsoleteObjects(keys)
    }

    /// The versions of a backup's metadata or restore points that are older than `written`, and not among `kept`.
    pub fn of_earlier_versions(
        mut keys: Vec<String>,
        number_of: impl Fn(&str) -> Option<i64>,
        written: i64,
        kept: &BTreeSet<i64>,
    ) -> ObsoleteObjects {
        keys.retain(|key| number_of(key).is_some_and(|number| number < written && !kept.contains(&number)));
        ObsoleteObjects(keys)
    }

    pub fn keys(&self) -> &[String] {
        &self.0
    }
}
