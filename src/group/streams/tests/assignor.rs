//! Balance, stickiness and standby placement of the assignor.

use super::*;
use crate::streams::assign::{Candidate, Claim, assign};
use crate::streams::task::TaskId;
use crate::streams::topology::TaskRange;
use std::cmp::Reverse;
use std::collections::BTreeSet;

/// Assigns `count` stateful and `count` stateless tasks, checks the rules, and returns each member's active tasks.
fn checked(members: usize, threads: usize, count: i32, standbys: usize, previous: &[Tasks]) -> Vec<Tasks> {
    let processes: Vec<String> = (0..members).map(|member| (member / threads).to_string()).collect();
    let mut candidates: Vec<_> = processes.iter().map(|process| Candidate { process, claims: Vec::new() }).collect();
    for (candidate, tasks) in candidates.iter_mut().zip(previous) {
        candidate.claims = tasks.iter().map(|(_, task)| (task.clone(), Claim::Owner)).collect();
    }
    let ranges = [("0", true), ("1", false)].map(|(id, is_stateful)| (id.into(), TaskRange { count, is_stateful }));
    let mut assigned = assign(&candidates, &BTreeMap::from(ranges), standbys);

    let mut copies: BTreeMap<TaskId, [usize; 2]> = BTreeMap::new();
    let mut held = BTreeSet::new();
    for (process, tasks) in processes.iter().zip(&mut assigned) {
        for (role, task) in tasks.iter() {
            assert!(held.insert((process, task.clone())), "process {process} has {task:?} twice");
            copies.entry(task.clone()).or_default()[*role as usize] += 1;
        }
        tasks.retain(|(role, _)| *role == Role::Active);
        let total = 2 * count as usize;
        assert!((total / members..=total.div_ceil(members)).contains(&tasks.len()));
    }
    assert_eq!(copies.len(), 2 * count as usize);
    let possible = standbys.min(members.div_ceil(threads) - 1);
    assert!(copies.iter().all(|((id, _), copies)| *copies == [1, if &**id == "0" { possible } else { 0 }]));
    assigned
}

#[test]
fn only_the_tasks_of_a_member_that_joins_or_leaves_move() {
    for (threads, count, standbys) in [(1, 1, 1), (1, 7, 0), (2, 6, 1), (3, 13, 2)] {
        let mut previous: Vec<Tasks> = Vec::new();
        for members in (1..=9).chain((1..=9).rev()) {
            let next = checked(members, threads, count, standbys, &previous);
            let (larger, smaller) = if members > previous.len() { (&previous, &next) } else { (&next, &previous) };
            assert!(smaller.iter().zip(larger).all(|(smaller, larger)| smaller.is_subset(larger)));
            previous = next;
        }
    }
}

#[test]
fn a_large_group_gets_a_share_of_each_subtopology_per_member() {
    let first = checked(1_000, 4, 5_000, 2, &[]);
    assert!(first.iter().all(|tasks| tasks.iter().filter(|(_, (id, _))| &**id == "0").count() == 5));
    assert_eq!(checked(1_000, 4, 5_000, 2, &first), first);
}

#[test]
fn the_owner_is_preferred_then_a_standby_then_the_newest_state() {
    let ranges = BTreeMap::from([("0".into(), TaskRange { count: 1, is_stateful: true })]);
    let claims =
        [("a", Claim::State(Reverse(1))), ("b", Claim::State(Reverse(2))), ("c", Claim::Replica), ("d", Claim::Owner)];
    let candidates = claims.map(|(process, claim)| Candidate { process, claims: vec![(("0".into(), 0), claim)] });
    for count in 2..=4 {
        assert_eq!(assign(&candidates[..count], &ranges, 1)[count - 2..], [tasks("S0"), tasks("A0")]);
    }
}
