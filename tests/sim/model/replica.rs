//! The steps of a replica. A replica that is down takes none, so a crash and the restart are one step.

use crate::controller;
use crate::log::Log;
use crate::model::{Flaw, Model, Next, Step};
use crate::replicas::Id;
use crate::state::{Leader, Position, State};

pub fn steps(model: &Model, state: &State, next: &mut Next<'_>) {
    for id in state.metadata.replicas.iter() {
        if state.disks[id] != state.logs[id] {
            next(Step::Sync(id), sync(*state, id));
            // A crash that removes nothing only rules out steps, and the check of elections allows for that.
            next(Step::Crash(id), crash(*state, id));
        }
        if let Some(leader) = state.leader.filter(|leader| leader.id != id && !leader.departed.contains(id)) {
            follow(model, state, leader, id, next);
        }
        if state.lost_disks < model.lost_disks {
            next(Step::LoseDisk(id), lose_disk(model, *state, id));
        }
    }
}

/// Syncs one record. A crash that spares unsynced records is the same as a sync before the crash.
fn sync(mut state: State, id: Id) -> State {
    state.disks[id] = state.logs[id].prefix(state.position(id).synced + 1);
    state
}

fn follow(model: &Model, state: &State, leader: Leader, id: Id, next: &mut Next<'_>) {
    let own = state.logs[id];
    let of_leader = state.logs[leader.id];
    if !of_leader.starts_with(own) {
        return next(Step::Truncate(id), truncate(model, *state, id, own.common_prefix(of_leader)));
    }

    if leader.restarted.contains(id) {
        let mut leader = leader;
        leader.restarted = leader.restarted.without(id);
        leader.outdated = leader.outdated.without(id);
        leader.positions[id] = Position::default();
        next(Step::Fetch(id), State { leader: Some(leader), ..*state });
    }
    if own != of_leader {
        let mut after = *state;
        after.logs[id] = of_leader.prefix(own.end() + 1);
        next(Step::Copy(id), after);
    }
}

fn truncate(model: &Model, mut state: State, id: Id, kept: Log) -> State {
    state.logs[id] = kept;
    if !model.has(Flaw::TruncatesWithoutSync) {
        state.disks[id] = state.disks[id].prefix(kept.end());
    }
    state
}

/// Gives the leader the highest positions that each follower has had since its start, and ends crashes as early as possible.
/// A later or a lower report would only rule out steps, so the searches need not visit those states.
pub fn report_positions(model: &Model, state: &mut State) {
    let Some(mut leader) = state.leader else { return };
    // A new leader's high watermark may be stale, but no committed record follows its epoch's start without raising it.
    let complete_at = match model.has(Flaw::CatchesUpToHighWatermark) {
        true => leader.high_watermark,
        false => leader.high_watermark.max(leader.epoch_start),
    };

    let followers = state.metadata.replicas.without(leader.id) - leader.departed - leader.restarted;
    for id in followers.filter(|id| state.logs[leader.id].starts_with(state.logs[id])).iter() {
        let Position { appended, synced } = state.position(id);
        let known = &mut leader.positions[id];
        known.appended = known.appended.max(appended);
        known.synced = known.synced.max(synced);
        if appended >= complete_at {
            state.crashed = state.crashed.without(id);
            state.unreported = state.unreported.without(id);
        }
    }
    state.leader = Some(leader);
}

/// The broker registers again and reads the metadata. The leader keeps the positions of its last fetch.
fn crash(mut state: State, id: Id) -> State {
    state.logs[id] = state.disks[id];
    state.crashed = state.crashed.with(id);
    state.unreported = state.unreported.without(id);
    if state.metadata.leader == Some(id) {
        controller::depose(&mut state);
    }
    leave_deposed_leader(&mut state, id);
    if let Some(leader) = state.leader.as_mut().filter(|leader| !leader.departed.contains(id)) {
        leader.restarted = leader.restarted.with(id);
    }
    state
}

fn lose_disk(model: &Model, mut state: State, id: Id) -> State {
    state.lost_disks += 1;
    state.disks[id] = Log::default();
    state = crash(state, id);
    if let Some(leader) = &mut state.leader {
        leader.outdated = leader.outdated.with(id);
    }
    controller::register_empty_disk(model, &mut state, id);
    state
}

/// The replica has read the current metadata.
pub fn leave_deposed_leader(state: &mut State, id: Id) {
    match &mut state.leader {
        Some(leader) if leader.id == id && leader.is_deposed => state.leader = None,
        Some(leader) if leader.is_deposed => {
            leader.departed = leader.departed.with(id);
            leader.restarted = leader.restarted.without(id);
        }
        _ => {}
    }
}
