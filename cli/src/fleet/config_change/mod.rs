//! Compares a node's configuration with the one that the topology generates, and shows the result to the operator.

mod diff;
mod differences;
mod losses;
mod node_settings;
mod preview;

pub(crate) use diff::{diff, hide_secrets, is_equivalent};
pub use differences::{Action, Differences};
pub(crate) use losses::losses;
pub use node_settings::NodeSettings;
pub use preview::preview;
