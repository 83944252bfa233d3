//! An operator's controls: the pause, and the maintenance periods of brokers that are down on purpose.

use super::Healer;
use super::status::Obstacle;
use crate::backup_state::ClusterKey;
use crate::controller::ControllerContext;
use crate::healing::{HealingField, HealingState};
use crate::rows::TableRow;
use crate::{MetadataRecord, Refusal};
use kq_base::types::{ErrorCode, Millis, NodeId};

const MAINTENANCE_MS_MAX: Millis = 24 * 3_600_000;

impl Healer {
    pub fn decide_pause(&mut self, cx: &ControllerContext, is_paused: bool) -> Vec<MetadataRecord> {
        if stored_healing_state(cx).is_paused == is_paused {
            return Vec::new();
        }
        self.wake(cx, cx.now());
        vec![HealingState::record(ClusterKey, HealingField::Paused(is_paused))]
    }

    /// Keeps a broker's replicas in place until it is back, for at most `duration_ms`.
    pub fn decide_maintenance(
        &mut self,
        cx: &ControllerContext,
        id: NodeId,
        duration_ms: Millis,
    ) -> Result<Vec<MetadataRecord>, Refusal> {
        if cx.image().broker(id).is_none() {
            return Err(Refusal::new(ErrorCode::BrokerIdNotRegistered, format!("Broker {id} is not registered.")));
        }
        if self.due_at.is_none() {
            return Ok(Vec::new());
        }
        let until = cx.now().saturating_add(duration_ms.clamp(0, MAINTENANCE_MS_MAX));
        self.maintenance_since.insert(id, cx.now());
        self.wake(cx, cx.now());
        Ok(vec![maintenance_record(id, Some(until))])
    }

    /// Ends the maintenance periods that have expired, and those of brokers that are back.
    pub(super) fn expire_maintenance(&mut self, cx: &mut ControllerContext) {
        let now = cx.now();
        let state = cx.image();
        let session_ms = cx.settings().cluster.broker_session_timeout_ms;
        let is_down = |id: NodeId| state.broker(id).is_some_and(|broker| !broker.is_active());
        // Maintenance may begin before its broker is fenced.
        self.maintenance_since.retain(|id, at| !is_down(*id) && now - *at <= session_ms);
        let stored = stored_healing_state(cx).maintenance.iter();
        let ended =
            stored.filter(|(id, until)| **until <= now || !(is_down(**id) || self.maintenance_since.contains_key(*id)));
        let records = ended.map(|(id, _)| maintenance_record(*id, None)).collect();
        cx.apply(records);
    }
}

pub(super) fn stored_healing_state(cx: &ControllerContext) -> &HealingState {
    cx.image().tables().healing_state.get_or_default(&ClusterKey)
}

/// Why a broker that is down counts as being in maintenance.
pub(super) fn maintenance(cx: &ControllerContext, id: NodeId) -> Option<Obstacle> {
    cx.image().broker(id).filter(|broker| broker.fenced)?;
    if cx.image().tables().demotions.get(&id).is_some_and(|demotion| demotion.is_manual) {
        return Some(Obstacle::Demoted);
    }
    let until = *stored_healing_state(cx).maintenance.get(&id)?;
    (until > cx.now()).then_some(Obstacle::Maintenance(until))
}

fn maintenance_record(id: NodeId, until: Option<Millis>) -> MetadataRecord {
    HealingState::record(ClusterKey, HealingField::Maintenance((id, until)))
}
