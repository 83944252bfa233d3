//! One step of a plan: how it is shown, when it runs, and the request that performs it.

use super::Kind;
use super::declared::Location;
use crate::admin::configs::{Alteration, Entity};
use crate::admin::quotas;
use crate::admin::users::Credential;
use kq_base::types::TopicId;
use kq_cli_base::failure::Failure;
use kq_config::security::Mechanism;
use kq_meta::owners::Claim;
use kq_registry::api::Level;
use kq_security::acl::Acl;

#[derive(Debug)]
pub struct Change {
    pub phase: Phase,
    pub step: Step,
    pub action: Action,
    pub kind: Kind,
    pub name: String,
    pub fields: Vec<Field>,
    /// Consequences that the fields do not show.
    pub notes: Vec<String>,
    pub deletes_records: bool,
    /// `None` for a resource that is pruned.
    pub at: Option<Location>,
}

impl Change {
    pub fn new(
        phase: Phase,
        step: Step,
        action: Action,
        kind: Kind,
        name: impl ToString,
        at: Option<&Location>,
    ) -> Change {
        let name = name.to_string();
        let at = at.cloned();
        Change { phase, step, action, kind, name, fields: Vec::new(), notes: Vec::new(), deletes_records: false, at }
    }

    pub fn with(mut self, fields: impl IntoIterator<Item = Field>) -> Change {
        self.fields.extend(fields);
        self
    }

    pub fn note(mut self, note: impl Into<String>) -> Change {
        self.notes.push(note.into());
        self
    }

    /// Puts the file and the line before a failure's message.
    pub fn locate(&self, failure: Failure) -> Failure {
        self.at.iter().fold(failure, |failure, at| at.locate(failure))
    }

    /// Whether consent to one covers the other. Notes have sizes, which change all the time.
    pub fn is_same(&self, other: &Change) -> bool {
        (&self.step, &self.name, &self.fields, self.deletes_records)
            == (&other.step, &other.name, &other.fields, other.deletes_records)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    Create,
    Update,
    Delete,
    /// A difference that no request can remove.
    Conflict,
}

/// A value that changes. `None` means that it is not set.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
pub struct Field {
    pub name: String,
    pub before: Option<String>,
    pub after: Option<String>,
}

impl Field {
    pub fn new<T: ToString>(name: &str, before: Option<T>, after: Option<T>) -> Field {
        let text = |value: Option<T>| value.map(|value| value.to_string());
        Field { name: name.to_owned(), before: text(before), after: text(after) }
    }
}

/// The order of the steps. The first request that fails ends the run, so nothing is removed after a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Phase {
    /// An interrupted run leaves nothing without its owner.
    Claims,
    Topics,
    Partitions,
    TopicSettings,
    SchemaSettings,
    Schemas,
    Groups,
    Quotas,
    /// These go in one request: the cluster's first ACL may take the caller's right to add its own.
    ClusterAcls,
    /// No client gets more access in between than it has at the end.
    Denials,
    Grants,
    Users,
    LossySettings,
    TopicRemovals,
    SchemaRemovals,
    GroupRemovals,
    UserRemovals,
    QuotaRemovals,
    GrantRemovals,
    DenialRemovals,
    Releases,
    /// Copying can take hours, for which no revocation should wait.
    Replicas,
    /// A higher `min.insync.replicas` would stop producers until the new replicas are in sync.
    MinIsr,
    /// The caller cannot connect afterwards.
    OwnPassword,
}

/// The topic, user or subject of a step is the name of its change.
#[derive(Debug, PartialEq)]
pub enum Step {
    None,
    /// -1 stands for the broker's default.
    CreateTopic {
        partitions: i32,
        replication_factor: i16,
        config: Vec<(String, String)>,
    },
    AddPartitions(i32),
    SetReplicationFactor(usize),
    AlterConfig(Entity, Vec<Alteration>),
    DeleteTopic {
        id: TopicId,
        is_backed_up: bool,
        /// The sum of the end offsets.
        written: i64,
    },
    AlterQuotas(quotas::Entity, Vec<(String, Option<f64>)>),
    AddAcl(Acl),
    RemoveAcl(Acl),
    SetCredentials(Vec<Credential>),
    DeleteCredentials(Vec<Mechanism>),
    SetSchemaSettings {
        subject: Option<String>,
        level: Option<Level>,
        normalize: Option<bool>,
    },
    /// An index into the plan's schemas.
    Register(usize),
    DeleteSubject,
    /// Records claims with these values, and releases those without one.
    AlterClaims(Vec<(Claim, Option<String>)>),
}
