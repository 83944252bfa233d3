//! Replicas that have come back from a crash. Nothing records where their logs ended, so a disk may have lost the last
//! records unnoticed. While such a replica may be elected, the broker reports its log end, and the controller compares.

use super::partition::partition_of;
use super::{HostedReplica, Replicas, State};
use crate::broker::context::Cx;
use kq_base::simulation::Flaw;
use kq_base::types::NodeId;
use kq_meta::{BrokerImage, Image, LogEnds, NO_LEADER, directory};

impl HostedReplica {
    /// A log that has to be created during startup may have had records, for example on a disk that failed before the
    /// broker stopped cleanly. So it counts as crashed. Returns whether the metadata still relies on those records.
    pub(super) fn on_log_created(&mut self, cx: &Cx<'_, '_>) -> bool {
        if cx.status.is_ready() || Flaw::RecreatedLogTrusted.is_planted() {
            return false;
        }
        self.integrity.crashed();
        partition_of(cx.state, self).is_some_and(|known| known.isr.contains(&cx.node) || known.elr.contains(&cx.node))
    }
}

/// Whether a replica that may be elected has crashed, and has neither led nor caught up since.
pub(crate) fn awaits_comparison(image: &Image, replicas: &Replicas, node: NodeId) -> bool {
    replicas.all_hosted().filter(|(_, hosted)| hosted.integrity.is_unverified()).any(|(_, hosted)| {
        let known = image.partition(hosted.name.topic_id, hosted.name.partition);
        known.is_some_and(|it| it.replicas.len() > 1 && (it.isr.contains(&node) || it.elr.contains(&node)))
    })
}

/// The log ends that elections compare. A member of the ISR or ELR reports its own after a crash, which is how the
/// controller knows of that. Other replicas report theirs while the partition has no leader.
pub(crate) fn log_ends(cx: &Cx<'_, '_>, replicas: &Replicas) -> LogEnds {
    let mut ends = LogEnds::new();
    for (_, hosted) in replicas.all_hosted() {
        let key = (hosted.name.topic_id, hosted.name.partition);
        let Some(known) = cx.image.partition(key.0, key.1).filter(|known| known.replicas.len() > 1) else {
            continue;
        };
        let is_member = known.isr.contains(&cx.node) || known.elr.contains(&cx.node);
        // An ISR member that is unfenced and does not lead has crashed, and is compared with the ELR.
        let is_active = |id: &NodeId| cx.image.broker(*id).is_some_and(BrokerImage::is_active);
        let is_compared = || known.needs_log_end_of(cx.node) && known.isr.iter().any(is_active);
        // An operator's election also compares the replicas that count as lost.
        let is_lost = known.leader == NO_LEADER && known.directory(cx.node) == directory::LOST;
        let is_wanted = match is_member {
            _ if is_lost || hosted.integrity.loss().is_some() => true,
            true => hosted.integrity.is_unverified() || is_compared(),
            false => known.needs_log_end_of(cx.node),
        };
        match &hosted.state {
            State::Following(follower) if is_wanted => ends.insert(key, (follower.epochs().latest(), follower.end())),
            State::Offline(_) if is_wanted => ends.insert(key, (-1, -1)),
            // The log is being truncated, and must not pass for complete meanwhile.
            State::Opening if is_wanted && is_member => ends.insert(key, (-1, -1)),
            _ => None,
        };
    }
    ends
}
