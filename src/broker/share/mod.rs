//! Share groups on this broker (KIP-932): the share coordinator, its client, and the share-partitions that it leads.

mod coordinator;
pub(crate) mod dead_letter;
mod leader;
mod persister;

pub(crate) use coordinator::ShareCoordinator;
pub(crate) use kq_share::partition::ShareWaits;
pub(crate) use leader::{
    CallResult, FetchLimits, PartitionResult, Requester, SharePartitionCall, SharePartitionManager, ShareRequest,
    ShareResult,
};
pub(crate) use persister::{Attempt, Persister, StateCall};
