//! Handles storage completions for partitions: open, append, flush, trim and their failures.

use super::cleanup::request_cleanup;
use super::integrity::Loss;
use super::{HostedReplica, ReplicaManager, State};
use crate::broker::PartitionStatus;
use crate::broker::context::{Cx, Event};
use crate::error::ErrorCode;
use crate::event::{Appended, Level, Opened, StorageError};
use crate::planted::Flaw;
use crate::record::producer::Producers;
use crate::removal::Trim;
use crate::replica::{FOLLOW_BACKOFF_MS, Moved};
use crate::step::{Effect, Findings};
use crate::types::{LogId, Offset, ProducerId, promotion_offset};

impl ReplicaManager {
    /// Handles the completion of [`Effect::Open`], [`Effect::Truncate`], [`Effect::Restart`] or [`Effect::PromoteFutureLog`].
    pub fn opened(&mut self, cx: &mut Cx<'_, '_>, log: LogId, generation: u32, result: Result<Opened, StorageError>) {
        let issued = cx.image.next_producer_id();
        let Some(hosted) = self.replicas.in_generation(log, generation) else { return };
        match hosted.state {
            State::Leading(_) | State::Following(_) => return self.on_future_log_promoted(cx, log, result),
            // The source directory failed during a promotion, and the controller takes the replica for offline.
            State::Offline(_) if result.is_ok() => return,
            State::Opening | State::Offline(_) => {}
        }
        let part = match result {
            Ok(mut opened) => {
                if hosted.kept_producers.take().is_some_and(|kept| opened.producers.restore_newer(*kept)) {
                    let offset = opened.end;
                    let bytes = opened.producers.encode();
                    cx.out.push(Effect::SaveProducers { log, generation, offset, bytes });
                }
                opened.producers.expect_first(&std::mem::take(&mut hosted.rejected_producers));
                hosted.dir = Some(opened.dir);
                let findings = hosted.integrity.opened(generation, &opened, hosted.durability());
                if hosted.producers_complete_from == ProducerId::MAX || findings.state_gap_end.is_some() {
                    hosted.producers_complete_from = issued;
                }
                if !opened.unclean && !cx.status.logs_loaded() && !super::space::is_internal(cx.state, hosted) {
                    let known = cx.image.partition(hosted.name.topic_id, hosted.name.partition);
                    hosted.stopped_in_epoch =
                        known.filter(|known| known.leader == cx.node).map(|known| known.leader_epoch);
                }
                if opened.unclean || (findings.is_new && hosted.judge_new_log(cx)) {
                    self.startup.unclean_log_found();
                }
                if std::mem::take(&mut hosted.reconfigured) {
                    let config = hosted.log_config(cx.settings.producer_id_expiration_ms);
                    cx.out.push(Effect::Configure { log, config });
                }
                if findings.is_short && hosted.integrity.is_damage_unreported() && !Flaw::ShortLogServed.is_planted() {
                    self.hold_incomplete(cx, log, Loss::Short);
                }
                self.hold_if_outdated(cx, log);
                self.take_role(cx, log, opened);
                self.compaction.watch(cx, log, self.replicas.expect(log));
                self.update_damage_state(cx, log);
                self.update_completeness(cx, log);
                cx.emit(Event::FollowerPositionsLost(log));
                PartitionStatus::Done
            }
            Err(fault) => {
                let message = format!("{} is offline: {}", hosted.name.dir_name(), fault.message);
                cx.log(Level::Error, message);
                if fault.passes {
                    self.full_dirs.schedule_reopen(cx.now);
                    self.resignations.failed(cx.now, log);
                }
                hosted.state = State::Offline(fault);
                PartitionStatus::Failed(ErrorCode::KafkaStorageError)
            }
        };
        self.replicas.note_change();
        let waiting = std::mem::take(&mut self.replicas.expect_mut(log).until_open);
        self.queue_dir_assignment(log);
        cx.emit(Event::LeaderReady(log));
        for (token, index) in waiting {
            cx.complete_part(token, index, part);
        }
        self.append_stashed_batches(cx, log);
        self.count_startup_log(cx);
    }

    pub(crate) fn set_findings(&mut self, log: LogId, generation: u32, findings: Findings) {
        // The producer state outlives a move to another log directory.
        if let Some(hosted) = self.replicas.hosted_mut(log).filter(|hosted| hosted.open_replica().is_none()) {
            hosted.integrity.inspected(generation, findings);
        }
    }

    /// Handles the completion of [`Effect::Append`].
    pub fn appended(
        &mut self,
        cx: &mut Cx<'_, '_>,
        log: LogId,
        generation: u32,
        result: Result<Appended, StorageError>,
    ) {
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
                if done.rolled {
                    cx.out.push(save(follower.end(), follower.producers()));
                    follower.rolled();
                }
                follower.appended_to(cx.now, done.end)
            }
            State::Opening | State::Offline(_) => unreachable!("the state was checked above"),
        };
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
        let generation = hosted.generation;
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

    /// Handles the completion of [`Effect::Sync`].
    pub fn synced(&mut self, cx: &mut Cx<'_, '_>, log: LogId, generation: u32, result: Result<Offset, StorageError>) {
        let Some(hosted) = self.replicas.in_generation(log, generation) else { return };
        let synced = *result.as_ref().unwrap_or(&0);
        let moved = match (result, &mut hosted.state) {
            (Ok(end), State::Leading(leader)) => leader.synced_to(cx.now, end),
            (Ok(end), State::Following(follower)) => follower.synced_to(cx.now, end),
            (Ok(_), State::Opening | State::Offline(_)) => return,
            // A failed fsync is never retried: unflushed data may be lost even if the next one succeeds.
            (Err(fault), _) => return self.take_offline(cx, log, fault),
        };
        self.flow.count_synced(cx.state, hosted, synced);
        self.on_log_progress(cx, log, moved);
    }

    /// Handles a change of the log start offset.
    pub fn trimmed(&mut self, cx: &mut Cx<'_, '_>, log: LogId, generation: u32, result: Result<Offset, StorageError>) {
        let Some(hosted) = self.replicas.in_generation(log, generation) else { return };
        let moved = result.as_ref().ok().copied();
        match (result, &mut hosted.state) {
            (Ok(start), State::Leading(leader)) => {
                leader.trimmed_to(start);
                self.complete_delete_records(cx, log);
                let is_awaited = self.replicas.hosted(log).is_some_and(|hosted| !hosted.until_trimmed.is_empty());
                cx.emit(Event::LogStartAdvanced { log, is_awaited });
            }
            (Ok(start), State::Following(follower)) => {
                let before = follower.start();
                follower.trimmed_to(start);
                if follower.start() > before {
                    cx.emit(Event::ReplicaChanged(log));
                    // The leader may be waiting for the new start offset.
                    cx.emit(Event::FollowerChanged(log));
                }
            }
            (Err(_), State::Following(follower)) => follower.trim_failed(),
            (Err(fault), State::Leading(_)) => {
                let code = fault.code;
                self.fail_queue(cx, log, |hosted| &mut hosted.until_trimmed, code);
            }
            _ => {}
        }
        if let Some(start) = moved {
            self.save_producers_below(cx, log, start);
            // The segments of a tiered log, or on a full disk, do not wait for the next retention pass.
            let is_open = |hosted: &&HostedReplica| matches!(hosted.state, State::Leading(_) | State::Following(_));
            if let Some(hosted) = self.replicas.hosted(log).filter(is_open)
                && (hosted.remote.settings.is_tiered || super::space::full_dir(cx, hosted).is_some())
            {
                request_cleanup(cx, log, hosted);
            }
        }
    }

    pub fn on_checkpoint_due(&self, cx: &mut Cx<'_, '_>, log: LogId, generation: u32) {
        let hosted = self.replicas.hosted(log).filter(|hosted| hosted.generation == generation);
        cx.out.extend(hosted.and_then(|hosted| hosted.checkpoint(false)));
    }

    /// Stops reporting the aborted transactions with these marker offsets, whose batches compaction has removed.
    pub fn aborts_removed(&mut self, log: LogId, generation: u32, markers: &[Offset]) {
        let Some(hosted) = self.replicas.in_generation(log, generation) else { return };
        match &mut hosted.state {
            State::Leading(leader) => leader.forget_aborts(markers),
            State::Following(follower) => follower.forget_aborts(markers),
            State::Opening | State::Offline(_) => {}
        }
    }

    /// Advances the log start offset.
    pub fn trim(&mut self, cx: &mut Cx<'_, '_>, log: LogId, trim: Trim) {
        let generation = self.replicas.expect(log).generation;
        // Save producer state first: a deleted batch may be retried after a power failure.
        self.save_producers_below(cx, log, trim.start());
        cx.out.push(Effect::Trim { log, generation, trim });
    }

    /// Writes a producer snapshot if the records from `start` on are not enough to rebuild the producer state.
    fn save_producers_below(&self, cx: &mut Cx<'_, '_>, log: LogId, start: Offset) {
        let hosted = self.replicas.expect(log);
        // A busy log always has an append in progress. Storage writes the snapshot after that.
        let (end, producers, epochs) = match &hosted.state {
            State::Leading(leader) => (leader.end(), leader.producers(), leader.epochs()),
            State::Following(follower) => (follower.end(), follower.producers(), follower.epochs()),
            State::Opening | State::Offline(_) => return,
        };
        // Without the mirrored records, a replay could not tell that an older snapshot has the source's producers.
        let drops_promotion = promotion_offset(epochs.entries()).is_some_and(|offset| offset <= start);
        if drops_promotion || producers.have_sent_below(start) {
            let generation = hosted.generation;
            cx.out.push(Effect::SaveProducers { log, generation, offset: end, bytes: producers.encode() });
        }
    }

    /// At shutdown, checkpoints the high watermarks and writes a producer snapshot at the end of every non-empty log,
    /// so that the next start need not scan batches. Storage writes it after any append in progress.
    pub fn save_producers(&mut self, cx: &mut Cx<'_, '_>) {
        for (log, hosted) in self.replicas.all_hosted() {
            let (start, end, producers) = match &hosted.state {
                State::Leading(leader) => (leader.start(), leader.end(), leader.producers()),
                State::Following(follower) => (follower.start(), follower.end(), follower.producers()),
                State::Opening | State::Offline(_) => continue,
            };
            if end > start {
                let generation = hosted.generation;
                let bytes = producers.encode();
                cx.out.push(Effect::SaveProducers { log, generation, offset: end, bytes });
            }
        }
        self.checkpoints.save(cx, &self.replicas);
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
        let generation = self.prepare_reopen(log);
        cx.log(Level::Error, message);
        self.request_open(cx, log, generation);
        self.update_role_index(cx, log);
        self.fail_waiters(cx, log, fault.code);
    }

    pub(super) fn request_open(&self, cx: &mut Cx<'_, '_>, log: LogId, generation: u32) {
        let hosted = self.replicas.expect(log);
        let config = hosted.log_config(cx.settings.producer_id_expiration_ms);
        let name = hosted.name.clone();
        let dir = hosted.dir;
        cx.out.push(Effect::Open {
            log,
            generation,
            name,
            dir,
            config,
            replay: false,
            must_exist: hosted.integrity.must_exist(),
        });
    }

    /// Retries the logs that failed to open for lack of space.
    pub(super) fn retry_failed_opens(&mut self, cx: &mut Cx<'_, '_>) {
        self.full_dirs.cancel_reopen();
        if !cx.status.logs_loaded() {
            // Startup is counting the logs that it waits for.
            return self.full_dirs.schedule_reopen(cx.now);
        }
        for log in self.replicas.select(|hosted| matches!(&hosted.state, State::Offline(fault) if fault.passes)) {
            self.reopen_offline_log(cx, log);
        }
    }

    /// Retries opening an offline log.
    pub(super) fn reopen_offline_log(&mut self, cx: &mut Cx<'_, '_>, log: LogId) {
        let generation = self.replicas.next_generation();
        let hosted = self.replicas.expect_mut(log);
        hosted.generation = generation;
        hosted.state = State::Opening;
        self.request_open(cx, log, generation);
    }

    /// Prepares a log for reopening and returns its new generation. Producer state is saved for batches still in
    /// flight.
    pub(super) fn prepare_reopen(&mut self, log: LogId) -> u32 {
        self.replicas.note_change();
        let generation = self.replicas.next_generation();
        let hosted = self.replicas.expect_mut(log);
        hosted.generation = generation;
        hosted.rejected_producers = match hosted.leader() {
            // A source's producers send nothing here.
            Ok(leader) if !hosted.is_read_only() => leader.producers().without_transactions(),
            _ => Producers::default(),
        };
        hosted.high_watermark = hosted.known_high_watermark();
        if let State::Leading(leader) = &hosted.state {
            // This incarnation was the leader, so it may resume in the same leader epoch.
            hosted.lead_after = -1;
            hosted.proposed = leader.proposed().cloned();
        }
        hosted.state = State::Opening;
        generation
    }

    pub(super) fn take_offline(&mut self, cx: &mut Cx<'_, '_>, log: LogId, fault: StorageError) {
        let hosted = self.replicas.expect_mut(log);
        if matches!(hosted.state, State::Offline(_)) {
            return;
        }
        let message = format!("{} is offline: {}", hosted.name.dir_name(), fault.message);
        cx.log(Level::Error, message);
        hosted.high_watermark = hosted.known_high_watermark();
        hosted.state = State::Offline(fault);
        self.update_role_index(cx, log);
        self.fail_waiters(cx, log, ErrorCode::KafkaStorageError);
    }
}
