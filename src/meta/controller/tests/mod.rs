//! Scripted controller tests, grouped by the replication rules that they cover.

mod after_crash;
mod busy;
mod demotions;
mod dirs;
mod features;
mod handovers;
mod lifecycle;
mod limits;
mod proposals;
mod reassignments;
mod restarts;
mod script_runner;
mod security;
mod unclean;

use super::Controller;
use super::handover::on_offers;
use crate::handover::{Offer, OfferKind};
use expect_test::Expect;
use kq_base::types::TopicId;

fn check(script: &str, expected: Expect) {
    expected.assert_eq(&script_runner::ScriptRunner::default().run_script(script));
}

/// Plays the leaders of a topic, which offer each partition to the successor that waits for it.
fn offer_partitions(controller: &mut Controller, topic: TopicId) {
    let count = controller.state().topic_by_id(topic).expect("the topic").partitions.len();
    for index in 0..count as i32 {
        let image = controller.state();
        let Some(successor) = image.successor(topic, index) else { continue };
        let partition = image.partition(topic, index).expect("the partition");
        let leader = image.broker(partition.leader).expect("the leader");
        let (id, epoch) = (leader.id, leader.epoch);

        let partition_epoch = partition.partition_epoch;
        let offer =
            Offer { topic, partition: index, partition_epoch, kind: OfferKind::Ready, successors: vec![successor] };
        on_offers(&mut controller.cx, id, epoch, vec![offer]);
    }
}
