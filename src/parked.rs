//! Former names of the items that describe delayed requests.

pub use crate::broker::{PARKED_REQUESTS_MAX, PartitionStatus as Part, Token, WAIT_MS_MAX, WakeReason as Woken};
