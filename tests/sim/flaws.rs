//! Mutation tests: each breaks one safety rule on purpose. The simulator must detect that within a limited number of
//! seeds, and the same run must pass without the flaw. `KQ_FLAW` plants one in a replay.

use crate::run::Run;
use kq::engine::{Flaw, Planted};
use std::io::{self, Write};

/// The number of seeds within which a flaw or a known failure must show.
const SEEDS_MAX: u64 = 2_000;

pub fn from_env() -> Option<Planted> {
    let name = std::env::var("KQ_FLAW").ok()?;
    let all = Flaw::ALL;
    let flaw = all.iter().find(|flaw| format!("{flaw:?}") == name);
    Some(flaw.unwrap_or_else(|| panic!("KQ_FLAW must be one of {all:?}")).plant())
}

/// Tries the `recorded` run first. A change to the core or the simulator can outdate it, so the other seeds of its
/// preset follow.
pub fn find_run(what: &str, recorded: &str, shows: impl Fn(&Run) -> bool) -> Option<Run> {
    let first = Run::parse(recorded);
    if shows(&first) {
        return Some(first);
    }
    let found = (0..SEEDS_MAX).map(|seed| Run::new(first.preset, seed)).find(shows)?;
    // Unlike `eprintln!`, this is also shown when the test passes.
    let _ =
        io::stderr().write_all(format!("{what}: replace \"{recorded}\" with \"{found}\" in tests/sim\n").as_bytes());
    Some(found)
}

fn detect(flaw: Flaw, recorded: &str) -> Run {
    let fails_with_flaw = |run: &Run| {
        let _planted = flaw.plant();
        run.attempt().inspect_err(|failure| println!("{failure}")).is_err()
    };
    let run = find_run(&format!("{flaw:?}"), recorded, |run| fails_with_flaw(run) && run.attempt().is_ok());
    run.unwrap_or_else(|| panic!("no seed detects {flaw:?}"))
}

/// A run that fails for as long as the returned flaw is planted.
pub fn failing_run() -> (Run, Option<Planted>) {
    (detect(Flaw::VerificationSkipped, "transactions:10"), Some(Flaw::VerificationSkipped.plant()))
}

macro_rules! flaws {
    ($($test:ident: $flaw:ident, $recorded:literal;)*) => {
        $(#[test]
        fn $test() {
            detect(Flaw::$flaw, $recorded);
        })*
    };
}

flaws! {
    flaw_old_epoch_resumed: OldEpochResumed, "replication:27";
    flaw_earlier_fetch_counted: EarlierFetchCounted, "earlier-fetch:9";
    flaw_joining_not_counted: JoiningNotCounted, "joining-follower:1";
    flaw_late_answer_taken: LateAnswerTaken, "late-answer:78";
    flaw_cut_at_high_watermark: CutAtHighWatermark, "replication:5";
    flaw_too_few_commit: TooFewCommit, "replication:5";
    flaw_damage_untold: DamageUntold, "lost-synced-data:136";
    flaw_unclean_stop_trusted: UncleanStopTrusted, "lost-page-cache:653";
    flaw_checkpoint_before_sync: CheckpointBeforeSync, "storage:337";
    flaw_future_log_not_synced: FutureLogNotSynced, "storage:78";
    flaw_sync_overtakes_write: SyncOvertakesWrite, "storage:86";
    flaw_verification_skipped: VerificationSkipped, "transactions:10";
    flaw_markers_not_resent: MarkersNotResent, "transactions:2";
    flaw_marker_not_retried: MarkerNotRetried, "transactions:0";
    flaw_accept_answered_before_write: AcceptAnsweredBeforeWrite, "queue:3";
    flaw_unstored_offsets_skipped: UnstoredOffsetsSkipped, "queue:3";
    flaw_backoff_forgotten: BackoffForgotten, "queue:200";
    flaw_key_freed_early: KeyFreedEarly, "queue:3";
    flaw_share_state_ahead_of_log: ShareStateAheadOfLog, "lazy-queue:7";
    flaw_task_assigned_before_release: TaskAssignedBeforeRelease, "11";
    flaw_source_producers_kept: SourceProducersKept, "mirror:0";
    flaw_open_transactions_kept: OpenTransactionsKept, "mirror:2";
    flaw_manifest_overwritten: ManifestOverwritten, "tiered:9";
    flaw_local_deleted_before_upload: LocalDeletedBeforeUpload, "tiered:7";
    flaw_bucket_ignored_by_unclean_leader: BucketIgnoredByUncleanLeader, "unclean-election:0";
    flaw_write_ahead_freed_before_sync: WriteAheadFreedBeforeSync, "write-ahead:0";
    flaw_bypass_not_synced: BypassNotSynced, "write-ahead:3";
    flaw_truncated_records_replayed: TruncatedRecordsReplayed, "write-ahead:1";
}
