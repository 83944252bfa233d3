//! Flow control: delays heavy producers so that light clients and replication keep a low latency.
//!
//! Begin with [`DirFlow`], which admits the appends to one log directory. [`Tuning`] has the constants.
//!
//! Each log directory has a congestion window. It may hold as many uncommitted bytes as it has recently committed in
//! [`Tuning::queue_ms`]. A commit needs the local disk, the network and the followers, so this one measurement finds
//! whichever is the bottleneck. Produce requests beyond the window wait in a fair queue, which clients that send little
//! may skip. The window does not see a replica that no commit waits for, so a rate limiter (`Pace`) throttles producers
//! when such a replica falls behind.
//!
//! Two more rules tune group commit, in which one *round* of the flusher syncs all pending appends. Rounds that bypass
//! the write-ahead log linger for more appends (`Gathering`). Under light load, rounds keep a minimum interval
//! (`Spacing`). README.md in this directory describes each rule.

#![warn(unreachable_pub)]

mod backlog;
mod dir;
mod gather;
mod pace;
mod rate;
mod spacing;
mod tuning;
mod turns;
mod window;

pub use spacing::{RoundSize, Spacing};
pub use tuning::Tuning;

pub use backlog::{Backlog, Ledger};
pub use dir::DirFlow;
pub use gather::Gathering;
pub use pace::{Pace, Replicated, Scope};
pub(crate) use turns::Turns;
pub use window::CongestionWindow;
