//! Connections with TLS and SASL: profiles, the load generators, and the explanation of each mistake.

use crate::broker::{kqd, start_kqd};
use crate::transcript::{kq, scratch};
use std::os::unix::fs::PermissionsExt;

const HOME: &str = "secure";
const PASSWORD: &str = "alice-secret";

/// Returns the exit code, and stdout followed by stderr. No command may print the password.
fn run(line: &str) -> (Option<i32>, String) {
    let output = kq(HOME).current_dir(scratch(HOME)).args(line.split_whitespace()).output().expect("run kq");
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(!text.contains(PASSWORD), "{line}\n{text}");
    (output.status.code(), text)
}

#[track_caller]
fn expect(line: &str, code: i32, part: &str) {
    let (actual, text) = run(line);
    assert!(actual == Some(code) && text.contains(part), "{line}: exit {actual:?}, expected {part}\n{text}");
}

/// Starts a kqd with one SASL_SSL listener, writes `client.properties` and `other.pem`, and returns the address.
fn start_secure_broker() -> String {
    let dir = scratch(HOME);
    std::fs::create_dir_all(&dir).unwrap();
    let identity = || rcgen::generate_simple_self_signed(vec!["127.0.0.1".to_owned()]).unwrap();
    let own = identity();
    let client = format!(
        "security.protocol=SASL_SSL\nssl.truststore.location=ca.pem\nsasl.mechanism=PLAIN\nsasl.jaas.config=\
         org.apache.kafka.common.security.plain.PlainLoginModule required username=\"alice\" password=\"{PASSWORD}\";"
    );
    for (name, text) in [
        ("keystore.pem", format!("{}{}", own.signing_key.serialize_pem(), own.cert.pem())),
        ("ca.pem", own.cert.pem()),
        ("other.pem", identity().cert.pem()),
        ("client.properties", client),
    ] {
        std::fs::write(dir.join(name), text).unwrap();
    }
    let jaas = format!(
        "listener.name.sasl_ssl.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule \
         required username=\"alice\" password=\"{PASSWORD}\" user_alice=\"{PASSWORD}\" user_bob=\"b\";"
    );
    let keystore = format!("ssl.keystore.location={}", dir.join("keystore.pem").display());
    let truststore = format!("ssl.truststore.location={}", dir.join("ca.pem").display());
    let settings = [
        "listeners=SASL_SSL://127.0.0.1:0",
        "security.inter.broker.protocol=SASL_SSL",
        "sasl.mechanism.inter.broker.protocol=PLAIN",
        "sasl.enabled.mechanisms=PLAIN",
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users=User:alice",
        "group.initial.rebalance.delay.ms=0",
        jaas.as_str(),
        keystore.as_str(),
        truststore.as_str(),
    ];
    start_kqd("secure-client", &settings).address
}

#[test]
fn a_profile_connects_over_sasl_ssl_and_each_mistake_is_explained() {
    let address = start_secure_broker();
    expect(&format!("profile create secure -b {address} --command-config client.properties"), 0, "written to");
    let mode = std::fs::metadata(scratch(HOME).join("profiles.toml")).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o600);
    for line in ["profile list -o wide", "profile print -o json", "profile print --resolved -o tsv"] {
        expect(line, 0, "[hidden]");
    }

    // Requests and responses span many TLS records, and are pipelined.
    expect("bench produce --num-records 600 --record-size 1024 --records-per-batch 100", 0, "600 records sent");
    expect("bench consume", 0, ", 600,");
    assert_eq!(run("console-consumer -t kq-bench --group g --from-beginning --max-messages 1 -vv").0, Some(0));
    expect("doctor -o json", 0, "PLAIN as alice");
    assert!(!run("doctor -o json").1.contains("certificate expiry"), "the certificate is valid for centuries");
    expect("bench consume -X sasl.username=bob -X sasl.password=b", 1, "kq acl check");

    // The profile's login goes to another address only if -C names the profile.
    expect(&format!("topic list -b {} -o json", kqd().address), 0, "data");
    let plaintext = format!("-C secure -b {}", kqd().address);
    let no_sasl = format!("{plaintext} -X security.protocol=SASL_PLAINTEXT");
    for (flags, explanation) in [
        ("-X ssl.truststore.location=other.pem", "is not signed by a trusted CA"),
        ("-X sasl.username=alice -X sasl.password=wrong", "check the user name and password"),
        ("-X sasl.username=alice -X sasl.password=x -X sasl.mechanism=SCRAM-SHA-256", "it offers PLAIN"),
        ("-X security.protocol=SSL", "requires a SASL login, with PLAIN"),
        ("-X security.protocol=PLAINTEXT", "requires TLS"),
        (plaintext.as_str(), "does not use TLS"),
        (no_sasl.as_str(), "does not use SASL"),
    ] {
        expect(&format!("topic list {flags}"), 6, explanation);
        expect(&format!("doctor -o json {flags}"), 3, explanation);
    }
}
