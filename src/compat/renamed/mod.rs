//! The released names of items that have been renamed, by module.

pub(crate) mod api;
pub(crate) mod broker;
pub(crate) mod client;
pub(crate) mod config;
pub(crate) mod event;
pub(crate) mod group;
pub(crate) mod log;
pub(crate) mod meta;
pub(crate) mod record;
pub(crate) mod replica;
