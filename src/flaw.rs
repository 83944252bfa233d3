//! Rules of replication that a test can break on purpose, to see that the simulator notices. Only tests are built
//! with that feature: without it [`Flaw::is_planted`] is a constant `false`, and nothing of this is left in the program.

/// A rule that is not kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flaw {
    /// A node that was started anew leads on in a leader epoch in which an earlier life of it may have led. The rule is kept
    /// twice: the controller begins a new epoch, and the node waits for it. Both are given up.
    OldEpochResumed,
    /// A follower counts by how far it came in an earlier leader epoch, though its log and the leader's part before that.
    /// What a leader knows of its followers begins anew with every epoch, and fetches of another epoch are refused: this
    /// is the only way for it to be told.
    EarlierFetchCounted,
    /// The high watermark does not wait for who is about to join the in-sync set.
    JoiningNotCounted,
    /// A follower takes a leader's answer to a question that is not open any more.
    LateAnswerTaken,
    /// A follower whose log parts from its leader's cuts it at its high watermark (before KIP-101).
    CutAtHighWatermark,
    /// Records are committed while fewer are in sync than `min.insync.replicas` (before KIP-966).
    TooFewCommit,
    /// A replica whose disk lost what had been on it counts for what it was.
    DamageUntold,
    /// A broker that acknowledged from its page cache stays eligible to lead after a crash (before KIP-966).
    UncleanStopTrusted,
}

impl Flaw {
    /// Whether this rule is broken.
    #[cfg(not(feature = "flaws"))]
    #[inline(always)]
    pub(crate) const fn is_planted(self) -> bool {
        false
    }
}

#[cfg(feature = "flaws")]
pub use planted::Planted;

#[cfg(feature = "flaws")]
mod planted {
    use super::Flaw;
    use std::cell::Cell;

    thread_local! {
        static PLANTED: Cell<Option<Flaw>> = const { Cell::new(None) };
    }

    /// As long as it lives, every node that is stepped on this thread has the flaw.
    #[derive(Debug)]
    pub struct Planted(());

    impl Flaw {
        /// Breaks this rule, and no other.
        #[must_use]
        pub fn plant(self) -> Planted {
            PLANTED.set(Some(self));
            Planted(())
        }

        /// Whether this rule is broken.
        pub(crate) fn is_planted(self) -> bool {
            PLANTED.get() == Some(self)
        }
    }

    impl Drop for Planted {
        fn drop(&mut self) {
            PLANTED.set(None);
        }
    }
}
