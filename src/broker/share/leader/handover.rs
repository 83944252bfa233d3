//! The end of a leadership under key order. Members are still working on their records, and a new leader that knew
//! nothing of that would let those keys go on.
//!
//! The old leader takes acknowledgements for a moment longer, and then stores the remaining locks. The new leader loads
//! the state only after that. A leader that has crashed, or cannot reach the coordinator in time, hands nothing over.

use super::{CacheId, SharePartitionManager};
use crate::broker::Cx;
use crate::error::ErrorCode;
use crate::types::Millis;

/// How long the old leader takes acknowledgements.
const HANDOVER_MS: Millis = 700;
/// How long the new leader waits. The difference is for the old leader's write and the delay of its metadata.
pub(super) const HANDOVER_WAIT_MS: Millis = 1_500;

impl SharePartitionManager {
    /// Begins or continues the handover of a share-partition that this broker no longer leads. Returns false once the
    /// share-partition can be dropped.
    pub(super) fn hand_over(&mut self, cx: &mut Cx<'_, '_>, id: CacheId) -> bool {
        let Some(cached) = self.cache.get_mut(&id) else { return false };
        let Some(partition) = cached.partition().filter(|partition| partition.has_ordered_locks()) else {
            return false;
        };
        if cached.awaits_truncation(cx.image) || cx.image.topic_by_id(cached.key.topic_id).is_none() {
            return false;
        }
        if cached.handover_at.is_some_and(|at| at <= cx.now) {
            let locks = partition.locked_batches().collect();
            cached.write_with(cx, locks);
            return false;
        }
        cached.handover_at.get_or_insert(cx.now.saturating_add(HANDOVER_MS));
        cached.write_changes(cx);
        cached.schedule(cx.now, &mut self.timers);
        let fetches = std::mem::take(&mut cached.fetches);
        self.fail_fetches(cx, fetches, &ErrorCode::NotLeaderOrFollower.into());
        true
    }
}
