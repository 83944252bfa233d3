//! A partition leader's checks of transactional writes (KIP-890).
//!
//! The first batch of a transaction in a partition needs the coordinator's consent. Otherwise a late batch could open a
//! transaction that no marker will ever end. The consent may be stale when it arrives, so the leader takes a
//! [`VerificationGuard`] before it asks, and refuses the batch if a marker was written in between.

use super::Replicas;
use crate::broker::TxnCoordinator;
use crate::broker::backup::is_being_restored;
use crate::broker::context::Cx;
use kq_base::record::producer::SequenceCheck;
use kq_base::record::{BatchHeader, Marker};
use kq_base::simulation::Flaw;
use kq_base::types::{Epoch, ErrorCode, LogId, Offset, ProducerId};
use kq_replica::Leader;
use kq_txn::Protocol;

/// The state of a log when its leader asked the coordinator.
#[derive(Clone, Copy, Debug)]
pub(crate) struct VerificationGuard {
    generation: u32,
    leader_epoch: Epoch,
    end: Offset,
    /// The epoch of the coordinator that is asked.
    coordinator_epoch: Epoch,
}

/// A producer that writes in a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TxnProducer {
    pub id: ProducerId,
    pub epoch: i16,
    pub protocol: Protocol,
}

impl TxnProducer {
    fn needs_verification(self, cx: &Cx<'_, '_>, leader: &Leader) -> bool {
        let known = leader.producers().get(self.id);
        let is_open = known.is_some_and(|known| known.epoch == self.epoch && known.txn_first_offset.is_some());
        // With the second protocol, the call to the coordinator is what adds the partition.
        let is_enabled = cx.settings.transactions.partition_verification && !Flaw::VerificationSkipped.is_planted();
        !is_open && (is_enabled || self.protocol == Protocol::V2)
    }
}

/// Returns a guard if the coordinator must be asked before the producer writes to this log.
pub(crate) fn begin_verification(
    cx: &Cx<'_, '_>,
    replicas: &Replicas,
    log: LogId,
    producer: TxnProducer,
    transactional_id: &str,
) -> Option<VerificationGuard> {
    let leader = replicas.leader_at(log, -1).ok().filter(|leader| producer.needs_verification(cx, leader))?;
    let coordinator_epoch = TxnCoordinator::locate(cx.image, transactional_id).map_or(-1, |(_, epoch)| epoch);
    Some(VerificationGuard {
        generation: leader.generation,
        leader_epoch: leader.epoch,
        end: leader.end(),
        coordinator_epoch,
    })
}

/// Whether a producer's batch would be appended, rather than be refused or answered as a duplicate.
pub(crate) fn is_new_batch(replicas: &Replicas, log: LogId, header: &BatchHeader) -> bool {
    replicas.leader_at(log, -1).is_ok_and(|leader| leader.producers().check(header) == Ok(SequenceCheck::New))
}

/// Checks that a producer may write now. `verified` is the guard of a verification that succeeded.
pub(crate) fn check_producer(
    cx: &Cx<'_, '_>,
    replicas: &Replicas,
    log: LogId,
    producer: TxnProducer,
    verified: Option<VerificationGuard>,
) -> Result<(), ErrorCode> {
    let leader = replicas.leader_at(log, -1)?;
    let known = leader.producers().get(producer.id);
    if known.is_some_and(|known| producer.epoch < known.epoch) {
        return Err(ErrorCode::InvalidProducerEpoch);
    }
    if !producer.needs_verification(cx, leader) {
        return Ok(());
    }
    // The transaction was open when the write arrived, and has ended since.
    let guard = verified.ok_or(ErrorCode::InvalidTxnState)?;
    if (guard.generation, guard.leader_epoch) != (leader.generation, leader.epoch) {
        return Err(ErrorCode::NotLeaderOrFollower);
    }
    // A later coordinator has written a marker here, so the one that answered is deposed.
    if known.is_some_and(|known| known.coordinator_epoch > guard.coordinator_epoch) {
        return Err(ErrorCode::NotLeaderOrFollower);
    }
    // With the second protocol, a marker that has the producer's own epoch ends its previous transaction.
    let ends_this = |(offset, epoch): (Offset, i16)| {
        offset >= guard.end && !(producer.protocol == Protocol::V2 && epoch == producer.epoch)
    };
    match known.and_then(|known| known.last_marker()).is_some_and(ends_this) {
        true => Err(ErrorCode::InvalidTxnState),
        false => Ok(()),
    }
}

/// Checks a producer's transactional batch. `verified` is the result of its verification, if there was one.
pub(crate) fn check_batch(
    cx: &Cx<'_, '_>,
    replicas: &mut Replicas,
    log: LogId,
    (header, batch): (&BatchHeader, &[u8]),
    protocol: Protocol,
    verified: Option<Result<VerificationGuard, ErrorCode>>,
) -> Result<(), ErrorCode> {
    if !is_new_batch(replicas, log, header) || replicas.expect(log).is_read_only() {
        return Ok(());
    }
    let producer = TxnProducer { id: header.producer_id, epoch: header.producer_epoch, protocol };
    // A suspended leader may have asked a former coordinator. That error would keep the producer retrying here.
    let verified = replicas.check_not_suspended(log).and(verified.transpose());
    let checked = verified.and_then(|guard| check_producer(cx, replicas, log, producer, guard));
    let Some(hosted) = replicas.hosted_mut(log) else { return checked };
    if checked.is_err_and(ErrorCode::is_retriable) {
        hosted.record_retriable_rejection(cx.state, batch);
    }
    let Ok(leader) = hosted.leader_mut() else { return checked };
    // The epoch is new in every transaction of the second protocol, so its sequence starts at 0.
    if protocol == Protocol::V2 && header.base_sequence != 0 && leader.producers().get(producer.id).is_none() {
        return checked.and(Err(ErrorCode::OutOfOrderSequenceNumber));
    }
    checked
}

/// What to do with a valid marker.
pub(super) enum MarkerAction {
    Append,
    /// The partition needs no marker. The transaction has ended once this offset is committed.
    Skip(Offset),
}

pub(super) fn check_marker(
    cx: &Cx<'_, '_>,
    replicas: &Replicas,
    log: LogId,
    marker: &Marker,
    protocol: Protocol,
) -> Result<MarkerAction, ErrorCode> {
    replicas.check_not_suspended(log)?;
    let leader = replicas.leader_at(log, -1)?;
    let hosted = replicas.expect(log);
    let is_open = || leader.producers().get(marker.producer_id).is_some_and(|known| known.txn_first_offset.is_some());
    if hosted.is_read_only() && !(hosted.is_fenced() && is_open()) {
        // A local transaction has written nothing here, and a marker would take one of the source's offsets.
        // The marker that has ended it in a fenced partition may be uncommitted.
        return Ok(MarkerAction::Skip(if hosted.is_fenced() { leader.end() } else { leader.high_watermark() }));
    }
    if leader.is_under_min_isr() || is_being_restored(cx.image, hosted) {
        return Err(ErrorCode::NotEnoughReplicas);
    }
    leader.producers().check_marker(marker, protocol == Protocol::V2)?;
    Ok(MarkerAction::Append)
}
