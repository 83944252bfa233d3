//! [`Departures`]: how the brokers have left the cluster.
//!
//! A broker that stops cleanly answers its requests or closes their connections. One that is lost may leave its clients
//! waiting until their requests time out.

use crate::meta::{Image, MetadataRecord};
use crate::types::{Millis, NodeId};
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(crate) struct Departures {
    /// When each broker began its controlled shutdown.
    stopping_since: BTreeMap<NodeId, Millis>,
    /// When this node last learned that each broker was lost.
    lost_at: BTreeMap<NodeId, Millis>,
    /// When a metadata snapshot last replaced records that this node has not seen.
    skipped_at: Option<Millis>,
}

impl Departures {
    /// Call before `record` is applied to `image`.
    pub fn observe(&mut self, now: Millis, image: &Image, session_timeout_ms: Millis, record: &MetadataRecord) {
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
                        self.lost_at.insert(broker.id, now);
                    }
                }
            }
            MetadataRecord::RegisterBroker(registration) => {
                let Some(broker) = image.broker(registration.broker_id) else { return };
                let has_stopped_cleanly = broker.fenced && broker.shutting_down;
                if broker.epoch != registration.broker_epoch && !has_stopped_cleanly {
                    self.stopping_since.remove(&broker.id);
                    self.lost_at.insert(broker.id, now);
                }
            }
            _ => {}
        }
    }

    pub fn observe_snapshot(&mut self, now: Millis) {
        self.skipped_at = Some(now);
    }

    pub fn may_be_lost_since(&self, broker: NodeId, since: Millis) -> bool {
        self.lost_at.get(&broker).copied().max(self.skipped_at).is_some_and(|at| at >= since)
    }
}
