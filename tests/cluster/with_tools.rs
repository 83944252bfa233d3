//! Tests with real kqd processes that also need ZooKeeper, strace or root. `tests/run cluster` sets those up.

#[path = "../support/kqd.rs"]
pub mod kqd;
#[path = "../support/zookeeper_server.rs"]
pub mod zookeeper_server;

pub mod broker;
pub mod client;
pub mod member;
mod probes;
mod setup;

mod hung_disk;
mod limited;
mod memory;
mod memory_pressure;
mod saturated_loop;
mod sendfile;
mod slow_disk;
mod zookeeper;
mod zookeeper_loss;
mod zookeeper_nodes;
