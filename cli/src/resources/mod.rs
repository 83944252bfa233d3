//! Topics, group settings, users, ACLs, quotas and schemas as files: the library behind `kq export`, `diff` and `apply`.
//!
//! There is no state besides the files and the cluster. [`files`] reads the first, [`snapshot`] the second, [`plan`]
//! compares them, and [`execute`] makes the changes. Every step can be repeated, so a new plan continues an old one.

pub mod change;
pub mod declared;
pub mod execute;
pub mod export;
pub mod files;
pub mod passwords;
pub mod plan;
mod snapshot;

use crate::client::Kafka;
use crate::client::registry::Registry;
use crate::failure::Failure;

/// A type of resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    Topic,
    Group,
    /// A user's SCRAM credentials.
    User,
    Acl,
    Quota,
    Schema,
}

impl Kind {
    pub const ALL: [Kind; 6] = [Kind::Topic, Kind::Group, Kind::User, Kind::Acl, Kind::Quota, Kind::Schema];

    pub fn noun(self) -> &'static str {
        match self {
            Kind::Topic => "topic",
            Kind::Group => "group",
            Kind::User => "user",
            Kind::Acl => "acl",
            Kind::Quota => "quota",
            Kind::Schema => "schema",
        }
    }
}

impl std::str::FromStr for Kind {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Kind, Self::Err> {
        let found = Kind::ALL.into_iter().find(|kind| kind.noun().eq_ignore_ascii_case(text.trim_end_matches('s')));
        found.ok_or("expected topics, groups, users, acls, quotas or schemas")
    }
}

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
