//! The TLS configuration and SASL credentials of a command's connections, and the failures that they cause.

use super::DISCONNECTED;
use kq::client::{Login, LoginError};
use kq_base::types::{ErrorCode, Millis};
use kq_cli_base::failure::{Failure, Kind};
use kq_config::excerpt;
use kq_config::security::{ClientSecurity, Credentials, EndpointOptions, OAuthClient, Secret};
use kq_config::text::suspicious_value;
use kq_connect::client::{new_login, tls_session};
use rustls::ClientConnection;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

/// Failure code for a rejected certificate or another failed TLS handshake.
pub(crate) const TLS_HANDSHAKE_FAILED: &str = "TLS_HANDSHAKE_FAILED";
/// Failure code for a listener whose security protocol is not the client's.
pub(crate) const SECURITY_PROTOCOL_MISMATCH: &str = "SECURITY_PROTOCOL_MISMATCH";

/// Connections that are opened within this time share one OAuth token.
const TOKEN_REUSE_MAX: Duration = Duration::from_secs(5);
/// The part of a session's lifetime after which it is renewed. The rest is for requests that are still queued.
const RENEWAL_PERCENT: u32 = 85;
/// Brokers refuse to re-authenticate a connection more often (KIP-368).
const RENEWAL_INTERVAL_MIN: Duration = Duration::from_secs(1);

/// Security settings whose stores have been read. The default is PLAINTEXT. Clones share the OAuth token.
#[derive(Clone, Debug, Default)]
pub struct Security {
    config: ClientSecurity,
    tls: Option<Arc<rustls::ClientConfig>>,
    token_options: Arc<EndpointOptions>,
    /// The latest token, and the time at which it was fetched.
    token: Arc<Mutex<Option<(Secret, Instant)>>>,
}

impl Security {
    /// Reads the keystore and the truststore.
    ///
    /// # Errors
    /// A usage error if one of them cannot be used.
    pub fn new(config: ClientSecurity) -> Result<Security, Failure> {
        let tls = config.tls.as_ref().map(kq_connect::tls::client_config).transpose();
        let tls = tls.map_err(|error| Failure::usage("cannot set up TLS").because(error))?;
        Ok(Security { config, tls, token_options: Arc::default(), token: Arc::default() })
    }

    /// Sets the options for the OAuth token endpoint.
    pub(crate) fn with_token_options(self, options: EndpointOptions) -> Security {
        Security { token_options: Arc::new(options), ..self }
    }

    pub fn config(&self) -> &ClientSecurity {
        &self.config
    }

    /// Returns an OAuth token for another service, such as the schema registry.
    pub fn token(&self, client: &OAuthClient) -> Result<Secret, Failure> {
        shared_token(&self.token, client, &self.token_options, TOKEN_REUSE_MAX)
    }

    pub(crate) fn token_options(&self) -> &EndpointOptions {
        &self.token_options
    }

    /// Starts the TLS session of a connection to `host`, if TLS is configured.
    pub(super) fn tls_session(&self, host: &str) -> Result<Option<ClientConnection>, Failure> {
        let Some(config) = &self.tls else { return Ok(None) };
        let failed = || unauthenticated(TLS_HANDSHAKE_FAILED, format!("cannot use TLS with {}", excerpt(host)));
        tls_session(config, host).map(Some).map_err(|error| failed().because(error))
    }

    /// Creates the SASL state of a new connection, if SASL is configured.
    pub(super) fn sasl_session(&self, client_id: &str, host: &str) -> Option<SaslSession> {
        let credentials = self.config.sasl.clone()?;
        Some(SaslSession {
            credentials,
            token_options: Arc::clone(&self.token_options),
            token: Arc::clone(&self.token),
            client_id: client_id.into(),
            host: host.into(),
            renew_at: None,
        })
    }
}

/// The SASL state of one connection.
pub struct SaslSession {
    credentials: Credentials,
    token_options: Arc<EndpointOptions>,
    token: Arc<Mutex<Option<(Secret, Instant)>>>,
    client_id: String,
    host: String,
    /// `None` before the first login, and if the session does not expire.
    renew_at: Option<Instant>,
}

impl SaslSession {
    /// Whether the connection must re-authenticate before its next request (KIP-368).
    pub fn is_due(&self, now: Instant) -> bool {
        self.renew_at.is_some_and(|renew_at| now >= renew_at)
    }

    /// Prepares a login. It may wait for the OAuth token endpoint or the KDC.
    ///
    /// # Errors
    /// If no token or ticket can be obtained.
    pub fn start(&self) -> Result<Login, Failure> {
        let secret = match &self.credentials {
            Credentials::Password { password, .. } | Credentials::DelegationToken { hmac: password, .. } => {
                password.clone()
            }
            Credentials::OAuth(client) => self.token(client)?,
            Credentials::Kerberos(login) => {
                return kq_connect::kerberos::start_login(login, &self.host, &self.client_id).map_err(|why| {
                    let message = format!("cannot get a Kerberos ticket for {}", excerpt(&self.host));
                    explained(unauthenticated("KERBEROS_TICKET", message), &why, "check the keytab and krb5.conf")
                });
            }
        };
        new_login(&self.credentials, &secret, &self.client_id)
            .map_err(|why| Failure::new("RANDOM", "the operating system provides no random numbers").because(why))
    }

    /// Records a successful login.
    pub fn succeeded(&mut self, lifetime_ms: Option<Millis>) {
        let lifetime = lifetime_ms.and_then(|ms| u64::try_from(ms).ok()).map(Duration::from_millis);
        let delay = lifetime.map(|lifetime| (lifetime / 100 * RENEWAL_PERCENT).max(RENEWAL_INTERVAL_MIN));
        self.renew_at = delay.and_then(|delay| Instant::now().checked_add(delay));
    }

    /// Explains a failed login to the broker at `address`.
    pub fn failure(&self, address: &str, error: &LoginError) -> Failure {
        let mechanism = self.credentials.mechanism().name();
        let (user, hint) = match &self.credentials {
            Credentials::Password { username, password, .. } => (
                format!(" as {}", excerpt(username)),
                suspicious_value(username)
                    .map(|why| format!("the user name {why}"))
                    .or_else(|| suspicious_value(password.expose()).map(|why| format!("the password {why}")))
                    .unwrap_or_else(|| {
                        format!("check the user name and password, and that the user has a {mechanism} credential")
                    }),
            ),
            Credentials::DelegationToken { id, .. } => (
                format!(" as token {}", excerpt(id)),
                "the token's owner can check its id, HMAC and expiry with `kq token list --show-hmac`".to_owned(),
            ),
            Credentials::OAuth(_) => (String::new(), "check the token's issuer, audience and expiry".to_owned()),
            Credentials::Kerberos(login) => (
                kq_connect::kerberos::client_principal(login).map(|name| format!(" as {name}")).unwrap_or_default(),
                "check sasl.kerberos.service.name, the hostname in the broker's principal, and its log".to_owned(),
            ),
        };
        let message = format!("cannot log in to {address}{user} with {mechanism}");
        let failure = match error {
            // The broker did not expect a re-authentication. A new connection can still log in.
            LoginError::NotASaslListener if self.renew_at.is_some() => {
                return Failure::new(DISCONNECTED, format!("{address} refused to renew the SASL session"));
            }
            LoginError::NotASaslListener => unauthenticated(SECURITY_PROTOCOL_MISMATCH, message)
                .hint("set security.protocol to PLAINTEXT or SSL, or use the port of a SASL listener"),
            LoginError::UnsupportedMechanism(_) => unauthenticated(ErrorCode::UnsupportedSaslMechanism.name(), message)
                .hint("set sasl.mechanism to a mechanism that the listener offers"),
            LoginError::Refused(_) => {
                let failure = unauthenticated(ErrorCode::SaslAuthenticationFailed.name(), message);
                return explained(failure, &error.to_string(), &hint);
            }
            LoginError::Protocol(_) => unauthenticated(ErrorCode::SaslAuthenticationFailed.name(), message)
                .hint("check the credentials and the broker's log"),
        };
        failure.because(error)
    }

    pub fn token(&self, client: &OAuthClient) -> Result<Secret, Failure> {
        // A session ends with its token at the latest, so a renewal needs a new one.
        let reuse_max = if self.renew_at.is_some() { RENEWAL_INTERVAL_MIN } else { TOKEN_REUSE_MAX };
        shared_token(&self.token, client, &self.token_options, reuse_max)
    }
}

/// Returns the latest token if it is younger than `reuse_max`, and else a new one.
fn shared_token(
    latest: &Mutex<Option<(Secret, Instant)>>,
    client: &OAuthClient,
    options: &EndpointOptions,
    reuse_max: Duration,
) -> Result<Secret, Failure> {
    let mut latest = latest.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some((token, _)) = latest.as_ref().filter(|(_, fetched_at)| fetched_at.elapsed() < reuse_max) {
        return Ok(token.clone());
    }
    let token = kq_connect::oauth::fetch_token(client, options).map_err(|error| {
        unauthenticated("OAUTH_TOKEN", "cannot get an OAuth token")
            .because(error)
            .hint("check sasl.oauthbearer.token.endpoint.url, the client id and the client secret")
    })?;
    *latest = Some((token.clone(), Instant::now()));
    Ok(token)
}

/// A failure that another attempt with the same settings would repeat (exit code 6).
pub(super) fn unauthenticated(code: &str, message: impl Into<String>) -> Failure {
    Failure { kind: Kind::Unauthenticated, ..Failure::new(code, message) }
}

/// Explains a failed TLS handshake with the broker at `address`.
pub(super) fn handshake_failure(address: &str, error: &rustls::Error) -> Failure {
    let failure = unauthenticated(TLS_HANDSHAKE_FAILED, format!("the TLS handshake with {address} failed"));
    explained(failure, &kq_connect::tls::explain(error), "check the ssl.* settings and the broker's log")
}

/// Adds a cause in kqd's form, which may end in a hint of its own.
fn explained(failure: Failure, text: &str, default_hint: &str) -> Failure {
    match text.strip_suffix(')').and_then(|text| text.rsplit_once(" (hint: ")) {
        Some((cause, hint)) => failure.because(cause).hint(hint),
        None => failure.because(text).hint(default_hint),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::connection::profile::Profiles;
    use crate::connection::{SettingSources, Settings};
    use base64::Engine;
    use base64::engine::general_purpose::STANDARD;
    use kq_config::security::Mechanism;
    use std::io::{BufRead, BufReader};
    use std::net::TcpListener;

    #[test]
    fn the_token_request_follows_the_client_settings() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("sasl.oauthbearer.token.endpoint.url=http://{}/", listener.local_addr().unwrap());
        let settings = [
            "security.protocol=SASL_PLAINTEXT",
            "sasl.mechanism=OAUTHBEARER",
            "sasl.oauthbearer.client.id=my:app",
            "sasl.oauthbearer.client.secret=a+b/c= é*~",
            "sasl.oauthbearer.header.urlencode=true",
            "sasl.login.retry.backoff.max.ms=0",
            url.as_str(),
        ];
        let args = SettingSources { settings: settings.map(str::to_owned).into(), ..SettingSources::default() };
        let settings = Settings::resolve(&args, None, &Profiles::default()).unwrap();
        assert_eq!(settings.warnings, Vec::<String>::new());
        let server = std::thread::spawn(move || {
            let mut lines = BufReader::new(listener.accept().unwrap().0).lines().map(Result::unwrap);
            lines.find_map(|line| line.strip_prefix("authorization: Basic ").map(str::to_owned))
        });
        assert!(settings.security.sasl_session("kq", "h").unwrap().start().is_err(), "the endpoint does not answer");
        let credentials = STANDARD.decode(server.join().unwrap().unwrap()).unwrap();
        assert_eq!(String::from_utf8(credentials).unwrap(), "my%3Aapp:a%2Bb%2Fc%3D+%C3%A9*%7E");
    }

    #[test]
    fn a_refused_login_points_out_a_password_in_quotes() {
        let password = Secret::new("\"p\"");
        let sasl = Some(Credentials::Password { mechanism: Mechanism::Plain, username: "u".into(), password });
        let session = Security::new(ClientSecurity { tls: None, sasl }).unwrap().sasl_session("kq", "h").unwrap();
        let failure = session.failure("h:1", &LoginError::Refused("wrong password".to_owned()));
        assert_eq!(failure.hint.as_deref(), Some("the password is in quotes, which are part of it"));
    }

    #[test]
    fn a_session_is_renewed_before_it_expires_but_at_most_once_a_second() {
        let password = Secret::new("p");
        let sasl = Some(Credentials::Password { mechanism: Mechanism::Plain, username: "u".into(), password });
        let security = Security::new(ClientSecurity { tls: None, sasl }).unwrap();
        let mut session = security.sasl_session("kq", "h").unwrap();
        for (lifetime_ms, early_ms, due_ms) in [(10_000, 8_499, 8_500), (10, 999, 1_000)] {
            let before = Instant::now();
            session.succeeded(Some(lifetime_ms));
            assert!(!session.is_due(before + Duration::from_millis(early_ms)));
            assert!(session.is_due(Instant::now() + Duration::from_millis(due_ms)));
        }
        for lifetime_ms in [None, Some(Millis::MAX)] {
            session.succeeded(lifetime_ms);
            assert!(!session.is_due(Instant::now() + Duration::from_secs(86_400)));
        }
    }
}
