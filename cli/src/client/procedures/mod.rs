//! Plans, waits and reports that are built on the admin requests, the producer and the consumers.

pub mod activity;
pub mod copy_progress;
pub mod decommission;
pub mod demotion;
pub mod doctor;
pub mod groups;
pub mod handover;
pub mod health;
pub mod json_files;
pub mod mirror;
pub mod placement;
pub mod plan_file;
pub mod reassignment;
pub mod reassignment_file;
pub mod rebalance;
pub mod redrive;
pub mod restore;
pub mod retention;
pub mod scrub;
pub mod set_aside;
pub mod throttle;
pub mod throughput;
pub mod topics;
pub mod usage;
pub mod znodes;
