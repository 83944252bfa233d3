//! When to try again, and when to transfer more.
//!
//! Client quotas do not use it, because Kafka specifies their algorithms. They are in `security::quota`.

mod backoff;
mod rate_limiter;

pub use backoff::Backoff;
pub use rate_limiter::RateLimiter;
