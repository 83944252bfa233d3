//! Reads and merges the logs of several brokers.

pub mod merge;
pub mod source;
