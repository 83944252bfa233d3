//! Sockets: listeners, the processors that own connections, and connections to other nodes.

pub mod admission;
pub mod budget;
pub mod buffer_pool;
pub mod clients;
pub mod fd_reserve;
pub mod inbound;
pub mod listener;
mod loop_load;
pub mod network;
pub mod outbound;
pub mod own_name;
pub mod peers;
pub mod processor;
pub mod read_budget;
#[cfg(test)]
mod tls_tests;
pub mod transport;
pub mod unsent;
