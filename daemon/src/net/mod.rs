//! Sockets: listeners, the processors that own connections, and connections to other nodes.

pub(crate) mod admission;
pub(crate) mod budget;
pub(crate) mod buffer_pool;
pub(crate) mod clients;
pub(crate) mod fd_reserve;
pub(crate) mod inbound;
pub(crate) mod listener;
mod loop_load;
pub(crate) mod network;
pub(crate) mod outbound;
pub(crate) mod own_name;
pub(crate) mod peers;
pub(crate) mod processor;
pub(crate) mod read_budget;
mod socket_buffers;
mod socket_options;
#[cfg(test)]
mod tls_tests;
pub(crate) mod transport;
pub(crate) mod unsent;
