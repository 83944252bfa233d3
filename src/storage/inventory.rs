//! [`Inventory`]: the partition directories in one log directory.
//!
//! Those that were found at startup are unopened until the node asks for them. A node may stop before it knows its
//! topics, so the checkpoints keep their entries meanwhile.

use kq_base::collections::CollectMap;
use kq_log::checkpoint::Offsets;
use kq_log::parse_dir_name;
use std::collections::BTreeSet;

pub(super) struct Inventory {
    unopened: BTreeSet<String>,
    log_count: usize,
}

impl Inventory {
    pub(crate) fn new(found: BTreeSet<String>) -> Inventory {
        Inventory { log_count: found.len(), unopened: found }
    }

    pub(crate) fn unopened(&self) -> &BTreeSet<String> {
        &self.unopened
    }

    /// The number of logs, opened or not. During a promotion, a log counts in both directories.
    pub(crate) fn log_count(&self) -> usize {
        self.log_count
    }

    /// The entries of `offsets` for the unopened logs.
    pub(crate) fn of_unopened(&self, offsets: &Offsets) -> Offsets {
        let keys = self.unopened.iter().filter_map(|name| parse_dir_name(name));
        let keys = keys.map(|(topic, partition)| (topic.to_owned(), partition));
        keys.filter_map(|key| offsets.get(&key).map(|offset| (key, *offset))).collect_map()
    }

    /// Takes a partition directory to open, rename or delete it. Returns false if it was not unopened.
    pub(crate) fn claim(&mut self, name: &str) -> bool {
        self.unopened.remove(name)
    }

    /// Takes back a claimed directory that belongs to another topic.
    pub(crate) fn unclaim(&mut self, name: String) {
        self.unopened.insert(name);
    }

    pub(crate) fn on_log_created(&mut self) {
        self.log_count += 1;
    }

    /// A log is being promoted here. It replaces an unopened directory of the same name.
    pub(crate) fn on_log_moved_in(&mut self, name: &str) {
        if !self.claim(name) {
            self.log_count += 1;
        }
    }

    /// A log was deleted, or has moved away.
    pub(crate) fn on_log_removed(&mut self) {
        self.log_count = self.log_count.saturating_sub(1);
    }
}
