//! Transactions on this broker: the coordinator, the requests that coordinators and partition leaders send each other,
//! and the writing of markers.

mod coordinator;
mod marker_sender;
mod marker_writer;
mod peers;

pub(crate) use coordinator::{TxnCoordinator, TxnResult};
pub(crate) use marker_sender::MarkerDelivery;
pub(crate) use marker_writer::{MarkerWrite, write_markers};
pub(crate) use peers::{TxnPeers, Verification};
