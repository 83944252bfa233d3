//! End-to-end tests of `kq`: they run command lines and compare stdout, stderr and exit codes with snapshots.
//!
//! Every test runs against a kqd that the suite starts, or against the broker in `KQ_TEST_BOOTSTRAP`. Tests that hold
//! for any broker also run against Apache Kafka, with the same expected text.
//! `UPDATE_EXPECT=1 tests/run cli` rewrites the snapshots.

#![allow(clippy::disallowed_methods, reason = "the tests start processes and read files")]

#[path = "../support/installed.rs"]
pub mod installed;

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
mod throttled;
mod topic;
mod topology;
mod transcript;
mod txn;
mod ui;
mod usage;
