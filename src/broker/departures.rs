//! [`Departures`]: how brokers have left the cluster, or a partition.
//!
//! A broker that stops cleanly answers its requests or closes their connections. One that is lost may leave its clients
//! waiting until their requests time out. A broker whose replica is removed may be hanging too, unnoticed by the new leader.

use kq_base::types::{Millis, NodeId};
use kq_meta::{Image, MetadataRecord};
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(crate) struct Departures {
    /// When each broker began its controlled shutdown.
    stopping_since: BTreeMap<NodeId, Millis>,
    /// When this node last learned of a departure that may have left requests unanswered. A metadata snapshot may hide one.
    unclean_at: Option<Millis>,
}

impl Departures {
    /// Call before `record` is applied to `image`.
    pub(crate) fn observe(&mut self, now: Millis, image: &Image, session_timeout_ms: Millis, record: &MetadataRecord) {
        match record {
            MetadataRecord::BrokerChange(change) => {
                let Some(broker) = image.broker(change.broker_id) else { return };
                if change.in_controlled_shutdown > 0 {
                    self.stopping_since.insert(broker.id, now);
                }
                if change.fenced > 0 && !broker.fenced {
                    // A stopping broker asks to be fenced at once. If its session ends first, it was lost meanwhile.
                    let since = self.stopping_since.remove(&broker.id);
                    let is_late = since.is_some_and(|since| now - since > session_timeout_ms / 2);
                    if is_late || (since.is_none() && !broker.shutting_down) {
                        self.unclean_at = Some(now);
                    }
                }
            }
            MetadataRecord::RegisterBroker(registration) => {
                let Some(broker) = image.broker(registration.broker_id) else { return };
                let has_stopped_cleanly = broker.fenced && broker.shutting_down;
                if broker.epoch != registration.broker_epoch && !has_stopped_cleanly {
                    self.stopping_since.remove(&broker.id);
                    self.unclean_at = Some(now);
                }
            }
            MetadataRecord::PartitionChange(change) => {
                if let Some(replicas) = &change.replicas
                    && let Some(known) = image.partition(change.topic_id, change.partition_id)
                    && known.replicas.iter().any(|id| !replicas.contains(id))
                {
                    self.unclean_at = Some(now);
                }
            }
            _ => {}
        }
    }

    pub(crate) fn observe_snapshot(&mut self, now: Millis) {
        self.unclean_at = Some(now);
    }

    pub(crate) fn has_unclean_since(&self, since: Millis) -> bool {
        self.unclean_at.is_some_and(|at| at >= since)
    }
}
