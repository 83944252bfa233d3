//! Everything that acts on hosts: the topology, SSH, the agent, plans and their steps, file sync and releases.

pub mod agent;
pub mod bundle;
pub mod check;
pub mod config_change;
pub mod distribute;
pub mod downgrade;
pub mod gauges;
pub mod host;
pub mod known_cluster;
pub mod logs;
pub mod peers;
pub mod plan;
pub mod profile_values;
pub mod recover;
pub mod release;
pub mod revision;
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
