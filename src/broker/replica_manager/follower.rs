//! Follower replicas: applies the leader's fetch responses to the local logs.

use super::flow::AppendOrigin;
use super::truncation::{self, Plan};
use super::{PendingRestart, ReplicaManager, Replicas, State, log_start};
use crate::broker::context::{Cx, Event};
use kq_base::types::{Epoch, ErrorCode, LogId, Offset};
use kq_log::Truncation;
use kq_log::removal::LogStart;
use kq_replica::{FOLLOW_BACKOFF_MS, FetchPartitionResponse, Position, ReplicatedBatch, Step};
use kq_step::Effect;
use std::borrow::Cow;

impl ReplicaManager {
    /// Applies a leader's fetch response for one partition. `is_verified`: its batches have already been checked.
    pub(crate) fn apply_fetch_response<'a>(
        &mut self,
        cx: &mut Cx<'_, 'a>,
        log: LogId,
        position: Position,
        mut response: FetchPartitionResponse<'a>,
        leader_start: LogStart,
        is_verified: bool,
    ) {
        if let Some(until) = self.full_dirs.drop_fetched(cx, &self.replicas, log, response.batches.len()) {
            response.batches = &[];
            self.replicas.pause_follower(log, until);
            self.resignations.failed(cx.now, log);
        }
        if !response.batches.is_empty()
            && self.replicas.hosted(log).is_some_and(|hosted| hosted.integrity.is_outdated())
        {
            // The log is about to be set aside, and must stay as it was found.
            response.batches = &[];
            self.replicas.pause_follower(log, cx.now + FOLLOW_BACKOFF_MS);
        }
        // The replica may have been removed, or have another role, since its position was sent.
        let Some(hosted) = self.replicas.hosted_mut(log) else { return };
        self.traffic.count_fetched(response.batches.len());
        self.throttles.charge_follower(cx, hosted, response.batches.len());
        let State::Following(follower) = &mut hosted.state else { return };
        let epoch = follower.epoch;
        let known = follower.high_watermark();
        let is_accepted = response.error == ErrorCode::None && response.diverging.is_none();
        let ends_loss = hosted.integrity.is_emptied() && is_accepted && position.offset == follower.end();
        let has_start = response.start >= 0 && position.epoch == epoch;
        let is_first_response = has_start && hosted.starts.leader_reported(epoch, leader_start);
        if is_accepted {
            response.start = response.start.min(leader_start.agreed());
        }
        match follower.handle_fetched(cx.now, &position, &response, is_verified) {
            Step::Append { batches, new_epoch } => self.append_as_follower(cx, log, batches, new_epoch),
            Step::Truncate(to) => return self.follow_truncation(cx, log, Truncation::From(to)),
            Step::Restart(start, batches) => {
                if !batches.is_empty() {
                    hosted.stash_batches(epoch, batches.to_vec());
                }
                return self.follow_truncation(cx, log, Truncation::All(start));
            }
            Step::Backoff(ms) => {
                let leader = follower.leader;
                self.replicas.back_off(log, cx.now.saturating_add(ms));
                if is_accepted {
                    cx.emit(Event::BadBatchFetched { log, leader, offset: position.offset });
                }
                if response.error == ErrorCode::OffsetMovedToTieredStorage {
                    cx.emit(Event::OffsetMovedToRemote { log, leader_local_start: response.high_watermark });
                }
            }
            Step::Nothing => {}
        }
        self.throttles.charge_healing(cx, self.replicas.expect(log), position.offset, &response);
        let is_committed = self.replicas.expect(log).known_high_watermark() > known;
        log_start::follow_leader(cx, &mut self.replicas, log);
        if ends_loss {
            self.replicas.expect_mut(log).integrity.emptied_log_seen_by_leader();
        }
        if ends_loss || is_first_response {
            self.update_damage_state(cx, log);
        }
        if is_committed {
            cx.emit(Event::FollowerCommitted(log));
        }
    }

    /// Appends the batches that were stashed while the log was being fully truncated.
    pub(super) fn append_stashed_batches(&mut self, cx: &mut Cx<'_, '_>, log: LogId) {
        let hosted = self.replicas.expect_mut(log);
        // A change of role or leader during the truncation voids the batches.
        if let Some((epoch, batches)) = hosted.take_stash()
            && let State::Following(follower) = &mut hosted.state
            && follower.epoch == epoch
            && let Step::Append { batches, new_epoch } = follower.resume(cx.now, &batches)
        {
            let owned =
                |batch: ReplicatedBatch<'_>| ReplicatedBatch { bytes: Cow::Owned(batch.bytes.into_owned()), ..batch };
            let batches = batches.into_iter().map(owned).collect();
            self.append_as_follower(cx, log, batches, new_epoch);
        }
    }

    fn append_as_follower<'a>(
        &mut self,
        cx: &mut Cx<'_, 'a>,
        log: LogId,
        batches: Vec<ReplicatedBatch<'a>>,
        new_epoch: bool,
    ) {
        let next_producer_id = cx.image.next_producer_id();
        let hosted = self.replicas.expect_mut(log);
        let generation = hosted.generation();
        let State::Following(follower) = &mut hosted.state else { unreachable!("the role was checked") };
        if follower.take_missed() {
            // The skipped range may have held batches of any existing producer.
            hosted.producer_gaps.batches_missed(next_producer_id);
        }
        if let Some(highest) = hosted.copied_producers.forget_expired(follower, &batches) {
            hosted.producer_gaps.producers_expired(highest);
        }
        if new_epoch {
            cx.out.push(Effect::SaveEpochs { log, generation, epochs: follower.epochs().entries().to_vec() });
        }
        if let Some(first) = batches.first() {
            let offsets = (first.base, follower.end());
            let bytes = batches.iter().map(|batch| batch.bytes.len() as u64).sum();
            self.flow.count_appended(cx.state, log, hosted, offsets, bytes, AppendOrigin::Leader);
        }
        cx.out.extend(batches.into_iter().map(|ReplicatedBatch { base, epoch, bytes }| Effect::Append {
            log,
            generation,
            base_offset: base,
            epoch,
            batch: bytes,
        }));
    }

    /// Truncates as the leader asks, unless it lacks committed records that this replica can bring back.
    fn follow_truncation(&mut self, cx: &mut Cx<'_, '_>, log: LogId, asked: Truncation) {
        match truncation::plan(cx, log, self.replicas.expect(log), asked) {
            Plan::Truncate(removal) => {
                let transition = truncation::truncate(cx, &mut self.replicas, log, asked, removal);
                self.on_transition(cx, log, transition);
            }
            Plan::FetchProducers(pending) => {
                cx.emit(Event::ProducersNeeded(pending));
                self.replicas.pause_follower(log, cx.now.saturating_add(FOLLOW_BACKOFF_MS));
            }
            Plan::ReportLeader(from) => self.resignations.report_leader(cx, &mut self.replicas, log, from),
        }
    }

    /// Continues after [`Event::ProducersNeeded`], with the leader's producer snapshot.
    pub(crate) fn restart_follower(
        &mut self,
        cx: &mut Cx<'_, '_>,
        pending: PendingRestart,
        snapshot: Result<Vec<u8>, ErrorCode>,
    ) {
        let transition = truncation::finish_restart(cx, &mut self.replicas, pending, snapshot);
        self.on_transition(cx, pending.log, transition);
    }
}

/// Records the report of the leader of `epoch` that every member has synced the records below `offset`.
pub(crate) fn set_synced_by_all(replicas: &mut Replicas, log: LogId, epoch: Epoch, offset: Offset) {
    if let Some(State::Following(follower)) = replicas.hosted_mut(log).map(|hosted| &mut hosted.state)
        && follower.epoch == epoch
    {
        follower.set_synced_by_all(offset);
    }
}
