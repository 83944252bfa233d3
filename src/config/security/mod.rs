//! Typed security settings: TLS, SASL, the authorizer and quota windows, for brokers and for clients.
//!
//! These types name files and URLs but never read them. The daemon and the CLI load the stores and fetch the tokens.

mod classes;
mod client;
mod delegation_token;
mod endpoint;
mod initial_users;
mod kerberos;
mod kerberos_rules;
mod lookup;
mod node;
mod principal_rules;
mod sasl;
#[cfg(test)]
mod tests;
mod tls;
mod zookeeper;

pub use delegation_token::TokenSettings;
pub use endpoint::EndpointOptions;
pub use initial_users::{ScramEntry, ScramEntryError};
pub use kerberos::{KerberosFile, KerberosListener, KerberosLogin};
pub(crate) use kerberos_rules::KerberosRules;
pub use principal_rules::PrincipalRules;

use super::listener::SecurityProtocol;
use kq_base::types::Millis;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use subtle::ConstantTimeEq;

/// A password, private key or token. It has no `Display`, its `Debug` output is `[hidden]`, and `==` takes constant
/// time for values of equal length.
#[derive(Clone)]
pub struct Secret(String);

impl Secret {
    /// Wraps a secret value.
    pub fn new(text: impl Into<String>) -> Secret {
        Secret(text.into())
    }

    /// The value itself, which must not be logged.
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl PartialEq for Secret {
    fn eq(&self, other: &Secret) -> bool {
        self.0.as_bytes().ct_eq(other.0.as_bytes()).into()
    }
}

impl Eq for Secret {}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("[hidden]")
    }
}

/// The source of a private key and its certificate chain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyStore {
    /// A JKS, PKCS12 or PEM file. The format is detected from the content.
    File {
        /// `ssl.keystore.location`.
        path: String,
        /// `ssl.keystore.password`.
        password: Option<Secret>,
        /// `ssl.key.password`.
        key_password: Option<Secret>,
    },
    /// PEM text in the configuration itself.
    Pem {
        /// `ssl.keystore.key`.
        key: Secret,
        /// `ssl.keystore.certificate.chain`.
        chain: String,
        /// `ssl.key.password`.
        key_password: Option<Secret>,
    },
    /// Separate PEM files, as librdkafka takes them. Only client configurations have this form.
    PemFiles {
        /// `ssl.key.location`.
        key_path: String,
        /// `ssl.certificate.location`.
        chain_path: String,
        /// `ssl.key.password`.
        key_password: Option<Secret>,
    },
}

/// The source of the trusted certificates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TrustStore {
    /// A JKS, PKCS12 or PEM file. The format is detected from the content.
    File {
        /// `ssl.truststore.location`.
        path: String,
        /// `ssl.truststore.password`.
        password: Option<Secret>,
    },
    /// `ssl.truststore.certificates`: PEM text in the configuration itself.
    Pem(String),
}

/// `ssl.client.auth`: whether a listener asks clients for a certificate.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ClientAuth {
    /// No certificate is requested.
    #[default]
    None,
    /// A client without a certificate is `User:ANONYMOUS`.
    Requested,
    /// The handshake fails without a certificate.
    Required,
}

/// The TLS settings of a listener or of a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsSettings {
    /// This side's key and certificate. A listener always has one.
    pub keystore: Option<KeyStore>,
    /// The trusted certificates, or `None` for those of the operating system.
    pub truststore: Option<TrustStore>,
    /// `ssl.client.auth`. Always `None` for a client.
    pub client_auth: ClientAuth,
    /// The items of `ssl.enabled.protocols` that kq supports: `TLSv1.2`, `TLSv1.3` or both.
    pub protocols: Vec<String>,
    /// `ssl.cipher.suites`, as written. Empty means all supported suites.
    pub cipher_suites: Vec<String>,
    /// Whether a client checks the server's hostname: `ssl.endpoint.identification.algorithm` is not empty.
    pub verify_hostname: bool,
    /// `ssl.allow.dn.changes`: whether a reloaded certificate may have another subject.
    pub allow_dn_changes: bool,
    /// `ssl.allow.san.changes`: whether a reloaded certificate may lose subject alternative names.
    pub allow_san_changes: bool,
}

impl Default for TlsSettings {
    fn default() -> TlsSettings {
        TlsSettings {
            keystore: None,
            truststore: None,
            client_auth: ClientAuth::None,
            protocols: vec!["TLSv1.2".to_owned(), "TLSv1.3".to_owned()],
            cipher_suites: Vec::new(),
            verify_hostname: true,
            allow_dn_changes: false,
            allow_san_changes: false,
        }
    }
}

/// A supported SASL mechanism.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mechanism {
    /// `PLAIN` (RFC 4616).
    Plain,
    /// `SCRAM-SHA-256` (RFC 7677).
    ScramSha256,
    /// `SCRAM-SHA-512`.
    ScramSha512,
    /// `OAUTHBEARER` (RFC 7628).
    OAuthBearer,
    /// `GSSAPI` (RFC 4752), which is Kerberos.
    Gssapi,
}

impl Mechanism {
    /// All mechanisms with a password or a token, which excludes GSSAPI.
    pub const ALL: [Mechanism; 4] =
        [Mechanism::Plain, Mechanism::ScramSha256, Mechanism::ScramSha512, Mechanism::OAuthBearer];

    /// The mechanism's name in settings and in SaslHandshake.
    pub fn name(self) -> &'static str {
        match self {
            Mechanism::Plain => "PLAIN",
            Mechanism::ScramSha256 => "SCRAM-SHA-256",
            Mechanism::ScramSha512 => "SCRAM-SHA-512",
            Mechanism::OAuthBearer => "OAUTHBEARER",
            Mechanism::Gssapi => "GSSAPI",
        }
    }

    /// Looks up a mechanism by its exact name, which is in upper case.
    pub fn from_name(name: &str) -> Option<Mechanism> {
        Mechanism::ALL.into_iter().chain([Mechanism::Gssapi]).find(|mechanism| mechanism.name() == name)
    }

    /// Whether this is one of the SCRAM mechanisms.
    pub fn is_scram(self) -> bool {
        matches!(self, Mechanism::ScramSha256 | Mechanism::ScramSha512)
    }
}

/// The credentials with which a client or a node logs in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Credentials {
    /// A user name and password, for PLAIN and SCRAM.
    Password {
        /// Never [`Mechanism::OAuthBearer`] or [`Mechanism::Gssapi`].
        mechanism: Mechanism,
        /// The user name.
        username: String,
        /// The password.
        password: Secret,
    },
    /// A delegation token (KIP-48).
    DelegationToken {
        /// One of the SCRAM mechanisms.
        mechanism: Mechanism,
        /// The token id.
        id: String,
        /// The token's HMAC in base64.
        hmac: Secret,
    },
    /// An OAuth client, for OAUTHBEARER.
    OAuth(OAuthClient),
    /// A keytab or a ticket cache, for GSSAPI.
    Kerberos(KerberosLogin),
}

impl Credentials {
    /// The mechanism of the login.
    pub fn mechanism(&self) -> Mechanism {
        match self {
            Credentials::Password { mechanism, .. } | Credentials::DelegationToken { mechanism, .. } => *mechanism,
            Credentials::OAuth(_) => Mechanism::OAuthBearer,
            Credentials::Kerberos(_) => Mechanism::Gssapi,
        }
    }
}

/// The settings for obtaining a token with the OAuth client credentials grant (KIP-768).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OAuthClient {
    /// `sasl.oauthbearer.token.endpoint.url`. A `file:` URL names a file that holds the token itself.
    pub token_endpoint_url: String,
    /// The client id. It may be empty with a `file:` URL.
    pub client_id: String,
    /// The client secret. It may be empty with a `file:` URL.
    pub client_secret: Secret,
    /// The scope to request.
    pub scope: Option<String>,
    /// SASL extensions to send with the token (KIP-342).
    pub extensions: Vec<(String, String)>,
}

/// The security settings of an outgoing connection. The default is PLAINTEXT.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClientSecurity {
    /// Set for SSL and SASL_SSL.
    pub tls: Option<TlsSettings>,
    /// Set for SASL_PLAINTEXT and SASL_SSL.
    pub sasl: Option<Credentials>,
}

impl ClientSecurity {
    /// The equivalent `security.protocol`.
    pub fn protocol(&self) -> SecurityProtocol {
        match (self.tls.is_some(), self.sasl.is_some()) {
            (false, false) => SecurityProtocol::Plaintext,
            (true, false) => SecurityProtocol::Ssl,
            (false, true) => SecurityProtocol::SaslPlaintext,
            (true, true) => SecurityProtocol::SaslSsl,
        }
    }
}

/// The settings for validating OAUTHBEARER tokens on a listener.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OAuthSettings {
    /// `sasl.oauthbearer.jwks.endpoint.url`: an `http:`, `https:` or `file:` URL.
    pub jwks_url: String,
    /// How that URL is called.
    pub jwks_options: EndpointOptions,
    /// `sasl.oauthbearer.jwks.endpoint.refresh.ms`.
    pub refresh_ms: Millis,
    /// `sasl.oauthbearer.expected.issuer`. `None` only with `sasl.oauthbearer.allow.unverified.issuer`.
    pub issuer: Option<String>,
    /// `sasl.oauthbearer.expected.audience`. Empty only with `sasl.oauthbearer.allow.unverified.audience`.
    pub audiences: Vec<String>,
    /// `sasl.oauthbearer.sub.claim.name`: the claim that holds the user name.
    pub sub_claim: String,
    /// `sasl.oauthbearer.clock.skew.seconds`.
    pub clock_skew_seconds: i64,
}

/// The SASL settings of a listener.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SaslSettings {
    /// `sasl.enabled.mechanisms`, in the configured order. Never empty.
    pub mechanisms: Vec<Mechanism>,
    /// The passwords of PLAIN users, from the JAAS options `user_<name>`.
    pub plain_users: BTreeMap<String, Secret>,
    /// Set if OAUTHBEARER is enabled.
    pub oauth: Option<OAuthSettings>,
    /// Set if GSSAPI is enabled.
    pub kerberos: Option<KerberosListener>,
    /// `connections.max.reauth.ms`, for the mechanisms for which it is positive (KIP-368).
    pub reauth_ms: BTreeMap<Mechanism, Millis>,
    /// `sasl.server.max.receive.size`: the size limit of a frame before authentication.
    pub max_receive_bytes: usize,
}

/// The security settings of a listener. The default is PLAINTEXT.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ListenerSecurity {
    /// Set for SSL and SASL_SSL.
    pub tls: Option<TlsSettings>,
    /// `ssl.principal.mapping.rules`. They apply to SSL listeners only.
    pub principal_rules: PrincipalRules,
    /// Set for SASL_PLAINTEXT and SASL_SSL.
    pub sasl: Option<SaslSettings>,
    /// `listener.name.<listener>.max.connection.creation.rate`, per second. It applies in addition to the broker's limit.
    pub max_connection_creation_rate: Option<i32>,
}

/// The settings of the ACL authorizer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AuthorizerSettings {
    /// `super.users`: principals such as `User:admin`, which may do everything.
    pub super_users: BTreeSet<String>,
    /// `allow.everyone.if.no.acl.found`.
    pub allow_if_no_acl: bool,
}

/// A SCRAM credential that is created once, when the cluster first starts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InitialUser {
    /// One of the SCRAM mechanisms.
    pub mechanism: Mechanism,
    /// The user name.
    pub name: String,
    /// The password.
    pub password: Secret,
    /// The iteration count, from 4096 to 16384.
    pub iterations: i32,
}

/// The security settings of the connection to ZooKeeper.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ZooKeeperSecurity {
    /// Set with `zookeeper.ssl.client.enable`.
    pub tls: Option<TlsSettings>,
    /// The user name and password for SASL DIGEST-MD5, from the `Client` section of the JAAS file.
    pub digest: Option<(String, Secret)>,
    /// `zookeeper.digest.login`: `USER:PASSWORD` for the `digest` scheme.
    pub digest_login: Option<Secret>,
    /// The Kerberos login, if the JAAS file has one.
    pub kerberos: Option<KerberosLogin>,
    /// `zookeeper.set.acl`: whether new znodes are restricted to the node's identity.
    pub set_acl: bool,
}

/// All security settings of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SecuritySettings {
    /// One for each listener, by listener index: the client listeners, then the controller listeners.
    pub listeners: Vec<ListenerSecurity>,
    /// For connections to other brokers.
    pub inter_broker: ClientSecurity,
    /// For connections to controllers. It equals `inter_broker` in ZooKeeper mode.
    pub controller: ClientSecurity,
    /// The OAuth clients of `inter_broker` and then `controller`, each with the options for its token endpoint. If both
    /// have the same client, the first entry applies.
    pub token_options: Vec<(OAuthClient, EndpointOptions)>,
    /// Set if `authorizer.class.name` is.
    pub authorizer: Option<AuthorizerSettings>,
    /// `sasl.scram.initial.users`.
    pub initial_users: Vec<InitialUser>,
    /// `connection.failed.authentication.delay.ms`.
    pub failed_authentication_delay_ms: Millis,
    /// `connection.authentication.timeout.ms`: the time that a new connection has for its TLS handshake and login.
    pub authentication_timeout_ms: Millis,
    /// `quota.window.num`.
    pub quota_window_count: i32,
    /// `quota.window.size.seconds`.
    pub quota_window_ms: Millis,
    /// `controller.quota.window.num`.
    pub controller_quota_window_count: i32,
    /// `controller.quota.window.size.seconds`.
    pub controller_quota_window_ms: Millis,
    /// `max.connection.creation.rate`, per second, for the whole broker. `i32::MAX` means no limit.
    pub max_connection_creation_rate: i32,
    /// For the connection to ZooKeeper.
    pub zookeeper: ZooKeeperSecurity,
}
