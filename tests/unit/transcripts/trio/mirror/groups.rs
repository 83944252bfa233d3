//! The offsets of consumer groups.

use super::pair::{Network, Pair, SYNC_MS};
use super::requests::write;
use crate::trio::IDS;
use crate::trio::transactions::producer::Producer;
use crate::trio::world::{World, call};
use kq::api::alter_mirror::MirrorAction;
use kq::api::consumer_group_heartbeat::{ConsumerGroupHeartbeat, ConsumerGroupHeartbeatRequest};
use kq::api::offset_commit::*;
use kq::api::offset_fetch::{OffsetFetch, OffsetFetchRequest, OffsetFetchRequestTopic};
use kq_base::types::Offset;
use kq_txn::Protocol;

/// Commits an offset of `g` at the source, and returns the target's after some syncs.
fn sync(pair: &mut Pair, offset: Offset) -> Offset {
    pair.source.commit(1, "g", "t", offset);
    pair.run(SYNC_MS);
    pair.target.committed(1, "g", "t")
}

/// Joins `g` with epoch 0, and leaves it with -1.
fn heartbeat(world: &mut World, member_epoch: i32) {
    let request = ConsumerGroupHeartbeatRequest {
        group_id: "g".into(),
        member_id: "member".into(),
        member_epoch,
        rebalance_timeout_ms: 60_000,
        subscribed_topic_names: Some(vec!["t".into()]),
        topic_partitions: Some(Vec::new()),
        ..Default::default()
    };
    let conn = world.connect(1);
    assert_eq!(call::<ConsumerGroupHeartbeat>(world, conn, 1, &request).error_code, 0);
}

#[test]
fn an_offset_keeps_its_metadata_and_loses_its_leader_epoch() {
    let mut pair = Pair::mirroring(&[1], &["a", "b"]);
    pair.source.commit(1, "g", "t", 0);
    let partitions = vec![OffsetCommitRequestPartition {
        partition_index: 0,
        committed_offset: 1,
        committed_leader_epoch: 50,
        committed_metadata: Some("stream time".into()),
        ..Default::default()
    }];
    let topics = vec![OffsetCommitRequestTopic { name: "t".into(), partitions, ..Default::default() }];
    let request = OffsetCommitRequest { group_id: "g".into(), topics, ..Default::default() };
    let conn = pair.source.connect(1);
    assert_eq!(call::<OffsetCommit>(&mut pair.source, conn, 8, &request).topics[0].partitions[0].error_code, 0);
    pair.run(SYNC_MS);
    let topics = Some(vec![OffsetFetchRequestTopic { name: "t".into(), partition_indexes: vec![0] }]);
    let request = OffsetFetchRequest { group_id: "g".into(), topics, ..Default::default() };
    let conn = pair.target.connect(1);
    let response = call::<OffsetFetch>(&mut pair.target, conn, 7, &request);
    let found = &response.topics[0].partitions[0];
    assert_eq!((found.committed_offset, found.committed_leader_epoch), (1, -1));
    assert_eq!(found.metadata.as_deref(), Some("stream time"));
}

#[test]
fn offsets_follow_rewinds_and_are_clamped_to_the_copy() {
    let mut pair = Pair::mirroring(&IDS, &["a", "b", "c"]);
    assert_eq!([2, 3, 0, 5].map(|offset| sync(&mut pair, offset)), [2, 3, 0, 3]);
    pair.write(&["d", "e", "f"]);
    pair.run(2 * SYNC_MS);
    assert_eq!(pair.target.committed(1, "g", "t"), 5, "a clamped offset catches up with the copy");
}

#[test]
fn a_rewind_is_repeated_after_its_commit_has_failed() {
    let mut pair = Pair::mirroring(&[1], &["a", "b", "c"]);
    assert_eq!(sync(&mut pair, 3), 3);
    pair.target.disk(1).is_full = true;
    pair.source.commit(1, "g", "t", 1);
    pair.run(SYNC_MS);
    pair.target.disk(1).is_full = false;
    pair.run(15_000);
    pair.cut_over(MirrorAction::Promote);
    assert_eq!(pair.target.committed(1, "g", "t"), 1);
}

#[test]
fn only_matching_groups_are_copied() {
    let mut pair = Pair::new(&IDS);
    pair.write(&["a"]);
    let groups = ["app-1", "app-2", "app-3", "app-old", "other"];
    groups.into_iter().for_each(|group| pair.source.commit(1, group, "t", 1));
    pair.create(&[("groups.include", "app-.*"), ("groups.exclude", ".*-old")]);
    pair.run(2 * SYNC_MS);
    assert_eq!(groups.map(|group| pair.target.committed(1, group, "t")), [1, 1, 1, -1, -1]);
    assert_eq!(pair.status().groups, 3);
}

#[test]
fn a_group_with_members_keeps_its_own_offsets() {
    let mut pair = Pair::mirroring(&[1], &["a", "b", "c"]);
    assert_eq!(sync(&mut pair, 1), 1);
    heartbeat(&mut pair.target, 0);
    assert_eq!(sync(&mut pair, 2), 1);
    heartbeat(&mut pair.target, -1);
    assert_eq!(sync(&mut pair, 2), 2);
}

#[test]
fn an_offset_that_has_advanced_in_the_target_is_never_rewound() {
    let mut pair = Pair::mirroring(&[1], &["a", "b", "c"]);
    assert_eq!(sync(&mut pair, 1), 1);
    pair.target.commit(1, "g", "t", 3);
    pair.run(SYNC_MS);
    assert_eq!(pair.target.committed(1, "g", "t"), 3);
    assert_eq!([2, 0].map(|offset| sync(&mut pair, offset)), [3, 3]);
}

#[test]
fn an_offset_of_an_open_transaction_is_waited_for() {
    let mut pair = Pair::new(&[1]);
    pair.source.create_on("a", &[1], &[]);
    assert_eq!([write(&mut pair.source, "a", "0"), write(&mut pair.source, "a", "1")], [Ok(0), Ok(1)]);
    pair.source.commit(1, "g", "a", 1);
    let mut producer = Producer::new(&mut pair.source, "x", Protocol::V2);
    assert_eq!(producer.commit_offset(&mut pair.source, 5, "g", 2), Ok(()));
    pair.create(&[]);
    pair.await_copy("a");
    pair.act(MirrorAction::Promote, &[]);
    pair.run(SYNC_MS);
    assert_ne!(pair.topic("a").expect("a topic").state, "stopped");
    producer.commit(&mut pair.source);
    pair.cut_over(MirrorAction::Promote);
    assert_eq!(pair.target.committed(1, "g", "a"), 2);
}

#[test]
fn offsets_stop_following_when_the_topic_stops() {
    let mut pair = Pair::mirroring(&[1], &["a", "b", "c"]);
    assert_eq!(sync(&mut pair, 2), 2);
    pair.act(MirrorAction::Promote, &["t"]);
    pair.await_state("t", "stopped");
    assert_eq!(sync(&mut pair, 1), 2);
}

#[test]
fn offsets_do_not_expire_before_the_topic_stops() {
    let short = "offsets.retention.minutes=1\noffsets.retention.check.interval.ms=1000\n";
    let mut pair = Pair::with_properties(&[1], "", short);
    pair.write(&["a", "b"]);
    pair.create(&[]);
    assert_eq!(sync(&mut pair, 1), 1);
    pair.network = Network::Refusing;
    pair.run(150_000);
    assert_eq!(pair.target.committed(1, "g", "t"), 1);
    pair.cut_over(MirrorAction::Failover);
    pair.run(30_000);
    assert_eq!(pair.target.committed(1, "g", "t"), 1, "the retention time begins at the stop");
    pair.run(60_000);
    assert_eq!(pair.target.committed(1, "g", "t"), -1);
}
