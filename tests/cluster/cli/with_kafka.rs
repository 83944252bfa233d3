//! Runs the tests of `main.rs` that hold for any broker against Apache Kafka, with the same expected text. It needs
//! Java: `tests/run cli` sets that up.

#![allow(clippy::disallowed_methods, reason = "the tests start processes and read files")]

#[path = "../../support/installed.rs"]
pub mod installed;
#[path = "../../support/kqd.rs"]
pub mod kqd;

pub mod access;
pub mod bench;
pub mod broker;
pub mod cluster;
pub mod config;
pub mod console;
pub mod group;
pub mod group_lag;
pub mod group_live;
pub mod playground;
pub mod rebalance;
pub mod share_group;
pub mod shorthand;
pub mod tools;
pub mod topic;
pub mod topology;
pub mod transcript;
pub mod txn;
pub mod ui;
pub mod usage;

pub fn brokers() -> Vec<&'static broker::Broker> {
    vec![tools::apache_kafka()]
}
