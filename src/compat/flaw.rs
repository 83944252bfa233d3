//! Bugs that tests can inject with the `flaws` feature. `src/planted.rs` describes each.

#[cfg(feature = "flaws")]
pub use crate::planted::Planted;

macro_rules! released_flaws {
    ($($(#[$attribute:meta])* $kind:ident { $($name:ident,)* })*) => {$(
        $(#[$attribute])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum $kind {
            $($name,)*
        }

        #[cfg(feature = "flaws")]
        impl $kind {
            /// Injects this bug, replacing any other of its kind.
            #[must_use]
            pub fn plant(self) -> Planted {
                $(crate::planted::Flaw::$name.remove();)*
                match self {
                    $($kind::$name => crate::planted::Flaw::$name.plant(),)*
                }
            }
        }
    )*};
}

released_flaws! {
    /// An injectable violation of a replication, storage, transaction or share group rule.
    Flaw {
        OldEpochResumed,
        EarlierFetchCounted,
        JoiningNotCounted,
        LateAnswerTaken,
        CutAtHighWatermark,
        TooFewCommit,
        DamageUntold,
        UncleanStopTrusted,
        CheckpointBeforeSync,
        FutureLogNotSynced,
        VerificationSkipped,
        MarkersNotResent,
        MarkerNotRetried,
        AcceptAnsweredBeforeWrite,
        UnstoredOffsetsSkipped,
        SyncOvertakesWrite,
    }
    /// An injectable violation of a mirroring rule.
    #[non_exhaustive]
    MirrorFlaw {
        SourceProducersKept,
        OpenTransactionsKept,
        CopyNotVerified,
    }
    /// An injectable violation of a rule of tiered storage.
    #[non_exhaustive]
    RemoteFlaw {
        ManifestOverwritten,
        LocalDeletedBeforeUpload,
        BucketIgnoredByUncleanLeader,
    }
    /// An injectable violation of a rule of streams groups.
    #[non_exhaustive]
    StreamsFlaw {
        TaskAssignedBeforeRelease,
    }
}
