//! The preflight checks of `kq cluster check`.

pub mod collect;
pub mod evaluate;
mod zookeeper;
