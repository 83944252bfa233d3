//! The steps of the leader. It may propose every change that the rules allow, at any time, and need not use an exemption
//! that it has. That covers every policy for the ISR, and any change of the setting that chooses the commit rule.

use crate::model::{Flaw, Model, Next, Step};
use crate::replicas::{Id, Replicas};
use crate::state::{Leader, Members, Position, State};

/// A record is never committed with fewer synced copies while another copy is unsynced.
const SYNCED_MIN: usize = 2;

pub fn steps(model: &Model, state: &State, next: &mut Next<'_>) {
    if let Some(id) = state.metadata.leader.filter(|_| state.leader.is_none_or(|leader| leader.is_deposed)) {
        next(Step::StartLeading(id), start_leading(*state, id));
    }
    let Some(leader) = state.leader else { return };

    if let Some(after) = append(model, *state, leader) {
        next(Step::Append, after);
    }
    if may_commit(model, state, leader) {
        next(Step::Commit, commit(*state, leader));
    }
    if leader.is_stale {
        next(Step::ReadMetadata, read_metadata(*state, leader));
    } else if leader.proposal.is_none() {
        propose(model, state, leader, next);
    }
}

/// The high watermark is as stale as it can be. What the former leader still does from now on, it could have done before.
pub fn start_leading(mut state: State, id: Id) -> State {
    state.crashed = state.crashed.without(id);
    read_metadata(state, Leader { id, epoch_start: state.logs[id].end(), ..Leader::default() })
}

fn read_metadata(mut state: State, mut leader: Leader) -> State {
    leader.members = state.metadata.members;
    leader.min_isr = state.min_isr_for(leader.id) as u8;
    leader.has_elr = !state.metadata.elr.is_empty();
    leader.proposal = None;
    leader.is_stale = false;
    state.leader = Some(leader).filter(|leader| !leader.is_deposed);
    state
}

fn append(model: &Model, mut state: State, leader: Leader) -> Option<State> {
    let log = state.logs[leader.id];
    if log.end() == leader.epoch_start {
        state.epochs += 1;
    }
    if log.end() == model.records || state.epochs > model.epochs {
        return None;
    }
    state.logs[leader.id] = log.appended(state.epochs);
    Some(state)
}

fn position(state: &State, leader: Leader, id: Id) -> Position {
    if id == leader.id { state.position(id) } else { leader.positions[id] }
}

/// The maximal ISR, and the members of the commit set that have left it.
fn awaited(model: &Model, leader: Leader) -> Replicas {
    let maximal_isr = leader.members.isr | leader.proposal.unwrap_or_default().isr;
    if model.has(Flaw::IgnoresFormerMember) { maximal_isr } else { maximal_isr | leader.members.commit_set }
}

/// The members of which one need not have synced a record.
fn exempt(model: &Model, leader: Leader) -> Replicas {
    let Members { isr, commit_set } = leader.members;
    let is_changing = leader.proposal.is_some_and(|proposal| proposal.commit_set != commit_set);
    let has_enough = isr.len() > SYNCED_MIN.max(usize::from(leader.min_isr));
    let applies = isr == commit_set && leader.min_isr >= 2 && has_enough;
    if applies && (!is_changing || model.has(Flaw::ExemptsDuringChange)) { isr } else { Replicas::NONE }
}

/// Whether the high watermark may pass one more record.
fn may_commit(model: &Model, state: &State, leader: Leader) -> bool {
    let awaited = awaited(model, leader);
    let lacking = awaited.filter(|id| position(state, leader, id).appended <= leader.high_watermark);
    let unsynced = awaited.filter(|id| position(state, leader, id).synced <= leader.high_watermark);
    let is_durable = unsynced.len() <= 1 && (unsynced - exempt(model, leader)).is_empty();
    leader.members.isr.len() >= usize::from(leader.min_isr) && lacking.is_empty() && is_durable
}

fn commit(mut state: State, mut leader: Leader) -> State {
    leader.high_watermark += 1;
    state.leader = Some(leader);
    if leader.high_watermark > state.committed.end() {
        state.committed = state.logs[leader.id].prefix(leader.high_watermark);
    }
    state
}

/// One replica joins or leaves the ISR, or none. The commit set stays, is cleared, or becomes that ISR.
fn propose(model: &Model, state: &State, leader: Leader, next: &mut Next<'_>) {
    let needed = leader.high_watermark.max(leader.epoch_start);
    let is_synced = |position: Position| match model.has(Flaw::IgnoresEpochStart) {
        true => position.appended >= needed && position.synced >= leader.high_watermark,
        false => position.synced >= needed,
    };
    let synced = state.metadata.replicas.filter(|id| is_synced(position(state, leader, id)));
    let current = leader.members;
    let expanded = (synced - leader.outdated - current.isr).iter().map(|id| current.isr.with(id));
    let shrunk = current.isr.without(leader.id).iter().map(|id| current.isr.without(id));

    for isr in expanded.chain(shrunk).chain([current.isr]) {
        // Below the minimum, the ELR has members that may never have synced the last records.
        let stays_without_elr = !leader.has_elr && (current.isr - isr).is_empty();
        let has_no_elr =
            isr.len() >= usize::from(leader.min_isr) || stays_without_elr || model.has(Flaw::ClearsBelowMinIsr);
        let may_change = (isr - synced).is_empty() && has_no_elr;
        let may_replace = may_change && isr.len() > SYNCED_MIN && leader.min_isr >= 2;
        let choices = [Some(current.commit_set), may_change.then_some(Replicas::NONE), may_replace.then_some(isr)];

        for commit_set in choices.into_iter().flatten() {
            let proposal = Members { isr, commit_set };
            if proposal != current {
                next(
                    Step::Propose(proposal),
                    State { leader: Some(Leader { proposal: Some(proposal), ..leader }), ..*state },
                );
            }
        }
    }
}
