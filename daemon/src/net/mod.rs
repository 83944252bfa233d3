//! Sockets: listeners, client connections with their buffers, and connections to other nodes.

pub mod admission;
pub mod buffer_pool;
pub mod connection;
pub mod inbound;
pub mod listener;
pub mod outbound;
pub mod peers;
pub mod threads;
pub mod transport;
