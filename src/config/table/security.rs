//! Broker settings for TLS and authorization.

use super::ignore_reasons::SECURITY;
use crate::config::setting::{Kind, Rule, Setting};

/// Sorted by name.
#[rustfmt::skip] // one row per line
pub(super) const ROWS: &[Setting] = &[
    Setting::new("authorizer.class.name", Kind::String, Some(""), Rule::Any, "Authorizer class. It must be empty, because kq does not support ACLs yet."),
    Setting::new("connection.failed.authentication.delay.ms", Kind::Int, Some("100"), Rule::AtLeast(0), "Delay before responding to a failed authentication.").ignored(SECURITY),
    Setting::new("connections.max.reauth.ms", Kind::Long, Some("0"), Rule::Any, "Time after which a client must authenticate again.").ignored(SECURITY),
    Setting::new("delegation.token.expiry.check.interval.ms", Kind::Long, Some("3600000"), Rule::AtLeast(1), "How often expired delegation tokens are removed.").ignored(SECURITY),
    Setting::new("delegation.token.expiry.time.ms", Kind::Long, Some("86400000"), Rule::AtLeast(1), "Time within which a delegation token must be renewed.").ignored(SECURITY),
    Setting::new("delegation.token.max.lifetime.ms", Kind::Long, Some("604800000"), Rule::AtLeast(1), "Maximum lifetime of a delegation token, including renewals.").ignored(SECURITY),
    Setting::new("delegation.token.secret.key", Kind::Password, None, Rule::Any, "Secret key for signing delegation tokens.").ignored(SECURITY),
    Setting::new("principal.builder.class", Kind::Class, Some("org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder"), Rule::Any, "Class that derives a principal from an authenticated connection.").per_broker().ignored(SECURITY),
    Setting::new("security.inter.broker.protocol", Kind::String, Some("PLAINTEXT"), Rule::OneOf(&["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"]), "Security protocol for connections between brokers.").ignored(SECURITY),
    Setting::new("security.providers", Kind::String, None, Rule::Any, "Additional Java security providers.").ignored(SECURITY),
    Setting::new("ssl.allow.dn.changes", Kind::Boolean, Some("false"), Rule::Any, "Whether a dynamically updated certificate may have a different distinguished name.").ignored(SECURITY),
    Setting::new("ssl.allow.san.changes", Kind::Boolean, Some("false"), Rule::Any, "Whether a dynamically updated certificate may have different subject alternative names.").ignored(SECURITY),
    Setting::new("ssl.cipher.suites", Kind::List, Some(""), Rule::Any, "Enabled TLS cipher suites.").per_broker().ignored(SECURITY),
    Setting::new("ssl.client.auth", Kind::String, Some("none"), Rule::OneOf(&["required", "requested", "none"]), "Whether clients must present a certificate.").per_broker().ignored(SECURITY),
    Setting::new("ssl.enabled.protocols", Kind::List, Some("TLSv1.2,TLSv1.3"), Rule::Any, "Enabled TLS versions.").per_broker().ignored(SECURITY),
    Setting::new("ssl.endpoint.identification.algorithm", Kind::String, Some("https"), Rule::Any, "Algorithm for verifying the server's hostname.").per_broker().ignored(SECURITY),
    Setting::new("ssl.engine.factory.class", Kind::Class, None, Rule::Any, "Factory class for TLS engines.").per_broker().ignored(SECURITY),
    Setting::new("ssl.key.password", Kind::Password, None, Rule::Any, "Password of the private key.").per_broker().ignored(SECURITY),
    Setting::new("ssl.keymanager.algorithm", Kind::String, Some("SunX509"), Rule::Any, "Algorithm of the key manager.").per_broker().ignored(SECURITY),
    Setting::new("ssl.keystore.certificate.chain", Kind::Password, None, Rule::Any, "Certificate chain in PEM format.").per_broker().ignored(SECURITY),
    Setting::new("ssl.keystore.key", Kind::Password, None, Rule::Any, "Private key in PEM format.").per_broker().ignored(SECURITY),
    Setting::new("ssl.keystore.location", Kind::String, None, Rule::Any, "Path of the keystore file.").per_broker().ignored(SECURITY),
    Setting::new("ssl.keystore.password", Kind::Password, None, Rule::Any, "Password of the keystore file.").per_broker().ignored(SECURITY),
    Setting::new("ssl.keystore.type", Kind::String, Some("JKS"), Rule::Any, "Format of the keystore file.").per_broker().ignored(SECURITY),
    Setting::new("ssl.principal.mapping.rules", Kind::String, Some("DEFAULT"), Rule::Any, "Rules that map a certificate's distinguished name to a user name.").ignored(SECURITY),
    Setting::new("ssl.protocol", Kind::String, Some("TLSv1.3"), Rule::Any, "Preferred TLS version.").per_broker().ignored(SECURITY),
    Setting::new("ssl.provider", Kind::String, None, Rule::Any, "Java security provider for TLS.").per_broker().ignored(SECURITY),
    Setting::new("ssl.secure.random.implementation", Kind::String, None, Rule::Any, "Random number generator for TLS.").per_broker().ignored(SECURITY),
    Setting::new("ssl.trustmanager.algorithm", Kind::String, Some("PKIX"), Rule::Any, "Algorithm of the trust manager.").per_broker().ignored(SECURITY),
    Setting::new("ssl.truststore.certificates", Kind::Password, None, Rule::Any, "Trusted certificates in PEM format.").per_broker().ignored(SECURITY),
    Setting::new("ssl.truststore.location", Kind::String, None, Rule::Any, "Path of the truststore file.").per_broker().ignored(SECURITY),
    Setting::new("ssl.truststore.password", Kind::Password, None, Rule::Any, "Password of the truststore file.").per_broker().ignored(SECURITY),
    Setting::new("ssl.truststore.type", Kind::String, Some("JKS"), Rule::Any, "Format of the truststore file.").per_broker().ignored(SECURITY),
];
