//! [`Leaders`]: the fetcher's state for each leader, with the list of those that need attention.
//!
//! The fetcher runs after every step. Most leaders of a large cluster then only have a fetch waiting for records, so they
//! sleep until their state changes or that fetch may have timed out.

use kq_base::collections::SmallMap;
use kq_base::types::{Millis, NodeId};

#[derive(Debug, Default)]
struct Entry<T> {
    state: T,
    is_awake: bool,
}

#[derive(Debug, Default)]
pub(super) struct Leaders<T> {
    entries: SmallMap<NodeId, Entry<T>>,
    awake: Vec<NodeId>,
    /// No fetch of a sleeping leader was sent before this time.
    oldest_fetch_at: Option<Millis>,
}

impl<T: Default> Leaders<T> {
    pub(crate) fn get(&self, node: NodeId) -> Option<&T> {
        self.entries.get(&node).map(|entry| &entry.state)
    }

    /// Wakes the leader.
    pub(crate) fn get_mut(&mut self, node: NodeId) -> Option<&mut T> {
        let entry = self.entries.get_mut(&node)?;
        if !std::mem::replace(&mut entry.is_awake, true) {
            self.awake.push(node);
        }
        Some(&mut entry.state)
    }

    /// Wakes the leader.
    pub(crate) fn get_or_insert(&mut self, node: NodeId) -> &mut T {
        let entry = self.entries.get_or_insert_default(node);
        if !std::mem::replace(&mut entry.is_awake, true) {
            self.awake.push(node);
        }
        &mut entry.state
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (NodeId, &T)> {
        self.entries.iter().map(|(node, entry)| (*node, &entry.state))
    }

    /// Wakes all leaders, and returns them.
    pub(crate) fn wake_all(&mut self) -> impl Iterator<Item = (NodeId, &mut T)> {
        self.awake = self.entries.keys().copied().collect();
        self.oldest_fetch_at = None;
        self.entries.values_mut().for_each(|entry| entry.is_awake = true);
        self.entries.iter_mut().map(|(node, entry)| (*node, &mut entry.state))
    }

    pub(crate) fn awake(&self) -> impl Iterator<Item = (NodeId, &T)> {
        self.awake.iter().filter_map(|node| Some((*node, self.get(*node)?)))
    }

    pub(crate) fn awake_at(&self, index: usize) -> Option<NodeId> {
        self.awake.get(index).copied()
    }

    /// Puts the leader at `index` of the awake ones to sleep. Another one takes that index.
    pub(crate) fn sleep(&mut self, index: usize, fetch_sent_at: Option<Millis>) {
        let node = self.awake.swap_remove(index);
        self.entries.get_mut(&node).expect("leaders are never removed").is_awake = false;
        self.oldest_fetch_at = self.oldest_fetch_at.into_iter().chain(fetch_sent_at).min();
    }

    /// The earliest time at which the fetch of a sleeping leader can time out.
    pub(crate) fn first_timeout(&self, timeout_ms: Millis) -> Option<Millis> {
        self.oldest_fetch_at.map(|at| at.saturating_add(timeout_ms))
    }
}
