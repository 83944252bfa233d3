//! Compares the verdicts on certificates with those of Apache Kafka, which `tests/unit/certificates/record.py` records.

use super::{assert_has, connect, inline, issue, params};
use crate::tls::rules::Role;
use crate::tls::store::{StoreFiles, Stores};
use crate::tls::trust::Trust;
use crate::tls::{config, explain, pem, webpki_client_config, webpki_roots};
use kq_config::security::{ClientAuth, KeyStore, Secret, TlsSettings, TrustStore};
use rustls::pki_types::{ServerName, UnixTime};
use rustls::sign::CertifiedKey;
use std::sync::Arc;

const VERDICTS: &str = include_str!("../../../../../tests/unit/certificates/verdicts.txt");
const FILES: &str = include_str!("../../../../../tests/unit/certificates/files.txt");

/// The shapes that only Kafka accepts, with a part of kq's reason.
const STRICTER: [(&str, &str); 8] = [
    ("leaf key: rsa1024", "CN=admin,O=kq has a weak 1024-bit RSA key"),
    ("root key: rsa1024", "has a weak 1024-bit RSA key"),
    ("root key: ed448", "has a key of the unsupported type 1.3.101.113"),
    ("signature: SHA-224", "is signed with SHA-224"),
    ("signature: SHA-1", "CN=admin,O=kq is signed with SHA-1"),
    ("signature: SHA-1 on an intermediate", "is signed with SHA-1"),
    ("root's name constraints: other", "permitted subtree violation"),
    ("trusted leaf: expired", "expired at 2021-01-01"),
];

/// A row of the recorded table, with its files in PEM.
struct Shape {
    name: &'static str,
    is_accepted_client: bool,
    is_accepted_server: bool,
    key: String,
    chain: String,
    trusted: String,
}

fn rows() -> impl Iterator<Item = &'static str> {
    VERDICTS.lines().filter(|line| !line.starts_with('#'))
}

fn shape(name: &str) -> Shape {
    rows().find(|row| row.split(" | ").next() == Some(name)).map(Shape::parse).expect(name)
}

fn concatenate(names: &str) -> String {
    let file = |name: &str| FILES.lines().find_map(|line| line.strip_prefix(name)).expect(name);
    names.split(' ').map(file).collect()
}

impl Shape {
    fn parse(row: &'static str) -> Shape {
        let columns: Vec<&'static str> = row.split(" | ").collect();
        Shape {
            name: columns[0],
            is_accepted_client: columns[1] == "accepted",
            is_accepted_server: columns[2] == "accepted",
            key: concatenate(columns[3]),
            chain: concatenate(columns[4]),
            trusted: concatenate(columns[5]),
        }
    }

    /// The reason for the refusal, or "ok".
    fn verdict(&self, role: Role) -> String {
        let chain = pem::certificates(&self.chain).unwrap();
        let trusted = pem::certificates(&self.trusted).unwrap();
        let result = Trust::new(trusted).verify(&chain[0], &chain[1..], role, UnixTime::now());
        result.map_or_else(|error| explain(&rustls::Error::from(error)), |()| "ok".to_owned())
    }

    /// Settings for mutual TLS that present this shape and have its trust store.
    fn settings(&self, protocol: &str) -> TlsSettings {
        let key = Secret::new(self.key.clone());
        let chain = self.chain.clone();
        TlsSettings {
            keystore: Some(KeyStore::Pem { key, chain, key_password: None }),
            truststore: Some(TrustStore::Pem(self.trusted.clone())),
            client_auth: ClientAuth::Required,
            verify_hostname: false,
            protocols: vec![protocol.to_owned()],
            ..TlsSettings::default()
        }
    }
}

fn stores(settings: &TlsSettings) -> Stores {
    Stores::decode(settings, &StoreFiles::read(settings).unwrap()).unwrap()
}

#[test]
fn verdicts_agree_with_kafka() {
    let mut wrong = Vec::new();
    for shape in rows().map(Shape::parse) {
        let stricter = STRICTER.iter().find(|(name, _)| *name == shape.name);
        let client = shape.verdict(Role::Client);
        let server = shape.verdict(Role::Server);
        let is_expected = match stricter {
            Some((_, reason)) => shape.is_accepted_server && client.contains(*reason) && server.contains(*reason),
            None => (client == "ok", server == "ok") == (shape.is_accepted_client, shape.is_accepted_server),
        };
        if !is_expected {
            wrong.push(format!("{}\n  as a client: {client}\n  as a server: {server}", shape.name));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert!(rows().count() >= 100);
}

#[test]
fn a_refusal_names_its_cause() {
    for (name, cause) in [
        ("root: no keyCertSign", "lacks keyCertSign in its key usage"),
        ("intermediate: no keyCertSign", "lacks keyCertSign in its key usage"),
        ("intermediate: v1", "lacks CA:TRUE"),
        ("intermediate: path length exceeded", "path length constraint exceeded"),
        ("leaf: keyEncipherment only", "lacks digitalSignature"),
        ("leaf: serverAuth only", "has the wrong extended key usage"),
        ("leaf: unknown critical extension", "unsupported critical extension 1.2.3.4.5"),
        ("leaf: not valid yet", "is not valid until 9998-01-01"),
        ("signature: MD5", "is signed with MD5"),
        ("name constraints: other common name", "has the common name admin, which the name constraints"),
        ("path: another key with the root's subject", "is not signed by a trusted CA"),
    ] {
        assert_has(&shape(name).verdict(Role::Client), cause);
    }
}

#[test]
fn handshakes_work_with_every_kind_of_leaf_and_check_both_sides() {
    let leaves = ["leaf: v1", "leaf: CA:TRUE", "leaf: critical policy", "signature: PSS with the longest salt"];
    let keys = ["leaf key: rsa", "leaf key: p384", "leaf key: p521", "leaf key: ed25519"];
    for protocol in ["TLSv1.2", "TLSv1.3"] {
        for name in leaves.into_iter().chain(keys) {
            let settings = shape(name).settings(protocol);
            assert_eq!(connect(&settings, &settings, "a"), "ok", "{name}, {protocol}");
        }
        let [plain, client_only, server_only] = ["leaf: plain", "leaf: clientAuth only", "leaf: serverAuth only"]
            .map(|name| shape(name).settings(protocol));
        assert_eq!(connect(&client_only, &server_only, "a"), "ok");
        assert_has(&connect(&server_only, &plain, "a"), "wrong extended key usage");
        assert_has(&connect(&plain, &client_only, "a"), "wrong extended key usage");
    }
}

#[test]
fn a_certificate_is_useless_without_its_key() {
    let other = issue(params("other", &[]), None);
    let other_key = Arc::clone(&stores(&inline(Some(&other), &other)).key.unwrap().key);
    for protocol in ["TLSv1.2", "TLSv1.3"] {
        let settings = shape("leaf: v1").settings(protocol);
        let owner = stores(&settings);
        let copied = CertifiedKey::new(vec![owner.certificate().unwrap().clone()], Arc::clone(&other_key));
        let impostor = Stores { key: Some(Arc::new(copied)), trusted: owner.trusted.clone() };
        assert_eq!(config::check_connection(&settings, &owner, &owner), Ok(()));
        assert!(config::check_connection(&settings, &impostor, &owner).is_err(), "{protocol}");
        assert!(config::check_connection(&settings, &owner, &impostor).is_err(), "{protocol}");
    }
}

#[test]
fn hostnames_are_checked_in_v1_certificates_and_next_to_critical_policies() {
    let verdict = |name: &str, host: &'static str| {
        let settings = TlsSettings { verify_hostname: true, ..shape(name).settings("TLSv1.3") };
        connect(&settings, &settings, host)
    };
    assert_eq!(verdict("leaf: v1", "admin"), "ok");
    assert_has(&verdict("leaf: v1", "other"), "is not valid for the hostname other");
    for host in ["a.example.com", "A.Example.com.", "::1"] {
        assert_eq!(verdict("leaf: critical policy", host), "ok", "{host}");
    }
    for host in ["admin", "example.com", "a.b.example.com", "127.0.0.1"] {
        assert_has(&verdict("leaf: critical policy", host), r#"are [DnsName("*.example.com"), IpAddress(::1)]"#);
    }
}

/// Copies of a self-signed certificate sign each other, so the number of paths through them is factorial.
#[test]
fn the_search_for_a_path_is_limited() {
    let mut copies = shape("path: self-signed");
    copies.chain = copies.chain.repeat(30);
    assert_has(&copies.verdict(Role::Client), "too many possible issuers");
}

#[test]
fn a_library_with_webpki_gets_only_issuers_and_its_refusals_are_explained() {
    for (name, count) in [("root: v1", 1), ("trusted leaf: self-signed", 1), ("root: no keyCertSign", 0)] {
        assert_eq!(webpki_roots(pem::certificates(&shape(name).trusted).unwrap()).len(), count, "{name}");
    }
    let settings = shape("leaf: v1").settings("TLSv1.3");
    let server = config::server(&settings, &stores(&settings)).unwrap();
    let result =
        config::handshake(webpki_client_config(&settings).unwrap(), server, ServerName::try_from("a").unwrap());
    assert_has(&result.unwrap_err().to_string(), "is X.509 v1");
}
