//! The invariants detect records that contradict the rest of a group.

use super::{Coordinator, tasks};
use crate::streams::record::{Current, Record};

fn load_with(record: &Record) {
    let mut c = Coordinator::revoking();
    c.log.push(record.encode("g"));
    c.restart();
}

#[test]
#[should_panic(expected = "an active task has at most one owner")]
fn a_task_that_is_assigned_before_its_release_is_detected() {
    let assigned = tasks("A1").into_iter().map(|task| (task, 3)).collect();
    load_with(&Record::Current("b".into(), Some(Current { epoch: 3, assigned, ..Current::default() })));
}

#[test]
#[should_panic(expected = "grows up to the assignment epoch")]
fn a_member_ahead_of_the_assignment_is_detected() {
    load_with(&Record::TargetEpoch(Some((2, 0))));
}

#[test]
#[should_panic(expected = "only members have targets")]
fn a_target_without_a_member_is_detected() {
    load_with(&Record::Member("b".into(), None));
}
