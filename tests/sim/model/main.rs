//! An exhaustive model of one partition that commits a record when all its members have it, and all but one have synced it.
//!
//! The *commit set* is the ISR under which one member may be unsynced. The metadata keeps it, and these rules keep it true
//! that each of its members has had every committed record, and that at most one of them has not synced it:
//!
//! - The high watermark waits for the maximal ISR and for the commit set, including members that have left the ISR. One
//!   member may be unsynced only while the two are equal, and no change of the set is in flight.
//! - Only the leader clears or replaces the set, whatever the settings say. It does so when there is no ELR, and the ISR
//!   has synced the high watermark and the start of the leader's epoch. A replica joins the ISR when it has synced both.
//! - A replica that returns with an empty disk leaves the set before it counts in an election. A reassignment removes no
//!   member of the set.
//! - A replica counts as crashed until it leads, or has the high watermark and the start of the leader's epoch again.
//! - With a set, an election needs the replica's report to the current controller. A crashed replica leads only if its log
//!   is the longer of two members of the set, which need not be in the ISR or the ELR.
//! - A former member leads in place of the best member only if it has synced a log that extends that member's final one.
//! - A follower's truncation is on disk before its next fetch.
//!
//! The comparison of logs is the controller's own code. Each [`Flaw`] replaces one rule with a simpler one, and must be found.
//! `KQ_SOAK=1` adds the larger models.

#![allow(clippy::disallowed_methods, reason = "each search prints its time")]

mod checks;
mod controller;
mod election;
mod leader;
mod log;
mod model;
mod replica;
mod replicas;
mod search;
mod state;

use checks::Violation;
use model::{Flaw, Model};
use search::{Covered, search};

const THREE: Model = Model {
    replicas: 3,
    records: 1,
    epochs: 1,
    lost_disks: 0,
    changes_controller: true,
    reassigns: false,
    min_isr: &[2],
    has_own_min_isr: false,
    flaw: None,
    steps_max: None,
};

/// Two leaders append, and a log has up to two records.
const TWO_OFFSETS: Model = Model { records: 2, epochs: 2, changes_controller: false, ..THREE };

/// A change of the controller needs only one record to matter, so the models with more leave it out.
const LARGER: [Model; 7] = [
    Model { min_isr: &[2, 3], ..THREE },
    Model { lost_disks: 2, ..THREE },
    TWO_OFFSETS,
    Model { lost_disks: 1, ..TWO_OFFSETS },
    Model { replicas: 4, changes_controller: false, ..THREE },
    Model { reassigns: true, changes_controller: false, ..THREE },
    Model { reassigns: true, lost_disks: 1, steps_max: Some(14), ..TWO_OFFSETS },
];

fn check_holds(model: Model) {
    let began = std::time::Instant::now();
    match search(&model) {
        Ok(Covered { states, steps, is_exhaustive }) => {
            let extent = if is_exhaustive { "all schedules" } else { "only schedules" };
            println!("{states} states, {extent} of up to {steps} steps, in {:.0?}: {model:?}", began.elapsed());
        }
        Err(counterexample) => panic!("{model:?}\n{counterexample:?}"),
    }
}

fn check_finds(flaw: Flaw, model: Model, violation: Violation) {
    let counterexample = search(&Model { flaw: Some(flaw), ..model }).expect_err("the flaw breaks a check");
    println!("{flaw:?}: {counterexample:?}");
    assert_eq!(counterexample.violation, violation);
}

#[test]
fn the_rules_hold_when_two_leaders_append() {
    check_holds(Model { epochs: 2, ..THREE });
}

#[test]
fn the_rules_hold_when_a_disk_is_lost() {
    check_holds(Model { lost_disks: 1, ..THREE });
}

#[test]
fn the_rules_hold_when_one_broker_has_its_own_minimum() {
    check_holds(Model { has_own_min_isr: true, ..THREE });
}

#[test]
fn the_rules_hold_when_the_minimum_changes_and_in_the_larger_models() {
    check_holds(Model { min_isr: &[2, 1], ..THREE });
    if std::env::var_os("KQ_SOAK").is_some() {
        LARGER.into_iter().for_each(check_holds);
    }
}

#[test]
fn an_empty_log_must_not_borrow_the_epoch_of_an_absent_member() {
    let _planted = kq_base::simulation::Flaw::EmptyLogBorrowsEpoch.plant();
    let counterexample = search(&TWO_OFFSETS).expect_err("the flaw breaks a check");
    println!("{counterexample:?}");
    assert_eq!(counterexample.violation, Violation::LostRecord);
}

#[test]
fn a_former_member_must_have_synced_its_longer_log() {
    check_finds(Flaw::ElectsUnsyncedFormerMember, Model { epochs: 1, ..TWO_OFFSETS }, Violation::LostRecord);
}

#[test]
fn a_comparison_needs_the_members_that_fencing_has_dropped() {
    check_finds(Flaw::ComparesOnlyEligible, THREE, Violation::NoElection);
}

#[test]
fn a_replica_that_is_being_added_settles_no_comparison() {
    check_finds(Flaw::ComparesAnyReplica, Model { reassigns: true, ..THREE }, Violation::LostRecord);
}

#[test]
fn a_new_controller_must_learn_of_crashes() {
    check_finds(Flaw::ElectsBeforeReport, THREE, Violation::LostRecord);
}

#[test]
fn a_new_leaders_high_watermark_is_too_low_for_changes() {
    check_finds(Flaw::IgnoresEpochStart, THREE, Violation::LostRecord);
}

#[test]
fn the_commit_set_outlasts_the_settings() {
    check_finds(Flaw::SettingsEndCommitSet, Model { has_own_min_isr: true, ..THREE }, Violation::LostRecord);
}

/// The former member has a record of a later epoch at the same offset, and wins the comparison.
#[test]
fn commits_wait_until_a_fenced_member_has_left_the_commit_set() {
    check_finds(Flaw::IgnoresFormerMember, Model { epochs: 2, ..THREE }, Violation::LostRecord);
}

#[test]
fn the_commit_set_stays_while_there_is_an_elr() {
    check_finds(Flaw::ClearsBelowMinIsr, THREE, Violation::LostRecord);
}

#[test]
fn all_members_sync_while_the_commit_set_changes() {
    check_finds(Flaw::ExemptsDuringChange, THREE, Violation::LostRecord);
}

#[test]
fn a_crash_must_not_undo_a_truncation() {
    check_finds(Flaw::TruncatesWithoutSync, Model { epochs: 2, ..THREE }, Violation::LostRecord);
}

#[test]
fn a_new_leaders_high_watermark_is_too_low_to_end_a_crash() {
    check_finds(Flaw::CatchesUpToHighWatermark, THREE, Violation::LostRecord);
}

#[test]
fn an_empty_disk_settles_no_comparison() {
    check_finds(Flaw::KeepsLostDisk, Model { lost_disks: 1, ..THREE }, Violation::LostRecord);
}

#[test]
fn a_reassignment_waits_for_the_commit_set() {
    check_finds(Flaw::RemovesMember, Model { reassigns: true, ..THREE }, Violation::NoElection);
}
