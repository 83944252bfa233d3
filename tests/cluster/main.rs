//! Tests with real kqd processes, sockets and files. Every test starts its own brokers on free ports.

#[path = "../support/kqd.rs"]
pub mod kqd;
#[path = "../support/rng.rs"]
pub mod rng;

pub mod broker;
pub mod client;
mod identity;
mod member;
mod probes;
mod reload;
mod setup;

mod checkpoints;
mod cold_reads;
mod config_files;
mod config_resources;
mod data_loss;
mod dirs;
mod durability;
mod foreign_data;
mod group_configs;
mod groups;
mod half_close;
mod health;
mod hostile;
mod incomplete_logs;
mod internal_apis;
mod isolation;
mod limits;
mod long_strings;
mod lost_quorum;
mod network_threads;
mod observability;
mod open_files;
mod readers;
mod roles;
mod settings;
mod space;
mod start;
mod tiered;
mod txn_apis;
mod validation;
