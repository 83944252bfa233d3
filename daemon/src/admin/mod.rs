//! The HTTP port: health checks, restart probes and metrics.

pub mod connections;
pub mod histogram;
pub mod http;
pub mod metrics;
pub mod probes;
