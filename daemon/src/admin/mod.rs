//! The HTTP port: health checks, restart probes, metrics and configuration reloads.

pub mod health;
pub mod http;
pub mod probes;
pub mod reload;
pub mod resources;
pub mod scrape;
