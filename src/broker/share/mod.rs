//! Share groups on this broker (KIP-932): the share coordinator, its client, and the share-partitions that it leads.

mod coordinator;
pub mod dead_letter;
mod persister;

pub use coordinator::ShareCoordinator;
pub use persister::{Attempt, Persister, StateCall};
