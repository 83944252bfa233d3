//! Runs one command on many hosts and collates the output.

pub mod call;
pub mod fold;
mod lines;
pub mod state;
