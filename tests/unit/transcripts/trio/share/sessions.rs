//! Share sessions: their epochs, their partitions and their end, and fetches that wait.

use super::consumer::{Acquired, Consumer, VERSION};
use super::{Roles, World, one_node, produce, three_nodes};
use crate::trio::world::Hold;
use kq::api::share_fetch::{ForgottenTopic, ShareFetchRequest};
use kq_base::types::ErrorCode;
use kq_share::partition::AcknowledgeType::{Accept, Release};
use kq_share::session::FINAL_EPOCH;
use kq_step::Channel;

#[test]
fn fetches_and_acknowledgements_advance_one_epoch() {
    let (mut world, group) = one_node("");
    produce(&mut world, 1, 3);
    let mut consumer = Consumer::new(&mut world, group, 1, "one");
    let accept = [(0, 0, Accept)];
    assert_eq!(consumer.fetch_with(&mut world, 1, &accept).code, ErrorCode::InvalidRequest);
    assert_eq!(consumer.fetch_with(&mut world, 1, &[]).code, ErrorCode::ShareSessionNotFound);
    assert_eq!(consumer.try_acknowledge(&mut world, &accept), ErrorCode::ShareSessionNotFound);
    consumer.epoch = 0;
    assert_eq!(consumer.fetch(&mut world, 1), [(0, 0, 1)]);
    for wrong_epoch in [0, 2] {
        consumer.epoch = wrong_epoch;
        assert_eq!(consumer.try_acknowledge(&mut world, &accept), ErrorCode::InvalidShareSessionEpoch);
    }
    consumer.epoch = 1;
    consumer.acknowledge(&mut world, &accept);
    consumer.epoch = 1;
    assert_eq!(consumer.fetch_with(&mut world, 1, &[]).code, ErrorCode::InvalidShareSessionEpoch);
    assert_eq!(consumer.fetch(&mut world, 1), [(1, 1, 1)]);
    consumer.epoch = 0;
    assert_eq!(consumer.fetch(&mut world, 1), [(2, 2, 1)], "epoch 0 replaces the share session");
}

#[test]
fn a_full_session_cache_is_reported_after_the_wait() {
    let (mut world, group) = one_node("group.share.max.size=1\ngroup.share.max.share.sessions=1\n");
    let [mut first, mut second] = ["one", "two"].map(|id| Consumer::new(&mut world, group, 1, id));
    first.fetch(&mut world, 1);
    let sent_at = world.now;
    assert_eq!(second.fetch_with(&mut world, 1, &[]).code, ErrorCode::ShareSessionLimitReached);
    assert!(world.now - sent_at >= 1_000, "the client would retry at once");
    world.disconnect(first.conn);
    second.epoch = 0;
    assert_eq!(second.fetch(&mut world, 1), []);
}

#[test]
fn a_session_keeps_its_partitions_until_they_are_forgotten() {
    let (mut world, group) = one_node("");
    produce(&mut world, 1, 3);
    let mut consumer = Consumer::new(&mut world, group, 1, "one");
    assert_eq!(consumer.fetch(&mut world, 1), [(0, 0, 1)]);
    let forgotten = vec![ForgottenTopic { topic_id: group.topic_id, partitions: vec![0] }];
    for (forgotten_topics_data, expected) in [(vec![], vec![(1, 1, 1)]), (forgotten, vec![]), (vec![], vec![])] {
        let request = ShareFetchRequest { topics: Vec::new(), forgotten_topics_data, ..consumer.request(1, &[]) };
        let fetched = consumer.call(&mut world, &request);
        assert_eq!((fetched.code, fetched.acquired), (ErrorCode::None, expected));
    }
    assert_eq!(consumer.fetch(&mut world, 1), [(2, 2, 1)]);
}

#[test]
fn a_member_id_has_1_to_36_characters() {
    let (mut world, group) = one_node("");
    let long = "0123456789012345678901234567890123456";
    for (id, code) in
        [("", ErrorCode::InvalidRequest), (long, ErrorCode::InvalidRequest), (&long[1..], ErrorCode::None)]
    {
        assert_eq!(Consumer::new(&mut world, group, 1, id).fetch_with(&mut world, 1, &[]).code, code, "{id:?}");
    }
}

#[test]
fn the_final_epoch_acknowledges_and_releases_the_rest() {
    let (mut world, group) = one_node("");
    produce(&mut world, 1, 4);
    let [mut first, mut second] = ["one", "two"].map(|id| Consumer::new(&mut world, group, 1, id));
    assert_eq!(first.fetch(&mut world, 3), [(0, 2, 1)]);
    first.epoch = FINAL_EPOCH;
    let fetched = first.fetch_with(&mut world, 3, &[(0, 0, Accept)]);
    assert_eq!((fetched.code, fetched.acknowledge_code, fetched.acquired), (ErrorCode::None, ErrorCode::None, vec![]));
    assert_eq!(second.fetch_all(&mut world), [(1, 2, 2), (3, 3, 1)]);
    first.epoch = 1;
    assert_eq!(first.fetch_with(&mut world, 1, &[]).code, ErrorCode::ShareSessionNotFound);
}

#[test]
fn only_the_close_of_its_current_connection_ends_a_session() {
    let (mut world, group) = one_node("");
    produce(&mut world, 1, 2);
    let [mut old, mut new, mut other] = ["one", "one", "two"].map(|id| Consumer::new(&mut world, group, 1, id));
    assert_eq!(old.fetch(&mut world, 1), [(0, 0, 1)]);
    assert_eq!(new.fetch(&mut world, 1), [(1, 1, 1)]);
    world.disconnect(old.conn);
    assert_eq!(other.fetch(&mut world, 2), []);
    new.acknowledge(&mut world, &[(0, 0, Accept)]);
    world.disconnect(new.conn);
    assert_eq!(other.fetch(&mut world, 2), [(1, 1, 2)]);
}

/// Starts a long fetch, and returns the records with which `trigger` completes it at once.
#[track_caller]
fn woken_by(world: &mut World, consumer: &mut Consumer, trigger: impl FnOnce(&mut World)) -> Acquired {
    let request = ShareFetchRequest { max_wait_ms: 50_000, ..consumer.request(500, &[]) };
    world.send(consumer.conn, VERSION, &request);
    assert!(!world.run(1_000, |world| world.has_reply(consumer.conn)), "the fetch does not wait");
    trigger(world);
    assert!(world.run(100, |world| world.has_reply(consumer.conn)), "the fetch does not wake");
    consumer.fetched(world).acquired
}

#[test]
fn a_waiting_fetch_wakes_when_records_become_available() {
    let (mut world, group) =
        one_node("group.share.partition.max.record.locks=100\ngroup.share.delivery.count.limit=10\n");
    let [mut first, mut second] = ["one", "two"].map(|id| Consumer::new(&mut world, group, 1, id));
    assert_eq!(woken_by(&mut world, &mut first, |world| produce(world, 1, 100)), [(0, 99, 1)]);
    let release = |world: &mut World| first.acknowledge(world, &[(0, 99, Release)]);
    assert_eq!(woken_by(&mut world, &mut second, release), [(0, 99, 2)]);
    let expire = |world: &mut World| {
        world.run(29_000, |_| false);
    };
    assert_eq!(woken_by(&mut world, &mut first, expire), [(0, 99, 3)]);
    // These records are beyond the limit of locks until the start offset moves.
    produce(&mut world, 1, 5);
    let accept = |world: &mut World| first.acknowledge(world, &[(0, 99, Accept)]);
    assert_eq!(woken_by(&mut world, &mut second, accept), [(100, 104, 1)]);
    assert_eq!(woken_by(&mut world, &mut first, |world| world.disconnect(second.conn)), [(100, 104, 2)]);
}

#[test]
fn fetches_that_wait_for_the_state_to_load_get_different_records() {
    let (mut world, group, Roles { leader, share_coordinator, .. }) = three_nodes();
    produce(&mut world, leader, 4);
    world.hold(Hold::RequestsTo(share_coordinator, Channel::Share));
    let mut consumers = ["one", "two"].map(|id| Consumer::new(&mut world, group, leader, id));
    for consumer in &mut consumers {
        let request = consumer.request(2, &[]);
        world.send(consumer.conn, VERSION, &request);
    }
    assert!(!world.run(100, |world| consumers.iter().any(|consumer| world.has_reply(consumer.conn))));
    world.release();
    assert!(world.run(500, |world| consumers.iter().all(|consumer| world.has_reply(consumer.conn))));
    let mut acquired = consumers.map(|consumer| consumer.fetched(&mut world).acquired);
    acquired.sort();
    assert_eq!(acquired, [[(0, 1, 1)], [(2, 3, 1)]]);
}
