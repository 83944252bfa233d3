//! Compares a node's configuration with the one that the topology generates, and shows the result to the operator.

mod diff;
mod losses;
mod preview;

pub(crate) use diff::{diff, hide_secrets, is_equivalent};
pub(crate) use losses::losses;
pub use preview::preview;
