//! The logs of mirrored partitions: appends at the source's offsets, and the change to accepting writes.

use super::append::append;
use super::state::Transition;
use super::{HostedReplica, Replicas, State};
use crate::broker::context::Cx;
use kq_base::record::compact::filler;
use kq_base::record::producer::Producer;
use kq_base::record::{BatchHeader, Marker};
use kq_base::simulation::Flaw;
use kq_base::types::{Epoch, ErrorCode, LogId, Offset, PROMOTED_EPOCH, TopicId, changes_producers};
use kq_meta::Image;
use kq_meta::mirror::State as MirrorState;
use kq_replica::Accepted;
use kq_step::Effect;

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
}

/// Records the log start offset of a mirrored partition's source.
pub(crate) fn set_source_start(replicas: &mut Replicas, log: LogId, offset: Offset) {
    replicas.expect_mut(log).starts.source_reported(offset);
}

/// Makes a read-only leader a follower of itself, which is the role in which a log is truncated.
pub(super) fn suspend_leader(cx: &Cx<'_, '_>, hosted: &mut HostedReplica) -> Transition {
    assert_eq!(hosted.mirror_state, Some(MirrorState::Truncating), "only a reversal truncates a leader");
    hosted.suspend_leader(cx.node);
    Transition::Interrupted(ErrorCode::NotLeaderOrFollower)
}

/// Appends a source's intact batch at its own offset, which is not below the log end. Only its leader epoch changes.
pub(super) fn append_batch<'a>(
    cx: &mut Cx<'_, 'a>,
    replicas: &mut Replicas,
    log: LogId,
    header: &BatchHeader,
    batch: &'a [u8],
) -> (TopicId, Accepted) {
    fill(cx, replicas, log, header.base_offset);
    let hosted = replicas.expect_mut(log);
    assert!(hosted.is_read_only(), "only a mirrored partition takes a source's batches");
    let topic = hosted.name.topic_id;
    let leader = hosted.leader_mut().expect("a read-only partition is led here");
    assert_eq!(leader.end(), header.base_offset, "a mirrored batch keeps its offset");
    let accepted = leader.accept_internal(cx.now, header, batch);
    append(cx, leader, accepted, header, batch.into());
    (topic, accepted)
}

/// Extends a mirrored log to `end` with empty batches, because recovery takes a gap for damage.
pub(crate) fn fill(cx: &mut Cx<'_, '_>, replicas: &mut Replicas, log: LogId, end: Offset) {
    while let Some(leader) = replicas.expect_mut(log).leader_mut().ok().filter(|leader| leader.end() < end) {
        let base = leader.end();
        let batch = filler(base, end.min(base + FILLER_OFFSETS_MAX) - 1, leader.epoch);
        let header = BatchHeader::peek(&batch).expect("the broker builds valid batches");
        let accepted = leader.accept_internal(cx.now, &header, &batch);
        append(cx, leader, accepted, &header, batch.into());
    }
}

/// The markers that abort up to `count` of the source's open transactions.
pub(super) fn abort_markers(replicas: &Replicas, log: LogId, count: usize) -> Vec<Marker> {
    // A follower copies its leader's markers.
    let Ok(leader) = replicas.leader_at(log, -1) else { return Vec::new() };
    if leader.producers().first_open_txn().is_none() || Flaw::OpenTransactionsKept.is_planted() {
        return Vec::new();
    }
    let abort = |producer: &Producer| Marker {
        producer_id: producer.id,
        producer_epoch: producer.epoch,
        coordinator_epoch: producer.coordinator_epoch,
        commit: false,
    };
    let open = leader.producers().iter().filter(|producer| producer.txn_first_offset.is_some());
    open.take(count).map(abort).collect()
}

/// Forgets the source's producers if a replica has a role in a promoted partition and no record from after the
/// promotion. `earlier` is the leader epoch of its previous role.
///
/// A follower with records does that when it copies the first later one, since it may lack some of the source's.
///
/// Returns whether the source's open transactions must be aborted.
#[must_use]
pub(super) fn forget_source_if_promoted(
    cx: &mut Cx<'_, '_>,
    log: LogId,
    hosted: &mut HostedReplica,
    earlier: Option<Epoch>,
) -> bool {
    let Some(epoch) = hosted.role_epoch().filter(|epoch| *epoch >= PROMOTED_EPOCH) else { return false };
    let is_writable = hosted.mirror_state.is_none();
    // An empty log has no epochs to show whose producers its snapshot has.
    let is_promoted_now = earlier.is_some_and(|earlier| changes_producers(earlier, epoch));
    let generation = hosted.generation();
    let (has_forgotten, offset, producers) = match &mut hosted.state {
        State::Leading(leader) if is_promoted_now || changes_producers(leader.epochs().latest(), epoch) => {
            (leader.forget_mirrored_producers(), leader.end(), leader.producers())
        }
        State::Following(follower) if is_promoted_now && follower.start() == follower.end() => {
            (follower.forget_mirrored_producers(), follower.end(), follower.producers())
        }
        _ => return false,
    };
    if has_forgotten {
        cx.out.push(Effect::SaveProducers { log, generation, offset, bytes: producers.encode() });
    }
    // After an unclean election, the leader may lack the abort markers. A reversed mirror copies them instead.
    is_writable
}
