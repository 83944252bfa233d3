//! The steps of the controller. It may fence or depose a broker at any time, and elect any replica that the rules allow.

use crate::election::elections;
use crate::log::Log;
use crate::model::{Flaw, Model, Next, Step};
use crate::replica::leave_deposed_leader;
use crate::replicas::{Id, Replicas};
use crate::state::{Members, State};

pub fn steps(model: &Model, state: &State, next: &mut Next<'_>) {
    let isr = state.metadata.members.isr;
    if let Some(proposal) = state.leader.filter(|leader| !leader.is_stale).and_then(|leader| leader.proposal) {
        next(Step::AcceptProposal, change_members(*state, proposal));
    }
    // The last member stays in the ISR.
    for id in isr.iter().filter(|_| isr.len() > 1) {
        next(Step::Fence(id), fence(*state, id));
    }
    if state.metadata.leader.is_some() {
        let mut after = *state;
        depose(&mut after);
        next(Step::Depose, after);
    } else {
        elections(model, state, state.metadata.replicas, next);
        // A new controller matters only for the next election.
        if model.changes_controller {
            next(Step::ChangeController, State { unreported: state.crashed, ..*state });
        }
    }

    for id in state.unreported.iter() {
        next(Step::Heartbeat(id), State { unreported: state.unreported.without(id), ..*state });
    }
    for min_isr in model.min_isr.iter().filter(|min_isr| **min_isr != state.metadata.min_isr) {
        next(Step::SetMinIsr(*min_isr), set_min_isr(model, *state, *min_isr));
    }
    if state.metadata.replicas.len() > model.replicas {
        end_reassignment(model, state, next);
    }
}

pub fn elect(model: &Model, mut state: State, id: Id, keeps_isr: bool) -> State {
    if !keeps_isr {
        state = change_members(state, Members { isr: Replicas::only(id), ..state.metadata.members });
    }
    state.metadata.leader = Some(id);
    state.unreported = Replicas::NONE;
    apply_settings(model, &mut state);
    state
}

pub fn depose(state: &mut State) {
    state.metadata.leader = None;
    if let Some(leader) = &mut state.leader {
        leader.is_deposed = true;
        leader.is_stale = true;
    }
}

fn fence(state: State, id: Id) -> State {
    let members = state.metadata.members;
    let mut after = change_members(state, Members { isr: members.isr.without(id), ..members });
    if after.metadata.leader == Some(id) {
        depose(&mut after);
    }
    after
}

/// Bumps the partition epoch, and keeps the ELR by rule 13.
fn change_members(mut state: State, members: Members) -> State {
    state.metadata.elr = (state.metadata.elr | state.metadata.members.isr) - members.isr;
    state.metadata.members = members;
    clear_elr_if_min_isr_met(&mut state);
    if let Some(leader) = &mut state.leader {
        leader.is_stale = true;
    }
    state
}

fn clear_elr_if_min_isr_met(state: &mut State) {
    if state.metadata.leader.is_some_and(|id| state.metadata.members.isr.len() >= state.min_isr_for(id)) {
        state.metadata.elr = Replicas::NONE;
    }
}

/// The rest of the commit set still has at most one unsynced member.
pub fn register_empty_disk(model: &Model, state: &mut State, id: Id) {
    let mut members = state.metadata.members;
    members.isr = members.isr.without(id);
    if !model.has(Flaw::KeepsLostDisk) {
        members.commit_set = members.commit_set.without(id);
    }
    *state = change_members(*state, members);
    state.metadata.elr = state.metadata.elr.without(id);
}

fn set_min_isr(model: &Model, mut state: State, min_isr: u8) -> State {
    state.metadata.min_isr = min_isr;
    state = change_members(state, state.metadata.members);
    apply_settings(model, &mut state);
    state
}

fn apply_settings(model: &Model, state: &mut State) {
    clear_elr_if_min_isr_met(state);
    if model.has(Flaw::SettingsEndCommitSet) && state.metadata.leader.is_some_and(|id| state.min_isr_for(id) < 2) {
        state.metadata.members.commit_set = Replicas::NONE;
    }
}

/// Removing the new replica cancels the reassignment.
fn end_reassignment(model: &Model, state: &State, next: &mut Next<'_>) {
    let replicas = state.metadata.replicas;
    let Members { isr, commit_set } = state.metadata.members;
    let removable = if model.has(Flaw::RemovesMember) { replicas } else { replicas - commit_set };
    for id in removable.iter() {
        // Rule 18.
        let remaining = (isr | state.metadata.elr).without(id);
        if remaining.len() >= usize::from(state.metadata.min_isr) && !isr.without(id).is_empty() {
            next(Step::RemoveReplica(id), remove_replica(*state, id));
        }
    }
}

/// The leader epoch is bumped, and the replica deletes its log.
fn remove_replica(mut state: State, id: Id) -> State {
    let leader = state.metadata.leader.filter(|leader| *leader != id);
    let Members { isr, commit_set } = state.metadata.members;
    state = change_members(state, Members { isr: isr.without(id), commit_set: commit_set.without(id) });
    state.metadata.replicas = state.metadata.replicas.without(id);
    state.metadata.elr = state.metadata.elr.without(id);
    depose(&mut state);
    state.metadata.leader = leader;

    leave_deposed_leader(&mut state, id);
    state.logs[id] = Log::default();
    state.disks[id] = Log::default();
    state.crashed = state.crashed.without(id);
    state.unreported = state.unreported.without(id);
    state
}
