//! Load generation and measurement for `kq bench` and the performance test scripts.

pub mod compare;
pub mod curves;
pub mod engine;
pub mod frame;
pub mod histogram;
pub mod outbox;
pub mod payload;
pub mod reader;
pub mod share;
pub mod stats;
pub mod targets;
pub mod transactions;
pub mod writer;
