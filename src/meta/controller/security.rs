//! Changes to ACLs, quotas and SCRAM credentials, and their limits.
//!
//! A broker registers the protocol of each listener that is not plaintext as a feature.

use super::command::{Refusal, Registration};
use crate::security::SecurityChange;
use crate::{Image, MetadataRecord};
use kq_base::types::ErrorCode;
use kq_config::BrokerSettings;
use kq_config::listener::SecurityProtocol;

/// Maximum number of changes in one request, as in Kafka.
pub const SECURITY_CHANGES_MAX: usize = 10_000;
/// Maximum size of the changes in one request, which form a single metadata log entry.
const CHANGE_BYTES_MAX: usize = 8 << 20;
/// Maximum total number of ACLs, quotas and credentials, which every node keeps in memory.
const ENTRIES_MAX: usize = 100_000;
/// Maximum total size of their names.
const KEY_BYTES_MAX: usize = 32 << 20;

const PROTOCOL_FEATURE_PREFIX: &str = "kq.listener.protocol:";

type Features = [(String, i16, i16)];

/// The features with which a broker registers its listeners' protocols.
pub fn security_features(file: &BrokerSettings) -> impl Iterator<Item = (String, i16, i16)> {
    file.listeners.iter().filter_map(|listener| {
        let id = match listener.protocol {
            SecurityProtocol::Plaintext => return None,
            SecurityProtocol::Ssl => 1,
            SecurityProtocol::SaslPlaintext => 2,
            SecurityProtocol::SaslSsl => 3,
        };
        Some((format!("{PROTOCOL_FEATURE_PREFIX}{}", listener.name), id, id))
    })
}

/// Kafka's id of the security protocol of a registered listener. 0 is PLAINTEXT.
pub(crate) fn listener_protocol(features: &Features, listener: &str) -> i16 {
    let found = features.iter().find(|(name, ..)| name.strip_prefix(PROTOCOL_FEATURE_PREFIX) == Some(listener));
    found.map_or(0, |(.., id)| *id)
}

impl Registration {
    /// Kafka's id of the security protocol of one of the endpoints.
    pub fn security_protocol(&self, listener: &str) -> i16 {
        listener_protocol(&self.features, listener)
    }
}

/// The records of validated security changes, without those that change nothing.
pub(super) fn decide_security(image: &Image, changes: Vec<SecurityChange>) -> Result<Vec<MetadataRecord>, Refusal> {
    let refuse = |message: String| Err(Refusal::new(ErrorCode::PolicyViolation, message));
    let stored = image.security();
    let mut entries = stored.entries;
    let mut key_bytes = stored.key_bytes;
    let mut change_bytes = 0;
    let mut records = Vec::new();
    for change in changes {
        let record = change.encode();
        let exists = stored.contains(&change);
        let is_redundant = match change {
            SecurityChange::AddAcl(_) => exists,
            _ => !exists && record.value.is_none(),
        };
        if is_redundant {
            continue;
        }
        if !exists {
            entries += 1;
            key_bytes += record.key_bytes();
        }
        change_bytes += record.key_bytes() + record.value.as_deref().map_or(0, str::len);
        if records.len() == SECURITY_CHANGES_MAX || change_bytes > CHANGE_BYTES_MAX {
            return refuse(format!(
                "A request can make at most {SECURITY_CHANGES_MAX} changes of {CHANGE_BYTES_MAX} bytes in total. \
                 Split it."
            ));
        }
        records.push(MetadataRecord::Security(change));
    }
    if entries > stored.entries && (entries > ENTRIES_MAX || key_bytes > KEY_BYTES_MAX) {
        return refuse(format!(
            "The cluster would have {entries} ACLs, quotas and SCRAM credentials with {key_bytes} bytes of names; \
             the limits are {ENTRIES_MAX} and {KEY_BYTES_MAX}. Delete some first."
        ));
    }
    Ok(records)
}
