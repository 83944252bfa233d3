//! The elections that the controller may hold. Those among crashed replicas call the controller's own [`compare`].

use crate::controller::elect;
use crate::model::{Flaw, Model, Next, Step};
use crate::replica::leave_deposed_leader;
use crate::replicas::{Id, REPLICAS_MAX, Replicas};
use crate::state::{Members, State};
use kq_meta::comparison::{LogEnd, Outcome, Partition, Replica, compare};

/// The elections that are possible among the `available` replicas.
pub fn elections(model: &Model, state: &State, available: Replicas, next: &mut Next<'_>) {
    let Members { isr, commit_set } = state.metadata.members;
    let eligible = isr | state.metadata.elr;
    // Without a commit set, every eligible replica has synced all committed records, so even a lone crashed one may lead.
    let complete = match (commit_set.is_empty(), model.has(Flaw::ElectsBeforeReport)) {
        (true, _) => eligible,
        (false, false) => eligible - state.crashed,
        (false, true) => eligible - (state.crashed - state.unreported),
    };
    for id in (complete & available).iter() {
        next(Step::Elect(id), elect(model, *state, id, isr.contains(id)));
    }

    // Any replica may be down again after its report.
    for live in (available - state.unreported).subsets().filter(|live| !live.is_empty()) {
        // Only reports from replicas that have stopped fetching allow more than the elections above.
        let mut after = *state;
        live.iter().for_each(|id| leave_deposed_leader(&mut after, id));
        for winner in winners(model, state, live).iter() {
            next(Step::ElectByComparison { winner, live }, elect(model, after, winner, false));
        }
    }
}

/// The replicas that win a comparison, in any order of preference and whichever of them have deleted their records.
fn winners(model: &Model, state: &State, live: Replicas) -> Replicas {
    let partition = Partition {
        commit_set_size: state.metadata.members.commit_set.len(),
        min_isr: usize::from(state.metadata.min_isr),
        leader_epoch: state.epochs.into(),
    };
    let may_trim = live.filter(|id| state.logs[id].end() > 0 && state.committed.starts_with(state.logs[id]));

    let mut winners = Replicas::NONE;
    for trimmed in may_trim.subsets() {
        let describe = |id: Id| Replica { is_live: live.contains(id), ..describe(model, state, id, trimmed) };
        let mut all = [describe(0); REPLICAS_MAX];
        let replicas = &mut all[..state.metadata.replicas.len()];
        replicas.iter_mut().zip(state.metadata.replicas.iter()).for_each(|(replica, id)| *replica = describe(id));

        for _ in 0..replicas.len() {
            replicas.rotate_left(1);
            match compare(partition, replicas) {
                Outcome::Complete(id) => winners = winners.with(id as Id),
                Outcome::Unproven(_) | Outcome::Unknown => break,
            }
        }
    }
    winners
}

fn describe(model: &Model, state: &State, id: Id, trimmed: Replicas) -> Replica {
    let Members { isr, commit_set } = state.metadata.members;
    let is_eligible = (isr | state.metadata.elr).contains(id);
    let is_in_commit_set = match model.flaw {
        Some(Flaw::ComparesOnlyEligible) => commit_set.contains(id) && is_eligible,
        Some(Flaw::ComparesAnyReplica) => !commit_set.is_empty(),
        _ => commit_set.contains(id),
    };
    let log = state.logs[id];
    let last_epoch = if trimmed.contains(id) { -1 } else { log.last_epoch().into() };
    let end = LogEnd::of(last_epoch, log.end().into());
    let is_final = commit_set.contains(id) || state.disks[id] == log || model.has(Flaw::ElectsUnsyncedFormerMember);
    Replica {
        id: id as i32,
        is_in_commit_set,
        is_eligible,
        may_extend: true,
        is_live: false,
        end,
        is_final,
        start: None,
    }
}
