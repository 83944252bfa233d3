//! How much memory each pool may take, when to try again, and when to transfer more.
//!
//! Client quotas do not use it, because Kafka specifies their algorithms. They are in `kq_security::quota`.

mod backoff;
mod memory;
mod rate_limiter;

pub use backoff::Backoff;
pub use memory::{MemoryLimit, Pool};
pub use rate_limiter::RateLimiter;
