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
use crate::types::{LogId, Millis, Offset, ProducerId, promotion_offset};

/// Maximum delay between the broker becoming ready and the first retention pass, in milliseconds (as in Kafka).
const RETENTION_DELAY_MS: i64 = 30_000;
/// Delay before retrying a log that failed to open for lack of space, in milliseconds.
const REOPEN_MS: Millis = 3_000;
/// Number of logs checked for retention in one step.
const RETENTION_LOGS_PER_STEP: usize = 100;
/// Pause between those steps, in milliseconds.
const RETENTION_PAUSE_MS: Millis = 10;

impl ReplicaManager {
    /// Handles the completion of [`Effect::Open`], [`Effect::Truncate`], [`Effect::Restart`] or [`Effect::Settle`].
    pub fn opened(&mut self, cx: &mut Cx<'_, '_>, log: LogId, generation: u32, result: Result<Opened, StorageError>) {
        let issued = cx.image.next_producer_id();
        let Some(hosted) = self.hosted.get_mut(log.0 as usize).and_then(Option::as_mut) else { return };
        // A stale completion: the log is being reopened.
        if hosted.generation != generation {
            return;
        }
        match hosted.state {
            State::Online(_) | State::Following(_) => return self.on_future_log_promoted(cx, log, result),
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
                    self.stopped_cleanly = false;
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
                self.watch_for_compaction(cx, log);
                self.update_damage_state(cx, log);
                self.update_completeness(cx, log);
                cx.emit(Event::FollowerPositionsLost(log));
                PartitionStatus::Done
            }
            Err(fault) => {
                let message = format!("{} is offline: {}", hosted.name.dir_name(), fault.message);
                cx.log(Level::Error, message);
                if fault.passes {
                    self.reopen_at.get_or_insert(cx.now.saturating_add(REOPEN_MS));
                    self.resignations.failed(cx.now, log);
                }
                hosted.state = State::Offline(fault);
                PartitionStatus::Failed(ErrorCode::KafkaStorageError)
            }
        };
        self.state_version += 1;
        let waiting = std::mem::take(&mut self.expect_hosted_mut(log).until_open);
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
        if let Some(hosted) = self.hosted_mut(log).filter(|hosted| hosted.open_replica().is_none()) {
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
        let Some(hosted) = self.hosted.get_mut(log.0 as usize).and_then(Option::as_mut) else { return };
        if hosted.generation != generation {
            return;
        }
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
            State::Online(leader) => {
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
        moved.sync = moved.sync || self.request_sync_for_window(log);
        let hosted = self.expect_hosted(log);
        let flush_at = hosted.flush_deadline();
        let (leads, written) = match &hosted.state {
            State::Online(_) => (true, None),
            State::Following(follower) => (false, follower.position_ahead(cx.now).map(|at| (follower.leader, at))),
            State::Opening | State::Offline(_) => unreachable!("only an open log makes progress"),
        };
        let generation = hosted.generation;
        self.flush_watch.extend(flush_at.map(|at| (at, log)));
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
        let Some(hosted) = self.hosted.get_mut(log.0 as usize).and_then(Option::as_mut) else { return };
        if hosted.generation != generation {
            return;
        }
        let synced = *result.as_ref().unwrap_or(&0);
        let moved = match (result, &mut hosted.state) {
            (Ok(end), State::Online(leader)) => leader.synced_to(cx.now, end),
            (Ok(end), State::Following(follower)) => follower.synced_to(cx.now, end),
            (Ok(_), State::Opening | State::Offline(_)) => return,
            // A failed fsync is never retried: unflushed data may be lost even if the next one succeeds.
            (Err(fault), _) => return self.take_offline(cx, log, fault),
        };
        self.count_synced(cx.state, log, synced);
        self.on_log_progress(cx, log, moved);
    }

    /// Handles a change of the log start offset.
    pub fn trimmed(&mut self, cx: &mut Cx<'_, '_>, log: LogId, generation: u32, result: Result<Offset, StorageError>) {
        let Some(hosted) = self.hosted.get_mut(log.0 as usize).and_then(Option::as_mut) else { return };
        if hosted.generation != generation {
            return;
        }
        let moved = result.as_ref().ok().copied();
        match (result, &mut hosted.state) {
            (Ok(start), State::Online(leader)) => {
                leader.trimmed_to(start);
                self.complete_delete_records(cx, log);
                let is_awaited = self.hosted(log).is_some_and(|hosted| !hosted.until_trimmed.is_empty());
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
            (Err(fault), State::Online(_)) => {
                let code = fault.code;
                self.fail_queue(cx, log, |hosted| &mut hosted.until_trimmed, code);
            }
            _ => {}
        }
        if let Some(start) = moved {
            self.save_producers_below(cx, log, start);
            // The segments of a tiered log, or on a full disk, do not wait for the next retention pass.
            let is_open = |hosted: &&HostedReplica| matches!(hosted.state, State::Online(_) | State::Following(_));
            if let Some(hosted) = self.hosted(log).filter(is_open)
                && (hosted.remote.settings.is_tiered || super::space::full_dir(cx, hosted).is_some())
            {
                request_cleanup(cx, log, hosted);
            }
        }
    }

    pub fn on_checkpoint_due(&self, cx: &mut Cx<'_, '_>, log: LogId, generation: u32) {
        let hosted = self.hosted(log).filter(|hosted| hosted.generation == generation);
        cx.out.extend(hosted.and_then(|hosted| hosted.checkpoint(false)));
    }

    /// Stops reporting the aborted transactions with these marker offsets, whose batches compaction has removed.
    pub fn aborts_removed(&mut self, log: LogId, generation: u32, markers: &[Offset]) {
        let Some(hosted) = self.hosted_mut(log).filter(|hosted| hosted.generation == generation) else { return };
        match &mut hosted.state {
            State::Online(leader) => leader.forget_aborts(markers),
            State::Following(follower) => follower.forget_aborts(markers),
            State::Opening | State::Offline(_) => {}
        }
    }

    /// Advances the log start offset.
    pub fn trim(&mut self, cx: &mut Cx<'_, '_>, log: LogId, trim: Trim) {
        let Some(generation) = self.hosted(log).map(|hosted| hosted.generation) else { return };
        // Save producer state first: a deleted batch may be retried after a power failure.
        self.save_producers_below(cx, log, trim.start());
        cx.out.push(Effect::Trim { log, generation, trim });
    }

    /// Writes a producer snapshot if the records from `start` on are not enough to rebuild the producer state.
    fn save_producers_below(&self, cx: &mut Cx<'_, '_>, log: LogId, start: Offset) {
        let hosted = self.expect_hosted(log);
        // A busy log always has an append in progress. Storage writes the snapshot after that.
        let (end, producers, epochs) = match &hosted.state {
            State::Online(leader) => (leader.end(), leader.producers(), leader.epochs()),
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

    /// Requests the time-based flushes that are due.
    pub(super) fn flush_due(&mut self, cx: &mut Cx<'_, '_>) {
        while let Some(&(at, log)) = self.flush_watch.first() {
            if at > cx.now {
                break;
            }
            self.flush_watch.pop_first();
            let Some(hosted) = self.hosted.get_mut(log.0 as usize).and_then(Option::as_mut) else { continue };
            let (due, later) = match &mut hosted.state {
                State::Online(leader) => (leader.flush_due(cx.now), leader.flush_deadline()),
                State::Following(follower) => (follower.flush_due(cx.now), follower.flush_deadline()),
                State::Opening | State::Offline(_) => continue,
            };
            if due {
                cx.out.push(Effect::Sync { log, generation: hosted.generation });
            } else if let Some(later) = later {
                self.flush_watch.insert((later, log));
            }
        }
    }

    /// At shutdown, checkpoints the high watermarks and writes a producer snapshot at the end of every non-empty log,
    /// so that the next start need not scan batches. Storage writes it after any append in progress.
    pub fn save_producers(&mut self, cx: &mut Cx<'_, '_>) {
        for (log, hosted) in self.all_hosted() {
            let (start, end, producers) = match &hosted.state {
                State::Online(leader) => (leader.start(), leader.end(), leader.producers()),
                State::Following(follower) => (follower.start(), follower.end(), follower.producers()),
                State::Opening | State::Offline(_) => continue,
            };
            if end > start {
                let generation = hosted.generation;
                let bytes = producers.encode();
                cx.out.push(Effect::SaveProducers { log, generation, offset: end, bytes });
            }
        }
        self.save_high_watermarks(cx);
    }

    /// Handles a failed append, for example on a full disk. Offsets assigned after it are void, so the log is reopened
    /// to restore its actual state.
    fn append_failed(&mut self, cx: &mut Cx<'_, '_>, log: LogId, fault: StorageError) {
        let until = cx.now.saturating_add(FOLLOW_BACKOFF_MS);
        let hosted = self.expect_hosted_mut(log);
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
        let Some(hosted) = self.hosted(log) else { return };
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
        self.reopen_at = None;
        if !cx.status.logs_loaded() {
            // Startup is counting the logs that it waits for.
            self.reopen_at = Some(cx.now.saturating_add(REOPEN_MS));
            return;
        }
        let waits = |hosted: &HostedReplica| matches!(&hosted.state, State::Offline(fault) if fault.passes);
        let logs: Vec<LogId> = self.all_hosted().filter(|(_, hosted)| waits(hosted)).map(|(log, _)| log).collect();
        logs.into_iter().for_each(|log| self.reopen_offline_log(cx, log));
    }

    /// Retries opening an offline log.
    pub(super) fn reopen_offline_log(&mut self, cx: &mut Cx<'_, '_>, log: LogId) {
        self.generations += 1;
        let generation = self.generations;
        if let Some(hosted) = self.hosted_mut(log) {
            hosted.generation = generation;
            hosted.state = State::Opening;
        }
        self.request_open(cx, log, generation);
    }

    /// Prepares a log for reopening and returns its new generation. Producer state is saved for batches still in
    /// flight.
    pub(super) fn prepare_reopen(&mut self, log: LogId) -> u32 {
        self.state_version += 1;
        self.generations += 1;
        let generation = self.generations;
        let hosted = self.expect_hosted_mut(log);
        hosted.generation = generation;
        // A source's producers send nothing here.
        hosted.rejected_producers = hosted
            .leader()
            .ok()
            .filter(|_| !hosted.is_read_only())
            .map(|leader| leader.producers().without_transactions())
            .unwrap_or_default();
        hosted.high_watermark = hosted.known_high_watermark();
        if let State::Online(leader) = &hosted.state {
            // This incarnation was the leader, so it may resume in the same leader epoch.
            hosted.lead_after = -1;
            hosted.proposed = leader.proposed().cloned();
        }
        hosted.state = State::Opening;
        generation
    }

    pub(super) fn take_offline(&mut self, cx: &mut Cx<'_, '_>, log: LogId, fault: StorageError) {
        let Some(hosted) = self.hosted_mut(log) else { return };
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

    /// Schedules the first retention pass.
    pub fn begin_retention(&mut self, cx: &Cx<'_, '_>) {
        if self.retention_at.is_none() {
            let delay = cx.settings.log_retention_check_interval_ms.clamp(1, RETENTION_DELAY_MS);
            self.schedule_retention(cx, cx.now.saturating_add(delay));
        }
    }

    /// Schedules retention for `due`. If idle producers must be checked before then, a pass for them alone comes first.
    fn schedule_retention(&mut self, cx: &Cx<'_, '_>, due: Millis) {
        let check = cx.now.saturating_add(cx.settings.transactions.producer_id_check_interval_ms.max(1));
        self.postponed_retention = (check < due).then_some(due);
        self.retention_at = Some(due.min(check));
    }

    /// Applies retention to a limited number of logs per step, because their indexes may have to be read from disk.
    pub(super) fn apply_retention(&mut self, cx: &mut Cx<'_, '_>) {
        let expire_ms = super::producer_memory::expiration_ms(cx);
        let from = std::mem::take(&mut self.retention_cursor);
        let mut remaining = RETENTION_LOGS_PER_STEP;
        for (i, hosted) in self.hosted.iter_mut().enumerate().skip(from) {
            let Some(hosted) = hosted else { continue };
            if matches!(hosted.state, State::Opening | State::Offline(_)) {
                continue;
            }
            if remaining == 0 {
                self.retention_cursor = i;
                self.retention_at = Some(cx.now.saturating_add(RETENTION_PAUSE_MS));
                return;
            }
            remaining -= 1;
            if hosted.remove_idle_producers(cx.now, expire_ms) {
                cx.out.extend(hosted.checkpoint(true));
            }
            if self.postponed_retention.is_some() {
                continue;
            }
            request_cleanup(cx, LogId(i as u32), hosted);
        }
        let next = cx.now.saturating_add(cx.settings.log_retention_check_interval_ms.max(1));
        self.schedule_retention(cx, self.postponed_retention.unwrap_or(next));
    }
}
