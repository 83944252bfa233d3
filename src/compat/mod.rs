//! Released shapes that the product has outgrown, as adapters over its internal types. Each is re-exported at its released
//! path, and nothing else in the product refers to this module.

pub(crate) mod api;
mod channel;
mod convert;
pub(crate) mod event;
pub(crate) mod fetch_sessions;
pub mod flaw;
pub(crate) mod group;
pub(crate) mod hosted_partition;
pub(crate) mod messages;
pub(crate) mod meta;
pub mod node;
#[deprecated(note = "the broker does not use `Parked`; the constants and the other types are in `kq::broker`")]
pub mod parked;
pub(crate) mod renamed;
pub(crate) mod storage;
pub(crate) mod throttle;
