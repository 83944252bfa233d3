//! Reads the security settings of a `client.properties`, by the names of the Java client or of librdkafka.

use super::lookup::{Lookup, Source};
use super::sasl::{self, JAAS_CONFIG};
use super::{
    ClientSecurity, Credentials, EndpointOptions, KerberosLogin, KeyStore, Mechanism, TlsSettings, ZooKeeperSecurity,
    endpoint, tls, zookeeper,
};
use crate::error::ConfigError;
use crate::jaas;
use crate::key::declared;
use crate::listener::SecurityProtocol;
use crate::parse::Entry;
use crate::provider::Environment;
use crate::setting::list;
use crate::values::Values;
use std::path::Path;

const PROTOCOL: &str = declared!(Client, "security.protocol");
const MECHANISM: &str = declared!(Client, "sasl.mechanism");
const USERNAME: &str = declared!(Client, "sasl.username");

/// librdkafka's names, each with the Java client's name for the same setting.
const ALIASES: [(&str, &str); 7] = [
    (declared!(Client, "sasl.mechanisms"), MECHANISM),
    (
        declared!(Client, "sasl.oauthbearer.client.id"),
        declared!(Client, "sasl.oauthbearer.client.credentials.client.id"),
    ),
    (
        declared!(Client, "sasl.oauthbearer.client.secret"),
        declared!(Client, "sasl.oauthbearer.client.credentials.client.secret"),
    ),
    (declared!(Client, "ssl.ca.location"), declared!(Client, "ssl.truststore.location")),
    (declared!(Client, "ssl.ca.pem"), declared!(Client, "ssl.truststore.certificates")),
    (declared!(Client, "ssl.certificate.pem"), declared!(Client, "ssl.keystore.certificate.chain")),
    (declared!(Client, "ssl.key.pem"), declared!(Client, "ssl.keystore.key")),
];

impl ClientSecurity {
    /// Reads a client's settings, where later entries win. Settings that `security.protocol` does not need are ignored.
    ///
    /// # Errors
    /// Fails on an invalid, missing or unsupported setting. The error never contains a secret.
    pub fn from_entries(entries: &[Entry]) -> Result<ClientSecurity, ConfigError> {
        read(entries, client)
    }

    /// Like [`ClientSecurity::from_entries`]. If SASL is used and the entries have no JAAS configuration, it comes from
    /// the `KafkaClient` section of the file that `KAFKA_OPTS` names, as with Kafka's scripts.
    ///
    /// # Errors
    /// Also fails if that file cannot be read.
    pub fn from_entries_in(entries: &[Entry], environment: &impl Environment) -> Result<ClientSecurity, ConfigError> {
        ClientSecurity::with_token_options(entries, environment).map(|(security, _)| security)
    }

    /// Like [`ClientSecurity::from_entries_in`], and also returns the options for the OAuth token endpoint.
    ///
    /// # Errors
    /// The same.
    pub fn with_token_options(
        entries: &[Entry],
        environment: &impl Environment,
    ) -> Result<(ClientSecurity, EndpointOptions), ConfigError> {
        let value = |name: &str| entries.iter().rfind(|entry| entry.key == name).map_or("", |entry| entry.value.trim());
        let has_sasl = SecurityProtocol::from_name(value(PROTOCOL)).is_some_and(SecurityProtocol::has_sasl);
        if has_sasl && value(JAAS_CONFIG).is_empty() && value(USERNAME).is_empty() {
            return read(&with_jaas_file(entries, environment)?, client_and_options);
        }
        read(&with_java_properties(entries, environment, &[jaas::KRB5_CONF]), client_and_options)
    }
}

impl ZooKeeperSecurity {
    /// Reads the `zookeeper.*` settings of a tool, and the `Client` section of the JAAS file that `KAFKA_OPTS` names.
    ///
    /// # Errors
    /// Fails on an invalid or unsupported setting, or if the file cannot be read.
    pub fn from_entries_in(
        entries: &[Entry],
        environment: &impl Environment,
    ) -> Result<ZooKeeperSecurity, ConfigError> {
        read(&with_jaas_file(entries, environment)?, zookeeper::read)
    }
}

impl KerberosLogin {
    /// The Kerberos login that goes with [`ZooKeeperSecurity::from_entries_in`], if the JAAS file has one.
    ///
    /// # Errors
    /// The same.
    pub fn for_zookeeper(
        entries: &[Entry],
        environment: &impl Environment,
    ) -> Result<Option<KerberosLogin>, ConfigError> {
        read(&with_jaas_file(entries, environment)?, zookeeper::kerberos_login)
    }
}

/// Adds these system properties from `KAFKA_OPTS`. The entries take precedence.
fn with_java_properties(entries: &[Entry], environment: &impl Environment, names: &[&str]) -> Vec<Entry> {
    let options = environment.variable(jaas::JAVA_OPTIONS).unwrap_or_default();
    let entry = |name: &str| {
        Some(Entry { line: 0, key: name.to_owned(), value: jaas::java_property(&options, name)?.to_owned() })
    };
    names.iter().copied().filter_map(entry).chain(entries.iter().cloned()).collect()
}

fn with_jaas_file(entries: &[Entry], environment: &impl Environment) -> Result<Vec<Entry>, ConfigError> {
    let names = [jaas::FILE, jaas::KRB5_CONF, zookeeper::SERVICE_NAME, zookeeper::SERVER_PRINCIPAL];
    let mut all = with_java_properties(entries, environment, &names);
    jaas::load_file(&mut all, environment, Path::new("")).map_err(|error| ConfigError { line: None, ..error })?;
    Ok(all)
}

fn java_name(name: &str) -> &str {
    ALIASES.iter().find(|(alias, _)| *alias == name).map_or(name, |(_, java)| *java)
}

/// Runs `parse` on the entries, and adds the line to its error.
fn read<T>(entries: &[Entry], parse: fn(&Lookup<'_>) -> Result<T, ConfigError>) -> Result<T, ConfigError> {
    let mut values = Values::default();
    for entry in entries {
        // With `probe`, librdkafka looks for the certificates of the operating system.
        let is_probe = entry.key == declared!(Client, "ssl.ca.location") && entry.value.trim() == "probe";
        values.insert(java_name(&entry.key), if is_probe { "" } else { entry.value.as_str() });
    }
    let source = Source::new(&values);
    let lookup = source.lookup();
    parse(&lookup).map_err(|error| {
        let cause = entries.iter().rfind(|entry| error.name.as_deref() == Some(java_name(&entry.key)));
        ConfigError { line: cause.map(|entry| entry.line).filter(|line| *line > 0), ..error }
    })
}

fn client(lookup: &Lookup<'_>) -> Result<ClientSecurity, ConfigError> {
    let name = lookup.optional(PROTOCOL).unwrap_or("PLAINTEXT");
    let protocol = SecurityProtocol::from_name(name).ok_or_else(|| {
        ConfigError::invalid(PROTOCOL, name, "String must be one of: PLAINTEXT, SSL, SASL_PLAINTEXT, SASL_SSL")
    })?;
    Ok(ClientSecurity {
        tls: protocol.has_tls().then(|| tls_settings(lookup)).transpose()?,
        sasl: protocol.has_sasl().then(|| credentials(lookup)).transpose()?,
    })
}

fn client_and_options(lookup: &Lookup<'_>) -> Result<(ClientSecurity, EndpointOptions), ConfigError> {
    let security = client(lookup)?;
    let is_oauth = matches!(security.sasl, Some(Credentials::OAuth(_)));
    let mut options = if is_oauth { endpoint::token_options(lookup)? } else { EndpointOptions::default() };
    // Retries end with the command's time limit.
    if let Ok(limit_ms) = lookup.number::<u64>(declared!(Client, "default.api.timeout.ms")) {
        options.retry_backoff_max_ms = options.retry_backoff_max_ms.min(limit_ms);
    }
    Ok((security, options))
}

fn tls_settings(lookup: &Lookup<'_>) -> Result<TlsSettings, ConfigError> {
    let key = declared!(Client, "ssl.key.location");
    let chain = declared!(Client, "ssl.certificate.location");
    let revoked = "ssl.crl.location";
    if let Some(path) = lookup.optional(revoked) {
        return Err(ConfigError::invalid(revoked, path, "kq does not check certificate revocation"));
    }
    let settings = tls::client(lookup)?;
    match (lookup.optional(key), lookup.optional(chain)) {
        (None, None) => Ok(settings),
        (Some(key_path), Some(chain_path)) if settings.keystore.is_none() => {
            let key_path = key_path.to_owned();
            let chain_path = chain_path.to_owned();
            let keystore = KeyStore::PemFiles {
                key_path,
                chain_path,
                key_password: lookup.secret(declared!(Client, "ssl.key.password")),
            };
            Ok(TlsSettings { keystore: Some(keystore), ..settings })
        }
        _ => Err(lookup.missing(format!("{key} and {chain} must be set together, and without another keystore"))),
    }
}

fn credentials(lookup: &Lookup<'_>) -> Result<Credentials, ConfigError> {
    let mechanism = sasl::mechanism(lookup, MECHANISM, lookup.optional(MECHANISM).unwrap_or("GSSAPI"))?;
    if let Some(username) = lookup.optional(USERNAME).filter(|_| mechanism == Mechanism::Plain || mechanism.is_scram())
    {
        let password = lookup.secret(declared!(Client, "sasl.password"));
        let password = password.ok_or_else(|| lookup.missing(format!("{USERNAME} is set and sasl.password is not")))?;
        return Ok(Credentials::Password { mechanism, username: username.to_owned(), password });
    }
    let mut credentials = sasl::credentials(lookup, mechanism)?;
    if let Credentials::OAuth(client) = &mut credentials {
        let name = declared!(Client, "sasl.oauthbearer.extensions");
        for pair in list(lookup.text(name)) {
            let (key, value) = pair.split_once('=').ok_or_else(|| lookup.invalid(name, "Expected key=value pairs"))?;
            client.extensions.push((key.to_owned(), value.to_owned()));
        }
    }
    Ok(credentials)
}
