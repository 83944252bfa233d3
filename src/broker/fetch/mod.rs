//! Fetching: consumers' sessions, followers' sessions on a leader, and this node's own fetches from leaders.

mod contact;
mod follower_sessions;
mod follower_windows;
mod leaders;
mod old_reads;
mod replica_fetcher;
mod session_cache;

pub use contact::{CONTACT_CHECKS, contact_timeout_ms};
pub use follower_sessions::{
    FetchPosition, FollowerFetchRequest, FollowerFetchSessions, PendingFetch, diverging_epoch, is_prefix_of_leader,
};
pub use replica_fetcher::{FetchPart, ReplicaFetcher, ResponseFreshness, SentFetch, SyncedPart};
pub use session_cache::{Session, SessionKey, SessionPart, Sessions, next_epoch};

#[derive(Debug)]
pub struct Fetch {
    pub sessions: Sessions,
    pub followers: FollowerFetchSessions,
    pub fetcher: ReplicaFetcher,
    pub(crate) windows: follower_windows::FollowerWindows,
    pub(crate) old_reads: old_reads::OldReads,
}

impl Fetch {
    /// Whether any broker has recently sent a fetch or answered one.
    pub(crate) fn has_contact(&self) -> bool {
        self.followers.is_any_fetching() || self.fetcher.reaches_any_leader()
    }
}
