//! Tests of token validation and token requests, with keys made at run time and a local HTTP server.

use super::client::{expiry, refresh_delay_ms};
use super::endpoint::{BODY_BYTES_MAX, backoff};
use super::jwks::KeySet;
use super::*;
use aws_lc_rs::hmac;
use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{
    ECDSA_P256_SHA256_FIXED_SIGNING, ECDSA_P384_SHA384_FIXED_SIGNING, EcdsaKeyPair, Ed25519KeyPair, KeyPair,
    RSA_PKCS1_SHA256, RSA_PKCS1_SHA384, RSA_PKCS1_SHA512, RSA_PSS_SHA256, RSA_PSS_SHA384, RSA_PSS_SHA512, RsaEncoding,
    RsaKeyPair, RsaPublicKeyComponents,
};
use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE, URL_SAFE_NO_PAD};
use kq_base::types::Millis;
use kq_config::security::{
    Credentials, EndpointOptions, ListenerSecurity, Mechanism, OAuthClient, OAuthSettings, SaslSettings, Secret,
};
use kq_config::{BrokerSettings, parse_properties};
use kq_security::sasl::TokenValidator;
use rustls::pki_types::PrivatePkcs8KeyDer;
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::Duration;

const NOW_SECONDS: i64 = 1_700_000_000;
const NOW: Millis = NOW_SECONDS * 1000;

fn encode(bytes: impl AsRef<[u8]>) -> String {
    URL_SAFE_NO_PAD.encode(bytes)
}

fn token(header: &Value, claims: &Value, sign: impl FnOnce(&[u8]) -> Vec<u8>) -> String {
    let message = format!("{}.{}", encode(header.to_string()), encode(claims.to_string()));
    format!("{message}.{}", encode(sign(message.as_bytes())))
}

fn claims() -> Value {
    json!({ "sub": "alice", "iss": "idp", "aud": "kafka", "iat": NOW_SECONDS, "exp": NOW_SECONDS + 600 })
}

struct Issuer {
    algorithm: &'static str,
    id: &'static str,
    key: EcdsaKeyPair,
}

impl Issuer {
    fn new(algorithm: &'static str, id: &'static str) -> Issuer {
        let curve =
            if algorithm == "ES256" { &ECDSA_P256_SHA256_FIXED_SIGNING } else { &ECDSA_P384_SHA384_FIXED_SIGNING };
        Issuer { algorithm, id, key: EcdsaKeyPair::generate(curve).unwrap() }
    }

    fn jwk(&self) -> Value {
        let point = &self.key.public_key().as_ref()[1..];
        let (x, y) = point.split_at(point.len() / 2);
        let curve = self.algorithm.replace("ES", "P-");
        json!({ "kty": "EC", "crv": curve, "kid": self.id, "x": encode(x), "y": encode(y) })
    }

    fn sign(&self, claims: &Value) -> String {
        let header = json!({ "alg": self.algorithm, "kid": self.id });
        token(&header, claims, |message| self.key.sign(&SystemRandom::new(), message).unwrap().as_ref().to_vec())
    }
}

/// Answers one request with each status and body. Returns the URL, and a thread that yields the requests.
fn serve(responses: Vec<(&'static str, String)>) -> (String, JoinHandle<Vec<String>>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/oauth?key=hidden", listener.local_addr().unwrap());
    let next = move |(status, body): (&str, String)| answer(listener.accept().unwrap().0, status, &body).unwrap();
    (url, thread::spawn(move || responses.into_iter().map(next).collect()))
}

/// Answers one request, and returns it.
fn answer(stream: impl Read + Write, status: &str, body: &str) -> io::Result<String> {
    let mut stream = BufReader::new(stream);
    let mut request = String::new();
    while stream.read_line(&mut request)? > 2 {}
    let length = request.lines().find_map(|line| line.strip_prefix("content-length: "));
    let length = length.map_or(0, |length| length.parse::<u64>().unwrap());
    stream.by_ref().take(length).read_to_string(&mut request)?;
    let response = format!("HTTP/1.1 {status}\r\ncontent-length: {}\r\n\r\n{body}", body.len());
    // The client does not read an oversized response to its end.
    let _ = stream.get_mut().write_all(response.as_bytes());
    Ok(request)
}

/// Starts the validator of a broker whose listener 1 has OAUTHBEARER.
fn start(jwks_url: &str) -> Result<Arc<dyn TokenValidator>, String> {
    let oauth = OAuthSettings {
        jwks_url: jwks_url.to_owned(),
        jwks_options: EndpointOptions::default(),
        refresh_ms: 3_600_000,
        issuer: Some("idp".to_owned()),
        audiences: vec!["kafka".to_owned()],
        sub_claim: "sub".to_owned(),
        clock_skew_seconds: 30,
    };
    let sasl = SaslSettings {
        mechanisms: vec![Mechanism::OAuthBearer],
        plain_users: BTreeMap::new(),
        oauth: Some(oauth),
        kerberos: None,
        reauth_ms: BTreeMap::new(),
        max_receive_bytes: 1 << 19,
    };
    let mut settings = BrokerSettings::default();
    settings.security.listeners =
        vec![ListenerSecurity::default(), ListenerSecurity { sasl: Some(sasl), ..ListenerSecurity::default() }];
    start_validator(&settings).map(Option::unwrap)
}

fn validator(keys: &[Value]) -> Arc<dyn TokenValidator> {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), json!({ "keys": keys }).to_string()).unwrap();
    start(&format!("file://{}", file.path().display())).unwrap()
}

/// The user name and the session's length in seconds, or the error.
fn outcome(validator: &Arc<dyn TokenValidator>, token: &str, now: Millis) -> String {
    match validator.validate(1, token, now) {
        Ok(valid) => format!("{} for {} s", valid.subject, (valid.expires_at - now) / 1000),
        Err(why) => why,
    }
}

fn wait_until(mut is_done: impl FnMut() -> bool) {
    for _ in 0..6000 {
        if is_done() {
            return;
        }
        thread::sleep(Duration::from_millis(5));
    }
    panic!("the background task delivered no result");
}

#[test]
fn claims_are_checked_with_the_given_clock_and_the_skew() {
    let issuer = Issuer::new("ES256", "a");
    let validator = validator(&[issuer.jwk()]);
    for (name, value, expected) in [
        ("aud", json!(["other", "kafka"]), "alice for 600 s"),
        ("aud", json!("other"), "no audience"),
        ("aud", Value::Null, "no audience"),
        ("iss", json!("other"), "issuer is not"),
        ("iss", Value::Null, "issuer is not"),
        ("exp", json!(NOW_SECONDS - 29), "alice for 1 s"),
        ("exp", json!(NOW_SECONDS - 30), "has expired"),
        ("exp", Value::Null, "no numeric exp"),
        ("iat", Value::Null, "no numeric iat"),
        ("iat", json!(NOW_SECONDS + 31), "not valid yet"),
        ("nbf", json!(NOW_SECONDS + 30), "alice for 600 s"),
        ("nbf", json!(NOW_SECONDS + 31), "not valid yet"),
        ("nbf", json!("soon"), "no numeric nbf"),
        ("sub", json!(" "), "no user name"),
    ] {
        let mut claims = claims();
        claims[name] = value;
        claims.as_object_mut().unwrap().retain(|_, value| !value.is_null());
        let actual = outcome(&validator, &issuer.sign(&claims), NOW);
        assert!(actual.contains(expected), "{claims}: {actual}");
    }
    assert!(validator.validate(0, &issuer.sign(&claims()), NOW).is_err(), "listener 0 has no OAUTHBEARER");
}

#[test]
fn only_the_public_keys_of_the_jwks_are_accepted() {
    let issuer = Issuer::new("ES384", "a");
    let encryption = Issuer::new("ES256", "b");
    let mut for_encryption = encryption.jwk();
    for_encryption["use"] = json!("enc");
    let validator = validator(&[json!({ "kty": "oct", "kid": "h", "k": encode("key") }), for_encryption, issuer.jwk()]);
    let mac = |message: &[u8]| hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, b"key"), message).as_ref().to_vec();
    for (token, expected) in [
        (issuer.sign(&claims()), "alice for 600 s"),
        (Issuer::new("ES384", "a").sign(&claims()), "signature is not valid"),
        (encryption.sign(&claims()), "has no key"),
        (token(&json!({ "alg": "ES384" }), &claims(), |_| Vec::new()), "signature is not valid"),
        (token(&json!({ "alg": "none" }), &claims(), |_| Vec::new()), "not a JWT that is signed"),
        (token(&json!({ "alg": "HS256", "kid": "h" }), &claims(), mac), "not a JWT that is signed"),
        (String::new(), "not a JWT that is signed"),
    ] {
        let actual = outcome(&validator, &token, NOW);
        assert!(actual.contains(expected), "{token}: {actual}");
    }
}

#[test]
fn every_rsa_algorithm_is_supported() {
    let generated = rcgen::KeyPair::generate_for(&rcgen::PKCS_RSA_SHA256).unwrap();
    let key = RsaKeyPair::from_pkcs8(generated.serialized_der()).unwrap();
    let public = RsaPublicKeyComponents::<Vec<u8>>::from(key.public_key());
    let with_sign_byte = [&[0u8][..], &public.n[..]].concat();
    let certificate = rcgen::CertificateParams::default().self_signed(&generated).unwrap();
    let validators = [
        json!({ "kty": "RSA", "n": encode(with_sign_byte), "e": encode(&public.e) }),
        json!({ "kty": "RSA", "n": STANDARD.encode(&public.n), "e": "AAEAAQ==" }),
        json!({ "kty": "RSA", "x5c": [STANDARD.encode(certificate.der())] }),
    ]
    .map(|jwk| validator(&[jwk]));
    let algorithms: [(&str, &'static dyn RsaEncoding); 6] = [
        ("RS256", &RSA_PKCS1_SHA256),
        ("RS384", &RSA_PKCS1_SHA384),
        ("RS512", &RSA_PKCS1_SHA512),
        ("PS256", &RSA_PSS_SHA256),
        ("PS384", &RSA_PSS_SHA384),
        ("PS512", &RSA_PSS_SHA512),
    ];
    for (name, encoding) in algorithms {
        let token = token(&json!({ "alg": name }), &claims(), |message| {
            let mut signature = vec![0; 256];
            key.sign(encoding, &SystemRandom::new(), message, &mut signature).unwrap();
            signature
        });
        for validator in &validators {
            assert_eq!(outcome(validator, &token, NOW), "alice for 600 s", "{name}");
        }
    }
}

#[test]
fn keys_are_accepted_as_providers_write_them() {
    let issuer = Issuer::new("ES256", "a");
    let x = &issuer.key.public_key().as_ref()[1..33];
    let others = [
        json!({ "kty": "RSA", "kid": "a", "use": "enc", "alg": "RSA-OAEP", "n": "AQAB", "e": "AQAB" }),
        json!({ "kty": "EC", "kid": "a", "crv": "P-521", "x": "AA", "y": "AA" }),
        json!({ "kty": "AKP", "kid": "a", "alg": "ML-DSA-44" }),
        json!({ "kty": "EC", "kid": "a", "crv": "P-256", "x": "?" }),
        json!("not a key"),
    ];
    for (name, value, is_accepted) in [
        ("x", json!(URL_SAFE.encode(x)), true),
        ("x", json!(STANDARD.encode(x)), true),
        ("x", json!(encode([&[0][..], x].concat())), true),
        ("kid", Value::Null, true),
        ("alg", json!("SHA256withECDSA"), true),
        ("use", json!(""), true),
        ("key_ops", json!(["sign", "verify"]), true),
        ("x5c", json!(["AAAA"]), true),
        ("kid", json!("b"), false),
        ("alg", json!("ES384"), false),
        ("alg", json!("ECDH-ES"), false),
        ("key_ops", json!(["encrypt"]), false),
    ] {
        let mut jwk = issuer.jwk();
        jwk[name] = value;
        let keys = [&others[..], &[Issuer::new("ES256", "c").jwk(), jwk.clone()][..]].concat();
        assert_eq!(validator(&keys).validate(1, &issuer.sign(&claims()), NOW).is_ok(), is_accepted, "{jwk}");
    }
}

#[test]
fn a_coordinate_may_lack_its_leading_zero() {
    let has_zero = |issuer: &Issuer| issuer.key.public_key().as_ref()[1] == 0;
    let issuer = std::iter::repeat_with(|| Issuer::new("ES256", "a")).find(has_zero).unwrap();
    let mut jwk = issuer.jwk();
    jwk["x"] = json!(encode(&issuer.key.public_key().as_ref()[2..33]));
    assert_eq!(outcome(&validator(&[jwk]), &issuer.sign(&claims()), NOW), "alice for 600 s");
}

#[test]
fn a_token_may_name_an_ed25519_key_by_its_thumbprint() {
    let key = |seed: u8| Ed25519KeyPair::from_seed_unchecked(&[seed; 32]).unwrap();
    let jwk = |seed: u8| {
        let x = encode(key(seed).public_key());
        json!({ "kty": "OKP", "crv": "Ed25519", "x5t": seed.to_string(), "x": x })
    };
    let validator = validator(&[1, 2, 3, 4, 5, 6].map(jwk));
    let token =
        token(&json!({ "alg": "EdDSA", "x5t": "6" }), &claims(), |message| key(6).sign(message).as_ref().to_vec());
    assert_eq!(outcome(&validator, &token, NOW), "alice for 600 s");
}

fn jwks(issuer: &Issuer) -> (&'static str, String) {
    ("200 OK", json!({ "keys": [issuer.jwk()] }).to_string())
}

#[test]
fn a_stale_key_id_does_not_delay_a_rotation() {
    let [stale, old, new] = ["stale", "old", "new"].map(|id| Issuer::new("ES256", id));
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), format!("\u{feff}{}\r\n", jwks(&old).1)).unwrap();
    let validator = start(&format!("file://{}", file.path().display())).unwrap();
    assert!(outcome(&validator, &stale.sign(&claims()), NOW).ends_with("reloading the JWKS"));
    assert!(outcome(&validator, &stale.sign(&claims()), NOW + 59_999).ends_with("key id and algorithm"));
    assert!(outcome(&validator, &stale.sign(&claims()), NOW + 60_000).ends_with("reloading the JWKS"));
    std::fs::write(file.path(), jwks(&new).1).unwrap();
    let token = new.sign(&claims());
    wait_until(|| validator.validate(1, &token, NOW + 60_000).is_ok());
}

#[test]
fn a_key_that_is_replaced_under_its_id_is_reloaded() {
    let old = Issuer::new("ES256", "a");
    let new = Issuer::new("ES256", "a");
    let validator = start(&serve(vec![jwks(&old), jwks(&new)]).0).unwrap();
    let token = new.sign(&claims());
    wait_until(|| validator.validate(1, &token, NOW).is_ok());
}

fn options(change: impl FnOnce(&mut EndpointOptions)) -> EndpointOptions {
    let mut options = EndpointOptions::default();
    change(&mut options);
    options
}

#[test]
fn a_failed_reload_is_retried_with_backoff() {
    let old = Issuer::new("ES256", "old");
    let new = Issuer::new("ES256", "new");
    let (url, server) = serve(vec![jwks(&old), ("503 Service Unavailable", String::new()), jwks(&new)]);
    let keys = KeySet::start(&url, 3_600_000, EndpointOptions::default()).unwrap();
    assert!(keys.force_refresh("new", NOW));
    let header = jsonwebtoken::decode_header(new.sign(&claims())).unwrap();
    wait_until(|| keys.candidates(&header).len() == 1);
    assert_eq!(server.join().unwrap().len(), 3);
    let delays = [1, 2, 3, 8, u32::MAX].map(|failures| backoff(&EndpointOptions::default(), failures).as_millis());
    assert_eq!(delays, [100, 200, 400, 10_000, 10_000]);
}

#[test]
fn an_unusable_jwks_stops_the_start() {
    for (status, body, expected) in [
        ("404 Not Found", String::new(), "HTTP status 404"),
        ("302 Found", String::new(), "redirects are not followed"),
        ("200 OK", "<html>".to_owned(), "invalid JSON"),
        ("200 OK", "```json\n{}".to_owned(), "invalid JSON"),
        ("200 OK", "// keys\n{}".to_owned(), "line 1 is a comment"),
        ("200 OK", r#"{"jwks_uri":"x"}"#.to_owned(), "discovery document"),
        ("200 OK", r#"{"keys":[{"kty":"rsa"}]}"#.to_owned(), r#"the first key has kty "rsa" and use null"#),
        ("200 OK", r#"{"keys":[]}"#.to_owned(), "it has no RSA"),
        ("200 OK", " ".repeat(BODY_BYTES_MAX as usize + 1), "larger than the limit"),
    ] {
        let why = start(&serve(vec![(status, body)]).0).unwrap_err();
        assert!(why.contains(expected) && why.contains("/oauth") && !why.contains("hidden"), "{why}");
    }
}

fn oauth_client(url: &str) -> OAuthClient {
    OAuthClient {
        token_endpoint_url: url.to_owned(),
        client_id: "app".to_owned(),
        client_secret: Secret::new("hunter2"),
        scope: Some("a b&c".to_owned()),
        extensions: Vec::new(),
    }
}

#[test]
fn a_token_is_requested_with_the_client_credentials_grant() {
    let (url, server) = serve(vec![
        ("200 OK", r#"{"access_token":"a.b.c"}"#.to_owned()),
        ("401 Unauthorized", r#"{"error":"invalid_client","error_description":"not hunter2"}"#.to_owned()),
    ]);
    assert_eq!(fetch_token(&oauth_client(&url), &EndpointOptions::default()).unwrap().expose(), "a.b.c");
    let why = fetch_token(&oauth_client(&url), &EndpointOptions::default()).unwrap_err();
    assert!(why.contains("401 Unauthorized: invalid_client") && !why.contains("hunter2"), "{why}");
    let request = server.join().unwrap().remove(0);
    assert!(request.starts_with("POST /oauth?key=hidden ") && request.contains("Basic YXBwOmh1bnRlcjI="), "{request}");
    assert!(request.ends_with("\r\n\r\ngrant_type=client_credentials&scope=a+b%26c"), "{request}");
}

#[test]
fn a_token_request_is_retried_only_after_a_temporary_failure() {
    let failure = |status: &'static str| (status, String::new());
    let (url, server) = serve(vec![
        failure("503 Service Unavailable"),
        failure("429 Too Many Requests"),
        ("200 OK", r#"{"access_token":"a.b.c"}"#.to_owned()),
        failure("404 Not Found"),
        failure("500 Internal Server Error"),
    ]);
    let client = oauth_client(&url);
    assert_eq!(fetch_token(&client, &options(|o| o.retry_backoff_ms = 1)).unwrap().expose(), "a.b.c");
    assert!(fetch_token(&client, &EndpointOptions::default()).unwrap_err().contains("status 404"));
    assert!(fetch_token(&client, &options(|o| o.retry_backoff_max_ms = 0)).unwrap_err().contains("status 500"));
    assert_eq!(server.join().unwrap().len(), 5);
}

#[test]
fn a_silent_endpoint_is_tried_again_after_the_read_timeout() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let client = oauth_client(&format!("http://{}/", listener.local_addr().unwrap()));
    thread::spawn(move || {
        let _unanswered = listener.accept().unwrap();
        for stream in listener.incoming() {
            let _ = answer(stream.unwrap(), "200 OK", r#"{"access_token":"a.b.c"}"#);
        }
    });
    // With the default timeout, the first attempt would use up all the time for retries.
    assert_eq!(fetch_token(&client, &options(|o| o.read_timeout_ms = Some(300))).unwrap().expose(), "a.b.c");
}

/// Answers every request over TLS with `body`. Returns the port and the CA's certificate.
fn serve_tls(body: String) -> (u16, String) {
    let mut params = rcgen::CertificateParams::default();
    params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    params.distinguished_name.push(rcgen::DnType::CommonName, "private CA");
    let ca_key = rcgen::KeyPair::generate().unwrap();
    let key = rcgen::KeyPair::generate().unwrap();
    let ca = params.self_signed(&ca_key).unwrap().pem();
    let leaf = rcgen::CertificateParams::new(vec!["127.0.0.1".to_owned()]).unwrap();
    let leaf = leaf.signed_by(&key, &rcgen::Issuer::new(params, ca_key)).unwrap();
    let config = ServerConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![leaf.der().clone()], PrivatePkcs8KeyDer::from(key.serialize_der()).into());
    let config = Arc::new(config.unwrap());
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    thread::spawn(move || {
        for stream in listener.incoming() {
            let session = ServerConnection::new(Arc::clone(&config)).unwrap();
            let _ = answer(StreamOwned::new(session, stream.unwrap()), "200 OK", &body);
        }
    });
    (port, ca)
}

#[test]
fn a_node_trusts_the_private_ca_in_its_jaas_options() {
    let issuer = Issuer::new("ES256", "a");
    let token = issuer.sign(&claims());
    let (port, ca) = serve_tls(json!({ "keys": [issuer.jwk()], "access_token": token }).to_string());
    let file = tempfile::NamedTempFile::new().unwrap();
    let text = format!(
        "listeners=SASL_PLAINTEXT://:1\nsasl.enabled.mechanisms=OAUTHBEARER\n\
         sasl.mechanism.inter.broker.protocol=OAUTHBEARER\n\
         sasl.oauthbearer.expected.issuer=idp\nsasl.oauthbearer.expected.audience=kafka\n\
         sasl.oauthbearer.jwks.endpoint.url=https://127.0.0.1:{port}/\n\
         sasl.oauthbearer.token.endpoint.url=https://127.0.0.1:{port}/\n\
         listener.name.sasl_plaintext.oauthbearer.sasl.jaas.config=\
         org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required clientId=a clientSecret=b \
         ssl.truststore.type=PEM ssl.truststore.location='{}';",
        file.path().display()
    );
    let (settings, _) = BrokerSettings::load(&parse_properties(&text).unwrap()).unwrap();
    std::fs::write(file.path(), serve_tls(String::new()).1).unwrap();
    let why = start_validator(&settings).unwrap_err();
    assert!(why.contains("a private CA goes in the JAAS option"), "{why}");
    std::fs::write(file.path(), ca).unwrap();
    assert!(start_validator(&settings).unwrap().unwrap().validate(0, &token, NOW).is_ok());
    let Some(Credentials::OAuth(client)) = &settings.security.inter_broker.sasl else { panic!("no OAuth client") };
    let mut tokens = Tokens::new(&settings);
    wait_until(|| tokens.current(client) == Ok(Some(Secret::new(token.as_str()))));
}

#[test]
fn a_node_gets_its_token_in_the_background_and_replaces_it_early() {
    let token = Secret::new(Issuer::new("ES256", "a").sign(&claims()));
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), format!("\u{feff}{}\r\n", token.expose())).unwrap();
    let mut tokens = Tokens::default();
    let client = oauth_client(&format!("file:{}", file.path().display()));
    assert_eq!(tokens.current(&client), Ok(None));
    wait_until(|| tokens.current(&client) == Ok(Some(token.clone())));
    let delays = [0, 500_000, 700_000].map(|age_ms| refresh_delay_ms(expiry(&token), NOW + age_ms));
    assert_eq!(delays, [300_000, 80_000, 1000]);
}
