//! The HTTP port: health checks, restart probes, metrics and configuration reloads.

pub(crate) mod health;
pub(crate) mod http;
pub(crate) mod probes;
pub(crate) mod reload;
pub(crate) mod resources;
pub(crate) mod scrape;
