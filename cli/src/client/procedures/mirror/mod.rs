//! Compares a mirror with its source, and moves clients between the two clusters.

pub mod cutover;
pub mod differences;
pub mod failback;
pub mod guarantees;
pub mod log_starts;
pub mod plan;
pub mod readers;
pub mod size_limits;
pub mod source;
pub mod time_left;
pub mod truncation;
pub mod verify;
