//! The end of a leadership under key order. Members are still working on their records, and a new leader that knew
//! nothing of that would let those keys go on.
//!
//! The old leader takes acknowledgements for a moment longer, and then stores the remaining locks. The new leader loads
//! the state only after that. A leader that has crashed, or cannot reach the coordinator in time, hands nothing over.
//!
//! A broker that stops does this before it moves its leaders, because it exits right after that.

use super::{CacheId, SharePartitionManager};
use crate::broker::context::{Cx, Event};
use crate::broker::replica_manager::ReplicaManager;
use kq_base::types::{ErrorCode, Millis};

/// How long the old leader takes acknowledgements.
const HANDOVER_MS: Millis = 700;
/// How long the new leader waits. The difference is for the old leader's write and the delay of its metadata.
pub(super) const HANDOVER_WAIT_MS: Millis = 1_500;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Stop {
    #[default]
    NotRequested,
    /// Groups with key order get no more records from this broker.
    Requested,
    /// In addition, the shutdown waits for handovers.
    Waiting,
}

impl SharePartitionManager {
    /// Hands over all share-partitions with key order. Returns whether that is complete. If it is not,
    /// [`Event::LocksStored`] follows.
    pub(crate) fn prepare_stop(&mut self, cx: &mut Cx<'_, '_>, replicas: &mut ReplicaManager) -> bool {
        self.stop = Stop::Requested;
        self.changed.extend(self.cache.keys().copied());
        self.run(cx, replicas);
        if self.has_handovers() {
            self.stop = Stop::Waiting;
        }
        self.stop != Stop::Waiting
    }

    pub(super) fn advance_stop(&mut self, cx: &mut Cx<'_, '_>) {
        if self.stop == Stop::Waiting && !self.has_handovers() {
            self.stop = Stop::Requested;
            cx.emit(Event::LocksStored);
        }
    }

    fn has_handovers(&self) -> bool {
        self.cache.values().any(|cached| cached.handover_at.is_some())
    }

    /// Begins or continues the handover of a share-partition that this broker gives up. Returns false once the
    /// share-partition can be dropped.
    pub(super) fn hand_over(&mut self, cx: &mut Cx<'_, '_>, id: CacheId) -> bool {
        let Some(cached) = self.cache.get_mut(&id) else { return false };
        let Some(partition) = cached.partition().filter(|partition| partition.has_ordered_locks()) else {
            return false;
        };
        if cached.awaits_truncation(cx.image) || cx.image.topic_by_id(cached.key.topic_id).is_none() {
            return false;
        }
        let is_due = cached.handover_at.is_some_and(|at| at <= cx.now);
        if cached.is_storing_locks {
            if is_due || !cached.is_writing() {
                return false;
            }
        } else if is_due {
            let locks = partition.locked_batches().collect();
            cached.write_with(cx, locks);
            cached.is_storing_locks = true;
            cached.handover_at = Some(cx.now.saturating_add(HANDOVER_WAIT_MS));
        } else {
            cached.handover_at.get_or_insert(cx.now.saturating_add(HANDOVER_MS));
            cached.write_changes(cx);
        }
        cached.schedule(cx.now, &mut self.timers);
        let fetches = std::mem::take(&mut cached.fetches);
        self.fail_fetches(cx, fetches, &ErrorCode::NotLeaderOrFollower.into());
        true
    }
}
