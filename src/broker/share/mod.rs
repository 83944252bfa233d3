//! Share groups on this broker (KIP-932): the share coordinator, its client, and the share-partitions that it leads.

mod coordinator;
pub mod dead_letter;
mod leader;
mod persister;

pub(crate) use crate::share::partition::ShareWaits;
pub use coordinator::ShareCoordinator;
pub(crate) use leader::{CallResult, SharePartitionCall, SharePartitionManager};
pub(crate) use leader::{FetchLimits, PartitionResult, Requester, ShareRequest, ShareResult};
pub use persister::{Attempt, Persister, StateCall};
