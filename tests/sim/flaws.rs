//! Mutation tests: each breaks one safety rule on purpose. The simulator must detect that in one of the first seeds of a
//! preset, and the same run must pass without the flaw. `KQ_FLAW` plants one in the other tests.

use crate::run::Run;
use crate::scenario::presets::Preset;
use kq_base::simulation::{Flaw, Planted};

/// The number of seeds within which a flaw must show. A change of timing in effect draws them again. Even a preset that
/// detects its flaw in only a tenth of its runs then misses it once in 30,000 changes.
const SEEDS_MAX: u64 = 100;

pub fn from_env() -> Option<Planted> {
    let name = std::env::var("KQ_FLAW").ok()?;
    Some(named(&name).plant())
}

pub fn named(name: &str) -> Flaw {
    let all = Flaw::ALL;
    let flaw = all.iter().find(|flaw| format!("{flaw:?}") == name);
    *flaw.unwrap_or_else(|| panic!("KQ_FLAW has {name:?}, which is none of {all:?}"))
}

fn detect(flaw: Flaw, preset: &str) -> Run {
    let fails_with_flaw = |run: &Run| {
        let _planted = flaw.plant();
        run.attempt().inspect_err(|failure| println!("{failure}")).is_err()
    };
    let mut runs = (0..SEEDS_MAX).map(|seed| Run::new(Preset::named(preset), seed));
    let Some(run) = runs.find(fails_with_flaw) else {
        panic!("{SEEDS_MAX} seeds of {preset} miss {flaw:?} (hint: script its state in tests/sim/scenario/scripts)");
    };
    if let Err(failure) = run.attempt() {
        panic!("the run also fails without {flaw:?}: {failure}");
    }
    run
}

/// A run that fails for as long as the returned flaw is planted.
pub fn failing_run() -> (Run, Option<Planted>) {
    let run = detect(Flaw::KeyFreedEarly, "waiting-queue");
    (run, Some(Flaw::KeyFreedEarly.plant()))
}

macro_rules! flaws {
    ($($test:ident: $flaw:ident, $preset:literal;)*) => {
        $(#[test]
        fn $test() {
            detect(Flaw::$flaw, $preset);
        })*
    };
}

flaws! {
    flaw_old_epoch_resumed: OldEpochResumed, "quick-restart";
    flaw_earlier_fetch_counted: EarlierFetchCounted, "earlier-fetch";
    flaw_joining_not_counted: JoiningNotCounted, "joining-follower";
    flaw_late_answer_taken: LateAnswerTaken, "late-answer";
    flaw_handover_skipped: HandoverSkipped, "handover";
    flaw_cut_at_high_watermark: CutAtHighWatermark, "diverged-leader";
    flaw_too_few_commit: TooFewCommit, "below-min-isr";
    flaw_unsynced_member_elected: UnsyncedMemberElected, "lagging-cut";
    flaw_elected_before_report: ElectedBeforeReport, "lagging-unknown";
    flaw_fetched_taken_for_synced: FetchedTakenForSynced, "replication";
    flaw_commit_set_dropped_early: CommitSetDroppedEarly, "lagging-shrink";
    flaw_empty_log_borrows_epoch: EmptyLogBorrowsEpoch, "lagging-empty";
    flaw_recreated_log_trusted: RecreatedLogTrusted, "lagging-folder";
    flaw_page_cache_member_counted: PageCacheMemberCounted, "lagging";
    flaw_unsynced_tombstone_expires: UnsyncedTombstoneExpires, "lagging-tombstones";
    flaw_set_of_one_kept: SetOfOneKept, "set-of-one";
    flaw_most_synced_succeeds: MostSyncedSucceeds, "lagging-stop";
    flaw_drain_skipped: DrainSkipped, "cluster-stop";
    flaw_first_sync_unrecorded: FirstSyncUnrecorded, "new-sole-replica";
    flaw_failed_calls_ignored: FailedCallsIgnored, "one-way-firewall";
    flaw_offsets_unconfirmed: OffsetsUnconfirmed, "deposed-coordinator";
    flaw_start_offset_unchecked: StartOffsetUnchecked, "lost-jobs";
    flaw_damage_unreported: DamageUnreported, "lost-synced-data";
    flaw_unclean_stop_trusted: UncleanStopTrusted, "lost-page-cache";
    flaw_leader_start_obeyed: LeaderStartObeyed, "unexplained-start";
    flaw_lost_start_not_repaired: LostStartNotRepaired, "deleted-old-files";
    flaw_gap_expired: GapExpired, "missing-segment";
    flaw_moved_replica_deleted: MovedReplicaDeleted, "moved-replica";
    flaw_outdated_log_served: OutdatedLogServed, "outdated-sole-replica";
    flaw_missing_dir_forgotten: MissingDirForgotten, "moved-log-unmounted";
    flaw_short_log_served: ShortLogServed, "short-sole-replica";
    flaw_damaged_batch_retried: DamagedBatchRetried, "damaged-retry";
    flaw_checkpoint_before_sync: CheckpointBeforeSync, "checkpoint";
    flaw_future_log_not_synced: FutureLogNotSynced, "moved-log";
    flaw_sync_overtakes_write: SyncOvertakesWrite, "slow-write";
    flaw_verification_skipped: VerificationSkipped, "late-batches";
    flaw_markers_not_resent: MarkersNotResent, "transactions";
    flaw_marker_not_retried: MarkerNotRetried, "transactions";
    flaw_accept_answered_before_write: AcceptAnsweredBeforeWrite, "queue";
    flaw_unstored_offsets_skipped: UnstoredOffsetsSkipped, "queue";
    flaw_backoff_forgotten: BackoffForgotten, "waiting-queue";
    flaw_key_freed_early: KeyFreedEarly, "waiting-queue";
    flaw_share_state_ahead_of_log: ShareStateAheadOfLog, "lost-jobs";
    flaw_task_assigned_before_release: TaskAssignedBeforeRelease, "moving-tasks";
    flaw_source_producers_kept: SourceProducersKept, "mirror";
    flaw_open_transactions_kept: OpenTransactionsKept, "mirror";
    flaw_copy_not_verified: CopyNotVerified, "diverged-source";
    flaw_manifest_overwritten: ManifestOverwritten, "late-manifest";
    flaw_local_deleted_before_upload: LocalDeletedBeforeUpload, "upload-backlog";
    flaw_bucket_ignored_by_unclean_leader: BucketIgnoredByUncleanLeader, "unclean-election";
    flaw_write_ahead_freed_before_sync: WriteAheadFreedBeforeSync, "write-ahead";
    flaw_bypass_not_synced: BypassNotSynced, "write-ahead-bulk";
    flaw_truncated_records_replayed: TruncatedRecordsReplayed, "write-ahead";
}
