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

use super::context::ControllerContext;
use crate::controller::command::{Heartbeat, Refusal, Registration, Reply};
use crate::controller::dirs::directories_failed;
use crate::controller::elect::{self, PartitionChangeBuilder};
use crate::controller::features::check_feature_support;
use crate::controller::guard_rails::pin_retention;
use crate::controller::replication_policy::{ReplicationPolicy, update_reloaded_defaults};
use crate::controller::sessions::ExpiredSession;
use crate::controller::topic_usage::usage_gaps_of;
use crate::image::{BrokerImage, Image, PartitionImage, TopicImage};
use crate::topic_usage::LOST_USAGE_FEATURE;
use crate::{MetadataRecord, NO_LEADER, directory};
use kq_base::event::Level;
use kq_base::monitoring::log_message::LogMessage;
use kq_base::simulation::Flaw;
use kq_base::types::{ErrorCode, NodeId, Partition, Uuid};
use std::collections::BTreeSet;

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

/// Fences brokers whose sessions have expired.
pub(super) fn fence_expired(cx: &mut ControllerContext) {
    let now = cx.now;
    let Some(deadline) = cx.sessions.deadline(cx).filter(|at| *at <= now) else { return };
    if cx.sessions.restart_if_paused(now, deadline) {
        return;
    }

    let expired = cx.sessions.expired(cx);
    for ExpiredSession { id, reason, is_from_cluster_restart } in expired {
        let is_expected = is_from_cluster_restart || cx.image().broker(id).is_some_and(|broker| broker.shutting_down);
        let message = LogMessage::new("fencing an unresponsive broker").field("broker", id).field("reason", reason);
        cx.log(if is_expected { Level::Info } else { Level::Warn }, message.finish());
        let records = fence(cx, id, RemovalReason::Fenced);
        cx.apply(records);
    }
}

pub(super) fn decide_register(cx: &mut ControllerContext, registration: Registration) -> (Vec<MetadataRecord>, Reply) {
    let id = registration.id;
    let before = cx.image().broker(id).cloned();
    if let Some(before) = &before {
        if before.incarnation == registration.incarnation {
            return (
                update_reloaded_defaults(cx, before.clone(), &registration),
                Reply::Registered { epoch: before.epoch },
            );
        }
        if cx.sessions.has_recent_heartbeat(cx, id) && before.is_active() {
            let message = "Another broker is registered with that broker id. If the broker was recently restarted \
                           this should self-resolve once the heartbeat manager expires the broker's session.";
            return (Vec::new(), Reply::Refused(Refusal::new(ErrorCode::DuplicateBrokerRegistration, message)));
        }
    }
    if let Err(refusal) = check_feature_support(cx.image(), &registration) {
        return (Vec::new(), Reply::Refused(refusal));
    }
    let epoch = cx.image().last_broker_epoch() + 1;
    let clean = before.as_ref().is_some_and(|before| before.epoch == registration.previous_epoch);
    let reason = if clean {
        RemovalReason::CleanRestart(&registration)
    } else {
        RemovalReason::UncleanRestart(before.as_ref(), &registration)
    };
    let mut records =
        if Flaw::OldEpochResumed.is_planted() { Vec::new() } else { remove_from_partitions(cx, id, reason) };
    records.splice(
        ..0,
        pin_retention(cx, &registration).into_iter().chain([MetadataRecord::register(&registration, epoch)]),
    );
    if !clean || registration.features.iter().any(|(name, ..)| name == LOST_USAGE_FEATURE) {
        records.extend(usage_gaps_of(cx, id));
    }
    cx.sessions.register(cx.now, id, epoch);
    cx.elections.forget_log_ends(id);
    (records, Reply::Registered { epoch })
}

pub(super) fn decide_heartbeat(cx: &mut ControllerContext, heartbeat: Heartbeat) -> (Vec<MetadataRecord>, Reply) {
    let Heartbeat { id, epoch, caught_up, want_fence, want_shutdown, offline_dirs, log_ends } = heartbeat;
    let broker = match cx.check_broker_epoch(id, epoch) {
        Ok(broker) => broker.clone(),
        Err(refusal) => return (Vec::new(), Reply::Refused(refusal)),
    };
    let has_log_ends = !log_ends.is_empty();
    if has_log_ends && !broker.fenced {
        log_election_waits(cx, id);
    }
    let may_allow_election = cx.elections.set_log_ends(id, log_ends);
    let has_seen_registration = cx.sessions.on_heartbeat(cx.metadata.image(), cx.now, &broker, caught_up);
    let moved = directories_failed(cx, id, &offline_dirs);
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
            (false, false) => (unfence(cx, id, epoch), false, false),
        }
    } else if want_fence {
        let reason = if want_shutdown { RemovalReason::ControlledShutdown } else { RemovalReason::Fenced };
        (fence(cx, id, reason), true, want_shutdown)
    } else if broker.shutting_down {
        if cx.sessions.have_all_seen_shutdown(cx.image(), id) {
            (fence(cx, id, RemovalReason::ControlledShutdown), true, true)
        } else {
            (Vec::new(), false, false)
        }
    } else if want_shutdown {
        let moves = remove_from_partitions(cx, id, RemovalReason::ControlledShutdown);
        if moves.is_empty() {
            (fence(cx, id, RemovalReason::ControlledShutdown), true, true)
        } else {
            let mut records = vec![MetadataRecord::shutting_down(id, epoch)];
            records.extend(moves);
            (records, false, false)
        }
    } else if may_allow_election {
        let mut records = elect_leaderless_of(cx, id);
        records.extend(has_log_ends.then(|| remove_crashed_follower(cx, id)).into_iter().flatten());
        (records, false, false)
    } else {
        (Vec::new(), false, false)
    };
    (records, Reply::Heartbeat { caught_up: has_seen_registration, fenced, should_shutdown })
}

pub(super) fn decide_unregister(cx: &mut ControllerContext, id: NodeId) -> (Vec<MetadataRecord>, Reply) {
    let Some(epoch) = cx.image().broker(id).map(|broker| broker.epoch) else {
        let message = format!("Broker ID {id} is not currently registered");
        return (Vec::new(), Reply::Refused(Refusal::new(ErrorCode::BrokerIdNotRegistered, message)));
    };
    let mut records = remove_from_partitions(cx, id, RemovalReason::Fenced);
    records.push(MetadataRecord::unregister(id, epoch));
    records.extend(usage_gaps_of(cx, id));
    records.extend(cx.image().tables().demotions.delete(id));
    records.extend(cx.image().tables().dir_epochs.delete(id));
    cx.sessions.unregister(id);
    (records, Reply::Done)
}

fn fence(cx: &mut ControllerContext, id: NodeId, reason: RemovalReason<'_>) -> Vec<MetadataRecord> {
    let Some(epoch) = cx.image().broker(id).map(|broker| broker.epoch) else { return Vec::new() };
    cx.sessions.on_fenced(id);
    let mut records = vec![MetadataRecord::fence(id, epoch)];
    records.extend(remove_from_partitions(cx, id, reason));
    records
}

fn unfence(cx: &mut ControllerContext, id: NodeId, epoch: i64) -> Vec<MetadataRecord> {
    let mut records = vec![MetadataRecord::unfence(id, epoch)];
    records.extend(elect_leaderless_of(cx, id));
    records
}

/// Logs which brokers the elections wait for, once a broker with a candidate's log has waited longer than is usual.
fn log_election_waits(cx: &mut ControllerContext, id: NodeId) {
    let usual_ms = cx.settings.cluster.broker_session_timeout_ms;
    if cx.sessions.has_served_for(cx.now, id, usual_ms) {
        let waits = cx.image().election_waits();
        for wait in cx.elections.take_new_waits(waits) {
            cx.log(Level::Warn, format!("{} (hint: {})", wait.cause, wait.hint));
        }
    }
}

/// Tries to elect leaders for the leaderless partitions of a broker that is active or about to be.
fn elect_leaderless_of(cx: &mut ControllerContext, id: NodeId) -> Vec<MetadataRecord> {
    elect::change_where(cx, &|_, p| p.leader == NO_LEADER && p.replicas.contains(&id), |_, _| {}, Some(id))
}

/// Ends the ISR membership that a crashed replica has kept, once the leader turns out to be alive. The replica proves
/// its log by catching up.
fn remove_crashed_follower(cx: &mut ControllerContext, id: NodeId) -> Vec<MetadataRecord> {
    let ends = cx.elections.log_ends(id).cloned().unwrap_or_default();
    let leaders = cx.sessions.available_brokers(cx, id);
    let is_crashed_follower = |topic: &TopicImage, index: Partition, p: &PartitionImage| {
        p.isr.contains(&id) && leaders.contains(&p.leader) && ends.contains_key(&(topic.id, index))
    };
    elect::change_without(
        cx,
        &is_crashed_follower,
        |change, _| change.isr.retain(|member| *member != id),
        None,
        Some(id),
    )
}

/// Removes a broker from its leaderships and ISRs.
fn remove_from_partitions(cx: &mut ControllerContext, id: NodeId, reason: RemovalReason<'_>) -> Vec<MetadataRecord> {
    let mut records = update_single_replica_partitions(cx.image(), id, reason);
    let crashed = matches!(reason, RemovalReason::UncleanRestart(..));
    let commit_sets = cx.image().commit_sets_of(id).filter(|_| crashed).collect::<BTreeSet<_>>();
    let is_affected = |topic: &TopicImage, index: Partition, p: &PartitionImage| {
        let is_trusted = p.elr.contains(&id) || commit_sets.contains(&(topic.id, index));
        let counted = p.leader == id || p.isr.contains(&id) || (crashed && is_trusted);
        counted && (p.replicas != [id] || matches!(reason, RemovalReason::Fenced))
    };
    let available = cx.sessions.available_brokers(cx, id);
    let offers = cx.sessions.take_stop_offers(id);
    let alter = |change: &mut PartitionChangeBuilder<'_>, policy: &ReplicationPolicy| {
        let records = match reason {
            RemovalReason::UncleanRestart(before, registration) => {
                acknowledged_records(before, registration, policy, change.directory(id))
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
        let is_intact = |other: &NodeId| available.contains(other) && !change.has_crashed(*other);
        let keeps_isr_membership = crashed && !lost && !change.isr.iter().any(is_intact);
        if lost || (change.isr != [id] && !keeps_isr_membership) {
            change.isr.retain(|member| *member != id);
        }
    };
    records.extend(elect::change_without(cx, &is_affected, alter, None, Some(id)));
    records
}

/// Handles single-replica partitions. They keep their leader across a clean shutdown and need a new leader epoch
/// after an unclean one. They have no leader while their log directory is missing.
fn update_single_replica_partitions(image: &Image, id: NodeId, reason: RemovalReason<'_>) -> Vec<MetadataRecord> {
    let (crashed, registration) = match reason {
        RemovalReason::UncleanRestart(_, registration) => (true, registration),
        RemovalReason::CleanRestart(registration) => (false, registration),
        RemovalReason::Fenced | RemovalReason::ControlledShutdown => return Vec::new(),
    };
    let mut records = Vec::new();
    for topic in image.topics() {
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
    policy: &ReplicationPolicy,
    dir: Uuid,
) -> Acknowledged {
    let were_flushed =
        |before: &&BrokerImage| policy.flushed_before_ack(before) || Flaw::UncleanStopTrusted.is_planted();
    let Some(before) = before.filter(were_flushed) else { return Acknowledged::MayBeLost };
    let is_online = |dir: &Uuid| registration.log_dirs.contains(dir);
    match directory::is_known(dir) {
        true if is_online(&dir) => Acknowledged::Kept,
        true => Acknowledged::InMissingDirectory,
        false if !before.log_dirs.is_empty() && before.log_dirs.iter().all(is_online) => Acknowledged::Kept,
        false => Acknowledged::MayBeLost,
    }
}
