//! Everything that acts on hosts: the topology, SSH, the agent, plans and their steps, file sync and releases.
//!
//! Begin with [`plan`], which runs the [`step`]s of a deployment on the hosts of a [`topology`]. [`host`] reaches a host, where
//! the [`agent`] does the work. [`playground`] runs a cluster of local processes, and [`addressing`] chooses the cluster
//! of a command.

#![warn(unreachable_pub)]

pub mod addressing;
pub mod agent;
pub mod bundle;
pub mod check;
pub mod config_change;
pub mod distribute;
pub mod gauges;
pub mod host;
pub mod known_cluster;
pub mod logs;
mod peers;
pub mod plan;
pub mod playground;
mod profile_values;
pub mod recover;
pub mod release;
pub mod release_change;
pub mod revision;
pub mod rolling;
pub mod rotate_ca;
pub mod scale;
pub mod secrets;
pub mod step;
pub mod supervisor;
pub mod survey;
pub mod sync;
pub mod topology;
pub mod upgrade;
pub mod xcall;

#[cfg(test)]
#[path = "../../../tests/support/rng.rs"]
pub mod rng;
