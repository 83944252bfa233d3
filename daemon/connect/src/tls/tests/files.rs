//! Certificates and stores for the TLS tests, which `tests/unit/certificates/stores.rs` uses too.

use super::{load_identity, load_trusted, subject};
use kq_config::BrokerSettings;
use kq_config::security::{ClientAuth, KeyStore, ListenerSecurity, Secret, TlsSettings, TrustStore};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use std::process::Command;

/// A generated certificate, which can also issue others.
pub(crate) struct Certificate {
    pub pem: String,
    pub issuer: Issuer<'static, KeyPair>,
}

pub(crate) struct Dir(tempfile::TempDir);

pub(crate) fn params(common_name: &str, hosts: &[&str]) -> CertificateParams {
    let mut params = CertificateParams::new(hosts.iter().map(|host| host.to_string()).collect::<Vec<_>>()).unwrap();
    params.distinguished_name.push(DnType::CommonName, common_name);
    params
}

pub(crate) fn issue(params: CertificateParams, by: Option<&Certificate>) -> Certificate {
    let key = KeyPair::generate().unwrap();
    let certificate = match by {
        Some(ca) => params.signed_by(&key, &ca.issuer),
        None => params.self_signed(&key),
    };
    Certificate { pem: certificate.unwrap().pem(), issuer: Issuer::new(params, key) }
}

pub(crate) fn new_ca(name: &str) -> Certificate {
    let mut params = params(name, &[]);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    issue(params, None)
}

/// Settings for mutual TLS with inline stores.
pub(crate) fn inline(own: Option<&Certificate>, trusted: &Certificate) -> TlsSettings {
    let keystore = own.map(|own| KeyStore::Pem {
        key: Secret::new(own.issuer.key().serialize_pem()),
        chain: own.pem.clone(),
        key_password: None,
    });
    let truststore = Some(TrustStore::Pem(trusted.pem.clone()));
    TlsSettings { keystore, truststore, client_auth: ClientAuth::Required, ..TlsSettings::default() }
}

/// A node whose only listener is its inter-broker listener.
pub(crate) fn node(listener: TlsSettings, client: Option<TlsSettings>) -> BrokerSettings {
    let mut settings = BrokerSettings::default();
    settings.cluster.roles.controller = false;
    settings.security.listeners = vec![ListenerSecurity { tls: Some(listener), ..ListenerSecurity::default() }];
    settings.security.inter_broker.tls = client;
    settings
}

#[track_caller]
pub(crate) fn assert_has(text: &str, part: &str) {
    assert!(text.contains(part), "{part:?} is missing in {text:?}");
}

impl Dir {
    pub(crate) fn new() -> Dir {
        Dir(tempfile::tempdir().unwrap())
    }

    pub(crate) fn path(&self, name: &str) -> String {
        self.0.path().join(name).display().to_string()
    }

    pub(crate) fn run(&self, script: &str) {
        let output = Command::new("sh").args(["-ec", script]).current_dir(self.0.path()).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    }

    pub(crate) fn write(&self, name: &str, own: &Certificate) {
        std::fs::write(self.path(name), own.issuer.key().serialize_pem() + own.pem.as_str()).unwrap();
    }

    pub(crate) fn keystore(&self, name: &str, password: Option<&str>, key_password: Option<&str>) -> KeyStore {
        let password = password.map(Secret::new);
        let key_password = key_password.map(Secret::new);
        KeyStore::File { path: self.path(name), password, key_password }
    }

    pub(crate) fn truststore(&self, name: &str, password: Option<&str>) -> TrustStore {
        TrustStore::File { path: self.path(name), password: password.map(Secret::new) }
    }

    /// The subjects of a key store's chain, or the error.
    pub(crate) fn chain(&self, name: &str, password: Option<&str>, key_password: Option<&str>) -> String {
        match load_identity(&self.keystore(name, password, key_password)) {
            Ok((chain, _)) => chain.iter().map(|der| subject(der).unwrap()).collect::<Vec<_>>().join(" "),
            Err(error) => error.to_string(),
        }
    }

    /// The subjects in a trust store, or the error.
    pub(crate) fn trusted(&self, name: &str, password: Option<&str>) -> String {
        match load_trusted(Some(&self.truststore(name, password))) {
            Ok(trusted) => trusted.iter().map(|der| subject(der).unwrap()).collect::<Vec<_>>().join(" "),
            Err(error) => error.to_string(),
        }
    }
}
