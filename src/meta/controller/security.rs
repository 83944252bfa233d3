//! Changes to ACLs, quotas and SCRAM credentials: their limits, the initial users, and the check that every broker can
//! read their records.
//!
//! A broker registers that ability as a feature, and likewise the protocol of each listener that is not plaintext.

use super::Controller;
use super::command::{Refusal, Registration, Reply};
use crate::config::BrokerSettings;
use crate::config::listener::SecurityProtocol;
use crate::config::security::{InitialUser, Mechanism};
use crate::error::ErrorCode;
use crate::event::Level;
use crate::meta::MetadataRecord;
use crate::meta::decoy_key::decoy_key_record;
use crate::meta::security::{InitialCredential, SCRAM_USER_BYTES_MAX, SecurityChange};
use crate::security::sasl::scram::{self, ScramCredential, salted_password};
use crate::types::Millis;
use aws_lc_rs::hmac;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use std::fmt;

/// Maximum number of changes in one request, as in Kafka.
pub(crate) const SECURITY_CHANGES_MAX: usize = 10_000;
/// Maximum size of the changes in one request, which form a single metadata log entry.
const CHANGE_BYTES_MAX: usize = 8 << 20;
/// Maximum total number of ACLs, quotas and credentials, which every node keeps in memory.
const ENTRIES_MAX: usize = 100_000;
/// Maximum total size of their names.
const KEY_BYTES_MAX: usize = 32 << 20;

const PROTOCOL_FEATURE_PREFIX: &str = "kq.listener.protocol:";

type Features = [(String, i16, i16)];

/// The features with which a broker registers its listeners' protocols.
pub(crate) fn security_features(file: &BrokerSettings) -> impl Iterator<Item = (String, i16, i16)> {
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

/// Secret random bytes. The controller's seed is not secret, because topic ids reveal it.
#[derive(Default)]
pub(super) struct Entropy([u8; 32]);

impl fmt::Debug for Entropy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Entropy")
    }
}

impl Controller {
    /// Sets the secret random bytes from which the salts of the initial users and the decoy key are derived.
    pub fn set_entropy(&mut self, entropy: [u8; 32]) {
        self.entropy = Entropy(entropy);
    }

    /// Sets the initial users that the log directories were formatted with.
    pub fn set_initial_credentials(&mut self, credentials: Vec<InitialCredential>) {
        self.initial_credentials = credentials;
    }

    /// As [`Controller::submit`], for validated security changes. All of them are applied, or none.
    pub fn submit_security(&mut self, now: Millis, token: u64, changes: Vec<SecurityChange>) {
        self.now = now;
        let reply = match self.decide_security(changes) {
            Ok(records) => {
                self.apply(records);
                self.create_decoy_key();
                Reply::Done
            }
            Err(refusal) => Reply::Refused(refusal),
        };
        self.pending_replies.push((token, reply));
    }

    pub(super) fn decide_security(&self, changes: Vec<SecurityChange>) -> Result<Vec<MetadataRecord>, Refusal> {
        let refuse = |message: String| Err(Refusal::new(ErrorCode::PolicyViolation, message));
        let stored = self.state.security();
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

    /// Gives a cluster that has SCRAM users its decoy key, unless it has one.
    pub(super) fn create_decoy_key(&mut self) {
        if self.state.decoy_key().is_some() || self.state.security().credentials.is_empty() {
            return;
        }
        let random = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &self.entropy.0), b"decoy key");
        self.apply(vec![decoy_key_record(STANDARD.encode(random))]);
    }

    /// Creates the initial users that no controller has seen before, unless they exist.
    pub(super) fn apply_initial_users(&mut self) {
        if !self.initial_users_due {
            return;
        }
        self.initial_users_due = false;
        let settings = self.settings.clone();
        for initial in &settings.security.initial_users {
            self.apply_initial_user(initial.name.clone(), initial.mechanism, |this| this.initial_credential(initial));
        }
        for InitialCredential { user, mechanism, credential } in self.initial_credentials.clone() {
            self.apply_initial_user(user, mechanism, |_| credential);
        }
    }

    /// `derive` runs only if the user is created, because hashing a password is slow.
    fn apply_initial_user(
        &mut self,
        user: String,
        mechanism: Mechanism,
        derive: impl FnOnce(&Self) -> ScramCredential,
    ) {
        if user.len() > SCRAM_USER_BYTES_MAX {
            let message = format!("the name of an initial SCRAM user exceeds {SCRAM_USER_BYTES_MAX} bytes; skipped");
            self.log(Level::Error, message);
            return;
        }
        let marker = SecurityChange::InitialUserApplied { user: user.clone(), mechanism };
        if self.state.security().contains(&marker) {
            return;
        }
        let mut records = vec![MetadataRecord::Security(marker)];
        if self.state.scram_credential(&user, mechanism).is_none() {
            self.log(Level::Info, format!("creating the initial {} user {user:?}", mechanism.name()));
            let credential = Some(derive(self));
            records.push(MetadataRecord::Security(SecurityChange::Credential { user, mechanism, credential }));
        }
        self.apply(records);
    }

    fn initial_credential(&self, user: &InitialUser) -> ScramCredential {
        let label = format!("initial user salt {:?} {} {}", self.seed, user.mechanism.name(), user.name);
        let random = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &self.entropy.0), label.as_bytes());
        let salt = scram::salt(random.as_ref());
        let salted = salted_password(user.mechanism, user.password.expose(), &salt, user.iterations);
        ScramCredential::from_salted_password(user.mechanism, salt, user.iterations, &salted)
    }
}
