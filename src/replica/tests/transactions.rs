//! The last stable offset, and the durability of transaction markers.

use super::*;
use kq_base::record::{Marker, batch};
use kq_base::types::ErrorCode;

const PAGE_CACHE: Durability = Durability::PageCache { flush_messages: i64::MAX, flush_ms: i64::MAX };

/// A transaction's only batch, with two records at offset 0.
fn data() -> Vec<u8> {
    let mut builder = Builder::new(Codec::None, None);
    builder.set_producer(7, 0, 0);
    builder.set_transactional();
    (0..2).for_each(|_| builder.push(0, None, Some(b"v"), &[]));
    builder.set_position(0, 3);
    builder.finish()
}

/// Its abort marker, at offset 2.
fn marker() -> Vec<u8> {
    let mut bytes = Marker { producer_id: 7, producer_epoch: 0, coordinator_epoch: 0, commit: false }.encode(0);
    batch::patch(&mut bytes, 2, 3);
    bytes
}

fn append(leader: &mut Leader, bytes: &[u8]) -> Moved {
    leader.accept_internal(0, &BatchHeader::peek(bytes).expect("a batch"), bytes);
    leader.appended_to(0, leader.end())
}

fn sole_leader() -> Leader {
    Leader::new(0, LogId(1), 1, &assignment(3, 0, &[1], &[1]), opened(0, &[]), 0, PAGE_CACHE)
}

fn fetch(follower: &mut Follower, high_watermark: Offset, batches: &[u8]) {
    let position = follower.position(0).expect("a position");
    let response =
        FetchPartitionResponse { error: ErrorCode::None, high_watermark, start: 0, diverging: None, batches };
    follower.handle_response(0, &position, &response);
}

#[test]
fn a_leader_syncs_a_marker_before_it_commits_it() {
    let mut leader = sole_leader();
    assert!(!append(&mut leader, &data()).sync);
    assert!(append(&mut leader, &marker()).sync);
    append(&mut leader, &batch_at(3, 3, 1));
    assert_eq!((leader.high_watermark(), leader.last_stable_offset()), (2, 0));
    assert!(leader.synced_to(0, 2).sync, "this sync began before the marker was written");
    assert_eq!(leader.synced_to(0, 3), Moved { high_watermark: true, sync: false });
    assert_eq!((leader.high_watermark(), leader.last_stable_offset()), (4, 4));
}

#[test]
fn a_follower_syncs_a_marker_before_it_acknowledges_it() {
    let mut follower = Follower::new(LogId(1), 1, 3, 2, opened(0, &[]), 0, PAGE_CACHE);
    fetch(&mut follower, 2, &[data(), marker()].concat());
    assert!(follower.appended_to(0, 3).sync);
    assert_eq!(follower.position(0), None);
    follower.synced_to(0, 3);
    assert_eq!((follower.high_watermark(), follower.last_stable_offset()), (2, 0), "the marker is not committed");
    fetch(&mut follower, 3, &[]);
    assert_eq!(follower.last_stable_offset(), 3);
    assert_eq!(follower.producers().aborted(0, 3).unwrap(), [(7, 0)]);
}

#[test]
fn the_last_stable_offset_is_never_below_the_log_start() {
    let mut leader = sole_leader();
    append(&mut leader, &data());
    leader.trimmed_to(1);
    assert_eq!(leader.last_stable_offset(), 1);
    append(&mut leader, &marker());
    leader.synced_to(0, 3);
    assert_eq!(leader.producers().aborted(1, 3).unwrap(), [(7, 0)]);
    leader.trimmed_to(3);
    assert!(leader.producers().aborted(0, 3).unwrap().is_empty());
}
