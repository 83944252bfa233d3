//! Measures how long each follower takes to acknowledge the records that this leader sends it.

use crate::collections::{CollectMap, SmallMap};
use crate::types::{LogId, Millis, NodeId};
use std::collections::{BTreeMap, VecDeque};

/// The number of measurements whose median counts.
const SAMPLES: usize = 5;

#[derive(Debug, Default)]
pub(crate) struct RoundTrips {
    by_node: SmallMap<NodeId, Follower>,
}

#[derive(Debug, Default)]
struct Follower {
    /// The log whose records are being timed, and when they were sent.
    timed: Option<(LogId, Millis)>,
    recent_ms: VecDeque<Millis>,
    measured_at: Millis,
}

impl RoundTrips {
    /// Starts a measurement, unless one is running. One that has lasted `age_max_ms` is abandoned, because the follower
    /// may have left that partition.
    pub fn on_sent(&mut self, now: Millis, node: NodeId, log: LogId, age_max_ms: Millis) {
        let timed = &mut self.by_node.get_or_insert_default(node).timed;
        if timed.is_none_or(|(_, since)| now.saturating_sub(since) > age_max_ms) {
            *timed = Some((log, now));
        }
    }

    pub fn on_position(&mut self, now: Millis, node: NodeId, log: LogId) {
        let Some(follower) = self.by_node.get_mut(&node) else { return };
        let Some((_, since)) = follower.timed.take_if(|(timed, _)| *timed == log) else { return };
        follower.recent_ms.truncate(SAMPLES - 1);
        follower.recent_ms.push_front(now.saturating_sub(since));
        follower.measured_at = now;
    }

    /// The median of each follower that was measured at or after `since`.
    pub fn medians_ms(&self, since: Millis) -> BTreeMap<NodeId, Millis> {
        let current = self.by_node.iter().filter(|(_, it)| it.measured_at >= since && it.recent_ms.len() == SAMPLES);
        let medians = current.map(|(node, follower)| {
            let mut sorted = Vec::from(follower.recent_ms.clone());
            (*node, *sorted.select_nth_unstable(SAMPLES / 2).1)
        });
        medians.collect_map()
    }
}
