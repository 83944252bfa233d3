//! Flow control for a log directory. This module is internal to kq's own crates, and is no interface.
//!
//! The algorithm is a delay-based window, as in TCP Vegas and LEDBAT. A directory may hold as many uncommitted bytes as it
//! has recently committed in [`Tuning::queue_ms`]. A commit needs the local disk, the links and the followers, so that one
//! measurement finds whichever is the bottleneck. Requests beyond the window take turns by fair queueing, and light clients
//! pass.
//!
//! Within that window, the flusher makes its rounds cheap: it bypasses the write-ahead log, and gathers syncs meanwhile. A
//! replica that has fallen behind, and so is not in the measurement, gets its share through a pace.

mod backlog;
mod bypass;
mod dir;
mod gather;
mod pace;
mod tuning;
mod turns;
mod window;

pub use tuning::{BypassTuning, Tuning};

pub(crate) use backlog::{Backlog, Ledger};
pub(crate) use bypass::{Bypass, Load};
pub(crate) use dir::DirFlow;
pub(crate) use gather::Gathering;
pub(crate) use pace::{Pace, Replicated};
pub(crate) use turns::Turns;
pub(crate) use window::CongestionWindow;
