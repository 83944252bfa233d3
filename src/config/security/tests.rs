//! Tests of the security settings of brokers and clients.

use super::*;
use crate::provider::Environment;
use crate::{BrokerSettings, ClientSettings, parse_properties};
use std::path::Path;

const PACKAGE: &str = "org.apache.kafka.common.security";
const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";
const SCRAM: &str = "org.apache.kafka.common.security.scram.ScramLoginModule required";
const LOGIN: &str = "username=\"admin\" password=\"hunter2\"";
const SSL: &str = "listeners=SSL://:1\nssl.keystore.location=/k.jks\nssl.keystore.password=hunter2\n";
const SASL: &str = "listeners=SASL_PLAINTEXT://:1\n";
const OAUTH: &str = "listeners=SASL_PLAINTEXT://:1\nsasl.enabled.mechanisms=OAUTHBEARER\n";
const QUORUM: &str = "node.id=1\ncontroller.quorum.voters=1@localhost:2\n\
                      listeners=EXTERNAL://localhost:1,CONTROLLER://localhost:2\n";

/// Loads a broker configuration, and checks that no output shows the password.
#[track_caller]
fn try_load(text: &str) -> Result<(BrokerSettings, Vec<String>), String> {
    let entries = parse_properties(text).unwrap();
    let output = format!("{entries:?} {:?}", BrokerSettings::check(&entries, |_| true));
    assert!(!output.contains("hunter2"), "{output}");
    BrokerSettings::load(&entries).map_err(|error| error.to_string())
}

#[track_caller]
fn load(text: &str) -> SecuritySettings {
    try_load(text).unwrap().0.security
}

fn password(mechanism: Mechanism) -> Option<Credentials> {
    Some(Credentials::Password { mechanism, username: "admin".into(), password: Secret::new("hunter2") })
}

fn client(text: &str) -> Result<ClientSecurity, String> {
    ClientSecurity::from_entries(&parse_properties(text).unwrap()).map_err(|error| error.to_string())
}

/// A combined node with PLAIN on both listeners, as Kafka's test harness configures it.
fn plain_quorum() -> String {
    let users = format!("{PLAIN} {LOGIN} user_admin=\"hunter2\" user_bob=\"b\";");
    format!(
        "{QUORUM}listener.security.protocol.map=EXTERNAL:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT\n\
         listener.name.external.plain.sasl.jaas.config={users}\n\
         listener.name.controller.plain.sasl.jaas.config={users}\ninter.broker.listener.name=EXTERNAL\n\
         sasl.enabled.mechanisms=PLAIN\nsasl.mechanism.inter.broker.protocol=PLAIN\n\
         sasl.mechanism.controller.protocol=PLAIN\nsuper.users=User:admin; User:CN=a,O=b;\n\
         authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n"
    )
}

#[test]
fn a_sasl_cluster_loads_without_a_note() {
    let (settings, notes) = try_load(&plain_quorum()).unwrap();
    let security = settings.security;
    assert_eq!(notes, Vec::<String>::new());
    assert_eq!(security.listeners.len(), 2);
    assert_eq!(security.listeners[1].sasl.as_ref().unwrap().plain_users["bob"].expose(), "b");
    assert_eq!(security.controller, ClientSecurity { tls: None, sasl: password(Mechanism::Plain) });
    assert_eq!(security.inter_broker, security.controller);
    let authorizer = security.authorizer.unwrap();
    assert_eq!(Vec::from_iter(authorizer.super_users), ["User:CN=a,O=b", "User:admin"]);
    assert!(!authorizer.allow_if_no_acl);
    let old =
        load("authorizer.class.name=kafka.security.auth.SimpleAclAuthorizer\nallow.everyone.if.no.acl.found=true");
    assert!(old.authorizer.unwrap().allow_if_no_acl);
}

#[test]
fn a_broker_uses_the_controller_listeners_settings_without_having_it() {
    let security = load(
        "process.roles=broker\nnode.id=2\ncontroller.quorum.voters=1@localhost:2\n\
         listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:SSL\n\
         listener.name.controller.ssl.truststore.location=/t\nssl.endpoint.identification.algorithm=",
    );
    assert_eq!(security.inter_broker, ClientSecurity::default());
    let truststore = Some(TrustStore::File { path: "/t".into(), password: None });
    assert_eq!(security.controller.tls, Some(TlsSettings { truststore, verify_hostname: false, ..Default::default() }));
}

#[test]
fn prefixed_settings_win_and_plain_client_auth_is_for_ssl_listeners() {
    let text = format!(
        "{SSL}listeners=SSL://:1,SASL_SSL://:2\nssl.client.auth=required\nsecurity.inter.broker.protocol=SASL_SSL\n\
         listener.name.sasl_ssl.ssl.keystore.location=/other\nssl.enabled.protocols=TLSv1.2,TLSv1.1\n\
         ssl.principal.mapping.rules=RULE:^CN=(.*)$/$1/U\nsasl.enabled.mechanisms=GSSAPI\nconnections.max.reauth.ms=5\n\
         listener.name.sasl_ssl.sasl.enabled.mechanisms=SCRAM-SHA-512,SCRAM-SHA-256\n\
         listener.name.sasl_ssl.scram-sha-256.connections.max.reauth.ms=0\n\
         listener.name.ssl.max.connection.creation.rate=7\n"
    );
    let settings = try_load(&text).unwrap().0;
    assert_eq!(settings.cluster.inter_broker_listener, 1);
    let listeners = settings.security.listeners;
    assert_eq!([0, 1].map(|index: usize| listeners[index].max_connection_creation_rate), [Some(7), None]);
    let [ssl, sasl_ssl] = [0, 1].map(|index: usize| listeners[index].tls.clone().unwrap());
    assert_eq!((ssl.client_auth, sasl_ssl.client_auth), (ClientAuth::Required, ClientAuth::None));
    assert_eq!(ssl.protocols, ["TLSv1.2"]);
    let other = KeyStore::File { path: "/other".into(), password: Some(Secret::new("hunter2")), key_password: None };
    assert_eq!(sasl_ssl.keystore, Some(other));
    assert_eq!(listeners[0].principal_rules.apply("CN=a").as_deref(), Some("A"));
    let sasl = listeners[1].sasl.as_ref().unwrap();
    assert_eq!(sasl.mechanisms, [Mechanism::ScramSha512, Mechanism::ScramSha256]);
    assert_eq!(sasl.reauth_ms, BTreeMap::from([(Mechanism::ScramSha512, 5)]));
    let prefixed = load(&format!("{text}listener.name.sasl_ssl.ssl.client.auth=requested"));
    assert_eq!(prefixed.listeners[1].tls.as_ref().unwrap().client_auth, ClientAuth::Requested);
}

#[test]
fn inline_pem_gets_its_line_breaks_back() {
    let line = "A".repeat(64);
    let long = "A".repeat(66);
    let security = load(&format!(
        "listeners=SSL://:1\nssl.keystore.type=PEM\nssl.keystore.key=-----BEGIN K----- \\\n hunter2 -----END K-----\n\
         ssl.keystore.certificate.chain=-----BEGIN C-----{long}-----END C----------BEGIN C-----B B-----END C-----"
    ));
    let chain = format!("-----BEGIN C-----\n{line}\nAA\n-----END C-----\n-----BEGIN C-----\nBB\n-----END C-----\n");
    let key = Secret::new("-----BEGIN K-----\nhunter2\n-----END K-----\n");
    let keystore = security.listeners[0].tls.clone().unwrap().keystore;
    assert_eq!(keystore, Some(KeyStore::Pem { key, chain, key_password: None }));
}

#[test]
fn a_jaas_file_has_sections_for_listeners_and_zookeeper() {
    let security = load(&format!(
        "zookeeper.connect=localhost:1\nzookeeper.set.acl=true\nzookeeper.ssl.client.enable=true\n\
         zookeeper.ssl.truststore.location=/z\nssl.keystore.location=/unrelated\nlisteners=A://:1,B://:2\n\
         listener.security.protocol.map=A:SASL_PLAINTEXT,B:SASL_PLAINTEXT\n\
         sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256\nsasl.mechanism.inter.broker.protocol=SCRAM-SHA-256\n\
         sasl.jaas.sections=KafkaServer {{ {PLAIN} username=x password=y user_a=1; {SCRAM} {LOGIN}; }}; \
         b.KafkaServer {{ {PLAIN} user_b=2; }}; \
         Client {{ org.apache.zookeeper.server.auth.DigestLoginModule required {LOGIN}; }};"
    ));
    for (listener, user) in security.listeners.iter().zip(["a", "b"]) {
        assert_eq!(Vec::from_iter(listener.sasl.as_ref().unwrap().plain_users.keys().cloned()), [user]);
    }
    assert_eq!(security.controller.sasl, password(Mechanism::ScramSha256));
    let truststore = Some(TrustStore::File { path: "/z".into(), password: None });
    let tls = Some(TlsSettings { truststore, ..TlsSettings::default() });
    let digest = Some(("admin".to_owned(), Secret::new("hunter2")));
    assert_eq!(
        security.zookeeper,
        ZooKeeperSecurity { tls, digest, digest_login: None, kerberos: None, set_acl: true }
    );
}

#[test]
fn oauth_and_initial_users() {
    let security = load(&format!(
        "{OAUTH}listener.name.sasl_plaintext.oauthbearer.sasl.oauthbearer.jwks.endpoint.url=file:/keys\n\
         listener.name.sasl_plaintext.oauthbearer.sasl.server.callback.handler.class=\
         {PACKAGE}.oauthbearer.OAuthBearerValidatorCallbackHandler\n\
         sasl.oauthbearer.expected.audience=a, b\nsasl.oauthbearer.allow.unverified.issuer=true\n\
         sasl.scram.initial.users=SCRAM-SHA-256=[name=a,password=hunter2=]; \
         SCRAM-SHA-512=[name=\"a\",password=\"];,\",iterations=8192]"
    ));
    let oauth = security.listeners[0].sasl.clone().unwrap().oauth.unwrap();
    assert_eq!((oauth.jwks_url.as_str(), oauth.issuer, oauth.clock_skew_seconds), ("file:/keys", None, 30));
    assert_eq!(oauth.audiences, ["a", "b"]);
    let users = security.initial_users.iter().map(|user| (user.name.as_str(), user.password.expose(), user.iterations));
    assert_eq!(Vec::from_iter(users), [("a", "hunter2=", 4096), ("a", "];,", 8192)]);
}

#[test]
fn a_broken_setting_stops_the_start() {
    let cluster = plain_quorum();
    let jaas = "listener.name.external.plain.sasl.jaas.config";
    let jwks = "sasl.oauthbearer.jwks.endpoint.url";
    let zookeeper = "zookeeper.connect=localhost:1\n";
    let key = "ssl.keystore.key=-----BEGIN K-----hunter2-----END K-----";
    let users = "sasl.scram.initial.users=SCRAM-SHA-256=[name=a,password=hunter2";
    for (text, why) in [
        ("listeners=SSL://:1".to_owned(), "line 1: Listener SSL uses SSL and has no keystore"),
        (format!("{SSL}ssl.keystore.type=PEM"), "line 3: Invalid value [hidden] for configuration ssl.keystore.pass"),
        (format!("{SSL}ssl.keystore.type=PKCS11"), "JKS, PKCS12 and PEM"),
        (format!("{SSL}ssl.keystore.password=\n{key}"), "cannot be combined"),
        (format!("listeners=SSL://:1\n{key}"), "certificate.chain must be set as well"),
        (format!("{SSL}ssl.keystore.key=-----BEGIN K-----\nMIIEvQIBADANhunter2Bgkq"), "unknown setting [hidden]"),
        (format!("{SSL}ssl.enabled.protocols=TLSv1.1"), "only TLSv1.2 and TLSv1.3"),
        (format!("{SSL}ssl.principal.mapping.rules=RULE:a"), "Rule 1 is neither"),
        (format!("{SSL}listener.name.ssl.ssl.client.auht=required"), "did you mean ssl.client.auth?"),
        (format!("{SSL}listener.name.ssl.ssl.client.auth=yes"), "line 4: Invalid value yes"),
        (format!("{SSL}listener.name.ssl.principal.builder.class=a.B"), "line 4: Invalid value a.B"),
        (format!("{SSL}security.inter.broker.protocol=SASL_SSL"), "No broker listener uses this protocol"),
        (format!("{SSL}config.providers=env\nlistener.name.ssl.ssl.key.password=hunter2${{env:A}}"), "not resolved"),
        (SASL.to_owned(), "Kerberos (GSSAPI)"),
        (format!("{SASL}sasl.enabled.mechanisms="), "needs a mechanism"),
        (format!("{SASL}sasl.enabled.mechanisms=PLAIN\nsasl.jaas.config={PLAIN} {LOGIN};"), "no PlainLoginModule"),
        (format!("{SASL}sasl.enabled.mechanisms=PLAIN\njava.security.auth.login.config=/j"), "is not read here"),
        ("sasl.scram.initial.users=SCRAM-SHA-256=[name=a,password=“hunter2”]".to_owned(), "typographic quotes"),
        ("sasl.scram.initial.users=SCRAM-SHA-256=[name=a,password=hunter2\u{a0}]".to_owned(), "a no-break space"),
        (OAUTH.to_owned(), "unsigned tokens"),
        (format!("{OAUTH}{jwks}=a:hunter@b"), "[hidden] for configuration sasl.oauthbearer.jwks.endpoint.url"),
        (format!("{OAUTH}{jwks}=file:/k"), "expected.issuer is not set"),
        (format!("{OAUTH}{jwks}=file:/k\nsasl.oauthbearer.expected.issuer=i"), "expected.audience is not set"),
        (format!("{cluster}{jaas}={PLAIN} {LOGIN}"), "expected a semicolon"),
        (format!("{cluster}{jaas}=a.LdapLoginModule required {LOGIN};"), "Java class a.LdapLoginModule"),
        (format!("{cluster}{jaas}={PLAIN} user_a=hunter2;"), "No user name and password"),
        (format!("{cluster}listener.name.external.plain.sasl.server.callback.handler.class=a.B"), "Java classes"),
        (format!("{cluster}sasl.mechanism.inter.broker.protocol=SCRAM-SHA-256"), "does not enable this mechanism"),
        (format!("{cluster}sasl.mechanism.controller.protocol=SCRAM-SHA-256"), "hint: use PLAIN"),
        (format!("{cluster}security.inter.broker.protocol=SSL"), "set only one of the two"),
        (format!("{cluster}listener.security.protocol.map=EXTERNAL:SASL_PLAINTEXT"), "for listener CONTROLLER"),
        (format!("{cluster}super.users=admin"), "Type:name"),
        (format!("{zookeeper}zookeeper.set.acl=true"), "does not authenticate to ZooKeeper"),
        (format!("{zookeeper}zookeeper.ssl.client.enable=true\nzookeeper.ssl.crl.enable=true"), "revocation"),
        (format!("{zookeeper}sasl.jaas.sections=Client {{ a.LdapLoginModule required; }};"), "no user name"),
        (users.to_owned(), "Entry 1 does not have the form"),
        (format!("{users},iterations=1]"), "outside 4096 to 16384"),
        (format!("{users},hunter2=1]"), "a field other than"),
    ] {
        let error = try_load(&text).expect_err(&text);
        assert!(error.contains(why), "{text}\n{error}");
    }
}

#[test]
fn settings_that_nothing_reads_are_reported() {
    let (_, notes) = try_load(&format!("{SSL}super.users=User:a\nlistener.name.SSL.ssl.client.auth=required")).unwrap();
    assert_eq!(notes[0], "line 4: super.users is accepted and not used: authorizer.class.name is not set");
    assert!(notes[1].contains("lower case") && notes.len() == 2, "{notes:?}");
}

#[test]
fn a_changed_secret_needs_a_restart() {
    let old = try_load(SSL).unwrap().0;
    let new = try_load(&format!("{SSL}ssl.keystore.password=hunter3")).unwrap().0;
    assert_ne!(old.security, new.security);
    let (running, reload) = old.reloaded(&new);
    assert_eq!(reload.restart_required, ["ssl.keystore.password"]);
    assert_eq!(running, old);
}

#[test]
fn a_request_sets_no_file_and_no_secret() {
    let file = try_load(SSL).unwrap().0;
    let none = BTreeMap::new();
    let one = |key: &str, value: &str| BTreeMap::from([(key.to_owned(), value.to_owned())]);
    let location = "listener.name.ssl.ssl.keystore.location";
    for key in ["ssl.keystore.location", "listener.name.ssl.ssl.keystore.password"] {
        assert!(file.with_dynamic(&none, &one(key, "x")).unwrap_err().message.starts_with("Cannot update"), "{key}");
    }
    assert!(file.with_dynamic(&one(location, "/k.jks"), &none).is_err());
    assert_eq!(file.with_valid_dynamic(&none, &one(location, "/k.jks")).1, None);
    let (settings, refused) = file.with_valid_dynamic(&none, &one(location, "/other"));
    assert_eq!(settings.unwrap().security, file.security);
    assert!(refused.unwrap().message.contains("only to the value in the broker's configuration file"));
    let limited = file.with_dynamic(&one("max.connection.creation.rate", "5"), &none).unwrap();
    assert_eq!(limited.security.max_connection_creation_rate, 5);
}

#[test]
fn clients_take_the_names_of_java_and_librdkafka() {
    let java = format!(
        "security.protocol=SASL_SSL\nsasl.mechanism=SCRAM-SHA-512\nsasl.jaas.config={SCRAM} \\\n {LOGIN};\n\
         ssl.truststore.location=/ca\nssl.endpoint.identification.algorithm="
    );
    let librdkafka = "security.protocol=sasl_ssl\nsasl.mechanisms=SCRAM-SHA-512\nsasl.username=admin\n\
                      sasl.password=hunter2\nssl.ca.location=/ca\nssl.endpoint.identification.algorithm=none";
    assert_eq!(client(&java).unwrap().sasl, password(Mechanism::ScramSha512));
    assert_eq!(client(&java), client(librdkafka));
    for text in [java.as_str(), librdkafka] {
        let (settings, warnings) = ClientSettings::load(&parse_properties(text).unwrap()).unwrap();
        assert!(warnings.is_empty() && !format!("{settings:?}").contains("hunter2"), "{warnings:?}");
    }
    let files = client("security.protocol=SSL\nssl.key.location=/k\nssl.certificate.location=/c").unwrap();
    let keystore = KeyStore::PemFiles { key_path: "/k".into(), chain_path: "/c".into(), key_password: None };
    assert_eq!(files.tls.unwrap().keystore, Some(keystore));
    assert_eq!(client("sasl.mechanism=GSSAPI"), Ok(ClientSecurity::default()));
    let sasl = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism";
    for (text, why) in [
        (format!("{sasl}s=NTLM"), "line 2: Invalid value NTLM"),
        (format!("{sasl}=GSSAPI\nsasl.username=a"), "No Krb5LoginModule"),
        (format!("{sasl}=PLAIN"), "No user name and password"),
        (format!("{sasl}=OAUTHBEARER"), "unsigned tokens"),
        (format!("{sasl}=PLAIN\nsasl.jaas.config={SCRAM} {LOGIN} tokenauth=true;"), "delegation tokens"),
        ("security.protocol=SSL\nssl.key.location=/k".to_owned(), "must be set together"),
    ] {
        let error = client(&text).unwrap_err();
        assert!(error.contains(why) && !error.contains("hunter2"), "{error}");
    }
}

#[test]
fn an_oauth_client_takes_settings_and_jaas_options() {
    let security = client(&format!(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER\nsasl.oauthbearer.scope=new\n\
         sasl.oauthbearer.token.endpoint.url=https://idp.example/token\n\
         sasl.login.callback.handler.class={PACKAGE}.oauthbearer.OAuthBearerLoginCallbackHandler\n\
         sasl.jaas.config={PACKAGE}.oauthbearer.OAuthBearerLoginModule required \
         clientId='a' clientSecret='b' scope='old' extension_pool='p';"
    ));
    let expected = OAuthClient {
        token_endpoint_url: "https://idp.example/token".into(),
        client_id: "a".into(),
        client_secret: Secret::new("b"),
        scope: Some("new".into()),
        extensions: vec![("pool".into(), "p".into())],
    };
    assert_eq!(security.unwrap().sasl, Some(Credentials::OAuth(expected)));
}

#[test]
fn oauth_endpoints_take_settings_and_the_stores_in_jaas_options() {
    let module = format!("{PACKAGE}.oauthbearer.OAuthBearerLoginModule required clientId=a clientSecret=hunter2");
    let prefix = "listener.name.sasl_plaintext.oauthbearer";
    let text = format!(
        "{OAUTH}sasl.mechanism.inter.broker.protocol=OAUTHBEARER\n\
         sasl.oauthbearer.expected.audience=a\nsasl.oauthbearer.expected.issuer=i\n\
         sasl.oauthbearer.jwks.endpoint.url=https://idp.example/keys\n\
         sasl.oauthbearer.token.endpoint.url=https://idp.example/token\n\
         sasl.oauthbearer.jwks.endpoint.retry.backoff.ms=7\nsasl.login.connect.timeout.ms=0\n\
         {prefix}.sasl.login.read.timeout.ms=5\n{prefix}.sasl.oauthbearer.header.urlencode=true\n\
         {prefix}.sasl.jaas.config={module} ssl.truststore.location='/ca.pem' ssl.endpoint.identification.algorithm=''"
    );
    let (settings, notes) = try_load(&format!("{text};")).unwrap();
    assert!(!notes.iter().any(|note| note.contains("sasl.")), "{notes:?}");
    let truststore = Some(TrustStore::File { path: "/ca.pem".into(), password: None });
    let private_ca = EndpointOptions {
        tls: Some(TlsSettings { truststore, ..TlsSettings::default() }),
        ..EndpointOptions::default()
    };
    let oauth = settings.security.listeners[0].sasl.clone().unwrap().oauth.unwrap();
    assert_eq!(oauth.jwks_options, EndpointOptions { retry_backoff_ms: 7, ..private_ca.clone() });
    let Some(Credentials::OAuth(own)) = &settings.security.inter_broker.sasl else { panic!("no OAuth client") };
    let expected = EndpointOptions { read_timeout_ms: Some(5), urlencode_header: true, ..private_ca };
    assert_eq!(settings.security.token_options, [(own.clone(), expected)]);
    let error = try_load(&format!("{text} ssl.truststore.type=PKCS11;")).unwrap_err();
    assert!(error.contains("In the JAAS options of OAuthBearerLoginModule: Invalid value PKCS11"), "{error}");
}

#[test]
fn an_invisible_character_in_a_name_is_shown() {
    let warning = crate::client::warning("sasl.password\u{a0}").unwrap();
    assert!(warning.starts_with("sasl.password<a no-break space (U+00A0)> is not a known client setting"), "{warning}");
}

#[test]
fn a_client_falls_back_to_the_jaas_file_in_kafka_opts() {
    struct Shell;

    impl Environment for Shell {
        fn variable(&self, name: &str) -> Option<String> {
            (name == "KAFKA_OPTS").then(|| "-Djava.security.auth.login.config=/j".to_owned())
        }

        fn file(&self, path: &Path) -> Result<Vec<u8>, String> {
            assert_eq!(path, Path::new("/j"));
            Ok(format!("KafkaClient {{ {PLAIN} {LOGIN}; }};\nClient {{ {PLAIN} {LOGIN}; }};").into_bytes())
        }
    }

    let entries = parse_properties("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN").unwrap();
    assert_eq!(ClientSecurity::from_entries_in(&entries, &Shell).unwrap().sasl, password(Mechanism::Plain));
    assert_eq!(ZooKeeperSecurity::from_entries_in(&[], &Shell).unwrap().digest.unwrap().0, "admin");
}
