//! The consumer behind `kq console-consumer`.

pub mod assignor;
pub mod fetcher;
pub mod filter;
pub mod group_consumer;
pub mod member;
pub mod offset_resolver;
pub mod output;
pub mod range;
pub mod standalone;
