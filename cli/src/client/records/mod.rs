//! The producer and the consumers, with the requests and record formats that they need.

pub mod commits;
pub mod console;
pub mod consumer;
pub mod offsets;
pub mod producer;
pub mod producers;
pub mod registry;
pub mod share;
pub mod transactions;
