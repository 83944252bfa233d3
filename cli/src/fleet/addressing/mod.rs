//! Which cluster a command addresses, from its flags, the environment, the profiles and `cluster.toml`.
//!
//! Without flags, commands that connect to [`brokers`] take the current profile, and commands that use [`ssh`] take a
//! nearby `cluster.toml`. Scripts rely on both rules, so each kind warns if the other would choose another cluster. A client
//! command that deletes or alters is then refused.
//! Both pass their choice to the reporter, which names it in every question and plan.

mod brokers;
mod locate;
mod login;
mod ssh;

pub use brokers::{
    client_settings, cluster_label, fallback_topology, other_nearby_cluster, profile_topology, registry_settings,
    topology_settings,
};
pub use locate::{default_cluster, find, known_files};
pub use login::save_password;
pub use ssh::{hosts, optional_topology, topology, topology_file};
