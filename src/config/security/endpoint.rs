//! Reads the options of requests to an OAuth provider's token endpoint and JWKS endpoint (KIP-768).

use super::lookup::{Lookup, Source};
use super::{Mechanism, TlsSettings, sasl, tls};
use crate::error::ConfigError;
use crate::key::declared;
use crate::values::Values;

/// How an endpoint of an OAuth provider is called. The defaults are Kafka's.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EndpointOptions {
    /// The stores that the `ssl.*` options of the JAAS entry name, for an `https:` URL. `None` if it names none.
    pub tls: Option<TlsSettings>,
    /// `sasl.login.connect.timeout.ms`, if it is positive.
    pub connect_timeout_ms: Option<u64>,
    /// `sasl.login.read.timeout.ms`, if it is positive.
    pub read_timeout_ms: Option<u64>,
    /// The delay before the first retry. It doubles after each one.
    pub retry_backoff_ms: u64,
    /// The longest delay between retries, and the time for which a login retries.
    pub retry_backoff_max_ms: u64,
    /// `sasl.oauthbearer.header.urlencode`: whether the client id and secret are form-encoded (RFC 6749, 2.3.1).
    pub urlencode_header: bool,
}

impl Default for EndpointOptions {
    fn default() -> EndpointOptions {
        EndpointOptions {
            tls: None,
            connect_timeout_ms: None,
            read_timeout_ms: None,
            retry_backoff_ms: 100,
            retry_backoff_max_ms: 10_000,
            urlencode_header: false,
        }
    }
}

/// The options for the token endpoint of a client, or of a node that logs in to the listener of `lookup`.
pub(super) fn token_options(lookup: &Lookup<'_>) -> Result<EndpointOptions, ConfigError> {
    let lookup = lookup.for_mechanism(Mechanism::OAuthBearer);
    // In Java, 0 means no limit. kq always has one.
    let timeout = |name: &str| -> Result<Option<u64>, ConfigError> {
        let configured = lookup.optional(name).map(|_| lookup.number::<u64>(name)).transpose()?;
        Ok(configured.filter(|ms| *ms > 0))
    };
    Ok(EndpointOptions {
        tls: stores(&lookup, sasl::TOKEN_URL)?,
        connect_timeout_ms: timeout(declared!(Broker, "sasl.login.connect.timeout.ms"))?,
        read_timeout_ms: timeout(declared!(Broker, "sasl.login.read.timeout.ms"))?,
        retry_backoff_ms: lookup.number(declared!(Broker, "sasl.login.retry.backoff.ms"))?,
        retry_backoff_max_ms: lookup.number(declared!(Broker, "sasl.login.retry.backoff.max.ms"))?,
        urlencode_header: lookup.boolean(declared!(Broker, "sasl.oauthbearer.header.urlencode"))?,
    })
}

/// The options for the JWKS endpoint of the listener of `lookup`.
pub(super) fn jwks_options(lookup: &Lookup<'_>) -> Result<EndpointOptions, ConfigError> {
    let lookup = lookup.for_mechanism(Mechanism::OAuthBearer);
    Ok(EndpointOptions {
        tls: stores(&lookup, sasl::JWKS_URL)?,
        retry_backoff_ms: lookup.number(declared!(Broker, "sasl.oauthbearer.jwks.endpoint.retry.backoff.ms"))?,
        retry_backoff_max_ms: lookup
            .number(declared!(Broker, "sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms"))?,
        ..EndpointOptions::default()
    })
}

/// As in Kafka, only the stores among the `ssl.*` options apply, so the provider's hostname is always verified.
fn stores(lookup: &Lookup<'_>, url_setting: &str) -> Result<Option<TlsSettings>, ConfigError> {
    if !lookup.text(url_setting).to_ascii_lowercase().starts_with("https:") {
        return Ok(None);
    }
    let Some(module) = sasl::oauth_module(lookup)? else { return Ok(None) };
    let mut values = Values::default();
    for (name, value) in &module.options {
        if name.starts_with("ssl.key") || name.starts_with("ssl.truststore.") {
            values.insert(name.as_str(), value.expose());
        }
    }
    let source = Source::new(&values);
    let settings = tls::client(&source.lookup()).map_err(|error| ConfigError {
        name: Some(lookup.specific_key(sasl::JAAS_CONFIG)),
        message: format!("In the JAAS options of OAuthBearerLoginModule: {}", error.message),
        ..error
    })?;
    Ok((settings.keystore.is_some() || settings.truststore.is_some()).then_some(settings))
}
