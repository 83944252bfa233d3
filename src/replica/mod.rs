//! The replication state machine of one partition.

mod epochs;
mod follower;
mod isr;
mod leader;
mod local;
mod reading;
#[cfg(test)]
mod tests;
mod throttle;

pub use epochs::Epochs;
pub use follower::{Copied, FOLLOW_BACKOFF_MS, FOLLOW_RETRY_MS, Follower, Heard, Position, Step};
pub use isr::{Assignment, IsrChange, Refused};
pub use leader::{Accepted, Durability, Leader, Moved};
pub use reading::Copy;
pub use throttle::Throttle;
