//! The consumer behind `kq console-consumer` and `kafka-console-consumer.sh`.

pub(crate) mod assignor;
mod delivery;
pub mod fetcher;
pub mod field_test;
pub mod filter;
pub mod group_consumer;
pub mod json;
pub mod key_search;
pub mod limits;
pub(crate) mod member;
pub mod offset_commits;
pub mod offset_resolver;
pub mod output;
pub mod range;
pub(crate) mod reader;
pub mod scan;
pub mod standalone;
mod tail;
