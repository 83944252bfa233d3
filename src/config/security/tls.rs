//! Reads the `ssl.*` settings of a listener, a client or the ZooKeeper connection.

use super::lookup::Lookup;
use super::{ClientAuth, KeyStore, Secret, TlsSettings, TrustStore, classes};
use crate::error::ConfigError;
use crate::key::declared;
use crate::listener::{Listener, SecurityProtocol};
use crate::setting::list;

const KEY: &str = declared!(Broker, "ssl.keystore.key");
const CHAIN: &str = declared!(Broker, "ssl.keystore.certificate.chain");
const CERTIFICATES: &str = declared!(Broker, "ssl.truststore.certificates");
const STORE_TYPES: [&str; 3] = ["JKS", "PKCS12", "PEM"];
/// The length of a base64 line in PEM (RFC 7468).
const PEM_LINE_CHARS: usize = 64;

/// The settings for the accepting side of a connection.
pub(super) fn server(lookup: &Lookup<'_>, listener: &Listener) -> Result<TlsSettings, ConfigError> {
    let settings = client(lookup)?;
    if settings.keystore.is_none() {
        let message = format!("Listener {} uses {} and has no keystore", listener.name, listener.protocol.name());
        return Err(lookup.missing(message).hint(format!("set ssl.keystore.location, or {KEY} and {CHAIN}")));
    }
    // SASL_SSL ignores the plain name (KIP-684).
    let name = declared!(Broker, "ssl.client.auth");
    let mode = if listener.protocol == SecurityProtocol::Ssl { lookup.optional(name) } else { lookup.specific(name) };
    let client_auth = match mode.unwrap_or("none").to_ascii_lowercase().as_str() {
        "none" => ClientAuth::None,
        "requested" => ClientAuth::Requested,
        "required" => ClientAuth::Required,
        _ => return Err(lookup.invalid(name, "String must be one of: required, requested, none")),
    };
    Ok(TlsSettings {
        client_auth,
        allow_dn_changes: lookup.boolean(declared!(Broker, "ssl.allow.dn.changes"))?,
        allow_san_changes: lookup.boolean(declared!(Broker, "ssl.allow.san.changes"))?,
        ..settings
    })
}

/// The settings for the connecting side.
pub(super) fn client(lookup: &Lookup<'_>) -> Result<TlsSettings, ConfigError> {
    classes::check(lookup, classes::TLS)?;
    let mut settings = TlsSettings::default();
    let name = declared!(Broker, "ssl.enabled.protocols");
    if let Some(enabled) = lookup.optional(name) {
        settings.protocols.retain(|supported| list(enabled).any(|item| item == supported.as_str()));
        if settings.protocols.is_empty() {
            return Err(lookup.invalid(name, "kq supports only TLSv1.2 and TLSv1.3"));
        }
    }
    let name = declared!(Broker, "ssl.endpoint.identification.algorithm");
    let verify_hostname = match lookup.text(name).to_ascii_lowercase().as_str() {
        "https" => true,
        // librdkafka writes `none`.
        "" | "none" => false,
        _ => return Err(lookup.invalid(name, "Expected https, or an empty value to skip hostname verification")),
    };
    let suites = list(lookup.text(declared!(Broker, "ssl.cipher.suites"))).filter(|suite| !suite.is_empty());
    Ok(TlsSettings {
        keystore: keystore(lookup)?,
        truststore: truststore(lookup)?,
        cipher_suites: suites.map(str::to_owned).collect(),
        verify_hostname,
        ..settings
    })
}

fn keystore(lookup: &Lookup<'_>) -> Result<Option<KeyStore>, ConfigError> {
    let location = declared!(Broker, "ssl.keystore.location");
    let store_password = declared!(Broker, "ssl.keystore.password");
    let key = pem(lookup, KEY)?;
    let chain = pem(lookup, CHAIN)?;
    let is_pem = is_pem_type(lookup, declared!(Broker, "ssl.keystore.type"))? || key.is_some();
    let mut password = lookup.secret(store_password);
    let mut key_password = lookup.secret(declared!(Broker, "ssl.key.password"));
    if is_pem && lookup.is_for_zookeeper() {
        // ZooKeeper has one password setting, which it uses for the key of a PEM file.
        key_password = password.take();
    } else if is_pem && password.is_some() {
        let error = lookup.invalid(store_password, "A PEM keystore has no password");
        return Err(error.hint("use ssl.key.password for an encrypted key"));
    }
    match (lookup.optional(location), key, chain) {
        (None, None, None) => Ok(None),
        (Some(path), None, None) => Ok(Some(KeyStore::File { path: path.to_owned(), password, key_password })),
        (None, Some(key), Some(chain)) => Ok(Some(KeyStore::Pem { key: Secret::new(key), chain, key_password })),
        (Some(_), _, _) => Err(lookup.invalid(location, format!("It cannot be combined with {KEY} or {CHAIN}"))),
        (None, Some(_), None) => Err(lookup.invalid(KEY, format!("{CHAIN} must be set as well"))),
        (None, None, Some(_)) => Err(lookup.invalid(CHAIN, format!("{KEY} must be set as well"))),
    }
}

fn truststore(lookup: &Lookup<'_>) -> Result<Option<TrustStore>, ConfigError> {
    let location = declared!(Broker, "ssl.truststore.location");
    let store_password = declared!(Broker, "ssl.truststore.password");
    let certificates = pem(lookup, CERTIFICATES)?;
    let is_pem = is_pem_type(lookup, declared!(Broker, "ssl.truststore.type"))? || certificates.is_some();
    let password = lookup.secret(store_password).filter(|_| !(is_pem && lookup.is_for_zookeeper()));
    if is_pem && password.is_some() {
        return Err(lookup.invalid(store_password, "A PEM truststore has no password").hint("remove the line"));
    }
    match (lookup.optional(location), certificates) {
        (Some(_), Some(_)) => Err(lookup.invalid(location, format!("It cannot be combined with {CERTIFICATES}"))),
        (Some(path), None) => Ok(Some(TrustStore::File { path: path.to_owned(), password })),
        (None, certificates) => Ok(certificates.map(TrustStore::Pem)),
    }
}

/// Checks a store type, and returns whether it is PEM.
fn is_pem_type(lookup: &Lookup<'_>, name: &str) -> Result<bool, ConfigError> {
    let configured = lookup.optional(name).unwrap_or(STORE_TYPES[0]);
    if !STORE_TYPES.iter().any(|known| known.eq_ignore_ascii_case(configured)) {
        let error = lookup.invalid(name, "kq reads JKS, PKCS12 and PEM stores");
        return Err(error.hint("convert the store with keytool -importkeystore -deststoretype PKCS12"));
    }
    Ok(configured.eq_ignore_ascii_case("PEM"))
}

fn pem(lookup: &Lookup<'_>, name: &str) -> Result<Option<String>, ConfigError> {
    let Some(text) = lookup.optional(name) else { return Ok(None) };
    restore_line_breaks(text).map(Some).ok_or_else(|| {
        let error = lookup.invalid(name, "Expected PEM text, from -----BEGIN to -----END");
        error.hint("in a properties file, end each line but the last with a backslash")
    })
}

/// Rewrites PEM text in its strict form. A properties file joins continued lines, and Kafka accepts the result.
/// Fails if a certificate's first line is damaged, because that certificate would be lost.
fn restore_line_breaks(text: &str) -> Option<String> {
    let text = text.replace(char::is_whitespace, " ");
    let mut rest = text.as_str();
    let mut pem = String::new();
    while let Some((_, block)) = rest.split_once("-----BEGIN ") {
        let (label, block) = block.split_once("-----")?;
        let footer = format!("-----END {label}-----");
        let (body, after) = block.split_once(footer.as_str())?;
        let body: Vec<char> = body.chars().filter(|c| !c.is_whitespace()).collect();
        pem.extend(["-----BEGIN ", label, "-----\n"]);
        for line in body.chunks(PEM_LINE_CHARS) {
            pem.extend(line);
            pem.push('\n');
        }
        pem.extend([footer.as_str(), "\n"]);
        rest = after;
    }
    let count = |text: &str| text.matches("BEGIN CERTIFICATE").count();
    (!pem.is_empty() && count(&pem) == count(&text)).then_some(pem)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_inline_certificate_is_lost() {
        let one = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
        assert_eq!(restore_line_breaks(&format!("{one}{}", one.replace(' ', "\u{a0}"))), Some(one.repeat(2)));
        assert_eq!(restore_line_breaks(&format!("{one}{}", &one[1..])), None);
    }
}
