//! Topics, group settings, users, ACLs, quotas and schemas as files: the library behind `kq export`, `diff` and `apply`.
//!
//! There is no state besides the files and the cluster, which also records the owners.
//! [`files`] reads the first, [`snapshot`] the second, [`plan`]
//! compares them, and [`execute`] makes the changes. Every step can be repeated, so a new plan continues an old one.

pub mod change;
pub mod declared;
pub mod execute;
pub mod export;
pub mod files;
pub mod passwords;
pub mod plan;
mod snapshot;

use crate::connection::Kafka;
use crate::records::registry::Registry;
use kq_cli_base::failure::Failure;

pub use kq_meta::owners::OwnedKind as Kind;

/// The cluster that the files describe.
pub struct Target {
    pub kafka: Kafka,
    registry: Result<Registry, Failure>,
}

impl Target {
    pub fn new(kafka: Kafka) -> Target {
        Target { registry: Registry::required(kafka.settings()), kafka }
    }

    fn registry(&self) -> Result<&Registry, Failure> {
        self.registry.as_ref().map_err(Failure::clone)
    }
}
