//! Writes to a local leader: [`mod@append`] checks a batch and assigns its offsets, and the other parts then count it.
//!
//! A producer's request may have to wait before that: during a [handover](super::handover), and if it would exceed a window
//! or a pace of the [flow control](kq_flow).

use super::append::{self, AcceptedBatch, Unwritable};
use super::flow::Gate;
use super::transactions::{self, MarkerAction};
use super::{AppendInfo, BatchRejection, ReplicaManager, mirrored};
use crate::broker::context::{Cx, NodeState};
use crate::broker::purgatory::{Callback, PartitionStatus, Waiting};
use kq_base::record::inspect::ValidationResult;
use kq_base::record::{BatchHeader, Marker, ValidationSummary};
use kq_base::types::{ErrorCode, LogId, Millis, Offset, Partition};
use kq_replica::Accepted;
use kq_txn::Protocol;
use std::borrow::Cow;

/// What a request waits for before it is appended.
#[derive(Debug)]
pub(crate) enum AppendWait {
    Handover(LogId),
    Turn { gate: Gate, bytes: u64, logs: Vec<LogId> },
}

impl ReplicaManager {
    /// Whether any request may have to wait.
    #[inline]
    pub(crate) fn may_delay_appends(&self) -> bool {
        self.flow.is_congested() || self.handovers.is_active()
    }

    pub(crate) fn delay_append(
        &mut self,
        cx: &mut Cx<'_, '_>,
        wait: AppendWait,
        deadline: Millis,
        operation: Callback<Vec<PartitionStatus>>,
    ) {
        let parts = cx.purgatory.open_parts(1);
        let token = cx.purgatory.put(Waiting::Partitions { parts, open: 1, operation }, Some(deadline));
        match wait {
            AppendWait::Handover(log) => self.handovers.enqueue(log, token),
            AppendWait::Turn { gate, bytes, logs } => self.flow.enqueue(gate, token, bytes, logs),
        }
    }

    /// Validates a producer's batch and appends it. A transactional batch must have passed [`transactions::check_batch`].
    ///
    /// `validation` is the result for a batch that needed a codec. A batch with a `summary` has had its checksum and its
    /// header checked, and its records are not read if the summary shows that they meet the topic's rules.
    pub(crate) fn append_produced<'a>(
        &mut self,
        cx: &mut Cx<'_, 'a>,
        log: LogId,
        acks: i16,
        batch: Option<Cow<'a, [u8]>>,
        validation: Option<ValidationResult>,
        summary: Option<ValidationSummary>,
    ) -> Result<AppendInfo, BatchRejection> {
        let hosted = self.replicas.hosted_mut(log).ok_or(ErrorCode::UnknownTopicOrPartition)?;
        match append::check_writable(cx, hosted, acks, batch.as_deref()) {
            Ok(()) => {}
            Err(Unwritable::DirFull) => {
                // Another replica takes over, if enough of them remain.
                self.resignations.failed(cx.now, log);
                return Err(BatchRejection::new(ErrorCode::KafkaStorageError, "the log directory is full"));
            }
            Err(Unwritable::Other(rejection)) => return Err(rejection),
        }

        let is_draining = self.handovers.is_draining(cx.now);
        let (info, accepted) = append::append_produced(cx, hosted, acks, is_draining, batch, validation, summary)?;
        self.count_accepted(cx.state, log, accepted);
        Ok(info)
    }

    /// Appends a marker or a coordinator's batch, which have no sequence to check. Returns the offset after it.
    pub(crate) fn append_internal(
        &mut self,
        cx: &mut Cx<'_, '_>,
        log: LogId,
        batch: Vec<u8>,
    ) -> Result<Offset, ErrorCode> {
        let hosted = self.replicas.hosted_mut(log).ok_or(ErrorCode::UnknownTopicOrPartition)?;
        let leader = hosted.leader_mut()?;
        let (end, accepted) = append::append_internal(cx, leader, batch);
        self.count_accepted(cx.state, log, accepted);
        self.full_dirs.count_internal(accepted.size);
        Ok(end)
    }

    #[inline]
    fn count_accepted(&mut self, state: &NodeState, log: LogId, batch: AcceptedBatch) {
        if let Accepted::Append { base, end, .. } = batch.accepted {
            let hosted = self.replicas.expect_mut(log);
            self.traffic.count_accepted(hosted.name.topic_id, batch.accepted, batch.size);
            self.flow.count_appended(state, log, hosted, (base, end), batch.size as u64, batch.origin);
        }
    }

    /// Appends a marker, and returns the offset after it.
    pub(crate) fn append_marker(
        &mut self,
        cx: &mut Cx<'_, '_>,
        log: LogId,
        marker: &Marker,
        protocol: Protocol,
    ) -> Result<Offset, ErrorCode> {
        match transactions::check_marker(cx, &self.replicas, log, marker, protocol)? {
            MarkerAction::Append => self.append_internal(cx, log, marker.encode(cx.state.wall_time())),
            MarkerAction::Skip(end) => Ok(end),
        }
    }

    /// Refuses a commit to a partition of `__consumer_offsets` that would take the part of the reserve that one compaction
    /// needs. As for a producer, leadership is then handed over if enough replicas remain.
    pub(crate) fn check_space_for_commit(
        &mut self,
        cx: &Cx<'_, '_>,
        partition: Partition,
        live_bytes: impl FnOnce() -> usize,
    ) -> Result<(), ErrorCode> {
        let Some(log) = self.full_dirs.full_offsets_log(cx, &self.replicas, partition, live_bytes) else {
            return Ok(());
        };
        self.resignations.failed(cx.now, log);
        Err(ErrorCode::CoordinatorNotAvailable)
    }

    /// Appends an intact batch of a mirror's source at its own offset.
    pub(crate) fn append_mirrored<'a>(
        &mut self,
        cx: &mut Cx<'_, 'a>,
        log: LogId,
        header: &BatchHeader,
        batch: &'a [u8],
    ) {
        let (topic, accepted) = mirrored::append_batch(cx, &mut self.replicas, log, header, batch);
        self.traffic.count_accepted(topic, accepted, batch.len());
    }

    /// Aborts up to `count` of the source's open transactions, whose markers will not be copied.
    pub(crate) fn abort_mirrored_transactions(&mut self, cx: &mut Cx<'_, '_>, log: LogId, count: usize) {
        for marker in mirrored::abort_markers(&self.replicas, log, count) {
            let batch = marker.encode(cx.state.wall_time());
            self.append_internal(cx, log, batch).expect("the partition is led here");
        }
    }
}
