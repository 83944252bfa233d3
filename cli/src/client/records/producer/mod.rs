//! The producer behind `kq console-producer`.

pub mod config;
pub mod csv;
pub mod json;
pub mod message;
pub(crate) mod partitioner;
pub(crate) mod queue;
pub mod sender;
pub mod single;
pub mod transaction;
