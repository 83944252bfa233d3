//! Scalability curves.

pub mod idle_clients;
pub mod point;
pub mod sparse;
