//! Handles the results of storage for partitions: opens, appends, syncs, and failed or stalled directories.

use super::integrity::Loss;
use super::log_dirs::offline_dir_error;
use super::space::is_internal;
use super::state::Transition;
use super::{ReplicaManager, State};
use crate::broker::context::{Cx, Event};
use crate::broker::purgatory::PartitionStatus;
use kq_base::event::{Appended, Level, Opened, StorageError};
use kq_base::monitoring::health::DirHealth;
use kq_base::record::producer::Producers;
use kq_base::simulation::Flaw;
use kq_base::types::{ErrorCode, LogId, Offset};
use kq_replica::{FOLLOW_BACKOFF_MS, Moved};
use kq_step::Effect;

impl ReplicaManager {
    /// Handles the completion of [`Effect::Open`], [`Effect::Truncate`], [`Effect::Restart`] or [`Effect::PromoteFutureLog`].
    pub(crate) fn opened(
        &mut self,
        cx: &mut Cx<'_, '_>,
        log: LogId,
        generation: u32,
        result: Result<Opened, StorageError>,
    ) {
        let Some(hosted) = self.replicas.in_generation(log, generation) else { return };
        match hosted.state {
            State::Leading(_) | State::Following(_) => return self.on_future_log_promoted(cx, log, result),
            // The source directory failed during a promotion, and the controller takes the replica for offline.
            State::Offline(_) if result.is_ok() => return,
            State::Opening | State::Offline(_) => {}
        }
        if result.as_ref().is_err_and(|fault| fault.is_missing && self.on_log_missing(cx, log, fault)) {
            return;
        }
        let hosted = self.replicas.expect_mut(log);
        let status = match result {
            Ok(mut opened) => {
                if hosted.producer_gaps.take_kept().is_some_and(|kept| opened.producers.restore_newer(*kept)) {
                    let offset = opened.end;
                    let bytes = opened.producers.encode();
                    cx.out.push(Effect::SaveProducers { log, generation, offset, bytes });
                }
                opened.producers.expect_first(&hosted.producer_gaps.take_rejected());
                hosted.dir = Some(opened.dir);
                let findings = hosted.integrity.opened(generation, &opened, hosted.durability());
                hosted.producer_gaps.log_opened(cx.image.next_producer_id(), findings.state_gap_end.is_some());
                if !opened.unclean && !cx.status.logs_loaded() && !is_internal(cx.state, hosted) {
                    let known = cx.image.partition(hosted.name.topic_id, hosted.name.partition);
                    hosted.stopped_in_epoch =
                        known.filter(|known| known.leader == cx.node).map(|known| known.leader_epoch);
                }
                if opened.unclean || (findings.is_new && hosted.on_log_created(cx)) {
                    self.startup.unclean_log_found();
                }
                if hosted.take_deferred_reconfiguration() {
                    let config = hosted.log_config(cx.settings.producer_id_expiration_ms);
                    cx.out.push(Effect::Configure { log, config });
                }
                if findings.is_short && hosted.integrity.is_damage_unreported() && !Flaw::ShortLogServed.is_planted() {
                    let transition = self.losses.mark_incomplete(cx, log, hosted, &self.dirs, Loss::Short);
                    self.on_transition(cx, log, transition);
                }
                self.mark_if_outdated(cx, log);
                self.take_role(cx, log, opened);
                self.cleanups.watch(cx, log, self.replicas.expect(log));
                self.update_damage_state(cx, log);
                self.startup.update_completeness(cx, self.replicas.expect_mut(log));
                cx.emit(Event::FollowerPositionsLost(log));
                PartitionStatus::Done
            }
            Err(fault) => {
                if !(fault.is_missing && hosted.integrity.is_provisional()) {
                    cx.log(Level::Error, format!("{} is offline: {}", hosted.name.dir_name(), fault.message));
                }
                if fault.passes {
                    self.full_dirs.schedule_reopen(cx.now);
                    self.resignations.failed(cx.now, log);
                }
                hosted.take_offline(fault);
                PartitionStatus::Failed(ErrorCode::KafkaStorageError)
            }
        };
        self.replicas.note_change();

        self.dirs.queue_assignment(log);
        cx.emit(Event::LeaderReady(log));
        self.replicas.expect_mut(log).waiters.open_ended(cx, status);
        self.append_stashed_batches(cx, log);
        self.startup.open_ended(cx);
    }

    /// Handles the completion of [`Effect::PromoteFutureLog`].
    fn on_future_log_promoted(&mut self, cx: &mut Cx<'_, '_>, log: LogId, result: Result<Opened, StorageError>) {
        if let Ok(opened) = &result {
            self.replicas.expect_mut(log).dir = Some(opened.dir);
            if !opened.damaged {
                return self.dirs.queue_assignment(log);
            }
        }
        // The log no longer matches the partition's state.
        let generation = self.replicas.prepare_reopen(log);
        self.on_transition(cx, log, Transition::Interrupted(ErrorCode::KafkaStorageError));
        match result {
            Ok(_) => self.replicas.request_open(cx, log, generation),
            Err(fault) => self.opened(cx, log, generation, Err(fault)),
        }
    }

    /// Handles the completion of [`Effect::Append`].
    pub(crate) fn appended(
        &mut self,
        cx: &mut Cx<'_, '_>,
        log: LogId,
        generation: u32,
        result: Result<Appended, StorageError>,
    ) {
        let recent_aborts_max = self.replicas.recent_aborts_max(cx.state);
        let Some(hosted) = self.replicas.in_generation(log, generation) else { return };
        // Already offline or being reopened. Opening it again would lose the saved state.
        if matches!(hosted.state, State::Opening | State::Offline(_)) {
            return;
        }
        let done = match result {
            Ok(done) => done,
            Err(fault) => return self.append_failed(cx, log, fault),
        };
        self.resignations.forget(log);
        hosted.state.limit_aborts(recent_aborts_max);
        let save = |offset, producers: &Producers| Effect::SaveProducers {
            log,
            generation,
            offset,
            bytes: producers.encode(),
        };
        let moved = match &mut hosted.state {
            State::Leading(leader) => {
                if done.rolled {
                    cx.out.push(save(leader.end(), leader.producers()));
                    leader.rolled();
                }
                leader.appended_to(cx.now, done.end)
            }
            State::Following(follower) => {
                if hosted.copied_producers.take_snapshot_due(follower.producers().len()) || done.rolled {
                    cx.out.push(save(follower.end(), follower.producers()));
                }
                if done.rolled {
                    follower.rolled();
                }
                follower.appended_to(cx.now, done.end)
            }
            State::Opening | State::Offline(_) => unreachable!("the state was checked above"),
        };
        self.on_log_progress(cx, log, moved);
    }

    /// Handles a failed append, for example on a full disk. Offsets assigned after it are void, so the log is reopened
    /// to restore its actual state.
    fn append_failed(&mut self, cx: &mut Cx<'_, '_>, log: LogId, fault: StorageError) {
        let until = cx.now.saturating_add(FOLLOW_BACKOFF_MS);
        let hosted = self.replicas.expect_mut(log);
        if matches!(hosted.state, State::Following(_)) {
            hosted.backoff_until = until;
        }
        let message = format!("append to {} failed: {}; reopening the log", hosted.name.dir_name(), fault.message);
        self.resignations.failed(cx.now, log);
        let generation = self.replicas.prepare_reopen(log);
        cx.log(Level::Error, message);
        self.replicas.request_open(cx, log, generation);
        self.on_transition(cx, log, Transition::Interrupted(fault.code));
    }

    /// Handles the completion of [`Effect::Sync`].
    pub(crate) fn synced(
        &mut self,
        cx: &mut Cx<'_, '_>,
        log: LogId,
        generation: u32,
        result: Result<Offset, StorageError>,
    ) {
        let Some(hosted) = self.replicas.in_generation(log, generation) else { return };
        let synced = *result.as_ref().unwrap_or(&0);
        let moved = match (result, &mut hosted.state) {
            (Ok(end), State::Leading(leader)) => leader.synced_to(cx.now, end),
            (Ok(end), State::Following(follower)) => follower.synced_to(cx.now, end),
            (Ok(_), State::Opening | State::Offline(_)) => return,
            // A failed fsync is never retried: unflushed data may be lost even if the next one succeeds.
            (Err(fault), _) => {
                let transition = self.replicas.take_offline(cx, log, fault);
                return self.on_transition(cx, log, transition);
            }
        };
        self.flow.count_synced(cx.state, hosted, synced);
        self.on_log_progress(cx, log, moved);
    }

    /// Reacts to a log's appended or flushed offset advancing.
    fn on_log_progress(&mut self, cx: &mut Cx<'_, '_>, log: LogId, mut moved: Moved) {
        let hosted = self.replicas.expect_mut(log);
        moved.sync = moved.sync || hosted.request_sync_for_window();
        self.flush_timers.watch(log, hosted);
        let (leads, written) = match &hosted.state {
            State::Leading(_) => (true, None),
            State::Following(follower) => (false, follower.position_ahead(cx.now).map(|at| (follower.leader, at))),
            State::Opening | State::Offline(_) => unreachable!("only an open log makes progress"),
        };
        let generation = hosted.generation();
        if leads {
            return self.on_leader_progress(cx, log, moved);
        }
        if let Some((leader, (position, synced))) = written {
            cx.emit(Event::FollowerPersisted { log, leader, is_synced: synced >= position.offset });
        }
        if moved.sync {
            cx.out.push(Effect::Sync { log, generation });
        }
        if moved.high_watermark {
            cx.emit(Event::FollowerCommitted(log));
        }
    }

    /// Takes a log directory and all its partitions offline.
    pub(crate) fn dir_failed(&mut self, cx: &mut Cx<'_, '_>, dir: usize) {
        if !self.dirs.mark_failed(dir) {
            return;
        }
        for log in self.replicas.select(|hosted| hosted.dir == Some(dir)) {
            let transition = self.replicas.take_offline(cx, log, offline_dir_error());
            self.on_transition(cx, log, transition);
        }
        cx.emit(Event::HeartbeatDue);
    }

    /// Takes a stall that nothing waits for out of storage's report. `blocks_metadata`: the image cannot advance until the
    /// metadata log is synced.
    pub(crate) fn classify_stall(
        &mut self,
        cx: &mut Cx<'_, '_>,
        dir: usize,
        health: &mut DirHealth,
        blocks_metadata: bool,
    ) {
        let state = cx.state;
        let is_unawaited = |health: &DirHealth| {
            !(health.has_metadata && blocks_metadata)
                && self.commit_sets.are_syncs_spared(state, &self.replicas, &self.flow, dir)
        };
        self.suspensions.classify_stall(cx, &self.replicas, dir, health, is_unawaited);
    }
}
