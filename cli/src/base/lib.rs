//! What every crate of the CLI uses. Nothing here knows a terminal.
//!
//! | Purpose | Modules |
//! |---|---|
//! | What a library returns or reports | [`failure`], [`loss`], [`safety`], [`report`] |
//! | Waiting and Ctrl-C | [`wait`], [`signal`], [`stall`] |
//! | Values as text | [`time`], [`units`], [`pattern`], [`password`], [`shell`], [`diff`] |
//!
//! Begin with [`failure::Failure`], the error of every command.

#![warn(unreachable_pub)]

pub mod diff;
pub mod failure;
pub mod loss;
pub mod password;
pub mod pattern;
pub mod report;
pub mod safety;
pub mod shell;
pub mod signal;
pub mod stall;
pub mod time;
pub mod units;
pub mod wait;

/// The first argument that runs the program `kq` as the broker daemon, as `kq playground` does.
pub const DAEMON_FLAG: &str = "--daemon";
