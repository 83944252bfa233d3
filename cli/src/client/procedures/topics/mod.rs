//! Copies topics, and changes their leaders and replicas.

pub mod copy;
pub mod elect;
pub mod reassign;
pub mod replication;
pub mod split_keys;
