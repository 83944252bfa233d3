//! Released names of API items that have been renamed.

#[deprecated(note = "renamed to `ServedBy`")]
pub use crate::api::ServedBy as At;
#[deprecated(note = "renamed to `completes_fetch`")]
pub use crate::api::fetch::completes_fetch as ends_ask;
