//! Connects to a mirror's source, and turns its client settings into settings that name no file.

use crate::admin::mirror::state::Mirror;
use crate::connection::profile::Profiles;
use crate::connection::{Kafka, SettingSources, Settings, To};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use kq_base::collections::CollectMap;
use kq_cli_base::failure::Failure;
use kq_config::security::{Credentials, Mechanism, OAuthClient, Secret, TlsSettings};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

const MODULE_PACKAGE: &str = "org.apache.kafka.common.security";
const KERBEROS_MODULE: &str = "com.sun.security.auth.module.Krb5LoginModule";
/// The length of a base64 line in PEM (RFC 7468).
const PEM_LINE_BYTES: usize = 64;
/// Only a broker with ZooKeeper serves LeaderAndIsr.
const LEADER_AND_ISR_KEY: i16 = 4;
/// The options of the request for an OAuth token.
const TOKEN_SETTINGS: [&str; 5] = [
    kq_config::declared!(Client, "sasl.login.connect.timeout.ms"),
    kq_config::declared!(Client, "sasl.login.read.timeout.ms"),
    kq_config::declared!(Client, "sasl.login.retry.backoff.max.ms"),
    kq_config::declared!(Client, "sasl.login.retry.backoff.ms"),
    kq_config::declared!(Client, "sasl.oauthbearer.header.urlencode"),
];

/// Creates a client for a source without connecting. Profiles are ignored, so that the credentials for this cluster
/// are never sent to another one.
///
/// # Errors
/// A usage error if the address or the file is invalid.
pub fn client(servers: &str, config: Option<&Path>, timeout: Option<Duration>) -> Result<Kafka, Failure> {
    let sources = SettingSources {
        bootstrap_server: Some(servers.to_owned()),
        command_config: config.map(Path::to_path_buf),
        ..SettingSources::default()
    };
    let mut settings = Settings::resolve(&sources, timeout, &Profiles::default()).map_err(|failure| {
        let message = failure.message.replacen("--command-config", "--from-config", 1);
        Failure { message: message.replacen("flag -b", "--from", 1), ..failure }
    })?;
    // Otherwise a regular `kq mirror verify` would count as a use of every topic.
    settings.set_default(kq_config::declared!(Client, "client.id"), kq::api::describe_clients::MIRROR_CLIENT_ID);
    Ok(Kafka::new(settings))
}

/// Marks a failure as the source's.
pub fn at_source(failure: Failure) -> Failure {
    let hint = match failure.hint {
        Some(hint) if hint.contains("--command-config") => {
            Some("pass the source's client settings with --from-config".to_owned())
        }
        hint => hint,
    };
    Failure { message: format!("source: {}", failure.message), hint, ..failure }
}

/// Connects to the source and checks that it is the cluster that the mirror copies. On this machine, the mirror's
/// address may lead to another one.
///
/// # Errors
/// If the source is unreachable or has another cluster ID.
pub fn connect(source: &mut Kafka, mirror: &Mirror) -> Result<(), Failure> {
    source.reset_deadline();
    source.refresh::<&str>(&[]).map_err(at_source)?;
    check_cluster_id(source, mirror)
}

/// Like [`connect`], but keeps to the client's timeout even if a name server or an identity provider is down with the
/// source. Their calls have no deadline, so they run in a thread that can be abandoned.
///
/// # Errors
/// Those of [`connect`].
pub fn connect_in_time(mut source: Kafka, mirror: &Mirror) -> Result<Kafka, Failure> {
    let timeout = source.settings().timeout;
    let (sender, receiver) = std::sync::mpsc::channel();
    std::thread::spawn(move || {
        source.reset_deadline();
        let refreshed = source.refresh::<&str>(&[]);
        let _ = sender.send(refreshed.map(|()| source));
    });
    let late = Failure::timed_out(format!("no response within {} s", timeout.as_secs()));
    let source = receiver.recv_timeout(timeout).unwrap_or(Err(late)).map_err(at_source)?;
    check_cluster_id(&source, mirror)?;
    Ok(source)
}

/// A warning if the source is Apache Kafka with ZooKeeper, where consumers can keep offsets that no request lists.
pub fn zookeeper_warning(source: &mut Kafka) -> Option<&'static str> {
    let link = source.link(To::Any).ok()?;
    let has_zookeeper = !link.is_kqd() && link.connection().versions()?.contains_key(&LEADER_AND_ISR_KEY);
    has_zookeeper.then_some(
        "offsets that consumers keep in ZooKeeper are not copied \
         (hint: `zookeeper-shell.sh HOST:2181 ls /consumers` lists such groups)",
    )
}

fn check_cluster_id(source: &Kafka, mirror: &Mirror) -> Result<(), Failure> {
    match (&source.cluster.id, &mirror.source_cluster_id) {
        (Some(found), Some(expected)) if found != expected => {
            let message = format!("mirror {} copies cluster {expected}, but the source is {found}", mirror.name);
            Err(Failure::new("INCONSISTENT_CLUSTER_ID", message).hint("pass the source's address with --from"))
        }
        _ => Ok(()),
    }
}

/// The client's TLS and SASL settings, with the content of every store and JAAS file in place of its name.
///
/// # Errors
/// A usage error if a store cannot be read, the OAuth token comes from a file, or Kerberos has no keytab.
pub fn inline_security(settings: &Settings) -> Result<BTreeMap<String, Secret>, Failure> {
    let config = settings.security.config();
    let protocol = match (&config.tls, &config.sasl) {
        (None, None) => "PLAINTEXT",
        (Some(_), None) => "SSL",
        (None, Some(_)) => "SASL_PLAINTEXT",
        (Some(_), Some(_)) => "SASL_SSL",
    };
    let mut all = vec![pair(kq_config::declared!(Client, "security.protocol"), protocol)];
    if let Some(tls) = &config.tls {
        all.extend(inline_stores(tls)?);
        all.push(pair(kq_config::declared!(Client, "ssl.enabled.protocols"), &tls.protocols.join(",")));
        all.push(pair(
            kq_config::declared!(Client, "ssl.endpoint.identification.algorithm"),
            if tls.verify_hostname { "https" } else { "none" },
        ));
        if !tls.cipher_suites.is_empty() {
            all.push(pair(kq_config::declared!(Client, "ssl.cipher.suites"), &tls.cipher_suites.join(",")));
        }
    }
    if let Some(credentials) = &config.sasl {
        all.push(pair(kq_config::declared!(Client, "sasl.mechanism"), credentials.mechanism().name()));
        match credentials {
            Credentials::Password { mechanism, username, password } => {
                let module =
                    if *mechanism == Mechanism::Plain { "plain.PlainLoginModule" } else { "scram.ScramLoginModule" };
                all.push(jaas_config(module, &[pair("username", username), pair("password", password.expose())]));
            }
            Credentials::DelegationToken { id, hmac, .. } => {
                let options = [pair("username", id), pair("password", hmac.expose()), pair("tokenauth", "true")];
                all.push(jaas_config("scram.ScramLoginModule", &options));
            }
            Credentials::OAuth(client) => all.extend(inline_oauth(settings, client)?),
            Credentials::Kerberos(login) => {
                let options = kq_connect::kerberos::inline_options(login).map_err(|why| {
                    Failure::usage("a mirror cannot use this Kerberos login")
                        .because(why)
                        .hint("set useKeyTab=true, keyTab and principal in sasl.jaas.config")
                })?;
                all.push(jaas_entry(KERBEROS_MODULE, &options));
            }
        }
    }
    Ok(all.into_iter().map(|(name, value)| (name, Secret::new(value))).collect_map())
}

fn pair(name: &str, value: &str) -> (String, String) {
    (name.to_owned(), value.to_owned())
}

fn inline_oauth(settings: &Settings, client: &OAuthClient) -> Result<Vec<(String, String)>, Failure> {
    if client.token_endpoint_url.starts_with("file:") {
        return Err(Failure::usage("a mirror cannot read its OAuth token from a file")
            .hint("set sasl.oauthbearer.token.endpoint.url to the identity provider's URL"));
    }
    let mut options = vec![pair("clientId", &client.client_id), pair("clientSecret", client.client_secret.expose())];
    options.extend(client.scope.iter().map(|scope| pair("scope", scope)));
    options.extend(client.extensions.iter().map(|(name, value)| pair(&format!("extension_{name}"), value)));
    if let Some(tls) = &settings.security.token_options().tls {
        options.extend(inline_stores(tls)?);
    }
    let mut all = vec![
        pair(kq_config::declared!(Client, "sasl.oauthbearer.token.endpoint.url"), &client.token_endpoint_url),
        jaas_config("oauthbearer.OAuthBearerLoginModule", &options),
    ];
    all.extend(TOKEN_SETTINGS.iter().filter_map(|name| Some(pair(name, settings.get(name)?))));
    Ok(all)
}

fn inline_stores(tls: &TlsSettings) -> Result<Vec<(String, String)>, Failure> {
    let failed = |error: kq_connect::tls::TlsError| Failure::usage("cannot set up TLS for the source").because(error);
    let certificates = |all: &[CertificateDer<'_>]| all.iter().map(|der| pem("CERTIFICATE", der)).collect::<String>();
    let mut all = Vec::new();
    if let Some(store) = &tls.truststore {
        let trusted = kq_connect::tls::load_trusted(Some(store)).map_err(failed)?;
        all.extend([
            pair(kq_config::declared!(Client, "ssl.truststore.type"), "PEM"),
            pair(kq_config::declared!(Client, "ssl.truststore.certificates"), &certificates(&trusted)),
        ]);
    }
    if let Some(store) = &tls.keystore {
        let (chain, key) = kq_connect::tls::load_identity(store).map_err(failed)?;
        let label = match key {
            PrivateKeyDer::Pkcs1(_) => "RSA PRIVATE KEY",
            PrivateKeyDer::Sec1(_) => "EC PRIVATE KEY",
            _ => "PRIVATE KEY",
        };
        all.extend([
            pair(kq_config::declared!(Client, "ssl.keystore.type"), "PEM"),
            pair(kq_config::declared!(Client, "ssl.keystore.certificate.chain"), &certificates(&chain)),
            pair(kq_config::declared!(Client, "ssl.keystore.key"), &pem(label, key.secret_der())),
        ]);
    }
    Ok(all)
}

fn pem(label: &str, der: &[u8]) -> String {
    let lines: Vec<String> = der.chunks(PEM_LINE_BYTES / 4 * 3).map(|chunk| STANDARD.encode(chunk)).collect();
    format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", lines.join("\n"))
}

fn jaas_config(module: &str, options: &[(String, String)]) -> (String, String) {
    jaas_entry(&format!("{MODULE_PACKAGE}.{module}"), options)
}

fn jaas_entry(class: &str, options: &[(String, String)]) -> (String, String) {
    let options: Vec<String> =
        options.iter().map(|(name, value)| format!("{}={}", quoted(name), quoted(value))).collect();
    pair(kq_config::declared!(Client, "sasl.jaas.config"), &format!("{class} required {};", options.join(" ")))
}

/// A JAAS string. A backslash keeps any character but a letter or a digit as it is.
fn quoted(text: &str) -> String {
    let mut quoted = String::from('"');
    for c in text.chars() {
        if !c.is_ascii_graphic() || matches!(c, '"' | '\\') {
            quoted.push('\\');
        }
        quoted.push(c);
    }
    quoted + "\""
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq_config::Entry;
    use kq_config::security::{ClientSecurity, KeyStore, TrustStore};

    /// Returns the settings as this client reads them from a file, and as a broker reads their inline form.
    fn both(text: &str) -> Result<(ClientSecurity, ClientSecurity), Failure> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, text).unwrap();
        let source = client("h:1", Some(file.path()), None)?;
        let inline = inline_security(source.settings())?.into_iter();
        let entries: Vec<Entry> =
            inline.map(|(key, value)| Entry { line: 1, key, value: value.expose().into() }).collect();
        Ok((source.settings().security.config().clone(), ClientSecurity::from_entries(&entries).unwrap()))
    }

    #[test]
    fn credentials_arrive_unchanged() {
        for lines in [
            "sasl.mechanism=PLAIN\nsasl.username=a b\nsasl.password=q\"\\\\n;/*\\u200b\\n\\u201d=",
            "sasl.mechanism=SCRAM-SHA-512\nsasl.username=a\nsasl.password=7",
            "sasl.mechanism=OAUTHBEARER\nsasl.oauthbearer.token.endpoint.url=https://h/t\nsasl.oauthbearer.scope=s\n\
             sasl.oauthbearer.client.id=i\nsasl.oauthbearer.client.secret=s\nsasl.oauthbearer.extensions=a=1,b=2",
        ] {
            let (original, inline) = both(&format!("security.protocol=SASL_PLAINTEXT\n{lines}")).unwrap();
            assert!(original.sasl.is_some() && original == inline, "{lines}");
        }
        let token_file = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER\n\
                          sasl.oauthbearer.token.endpoint.url=file:///token";
        assert!(both(token_file).unwrap_err().message.contains("from a file"));
    }

    #[test]
    fn stores_become_pem_text() {
        let key = rcgen::KeyPair::generate().unwrap();
        let certificate = rcgen::CertificateParams::new(vec!["h".to_owned()]).unwrap().self_signed(&key).unwrap();
        let file = tempfile::NamedTempFile::new().unwrap();
        let certificate = pem("CERTIFICATE", certificate.der());
        std::fs::write(&file, pem("PRIVATE KEY", &key.serialize_der()) + &certificate).unwrap();
        let path = file.path().display();
        let lines = format!(
            "security.protocol=SSL\nssl.keystore.location={path}\nssl.truststore.location={path}\n\
             ssl.endpoint.identification.algorithm=\n"
        );
        let tls = both(&lines).unwrap().1.tls.unwrap();
        assert_eq!((&tls.truststore, tls.verify_hostname), (&Some(TrustStore::Pem(certificate)), false));
        assert!(matches!(tls.keystore, Some(KeyStore::Pem { .. })) && kq_connect::tls::client_config(&tls).is_ok());
    }
}
