//! Builds an [`EngineConfig`] from the text of a configuration file. Each caller performs its effects in its own way.

use kq::broker::Endpoint;
use kq::engine::EngineConfig;
use kq_base::types::Uuid;
use kq_config::{BrokerSettings, parse_properties};
use std::sync::Arc;

/// Parses valid broker properties.
pub fn parse_settings(properties: &str) -> Arc<BrokerSettings> {
    let entries = parse_properties(properties).expect("valid properties");
    Arc::new(BrokerSettings::load(&entries).expect("valid settings").0)
}

/// A node that advertises its client listeners.
pub fn node_config(settings: &Arc<BrokerSettings>, cluster_id: Uuid, seed: [u64; 2]) -> EngineConfig {
    let listeners = settings.listeners.iter();
    let endpoints = listeners.map(|listener| Endpoint { host: listener.host.clone(), port: listener.port }).collect();
    EngineConfig::new(Arc::clone(settings), cluster_id, endpoints, seed)
}
