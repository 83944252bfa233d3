//! The memory of the producers of all replicas, and their early expiry.

use super::ReplicaManager;
use crate::broker::context::Cx;
use crate::record::producer::RETRY_MS;
use crate::types::Millis;

/// The time between two passes that expire producers early.
const EXPIRY_INTERVAL_MS: Millis = 10_000;

impl ReplicaManager {
    /// The number of replicas, and the estimated memory of their producers.
    pub(crate) fn count_producer_bytes(&self) -> (usize, usize) {
        let bytes = self.all_hosted().filter_map(|(_, hosted)| hosted.state.producer_bytes()).sum();
        (self.hosted.len(), bytes)
    }

    /// Brings the next pass over the producers forward. Retention keeps its time.
    pub(crate) fn expire_producers_soon(&mut self, cx: &Cx<'_, '_>) {
        let soon = cx.now + EXPIRY_INTERVAL_MS;
        if let Some(due) = self.retention_at.filter(|at| *at > soon) {
            self.postponed_retention.get_or_insert(due);
            self.retention_at = Some(soon);
        }
    }
}

/// How long a producer may be idle.
pub(super) fn expiration_ms(cx: &Cx<'_, '_>) -> Millis {
    let configured = cx.settings.producer_id_expiration_ms;
    if cx.state.memory.expires_producers_early() { configured.min(RETRY_MS) } else { configured }
}
