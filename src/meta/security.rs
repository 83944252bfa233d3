//! ACLs, quotas and SCRAM credentials in the metadata image, and the changes to them.

use kq_config::security::Mechanism;
use kq_security::acl::Acl;
use kq_security::authorizer::Acls;
use kq_security::quota_config::{QuotaConfigs, QuotaEntity, QuotaKind};
use kq_security::sasl::CredentialForms;
use kq_security::sasl::scram::ScramCredential;
use std::collections::{BTreeMap, BTreeSet};

/// The SCRAM mechanisms with their wire values.
pub const SCRAM_MECHANISMS: [(i8, Mechanism); 2] = [(1, Mechanism::ScramSha256), (2, Mechanism::ScramSha512)];
/// The longest name of a SCRAM user.
pub const SCRAM_USER_BYTES_MAX: usize = 4096;

/// A SCRAM credential from `kafka-storage.sh format --add-scram`, which is created once.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InitialCredential {
    /// The user name.
    pub user: String,
    /// One of the SCRAM mechanisms.
    pub mechanism: Mechanism,
    /// The salt and the keys.
    pub credential: ScramCredential,
}

/// A change to one entry of the security metadata. The caller validates it.
#[derive(Clone, Debug, PartialEq)]
pub enum SecurityChange {
    AddAcl(Acl),
    RemoveAcl(Acl),
    /// Sets a quota, or removes it if `limit` is `None`.
    Quota {
        entity: QuotaEntity,
        kind: QuotaKind,
        limit: Option<f64>,
    },
    /// Sets a SCRAM credential, or deletes it if `credential` is `None`.
    Credential {
        user: String,
        mechanism: Mechanism,
        credential: Option<ScramCredential>,
    },
    /// An entry of `sasl.scram.initial.users` has been applied, and is never applied again.
    InitialUserApplied {
        user: String,
        mechanism: Mechanism,
    },
}

/// The security metadata of an image.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct SecurityImage {
    pub acls: Acls,
    pub quotas: QuotaConfigs,
    pub credentials: BTreeMap<(String, Mechanism), ScramCredential>,
    pub credential_forms: CredentialForms,
    initial_users: BTreeSet<(String, Mechanism)>,
    /// The number of entries of all types, and the size of their names.
    pub entries: usize,
    pub key_bytes: usize,
}

impl SecurityImage {
    /// Whether the entry that `change` concerns exists.
    pub(crate) fn contains(&self, change: &SecurityChange) -> bool {
        match change {
            SecurityChange::AddAcl(acl) | SecurityChange::RemoveAcl(acl) => self.acls.contains(acl),
            SecurityChange::Quota { entity, kind, .. } => self.quotas.get(entity, *kind).is_some(),
            SecurityChange::Credential { user, mechanism, .. } => {
                self.credentials.contains_key(&(user.clone(), *mechanism))
            }
            SecurityChange::InitialUserApplied { user, mechanism } => {
                self.initial_users.contains(&(user.clone(), *mechanism))
            }
        }
    }

    pub(crate) fn apply(&mut self, change: &SecurityChange) {
        // The limits apply to the stored size.
        let record = change.encode();
        match (self.contains(change), record.value.is_some()) {
            (false, true) => {
                self.entries += 1;
                self.key_bytes += record.key_bytes();
            }
            (true, false) => {
                self.entries = self.entries.saturating_sub(1);
                self.key_bytes = self.key_bytes.saturating_sub(record.key_bytes());
            }
            _ => {}
        }
        match change.clone() {
            SecurityChange::AddAcl(acl) => self.acls.insert(acl),
            SecurityChange::RemoveAcl(acl) => self.acls.remove(&acl),
            SecurityChange::Quota { entity, kind, limit } => self.quotas.set(&entity, kind, limit),
            SecurityChange::Credential { user, mechanism, credential } => {
                let key = (user, mechanism);
                if let Some(old) = self.credentials.remove(&key) {
                    self.credential_forms.remove(mechanism, &old);
                }
                if let Some(new) = credential {
                    self.credential_forms.add(mechanism, &new);
                    self.credentials.insert(key, new);
                }
            }
            SecurityChange::InitialUserApplied { user, mechanism } => {
                self.initial_users.insert((user, mechanism));
            }
        }
    }

    /// The changes that create all entries, in an order that depends only on the contents.
    pub(crate) fn changes(&self) -> Vec<SecurityChange> {
        let mut changes = Vec::new();
        let mut add = |change: SecurityChange| changes.push(change);
        for acl in self.acls.iter() {
            add(SecurityChange::AddAcl(acl.clone()));
        }
        for (entity, limits) in self.quotas.entries() {
            for (kind, limit) in limits {
                add(SecurityChange::Quota { entity: entity.clone(), kind, limit: Some(limit) });
            }
        }
        for ((user, mechanism), credential) in &self.credentials {
            let credential = Some(credential.clone());
            add(SecurityChange::Credential { user: user.clone(), mechanism: *mechanism, credential });
        }
        for (user, mechanism) in &self.initial_users {
            add(SecurityChange::InitialUserApplied { user: user.clone(), mechanism: *mechanism });
        }
        changes
    }
}
