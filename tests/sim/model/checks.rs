//! What must hold in every state. No check reads the commit set, so none can pass by repeating a rule.

use crate::election::elections;
use crate::model::Model;
use crate::replicas::Replicas;
use crate::state::State;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Violation {
    /// A leader lacks a committed record.
    LostRecord,
    /// A committed record is on fewer than two disks, although none was lost.
    SingleCopy,
    /// No replica can be elected, although only one is down or has lost its disk.
    NoElection,
}

pub fn violation(model: &Model, state: &State) -> Option<Violation> {
    if state.leader.is_some_and(|leader| !leader.is_deposed && !state.logs[leader.id].starts_with(state.committed)) {
        return Some(Violation::LostRecord);
    }
    // With a minimum of 1, a record may be on a single disk under any rule.
    if model.has_own_min_isr || model.min_isr.contains(&1) {
        return None;
    }

    let replicas = state.metadata.replicas;
    let copies = replicas.filter(|id| state.disks[id].starts_with(state.committed)).len();
    if copies + usize::from(state.lost_disks) < 2 {
        return Some(Violation::SingleCopy);
    }

    if state.metadata.leader.is_some() || !state.unreported.is_empty() {
        return None;
    }
    // With fewer replicas than the minimum, nothing could be committed anyway.
    let is_stuck = |live: Replicas| live.len() >= usize::from(state.metadata.min_isr) && !can_elect(model, state, live);
    let lacks_leader = match state.lost_disks {
        0 => replicas.iter().any(|down| is_stuck(replicas.without(down))),
        1 => is_stuck(replicas),
        _ => false,
    };
    if lacks_leader { Some(Violation::NoElection) } else { None }
}

/// Whether an election is possible even if all `live` replicas have crashed.
fn can_elect(model: &Model, state: &State, live: Replicas) -> bool {
    let mut is_possible = false;
    elections(model, &State { crashed: live, ..*state }, live, &mut |_, _| is_possible = true);
    is_possible
}
