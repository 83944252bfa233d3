//! Tests with real kqd processes, sockets and files. Every test starts its own brokers on free ports.

#[path = "../support/rng.rs"]
pub mod rng;
#[path = "../support/zookeeper_server.rs"]
pub mod zookeeper_server;

mod broker;
mod client;
mod identity;
mod member;
mod reload;

mod cold_reads;
mod config_files;
mod config_resources;
mod data_loss;
mod dirs;
mod durability;
mod foreign_data;
mod group_configs;
mod groups;
mod health;
mod hostile;
mod hung_disk;
mod internal_apis;
mod isolation;
mod limits;
mod long_strings;
mod lost_quorum;
mod network_threads;
mod observability;
mod open_files;
mod roles;
mod sendfile;
mod settings;
mod slow_disk;
mod space;
mod start;
mod tiered;
mod txn_apis;
mod validation;
mod zookeeper;
