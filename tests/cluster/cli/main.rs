//! End-to-end tests of `kq`: they run command lines and compare stdout, stderr and exit codes with snapshots.
//!
//! Every test runs against a kqd that the suite starts, or against the broker in `KQ_TEST_BOOTSTRAP`. `with_kafka.rs`
//! repeats those that hold for any broker against Apache Kafka. `UPDATE_EXPECT=1 tests/run cli` rewrites the snapshots.

#![allow(clippy::disallowed_methods, reason = "the tests start processes and read files")]

#[path = "../../support/kqd.rs"]
pub mod kqd;

mod access;
mod bench;
mod broker;
mod cluster;
mod config;
mod console;
mod dry_run;
mod dump_log;
mod files;
mod generated;
mod group;
mod group_lag;
mod group_live;
mod long_strings;
mod losses;
mod playground;
mod push;
mod queue;
mod queue_waits;
mod rebalance;
mod receiver;
mod redrive;
mod secure;
mod server_scripts;
mod share_group;
mod shorthand;
mod target;
mod throttled;
mod topic;
mod topology;
mod transcript;
mod txn;
mod ui;
mod usage;

/// The brokers of the tests that hold for any broker.
pub fn brokers() -> Vec<&'static broker::Broker> {
    vec![broker::kqd()]
}
