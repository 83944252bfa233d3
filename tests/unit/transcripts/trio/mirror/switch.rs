//! The stored plan of a switch refuses the requests that could leave both clusters writable.

use super::pair::{Pair, request};
use super::requests::connect;
use crate::trio::world::call;
use kq::api::alter_mirror::{AlterMirrorRequest, MirrorAction};
use kq::api::manage_switch::{ABORT, BEGIN, LIFT_FENCE, ManageSwitch, ManageSwitchRequest, PROMOTE};
use kq_base::types::ErrorCode;

fn step(pair: &mut Pair, action: i8, epoch: i64, fenced: &[&str]) -> ErrorCode {
    let name = request(MirrorAction::Promote).name;
    let topics = fenced.iter().map(|topic| (*topic).into()).collect();
    let request = ManageSwitchRequest { name, action, epoch, is_goal: true, topics, ..Default::default() };
    let conn = connect(&mut pair.target);
    ErrorCode::from_code(call::<ManageSwitch>(&mut pair.target, conn, 0, &request).error_code)
}

#[test]
fn a_promotion_needs_the_current_epoch_no_abort_and_every_topic_fenced() {
    let mut pair = Pair::mirroring(&[1], &["a"]);
    let topic = pair.status().topics[0].name.to_string();
    for (action, epoch, is_fenced, expected) in [
        (PROMOTE, 1, true, ErrorCode::PolicyViolation),
        (BEGIN, 1, false, ErrorCode::None),
        (PROMOTE, 1, false, ErrorCode::UnknownTopicOrPartition),
        (ABORT, 1, false, ErrorCode::None),
        (BEGIN, 1, false, ErrorCode::None),
        (PROMOTE, 1, true, ErrorCode::PolicyViolation),
        (BEGIN, 2, false, ErrorCode::None),
        (BEGIN, 1, false, ErrorCode::PolicyViolation),
        (LIFT_FENCE, 1, false, ErrorCode::PolicyViolation),
        (PROMOTE, 2, true, ErrorCode::None),
    ] {
        let fenced = Vec::from_iter(is_fenced.then_some(topic.as_str()));
        assert_eq!(step(&mut pair, action, epoch, &fenced), expected, "action {action} in epoch {epoch}");
    }
    pair.await_state(&topic, "stopped");
    assert_eq!(step(&mut pair, ABORT, 2, &[]), ErrorCode::RequestTimedOut);
}

#[test]
fn a_lifted_fence_is_not_recorded_as_a_failover() {
    let mut pair = Pair::mirroring(&[1], &["a"]);
    pair.cut_over(MirrorAction::Promote);
    let fence = AlterMirrorRequest { topics: vec!["t".into()], ..request(MirrorAction::Fence) };
    assert_eq!(pair.alter(&fence), Ok(()));
    pair.await_state("t", "fenced");

    assert_eq!(step(&mut pair, BEGIN, 1, &[]), ErrorCode::None);
    assert_eq!(step(&mut pair, LIFT_FENCE, 1, &[]), ErrorCode::None);
    pair.await_state("t", "stopped");
    assert_eq!(&*pair.status().state, "reversed");
}
