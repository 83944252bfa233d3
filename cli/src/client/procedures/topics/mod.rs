//! Changes the leaders and the replicas of selected topics.

pub mod elect;
pub mod reassign;
pub mod replication;
