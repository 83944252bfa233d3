//! Bugs that tests can inject to verify that the simulator detects them. Only tests enable the `flaws`
//! feature. Without it, [`Flaw::is_planted`] is a constant `false` and the code is compiled out.
//!
//! To plant a flaw for a new safety rule:
//!
//! 1. Add a variant to `Flaw` in `src/base/simulation/planted.rs`, and break the rule when the variant's `is_planted()` is true.
//! 2. Add a test to `tests/sim/flaws.rs`, and name a preset that reaches the flaw.
//! 3. Count the runs that detect it, with the command below. If fewer than a quarter fail, a change of timing could hide the
//!    flaw. Then write a script in `tests/sim/scenario/scripts` that waits for the state which the flaw needs.
//!
//! ```sh
//! KQ_FLAW=TooFewCommit KQ_SIM_PRESET=below-min-isr KQ_SIM_SEEDS=20 cargo test --profile ci --test sim seeds
//! ```
//!
//! If the soak takes long to catch a flaw, lower its preset's `one_in` in `tests/sim/scenario/presets.rs`. That also makes
//! the gate longer.

macro_rules! flaws {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        /// An injectable violation of a safety rule.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Flaw {
            $($(#[$doc])* $name,)*
        }

        impl Flaw {
            pub const ALL: &[Flaw] = &[$(Flaw::$name),*];
        }
    };
}

flaws! {
    /// A restarted node keeps leading in a leader epoch in which its previous incarnation may have led. Disables both
    /// safeguards: the controller's epoch bump and the node's wait for it.
    OldEpochResumed,
    /// The leader counts a follower's fetch offset from an earlier leader epoch, although their logs diverge below it.
    /// Follower state is reset with every epoch and fetches with another epoch are rejected, so this is the only way to
    /// inject such an offset.
    EarlierFetchCounted,
    /// The high watermark does not wait for replicas that are being added to the ISR.
    JoiningNotCounted,
    /// A follower applies a stale fetch response.
    LateAnswerTaken,
    /// A follower whose log diverges truncates to its high watermark (as before KIP-101).
    CutAtHighWatermark,
    /// Records are committed while the ISR is below `min.insync.replicas` (as before KIP-966).
    TooFewCommit,
    /// A replica that has lost flushed records is not reported, and is still considered complete.
    DamageUnreported,
    /// A broker that acknowledged from its page cache stays eligible to lead after a crash (as before KIP-966).
    UncleanStopTrusted,
    /// The recovery point checkpoint covers records that are not synced yet.
    CheckpointBeforeSync,
    /// A checkpoint frees entries of the write-ahead log without syncing their segments.
    WriteAheadFreedBeforeSync,
    /// A round that bypasses the write-ahead log does not sync its segments.
    BypassNotSynced,
    /// The write-ahead log replays the appends of a log that has since been truncated or replaced.
    TruncatedRecordsReplayed,
    /// A future log replaces the current one before its files are synced.
    FutureLogNotSynced,
    /// A partition leader accepts the first batch of a transaction without asking the coordinator (as before KIP-890).
    VerificationSkipped,
    /// A new transaction coordinator does not send the markers of the transactions that were decided before it.
    MarkersNotResent,
    /// A transaction is completed although one of its markers failed.
    MarkerNotRetried,
    /// A share-partition's leader answers an acknowledgement before its state write has succeeded.
    AcceptAnsweredBeforeWrite,
    /// A share-partition that is loaded takes offsets without stored state, up to its last stored batch, as archived.
    UnstoredOffsetsSkipped,
    /// A sync overtakes a write in flight, and the segment counts as clean although that write came too late for it.
    SyncOvertakesWrite,
    /// A promoted partition remembers the source's producers.
    SourceProducersKept,
    /// The source's open transactions are not aborted when a topic stops.
    OpenTransactionsKept,
    /// A leader continues to copy without comparing its last batch with the source's.
    CopyNotVerified,
    /// After its claim, a leader writes the manifest without a condition.
    ManifestOverwritten,
    /// A leader's local retention does not wait for the upload.
    LocalDeletedBeforeUpload,
    /// The leader of an unclean election serves without comparing its log with the bucket.
    BucketIgnoredByUncleanLeader,
    /// A streams group gives an active task to its new owner before the previous one has revoked it.
    TaskAssignedBeforeRelease,
    /// A share-partition that is loaded delivers released records without a back-off.
    BackoffForgotten,
    /// Any acknowledgement frees a record's key at once, before a final state is committed.
    KeyFreedEarly,
    /// A new leader keeps the share state of records that its log has lost.
    ShareStateAheadOfLog,
    /// The controller replaces a working leader without a handover.
    HandoverSkipped,
    /// A follower deletes its records below the leader's log start offset, whatever has moved that.
    LeaderStartObeyed,
    /// Segments that are missing at the start of a log count as deleted if the leader epochs are missing too.
    LostStartNotRepaired,
    /// Retention moves the log start offset over a missing segment, together with the segment before it.
    GapExpired,
    /// A replica that was reassigned is deleted, although it has missed an unclean election.
    MovedReplicaDeleted,
    /// A log from an outdated copy of its directory is served.
    OutdatedLogServed,
    /// A missing directory is forgotten once the broker has registered without it.
    MissingDirForgotten,
    /// The only replica leads although it has lost synced records.
    ShortLogServed,
    /// A leader accepts a batch that may be the retry of a damaged one.
    DamagedBatchRetried,
    /// A crashed replica is elected as if it had synced every committed record, although its partition has a commit set.
    UnsyncedMemberElected,
    /// With a commit set, a new controller elects a replica before it can know whether that has crashed.
    ElectedBeforeReport,
    /// The leader takes a follower's fetch offset for its synced one, as earlier releases do.
    FetchedTakenForSynced,
    /// The leader gives up its commit set before all members have synced the committed records.
    CommitSetDroppedEarly,
    /// In a comparison, a log without records counts as having the latest epoch that any member has reported.
    EmptyLogBorrowsEpoch,
    /// A log that is created at startup counts as complete if the broker has stopped cleanly.
    RecreatedLogTrusted,
    /// A leader spares a sync although a member acknowledges from its page cache.
    PageCacheMemberCounted,
    /// Tombstones and markers expire although a member of the commit set has not synced them.
    UnsyncedTombstoneExpires,
    /// A leader below `min.insync.replicas` keeps its commit set although the ELR is empty.
    SetOfOneKept,
    /// An overdue stop names the follower that has synced most, and not the one with the longest log.
    MostSyncedSucceeds,
    /// A broker goes on acknowledging `acks=1` records at once, although its followers are about to stop with it.
    DrainSkipped,
    /// A sole replica acknowledges its first records before any checkpoint mentions them.
    FirstSyncUnrecorded,
    /// A broker reports only the leaders that it cannot fetch from, and not the brokers that it cannot call.
    FailedCallsIgnored,
    /// A coordinator answers OffsetFetch without confirming that it still leads.
    OffsetsUnconfirmed,
    /// A share group is described with its stored start offset, although the log has lost records below it.
    StartOffsetUnchecked,
}

#[cfg(feature = "flaws")]
thread_local! {
    /// One bit for each flaw.
    static PLANTED: std::cell::Cell<u64> = const { std::cell::Cell::new(0) };
}

/// While this guard lives, every node and job that runs on this thread has the bug.
#[cfg(feature = "flaws")]
#[derive(Debug)]
pub struct Planted(());

#[cfg(feature = "flaws")]
impl Flaw {
    /// Injects this bug.
    #[must_use]
    pub fn plant(self) -> Planted {
        PLANTED.set(PLANTED.get() | 1 << self as u32);
        Planted(())
    }

    /// Removes this bug alone.
    pub fn remove(self) {
        PLANTED.set(PLANTED.get() & !(1 << self as u32));
    }

    /// Whether this bug is injected.
    #[inline]
    pub fn is_planted(self) -> bool {
        PLANTED.get() & 1 << self as u32 != 0
    }
}

#[cfg(not(feature = "flaws"))]
impl Flaw {
    #[inline(always)]
    pub const fn is_planted(self) -> bool {
        false
    }
}

#[cfg(feature = "flaws")]
impl Drop for Planted {
    fn drop(&mut self) {
        PLANTED.set(0);
    }
}
