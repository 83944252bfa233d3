//! The logs of mirrored partitions: appends at the source's offsets, and the change to accepting writes.

use super::append::append;
use super::{HostedPartition, ReplicaManager, State};
use crate::broker::context::Cx;
use crate::planted::Flaw;
use crate::record::compact::filler;
use crate::record::producer::Producer;
use crate::record::{BatchHeader, Marker};
use crate::step::Effect;
use crate::types::{Epoch, LogId, Offset, PROMOTED_EPOCH};

/// The most offsets that one empty batch spans.
const FILLER_OFFSETS_MAX: Offset = 1 << 30;

impl HostedPartition {
    /// Whether this node leads the partition, and only its mirror may write to it.
    pub(crate) fn is_read_only(&self) -> bool {
        self.was_created_by_mirror && self.leader().is_ok_and(|leader| leader.epoch < PROMOTED_EPOCH)
    }

    /// The leader epoch of the replica's role, if its log is open.
    pub(super) fn role_epoch(&self) -> Option<Epoch> {
        match &self.state {
            State::Online(leader) => Some(leader.epoch),
            State::Following(follower) => Some(follower.epoch),
            State::Opening | State::Offline(_) => None,
        }
    }
}

impl ReplicaManager {
    /// Appends a source's intact batch at its own offset, which is not below the log end. Only its leader epoch changes.
    pub(crate) fn append_mirrored<'a>(
        &mut self,
        cx: &mut Cx<'_, 'a>,
        log: LogId,
        header: &BatchHeader,
        batch: &'a [u8],
    ) {
        self.fill_mirrored(cx, log, header.base_offset);
        let hosted = self.expect_hosted_mut(log);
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
        while let Some(leader) = self.expect_hosted_mut(log).leader_mut().ok().filter(|leader| leader.end() < end) {
            let base = leader.end();
            let batch = filler(base, end.min(base + FILLER_OFFSETS_MAX) - 1, leader.epoch);
            let header = BatchHeader::peek(&batch).expect("the broker builds valid batches");
            let accepted = leader.accept_internal(cx.now, &header, &batch);
            append(cx, leader, accepted, &header, batch.into());
        }
    }

    /// Aborts up to `count` of the source's open transactions, whose markers will not be copied.
    pub(crate) fn abort_mirrored_transactions(&mut self, cx: &mut Cx<'_, '_>, log: LogId, count: usize) {
        let Ok(leader) = self.leader_at(log, -1) else { return };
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
        let hosted = self.expect_hosted_mut(log);
        if hosted.role_epoch().is_none_or(|epoch| epoch < PROMOTED_EPOCH) {
            return;
        }
        // An empty log has no epochs to show whose producers its snapshot has.
        let is_promoted_now = earlier.is_some_and(|epoch| epoch < PROMOTED_EPOCH);
        let generation = hosted.generation;
        let (has_forgotten, offset, producers) = match &mut hosted.state {
            State::Online(leader) if is_promoted_now || leader.epochs().ends_before_promotion() => {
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
        // After an unclean election, the leader may lack the abort markers.
        self.abort_mirrored_transactions(cx, log, usize::MAX);
    }
}
