//! Reads the `delegation.token.*` settings (KIP-48).

use super::Secret;
use super::lookup::{Lookup, Source};
use crate::Values;
use crate::key::declared;
use kq_base::types::Millis;

/// The settings for delegation tokens. They need a restart.
#[derive(Clone, Debug, PartialEq)]
pub struct TokenSettings {
    /// `delegation.token.secret.key`, which must be the same on all nodes.
    pub secret_key: Secret,
    /// `delegation.token.max.lifetime.ms`.
    pub lifetime_ms_max: Millis,
    /// `delegation.token.expiry.time.ms`.
    pub renewal_ms_max: Millis,
    /// `delegation.token.expiry.check.interval.ms`.
    pub check_interval_ms: Millis,
}

impl TokenSettings {
    /// `None` without a secret key, which disables tokens.
    pub fn of(static_values: &Values) -> Option<TokenSettings> {
        TokenSettings::read(&Source::new(static_values).lookup())
    }

    /// Loading the configuration has reported any invalid number.
    pub(super) fn read(lookup: &Lookup<'_>) -> Option<TokenSettings> {
        let names =
            [declared!(Broker, "delegation.token.secret.key"), declared!(Broker, "delegation.token.master.key")];
        Some(TokenSettings {
            secret_key: names.into_iter().find_map(|name| lookup.secret(name))?,
            lifetime_ms_max: lookup.number(declared!(Broker, "delegation.token.max.lifetime.ms")).ok()?,
            renewal_ms_max: lookup.number(declared!(Broker, "delegation.token.expiry.time.ms")).ok()?,
            check_interval_ms: lookup.number(declared!(Broker, "delegation.token.expiry.check.interval.ms")).ok()?,
        })
    }
}
