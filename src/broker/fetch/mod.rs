//! Fetching: consumers' sessions, followers' sessions on a leader, and this node's own fetches from leaders.

mod consumers;
mod contact;
mod follower_sessions;
mod follower_windows;
mod leaders;
mod old_reads;
mod partition_set;
mod replica_fetcher;

pub(crate) use consumers::{ConsumerFetches, SessionRequest, SetRef, next_epoch};
pub(crate) use contact::{CONTACT_CHECKS, contact_timeout_ms};
pub(crate) use follower_sessions::{
    FetchPosition, FollowerFetchRequest, FollowerFetchSessions, PendingFetch, SentProducerList, diverging_epoch,
    is_prefix_of_leader,
};
pub(crate) use partition_set::{Baseline, LogChange, Offsets, PartitionKey, PartitionSet, ReadOptions, SessionPart};
pub(crate) use replica_fetcher::{FetchPart, ReplicaFetcher, ResponseFreshness, SentFetch, SyncedPart};

#[derive(Debug)]
pub(crate) struct Fetch {
    pub(crate) consumers: ConsumerFetches,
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
