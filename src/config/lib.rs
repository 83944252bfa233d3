//! Parses `server.properties` or `server.toml` into typed [`BrokerSettings`] and [`TopicSettings`].
//!
//! Begin with [`TopicSettings`] in `topic.rs`, and with its rows in `table/topic.rs`.
//!
//! Every setting is a row in [`table`] under its Kafka name, with its type, default, validation rule, documentation and
//! whether kq uses it. Effective settings become typed fields. Settings that kq does not need are accepted with a log
//! message. An unknown name is reported together with the closest known one.
//!
//! Only this crate looks up a broker's settings by name. A reload or a dynamic change builds new [`BrokerSettings`], so
//! the fields are always current.

#![warn(unreachable_pub)]

mod broker;
pub mod change;
pub mod client;
pub mod client_metrics;
mod cluster;
mod commit_rule;
pub mod cordon;
mod describe;
pub mod duration;
mod error;
mod group;
pub mod group_config;
pub mod guard_rails;
mod healing;
mod http;
pub mod jaas;
pub mod java_regex;
pub mod key;
pub mod listener;
pub mod load;
pub mod mirror;
pub mod nearest;
mod parse;
pub mod provider;
mod reload;
pub mod remote;
pub mod roles;
#[cfg(test)]
mod sample;
pub mod security;
pub mod setting;
pub mod share;
pub mod share_waits;
mod shell;
pub mod streams;
pub mod table;
pub mod text;
mod throttled;
pub mod topic;
mod transaction;
mod values;
mod zookeeper;

pub use broker::BrokerSettings;
pub use change::{Op, apply_op, check_length};
pub use client::ClientSettings;
pub use cluster::{ClusterSettings, ReplicaSelector, VOTERS_MAX};
pub use commit_rule::CommitRule;
pub use describe::{Described, Source, describe_broker, describe_commit_rule, describe_group, describe_topic};
pub use error::{ConfigError, excerpt};
pub use group::{GroupSettings, MigrationPolicy};
pub use healing::{DiskLimit, HealingSettings, bytes_for_restores};
pub use listener::{Listener, SecurityProtocol};
pub use parse::{Entry, parse_properties, parse_toml};
pub use reload::Reload;
pub use remote::{REMOTE_CACHE_DIR, RemoteSettings, StoreKind, StoreSettings};
pub use roles::Roles;
pub use setting::{Kind, Rule, Setting, Use};
pub use share::{ShareGroupSettings, ShareOffsetReset, ShareSettings};
pub use share_waits::{share_wait_expiry, share_wait_warnings};
pub use shell::shell_quoted;
pub use topic::{CompressionType, TimestampType, TopicSettings};
pub use transaction::TransactionSettings;
pub(crate) use values::Values;
pub use zookeeper::ZooKeeperSettings;
