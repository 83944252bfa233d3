//! Flow control for a log directory. This module is internal to kq's own crates, and is no interface.
//!
//! A directory may hold as many uncommitted bytes as it has recently committed in [`Tuning::queue_ms`]. A commit needs the
//! local disk, the links and the followers, so that one measurement finds whichever is the bottleneck. Requests beyond this
//! window take turns, and light clients pass. A replica that no commit waits for is not in the measurement, and gets its
//! share through a pace.
//!
//! Within the window, the flusher makes its rounds cheap. It bypasses the write-ahead log and gathers syncs under a heavy
//! load, and spaces out its rounds under a light one. docs/flow-control.md describes each loop.

mod backlog;
mod bypass;
mod dir;
mod gather;
mod pace;
mod rate;
mod spacing;
mod tuning;
mod turns;
mod window;

pub use spacing::{RoundSize, Spacing};
pub use tuning::{BypassTuning, Tuning};

pub(crate) use backlog::{Backlog, Ledger};
pub(crate) use bypass::{Bypass, Load};
pub(crate) use dir::DirFlow;
pub(crate) use gather::Gathering;
pub(crate) use pace::{Pace, Replicated, Scope};
pub(crate) use turns::Turns;
pub(crate) use window::CongestionWindow;
