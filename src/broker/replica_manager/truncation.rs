//! Truncates a follower's log, or starts it again at its leader's log start offset.

use super::{ReplicaManager, State};
use crate::broker::Cx;
use crate::broker::context::Event;
use crate::change_log::Change;
use crate::error::ErrorCode;
use crate::event::Level;
use crate::log::{LogSeed, Truncation};
use crate::record::producer::Producers;
use crate::removal::{IncompleteLeader, Removal, ReplicaHistory, Tail};
use crate::replica::FOLLOW_BACKOFF_MS;
use crate::step::Effect;
use crate::types::{Epoch, LogId, NodeId, Offset, ProducerId};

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

impl ReplicaManager {
    /// Truncates as the leader asks, unless it lacks committed records that this replica can bring back.
    pub(super) fn follow_truncation(&mut self, cx: &mut Cx<'_, '_>, log: LogId, truncation: Truncation) {
        let (Truncation::From(to) | Truncation::All(to)) = truncation;
        let hosted = self.replicas.expect(log);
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
            && hosted.stash.is_none()
            && hosted.mirror_state.is_none()
            && !hosted.remote.settings.is_tiered;
        match removal {
            Err(IncompleteLeader) => self.report_leader(cx, log, first_offset),
            Ok(removal) if lacks_producers => {
                let state = (hosted.generation, follower.epoch, follower.end());
                cx.emit(Event::ProducersNeeded(PendingRestart {
                    log,
                    leader: follower.leader,
                    start: to,
                    state,
                    removal,
                }));
                self.replicas.pause_follower(log, cx.now.saturating_add(FOLLOW_BACKOFF_MS));
            }
            Ok(removal) => self.truncate_follower_log(cx, log, truncation, removal),
        }
    }

    /// `snapshot` is the leader's answer. After a failure, the next fetch asks again.
    pub(crate) fn restart_follower(
        &mut self,
        cx: &mut Cx<'_, '_>,
        restart: PendingRestart,
        snapshot: Result<Vec<u8>, ErrorCode>,
    ) {
        let PendingRestart { log, start, state, removal, .. } = restart;
        // The answer is void if the replica has changed since the request.
        let Some(State::Following(follower)) = self.replicas.hosted(log).map(|hosted| &hosted.state) else { return };
        let producers = match snapshot {
            _ if (follower.generation, follower.epoch, follower.end()) != state => return,
            Ok(bytes) => Producers::decode(&bytes).unwrap_or_default(),
            Err(_) => return,
        };
        self.restart_follower_log(cx, log, start, &producers, removal);
    }

    fn restart_follower_log(
        &mut self,
        cx: &mut Cx<'_, '_>,
        log: LogId,
        start: Offset,
        producers: &Producers,
        removal: Removal,
    ) {
        let generation = self.begin_truncation(cx, log, Truncation::All(start));
        let seed = if producers.is_empty() {
            None
        } else {
            Some(Box::new(LogSeed { start, epochs: Vec::new(), producers: producers.encode() }))
        };
        cx.out.push(Effect::Restart { log, generation, start, seed, removal });
        self.update_role_index(cx, log);
    }

    pub(super) fn truncate_follower_log(
        &mut self,
        cx: &mut Cx<'_, '_>,
        log: LogId,
        truncation: Truncation,
        removal: Removal,
    ) {
        let to = match truncation {
            Truncation::From(to) => to,
            Truncation::All(start) => {
                let hosted = self.replicas.expect(log);
                // The log has not diverged in these two cases, so it keeps its own producers.
                let is_same_log = (hosted.stash.is_some() || hosted.integrity.is_emptied())
                    && hosted.mirror_state.is_none()
                    && !hosted.remote.settings.is_tiered;
                let own = match hosted.open_replica() {
                    Some((replica, _)) if is_same_log => replica.producers().below(start),
                    _ => Producers::default(),
                };
                return self.restart_follower_log(cx, log, start, &own, removal);
            }
        };
        let generation = self.begin_truncation(cx, log, truncation);
        cx.out.push(Effect::Truncate { log, generation, to, removal });
        self.update_role_index(cx, log);
    }

    /// Closes a follower for a truncation, and returns the log's new generation.
    pub(super) fn begin_truncation(&mut self, cx: &Cx<'_, '_>, log: LogId, truncation: Truncation) -> u32 {
        let generation = self.replicas.next_generation();
        let expire_ms = cx.settings.producer_id_expiration_ms;
        let hosted = self.replicas.expect_mut(log);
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
        let is_reversed = hosted.mirror_state == Some(crate::meta::mirror::State::Truncating);
        let reason = if is_reversed { "its mirror is reversed" } else { reason };
        // The leader lacks committed records that it has not deleted only after an unclean election.
        let level = if to < high_watermark && end > start && !is_reversed { Level::Warn } else { Level::Info };
        cx.state.log_change(Change { level, text: "log truncated", subject: &name, reason }, |line| {
            let line = line.field("topic", &hosted.name.topic).field("partition", hosted.name.partition);
            line.field("from", end).field("to", to).field("high_watermark", high_watermark).field("leader", leader)
        });
        hosted.expire_rejected_producers(cx.now);
        hosted.remove_idle_producers(cx.now, expire_ms);
        let keeps_producers = matches!(truncation, Truncation::From(_)) && start > 0 && hosted.mirror_state.is_none();
        hosted.kept_producers = match hosted.open_replica() {
            Some((replica, _)) if keeps_producers => Some(Box::new(replica.producers().below(start))),
            _ => None,
        };
        if matches!(truncation, Truncation::All(_)) || retained_end < high_watermark {
            // Producer state becomes incomplete: this replica never saw the batches below the leader's start offset,
            // and producers do not resend committed batches.
            hosted.producers_complete_from = ProducerId::MAX;
        }
        hosted.generation = generation;
        hosted.high_watermark = high_watermark.min(to);
        hosted.state = State::Opening;
        self.replicas.note_change();
        generation
    }
}
