//! [`Bootstrap`]: what this node gives to a cluster that lacks it: the feature levels and SCRAM users that the node was
//! formatted or configured with, and the decoy key.
//!
//! Every activation offers them again. The metadata shows which are recorded already, so each is written only once.

use super::ControllerContext;
use crate::decoy_key::decoy_key_record;
use crate::feature::level_records;
use crate::security::{InitialCredential, SCRAM_USER_BYTES_MAX, SecurityChange};
use crate::{InitialFeatures, MetadataRecord};
use aws_lc_rs::hmac;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use kq_base::event::Level;
use kq_config::security::{InitialUser, Mechanism};
use kq_security::sasl::scram::{self, ScramCredential, salted_password};
use std::fmt;

#[derive(Debug, Default)]
pub struct Bootstrap {
    entropy: Entropy,
    features: InitialFeatures,
    /// Initial users in addition to those of `sasl.scram.initial.users`.
    credentials: Vec<InitialCredential>,
}

/// Secret random bytes. The controller's seed is not secret, because topic ids reveal it.
#[derive(Default)]
struct Entropy([u8; 32]);

impl fmt::Debug for Entropy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Entropy")
    }
}

impl Bootstrap {
    /// Sets the secret random bytes from which the salts of the initial users and the decoy key are derived.
    pub fn set_entropy(&mut self, entropy: [u8; 32]) {
        self.entropy = Entropy(entropy);
    }

    /// Sets the feature levels that the log directories were formatted with.
    pub fn set_features(&mut self, features: InitialFeatures) {
        self.features = features;
    }

    /// Sets the initial users that the log directories were formatted with.
    pub fn set_credentials(&mut self, credentials: Vec<InitialCredential>) {
        self.credentials = credentials;
    }

    /// Records the levels that this node was formatted with, if the cluster is new.
    pub(super) fn apply_features(&self, cx: &mut ControllerContext) {
        if cx.image().brokers().next().is_none() && cx.image().feature_levels().next().is_none() {
            let levels = self.features.levels();
            let records = levels.flat_map(|(feature, level)| level_records(feature.name, level)).collect();
            cx.apply(records);
        }
    }

    /// Creates the initial users that no controller has seen before, unless they exist.
    pub(super) fn apply_users(&self, cx: &mut ControllerContext) {
        let settings = cx.settings().clone();
        let seed = cx.seeds().id_seed();
        for initial in &settings.security.initial_users {
            apply_user(cx, initial.name.clone(), initial.mechanism, || self.derive_credential(seed, initial));
        }
        for InitialCredential { user, mechanism, credential } in self.credentials.clone() {
            apply_user(cx, user, mechanism, || credential);
        }
    }

    /// Gives a cluster that has SCRAM users its decoy key, unless it has one.
    pub(super) fn create_decoy_key(&self, cx: &mut ControllerContext) {
        if cx.image().decoy_key().is_some() || cx.image().security().credentials.is_empty() {
            return;
        }
        let random = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &self.entropy.0), b"decoy key");
        cx.apply(vec![decoy_key_record(STANDARD.encode(random))]);
    }

    fn derive_credential(&self, seed: [u64; 2], user: &InitialUser) -> ScramCredential {
        let label = format!("initial user salt {seed:?} {} {}", user.mechanism.name(), user.name);
        let random = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &self.entropy.0), label.as_bytes());
        let salt = scram::salt(random.as_ref());
        let salted = salted_password(user.mechanism, user.password.expose(), &salt, user.iterations);
        ScramCredential::from_salted_password(user.mechanism, salt, user.iterations, &salted)
    }
}

/// `derive` runs only if the user is created, because hashing a password is slow.
fn apply_user(
    cx: &mut ControllerContext,
    user: String,
    mechanism: Mechanism,
    derive: impl FnOnce() -> ScramCredential,
) {
    if user.len() > SCRAM_USER_BYTES_MAX {
        let message = format!("the name of an initial SCRAM user exceeds {SCRAM_USER_BYTES_MAX} bytes; skipped");
        cx.log(Level::Error, message);
        return;
    }
    let marker = SecurityChange::InitialUserApplied { user: user.clone(), mechanism };
    if cx.image().security().contains(&marker) {
        return;
    }
    let mut records = vec![MetadataRecord::Security(marker)];
    if cx.image().scram_credential(&user, mechanism).is_none() {
        cx.log(Level::Info, format!("creating the initial {} user {user:?}", mechanism.name()));
        let credential = Some(derive());
        records.push(MetadataRecord::Security(SecurityChange::Credential { user, mechanism, credential }));
    }
    cx.apply(records);
}
