//! Mutation tests: each breaks one safety rule on purpose. The simulator must detect that within a limited number
//! of seeds, and the same seed must pass without the flaw. `KQ_FLAW_SEEDS=N` counts how many of N seeds detect each
//! flaw. `KQ_FLAW` with a seed prints the trace, as in `KQ_FLAW=LateAnswerTaken KQ_LATE_ANSWER_SEED=0`.

use crate::world::Verbosity;
use crate::{
    CLUSTER, DATA, EARLIER_FETCH, Kind, LATE_ANSWER, LOST_PAGE_CACHE, LOST_SYNCED_DATA, MIRRORS, SHARES, STREAMS,
    TIERED, TIERED_SCENARIOS, TRANSACTIONS, WAITING, WRITE_AHEAD, attempt, number,
};
use kq::engine::{Flaw, Planted};
use std::io::{self, Write};

/// Number of seeds within which each flaw must be detected.
const SEEDS_MAX: u64 = 1_000;

/// Enables the flaw named by `KQ_FLAW`, for tracing one seed.
pub fn from_env() -> Option<Planted> {
    let name = std::env::var("KQ_FLAW").ok()?;
    let all = Flaw::ALL;
    let flaw = all.iter().find(|flaw| format!("{flaw:?}") == name);
    Some(flaw.unwrap_or_else(|| panic!("KQ_FLAW must be one of {all:?}")).plant())
}

/// Tries the `recorded` seed first. A change to the core or the simulator can outdate it, so the other seeds follow.
fn assert_detected(flaw: Flaw, kind: Kind, recorded: u64) {
    let mut noticed = 0;
    let wanted = number("KQ_FLAW_SEEDS");
    let first = number("KQ_FIRST_SEED").unwrap_or(0);
    let mut seeds: Vec<u64> = (first..first + wanted.unwrap_or(SEEDS_MAX)).collect();
    seeds.sort_by_key(|seed| *seed != recorded);
    for seed in seeds {
        let planted = flaw.plant();
        let Err(what) = attempt(kind, seed, Verbosity::Quiet) else { continue };
        drop(planted);
        println!("{flaw:?}: {what}");
        let kept = attempt(kind, seed, Verbosity::Quiet);
        assert!(kept.is_ok(), "seed {seed} fails without the flaw, too: {kept:?}");
        noticed += 1;
        if wanted.is_none() {
            if seed != recorded {
                // Unlike `eprintln!`, this is also shown when the test passes.
                let note = format!("{flaw:?}: detected by seed {seed}; replace {recorded} with it in {}\n", file!());
                let _ = io::stderr().write_all(note.as_bytes());
            }
            return;
        }
    }
    println!("{flaw:?}: {noticed} seeds");
    assert!(noticed > 0, "no seed detects {flaw:?}");
}

#[test]
fn flaw_old_epoch_resumed() {
    assert_detected(Flaw::OldEpochResumed, CLUSTER, 13);
}

#[test]
fn flaw_earlier_fetch_counted() {
    assert_detected(Flaw::EarlierFetchCounted, EARLIER_FETCH, 16);
}

#[test]
fn flaw_joining_not_counted() {
    assert_detected(Flaw::JoiningNotCounted, CLUSTER, 76);
}

#[test]
fn flaw_late_answer_taken() {
    assert_detected(Flaw::LateAnswerTaken, LATE_ANSWER, 7);
}

#[test]
fn flaw_cut_at_high_watermark() {
    assert_detected(Flaw::CutAtHighWatermark, CLUSTER, 227);
}

#[test]
fn flaw_too_few_commit() {
    assert_detected(Flaw::TooFewCommit, CLUSTER, 17);
}

#[test]
fn flaw_damage_untold() {
    assert_detected(Flaw::DamageUntold, LOST_SYNCED_DATA, 12);
}

#[test]
fn flaw_unclean_stop_trusted() {
    assert_detected(Flaw::UncleanStopTrusted, LOST_PAGE_CACHE, 22);
}

#[test]
fn flaw_checkpoint_before_sync() {
    assert_detected(Flaw::CheckpointBeforeSync, DATA, 38);
}

#[test]
fn flaw_future_log_not_synced() {
    assert_detected(Flaw::FutureLogNotSynced, DATA, 23);
}

#[test]
fn flaw_sync_overtakes_write() {
    assert_detected(Flaw::SyncOvertakesWrite, DATA, 515);
}

#[test]
fn flaw_verification_skipped() {
    assert_detected(Flaw::VerificationSkipped, TRANSACTIONS, 1);
}

#[test]
fn flaw_markers_not_resent() {
    assert_detected(Flaw::MarkersNotResent, TRANSACTIONS, 1);
}

#[test]
fn flaw_marker_not_retried() {
    assert_detected(Flaw::MarkerNotRetried, TRANSACTIONS, 19);
}

#[test]
fn flaw_accept_answered_before_write() {
    assert_detected(Flaw::AcceptAnsweredBeforeWrite, SHARES, 4);
}

#[test]
fn flaw_unstored_offsets_skipped() {
    assert_detected(Flaw::UnstoredOffsetsSkipped, SHARES, 14);
}

#[test]
fn waiting_flaw_backoff_forgotten() {
    assert_detected(Flaw::BackoffForgotten, WAITING, 10);
}

#[test]
fn waiting_flaw_key_freed_early() {
    assert_detected(Flaw::KeyFreedEarly, WAITING, 0);
}

#[test]
fn flaw_task_assigned_before_release() {
    assert_detected(Flaw::TaskAssignedBeforeRelease, STREAMS, 4);
}

#[test]
fn flaw_source_producers_kept() {
    assert_detected(Flaw::SourceProducersKept, MIRRORS, 1);
}

#[test]
fn flaw_open_transactions_kept() {
    assert_detected(Flaw::OpenTransactionsKept, MIRRORS, 1);
}

#[test]
fn flaw_manifest_overwritten() {
    assert_detected(Flaw::ManifestOverwritten, TIERED, 12);
}

#[test]
fn flaw_local_deleted_before_upload() {
    assert_detected(Flaw::LocalDeletedBeforeUpload, TIERED, 3);
}

#[test]
fn flaw_bucket_ignored_by_unclean_leader() {
    assert_detected(Flaw::BucketIgnoredByUncleanLeader, TIERED_SCENARIOS, 0);
}

#[test]
fn flaw_write_ahead_freed_before_sync() {
    assert_detected(Flaw::WriteAheadFreedBeforeSync, WRITE_AHEAD, 0);
}

#[test]
fn flaw_truncated_records_replayed() {
    assert_detected(Flaw::TruncatedRecordsReplayed, WRITE_AHEAD, 1);
}
