//! Replication tests, one for each rule in `src/replica/README.md`.

mod commit_set;
mod follower;
mod leader;
mod transactions;

use super::*;
use kq_base::event::Opened;
use kq_base::record::batch::BatchHeader;
use kq_base::record::builder::Builder;
use kq_base::record::compress::Codec;
use kq_base::types::{Epoch, LogId, NodeId, Offset};

const LAG_MS: i64 = 1_000;

/// An assignment with node 1 as the leader.
fn assignment(leader_epoch: Epoch, partition_epoch: Epoch, replicas: &[NodeId], isr: &[NodeId]) -> Assignment {
    let replicas = replicas.to_vec();
    let isr = isr.to_vec();
    Assignment { node: 1, leader_epoch, partition_epoch, replicas, isr, min_isr: 1, proposed: None }
}

fn opened(end: Offset, epochs: &[(Epoch, Offset)]) -> Opened {
    Opened { end, synced: end, epochs: epochs.to_vec(), ..Opened::default() }
}

/// A record batch as stored in a log.
fn batch_at(base: Offset, epoch: Epoch, records: usize) -> Vec<u8> {
    let mut builder = Builder::new(Codec::None, None);
    (0..records).for_each(|_| builder.push(0, None, Some(b"v"), &[]));
    builder.set_position(base, epoch);
    builder.finish()
}

fn header(records: usize) -> BatchHeader {
    BatchHeader::peek(&batch_at(0, 0, records)).expect("a batch")
}

/// Appends and syncs a batch immediately.
fn write(leader: &mut Leader, records: usize) -> Moved {
    leader.accept(0, &header(records)).expect("accepted");
    let end = leader.end();
    let appended = leader.appended_to(0, end);
    let synced = leader.synced_to(0, end);
    Moved { high_watermark: appended.high_watermark || synced.high_watermark, sync: false }
}

/// A leader of three replicas, all in sync, whose log ends at `end`.
fn leader_of_three(end: Offset) -> Leader {
    let log = opened(end, if end > 0 { &[(1, 0)] } else { &[] });
    Leader::new(0, LogId(1), 1, &assignment(3, 5, &[1, 2, 3], &[1, 2, 3]), log, 0, Durability::Disk)
}

fn all_eligible(_: NodeId, _: i64) -> bool {
    true
}

fn members(change: &IsrChange) -> Vec<NodeId> {
    change.isr.iter().map(|(node, _)| *node).collect()
}
