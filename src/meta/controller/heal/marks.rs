//! The operator's switches: the pause, and the marks of brokers that are down on purpose.

use super::status::Obstacle;
use crate::error::ErrorCode;
use crate::meta::backup_state::ClusterKey;
use crate::meta::healing::{HealingField, HealingState};
use crate::meta::rows::TableRow;
use crate::meta::{Controller, MetadataRecord, Refusal};
use crate::types::{Millis, NodeId};

const MARK_MS_MAX: Millis = 24 * 3_600_000;

impl Controller {
    pub(crate) fn decide_healing_pause(&mut self, is_paused: bool) -> Vec<MetadataRecord> {
        if self.stored_healing_state().is_paused == is_paused {
            return Vec::new();
        }
        self.wake_healer(self.now);
        vec![HealingState::record(ClusterKey, HealingField::Paused(is_paused))]
    }

    /// Keeps a broker's replicas in place until it is back, for at most `duration_ms`.
    pub(crate) fn decide_maintenance(
        &mut self,
        id: NodeId,
        duration_ms: Millis,
    ) -> Result<Vec<MetadataRecord>, Refusal> {
        if self.state.broker(id).is_none() {
            return Err(Refusal::new(ErrorCode::BrokerIdNotRegistered, format!("Broker {id} is not registered.")));
        }
        if self.healer.due_at.is_none() {
            return Ok(Vec::new());
        }
        let until = self.now.saturating_add(duration_ms.clamp(0, MARK_MS_MAX));
        self.healer.marked_at.insert(id, self.now);
        self.wake_healer(self.now);
        Ok(vec![mark(id, Some(until))])
    }

    pub(super) fn stored_healing_state(&self) -> &HealingState {
        self.state.tables().healing_state.get_or_default(&ClusterKey)
    }

    /// Why a broker that is down counts as being in maintenance.
    pub(super) fn maintenance(&self, id: NodeId) -> Option<Obstacle> {
        self.state.broker(id).filter(|broker| broker.fenced)?;
        if self.state.tables().demotions.get(&id).is_some_and(|demotion| demotion.is_manual) {
            return Some(Obstacle::Demoted);
        }
        let until = *self.stored_healing_state().maintenance.get(&id)?;
        (until > self.now).then_some(Obstacle::Maintenance(until))
    }

    /// Removes the marks that have expired, and those of brokers that are back.
    pub(super) fn expire_marks(&mut self) {
        let (now, state, session_ms) = (self.now, &self.state, self.settings.cluster.broker_session_timeout_ms);
        let is_down = |id: NodeId| state.broker(id).is_some_and(|broker| !broker.is_active());
        // A mark may arrive before its broker is fenced.
        self.healer.marked_at.retain(|id, at| !is_down(*id) && now - *at <= session_ms);
        let stored = self.stored_healing_state().maintenance.iter();
        let ended =
            stored.filter(|(id, until)| **until <= now || !(is_down(**id) || self.healer.marked_at.contains_key(*id)));
        let records = ended.map(|(id, _)| mark(*id, None)).collect();
        self.apply(records);
    }
}

fn mark(id: NodeId, until: Option<Millis>) -> MetadataRecord {
    HealingState::record(ClusterKey, HealingField::Maintenance((id, until)))
}
