//! Truncates a follower's log, or starts it again at its leader's log start offset.

use super::state::Transition;
use super::{HostedReplica, Replicas, State};
use crate::broker::context::Cx;
use kq_base::event::Level;
use kq_base::monitoring::change_log::Change;
use kq_base::record::producer::Producers;
use kq_base::types::{Epoch, ErrorCode, LogId, NodeId, Offset};
use kq_log::removal::{IncompleteLeader, Removal, ReplicaHistory, Tail};
use kq_log::{LogSeed, Truncation};
use kq_step::Effect;

/// A follower that starts again at `start`, once its leader has sent the producers of the earlier records. As a leader, it
/// would otherwise append a retry of one of them as a new record.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PendingRestart {
    pub log: LogId,
    pub leader: NodeId,
    pub start: Offset,
    /// The log's generation, its leader epoch and its end.
    state: (u32, Epoch, Offset),
    removal: Removal,
}

/// What a follower does when its leader asks for a truncation.
pub(super) enum Plan {
    Truncate(Removal),
    /// The follower first asks the leader for the producers of the records below its new start.
    FetchProducers(PendingRestart),
    /// The leader lacks committed records from this offset on, which this replica can bring back.
    ReportLeader(Offset),
}

pub(super) fn plan(cx: &Cx<'_, '_>, log: LogId, hosted: &HostedReplica, truncation: Truncation) -> Plan {
    let (Truncation::From(to) | Truncation::All(to)) = truncation;

    let State::Following(follower) = &hosted.state else { unreachable!("the role was checked") };
    let name = &hosted.name;
    let first_offset = to.max(follower.start());

    let known = cx.image.partition(name.topic_id, name.partition);
    let is_member = known.is_some_and(|known| known.isr.contains(&cx.node) || known.elr.contains(&cx.node));
    let tail = Tail {
        first_offset,
        first_epoch: follower.epochs().of(first_offset),
        high_watermark: follower.high_watermark(),
        unverified_epoch: cx
            .image
            .unverified_epoch(name.topic_id, name.partition)
            .max(hosted.stopped_in_epoch.map(|epoch| epoch + 1)),
        is_eligible: is_member && !hosted.integrity.is_damaged(),
        is_mirrored: hosted.mirror_state.is_some(),
    };
    let new_start = if truncation == Truncation::All(to) { to } else { follower.start() };
    let skipped = Removal::of_restart(follower.start(), new_start, hosted.leader_start().unwrap_or_default());
    let of_tail = if first_offset < follower.end() { Removal::of_tail(tail) } else { Ok(skipped) };
    // Setting the skipped records aside keeps the whole log.
    let removal = of_tail.map(|of_tail| if skipped.cause().is_some() { skipped } else { of_tail });
    // A tiered log gets the producers from the bucket, and those of a mirror's source send nothing here.
    let lacks_producers = truncation == Truncation::All(to)
        && to > 0
        && !hosted.has_stash()
        && hosted.mirror_state.is_none()
        && !hosted.remote.settings.is_tiered;
    match removal {
        Err(IncompleteLeader) => Plan::ReportLeader(first_offset),
        Ok(removal) if lacks_producers => {
            let state = (hosted.generation(), follower.epoch, follower.end());
            Plan::FetchProducers(PendingRestart { log, leader: follower.leader, start: to, state, removal })
        }
        Ok(removal) => Plan::Truncate(removal),
    }
}

pub(super) fn truncate(
    cx: &mut Cx<'_, '_>,
    replicas: &mut Replicas,
    log: LogId,
    truncation: Truncation,
    removal: Removal,
) -> Transition {
    let to = match truncation {
        Truncation::From(to) => to,
        Truncation::All(start) => {
            let hosted = replicas.expect(log);
            // The log has not diverged in these two cases, so it keeps its own producers.
            let is_same_log = (hosted.has_stash() || hosted.integrity.is_emptied())
                && hosted.mirror_state.is_none()
                && !hosted.remote.settings.is_tiered;
            let own = match hosted.open_replica() {
                Some((replica, _)) if is_same_log => replica.producers().below(start),
                _ => Producers::default(),
            };
            return restart(cx, replicas, log, start, &own, removal);
        }
    };
    let generation = close_follower(cx, replicas, log, truncation);
    cx.out.push(Effect::Truncate { log, generation, to, removal });
    Transition::Truncating
}

/// `snapshot` is the leader's response to [`Plan::FetchProducers`]. After a failure, the next fetch asks again.
pub(super) fn finish_restart(
    cx: &mut Cx<'_, '_>,
    replicas: &mut Replicas,
    pending: PendingRestart,
    snapshot: Result<Vec<u8>, ErrorCode>,
) -> Transition {
    let PendingRestart { log, start, state, removal, .. } = pending;
    // The response is stale if the replica has changed since the request.
    let Some(State::Following(follower)) = replicas.hosted(log).map(|hosted| &hosted.state) else {
        return Transition::None;
    };
    let producers = match snapshot {
        _ if (follower.generation, follower.epoch, follower.end()) != state => return Transition::None,
        Ok(bytes) => Producers::decode(&bytes).unwrap_or_default(),
        Err(_) => return Transition::None,
    };
    restart(cx, replicas, log, start, &producers, removal)
}

fn restart(
    cx: &mut Cx<'_, '_>,
    replicas: &mut Replicas,
    log: LogId,
    start: Offset,
    producers: &Producers,
    removal: Removal,
) -> Transition {
    let generation = close_follower(cx, replicas, log, Truncation::All(start));
    let seed = if producers.is_empty() {
        None
    } else {
        Some(Box::new(LogSeed { start, epochs: Vec::new(), producers: producers.encode() }))
    };
    cx.out.push(Effect::Restart { log, generation, start, seed, removal });
    Transition::Truncating
}

/// Closes a follower for a truncation, and returns the log's new generation.
pub(super) fn close_follower(cx: &Cx<'_, '_>, replicas: &mut Replicas, log: LogId, truncation: Truncation) -> u32 {
    let generation = replicas.next_generation();
    let expire_ms = cx.settings.producer_id_expiration_ms;
    let hosted = replicas.expect_mut(log);
    let State::Following(follower) = &hosted.state else { unreachable!("the role was checked") };
    let name = hosted.name.dir_name();
    let start = follower.start();
    let end = follower.end();
    let leader = follower.leader;
    let high_watermark = follower.high_watermark();
    let (retained_end, to, reason) = match truncation {
        Truncation::From(to) => (to, to, "it diverges from the leader's log"),
        Truncation::All(at) if hosted.integrity.is_emptied() && hosted.integrity.loss().is_some() => {
            (start, at, "it is outdated, and is copied again")
        }
        Truncation::All(at) if hosted.integrity.is_emptied() => (start, at, "it is damaged, and is copied again"),
        Truncation::All(at) => (start, at, "it is outside the leader's log, so all of it is discarded"),
    };
    let is_reversed = hosted.mirror_state == Some(kq_meta::mirror::State::Truncating);
    let reason = if is_reversed { "its mirror is reversed" } else { reason };
    // The leader lacks committed records that it has not deleted only after an unclean election.
    let level = if to < high_watermark && end > start && !is_reversed { Level::Warn } else { Level::Info };
    cx.state.log_change(Change { level, text: "log truncated", subject: &name, reason }, |line| {
        let line = line.field("topic", &hosted.name.topic).field("partition", hosted.name.partition);
        line.field("from", end).field("to", to).field("high_watermark", high_watermark).field("leader", leader)
    });
    hosted.producer_gaps.expire_rejected(cx.now);
    hosted.producer_gaps.expire_idle(&mut hosted.state, cx.now, expire_ms);
    let keeps_producers = matches!(truncation, Truncation::From(_)) && start > 0 && hosted.mirror_state.is_none();
    let kept = match hosted.open_replica() {
        Some((replica, _)) if keeps_producers => Some(Box::new(replica.producers().below(start))),
        _ => None,
    };
    // This replica never saw the batches below the leader's start offset, and producers do not resend committed batches.
    let loses_batches = matches!(truncation, Truncation::All(_)) || retained_end < high_watermark;
    hosted.producer_gaps.truncation_begun(kept, loses_batches);
    hosted.close_for_truncation(generation, high_watermark.min(to));
    replicas.note_change();
    generation
}
