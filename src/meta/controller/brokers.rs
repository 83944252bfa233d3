//! Broker lifecycle: registration, heartbeats, fencing, controlled shutdown and unregistration.
//!
//! A broker is fenced from its registration until its first heartbeat after replaying that registration. It is fenced
//! again when its session times out, until it has replayed the fencing record. A fenced broker leads no partition and
//! is in no ISR (KIP-841), except as the last ISR member.
//!
//! Before a restarted broker serves requests, every partition that it led gets a new leader epoch. The exception is a
//! single-replica partition after a clean shutdown, because no other broker can have led it.
//!
//! After an unclean shutdown a broker may have lost unflushed data, so it is removed from the ISR and ELR (KIP-966). It
//! stays eligible if records were flushed before acknowledgement and its log directories are all present.

use super::Controller;
use super::command::{Heartbeat, Refusal, Registration, Reply};
use super::elect::{self, PartitionChangeBuilder};
use super::replication_policy::ReplicationPolicy;
use crate::error::ErrorCode;
use crate::event::{DisconnectReason, Level};
use crate::log_message::LogMessage;
use crate::meta::image::{BrokerImage, PartitionImage, TopicImage};
use crate::meta::topic_usage::LOST_USAGE_FEATURE;
use crate::meta::{MetadataRecord, NO_LEADER, directory};
use crate::planted::Flaw;
use crate::types::{Millis, NodeId, Offset, Partition, Uuid};
use std::collections::BTreeSet;

/// How long a broker has to reconnect after losing its connection before it is fenced.
const RECONNECT_GRACE_MS: i64 = 500;
/// If a session expiry is handled this late, the controller itself was paused and may have unread heartbeats.
const PAUSE_THRESHOLD_MS: i64 = 1_000;

/// In-memory heartbeat state of a broker. It is not written to the metadata log.
#[derive(Clone, Copy, Debug)]
pub(super) struct Session {
    epoch: i64,
    last_contact: Millis,
    /// Whether this controller has heard from the broker, as opposed to inheriting the session on activation.
    confirmed: bool,
    /// Reconnect deadline after a lost connection. A heartbeat clears it.
    reconnect_deadline: Option<Millis>,
    /// Its port refuses connections.
    is_refusing: bool,
    /// The metadata offset that the broker must reach to see that it is fenced (on registration or session expiry) and
    /// which brokers took over its leaderships. `None` until those records are committed.
    fenced_below: Option<Offset>,
    /// Like `fenced_below`, for a controlled shutdown.
    stopping_below: Option<Offset>,
    /// The broker has replayed all metadata below this offset.
    caught_up: Offset,
    /// When the broker was unfenced, or this controller took over.
    pub serving_since: Millis,
}

/// Why a broker is removed from leaderships and ISRs.
#[derive(Clone, Copy, Debug)]
enum RemovalReason<'a> {
    /// Its session expired, or it is fenced or unregistered without a shutdown.
    Fenced,
    /// It is in controlled shutdown.
    ControlledShutdown,
    /// It registers again after a clean shutdown.
    CleanRestart(&'a Registration),
    /// It registers again after an unclean shutdown. The previous registration, if any, determines which data survived.
    UncleanRestart(Option<&'a BrokerImage>, &'a Registration),
}

impl Controller {
    pub(super) fn begin_sessions(&mut self, now: Millis, end: Offset) {
        let session = |broker: &BrokerImage| Session {
            epoch: broker.epoch,
            last_contact: now,
            confirmed: false,
            reconnect_deadline: None,
            is_refusing: false,
            fenced_below: Some(end),
            stopping_below: Some(end),
            caught_up: 0,
            serving_since: now,
        };
        self.sessions = self.state.brokers().map(|broker| (broker.id, session(broker))).collect();
    }

    pub(super) fn extend_sessions(&mut self, now: Millis, ms: Millis) {
        for session in self.sessions.values_mut() {
            session.last_contact = session.last_contact.saturating_add(ms).min(now);
            if let Some(at) = &mut session.reconnect_deadline {
                *at = at.saturating_add(ms).min(now.saturating_add(RECONNECT_GRACE_MS));
            }
        }
    }

    fn expires(&self, session: &Session) -> Millis {
        let silent = session.last_contact.saturating_add(self.settings.cluster.broker_session_timeout_ms.max(1));
        session.reconnect_deadline.map_or(silent, |reconnect| reconnect.min(silent))
    }

    /// Sessions of unfenced brokers.
    fn live_sessions(&self) -> impl Iterator<Item = (NodeId, &Session)> {
        let live = |id: &NodeId| self.state.broker(*id).is_some_and(|broker| !broker.fenced);
        self.sessions.iter().filter(move |(id, _)| live(id)).map(|(id, session)| (*id, session))
    }

    /// Sessions that can time out. The session of the controller's own broker does not, once that broker has made
    /// contact or if the node is standalone and no other node could take over.
    fn expirable_sessions(&self) -> impl Iterator<Item = (NodeId, &Session)> {
        let is_standalone = !self.settings.cluster.is_cluster();
        self.live_sessions().filter(move |(id, session)| *id != self.node || (!session.confirmed && !is_standalone))
    }

    pub(super) fn session_deadline(&self) -> Option<Millis> {
        self.expirable_sessions().map(|(_, session)| self.expires(session)).min()
    }

    /// Whether a session has just timed out, and all other brokers are silent too. This node is more likely at fault.
    pub(crate) fn is_unreached(&self, now: Millis) -> bool {
        let timeout_ms = self.settings.cluster.broker_session_timeout_ms;
        let others = self.live_sessions().filter(|(id, _)| *id != self.node);
        let silences: Vec<Millis> = others.map(|(_, session)| now.saturating_sub(session.last_contact)).collect();
        silences.len() > 1
            && silences.iter().all(|ms| (timeout_ms / 2..=timeout_ms + PAUSE_THRESHOLD_MS).contains(ms))
            && silences.iter().any(|ms| *ms >= timeout_ms)
    }

    /// Whether another broker has made contact since this controller took over.
    pub(crate) fn was_reached(&self) -> bool {
        self.sessions.iter().any(|(id, session)| *id != self.node && session.confirmed)
    }

    /// Fences brokers whose sessions have expired.
    pub(super) fn expire_sessions(&mut self, now: Millis) {
        let Some(earliest) = self.session_deadline().filter(|at| *at <= now) else { return };
        if now.saturating_sub(earliest) > PAUSE_THRESHOLD_MS {
            // This process was paused, possibly along with the others, so their heartbeats may still be unread.
            for session in self.sessions.values_mut() {
                let fence_at = session.reconnect_deadline.map(|_| now.saturating_add(RECONNECT_GRACE_MS));
                session.last_contact = now;
                session.reconnect_deadline = fence_at;
            }
            return;
        }
        let silent = |session: &Session| self.expires(session) <= now;
        let ended: Vec<(NodeId, Session)> = self
            .expirable_sessions()
            .filter(|(_, session)| silent(session))
            .map(|(id, session)| (id, *session))
            .collect();
        for (id, session) in ended {
            let why = match session.reconnect_deadline {
                Some(reconnect) if reconnect <= now => "it disconnected and did not reconnect".to_owned(),
                _ => format!("no heartbeat for {} ms", now.saturating_sub(session.last_contact)),
            };
            // When a whole cluster restarts, the last brokers to stop have no quorum that could fence them.
            let is_expected = (self.elected_at_startup && !session.confirmed)
                || self.state.broker(id).is_some_and(|broker| broker.shutting_down);
            let message = LogMessage::new("fencing an unresponsive broker").field("broker", id).field("reason", why);
            self.log(if is_expected { Level::Info } else { Level::Warn }, message.finish());
            let records = self.fence(id, RemovalReason::Fenced);
            self.apply(records);
        }
    }

    /// Records that the broker's connection was lost, or that connecting to it was refused.
    pub fn broker_gone(&mut self, now: Millis, id: NodeId, reason: DisconnectReason) {
        let Some(session) = self.sessions.get_mut(&id) else { return };
        // Repeated reports do not extend the deadline.
        session.reconnect_deadline.get_or_insert(now.saturating_add(RECONNECT_GRACE_MS));
        session.is_refusing |= reason == DisconnectReason::Refused;
        self.expire_refusing_sessions(now);
    }

    /// Ends the grace of brokers that refuse connections. A new controller first waits for the others' heartbeats, which
    /// say whether a successor has crashed.
    fn expire_refusing_sessions(&mut self, now: Millis) {
        if self.live_sessions().all(|(_, session)| session.confirmed || session.is_refusing) {
            for session in self.sessions.values_mut().filter(|session| session.is_refusing) {
                session.reconnect_deadline = session.reconnect_deadline.map(|at| at.min(now));
            }
        }
    }

    /// Records the end offset of a committed batch: a broker that reaches `end` has seen `record`.
    pub(super) fn on_record_committed(&mut self, record: &MetadataRecord, end: Offset) {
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

    pub(super) fn decide_register(&mut self, now: Millis, registration: Registration) -> (Vec<MetadataRecord>, Reply) {
        let id = registration.id;
        let before = self.state.broker(id).cloned();
        if let Some(before) = &before {
            if before.incarnation == registration.incarnation {
                return (
                    self.update_reloaded_defaults(before.clone(), &registration),
                    Reply::Registered { epoch: before.epoch },
                );
            }
            if self.has_recent_heartbeat(id) && before.is_active() {
                let message = "Another broker is registered with that broker id. If the broker was recently restarted \
                               this should self-resolve once the heartbeat manager expires the broker's session.";
                return (Vec::new(), Reply::Refused(Refusal::new(ErrorCode::DuplicateBrokerRegistration, message)));
            }
        }
        if let Err(refusal) = self.check_feature_support(&registration) {
            return (Vec::new(), Reply::Refused(refusal));
        }
        let epoch = self.state.last_broker_epoch() + 1;
        let clean = before.as_ref().is_some_and(|before| before.epoch == registration.previous_epoch);
        let leave = if clean {
            RemovalReason::CleanRestart(&registration)
        } else {
            RemovalReason::UncleanRestart(before.as_ref(), &registration)
        };
        let mut records =
            if Flaw::OldEpochResumed.is_planted() { Vec::new() } else { self.remove_from_partitions(id, leave) };
        records.splice(
            ..0,
            self.pin_retention(&registration).into_iter().chain([MetadataRecord::register(&registration, epoch)]),
        );
        if !clean || registration.features.iter().any(|(name, ..)| name == LOST_USAGE_FEATURE) {
            records.extend(self.usage_gaps_of(id));
        }
        let session = Session {
            epoch,
            last_contact: now,
            confirmed: true,
            reconnect_deadline: None,
            is_refusing: false,
            fenced_below: None,
            stopping_below: None,
            caught_up: 0,
            serving_since: now,
        };
        self.sessions.insert(id, session);
        self.elections.forget_log_ends(id);
        (records, Reply::Registered { epoch })
    }

    pub(super) fn decide_heartbeat(&mut self, now: Millis, heartbeat: Heartbeat) -> (Vec<MetadataRecord>, Reply) {
        let Heartbeat { id, epoch, caught_up, want_fence, want_shutdown, offline_dirs, log_ends } = heartbeat;
        let broker = match self.check_broker_epoch(id, epoch) {
            Ok(broker) => broker.clone(),
            Err(refusal) => return (Vec::new(), Reply::Refused(refusal)),
        };
        let has_log_ends = !log_ends.is_empty();
        if has_log_ends && !broker.fenced {
            self.log_election_waits(now, id);
        }
        let may_allow_election = self.elections.set_log_ends(id, log_ends);
        let session = self.sessions.get_or_insert_with(id, || Session {
            epoch,
            last_contact: now,
            confirmed: true,
            reconnect_deadline: None,
            is_refusing: false,
            fenced_below: Some(0),
            stopping_below: Some(0),
            caught_up,
            serving_since: now,
        });
        if broker.fenced {
            session.serving_since = now;
        }
        let is_first = !std::mem::replace(&mut session.confirmed, true);
        session.last_contact = now;
        session.reconnect_deadline = None;
        session.is_refusing = false;
        session.caught_up = session.caught_up.max(caught_up);
        let session = *session;
        if is_first {
            self.expire_refusing_sessions(now);
        }
        let has_seen_registration = session.fenced_below.is_some_and(|below| session.caught_up >= below);
        let moved = self.directories_failed(id, &offline_dirs);
        if !moved.is_empty() {
            // Any other state change depends on these records, so it waits for the next heartbeat.
            return (
                moved,
                Reply::Heartbeat { caught_up: has_seen_registration, fenced: broker.fenced, should_shutdown: false },
            );
        }
        let (records, fenced, should_shutdown) = if broker.fenced {
            match (want_shutdown, want_fence || !has_seen_registration) {
                (true, _) => (Vec::new(), true, true),
                (false, true) => (Vec::new(), true, false),
                (false, false) => (self.unfence(id, epoch), false, false),
            }
        } else if want_fence {
            let leave = if want_shutdown { RemovalReason::ControlledShutdown } else { RemovalReason::Fenced };
            (self.fence(id, leave), true, want_shutdown)
        } else if broker.shutting_down {
            if self.all_caught_up_to(session.stopping_below) {
                (self.fence(id, RemovalReason::ControlledShutdown), true, true)
            } else {
                (Vec::new(), false, false)
            }
        } else if want_shutdown {
            let moves = self.remove_from_partitions(id, RemovalReason::ControlledShutdown);
            if moves.is_empty() {
                (self.fence(id, RemovalReason::ControlledShutdown), true, true)
            } else {
                let mut records = vec![MetadataRecord::shutting_down(id, epoch)];
                records.extend(moves);
                (records, false, false)
            }
        } else if may_allow_election {
            let mut records = self.elect_leaderless_of(id);
            records.extend(has_log_ends.then(|| self.remove_crashed_follower(id)).into_iter().flatten());
            (records, false, false)
        } else {
            (Vec::new(), false, false)
        };
        (records, Reply::Heartbeat { caught_up: has_seen_registration, fenced, should_shutdown })
    }

    pub(super) fn decide_unregister(&mut self, id: NodeId) -> (Vec<MetadataRecord>, Reply) {
        let Some(epoch) = self.state.broker(id).map(|broker| broker.epoch) else {
            let message = format!("Broker ID {id} is not currently registered");
            return (Vec::new(), Reply::Refused(Refusal::new(ErrorCode::BrokerIdNotRegistered, message)));
        };
        let mut records = self.remove_from_partitions(id, RemovalReason::Fenced);
        records.push(MetadataRecord::unregister(id, epoch));
        records.extend(self.usage_gaps_of(id));
        records.extend(self.state.tables().demotions.delete(id));
        records.extend(self.state.tables().dir_epochs.delete(id));
        self.sessions.remove(&id);
        (records, Reply::Done)
    }

    fn fence(&mut self, id: NodeId, leave: RemovalReason<'_>) -> Vec<MetadataRecord> {
        let Some(epoch) = self.state.broker(id).map(|broker| broker.epoch) else { return Vec::new() };
        if let Some(session) = self.sessions.get_mut(&id) {
            session.fenced_below = None;
        }
        let mut records = vec![MetadataRecord::fence(id, epoch)];
        records.extend(self.remove_from_partitions(id, leave));
        records
    }

    fn unfence(&mut self, id: NodeId, epoch: i64) -> Vec<MetadataRecord> {
        let mut records = vec![MetadataRecord::unfence(id, epoch)];
        records.extend(self.elect_leaderless_of(id));
        records
    }

    /// Whether broker `id` has sent a heartbeat since broker `other` began to serve.
    pub(super) fn has_outlived_start_of(&self, id: NodeId, other: NodeId) -> bool {
        let sessions = self.sessions.get(&id).zip(self.sessions.get(&other));
        sessions.is_some_and(|(own, other)| own.confirmed && own.last_contact > other.serving_since)
    }

    /// Logs which brokers the elections wait for, once a broker with a candidate's log has waited longer than is usual.
    fn log_election_waits(&mut self, now: Millis, id: NodeId) {
        let usual_ms = self.settings.cluster.broker_session_timeout_ms;
        if self.sessions.get(&id).is_some_and(|session| now - session.serving_since >= usual_ms) {
            for wait in self.elections.take_new_waits(self.state.election_waits()) {
                self.log(Level::Warn, format!("{} (hint: {})", wait.cause, wait.hint));
            }
        }
    }

    /// Tries to elect leaders for the leaderless partitions of a broker that is active or about to be.
    fn elect_leaderless_of(&mut self, id: NodeId) -> Vec<MetadataRecord> {
        elect::change_where(self, &|_, p| p.leader == NO_LEADER && p.replicas.contains(&id), |_, _| {}, Some(id))
    }

    /// Ends the ISR membership that a crashed replica has kept, once the leader turns out to be alive. The replica proves
    /// its log by catching up.
    fn remove_crashed_follower(&mut self, id: NodeId) -> Vec<MetadataRecord> {
        let ends = self.elections.log_ends(id).cloned().unwrap_or_default();
        let leaders = self.available_brokers(id);
        let is_crashed_follower = |topic: &TopicImage, index: Partition, p: &PartitionImage| {
            p.isr.contains(&id) && leaders.contains(&p.leader) && ends.contains_key(&(topic.id, index))
        };
        elect::change_without(
            self,
            &is_crashed_follower,
            |change, _| change.isr.retain(|member| *member != id),
            None,
            Some(id),
        )
    }

    /// The other brokers that are unfenced and send heartbeats.
    fn available_brokers(&self, but: NodeId) -> Vec<NodeId> {
        let others = self.sessions.keys().copied().filter(|id| *id != but);
        others.filter(|id| self.has_recent_heartbeat(*id) && self.is_active_broker(*id)).collect()
    }

    /// Whether every active broker has replayed the metadata up to `below` and so knows the new leaders.
    fn all_caught_up_to(&self, below: Option<Offset>) -> bool {
        let Some(below) = below else { return false };
        let serves = |id: NodeId| self.state.broker(id).is_some_and(BrokerImage::is_active);
        self.live_sessions().all(|(id, session)| !serves(id) || session.caught_up >= below)
    }

    /// Whether the broker has recently sent a heartbeat to this controller.
    pub(super) fn has_recent_heartbeat(&self, id: NodeId) -> bool {
        let is_live = |s: &Session| s.confirmed && s.reconnect_deadline.is_none() && self.expires(s) > self.now;
        self.sessions.get(&id).is_some_and(is_live)
    }

    /// Removes a broker from its leaderships and ISRs.
    fn remove_from_partitions(&mut self, id: NodeId, leave: RemovalReason<'_>) -> Vec<MetadataRecord> {
        let mut records = self.update_single_replica_partitions(id, leave);
        let crashed = matches!(leave, RemovalReason::UncleanRestart(..));
        let commit_sets = self.state.commit_sets_of(id).filter(|_| crashed).collect::<BTreeSet<_>>();
        let is_affected = |topic: &TopicImage, index: Partition, p: &PartitionImage| {
            let is_trusted = p.elr.contains(&id) || commit_sets.contains(&(topic.id, index));
            let counted = p.leader == id || p.isr.contains(&id) || (crashed && is_trusted);
            counted && (p.replicas != [id] || matches!(leave, RemovalReason::Fenced))
        };
        let available = self.available_brokers(id);
        let offers = self.stop_offers.remove(&id).unwrap_or_default();
        let alter = |change: &mut PartitionChangeBuilder<'_>, rules: &ReplicationPolicy| {
            let records = match leave {
                RemovalReason::UncleanRestart(before, registration) => {
                    acknowledged_records(before, registration, rules, change.directory(id))
                }
                RemovalReason::Fenced | RemovalReason::ControlledShutdown | RemovalReason::CleanRestart(_) => {
                    Acknowledged::Kept
                }
            };
            let lost = records != Acknowledged::Kept;
            change.lost = lost.then_some(id);
            change.may_return = records == Acknowledged::InMissingDirectory;
            change.offer = offers.get(&change.partition()).cloned();
            // All replicas may have crashed together. They stay in the ISR until an election has compared their logs.
            let is_sound = |other: &NodeId| available.contains(other) && !change.has_crashed(*other);
            let keeps_isr_membership = crashed && !lost && !change.isr.iter().any(is_sound);
            if lost || (change.isr != [id] && !keeps_isr_membership) {
                change.isr.retain(|member| *member != id);
            }
        };
        records.extend(elect::change_without(self, &is_affected, alter, None, Some(id)));
        records
    }

    /// Handles single-replica partitions. They keep their leader across a clean shutdown and need a new leader epoch
    /// after an unclean one. They have no leader while their log directory is missing.
    fn update_single_replica_partitions(&self, id: NodeId, leave: RemovalReason<'_>) -> Vec<MetadataRecord> {
        let (crashed, registration) = match leave {
            RemovalReason::UncleanRestart(_, registration) => (true, registration),
            RemovalReason::CleanRestart(registration) => (false, registration),
            RemovalReason::Fenced | RemovalReason::ControlledShutdown => return Vec::new(),
        };
        let mut records = Vec::new();
        for topic in self.state.topics() {
            for (index, p) in topic.partitions.iter().enumerate() {
                let is_online = directory::is_online(p.directory(id), &registration.log_dirs);
                if p.leader == id && p.replicas == [id] && (crashed || !is_online) {
                    let leader = if is_online { id } else { NO_LEADER };
                    records.push(MetadataRecord::new_leader(topic.id, index as Partition, leader));
                }
            }
        }
        records
    }
}

/// What has become of the records that a replica has acknowledged.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Acknowledged {
    Kept,
    /// They return if the disk does.
    InMissingDirectory,
    MayBeLost,
}

/// A crashed broker still has the records if they were flushed, and the log directory is the same.
fn acknowledged_records(
    before: Option<&BrokerImage>,
    registration: &Registration,
    rules: &ReplicationPolicy,
    dir: Uuid,
) -> Acknowledged {
    let were_flushed =
        |before: &&BrokerImage| rules.flushed_before_ack(before) || Flaw::UncleanStopTrusted.is_planted();
    let Some(before) = before.filter(were_flushed) else { return Acknowledged::MayBeLost };
    let is_online = |dir: &Uuid| registration.log_dirs.contains(dir);
    match directory::is_known(dir) {
        true if is_online(&dir) => Acknowledged::Kept,
        true => Acknowledged::InMissingDirectory,
        false if !before.log_dirs.is_empty() && before.log_dirs.iter().all(is_online) => Acknowledged::Kept,
        false => Acknowledged::MayBeLost,
    }
}
