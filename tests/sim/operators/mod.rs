//! What operators do to a cluster while its workloads run.

pub mod admin;
pub mod config_admin;
mod demotion;
mod lost_quorum;
pub mod mirror;
pub mod past;
pub mod quorum_admin;
pub mod reassigner;
pub mod restore;
