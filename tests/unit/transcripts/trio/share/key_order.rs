//! What a fetch sends under key order, and how the order survives a change of leader.

use super::consumer::Consumer;
use super::{World, call_at, configure, one_node, produce_batch, three_nodes};
use kq::api::alter_demotion::{AlterDemotion, AlterDemotionRequest};
use kq_base::record::Codec;
use kq_base::types::NodeId;
use kq_share::partition::AcknowledgeType::Accept;

const ORDERED: (&str, &str) = ("share.ordering", "key");

#[test]
fn a_response_has_only_the_acquired_records_and_a_busy_key_stops_no_other() {
    for codec in [Codec::None, Codec::Zstd] {
        let (mut world, group) = one_node("");
        configure(&mut world, group.id, &[ORDERED]);
        (0..20).for_each(|_| produce_batch(&mut world, 1, codec, "busy", 1_000));
        produce_batch(&mut world, 1, codec, "other", 1_000);
        let mut consumer = Consumer::new(&mut world, group, 1, "one");
        assert_eq!(consumer.fetch(&mut world, 1), [(0, 0, 1)]);
        assert_eq!(consumer.fetch_with(&mut world, 500, &[(0, 0, Accept)]).offsets, [1, 20_000]);
    }
}

fn demote(world: &mut World, leader: NodeId) -> NodeId {
    let request = AlterDemotionRequest { broker_id: leader, is_demoted: true, leaves_isrs: false };
    assert_eq!(call_at::<AlterDemotion>(world, leader, 0, &request).error_code, 0);
    world.retry(|world| Some(world.partition(leader, "a").0).filter(|next| *next != leader))
}

#[test]
fn after_a_planned_change_of_leader_only_the_keys_that_are_still_in_use_wait() {
    let (mut world, group, roles) = three_nodes();
    configure(&mut world, group.id, &[ORDERED]);
    ["slow", "quick"].into_iter().for_each(|key| produce_batch(&mut world, roles.leader, Codec::None, key, 2));
    let mut first = Consumer::new(&mut world, group, roles.leader, "one");
    assert_eq!(first.fetch_all(&mut world), [(0, 0, 1), (2, 2, 1)]);
    let leader = demote(&mut world, roles.leader);
    first.acknowledge(&mut world, &[(2, 2, Accept)]);
    world.disconnect(first.conn);
    let mut second = Consumer::new(&mut world, group, leader, "two");
    let changed_at = world.now;
    let mut next = |world: &mut World| world.retry(|world| Some(second.fetch(world, 500)).filter(|it| !it.is_empty()));
    assert_eq!(next(&mut world), [(3, 3, 1)]);
    assert!(world.now < changed_at + 3_000);
    assert_eq!(next(&mut world)[0], (0, 0, 1));
    assert!(world.now >= changed_at + 30_000);
}

#[test]
fn a_key_that_is_in_use_waits_after_a_clean_stop_of_its_leader() {
    let (mut world, group, roles) = three_nodes();
    configure(&mut world, group.id, &[ORDERED]);
    produce_batch(&mut world, roles.leader, Codec::None, "slow", 2);
    let mut first = Consumer::new(&mut world, group, roles.leader, "one");
    assert_eq!(first.fetch_all(&mut world), [(0, 0, 1)]);
    produce_batch(&mut world, roles.leader, Codec::None, "free", 1);

    world.stop(roles.leader);
    let stopped_at = world.now;
    let other = roles.share_coordinator;
    let leader = world.retry(|world| Some(world.partition(other, "a").0).filter(|next| *next != roles.leader));
    let mut second = Consumer::new(&mut world, group, leader, "two");
    let mut next = |world: &mut World| world.retry(|world| Some(second.fetch(world, 500)).filter(|it| !it.is_empty()));
    assert_eq!(next(&mut world), [(2, 2, 1)]);
    assert_eq!(next(&mut world)[0], (0, 0, 1));
    assert!(world.now >= stopped_at + 30_000);
}
