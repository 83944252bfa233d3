//! Scripted and randomized tests of the consumer group state machine.

mod errors;
mod membership;
mod migration;
mod mixed;
mod script_runner;
mod simulation;
mod statics;
mod subscriptions;

use crate::Topics;
use kq_base::types::TopicId;
use std::collections::BTreeMap;

/// In-memory topic metadata.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct TopicTable {
    version: u64,
    /// The number of lookups by name.
    pub lookups: std::cell::Cell<usize>,
    by_name: BTreeMap<String, (TopicId, i32)>,
}

impl TopicTable {
    /// Creates a topic or changes its partition count.
    pub(crate) fn put(&mut self, name: &str, id: TopicId, partitions: i32) {
        self.version += 1;
        self.by_name.insert(name.to_owned(), (id, partitions));
    }

    /// Deletes a topic.
    pub(crate) fn remove(&mut self, name: &str) {
        self.version += 1;
        self.by_name.remove(name);
    }
}

impl Topics for TopicTable {
    fn id_of(&self, name: &str) -> Option<TopicId> {
        self.lookups.set(self.lookups.get() + 1);
        self.by_name.get(name).map(|(id, _)| *id)
    }
    fn name_of(&self, id: TopicId) -> Option<&str> {
        self.by_name.iter().find(|(_, (other, _))| *other == id).map(|(name, _)| name.as_str())
    }
    fn partitions_of(&self, name: &str) -> Option<i32> {
        self.by_name.get(name).map(|(_, partitions)| *partitions)
    }
    fn names(&self) -> Box<dyn Iterator<Item = &str> + '_> {
        Box::new(self.by_name.keys().map(String::as_str))
    }
    fn version(&self) -> u64 {
        self.version
    }
}
