//! Tests of PEM stores, certificate checks and reloads.

mod files;
mod shapes;

use super::store::{StoreFiles, Stores};
use super::{Contexts, client_config, config, load_identity, load_trusted, subject};
use files::{Certificate, Dir, assert_has, inline, issue, new_ca, node, params};
use kq_config::BrokerSettings;
use kq_config::security::{ClientAuth, TlsSettings};
use rustls::ServerConfig;
use rustls::pki_types::ServerName;
use std::sync::Arc;

/// The error of a handshake, or "ok".
fn connect(client: &TlsSettings, server: &TlsSettings, host: &'static str) -> String {
    let stores = Stores::decode(server, &StoreFiles::read(server).unwrap()).unwrap();
    let client = client_config(client).unwrap();
    let server = config::server(server, &stores).unwrap();
    let result = config::handshake(client, server, ServerName::try_from(host).unwrap());
    result.map_or_else(|error| error.to_string(), |()| "ok".to_owned())
}

/// A node that has a certificate for `host` and trusts its issuer: its settings, and the configuration of its listener.
pub(crate) fn trusting_node(host: &str) -> (BrokerSettings, Arc<ServerConfig>) {
    let ca = new_ca("ca");
    let tls = inline(Some(&issue(params("node", &[host]), Some(&ca))), &ca);
    let settings = node(tls.clone(), Some(tls));
    let contexts = Contexts::load(&settings).unwrap();
    let server = contexts.server(0).unwrap();
    (settings, server)
}

#[test]
fn ssl_cert_file_has_a_size_limit() {
    let dir = Dir::new();
    dir.run("head -c 5000000 /dev/zero > large.pem");
    let error = super::store::with_cert_file(std::path::Path::new(&dir.path("large.pem")), Vec::new()).unwrap_err();
    assert_has(&error.to_string(), "larger than the limit of 4 MiB");
}

#[test]
fn a_pem_file_is_read_however_it_was_saved() {
    let dir = Dir::new();
    let ca = new_ca("ca");
    let own = issue(params("a", &[]), Some(&ca));
    let text = format!("{}{}{}", own.issuer.key().serialize_pem(), own.pem, ca.pem);
    let utf16 = |text: &str| text.encode_utf16().flat_map(u16::to_be_bytes).collect::<Vec<u8>>();
    let little_endian = |bytes: Vec<u8>| bytes.chunks(2).flat_map(|pair| [pair[1], pair[0]]).collect::<Vec<u8>>();
    let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    let variants = [
        windows.clone().into_bytes(),
        utf16(&windows),
        little_endian(utf16(&windows)),
        little_endian(utf16(&text)),
        text.replace(' ', "\u{a0}").into_bytes(),
        text.replace('\n', "\u{200b}\n\u{3000}").into_bytes(),
        [b"# Z\xfcrich\n".as_slice(), text.as_bytes()].concat(),
    ];
    for (index, bytes) in variants.iter().enumerate() {
        std::fs::write(dir.path("store"), bytes).unwrap();
        assert_eq!([dir.chain("store", None, None), dir.trusted("store", None)], ["CN=a CN=ca"; 2], "{index}");
    }
    let typographic = ca.pem.replace("-----", "\u{2014}\u{2013}");
    for damaged in [format!("{}{}", own.pem, &ca.pem[1..]), format!("{}{typographic}", own.pem), typographic] {
        std::fs::write(dir.path("store"), damaged).unwrap();
        assert_has(&dir.trusted("store", None), "typographic or missing dashes");
    }
}

#[test]
fn handshakes_check_issuer_hostname_and_expiry() {
    let ca = new_ca("ca");
    let other_ca = new_ca("other");
    let alice = issue(params("alice", &[]), Some(&ca));
    let server = inline(Some(&issue(params("b", &["a"]), Some(&ca))), &ca);
    let client = inline(Some(&alice), &ca);
    assert_eq!(connect(&client, &server, "a"), "ok");
    assert_has(&connect(&client, &server, "b"), "is not valid for the hostname b");
    assert_eq!(connect(&TlsSettings { verify_hostname: false, ..client.clone() }, &server, "b"), "ok");
    let with_other_ca = TlsSettings { verify_hostname: false, ..inline(Some(&alice), &other_ca) };
    assert_has(&connect(&with_other_ca, &server, "a"), "not signed by a trusted CA");

    let untrusted_client = inline(Some(&issue(params("alice", &[]), Some(&other_ca))), &ca);
    let lenient = TlsSettings { client_auth: ClientAuth::Requested, ..server.clone() };
    assert_has(&connect(&inline(None, &ca), &server, "a"), "sent no certificate");
    assert_eq!(connect(&inline(None, &ca), &lenient, "a"), "ok");
    assert_has(&connect(&untrusted_client, &lenient, "a"), "not signed by a trusted CA");

    let mut old = params("alice", &[]);
    old.not_after = rcgen::date_time_ymd(2001, 2, 3);
    assert_has(&connect(&inline(Some(&issue(old, Some(&ca))), &ca), &server, "a"), "expired at 2001-02-03");

    // A trusted certificate that is not a CA cannot vouch for others.
    let pinning = TlsSettings { truststore: inline(None, &alice).truststore, ..server.clone() };
    let issued_by_alice = inline(Some(&issue(params("admin", &[]), Some(&alice))), &ca);
    assert_eq!(connect(&client, &pinning, "a"), "ok");
    assert_has(&connect(&issued_by_alice, &pinning, "a"), "not signed by a trusted CA");

    let with_suite = |name: &str| TlsSettings { cipher_suites: vec![name.to_owned()], ..client.clone() };
    let tls12 = with_suite("TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384");
    assert_eq!(connect(&tls12, &server, "a"), "ok");
    assert_eq!(connect(&with_suite("TLS_AES_256_GCM_SHA384"), &server, "a"), "ok");
    assert_has(&connect(&tls12, &TlsSettings { protocols: vec!["TLSv1.3".into()], ..server }, "a"), "no TLS version");
    let unsupported = client_config(&with_suite("TLS_RSA_WITH_AES_128_CBC_SHA")).unwrap_err();
    assert_has(&unsupported.to_string(), "names no supported suite");
}

#[test]
fn a_reload_keeps_the_old_store_unless_the_new_one_is_compatible() {
    let dir = Dir::new();
    let ca = new_ca("ca");
    let write = |name: &str, hosts: &[&str], by: &Certificate| dir.write("key", &issue(params(name, hosts), Some(by)));
    let settings = TlsSettings { keystore: Some(dir.keystore("key", None, None)), ..inline(None, &ca) };
    write("n", &["a"], &new_ca("other"));
    let refused = Contexts::load(&node(settings.clone(), None)).err().unwrap();
    assert_has(&refused.to_string(), "reject each other");

    write("n", &["a"], &ca);
    let strict = Contexts::load(&node(settings.clone(), None)).unwrap();
    let lenient = TlsSettings { allow_dn_changes: true, allow_san_changes: true, ..settings };
    let lenient = Contexts::load(&node(lenient, None)).unwrap();
    let client = client_config(&inline(Some(&issue(params("alice", &[]), Some(&ca))), &ca)).unwrap();
    let serves = |contexts: &Contexts, host: &'static str| {
        config::handshake(client.clone(), contexts.server(0).unwrap(), ServerName::try_from(host).unwrap()).is_ok()
    };
    assert!(strict.reload().is_empty());
    std::fs::write(dir.path("key"), "").unwrap();
    assert_has(&strict.reload()[0], "not in PEM, PKCS12 or JKS format");
    write("n", &["a", "b"], &new_ca("other"));
    assert_has(&strict.reload()[0], "must accept each other");
    write("n", &["b"], &ca);
    assert_has(&strict.reload()[0], "loses the subject alternative names DNSName(a)");
    write("m", &["b"], &ca);
    assert_has(&strict.reload()[0], "subject changes from CN=n to CN=m");
    assert!(serves(&strict, "a") && !serves(&strict, "b"));
    assert!(lenient.reload().is_empty() && serves(&lenient, "b"));
    write("n", &["a", "b"], &ca);
    assert!(strict.reload().is_empty() && serves(&strict, "b"));
}
