//! Tells a log that a crash kept from being created from a log that a node has lost.

use super::oracle::PartitionId;
use crate::world::storage::Storage;
use kq_step::{Effect, Input};
use std::collections::BTreeSet;

/// The logs of one host, over all of its incarnations.
#[derive(Default)]
pub struct LogHistory {
    was_unmounted: bool,
    /// The logs that have been synced, and not deleted since.
    synced: BTreeSet<PartitionId>,
    /// The logs that this incarnation has failed to open.
    unopened: BTreeSet<PartitionId>,
}

impl LogHistory {
    pub fn record_start(&mut self, is_unmounted: bool) {
        self.was_unmounted |= is_unmounted;
        self.unopened.clear();
    }

    pub fn record_input(&mut self, store: &Storage, input: &Input<'_>) {
        match input {
            Input::Synced { log, result: Ok(_), .. } => self.synced.extend(store.partition_id(*log)),
            Input::Opened { log, result: Err(_), .. } => self.unopened.extend(store.partition_id(*log)),
            Input::Opened { log, .. } => self.unopened.retain(|id| Some(*id) != store.partition_id(*log)),
            _ => {}
        }
    }

    pub fn record_effect(&mut self, store: &Storage, effect: &Effect<'_>) {
        if let Effect::Delete { log, .. } = effect
            && let Some(id) = store.partition_id(*log)
        {
            self.synced.remove(&id);
            self.unopened.remove(&id);
        }
    }

    /// Whether the host has once started without a disk, and now misses only logs that it has never synced.
    pub fn misses_only_uncreated(&self) -> bool {
        self.was_unmounted && !self.unopened.is_empty() && self.unopened.is_disjoint(&self.synced)
    }
}
