//! The stored form of ACLs, quotas and SCRAM credentials.
//!
//! | Type | Resource name | Name | Value; null removes the entry |
//! |---|---|---|---|
//! | -1, ACL | Resource name | `KIND PATTERN OPERATION PERMISSION HOST PRINCIPAL` | Empty |
//! | -2, quota | Entity name, or empty | `KEY user`, `KEY client-id`, `KEY ip` or `KEY user CLIENT` | Limit |
//! | -3, credential | User | Mechanism | `ITERATIONS SALT STORED_KEY SERVER_KEY`, the last three in base64 |
//! | -4, initial user | User | Mechanism | Empty |

use super::fields::Text;
use crate::record::ConfigRecord;
use crate::{SCRAM_MECHANISMS, SecurityChange};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use kq_config::security::Mechanism;
use kq_security::acl::{Acl, Operation, PatternType, Permission, ResourceKind};
use kq_security::quota_config::{CLIENT_ID, IP, QuotaEntity, QuotaKind, USER};
use kq_security::sasl::scram::ScramCredential;

const ACL: i8 = -1;
const QUOTA: i8 = -2;
const CREDENTIAL: i8 = -3;
const INITIAL_USER: i8 = -4;
pub(super) const WITHOUT_SECRETS: [i8; 3] = [ACL, QUOTA, INITIAL_USER];

impl SecurityChange {
    pub(crate) fn encode(&self) -> ConfigRecord<'static> {
        let (resource_type, resource_name, name, value) = match self {
            SecurityChange::AddAcl(acl) => (ACL, &acl.name, encode_acl(acl), Some(String::new())),
            SecurityChange::RemoveAcl(acl) => (ACL, &acl.name, encode_acl(acl), None),
            SecurityChange::Quota { entity, kind, limit } => {
                let key = kind.name();
                let (entity_name, name) = match entity {
                    QuotaEntity::User(user) => (user, format!("{key} {USER}")),
                    QuotaEntity::Client(client) => (client, format!("{key} {CLIENT_ID}")),
                    QuotaEntity::UserClient(user, client) => (user, format!("{key} {USER} {client}")),
                    QuotaEntity::Ip(ip) => (ip, format!("{key} {IP}")),
                };
                (QUOTA, entity_name, name, limit.map(|limit| limit.to_string()))
            }
            SecurityChange::Credential { user, mechanism, credential } => {
                (CREDENTIAL, user, mechanism.name().to_owned(), credential.as_ref().map(encode_credential))
            }
            SecurityChange::InitialUserApplied { user, mechanism } => {
                (INITIAL_USER, user, mechanism.name().to_owned(), Some(String::new()))
            }
        };
        ConfigRecord {
            resource_type,
            resource_name: resource_name.clone().into(),
            name: name.into(),
            value: value.map(Into::into),
        }
    }

    /// `None` if this version does not understand the record.
    pub(crate) fn decode(record: &ConfigRecord<'_>) -> Option<SecurityChange> {
        let resource = record.resource_name.to_string();
        let name = &*record.name;
        let value = record.value.as_deref();
        Some(match record.resource_type {
            ACL if value.is_some() => SecurityChange::AddAcl(decode_acl(resource, name)?),
            ACL => SecurityChange::RemoveAcl(decode_acl(resource, name)?),
            QUOTA => {
                let mut words = name.splitn(3, ' ');
                let kind = QuotaKind::from_name(words.next()?)?;
                let entity = match (words.next()?, words.next()) {
                    (USER, None) => QuotaEntity::User(resource),
                    (USER, Some(client)) => QuotaEntity::UserClient(resource, client.to_owned()),
                    (CLIENT_ID, None) => QuotaEntity::Client(resource),
                    (IP, None) => QuotaEntity::Ip(resource),
                    _ => return None,
                };
                let limit = match value {
                    Some(text) => Some(text.parse::<f64>().ok().filter(|limit| *limit > 0.0)?),
                    None => None,
                };
                SecurityChange::Quota { entity, kind, limit }
            }
            CREDENTIAL => {
                let credential = match value {
                    Some(text) => Some(decode_credential(text)?),
                    None => None,
                };
                SecurityChange::Credential { user: resource, mechanism: decode_mechanism(name)?, credential }
            }
            INITIAL_USER => SecurityChange::InitialUserApplied { user: resource, mechanism: decode_mechanism(name)? },
            _ => return None,
        })
    }
}

impl ConfigRecord<'_> {
    /// The size of the names that identify the entry.
    pub(crate) fn key_bytes(&self) -> usize {
        self.resource_name.len() + self.name.len()
    }
}

/// An ACL in a table. The resource name and the principal may both contain spaces, so the name's length comes first.
impl Text for Acl {
    const EXPECTED: &'static str = "an ACL";

    fn to_stored(&self) -> String {
        format!("{} {} {}", self.name.len(), self.name, encode_acl(self))
    }

    fn from_stored(text: &str) -> Option<Acl> {
        let (length, rest) = text.split_once(' ')?;
        let (name, rest) = rest.split_at_checked(length.parse().ok()?)?;
        decode_acl(name.to_owned(), rest.strip_prefix(' ')?)
    }
}

fn encode_acl(acl: &Acl) -> String {
    let Acl { kind, pattern, operation, permission, host, principal, .. } = acl;
    format!("{} {} {} {} {host} {principal}", kind.name(), pattern.name(), operation.name(), permission.name())
}

fn decode_acl(name: String, text: &str) -> Option<Acl> {
    // Only the principal may contain spaces.
    let mut words = text.splitn(6, ' ');
    Some(Acl {
        name,
        kind: ResourceKind::from_name(words.next()?)?,
        pattern: PatternType::from_name(words.next()?)?,
        operation: Operation::from_name(words.next()?)?,
        permission: Permission::from_name(words.next()?)?,
        host: words.next()?.to_owned(),
        principal: words.next()?.to_owned(),
    })
}

fn encode_credential(credential: &ScramCredential) -> String {
    let keys = [&credential.salt, &credential.stored_key, &credential.server_key].map(|bytes| STANDARD.encode(bytes));
    format!("{} {}", credential.iterations, keys.join(" "))
}

fn decode_credential(text: &str) -> Option<ScramCredential> {
    let mut words = text.splitn(4, ' ');
    Some(ScramCredential {
        iterations: words.next()?.parse().ok()?,
        salt: STANDARD.decode(words.next()?).ok()?,
        stored_key: STANDARD.decode(words.next()?).ok()?,
        server_key: STANDARD.decode(words.next()?).ok()?,
    })
}

fn decode_mechanism(name: &str) -> Option<Mechanism> {
    SCRAM_MECHANISMS.into_iter().map(|(_, mechanism)| mechanism).find(|mechanism| mechanism.name() == name)
}
