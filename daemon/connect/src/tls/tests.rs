//! Tests of stores as `keytool` and `openssl` write them, certificate checks and reloads.

mod shapes;

use super::store::{StoreFiles, Stores};
use super::{Contexts, client_config, config, load_identity, load_trusted, subject};
use kq::config::BrokerSettings;
use kq::config::security::{ClientAuth, KeyStore, ListenerSecurity, Secret, TlsSettings, TrustStore};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use rustls::ServerConfig;
use rustls::pki_types::ServerName;
use std::process::Command;
use std::sync::Arc;

/// A generated certificate, which can also issue others.
struct Certificate {
    pem: String,
    issuer: Issuer<'static, KeyPair>,
}

struct Dir(tempfile::TempDir);

fn params(common_name: &str, hosts: &[&str]) -> CertificateParams {
    let mut params = CertificateParams::new(hosts.iter().map(|host| host.to_string()).collect::<Vec<_>>()).unwrap();
    params.distinguished_name.push(DnType::CommonName, common_name);
    params
}

fn issue(params: CertificateParams, by: Option<&Certificate>) -> Certificate {
    let key = KeyPair::generate().unwrap();
    let certificate = match by {
        Some(ca) => params.signed_by(&key, &ca.issuer),
        None => params.self_signed(&key),
    };
    Certificate { pem: certificate.unwrap().pem(), issuer: Issuer::new(params, key) }
}

fn new_ca(name: &str) -> Certificate {
    let mut params = params(name, &[]);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    issue(params, None)
}

/// Settings for mutual TLS with inline stores.
fn inline(own: Option<&Certificate>, trusted: &Certificate) -> TlsSettings {
    let keystore = own.map(|own| KeyStore::Pem {
        key: Secret::new(own.issuer.key().serialize_pem()),
        chain: own.pem.clone(),
        key_password: None,
    });
    let truststore = Some(TrustStore::Pem(trusted.pem.clone()));
    TlsSettings { keystore, truststore, client_auth: ClientAuth::Required, ..TlsSettings::default() }
}

/// The error of a handshake, or "ok".
fn connect(client: &TlsSettings, server: &TlsSettings, host: &'static str) -> String {
    let stores = Stores::decode(server, &StoreFiles::read(server).unwrap()).unwrap();
    let (client, server) = (client_config(client).unwrap(), config::server(server, &stores).unwrap());
    let result = config::handshake(client, server, ServerName::try_from(host).unwrap());
    result.map_or_else(|error| error.to_string(), |()| "ok".to_owned())
}

/// A node whose only listener is its inter-broker listener.
fn node(listener: TlsSettings, client: Option<TlsSettings>) -> BrokerSettings {
    let mut settings = BrokerSettings::default();
    settings.cluster.roles.controller = false;
    settings.security.listeners = vec![ListenerSecurity { tls: Some(listener), ..ListenerSecurity::default() }];
    settings.security.inter_broker.tls = client;
    settings
}

/// A node that has a certificate for `host` and trusts its issuer: its settings, and the configuration of its listener.
pub fn trusting_node(host: &str) -> (BrokerSettings, Arc<ServerConfig>) {
    let ca = new_ca("ca");
    let tls = inline(Some(&issue(params("node", &[host]), Some(&ca))), &ca);
    let settings = node(tls.clone(), Some(tls));
    let contexts = Contexts::load(&settings).unwrap();
    let server = contexts.server(0).unwrap();
    (settings, server)
}

#[track_caller]
fn assert_has(text: &str, part: &str) {
    assert!(text.contains(part), "{part:?} is missing in {text:?}");
}

impl Dir {
    fn new() -> Dir {
        Dir(tempfile::tempdir().unwrap())
    }

    fn path(&self, name: &str) -> String {
        self.0.path().join(name).display().to_string()
    }

    fn run(&self, script: &str) {
        let output = Command::new("sh").args(["-ec", script]).current_dir(self.0.path()).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    }

    fn write(&self, name: &str, own: &Certificate) {
        std::fs::write(self.path(name), own.issuer.key().serialize_pem() + own.pem.as_str()).unwrap();
    }

    fn keystore(&self, name: &str, password: Option<&str>, key_password: Option<&str>) -> KeyStore {
        let (password, key_password) = (password.map(Secret::new), key_password.map(Secret::new));
        KeyStore::File { path: self.path(name), password, key_password }
    }

    fn truststore(&self, name: &str, password: Option<&str>) -> TrustStore {
        TrustStore::File { path: self.path(name), password: password.map(Secret::new) }
    }

    /// The subjects of a key store's chain, or the error.
    fn chain(&self, name: &str, password: Option<&str>, key_password: Option<&str>) -> String {
        match load_identity(&self.keystore(name, password, key_password)) {
            Ok((chain, _)) => chain.iter().map(|der| subject(der).unwrap()).collect::<Vec<_>>().join(" "),
            Err(error) => error.to_string(),
        }
    }

    /// The subjects in a trust store, or the error.
    fn trusted(&self, name: &str, password: Option<&str>) -> String {
        match load_trusted(Some(&self.truststore(name, password))) {
            Ok(trusted) => trusted.iter().map(|der| subject(der).unwrap()).collect::<Vec<_>>().join(" "),
            Err(error) => error.to_string(),
        }
    }
}

#[test]
fn stores_from_keytool() {
    let dir = Dir::new();
    std::fs::write(dir.path("ca.pem"), new_ca("ca").pem).unwrap();
    dir.run(
        "k() { keytool -J-XX:TieredStopAtLevel=1 -storepass storepass \"$@\"; }
         k -genkeypair -keystore a.jks -storetype JKS -keypass keypass -keyalg EC -dname 'CN=localhost, O=a\\, b'
         k -importcert -keystore trust.jks -storetype JKS -file ca.pem -noprompt
         k -genkeypair -keystore b.p12 -storetype PKCS12 -keyalg RSA -keysize 2048 -dname CN=b
         (cat a.jks; echo) > newline.jks
         head -c 300 a.jks > short.jks",
    );
    let (store, key) = (Some("storepass"), Some("keypass"));
    assert_eq!(dir.chain("a.jks", store, key), r"CN=localhost,O=a\, b");
    assert_eq!(dir.chain("newline.jks", store, key), r"CN=localhost,O=a\, b");
    assert_has(&dir.chain("a.jks", key, key), "the password is wrong");
    assert_has(&dir.chain("a.jks", store, None), "check ssl.key.password");
    assert_has(&dir.chain("a.jks", None, None), "needs a password");
    assert_has(&dir.chain("short.jks", store, key), "truncated");
    assert_has(&dir.chain("trust.jks", store, None), "holds no private key");
    assert_eq!([dir.trusted("trust.jks", store), dir.trusted("trust.jks", None)], ["CN=ca"; 2]);
    assert_has(&dir.trusted("trust.jks", key), "the password is wrong");
    // Each side trusts the other's self-signed certificate, and the hostname is only the common name.
    let side = |keystore: KeyStore, truststore: TrustStore| TlsSettings {
        keystore: Some(keystore),
        truststore: Some(truststore),
        client_auth: ClientAuth::Required,
        ..TlsSettings::default()
    };
    let server = side(dir.keystore("a.jks", store, key), dir.truststore("b.p12", store));
    let client = side(dir.keystore("b.p12", store, None), dir.truststore("a.jks", None));
    assert_eq!(connect(&client, &server, "localhost"), "ok");
}

#[test]
fn stores_from_openssl() {
    let dir = Dir::new();
    dir.run(
        "openssl ecparam -name prime256v1 -genkey -out sec1.key
         openssl req -x509 -key sec1.key -subj /CN=ca -out ca.crt
         openssl genrsa -traditional -out pkcs1.key 2048
         openssl req -new -key pkcs1.key -subj /CN=a -out a.csr
         openssl x509 -req -in a.csr -CA ca.crt -CAkey sec1.key -set_serial 1 > a.crt
         cat sec1.key ca.crt > sec1.pem
         cat pkcs1.key a.crt ca.crt > pkcs1.pem
         cat pkcs1.key ca.crt > mismatch.pem
         tr '\\n' ' ' < pkcs1.pem > oneline.pem
         p() { name=$1; shift; openssl \"$@\" -passout pass:secret | cat - a.crt > $name; }
         p aes.pem pkcs8 -topk8 -in pkcs1.key
         p des.pem pkcs8 -topk8 -in pkcs1.key -v2 des3
         p pbe.pem pkcs8 -topk8 -in pkcs1.key -v1 PBE-SHA1-3DES
         p legacy.pem rsa -in pkcs1.key -traditional -aes128
         openssl pkcs12 -export -in a.crt -inkey pkcs1.key -certfile ca.crt -passout pass:secret -out a.p12
         openssl pkcs12 -export -in ca.crt -nokeys -passout pass: -out trust.p12
         openssl crl2pkcs7 -nocrl -certfile a.crt -certfile ca.crt | cat pkcs1.key - > pkcs7.pem
         openssl crl2pkcs7 -nocrl -certfile ca.crt -out pem.p7b
         openssl pkcs7 -in pem.p7b -outform der -out der.p7b
         sed s/PKCS7/CERTIFICATE/ pem.p7b > relabeled.p7b
         sed 3d pem.p7b > damaged.p7b
         openssl x509 -in ca.crt -outform der -out ca.der",
    );
    let secret = Some("secret");
    assert_eq!(dir.chain("sec1.pem", None, None), "CN=ca");
    assert_eq!([dir.chain("pkcs1.pem", None, None), dir.chain("oneline.pem", None, None)], ["CN=a CN=ca"; 2]);
    assert_eq!(dir.chain("a.p12", secret, None), "CN=a CN=ca");
    for name in ["aes.pem", "des.pem", "pbe.pem"] {
        assert_eq!(dir.chain(name, None, secret), "CN=a", "{name}");
    }
    assert_eq!(dir.chain("pkcs7.pem", None, None), "CN=a CN=ca");
    assert_has(&dir.trusted("damaged.p7b", None), "PKCS#7 bundle is damaged");
    for name in ["ca.crt", "ca.der", "trust.p12", "pem.p7b", "der.p7b", "relabeled.p7b"] {
        assert_eq!(dir.trusted(name, None), "CN=ca", "{name}");
    }
    assert_eq!(dir.trusted("a.p12", secret), "CN=a");
    let wrong = dir.chain("aes.pem", None, Some("hunter2"));
    assert!(wrong.contains("cannot be decrypted") && !wrong.contains("hunter2"), "{wrong}");
    assert_has(&dir.chain("aes.pem", None, None), "set ssl.key.password");
    assert_has(&dir.chain("aes.pem", secret, None), "a PEM file has no store password");
    assert_has(&dir.chain("legacy.pem", None, secret), "legacy encryption");
    assert_has(&dir.chain("mismatch.pem", None, None), "does not belong to the first certificate");
    assert_has(&dir.chain("a.p12", None, None), "needs a password");
    assert_has(&dir.chain("absent", None, None), "cannot read the key store");
    assert_has(&dir.trusted("pkcs1.key", None), "holds no certificate");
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
    let (dir, ca) = (Dir::new(), new_ca("ca"));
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
fn the_error_for_a_damaged_store_names_the_cause() {
    let dir = Dir::new();
    dir.write("a.pem", &issue(params("a", &[]), None));
    dir.run(
        "openssl pkcs12 -export -in a.pem -passout pass:secret -out a.p12
         (cat a.p12; echo) > newline
         openssl base64 -in a.p12 -out base64
         echo > blank
         truncate -s 5M large",
    );
    let bytes = std::fs::read(dir.path("a.p12")).unwrap();
    std::fs::write(dir.path("latin1"), bytes.iter().copied().map(char::from).collect::<String>()).unwrap();
    std::fs::write(dir.path("marked"), [b"\xef\xbb\xbf".as_slice(), bytes.as_slice()].concat()).unwrap();
    for (name, result) in [
        ("newline", "CN=a"),
        ("base64", "it is base64"),
        ("blank", "it is empty"),
        ("large", "larger than the limit of 4 MiB (hint: check that it is the right file)"),
        ("latin1", "saved as text"),
        ("marked", "saved as text"),
    ] {
        assert_has(&dir.chain(name, Some("secret"), None), result);
    }
}

#[test]
fn the_chain_of_a_pkcs12_store_follows_signatures() {
    let (dir, root) = (Dir::new(), new_ca("root"));
    let mut issuing = params("issuing", &[]);
    issuing.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let (old, new) = (issue(issuing.clone(), Some(&root)), issue(issuing.clone(), Some(&root)));
    issuing.not_after = rcgen::date_time_ymd(2001, 2, 3);
    let expired = issuing.signed_by(new.issuer.key(), &root.issuer).unwrap().pem();
    dir.write("server.pem", &issue(params("server", &["a"]), Some(&new)));
    std::fs::write(dir.path("all.pem"), format!("{}{}{expired}{}", root.pem, old.pem, new.pem)).unwrap();
    std::fs::write(dir.path("old.pem"), &old.pem).unwrap();
    dir.run(
        "for name in all old; do
           openssl pkcs12 -export -in server.pem -certfile $name.pem -passout pass:secret -out $name.p12
         done",
    );
    let secret = Some("secret");
    assert_eq!(dir.chain("old.p12", secret, None), "CN=server");
    assert_eq!(dir.chain("all.p12", secret, None), "CN=server CN=issuing CN=root");
    let server = TlsSettings { keystore: Some(dir.keystore("all.p12", secret, None)), ..TlsSettings::default() };
    assert_eq!(connect(&inline(None, &root), &server, "a"), "ok");
}

#[test]
fn handshakes_check_issuer_hostname_and_expiry() {
    let (ca, other_ca) = (new_ca("ca"), new_ca("other"));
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
    let (dir, ca) = (Dir::new(), new_ca("ca"));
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
