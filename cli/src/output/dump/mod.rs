//! Decodes and prints the files of a log directory.

pub mod index;
pub mod metadata;
pub mod segment;
pub mod snapshot;
mod transaction_state;
