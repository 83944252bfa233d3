//! Key stores and trust stores as `keytool` and `openssl` write them. `tests/run unit` sets those up.

#[path = "../../../daemon/connect/src/tls/tests/files.rs"]
mod files;

use files::{Dir, assert_has, inline, issue, new_ca, node, params};
use kq_config::security::{ClientAuth, KeyStore, TlsSettings, TrustStore};
use kq_connect::tls::{Contexts, client_config, load_identity, load_trusted, subject};
use rcgen::{BasicConstraints, IsCa};
use rustls::{ClientConnection, ServerConnection};
use std::os::unix::net::UnixStream;

/// The error of a handshake, or "ok".
fn connect(client: &TlsSettings, server: &TlsSettings, host: &'static str) -> String {
    let mut settings = node(server.clone(), None);
    // The listener is for clients, so the node need not trust itself.
    settings.security.listeners.insert(0, Default::default());
    let mut server = ServerConnection::new(Contexts::load(&settings).unwrap().server(1).unwrap()).unwrap();
    let mut client = ClientConnection::new(client_config(client).unwrap(), host.try_into().unwrap()).unwrap();
    let (mut near, mut far) = UnixStream::pair().unwrap();
    let accepted = std::thread::spawn(move || server.complete_io(&mut far).map(|_| far));
    let connected = client.complete_io(&mut near);
    connected.and_then(|_| accepted.join().unwrap()).map_or_else(|error| error.to_string(), |_| "ok".to_owned())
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
    let store = Some("storepass");
    let key = Some("keypass");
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
    let dir = Dir::new();
    let root = new_ca("root");
    let mut issuing = params("issuing", &[]);
    issuing.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let old = issue(issuing.clone(), Some(&root));
    let new = issue(issuing.clone(), Some(&root));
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
