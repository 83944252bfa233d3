//! Released names of API items that have been renamed.

#[deprecated(note = "renamed to `ServedBy`")]
pub use super::ServedBy as At;
#[deprecated(note = "renamed to `completes_fetch`")]
pub use super::fetch::completes_fetch as ends_ask;
