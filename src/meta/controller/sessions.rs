//! [`BrokerSessions`]: which brokers send heartbeats to this controller, and how much metadata each has replayed.
//!
//! Sessions exist only in memory, so a new controller gives every registered broker a full session timeout. A session
//! expires after that time without a heartbeat, or sooner if the broker's connection is lost and does not return. Time in
//! which the controller itself could not answer does not count. The decisions that follow from a session, such as fencing,
//! are in `state_machine/brokers.rs`.

use super::ControllerContext;
use super::handover::StopOffers;
use crate::{BrokerImage, Image, MetadataRecord};
use kq_base::collections::SmallMap;
use kq_base::event::DisconnectReason;
use kq_base::types::{Millis, NodeId, Offset};
use kq_config::BrokerSettings;

/// How long a broker has to reconnect after losing its connection before it is fenced.
const RECONNECT_GRACE_MS: i64 = 500;
/// If a session expiry is handled this late, the controller itself was paused and may have unread heartbeats.
const PAUSE_THRESHOLD_MS: i64 = 1_000;

#[derive(Debug, Default)]
pub(super) struct BrokerSessions {
    sessions: SmallMap<NodeId, Session>,
    /// From each broker's last heartbeat.
    stop_offers: SmallMap<NodeId, StopOffers>,
    /// This node was still starting when it became the controller, as after a restart of the whole cluster.
    elected_at_startup: bool,
}

#[derive(Clone, Copy, Debug)]
struct Session {
    epoch: i64,
    last_contact: Millis,
    /// Whether the broker has contacted this controller, as opposed to a session that was inherited on activation.
    confirmed: bool,
    /// Reconnect deadline after a lost connection. A heartbeat clears it.
    reconnect_deadline: Option<Millis>,
    /// The broker's port refuses connections.
    is_refusing: bool,
    /// The metadata offset that the broker must reach to see that it is fenced (on registration or session expiry) and
    /// which brokers took over its leaderships. `None` until those records are committed.
    fenced_below: Option<Offset>,
    /// Like `fenced_below`, for a controlled shutdown.
    stopping_below: Option<Offset>,
    /// The broker has replayed all metadata below this offset.
    caught_up: Offset,
    /// When the broker was unfenced, or this controller took over.
    serving_since: Millis,
}

/// A broker whose session has expired.
pub(super) struct ExpiredSession {
    pub id: NodeId,
    /// For the log message.
    pub reason: String,
    /// When a whole cluster restarts, the last brokers to stop have no quorum that could fence them.
    pub is_from_cluster_restart: bool,
}

impl Session {
    /// `below` is the metadata offset that the broker must reach to have seen its own state, if that is committed.
    fn new(epoch: i64, now: Millis, below: Option<Offset>) -> Session {
        Session {
            epoch,
            last_contact: now,
            confirmed: true,
            reconnect_deadline: None,
            is_refusing: false,
            fenced_below: below,
            stopping_below: below,
            caught_up: 0,
            serving_since: now,
        }
    }

    fn expires_at(&self, settings: &BrokerSettings) -> Millis {
        let timeout_at = self.last_contact.saturating_add(settings.cluster.broker_session_timeout_ms.max(1));
        self.reconnect_deadline.map_or(timeout_at, |reconnect| reconnect.min(timeout_at))
    }
}

impl BrokerSessions {
    /// Inherits a session for each broker of `image`, which is the metadata committed below `end`.
    pub(crate) fn activate(&mut self, image: &Image, now: Millis, end: Offset) {
        let inherited =
            |broker: &BrokerImage| Session { confirmed: false, ..Session::new(broker.epoch, now, Some(end)) };
        self.sessions = image.brokers().map(|broker| (broker.id, inherited(broker))).collect();
    }

    pub(crate) fn set_elected_at_startup(&mut self, is_starting: bool) {
        self.elected_at_startup = is_starting;
    }

    pub(crate) fn deactivate(&mut self) {
        self.sessions.clear();
        self.stop_offers.clear();
    }

    pub(crate) fn register(&mut self, now: Millis, id: NodeId, epoch: i64) {
        self.sessions.insert(id, Session::new(epoch, now, None));
    }

    pub(crate) fn unregister(&mut self, id: NodeId) {
        self.sessions.remove(&id);
    }

    /// Renews a broker's session. Returns whether the broker has replayed the record that last fenced it.
    pub(crate) fn on_heartbeat(&mut self, image: &Image, now: Millis, broker: &BrokerImage, caught_up: Offset) -> bool {
        let new_session = || Session { caught_up, ..Session::new(broker.epoch, now, Some(0)) };
        let session = self.sessions.get_or_insert_with(broker.id, new_session);
        if broker.fenced {
            session.serving_since = now;
        }
        let is_first = !std::mem::replace(&mut session.confirmed, true);
        session.last_contact = now;
        session.reconnect_deadline = None;
        session.is_refusing = false;
        session.caught_up = session.caught_up.max(caught_up);
        let has_seen_fencing = session.fenced_below.is_some_and(|below| session.caught_up >= below);

        if is_first {
            self.expire_refusing(image, now);
        }
        has_seen_fencing
    }

    /// Records that the broker's connection was lost, or that connecting to it was refused.
    pub(crate) fn on_disconnect(&mut self, image: &Image, now: Millis, id: NodeId, reason: DisconnectReason) {
        let Some(session) = self.sessions.get_mut(&id) else { return };
        // Repeated reports do not extend the deadline.
        session.reconnect_deadline.get_or_insert(now.saturating_add(RECONNECT_GRACE_MS));
        session.is_refusing |= reason == DisconnectReason::Refused;
        self.expire_refusing(image, now);
    }

    /// Keeps a broker from being unfenced until it has replayed its new fencing record.
    pub(crate) fn on_fenced(&mut self, id: NodeId) {
        if let Some(session) = self.sessions.get_mut(&id) {
            session.fenced_below = None;
        }
    }

    /// Records the end offset of a committed batch: a broker that reaches `end` has seen `record`.
    pub(crate) fn on_record_committed(&mut self, record: &MetadataRecord, end: Offset) {
        let (id, epoch) = match record {
            MetadataRecord::RegisterBroker(r) if r.fenced => (r.broker_id, r.broker_epoch),
            MetadataRecord::BrokerChange(r) if r.in_controlled_shutdown > 0 || r.fenced > 0 => {
                (r.broker_id, r.broker_epoch)
            }
            _ => return,
        };
        let Some(session) = self.sessions.get_mut(&id).filter(|session| session.epoch == epoch) else { return };
        match record {
            MetadataRecord::BrokerChange(r) if r.in_controlled_shutdown > 0 => session.stopping_below = Some(end),
            _ => session.fenced_below = Some(end),
        }
    }

    /// Keeps the last `ms` from counting towards any expiry.
    pub(crate) fn extend(&mut self, now: Millis, ms: Millis) {
        for session in self.sessions.values_mut() {
            session.last_contact = session.last_contact.saturating_add(ms).min(now);
            if let Some(at) = &mut session.reconnect_deadline {
                *at = at.saturating_add(ms).min(now.saturating_add(RECONNECT_GRACE_MS));
            }
        }
    }

    /// Restarts all timeouts, and returns true, if `deadline` passed so long ago that this process must have been paused.
    /// The brokers may have been paused along with it, or their heartbeats may still be unread.
    pub(crate) fn restart_if_paused(&mut self, now: Millis, deadline: Millis) -> bool {
        if now.saturating_sub(deadline) <= PAUSE_THRESHOLD_MS {
            return false;
        }
        for session in self.sessions.values_mut() {
            session.last_contact = now;
            session.reconnect_deadline = session.reconnect_deadline.map(|_| now.saturating_add(RECONNECT_GRACE_MS));
        }
        true
    }

    pub(crate) fn set_stop_offers(&mut self, id: NodeId, offers: StopOffers) {
        self.stop_offers.insert(id, offers);
    }

    pub(crate) fn take_stop_offers(&mut self, id: NodeId) -> StopOffers {
        self.stop_offers.remove(&id).unwrap_or_default()
    }

    /// When the next session expires.
    pub(crate) fn deadline(&self, cx: &ControllerContext) -> Option<Millis> {
        self.expirable(cx).map(|(_, session)| session.expires_at(cx.settings())).min()
    }

    /// The unfenced brokers whose sessions have expired.
    pub(crate) fn expired(&self, cx: &ControllerContext) -> Vec<ExpiredSession> {
        let now = cx.now();
        let mut expired = Vec::new();
        for (id, session) in self.expirable(cx).filter(|(_, session)| session.expires_at(cx.settings()) <= now) {
            let reason = match session.reconnect_deadline {
                Some(reconnect) if reconnect <= now => "it disconnected and did not reconnect".to_owned(),
                _ => format!("no heartbeat for {} ms", now.saturating_sub(session.last_contact)),
            };
            let is_from_cluster_restart = self.elected_at_startup && !session.confirmed;
            expired.push(ExpiredSession { id, reason, is_from_cluster_restart });
        }
        expired
    }

    /// Whether a session has just timed out, and no other broker sends heartbeats either. The fault is then more likely
    /// this node's.
    pub(crate) fn is_isolated(&self, cx: &ControllerContext, now: Millis) -> bool {
        let timeout_ms = cx.settings().cluster.broker_session_timeout_ms;
        let others = self.unfenced(cx.image()).filter(|(id, _)| *id != cx.node());
        let ages_ms: Vec<Millis> = others.map(|(_, session)| now.saturating_sub(session.last_contact)).collect();
        ages_ms.len() > 1
            && ages_ms.iter().all(|ms| (timeout_ms / 2..=timeout_ms + PAUSE_THRESHOLD_MS).contains(ms))
            && ages_ms.iter().any(|ms| *ms >= timeout_ms)
    }

    /// Whether a broker other than `node` has made contact since this controller took over.
    pub(crate) fn has_contact_besides(&self, node: NodeId) -> bool {
        self.sessions.iter().any(|(id, session)| *id != node && session.confirmed)
    }

    /// Whether the broker has recently sent a heartbeat to this controller.
    pub(crate) fn has_recent_heartbeat(&self, cx: &ControllerContext, id: NodeId) -> bool {
        self.sessions.get(&id).is_some_and(|session| {
            session.confirmed && session.reconnect_deadline.is_none() && session.expires_at(cx.settings()) > cx.now()
        })
    }

    /// The brokers other than `except` that are unfenced and send heartbeats.
    pub(crate) fn available_brokers(&self, cx: &ControllerContext, except: NodeId) -> Vec<NodeId> {
        let others = self.sessions.keys().copied().filter(|id| *id != except);
        others.filter(|id| self.has_recent_heartbeat(cx, *id) && cx.is_active_broker(*id)).collect()
    }

    /// Whether broker `id` has sent a heartbeat since broker `other` began to serve.
    pub(crate) fn has_outlived_start_of(&self, id: NodeId, other: NodeId) -> bool {
        let sessions = self.sessions.get(&id).zip(self.sessions.get(&other));
        sessions.is_some_and(|(own, other)| own.confirmed && own.last_contact > other.serving_since)
    }

    /// Whether a broker has been unfenced under this controller for at least `ms`.
    pub(crate) fn has_served_for(&self, now: Millis, id: NodeId, ms: Millis) -> bool {
        self.sessions.get(&id).is_some_and(|session| now - session.serving_since >= ms)
    }

    /// For how long each broker has been unfenced under this controller.
    pub(crate) fn serving_ms(&self, now: Millis) -> Vec<(NodeId, Millis)> {
        self.sessions.iter().map(|(id, session)| (*id, now.saturating_sub(session.serving_since))).collect()
    }

    /// Whether every active broker has replayed the controlled shutdown of `stopping`, and so knows the new leaders.
    pub(crate) fn have_all_seen_shutdown(&self, image: &Image, stopping: NodeId) -> bool {
        let Some(below) = self.sessions.get(&stopping).and_then(|session| session.stopping_below) else { return false };
        let serves = |id: NodeId| image.broker(id).is_some_and(BrokerImage::is_active);
        self.unfenced(image).all(|(id, session)| !serves(id) || session.caught_up >= below)
    }

    /// Ends the grace period of brokers that refuse connections. A new controller first waits for the others' heartbeats,
    /// which say whether a successor has crashed.
    fn expire_refusing(&mut self, image: &Image, now: Millis) {
        if self.unfenced(image).all(|(_, session)| session.confirmed || session.is_refusing) {
            for session in self.sessions.values_mut().filter(|session| session.is_refusing) {
                session.reconnect_deadline = session.reconnect_deadline.map(|at| at.min(now));
            }
        }
    }

    fn unfenced<'a>(&'a self, image: &'a Image) -> impl Iterator<Item = (NodeId, &'a Session)> {
        let all = self.sessions.iter().map(|(id, session)| (*id, session));
        all.filter(move |(id, _)| image.broker(*id).is_some_and(|broker| !broker.fenced))
    }

    /// Sessions that can time out. The session of the controller's own broker does not, once that broker has made
    /// contact or if the node is standalone and no other node could take over.
    fn expirable<'a>(&'a self, cx: &'a ControllerContext) -> impl Iterator<Item = (NodeId, &'a Session)> {
        let is_standalone = !cx.settings().cluster.is_cluster();
        self.unfenced(cx.image())
            .filter(move |(id, session)| *id != cx.node() || (!session.confirmed && !is_standalone))
    }
}
