//! The logs of mirrored partitions: appends at the source's offsets, and the change to accepting writes.

use super::append::append;
use super::{HostedReplica, ReplicaManager, State};
use crate::broker::context::Cx;
use crate::error::ErrorCode;
use crate::log::Truncation;
use crate::meta::Image;
use crate::meta::mirror::State as MirrorState;
use crate::planted::Flaw;
use crate::record::compact::filler;
use crate::record::producer::Producer;
use crate::record::{BatchHeader, Marker};
use crate::removal::{Cause, Removal};
use crate::replica::Follower;
use crate::step::Effect;
use crate::types::{Epoch, LogId, Offset, PROMOTED_EPOCH, changes_producers};

/// The most offsets that one empty batch spans.
const FILLER_OFFSETS_MAX: Offset = 1 << 30;

impl HostedReplica {
    /// Whether this node leads the partition, and only its mirror may write to it.
    pub(crate) fn is_read_only(&self) -> bool {
        self.mirror_state.is_some() && self.leader().is_ok()
    }

    /// Whether the partition is read-only, and its open transactions are this cluster's.
    pub(crate) fn is_fenced(&self) -> bool {
        self.mirror_state.is_some_and(|state| state.is_fenced())
    }

    /// Whether the partition is mirrored and has its source's `retention.bytes`, which may be too small for the copy.
    pub(crate) fn has_copied_size_limit(&self, image: &Image) -> bool {
        self.mirror_state.is_some()
            && image.mirrored_row_of(self.name.topic_id).is_some_and(|row| !row.has_own_size_limit())
    }

    /// The leader epoch of the replica's role, if its log is open.
    pub(super) fn role_epoch(&self) -> Option<Epoch> {
        match &self.state {
            State::Leading(leader) => Some(leader.epoch),
            State::Following(follower) => Some(follower.epoch),
            State::Opening | State::Offline(_) => None,
        }
    }
}

impl ReplicaManager {
    /// Follows a change of a topic's row. A promotion changes the leader epochs first.
    pub(crate) fn update_mirror_state(&mut self, cx: &mut Cx<'_, '_>, topic: &str) {
        let logs =
            cx.image.topic(topic).map(|topic| Vec::from_iter(self.replicas.of_topic(topic.id))).unwrap_or_default();
        let state = cx.image.mirror_state(topic);
        for log in logs {
            let earlier = std::mem::replace(&mut self.replicas.expect_mut(log).mirror_state, state);
            self.set_source_start(log, 0);
            if state.is_none() && earlier.is_some_and(|earlier| earlier >= MirrorState::Mirroring) {
                self.forget_source_if_promoted(cx, log, None);
            }
        }
    }

    pub(crate) fn set_source_start(&mut self, log: LogId, offset: Offset) {
        self.replicas.expect_mut(log).source_start = offset;
    }

    /// Truncates the log of a read-only leader, which leads again afterwards. Its followers then find that they diverge.
    pub(crate) fn truncate_leader(&mut self, cx: &mut Cx<'_, '_>, log: LogId, truncation: Truncation) {
        self.suspend_leader(cx, log);
        self.truncate_follower_log(cx, log, truncation, Removal::setting_aside(Cause::FailBack));
    }

    /// Makes a read-only leader a follower of itself, which is the role in which a log is truncated.
    pub(crate) fn suspend_leader(&mut self, cx: &mut Cx<'_, '_>, log: LogId) {
        let hosted = self.replicas.expect_mut(log);
        assert_eq!(hosted.mirror_state, Some(MirrorState::Truncating), "only a reversal truncates a leader");
        let State::Leading(leader) = std::mem::replace(&mut hosted.state, State::Opening) else {
            unreachable!("the partition is led here")
        };
        let epoch = leader.epoch;
        hosted.proposed = leader.proposed().cloned();
        hosted.state = State::Following(Box::new(Follower::step_down(*leader, epoch, cx.node)));
        self.update_role_index(cx, log);
        self.fail_waiters(cx, log, ErrorCode::NotLeaderOrFollower);
    }

    /// Appends a source's intact batch at its own offset, which is not below the log end. Only its leader epoch changes.
    pub(crate) fn append_mirrored<'a>(
        &mut self,
        cx: &mut Cx<'_, 'a>,
        log: LogId,
        header: &BatchHeader,
        batch: &'a [u8],
    ) {
        self.fill_mirrored(cx, log, header.base_offset);
        let hosted = self.replicas.expect_mut(log);
        assert!(hosted.is_read_only(), "only a mirrored partition takes a source's batches");
        let topic = hosted.name.topic_id;
        let leader = hosted.leader_mut().expect("a read-only partition is led here");
        assert_eq!(leader.end(), header.base_offset, "a mirrored batch keeps its offset");
        let accepted = leader.accept_internal(cx.now, header, batch);
        append(cx, leader, accepted, header, batch.into());
        self.traffic.count_accepted(topic, accepted, batch.len());
    }

    /// Extends a mirrored log to `end` with empty batches, because recovery takes a gap for damage.
    pub(crate) fn fill_mirrored(&mut self, cx: &mut Cx<'_, '_>, log: LogId, end: Offset) {
        while let Some(leader) = self.replicas.expect_mut(log).leader_mut().ok().filter(|leader| leader.end() < end) {
            let base = leader.end();
            let batch = filler(base, end.min(base + FILLER_OFFSETS_MAX) - 1, leader.epoch);
            let header = BatchHeader::peek(&batch).expect("the broker builds valid batches");
            let accepted = leader.accept_internal(cx.now, &header, &batch);
            append(cx, leader, accepted, &header, batch.into());
        }
    }

    /// Aborts up to `count` of the source's open transactions, whose markers will not be copied.
    pub(crate) fn abort_mirrored_transactions(&mut self, cx: &mut Cx<'_, '_>, log: LogId, count: usize) {
        // A follower copies its leader's markers.
        let Ok(leader) = self.replicas.leader_at(log, -1) else { return };
        if leader.producers().first_open_txn().is_none() || Flaw::OpenTransactionsKept.is_planted() {
            return;
        }
        let abort = |producer: &Producer| Marker {
            producer_id: producer.id,
            producer_epoch: producer.epoch,
            coordinator_epoch: producer.coordinator_epoch,
            commit: false,
        };
        let open = leader.producers().iter().filter(|producer| producer.txn_first_offset.is_some());
        for marker in open.take(count).map(abort).collect::<Vec<_>>() {
            let batch = marker.encode(cx.state.wall_time());
            self.append_internal(cx, log, batch).expect("the partition is led here");
        }
    }

    /// Forgets the source's producers if a replica has a role in a promoted partition and no record from after the
    /// promotion. `earlier` is the leader epoch of its previous role.
    ///
    /// A follower with records does that when it copies the first later one, since it may lack some of the source's.
    pub(super) fn forget_source_if_promoted(&mut self, cx: &mut Cx<'_, '_>, log: LogId, earlier: Option<Epoch>) {
        let hosted = self.replicas.expect_mut(log);
        let Some(epoch) = hosted.role_epoch().filter(|epoch| *epoch >= PROMOTED_EPOCH) else { return };
        let is_writable = hosted.mirror_state.is_none();
        // An empty log has no epochs to show whose producers its snapshot has.
        let is_promoted_now = earlier.is_some_and(|earlier| changes_producers(earlier, epoch));
        let generation = hosted.generation;
        let (has_forgotten, offset, producers) = match &mut hosted.state {
            State::Leading(leader) if is_promoted_now || changes_producers(leader.epochs().latest(), epoch) => {
                (leader.forget_mirrored_producers(), leader.end(), leader.producers())
            }
            State::Following(follower) if is_promoted_now && follower.start() == follower.end() => {
                (follower.forget_mirrored_producers(), follower.end(), follower.producers())
            }
            _ => return,
        };
        if has_forgotten {
            cx.out.push(Effect::SaveProducers { log, generation, offset, bytes: producers.encode() });
        }
        // After an unclean election, the leader may lack the abort markers. A reversed mirror copies them instead.
        if is_writable {
            self.abort_mirrored_transactions(cx, log, usize::MAX);
        }
    }
}
