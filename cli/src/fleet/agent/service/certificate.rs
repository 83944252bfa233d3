//! Inspects and replaces a host's certificate and trusted CAs, and waits until kqd uses them.

use super::prepare::replace_private;
use super::state::kqd;
use super::{Deployment, http};
use crate::agent::{AgentRequest, Link};
use crate::secrets::{AUTHORITY_FILE, KEY_STORE_FILE, Trust};
use kq_base::collections::CollectSet;
use kq_base::monitoring::health::RENEWAL_DAYS;
use kq_cli_base::failure::{Failure, Kind, TIMED_OUT};
use kq_cli_base::wait::Wait;
use kq_config::Listener;
use kq_config::security::{KeyStore, TlsSettings, TrustStore};
use rustls::client::{ResolvesClientCert, Resumption};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::sign::CertifiedKey;
use rustls::{ClientConfig, ClientConnection, SignatureScheme};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::error::Error;
use std::fs;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// Interval between handshakes while kqd still serves the old certificate.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Request: check the host's certificate against its CA. Makes no changes.
#[derive(Debug, Serialize, Deserialize)]
pub struct InspectCertificate {
    pub deployment: Deployment,
    /// The hostnames and IP addresses that it must be valid for.
    pub names: BTreeSet<String>,
}

/// The result of [`InspectCertificate`].
#[derive(Debug, Serialize, Deserialize)]
pub struct CertificateStatus {
    /// The certificates of the CAs that the host trusts, in PEM format.
    pub authority: Option<String>,
    /// The one among them that has issued the host's certificate. Empty if none has.
    pub issuer: String,
    /// Why the host needs a new certificate, if it does.
    pub problem: Option<String>,
}

impl AgentRequest for InspectCertificate {
    const NAME: &'static str = "inspect-certificate";
    type Response = CertificateStatus;

    fn handle(self, _: &mut Link) -> Result<CertificateStatus, Failure> {
        let read = |name: &str| {
            let path = store_path(&self.deployment, name);
            fs::read_to_string(&path).map_err(|error| format!("cannot read {}: {error}", path.display()))
        };
        let authority = read(AUTHORITY_FILE);
        let checked = authority.clone().and_then(|authority| check(&authority, &read(KEY_STORE_FILE)?, &self.names));
        let trust = Trust::parse(authority.as_deref().unwrap_or_default());
        let issuer = trust.issuers_of(&read(KEY_STORE_FILE).unwrap_or_default()).to_pem();
        Ok(CertificateStatus { authority: authority.ok(), issuer, problem: checked.err() })
    }
}

/// Request: replace the host's stores, which a running kqd then reloads. It holds a key, so it has no `Debug`.
#[derive(Serialize, Deserialize)]
pub(crate) struct InstallCertificate {
    pub deployment: Deployment,
    pub names: BTreeSet<String>,
    /// The CA's certificate in PEM format.
    pub authority: String,
    /// The host's key and certificate in PEM format.
    pub key_store: String,
}

impl AgentRequest for InstallCertificate {
    const NAME: &'static str = "install-certificate";
    type Response = ();

    fn handle(self, _: &mut Link) -> Result<(), Failure> {
        check(&self.authority, &self.key_store, &self.names).map_err(|why| {
            Failure::new("CERTIFICATE", "the new certificate would not work on this host")
                .because(why)
                .hint("check the clocks of both machines, the node's address, and that ca.key belongs to ca.pem")
        })?;
        write_store(&self.deployment, AUTHORITY_FILE, &self.authority)?;
        write_store(&self.deployment, KEY_STORE_FILE, &self.key_store)
    }
}

/// Request: replace the host's trust store, which a running kqd then reloads.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct InstallTrust {
    pub deployment: Deployment,
    /// The CAs' certificates in PEM format.
    pub authority: String,
}

impl AgentRequest for InstallTrust {
    const NAME: &'static str = "install-trust";
    type Response = ();

    fn handle(self, _: &mut Link) -> Result<(), Failure> {
        write_store(&self.deployment, AUTHORITY_FILE, &self.authority)
    }
}

/// Request: wait until every listener that uses the host's stores serves the certificate and trusts the CAs in them.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct AwaitCertificate {
    pub deployment: Deployment,
    pub within: Duration,
}

impl AgentRequest for AwaitCertificate {
    const NAME: &'static str = "await-certificate";
    /// The names of those listeners, or `None` if kqd is not running.
    type Response = Option<Vec<String>>;

    fn idle_timeout(&self) -> Duration {
        self.within + 6 * http::TIMEOUT
    }

    fn handle(self, _: &mut Link) -> Result<Option<Vec<String>>, Failure> {
        if kqd(&self.deployment).is_none() {
            return Ok(None);
        }
        let [keys, trusted] =
            [KEY_STORE_FILE, AUTHORITY_FILE].map(|name| store_path(&self.deployment, name).display().to_string());
        let unusable = |why: String| Failure::new("CERTIFICATE", format!("cannot use {keys}")).because(why);
        let wanted = CertificateDer::from_pem_file(&keys).map_err(|_| unusable("it holds no certificate".into()))?;
        let trust = Trust::parse(&fs::read_to_string(&trusted).unwrap_or_default());
        let client = TlsSettings {
            keystore: Some(KeyStore::File { path: keys.clone(), password: None, key_password: None }),
            truststore: Some(TrustStore::File { path: trusted, password: None }),
            // The connection is local, and the whole certificate is compared.
            verify_hostname: false,
            ..TlsSettings::default()
        };
        let config = kq_connect::tls::client_config(&client).map_err(|error| unusable(error.to_string()))?;
        let settings = http::settings(&self.deployment)?;
        let wait = Wait::every(POLL_INTERVAL).within(self.within);
        let listeners = settings.listeners.iter().chain(&settings.cluster.controller_listeners);
        let mut names = Vec::new();
        for (listener, security) in listeners.zip(&settings.security.listeners) {
            if security.tls.as_ref().is_none_or(|tls| tls.keystore != client.keystore) {
                continue;
            }
            let trust = security.tls.as_ref().filter(|tls| tls.truststore == client.truststore).map(|_| &trust);
            while let Err(why) = check_served(listener, &config, &wanted, trust) {
                if !wait.next_attempt() {
                    let message =
                        format!("{} does not serve the new certificate after {:?}", listener.name, self.within);
                    return Err(Failure { kind: Kind::TimedOut, ..Failure::new(TIMED_OUT, message) }
                        .because(why)
                        .hint("`kq logs` shows why kqd rejects a store; a new listener needs `kq cluster apply`"));
                }
            }
            names.push(listener.name.clone());
        }
        Ok(Some(names))
    }
}

fn store_path(deployment: &Deployment, name: &str) -> PathBuf {
    deployment.config().with_file_name(name)
}

/// Checks that a key store's certificate is valid for `names`, now and until it is due for renewal.
fn check(authority: &str, key_store: &str, names: &BTreeSet<String>) -> Result<(), String> {
    let verify_after = |days: u64| -> Result<(), Box<dyn Error>> {
        // The parser's error is dropped, because it may quote the key.
        let der = CertificateDer::from_pem_slice(key_store.as_bytes()).map_err(|_| "it is not in PEM format")?;
        let trusted = CertificateDer::pem_slice_iter(authority.as_bytes()).map_while(Result::ok).collect();
        let names = names.iter().map(|name| ServerName::try_from(name.as_str())).collect::<Result<Vec<_>, _>>()?;
        let time = UnixTime::since_unix_epoch(Duration::from_secs(UnixTime::now().as_secs() + days * 86_400));
        kq_connect::tls::verify_server_certificate(&der, trusted, &names, time).map_err(Into::into)
    };
    verify_after(0).map_err(|error| format!("the certificate is not valid: {error}"))?;
    verify_after(RENEWAL_DAYS).map_err(|_| format!("the certificate expires within {RENEWAL_DAYS} days"))
}

fn write_store(deployment: &Deployment, name: &str, text: &str) -> Result<(), Failure> {
    let path = store_path(deployment, name);
    replace_private(deployment, &path, text).map_err(|error| {
        Failure::new("CERTIFICATE", format!("cannot write {}", path.display()))
            .because(error)
            .hint("check the disk space, and that the cluster is deployed on this host")
    })
}

/// Records the CAs that a listener names when it asks for the client's certificate.
#[derive(Debug)]
struct RequestedIssuers {
    resolver: Arc<dyn ResolvesClientCert>,
    subjects: OnceLock<BTreeSet<Vec<u8>>>,
}

impl ResolvesClientCert for RequestedIssuers {
    fn resolve(&self, subjects: &[&[u8]], schemes: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        self.subjects.get_or_init(|| subjects.iter().map(|subject| subject.to_vec()).collect_set());
        self.resolver.resolve(subjects, schemes)
    }

    fn has_certs(&self) -> bool {
        self.resolver.has_certs()
    }
}

fn check_served(
    listener: &Listener,
    config: &ClientConfig,
    wanted: &[u8],
    trust: Option<&Trust>,
) -> Result<(), Box<dyn Error>> {
    let mut config = config.clone();
    let issuers = Arc::new(RequestedIssuers { resolver: config.client_auth_cert_resolver, subjects: OnceLock::new() });
    config.client_auth_cert_resolver = issuers.clone();
    config.resumption = Resumption::disabled();
    let mut stream = http::connect(http::local(&listener.host), listener.port).ok_or("it accepts no connection")?;
    stream.set_read_timeout(Some(http::TIMEOUT))?;
    let mut session = ClientConnection::new(Arc::new(config), ServerName::try_from("localhost")?)?;
    while session.is_handshaking() {
        session.complete_io(&mut stream)?;
    }
    session.send_close_notify();
    session.write_tls(&mut stream)?;
    if issuers.subjects.get().zip(trust).is_some_and(|(subjects, trust)| *subjects != trust.subjects()) {
        return Err("it trusts other CAs".into());
    }
    match session.peer_certificates() {
        Some([served, ..]) if served[..] == *wanted => Ok(()),
        _ => Err("it serves another certificate".into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::secrets::Secrets;

    #[test]
    fn a_certificate_is_checked_for_its_issuer_names_and_expiry() {
        let dir = tempfile::tempdir().unwrap();
        let [own, other] = ["own", "other"].map(|name| {
            let secrets = Secrets(dir.path().join(name));
            secrets.create(name).unwrap();
            secrets.authority().unwrap()
        });
        let names = BTreeSet::from(["kq1", "10.0.0.1", "::1"].map(String::from));
        let [valid, expiring] = [60, 29].map(|days| own.issue(&names, days).unwrap());
        assert_eq!(check(&own.certificate, valid.expose(), &names), Ok(()));
        for (authority, key_store, name, problem) in [
            (&other, valid.expose(), "kq1", "UnknownIssuer"),
            (&own, valid.expose(), "kq2", "not valid for name"),
            (&own, expiring.expose(), "kq1", "expires within 30 days"),
            (&own, "", "kq1", "not in PEM format"),
        ] {
            let error = check(&authority.certificate, key_store, &BTreeSet::from([name.to_owned()])).unwrap_err();
            assert!(error.contains(problem), "{error}");
        }
    }
}
