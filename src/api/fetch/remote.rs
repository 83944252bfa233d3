//! The partitions of a consumer's fetch whose offset is only in the remote store (KIP-405).
//!
//! They are read first, all at once, and the local partitions get what is left of the size limit. Their bytes reach the
//! response without a copy: it is encoded with a placeholder range, which [`attach`] replaces.

use super::AbortedTransaction;
use super::consumer::{DelayedFetch, attempt};
use super::plan::PartitionPlan;
use crate::broker::{Broker, Callback, Delayed, ReadFailure, ReadResult, cx, fan_out};
use kq_base::event::Read;
use kq_base::types::{FileRange, Offset};
use kq_base::wire::{Chunk, Records};
use kq_remote::RemoteRead;
use kq_replica::ReplicaView;
use kq_step::Effect;
use std::collections::BTreeMap;

/// Maximum number of remote reads for one fetch. Its other remote partitions are served by the next ones.
const READS_MAX: usize = 16;
/// The segment of a placeholder, whose position is the index of the partition in the fetch.
const PLACEHOLDER: Offset = -1;

/// The results of a fetch's remote reads, by the index of the partition.
pub(super) type RemoteResults = BTreeMap<usize, ReadResult>;

/// The lowest offset that is not out of range. A follower serves only what it has on disk.
pub(super) fn first_offset(broker: &Broker, replica: ReplicaView<'_>) -> Offset {
    match replica {
        ReplicaView::Leader(leader) if leader.is_tiered() => {
            let is_known =
                broker.replicas.table().hosted(leader.log).is_some_and(|hosted| hosted.remote.manifest.is_some());
            if is_known { leader.log_start() } else { 0 }
        }
        _ => replica.start(),
    }
}

/// Puts the remote records into `plans` and returns the fetch, or else starts the reads and attempts it again later.
pub(super) fn fill(
    broker: &mut Broker,
    mut fetch: Box<DelayedFetch>,
    plans: &mut [PartitionPlan],
    out: &mut Vec<Effect<'_>>,
) -> Option<Box<DelayedFetch>> {
    if plans.iter().all(|plan| plan.remote.is_none()) {
        return Some(fetch);
    }
    // The limit is divided in the order of the partitions, so local and remote ones take turns.
    let mut reads = Vec::new();
    let mut left = fetch.max_bytes;
    let mut is_first = true;
    for plan in plans.iter() {
        let index = plan.index;
        let Some(read) = plan.remote.or(plan.read) else { continue };
        let read = Read { max_bytes: read.max_bytes.min(left), at_least_one: is_first, ..read };
        if plan.remote.is_some() && !fetch.remote.contains_key(&index) {
            if (is_first || left > 0) && reads.len() < READS_MAX {
                reads.push((index, read));
            } else {
                fetch.remote.insert(index, Err(ReadFailure::RetryAt(fetch.deadline)));
            }
        }
        left -= read.max_bytes;
        is_first = false;
    }
    if !reads.is_empty() {
        broker.background.schedule();
        let indexes = reads.iter().map(|(index, _)| *index).collect();
        let operation: Callback<Vec<ReadResult>> = Box::new(ReadingFetch { fetch, indexes });
        for ((_, read), part) in reads.iter().zip(fan_out(reads.len(), operation)) {
            broker.remote.read(cx!(broker, out), broker.replicas.table(), *read, part);
        }
        return None;
    }
    let mut total = 0;
    for plan in plans {
        let (Some(read), Some(result)) = (plan.remote, fetch.remote.get(&plan.index)) else { continue };
        match result {
            Ok(RemoteRead { batches, aborted }) if !batches.is_empty() => {
                // An oversized first batch leaves less than the later reads were given.
                let len = batches.len() as u32;
                if total > 0 && total + u64::from(len) > u64::from(fetch.max_bytes) {
                    continue;
                }
                total += u64::from(len);
                let range =
                    FileRange { log: read.log, segment: PLACEHOLDER, position: plan.index as u64, len, more: true };
                plan.data.records = Some(Records::Range(range));
                if let Some(listed) = &mut plan.data.aborted_transactions {
                    let transaction = |&(producer_id, first_offset)| AbortedTransaction { producer_id, first_offset };
                    *listed = aborted.iter().map(transaction).collect();
                }
            }
            Ok(_) => {}
            Err(ReadFailure::RetryAt(at)) => fetch.deadline = fetch.deadline.min(*at),
            Err(ReadFailure::Failed(code)) => plan.data.error_code = code.code(),
        }
    }
    Some(fetch)
}

/// Moves the remote records into the reply among `effects`.
pub(super) fn attach(mut results: RemoteResults, effects: &mut [Effect<'_>]) {
    let Some(Effect::Reply { chunks, .. }) = effects.first_mut().filter(|_| !results.is_empty()) else { return };
    for chunk in chunks {
        if let Chunk::Range(FileRange { segment: PLACEHOLDER, position, .. }) = *chunk
            && let Some(Ok(read)) = results.remove(&(position as usize))
        {
            *chunk = Chunk::Bytes(read.batches);
        }
    }
}

/// A fetch that waits for the remote reads of the partitions at `indexes`.
struct ReadingFetch {
    fetch: Box<DelayedFetch>,
    indexes: Vec<usize>,
}

impl Delayed<Vec<ReadResult>> for ReadingFetch {
    fn complete(self: Box<Self>, broker: &mut Broker, results: Vec<ReadResult>, out: &mut Vec<Effect<'_>>) {
        let ReadingFetch { mut fetch, indexes } = *self;
        fetch.remote.extend(indexes.into_iter().zip(results));
        attempt(broker, fetch, out);
    }
}
