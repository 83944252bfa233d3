//! Load generation and measurement for `kq bench` and the performance test scripts.
//!
//! Begin with [`engine`], the event loop that drives a load. [`compare`] runs the same loads against kqd and Apache Kafka, and
//! [`curves`] measures how a broker scales.

#![warn(unreachable_pub)]

pub mod compare;
pub mod curves;
pub mod engine;
mod frame;
pub mod histogram;
mod outbox;
pub mod payload;
pub mod reader;
mod share;
pub mod stats;
pub mod targets;
mod transactions;
pub mod writer;
