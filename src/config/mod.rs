//! Parses `server.properties` or `server.toml` into typed [`BrokerSettings`] and [`TopicSettings`].
//!
//! Every setting is a row in [`table`] under its Kafka name, with its type, default, validation rule, documentation and
//! whether kq uses it. Effective settings become typed fields. Settings that kq does not need are accepted with a log
//! message. An unknown name is reported together with the closest known one.
//!
//! Only this module looks up a broker's settings by name. A reload or a dynamic change builds new [`BrokerSettings`], so
//! the fields are always current.

pub mod broker;
pub mod change;
pub mod client;
pub(crate) mod client_metrics;
pub mod cluster;
mod commit_rule;
pub mod cordon;
pub mod describe;
pub mod duration;
mod error;
pub mod group;
pub mod group_config;
pub mod guard_rails;
mod healing;
mod http;
pub mod jaas;
pub mod java_regex;
pub mod key;
pub mod listener;
pub mod load;
pub(crate) mod mirror;
pub mod nearest;
pub mod parse;
pub mod provider;
mod reload;
pub(crate) mod remote;
pub mod roles;
pub mod sample;
pub mod security;
pub mod setting;
pub(crate) mod share;
pub(crate) mod share_waits;
mod shell;
pub(crate) mod streams;
pub mod table;
pub mod text;
mod throttled;
pub mod topic;
pub mod transaction;
mod values;
pub mod zookeeper;

pub use broker::{BrokerSettings, ExplicitSettings};
pub use change::{Op, apply_op, check_length};
pub use client::ClientSettings;
pub use cluster::{ClusterSettings, ReplicaSelector, ReplicaSettings, VOTERS_MAX, Voter};
pub use commit_rule::CommitRule;
pub(crate) use describe::describe_commit_rule;
pub use describe::{Described, Source, Synonym, describe_broker, describe_group, describe_topic};
pub use error::{ConfigError, excerpt};
pub use group::{ConsumerGroupSettings, GroupSettings, MigrationPolicy};
pub use healing::{DiskLimit, HealingSettings, bytes_for_restores};
pub use http::RegistrySettings;
pub use listener::{Listener, SecurityProtocol};
pub use parse::{Entry, parse_properties, parse_toml};
pub use reload::Reload;
pub use remote::{REMOTE_CACHE_DIR, RemoteSettings, StoreKind, StoreSettings};
pub use roles::Roles;
pub use setting::{Dynamic, Kind, Rule, Setting, Use};
pub use share::{ShareGroupSettings, ShareOffsetReset, ShareSettings};
pub use share_waits::{share_wait_expiry, share_wait_warnings};
pub use shell::shell_quoted;
pub use throttled::ThrottledReplicas;
pub use topic::{CompressionType, TimestampType, TopicSettings};
pub use transaction::TransactionSettings;
pub use values::Values;
pub use zookeeper::ZooKeeperSettings;
